//! Uses a provider's backend directly: `sublet provider check`, and the console of one of its machines.

use alloy_primitives::B256;
use anyhow::Context as _;
use serde_json::json;
use sublet_adapter::{Connection, Finding, Owner, backend::examine};
#[cfg(target_os = "linux")]
use sublet_adapter_hypervisor::examine_host;
use sublet_daemon::{
    backend,
    config::{Config, ProviderConfig},
    identity,
};

use crate::{context::Context, output::note};

/// The home's `[provider]` section, and the owner of its machines.
pub(super) fn provider(context: &Context) -> anyhow::Result<(ProviderConfig, Owner)> {
    let config = Config::load(&context.home)?;
    let owner = identity::owner(&context.home, &config)?;
    Ok((config.provider.context("node.toml has no [provider] section")?, owner))
}

pub(crate) async fn check(context: &Context) -> anyhow::Result<()> {
    let (provider, owner) = provider(context)?;
    let (found, warnings) = require_ready(context, &provider, owner).await?;
    context.output.print(&json!({ "ready": true, "found": found, "warnings": warnings }), |_| {
        let found = found.iter().map(|what| format!("ok  {what}\n"));
        found.chain(warnings.iter().map(|warning| format!("warning: {warning}\n"))).collect::<String>()
    })
}

/// What a backend has, and the warnings. If it cannot run machines, this lists all findings and fails.
pub(super) async fn require_ready(
    context: &Context,
    provider: &ProviderConfig,
    owner: Owner,
) -> anyhow::Result<(Vec<String>, Vec<String>)> {
    let adapter = backend::open(provider, owner, context.sdk)?;
    let (findings, warnings) = match &provider.hypervisor {
        #[cfg(not(target_os = "linux"))]
        Some(_) => return Err(sublet_adapter_hypervisor::needs_linux().into()),
        #[cfg(target_os = "linux")]
        Some(hypervisor) => {
            let report =
                examine_host(hypervisor).await.with_confidential(hypervisor, hypervisor.confidential).await;
            (report.findings, report.warnings.iter().map(ToString::to_string).collect())
        }
        None if adapter.kind() == "storage" => (
            Vec::new(),
            vec!["this node has no machines to check; it checks its storage when it starts".to_owned()],
        ),
        None => (examine(adapter.as_ref()).await, Vec::new()),
    };
    let faults: Vec<&Finding> = findings.iter().filter(|finding| finding.fault.is_some()).collect();
    if faults.is_empty() {
        return Ok((findings.iter().map(|finding| finding.what.clone()).collect(), warnings));
    }
    for finding in &findings {
        match &finding.fault {
            None => note!("ok       {}", finding.what),
            Some(fault) => note!("missing  {}: {fault}", finding.what),
        }
    }
    for warning in &warnings {
        note!("warning  {warning}");
    }
    let missing: Vec<&str> = faults.iter().map(|finding| finding.what.as_str()).collect();
    anyhow::bail!("this host cannot run machines yet; missing: {}", missing.join("; "))
}

pub(crate) async fn console(context: &Context, lease: B256) -> anyhow::Result<Connection> {
    context.require_host("a provider's console of a machine")?;
    let (provider, owner) = provider(context)?;
    Ok(backend::open(&provider, owner, context.sdk)?.capabilities().console()?.console(lease).await?)
}
