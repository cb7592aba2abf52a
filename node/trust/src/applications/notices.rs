//! What an application tells its hosts: its managers' announcements, which take effect after a host could leave, and its verdicts.

use std::time::Duration;

use parking_lot::Mutex;
use sublet_chain::Application;
use sublet_contracts::{
    Application as Contract,
    IApplication::{Epoch, HostView},
};
use sublet_core::{Core, EngineError};
use sublet_market::amount::{format_amount, format_duration};
use tokio::time::Instant;

use super::{decide::is_staying, health::Exclusion};

/// Announcements wait for a day at least.
const POLL_EVERY: Duration = Duration::from_secs(30);

/// What changes when a host joins, leaves, withdraws, is expelled or is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Standing {
    seats: u16,
    free_at: u64,
    is_present: bool,
    is_epoch_ending: bool,
}

/// What was last read of the application's announcements and verdicts.
#[derive(Default)]
pub struct Notices(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// When they were read, and how the host stood then.
    read: Option<(Instant, Standing)>,
    announcements: Vec<String>,
    exclusion: Option<Exclusion>,
    has_forfeit: bool,
}

impl Notices {
    /// What this node's application has announced, for its owner.
    pub fn host_notice(&self) -> Option<String> {
        let all = self.0.lock().announcements.join("; ");
        (!all.is_empty()).then(|| format!("this node's application has announced: {all}"))
    }

    /// Why its application leaves this host out.
    pub fn exclusion(&self) -> Option<Exclusion> {
        self.0.lock().exclusion
    }

    /// Whether a manager has announced a forfeit that leaving can still avoid.
    pub(super) fn has_forfeit(&self) -> bool {
        self.0.lock().has_forfeit
    }

    /// Reads the announcements and verdicts, unless that was done a moment ago and nothing has changed.
    pub(super) async fn read(
        &self,
        core: &Core,
        application: &Application,
        own: &HostView,
        epoch: &Epoch,
    ) -> Result<(), EngineError> {
        let is_epoch_ending = epoch.stale || epoch.drawBlock > 0;
        let standing =
            Standing { seats: own.seats, free_at: own.freeAt, is_present: own.present, is_epoch_ending };
        if self.0.lock().read.is_some_and(|(at, then)| then == standing && at.elapsed() < POLL_EVERY) {
            return Ok(());
        }
        let token = core.chain.deployment().unit();
        // In whole hours, so that the text does not change with each poll.
        let until = |due_at: u64| format_duration(due_at.saturating_sub(core.now()) / 3_600 * 3_600);
        let mut notices = Vec::new();
        let is_host = is_staying(own);
        if is_host && let Some((settings, due_at)) = application.announced().await? {
            notices.push(format!(
                "in {}, a worker earns {}, an epoch lasts {} s, leaving takes {}, and {} misses burn a slot's stake",
                until(due_at),
                format_amount(token.base_units(settings.pay.to())),
                settings.epochSeconds,
                format_duration(settings.leaveSeconds.into()),
                settings.mostMisses
            ));
        }
        let forfeit = if is_host { application.forfeit(core.chain.address()).await? } else { None };
        // It does not wait for its owner: in the contracts of 0.2.0, a longer notice can take the time to leave away.
        self.0.lock().has_forfeit = forfeit.is_some_and(|(_, due_at)| due_at >= core.now());
        if let Some((amount, due_at)) = forfeit {
            notices.insert(0, format!(
                "this host is expelled, and {} of its stake are burned unless the stake is free within {}",
                format_amount(amount),
                until(due_at)
            ));
        }
        let exclusion = exclusion(application, own).await?;
        let mut known = self.0.lock();
        known.announcements = notices;
        known.exclusion = exclusion;
        known.read = Some((Instant::now(), standing));
        Ok(())
    }
}

async fn exclusion(application: &Application, own: &HostView) -> Result<Option<Exclusion>, EngineError> {
    if own.seats == 0 {
        return Ok(None);
    }
    let is_expelled = application.shuts_out(own).await?;
    if !is_staying(own) {
        return Ok(Some(Exclusion::Left { is_expelled }));
    }
    if is_expelled {
        return Ok(Some(Exclusion::Expelled));
    }
    // The treasury keeps the count of the last misses for ever, so it says nothing about a host that is in the epoch.
    let misses = if own.present { 0 } else { application.misses(own.host).await? };
    if misses == 0 {
        return Ok(None);
    }
    let limit = application.ask(Contract::settingsCall {}).await?.mostMisses;
    Ok(Some(Exclusion::Missed { misses, limit }))
}
