//! What keeps a provider from selling.

use sublet_api::types::{Condition, Severity};
use sublet_core::EngineError;
use sublet_provider::{
    DeclinedAsks, Extent, MARKET_V1, Obstacle, Pause, Provider, TRIAL_BOOT, TRIAL_BOOT_FAILED,
};

use super::condition;

pub(super) fn of_provider(provider: &Provider) -> Result<Vec<Condition>, EngineError> {
    let mut all = of_offers(provider);
    all.extend(provider.pauses()?.iter().map(|(series, pause)| of_pause(*series, pause)));
    all.extend(provider.obstacles.current().into_iter().map(of_obstacle));
    all.extend(provider.admission.declined_asks().into_iter().map(of_declined));
    Ok(all)
}

fn of_obstacle(Obstacle { extent, what, remedy }: Obstacle) -> Condition {
    let (severity, kind, series, effect) = match extent {
        Extent::Node => {
            let what = format!("this node cannot sell: {what}");
            return condition(Severity::Problem, ("selling_blocked", ""), what, remedy);
        }
        Extent::Offer(series) => (Severity::Warning, "offer_blocked", series, "cannot be sold"),
        Extent::Units(series) => (Severity::Note, "offer_short", series, "cannot sell all of its units"),
    };
    of_offer(severity, kind, series, &format!("{effect}: {what}"), remedy)
}

/// `what` continues the words "the offer SERIES".
fn of_offer(severity: Severity, kind: &str, series: u64, what: &str, remedy: impl Into<String>) -> Condition {
    let series = format!("{series:016x}");
    condition(severity, (kind, &series), format!("the offer {series} {what}"), remedy)
}

/// Any peer can cause it, so it must stay a quiet note.
fn of_declined(DeclinedAsks { code, count, remedy }: DeclinedAsks) -> Condition {
    let what = format!("{count} asks were declined since the last sale, with the reason {code}");
    condition(Severity::Note, ("asks_declined", code), what, remedy)
}

fn of_offers(provider: &Provider) -> Vec<Condition> {
    const RETRY: &str = "unless the host was only busy, correct the image or node.toml; a restart of the node tries again at once";
    let (refusals, mut faults, mut all) = (provider.offers.refusals(), provider.image_faults(), Vec::new());
    for (series, reason) in refusals {
        let (severity, kind, why, remedy) = match reason {
            TRIAL_BOOT => (Severity::Note, reason, "its images are being tried".to_owned(), "wait"),
            TRIAL_BOOT_FAILED => {
                (Severity::Problem, reason, faults.remove(&series).unwrap_or_default(), RETRY)
            }
            _ => {
                let remedy = if reason == MARKET_V1 {
                    "sell on a current Market: docs/operating/updates.md"
                } else {
                    "sublet wallet deposit 10, or a smaller --bond"
                };
                (Severity::Problem, "offer_silent", reason.to_owned(), remedy)
            }
        };
        let series = format!("{series:016x}");
        let what = format!("buyers do not see the offer {series}: {why}");
        all.push(condition(severity, (kind, series), what, remedy));
    }
    for (series, why) in faults {
        all.push(of_offer(
            Severity::Warning,
            "image_withheld",
            series,
            &format!("leaves out an image: {why}"),
            RETRY,
        ));
    }
    all
}

fn of_pause(series: u64, pause: &Pause) -> Condition {
    let (severity, kind) = if pause.is_planned() {
        (Severity::Note, "offer_waiting")
    } else {
        (Severity::Problem, "offer_paused")
    };
    of_offer(severity, kind, series, &format!("is paused: {pause}"), pause.remedy())
}

#[cfg(test)]
mod tests {
    use sublet_market::DeclineCode;

    use super::*;
    use crate::conditions::QUIET;

    #[test]
    fn declined_asks_raise_neither_a_warning_nor_an_alert() {
        let noted = of_declined(DeclinedAsks { code: DeclineCode::Busy, count: u32::MAX, remedy: "" });
        assert!(noted.severity == Severity::Note && QUIET.contains(&noted.kind.as_str()), "{noted:?}");
    }
}
