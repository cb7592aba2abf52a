//! What a guest says under its processor's signature.

use serde::{Deserialize, Serialize};

use crate::{
    Digest, Evidence, Expected, Hex, Launch, MinimumTcb, PublicKey, Refusal, Verified, bytes::sha512,
};

/// Where a guest is with its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskState {
    /// A trial machine, which has none.
    None,
    /// It is being formatted or mounted.
    Opening,
    /// It waits for shares of its key.
    Locked,
    /// It is mounted, and the ssh server runs.
    Open,
    /// It is not what this machine wrote, and is left untouched.
    Damaged,
}

/// What a report binds beside the launch document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Claims {
    /// The verifier's.
    pub nonce: Digest,
    /// The lease that the machine was started for.
    pub lease: Digest,
    /// The hash of that lease's manifest.
    pub manifest: Digest,
    /// Made at this boot, and known to the guest alone: holders encrypt their shares to it.
    pub share_key: PublicKey,
    /// The state of the disk.
    pub disk: DiskState,
    /// The ssh host key, as `ssh-ed25519 AAAA…`. It is kept on the disk, so only an open one has it.
    pub host_key: Option<String>,
    /// Only for a worker that has all its artifacts and has started its script.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<Started>,
}

/// What a running worker says of itself, since no validator can log in to see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Started {
    /// Its kernel's `MemTotal`.
    pub memory_mib: u64,
}

/// Claims with the evidence for them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Attested {
    /// Unproved until [`Attested::verify`] has passed.
    pub claims: Claims,
    /// A report whose data is their digest.
    pub evidence: Evidence,
}

/// What one verifier demands of every machine, whatever its launch document says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trust {
    /// Whether the test root counts. Its key is public, so its reports prove nothing.
    pub emulated: bool,
    /// The oldest firmware that it accepts.
    pub min_tcb: MinimumTcb,
}

impl Claims {
    /// The report data that binds them.
    #[must_use]
    pub fn report_data(&self) -> Hex<64> {
        let disk = match self.disk {
            DiskState::None => "none",
            DiskState::Opening => "opening",
            DiskState::Locked => "locked",
            DiskState::Open => "open",
            DiskState::Damaged => "damaged",
        };
        let Self { nonce, lease, manifest, share_key, .. } = self;
        let host_key = self.host_key.as_deref().unwrap_or_default();
        let started = self.started.map(|started| started.memory_mib.to_be_bytes());
        let mut parts: Vec<&[u8]> =
            vec![&nonce.0, &lease.0, &manifest.0, &share_key.0.0, disk.as_bytes(), host_key.as_bytes()];
        parts.extend(started.as_ref().map(|bytes| &bytes[..]));
        sha512("sublet claims 1", &parts)
    }
}

impl Attested {
    /// Verifies that a machine of this launch made the claims, after it was told `nonce`.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(
        &self,
        launch: &Launch,
        nonce: Digest,
        trust: &Trust,
        now: u64,
    ) -> Result<Verified, Refusal> {
        let verified = self.evidence.verify(&launch.expects(self.claims.report_data(), trust, Some(now)))?;
        if self.claims.nonce == nonce { Ok(verified) } else { Err(Refusal::ReportData) }
    }
}

impl Launch {
    /// What a report of this launch must say. The stricter of the document and the verifier counts.
    #[must_use]
    pub fn expects(&self, report_data: Hex<64>, trust: &Trust, now: Option<u64>) -> Expected {
        let mut images = self.images;
        images.emulated = images.emulated.filter(|_| trust.emulated);
        Expected {
            images,
            min_tcb: self.min_tcb.max(&trust.min_tcb),
            host_data: self.digest(),
            report_data,
            now,
        }
    }
}
