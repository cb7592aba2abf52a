//! What both parties of a lease are told while its machine is isolated, is being taken back, or faces maintenance.

use alloy_primitives::B256;
use sublet_core::incidents::MACHINE_INTERRUPTED;
use sublet_engine::interruptions::windows::{Outlook, Reaction};
use sublet_market::{amount::format_about, maintenance::Window};
use sublet_provider::Schedule;
use sublet_store::{ChainLease, Incident, Purchase, Reclaimable, Store, StoreError};

use crate::text::time;

/// For the provider.
pub(crate) const RECLAIMING: &str = "this node takes it back once its notice has run out";

/// For the provider.
pub(crate) const ISOLATING: &str =
    "it is isolated: only its buyer reaches it, and its disk cannot be revived after the end";
/// For the buyer.
pub(crate) const ISOLATED: &str = "its provider has isolated it from the network, and it is still billed; you can log in \
                                   and save its data, but its disk cannot be revived after the end";

/// Whether an incident reports a purchase's notice, and is not acknowledged.
pub(crate) fn is_reported(store: &Store, purchase: &Purchase) -> Result<bool, StoreError> {
    Ok(store.get::<Incident>(&incident_key(purchase))?.is_some())
}

/// What that incident advises, also after its acknowledgement.
pub(crate) fn remedy(store: &Store, purchase: &Purchase) -> Option<String> {
    Some(store.find::<Incident>(&incident_key(purchase)).ok()??.remedy)
}

fn incident_key(purchase: &Purchase) -> Vec<u8> {
    Incident::key_of(MACHINE_INTERRUPTED, &purchase.id.to_string())
}

/// Whether this node is taking back a lease that it has sold.
pub(crate) fn is_reclaiming(store: &Store, id: B256) -> Result<bool, StoreError> {
    Ok(store.get::<Reclaimable>(id.as_slice())?.is_some_and(|one| one.is_wanted))
}

/// A window's times, as words that follow "maintenance".
pub(crate) fn span(window: Window) -> String {
    format!("from {} until {}", time(window.from), time(window.until))
}

/// For the provider of a lease that is paid into its window.
pub(crate) fn own_window(store: &Store, lease: &ChainLease, now: u64) -> Option<String> {
    let window = Schedule::read(store).ok()?.pending(now)?;
    (lease.view.is_paid(now) && u64::from(lease.view.funded_until) > window.from)
        .then(|| format!("it lasts into this host's maintenance {}", span(window)))
}

/// For the buyer of a lease that may last into its provider's window, with the remedy.
pub(crate) fn window_warning(
    store: &Store,
    purchase: &Purchase,
    lease: &ChainLease,
    now: u64,
) -> Option<String> {
    let outlook = Outlook::of(store, purchase, lease, now).ok()??;
    let (what, remedy) = window_ahead(&outlook, purchase, lease.view.rate, now);
    Some(if outlook.reaction == Reaction::Stay { format!("{what}: {remedy}") } else { what })
}

/// What a window means for the buyer of a lease at `rate`, and what the buyer can do.
pub(crate) fn window_ahead(outlook: &Outlook, purchase: &Purchase, rate: u64, now: u64) -> (String, String) {
    let Outlook { window, objection, reaction, acts_at } = *outlook;
    let name = purchase.called();
    let when = if now < acts_at { format!("at {}", time(acts_at)) } else { "now".to_owned() };
    let otherwise = match objection {
        Some(why) => format!("is given up if it is down, because {why}"),
        None => {
            let seconds = window.until.saturating_sub(window.from.max(now));
            format!(
                "is down and billed then, {} at most",
                format_about(u128::from(rate) * u128::from(seconds))
            )
        }
    };
    let fate = match reaction {
        _ if purchase.is_storage() => format!("it is copied to another provider {when}"),
        Reaction::Migrate if now < window.from => {
            format!("it migrates {when} if an offer fits, or else {otherwise}")
        }
        Reaction::Replace => format!("it is replaced {when} by a machine with an empty disk"),
        Reaction::Migrate | Reaction::Stay => format!("it {otherwise}"),
    };
    // An ended lease has no name.
    let id: String = purchase.id.to_string().chars().take(10).collect();
    let park = format!("sublet close {name}, and sublet lease revive {id} after the window");
    let remedy = match (reaction, purchase.disk_retention()) {
        (Reaction::Stay, Some(_)) if now >= window.from => park,
        (Reaction::Stay, Some(_)) => format!("sublet migrate {name}; or on the day before it {park}"),
        (Reaction::Stay, None) if now < window.from => format!("sublet migrate {name}"),
        _ => format!("sublet lease show {name}"),
    };
    (format!("its provider has maintenance {}; {fate}", span(window)), remedy)
}
