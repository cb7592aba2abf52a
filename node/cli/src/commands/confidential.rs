//! Confidential machines: the flags of `rent`, `sublet lease attest` and `sublet lease key-holders`.

use clap::{Args, Subcommand};
use sublet_api::confidential::{AttestationInfo, Confidentiality, NewKeyHolders};
use sublet_infra::confidential::KeyHolders;

use crate::{
    context::Context,
    table::Facts,
    values::{Id, LeaseArg},
};

const EMULATED: &str = "emulated: its provider can read it";

/// The flags that ask for a confidential machine.
#[derive(Debug, Args)]
pub(crate) struct ConfidentialArgs {
    /// Rent a machine whose memory and disk its provider cannot read (AMD SEV-SNP). Nobody logs in, and no variable, file or user
    /// data is sent, before its report is verified. The image is then `confidential` by default.
    #[arg(long, conflicts_with = "allow_evacuation", help_heading = "Confidential")]
    confidential: bool,
    /// Peer id of a node that holds a share of the disk's key; may be given several times. By default this node holds the key.
    #[arg(
        long = "key-holder",
        requires = "confidential",
        value_name = "PEER",
        help_heading = "Confidential"
    )]
    key_holders: Vec<String>,
    /// How many key holders unlock the disk; by default more than half.
    #[arg(long, requires = "key_holders", value_name = "N", help_heading = "Confidential")]
    key_threshold: Option<u8>,
}

impl ConfidentialArgs {
    /// `None` for an ordinary machine.
    pub(crate) fn holders(&self) -> Option<KeyHolders> {
        self.confidential
            .then(|| KeyHolders { peers: self.key_holders.clone(), threshold: self.key_threshold })
    }
}

/// Reports and key holders.
#[derive(Debug, Subcommand)]
pub(crate) enum Confidential {
    /// Verify a fresh report of a confidential machine, and show it.
    Attest(LeaseArg),
    /// Split the key of a confidential machine's disk among other holders.
    ///
    /// The machine must be running and unlocked. Its former holders need not answer.
    KeyHolders {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// Peer ids of all the new holders.
        #[arg(required = true, value_name = "PEER")]
        peers: Vec<String>,
        /// How many of them unlock the disk; by default more than half.
        #[arg(long, value_name = "N")]
        key_threshold: Option<u8>,
    },
}

impl Confidential {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        let attestation = match self {
            Self::Attest(LeaseArg { lease }) => client.attestation(context.lease_id(&lease).await?).await?,
            Self::KeyHolders { lease, peers, key_threshold: threshold } => {
                let id = context.lease_id(&lease).await?;
                client.replace_key_holders(id, &NewKeyHolders { peers, threshold }).await?
            }
        };
        context.output.print(&attestation, show)
    }
}

/// For `lease show`.
pub(super) fn describe(state: Confidentiality) -> &'static str {
    match state {
        Confidentiality::Unverified => "not verified by this node",
        Confidentiality::Verified => "verified",
        Confidentiality::Emulated => EMULATED,
    }
}

fn show(it: &AttestationInfo) -> Facts {
    let levels: Vec<String> =
        it.tcb.iter().map(|(component, level)| format!("{component} {level}")).collect();
    Facts::of("report", if it.emulated { EMULATED } else { "verified" })
        .row("processor", format!("{}, {}, {} vCPU", it.tee, it.product, it.vcpus))
        .row("firmware", levels.join(", "))
        .row("measurement", &it.measurement)
        .row("host key", &it.host_key)
        .row("key holders", format!("{} of {}", it.key_threshold, it.key_holders.len()))
        .rows("", &it.key_holders)
}
