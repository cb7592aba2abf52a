//! A host that cannot run a document keeps its stake: it stops reporting, so it is dealt no more seats, and resigns where even the
//! seats that it has could cost it.

use sublet_adapter::ErrorKind;
use sublet_chain::Application;
use sublet_contracts::{Application as Contract, IApplication, Treasury};

use super::{Applications, Orchestrator};
use crate::{EngineError, error::Kind};

/// A host's last report puts it into this round and the next, so it can still be missed twice.
const ROUNDS_LEFT: u32 = 2;

/// What this node cannot run. It holds until the document or its images change, or the node starts again.
#[derive(Debug, Clone)]
pub(super) struct Unfit {
    version: u32,
    release: u32,
    why: String,
    must_resign: bool,
}

/// Whether the misses that can still come would burn a stake.
fn is_at_risk(misses: u32, most_misses: u8) -> bool {
    most_misses > 0 && misses.saturating_add(ROUNDS_LEFT) >= most_misses.into()
}

/// Whether trying again cannot help.
fn is_lasting(error: &EngineError) -> bool {
    match error {
        _ if error.kind() == Kind::Invalid => true,
        EngineError::Adapter(error) => {
            matches!(error.kind(), ErrorKind::Permanent | ErrorKind::Configuration)
        }
        _ => false,
    }
}

impl Orchestrator {
    /// Records that a worker of this epoch could not be started, if the cause will last.
    pub(super) async fn note_unfit(
        &self,
        application: &Application,
        epoch: &IApplication::Epoch,
        error: &EngineError,
    ) -> Result<(), EngineError> {
        if !is_lasting(error) || self.workers.unfit().is_some() {
            return Ok(());
        }
        let (release, _) = application.artifacts().await?;
        let settings = application.ask(Contract::settingsCall {}).await?;
        let own = Treasury::accountCall { application: application.address, host: self.core.chain.address() };
        let must_resign = is_at_risk(application.ask_treasury(own).await?.misses, settings.mostMisses);
        *self.workers.unfit() =
            Some(Unfit { version: epoch.version, release, why: error.to_string(), must_resign });
        Ok(())
    }

    /// Gives another document, or other images, a new try.
    pub(super) fn forget_unfit_before(&self, version: u32, release: u32) {
        self.workers.unfit().take_if(|unfit| (unfit.version, unfit.release) != (version, release));
    }

    /// `None` while this node can run the document; otherwise whether it has to resign.
    pub(super) fn must_resign(&self) -> Option<bool> {
        self.workers.unfit().as_ref().map(|unfit| unfit.must_resign)
    }
}

impl Applications {
    /// Why this node does not run the workers of its application, for its owner.
    #[must_use]
    pub fn unfit_host(&self) -> Option<String> {
        let Unfit { version, why, must_resign, .. } = self.workers.unfit().clone()?;
        let outcome = if must_resign {
            "resigns, as more misses would burn its stake"
        } else {
            "takes no more slots, to keep its stake"
        };
        Some(format!("this node cannot run version {version} of its application and {outcome}: {why}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_resigns_only_where_two_more_misses_would_burn_its_stake() {
        let cases = [(0, 3, false), (1, 3, true), (0, 2, true), (0, 1, true), (9, 0, false), (2, 5, false)];
        for (misses, most, is_risky) in cases {
            assert_eq!(is_at_risk(misses, most), is_risky, "{misses} of {most}");
        }
    }
}
