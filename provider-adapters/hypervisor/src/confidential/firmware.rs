//! Checks an OVMF file before the `sev` crate reads it: that crate panics on offsets and sizes that are out of range.
//!
//! The layout is that of edk2's `OvmfPkg/ResetVector`, and of QEMU's `docs/specs/sev-guest-firmware.rst`.

use std::{
    fs::File,
    io::{self, Read as _},
    path::Path,
};

use sev::{
    error::MeasurementError,
    measurement::ovmf::{OVMF, SectionType},
};

const PAGE_BYTES: usize = 4_096;
/// The most that QEMU maps below 4 GiB. OVMF has 4 MiB.
const MAX_FIRMWARE_BYTES: u64 = 16 << 20;
/// OVMF's sections have some 16 MiB together. Each of their pages costs a hash.
const MAX_SECTIONS_BYTES: u64 = 256 << 20;
/// What follows the table: the reset vector.
const AFTER_TABLE_BYTES: usize = 32;
/// An entry of the table, and the table itself, end with a length of two bytes and a GUID.
const TRAILER_BYTES: usize = 18;
/// `dc886566-984a-4798-a75e-5585a7bf67cc` as it is stored: the entry that leads to the SEV metadata.
pub(super) const METADATA_GUID: [u8; 16] = 0xcc67_bfa7_8555_5ea7_4798_984a_dc88_6566_u128.to_le_bytes();
/// The metadata's header: signature, size, version, number of sections.
const HEADER_BYTES: usize = 16;
const SECTION_BYTES: usize = 12;

const WRONG_BUILD: &str = "its firmware is not OVMF's AmdSev build";

/// Why an image's firmware cannot launch a confidential machine.
#[derive(Debug, thiserror::Error)]
pub(super) enum FirmwareError {
    #[error("its firmware cannot be read: {0}")]
    Read(io::Error),
    #[error("{WRONG_BUILD}: it has no valid SEV metadata")]
    NoMetadata,
    #[error("{WRONG_BUILD}: {0}")]
    Parse(MeasurementError),
    #[error("{WRONG_BUILD}: it would not verify the kernel")]
    NoKernelHashes,
    #[error("{WRONG_BUILD}: its sections are too large")]
    SectionsTooLarge,
    #[error("{WRONG_BUILD}: it has no SEV-ES reset address")]
    NoResetAddress,
}

/// The SEV-ES reset address of a firmware that can be measured with a kernel's hashes.
pub(super) fn reset_address(path: &Path) -> Result<u32, FirmwareError> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(MAX_FIRMWARE_BYTES + 1).read_to_end(&mut bytes));
    read.map_err(FirmwareError::Read)?;
    if !bytes.len().is_multiple_of(PAGE_BYTES) || check_bounds(&bytes).is_none() {
        return Err(FirmwareError::NoMetadata);
    }
    let firmware = OVMF::new(path.to_owned()).map_err(FirmwareError::Parse)?;
    let sections = firmware.metadata_items();
    let mut hashes =
        sections.iter().filter(|one| one.section_type == SectionType::SnpKernelHashes).peekable();
    let has_hashes = hashes.peek().is_some() && hashes.all(|one| one.size as usize == PAGE_BYTES);
    if !has_hashes || !firmware.is_sev_hashes_table_supported() {
        return Err(FirmwareError::NoKernelHashes);
    }
    if sections.iter().map(|one| u64::from(one.size)).sum::<u64>() > MAX_SECTIONS_BYTES {
        return Err(FirmwareError::SectionsTooLarge);
    }
    let address = firmware.sev_es_reset_eip().ok().filter(|address| *address != 0);
    address.ok_or(FirmwareError::NoResetAddress)
}

/// Whether the table, and all metadata that it leads to, are within the file.
fn check_bounds(file: &[u8]) -> Option<()> {
    let (mut table, _, _) = last_entry(file.get(..file.len().checked_sub(AFTER_TABLE_BYTES)?)?)?;
    while !table.is_empty() {
        let (data, guid, before) = last_entry(table)?;
        if guid == METADATA_GUID {
            let metadata = file.get(file.len().checked_sub(number(data, 0)?)?..)?;
            let sections = metadata.get(HEADER_BYTES..number(metadata, 4)?)?;
            sections.get(..number(metadata, 12)?.checked_mul(SECTION_BYTES)?)?;
        }
        table = before;
    }
    Some(())
}

/// The data and the GUID of the entry that some bytes end with, and what is before it.
fn last_entry(bytes: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let (rest, [low, high, guid @ ..]) = bytes.split_last_chunk::<TRAILER_BYTES>()?;
    let length = usize::from(u16::from_le_bytes([*low, *high])).checked_sub(TRAILER_BYTES)?;
    let (before, data) = rest.split_at(rest.len().checked_sub(length)?);
    Some((data, guid, before))
}

/// Four bytes, little-endian.
fn number(bytes: &[u8], at: usize) -> Option<usize> {
    u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?).try_into().ok()
}
