//! What a host needs for confidential machines, each part with its remedy.

use std::{
    fs::{self, OpenOptions},
    io::ErrorKind,
    path::Path,
};

use sublet_adapter::{AdapterError, Finding};

use super::{Confidential, SEV_SNP_GUEST, measure};
use crate::{
    config::{Accel, HypervisorConfig},
    image, images, namespaces, programs,
    sandbox::SEV_DEVICE,
    shared::Shared,
};

const KVM_DEVICE: &str = "/dev/kvm";
const SNP_PARAMETER: &str = "/sys/module/kvm_amd/parameters/sev_snp";

/// How the host's processor marks encrypted pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Encryption {
    /// The position of the bit in a page table entry.
    pub(crate) c_bit: u32,
    /// How many bits of physical addresses are lost.
    pub(crate) reduced_bits: u32,
}

impl Encryption {
    pub(super) fn here() -> Result<Self, AdapterError> {
        Self::from_cpuid(encryption_leaf())
    }

    /// AMD's Architecture Programmer's Manual, volume 3, `CPUID Fn8000_001F`: bit 4 of EAX is SEV-SNP.
    pub(super) fn from_cpuid([eax, ebx]: [u32; 2]) -> Result<Self, AdapterError> {
        if eax & (1 << 4) == 0 {
            let remedy = "use an AMD EPYC 7003 or later, and no virtual machine, as the host";
            return Err(AdapterError::configuration("the processor has no SEV-SNP", remedy));
        }
        Ok(Self { c_bit: ebx & 0x3f, reduced_bits: (ebx >> 6) & 0x3f })
    }
}

/// EAX and EBX of the leaf, zeros where there is none.
#[cfg(target_arch = "x86_64")]
fn encryption_leaf() -> [u32; 2] {
    use std::arch::x86_64::__cpuid;
    const HIGHEST_LEAF: u32 = 0x8000_0000;
    const LEAF: u32 = 0x8000_001f;
    if __cpuid(HIGHEST_LEAF).eax < LEAF {
        return [0; 2];
    }
    let leaf = __cpuid(LEAF);
    [leaf.eax, leaf.ebx]
}

#[cfg(not(target_arch = "x86_64"))]
fn encryption_leaf() -> [u32; 2] {
    [0; 2]
}

/// All that a mode needs of this host and its images.
pub(crate) async fn findings(config: &HypervisorConfig, mode: Confidential) -> Vec<Finding> {
    if !mode.is_on() {
        return Vec::new();
    }
    let mut found = if mode == Confidential::SevSnp { hardware(config).await } else { Vec::new() };
    let fault = namespaces::fault(config).await.map(|why| no_namespaces(&why));
    found.push(Finding::of("namespaces for confidential machines", fault.map_or(Ok(()), Err)));
    let mut all = images::list(&config.images_dir);
    all.retain(image::Image::is_confidential);
    if all.is_empty() {
        let problem = format!("images_dir {} has none", config.images_dir.display());
        let fault = AdapterError::configuration(problem, "build one: sublet image build confidential");
        found.push(Finding::bad("a confidential image", fault));
    }
    for image in all {
        let dir = image::dir(&config.images_dir, &image.name);
        let measured = crate::shared::joined(tokio::task::spawn_blocking(move || measure(&dir)).await);
        found.push(Finding::of(&format!("the measurement of the image {}", image.name), measured.map(drop)));
    }
    found
}

async fn hardware(config: &HypervisorConfig) -> Vec<Finding> {
    let kvm = "enable virtualisation in the firmware, and load the module kvm_amd";
    let sev = "enable SEV-SNP in the firmware, and load the module ccp";
    vec![
        Finding::of("a processor with SEV-SNP", Encryption::here().map(drop)),
        Finding::of("KVM for SEV-SNP", check_device(Path::new(KVM_DEVICE), kvm)),
        Finding::of("SEV-SNP in kvm_amd", check_parameter(Path::new(SNP_PARAMETER))),
        Finding::of("the AMD secure processor", check_device(Path::new(SEV_DEVICE), sev)),
        Finding::of("SEV-SNP in QEMU", check_qemu(&config.qemu_binary).await),
    ]
}

pub(super) fn check_device(path: &Path, if_missing: &str) -> Result<(), AdapterError> {
    let Err(error) = OpenOptions::new().read(true).write(true).open(path) else { return Ok(()) };
    let remedy = if error.kind() == ErrorKind::PermissionDenied {
        "give the group kvm access to it by a udev rule, and let the node's user and service use it"
    } else {
        if_missing
    };
    Err(AdapterError::configuration(format!("{} cannot be opened ({error})", path.display()), remedy))
}

pub(super) fn check_parameter(path: &Path) -> Result<(), AdapterError> {
    let (problem, remedy) = match fs::read_to_string(path).as_deref().map(str::trim) {
        Ok("Y" | "1") => return Ok(()),
        Ok(_) => (
            "kvm_amd's parameter sev_snp is off",
            "enable SEV-SNP, its RMP table and the IOMMU in the firmware, and boot with kvm_amd.sev_snp=1",
        ),
        Err(_) => {
            ("kvm_amd has no parameter sev_snp", "run Linux 6.11 or later, and load the module kvm_amd")
        }
    };
    Err(AdapterError::configuration(problem, remedy))
}

async fn check_qemu(qemu: &Path) -> Result<(), AdapterError> {
    let objects = programs::run_with(qemu, &["-object", "help"]).await;
    if objects.is_ok_and(|objects| String::from_utf8_lossy(&objects.stdout).contains(SEV_SNP_GUEST)) {
        return Ok(());
    }
    Err(AdapterError::configuration(
        format!("{} has no object {SEV_SNP_GUEST}", qemu.display()),
        "install QEMU 9.1 or later: Debian 13 and bookworm-backports have it",
    ))
}

fn no_namespaces(why: &str) -> AdapterError {
    AdapterError::configuration(
        format!("the node reaches a confidential machine's agent only through its network namespace: {why}"),
        "repair that, or set confidential = \"off\"",
    )
}

impl Shared {
    /// The first fault that keeps this host from starting confidential machines. Images may come later.
    pub(crate) async fn check_confidential(&self) -> Result<(), AdapterError> {
        if self.confidential == Confidential::SevSnp {
            hardware(&self.config).await.into_iter().find_map(|found| found.fault).map_or(Ok(()), Err)?;
            if self.accel().await? != Accel::Kvm {
                let problem = "confidential is \"sev-snp\", but guests do not boot under KVM";
                return Err(AdapterError::configuration(problem, "`sublet provider check` says why"));
            }
        }
        if self.confidential.is_on() { self.require_namespaces().await } else { Ok(()) }
    }

    pub(super) async fn require_namespaces(&self) -> Result<(), AdapterError> {
        if self.confines().await? { Ok(()) } else { Err(no_namespaces("this host gives machines none")) }
    }
}
