//! `sublet doctor`: gathers what there is to see, and shows what it means.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use sublet_adapter::AdapterError;
#[cfg(target_os = "linux")]
use sublet_adapter_hypervisor::try_boot;
use sublet_api::client::ClientError;
use sublet_aws_settings::Sdk;
use sublet_base::wall;
use sublet_chain::{
    ChainError, ContractFault, Deployment, EndpointStatus, GasSchedule, ReplacedContracts, poll_endpoint,
    probe_endpoint,
};
use sublet_daemon::{
    backend,
    config::{Config, ProviderConfig},
    doctor::{self, Finding, Verdict, host},
    identity,
};
use sublet_keys::WalletConfig;

use super::unlock;
use crate::{
    context::{Context, optional},
    errors::refuse,
    output::{note, one_line},
    table::Table,
};

/// An endpoint that takes longer is no use for a trade.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
const CONTRACTS: &str = "contracts";
/// The conditions under which a member of a private market cannot trade.
const CUT_OFF: [&str; 3] = ["market_host_away", "member_removed", "history_rewritten"];

/// Look for what keeps this node from its work: clock, chain, money, ports, disk, machines (by a real boot). Exit code 4 if
/// something does.
pub(crate) async fn run(context: &Context) -> anyhow::Result<()> {
    let found = match context.remote() {
        Some(remote) => {
            note!(
                "asking the node of the context {}; only on its host does doctor also try its backend",
                remote.name
            );
            remote.client.health().await?
        }
        None => Box::pin(of_home(context)).await?,
    };
    context.output.print(&found, |found| list(found))?;
    match found.iter().filter(|finding| finding.verdict == Verdict::Failed).count() {
        0 => Ok(()),
        failed => refuse!("{failed} of {} checks failed: see above", found.len()),
    }
}

async fn of_home(context: &Context) -> anyhow::Result<Vec<Finding>> {
    let config = Config::load(&context.home)?;
    let mut found = match cut_off(context).await {
        Some(finding) => vec![finding],
        None => network_and_money(context, &config).await?,
    };
    found.extend(of_host(context, &config));
    found.extend(of_aws(context.sdk, &config.wallet, config.provider.as_ref()).await);
    if let Some(provider) = &config.provider {
        note("booting a machine to see whether that works…");
        found.push(machines(context, &config, provider).await);
    }
    Ok(found)
}

/// Why a member's node has no part in its private market. Its copy of the chain still answers, so other checks would mislead.
async fn cut_off(context: &Context) -> Option<Finding> {
    const PART: &str = "market";
    let client = context.running().await.ok().filter(|_| context.is_private())?;
    match client.conditions().await {
        Ok(all) => {
            let found = all.into_iter().find(|it| CUT_OFF.contains(&it.kind.as_str()))?;
            Some(Finding::of(PART, Verdict::Failed, found.what, found.remedy))
        }
        Err(ClientError::Refused(no)) if no.code == "chain" => {
            Some(Finding::of(PART, Verdict::Failed, no.error, "ask the founder whether the host's node runs"))
        }
        Err(_) => None,
    }
}

/// What a provider is told before it offers something.
pub(crate) async fn before_offer(context: &Context) -> anyhow::Result<()> {
    let found = match context.remote() {
        Some(remote) => {
            let mut found = optional(remote.client.health()).await.unwrap_or_default();
            found.retain(|finding| ["disk", "sleep"].contains(&finding.part.as_str()));
            found
        }
        None => of_host(context, &Config::load(&context.home)?),
    };
    note_faults(&found);
    Ok(())
}

/// Says what is not well.
pub(super) fn note_faults(found: &[Finding]) {
    for finding in found.iter().filter(|finding| finding.verdict != Verdict::Ok) {
        let remedy = finding.remedy.as_ref().map(|remedy| format!("; {remedy}"));
        note!("note: {}: {}{}", finding.part, finding.detail, remedy.unwrap_or_default());
    }
}

async fn network_and_money(context: &Context, config: &Config) -> anyhow::Result<Vec<Finding>> {
    let sells = config.provider.is_some();
    let deployment = context.deployment()?;
    let looks = endpoints(config, &deployment).await;
    let best = looks.iter().flatten().max_by_key(|endpoint| endpoint.head.number).cloned();
    let mut found = vec![doctor::chain(&looks)];
    for (url, _) in config.chain.rpc_urls().into_iter().zip(&looks).filter(|(_, look)| look.is_ok()) {
        let probe = Box::pin(probe_endpoint(url, &deployment, ANSWER_WITHIN)).await;
        found.push(doctor::endpoint(&probe, &config.chain, deployment.chain_id));
    }
    if best.is_some() && !deployment.is_market_v1() {
        found.extend(Box::pin(contracts(context)).await.unwrap_or_else(|error| {
            vec![Finding::of(CONTRACTS, Verdict::Warning, one_line(&error), "see `sublet chain verify`")]
        }));
    }
    let node = context.running().await.ok();
    if let Some(best) = &best {
        found.push(doctor::clock(best.head.timestamp, wall::unix_seconds()));
        match crate::commands::money::holdings(context).await {
            // It needs no gas, and tokens that are sent to its account are of no use to it.
            Ok(wallet) if wallet.operator.is_some() && context.spends_voucher().await => {
                found.push(Finding::ok("funds", format!("a voucher with {} left", wallet.free.about())));
            }
            Ok(wallet) => {
                let schedule =
                    context.gas_prices().await.map_or(GasSchedule::PRAGUE, |(_, schedule)| schedule);
                let mut gas = doctor::gas(&wallet, best.gas_price_wei, schedule);
                if let Ok(client) = context.client()
                    && crate::commands::money::is_relayed_for(&client, &wallet).await
                {
                    gas = Finding::ok("gas money", "none, and peers send the wallet's transactions");
                }
                found.extend([gas, doctor::funds(&wallet, sells)]);
            }
            Err(error) => found.push(Finding::of(
                "funds",
                Verdict::Failed,
                one_line(&error),
                "see `sublet wallet balance`",
            )),
        }
    }
    match &node {
        Some(client) => {
            found.push(doctor::versions(Some(&client.status().await?)));
            found.push(doctor::reach(&client.reach().await?, sells));
        }
        None => found.extend([
            doctor::versions(None),
            host::ports(&config.p2p.listen),
            Finding::of(
                "reachable",
                Verdict::Skipped,
                "reachability can only be checked while the node runs",
                "start the node, and ask again in a minute",
            ),
        ]),
    }
    Ok(found)
}

/// A warning for each known fault, and for each thing that the account has left in replaced contracts.
async fn contracts(context: &Context) -> anyhow::Result<Vec<Finding>> {
    let chain = context.reader().await?;
    let warning = |detail: String, remedy: &str| Finding::of(CONTRACTS, Verdict::Warning, detail, remedy);
    let faults = chain.contract_faults().await?;
    let mut found: Vec<_> =
        faults.iter().map(|fault| warning(fault.to_string(), ContractFault::REMEDY)).collect();
    let replaced = ReplacedContracts::new(&chain, &chain.deployment().before_replacement().companions);
    if !replaced.is_empty() {
        let left = replaced.leftovers(context.maker().await?, unlock::address(context).await?).await?;
        let remedy =
            "`sublet network update --back` returns to the replaced contracts, where you can end that";
        found.extend(left.iter().map(|one| warning(format!("in a replaced contract, {one}"), remedy)));
    }
    if found.is_empty() {
        found.push(Finding::ok(CONTRACTS, "none needs replacing"));
    }
    Ok(found)
}

/// All endpoints at once: one that is silent keeps the others from nothing.
async fn endpoints(config: &Config, deployment: &Deployment) -> Vec<Result<EndpointStatus, ChainError>> {
    let ask = |url| poll_endpoint(url, deployment, ANSWER_WITHIN);
    futures::future::join_all(config.chain.rpc_urls().into_iter().map(ask)).await
}

/// The settings outside the backend for which a node needs AWS.
async fn of_aws(sdk: &dyn Sdk, wallet: &WalletConfig, provider: Option<&ProviderConfig>) -> Vec<Finding> {
    let mut found = Vec::new();
    if let Some(key) = &wallet.kms_key {
        let access = wallet.aws.clone().unwrap_or_default();
        found.push(match sdk.kms_key(key, &access).await {
            Ok(_) => Finding::ok("wallet key", format!("{key} is in AWS KMS")),
            Err(error) => {
                Finding::of("wallet key", Verdict::Failed, error.to_string(), "see docs/operating/keys.md")
            }
        });
    }
    let spot_host = provider.and_then(|provider| provider.spot_host.as_ref());
    if let Some(Err(error)) = spot_host.map(|host| host.notices(sdk)) {
        found.push(failed("spot host", &error));
    }
    found
}

pub(super) fn of_host(context: &Context, config: &Config) -> Vec<Finding> {
    let machines = config.provider.as_ref().and_then(|provider| provider.hypervisor.as_ref());
    let storage = config.provider.as_ref().and_then(|provider| provider.storage.as_ref());
    let folders: Vec<PathBuf> = [context.home.path().to_path_buf()]
        .into_iter()
        .chain(machines.map(|hypervisor| hypervisor.state_dir.clone()))
        .chain(storage.map(|storage| context.home.path().join(&storage.dir)).filter(|dir| dir.exists()))
        .collect();
    let mut found = vec![host::disk(&folders)];
    // Whoever rents can sleep: the machines are elsewhere.
    found.extend((machines.is_some() || storage.is_some()).then(|| host::sleep(Path::new("/"))));
    found
}

async fn machines(context: &Context, config: &Config, provider: &ProviderConfig) -> Finding {
    #[cfg(target_os = "linux")]
    if let Some(hypervisor) = &provider.hypervisor {
        return match try_boot(hypervisor).await {
            Ok(trial) => doctor::booted(&trial.image, &trial.accel, trial.took),
            Err(error) => failed("machines", &error),
        };
    }
    // A cloud's machine costs money: its permissions are tried instead.
    let owner = match identity::owner(&context.home, config) {
        Ok(owner) => owner,
        Err(error) => {
            return Finding::of("machines", Verdict::Failed, error.to_string(), "correct node.toml");
        }
    };
    let checked = match backend::open(provider, owner, context.sdk) {
        Ok(adapter) if adapter.kind() == "storage" => {
            return Finding::ok("machines", "none: this node sells only storage");
        }
        Ok(adapter) => adapter.check().await,
        Err(error) => Err(error),
    };
    match checked {
        Ok(()) => Finding::ok("machines", "the cloud lets this node start machines"),
        Err(error) => failed("machines", &error),
    }
}

fn failed(part: &'static str, error: &AdapterError) -> Finding {
    Finding::of(part, Verdict::Failed, error.problem().to_owned(), error.remedy().to_owned())
}

/// The name of a check for people. Programs match on `part`.
fn label(finding: &Finding) -> &str {
    if finding.part == "gas money" { "gas" } else { &finding.part }
}

fn list(found: &[Finding]) -> String {
    let word = |verdict| match verdict {
        Verdict::Ok => "ok",
        Verdict::Warning => "warning",
        Verdict::Failed => "FAILED",
        Verdict::Skipped => "-",
    };
    let table = Table::of(found).column("part", label).column("", |one| word(one.verdict));
    let mut remedies: Vec<_> =
        found.iter().filter_map(|one| Some(format!("\n{}: {}", label(one), one.remedy.as_ref()?))).collect();
    remedies.dedup();
    remedies.insert(0, table.column("seen", |one| &one.detail).to_string());
    remedies.join("\n")
}

#[cfg(test)]
mod tests {
    use sublet_aws_settings::NoSdk;

    use super::*;

    #[tokio::test]
    async fn a_program_without_aws_fails_the_settings_that_need_it() {
        let wallet: WalletConfig = toml::from_str("kms_key = 'alias/wallet'").unwrap();
        let provider: ProviderConfig = toml::from_str("[spot_host]").unwrap();
        let found = of_aws(&NoSdk, &wallet, Some(&provider)).await;
        assert_eq!(found.len(), 2);
        for one in found {
            assert!(one.verdict == Verdict::Failed && one.detail.contains("built without AWS"), "{one:?}");
        }
    }
}
