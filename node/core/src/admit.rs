//! Admission to the book: an order that is valid in itself is inserted if its maker's state on chain allows
//! it.

use std::ops::ControlFlow;

use alloy_primitives::{Address, B256};
use sublet_market::{Ignored, Maker, OrderMessage};

use super::{Core, strangers::Unanswered};

/// Why an order does not count here and now.
#[derive(Debug, thiserror::Error)]
pub enum NotAdmitted {
    /// The book does not take it.
    #[error(transparent)]
    Ignored(#[from] Ignored),
    /// Its maker's account could not be read.
    #[error("its maker cannot be checked: {0}")]
    Unanswered(#[from] Unanswered),
}

impl NotAdmitted {
    /// A stable name, for verdicts and metrics.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Ignored(reason) => reason.as_str(),
            Self::Unanswered(Unanswered::Busy) => "busy",
            Self::Unanswered(Unanswered::Chain(_)) => "chain",
        }
    }
}

/// [`admit_checked`] where the chain need not be asked: its maker is known here, and so is who signs for it.
/// Otherwise the order comes back.
pub fn admit_at_once(
    core: &Core,
    message: OrderMessage,
    digest: B256,
    signer: Address,
) -> ControlFlow<Result<(), NotAdmitted>, OrderMessage> {
    let maker = message.maker();
    let now = core.now();
    let mut book = core.book.lock();
    let sure = |account: &Maker| signer == maker || account.free == 0 || book.is_operator(maker, signer);
    if !book.maker(&maker).is_some_and(sure) {
        return ControlFlow::Continue(message);
    }
    ControlFlow::Break(book.insert_checked(message, digest, signer, now).map(drop).map_err(NotAdmitted::from))
}

/// Puts an order of this node, whose signature recovers to `signer`, into the book, or says why not.
pub async fn admit(core: &Core, message: OrderMessage, signer: Address) -> Result<(), NotAdmitted> {
    message.check().map_err(Ignored::from)?;
    let digest = message.digest(&core.chain.domain());
    admit_checked(core, core.node, message, digest, signer).await
}

/// [`admit`] for an order whose structure was checked and whose digest is known: what the network hands in. Who its maker
/// is, if nobody here knows, is asked in the turn of the `peer` that sent it.
pub async fn admit_checked(
    core: &Core,
    peer: B256,
    message: OrderMessage,
    digest: B256,
    signer: Address,
) -> Result<(), NotAdmitted> {
    let maker = message.maker();
    core.book.lock().check_without_maker(&message, &digest, core.now())?;
    let known = core.book.lock().maker(&maker).copied();
    let account = match known {
        Some(account) => account,
        None => core.strangers.account(peer, maker).await?,
    };
    // An untrusted peer may name anybody its maker, for free: nothing more is asked about makers that have nothing.
    let unsure = signer != maker && account.free > 0 && !core.book.lock().is_operator(maker, signer);
    let approved = unsure && core.strangers.is_operator(peer, maker, signer).await?;
    let now = core.now();
    let mut book = core.book.lock();
    if approved {
        book.set_operator(maker, signer, true);
    }
    // What the follower has said meanwhile is newer.
    if book.maker(&maker).is_none() {
        book.set_maker(maker, account);
    }
    book.insert_checked(message, digest, signer, now)?;
    Ok(())
}
