//! `sublet status`: what is mine, whether all is well, and what needs somebody, each with what to do about it.

use std::collections::HashSet;

use clap::Args;
use serde::Serialize;
use sublet_api::{
    client::{ApiClient, ClientError},
    extras::{FullCondition, FullDrain, FullLease, Obligation},
    reach::Reached,
    types::{Acknowledge, Amount, Condition, OfferInfo, OffersWanted, Role, Severity, Status, Wallet},
    volumes::VolumeInfo,
};
use sublet_base::wall;

use super::{earnings::signed, leases::is_open, money, volumes};
use crate::{
    context::{Context, optional},
    errors::Shown,
    formats::{LeaseEarnings, condition},
    offline::native::Native,
    output::{note, price},
    table::Facts,
    target::Leases,
    values::{Id, time},
};

/// A wallet that can pay the gas of fewer trades is low on gas.
const FEW_TRADES: u128 = 3;
/// A chain that has made no block for so long is no use for a trade.
const STALE_SECONDS: u64 = 300;

/// Money of the leases that this home knows.
#[derive(Debug, Default, Serialize)]
struct Side {
    /// Machines that run or start.
    machines: usize,
    /// Base units a second, of all together.
    #[serde(with = "sublet_market::text_number")]
    rate: u64,
    /// Spent so far, or the net earnings unless they are a loss.
    total: Amount,
}

/// All of it.
#[derive(Debug, Serialize)]
pub(crate) struct Standing {
    /// Whether nothing but notes is in `needs`.
    well: bool,
    node: Option<Status>,
    wallet: Option<Wallet>,
    rents: Side,
    sells: Side,
    earnings: LeaseEarnings,
    offers: usize,
    /// What a provider has promised beside its leases.
    obligations: Vec<Obligation>,
    volumes: Vec<VolumeInfo>,
    /// The most urgent first.
    needs: Vec<FullCondition>,
}

/// The options of `sublet status`.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Acknowledge the incidents of one lease, or of all leases.
    ///
    /// An incident records something that the node ended or lost on its own. It is shown until you acknowledge it.
    #[arg(long, value_name = "LEASE", num_args = 0..=1)]
    #[expect(clippy::option_option, reason = "clap's form of a flag whose value may be left out")]
    acknowledge: Option<Option<Id>>,
}

async fn acknowledge(context: &Context, lease: Option<Id>) -> anyhow::Result<()> {
    let subject = match lease {
        Some(lease) => Some(context.lease_id(&lease).await?.to_string()),
        None => None,
    };
    let closed: Vec<Condition> = match Leases::open(context).await? {
        Leases::Node(client) => client.acknowledge(&Acknowledge { subject }).await?,
        Leases::Stored(stored) => stored.acknowledge(subject.as_deref())?,
    };
    closed.iter().for_each(|one| note!("acknowledged: {}", one.what));
    Ok(())
}

/// The conditions of the node, or those that its store shows while none runs.
async fn conditions_of(leases: &Leases) -> anyhow::Result<Vec<FullCondition>> {
    match leases {
        Leases::Node(client) => match client.conditions_with_causes().await {
            Err(ClientError::Refused(no)) if no.code == "not_found" || no.code == "chain" => {
                Ok(vec![warning(
                    "node_outdated",
                    "the running node is an earlier release, and does not report the state of its machines",
                    "sublet node stop, then sublet node start",
                ).into()])
            }
            Err(ClientError::Refused(no)) if no.code == "forbidden" => {
                let what = "a context with a budget does not see the node's warnings";
                Ok(vec![
                    condition(
                        Severity::Note,
                        ("limited_view", ""),
                        what,
                        "sublet status, on the node's host",
                    )
                    .into(),
                ])
            }
            all => Ok(all?),
        },
        Leases::Stored(stored) => stored.conditions(),
    }
}

/// What people are shown: one line for each cause, in the place of its most urgent condition.
fn lines(needs: &[FullCondition]) -> Vec<Condition> {
    let mut lines = Vec::new();
    let mut shown = HashSet::new();
    for need in needs {
        match &need.extras.cause {
            None => lines.push(need.base.clone()),
            Some(cause) if shown.insert(cause.lease) => {
                let effects = needs.iter().filter(|other| other.extras.cause.as_ref() == Some(cause));
                lines.push(Condition {
                    what: cause.what.clone(),
                    remedy: cause.remedy.clone(),
                    incident_at: effects.filter_map(|effect| effect.incident_at).max(),
                    ..need.base.clone()
                });
            }
            Some(_) => {}
        }
    }
    lines
}

/// Shows how it stands; an error if something needs somebody.
pub(crate) async fn run(context: &Context, options: Options) -> anyhow::Result<()> {
    if !context.is_remote() {
        context.home.require()?;
    }
    if let Some(lease) = options.acknowledge {
        acknowledge(context, lease).await?;
    }
    let standing = look(context).await?;
    let native = Native::of(context);
    context.output.print(&standing, |standing| text(standing, native))?;
    let urgent = lines(&standing.needs).iter().filter(|need| need.severity > Severity::Note).count();
    match urgent {
        0 => Ok(()),
        1 => Err(Shown("one thing needs you: see above".into()).into()),
        urgent => Err(Shown(format!("{urgent} things need you: see above")).into()),
    }
}

/// `None` while the node waits for its chain.
async fn node_status(
    context: &Context,
    client: &ApiClient,
    needs: &mut Vec<FullCondition>,
) -> anyhow::Result<Option<Status>> {
    match client.status().await {
        Err(ClientError::Refused(no)) if no.code == "chain" => {
            let first = if context.is_private() {
                "ask the market's founder"
            } else {
                "check chain.rpc_url in node.toml"
            };
            let remedy = format!("{first}; leases and ssh work meanwhile");
            needs.push(problem("chain_down", no.error, remedy).into());
            Ok(None)
        }
        status => Ok(Some(status?)),
    }
}

fn node_stopped(context: &Context, running: usize) -> Condition {
    let (what, severity) = match running {
        0 => ("the node does not run".to_owned(), Severity::Warning),
        running => {
            (format!("the node does not run, so {running} lease(s) are unattended"), Severity::Problem)
        }
    };
    condition(severity, ("node_stopped", ""), what, context.command("node start"))
}

/// Looks at the node, the chain and what this home remembers.
pub(crate) async fn look(context: &Context) -> anyhow::Result<Standing> {
    let mut needs = Vec::new();
    let client = context.node_if_running().await?;
    let node = match &client {
        Some(client) => node_status(context, client, &mut needs).await?,
        None => None,
    };
    let leases = match Leases::open(context).await {
        Ok(leases) => {
            needs.extend(conditions_of(&leases).await?);
            leases.all_detailed().await?
        }
        Err(_) if !context.home.store().exists() => Vec::new(),
        Err(error) => return Err(error),
    };
    let running = leases.iter().filter(|lease| is_open(lease)).count();
    if client.is_none() {
        needs.push(node_stopped(context, running).into());
    }
    let wallet = read_wallet(context, client.is_some(), node.is_some(), &mut needs).await;
    if let Some(wallet) = &wallet {
        needs.extend(
            of_wallet(wallet, running, context.trade_price().await).into_iter().map(FullCondition::from),
        );
    }
    if let Some((client, wallet)) = client.as_ref().zip(wallet.as_ref()) {
        excuse_other_payers(client, wallet, &mut needs).await;
    }
    let (mut offers, mut volumes, mut obligations) = (0, Vec::new(), Vec::new());
    if let (Some(client), Some(node)) = (&client, &node) {
        needs.extend(of_node(node).into_iter().map(FullCondition::from));
        let (all_volumes, results) = tokio::join!(volumes::wait::all(client), of_results(context, client));
        volumes = all_volumes?;
        needs.extend(results.map(FullCondition::from));
        if node.provider && context.remote().is_none_or(|remote| remote.rights.budget.is_none()) {
            let mine = client.offers(&OffersWanted::default()).await?;
            let mine: Vec<OfferInfo> = mine.into_iter().filter(|offer| offer.mine).collect();
            offers = mine.len();
            let drain: Option<FullDrain> = optional(client.drain()).await;
            obligations = drain.map(|drain| drain.extras.obligations).unwrap_or_default();
            needs.extend(of_selling(context, client, &mine).await?.into_iter().map(FullCondition::from));
        }
    }
    needs.sort_by_key(|need| std::cmp::Reverse(need.severity));
    let well = needs.iter().all(|need| need.severity == Severity::Note);
    let earnings = LeaseEarnings::of(&leases, context.deployment().ok().map(|it| it.params).as_ref());
    let rents = Side { total: spent(&leases), ..running_as(&leases, Role::Buyer) };
    let sells = sold(&leases, &earnings);
    Ok(Standing { well, node, wallet, rents, sells, earnings, offers, obligations, volumes, needs })
}

/// The wallet, unless a node runs and waits for its chain: nobody knows then what there is.
async fn read_wallet(
    context: &Context,
    runs: bool,
    has_chain: bool,
    needs: &mut Vec<FullCondition>,
) -> Option<Wallet> {
    if runs && !has_chain {
        return None;
    }
    let wallet = money::holdings(context).await.inspect_err(|error| {
        if !runs {
            note!("the wallet is not known: {error}");
        } else if needs.iter().all(|need| need.kind != "chain_down") {
            let what = format!("the balance cannot be read: {error}");
            needs.push(problem("chain_down", what, "sublet doctor").into());
        }
    });
    wallet.ok()
}

/// Results that wait on the node.
async fn of_results(context: &Context, client: &ApiClient) -> impl Iterator<Item = Condition> {
    let jobs = optional(client.jobs()).await.unwrap_or_default();
    jobs.into_iter().filter(|job| job.unfetched > 0).map(|job| {
        let what = format!("{} result(s) of the job {} wait on the node", job.unfetched, job.name);
        let fetch = context.command(&format!("job fetch {}", job.name));
        condition(Severity::Note, ("results_unfetched", job.name.as_str()), what, fetch)
    })
}

fn problem(kind: &str, what: impl Into<String>, remedy: impl Into<String>) -> Condition {
    condition(Severity::Problem, (kind, ""), what, remedy)
}

fn warning(kind: &str, what: impl Into<String>, remedy: impl Into<String>) -> Condition {
    condition(Severity::Warning, (kind, ""), what, remedy)
}

fn of_node(node: &Status) -> Vec<Condition> {
    let mut needs = Vec::new();
    if node.peers.is_empty() {
        needs.push(warning(
            "no_peers",
            "no peer is connected: nothing is bought or sold",
            "sublet node reach, or a newer network file of the market",
        ));
    }
    let age = wall::unix_seconds().saturating_sub(node.watched_until);
    if node.watched_until > 0 && age > STALE_SECONDS {
        needs.push(warning(
            "chain_behind",
            format!("the latest data from the chain is {} old", sublet_market::amount::format_duration(age)),
            "check chain.rpc_url, and this host's clock",
        ));
    }
    needs
}

/// A wallet that peers relay for needs no gas. A voucher's holder needs no deposit either.
async fn excuse_other_payers(client: &ApiClient, wallet: &Wallet, needs: &mut Vec<FullCondition>) {
    if let Some(need) = needs.iter_mut().find(|need| need.kind == "gas_low")
        && money::is_relayed_for(client, wallet).await
    {
        need.base.severity = Severity::Note;
        need.base.what.push_str(", so peers send its transactions");
    }
    let Some(voucher) = money::held_voucher(client).await else { return };
    let count = needs.len();
    needs.retain(|need| need.kind != "below_floor");
    if voucher.ended || needs.len() < count {
        let what = if voucher.ended { "the voucher has ended" } else { "the voucher is used up" };
        needs.push(warning("voucher_over", what, "ask its sponsor for another one").into());
    }
    needs.retain(|need| need.kind != "gas_low");
}

fn of_wallet(wallet: &Wallet, running: usize, trade_wei: Option<u128>) -> Vec<Condition> {
    let mut needs = Vec::new();
    let gas = wallet.gas_wei.0;
    if gas < trade_wei.map_or(1, |wei| wei.saturating_mul(FEW_TRADES)) {
        let key = wallet.operator.as_ref().map_or(wallet.address, |operator| operator.key);
        let what = if gas == 0 { "the wallet has no gas" } else { "the wallet is low on gas" };
        let remedy = format!("send some of the chain's currency to {key}");
        needs.push(if gas == 0 && running > 0 {
            problem("gas_low", what, remedy)
        } else {
            warning("gas_low", what, remedy)
        });
    }
    if wallet.operator.as_ref().is_some_and(|operator| !operator.approved) {
        needs.push(problem(
            "operator_unapproved",
            "the account has not approved this node's key: nothing is bought or sold",
            "sublet wallet operator approve, in the account's own home",
        ));
    }
    if wallet.free < wallet.floor && running == 0 {
        let what = format!(
            "{} is free in the Market: orders need a balance of at least {}",
            wallet.free.about(),
            wallet.floor.at_least()
        );
        needs.push(condition(Severity::Note, ("below_floor", ""), what, "sublet wallet deposit 10"));
    }
    needs
}

async fn of_selling(
    context: &Context,
    client: &ApiClient,
    mine: &[OfferInfo],
) -> anyhow::Result<Vec<Condition>> {
    let mut needs = Vec::new();
    // An application's host needs a backend, but need not sell.
    if mine.is_empty() && !context.hosts_workers().await {
        needs.push(warning(
            "no_offer",
            "this node sells, and has no offer",
            "sublet offer post --price \"9 CTK/h\"",
        ));
    }
    let reach = client.reach().await?;
    if reach.reached == Reached::No {
        let remedy = reach.remedy.unwrap_or_else(|| "sublet node reach".into());
        needs.push(problem(
            "unreachable",
            "others do not reach this node, so nobody can rent from it",
            remedy,
        ));
    }
    Ok(needs)
}

/// What is sold now, and the net earnings unless they are a loss.
fn sold(leases: &[FullLease], earnings: &LeaseEarnings) -> Side {
    Side { total: Amount(earnings.net.0.max(0).unsigned_abs()), ..running_as(leases, Role::Provider) }
}

/// The machines of one side that run or start.
fn running_as(leases: &[FullLease], role: Role) -> Side {
    let mut side = Side::default();
    for lease in leases.iter().filter(|lease| lease.role == role && lease.ended.is_none() && is_open(lease)) {
        side.machines += 1;
        side.rate = side.rate.saturating_add(if lease.is_reserved() { 0 } else { lease.rate });
    }
    side
}

/// What all bought leases have cost so far.
fn spent(leases: &[FullLease]) -> Amount {
    let costs = leases.iter().filter(|lease| lease.role == Role::Buyer).map(|lease| match &lease.ended {
        None => lease.metered.0,
        Some(end) => {
            end.paid.0 + end.fee.0 + end.penalty.0 + lease.forfeited(end.burned.0, end.bond_to_provider.0)
        }
    });
    Amount(costs.fold(0, u128::saturating_add))
}

/// The net earnings, and the two amounts by which the balance lags behind the running leases.
fn earned(earnings: &LeaseEarnings) -> String {
    let unclaimed = earnings.unclaimed.filter(|amount| amount.0 != 0);
    let parts = [
        Some(format!("{} net from leases", signed(earnings.net))),
        unclaimed.map(|amount| format!("{} not yet claimed", signed(amount))),
        (earnings.bonds.0 > 0).then(|| format!("{} locked in bonds", earnings.bonds.about())),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

pub(crate) fn text(standing: &Standing, native: Native) -> String {
    let node = match &standing.node {
        Some(node) => format!("runs, {} peers, {} offers known", node.peers.len(), node.book.offers),
        None => "does not trade".into(),
    };
    let money = standing.wallet.as_ref().map(|wallet| {
        let gas = native.if_any(wallet.gas_wei.0).map(|gas| format!(", {gas} for gas")).unwrap_or_default();
        format!("{} free in the Market, {} in the wallet{gas}", wallet.free.about(), wallet.wallet.about())
    });
    let machines = |side: &Side| match side.machines {
        0 => "nothing".to_owned(),
        count => format!("{count} for {}", price(side.rate)),
    };
    let Standing { rents, sells, earnings, offers, .. } = standing;
    let has_sold = earnings.net.0 != 0 || sells.machines > 0;
    let is_seller = standing.node.as_ref().is_some_and(|node| node.provider) || has_sold;
    let sold = format!("{}; {offers} offer(s)", machines(sells));
    let facts = Facts::of("node", node)
        .rows("money", money)
        .row("rented", format!("{}; {} spent so far", machines(rents), rents.total.about()))
        .rows("sold", is_seller.then_some(sold))
        .rows("earned", is_seller.then(|| earned(earnings)))
        .rows("promised", standing.obligations.iter().map(|one| &one.what))
        .rows("volume", standing.volumes.iter().map(volumes::text::summary));
    let needs = lines(&standing.needs).into_iter().map(|need| {
        let word = match need.severity {
            Severity::Note => "note",
            Severity::Warning => "warning",
            Severity::Problem => "PROBLEM",
        };
        let at = need.incident_at.map(|at| format!(" at {}", time(at))).unwrap_or_default();
        format!("\n{word}{at}: {}\n  {}", need.what, need.remedy)
    });
    let needs: String = needs.collect();
    let verdict = if standing.well { "all is well" } else { "this needs you:" };
    let has_incidents = standing.needs.iter().any(|need| need.incident_at.is_some());
    let hint = if has_incidents {
        "\n\nincidents (the entries with a time) stay here until you run `sublet status --acknowledge`"
    } else {
        ""
    };
    format!("{facts}\n\n{verdict}{needs}{hint}")
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, B256};
    use serde_json::json;

    use super::*;

    const TOKEN: u128 = 10_u128.pow(18);

    fn lease(role: &str, more: serde_json::Value) -> FullLease {
        let mut lease = json!({
            "id": B256::repeat_byte(7), "name": "web1", "role": role, "state": "active", "buyer": Address::ZERO,
            "provider": Address::ZERO, "rate": "10", "started_at": 1, "paid_until": 1, "funded_until": 9, "metered_seconds": 1,
            "metered": "50", "bond": "0", "ended": null, "provider_phase": null, "instance": null, "access": null,
            "trouble": null, "console": [], "events": []
        });
        lease.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        serde_json::from_value(lease).unwrap()
    }

    #[test]
    fn what_was_spent_counts_what_was_burned_too() {
        let ended = json!({ "ended": {
            "reason": "rejected", "at": 1, "paid": "100", "fee": "1", "burned": "20", "refunded": "500",
            "bond_to_provider": "0", "penalty": "5"
        }});
        let leases = [lease("buyer", ended.clone()), lease("buyer", json!({})), lease("provider", ended)];
        let rents = running_as(&leases, Role::Buyer);
        assert_eq!((rents.machines, rents.rate, spent(&leases)), (1, 10, Amount(176)));
        let mut earnings = LeaseEarnings::of(&leases, None);
        for (net, total) in [(100, 100), (-5, 0)] {
            earnings.net.0 = net;
            let sells = sold(&leases, &earnings);
            assert_eq!((sells.machines, sells.rate, sells.total), (0, 0, Amount(total)));
        }
    }

    #[test]
    fn the_rent_of_a_running_lease_is_not_called_earned() {
        let running =
            json!({ "rate": (TOKEN / 1_000).to_string(), "metered_seconds": 100, "bond": TOKEN.to_string() });
        let earnings = LeaseEarnings::of(&[lease("provider", running)], Some(&Default::default()));
        assert_eq!(
            earned(&earnings),
            "0 CTK net from leases; 0.099 CTK not yet claimed; 1 CTK locked in bonds"
        );
    }

    #[test]
    fn a_lease_whose_end_awaits_confirmation_is_not_rented() {
        let leases = [lease("buyer", json!({ "state": "ended" }))];
        let rents = running_as(&leases, Role::Buyer);
        assert_eq!((rents.machines, rents.rate, spent(&leases)), (0, 0, Amount(50)));
    }

    #[test]
    fn a_bond_that_was_burned_is_not_what_its_buyer_has_spent() {
        let never_started = json!({ "bond": "600", "ended": {
            "reason": "aborted", "at": 1, "paid": "0", "fee": "0", "burned": "600", "refunded": "4000",
            "bond_to_provider": "0", "penalty": "0"
        }});
        assert_eq!(spent(&[lease("buyer", never_started)]), Amount(0));
    }

    #[test]
    fn conditions_with_one_cause_are_one_line_that_is_as_urgent_as_the_first() {
        let cause = json!({ "lease": B256::repeat_byte(7), "what": "web1 is gone", "remedy": "wait" });
        let need = |kind: &str, severity: &str, at: Option<u64>, cause: &serde_json::Value| {
            json!({
                "kind": kind, "subject": "", "severity": severity, "what": kind, "remedy": "", "incident_at": at,
                "cause": cause
            })
        };
        let needs: Vec<FullCondition> = serde_json::from_value(json!([
            need("address_problem", "problem", None, &cause),
            need("volume_behind", "warning", Some(9), &json!(null)),
            need("machine_lost", "warning", Some(5), &cause),
        ]))
        .unwrap();
        let shown = lines(&needs);
        let shown: Vec<_> = shown.iter().map(|it| (it.what.as_str(), it.severity, it.incident_at)).collect();
        assert_eq!(
            shown,
            [("web1 is gone", Severity::Problem, Some(5)), ("volume_behind", Severity::Warning, Some(9))]
        );
    }

    #[test]
    fn each_need_names_what_to_do() {
        let wallet = |gas: u128, free: u128| Wallet {
            address: Address::ZERO,
            operator: None,
            gas_wei: Amount(gas),
            wallet: Amount(0),
            free: Amount(free),
            reserved: None,
            floor: Amount(TOKEN),
            points: 0,
        };
        assert_eq!(of_wallet(&wallet(30, TOKEN), 0, Some(10)), []);
        assert_eq!(of_wallet(&wallet(0, TOKEN), 0, Some(0)), [], "gas is free");
        assert_eq!(of_wallet(&wallet(0, TOKEN), 1, None)[0].severity, Severity::Problem);
        assert_eq!(of_wallet(&wallet(29, TOKEN), 1, Some(10))[0].severity, Severity::Warning);
        assert_eq!(of_wallet(&wallet(TOKEN, 0), 0, None)[0].severity, Severity::Note);
    }
}
