//! Which crate may stand on which: the crate layout of ARCHITECTURE.md, held against what Cargo knows.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// Each floor may use the ones above it in this list, and of its own only what [`BESIDE`] names. What is alone on its
/// floor is named alone.
const FLOORS: [&[&str]; 19] = [
    &["sublet-market", "sublet-identity", "sublet-attestation"],
    &["sublet-base", "sublet-contracts", "sublet-infra", "sublet-guest"],
    &["sublet-adapter"],
    &["sublet-aws-settings"],
    &["sublet-cloud-aws"],
    &["sublet-adapter-hypervisor", "sublet-adapter-aws", "sublet-adapter-incus", "sublet-signer-kms"],
    &["sublet-keys", "sublet-chain", "sublet-p2p", "sublet-store", "sublet-backup", "sublet-ipfs"],
    &["sublet-runtime", "sublet-embedded"],
    &["sublet-core"],
    &["sublet-buyer", "sublet-provider"],
    &["sublet-fleet"],
    &["sublet-network", "sublet-volumes", "sublet-trust", "sublet-payments", "sublet-mobility"],
    &["sublet-workloads"],
    &["sublet-engine"],
    &["sublet-api"],
    &["sublet-daemon"],
    &["sublet-cli"],
    &["sublet"],
    &["sublet-tests", "sublet-moto", "sublet-fuzz", "sublet-sim"],
];

/// The crates in `node/` that hold the services.
const SERVICES: [&str; 6] = ["network", "volumes", "trust", "payments", "mobility", "workloads"];
/// The crates in `node/` on which the services stand.
const BELOW_SERVICES: [&str; 4] = ["core", "buyer", "provider", "fleet"];

/// Steps on one floor: who uses whom.
const BESIDE: [(&str, &str); 3] =
    [("sublet-chain", "sublet-keys"), ("sublet-store", "sublet-chain"), ("sublet-tests", "sublet-moto")];

/// What may use no more than this: the API's shapes stay free of the store and the engines, and nobody but
/// the binary and the tests knows a backend or the clouds' SDKs.
const NARROW: [(&str, &[&str]); 8] = [
    ("sublet-identity", &[]),
    ("sublet-attestation", &[]),
    ("sublet-guest", &["sublet-attestation"]),
    ("sublet-infra", &["sublet-identity", "sublet-market"]),
    ("sublet-api", &["sublet-base", "sublet-identity", "sublet-infra", "sublet-market"]),
    ("sublet-p2p", &["sublet-base", "sublet-market"]),
    ("sublet-base", &["sublet-market"]),
    ("sublet-adapter", &["sublet-market"]),
];

/// What starts programs by itself: the function that keeps secrets from them; the machine and its watchdog, which get
/// less still; whoever starts nodes: they get what users give to theirs; and the agent inside a guest.
const SPAWNERS: [&str; 7] = [
    "node/base/src/child.rs",
    "guest/agent/",
    "provider-adapters/hypervisor/src/qemu.rs",
    "provider-adapters/hypervisor/src/launch.rs",
    "provider-adapters/hypervisor/src/watchdog.rs",
    "node/cli/src/devnet/",
    "node/cli/src/offline/background.rs",
];

fn floor(name: &str) -> Option<usize> {
    FLOORS.iter().position(|crates| crates.contains(&name))
}

/// The workspace's crates, as Cargo describes them.
pub(crate) fn packages() -> Vec<serde_json::Value> {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".into());
    let mut command = Command::new(cargo);
    command.args(["metadata", "--no-deps", "--offline", "--format-version", "1"]);
    let output = command.current_dir(env!("CARGO_MANIFEST_DIR")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    metadata["packages"].as_array().unwrap().clone()
}

/// Every crate of the workspace, and what it uses outside its tests, all dependencies with their names.
fn workspace() -> BTreeMap<String, Vec<String>> {
    let name = |value: &serde_json::Value| value["name"].as_str().unwrap().to_owned();
    // Those of tests have the kind "dev", of build scripts "build", all others none.
    let used = |package: &serde_json::Value| {
        let all = package["dependencies"].as_array().unwrap().iter();
        all.filter(|used| used["kind"] != "dev").map(name).collect()
    };
    packages().iter().map(|package| (name(package), used(package))).collect()
}

/// What of the plan the workspace breaks.
fn broken(workspace: &BTreeMap<String, Vec<String>>) -> Vec<String> {
    let mut said = Vec::new();
    for (name, used) in workspace {
        let Some(own) = floor(name) else {
            said.push(format!("{name} is on no floor: put it into the plan"));
            continue;
        };
        let narrow = NARROW.iter().find(|(narrow, _)| narrow == name).map(|(_, allowed)| *allowed);
        for used in used.iter().filter(|used| workspace.contains_key(*used)) {
            let beside = BESIDE.contains(&(name.as_str(), used.as_str()));
            let above = floor(used).is_some_and(|other| other < own);
            if !(above || beside) || narrow.is_some_and(|allowed| !allowed.contains(&used.as_str())) {
                said.push(format!("{name} must not use {used}"));
            }
        }
    }
    said
}

#[test]
fn every_crate_uses_only_what_the_plan_lets_it() {
    let workspace = workspace();
    let known = FLOORS.iter().flat_map(|crates| crates.iter());
    let gone: Vec<_> = known.filter(|name| !workspace.contains_key(**name)).collect();
    assert!(gone.is_empty(), "in the plan and not in the workspace: {gone:?}");
    let said = broken(&workspace);
    assert!(said.is_empty(), "{said:#?}");
}

/// The Rust files of a folder and those in it.
pub(crate) fn sources(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let nested = entries.map(|path| if path.is_dir() { sources(&path) } else { vec![path] });
    nested.flatten().filter(|path| path.extension().is_some_and(|extension| extension == "rs")).collect()
}

#[test]
fn no_program_gets_the_secrets_of_a_nodes_environment() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").canonicalize().unwrap();
    let all = ["node", "provider-adapters", "signers", "cloud"].map(|dir| sources(&root.join(dir)));
    let mut seen = 0;
    for path in all.iter().flatten().filter(|path| !path.ends_with("tests.rs")) {
        let name = path.strip_prefix(&root).unwrap().display().to_string();
        let text = fs::read_to_string(path).unwrap();
        let code = text.split("#[cfg(test)]").next().unwrap();
        let by_itself = code.contains("Command::new(") && !name.contains("/tests/");
        let may = SPAWNERS.iter().any(|spawner| name.starts_with(spawner));
        assert!(!by_itself || may, "{name} must start programs by sublet_base::child::command");
        seen += usize::from(by_itself);
    }
    assert!(seen >= 2, "the search finds those that may");
}

/// The source files of a crate in `node/` that contain one of the texts, sorted.
fn files_with(name: &str, texts: &[&str]) -> Vec<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../node").join(name).join("src");
    let mut all = sources(&root);
    all.sort();
    all.retain(|path| {
        let code = fs::read_to_string(path).unwrap();
        texts.iter().any(|text| code.contains(text))
    });
    all.iter().map(|path| path.strip_prefix(&root).unwrap().display().to_string()).collect()
}

#[test]
fn the_command_line_uses_the_typed_client_outside_its_offline_module() {
    let with_paths = files_with("cli", &["\"/v1/"]);
    assert!(with_paths.is_empty(), "{with_paths:?} must use the typed client");
    let others =
        ["daemon", "engine", "runtime", "store", "chain", "p2p", "keys", "contracts", "adapter_", "signer_"];
    let internals: Vec<_> =
        others.iter().chain(&SERVICES).chain(&BELOW_SERVICES).map(|name| format!("sublet_{name}")).collect();
    let mut found = files_with("cli", &internals.iter().map(String::as_str).collect::<Vec<_>>());
    found.retain(|file| !file.starts_with("offline/") && !file.starts_with("devnet/"));
    found.retain(|file| !file.starts_with("remote/"));
    assert_eq!(found, ["formats.rs"]);
    // The client of a context dials its node, and has nothing else of a node.
    let others: Vec<_> = internals.iter().map(String::as_str).filter(|name| *name != "sublet_p2p").collect();
    assert!(files_with("cli", &others).iter().all(|file| !file.starts_with("remote/")));
}

#[test]
fn the_crates_below_the_services_touch_none_of_their_tables() {
    let names = [
        "DeployedMachine",
        "<Deployment>",
        "HeldCredential",
        "Attested",
        "UsageLog",
        "UsageAnchor",
        "<Volume>",
        "JobMachine",
        "<Net>",
        "AuditNote",
    ];
    let found = BELOW_SERVICES.map(|name| files_with(name, &names)).concat();
    assert!(found.is_empty(), "{found:?} must use a hook instead");
}

#[test]
fn only_the_lists_that_users_ask_for_read_a_whole_archive() {
    let crates = ["engine", "daemon"].iter().chain(&SERVICES).chain(&BELOW_SERVICES);
    let found: Vec<_> = crates.flat_map(|name| files_with(name, &["all_and_past"])).collect();
    let lists = ["http/bids.rs", "http/bridge.rs", "http/jobs.rs", "http/leases.rs"];
    assert_eq!(found, lists, "give the store an index instead");
}

#[test]
fn the_command_line_is_known_to_the_binary_and_the_tests_alone() {
    for (name, used) in workspace() {
        let may = ["sublet-cli", "sublet-tests", "sublet-fuzz", "sublet-sim"].contains(&name.as_str());
        assert!(may || !used.iter().any(|used| used == "clap"), "{name} must not use clap");
    }
}

/// Whatever depends on the SDK waits minutes for it, and links it anew after each change.
#[test]
fn the_aws_sdk_is_known_to_the_binary_and_the_aws_crates_alone() {
    const WITH_SDK: [&str; 4] = ["sublet", "sublet-adapter-aws", "sublet-cloud-aws", "sublet-signer-kms"];
    let needs_sdk = |used: &serde_json::Value| {
        let used = used["name"].as_str().unwrap();
        used.starts_with("aws-") || WITH_SDK.contains(&used)
    };
    let mut found = packages();
    found.retain(|package| package["dependencies"].as_array().unwrap().iter().any(needs_sdk));
    let mut found: Vec<&str> = found.iter().map(|package| package["name"].as_str().unwrap()).collect();
    found.sort_unstable();
    assert_eq!(found, WITH_SDK, "use the trait Sdk of sublet-aws-settings");
}

#[test]
fn a_step_against_the_plan_is_named() {
    let of =
        |name: &str, used: &[&str]| (name.to_owned(), used.iter().map(|used| (*used).to_owned()).collect());
    let plan = BTreeMap::from([
        of("sublet-market", &["serde"]),
        of("sublet-store", &["sublet-engine", "sublet-market"]),
        of("sublet-engine", &["sublet-store"]),
        of("sublet-api", &["sublet-store"]),
        of("sublet-new", &[]),
    ]);
    let said = broken(&plan).join("\n");
    assert_eq!(said.lines().count(), 3, "{said}");
    for part in [
        "sublet-store must not use sublet-engine",
        "sublet-api must not use sublet-store",
        "sublet-new is on no floor",
    ] {
        assert!(said.contains(part), "{said}");
    }
}
