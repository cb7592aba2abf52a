//! The bytes of a revert, as the name of the failing rule and one line for people.

use alloy::{
    primitives::{U256, utils::format_ether},
    sol_types::{Panic, Revert, SolError, SolInterface},
};
use sublet_market::text::clean;

use crate::{
    Access::AccessErrors, CloudToken::CloudTokenErrors, Market::MarketErrors, Sla::SlaErrors,
    Validators::ValidatorsErrors, infra_revert, lease_state, payment_revert, revert_reason::MarketRevert,
    second_revert,
};

/// Longest reason of a contract that is shown, in characters: whoever answers for the chain chooses it.
const MAX_REASON_CHARS: usize = 300;

/// Decodes revert data of the Market, of the token behind it, of the companions that refuse things, and Solidity's own `Error`
/// and `Panic`. `None` for data that none of them can have produced, and for an empty revert.
pub fn decode_revert(data: &[u8]) -> Option<MarketRevert> {
    if let Ok(error) = MarketErrors::abi_decode(data) {
        let name = MarketErrors::name_by_selector(error.selector())?;
        return Some(MarketRevert { name, text: market_text(error) });
    }
    if let Ok(error) = CloudTokenErrors::abi_decode(data) {
        let name = CloudTokenErrors::name_by_selector(error.selector())?;
        return Some(MarketRevert { name, text: token_text(&error) });
    }
    if let Ok(error) = AccessErrors::abi_decode(data) {
        let name = AccessErrors::name_by_selector(error.selector())?;
        return Some(MarketRevert { name, text: access_text(error) });
    }
    if let Some(refused) = infra_revert::decode(data) {
        return Some(refused);
    }
    if let Ok(error) = SlaErrors::abi_decode(data) {
        let name = SlaErrors::name_by_selector(error.selector())?;
        return Some(MarketRevert { name, text: plain(&format!("refused by the contract Sla: {error:?}")) });
    }
    if let Ok(error) = ValidatorsErrors::abi_decode(data) {
        let name = ValidatorsErrors::name_by_selector(error.selector())?;
        return Some(MarketRevert {
            name,
            text: plain(&format!("refused by the contract Validators: {error:?}")),
        });
    }
    if let Some(refused) = second_revert::decode(data).or_else(|| payment_revert::decode(data)) {
        return Some(refused);
    }
    if let Ok(Revert { reason }) = Revert::abi_decode(data) {
        return Some(MarketRevert { name: "Error", text: plain(&reason) });
    }
    let panic = Panic::abi_decode(data).ok()?;
    Some(MarketRevert { name: "Panic", text: panic.to_string() })
}

fn access_text(error: AccessErrors) -> String {
    use AccessErrors as E;
    match error {
        E::NotBuyer(e) => format!("{} is neither the lease's buyer {} nor its operator", e.sender, e.buyer),
        E::NotOwner(e) => {
            format!("{} is neither the organisation's owner {} nor its operator", e.sender, e.owner)
        }
        E::LeaseOver(e) => format!("the lease {} is over", e.lease),
        E::NoRoles(_) => {
            "no role is granted: there is nothing to take back, or revoke the grant instead".to_owned()
        }
        E::NothingChanges(e) if e.isMember => format!("{} is a member already", e.member),
        E::NothingChanges(e) => format!("{} is no member", e.member),
        E::NotSigner(e) => format!("{} is no signer of {}: see `sublet org show`", e.sender, e.council),
        E::CouncilOutOfRange(e) => {
            format!(
                "{} of {} signers: a council has 1 to 16, and needs one to all of them",
                e.needed, e.signers
            )
        }
        E::InThePast(e) => format!("the grant would end at {}, it is {}", e.until, e.nowSeconds),
        E::HalfACondition(_) => "a condition needs a token and an amount".to_owned(),
        E::TooManyOrganisations(e) => {
            format!("{} organisations have roles on this lease already: revoke those of one", e.most)
        }
    }
}

/// A contract's or an RPC's own words on one line of bearable length, fit for a terminal.
fn plain(text: &str) -> String {
    clean(&text.chars().take(MAX_REASON_CHARS).collect::<String>())
}

/// Base units as CTK, without trailing zeros.
fn ctk(amount: U256) -> String {
    let text = format_ether(amount);
    let short = text.trim_end_matches('0').trim_end_matches('.');
    format!("{short} CTK")
}

fn state(value: u8) -> String {
    lease_state(value).map_or_else(|unknown| unknown.to_string(), |state| state.to_string())
}

/// Splits by area, in the order of `IMarket.sol`.
fn market_text(error: MarketErrors) -> String {
    use MarketErrors as E;
    match error {
        E::FeeOutOfRange(e) => format!("fee of {} bps: choose {} to {}", e.feeBps, e.min, e.max),
        E::HoldOutOfRange(e) => format!("hold of {} s: choose {} to {}", e.hold, e.min, e.max),
        E::NoticeOutOfRange(e) => format!("notice of {} s: choose at most {}", e.notice, e.max),
        E::HalfLifeOutOfRange(e) => {
            format!("half-life of {} days: choose {} to {}", e.halfLifeDays, e.min, e.max)
        }
        E::RejectOutOfRange(e) => {
            format!("a reject that costs {} bps: choose {} to {}", e.rejectBps, e.min, e.max)
        }
        E::TooManyDecimals(e) => {
            format!("a token of {} decimals: choose one of at most {}", e.decimals, e.max)
        }
        E::TokenWithoutCode(e) => format!("no contract lives at {}: deploy the token first", e.token),
        E::ZeroAmount(_) => "the amount is zero".to_owned(),
        E::ZeroAddress(_) => "the zero address can be neither maker nor operator".to_owned(),
        E::InsufficientFree(e) => {
            format!("{} has {} free, {} needed: deposit first", e.maker, ctk(e.free), ctk(e.needed))
        }
        E::NotPayable(e) => {
            format!("the token has no coin for {} base units: take a multiple of {}", e.amount, e.unit)
        }
        E::LostThere(e) => format!("what is sent to {} is lost: name a wallet", e.to),
        E::NothingToFlush(_) => "nothing waits to be burned".to_owned(),
        E::ReentrancyGuardReentrantCall(_) => "the token called back".to_owned(),
        E::SafeCastOverflowedUintDowncast(e) => {
            format!("{} does not fit into {} bits", e.value, e.bits)
        }
        E::AddressEmptyCode(e) => format!("no contract lives at {}", e.target),
        E::InsufficientBalance(e) => {
            format!("the contract has {} of the chain's currency, {} needed", e.balance, e.needed)
        }
        E::FailedCall(_) => "one of the calls failed without a reason".to_owned(),
        E::SafeERC20FailedOperation(e) => format!("the token {} refused the transfer", e.token),
        other => order_text(other),
    }
}

fn order_text(error: MarketErrors) -> String {
    use MarketErrors as E;
    match error {
        E::NotSettler(e) => {
            format!("{} is neither the bid's settler {} nor its provider", e.caller, e.settler)
        }
        E::WrongBid(e) => format!("the accept is for bid {}, this bid is {}", e.accepted, e.bid),
        E::LeaseExists(e) => {
            format!("bid {} was used before, its lease is {}: sign a new bid", e.id, state(e.state))
        }
        E::AcceptIsRevoked(e) => format!("the provider has revoked its accept {}: ask again", e.accept),
        E::BidExpired(e) => format!("the bid was valid until {}, it is {}", e.validUntil, e.nowSeconds),
        E::AcceptExpired(e) => {
            format!("the accept was to be settled by {}, it is {}: ask again", e.settleBy, e.nowSeconds)
        }
        E::AcceptTooLong(e) => {
            format!("the accept runs until {}, {} is the latest allowed now", e.settleBy, e.latest)
        }
        E::SameParty(e) => format!("{} is buyer and provider", e.maker),
        E::OtherProvider(e) => format!("{} provides, the bid is for {} only", e.provider, e.wanted),
        E::OtherArbiter(e) => format!("the accept names the arbiter {}, the bid {}", e.arbiter, e.wanted),
        E::EpochMismatch(e) => {
            format!("the bid is of epoch {}, the buyer's is {}: sign again", e.bidEpoch, e.accountEpoch)
        }
        E::RateZero(_) => "the accept's rate is zero".to_owned(),
        E::RateTooHigh(e) => {
            format!("the rate {} is above the bid's {} (base units per second)", e.rate, e.maxRate)
        }
        other => terms_text(other),
    }
}

fn terms_text(error: MarketErrors) -> String {
    use MarketErrors as E;
    match error {
        E::BondTooSmall(e) => {
            format!("a bond of {}, the bid wants {}", ctk(e.bond), ctk(e.minBond))
        }
        E::BondTooLong(e) => format!("a bond of {} s, at most {} s are allowed", e.bondSeconds, e.max),
        E::DurationTooShort(e) => {
            format!("a duration of {} s, at least {} s are needed", e.duration, e.min)
        }
        E::DurationTooLong(e) => {
            format!("a duration of {} s, the accept allows {} s", e.duration, e.maxDuration)
        }
        E::MaxDurationTooLong(e) => {
            format!("a longest duration of {} s, at most {} s are allowed", e.maxDuration, e.max)
        }
        E::ActivateWithinTooLong(e) => {
            format!("{} s to activate, at most {} s are allowed", e.activateWithin, e.max)
        }
        E::PointsTooLow(e) => format!("the provider has {} points, the bid wants {}", e.points, e.minPoints),
        E::BuyerFunds(e) => format!(
            "buyer {} has {} free, the lease locks {}: deposit first",
            e.buyer,
            ctk(e.free),
            ctk(e.needed)
        ),
        E::ProviderFunds(e) => format!(
            "provider {} has {} free, the bond is {}: deposit first",
            e.provider,
            ctk(e.free),
            ctk(e.needed)
        ),
        E::BidSignatureInvalid(e) => {
            format!("the bid is signed by {}, who cannot sign for buyer {}", signer(e.signer), e.buyer)
        }
        E::AcceptSignatureInvalid(e) => {
            format!("the accept is signed by {}, who cannot sign for {}", signer(e.signer), e.provider)
        }
        other => lease_text(other),
    }
}

fn signer(address: alloy::primitives::Address) -> String {
    if address.is_zero() { "nobody (malformed signature)".to_owned() } else { address.to_string() }
}

fn lease_text(error: MarketErrors) -> String {
    use MarketErrors as E;
    match error {
        E::WrongState(e) => {
            format!("lease {} is {}, the call needs it {}", e.id, state(e.state), state(e.needed))
        }
        E::NotBuyer(e) => format!("{} is not the buyer {} or its operator", e.caller, e.buyer),
        E::NotProvider(e) => format!("{} is not the provider {} or its operator", e.caller, e.provider),
        E::NotArbiter(e) => format!("{} is not the lease's arbiter {}", e.caller, e.arbiter),
        E::ActivationLate(e) => {
            format!("activation was possible until {}, it is {}", e.activateBy, e.nowSeconds)
        }
        E::AbortEarly(e) => {
            format!("only the provider may abort until {}, it is {}", e.activateBy, e.nowSeconds)
        }
        E::LeaseOver(e) => format!("the lease was funded until {}, it is {}", e.fundedUntil, e.nowSeconds),
        E::CallExpired(e) => {
            format!("the signed call was valid until {}, it is {}: sign again", e.validUntil, e.nowSeconds)
        }
        E::CallWasMade(e) => format!("the signed call {} was made before", e.call),
        E::CallSignatureInvalid(e) => {
            format!("the call is signed by {}, not by {}", signer(e.signer), e.from)
        }
        E::ZeroSeconds(_) => "a top-up of zero seconds".to_owned(),
        E::TopUpTooLong(e) => {
            format!("funded until {} would be beyond the lease's end {}", e.fundedUntil, e.maxEnd)
        }
        E::FinishEarly(e) => format!("finish is possible from {}, it is {}", e.earliest, e.nowSeconds),
        E::NothingToClaim(_) => "no lease has seconds to pay yet".to_owned(),
        // The areas above have taken all others; a new error of the ABI lands here until it has its line.
        other => format!("{other:?}"),
    }
}

fn token_text(error: &CloudTokenErrors) -> String {
    use CloudTokenErrors as E;
    match error {
        E::ERC20InsufficientBalance(e) => {
            format!("{} has {} in its wallet, {} needed", e.sender, ctk(e.balance), ctk(e.needed))
        }
        E::ERC20InsufficientAllowance(e) => {
            format!("{} may move {}, {} needed: approve first", e.spender, ctk(e.allowance), ctk(e.needed))
        }
        other => format!("{other:?}"),
    }
}

#[cfg(test)]
mod tests {
    use alloy::primitives::{Address, B256};
    use alloy::sol_types::Panic;

    use super::*;
    use crate::{CloudToken, Market};

    /// Every error of the Market, with all values zero.
    fn all_market_errors() -> impl Iterator<Item = Vec<u8>> {
        MarketErrors::selectors().map(|selector| [selector.as_slice(), &[0; 32 * 4]].concat())
    }

    #[test]
    fn every_error_of_the_market_has_its_own_line() {
        let mut seen = 0;
        for data in all_market_errors() {
            let revert = decode_revert(&data).unwrap();
            assert!(!revert.text.contains('{'), "{} has only its debug form: {}", revert.name, revert.text);
            assert!(!revert.text.contains('\n'), "{}", revert.name);
            seen += 1;
        }
        assert!(seen > 40, "only {seen} errors");
    }

    #[test]
    fn the_values_are_in_the_line() {
        let error = Market::BuyerFunds {
            buyer: Address::repeat_byte(7),
            free: U256::from(1_500_000_000_000_000_000_u64),
            needed: U256::from(2_000_000_000_000_000_000_u64),
        };
        let revert = decode_revert(&error.abi_encode()).unwrap();
        assert_eq!(revert.name, "BuyerFunds");
        assert!(revert.text.contains("has 1.5 CTK free, the lease locks 2 CTK"), "{}", revert.text);
    }

    #[test]
    fn states_are_words() {
        let error = Market::WrongState { id: B256::ZERO, state: 1, needed: 2 };
        let revert = decode_revert(&error.abi_encode()).unwrap();
        assert!(revert.text.ends_with("is opened, the call needs it active"), "{}", revert.text);
    }

    #[test]
    fn errors_of_the_token_come_through() {
        let error = CloudToken::ERC20InsufficientAllowance {
            spender: Address::ZERO,
            allowance: U256::ZERO,
            needed: U256::from(10).pow(U256::from(18)),
        };
        let revert = decode_revert(&error.abi_encode()).unwrap();
        assert_eq!(revert.name, "ERC20InsufficientAllowance");
        assert!(revert.text.ends_with("0 CTK, 1 CTK needed: approve first"), "{}", revert.text);
    }

    #[test]
    fn plain_reverts_and_panics_have_names() {
        let revert = decode_revert(&Revert::from("no").abi_encode()).unwrap();
        assert_eq!((revert.name, revert.text.as_str()), ("Error", "no"));
        let long = format!("two\nlines, \u{1b}[31mred{}", "x".repeat(1_000));
        let revert = decode_revert(&Revert::from(long.as_str()).abi_encode()).unwrap();
        assert!(revert.text.starts_with("two lines,  [31mredx"), "{}", revert.text);
        assert_eq!(revert.text.len(), MAX_REASON_CHARS);
        let panic = Panic { code: U256::from(0x11) };
        assert_eq!(decode_revert(&panic.abi_encode()).unwrap().name, "Panic");
    }

    #[test]
    fn foreign_data_is_none() {
        assert_eq!(decode_revert(&[]), None);
        assert_eq!(decode_revert(&[1, 2, 3, 4, 5]), None);
    }
}
