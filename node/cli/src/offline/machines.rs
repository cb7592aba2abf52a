//! `sublet machine history`: where a machine has run, for how much, and who has signed that. All of it is on the chain, so it
//! needs no node, and nobody's word.

use alloy_primitives::{Address, B256};
use anyhow::{Context as _, bail};
use clap::Subcommand;
use serde::Serialize;
use sublet_api::types::Amount;
use sublet_chain::{Chain, LeaseHistory, Moved};
use sublet_market::{MarketEvent, Migration, amount::about, migration::charge};

use crate::{
    context::Context,
    output::Room,
    table::Table,
    values::{Id, time},
};

/// Machines over their whole lives, wherever they have run.
#[derive(Debug, Subcommand)]
pub(crate) enum MachineCommand {
    /// Show a machine's migration history.
    ///
    /// Lists where the machine has run, since when and at what cost, with the migration records that both providers
    /// signed.
    History {
        /// Machine name, or the id or id prefix of any of its leases, including another account's.
        lease: Id,
        /// Verify the signatures, and that the records form one chain without conflicts.
        #[arg(long)]
        verify: bool,
    },
}

/// A machine's life.
#[derive(Debug, Serialize)]
struct Life {
    /// Its first lease.
    machine: B256,
    /// Where it ran, in order.
    places: Vec<Place>,
    /// What speaks against the records, if that was looked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    contradictions: Option<Vec<String>>,
}

/// A part of it.
#[derive(Debug, Serialize)]
struct Place {
    lease: B256,
    provider: Address,
    /// Unix seconds; none before it has begun.
    since: Option<u64>,
    /// None while it runs there.
    until: Option<u64>,
    /// What the provider was paid for it by now, fees included.
    charged: Amount,
    /// The record by which it came.
    #[serde(skip_serializing_if = "Option::is_none")]
    record: Option<Moved>,
}

impl MachineCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let Self::History { lease, verify } = self;
        let id = context.lease_id(&lease).await?;
        let chain = context.reader().await?;
        let named = chain.migrations().moves_of(id).await?;
        let machine = named.first().map_or(id, |moved| moved.migration.machine);
        let mut moves = chain.migrations().moves_of(machine).await?;
        moves.retain(|moved| moved.migration.machine == machine);
        let contradictions = if verify { Some(contradictions(&chain, machine, &moves).await?) } else { None };
        let life = Life { machine, places: places(&chain, machine, moves).await?, contradictions };
        context.output.print(&life, |life| text(context.room(), life))?;
        if life.contradictions.as_ref().is_some_and(|all| !all.is_empty()) {
            bail!(
                "the records of this machine contradict each other: do not trust those who have signed them"
            );
        }
        Ok(())
    }
}

async fn places(chain: &Chain, machine: B256, moves: Vec<Moved>) -> anyhow::Result<Vec<Place>> {
    let ids = std::iter::once(machine).chain(moves.iter().map(|moved| moved.migration.to_lease)).collect();
    let leases = chain.history().lease_histories(ids).await?;
    let left = moves.iter().map(|moved| Some(moved.migration.stopped_at)).chain([None]).collect::<Vec<_>>();
    let came = std::iter::once(None).chain(moves.into_iter().map(Some));
    let places = leases.iter().zip(left).zip(came).map(|((lease, left), record)| place(lease, left, record));
    let places: Vec<Place> = places.collect();
    let first = places.first().filter(|place| !place.provider.is_zero());
    first.with_context(|| format!("the Market has no lease {machine}: give the whole id"))?;
    Ok(places)
}

fn place(lease: &LeaseHistory, left: Option<u64>, record: Option<Moved>) -> Place {
    let (mut since, mut until, mut charged) = (None, left, 0_u128);
    for logged in &lease.events {
        match &logged.event {
            MarketEvent::LeaseActivated { started_at, .. } => since = Some(u64::from(*started_at)),
            MarketEvent::LeaseClaimed { net, fee, .. } => {
                charged = charged.saturating_add(net.saturating_add(*fee))
            }
            MarketEvent::LeaseEnded { ended_at, paid_to_provider, fee, .. } => {
                charged = charged.saturating_add(paid_to_provider.saturating_add(*fee));
                until = until.or(Some(u64::from(*ended_at)));
            }
            _ => {}
        }
    }
    let since = record.as_ref().map(|moved| moved.migration.started_at).or(since);
    Place { lease: lease.id, provider: lease.view.provider, since, until, charged: Amount(charged), record }
}

/// What is wrong with the records of a machine, by the chain alone.
async fn contradictions(chain: &Chain, machine: B256, moves: &[Moved]) -> anyhow::Result<Vec<String>> {
    let (mut wrong, mut at, mut since) = (Vec::new(), machine, 0);
    let left = chain
        .history()
        .lease_histories(moves.iter().map(|moved| moved.migration.from_lease).collect())
        .await?;
    for (moved, lease) in moves.iter().zip(&left) {
        let record = &moved.migration;
        if !is_charged_as_leased(record, lease.view.rate, place(lease, None, None).since) {
            wrong.push(format!(
                "{} records a charge that differs from that of the lease {}",
                moved.tx, lease.id
            ));
        }
        if record.from_lease != at || record.stopped_at < since || record.started_at < record.stopped_at {
            wrong.push(format!("{} does not continue from the machine's previous location", moved.tx));
        }
        (at, since) = (record.to_lease, record.started_at);
        match chain.migrations().signers_of(moved).await {
            Ok([giver, taker]) => {
                for (signer, provider) in [(giver, moved.giver), (taker, moved.taker)] {
                    if !chain.signs_for(provider, signer).await? {
                        wrong.push(format!("{}: {signer} does not sign for {provider} any more", moved.tx));
                    }
                }
            }
            Err(error) => wrong.push(format!("{}: {error}", moved.tx)),
        }
        // The contract refuses a second way out of a lease; a second machine in one is told by who looks.
        for other in chain.migrations().moves_of(record.to_lease).await? {
            if other.migration.machine != machine {
                wrong.push(format!(
                    "{} has the machine {} in the same lease",
                    other.tx, other.migration.machine
                ));
            }
        }
    }
    Ok(wrong)
}

/// Whether a record's charge is that of a lease with this rate and activation.
fn is_charged_as_leased(record: &Migration, rate: u64, since: Option<u64>) -> bool {
    since.is_some_and(|since| record.charge == charge(record.performance, rate, since, record.stopped_at))
}

fn text(room: Room, life: &Life) -> String {
    let table = Table::within(room, &life.places)
        .column("since", |place| place.since.map_or_else(|| "not yet".to_owned(), time))
        .column("until", |place| place.until.map_or_else(|| "now".to_owned(), time))
        .column("provider", |place| room.provider(place.provider))
        .column("lease", |place| room.hex(place.lease))
        .optional("charged", 1, |place| about(place.charged.0))
        .optional("record", 2, |place| place.record.as_ref().map(|it| room.hex(it.tx)).unwrap_or_default())
        .to_string();
    match &life.contradictions {
        None => table,
        Some(wrong) if wrong.is_empty() => {
            format!(
                "{table}\n\nchecked: each migration is signed by both providers, and nothing contradicts it"
            )
        }
        Some(wrong) => format!("{table}\n\n{}", wrong.join("\n")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_charge_of_another_rate_or_time_than_the_chains_is_found() {
        let word = B256::repeat_byte;
        let record = Migration {
            machine: word(1),
            from_lease: word(1),
            to_lease: word(2),
            constraints: word(3),
            stopped_at: 200,
            started_at: 201,
            performance: word(4),
            charge: charge(word(4), 7, 100, 200),
        };
        assert!(is_charged_as_leased(&record, 7, Some(100)));
        for (rate, since) in [(6, Some(100)), (7, Some(101)), (7, None)] {
            assert!(!is_charged_as_leased(&record, rate, since), "{rate} since {since:?}");
        }
    }
}
