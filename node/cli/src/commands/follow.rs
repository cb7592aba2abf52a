//! Following a bid until its machine answers, and what Ctrl-C means on the way: the bid belongs to the node, so it goes
//! on without this command. That is said, and on a terminal the bid can be cancelled.

use std::{
    io,
    time::{Duration, Instant},
};

use alloy_primitives::B256;
use anyhow::Context as _;
use indicatif::{ProgressBar, ProgressStyle};
use sublet_api::{
    client::{ApiClient, ClientError},
    extras::FullBid,
    types::BidInfo,
};
use sublet_base::phase::BuyerPhase;
use sublet_market::{amount::format_hourly, reserved::is_nominal};
use tokio::sync::oneshot;

use super::{
    bid_text::{cancelled, decline, explain, posted, running},
    confidential,
};
use crate::{
    ask,
    context::Context,
    errors::{Interrupted, Refused, refuse},
    ids::called,
    output::{Room, note},
    signals::Signals,
    values::time,
};

/// How often the bid is looked at.
const POLL: Duration = Duration::from_millis(50);

/// How long a bid must have been hopeless before it is cancelled: the book may lack an offer for a moment.
const HOPELESS_FOR: Duration = Duration::from_secs(5);

/// How long a command follows its bid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    No,
    /// Until there is a machine or the bid expires.
    WhileItStands,
    /// The same, but a bid that all who fit have declined for good is cancelled.
    WhileThereIsHope,
}

impl Wait {
    /// This way of waiting if `--wait` was given.
    pub(crate) fn when(self, asked: bool) -> Self {
        if asked { self } else { Self::No }
    }
}

/// Posts a bid and prints it, or waits for its machine and prints that, with the `name` that it got.
pub(crate) async fn place(
    context: &Context,
    client: &ApiClient,
    request: impl Future<Output = Result<BidInfo, ClientError>>,
    name: Option<&str>,
    waits: Wait,
) -> anyhow::Result<()> {
    let bid = post(client, request, name, waits).await?;
    if waits == Wait::No {
        return context.output.print(&bid, |bid| posted(bid));
    }
    // A revival's name is chosen by the node.
    let name = match name {
        Some(name) => Some(name.to_owned()),
        None => client.lease(bid.id).await.ok().and_then(|lease| lease.base.name),
    };
    context.output.print(&bid, |bid| running(context, bid, name.as_deref()))
}

/// Posts a bid, and waits for its machine if that is wanted. Hints use `name`, which must mean no other lease.
pub(crate) async fn post(
    client: &ApiClient,
    request: impl Future<Output = Result<BidInfo, ClientError>>,
    name: Option<&str>,
    waits: Wait,
) -> anyhow::Result<FullBid> {
    // Before the bid is out: from then on an end without a word would be a lie.
    let mut signals = Signals::new()?;
    let unclear = "the bid may have been posted all the same: see `sublet bid list`";
    let bid = signals.or_interrupted(request, unclear).await??;
    if waits == Wait::No {
        return Ok(bid.into());
    }
    note!("bid {}, valid until {}", bid.id, time(bid.valid_until));
    // The answer to a post does not say whether a reservation pays.
    let read = if is_nominal(bid.max_rate) { client.bid(bid.id).await.ok() } else { None };
    let bid = wait(client, read.unwrap_or_else(|| bid.into()), name, waits, &mut signals).await?;
    // The machine is bought, so a failed look at its lease does not fail the command.
    if let Some(state) = client.lease(bid.id).await.ok().and_then(|lease| lease.extras.confidential) {
        note!("its report is {}", confidential::describe(state));
    }
    Ok(bid)
}

/// Follows a bid until its machine answers, with a spinner and every decline on stderr.
async fn wait(
    client: &ApiClient,
    mut bid: FullBid,
    name: Option<&str>,
    waits: Wait,
    signals: &mut Signals,
) -> anyhow::Result<FullBid> {
    let mut progress = Progress::new();
    let mut had_hope = Instant::now();
    loop {
        progress.show(&bid);
        if !bid.extras.hopeless || waits != Wait::WhileThereIsHope {
            had_hope = Instant::now();
        } else if had_hope.elapsed() >= HOPELESS_FOR {
            progress.spinner.finish_and_clear();
            let declines: Vec<String> = bid.declines.iter().map(decline).collect();
            let cancelled = cancel(client, bid.id, name).await?;
            refuse!("no machine: {}; {cancelled}", declines.join("; "));
        }
        if let Some(end) = end(&bid) {
            progress.spinner.finish_and_clear();
            return end.map(|()| bid);
        }
        let next = async {
            tokio::time::sleep(POLL).await;
            client.bid(bid.id).await
        };
        bid = tokio::select! {
            seen = next => seen.with_context(|| format!("the bid {} goes on, but cannot be followed", bid.id))?,
            can_ask = signals.next() => {
                progress.spinner.finish_and_clear();
                return Err(interrupted(client, &bid, name, can_ask && ask::can_ask(), signals).await);
            }
        };
    }
}

/// Whether there is nothing more to wait for.
pub(super) fn end(bid: &FullBid) -> Option<anyhow::Result<()>> {
    let no = |text: String| Some(Err(Refused(text).into()));
    match bid.phase {
        BuyerPhase::Leased if bid.access.is_some() && bid.extras.waits_for.is_none() => Some(Ok(())),
        // The book has nothing to say of a bid that a reservation pays for.
        BuyerPhase::Expired | BuyerPhase::Cancelled if bid.is_reserved() => {
            let why = bid.trouble.iter().cloned().chain(bid.declines.iter().map(super::bid_text::decline));
            no(format!("no machine: {}; see `sublet reserve list`", why.collect::<Vec<_>>().join("; ")))
        }
        BuyerPhase::Expired | BuyerPhase::Cancelled => {
            no(format!("no machine: the bid is over. {}", explain(bid, "; ")))
        }
        BuyerPhase::Done => {
            let why = bid.trouble.clone().unwrap_or_else(|| "see `sublet lease show`".into());
            no(format!("the lease {} ended before the machine could be used: {why}", bid.id))
        }
        _ => None,
    }
}

/// What is true of a bid that nobody follows any more; on a terminal it may be cancelled.
async fn interrupted(
    client: &ApiClient,
    bid: &BidInfo,
    name: Option<&str>,
    can_ask: bool,
    signals: &mut Signals,
) -> anyhow::Error {
    if can_ask {
        note(goes_on(bid, name));
        eprint!("cancel it? [y/N] ");
        if ask::is_yes(&answer(signals).await) {
            let cancelled = tokio::select! {
                done = cancel(client, bid.id, name) => done,
                // The node does it all the same, and may wait for the chain.
                _ = signals.next() => Ok(format!("bid {} is being cancelled: see `sublet bid show`", bid.id)),
            };
            return match cancelled {
                Ok(done) => Interrupted(done).into(),
                Err(error) => anyhow::Error::new(error).context(goes_on(bid, name)),
            };
        }
    }
    Interrupted(goes_on(bid, name)).into()
}

/// Both the truth and the way out.
fn goes_on(bid: &BidInfo, name: Option<&str>) -> String {
    let id = bid.id;
    if bid.phase == BuyerPhase::Seeking {
        return format!(
            "bid {id} goes on in the background and buys a machine if a provider accepts until {}; stop it with \
             `sublet bid cancel {id}`",
            time(bid.valid_until)
        );
    }
    // Until the lease is confirmed, only its whole id can close it.
    let called = if bid.phase == BuyerPhase::Leased { called(id, name) } else { id.to_string() };
    format!(
        "a provider has accepted the bid, and its machine is bought in the background; see `sublet lease show {called}`, \
         end it with `sublet lease close {called}`"
    )
}

/// Cancels a bid, or ends the lease that it has become meanwhile.
async fn cancel(client: &ApiClient, id: B256, name: Option<&str>) -> Result<String, ClientError> {
    match client.cancel_bid(id).await {
        Ok(done) => return Ok(cancelled(id, &done)),
        Err(ClientError::Refused(no)) if no.code == "invalid" => {}
        Err(error) => return Err(error),
    }
    client.close(id).await?;
    Ok(format!(
        "a provider had accepted, so its lease is ended as soon as that can be: see `sublet lease show {}`",
        called(id, name)
    ))
}

/// A line from the terminal; an empty one if another signal comes first.
async fn answer(signals: &mut Signals) -> String {
    let (tell, told) = oneshot::channel();
    // A thread of its own: the runtime would wait for one of its threads until somebody types.
    std::thread::spawn(move || {
        let mut line = String::new();
        if io::stdin().read_line(&mut line).is_ok() {
            let _ = tell.send(line);
        }
    });
    tokio::select! {
        line = told => line.unwrap_or_default(),
        _ = signals.next() => String::new(),
    }
}

/// What is shown of a bid while it is followed.
struct Progress {
    spinner: ProgressBar,
    declines: usize,
    is_accepted: bool,
    stage: String,
}

impl Progress {
    fn new() -> Self {
        let spinner = ProgressBar::new_spinner();
        if let Ok(style) = ProgressStyle::with_template("{spinner} {elapsed:>4} {msg}") {
            spinner.set_style(style);
        }
        spinner.enable_steady_tick(Duration::from_millis(120));
        Self { spinner, declines: 0, is_accepted: false, stage: String::new() }
    }

    fn show(&mut self, bid: &FullBid) {
        for no in bid.declines.iter().skip(self.declines) {
            self.spinner.suspend(|| note(decline(no)));
        }
        self.declines = bid.declines.len();
        if let Some(line) = accepted(bid).filter(|_| !self.is_accepted) {
            self.spinner.suspend(|| note(line));
            self.is_accepted = true;
        }
        let now = waiting_for(bid);
        if now == self.stage {
            return;
        }
        self.spinner.set_message(now.clone());
        // Without a terminal the spinner is silent: say each stage once.
        if self.spinner.is_hidden() {
            note(&now);
        }
        self.stage = now;
    }
}

/// Who provides the machine at which price, once that is known.
pub(super) fn accepted(bid: &FullBid) -> Option<String> {
    let provider = Room::of_terminal().provider(bid.provider?);
    Some(match bid.rate? {
        _ if bid.is_reserved() => format!("the provider is {provider}"),
        rate => format!("the provider is {provider}, at {}", format_hourly(rate)),
    })
}

fn waiting_for(bid: &FullBid) -> String {
    if let Some(what) = &bid.extras.waits_for {
        return what.clone();
    }
    let stage = match bid.phase {
        BuyerPhase::Seeking if bid.is_reserved() => "redeeming the reservation",
        BuyerPhase::Seeking => {
            return match &bid.explanation {
                Some(e) if e.fit == 0 => {
                    format!("no offer fits yet ({} in the book); waiting for one", e.offers)
                }
                _ => "asking providers".into(),
            };
        }
        BuyerPhase::Accepted => "accepted; locking the escrow on chain",
        BuyerPhase::Settled => "settled; waiting for confirmations",
        BuyerPhase::Leased => "the provider is starting the machine",
        BuyerPhase::Done | BuyerPhase::Expired | BuyerPhase::Cancelled => return "over".into(),
    };
    match &bid.trouble {
        Some(trouble) if bid.phase == BuyerPhase::Leased => trouble.clone(),
        Some(trouble) => format!("{stage}: {trouble}"),
        None => stage.into(),
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use serde_json::json;

    use super::*;

    fn bid(phase: &str) -> BidInfo {
        serde_json::from_value(json!({
            "id": B256::repeat_byte(1), "phase": phase, "unit": {"vcpus": 1, "memory_mib": 512, "disk_gib": 2}, "units": 1,
            "max_rate": "5000000000000000", "duration": 600, "budget": "0", "valid_until": 0, "provider": Address::repeat_byte(2),
            "rate": "2500000000000000", "declines": [], "on_failure": "end", "avoid": []
        }))
        .unwrap()
    }

    #[test]
    fn a_hint_has_the_name_as_soon_as_that_closes_the_lease() {
        let whole = B256::repeat_byte(1).to_string();
        let leased = goes_on(&bid("leased"), Some("web1"));
        assert!(leased.contains("lease close web1`") && !leased.contains(&whole), "{leased}");
        assert!(goes_on(&bid("leased"), None).contains("lease close 0x01010101`"));
        assert!(goes_on(&bid("settled"), Some("web1")).contains(&format!("lease close {whole}`")));
    }

    #[test]
    fn an_accepted_bid_names_its_provider_and_price() {
        assert!(accepted(&bid("accepted").into()).unwrap().ends_with(" 0x0202, at 9 CTK/h"));
        assert_eq!(accepted(&BidInfo { provider: None, ..bid("seeking") }.into()), None);
    }

    #[test]
    fn a_bid_is_called_reserved_by_its_reservation_and_not_by_its_rate() {
        let dust = FullBid::from(BidInfo { rate: Some(1), max_rate: 1, ..bid("accepted") });
        let of_three = BidInfo { rate: Some(3), max_rate: 3, units: 3, ..bid("accepted") };
        let reserved = FullBid::new(of_three, |extras| extras.reservation = "1:0-9".parse().ok());
        assert!(
            accepted(&dust).unwrap().contains(", at ") && accepted(&reserved).unwrap().ends_with(" 0x0202")
        );
        let shown = [&dust, &reserved].map(|bid| super::super::bid_text::show(bid).contains("reserved"));
        assert_eq!(shown, [false, true]);
    }
}
