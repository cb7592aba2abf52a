//! `sublet context restore`: a new node with new keys takes over, and the former one ends.
//!
//! The workloads come from the former node itself while it answers, and otherwise from a passive home made of its backup.

use std::{fs, time::Duration};

use anyhow::Context as _;
use clap::Args;
use serde_json::json;
use sublet_api::{
    client::{ApiClient, ClientError},
    rented::{RestoreHome, RestoredHome},
    types::{Amount, PowerOrder},
};
use sublet_base::{child, failpoint, home::Home};
use sublet_market::{Power, Token};

use super::{
    close, config, install, plan,
    record::{Node, Record, Rental, Stage, Unfinished},
    show,
    sponsor::{HostArgs, Sponsor},
    wait::{resumable, retry, until},
    wish::WishArgs,
};
use crate::{
    ask::confirm,
    commands::handover::{Moved, Report, move_all},
    context::Context,
    errors::{Refused, refuse},
    output::{code, note},
    values::{self, time},
};

/// With less time left, seconds, a new node would end before its workloads have moved.
const MIN_SECONDS: u64 = 3_600;
/// A copy of a home has to read the chain from the time when it was made.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(3_600);
/// A node has read the chain if it is no more behind than a node at rest, seconds.
const MAX_LAG: u64 = 120;
/// The provider of a lost machine seldom answers.
const POWER_LIMIT: Duration = Duration::from_secs(30);

/// Replace a rented node with a new one at another provider, and move its workloads there.
///
/// A lost node's workloads come from its backup, which needs restic on this computer. A node that still answers hands them over
/// itself. The former node can then spend and control nothing. Machine flags keep their earlier values. If the command is cut off,
/// repeat it.
#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// The context.
    name: String,
    /// The new node's budget; by default what the former one had left.
    #[arg(long, value_parser = values::some_amount, value_name = "AMOUNT")]
    budget: Option<u128>,
    /// How long the new node runs; by default until the former one's deadline.
    #[arg(long = "for", value_parser = values::lease_duration, value_name = "DURATION")]
    seconds: Option<u32>,
    /// End the former node even if that deletes what has not moved.
    #[arg(long)]
    discard_data: bool,
    /// Replace the new node of an unfinished restore too.
    #[arg(long)]
    again: bool,
    /// Skip the confirmations, also that of the workloads, which a lost node's provider could have changed.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    wish: WishArgs,
    #[command(flatten)]
    host: HostArgs,
}

impl Restore {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let name = &self.name;
        let mut rental = Rental::open(context, name)?;
        let mut allowed = vec![Unfinished::Restore, Unfinished::Extend];
        allowed.extend((rental.record.node.stage == Stage::Started).then_some(Unfinished::Create));
        rental.require_finished(context, &allowed)?;
        let sponsor = Box::pin(Sponsor::start(context, &self.host)).await?;
        self.wish.apply(context, &mut rental.record.wish).await?;
        if rental.record.former.is_empty() || self.again {
            Box::pin(self.begin(&sponsor, &mut rental)).await?;
        } else {
            note!("going on with the restore of {name}");
            plan::confirm_if_missing(&sponsor, &mut rental, self.yes).await?;
        }
        let remains = format!("the restore of {name} has not finished, and goes on if you repeat it");
        let moved = resumable(Box::pin(self.finish(&sponsor, &mut rental)), remains).await?;
        show::print(context, &rental, json!({ "moved": moved })).await
    }

    /// Records a confirmed new node in the place of the present one, before anything is revoked.
    async fn begin(&self, sponsor: &Sponsor<'_>, rental: &mut Rental) -> anyhow::Result<()> {
        let name = &self.name;
        let old = as_extended(&rental.record);
        let voucher = sponsor.voucher(&old).await?;
        if rental.reach(sponsor.context, &old).await.is_some() {
            note!("{name} answers, so it hands its workloads over itself, and is then ended");
        } else if let Some(voucher) = &voucher {
            let revoke = sponsor.context.command(&format!("voucher revoke {}", voucher.account));
            note!("{name} does not answer. A restore first ends its voucher for good, as `{revoke}` does");
            require_restic()?;
        }
        let free = voucher.as_ref().map_or(0, |it| it.free.0);
        let left = voucher.map_or(old.budget.0, |it| free.saturating_add(it.refunded.0));
        let token = Token::adopted();
        let budget = self.budget.unwrap_or_else(|| token.base_units(token.coins(left)));
        let seconds = match self.seconds {
            Some(seconds) => seconds,
            None => seconds_left(&old, sponsor.now().await?)?,
        };
        sponsor.require_funds(budget, free).await?;
        let avoid = rental.record.former.iter().chain([&old]).filter_map(Node::provider).collect();
        let mut new =
            Node { number: old.number + 1, budget: Amount(budget), seconds, avoid, ..Node::default() };
        new.plan = Some(Box::pin(plan::make(sponsor, &rental.record.wish, &new)).await?);
        note("  the workloads get a quote of their own, new machines and new addresses");
        confirm(self.yes)?;
        config::make_home(sponsor.context, rental, &mut new)?;
        rental.record.former.push(Node { is_emptied: old.stage < Stage::Started, ..old });
        rental.record.node = new;
        rental.record.extension = None;
        rental.save()
    }

    async fn finish(&self, sponsor: &Sponsor<'_>, rental: &mut Rental) -> anyhow::Result<Vec<Moved>> {
        for old in &rental.record.former {
            rental.put_context_aside(sponsor.context, old)?;
            // A node that answers keeps its voucher to renew its workloads, unless the new one needs the money.
            let new = &rental.record.node;
            let is_short = new.account.is_none() && sponsor.client.wallet().await?.base.wallet < new.budget;
            if old.is_emptied || is_short {
                sponsor.revoke(old).await?;
            }
            Box::pin(self.source(sponsor, rental, old)).await?;
        }
        Box::pin(install::finish(sponsor, rental)).await?;
        let target = rental.context_of(sponsor.context, &rental.record.node)?;
        let mut moved = Vec::new();
        // The newest has the newest data of what has moved before.
        while let Some(old) = rental.record.former.last().cloned() {
            moved.extend(Box::pin(self.empty(sponsor, rental, &old, &target)).await?);
            if let Some(why) = Box::pin(install::await_backups(&target.client()?)).await?
                && !self.discard_data
            {
                refuse!(
                    "{why}, so the former node's backups are kept: repeat the command later, or pass --discard-data"
                );
            }
            if let Some(old) = rental.record.former.last_mut() {
                old.is_emptied = true;
            }
            rental.save()?;
            failpoint::reach(&["rented", "emptied"]);
            let refunded = Box::pin(close::end(sponsor, rental, &old)).await?;
            note!("the former node has ended, and its voucher has returned {} in all", refunded.about());
            rental.record.former.pop();
            rental.save()?;
            // Its keys own nothing any more.
            let _ = fs::remove_dir_all(rental.folder_of(&old));
        }
        Ok(moved)
    }

    /// Finds a former node's workloads. If it does not answer, this revokes its voucher and fetches its backup.
    async fn source(&self, sponsor: &Sponsor<'_>, rental: &Rental, old: &Node) -> anyhow::Result<Source> {
        let restored = Home::new(std::path::absolute(rental.folder_of(old).join("restored"))?);
        if old.is_emptied {
            return Ok(Source::Nothing);
        } else if restored.has_node() {
            return Ok(Source::Backup(restored));
        }
        // What follows cannot be undone, so one lost connection does not decide it.
        for _ in 0..2 {
            if let Some(reached) = rental.reach(sponsor.context, old).await {
                return Ok(Source::Node(Box::new(reached.context)));
            }
        }
        sponsor.revoke(old).await?;
        failpoint::reach(&["rented", "cut_off"]);
        require_restic()?;
        note("looking for the former node's backup…");
        let local = sponsor.run_passive(&rental.record.wish, old, rental.home_of(old)).await?;
        let before = Some(old.ends_at).filter(|end| *end > 0);
        let backup = match Box::pin(fetch(&local.client, &restored, before)).await {
            Err(error) if is_answer(&error) && self.discard_data => {
                note!("warning: nothing of the former node is restored: {error:#}");
                return Ok(Source::Nothing);
            }
            fetched => fetched.context("no backup was restored; --discard-data would go on without one")?,
        };
        note!("restored its home as it was at {}", time(backup.at));
        if backup.unanswered > 0 {
            note!("warning: {} lease(s) did not answer, and one may have a newer backup", backup.unanswered);
        }
        // It may only be cut off from this computer, and would act on the same leases. Its disk is kept.
        let order = PowerOrder { power: Power::Stop };
        let _ = tokio::time::timeout(POWER_LIMIT, local.client.power(old.lease, &order)).await;
        Ok(Source::Backup(restored))
    }

    /// Moves all that a former node has. Refuses if something is left that its end would delete.
    async fn empty(
        &self,
        sponsor: &Sponsor<'_>,
        rental: &Rental,
        old: &Node,
        target: &Context,
    ) -> anyhow::Result<Vec<Moved>> {
        let (report, hint) = match Box::pin(self.source(sponsor, rental, old)).await? {
            Source::Nothing => return Ok(Vec::new()),
            Source::Node(source) => {
                (Box::pin(move_all(&source, target, self.yes)).await?, source.command("ps"))
            }
            Source::Backup(home) => {
                let local = sponsor.run_passive(&rental.record.wish, old, home).await?;
                until(CATCH_UP_LIMIT, async || {
                    let status = local.client.status().await?;
                    Ok(status.watched_until.saturating_add(MAX_LAG) >= status.chain_time)
                })
                .await?;
                let report = Box::pin(move_all(&local.context, target, self.yes)).await?;
                (report, local.context.command("node start"))
            }
        };
        match left_behind(&report) {
            Some(names) if self.discard_data => note!("warning: this DELETES what has not moved: {names}"),
            Some(names) => refuse!(
                "the former node still has {names}, and `{hint}` leads to it: repeat the command, or pass --discard-data to \
                 delete that"
            ),
            None => {}
        }
        Ok(report.moved)
    }
}

/// Where a former node's workloads are read from.
enum Source {
    /// Its context.
    Node(Box<Context>),
    /// A passive home.
    Backup(Home),
    Nothing,
}

/// The record's node with the deadline of an extension that was cut off, which the node may have taken.
fn as_extended(record: &Record) -> Node {
    match record.extension.and_then(|it| it.deadline) {
        Some(deadline) => Node { deadline, ends_at: deadline, ..record.node.clone() },
        None => record.node.clone(),
    }
}

/// By the owner's record, because the node's word does not count here.
fn seconds_left(old: &Node, now: u64) -> Result<u32, Refused> {
    match old.deadline.saturating_sub(now) {
        _ if old.stage == Stage::Here => Ok(old.seconds),
        ..MIN_SECONDS => refuse!(
            "the former node's deadline is {}: say how long the new one runs with --for",
            time(old.deadline)
        ),
        seconds => Ok(u32::try_from(seconds).unwrap_or(u32::MAX)),
    }
}

fn require_restic() -> Result<(), Refused> {
    if child::command("restic").arg("version").output().is_err() {
        refuse!("reading the node's backup needs restic on this computer: install it");
    }
    Ok(())
}

/// Whether the node has refused, and would do so again.
fn is_answer(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref::<ClientError>(), Some(ClientError::Refused(_))) && !is_searching(error)
}

fn is_searching(error: &anyhow::Error) -> bool {
    ["unavailable", "waiting", "chain"].contains(&code(error))
}

/// Backups from after the node's end have no workloads left, so they count only if there is no other.
async fn fetch(client: &ApiClient, into: &Home, before: Option<u64>) -> anyhow::Result<RestoredHome> {
    let restore = async |before: Option<u64>| {
        let mut request = RestoreHome::new(into.path().to_owned());
        request.before = before;
        retry(CATCH_UP_LIMIT, is_searching, async || anyhow::Ok(client.restore_rented_home(&request).await?))
            .await
    };
    match restore(before).await {
        Err(error) if before.is_some() && code(&error) == "not_found" => restore(None).await,
        restored => restored,
    }
}

fn left_behind(report: &Report) -> Option<String> {
    let failed = report.failed.iter().map(|failure| failure.item.to_string());
    let names: Vec<String> =
        failed.chain(report.machines.iter().map(|name| format!("the machine {name}"))).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::{super::record::Extension, *};

    #[test]
    fn the_new_node_gets_the_rest_of_the_time_unless_that_is_too_short() {
        let node = Node { stage: Stage::Ready, seconds: 7, deadline: 10_000, ..Node::default() };
        assert_eq!(seconds_left(&node, 1_000).unwrap(), 9_000);
        for now in [9_000, 20_000] {
            assert!(seconds_left(&node, now).unwrap_err().0.ends_with("--for"));
        }
        assert_eq!(seconds_left(&Node { stage: Stage::Here, ..node.clone() }, 20_000).unwrap(), 7);
        let extension = Some(Extension { amount: Amount(0), block: 0, deadline: Some(30_000) });
        let extended = as_extended(&Record { node, extension, ..Record::default() });
        assert_eq!((seconds_left(&extended, 20_000).unwrap(), extended.ends_at), (10_000, 30_000));
    }

    #[test]
    fn a_plain_machine_keeps_the_former_node_from_being_ended_unasked() {
        assert_eq!(left_behind(&Report::default()), None);
        let report = Report { machines: vec!["web1".to_owned()], ..Report::default() };
        assert_eq!(left_behind(&report).as_deref(), Some("the machine web1"));
    }
}
