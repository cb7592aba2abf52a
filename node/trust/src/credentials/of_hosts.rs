//! The credentials of an application's hosts: the one that a host has joined with, and those that its offers name.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use alloy_primitives::{Address, B256};
use sublet_contracts::Application as Contract;
use sublet_core::EngineError;
use sublet_identity::{Credential, Did, Reference};
use sublet_provider::hooks::ProviderHook as _;
use sublet_runtime::Runner;
use sublet_store::HeldCredential;
use tokio_util::sync::CancellationToken;

use super::{
    Credentials,
    of_providers::{FETCH_LIMIT, MAX_FETCHED},
};

/// A certificate changes only when its host joins anew, and may be added to the store later.
const CERTIFICATE_POLL: Duration = Duration::from_secs(600);

/// Fetches the credentials of hosts, and shows this node's own.
pub struct HostCredentials(pub Arc<Credentials>);

impl HostCredentials {
    /// A host's valid credentials from these issuers, or why it has none. `node` and `certificate` are those on chain.
    pub async fn of(
        &self,
        host: Address,
        node: B256,
        certificate: B256,
        issuers: &[Did],
    ) -> Result<Result<Vec<Credential>, String>, EngineError> {
        let mut offered = BTreeSet::new();
        for (_, offer) in self.0.core.book.lock().offers().filter(|(_, offer)| offer.order.provider == host) {
            offered.extend(
                Reference::among(offer.order.traits.iter()).map(|named| (offer.order.node, named.hash)),
            );
        }
        let named = (!certificate.is_zero()).then_some((node, certificate)).into_iter().chain(offered);
        let mut valid = Vec::new();
        let mut why = "it names no credential".to_owned();
        for (node, hash) in named.take(MAX_FETCHED) {
            let Some(bytes) = self.fetch(node, hash).await? else {
                "its node does not answer".clone_into(&mut why);
                continue;
            };
            match self.0.judge(issuers, host, hash, bytes).await? {
                Ok(credential) => valid.push(credential),
                Err(error) => why = error.to_string(),
            }
        }
        Ok(if valid.is_empty() { Err(why) } else { Ok(valid) })
    }

    async fn fetch(&self, node: B256, hash: B256) -> Result<Option<Vec<u8>>, EngineError> {
        if node == self.0.core.node {
            let held = self.0.core.store.get::<HeldCredential>(hash.as_slice())?;
            return Ok(Some(
                held.map(|held| sublet_identity::open_part(&held.jwt).into()).unwrap_or_default(),
            ));
        }
        Ok(tokio::time::timeout(FETCH_LIMIT, self.0.core.p2p.credential(node, hash))
            .await
            .ok()
            .and_then(Result::ok))
    }

    /// Lets peers fetch the credential that this node has joined `application` with, until `stop`.
    pub async fn show_certificate(self, application: Address, stop: CancellationToken) {
        let pass = || async {
            let application = self.0.core.chain.infra().application(application).await?;
            let host = application.ask(Contract::hostCall { account: self.0.core.account.key() }).await?;
            *self.0.certificate.lock() = host.certificate;
            self.0.announcing()
        };
        Runner::every(CERTIFICATE_POLL, &stop).interruptible().run("the host's certificate", pass).await;
    }
}
