//! Keys of earlier releases that the configuration still accepts.

use alloy_primitives::Address;
use toml::{Table, Value};

/// Keys with two names, each a serde alias of the other: section, name, name.
const ALIASES: [(&str, &str, &str); 1] = [("provider", "max_offline", "max_blind")];

/// The other name of a key. An override replaces the file's value under either name.
pub(super) fn other_name(sections: &[String], key: &str) -> Option<&'static str> {
    let [section] = sections else { return None };
    ALIASES.iter().filter(|alias| section == alias.0).find_map(|&(_, one, other)| {
        [(one, other), (other, one)].into_iter().find(|names| names.0 == key).map(|names| names.1)
    })
}

/// Removes `provider.aws.provider`, and tells whether it was there.
///
/// It kept providers in one AWS account apart. The adapter does that by the node's key and market, so the value is
/// checked and not used.
///
/// # Errors
/// The value is not an address.
pub(super) fn remove_unused(table: &mut Table) -> Result<bool, toml::de::Error> {
    let aws = table.get_mut("provider").and_then(|provider| provider.get_mut("aws"));
    match aws.and_then(Value::as_table_mut).and_then(|aws| aws.remove("provider")) {
        Some(value) => value.try_into::<Address>().map(|_| true),
        None => Ok(false),
    }
}
