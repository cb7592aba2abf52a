//! What providers have sold and how it ended, counted from the Market's history.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use sublet_contracts::Market;
use sublet_market::{EndReason, LeaseState, MarketEvent};

use super::{HistoryClient, IDS_AT_ONCE};
use crate::{error::ChainError, event, lease::LeaseView};

/// The newest leases that are counted. Reading them takes a request for each [`IDS_AT_ONCE`].
const MAX_LEASES: usize = 10_000;

/// One provider's leases.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TrackRecord {
    /// All that were opened.
    pub leases: u32,
    /// Those that have not ended.
    pub running: u32,
    /// Who has bought them.
    pub buyers: BTreeSet<Address>,
    /// The time that has been paid out.
    pub paid_seconds: u64,
    /// Those that were never activated.
    pub never_started: u32,
    /// Those that the buyer has rejected.
    pub rejected: u32,
    /// Those that the provider has closed.
    pub given_up: u32,
}

/// The records of the providers that have sold something.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct TrackRecords {
    /// By account.
    pub by_provider: BTreeMap<Address, TrackRecord>,
    /// From when on leases were counted, in Unix seconds, unless all were.
    pub since: Option<u64>,
}

impl TrackRecord {
    /// Counts a lease that was opened with `max_duration`, on a Market with this hold and notice period.
    fn add(&mut self, lease: &LeaseView, max_duration: u32, (hold, notice): (u32, u32)) {
        self.leases += 1;
        self.running += u32::from(lease.state != LeaseState::Ended);
        self.buyers.insert(lease.buyer);
        // The last seconds of a lease that failed were burned, not paid.
        let mut burned = 0;
        match lease.reason {
            Some(EndReason::Aborted) => self.never_started += 1,
            Some(EndReason::Rejected) => {
                (self.rejected, burned) = (self.rejected + 1, hold.saturating_add(notice))
            }
            Some(EndReason::ProviderClosed) => (self.given_up, burned) = (self.given_up + 1, hold),
            _ => {}
        }
        // The longest life counts from the activation. Without one, `max_end` is 0.
        if let Some(started_at) = lease.max_end.checked_sub(max_duration) {
            self.paid_seconds +=
                u64::from(lease.paid_until.saturating_sub(started_at).saturating_sub(burned));
        }
    }
}

impl HistoryClient<'_> {
    /// Counts the newest leases of one provider, or of the whole market.
    pub async fn track_records(self, provider: Option<Address>) -> Result<TrackRecords, ChainError> {
        let mut filter = event::filter::<Market::LeaseOpened>(self.0.deployment().market);
        if let Some(provider) = provider {
            filter = filter.topic3(provider.into_word());
        }
        let history = self.0.scanner().scan(&[filter], (MAX_LEASES, |_| true)).await?;
        let logs = &history.logs[history.logs.len().saturating_sub(MAX_LEASES)..];
        let first_block = if logs.len() == MAX_LEASES { logs[0].block_number } else { history.cut_at };
        let mut records = TrackRecords::default();
        if let Some(block) = first_block {
            records.since = self.0.block_timestamp(block).await?;
        }
        let mut opened = Vec::new();
        for log in logs {
            if let Some(MarketEvent::LeaseOpened { id, max_duration, .. }) = event::decode(log)? {
                opened.push((id, max_duration));
            }
        }
        let periods = (self.0.params().hold, self.0.params().notice);
        for opened in opened.chunks(IDS_AT_ONCE) {
            let views = self.0.leases(opened.iter().map(|(id, _)| *id).collect()).await?;
            // An endpoint that lags knows nothing of the newest.
            for (view, (_, max_duration)) in
                views.iter().zip(opened).filter(|(view, _)| view.state != LeaseState::None)
            {
                records.by_provider.entry(view.provider).or_default().add(view, *max_duration, periods);
            }
        }
        Ok(records)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u32 = 1_000_000;
    const LONGEST: u32 = 86_400;

    fn lease(buyer: u8, state: LeaseState, reason: Option<EndReason>, paid: u32) -> LeaseView {
        let has_started = state != LeaseState::Opened && reason != Some(EndReason::Aborted);
        LeaseView {
            state,
            reason,
            buyer: Address::repeat_byte(buyer),
            provider: Address::ZERO,
            rate: 1,
            max_end: if has_started { START + LONGEST } else { 0 },
            paid_until: if state == LeaseState::Opened { 0 } else { START + paid },
            funded_until: 0,
            bond_seconds: 0,
            burn: false,
            activate_by: 0,
            duration: 0,
            max_duration: 0,
        }
    }

    #[test]
    fn only_time_that_was_paid_out_counts() {
        let mut record = TrackRecord::default();
        let ended = |buyer, reason, seconds| lease(buyer, LeaseState::Ended, Some(reason), seconds);
        for one in [
            lease(1, LeaseState::Opened, None, 0),
            lease(1, LeaseState::Active, None, 1),
            ended(1, EndReason::Closed, 20),
            ended(2, EndReason::Finished, 300),
            ended(2, EndReason::Rejected, 4_660),
            ended(2, EndReason::Rejected, 30),
            ended(2, EndReason::ProviderClosed, 50_600),
            ended(2, EndReason::Aborted, 0),
        ] {
            record.add(&one, LONGEST, (600, 60));
        }
        assert_eq!((record.leases, record.running, record.buyers.len()), (8, 2, 2));
        assert_eq!((record.never_started, record.rejected, record.given_up), (1, 2, 1));
        assert_eq!(record.paid_seconds, 54_321);
    }
}
