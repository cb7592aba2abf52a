//! Which volumes a machine mounts, and where.

use std::{collections::BTreeMap, path::Path};

/// The mount point of each volume, by the volume's name.
pub type Mounts = BTreeMap<String, String>;

const MAX_MOUNTS: usize = 16;
const MAX_NAME_BYTES: usize = 100;
const MAX_PATH_BYTES: usize = 255;
/// A volume on or above one of these would hide the system, the node's login or the volumes themselves.
const KEPT_VISIBLE: [&str; 8] =
    ["/bin", "/etc/ssh", "/lib", "/root/.ssh", "/sbin", "/usr/bin", "/usr/lib", "/var/lib/sublet-volumes"];
/// The stock image without systemd and apt.
const TINY: &str = "tiny";
/// Ends the line that [`delay_user_data`] inserts.
const MARK: &str = " # waits for Sublet's volumes";

/// Why a machine cannot have its volumes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MountError {
    /// A volume's name.
    #[error(
        "{0:?} cannot name a volume: use 2 to {MAX_NAME_BYTES} letters, digits, _, . or -, and begin with a letter or digit"
    )]
    Name(String),
    /// A mount point.
    #[error(
        "cannot mount a volume at {0:?}: use an absolute path such as /data, of letters, digits, _, . and -, that hides no system folder"
    )]
    Path(String),
    /// One mount point is, or is inside, another.
    #[error("two volumes overlap at {0}: give each a folder of its own")]
    Overlap(String),
    /// Their number.
    #[error("a machine can have at most {MAX_MOUNTS} volumes: put several folders into one")]
    TooMany,
    /// The machine's image.
    #[error("the image {TINY} cannot mount volumes: choose another, such as debian-12")]
    Image,
    /// The machine's user data.
    #[error(
        "this user data would run before the volumes are restored: write it as a script that begins with #!/bin/sh or #!/bin/bash"
    )]
    UserData,
}

fn is_plain(text: &str) -> bool {
    text.chars().all(|one| one.is_ascii_alphanumeric() || "_.-".contains(one))
}

/// Checks a volume's name by Docker's rule.
///
/// # Errors
/// [`MountError::Name`]
pub fn check_name(name: &str) -> Result<(), MountError> {
    let fits = (2..=MAX_NAME_BYTES).contains(&name.len())
        && name.starts_with(|first: char| first.is_ascii_alphanumeric());
    if fits && is_plain(name) {
        Ok(())
    } else {
        Err(MountError::Name(name.chars().take(MAX_NAME_BYTES).collect()))
    }
}

fn check_path(path: &str) -> Result<(), MountError> {
    let is_part = |part: &str| !["", ".", ".."].contains(&part) && is_plain(part);
    let fits = path.len() <= MAX_PATH_BYTES
        && path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(is_part))
        && !KEPT_VISIBLE.iter().any(|kept| Path::new(kept).starts_with(path))
        && !["/dev", "/proc", "/run", "/sys", "/var/lib/sublet-volumes"]
            .iter()
            .any(|own| Path::new(path).starts_with(own));
    if fits { Ok(()) } else { Err(MountError::Path(path.chars().take(MAX_PATH_BYTES).collect())) }
}

/// Checks the volumes of a machine with this image.
///
/// # Errors
/// What is wrong with them.
pub fn check(mounts: &Mounts, image: &str) -> Result<(), MountError> {
    if mounts.len() > MAX_MOUNTS {
        return Err(MountError::TooMany);
    }
    for (name, path) in mounts {
        check_name(name).and(check_path(path))?;
        if mounts.iter().any(|(other, outer)| other != name && Path::new(path).starts_with(outer)) {
            return Err(MountError::Overlap(path.clone()));
        }
    }
    if !mounts.is_empty() && image.split('@').next() == Some(TINY) { Err(MountError::Image) } else { Ok(()) }
}

/// A line for `sh` that waits until checked volumes are mounted.
#[must_use]
pub fn wait_line(mounts: &Mounts) -> String {
    let paths: Vec<&str> = mounts.values().map(String::as_str).collect();
    format!("(for path in {}; do until mountpoint -q $path; do sleep 2; done; done){MARK}\n", paths.join(" "))
}

/// Makes user data wait for these volumes, and for no others.
///
/// # Errors
/// There are volumes, and it is no shell script.
pub fn delay_user_data(text: &str, mounts: &Mounts) -> Result<String, MountError> {
    let own: String = text.split_inclusive('\n').filter(|line| !line.trim_end().ends_with(MARK)).collect();
    if mounts.is_empty() {
        return Ok(own);
    }
    let (first, rest) = own.split_once('\n').unwrap_or((&own, ""));
    let is_shell =
        first.starts_with("#!") && first.split([' ', '/']).any(|word| ["sh", "bash", "dash"].contains(&word));
    is_shell.then(|| format!("{first}\n{}{rest}", wait_line(mounts))).ok_or(MountError::UserData)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mounts(all: &[(&str, &str)]) -> Mounts {
        all.iter().map(|(name, path)| ((*name).to_owned(), (*path).to_owned())).collect()
    }

    #[test]
    fn names_and_paths_are_safe_in_a_shell_and_in_fstab() {
        let checked = |all: &[(&str, &str)]| check(&mounts(all), "debian-12");
        assert_eq!(
            checked(&[("shop_db.1", "/var/lib/postgresql"), ("logs", "/var/lib/postgresql-logs")]),
            Ok(())
        );
        for name in ["", "a", "..", "-rf", "a/b", "a b", "a$b", "dä"] {
            assert_eq!(checked(&[(name, "/data")]), Err(MountError::Name(name.into())));
        }
        for path in
            ["", "/", "data", "/a/../etc", "/a b", "/a\nb", "/$(id)", "/var", "/root", "/etc", "/proc/1"]
        {
            assert_eq!(checked(&[("data", path)]), Err(MountError::Path(path.into())));
        }
        assert_eq!(checked(&[("aa", "/a"), ("bb", "/a/b")]), Err(MountError::Overlap("/a/b".into())));
        assert_eq!(check(&mounts(&[("data", "/data")]), "tiny"), Err(MountError::Image));
    }

    #[test]
    fn user_data_waits_once_however_often_its_machine_is_replaced() {
        let (script, data) = ("#!/usr/bin/env bash\nserve\n", mounts(&[("data", "/data")]));
        let delayed = delay_user_data(script, &data).unwrap();
        assert_eq!(delayed, format!("#!/usr/bin/env bash\n{}serve\n", wait_line(&data)));
        assert_eq!(delay_user_data(&delayed, &data).unwrap(), delayed);
        assert_eq!(delay_user_data(&delayed, &Mounts::new()).unwrap(), script);
        for other in ["#cloud-config\n", "#!/usr/bin/python3\n"] {
            assert_eq!(delay_user_data(other, &data), Err(MountError::UserData));
            assert_eq!(delay_user_data(other, &Mounts::new()).unwrap(), other);
        }
    }
}
