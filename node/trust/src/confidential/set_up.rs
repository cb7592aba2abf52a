//! The script that gives an attested machine what its manifest withheld. What a user has written is in it only in quotes
//! and Base64.

use std::fmt::Write as _;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use sublet_base::ssh::quoted;
use sublet_infra::confidential::Withheld;

/// It runs once for each disk. User data writes to a file, because the provider reads the console.
const BEGIN: &str = r#"set -e
state=/var/lib/sublet
[ ! -e $state/set-up ] || exit 0
put() { (umask 022 && mkdir -p "${2%/*}/"); (umask 077 && base64 -d >"$2"); chmod "$1" "$2"; }
mkdir -p $state
"#;
/// Where the image's logins find their variables.
const ENVIRONMENT: &str = "/etc/sublet/environment";
const USER_DATA: &str = "/var/lib/sublet/user-data";

fn put(script: &mut String, mode: u16, path: &str, content: &[u8]) {
    // Writing to a string does not fail.
    let _ = writeln!(script, "put {mode:04o} {} <<'E'\n{}\nE", quoted(path), STANDARD.encode(content));
}

/// `None` if nothing was withheld.
pub(super) fn script(withheld: &Withheld) -> Option<String> {
    let mut script = BEGIN.to_owned();
    if withheld.is_empty() {
        return None;
    }
    let variables: String = withheld
        .env
        .iter()
        .map(|(name, value)| ["export ", name, "=", &quoted(value), "\n"].concat())
        .collect();
    put(&mut script, 0o600, ENVIRONMENT, variables.as_bytes());
    for (path, file) in &withheld.files {
        put(&mut script, file.mode, path, &file.content);
    }
    let mut start = String::new();
    if let Some(text) = &withheld.user_data {
        put(&mut script, 0o700, USER_DATA, text.as_bytes());
        start =
            format!("(trap '' HUP; . {ENVIRONMENT}; exec {USER_DATA}) </dev/null >{USER_DATA}.log 2>&1 &\n");
    }
    Some(script + ": >$state/set-up\nsync\n" + &start)
}
