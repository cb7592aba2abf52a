//! Names in documents become parts of host names and names of networks: `shop-web-1`, `web-1.shop`.

use crate::model::MAX_NAME_BYTES;

/// Longest name of a group: with that of its deployment and a number, it fits into a host name.
const MAX_GROUP_NAME_BYTES: usize = 40;

/// A name as host names can have it: `My_Server` is `my-server`.
pub(crate) fn plain_name(name: &str) -> String {
    name.to_ascii_lowercase().replace(['_', '.', ' '], "-")
}

fn check(name: &str, what: &str, most: usize) -> Result<String, String> {
    let plain = plain_name(name);
    let starts_well = plain.starts_with(|first: char| first.is_ascii_lowercase()) && !plain.ends_with('-');
    let is_plain = plain.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    if starts_well && is_plain && plain.len() <= most {
        return Ok(plain);
    }
    Err(format!(
        "{name:?} cannot name {what}: write 1 to {most} letters, digits, - and _, a letter first, as machines are called by it"
    ))
}

pub(super) fn of_group(name: &str) -> Result<String, String> {
    check(name, "a node template", MAX_GROUP_NAME_BYTES)
}

pub(super) fn of_deployment(name: &str) -> Result<String, String> {
    check(name, "a deployment", MAX_NAME_BYTES).map_err(|text| text + "; --name takes its place")
}

/// The name of a deployment that has only that of its file, cut to the longest one.
pub(super) fn of_file(stem: &str) -> Option<String> {
    let cut: String = plain_name(stem).chars().take(MAX_NAME_BYTES).collect();
    of_deployment(cut.trim_end_matches('-')).ok()
}
