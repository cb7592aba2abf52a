//! What a call of an application would do, read from its bytes: what its proposer writes beside it may be anything.

use alloy::sol_types::SolInterface as _;
use alloy_primitives::{Address, keccak256};
use sublet_chain::{Application, ChainError, artifacts_in, specify};
use sublet_contracts::{
    Application::{ApplicationCalls as Calls, specifyCall},
    IApplication::Settings,
};
use sublet_infra::Specification;
use sublet_market::{Token, amount::format_amount};

const UNREADABLE: &str = "WARNING: a call that this version cannot explain";
/// As the contract numbers them.
const MODULES: [&str; 4] = ["core", "artifacts", "topology", "security"];

/// For people, in one line or some.
pub async fn effect(application: &Application, token: &Token, call: &[u8]) -> Result<String, ChainError> {
    let amount = |coins: u128| format_amount(token.base_units(coins));
    let is_first = application.version == sublet_chain::Version::First;
    let text = match Calls::abi_decode(call) {
        Ok(Calls::specify(call)) => specified(application, &call).await?,
        Ok(Calls::publish(call)) => images(&call.artifacts_),
        Ok(Calls::change(call)) => {
            let Settings {
                seatStake,
                leastSeats,
                mostHosts,
                drawBlocks,
                epochSeconds,
                leaveSeconds,
                mostMisses,
                pay,
            } = call.settings_;
            let [stake, pay] = [seatStake, pay].map(|coins| amount(coins.to()));
            let drawn =
                if is_first { format!(" and is drawn {drawBlocks} blocks ahead") } else { String::new() };
            Some(format!(
                "a slot takes {stake}, a worker earns {pay}; an epoch lasts {epochSeconds} s{drawn}; at most {mostHosts} hosts \
                 of at least {leastSeats} slots, who leave in {leaveSeconds} s and are out after {mostMisses} misses"
            ))
        }
        Ok(Calls::entrust(call)) => {
            let manager = match call.manager_ {
                Address::ZERO => "governance".to_owned(),
                own if own == application.address => "the committee".to_owned(),
                account => account.to_string(),
            };
            MODULES.get(usize::from(call.module)).map(|module| format!("entrust {module} to {manager}"))
        }
        Ok(Calls::expel(call)) => {
            let bound = if is_first || call.forfeit.is_zero() {
                ""
            } else {
                ", a tenth at most, unless it leaves in time"
            };
            Some(format!(
                "expel {}, and burn {} of its stake{bound}",
                call.account,
                amount(call.forfeit.to())
            ))
        }
        Ok(Calls::setBlocked(call)) => {
            Some(format!("{} {}", if call.blocked_ { "block" } else { "unblock" }, call.what))
        }
        Ok(Calls::setCommittee(call)) => {
            Some(format!("make {} of {:?} the committee", call.needed, call.members_))
        }
        // The Governor's id of a proposal is the hash of the same bytes.
        Ok(Calls::veto(call)) => Some(format!("veto the proposal {}", keccak256(&call.proposal))),
        _ => None,
    };
    Ok(text.unwrap_or_else(|| UNREADABLE.to_owned()))
}

/// Nothing unless groups and images are those of the document.
async fn specified(application: &Application, call: &specifyCall) -> Result<Option<String>, ChainError> {
    let old = match application.specification(call.from).await {
        Ok(old) => old,
        Err(error) if error.is_retryable() => return Err(error),
        Err(_) => return Ok(None),
    };
    let before = old.as_ref().map(|old| old.text.as_str()).unwrap_or_default();
    let told = || {
        let (head, rest) = before.as_bytes().split_at_checked(call.splice.offset.try_into().ok()?)?;
        let tail = rest.get(call.splice.removed.try_into().ok()?..)?;
        let text = String::from_utf8([head, &call.splice.inserted, tail].concat()).ok()?;
        let new = Specification::read_published(&text)
            .ok()
            .filter(|new| specify(new, call.from, before) == *call)?;
        let mut lines: Vec<_> = new.changes(old.as_ref()).iter().map(ToString::to_string).collect();
        lines.push(format!("from version {} to the document {}", call.from, call.digest));
        lines.push(images(&call.artifacts_)?);
        Some(lines.join("\n"))
    };
    Ok(told())
}

fn images(encoded: &[u8]) -> Option<String> {
    let each = artifacts_in(encoded).ok()?.into_iter().map(|one| {
        let checksum = one.sha256.map(|sum| format!(" (SHA-256 {sum:x})")).unwrap_or_default();
        format!("{:?} is {:?}{checksum}", one.name, one.uri)
    });
    Some(format!("images: {}", each.collect::<Vec<_>>().join(", ")))
}
