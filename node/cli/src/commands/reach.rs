//! `sublet node reach`

use sublet_api::reach::{ReachReport, Reached, Router};

use crate::{context::Context, errors::Shown, table::Facts};

/// Shows whether others reach the running node; an error if they do not, as far as it knows.
pub(crate) async fn run(context: &Context) -> anyhow::Result<()> {
    let report = context.client()?.reach().await?;
    context.output.print(&report, text)?;
    match report.reached {
        Reached::Direct | Reached::Relayed => Ok(()),
        Reached::No => Err(Shown("others do not reach this node".into()).into()),
        Reached::Unknown => Err(Shown("it is not known yet whether others reach this node".into()).into()),
    }
}

fn text(report: &ReachReport) -> Facts {
    let reached = match report.reached {
        Reached::Direct => "yes, directly",
        Reached::Relayed => "yes, through relays",
        Reached::No => "no",
        Reached::Unknown => "not known yet",
    };
    let router = match report.router {
        Router::Stable => "keeps one port for all peers: direct connections can be made through it",
        Router::PerPeer => "takes another port for each peer: direct connections need a reachable other side",
        Router::Unknown => "not known",
    };
    let serves = &report.serves;
    let serves = match serves.offered {
        true => format!("yes: {} peers, {} connections", serves.reservations, serves.circuits),
        false => "no".to_owned(),
    };
    let relays = match report.relays.as_slice() {
        [] => format!("none in use, {} known", report.known_relays),
        used => used.join(", "),
    };
    Facts::of("reachable", reached)
        .row("because", &report.because)
        .row("router", router)
        .row("relays", relays)
        .row("is a relay", serves)
        .row("addresses", report.addresses.join(", "))
        .rows("what to do", &report.remedy)
}
