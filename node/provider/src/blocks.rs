//! The accounts to which the operator sells nothing. See docs/providing/abuse.md for what a block covers.

use alloy_primitives::{Address, B256};
use sublet_base::wall;
use sublet_core::{Core, EngineError};
use sublet_market::{Decline, DeclineCode};
use sublet_store::{BlockedAccount, Store};

use super::declines::{busy, decline};

/// Far more than an operator enters, and few enough to list at once.
const MAX_BLOCKS: usize = 10_000;
/// Enough for a ticket's number and a sentence.
const MAX_REASON_CHARS: usize = 500;

#[derive(Debug, thiserror::Error)]
enum BlockError {
    #[error("{MAX_BLOCKS} accounts are blocked already: lift some with `sublet provider unblock`")]
    Full,
    #[error("the reason has {0} characters: shorten it to {MAX_REASON_CHARS}")]
    LongReason(usize),
    #[error("{0} is this node's own account: name the buyer, or a lease that this node has sold")]
    OwnAccount(Address),
}

/// Blocks an account. A repeated block keeps its date, and its reason and lease unless they are given anew.
///
/// # Errors
/// It is this node's own account, the reason is too long, or the list is full.
pub fn block(
    core: &Core,
    account: Address,
    reason: Option<String>,
    lease: Option<B256>,
) -> Result<BlockedAccount, EngineError> {
    if account == core.account.maker() {
        return Err(EngineError::input(BlockError::OwnAccount(account)));
    }
    let length = reason.as_deref().map_or(0, |reason| reason.chars().count());
    if length > MAX_REASON_CHARS {
        return Err(EngineError::input(BlockError::LongReason(length)));
    }
    let blocked = match core.store.get::<BlockedAccount>(account.as_slice())? {
        Some(old) => BlockedAccount { reason: reason.or(old.reason), lease: lease.or(old.lease), ..old },
        None if core.store.all::<BlockedAccount>()?.len() >= MAX_BLOCKS => {
            return Err(EngineError::input(BlockError::Full));
        }
        None => BlockedAccount { account, since: wall::unix_seconds(), reason, lease },
    };
    core.store.put(&blocked)?;
    tracing::info!(%account, "an account is blocked");
    Ok(blocked)
}

/// Lifts a block, and returns it if there was one.
pub fn unblock(store: &Store, account: Address) -> Result<Option<BlockedAccount>, EngineError> {
    let blocked = store.get::<BlockedAccount>(account.as_slice())?;
    if blocked.is_some() {
        store.remove::<BlockedAccount>(account.as_slice())?;
        tracing::info!(%account, "an account is no longer blocked");
    }
    Ok(blocked)
}

/// Whether this very account is blocked.
pub fn is_blocked(store: &Store, account: Address) -> Result<bool, EngineError> {
    Ok(store.get::<BlockedAccount>(account.as_slice())?.is_some())
}

/// Whether an account is blocked, or is a voucher whose sponsor or holder is. Asks the chain only if anybody is blocked.
pub async fn covers(core: &Core, account: Address) -> Result<bool, EngineError> {
    if is_blocked(&core.store, account)? {
        return Ok(true);
    }
    if !core.store.has_any::<BlockedAccount>()? {
        return Ok(false);
    }
    let voucher = Box::pin(core.chain.payments().voucher(account)).await?;
    // The account itself again: it may have been blocked while the chain was asked.
    for account in voucher.iter().flat_map(|it| [it.sponsor, it.terms.holder]).chain([account]) {
        if is_blocked(&core.store, account)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Declines a bid whose buyer, or the key that has signed for it, is blocked.
pub(crate) async fn admit(core: &Core, buyer: Address, signer: Address) -> Result<(), Decline> {
    // A voucher has no key of its own, so who signs for itself is none.
    let is_covered = is_blocked(&core.store, signer).map_err(|e| busy(&e))?
        || (signer != buyer && covers(core, buyer).await.map_err(|e| busy(&e))?);
    if is_covered {
        // Every released buyer knows this code, and does not ask again for the same bid.
        return Err(decline(
            DeclineCode::Unable,
            "this provider has blocked your account: rent from another one",
        ));
    }
    Ok(())
}
