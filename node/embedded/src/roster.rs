//! Who belongs to the market. The founder changes that by transactions to an address without code, so every copy has the same
//! list at the same block.

use std::collections::BTreeSet;

use alloy::consensus::Transaction as _;
use alloy_primitives::{Address, B256, address};
use serde::{Deserialize, Serialize};

use crate::{Credit, MemberError, Transaction};

/// Where the founder sends a [`Change`], as JSON.
pub(crate) const ROSTER: Address = address!("0x00000000000000000000000000000000005b1e70");

const MAX_NAME_BYTES: usize = 32;
/// The name of the account that holds the supply.
const FOUNDER: &str = "founder";

/// The members and the open invitations.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Roster {
    /// The node that makes the blocks.
    pub host: Option<B256>,
    /// How many hosts the market has had.
    pub term: u64,
    /// How many changes it has had.
    pub version: u64,
    /// In the order in which they have joined, with those that were removed.
    pub members: Vec<Member>,
    /// Those that nobody has used.
    pub invitations: Vec<Invitation>,
}

/// One node with its account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Member {
    /// Unique among those that are not removed.
    pub name: String,
    /// Its node's ed25519 key.
    pub node: B256,
    /// Its wallet's address.
    pub account: Address,
    /// Unix seconds.
    pub joined_at: u64,
    /// Unix seconds.
    pub removed_at: Option<u64>,
    /// What it gets each month, base units.
    #[serde(with = "sublet_market::text_number")]
    pub monthly: u128,
    /// When it last got that, Unix seconds.
    pub paid_at: u64,
    /// All that it has got, base units.
    #[serde(with = "sublet_market::text_number")]
    pub granted: u128,
}

/// Admits one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Invitation {
    /// The name that its member gets.
    pub name: String,
    /// The ed25519 key whose secret is in the code.
    pub ticket: B256,
    /// What its member gets.
    pub credit: Credit,
    /// Unix seconds.
    pub expires_at: u64,
}

/// What a transaction to [`ROSTER`] does. A release ignores those that it does not know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Change {
    /// It replaces an invitation of the same name.
    Invite(Invitation),
    Admit {
        name: String,
        node: B256,
        account: Address,
    },
    /// A member or an invitation.
    Remove {
        name: String,
    },
    /// Records a deposit of the same block. A monthly one also sets what later months bring.
    Grant {
        name: String,
        credit: Credit,
    },
    /// Sets what later months bring, in base units.
    Monthly {
        name: String,
        #[serde(with = "sublet_market::text_number")]
        amount: u128,
    },
    Host {
        node: B256,
    },
}

impl Roster {
    /// The members that are not removed.
    pub fn current(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.removed_at.is_none())
    }

    /// The current member of this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&Member> {
        self.current().find(|member| member.name == name)
    }

    /// The current member with this node.
    #[must_use]
    pub fn of_node(&self, node: B256) -> Option<&Member> {
        self.current().find(|member| member.node == node)
    }

    /// A node's name, also if it was removed.
    #[must_use]
    pub fn name_of(&self, node: B256) -> &str {
        self.members
            .iter()
            .rfind(|member| member.node == node)
            .map_or("an unknown node", |member| &member.name)
    }

    /// Each account with its name, the earliest first, and that of the `founder`.
    pub fn names(&self, founder: Address) -> impl Iterator<Item = (Address, String)> {
        let members = self.members.iter().map(|member| (member.account, member.name.clone()));
        members.chain([(founder, FOUNDER.to_owned())])
    }

    /// The invitations that have not expired by `now`.
    pub fn open(&self, now: u64) -> impl Iterator<Item = &Invitation> {
        self.invitations.iter().filter(move |invitation| now < invitation.expires_at)
    }

    /// The keys that may connect: members' nodes, and the tickets of open invitations.
    #[must_use]
    pub fn admitted(&self, now: u64) -> BTreeSet<B256> {
        self.current().map(|member| member.node).chain(self.open(now).map(|it| it.ticket)).collect()
    }

    /// Whether this list is later in the market's history than `other`.
    pub(crate) fn is_newer_than(&self, other: &Self) -> bool {
        (self.term, self.version) > (other.term, other.version)
    }

    pub(crate) fn change_in(tx: &Transaction, founder: Address) -> Option<Change> {
        let is_change = tx.from == founder && tx.envelope.to() == Some(ROSTER);
        is_change.then(|| serde_json::from_slice(tx.envelope.input()).ok())?
    }

    /// The host has checked the change, and what makes no sense changes nothing.
    pub(crate) fn apply(&mut self, change: Change, now: u64) {
        self.version += 1;
        self.invitations.retain(|invitation| now < invitation.expires_at);
        match change {
            Change::Invite(invitation) => {
                self.invitations.retain(|other| other.name != invitation.name);
                self.invitations.push(invitation);
            }
            Change::Admit { name, node, account } => {
                self.invitations.retain(|other| other.name != name);
                // An account that joins again has one record.
                let granted =
                    self.members.extract_if(.., |it| it.account == account).map(|it| it.granted).sum();
                let joined_at = now;
                let member = Member {
                    name,
                    node,
                    account,
                    joined_at,
                    removed_at: None,
                    monthly: 0,
                    paid_at: 0,
                    granted,
                };
                self.members.push(member);
            }
            Change::Remove { name } => {
                self.invitations.retain(|other| other.name != name);
                self.change(&name, |member| member.removed_at = Some(now));
            }
            Change::Grant { name, credit } => self.change(&name, |member| {
                member.granted = member.granted.saturating_add(credit.amount);
                if credit.is_monthly {
                    member.monthly = credit.amount;
                    member.paid_at = now;
                }
            }),
            Change::Monthly { name, amount } => self.change(&name, |member| member.monthly = amount),
            Change::Host { node } => {
                self.host = Some(node);
                self.term += 1;
            }
        }
    }

    fn change(&mut self, name: &str, change: impl FnOnce(&mut Member)) {
        if let Some(member) = self.members.iter_mut().find(|it| it.name == name && it.removed_at.is_none()) {
            change(member);
        }
    }
}

/// Checks the name of a member or a market. One that begins with a letter is never taken for an address or a flag.
///
/// # Errors
/// [`MemberError::BadName`]
pub fn check_name(name: &str) -> Result<(), MemberError> {
    let is_plain =
        name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    if is_plain
        && name != FOUNDER
        && name.len() <= MAX_NAME_BYTES
        && name.starts_with(|first: char| first.is_ascii_lowercase())
    {
        return Ok(());
    }
    Err(MemberError::BadName(name.chars().take(2 * MAX_NAME_BYTES).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invite(name: &str, ticket: u8, expires_at: u64) -> Change {
        let ticket = B256::repeat_byte(ticket);
        Change::Invite(Invitation { name: name.into(), ticket, credit: Credit::once(1), expires_at })
    }

    fn admit(name: &str, key: u8) -> Change {
        Change::Admit { name: name.into(), node: B256::repeat_byte(key), account: Address::repeat_byte(key) }
    }

    fn admitted(roster: &Roster, now: u64) -> Vec<u8> {
        roster.admitted(now).iter().map(|key| key[0]).collect()
    }

    #[test]
    fn a_ticket_admits_until_it_is_used_replaced_withdrawn_or_expired() {
        let mut roster = Roster::default();
        for change in [invite("a", 1, 100), invite("b", 2, 100), invite("c", 3, 100), invite("d", 4, 50)] {
            roster.apply(change, 0);
        }
        assert_eq!((admitted(&roster, 49), admitted(&roster, 50)), (vec![1, 2, 3, 4], vec![1, 2, 3]));
        for change in [admit("a", 10), invite("b", 5, 100), Change::Remove { name: "c".into() }] {
            roster.apply(change, 60);
        }
        assert_eq!(admitted(&roster, 60), [5, 10]);
    }

    #[test]
    fn a_removed_member_keeps_its_record_and_its_name_can_be_given_again() {
        let mut roster = Roster::default();
        let grant = |credit| Change::Grant { name: "a".into(), credit };
        let remove = Change::Remove { name: "a".into() };
        for change in
            [admit("a", 1), grant(Credit::monthly(5)), remove, admit("a", 2), grant(Credit::once(7))]
        {
            roster.apply(change, 9);
        }
        let seen: Vec<_> = roster.members.iter().map(|it| (it.granted, it.monthly, it.removed_at)).collect();
        assert_eq!(seen, [(5, 5, Some(9)), (7, 0, None)]);
        assert_eq!((admitted(&roster, 9), roster.name_of(B256::repeat_byte(1))), (vec![2], "a"));
        for change in [Change::Remove { name: "a".into() }, admit("b", 2)] {
            roster.apply(change, 9);
        }
        let seen: Vec<_> = roster.members.iter().map(|it| (it.name.as_str(), it.granted)).collect();
        assert_eq!(seen, [("a", 5), ("b", 7)], "an account that joins again has one record");
    }

    #[test]
    fn a_name_is_a_plain_word() {
        assert_eq!(["ada", "lab-3"].map(check_name), [Ok(()), Ok(())]);
        for name in ["", "Ada", "0xab", "-f", "a b", "zoë", "=cmd", "founder", &"a".repeat(33)] {
            assert!(check_name(name).is_err(), "{name}");
        }
    }
}
