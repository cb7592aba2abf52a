//! The companion `Reservations`: its views, and what it has moved for an account.

pub(crate) mod payments;

use alloy::sol_types::SolCall;
use alloy_primitives::{Address, B256, U256};
use sublet_contracts::{IReservations, Reservations};
use sublet_market::{
    Resources, Token, Traits,
    reserved::{Holding, Redemption, ReservationId, Sale, Series, SeriesTerms},
};

use crate::{client::Chain, error::ChainError, reservation_call::solidity_sale};

/// Reads the companion `Reservations`. Its queries fail if the market has none, or the RPC does not answer.
#[derive(Debug, Clone, Copy)]
pub struct ReservationsClient<'a>(pub(super) &'a Chain);

impl ReservationsClient<'_> {
    /// One series.
    pub async fn series(self, number: u32) -> Result<Option<Series>, ChainError> {
        let view = self.view(Reservations::seriesOfCall { number }).await?;
        Ok((view.number != 0).then(|| series_of(view, &self.0.deployment().unit())))
    }

    /// A provider's series, the oldest first.
    pub async fn series_issued_by(self, provider: Address) -> Result<Vec<Series>, ChainError> {
        let all = self.view_list(|skip, count| Reservations::issuedByCall { provider, skip, count }).await?;
        Ok(all.into_iter().map(|view| series_of(view, &self.0.deployment().unit())).collect())
    }

    /// The maximum of units that any hour of a series has, from the current one on.
    pub async fn units_owed(self, number: u32) -> Result<u32, ChainError> {
        Ok(self.view(Reservations::unitsOwedCall { number }).await?.saturating_to())
    }

    /// An account's tokens, expired ones too. Those of [`crate::Deployment::reservations`] are unsold.
    pub async fn reservations_of(self, account: Address) -> Result<Vec<Holding>, ChainError> {
        let all = self.view_list(|skip, count| Reservations::holdingsOfCall { account, skip, count }).await?;
        let holding = |one: IReservations::Holding| Holding {
            id: ReservationId::of_token(one.id.saturating_to()),
            units: one.units.saturating_to(),
            series: series_of(one.series, &self.0.deployment().unit()),
        };
        Ok(all.into_iter().map(holding).collect())
    }

    /// The tokens that stand behind a bid.
    pub async fn redemption(self, bid: B256) -> Result<Option<Redemption>, ChainError> {
        let view = self.view(Reservations::redemptionOfCall { bid }).await?;
        Ok((!view.holder.is_zero()).then(|| redemption_of(&view)))
    }

    /// The open redemptions that an account holds or provides.
    pub async fn redemptions_of(self, account: Address) -> Result<Vec<Redemption>, ChainError> {
        let all =
            self.view_list(|skip, count| Reservations::redemptionsOfCall { account, skip, count }).await?;
        Ok(all.iter().map(redemption_of).collect())
    }

    /// How many units of an order can be filled now.
    pub async fn fillable(self, sale: &Sale) -> Result<u32, ChainError> {
        let call = Reservations::fillableCall { sale: solidity_sale(sale) };
        Ok(self.view(call).await?.saturating_to())
    }

    async fn view<C: SolCall + Send>(self, call: C) -> Result<C::Return, ChainError> {
        self.0.rpc().view("Reservations", self.0.deployment().reservations()?, call).await
    }

    async fn view_list<T: Send, C: SolCall<Return = Vec<T>> + Send>(
        self,
        call: impl Fn(U256, U256) -> C + Send,
    ) -> Result<Vec<T>, ChainError> {
        self.0.rpc().view_list("Reservations", self.0.deployment().reservations()?, call).await
    }
}

fn series_of(view: IReservations::SeriesView, token: &Token) -> Series {
    let terms = &view.terms;
    let size = &view.terms.unit;
    let terms = SeriesTerms {
        node: terms.node,
        start: terms.start,
        length: terms.length,
        units: terms.units,
        return_bps: terms.returnBps,
        price: token.base_units(terms.price.to()),
        bond: token.base_units(terms.bond.to()),
        unit: Resources {
            vcpus: size.vcpus,
            memory_mib: size.memoryMib,
            disk_gib: size.diskGib,
            gpus: size.gpus,
            disk_iops: size.diskIops,
            net_mbps: size.netMbps,
        },
        // The contract takes any text. What is no list of traits promises nothing.
        traits: Traits::new(terms.traits.split_whitespace()).unwrap_or_default(),
    };
    Series { number: view.number, provider: view.provider, claimed: view.claimed, voided: view.voided, terms }
}

fn redemption_of(view: &IReservations::Redemption) -> Redemption {
    Redemption {
        bid: view.bid,
        holder: view.holder,
        id: ReservationId::of_token(view.id),
        units: view.units,
        made_at: view.madeAt,
        valid_until: view.validUntil,
        answered: view.answered,
    }
}
