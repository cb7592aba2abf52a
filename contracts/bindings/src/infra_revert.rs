//! Why the contracts of an application refused a call, in words.

use alloy::{primitives::Address, sol_types::SolInterface};

use crate::{
    Application::ApplicationErrors, Governance::GovernanceErrors, Treasury::TreasuryErrors,
    revert_reason::MarketRevert,
};

/// `None` for data that none of the contracts can have produced.
pub(crate) fn decode(data: &[u8]) -> Option<MarketRevert> {
    if let Ok(error) = ApplicationErrors::abi_decode(data) {
        let name = ApplicationErrors::name_by_selector(error.selector())?;
        return Some(MarketRevert { name, text: application_text(&error).unwrap_or_else(|| plain(name)) });
    }
    if let Ok(error) = TreasuryErrors::abi_decode(data) {
        let name = TreasuryErrors::name_by_selector(error.selector())?;
        return Some(MarketRevert { name, text: treasury_text(&error).unwrap_or_else(|| plain(name)) });
    }
    let error = GovernanceErrors::abi_decode(data).ok()?;
    let name = GovernanceErrors::name_by_selector(error.selector())?;
    Some(MarketRevert { name, text: governance_text(&error).unwrap_or_else(|| plain(name)) })
}

/// What has no words of its own has a name that says it.
fn plain(name: &str) -> String {
    format!("{name}: see docs/workloads/applications.md")
}

fn application_text(error: &ApplicationErrors) -> Option<String> {
    use ApplicationErrors as E;
    let text = match error {
        E::NotManager(e) => {
            const MODULES: [&str; 4] = ["settings", "images", "the specification", "security"];
            let module = MODULES.get(usize::from(e.module)).copied().unwrap_or("this");
            format!("{} changes {module}, not {}: put it to the vote, or ask there", e.manager, e.caller)
        }
        E::SeatsOutOfRange(e) => format!("{} slots: take {} to {}", e.seats, e.least, e.most),
        E::AlreadyJoined(e) => {
            format!("{} has slots here already: leave first to take another number", e.host)
        }
        E::NotJoined(e) => {
            format!("{} is no host of this application, or has left: see `sublet infra status`", e.host)
        }
        E::NoRoom(e) => format!("there are {} hosts, which is the most: wait until one leaves", e.hosts),
        E::IsBlocked(e) => {
            let account = Address::from_word(e.what);
            let what = if account.into_word() == e.what { account.to_string() } else { e.what.to_string() };
            format!("{what} is blocked: ask who manages the application's security")
        }
        E::StakeHeld(e) if e.freeAt == 0 => {
            "the stake is held as long as its host has not left: leave first".to_owned()
        }
        E::StakeHeld(e) => {
            format!(
                "the stake is free at {} (Unix time), and from epoch {} on; this is epoch {}. It is free 30 days after that time in any case",
                e.freeAt, e.until, e.epoch
            )
        }
        E::WaitForEpoch(e) => {
            format!("the next epoch is being dealt without this host: say it again in epoch {}", e.next)
        }
        E::Overtaken(e) => {
            format!(
                "the change was made for version {}, and {} is there by now: compare again",
                e.from, e.current
            )
        }
        E::NotTreasury(e) => {
            format!("only the treasury does this by what validators attest, not {}", e.caller)
        }
        E::DocumentTooLong(e) => format!("{} bytes: at most {} fit", e.bytes_, e.most),
        E::BadGroups(e) => format!("{} workers: give from 1 to {}", e.workers, e.most),
        E::NotDue(e) if e.dueAt == 0 => "the epoch is being dealt already".to_owned(),
        E::NotDue(e) => format!("the epoch lasts until {} (Unix time), or there are too few slots", e.dueAt),
        E::BadSettings(_) => "the settings are out of bounds: see docs/workloads/applications.md".to_owned(),
        _ => return None,
    };
    Some(text)
}

fn treasury_text(error: &TreasuryErrors) -> Option<String> {
    use TreasuryErrors as E;
    let text = match error {
        E::NothingDue(_) => {
            "nothing is due yet: what a host has earned can be lost for two epochs, see `sublet infra status`"
                .to_owned()
        }
        E::NotNow(e) => {
            format!("round {} is attested in it and the next one, and this is {}", e.round, e.current)
        }
        E::NoQuorum(e) => format!("{} validators have said so, {} are needed", e.votes, e.needed),
        E::AmountNotWhole(e) => {
            format!("{} of {} have arrived: the token keeps a part of each transfer", e.arrived, e.amount)
        }
        _ => return None,
    };
    Some(text)
}

fn governance_text(error: &GovernanceErrors) -> Option<String> {
    use GovernanceErrors as E;
    let text = match error {
        E::GovernorInsufficientProposerVotes(e) => {
            format!(
                "{} has {} votes, and a proposal takes {}: join first, and wait for the next block",
                e.proposer, e.votes, e.threshold
            )
        }
        E::GovernorAlreadyCastVote(e) => format!("{} has voted already", e.voter),
        E::GovernorUnexpectedProposalState(_) => {
            "the proposal is not where this can be done: see `sublet infra status`".to_owned()
        }
        E::OnlyTheApplication(e) => format!("a vote can change the application alone, not {}", e.target),
        _ => return None,
    };
    Some(text)
}

#[cfg(test)]
mod tests {
    use alloy::{primitives::B256, sol_types::SolError as _};

    use super::*;

    #[test]
    fn a_block_names_an_account_by_its_address_and_anything_else_by_its_hash() {
        let text = |what| decode(&crate::Application::IsBlocked { what }.abi_encode()).unwrap().text;
        let (account, hash) = (Address::repeat_byte(0x11), B256::repeat_byte(0x22));
        assert!(text(account.into_word()).starts_with(&format!("{account} is blocked")));
        assert!(text(hash).starts_with(&format!("{hash} is blocked")));
    }
}
