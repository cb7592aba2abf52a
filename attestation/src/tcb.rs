//! Versions of the firmware that a report depends on: its trusted computing base.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A generation of AMD EPYC processors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Product {
    /// The third.
    Milan,
    /// The fourth.
    Genoa,
    /// The fifth.
    Turin,
}

/// As AMD's key distribution service spells it.
impl fmt::Display for Product {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Milan => "Milan",
            Self::Genoa => "Genoa",
            Self::Turin => "Turin",
        })
    }
}

/// Security patch levels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Tcb {
    /// Of the first mutable code, which Turin introduced.
    pub fmc: u8,
    /// Of the security processor's boot loader.
    pub bootloader: u8,
    /// Of its operating system.
    pub tee: u8,
    /// Of the SNP firmware.
    pub snp: u8,
    /// Of the cores' microcode.
    pub microcode: u8,
}

impl fmt::Display for Tcb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { fmc, bootloader, tee, snp, microcode } = self;
        write!(f, "fmc {fmc}, bootloader {bootloader}, tee {tee}, snp {snp}, microcode {microcode}")
    }
}

impl Tcb {
    const ZERO: Self = Self { fmc: 0, bootloader: 0, tee: 0, snp: 0, microcode: 0 };

    /// Whether no level is below the minimum's.
    #[must_use]
    pub fn meets(self, minimum: Self) -> bool {
        self.max(minimum) == self
    }

    fn to_bytes(self) -> [u8; 5] {
        [self.fmc, self.bootloader, self.tee, self.snp, self.microcode]
    }

    fn max(self, other: Self) -> Self {
        let (own, other) = (self.to_bytes(), other.to_bytes());
        let [fmc, bootloader, tee, snp, microcode] = std::array::from_fn(|at| own[at].max(other[at]));
        Self { fmc, bootloader, tee, snp, microcode }
    }
}

/// The oldest firmware that is accepted, for each generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MinimumTcb {
    /// For [`Product::Milan`].
    pub milan: Tcb,
    /// For [`Product::Genoa`].
    pub genoa: Tcb,
    /// For [`Product::Turin`].
    pub turin: Tcb,
}

/// The SNP firmware that fixes CVE-2025-0033 (AMD-SB-3020), and the microcode that fixes CVE-2025-29943 (AMD-SB-3027).
///
/// Each model of a generation counts its microcode by itself, so this has the lowest of their levels: those of Milan-X, Bergamo
/// and Turin Dense. Milan itself needs 0xDE, Genoa 0x56, Genoa-X 0x51 and Turin 0x51.
impl Default for MinimumTcb {
    fn default() -> Self {
        Self {
            milan: Tcb { snp: 0x1B, microcode: 0x47, ..Tcb::ZERO },
            genoa: Tcb { snp: 0x1B, microcode: 0x1B, ..Tcb::ZERO },
            turin: Tcb { snp: 0x04, microcode: 0x4E, ..Tcb::ZERO },
        }
    }
}

impl MinimumTcb {
    /// Accepts any firmware.
    pub const NONE: Self = Self { milan: Tcb::ZERO, genoa: Tcb::ZERO, turin: Tcb::ZERO };

    /// The minimum for one generation.
    #[must_use]
    pub fn of(&self, product: Product) -> Tcb {
        match product {
            Product::Milan => self.milan,
            Product::Genoa => self.genoa,
            Product::Turin => self.turin,
        }
    }

    /// The stricter of both, level by level.
    #[must_use]
    pub fn max(&self, other: &Self) -> Self {
        Self {
            milan: self.milan.max(other.milan),
            genoa: self.genoa.max(other.genoa),
            turin: self.turin.max(other.turin),
        }
    }

    pub(crate) fn to_bytes(self) -> Vec<u8> {
        [self.milan, self.genoa, self.turin].into_iter().flat_map(Tcb::to_bytes).collect()
    }
}
