//! The history of what an account has set aside for validators, in the companions `Sla` and `Sla2`.

use std::ops::Range;

use alloy::{
    rpc::types::{Filter, Log},
    sol_types::SolEvent,
};
use alloy_primitives::{Address, B256, U256};
use sublet_contracts::{CloudToken, Sla};

use super::{client::Chain, error::ChainError};
use crate::error::unreadable_log;

/// Leases that one filter names.
pub(crate) const AT_ONCE: usize = 100;

/// Sums over some time, base units.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DepositFlows {
    /// What was set aside.
    pub deposited: u128,
    /// What validators were paid of it.
    pub paid: u128,
    /// What came back to the wallet.
    pub returned: u128,
}

impl Chain {
    /// What has moved in `time` (Unix seconds) for an account that has bought these leases, none before block `first`.
    ///
    /// # Errors
    /// The network has no service levels, or the RPC does not answer.
    pub async fn deposit_flows(
        &self,
        account: Address,
        leases: &[B256],
        first: u64,
        time: Range<u64>,
    ) -> Result<DepositFlows, ChainError> {
        let (slas, token) = (self.slas()?, self.deployment().token);
        let of_sla = |event: B256| Filter::new().address(slas.clone()).event_signature(event);
        let funded = of_sla(Sla::Funded::SIGNATURE_HASH).topic1(account.into_word());
        let back = Filter::new().address(token).event_signature(CloudToken::Transfer::SIGNATURE_HASH);
        let senders: Vec<B256> = slas.iter().map(|sla| sla.into_word()).collect();
        let back = back.topic1(senders).topic2(account.into_word());
        let paid = leases.chunks(AT_ONCE).map(|ids| of_sla(Sla::Paid::SIGNATURE_HASH).topic1(ids.to_vec()));
        let filters: Vec<Filter> = paid.chain([funded, back]).collect();
        let logs = self.complete(&filters, first, time.start).await?;
        Ok(DepositFlows {
            deposited: self.sum(&logs, &time, |event: &Sla::Funded| event.coins).await?,
            paid: self.sum(&logs, &time, |event: &Sla::Paid| event.coins).await?,
            returned: self.sum(&logs, &time, |event: &CloudToken::Transfer| event.value).await?,
        })
    }

    async fn sum<E: SolEvent>(
        &self,
        logs: &[Log],
        time: &Range<u64>,
        coins: fn(&E) -> U256,
    ) -> Result<u128, ChainError> {
        let mut sum = U256::ZERO;
        for log in logs {
            if log.topic0() == Some(&E::SIGNATURE_HASH) && time.contains(&self.place(log).await?.2) {
                let event = E::decode_log(&log.inner).map_err(|error| unreadable_log(error.to_string()))?;
                sum = sum.saturating_add(coins(&event.data));
            }
        }
        Ok(self.deployment().unit().base_units(sum.saturating_to()))
    }
}
