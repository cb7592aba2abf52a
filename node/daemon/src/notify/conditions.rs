//! What needs a person, read off the node's state.

use std::time::{Duration, Instant};

use sublet_api::types::Wallet;
use sublet_base::phase::BuyerPhase;
use sublet_chain::{EndpointStatus, GasSchedule, poll_endpoint};
use sublet_store::Purchase;

use super::Alert;
use crate::{
    conditions,
    doctor::{self, Finding, Verdict},
    http::wallet,
    state::ApiState,
};

/// Money is looked at less often: it takes questions to the chain.
const MONEY_EVERY: Duration = Duration::from_secs(120);
/// The same while the chain watcher rests, and so no transaction is sent.
const MONEY_AT_REST: Duration = Duration::from_secs(900);
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// Fewer peers say nothing of a release.
const SOME_PEERS: usize = 3;

/// Looks at a node again and again.
#[derive(Default)]
pub(super) struct Watcher {
    money: Vec<Alert>,
    looked: Option<Instant>,
}

impl Watcher {
    /// All that holds now. What cannot be read now is read the next time.
    pub(super) async fn look(&mut self, state: &ApiState) -> Vec<Alert> {
        let mut alerts = alerts(state);
        alerts.extend(update(state).await);
        let every = if state.core.chain.tempo().is_resting() { MONEY_AT_REST } else { MONEY_EVERY };
        if self.looked.is_none_or(|at| at.elapsed() >= every) {
            self.looked = Some(Instant::now());
            if let Some(money) = money(state).await {
                self.money = money;
            }
        }
        alerts.extend(self.money.iter().cloned());
        alerts
    }
}

/// The node's conditions, and machines that have taken another's place.
fn alerts(state: &ApiState) -> Vec<Alert> {
    let all = conditions::of_node(state)
        .inspect_err(|error| tracing::warn!(%error, "cannot read the node's conditions"));
    let loud =
        all.unwrap_or_default().into_iter().filter(|one| !conditions::QUIET.contains(&one.kind.as_str()));
    let mut alerts: Vec<Alert> =
        loud.map(|one| Alert::new(&one.kind, one.subject, format!("{}; {}", one.what, one.remedy))).collect();
    let purchases = state.core.store.all::<Purchase>().unwrap_or_default();
    alerts.extend(purchases.iter().filter(|purchase| purchase.ending.is_none()).filter_map(moved));
    alerts
}

/// A machine that is not the one that it was.
fn moved(purchase: &Purchase) -> Option<Alert> {
    if purchase.phase != BuyerPhase::Leased || purchase.access.is_none() {
        return None;
    }
    let id = purchase.id;
    let text = match purchase.continues {
        Some(old) => {
            format!("lease {old} failed, and a machine at another provider has taken its place: lease {id}")
        }
        None if purchase.remade => {
            format!("the machine of lease {id} was lost with its disk and recreated: its data is gone")
        }
        None => return None,
    };
    Some(Alert::new("machine_moved", id, text))
}

async fn update(state: &ApiState) -> Option<Alert> {
    let peers = state.core.p2p.status().await.ok()?.peers;
    let newer = peers.iter().filter(|peer| doctor::is_newer(&peer.agent)).count();
    // A few may say anything.
    (peers.len() >= SOME_PEERS && newer * 2 > peers.len()).then(|| {
        let text =
            format!("{newer} of {} peers run a newer release: see docs/operating/updates.md", peers.len());
        Alert::new("update_available", "", text)
    })
}

async fn money(state: &ApiState) -> Option<Vec<Alert>> {
    let core = &state.core;
    let wallet = wallet::wallet(&core.account, state.buyer.candidates.floor()).await.ok()?;
    let endpoint =
        poll_endpoint(&state.config.chain.rpc_url, core.chain.deployment(), ANSWER_WITHIN).await.ok()?;
    // A voucher's holder needs no gas, and cannot deposit.
    if core.account.voucher_terms().await.ok()?.is_some() {
        return Some(Vec::new());
    }
    let schedule = Box::pin(core.chain.gas().schedule()).await.ok()?;
    Some(judge_money(&wallet, &endpoint, schedule, state.provider.is_some()))
}

fn judge_money(wallet: &Wallet, endpoint: &EndpointStatus, schedule: GasSchedule, sells: bool) -> Vec<Alert> {
    let found = [doctor::gas(wallet, endpoint.gas_price_wei, schedule), doctor::funds(wallet, sells)];
    let is_low = |finding: &Finding| matches!(finding.verdict, Verdict::Warning | Verdict::Failed);
    let tell = |finding: Finding| {
        let text =
            [Some(finding.detail), finding.remedy].into_iter().flatten().collect::<Vec<_>>().join("; ");
        Alert::new("balance_low", finding.part.replace(' ', "_"), text)
    };
    found.into_iter().filter(is_low).map(tell).collect()
}
