//! Counts an application's workers by what their hosts' credentials say.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::Value;
use sublet_api::spread::{Spread, UnverifiedHost, WorkerShare};
use sublet_chain::Application;
use sublet_contracts::Application as Contract;
use sublet_core::EngineError;
use sublet_identity::{Credential, Did};
use sublet_market::text::clean;
use sublet_trust::credentials::HostCredentials;

use super::AT_ONCE;

/// A host with workers.
struct Host {
    account: Address,
    workers: u32,
    /// Its valid credentials, or why it has none.
    shown: Result<Vec<Credential>, String>,
}

pub(crate) async fn spread(
    credentials: &HostCredentials,
    application: &Application,
    issuers: &[Did],
) -> Result<Spread, EngineError> {
    let mut counts = BTreeMap::<Address, u32>::new();
    for worker in application.current().await?.1 {
        *counts.entry(worker.host).or_default() += 1;
    }
    let look = |(account, workers)| async move {
        if issuers.is_empty() {
            return Ok(Host { account, workers, shown: Ok(Vec::new()) });
        }
        let view = application.ask(Contract::hostCall { account }).await?;
        let shown = credentials.of(account, view.node, view.certificate, issuers).await?;
        Ok::<_, EngineError>(Host { account, workers, shown })
    };
    let hosts: Vec<Host> = stream::iter(counts).map(look).buffered(AT_ONCE).try_collect().await?;
    let mut spread = Spread::default();
    spread.workers = hosts.iter().map(|host| host.workers).sum();
    spread.accounts = shares(&hosts, |host| [host.account.to_string()].into());
    spread.operators = shares(&hosts, |host| values_of(host, "legal_name"));
    spread.regions = shares(&hosts, |host| values_of(host, "region"));
    spread.clouds = shares(&hosts, |host| values_of(host, "cloud"));
    for Host { account, shown, .. } in hosts {
        let Err(why) = shown else { continue };
        let mut host = UnverifiedHost::default();
        (host.host, host.why) = (account, why);
        spread.unverified.push(host);
    }
    Ok(spread)
}

/// Issuers differ in how they capitalise a name.
fn values_of(host: &Host, claim: &str) -> BTreeSet<String> {
    let claimed = host.shown.iter().flatten().filter_map(|credential| credential.claims.get(claim));
    let all = claimed.flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice));
    all.filter_map(Value::as_str).map(|text| clean(text.trim()).to_lowercase()).collect()
}

fn shares(hosts: &[Host], values: impl Fn(&Host) -> BTreeSet<String>) -> Vec<WorkerShare> {
    let mut counts = BTreeMap::<Option<String>, u32>::new();
    for host in hosts {
        let mut keys: Vec<_> = values(host).into_iter().map(Some).collect();
        keys.extend(keys.is_empty().then_some(None));
        keys.into_iter().for_each(|key| *counts.entry(key).or_default() += host.workers);
    }
    let share = |(value, workers)| {
        let mut share = WorkerShare::default();
        (share.value, share.workers) = (value, workers);
        share
    };
    let mut all: Vec<_> = counts.into_iter().map(share).collect();
    all.sort_by_key(|share| std::cmp::Reverse(share.workers));
    all
}
