//! All that the guest takes from its host, and the checks on it.

use std::{fmt::Display, fs::File, io::Read as _, path::Path};

use sublet_attestation::{Digest, Launch, MinimumTcb, Trust, emulated};

use crate::{attester::Attester, error::Error};

/// Far more than the keys of a manifest, which are the largest of the host's files.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// RFC 1123.
const MAX_LABEL_BYTES: usize = 63;

/// The checked inputs of one boot.
pub(crate) struct Boot {
    pub(crate) attester: Attester,
    /// Its digest is the report's host data.
    pub(crate) launch: Launch,
    /// Exactly the lines that the launch document's digest covers.
    pub(crate) login_keys: Vec<String>,
    /// The host's word, which verifiers compare with what they expect.
    pub(crate) lease: Digest,
    /// Likewise.
    pub(crate) manifest: Digest,
    pub(crate) hostname: Option<String>,
}

impl Boot {
    /// Reads the host's files from a folder of the driver `qemu_fw_cfg`. `cmdline` is the kernel's, which is measured.
    pub(crate) fn read(cmdline: &str, folder: &Path) -> Result<Self, Error> {
        let files = HostFiles(folder);
        let attester = if is_emulated(cmdline) {
            Attester::Emulated(files.parse("platform", |text| serde_json::from_str(text))?)
        } else {
            Attester::hardware()?
        };
        let launch = Launch::read(files.read("launch")?.as_bytes())?;
        if launch.digest() != attester.host_data()? {
            return Err(Error::HostData(launch.digest()));
        }
        // QEMU leaves out an empty file.
        let keys = files.read("authorized_keys").ok().filter(|_| launch.has_logins()).unwrap_or_default();
        let login_keys: Vec<_> = keys.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        if Launch::digest_of_keys(login_keys.iter().copied()) != launch.login_keys {
            return Err(Error::LoginKeys);
        }
        Ok(Self {
            attester,
            launch,
            login_keys: login_keys.into_iter().map(str::to_owned).collect(),
            lease: files.parse("lease", str::parse)?,
            manifest: files.parse("manifest", str::parse)?,
            hostname: files
                .read("hostname")
                .ok()
                .map(|name| name.trim().to_owned())
                .filter(|name| is_label(name)),
        })
    }

    /// What the guest demands of a key record's report, beside the launch document's own minimum TCB.
    pub(crate) fn trust(&self) -> Trust {
        Trust { emulated: self.attester.is_emulated(), min_tcb: MinimumTcb::NONE }
    }
}

fn is_emulated(cmdline: &str) -> bool {
    cmdline.split_ascii_whitespace().any(|option| option == emulated::CMDLINE)
}

pub(crate) fn is_label(name: &str) -> bool {
    (1..=MAX_LABEL_BYTES).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        && name.trim_matches('-') == name
}

/// The host can answer each read differently, so each file is read once.
struct HostFiles<'a>(&'a Path);

impl HostFiles<'_> {
    fn read(&self, name: &'static str) -> Result<String, Error> {
        let mut text = String::new();
        File::open(self.0.join(name).join("raw"))
            .and_then(|file| file.take(MAX_FILE_BYTES).read_to_string(&mut text))
            .map_err(|error| Error::HostFile { name, reason: error.to_string() })?;
        Ok(text)
    }

    fn parse<T, E: Display>(&self, name: &'static str, parse: fn(&str) -> Result<T, E>) -> Result<T, Error> {
        parse(self.read(name)?.trim()).map_err(|error| Error::HostFile { name, reason: error.to_string() })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::samples::{LOGIN_KEY, launch, platform};

    /// Boots with the files of an honest host, but for one.
    fn boot_with(cmdline: &str, changed: &str, content: &[u8]) -> Result<Boot, Error> {
        let (folder, launch) = (tempfile::tempdir().unwrap(), launch());
        for (name, honest) in [
            ("launch", launch.to_bytes()),
            ("platform", serde_json::to_vec(&platform(&launch)).unwrap()),
            ("authorized_keys", LOGIN_KEY.into()),
            ("hostname", "web-1\n".into()),
            ("lease", "11".repeat(32).into()),
            ("manifest", "22".repeat(32).into()),
        ] {
            fs::create_dir(folder.path().join(name)).unwrap();
            fs::write(folder.path().join(name).join("raw"), if name == changed { content } else { &honest })
                .unwrap();
        }
        Boot::read(cmdline, folder.path())
    }

    fn boot(changed: &str, content: &str) -> Result<Boot, Error> {
        boot_with(&format!("panic=5 {}\n", emulated::CMDLINE), changed, content.as_bytes())
    }

    #[test]
    fn only_the_digested_part_of_the_login_keys_is_kept() {
        let boot = boot("authorized_keys", &format!("\n\u{a0} {LOGIN_KEY}\r\n\n")).unwrap();
        assert_eq!(boot.login_keys, [LOGIN_KEY]);
        assert_eq!((boot.lease.0, boot.manifest.0), ([0x11; 32], [0x22; 32]));
        assert_eq!(boot.hostname.as_deref(), Some("web-1"));
    }

    #[test]
    fn an_added_or_missing_login_key_is_refused() {
        for keys in [format!("{LOGIN_KEY}\nssh-ed25519 BBBB"), String::new()] {
            assert!(matches!(boot("authorized_keys", &keys), Err(Error::LoginKeys)));
        }
    }

    #[test]
    fn a_launch_document_that_is_not_the_host_data_is_refused() {
        let other = Launch { salt: [9; 32].into(), ..launch() }.to_bytes();
        assert!(matches!(boot_with(emulated::CMDLINE, "launch", &other), Err(Error::HostData(_))));
    }

    #[test]
    fn a_host_name_that_is_not_one_label_is_ignored() {
        for name in ["", "a.b", "-a", "a-", "a b", "a\nb", "$(id)", &"a".repeat(64)] {
            assert_eq!(boot("hostname", name).unwrap().hostname, None, "{name:?}");
        }
    }

    #[test]
    fn only_the_exact_option_selects_the_emulated_attester() {
        assert!(is_emulated(&format!("a {} b", emulated::CMDLINE)));
        for cmdline in ["panic=5", &format!("x{}", emulated::CMDLINE), &format!("{}x", emulated::CMDLINE)] {
            assert!(!is_emulated(cmdline), "{cmdline}");
        }
    }
}
