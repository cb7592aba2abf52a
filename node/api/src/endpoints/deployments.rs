//! Endpoints for deployments and on-chain applications.

use alloy_primitives::Address;

use super::declare::endpoints;
use crate::{
    deployments::{DeploymentInfo, Document, PlanInfo, TakeOver},
    extras::{FullDeployment, FullPlan},
    infra::{ApplicationInfo, ApplicationStatus, CastVote},
    spread::{Spread, SpreadRequest},
    types::{InfraTransaction, Transaction},
};

endpoints! {
    /// Send a transaction to the contracts of an application, and to no other
    /// - request: `{"application": "0x…", "part": "governance", "data": "0x…", "stake": "0"}`
    /// - response: list of Transaction. `part` is `factory`, `application`, `governance` or `treasury`, and no other contract
    ///   can be called. That contract is first approved to take `stake` from the wallet
    /// - command: `sublet infra`
    send_to_application(): POST "/v1/wallet/infra", needs Wallet, body InfraTransaction => Json Vec<Transaction>;

    /// Applications whose infrastructure is specified on chain, the oldest first
    /// - response: `[{"name","application","version","epoch"}]`, oldest first
    /// - command: `sublet infra status`
    applications(): GET "/v1/applications", needs Read => Json Vec<ApplicationInfo>;

    /// How an application's workers are spread over accounts, operators, regions and clouds
    /// - request: `{"issuers":["did:…"]}`, whose credentials count
    /// - response: `{"workers","accounts","operators","regions","clouds","unverified"}`; each share is `{"value","workers"}`
    /// - command: `sublet infra spread`
    application_spread(address: Address): POST "/v1/applications/{address}/spread",
        needs Trade, body SpreadRequest => Json Spread;

    /// An application: its document, workers, hosts and votes
    /// - response: `{"application", "name", "version", "epoch", "epoch_since", "pot", "pay", "document", "workers":[{"name",
    ///   "host", "seat", "alive", "alive_since", "measurement", "attested"}], "hosts":[{"host", "seats", "did", "present",
    ///   "leaving", "due", "pending", "misses"}], "proposals":[{"id", "state", "description", "voting_until", "votes_for",
    ///   "votes_against"}]}`; `attested` is `found`, `missing` or `unknown`
    /// - command: `sublet infra status NAME`
    application(application: Address): GET "/v1/applications/{application}", needs Read => Json ApplicationStatus;

    /// Vote on a proposal with the stake of this node's account
    /// - request: `{"proposal":"0x…","choice":"for"}`, `against` or `abstain`
    /// - response: list of Transaction
    /// - command: `sublet infra vote`
    vote(application: Address): POST "/v1/applications/{application}/votes",
        needs Wallet, body CastVote => Json Vec<Transaction>;

    /// Carry out a proposal that has won: its delay begins, and after it the change is made
    /// - response: list of Transaction. The first call starts a winning proposal's delay, and a second call after the delay
    ///   applies it
    /// - command: `sublet infra execute`
    execute_proposal(application: Address, proposal: &str): POST "/v1/applications/{application}/proposals/{proposal}/execute",
        needs Wallet => Json Vec<Transaction>;

    /// What a deployment's document would change and cost
    /// - request: Document: `{"document":"tosca_definitions_version: …","name":null,"inputs":{"top_price":"9 CTK/h"}}`, at
    ///   most 1 MiB of text
    /// - response: Plan: changes, `lost_disks`, each group's cost, warnings. Nothing is applied
    /// - command: `sublet deploy plan`
    plan(): POST "/v1/plans", needs Trade, body Document => Json FullPlan as PlanInfo;

    /// Deployments, with their machines
    /// - response: list of Deployment; with the `read` scope, each `document` is empty
    /// - command: `sublet deploy show`
    deployments(): GET "/v1/deployments", needs Read => Json Vec<FullDeployment> as Vec<DeploymentInfo>;

    /// Make a deployment as its document says, and keep it so
    /// - request: Document
    /// - response: the Deployment, which the node [reconciles](../workloads/deployments.md) from now on
    /// - command: `sublet deploy apply`, `sublet container update`
    apply_deployment(): POST "/v1/deployments", needs Trade, body Document => Json FullDeployment as DeploymentInfo;

    /// A deployment
    /// - response: Deployment; with the `read` scope, `document` is empty
    /// - command: `sublet deploy show NAME`
    deployment(name: &str): GET "/v1/deployments/{name}", needs Read => Json FullDeployment as DeploymentInfo;

    /// End all machines of a deployment, and forget it
    /// - response: the Deployment, whose machines are ended
    /// - command: `sublet deploy destroy`
    destroy_deployment(name: &str): DELETE "/v1/deployments/{name}",
        needs Trade => Json FullDeployment as DeploymentInfo;

    /// Let a deployment take over machines that run already
    /// - request: `{"leases":["0x…"]}`
    /// - response: the Deployment, which now manages those machines
    /// - command: `sublet deploy import`
    import_machines(name: &str): POST "/v1/deployments/{name}/machines",
        needs Trade, body TakeOver => Json FullDeployment as DeploymentInfo;
}
