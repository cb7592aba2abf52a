//! The reserved area at the start of the raw data disk. Nothing in it is secret, and nothing read from it is trusted.
//!
//! | offset | size | content |
//! | --- | --- | --- |
//! | 0 | 512 B | the label: the layout's version, and whether the format has finished |
//! | 64 KiB | 64 KiB | record slot 0 |
//! | 128 KiB | 64 KiB | record slot 1 |
//! | 256 KiB | 768 KiB | the LUKS2 header |
//! | 1 MiB | the rest | the payload: dm-integrity, and dm-crypt on top of it |
//!
//! A slot and the header are each a frame: a SHA-256 of what follows it, a sequence number (8 bytes), a length (4 bytes), both
//! big-endian, and the content. The checksum detects torn writes. Only the record's report protects against the host.

use std::{fs::File, os::unix::fs::FileExt as _};

use sublet_attestation::{Digest, SignedRecord};

use crate::error::{Context as _, Damage, Error};

/// Where the encrypted part of the disk begins.
pub(crate) const PAYLOAD_OFFSET_BYTES: usize = 1 << 20;
/// One sector, which a disk writes atomically.
const LABEL_BYTES: usize = 512;
const FORMATTING: &[u8] = b"sublet confidential disk\nlayout 1\nformatting\n";
const FORMATTED: &[u8] = b"sublet confidential disk\nlayout 1\ncomplete\n";
const SLOTS: [Area; 2] =
    [Area { offset: 64 << 10, bytes: 64 << 10 }, Area { offset: 128 << 10, bytes: 64 << 10 }];
const HEADER: Area = Area { offset: 256 << 10, bytes: 768 << 10 };
/// A blank disk begins with this many zeros. They reach into the payload, so that a disk that has only lost its reserved area is
/// not formatted.
const BLANK_BYTES: usize = 2 << 20;

/// What a disk holds.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Contents {
    /// Nothing, or a format that was interrupted before anybody could log in.
    Blank,
    /// The newest record, which is not verified yet, and the header that it names.
    Formatted { record: Box<SignedRecord>, header: Vec<u8> },
}

/// The raw disk.
pub(crate) struct Disk {
    file: File,
    /// The slot with the newest record, which is overwritten last.
    newest: usize,
    sequence: u64,
    /// Whether the other slot holds the same.
    is_mirrored: bool,
}

impl Disk {
    /// Reads the reserved area once, so that what is checked is what is used.
    pub(crate) fn read(file: File) -> Result<(Self, Contents), Error> {
        let mut bytes = vec![0; BLANK_BYTES];
        file.read_exact_at(&mut bytes, 0).context("reading the data disk")?;
        let disk = Self { file, newest: 0, sequence: 0, is_mirrored: false };
        if bytes.starts_with(&label(FORMATTING)) || bytes == vec![0; BLANK_BYTES] {
            return Ok((disk, Contents::Blank));
        }
        if !bytes.starts_with(&label(FORMATTED)) {
            return Err(Damage::Label.into());
        }
        let slots = SLOTS.map(|slot| slot.read(&bytes));
        let sequences = slots.map(|slot| slot.map(|(sequence, _)| sequence));
        let newest = usize::from(sequences[1] > sequences[0]);
        let (sequence, json) = slots[newest].ok_or(Damage::Record)?;
        let record: Box<SignedRecord> = serde_json::from_slice(json).map_err(|_| Damage::Record)?;
        let (_, header) = HEADER.read(&bytes).ok_or(Damage::Header)?;
        if Digest::of(header) != record.record.header {
            return Err(Damage::Header.into());
        }
        let disk = Self { newest, sequence, is_mirrored: slots[0] == slots[1], ..disk };
        Ok((disk, Contents::Formatted { record, header: header.to_vec() }))
    }

    /// Marks a blank disk, before anything else is written to it.
    pub(crate) fn begin_format(&self) -> Result<(), Error> {
        self.write(0, &label(FORMATTING))
    }

    /// Stores the header and the first record. From then on the disk is never formatted again.
    pub(crate) fn finish_format(&mut self, header: &[u8], record: &SignedRecord) -> Result<(), Error> {
        self.write(HEADER.offset, &HEADER.frame(0, header)?)?;
        self.write_record(record)?;
        self.mirror(record)?;
        self.write(0, &label(FORMATTED))
    }

    /// Makes `record` the newest. The previous one stays in its slot until [`Disk::mirror`], so a crash leaves one of the two.
    pub(crate) fn write_record(&mut self, record: &SignedRecord) -> Result<(), Error> {
        // Only the host can have made the number overflow, and it could as well keep the old record.
        let sequence = self.sequence.wrapping_add(1);
        self.write_other_slot(sequence, record)?;
        (self.newest, self.sequence) = (1 - self.newest, sequence);
        Ok(())
    }

    /// Copies the newest record, which is `record`, over an older or torn one.
    pub(crate) fn mirror(&mut self, record: &SignedRecord) -> Result<(), Error> {
        if !self.is_mirrored {
            self.write_other_slot(self.sequence, record)?;
            self.is_mirrored = true;
        }
        Ok(())
    }

    fn write_other_slot(&mut self, sequence: u64, record: &SignedRecord) -> Result<(), Error> {
        let slot = SLOTS[1 - self.newest];
        let frame = slot.frame(sequence, &serde_json::to_vec(record)?)?;
        self.is_mirrored = false;
        self.write(slot.offset, &frame)
    }

    fn write(&self, offset: usize, bytes: &[u8]) -> Result<(), Error> {
        let written = self.file.write_all_at(bytes, offset as u64);
        written.and_then(|()| self.file.sync_data()).context("writing the data disk")
    }
}

fn label(text: &[u8]) -> Vec<u8> {
    let mut sector = text.to_vec();
    sector.resize(LABEL_BYTES, 0);
    sector
}

/// The place of one frame.
#[derive(Clone, Copy)]
struct Area {
    offset: usize,
    bytes: usize,
}

impl Area {
    /// The area's new bytes, padded so that nothing of its old content remains.
    fn frame(self, sequence: u64, content: &[u8]) -> Result<Vec<u8>, Error> {
        let length = u32::try_from(content.len()).unwrap_or(u32::MAX);
        let body = [&sequence.to_be_bytes()[..], &length.to_be_bytes(), content].concat();
        let mut frame = [&Digest::of(&body).0[..], &body].concat();
        if frame.len() > self.bytes {
            return Err(Error::TooLarge(content.len()));
        }
        frame.resize(self.bytes, 0);
        Ok(frame)
    }

    /// The sequence number and the content, if the checksum is right.
    fn read(self, disk: &[u8]) -> Option<(u64, &[u8])> {
        let (checksum, body) = disk.get(self.offset..self.offset + self.bytes)?.split_first_chunk::<32>()?;
        let (sequence, rest) = body.split_first_chunk()?;
        let (length, rest) = rest.split_first_chunk()?;
        let (content, padding) = rest.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)?;
        let is_whole = Digest::of(&body[..body.len() - padding.len()]).0 == *checksum;
        is_whole.then_some((u64::from_be_bytes(*sequence), content))
    }
}

#[cfg(test)]
mod tests {
    use sublet_attestation::{Blob, DiskKey, KeyRecord, Tee};

    use super::*;
    use crate::samples::{blank_disk, quorum};

    const LUKS: &[u8] = b"a header";

    fn record(holders: u8) -> SignedRecord {
        let (key, quorum) = (DiskKey::generate(&mut rand::rng()), quorum(1, 0..holders));
        let record = KeyRecord::split(&key, Digest::default(), Digest::of(LUKS), quorum, &mut rand::rng());
        SignedRecord { record: record.unwrap(), tee: Tee::SevSnp, report: Blob(vec![1; 1_184]) }
    }

    fn open(file: &File) -> Disk {
        Disk::read(file.try_clone().unwrap()).unwrap().0
    }

    fn formatted(record: &SignedRecord) -> File {
        let file = blank_disk();
        let mut disk = open(&file);
        disk.begin_format().unwrap();
        disk.finish_format(LUKS, record).unwrap();
        file
    }

    fn contents(file: &File) -> Result<Contents, Damage> {
        match Disk::read(file.try_clone().unwrap()) {
            Ok((_, contents)) => Ok(contents),
            Err(Error::Damaged(damage)) => Err(damage),
            Err(error) => panic!("{error}"),
        }
    }

    fn holding(record: &SignedRecord) -> Result<Contents, Damage> {
        Ok(Contents::Formatted { record: Box::new(record.clone()), header: LUKS.to_vec() })
    }

    fn tear(file: &File, area: Area) {
        file.write_all_at(b"torn", area.offset as u64 + 44).unwrap();
    }

    #[test]
    fn an_interrupted_format_leaves_a_blank_disk() {
        let file = blank_disk();
        assert_eq!(contents(&file), Ok(Contents::Blank));
        open(&file).begin_format().unwrap();
        file.write_all_at(b"integrt", PAYLOAD_OFFSET_BYTES as u64).unwrap();
        tear(&file, SLOTS[1]);
        assert_eq!(contents(&file), Ok(Contents::Blank));
    }

    #[test]
    fn a_disk_with_anything_else_on_it_is_not_blank() {
        for offset in [0, 1_080, PAYLOAD_OFFSET_BYTES] {
            let file = blank_disk();
            file.write_all_at(&[1], offset as u64).unwrap();
            assert_eq!(contents(&file), Err(Damage::Label), "{offset}");
        }
    }

    #[test]
    fn a_later_layout_is_not_read() {
        let file = formatted(&record(1));
        file.write_all_at(b"sublet confidential disk\nlayout 2", 0).unwrap();
        assert_eq!(contents(&file), Err(Damage::Label));
    }

    #[test]
    fn either_slot_holds_the_largest_record_and_losing_both_is_damage() {
        let record = record(16);
        for [one, other] in [SLOTS, [SLOTS[1], SLOTS[0]]] {
            let file = formatted(&record);
            tear(&file, one);
            assert_eq!(contents(&file), holding(&record));
            tear(&file, other);
            assert_eq!(contents(&file), Err(Damage::Record));
        }
    }

    #[test]
    fn a_changed_header_is_damage_even_with_a_right_checksum() {
        let file = formatted(&record(1));
        open(&file).write(HEADER.offset, &HEADER.frame(0, b"cipher_null").unwrap()).unwrap();
        assert_eq!(contents(&file), Err(Damage::Header));
    }

    #[test]
    fn a_crash_while_a_record_is_replaced_leaves_the_old_or_the_new_one() {
        let mut old = record(2);
        let file = formatted(&old);
        for _ in 0..3 {
            let (mut disk, new) = (open(&file), record(3));
            disk.write_record(&new).unwrap();
            tear(&file, SLOTS[disk.newest]);
            assert_eq!(contents(&file), holding(&old));
            open(&file).write_record(&new).unwrap();
            assert_eq!(contents(&file), holding(&new));
            old = new;
        }
    }

    #[test]
    fn mirroring_after_a_restart_leaves_nothing_of_the_old_record() {
        let (file, new) = (formatted(&record(16)), record(1));
        open(&file).write_record(&new).unwrap();
        open(&file).mirror(&new).unwrap();
        let [first, second] = SLOTS.map(|slot| {
            let mut bytes = vec![0; slot.bytes];
            file.read_exact_at(&mut bytes, slot.offset as u64).unwrap();
            bytes
        });
        assert!(first == second);
        assert_eq!(contents(&file), holding(&new));
    }
}
