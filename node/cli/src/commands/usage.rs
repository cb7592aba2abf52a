//! `sublet usage`: what the machines of leases have used, as both sides have signed it.

use std::{fs, path::PathBuf};

use anyhow::Context as _;
use clap::Subcommand;
use serde::Serialize;
use sublet_api::{client::if_supported, functions::InvocationInfo};
use sublet_market::usage::{ChainSummary, UsageChain, UsageProof};

use super::{containers::function::text, lease::used};
use crate::{
    context::Context,
    errors::{Refused, refuse},
    offline::UsageVerifier,
    output::Room,
    table::{Facts, Table},
    target::Leases,
    values::{Id, read_text, time},
};

/// The largest file that is read: a year of records is below it.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// Show, export, verify, prove.
#[derive(Debug, Subcommand)]
pub(crate) enum UsageCommand {
    /// Show a machine's usage records.
    ///
    /// There is one record every five minutes, with the response of the buyer's node. Does not need a running node.
    Show {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// Show only this many of the latest records.
        #[arg(long, value_name = "N", default_value_t = 24)]
        limit: usize,
    },
    /// Export a lease's signed usage records to a file.
    ///
    /// Anyone can verify the file. Does not need a running node.
    Export {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// The file to create.
        file: PathBuf,
    },
    /// Verify usage records or a proof.
    ///
    /// Checks that nothing was changed or omitted, and who signed. Looks up the lease's parties on the chain.
    Verify {
        /// A file written by `export` or `prove`, or a lease of this home.
        what: String,
        /// Check only signatures and hashes, without the chain or a home.
        #[arg(long)]
        offline: bool,
    },
    /// Write an inclusion proof for a usage record.
    ///
    /// It proves that the record existed when its root was anchored. Does not need a running node.
    Prove {
        /// Machine name, lease id or id prefix.
        lease: Id,
        /// The record's number.
        ///
        /// A proof of the last anchored record also covers all earlier ones.
        #[arg(long, value_name = "N")]
        record: u64,
        /// The file to create.
        file: PathBuf,
    },
    /// Anchor new usage records on the chain.
    ///
    /// Publishes the root of all records since the last anchor, in one small transaction.
    Anchor,
}

/// What a check came to.
#[derive(Debug, Serialize)]
struct Verified {
    #[serde(flatten)]
    summary: ChainSummary,
    /// When the root above the record was anchored, Unix seconds; of a proof that the chain was asked about.
    #[serde(skip_serializing_if = "Option::is_none")]
    anchored_at: Option<u64>,
    /// Whether the chain was asked whose lease it is, and whether the keys are approved.
    on_chain: bool,
    #[serde(skip)]
    is_proof: bool,
}

/// The signed records of a lease, and the requests that it has served for a function.
#[derive(Debug, Serialize)]
struct Used {
    #[serde(flatten)]
    chain: UsageChain,
    #[serde(skip_serializing_if = "Option::is_none")]
    invocations: Option<InvocationInfo>,
}

impl UsageCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Show { lease, limit } => {
                let Used { mut chain, invocations } = usage(context, &lease).await?;
                let summary = (!chain.records.is_empty()).then(|| chain.check()).transpose()?;
                chain.records.drain(..chain.records.len().saturating_sub(limit));
                let line = invocations
                    .map(|it| {
                        format!("\ninvocations, as the gateway counted them: {}", text::invocations(it))
                    })
                    .unwrap_or_default();
                context.output.print(&Used { chain, invocations }, |it| {
                    show(context.room(), &it.chain, summary.as_ref()) + &line
                })
            }
            Self::Export { lease, file } => {
                let chain = usage(context, &lease).await?.chain;
                let summary = chain.check()?;
                write_new(&file, &chain)?;
                context.output.print(&summary, |summary| {
                    let file = file.display();
                    format!(
                        "{} records are in {file}; `sublet usage verify {file}` checks them",
                        summary.records
                    )
                })
            }
            Self::Verify { what, offline } => {
                context.output.print(&verify(context, &what, offline).await?, told)
            }
            Self::Prove { lease, record, file } => {
                let proof = prove(context, &lease, record).await?;
                write_new(&file, &proof)?;
                context.output.print(&proof, |proof| {
                    let file = file.display();
                    format!(
                        "the proof is in {file}; its root {} was anchored by {}\n`sublet usage verify {file}` checks it",
                        proof.root, proof.tx
                    )
                })
            }
            Self::Anchor => {
                let done = context.client()?.anchor_usage().await?;
                context.output.print(&done, |done| match (done.root, done.tx) {
                    (Some(root), Some(tx)) => {
                        format!("{} records are anchored under {root} by {tx}", done.records)
                    }
                    _ => "there are no new records".to_owned(),
                })
            }
        }
    }
}

fn write_new(file: &PathBuf, content: &impl Serialize) -> anyhow::Result<()> {
    let text = serde_json::to_string_pretty(content)? + "\n";
    let written =
        fs::File::create_new(file).and_then(|mut file| std::io::Write::write_all(&mut file, text.as_bytes()));
    written.with_context(|| format!("cannot write the new file {}", file.display()))
}

async fn usage(context: &Context, lease: &str) -> anyhow::Result<Used> {
    let leases = Leases::open(context).await?;
    let id = leases.find(lease).await?.id;
    let (chain, invocations) = match &leases {
        Leases::Node(client) => {
            let invocations = if_supported(client.usage_invocations(id).await)?.unwrap_or_default();
            (client.usage_records(id).await?, invocations)
        }
        Leases::Stored(stored) => (stored.usage_records(context, id)?, stored.invocations(id)?),
    };
    Ok(Used { chain, invocations: Some(invocations).filter(|it| it.count > 0) })
}

async fn prove(context: &Context, lease: &str, number: u64) -> anyhow::Result<UsageProof> {
    let leases = Leases::open(context).await?;
    let id = leases.find(lease).await?.id;
    match &leases {
        Leases::Node(client) => Ok(client.usage_proof(id, number).await?),
        Leases::Stored(stored) => stored.usage_proof(context, id, number),
    }
}

/// What a file has that strangers may have written.
enum Shown {
    Records(UsageChain),
    Proof(Box<UsageProof>),
}

fn read(file: &str) -> anyhow::Result<Option<Shown>> {
    let Ok(about) = fs::metadata(file) else { return Ok(None) };
    if about.len() > MAX_FILE_BYTES {
        refuse!("{file} is larger than any file of `sublet usage export`");
    }
    let text = read_text(file.as_ref(), usize::MAX)?.into_bytes();
    if let Ok(proof) = serde_json::from_slice::<UsageProof>(&text) {
        return Ok(Some(Shown::Proof(Box::new(proof))));
    }
    let chain = serde_json::from_slice(&text).map_err(|error| {
        let (line, column) = (error.line(), error.column());
        Refused(format!(
            "{file} has neither usage records nor a proof, as `sublet usage export` and `prove` write them: see line {line}, \
             column {column}"
        ))
    })?;
    Ok(Some(Shown::Records(chain)))
}

async fn verify(context: &Context, what: &str, offline: bool) -> anyhow::Result<Verified> {
    let shown = match read(what)? {
        Some(shown) => shown,
        None if what.trim_end_matches(".sublet").contains(['/', '.']) => {
            refuse!("there is no file {what}: `sublet usage export` or `prove` writes one");
        }
        None => {
            let lease = what.parse::<Id>().map_err(|error| Refused(error.to_string()))?;
            Shown::Records(usage(context, &lease).await?.chain)
        }
    };
    let refused = |error: &dyn std::fmt::Display| Refused(error.to_string());
    let (summary, parties, domain) = match &shown {
        Shown::Records(it) => (it.check().map_err(|e| refused(&e))?, (it.buyer, it.provider), it.domain),
        Shown::Proof(it) => (it.check().map_err(|e| refused(&e))?, (it.buyer, it.provider), it.domain),
    };
    let is_proof = matches!(shown, Shown::Proof(_));
    if offline {
        return Ok(Verified { summary, anchored_at: None, on_chain: false, is_proof });
    }
    let verifier = UsageVerifier::connect(context, domain).await?;
    verifier.check_parties(summary.lease, parties, &summary.operators).await?;
    let anchored_at = match &shown {
        Shown::Records(_) => None,
        Shown::Proof(proof) => Some(verifier.anchored_at(proof).await?),
    };
    Ok(Verified { summary, anchored_at, on_chain: true, is_proof })
}

fn told(verified: &Verified) -> String {
    let ChainSummary { records, first, agreed, disputed, unanswered, operators, .. } = &verified.summary;
    let is_partial = *first > 0 && verified.anchored_at.is_none();
    let mut facts = summed_up(&verified.summary)
        .rows("missing", is_partial.then(|| format!("the {first} records before these")))
        .rows("on the chain since", verified.anchored_at.map(time));
    if !verified.on_chain {
        let names = operators.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let open =
            if names.is_empty() { "whose lease it is".to_owned() } else { format!("for whom {names} signs") };
        let anchor = if verified.is_proof { ", and whether its root is on the chain" } else { "" };
        facts = facts.row("not checked", open + anchor);
    }
    let whole = "nothing was changed or left out";
    format!(
        "{whole}: {records} records, {agreed} agreed, {disputed} disputed, {unanswered} without an answer\n{facts}"
    )
}

fn summed_up(summary: &ChainSummary) -> Facts {
    Facts::of("lease", summary.lease)
        .row("from", time(summary.from))
        .row("until", time(summary.until))
        .row("newest record", summary.head)
}

fn show(room: Room, chain: &UsageChain, summary: Option<&ChainSummary>) -> String {
    let Some(summary) = summary else {
        return "there are no usage records yet: the first comes five minutes after billing starts, or at the lease's end"
            .to_owned();
    };
    let mib = |one: u64, other: u64| one.saturating_add(other) >> 20;
    let records = chain.records.iter().map(|entry| (entry, &entry.signed.record.usage));
    let table = Table::within(room, records)
        .column("record", |(entry, _)| entry.signed.record.number)
        .column("until", |(entry, _)| time(entry.signed.record.until))
        .column("cpu s", |(_, usage)| format!("{}.{}", usage.cpu_ms / 1_000, usage.cpu_ms % 1_000 / 100))
        .optional("memory MiB", 1, |(_, usage)| usage.memory_bytes >> 20)
        .optional("disk MiB", 2, |(_, usage)| mib(usage.disk_read_bytes, usage.disk_written_bytes))
        .optional("network MiB", 3, |(_, usage)| mib(usage.net_received_bytes, usage.net_sent_bytes))
        .optional("tunnel MiB", 4, |(entry, _)| entry.signed.record.tunnel_bytes >> 20)
        .column("buyer", |(entry, _)| match &entry.receipt {
            None => "no answer yet".to_owned(),
            Some(receipt) if receipt.agrees() => "agrees".to_owned(),
            Some(receipt) => format!("disputes: {}", receipt.dispute),
        });
    format!("{}\n{}\n\n{table}", summed_up(summary), used(&summary.usage))
}
