//! Replaces the companions that have known faults, and remembers the old addresses in the deployment.
//!
//! They are kept among the companions, as `replaced_NAME`, because releases refuse a file with a further field.

use std::{collections::BTreeMap, path::PathBuf};

use alloy_primitives::Address;
use sublet_keys::WalletSigner;

use crate::{
    call::TxReport,
    client::ChainOptions,
    companions::{COMPANIONS, Companion},
    deployment::Deployment,
    error::ChainError,
    extend::{creator_for, deploy_missing},
    released::{Released, faults_of},
    rpc::Rpc,
    verify::verify,
};

const REPLACED: &str = "replaced_";

impl Deployment {
    /// This deployment as it was before its last replacement; the same if there was none.
    #[must_use]
    pub fn before_replacement(&self) -> Self {
        let mut before = self.clone();
        for (key, address) in &self.companions {
            if let Some(name) = key.strip_prefix(REPLACED) {
                before.companions.remove(key);
                before.companions.insert(name.to_owned(), *address);
            }
        }
        before
    }

    /// Those of the `earlier` companions in whose place this deployment has another address.
    #[must_use]
    pub fn replaces(&self, earlier: &BTreeMap<String, Address>) -> BTreeMap<String, Address> {
        let replaced = |companion: &Companion| {
            let (old, new) = (earlier.get(companion.name)?, self.companions.get(companion.name)?);
            (old != new).then(|| (companion.name.to_owned(), *old))
        };
        COMPANIONS.iter().filter_map(replaced).collect()
    }

    /// Whether both are of one Market, whatever companions they name.
    #[must_use]
    pub fn is_same_market(&self, other: &Self) -> bool {
        *other == Self { companions: other.companions.clone(), ..self.clone() }
    }

    /// The companions of `other` that this deployment does not name.
    #[must_use]
    pub fn lacks(&self, other: &Self) -> Vec<&'static str> {
        let names = COMPANIONS.iter().map(|companion| companion.name);
        names
            .filter(|name| other.companions.contains_key(*name) && !self.companions.contains_key(*name))
            .collect()
    }

    /// Takes the chosen companions out, and those that have their addresses. Returns them.
    fn take_out(&mut self, is_chosen: impl Fn(&Companion) -> bool) -> BTreeMap<&'static str, Address> {
        let mut taken: BTreeMap<&'static str, Address> = BTreeMap::new();
        // A companion takes only addresses of those before it.
        for companion in COMPANIONS {
            if (is_chosen(companion) || companion.takes.iter().any(|name| taken.contains_key(*name)))
                && let Some(address) = self.companions.remove(companion.name)
            {
                taken.insert(companion.name, address);
            }
        }
        taken
    }
}

/// As [`crate::extend()`], and also deploys anew the companions that have known faults, and those that have their addresses.
///
/// `progress` records each contract, so that another call with it pays for none of them again. The caller removes it.
///
/// # Errors
/// The contracts are not those of the deployment, or a transaction fails.
pub async fn replace_faulty(
    rpc_url: &str,
    signer: impl Into<WalletSigner>,
    options: ChainOptions,
    deployment: &Deployment,
    progress: PathBuf,
) -> Result<(Deployment, Vec<TxReport>), ChainError> {
    let rpc = Rpc::several(&[rpc_url], options.request_timeout, options.transport.as_ref())?;
    verify(&rpc, deployment).await?;
    let faults = faults_of(&rpc, deployment).await?;
    let mut mended = deployment.clone();
    let old = mended.take_out(|companion| faults.iter().any(|fault| fault.contract == companion.contract));
    if !old.is_empty() {
        // Addresses of two replacements would not fit together.
        mended.companions.retain(|key, _| !key.starts_with(REPLACED));
    }
    mended.companions.extend(old.into_iter().map(|(name, address)| (format!("{REPLACED}{name}"), address)));
    let mut creator = creator_for(rpc_url, signer.into(), options, &mended).await?;
    creator.resume(progress)?;
    deploy_missing(&mut creator, &mut mended).await?;
    Ok((mended, creator.into_reports()))
}

/// For tests: puts the oldest released bytecode in the place of each companion that has one.
///
/// # Errors
/// As [`crate::extend()`].
#[doc(hidden)]
pub async fn deploy_released(
    rpc_url: &str,
    signer: impl Into<WalletSigner>,
    options: ChainOptions,
    deployment: &mut Deployment,
) -> Result<(), ChainError> {
    let taken = deployment.take_out(|companion| Released::all_of(companion).next().is_some());
    let mut creator = creator_for(rpc_url, signer.into(), options, deployment).await?;
    for companion in COMPANIONS {
        if taken.contains_key(companion.name) {
            let released = Released::all_of(companion).next();
            let created = creator
                .create(
                    companion.deploying,
                    companion.creation_by(released.map(Released::creation), deployment),
                )
                .await?;
            deployment.companions.insert(companion.name.to_owned(), created.address);
        }
    }
    Ok(())
}
