//! Deploys the companion contracts that a market lacks.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use sublet_keys::WalletSigner;

use crate::{
    call::TxReport, client::ChainOptions, companions::COMPANIONS, creator::Creator, deployment::Deployment,
    error::ChainError, rpc::Rpc, sender::Sender, verify::serves,
};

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
    let mut creator = creator_for(rpc_url, signer.into(), options, deployment).await?;
    deploy_missing(&mut creator, deployment).await?;
    Ok(creator.into_reports())
}

/// What sends the creations of the companions that a deployment lacks.
pub(crate) async fn creator_for(
    rpc_url: &str,
    signer: WalletSigner,
    options: ChainOptions,
    deployment: &Deployment,
) -> Result<Creator, ChainError> {
    deployment.require_current()?;
    let rpc = Rpc::several(&[rpc_url], options.request_timeout, options.transport.as_ref())?;
    serves(&rpc, deployment).await?;
    let send = options.send.on_chain(deployment.chain_id);
    let sender = Sender::new(rpc.clone(), signer, deployment.chain_id, send, options.journal);
    Ok(Creator::new(rpc, sender, deployment.chain_id, missing_sizes(&deployment.companions)))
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
