//! For whom a node speaks, and whether he has a role on a lease: what the nodes of buyers and of providers ask alike.

use alloy_primitives::B256;
use sublet_chain::{Chain, ChainError};
use sublet_market::{Roles, Voucher};

/// Why somebody is not let in.
#[derive(Debug, thiserror::Error)]
pub enum NoRole {
    /// He may not.
    #[error("{0}")]
    NotGranted(String),
    /// Nobody knows now.
    #[error("the chain cannot be asked now: {0}")]
    Unknown(#[from] ChainError),
}

/// Whether the account for which `node` speaks by this voucher has `role` on the lease now.
pub async fn check_role(
    chain: &Chain,
    node: B256,
    lease: B256,
    voucher: &Voucher,
    role: Roles,
) -> Result<(), NoRole> {
    check_voucher(chain, node, voucher).await?;
    let account = voucher.account;
    if !chain.access().roles_of(lease, account).await?.has(role) {
        return Err(NoRole::NotGranted(format!("{account} does not have the role {role} on this lease")));
    }
    Ok(())
}

/// Whether `node` speaks for the account that its voucher names.
pub async fn check_voucher(chain: &Chain, node: B256, voucher: &Voucher) -> Result<(), NoRole> {
    let no = |why: String| Err(NoRole::NotGranted(why));
    let account = voucher.account;
    if voucher.until < chain.now() {
        return no(format!("the voucher of {account} for the node is over"));
    }
    // What was signed for another node or market comes out as an unknown signer's.
    let signer = voucher.signer(node, &chain.domain()).ok();
    let is_signed = match signer {
        Some(signer) => chain.signs_for(account, signer).await?,
        None => false,
    };
    if is_signed { Ok(()) } else { no(format!("{account} has not signed that this node speaks for it")) }
}
