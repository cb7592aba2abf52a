//! `[confidential]`

use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sublet_attestation::{MinimumTcb, Tcb, Trust};

use super::{
    ProviderConfig,
    problem::{Problem, is_http, wrong},
};

/// `[confidential]`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ConfidentialConfig {
    /// Whether this node holds shares of other buyers' disk keys. It stores nothing for that, and verifies each machine itself.
    pub hold_keys: bool,
    /// The folder of the images whose measurements this node expects. By default it is where `sublet image build` puts them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub images_dir: Option<PathBuf>,
    /// AMD's key distribution service or a mirror of it, from which a provider fetches its processor's certificates.
    pub key_service: String,
    /// Whether reports under the test root are accepted. They prove nothing, and only a development chain allows this.
    pub trust_emulated: bool,
    /// Raises the oldest firmware that this node accepts, as a buyer and as a key holder.
    pub min_tcb: MinTcbConfig,
}

/// `[confidential.min_tcb]`
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct MinTcbConfig {
    /// For EPYC 7003.
    pub milan: TcbConfig,
    /// For EPYC 9004.
    pub genoa: TcbConfig,
    /// For EPYC 9005.
    pub turin: TcbConfig,
}

/// Security patch levels. One below the built-in minimum has no effect.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct TcbConfig {
    /// The level of the SNP firmware.
    pub snp: u8,
    /// The level of the microcode.
    pub microcode: u8,
}

impl Default for ConfidentialConfig {
    fn default() -> Self {
        Self {
            hold_keys: false,
            images_dir: None,
            key_service: "https://kdsintf.amd.com".to_owned(),
            trust_emulated: false,
            min_tcb: MinTcbConfig::default(),
        }
    }
}

impl ConfidentialConfig {
    pub(super) fn check(&self, provider: Option<&ProviderConfig>) -> Result<(), Problem> {
        if !is_http(&self.key_service) {
            return wrong("confidential.key_service", "is no URL, for example \"https://kdsintf.amd.com\"");
        }
        let is_untried = |provider: &ProviderConfig| {
            !provider.trial_boot && provider.hypervisor.as_ref().is_some_and(|host| host.confidential.is_on())
        };
        if provider.is_some_and(is_untried) {
            return wrong(
                "provider.trial_boot",
                "must be true to sell confidential machines: buyers verify a trial's report",
            );
        }
        Ok(())
    }

    pub(super) fn resolve(&mut self, home: &Path) {
        self.images_dir = self.images_dir.as_ref().map(|dir| home.join(dir));
    }

    pub(crate) fn trust(&self) -> Trust {
        let level = |TcbConfig { snp, microcode }| Tcb { snp, microcode, ..Tcb::default() };
        let MinTcbConfig { milan, genoa, turin } = self.min_tcb;
        let raised = MinimumTcb { milan: level(milan), genoa: level(genoa), turin: level(turin) };
        Trust { emulated: self.trust_emulated, min_tcb: MinimumTcb::default().max(&raised) }
    }
}
