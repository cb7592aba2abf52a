//! What a configuration may say, and what is said of one that may not.

use std::path::Path;

use sublet_market::Shard;

use super::*;

fn parse(text: &str) -> Result<Config, ConfigError> {
    Config::parse(Path::new("node.toml"), text)
}

const LEAST: &str = "[chain]\nrpc_url = \"http://127.0.0.1:8545\"\n";

#[test]
fn the_least_configuration_has_sane_defaults() {
    let config = parse(LEAST).unwrap();
    assert_eq!(config.p2p.listen.len(), 4);
    assert_eq!(config.chain.confirmations, 2);
    assert!(config.provider.is_none());
}

#[test]
fn a_chains_preset_gives_what_is_not_configured() {
    for (chain_id, lines, expected) in [
        (1, "", (24, 500, 50)),
        (137, "confirmations = 24", (48, 10_000, 1_000)),
        (42_161, "", (2, 500, 50)),
        (137, "confirmations = 1\nmax_fee_gwei = 500\nmax_tip_gwei = 40", (0, 500, 40)),
        (8_453, "confirmations = 3", (4, 500, 50)),
        (8_453, "confirmation_time = '0s'", (0, 500, 50)),
        (4_242, "", (4, 500, 50)),
        (31_337, "", (0, 500, 50)),
        (31_337, "confirmations = 0\nconfirmation_time = '9s'", (9, 500, 50)),
    ] {
        let chain = parse(&format!("{LEAST}{lines}\n")).unwrap().chain;
        let seconds = chain.confirmation_time_on(chain_id).as_secs();
        let got = (seconds, chain.max_fee_gwei_on(chain_id), chain.max_tip_gwei_on(chain_id));
        assert_eq!(got, expected, "{chain_id}: {lines}");
    }
}

#[test]
fn errors_name_the_file_the_key_and_an_example() {
    for (extra, expected) in [
        ("[api]\nlisten = \"0.0.0.0:80\"\n", "api.listen must be a loopback address"),
        (
            "[api.tls]\nlisten = \"0.0.0.0:0\"\nname = \"a.example\"\ncertificate = \"c\"\nkey = \"k\"\n",
            "api.tls.listen must name a port",
        ),
        (
            "[api.tls]\nlisten = \"0.0.0.0:1\"\nname = \"https://a\"\ncertificate = \"c\"\nkey = \"k\"\n",
            "api.tls.name must be a host name",
        ),
        ("[wallet]\nkms_key = \"alias/a\"\n", "set region = \"eu-north-1\""),
        ("[wallet.aws]\nregion = \"eu-north-1\"\n", "needs wallet.kms_key"),
        ("[wallet]\nmaker = \"0x0000000000000000000000000000000000000000\"\n", "wallet.maker is zero"),
        ("[wallet]\npassphrase = \"secret\"\n", "unknown field"),
        (
            "[buyer]\ngive_up_after = \"1s\"\n",
            "buyer.give_up_after is \"1s\", but must lie between \"10s\" and \"10years\"",
        ),
        (
            "[buyer]\ncollect_for = \"1m\"\n",
            "buyer.collect_for is \"1m\", but must lie between \"0s\" and \"30s\"",
        ),
        ("[market]\nflor = 1\n", "flor"),
        ("[metrics]\nlisten = \"0.0.0.0:0\"\n", "metrics.listen must name a port"),
        ("[metrics]\n", "missing field `listen`"),
        ("[market]\noffer_lifetime = \"2h\"\n", "between \"10s\" and \"1h\": for example \"10m\""),
        ("[market]\nmax_orders = 999\n", "market.max_orders is 999, but must lie between 1000 and 1000000"),
        ("[market]\norders_per_maker = 0\n", "is 0, but must lie between 1 and 1000000: for example 16"),
        ("[market]\nmax_orders_per_maker = 15\n", "market.orders_per_maker and market.max_orders"),
        ("[market]\nmax_orders = 1000\n", "market.orders_per_maker and market.max_orders"),
        ("[p2p]\nmax_peers_per_address = 0\n", "for example 16"),
        ("[market]\noffer_lifetime = \"soon\"\n", "for example \"90s\""),
        (
            "[p2p]\nannounce = [\"/ip4/0.0.0.0/tcp/4001\"]\n",
            "p2p.announce must list at most 16 addresses where other peers reach",
        ),
        (
            "[p2p]\nannounce = [\"/ip4/192.0.2.1/tcp/1/p2p/12D3KooWGtkEdZpKjL22X7whouCCzKJAZEWauST4cvhbGAjWJFv2\"]\n",
            "without /p2p/ and its id",
        ),
        ("[p2p]\nannounce = [\"/ip4/192.0.2.1\"]\n", "/dns4/node.example.org/tcp/4001"),
        ("[p2p]\nannounce = [\"/dns4/example.org/udp/4001\"]\n", "p2p.announce"),
        ("[p2p]\nshards = [\"Main Street\"]\n", "p2p.shards must name regions"),
        ("[p2p]\nshard = \"main\"\n", "unknown field `shard`"),
        ("[price_feed]\nmax_jump_percent = 0\n", "price_feed.max_jump_percent is 0"),
        ("[notify]\n", "notify needs a command or a webhook"),
        ("[notify]\nwebhook = \"example.org\"\n", "notify.webhook must be an HTTP URL"),
        ("[notify]\ncommand = [\"a\"]\nevery = \"1ms\"\n", "notify.every is \"1ms\""),
        ("[provider]\nclaim_every = \"1h\"\n", "provider needs one backend"),
        ("confirmation_time = '11m'\n", "chain.confirmation_time is \"11m\""),
        ("confirmation_time = 4\n", "expected a string; write it in quotes, with its unit"),
        ("max_fee_gwei = 0\n", "chain.max_fee_gwei is 0"),
        ("max_fee_gwei = 0.5\n", "write a whole number"),
        ("max_fee_gwei = -1\n", "write a whole number"),
        ("fallback_rpc_urls = 'https://rpc.example.org'\n", "write a list in square brackets"),
        ("confirmations = 1000000\n", "chain.confirmations is 1000000"),
    ] {
        let said = parse(&format!("{LEAST}{extra}")).unwrap_err().to_string();
        assert!(said.contains("node.toml") && said.contains(expected), "{said}");
    }
}

#[test]
fn all_shards_are_followed_or_those_of_the_regions_named() {
    assert_eq!(parse(LEAST).unwrap().p2p.followed().len(), Shard::COUNT);
    let some = parse(&format!("{LEAST}[p2p]\nshards = [\"eu-north-1\"]\n")).unwrap().p2p.followed();
    assert_eq!(some, [Shard::MAIN, Shard::of_region("eu-north-1")].into());
}

#[test]
fn fallbacks_are_urls_too() {
    let config = parse(&format!("{LEAST}fallback_rpc_urls = [\"https://rpc.example.org\"]\n")).unwrap();
    assert_eq!(config.chain.rpc_urls(), ["http://127.0.0.1:8545", "https://rpc.example.org"]);
    let said = parse(&format!("{LEAST}fallback_rpc_urls = [\"ws://a\"]\n")).unwrap_err().to_string();
    assert!(said.contains("chain.fallback_rpc_urls must be HTTP URLs"), "{said}");
}

#[test]
fn a_parse_error_is_one_line_with_place_key_and_expectation() {
    for (text, expected) in [
        (format!("{LEAST}poll = 5\n"), "node.toml line 3 (chain.poll): invalid type: integer `5`"),
        (
            format!("{LEAST}depth = 5\n"),
            "node.toml line 3 (chain.depth): unknown field `depth`, expected one of",
        ),
        ("[chain]\npoll = \"1s\"\n".into(), "node.toml line 1 (chain): missing field `rpc_url`"),
        (format!("{LEAST}\n[api\n"), "node.toml line 4"),
        (format!("{LEAST}[p2p]\nlisten = [\"here\"]\n"), "node.toml line 4 (p2p.listen): "),
    ] {
        let said = parse(&text).unwrap_err().to_string();
        assert!(said.starts_with(expected), "{said}");
        assert_eq!(said.lines().count(), 1, "{said}");
    }
}

#[test]
fn an_error_names_the_line_or_the_override_that_causes_it() {
    for (lines, flag, expected) in [
        ("confirmations = '1'", "chain.poll=2s", "node.toml line 3 (chain.confirmations): invalid type"),
        ("depth = 5", "chain.poll=2s", "node.toml line 3 (chain.depth): unknown field"),
        (
            "confirmations = '1'\npoll = 5",
            "chain.confirmations=1",
            "node.toml line 4 (chain.poll): invalid type",
        ),
        ("confirmations = 1000000", "chain.poll=2s", "node.toml: chain.confirmations is 1000000"),
        ("confirmations = 1", "chain.confirmations=many", "--set chain.confirmations: invalid type"),
        ("", "chain.depth=5", "--set chain.depth: unknown field"),
        ("", "chian.poll=2s", "--set chian.poll: unknown field"),
        ("", "chain.confirmations=1000000", "--set chain.confirmations: chain.confirmations is 1000000"),
    ] {
        let flags = [flag, "p2p.upnp=false"].map(|flag| Override::from_flag(flag).unwrap());
        let read = Config::parse_with(Path::new("node.toml"), &format!("{LEAST}{lines}\n"), &flags);
        let said = read.unwrap_err().to_string();
        assert!(said.starts_with(expected), "{said}");
    }
}

#[test]
fn a_backends_section_is_checked_with_the_file() {
    let section = "[provider.hypervisor]\nstate_dir = \"m\"\nimages_dir = \"i\"\n";
    let capacity = |vcpus| format!("capacity = {{ vcpus = {vcpus}, memory_mib = 512, disk_gib = 9 }}\n");
    parse(&format!("{LEAST}{section}{}", capacity(1))).unwrap();
    let said = parse(&format!("{LEAST}{section}{}", capacity(0))).unwrap_err().to_string();
    assert!(
        said.starts_with("node.toml: provider.hypervisor cannot be used: capacity has no vcpus"),
        "{said}"
    );
    for host in ["", "http://x", "a b ", "[v6]", "example.org:22"] {
        let text = format!("{LEAST}{section}{}ssh_host = {host:?}\n", capacity(1));
        let said = parse(&text).unwrap_err().to_string();
        assert!(said.contains(&format!("ssh_host is {host:?}")) && said.contains("for example"), "{said}");
    }
}

#[test]
fn urls_have_a_host() {
    for url in ["http://", "127.0.0.1:8545", "ws://a", "http://a b", ""] {
        let said = parse(&format!("[chain]\nrpc_url = {url:?}\n")).unwrap_err().to_string();
        assert!(said.contains("chain.rpc_url must be an HTTP URL"), "{said}");
    }
}

const HYPERVISOR: &str = "[provider.hypervisor]\nstate_dir = \"m\"\nimages_dir = \"i\"\n\
                          capacity = { vcpus = 1, memory_mib = 512, disk_gib = 9 }\n";

#[test]
fn max_blind_is_max_offline_in_the_file_and_in_overrides() {
    let seconds = |line: &str, flags: &[&str]| {
        let text = format!("{LEAST}[provider]\n{line}\n{HYPERVISOR}");
        let flags: Vec<_> = flags.iter().map(|flag| Override::from_flag(flag).unwrap()).collect();
        let config = Config::parse_with(Path::new("node.toml"), &text, &flags);
        config.map(|config| config.provider.unwrap().max_offline.as_secs()).map_err(|error| error.to_string())
    };
    assert_eq!(seconds("max_blind = '45s'", &[]), Ok(45));
    assert_eq!(seconds("max_blind = '45s'", &["provider.max_offline=50s"]), Ok(50));
    assert_eq!(seconds("max_offline = '45s'", &["provider.max_blind=50s"]), Ok(50));
    assert!(seconds("max_blind = '45s'\nmax_offline = '50s'", &[]).unwrap_err().contains("duplicate field"));
}

#[test]
fn durations_that_mean_never_are_accepted() {
    let keys =
        ["max_blind", "keep_disk_for", "claim_every", "backoff"].map(|key| format!("{key} = '365d'\n"));
    let text = format!("{LEAST}[buyer]\ngive_up_after = '365d'\n[provider]\n{}{HYPERVISOR}", keys.concat());
    assert_eq!(parse(&text).unwrap().provider.unwrap().keep_disk_for.as_secs(), 365 * 86_400);
}

#[test]
fn the_aws_section_may_name_its_provider() {
    let with = |address: &str| {
        parse(&format!(
            "{LEAST}[provider.aws]\nregion = 'eu-north-1'\nstate_dir = 's'\nmax_instances = 1\nprovider = '{address}'\n\
             images.a = {{ ami = 'ami-1', user = 'admin' }}\n"
        ))
    };
    assert!(with(&format!("0x{}", "1".repeat(40))).unwrap().provider.unwrap().aws.is_some());
    assert!(with("me").unwrap_err().to_string().contains("provider.aws.provider is not an address"));
}
