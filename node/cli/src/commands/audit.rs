//! `sublet audit`: who was given roles on this node's leases, who has used them, and who was refused.

use std::{fs, io::Write as _, path::PathBuf};

use alloy_primitives::B256;
use anyhow::Context as _;
use clap::Subcommand;
use serde_json::json;

use crate::{
    context::Context,
    errors::{Refused, refuse},
    formats::{AuditEntry, AuditEvent, Grant, audit_digest, check_audit},
    ids,
    table::Table,
    values::{Id, read_text, time},
};

/// Show, export, check.
#[derive(Debug, Subcommand)]
pub(crate) enum Audit {
    /// Show the audit log, oldest entry first.
    Show {
        /// Show only entries for this machine name, lease id or id prefix.
        lease: Option<Id>,
    },
    /// Export the audit log as JSON lines, to a new file or to stdout.
    Export {
        /// The file to create.
        file: Option<PathBuf>,
    },
    /// Verify the audit log's hash chain.
    ///
    /// Checks the log of the running node, or an exported file.
    Verify {
        /// An exported log.
        file: Option<PathBuf>,
        /// Require an entry with this digest.
        ///
        /// Pass the digest that an earlier check printed, to detect a log that has been rewritten since.
        #[arg(long, value_name = "DIGEST")]
        has: Option<B256>,
    },
}

/// All lines of the running node's log.
async fn lines(context: &Context) -> anyhow::Result<Vec<String>> {
    let client = context.client()?;
    let mut all = Vec::new();
    loop {
        let more = client.audit_log(all.len() as u64).await?;
        if more.is_empty() {
            return Ok(all);
        }
        all.extend(more);
    }
}

impl Audit {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Show { lease } => {
                let lines = lines(context).await?;
                let mut entries = check_audit(lines.iter().map(String::as_str))?;
                if let Some(lease) = lease {
                    let id = context.lease_id(&lease).await?;
                    entries.retain(|entry| entry.lease == id);
                }
                context.output.print(&entries, |entries| list(entries))
            }
            Self::Export { file } => {
                let text: String = lines(context).await?.iter().map(|line| format!("{line}\n")).collect();
                let Some(file) = file else {
                    return Ok(std::io::stdout().write_all(text.as_bytes())?);
                };
                anyhow::ensure!(!file.exists(), "{} exists: choose another name", file.display());
                fs::write(&file, &text).with_context(|| format!("cannot write {}", file.display()))?;
                let written = json!({ "file": file, "entries": text.lines().count() });
                context.output.print(&written, |_| format!("wrote {}", file.display()))
            }
            Self::Verify { file, has } => {
                let lines = match file {
                    Some(file) => read_text(&file, usize::MAX)?.lines().map(str::to_owned).collect(),
                    None => lines(context).await?,
                };
                verify(context, &lines, has)
            }
        }
    }
}

fn verify(context: &Context, lines: &[String], has: Option<B256>) -> anyhow::Result<()> {
    let entries =
        check_audit(lines.iter().map(String::as_str)).map_err(|fault| Refused(fault.to_string()))?;
    let last = lines.last().map(|line| audit_digest(line)).unwrap_or_default();
    if let Some(digest) = has.filter(|digest| !lines.iter().any(|line| audit_digest(line) == *digest)) {
        refuse!(
            "no entry of this log has the digest {digest}: it has been truncated or rewritten since then"
        );
    }
    context.output.print(&json!({ "entries": entries.len(), "last": last }), |_| {
        format!(
            "{} entries, each follows from the one before; the last one's digest is {last}",
            entries.len()
        )
    })
}

fn list(entries: &[AuditEntry]) -> String {
    Table::of(entries)
        .column("time", |entry| time(entry.at))
        .column("lease", |entry| ids::called(entry.lease, None))
        .column("account", |entry| entry.account)
        .column("what", |entry| match &entry.event {
            AuditEvent::Granted { grant: Grant { roles, until: 0, .. }, .. } => {
                format!("was granted {roles}")
            }
            AuditEvent::Granted { grant, .. } => {
                format!("was granted {} until {}", grant.roles, time(grant.until))
            }
            AuditEvent::Revoked { .. } => "has lost its roles".to_owned(),
            AuditEvent::Used { action, .. } => action.clone(),
            AuditEvent::Refused { action, why, .. } => format!("refused: {action} ({why})"),
        })
        .or("nothing yet: nobody was granted a role on a lease of this node")
}
