//! Whether the limits of an RPC endpoint suit the node's settings.

use sublet_chain::{ChainError, EndpointProbe, Finality, Preset};

use super::{Finding, Verdict};
use crate::config::{ChainConfig, WEI_PER_GWEI};

const PART: &str = "endpoint";
/// With narrower ranges, a day of history takes thousands of requests.
const NARROW_RANGE: u64 = 100;
/// Offers usually give a machine five minutes to start; the confirmations should leave it most of them. Milliseconds.
const SLOW_CONFIRMATION_MS: u64 = 120_000;

/// What a probe of one endpoint of the chain `chain_id` has found.
#[must_use]
pub fn endpoint(probe: &Result<EndpointProbe, ChainError>, config: &ChainConfig, chain_id: u64) -> Finding {
    let probe = match probe {
        Ok(probe) => probe,
        Err(error) => return Finding::of(PART, Verdict::Warning, error.to_string(), "use another endpoint"),
    };
    let (detail, remedies) =
        (format!("{}: {}", probe.label, facts(probe).join(", ")), remedies(probe, config, chain_id));
    if remedies.is_empty() {
        return Finding::ok(PART, detail);
    }
    Finding::of(PART, Verdict::Warning, detail, remedies.join("; "))
}

fn facts(probe: &EndpointProbe) -> Vec<String> {
    let mut facts = vec![format!("a block every {} ms", probe.block_ms)];
    facts.extend(probe.log_range.map(|blocks| format!("logs of {blocks} blocks at a time")));
    facts.extend(probe.logs_since.map(|block| format!("no logs before block {block}")));
    facts.extend((probe.lag > 0).then(|| format!("some answers lag by {} block(s)", probe.lag)));
    facts.extend(probe.tags.iter().map(|(tag, blocks)| format!("{} after {blocks} blocks", tag.as_str())));
    let traits = [
        (!probe.has_old_state, "prunes state"),
        (!probe.has_fee_history, "no fee history"),
        (probe.has_l1_fee, "an L1 fee"),
        (probe.is_rate_limited, "limits the rate of requests"),
    ];
    facts.extend(traits.into_iter().filter(|(holds, _)| *holds).map(|(_, text)| text.to_owned()));
    facts
}

fn remedies(probe: &EndpointProbe, config: &ChainConfig, chain_id: u64) -> Vec<String> {
    let mut remedies = Vec::new();
    if probe.logs_since.is_some() || probe.log_range.is_some_and(|blocks| blocks < NARROW_RANGE) {
        remedies.push("trades work; for whole histories, use an endpoint that serves more logs".to_owned());
    }
    let needed = probe.lag.max(Preset::of_chain(chain_id).map_or(0, |preset| preset.confirmations));
    if config.confirmations < needed {
        remedies.push(format!("raise chain.confirmations to {needed}"));
    }
    let tagged = probe.tags.iter().find(|(tag, _)| *tag == config.finality).map(|(_, blocks)| *blocks);
    if config.finality != Finality::Depth && tagged.is_none() {
        remedies.push(format!("it has no {} block: remove chain.finality", config.finality.as_str()));
    }
    let blocks_ms = config.confirmations.saturating_mul(probe.block_ms);
    let time_ms = config.confirmation_time_on(chain_id).as_secs().saturating_mul(1_000);
    let tag_ms = tagged.map_or(u64::MAX, |blocks| blocks.saturating_mul(probe.block_ms));
    let wait_ms = blocks_ms.max(time_ms).min(tag_ms);
    if wait_ms > SLOW_CONFIRMATION_MS {
        let key = if time_ms > blocks_ms { "confirmation_time" } else { "confirmations" };
        remedies.push(format!("lower chain.{key}: a lease waits {} s for them", wait_ms / 1_000));
    }
    let tip = probe.tip_wei.div_ceil(WEI_PER_GWEI);
    if tip > u128::from(config.max_tip_gwei_on(chain_id)) {
        remedies.push(format!(
            "it suggests a tip of {tip} gwei: raise chain.max_tip_gwei if transactions are refused"
        ));
    }
    remedies
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_that_does_not_suit_the_endpoint_is_named() {
        let plain = || EndpointProbe { block_ms: 2_000, ..EndpointProbe::default() };
        let quick = EndpointProbe { tags: vec![(Finality::Finalized, 3)], ..plain() };
        for (probe, settings, chain_id, remedy) in [
            (plain(), "", 8_453, None),
            (plain(), "", 137, Some("raise chain.confirmations to 24")),
            (EndpointProbe { lag: 3, ..plain() }, "", 1, Some("raise chain.confirmations to 3")),
            (plain(), "finality = 'safe'", 1, Some("it has no safe block: remove chain.finality")),
            (
                plain(),
                "confirmations = 100",
                1,
                Some("lower chain.confirmations: a lease waits 200 s for them"),
            ),
            (
                plain(),
                "confirmation_time = '3m'",
                1,
                Some("lower chain.confirmation_time: a lease waits 180 s for them"),
            ),
            (quick, "confirmations = 100\nfinality = 'finalized'", 1, None),
        ] {
            let config = toml::from_str(&format!("rpc_url = 'http://127.0.0.1'\n{settings}")).unwrap();
            assert_eq!(endpoint(&Ok(probe), &config, chain_id).remedy.as_deref(), remedy, "{settings}");
        }
    }
}
