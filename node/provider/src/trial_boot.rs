//! Trial boots: an image is sold only after one machine has started from it and admitted a login, as a lease's would.
//!
//! A pass is stored under a key made of the backend's configuration, the image's revision and the machine's region. A change
//! of any of them therefore causes a new trial, and a restart does not. Failures are kept in memory only.

mod machine;
mod regions;
mod verdicts;

use std::{
    collections::{HashMap, hash_map::Entry},
    sync::Arc,
    time::Duration,
};

use alloy_primitives::{B256, keccak256};
use parking_lot::{Mutex, MutexGuard};
use sublet_adapter::{
    LeaseOrder,
    backend::{Backend, offer_traits},
};
use sublet_base::home::Home;
use sublet_core::{Core, EngineError};
use sublet_market::{
    OfferTerms, Resources, Traits,
    manifest::{ANY_IMAGE, image_id},
    shard::regions_of,
};
use sublet_runtime::{DRAIN_LIMIT, Runner};
use sublet_store::{OfferTemplate, is_sublet};
use tokio::{sync::Notify, time::Instant};
use tokio_util::sync::CancellationToken;

use self::{
    machine::TrialMachine,
    verdicts::{Cause, Failure, Verdict, Verdicts},
};
use super::hooks::ProviderHook;

pub(super) use self::machine::is_trial;
pub use self::verdicts::{TRIAL_BOOT, TRIAL_BOOT_FAILED};

/// How often the images are checked for changes.
const INTERVAL: Duration = Duration::from_secs(10);

/// How a provider tries its images.
#[derive(Debug, Clone)]
pub struct TrialBootSettings {
    /// A hash of the backend's configuration.
    pub configuration: B256,
    /// False where the operator has said that the node cannot reach its machines.
    pub logs_in: bool,
    /// Has the ssh key.
    pub home: Home,
}

pub(super) struct TrialBoots {
    core: Arc<Core>,
    adapter: Arc<dyn Backend>,
    hooks: Vec<Arc<dyn ProviderHook>>,
    settings: TrialBootSettings,
    state: Mutex<State>,
    /// An offer is new or has changed.
    wake: Notify,
}

#[derive(Default)]
struct State {
    by_series: HashMap<u64, Verdicts>,
    /// Trial machines that may exist, with their sizes.
    machines: HashMap<B256, Resources>,
    /// Whether those of an earlier process were looked for.
    has_listed: bool,
    /// Why a trial machine is left. No other starts until it is gone.
    stuck: Option<String>,
}

/// One image of one offer.
#[derive(Clone, Copy)]
struct Subject<'a> {
    series: u64,
    image: &'a str,
    revision: &'a str,
}

/// A trial that is due.
struct Trial {
    series: u64,
    key: B256,
    order: LeaseOrder,
    size: Resources,
}

impl TrialBoots {
    pub(super) fn new(
        core: &Arc<Core>,
        adapter: &Arc<dyn Backend>,
        hooks: &[Arc<dyn ProviderHook>],
        settings: TrialBootSettings,
    ) -> Self {
        let core = Arc::clone(core);
        let adapter = Arc::clone(adapter);
        Self { core, adapter, hooks: hooks.to_vec(), settings, state: Mutex::default(), wake: Notify::new() }
    }

    pub(super) fn sells(&self, series: u64) -> bool {
        self.state().by_series.get(&series).is_some_and(Verdicts::sells)
    }

    pub(super) fn withholds(&self, series: u64, image: &str) -> bool {
        self.state().by_series.get(&series).is_some_and(|verdicts| verdicts.withholds(image_id(image)))
    }

    /// An offer's traits without the images that have not passed.
    pub(super) fn offered(&self, series: u64, traits: &Traits) -> Traits {
        let stays = |one: &&str| !one.strip_prefix("image=").is_some_and(|name| self.withholds(series, name));
        Traits::new(traits.iter().filter(stays).map(str::to_owned)).unwrap_or_else(|_| traits.clone())
    }

    /// The offers that are held back, with the reasons.
    pub(super) fn refusals(&self) -> Vec<(u64, &'static str)> {
        // A store that cannot be read stops the node elsewhere.
        let templates = self.templates().unwrap_or_default();
        let state = self.state();
        let refusal = |series| state.by_series.get(&series).map_or(Some(TRIAL_BOOT), Verdicts::refusal);
        templates.iter().filter_map(|one| Some((one.series, refusal(one.series)?))).collect()
    }

    /// What trial machines take of the capacity.
    pub(super) fn taken(&self) -> Resources {
        self.state()
            .machines
            .values()
            .fold(Resources::default(), |sum, one| sum.checked_add(one).unwrap_or(sum))
    }

    fn templates(&self) -> Result<Vec<OfferTemplate>, EngineError> {
        let mut templates = self.core.store.all::<OfferTemplate>()?;
        templates.retain(|template| !template.cancelled);
        Ok(templates)
    }

    /// Renews the verdicts of all offers, and gives the first trial that is due and fits into `free`.
    async fn judge(&self, free: &Resources) -> Result<Option<Trial>, EngineError> {
        let mut by_series = HashMap::new();
        let mut first = None;
        let mut revisions = HashMap::new();
        let backend = offer_traits(self.adapter.as_ref(), None);
        for template in self.templates()? {
            let series = template.series;
            let traits = &template.terms.traits;
            let verdicts: &mut Verdicts = by_series.entry(series).or_default();
            if is_sublet(traits) {
                // A counterparty tries its own images.
                continue;
            }
            let places = regions::split(&template.terms, &backend);
            for image in traits.iter().filter_map(|one| one.strip_prefix("image=")) {
                let revision = match revisions.entry(image.to_owned()) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => new.insert(match self.adapter.capabilities().image_revisions {
                        Some(images) => images.image_revision(image).await,
                        // The configuration names an image that cannot change.
                        None => Ok(String::new()),
                    }),
                };
                let (verdict, due) = match revision {
                    Ok(revision) => {
                        self.judge_image(Subject { series, image, revision }, &places, free).await?
                    }
                    Err(error) => (Verdict::without_revision(self.verdict(series, image), error), None),
                };
                verdicts.0.insert(image.to_owned(), verdict);
                first = first.or(due);
            }
            if verdicts.0.is_empty() && traits.contains(ANY_IMAGE) {
                verdicts.0.insert(ANY_IMAGE.to_owned(), Verdict::NothingToTry);
            }
        }
        self.state().by_series = by_series;
        Ok(first)
    }

    /// An image must pass in each region that takes it, as a lease may get any of them.
    async fn judge_image(
        &self,
        subject: Subject<'_>,
        places: &[OfferTerms],
        free: &Resources,
    ) -> Result<(Verdict, Option<Trial>), EngineError> {
        let mut all = Verdict::NoRoom;
        for terms in places {
            match self.judge_in_region(subject, terms, free).await? {
                (Verdict::Refused(_), _) if all == Verdict::Passed => {}
                (verdict @ (Verdict::Passed | Verdict::Refused(_)), _) => all = verdict,
                open => return Ok(open),
            }
        }
        Ok((all, None))
    }

    async fn judge_in_region(
        &self,
        Subject { series, image, revision }: Subject<'_>,
        terms: &OfferTerms,
        free: &Resources,
    ) -> Result<(Verdict, Option<Trial>), EngineError> {
        let regions = regions_of(&terms.traits).collect::<Vec<_>>().join(",");
        let key = keccak256(format!("{}\n{regions}\n{image}\n{revision}", self.settings.configuration));
        let stands = self.hooks.iter().all(|hook| hook.trial_stands(image));
        if stands && self.core.store.meta::<u64>(&stored_as(key))?.is_some() {
            return Ok((Verdict::Passed, None));
        }
        let failure = self.failure(series, image, key);
        let stuck = self.state().stuck.clone();
        if terms.units == 0 || !free.covers(&terms.unit) || !failure.as_ref().is_none_or(Failure::is_due) {
            let waits = stuck.map_or(Verdict::NoRoom, Verdict::Postponed);
            return Ok((failure.map_or(waits, Verdict::Failed), None));
        }
        let (untried, due) =
            match (self.machine().order(self.core.account.maker(), terms, image).await, stuck) {
                (Err(EngineError::Adapter(error)), _) => (Verdict::of_error(&error), None),
                (Err(error), _) => (Verdict::Refused(error.to_string()), None),
                (Ok(_), Some(why)) => (Verdict::Postponed(why), None),
                (Ok(order), None) => {
                    match order.unit.checked_mul(order.units).filter(|size| free.covers(size)) {
                        Some(size) => (Verdict::Pending, Some(Trial { series, key, order, size })),
                        None => (Verdict::NoRoom, None),
                    }
                }
            };
        // A retry does not hold back the offer's other images.
        Ok((failure.map_or(untried, Verdict::Failed), due))
    }

    fn verdict(&self, series: u64, image: &str) -> Option<Verdict> {
        self.state().by_series.get(&series)?.0.get(image).cloned()
    }

    fn failure(&self, series: u64, image: &str, key: B256) -> Option<Failure> {
        self.state().by_series.get(&series)?.failure(image).filter(|failure| failure.key == key).cloned()
    }

    async fn attempt(&self, Trial { series, key, order, size }: Trial) {
        let image = &order.manifest.image;
        let started = Instant::now();
        let machine = self.machine();
        tracing::info!(image, machine = %order.lease, "starting a trial boot");
        let outcome = match machine.boot(&order).await {
            Ok(access) => match machine.examine(&order).await {
                Some(examined) => examined,
                None if self.settings.logs_in => machine.log_in(order.lease, &access, &size).await,
                None => Ok(()),
            },
            Err(why) => Err(why),
        };
        let stored = outcome
            .and_then(|()| self.core.store.put_meta(&stored_as(key), &self.core.now()).map_err(Cause::fault));
        match stored {
            Ok(()) => {
                tracing::info!(image, seconds = started.elapsed().as_secs(), "the trial boot has passed")
            }
            Err(why) => {
                tracing::warn!(image, %why, "the trial boot has failed: this image is not offered");
                let failure = Failure::after(self.failure(series, image, key).as_ref(), key, why);
                self.state()
                    .by_series
                    .entry(series)
                    .or_default()
                    .0
                    .insert(image.clone(), Verdict::Failed(failure));
            }
        }
        self.tidy().await;
    }

    async fn tidy(&self) {
        let stuck = self.remove_machines().await.err();
        let stuck = stuck.map(|error| format!("an earlier trial machine may be left: {error}"));
        if let Some(why) = &stuck {
            tracing::warn!("{why}");
        }
        self.state().stuck = stuck;
    }

    async fn remove_machines(&self) -> Result<(), EngineError> {
        if !self.state().has_listed {
            let left = self.adapter.list().await?.into_iter().filter(|machine| is_trial(&machine.lease));
            let mut state = self.state();
            state.machines.extend(left.map(|machine| (machine.lease, machine.total)));
            state.has_listed = true;
        }
        let ids: Vec<B256> = self.state().machines.keys().copied().collect();
        for id in ids {
            self.machine().remove(id).await?;
            self.state().machines.remove(&id);
        }
        Ok(())
    }

    /// Why images are left out of offers, by series.
    pub(super) fn faults(&self) -> HashMap<u64, String> {
        let state = self.state();
        let faults = state.by_series.iter().map(|(series, verdicts)| (*series, verdicts.faults().join("; ")));
        faults.filter(|(_, faults)| !faults.is_empty()).collect()
    }

    /// Has the images checked soon: an offer is new or has changed.
    pub(super) fn wake(&self) {
        self.wake.notify_one();
    }

    /// Runs the trials that are due until `stop`. `room` reads the capacity that they may take.
    pub(super) async fn run<F>(&self, room: impl Fn() -> F + Sync, stop: &CancellationToken)
    where
        F: Future<Output = Result<Resources, EngineError>> + Send,
    {
        let runner = Runner::every(INTERVAL, stop).woken_by(&self.wake).interruptible();
        runner.run("trial boots", || self.run_due_trials(&room)).await;
        if !matches!(tokio::time::timeout(DRAIN_LIMIT, self.remove_machines()).await, Ok(Ok(()))) {
            tracing::warn!("a trial machine may be left: the node removes it at its next start");
        }
    }

    async fn run_due_trials<F>(&self, room: impl Fn() -> F) -> Result<(), EngineError>
    where
        F: Future<Output = Result<Resources, EngineError>>,
    {
        self.tidy().await;
        while let Some(trial) = self.judge(&room().await?).await? {
            // In turn with the asks, which reserve the same capacity.
            let turn = self.core.ledger.lock().await;
            if !room().await?.covers(&trial.size) {
                continue;
            }
            self.state().machines.insert(trial.order.lease, trial.size);
            drop(turn);
            self.attempt(trial).await;
        }
        Ok(())
    }

    fn machine(&self) -> TrialMachine<'_> {
        TrialMachine { adapter: &*self.adapter, hooks: &self.hooks, home: &self.settings.home }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

fn stored_as(key: B256) -> String {
    format!("trial_boot_{key}")
}
