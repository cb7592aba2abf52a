//! Contracts beside the Market: they read it, and it knows nothing of them. Each is one line of [`COMPANIONS`].
//!
//! A network may have been deployed before one of them existed: `deployment.json` names those that are there, and
//! [`extend`] adds the others.

use std::collections::BTreeMap;

use alloy::sol_types::SolValue as _;
use alloy_primitives::{Address, Bytes};
use sublet_keys::WalletSigner;

use super::{
    call::TxReport,
    client::ChainOptions,
    creator::Creator,
    deployment::Deployment,
    error::ChainError,
    rpc::Rpc,
    sender::Sender,
    verify::{Check, same_code, serves},
};

/// A contract whose constructor takes the Market's address, and maybe those of companions before it.
pub(crate) struct Companion {
    /// Its name in `deployment.json`.
    pub(crate) name: &'static str,
    /// What its deployment is called in reports.
    deploying: &'static str,
    /// What is compared when it is verified.
    compared: &'static str,
    creation: &'static Bytes,
    /// The companions whose addresses it takes, in this order.
    takes: &'static [&'static str],
}

macro_rules! companion {
    ($name:literal, $contract:ident $(, $takes:literal)*) => {
        Companion {
            name: $name,
            deploying: concat!("deploy ", stringify!($contract)),
            compared: concat!("the code of ", stringify!($contract), " by this binary"),
            creation: &sublet_contracts::$contract::BYTECODE,
            takes: &[$($takes),*],
        }
    };
}

/// All that this binary knows, in the order in which they are deployed.
pub(crate) static COMPANIONS: &[Companion] = &[
    companion!("ledger", Ledger),
    companion!("migrations", Migrations),
    companion!("credentials", Credentials),
    companion!("access", Access),
    companion!("validators", Validators),
    companion!("treasury", Treasury, "validators"),
    companion!("application", Application, "treasury"),
    companion!("governance", Governance),
    companion!("infra", Infra, "application", "governance"),
    companion!("sla", Sla),
    companion!("validators2", Validators2, "validators"),
    companion!("treasury2", Treasury2, "validators2"),
    companion!("application2", Application2, "treasury2"),
    companion!("infra2", Infra2, "application2", "governance"),
    companion!("sla2", Sla2, "validators2"),
];

impl Companion {
    /// The code with its arguments. Where a file does not name what it takes, it is compared with another contract.
    fn creation(&self, deployment: &Deployment) -> Bytes {
        let named = |name: &&str| deployment.companions.get(*name).copied().unwrap_or_default();
        let taken = self.takes.iter().map(named);
        let arguments =
            std::iter::once(deployment.market).chain(taken).flat_map(|one: Address| one.abi_encode());
        self.creation.iter().copied().chain(arguments).collect()
    }
}

/// Deploys those companions that a deployment does not have yet, and names them in it.
///
/// # Errors
/// The RPC serves another chain, or a transaction fails: those that were deployed before it are named all the same.
pub async fn extend(
    rpc_url: &str,
    signer: impl Into<WalletSigner>,
    options: ChainOptions,
    deployment: &mut Deployment,
) -> Result<Vec<TxReport>, ChainError> {
    deployment.require_current()?;
    let rpc = Rpc::new(rpc_url, options.request_timeout)?;
    serves(&rpc, deployment).await?;
    let sender = Sender::new(rpc.clone(), signer.into(), deployment.chain_id, options.send, options.journal);
    let mut creator = Creator::new(rpc, sender, deployment.chain_id, missing_sizes(&deployment.companions));
    deploy_missing(&mut creator, deployment).await?;
    Ok(creator.into_reports())
}

/// The bytes of creation code of those that are not among `present`, in the order of their deployment.
pub(crate) fn missing_sizes(present: &BTreeMap<String, Address>) -> Vec<usize> {
    COMPANIONS.iter().filter(|one| !present.contains_key(one.name)).map(|one| one.creation.len()).collect()
}

pub(crate) async fn deploy_missing(
    creator: &mut Creator,
    deployment: &mut Deployment,
) -> Result<(), ChainError> {
    for companion in COMPANIONS {
        if !deployment.companions.contains_key(companion.name) {
            let created = creator.create(companion.deploying, companion.creation(deployment)).await?;
            deployment.companions.insert(companion.name.to_owned(), created.address);
        }
    }
    Ok(())
}

/// Compares the code of those that a deployment names with what this binary would deploy.
pub(crate) async fn checks(rpc: &Rpc, deployment: &Deployment) -> Result<Vec<Check>, ChainError> {
    let mut checks = Vec::new();
    for companion in COMPANIONS {
        if let Some(address) = deployment.companions.get(companion.name) {
            let creation = companion.creation(deployment);
            checks.push(same_code(rpc, companion.compared, *address, creation).await?);
        }
    }
    Ok(checks)
}
