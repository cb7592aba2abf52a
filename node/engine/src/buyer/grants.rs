//! Roles on this node's leases: granting them, doing what those who have them ask, and the audit log of both.
//!
//! What was granted is read off the chain, as other nodes and wallets of this account grant too. What is asked for comes here,
//! and is noted before it is done.

use std::{collections::HashMap, time::Duration};

use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use sublet_chain::{Call, Grant, GrantLog, TxReport};
use sublet_market::{
    Decline, DeclineCode, GrantedAction, TradeResponse, Voucher, clean_lines, clean_text, given,
};
use sublet_runtime::Runner;
use sublet_store::{AuditEvent, AuditNote, ChainLease, Purchase};
use tokio_util::sync::CancellationToken;

use super::Buyer;
use crate::{EngineError, error::AccessError, follower::applied_block, vouchers::NoRole};

/// How often the chain is read for the audit log.
const READ_EVERY: Duration = Duration::from_secs(5);
/// Leases that one question names.
const LEASES: usize = 100;
/// Blocks after which the position in the chain is stored, also without news.
const NOTED_EVERY: u64 = 1_000;
/// Refusals that are noted in an hour: strangers shall not fill the disk.
const MOST_REFUSALS: u64 = 60;
const HOUR: u64 = 3_600;
const MINUTE: u64 = 60;
/// Uses that are remembered before those of earlier minutes are forgotten.
const MOST_USES: usize = 1_024;
/// How long a machine's power may take while somebody waits; what takes longer is done all the same.
const POWER_LIMIT: Duration = Duration::from_secs(10);

/// A lease, who uses it, and for what.
type Use = (B256, Address, String);

/// Uses that were noted in the last minute: who asks again and again for the same is noted once.
#[derive(Debug, Default)]
pub(super) struct Uses(Mutex<HashMap<Use, (u64, u64)>>);

impl Uses {
    /// Whether one more is to be noted: how many like it were not since the last that was.
    fn count(&self, lease: B256, account: Address, action: &str, now: u64) -> Option<u64> {
        let mut noted = self.0.lock();
        if noted.len() >= MOST_USES {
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
pub(super) struct Refusals(Mutex<Count>);

#[derive(Debug, Default)]
struct Count {
    hour: u64,
    noted: u64,
    left_out: u64,
}

impl Refusals {
    /// Whether one more is to be noted: how many before it were not.
    fn count(&self, now: u64) -> Option<u64> {
        let mut count = self.0.lock();
        let hour = now / HOUR;
        if count.hour != hour {
            (count.hour, count.noted) = (hour, 0);
        }
        if count.noted >= MOST_REFUSALS {
            count.left_out = count.left_out.saturating_add(1);
            return None;
        }
        count.noted = count.noted.saturating_add(1);
        Some(std::mem::take(&mut count.left_out))
    }
}

impl Buyer {
    /// Gives an account roles on a lease, in place of those that it had.
    ///
    /// # Errors
    /// The lease is not this account's or is over, the network has no such contract, or the transaction fails.
    pub async fn grant_roles(
        &self,
        lease: B256,
        account: Address,
        grant: Grant,
    ) -> Result<TxReport, EngineError> {
        Ok(self.core.account.execute(Call::Grant { lease, account, grant }).await?)
    }

    /// Takes an account's roles on a lease back: ours, or our own on another's.
    ///
    /// # Errors
    /// As [`Buyer::grant_roles`].
    pub async fn revoke_roles(&self, lease: B256, account: Address) -> Result<TxReport, EngineError> {
        Ok(self.core.account.execute(Call::Revoke { lease, account }).await?)
    }

    /// Makes an organisation of this account's, and gives its address.
    ///
    /// # Errors
    /// The network has no such contract, or the transaction fails.
    pub async fn create_organisation(&self) -> Result<Address, EngineError> {
        self.made_organisation(Call::CreateOrganisation).await
    }

    async fn made_organisation(&self, call: Call) -> Result<Address, EngineError> {
        let report = self.core.account.execute(call).await?;
        // It belongs to the key that has sent the transaction.
        let made = self.core.chain.organisations_of(self.core.account.key()).await?;
        let found = made.into_iter().find(|(_, tx)| *tx == report.hash);
        found
            .map(|(organisation, _)| organisation)
            .ok_or_else(|| EngineError::from(AccessError::OrganisationUnseen))
    }

    /// Makes an organisation whose members are those to whom `needed` of `signers` agree, and gives its address.
    ///
    /// # Errors
    /// As [`Buyer::create_organisation`].
    pub async fn create_council(&self, signers: Vec<Address>, needed: u8) -> Result<Address, EngineError> {
        self.made_organisation(Call::CreateCouncil { signers, needed }).await
    }

    /// Says whether this node's key, a signer of a council, agrees to a member.
    ///
    /// # Errors
    /// It is no signer, or as [`Buyer::create_organisation`].
    pub async fn agree(
        &self,
        council: Address,
        member: Address,
        agrees: bool,
    ) -> Result<TxReport, EngineError> {
        Ok(self.core.account.execute(Call::Agree { council, member, agrees }).await?)
    }

    /// Takes a member into an organisation, or lets it go.
    ///
    /// # Errors
    /// The organisation is not this account's, or as [`Buyer::create_organisation`].
    pub async fn set_member(
        &self,
        organisation: Address,
        member: Address,
        is_member: bool,
    ) -> Result<TxReport, EngineError> {
        Ok(self.core.account.execute(Call::SetMember { organisation, member, is_member }).await?)
    }

    /// Does what somebody with a role on a lease of ours asks, or says why not.
    pub async fn take_granted(
        &self,
        node: B256,
        lease: B256,
        voucher: Voucher,
        action: GrantedAction,
    ) -> TradeResponse {
        let Ok((purchase, _)) = self.running(lease) else {
            let why = "this node has not bought a lease with this id, or it is over";
            return TradeResponse::Declined(Decline::new(DeclineCode::NotYours, why));
        };
        let done = match self.core.check_role(node, lease, &voucher, action.role()).await {
            Ok(()) => self.use_role(node, &purchase, voucher.account, action).await,
            Err(NoRole::NotGranted(why)) => {
                self.note_refusal(node, lease, &voucher, &action, &why);
                Err(Decline::new(DeclineCode::NotGranted, why))
            }
            Err(error @ NoRole::Unknown(_)) => Err(Decline::new(DeclineCode::Busy, error.to_string())),
        };
        done.unwrap_or_else(TradeResponse::Declined)
    }

    async fn use_role(
        &self,
        node: B256,
        purchase: &Purchase,
        account: Address,
        action: GrantedAction,
    ) -> Result<TradeResponse, Decline> {
        let lease = purchase.id;
        let (at, action_text) = (self.core.now(), action.to_string());
        if let Some(left_out) = self.uses.count(lease, account, &action_text, at) {
            let event = AuditEvent::Used { action: action_text, node, left_out };
            // What cannot be noted is not done.
            self.core
                .store
                .add_to_audit(vec![AuditNote { at, lease, account, event }], None)
                .map_err(|error| Decline::new(DeclineCode::Busy, error.to_string()))?;
        }
        tracing::info!(%lease, %account, %action, "a role was used");
        let failed = |error: EngineError| {
            let code = if error.is_passing() { DeclineCode::Busy } else { DeclineCode::Unable };
            Decline::new(code, error.to_string())
        };
        match action {
            GrantedAction::LogIn(key) => {
                self.admit(purchase, account, &key).await.map(|login| TradeResponse::Login(Box::new(login)))
            }
            GrantedAction::Console => {
                let lines = self.console(lease).await.map_err(failed)?;
                Ok(TradeResponse::Console(clean_lines(&lines)))
            }
            GrantedAction::Power(power) => {
                // The order is given at once, and repeated until it is carried out.
                let set = tokio::time::timeout(POWER_LIMIT, self.set_power(lease, power)).await;
                set.unwrap_or(Ok(())).map_err(failed)?;
                Ok(TradeResponse::Noted)
            }
            GrantedAction::TopUp(seconds) => {
                given::TOP_UP.check(seconds).map_err(|error| failed(error.into()))?;
                Ok(TradeResponse::Sent(self.top_up(lease, seconds).await.map_err(failed)?.hash))
            }
        }
    }

    fn note_refusal(&self, node: B256, lease: B256, voucher: &Voucher, action: &GrantedAction, why: &str) {
        let (at, account) = (self.core.now(), voucher.account);
        let Some(left_out) = self.refusals.count(at) else { return };
        let event = AuditEvent::Refused { action: action.to_string(), node, why: clean_text(why), left_out };
        if let Err(error) = self.core.store.add_to_audit(vec![AuditNote { at, lease, account, event }], None)
        {
            tracing::warn!(%lease, %account, %error, "cannot note a refusal in the audit log");
        }
    }

    /// Reads what is granted on this node's leases into the audit log, until `stop`.
    pub(super) async fn keep_audit(&self, stop: &CancellationToken) {
        if !self.core.chain.has_grants() {
            return stop.cancelled().await;
        }
        let mut read = None;
        let mut runner = Runner::every(READ_EVERY, stop);
        while runner.next().await {
            match self.read_grants(read).await {
                Ok(until) => read = Some(until),
                Err(error) => tracing::debug!(%error, "cannot read grants for the audit log; trying again"),
            }
        }
    }

    /// Reads on behind the block `read`, as far as the chain is sure, and says how far that is.
    async fn read_grants(&self, read: Option<u64>) -> Result<u64, EngineError> {
        let store = &self.core.store;
        let noted = if read.is_none() { store.audit_read_until()? } else { None };
        let read = read.or(noted).unwrap_or(self.core.chain.deployment().block);
        let mut sure = applied_block(&self.core)?;
        if sure <= read {
            return Ok(read);
        }
        let (mut leases, mut first) = (Vec::new(), sure);
        for purchase in store.all::<Purchase>()? {
            if let Some(lease) = store.get::<ChainLease>(purchase.id.as_slice())? {
                leases.push(lease.id);
                first = first.min(lease.opening().map_or(0, |opened| opened.block));
            }
        }
        let mut logs = Vec::new();
        for leases in leases.chunks(LEASES) {
            let (found, until) =
                self.core.chain.grant_logs(leases.to_vec(), first.max(read + 1), sure).await?;
            logs.extend(found);
            sure = until;
        }
        let notes: Vec<_> = logs.into_iter().filter(|log| log.block <= sure).map(note).collect();
        if !notes.is_empty() || read / NOTED_EVERY < sure / NOTED_EVERY {
            store.add_to_audit(notes, Some(sure))?;
        }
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
    fn strangers_do_not_fill_the_log_and_what_was_left_out_is_said() {
        let refusals = Refusals::default();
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
