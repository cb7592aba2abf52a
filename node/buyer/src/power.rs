//! Stopping, starting and rebooting the machine of a lease, and its snapshots: the provider's node is told, over the
//! trade protocol.
//!
//! That the machine is to stand still is on disk before anybody is told, so that its silence is never taken for its death.
//! Each look at the machine compares what its provider says with that, and says it again where they differ: an order that
//! got lost is carried out all the same.

mod delay;

use std::time::Duration;

use alloy_primitives::B256;
use sublet_core::{
    EngineError,
    error::{AccessError, LeaseError},
};
use sublet_market::{
    DeclineCode, LeaseState, Power, STOPPED, STOPPING, Snapshot, SnapshotAction, TradeRequest, TradeResponse,
};
use sublet_p2p::RequestError;
use sublet_store::{ChainLease, Purchase};
use tokio::time::{Instant, sleep};

use self::delay::Delay;
use super::{Buyer, adopt::require_machine, machine_report::Word, machines::Trouble};

/// How long a machine may take to stop or to start while somebody waits for it.
const DONE_WITHIN: Duration = Duration::from_secs(300);
/// From a login to the block that says that the machine runs: one or two blocks.
const BEGINS_WITHIN: Duration = Duration::from_secs(20);
const ASK_EVERY: Duration = Duration::from_millis(500);

/// How a provider's node has answered an order.
pub(super) enum Told {
    Taken(Box<TradeResponse>),
    /// It may do so later, and why it does not now.
    NotNow(String),
    /// It will not.
    Refused(String),
}

impl From<Result<TradeResponse, RequestError>> for Told {
    fn from(answer: Result<TradeResponse, RequestError>) -> Self {
        match answer {
            Ok(TradeResponse::Declined(no)) if no.code == DeclineCode::Busy => Self::NotNow(no.detail),
            Ok(TradeResponse::Declined(no)) => Self::Refused(no.detail),
            Ok(answer) => Self::Taken(Box::new(answer)),
            Err(error) => Self::NotNow(error.to_string()),
        }
    }
}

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
        let (before, node) = self.started(id).await?;
        if power != Power::Start {
            for hook in &self.hooks {
                hook.before_shutdown(self, &before, None).await?;
            }
        }
        self.want_stopped(id, power == Power::Stop)?;
        Box::pin(self.send_stop_notice(id, node)).await?;
        match self.tell(node, TradeRequest::Power { lease: id, power }).await {
            Told::Taken(_) => {}
            Told::Refused(why) => {
                self.want_stopped(id, before.stopped)?;
                Box::pin(self.send_stop_notice(id, node)).await?;
                return Err(AccessError::PowerRefused { power, why }.into());
            }
            Told::NotNow(why) => {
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
        let (purchase, node) = self.started(id).await?;
        if let SnapshotAction::Restore(name) = &action {
            for hook in &self.hooks {
                hook.before_shutdown(self, &purchase, Some(name)).await?;
            }
        }
        let restores = matches!(action, SnapshotAction::Restore(_));
        if restores && !purchase.stopped {
            self.update(id, |purchase| purchase.downtimes.note(self.core.now(), Some(self.started_by())))?;
            Box::pin(self.send_stop_notice(id, node)).await?;
        }
        let (begun, order) = (Instant::now(), TradeRequest::Snapshots { lease: id, action: action.clone() });
        let answer = self.core.p2p.request(node, Vec::new(), order).await;
        if let Some(delay) = Delay::of_snapshots(&action, &answer, begun.elapsed(), purchase.called()) {
            return Err(delay.into());
        }
        let all = match Told::from(answer) {
            Told::Taken(answer) => match *answer {
                TradeResponse::Snapshots(all) => all,
                _ => return Err(AccessError::ProviderAnswerInvalid.into()),
            },
            Told::Refused(why) => return Err(AccessError::ProviderRefuses { why }.into()),
            Told::NotNow(why) => {
                return Err(AccessError::ProviderBusy { why }.into());
            }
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

    /// [`Buyer::running`] for a lease that begins just now: its machine can be reached a moment before it is billed.
    pub async fn started(&self, id: B256) -> Result<(Purchase, B256), EngineError> {
        self.until_billed(id).await?;
        Box::pin(self.refuse_unstarted(id)).await?;
        self.running(id).and_then(|running| require_machine(&running.0).map(|()| running))
    }

    /// Explains why nothing can be done with a lease of ours that is not billed yet.
    ///
    /// # Errors
    /// Its machine has not started. The error has its provider's reason.
    pub async fn refuse_unstarted(&self, id: B256) -> Result<(), EngineError> {
        let lease = self.core.store.find::<ChainLease>(id.as_slice())?;
        let node = lease.filter(|it| it.view.state == LeaseState::Opened).and_then(|it| it.provider_node());
        let Some(node) = node else { return Ok(()) };
        let Some(purchase) = self.core.store.find::<Purchase>(id.as_slice())? else { return Ok(()) };
        let why = match self.ask_state(&purchase, node).await {
            Word::Runs(_) => "its activation is not confirmed on chain".to_owned(),
            Word::DoesNotRun(why) | Word::None { why, .. } => why,
        };
        // It may have started while its provider was asked.
        if self.is_opened(id)? {
            Err(Delay::NotStarted { called: purchase.called(), why }.into())
        } else {
            Ok(())
        }
    }

    /// Gives a lease that is opened some blocks to become active.
    pub(super) async fn until_billed(&self, id: B256) -> Result<(), EngineError> {
        let deadline = Instant::now() + BEGINS_WITHIN;
        while self.is_opened(id)? && Instant::now() < deadline {
            sleep(ASK_EVERY).await;
        }
        Ok(())
    }

    /// Whether a lease waits for its activation, as far as this node has read the chain.
    pub(super) fn is_opened(&self, id: B256) -> Result<bool, EngineError> {
        let lease = self.core.store.find::<ChainLease>(id.as_slice())?;
        Ok(lease.is_some_and(|lease| lease.view.state == LeaseState::Opened))
    }

    /// A lease of ours whose machine is paid for, and its provider's node.
    pub fn running(&self, id: B256) -> Result<(Purchase, B256), EngineError> {
        let lease = self.core.store.find::<ChainLease>(id.as_slice())?;
        let lease = lease
            .filter(|lease| lease.view.buyer == self.core.account.maker())
            .ok_or(LeaseError::NotBought { id })?;
        if lease.view.state != LeaseState::Active {
            let state = lease.view.state;
            return Err(LeaseError::NoMachine { id, state: state.to_string() }.into());
        }
        if !lease.view.is_paid(self.core.now()) {
            return Err(LeaseError::FundsEnded { id }.into());
        }
        let node = lease.provider_node().ok_or(LeaseError::ProviderUnknown { id })?;
        Ok((self.purchase_of(id)?, node))
    }

    /// When a machine that starts now is to answer, chain time.
    fn started_by(&self) -> u64 {
        self.core.now().saturating_add(DONE_WITHIN.as_secs())
    }

    fn want_stopped(&self, id: B256, stopped: bool) -> Result<(), EngineError> {
        let up_by = (!stopped).then(|| self.started_by());
        self.update(id, |purchase| {
            purchase.downtimes.note(self.core.now(), up_by);
            purchase.stopped = stopped;
            purchase.access = None;
            purchase.trouble = None;
        })?;
        // What was seen before says nothing about what is to come.
        self.machines.forget(&id);
        Ok(())
    }

    pub(super) async fn tell(&self, node: B256, order: TradeRequest) -> Told {
        self.core.p2p.request(node, Vec::new(), order).await.into()
    }

    /// Waits until the provider says that the machine is as it is wanted, and the services admit it.
    async fn until_done(&self, id: B256, node: B256, power: Power) -> Result<(), EngineError> {
        let deadline = Instant::now() + DONE_WITHIN;
        loop {
            let (purchase, _) = self.running(id)?;
            if purchase.stopped != (power == Power::Stop) {
                return Err(AccessError::PowerOverridden { power }.into());
            }
            let why = match (power, self.ask_state(&purchase, node).await) {
                (Power::Stop, Word::DoesNotRun(why)) if why.contains(STOPPED) => break,
                (Power::Start | Power::Reboot, Word::Runs(access)) => match self
                    .admitted(&purchase, node, access)
                    .await
                {
                    Ok(_) => break,
                    Err(Trouble::Unseen(why)) => why,
                    Err(trouble) => {
                        return Err(AccessError::RunsWithoutLogin { why: trouble.text().to_owned() }.into());
                    }
                },
                (_, Word::DoesNotRun(why) | Word::None { why, .. }) => why,
                (Power::Stop, Word::Runs(_)) => "the machine runs still".to_owned(),
            };
            if Instant::now() >= deadline {
                let after = DONE_WITHIN.as_secs();
                return Err(AccessError::PowerTimedOut { after, why, id }.into());
            }
            sleep(ASK_EVERY).await;
        }
        // Where it is reached is known at once.
        Box::pin(self.fetch_access(id)).await.map(drop)
    }

    /// Says again what is wanted where the provider's word on a machine is not that.
    pub(super) async fn repeat_power(&self, lease: B256, node: B256, word: &Word) -> Result<(), EngineError> {
        // Read after the provider has spoken: what its owner wants may have changed until then, and came first.
        let Some(Purchase { stopped, .. }) = self.core.store.get::<Purchase>(lease.as_slice())? else {
            return Ok(());
        };
        let power = match word {
            Word::Runs(_) if stopped => Power::Stop,
            Word::DoesNotRun(why) if !stopped && is_as_asked(why) => Power::Start,
            _ => return Ok(()),
        };
        tracing::info!(%lease, %power, "telling the provider again what the machine is to do");
        Box::pin(self.send_stop_notice(lease, node)).await?;
        if let Told::NotNow(why) | Told::Refused(why) =
            self.tell(node, TradeRequest::Power { lease, power }).await
        {
            tracing::warn!(%lease, %power, why, "the provider does not do what the machine is to do");
        }
        Ok(())
    }
}

fn is_as_asked(why: &str) -> bool {
    why.contains(STOPPED) || why.contains(STOPPING)
}

/// What is wrong with a machine that is to stand still.
pub(super) fn trouble_of_stopped(word: Word) -> Option<Trouble> {
    match word {
        // It is told to stop again.
        Word::Runs(_) => None,
        Word::DoesNotRun(why) if is_as_asked(&why) => None,
        Word::DoesNotRun(why) => Some(Trouble::Gone(why)),
        Word::None { why, .. } => Some(Trouble::Unseen(why)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_that_stands_still_as_asked_is_well_and_silence_closes_nothing() {
        let says = |text: &str| trouble_of_stopped(Word::DoesNotRun(format!("the provider says: {text}")));
        assert_eq!((says(STOPPED), says(STOPPING)), (None, None));
        assert!(matches!(says("the machine is gone"), Some(Trouble::Gone(_))));
        assert!(matches!(
            trouble_of_stopped(Word::None { why: "away".into(), answered: false }),
            Some(Trouble::Unseen(_))
        ));
    }
}
