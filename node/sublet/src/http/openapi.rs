//! The description of the local API, OpenAPI 3.1: one line for each endpoint, whose schemas are those of the types that the
//! handlers take and give. A test holds the list against the routes.

use axum::http::Method;
use schemars::{JsonSchema, Schema, SchemaGenerator, generate::SchemaSettings};
use serde_json::{Map, Value, json};
use sublet_api::{
    deployments::{DeploymentInfo, Document, PlanInfo, TakeOver},
    extras,
    infra::{ApplicationInfo, ApplicationStatus, CastVote},
    nets::{CreateNet, DeletedNet, NetInfo},
    reach::ReachReport,
    schema::{Address, B256, PublishedPort, Snapshot, Usage, UsageChain, UsageProof},
    types::{
        Acknowledge, AddCredential, AnchorInfo, BidCheck, BidInfo, BidsWanted, Bill, BookDigest, BudgetInfo,
        CancelledBid, CancelledOffer, ChangeOffer, Condition, Console, ConsoleLink, CredentialInfo, Drain,
        EndCost, EndedLease, Event, GrantInfo, Identity, InfraTransaction, Isolation, IssueCredential,
        LeaseInfo, LeaseUptime, LeasesWanted, LogIn, LoginInfo, Migrate, MoveTokens, NewCouncil, NewGrant,
        NewSnapshot, NewTicket, NewToken, OfferInfo, OffersWanted, Operator, OrganisationInfo, PartnerInfo,
        Points, PostBid, PostOffer, PowerOrder, PresentCredential, Presented, PriceInfo, Problem,
        PublishPort, Revive, Revoked, Selling, SendTokens, Session, SetBudget, SetMember, Status, StoreCopy,
        TicketInfo, TokenInfo, TokenMade, TopUp, Transaction, TrialInfo, Wallet,
    },
};

use super::{PROBLEM, access::needed};
use crate::doctor::Finding;

/// What a body is made of.
type Shape = Option<fn(&mut SchemaGenerator) -> Schema>;

fn one<T: JsonSchema>() -> Shape {
    Some(SchemaGenerator::subschema_for::<T>)
}

fn list<T: JsonSchema>() -> Shape {
    one::<Vec<T>>()
}

/// An endpoint: method, path, what it takes and gives, what it is for.
type Endpoint = (Method, &'static str, Shape, Shape, &'static str);

#[rustfmt::skip] // One line for each.
#[expect(clippy::too_many_lines, reason = "it is a table")]
fn endpoints() -> Vec<Endpoint> {
    let (get, post, delete) = (Method::GET, Method::POST, Method::DELETE);
    vec![
        (get.clone(), "/v1/status", None, one::<Status>(), "The node: its identity, peers, chain and book"),
        (get.clone(), "/v1/reach", None, one::<ReachReport>(), "Whether others reach the node, and what to do if not"),
        (get.clone(), "/v1/events", None, one::<Event>(), "What happens, as server-sent events; `last-event-id` goes on behind one"),
        (get.clone(), "/v1/events/last", None, list::<Event>(), "The last events, the oldest first"),
        (get.clone(), "/v1/book/digest", None, one::<BookDigest>(), "One number for all orders in the book"),
        (get.clone(), "/v1/peers/history", None, list::<PartnerInfo>(), "What the node has seen of those that it traded with"),
        (get.clone(), "/v1/wallet", None, one::<Wallet>(), "Balances"),
        (post.clone(), "/v1/wallet/deposit", one::<MoveTokens>(), list::<Transaction>(), "Move tokens into the Market"),
        (post.clone(), "/v1/wallet/withdraw", one::<MoveTokens>(), list::<Transaction>(), "Take tokens out of the Market"),
        (post.clone(), "/v1/wallet/send", one::<SendTokens>(), list::<Transaction>(), "Send tokens of the wallet to another account"),
        (post.clone(), "/v1/wallet/operators", one::<Operator>(), list::<Transaction>(), "Approve or revoke a key that may act for the account"),
        (get.clone(), "/v1/wallet/operators/{key}", None, one::<Operator>(), "Whether a key may act for the account"),
        (post.clone(), "/v1/wallet/infra", one::<InfraTransaction>(), list::<Transaction>(), "Send a transaction to the contracts of an application, and to no other"),
        (get.clone(), "/v1/applications", None, list::<ApplicationInfo>(), "Applications whose infrastructure is specified on chain, the oldest first"),
        (get.clone(), "/v1/applications/{application}", None, one::<ApplicationStatus>(), "An application: its document, workers, hosts and votes"),
        (post.clone(), "/v1/applications/{application}/votes", one::<CastVote>(), list::<Transaction>(), "Vote on a proposal with the stake of this node's account"),
        (post.clone(), "/v1/applications/{application}/proposals/{proposal}/execute", None, list::<Transaction>(), "Carry out a proposal that has won: its delay begins, and after it the change is made"),
        (get.clone(), "/v1/points/{address}", None, one::<Points>(), "The reputation of an account"),
        (post.clone(), "/v1/store/copy", None, one::<StoreCopy>(), "Copy the store to a new file in the home"),
        (get.clone(), "/v1/nets", None, list::<NetInfo>(), "Private networks, and who is connected"),
        (post.clone(), "/v1/nets", one::<CreateNet>(), one::<NetInfo>(), "Make a private network"),
        (delete.clone(), "/v1/nets/{name}", None, one::<DeletedNet>(), "Delete a private network whose leases are over"),
        (get.clone(), "/v1/identity", None, one::<Identity>(), "The DIDs of the account and the node, and their word for each other"),
        (get.clone(), "/v1/credentials", None, list::<CredentialInfo>(), "Credentials that the node has issued, and those of its account, the newest first"),
        (post.clone(), "/v1/credentials", one::<IssueCredential>(), one::<CredentialInfo>(), "Issue a credential about somebody"),
        (post.clone(), "/v1/credentials/held", one::<AddCredential>(), one::<CredentialInfo>(), "Take in a credential that was issued to the node's account"),
        (get.clone(), "/v1/credentials/{id}", None, one::<CredentialInfo>(), "A credential"),
        (post.clone(), "/v1/credentials/{id}/present", one::<PresentCredential>(), one::<Presented>(), "Show a credential to somebody, who has sent a nonce"),
        (post.clone(), "/v1/credentials/{id}/revoke", None, one::<Revoked>(), "Revoke a credential that the node has issued"),
        (get.clone(), "/v1/prices", None, list::<PriceInfo>(), "What machines were let for, by everybody, the oldest first"),
        (post.clone(), "/v1/plans", one::<Document>(), one::<PlanInfo>(), "What a deployment's document would change and cost"),
        (get.clone(), "/v1/deployments", None, list::<DeploymentInfo>(), "Deployments, with their machines"),
        (post.clone(), "/v1/deployments", one::<Document>(), one::<DeploymentInfo>(), "Make a deployment as its document says, and keep it so"),
        (get.clone(), "/v1/deployments/{name}", None, one::<DeploymentInfo>(), "A deployment"),
        (delete.clone(), "/v1/deployments/{name}", None, one::<DeploymentInfo>(), "End all machines of a deployment, and forget it"),
        (post.clone(), "/v1/deployments/{name}/machines", one::<TakeOver>(), one::<DeploymentInfo>(), "Let a deployment take over machines that run already"),
        (get.clone(), "/v1/offers", None, list::<OfferInfo>(), "The offers in the book, the cheapest first, and the node's own"),
        (post.clone(), "/v1/offers", one::<PostOffer>(), one::<OfferInfo>(), "Offer machines"),
        (post.clone(), "/v1/offers/{series}", one::<ChangeOffer>(), one::<OfferInfo>(), "Change an offer's price, or how many units there are"),
        (post.clone(), "/v1/offers/{series}/try", None, one::<TrialInfo>(), "Have a provider boot a unit of an offer, which proves what it has"),
        (delete.clone(), "/v1/offers/{series}", None, one::<CancelledOffer>(), "Withdraw an offer"),
        (get.clone(), "/v1/provider", None, one::<Selling>(), "What this node lets, and how buyers were answered"),
        (get.clone(), "/v1/provider/drain", None, one::<Drain>(), "Whether this host is to be empty, and which machines are left"),
        (post.clone(), "/v1/provider/drain", None, one::<Drain>(), "Sell nothing more, and ask buyers to take their machines elsewhere"),
        (delete.clone(), "/v1/provider/drain", None, one::<Drain>(), "Sell again"),
        (get.clone(), "/v1/health", None, list::<Finding>(), "What keeps the node from its work, with remedies"),
        (get.clone(), "/v1/conditions", None, list::<Condition>(), "What needs the node's owner, the most urgent first"),
        (post.clone(), "/v1/conditions/acknowledge", one::<Acknowledge>(), list::<Condition>(), "Close incidents, and get those that were closed"),
        (get.clone(), "/v1/bids", None, list::<BidInfo>(), "The node's bids"),
        (post.clone(), "/v1/bids", one::<PostBid>(), one::<BidInfo>(), "Ask the market for a machine"),
        (post.clone(), "/v1/bids/check", one::<PostBid>(), one::<BidCheck>(), "Whether a bid would be taken, and what has to be deposited for it; nothing is posted"),
        (get.clone(), "/v1/bids/{id}", None, one::<BidInfo>(), "A bid, who declined, and what the book says"),
        (delete.clone(), "/v1/bids/{id}", None, one::<CancelledBid>(), "Stop looking for a provider"),
        (get.clone(), "/v1/leases", None, list::<LeaseInfo>(), "The node's leases, the newest first"),
        (get.clone(), "/v1/leases/{id}", None, one::<LeaseInfo>(), "A lease"),
        (get.clone(), "/v1/leases/{id}/console", None, one::<Console>(), "What the machine has printed last"),
        (post.clone(), "/v1/leases/{id}/power", one::<PowerOrder>(), one::<LeaseInfo>(), "Stop, start or reboot the machine"),
        (get.clone(), "/v1/leases/{id}/snapshots", None, list::<Snapshot>(), "Snapshots of the machine's disk, the oldest first"),
        (post.clone(), "/v1/leases/{id}/snapshots", one::<NewSnapshot>(), list::<Snapshot>(), "Take a snapshot"),
        (delete.clone(), "/v1/leases/{id}/snapshots/{name}", None, list::<Snapshot>(), "Delete a snapshot"),
        (post.clone(), "/v1/leases/{id}/snapshots/{name}/restore", None, list::<Snapshot>(), "Go back to a snapshot"),
        (get.clone(), "/v1/leases/{id}/connect/{port}", None, None, "With `upgrade: sublet-tunnel`: a connection to a TCP port of the machine"),
        (get.clone(), "/v1/leases/{id}/connect/udp/{port}", None, None, "The same to a UDP port, for datagrams behind their lengths"),
        (get.clone(), "/v1/leases/{id}/connect/console", None, None, "The same to the serial console"),
        (get.clone(), "/v1/leases/{id}/connect/snapshots", None, None, "The same to the snapshots of the disk"),
        (get.clone(), "/v1/leases/{id}/tickets", None, list::<TicketInfo>(), "Which other nodes reach ports of the machine"),
        (post.clone(), "/v1/leases/{id}/tickets", one::<NewTicket>(), one::<TicketInfo>(), "Let another node reach a port"),
        (delete.clone(), "/v1/leases/{id}/tickets/{ticket}", None, list::<TicketInfo>(), "Withdraw a ticket"),
        (get.clone(), "/v1/tickets/{ticket}/connect", None, None, "With `upgrade: sublet-tunnel`: a connection to the port that a ticket leads to"),
        (get.clone(), "/v1/leases/{id}/grants", None, list::<GrantInfo>(), "Who has been granted roles on a lease"),
        (post.clone(), "/v1/leases/{id}/grants", one::<NewGrant>(), list::<GrantInfo>(), "Give an account roles on a lease, in place of those that it has"),
        (delete.clone(), "/v1/leases/{id}/grants/{address}", None, list::<GrantInfo>(), "Take an account's roles on a lease back"),
        (post.clone(), "/v1/leases/{id}/login", None, one::<LoginInfo>(), "Have the home's ssh key let in to another's machine, by the role `ssh`"),
        (get.clone(), "/v1/grants", None, list::<GrantInfo>(), "The roles that this account and its organisations have on others' leases"),
        (get.clone(), "/v1/organisations", None, list::<OrganisationInfo>(), "The organisations that this account has made"),
        (post.clone(), "/v1/organisations", None, one::<OrganisationInfo>(), "Make an organisation"),
        (get.clone(), "/v1/organisations/{address}", None, one::<OrganisationInfo>(), "An organisation"),
        (post.clone(), "/v1/organisations/{address}/members", one::<SetMember>(), one::<OrganisationInfo>(), "Take a member in, or let it go"),
        (post.clone(), "/v1/organisations/{address}/agreements", one::<SetMember>(), one::<OrganisationInfo>(), "Agree to a member of a council, as its signer, or do not any more"),
        (post.clone(), "/v1/councils", one::<NewCouncil>(), one::<OrganisationInfo>(), "Make an organisation whose members are those to whom enough signers agree"),
        (get.clone(), "/v1/audit/{number}", None, list::<String>(), "At most 500 lines of the audit log, from an entry on"),
        (get.clone(), "/v1/leases/{id}/ports", None, list::<PublishedPort>(), "The ports that everybody reaches"),
        (post.clone(), "/v1/leases/{id}/ports", one::<PublishPort>(), list::<PublishedPort>(), "Let everybody reach a port"),
        (delete.clone(), "/v1/leases/{id}/ports/{port}", None, list::<PublishedPort>(), "Let nobody reach it any more"),
        (get.clone(), "/v1/leases/{id}/terminal", None, None, "With `upgrade: websocket` and the protocol `sublet-terminal`: a shell"),
        (get.clone(), "/v1/leases/{id}/usage", None, one::<Usage>(), "What the machine has used: counted by its host on its provider's node, by itself on its buyer's"),
        (get.clone(), "/v1/leases/{id}/usage/records", None, one::<UsageChain>(), "What the machine has used, five minutes by five minutes, signed by both sides"),
        (get.clone(), "/v1/leases/{id}/usage/records/{number}/proof", None, one::<UsageProof>(), "That a record was there when its root was anchored on the chain"),
        (get.clone(), "/v1/bills/{month}", None, one::<Bill>(), "What leases have cost and brought in a month (`2026-11`, UTC), line by line"),
        (get.clone(), "/v1/bills/{month}/csv", None, one::<String>(), "The same as comma-separated values, for spreadsheets"),
        (get.clone(), "/v1/bills/{month}/focus", None, one::<String>(), "The month's costs as FOCUS 1.2, which FinOps tools read"),
        (get.clone(), "/v1/budget", None, one::<BudgetInfo>(), "The most that leases may cost on one day, and what today's cost"),
        (post.clone(), "/v1/budget", one::<SetBudget>(), one::<BudgetInfo>(), "Set the budget, or remove it"),
        (post.clone(), "/v1/usage/anchor", None, one::<AnchorInfo>(), "Anchor all usage records since the last time, in one transaction"),
        (get.clone(), "/v1/leases/{id}/uptime", None, one::<LeaseUptime>(), "What validators have found of the machine"),
        (post.clone(), "/v1/leases/{id}/isolate", one::<Isolation>(), one::<Isolation>(), "Cut the machine off from every network; on its provider's node"),
        (post.clone(), "/v1/leases/{id}/revive", one::<Revive>(), one::<BidInfo>(), "Bid for a new machine with the disk of one that is gone"),
        (post.clone(), "/v1/leases/{id}/migrate", one::<Migrate>(), one::<BidInfo>(), "Move the machine to another provider"),
        (get.clone(), "/v1/leases/{id}/close", None, one::<EndCost>(), "What ending the lease would move now"),
        (post.clone(), "/v1/leases/{id}/close", None, one::<EndedLease>(), "End the lease"),
        (get.clone(), "/v1/leases/{id}/reject", None, one::<EndCost>(), "What rejecting the machine would move now"),
        (post.clone(), "/v1/leases/{id}/reject", None, one::<EndedLease>(), "End the lease of a machine that does not work"),
        (post.clone(), "/v1/leases/{id}/top-up", one::<TopUp>(), one::<Transaction>(), "Pay for more time"),
        (get.clone(), "/v1/tokens", None, list::<TokenInfo>(), "Tokens of the API, without their secrets"),
        (post.clone(), "/v1/tokens", one::<NewToken>(), one::<TokenMade>(), "Make a token"),
        (delete.clone(), "/v1/tokens/{name}", None, one::<TokenInfo>(), "Revoke a token"),
        (post.clone(), "/v1/console/links", None, one::<ConsoleLink>(), "Make a link that opens the console, once"),
        (post.clone(), "/v1/console/session", one::<LogIn>(), one::<Session>(), "Exchange a link's key for a session of the console; needs no token"),
        (delete, "/v1/console/session", None, None, "End the session that asks"),
        (get, "/v1/openapi.json", None, None, "This description"),
    ]
}

/// The description.
pub(super) fn document() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
    });
    let mut schemas = settings.into_generator();
    let mut paths = Map::new();
    for endpoint in endpoints() {
        let (method, path) = (endpoint.0.as_str().to_lowercase(), endpoint.1);
        let operation = operation(endpoint, &mut schemas);
        let item = paths.entry(path).or_insert_with(|| json!({}));
        if let Some(item) = item.as_object_mut() {
            item.insert(method, operation);
        }
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Sublet: the local API of a node",
            "version": env!("CARGO_PKG_VERSION"),
            "license": { "name": "Apache-2.0 OR MIT", "identifier": "Apache-2.0 OR MIT" },
            "description": "The guide is docs/api.md. Amounts are base units as decimal text, times Unix seconds.",
        },
        "paths": paths,
        "components": {
            "schemas": super::legacy::describe(with_extras(&mut schemas)),
            "securitySchemes": { "bearer": { "type": "http", "scheme": "bearer" } },
        },
    })
}

/// The schemas, each with the fields that its answers have gained since it was released.
fn with_extras(schemas: &mut SchemaGenerator) -> Map<String, Value> {
    let extras = [
        ("BidInfo", extras::BidExtras::json_schema(schemas)),
        ("BidCheck", extras::BidCheckExtras::json_schema(schemas)),
        ("Bill", extras::BillExtras::json_schema(schemas)),
        ("DeploymentInfo", extras::DeploymentExtras::json_schema(schemas)),
        ("Drain", extras::DrainExtras::json_schema(schemas)),
        ("PlanInfo", extras::PlanExtras::json_schema(schemas)),
        ("Points", extras::PointsExtras::json_schema(schemas)),
        ("Wallet", extras::WalletExtras::json_schema(schemas)),
    ];
    for (name, more) in extras {
        let fields = schemas.definitions_mut().get_mut(name).and_then(|schema| schema.get_mut("properties"));
        if let (Some(Value::Object(fields)), Some(Value::Object(more))) = (fields, more.get("properties")) {
            fields.extend(more.clone());
        }
    }
    schemas.take_definitions(true)
}

fn operation((method, path, takes, gives, about): Endpoint, schemas: &mut SchemaGenerator) -> Value {
    let is_open = path == "/v1/console/session" && method == Method::POST;
    let names = path.split('{').skip(1).filter_map(|rest| rest.split('}').next());
    let mut parameters: Vec<Value> = names
        .map(|name| json!({ "name": name, "in": "path", "required": true, "schema": parameter(name, schemas) }))
        .collect();
    parameters.extend(question(&method, path, schemas));
    let kind = match path.rsplit('/').next() {
        Some("events") => "text/event-stream",
        Some("csv" | "focus") => "text/csv",
        _ => "application/json",
    };
    let mut done = json!({ "description": "done" });
    if let Some(gives) = gives {
        done["content"] = json!({ kind: { "schema": gives(schemas) } });
    }
    let status = if path.contains("/connect/") || path.ends_with("/terminal") { "101" } else { "200" };
    let problem = json!({ PROBLEM: { "schema": schemas.subschema_for::<Problem>() } });
    let mut operation = json!({
        "operationId": name_of(&method, path),
        "tags": [path.split('/').nth(2).unwrap_or_default()],
        "summary": about,
        "parameters": parameters,
        "responses": {
            status: done,
            "default": { "description": "what went wrong, and the remedy", "content": problem },
        },
    });
    if !is_open {
        operation["description"] = format!("Scope: `{}`.", needed(&method, path).as_str()).into();
        operation["security"] = json!([{ "bearer": [] }]);
    }
    if let Some(takes) = takes {
        let content = json!({ "application/json": { "schema": takes(schemas) } });
        operation["requestBody"] = json!({ "required": true, "content": content });
    }
    operation
}

/// `deleteLeasesIdSnapshotsName`: what generators of clients call it.
fn name_of(method: &Method, path: &str) -> String {
    let words =
        path.trim_start_matches("/v1").split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    words.fold(method.as_str().to_lowercase(), |name, word| {
        let (first, rest) = word.split_at(1);
        name + &first.to_uppercase() + rest
    })
}

/// What may stand behind the `?`.
fn question(method: &Method, path: &str, schemas: &mut SchemaGenerator) -> Vec<Value> {
    let wanted = match path {
        "/v1/leases/{id}/migrate" => extras::MigrateOptions::json_schema(schemas),
        _ if method != Method::GET => return Vec::new(),
        "/v1/offers" => OffersWanted::json_schema(schemas),
        "/v1/bills/{month}/focus" => extras::FocusOptions::json_schema(schemas),
        "/v1/bids" => BidsWanted::json_schema(schemas),
        "/v1/leases" => LeasesWanted::json_schema(schemas),
        _ => return Vec::new(),
    };
    let fields = wanted.get("properties").and_then(Value::as_object).cloned().unwrap_or_default();
    let each = fields.into_iter().map(|(name, mut schema)| {
        // A default of null says no more than that it may be missing.
        let parts = schema.as_object_mut();
        let about = parts.and_then(|parts| {
            parts.remove("default");
            parts.remove("description")
        });
        json!({ "name": name, "in": "query", "required": false, "schema": schema, "description": about })
    });
    each.collect()
}

fn parameter(name: &str, schemas: &mut SchemaGenerator) -> Schema {
    match name {
        "id" => schemas.subschema_for::<B256>(),
        "key" | "address" | "application" => schemas.subschema_for::<Address>(),
        "port" => schemas.subschema_for::<u16>(),
        "number" => schemas.subschema_for::<u64>(),
        _ => schemas.subschema_for::<String>(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The routes of the API, as the sources have them.
    fn routes() -> Vec<(String, Method)> {
        let sources = [
            include_str!("mod.rs"),
            include_str!("credentials.rs"),
            include_str!("events/mod.rs"),
            include_str!("access/sessions.rs"),
            include_str!("access/tokens.rs"),
        ];
        let lines = sources.iter().flat_map(|source| source.lines());
        let routes = lines.filter_map(|line| line.trim().strip_prefix(".route(\"")?.split_once('"'));
        let methods = [("get(", Method::GET), ("post(", Method::POST), ("delete(", Method::DELETE)];
        let each = routes.flat_map(|(path, handlers)| {
            let has = methods.iter().filter(|(call, _)| handlers.contains(call));
            has.map(|(_, method)| (path.to_owned(), method.clone())).collect::<Vec<_>>()
        });
        each.collect()
    }

    #[test]
    fn every_route_is_described_and_in_the_manual() {
        let described: Vec<_> =
            endpoints().into_iter().map(|(method, path, ..)| (path.to_owned(), method)).collect();
        let manual = include_str!("../../../../docs/api.md");
        assert!(routes().len() > 30);
        for (path, method) in routes() {
            assert!(described.contains(&(path.clone(), method.clone())), "{method} {path}");
            let entry = format!("`{method} {path}`");
            assert!(manual.contains(&entry), "docs/api.md does not say what {entry} is");
        }
        assert_eq!(described.len(), routes().len());
    }

    /// Writes it anew with `UPDATE=1`.
    #[test]
    fn the_committed_description_is_that_of_the_code() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/openapi.json");
        let text = format!("{:#}\n", document());
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(file, &text).unwrap();
        }
        assert!(
            std::fs::read_to_string(file).unwrap_or_default() == text,
            "docs/openapi.json is old: run the test with UPDATE=1"
        );
    }
}
