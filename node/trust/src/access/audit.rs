//! The audit log: what was granted on this node's leases, and what was used or refused.
//!
//! Grants are read off the chain, because other nodes and wallets of this account grant too.

use std::{collections::HashMap, sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_chain::GrantLog;
use sublet_core::{Core, EngineError, follower::applied_block};
use sublet_market::{GrantedAction, clean_text};
use sublet_runtime::{Reconciler, Runner};
use sublet_store::{AuditEvent, AuditNote, ChainLease, Purchase, StoreError};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How often the chain is read for the audit log.
const READ_EVERY: Duration = Duration::from_secs(5);
/// The same while the chain watcher rests.
const READ_AT_REST: Duration = Duration::from_secs(600);
/// Leases that one question names.
const LEASES: usize = 100;
/// Blocks after which the position in the chain is stored, also without news.
const NOTED_EVERY: u64 = 1_000;
/// Refusals that are noted in an hour: untrusted peers must not fill the disk.
const MAX_REFUSALS: u64 = 60;
const HOUR: u64 = 3_600;
const MINUTE: u64 = 60;
/// Uses that are remembered before those of earlier minutes are forgotten.
const MAX_USES: usize = 1_024;

/// A lease, who uses it, and for what.
type Use = (B256, Address, String);

/// Uses that were noted in the last minute: who asks again and again for the same is noted once.
#[derive(Debug, Default)]
struct Uses(Mutex<HashMap<Use, (u64, u64)>>);

impl Uses {
    /// Whether one more is to be noted: how many like it were not since the last that was.
    fn count(&self, lease: B256, account: Address, action: &str, now: u64) -> Option<u64> {
        let mut noted = self.0.lock();
        if noted.len() >= MAX_USES {
            noted.retain(|_, (at, _)| at.saturating_add(MINUTE) > now);
        }
        let (at, left_out) = noted.entry((lease, account, action.to_owned())).or_default();
        if at.saturating_add(MINUTE) > now {
            *left_out = left_out.saturating_add(1);
            return None;
        }
        *at = now;
        Some(std::mem::take(left_out))
    }
}

/// How many refusals were noted in this hour.
#[derive(Debug, Default)]
struct Refusals {
    hour: u64,
    noted: u64,
    left_out: u64,
}

impl Refusals {
    /// Whether one more is to be noted: how many before it were not.
    fn count(&mut self, now: u64) -> Option<u64> {
        let hour = now / HOUR;
        if self.hour != hour {
            self.hour = hour;
            self.noted = 0;
        }
        if self.noted >= MAX_REFUSALS {
            self.left_out = self.left_out.saturating_add(1);
            return None;
        }
        self.noted = self.noted.saturating_add(1);
        Some(std::mem::take(&mut self.left_out))
    }
}

/// Writes uses and refusals to the log, at a bounded rate.
pub(super) struct AuditLog {
    core: Arc<Core>,
    refusals: Mutex<Refusals>,
    uses: Uses,
}

impl AuditLog {
    pub(super) fn new(core: Arc<Core>) -> Self {
        Self { core, refusals: Mutex::default(), uses: Uses::default() }
    }

    pub(super) fn note_use(
        &self,
        node: B256,
        lease: B256,
        account: Address,
        action: &GrantedAction,
    ) -> Result<(), StoreError> {
        let at = self.core.now();
        let action = action.to_string();
        let Some(left_out) = self.uses.count(lease, account, &action, at) else { return Ok(()) };
        let event = AuditEvent::Used { action, node, left_out };
        self.core.store.audit().append(vec![AuditNote { at, lease, account, event }], None)
    }

    pub(super) fn note_refusal(
        &self,
        node: B256,
        lease: B256,
        account: Address,
        action: &GrantedAction,
        why: &str,
    ) {
        let at = self.core.now();
        let Some(left_out) = self.refusals.lock().count(at) else { return };
        let event = AuditEvent::Refused { action: action.to_string(), node, why: clean_text(why), left_out };
        if let Err(error) =
            self.core.store.audit().append(vec![AuditNote { at, lease, account, event }], None)
        {
            tracing::warn!(%lease, %account, %error, "cannot note a refusal in the audit log");
        }
    }
}

/// Reads what is granted on this node's leases into the audit log, until `stop`.
pub(super) async fn follow_grants(core: &Core, stop: &CancellationToken) {
    if !core.chain.access().has_grants() {
        return stop.cancelled().await;
    }
    let reader = GrantReader { core, read: None, caught_up_at: Instant::now(), watched: HashMap::new() };
    Runner::every(READ_EVERY, stop).run("grants", reader).await;
}

struct GrantReader<'a> {
    core: &'a Core,
    /// The last block that was read.
    read: Option<u64>,
    caught_up_at: Instant,
    /// The leases that were open at the last read, with their first blocks: one that has ended since may have unread grants.
    watched: HashMap<B256, u64>,
}

impl Reconciler for GrantReader<'_> {
    type Error = EngineError;

    async fn pass(&mut self) -> Result<(), EngineError> {
        if self.core.chain.tempo().is_resting() && self.caught_up_at.elapsed() < READ_AT_REST {
            return Ok(());
        }
        let until = self.read_grants().await?;
        self.read = Some(until);
        if applied_block(self.core).is_ok_and(|last| until >= last) {
            self.caught_up_at = Instant::now();
        }
        Ok(())
    }
}

impl GrantReader<'_> {
    /// Reads on as far as the chain is confirmed, and returns how far that is.
    async fn read_grants(&mut self) -> Result<u64, EngineError> {
        let store = &self.core.store;
        let noted = if self.read.is_none() { store.audit().read_until()? } else { None };
        let read = self.read.or(noted).unwrap_or(self.core.chain.deployment().block);
        let mut sure = applied_block(self.core)?;
        if sure <= read {
            return Ok(read);
        }
        let mut open = HashMap::new();
        for purchase in store.all::<Purchase>()? {
            if let Some(lease) = store.get::<ChainLease>(purchase.id.as_slice())? {
                open.insert(lease.id, lease.opening().map_or(0, |opened| opened.block));
            }
        }
        self.watched.extend(open.clone());
        let leases: Vec<B256> = self.watched.keys().copied().collect();
        let first = self.watched.values().copied().fold(sure, u64::min);
        let mut logs = Vec::new();
        for leases in leases.chunks(LEASES) {
            let (found, until) =
                self.core.chain.access().grant_logs(leases.to_vec(), first.max(read + 1), sure).await?;
            logs.extend(found);
            sure = until;
        }
        let notes: Vec<_> = logs.into_iter().filter(|log| log.block <= sure).map(note).collect();
        if !notes.is_empty() || read / NOTED_EVERY < sure / NOTED_EVERY {
            store.audit().append(notes, Some(sure))?;
        }
        self.watched = open;
        Ok(sure)
    }
}

fn note(log: GrantLog) -> AuditNote {
    let GrantLog { lease, account, grant, by, timestamp: at, tx, .. } = log;
    let event = match grant {
        Some(grant) => AuditEvent::Granted { by, grant, tx },
        None => AuditEvent::Revoked { by, tx },
    };
    AuditNote { at, lease, account, event }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untrusted_peers_do_not_fill_the_log_and_what_was_left_out_is_said() {
        let mut refusals = Refusals::default();
        let noted = (0..1_000).filter_map(|_| refusals.count(HOUR)).collect::<Vec<_>>();
        assert_eq!(noted, vec![0; 60]);
        assert_eq!(refusals.count(2 * HOUR), Some(940));
        assert_eq!(refusals.count(2 * HOUR), Some(0));
    }

    #[test]
    fn who_asks_for_the_same_again_and_again_is_noted_once_a_minute() {
        let (uses, lease, account) = (Uses::default(), B256::ZERO, Address::ZERO);
        let noted = (0..6_000).filter_map(|n| uses.count(lease, account, "read the console", 100 + n / 100));
        assert_eq!(noted.collect::<Vec<_>>(), [0]);
        assert_eq!(uses.count(lease, account, "log in", 159), Some(0), "something else");
        assert_eq!(uses.count(lease, account, "read the console", 160), Some(5_999));
    }
}
