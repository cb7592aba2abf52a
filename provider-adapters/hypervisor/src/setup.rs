//! What a manifest gives a machine beside keys and a name: files, and variables of its environment.
//!
//! They travel as a shell script, which needs nothing in the guest but `base64`. What a tenant has written is in it only in
//! quotes and base64.
//!
//! | image | who runs it | files are written | who finds the variables |
//! | --- | --- | --- | --- |
//! | with cloud-init | cloud-init, from vendor data | once for each lease, before user data | ssh logins, services, user data |
//! | others | `guest/init`, from QEMU's firmware device | at each start; on the lease's disk once for each lease | ssh logins |

use std::fmt::Write as _;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use sublet_adapter::LeaseOrder;
use sublet_base::ssh::quoted;
use sublet_market::manifest::{Environment, Files, Manifest};

/// Writes one file: `put MODE PATH`, with its content on standard input. Nothing of the disk `$written` is written again.
const PUT: &str = r#"umask 077
put() {
  case $root$2 in "${written:-/nowhere}"/*) return ;; esac
  { (umask 022 && mkdir -p "$root${2%/*}") && base64 -d >"$root$2" && chmod "$1" "$root$2"; } ||
    echo "sublet: the manifest's file $2 cannot be written" >/dev/console
}
"#;

/// Whether there is anything to give.
pub(crate) fn is_needed(manifest: &Manifest) -> bool {
    !manifest.env.is_empty() || !manifest.files.is_empty()
}

/// For `guest/init`, which says in `$root` where the lease's system is if that is not its own.
pub(crate) fn for_init(order: &LeaseOrder) -> Option<String> {
    let manifest = &order.manifest;
    if !is_needed(manifest) {
        return None;
    }
    let variables: String =
        manifest.env.iter().map(|(name, value)| format!("export {name}={}\n", quoted(value))).collect();
    let files = files(&manifest.files);
    // The disk may come from an earlier lease.
    let lease = hex::encode(order.lease);
    Some(format!(
        "cat >>/run/environment <<'E'\n{variables}E\n\
         [ \"$(cat /data/.sublet-files 2>/dev/null)\" != {lease} ] || written=/data\n\
         {files}\
         umask 022\necho {lease} >/data/.sublet-files\n"
    ))
}

/// For cloud-init, as a boothook: it runs before everything that user data can ask for, at each start.
pub(crate) fn for_cloud_init(manifest: &Manifest) -> Option<String> {
    is_needed(manifest).then(|| {
        let (files, variables) = (files(&manifest.files), variables(&manifest.env));
        format!(
            "#!/bin/sh\n\
             once=/var/lib/cloud/instance/sem/sublet_setup\n\
             [ ! -e $once ] || exit 0\n\
             {files}umask 022\n{variables}: >$once\n"
        )
    })
}

/// For cloud-init 24.3 and later, as a part handler. All of its stages are one process, which starts before the boothook sets the
/// variables, so user data would not inherit them. A part handler is the only code that runs inside that process.
pub(crate) fn for_cloud_init_itself(all: &Environment) -> Option<String> {
    let set = |(name, value): (&String, &String)| {
        format!(
            "    os.environb[b64decode('{}')] = b64decode('{}')\n",
            STANDARD.encode(name),
            STANDARD.encode(value)
        )
    };
    (!all.is_empty()).then(|| {
        format!(
            "#part-handler\nimport os, sys\nfrom base64 import b64decode\n\
             def list_types(): return []\ndef handle_part(*_): pass\n\
             if '--all-stages' in sys.argv:\n{}",
            all.iter().map(set).collect::<String>()
        )
    })
}

fn files(files: &Files) -> String {
    let mut script = PUT.to_owned();
    for (path, file) in files {
        let content = STANDARD.encode(&file.content);
        // Writing to a string does not fail.
        let _ = writeln!(script, "put {:04o} {} <<E\n{content}\nE", file.mode, quoted(path));
    }
    script
}

/// Each of the three places serves somebody: PAM's file logins at the console, cron and sudo; sshd's setting its logins, with
/// values that PAM would cut at a `#`; systemd's settings all services, those of user data too.
fn variables(all: &Environment) -> String {
    if all.is_empty() {
        return String::new();
    }
    let list = |one: &dyn Fn(&str, &str) -> String| -> String {
        all.iter().map(|(name, value)| one(name, value)).collect()
    };
    let escaped = |value: &str| value.replace('\\', r"\\").replace('"', "\\\"");
    let pam = list(&|name, value| {
        if value.contains('#') { String::new() } else { format!("{name}=\"{value}\"\n") }
    });
    let sshd = list(&|name, value| format!(" \"{name}={}\"", escaped(value)));
    let systemd =
        list(&|name, value| format!("DefaultEnvironment=\"{name}={}\"\n", escaped(value).replace('%', "%%")));
    let now = list(&|name, value| format!(" {}", quoted(&format!("{name}={value}"))));
    format!(
        "cat >>/etc/environment <<'E'\n{pam}E\n\
         if [ -d /etc/ssh/sshd_config.d ]; then\n\
         cat >/etc/ssh/sshd_config.d/20-sublet-environment.conf <<'E'\nSetEnv{sshd}\nE\nfi\n\
         if [ -d /run/systemd/system ]; then\n\
         mkdir -p /etc/systemd/system.conf.d\n\
         cat >/etc/systemd/system.conf.d/sublet-environment.conf <<'E'\n[Manager]\n{systemd}E\n\
         systemctl set-environment{now}\nfi\n"
    )
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command};

    use alloy_primitives::{Address, B256};
    use sublet_market::{Resources, manifest::MachineFile};

    use super::*;

    const VALUE: &str = "it's \"50%\" of $HOME \\ `id` #1 é";

    fn order() -> LeaseOrder {
        let file = |content: &'static [u8], mode| MachineFile { content: content.into(), mode };
        let manifest = Manifest {
            env: [("KEY".to_owned(), VALUE.to_owned())].into(),
            files: [
                ("/data/it's $(id)/a".to_owned(), file(b"\xff\0E\n", 0o640)),
                ("/etc/b".to_owned(), file(b"", 0o755)),
            ]
            .into(),
            ..Manifest::default()
        };
        let unit = Resources::default();
        LeaseOrder {
            lease: B256::ZERO,
            unit,
            units: 1,
            manifest,
            cost: 0,
            provider: Address::ZERO,
            traits: Default::default(),
        }
    }

    /// Runs a script whose guest is a folder.
    fn run(dir: &Path, script: &str) {
        let at = |path: &str| dir.join(path).display().to_string();
        for path in ["run", "data"] {
            fs::create_dir_all(dir.join(path)).unwrap();
        }
        let script = script
            .replace("/run/environment", &at("run/environment"))
            .replace("/data/.sublet-files", &at("data/.sublet-files"))
            .replace("written=/data", &format!("written={}", at("data")));
        let root = dir.display().to_string();
        assert!(Command::new("sh").args(["-euc", &script]).env("root", root).status().unwrap().success());
    }

    #[test]
    fn a_script_writes_what_was_given_and_runs_none_of_it() {
        let dir = tempfile::tempdir().unwrap();
        let script = for_init(&order()).unwrap();
        run(dir.path(), &script);
        let file = dir.path().join("data/it's $(id)/a");
        assert_eq!(fs::read(&file).unwrap(), b"\xff\0E\n");
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o7777, 0o640);
        let environment = dir.path().join("run/environment").display().to_string();
        let said = Command::new("sh").args(["-c", ". \"$0\"; printf %s \"$KEY\"", &environment]).output();
        assert_eq!(String::from_utf8(said.unwrap().stdout).unwrap(), VALUE);

        // At the next start, the tenant's changes on the disk stay; all else is new in such a guest.
        for path in ["data/it's $(id)/a", "etc/b"] {
            fs::write(dir.path().join(path), "changed").unwrap();
        }
        run(dir.path(), &script);
        assert_eq!(fs::read(&file).unwrap(), b"changed");
        assert_eq!(fs::read(dir.path().join("etc/b")).unwrap(), b"");
    }

    #[test]
    fn who_gives_nothing_gets_no_script() {
        let order = LeaseOrder { manifest: Manifest::default(), ..order() };
        assert_eq!((for_init(&order), for_cloud_init(&order.manifest)), (None, None));
    }
}
