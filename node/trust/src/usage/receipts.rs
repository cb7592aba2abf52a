//! Usage records as the buyer's node takes them: compared with what it saw itself, then signed, or disputed.

use std::sync::Arc;

use alloy_primitives::B256;
use sublet_buyer::Buyer;
use sublet_core::{Core, EngineError};
use sublet_market::{
    Decline, DeclineCode, SignedUsage, UsageEntry, UsageReceipt, UsageRecord, clean_text, usage::follows,
};
use sublet_store::{ChainLease, Purchase, UsageLog};

/// Chain time differs that much between two nodes that follow one chain. Seconds.
const CLOCKS: u64 = 60;
/// Processor time that a machine may have used beyond the time of its record, seconds for each vCPU: it boots before it is
/// billed, and its devices are emulated.
const BEFOREHAND: u64 = 120;
/// A machine is missed for so long before a record is disputed for it. Seconds.
const MISSED: u64 = 60;
/// Records are kept for 400 days after a lease's end: until the accounts of its year are closed.
const KEPT_FOR: u64 = 400 * 86_400;
/// A lease has a record every five minutes; so many seconds for each are enough for those that are signed in between.
const SHORTEST: u64 = 60;
/// Records beyond that: of a lease that ends at once, or of a machine that moves again and again.
const SPARE: u64 = 32;
/// Bytes that may be on their way in streams that ended.
const IN_FLIGHT: u64 = 16 << 20;

/// What this node knows of the time that a record is about.
#[derive(Debug, Clone)]
struct Observed {
    /// Chain time now.
    now: u64,
    /// When billing started.
    started_at: u64,
    /// The processors of the machine.
    vcpus: u64,
    /// Since how many seconds the machine is not there, and how that shows.
    missed: Option<(u64, String)>,
    /// The machine is to stand still, as its owner has asked.
    stopped: bool,
    /// Bytes that this node exchanged with the machine through its provider's, at the least, before the record ends.
    tunnel_bytes: u64,
}

impl Observed {
    /// What a record says that is not so; nothing where it can be true.
    fn dispute(&self, record: &UsageRecord, before: Option<&UsageRecord>) -> Option<String> {
        if before.is_none() && record.number == 0 && record.from != self.started_at {
            return Some(format!("billing started at {}, not at {}", self.started_at, record.from));
        }
        if record.until > self.now.saturating_add(CLOCKS) {
            return Some(format!(
                "it ends at {}, which is {} s ahead",
                record.until,
                record.until - self.now
            ));
        }
        let seconds = record.until.saturating_sub(record.from).saturating_add(BEFOREHAND);
        // One more for what emulates its devices.
        let max = seconds.saturating_mul(self.vcpus.saturating_add(1)).saturating_mul(1_000);
        let used = record.usage.cpu_ms.saturating_sub(before.map_or(0, |before| before.usage.cpu_ms));
        if used > max && (before.is_some() || record.number == 0) {
            return Some(format!(
                "{used} ms of processor time are more than {} vCPU have in that time",
                self.vcpus
            ));
        }
        // Not for what came after the record: the machine may have ended with its lease. Nor after a provider's restart.
        if let Some((seconds, why)) = &self.missed
            && self.now.saturating_sub(*seconds).saturating_add(MISSED) <= record.until
            && record.usage.memory_bytes > 0
            && !self.stopped
            && before.is_none_or(|before| before.from < before.until)
        {
            return Some(format!(
                "it says that the machine runs, which this node misses since {seconds} s: {why}"
            ));
        }
        if self.tunnel_bytes > record.tunnel_bytes.saturating_add(IN_FLIGHT) {
            return Some(format!(
                "this node alone exchanged {} bytes with the machine, not {}",
                self.tunnel_bytes, record.tunnel_bytes
            ));
        }
        None
    }
}

/// Answers the records of this buyer's providers.
pub struct Receipts {
    core: Arc<Core>,
    buyer: Arc<Buyer>,
    /// One record at a time.
    records: tokio::sync::Mutex<()>,
}

impl Receipts {
    /// For the leases of `buyer`.
    pub fn new(core: Arc<Core>, buyer: Arc<Buyer>) -> Self {
        Self { core, buyer, records: Default::default() }
    }

    /// Removes the records of long ago, of leases that this node bought and of those that it sold.
    pub fn forget_old_usage(&self) {
        match self.core.store.usage().forget_before(self.core.now().saturating_sub(KEPT_FOR)) {
            Ok(0) => {}
            Ok(leases) => tracing::info!(leases, "removed usage records that are older than 400 days"),
            Err(error) => {
                tracing::warn!(%error, "cannot remove old usage records; the next start tries again")
            }
        }
    }

    /// Answers a usage record that the peer `node` has sent: what both sides have signed is kept.
    ///
    /// # Errors
    /// It is of no lease that this node has bought from that one, or not its next record.
    pub async fn take_usage(&self, node: B256, signed: SignedUsage) -> Result<UsageReceipt, Decline> {
        let busy = |error: EngineError| {
            tracing::warn!(%error, "cannot answer a usage record");
            Decline::new(DeclineCode::Busy, "this node cannot answer now: send it again")
        };
        let record = &signed.record;
        let known =
            self.core.store.find::<ChainLease>(record.lease.as_slice()).map_err(|e| busy(e.into()))?;
        let maker = self.core.account.maker();
        let is_ours = |lease: &ChainLease| lease.view.buyer == maker && lease.provider_node() == Some(node);
        let Some(lease) = known.filter(is_ours) else {
            return Err(Decline::new(DeclineCode::NotYours, "this node has leased no such machine from you"));
        };
        // One after the other: two of the same number must not both be signed.
        let _turn = self.records.lock().await;
        self.answer_usage(&lease, signed).await.map_err(busy)?
    }

    async fn answer_usage(
        &self,
        lease: &ChainLease,
        signed: SignedUsage,
    ) -> Result<Result<UsageReceipt, Decline>, EngineError> {
        let malformed = |why: &str| Ok(Err(Decline::new(DeclineCode::Malformed, why)));
        let store = &self.core.store;
        let record = &signed.record;
        let domain = self.core.chain.domain();
        let purchase = store.find::<Purchase>(lease.id.as_slice())?;
        let accept = purchase.as_ref().and_then(|purchase| purchase.accept.as_ref());
        let agreed = accept.map(|accept| accept.named_signer());
        match signed.signer(&domain) {
            Ok(signer) if signer == lease.view.provider || Some(signer) == agreed => {}
            _ => {
                return malformed(
                    "it is not signed by the provider of the lease, or by who signed its accept",
                );
            }
        }
        let mut log = store.find::<UsageLog>(lease.id.as_slice())?.unwrap_or_else(|| UsageLog::new(lease.id));
        if record.number < log.next {
            // The answer may have been lost; but nobody signs twice for one time.
            let known =
                store.usage().entry(lease.id, record.number)?.filter(|known| known.signed.record == *record);
            return match known.and_then(|known| known.receipt) {
                Some(receipt) => Ok(Ok(receipt)),
                None => malformed("another record with this number was signed before"),
            };
        }
        let before = store.usage().last(&log)?;
        // Where records are missing here, which an older backup explains, it cannot be compared with the one before.
        let before = before.filter(|before| before.number.checked_add(1) == Some(record.number));
        if let Err(fault) = follows(record, before.as_ref().map(|before| (before, log.head))) {
            return malformed(&fault.to_string());
        }
        let ended = lease.end.as_ref().map(|end| end.at);
        if record.number >= max_records(lease.started_at(), ended, self.core.now()) {
            return malformed(
                "there are more records than the time of the lease explains: one in five minutes is enough",
            );
        }
        // A dispute is final, and this node's chain time lags if it was suspended or the provider saw a block first.
        if record.until > self.core.now().saturating_add(CLOCKS) {
            self.core.chain.head().await?;
        }
        let observed = self.observe(lease, purchase.as_ref(), record, &mut log);
        let dispute =
            observed.dispute(record, before.as_ref()).map(|why| clean_text(&why)).unwrap_or_default();
        if !dispute.is_empty() {
            tracing::warn!(lease = %lease.id, number = record.number, why = dispute, "disputing a usage record");
        }
        let digest = record.digest(&domain);
        let signature =
            self.core.account.sign_digest(UsageReceipt::digest(digest, &dispute, &domain)).await?;
        let receipt = UsageReceipt { dispute, signature };
        store.put(&UsageEntry { signed, receipt: Some(receipt.clone()) })?;
        log.note(record, digest);
        log.answered = log.next;
        store.put(&log)?;
        if log.complete {
            store.archive::<UsageLog>(lease.id.as_slice())?;
        }
        Ok(Ok(receipt))
    }

    /// What this node saw, with what it has carried noted in the log.
    fn observe(
        &self,
        lease: &ChainLease,
        purchase: Option<&Purchase>,
        record: &UsageRecord,
        log: &mut UsageLog,
    ) -> Observed {
        let now = self.core.now();
        let sold = purchase.and_then(Purchase::sold_unit).map(|unit| unit.vcpus);
        let units = purchase.map_or(1, |purchase| purchase.spec.units);
        Observed {
            now,
            started_at: lease.started_at().unwrap_or(record.from),
            // One that cannot be told is not held against it.
            vcpus: sold.map_or(u64::from(u32::MAX), |vcpus| u64::from(vcpus).saturating_mul(units.into())),
            missed: self.buyer.machines.missed(lease.id),
            stopped: purchase.is_some_and(|purchase| purchase.stopped),
            tunnel_bytes: count_bytes(log, record, self.buyer.connections.carried.take(lease.id), now),
        }
    }
}

/// Logs `carried` and returns what `record` must report. A gap, marked or of missing records, resets the count.
fn count_bytes(log: &mut UsageLog, record: &UsageRecord, carried: u64, now: u64) -> u64 {
    let is_gap = record.from == record.until || record.number > log.next;
    let max = if is_gap { record.tunnel_bytes } else { u64::MAX };
    // What went through after the counters were read is in the next record. After the last one there is none.
    let earlier = if log.ask_after <= record.until { log.tunnel_bytes.min(max) } else { 0 };
    log.tunnel_bytes = log.tunnel_bytes.saturating_add(carried).min(max);
    log.ask_after = now;
    if record.last { log.tunnel_bytes } else { earlier }
}

/// How many records a lease may have by now: each is kept here for more than a year.
fn max_records(started: Option<u64>, ended: Option<u64>, now: u64) -> u64 {
    let until = ended.unwrap_or(now).min(now);
    let seconds = until.saturating_sub(started.unwrap_or(until));
    (seconds / SHORTEST).saturating_add(SPARE)
}

#[cfg(test)]
mod tests {
    use sublet_market::{
        Usage,
        samples::{key, usage_chain},
    };

    use super::*;

    fn record(change: impl FnOnce(&mut UsageRecord)) -> UsageRecord {
        let mut record = usage_chain(&key(1), &key(2), 1).records[0].signed.record;
        record.last = false;
        change(&mut record);
        record
    }

    /// The indices of the disputed records. Each is its seconds, its MiB in all, and the buyer's new MiB.
    fn disputed(records: &[(u64, u64, u64)]) -> Vec<usize> {
        let mut log = UsageLog::default();
        let mut disputed = Vec::new();
        for (index, &(seconds, reported, carried)) in records.iter().enumerate() {
            let record = record(|record| {
                record.number = log.next;
                record.from = log.until;
                record.until = log.until + seconds;
                record.last = index + 1 == records.len();
                record.tunnel_bytes = reported << 20;
            });
            let expected = count_bytes(&mut log, &record, carried << 20, record.until);
            if expected > record.tunnel_bytes + IN_FLIGHT {
                disputed.push(index);
            }
            log.note(&record, B256::ZERO);
        }
        disputed
    }

    #[test]
    fn bytes_that_a_restart_lost_are_not_disputed() {
        assert!(disputed(&[(0, 0, 40), (300, 0, 0), (300, 0, 0), (300, 0, 0)]).is_empty());
        assert!(disputed(&[(300, 50, 90), (0, 50, 40), (300, 50, 0), (0, 50, 40), (10, 50, 0)]).is_empty());
    }

    #[test]
    fn too_few_bytes_are_disputed_before_and_after_a_restart() {
        assert_eq!(disputed(&[(300, 0, 40), (300, 0, 0), (300, 0, 0)]), [1, 2]);
        assert_eq!(disputed(&[(0, 0, 40), (300, 0, 0), (300, 0, 40), (300, 0, 0)]), [3]);
    }

    #[test]
    fn a_lease_has_only_as_many_records_as_its_time_explains() {
        assert_eq!(max_records(None, None, 1_000), SPARE);
        assert_eq!(max_records(Some(1_000), None, 1_600), SPARE + 10);
        assert_eq!(max_records(Some(1_000), Some(1_060), 1_000_000), SPARE + 1, "none for the time after it");
    }

    #[test]
    fn a_record_is_disputed_for_what_this_node_knows_better() {
        let honest = record(|_| {});
        let observed = Observed {
            now: honest.until,
            started_at: honest.from,
            vcpus: 2,
            missed: None,
            stopped: false,
            tunnel_bytes: 0,
        };
        assert_eq!(observed.dispute(&honest, None), None);
        let earlier = record(|record| record.from -= 600);
        let ahead = record(|record| record.until += 3_600);
        let busy = record(|record| record.usage = Usage { cpu_ms: 1_300_000, ..record.usage });
        for (record, said) in [(earlier, "billing started"), (ahead, "ahead"), (busy, "2 vCPU")] {
            let why = observed.dispute(&record, None).unwrap();
            assert!(why.contains(said), "{why}");
        }
        let missed =
            |seconds| Observed { missed: Some((seconds, "it is silent".into())), ..observed.clone() };
        assert!(missed(600).dispute(&honest, None).unwrap().contains("it is silent"));
        assert_eq!(missed(30).dispute(&honest, None), None, "that may be a restart");
        let stands_still = record(|record| record.usage.memory_bytes = 0);
        assert_eq!(missed(600).dispute(&stands_still, None), None, "it says so itself");
        let gap = record(|record| record.until = record.from);
        assert_eq!(missed(600).dispute(&honest, Some(&gap)), None, "its provider's node was down");
        let talkative = Observed { tunnel_bytes: 1 << 30, ..observed };
        assert!(talkative.dispute(&honest, None).unwrap().contains("1073741824 bytes"));
    }
}
