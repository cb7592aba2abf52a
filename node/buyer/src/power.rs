//! Stopping, starting and rebooting the machine of a lease, and its snapshots: the provider's node is told, over the
//! trade protocol.
//!
//! That the machine is to stand still is on disk before anybody is told, so that its silence is never taken for its death.
//! Each poll of the machine compares what its provider says with that, and says it again where they differ: an order that
//! got lost is carried out all the same.

use std::time::Duration;

use alloy_primitives::B256;
use sublet_core::{EngineError, error::AccessError, moves::inquire, node_key};
use sublet_market::{
    Power, STOPPED, STOPPING, Snapshot, SnapshotAction, TradeRequest, TradeResponse,
    inquiry::{Inquiry, Reply},
    ports::{PortChange, PortSet},
    stop::StopNotice,
};
use sublet_store::{ChainLease, Purchase};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    Buyer,
    delay::Delay,
    machine_report::Report,
    machines::Trouble,
    orders::{OrderError, accepted, send_order},
    purchases::WAIT_INTERVAL,
};

/// How long a machine may take to stop or to start while somebody waits for it.
const DONE_WITHIN: Duration = Duration::from_secs(300);
/// How long a provider may take to accept a notice.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// How long a notice holds for a machine that migrates, seconds.
const WHILE_MIGRATING: u64 = 60;

impl Buyer {
    /// Stops, starts or reboots the machine of a running lease of ours, and returns when that is done.
    ///
    /// # Errors
    /// When there is no such machine, its provider refuses, or it is not done within 5 minutes. Where the provider cannot be
    /// reached now, a stop or a start is carried out once it can.
    pub async fn set_power(&self, id: B256, power: Power) -> Result<(), EngineError> {
        if power == Power::Stop {
            self.handovers.before_stop(self, id).await?;
        }
        let (before, node) = self.purchases.started(id).await?;
        if power != Power::Start {
            for hook in self.hooks.iter() {
                hook.before_shutdown(self, &before, None).await?;
            }
        }
        self.want_stopped(id, power == Power::Stop)?;
        Box::pin(self.send_stop_notice(id, node)).await?;
        match send_order(&self.core, node, TradeRequest::Power { lease: id, power }).await {
            Ok(_) => {}
            Err(OrderError::Refused(why)) => {
                self.want_stopped(id, before.stopped)?;
                Box::pin(self.send_stop_notice(id, node)).await?;
                return Err(AccessError::PowerRefused { power, why }.into());
            }
            Err(OrderError::NotNow(why)) => {
                let then = match power {
                    Power::Reboot => "try again in a moment",
                    _ => "this node tells it again until it is done: see `sublet lease show`",
                };
                return Err(AccessError::PowerDeferred { power, why, then }.into());
            }
        }
        self.until_done(id, node, power).await
    }

    /// Does something with the snapshots of a running lease's machine, and gives those that there are then. When its disk
    /// was set back, the machine runs again.
    ///
    /// # Errors
    /// When there is no such machine, or its provider does not do it.
    pub async fn snapshots(&self, id: B256, action: SnapshotAction) -> Result<Vec<Snapshot>, EngineError> {
        action.check().map_err(EngineError::input)?;
        let (purchase, node) = self.purchases.started(id).await?;
        if let SnapshotAction::Restore(name) = &action {
            for hook in self.hooks.iter() {
                hook.before_shutdown(self, &purchase, Some(name)).await?;
            }
        }
        let restores = matches!(action, SnapshotAction::Restore(_));
        if restores && !purchase.stopped {
            self.purchases
                .update(id, |purchase| purchase.downtimes.note(self.core.now(), Some(self.started_by())))?;
            Box::pin(self.send_stop_notice(id, node)).await?;
        }
        let begun = Instant::now();
        let order = TradeRequest::Snapshots { lease: id, action: action.clone() };
        let answer = self.core.p2p.request(node, Vec::new(), order).await;
        if let Some(delay) = Delay::of_snapshots(&action, &answer, begun.elapsed(), purchase.called()) {
            return Err(delay.into());
        }
        let TradeResponse::Snapshots(all) = accepted(answer)? else {
            return Err(AccessError::ProviderAnswerInvalid.into());
        };
        if restores && !purchase.stopped {
            self.machines.forget(&id);
            self.until_done(id, node, Power::Start).await.map_err(|error| match error {
                EngineError::Access(AccessError::PowerTimedOut { after: seconds, why, .. }) => {
                    Delay::RestoredNotRunning { called: purchase.called(), seconds, why }.into()
                }
                error => error,
            })?;
        }
        Ok(all)
    }

    /// When a machine that starts now is to answer, chain time.
    fn started_by(&self) -> u64 {
        self.core.now().saturating_add(DONE_WITHIN.as_secs())
    }

    fn want_stopped(&self, id: B256, stopped: bool) -> Result<(), EngineError> {
        let up_by = (!stopped).then(|| self.started_by());
        self.purchases.update(id, |purchase| {
            purchase.downtimes.note(self.core.now(), up_by);
            purchase.stopped = stopped;
            purchase.access = None;
            purchase.trouble = None;
        })?;
        // What was seen before says nothing about what is to come.
        self.machines.forget(&id);
        Ok(())
    }

    /// Waits until the provider says that the machine is as it is wanted, and the services admit it.
    async fn until_done(&self, id: B256, node: B256, power: Power) -> Result<(), EngineError> {
        let deadline = Instant::now() + DONE_WITHIN;
        loop {
            let (purchase, _) = self.purchases.running(id)?;
            if purchase.stopped != (power == Power::Stop) {
                return Err(AccessError::PowerOverridden { power }.into());
            }
            let why = match (power, self.purchases.ask_state(&purchase, node).await) {
                (Power::Stop, Report::DoesNotRun(why)) if why.contains(STOPPED) => break,
                (Power::Start | Power::Reboot, Report::Runs(access)) => match self
                    .admitted(&purchase, node, access)
                    .await
                {
                    Ok(_) => break,
                    Err(Trouble::Unseen(why)) => why,
                    Err(trouble) => {
                        return Err(AccessError::RunsWithoutLogin { why: trouble.text().to_owned() }.into());
                    }
                },
                (_, Report::DoesNotRun(why) | Report::None { why, .. }) => why,
                (Power::Stop, Report::Runs(_)) => "the machine runs still".to_owned(),
            };
            if Instant::now() >= deadline {
                let after = DONE_WITHIN.as_secs();
                return Err(AccessError::PowerTimedOut { after, why, id }.into());
            }
            sleep(WAIT_INTERVAL).await;
        }
        // Where it is reached is known at once.
        Box::pin(self.fetch_access(id)).await.map(drop)
    }

    /// Says again what is wanted where the provider's report on a machine is not that.
    pub(super) async fn repeat_power(
        &self,
        lease: B256,
        node: B256,
        report: &Report,
    ) -> Result<(), EngineError> {
        // Read after the provider has spoken: what its owner wants may have changed until then, and came first.
        let Some(Purchase { stopped, .. }) = self.core.store.get::<Purchase>(lease.as_slice())? else {
            return Ok(());
        };
        let power = match report {
            Report::Runs(_) if stopped => Power::Stop,
            Report::DoesNotRun(why) if !stopped && is_as_asked(why) => Power::Start,
            _ => return Ok(()),
        };
        tracing::info!(%lease, %power, "telling the provider again what the machine is to do");
        Box::pin(self.send_stop_notice(lease, node)).await?;
        if let Err(why) = send_order(&self.core, node, TradeRequest::Power { lease, power }).await {
            tracing::warn!(%lease, %power, %why, "the provider does not do what the machine is to do");
        }
        Ok(())
    }

    /// The current stop notice of a lease, or `None` unless this node has bought it with an uptime promise. With it, time in which
    /// this node wanted a machine down does not count against its provider.
    ///
    /// It ends with the lease's funds: that bounds what a provider gains by showing an old one while this node is away.
    pub fn stop_notice(&self, lease: B256) -> Result<Option<StopNotice>, EngineError> {
        let store = &self.core.store;
        let key = lease.as_slice();
        let purchase = store.get::<Purchase>(key)?.filter(|one| !one.bid.order.arbiter.is_zero());
        let Some((purchase, known)) = purchase.zip(store.get::<ChainLease>(key)?) else { return Ok(None) };
        let migrating = if self.handovers.is_moving(self, lease)? {
            self.core.now().saturating_add(WHILE_MIGRATING)
        } else {
            0
        };
        let until = purchase.downtimes.until().max(purchase.maintenance.ends(self.core.now())).max(migrating);
        let until = until.min(known.view.funded_until.into());
        Ok(Some(StopNotice {
            lease,
            until,
            signature: node_key::sign(&self.home, &StopNotice::signed(lease, until))?,
        }))
    }

    /// Leaves the current notice with the provider, who shows it to validators while this node is away.
    pub(super) async fn send_stop_notice(&self, lease: B256, provider: B256) -> Result<(), EngineError> {
        let Some(notice) = self.stop_notice(lease)? else { return Ok(()) };
        let sent =
            timeout(ANSWER_LIMIT, inquire(&self.core, provider, lease, &Inquiry::Stopped(notice))).await;
        if !matches!(sent, Ok(Ok((Reply::Noted, _)))) {
            tracing::debug!(%lease, "the provider has not taken the stop notice; validators get it from this node");
        }
        Ok(())
    }

    /// Has the provider make the change, and returns the ports that are open then. After an error it may have been made all the
    /// same, and can be repeated.
    ///
    /// # Errors
    /// No such machine, it is migrating, it cannot have these ports, or its provider does not answer.
    pub async fn change_ports(&self, id: B256, change: &PortChange) -> Result<PortSet, EngineError> {
        self.ports.change(id, change, || self.handovers.has_destination(self, id)).await
    }
}

fn is_as_asked(why: &str) -> bool {
    why.contains(STOPPED) || why.contains(STOPPING)
}

/// What is wrong with a machine that is to stand still.
pub(super) fn trouble_of_stopped(report: Report) -> Option<Trouble> {
    match report {
        // It is told to stop again.
        Report::Runs(_) => None,
        Report::DoesNotRun(why) if is_as_asked(&why) => None,
        Report::DoesNotRun(why) => Some(Trouble::Gone(why)),
        Report::None { why, .. } => Some(Trouble::Unseen(why)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_that_stands_still_as_asked_is_well_and_silence_closes_nothing() {
        let says = |text: &str| trouble_of_stopped(Report::DoesNotRun(format!("the provider says: {text}")));
        assert_eq!((says(STOPPED), says(STOPPING)), (None, None));
        assert!(matches!(says("the machine is gone"), Some(Trouble::Gone(_))));
        assert!(matches!(
            trouble_of_stopped(Report::None { why: "away".into(), answered: false }),
            Some(Trouble::Unseen(_))
        ));
    }
}
