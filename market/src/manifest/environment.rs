//! The environment variables and files that a machine gets at its first boot, in addition to user data.

use std::collections::BTreeMap;

use alloy_primitives::Bytes;
use serde::{Deserialize, Serialize};

use super::ManifestError;
use crate::limits::{MAX_FILE_PATH_BYTES, MAX_FILES, MAX_VARIABLE_BYTES, MAX_VARIABLES};

/// Variables by their names.
pub type Environment = BTreeMap<String, String>;
/// Files by their absolute paths.
pub type Files = BTreeMap<String, MachineFile>;

/// The longest name of a variable, in bytes.
const MAX_NAME_BYTES: usize = 64;
/// What a file's mode can have: read, write, execute, and the three bits above them.
const MODES: u16 = 0o7777;

/// A file that a machine has from its first start on. It is root's.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MachineFile {
    /// Its content. JSON has it in hexadecimal, with the prefix `0x`.
    pub content: Bytes,
    /// Its permissions. JSON has them as a string of octal digits, `"0644"` by default.
    #[serde(default = "readable", with = "octal")]
    pub mode: u16,
}

fn readable() -> u16 {
    0o644
}

/// Checks names and values.
///
/// # Errors
/// [`ManifestError::Variables`], [`ManifestError::Variable`].
pub fn check_environment(all: &Environment) -> Result<(), ManifestError> {
    if all.len() > MAX_VARIABLES {
        return Err(ManifestError::Variables(all.len()));
    }
    let in_name = |b: u8| b.is_ascii_alphanumeric() || b == b'_';
    let is_name = |name: &str| {
        (1..=MAX_NAME_BYTES).contains(&name.len())
            && name.bytes().all(in_name)
            && !name.starts_with(|c: char| c.is_ascii_digit())
    };
    let is_value = |value: &str| value.len() <= MAX_VARIABLE_BYTES && !value.contains(char::is_control);
    let wrong = all.iter().zip(0..).find(|((name, value), _)| !is_name(name) || !is_value(value));
    wrong.map_or(Ok(()), |(_, at)| Err(ManifestError::Variable(at)))
}

/// Checks paths and modes.
///
/// # Errors
/// [`ManifestError::Files`], [`ManifestError::File`].
pub fn check_files(all: &Files) -> Result<(), ManifestError> {
    if all.len() > MAX_FILES {
        return Err(ManifestError::Files(all.len()));
    }
    let wrong = all.iter().zip(0..).find(|((path, file), _)| !is_path(path) || file.mode > MODES);
    wrong.map_or(Ok(()), |(_, at)| Err(ManifestError::File(at)))
}

/// Whether a path is absolute and normalised, and can name a file.
fn is_path(path: &str) -> bool {
    let is_part = |part: &str| !["", ".", ".."].contains(&part);
    path.len() <= MAX_FILE_PATH_BYTES
        && !path.contains(char::is_control)
        && path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(is_part))
}

/// Serialises a mode as octal digits.
mod octal {
    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde's form")]
    pub(super) fn serialize<S: Serializer>(mode: &u16, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(&format_args!("{mode:04o}"))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(d: D) -> Result<u16, D::Error> {
        let text = String::deserialize(d)?;
        let wrong = |_| D::Error::custom(format!("'{text}' is no mode of a file; for example \"0644\""));
        u16::from_str_radix(&text, 8).map_err(wrong)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(mode: u16) -> MachineFile {
        MachineFile { content: b"a\0b".into(), mode }
    }

    #[test]
    fn variables_are_those_that_any_shell_takes() {
        let check =
            |name: &str, value: &str| check_environment(&[(name.to_owned(), value.to_owned())].into());
        for value in ["", "a b", "#'\"$\\", "\u{e9}", &"x".repeat(MAX_VARIABLE_BYTES)] {
            assert_eq!(check("_API_KEY2", value), Ok(()), "{value}");
        }
        for (name, value) in
            [("", ""), ("2A", ""), ("A-B", ""), ("A B", ""), ("A", "a\nb"), (&"A".repeat(65), "")]
        {
            assert_eq!(check(name, value), Err(ManifestError::Variable(0)), "{name}={value}");
        }
        let many: Environment = (0..65).map(|n| (format!("A{n}"), String::new())).collect();
        assert_eq!(check_environment(&many), Err(ManifestError::Variables(65)));
    }

    #[test]
    fn a_file_has_one_place() {
        let check = |path: &str, mode| check_files(&[(path.to_owned(), file(mode))].into());
        assert_eq!(check("/etc/my app/a..b", 0o600), Ok(()));
        for path in ["", "/", "etc/a", "/etc/", "/etc//a", "/etc/../a", "/./a", "/a\nb", &"/a".repeat(200)] {
            assert_eq!(check(path, 0o600), Err(ManifestError::File(0)), "{path}");
        }
        assert_eq!(check("/a", 0o10_000), Err(ManifestError::File(0)));
    }

    #[test]
    fn json_has_hexadecimal_content_and_an_octal_mode() {
        let json = serde_json::json!({ "content": "0x610062", "mode": "0600" });
        assert_eq!(serde_json::to_value(file(0o600)).unwrap(), json);
        let plain = serde_json::json!({ "content": "0x610062" });
        assert_eq!(serde_json::from_value::<MachineFile>(plain).unwrap(), file(0o644));
        let wrong = serde_json::json!({ "content": "0x", "mode": "rw" });
        assert!(serde_json::from_value::<MachineFile>(wrong).unwrap_err().to_string().contains("0644"));
    }
}
