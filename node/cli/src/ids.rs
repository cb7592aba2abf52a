//! Ids as people type them: whole, or as many of their first digits as tell one from the others, or the name of a machine.
//!
//! A buyer gives its machine a name, and its provider's commands see that name too. So a name never wins over the digits of
//! another id, which a spiteful buyer would choose as a name: where both fit, nobody is chosen.

use alloy_primitives::{B256, hex};
use sublet_api::types::{LeaseInfo, Role};
use sublet_base::ssh_config::DOMAIN;

use crate::{
    errors::{Refused, refuse},
    output::Room,
};

/// Fewer digits are a typing error more often than not.
const LEAST_DIGITS: usize = 4;
/// What lists show, unless more are needed to tell ids apart.
const SHOWN_DIGITS: usize = 8;
/// Ids that an error names.
const NAMED: usize = 4;

/// What can be meant: an id's hexadecimal digits, and the name that the machine has now.
pub(crate) type Choice<'a> = (String, Option<&'a str>);

/// A whole id.
pub(crate) fn whole(text: &str) -> Option<B256> {
    bare(text).parse().ok()
}

/// Whether a text names this id by its digits, and not by a machine's name.
pub(crate) fn is_prefix(text: &str, id: B256) -> bool {
    matches!(pick(text, &[(hex::encode(id), None)]), Ok(Some(_)))
}

fn bare(text: &str) -> &str {
    text.strip_suffix(&format!(".{DOMAIN}")).unwrap_or(text)
}

/// Which of `choices` is meant; `None` if none is.
///
/// # Errors
/// Several are.
pub(crate) fn pick(text: &str, choices: &[Choice<'_>]) -> Result<Option<usize>, Refused> {
    let text = bare(text);
    let lower = text.to_ascii_lowercase();
    let digits = lower.strip_prefix("0x");
    let name = if digits.is_some() { None } else { Some(text) };
    let digits = Some(digits.unwrap_or(&lower)).filter(|digits| {
        digits.len() >= LEAST_DIGITS && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
    });
    let means = |(id, called): &Choice<'_>| {
        digits.is_some_and(|digits| id.starts_with(digits)) || (name.is_some() && *called == name)
    };
    let mut meant = choices.iter().enumerate().filter(|(_, choice)| means(choice));
    let Some((found, first)) = meant.next() else { return Ok(None) };
    let others: Vec<String> = meant.map(|(_, (id, _))| id.clone()).collect();
    if others.is_empty() {
        return Ok(Some(found));
    }
    let all: Vec<String> = std::iter::once(first.0.clone()).chain(others).collect();
    let shown = shortened(&all);
    let more = if shown.len() > NAMED { ", …" } else { "" };
    let named = shown.iter().take(NAMED).map(|id| format!("0x{id}")).collect::<Vec<_>>().join(", ");
    refuse!("'{text}' has {} matches: {named}{more}; give more digits", all.len())
}

/// [`pick`] among things that have an id and no name.
pub(crate) fn find<T>(text: &str, all: Vec<T>, id: impl Fn(&T) -> B256) -> Result<Option<T>, Refused> {
    let choices: Vec<Choice<'_>> = all.iter().map(|one| (hex::encode(id(one)), None)).collect();
    Ok(pick(text, &choices)?.and_then(|found| all.into_iter().nth(found)))
}

/// The choices among leases. Only a machine that runs has its name; of the two leases that one of ours has while it moves, that in
/// which it answers.
pub(crate) fn of_leases(leases: &[LeaseInfo]) -> Vec<Choice<'_>> {
    let is_bought = |lease: &LeaseInfo| lease.role == Role::Buyer && lease.ended.is_none();
    let stands_for = |other: &LeaseInfo, lease: &LeaseInfo| match (&other.access, &lease.access) {
        // With another host key it is another machine, and the name means two.
        (Some(theirs), Some(ours)) => theirs.host_key == ours.host_key && other.started_at > lease.started_at,
        (None, None) => other.started_at > lease.started_at,
        (theirs, _) => theirs.is_some(),
    };
    let is_elsewhere = |lease: &LeaseInfo| {
        let mut same = leases.iter().filter(|other| other.name == lease.name && is_bought(other));
        is_bought(lease) && same.any(|other| stands_for(other, lease))
    };
    let is_named = |lease: &LeaseInfo| lease.ended.is_none() && !is_elsewhere(lease);
    leases
        .iter()
        .map(|lease| (hex::encode(lease.id), lease.name.as_deref().filter(|_| is_named(lease))))
        .collect()
}

/// Whether a lease that this account bought has ended under this name.
pub(crate) fn was_called(lease: &LeaseInfo, text: &str) -> bool {
    lease.role == Role::Buyer && lease.ended.is_some() && lease.name.as_deref() == Some(bare(text))
}

/// The first digits of each id, as many as tell all of them apart.
pub(crate) fn shortened(ids: &[String]) -> Vec<String> {
    let mut sorted: Vec<&String> = ids.iter().collect();
    sorted.sort_unstable();
    sorted.dedup();
    let common = |a: &str, b: &str| a.bytes().zip(b.bytes()).take_while(|(a, b)| a == b).count();
    let shared = sorted.iter().zip(sorted.iter().skip(1)).map(|(a, b)| common(a, b)).max().unwrap_or(0);
    let digits = SHOWN_DIGITS.max(shared + 1);
    ids.iter().map(|id| id.get(..digits).unwrap_or(id).to_owned()).collect()
}

/// Returns how a list of these ids shows each of them: whole where there is room.
pub(crate) fn listed(ids: impl Iterator<Item = B256>, room: Room) -> impl Fn(B256) -> String {
    let digits = shortened(&ids.map(hex::encode).collect::<Vec<_>>()).first().map_or(0, String::len);
    move |id| if room.is_wide() { id.to_string() } else { format!("{:.digits$}", hex::encode(id)) }
}

/// What a hint calls a confirmed lease: its machine's name, or the first digits of its id.
pub(crate) fn called(id: B256, name: Option<&str>) -> String {
    name.map_or_else(|| format!("0x{:.SHOWN_DIGITS$}", hex::encode(id)), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADA: &str = "9eadc9c4d523dee2";
    const BEN: &str = "9eadc9c4ffffffff";
    const CLEO: &str = "abcd000011112222";

    fn meant(text: &str) -> Result<Option<usize>, Refused> {
        let all = [
            (ADA.into(), Some("web1")),
            (BEN.into(), Some("beef")),
            (CLEO.into(), None),
            ("beef00".into(), None),
        ];
        pick(text, &all)
    }

    #[test]
    fn first_digits_and_names_mean_one_or_nobody() {
        for (text, found) in [
            ("web1", Some(0)),
            ("web1.sublet", Some(0)),
            ("9eadc9c4d", Some(0)),
            ("0x9EADC9C4F", Some(1)),
            ("abcd", Some(2)),
            ("abc", None),
            ("0xweb1", None),
            ("0xbeef", Some(3)),
            ("nobody", None),
        ] {
            assert_eq!(meant(text).unwrap(), found, "{text}");
        }
        let said = meant("9ead").unwrap_err().to_string();
        assert!(said.contains("0x9eadc9c4d, 0x9eadc9c4f") && said.contains("more digits"), "{said}");
    }

    #[test]
    fn a_machine_that_is_called_like_another_lease_is_not_taken_for_it() {
        let said = meant("beef").unwrap_err().to_string();
        assert!(said.contains("has 2 matches"), "{said}");
    }

    #[test]
    fn lists_show_as_many_digits_as_are_needed() {
        let ids = |ids: &[&str]| shortened(&ids.iter().map(ToString::to_string).collect::<Vec<_>>());
        assert_eq!(ids(&[ADA, CLEO]), ["9eadc9c4", "abcd0000"]);
        assert_eq!(ids(&[ADA, BEN]), ["9eadc9c4d", "9eadc9c4f"]);
        assert_eq!(ids(&[ADA, ADA]), ["9eadc9c4", "9eadc9c4"]);
    }
}
