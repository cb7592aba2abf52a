//! The defaults that differ in a private market, whose members know each other.

use super::{Config, problem::LONGEST};

/// Sets those of them that the file and the overrides in `table` leave out.
pub(super) fn apply_defaults(config: &mut Config, table: &toml::Table) {
    if !config.chain.is_embedded() {
        return;
    }
    let has = |section: &str, key: &str| table.get(section).is_some_and(|keys| keys.get(key).is_some());
    if !has("market", "floor") {
        config.market.floor = 0;
    }
    if !has("market", "bonds") {
        config.market.bonds = false;
    }
    // Only the host makes blocks, so no lease can end unseen while it is down.
    let has_limit = has("provider", "max_offline") || has("provider", "max_blind");
    if let Some(provider) = config.provider.as_mut().filter(|_| !has_limit) {
        provider.max_offline = LONGEST;
    }
}

#[cfg(test)]
mod tests {
    use std::{path::Path, time::Duration};

    use super::*;

    #[test]
    fn a_private_market_has_no_bonds_and_lets_machines_run_unless_the_file_says_otherwise() {
        let read = |url: &str, market: &str, provider: &str| {
            let text = format!(
                "[chain]\nrpc_url = '{url}'\n[market]\n{market}\n[provider]\n{provider}\n[provider.storage]\n"
            );
            let config = Config::parse(Path::new("node.toml"), &text).unwrap();
            (config.market.floor > 0, config.market.bonds, config.provider.unwrap().max_offline)
        };
        let half_an_hour = Duration::from_secs(1_800);
        assert_eq!(read("embedded", "", ""), (false, false, LONGEST));
        assert_eq!(read("http://127.0.0.1", "", ""), (true, true, half_an_hour));
        assert_eq!(
            read("embedded", "bonds = true\nfloor = '1 CTK'", "max_offline = '30m'"),
            (true, true, half_an_hour)
        );
    }
}
