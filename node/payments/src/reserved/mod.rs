//! Reserved capacity: issued by providers, held, traded and redeemed by buyers.
//!
//! The chain lists an account's series, tokens and redemptions. The store has only a holder's sales, the series that it has
//! chosen, and the redemptions whose refund it would report; and how far a provider has looked for losses.

mod board;
mod error;
mod holder;
mod holdings;
mod issuer;
mod losses;
mod redeemer;
mod refunds;
mod wallet;

use std::sync::Arc;

use sublet_buyer::{Buyer, hooks::BuyerHook};
use sublet_core::Core;
use sublet_provider::Provider;
use tokio_util::sync::CancellationToken;

pub use self::{
    board::Board,
    error::ReservationError,
    holder::{Holder, Order},
    holdings::{Held, Use},
    issuer::{Issuer, NewSeries},
};

/// The parts of the service.
pub struct Reserved {
    /// What can be bought.
    pub board: Arc<Board>,
    /// This account's tokens.
    pub holder: Holder,
    /// This node's series, if it sells machines.
    pub issuer: Option<Arc<Issuer>>,
}

impl Reserved {
    /// The service of a node that only buys. `floor` is what a maker must have free for its orders to count.
    pub fn new(core: &Arc<Core>, floor: u128) -> Self {
        let board = Arc::new(Board::new(Arc::clone(core), floor));
        Self { holder: Holder::new(core, Arc::clone(&board)), board, issuer: None }
    }

    /// The same for a node that may sell too.
    pub fn selling(self, core: &Arc<Core>, provider: Option<Arc<Provider>>) -> Self {
        let issuer = provider.map(|provider| {
            Arc::new(Issuer::new(Arc::clone(core), Arc::clone(&self.holder.wallet), provider))
        });
        Self { issuer, ..self }
    }

    /// Pays for the bids that name a reservation.
    pub fn hook(&self) -> Arc<dyn BuyerHook> {
        self.holder.redeemer.clone()
    }

    /// Reconciles redemptions, sales and series until `stop`.
    pub async fn run(self: Arc<Self>, buyer: Arc<Buyer>, stop: CancellationToken) {
        let issuing = async {
            if let Some(issuer) = &self.issuer {
                issuer.run(&stop).await;
            }
        };
        tokio::join!(self.holder.redeemer.run(&buyer, &stop), self.holder.run(&stop), issuing);
    }
}
