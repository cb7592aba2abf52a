//! The manifest: what the buyer's machine is to be. Private between the two nodes of a trade; the bid carries
//! only its hash.

mod environment;
mod image;
mod machine_spec;

use alloy_primitives::B256;
use serde::{Deserialize, Serialize};

pub use self::{
    environment::{Environment, Files, MachineFile, check_environment, check_files},
    image::{ANY_IMAGE, check_image, image_id, image_trait, is_own, split_image},
    machine_spec::MachineSpec,
};
use crate::limits::{
    MAX_FILE_PATH_BYTES, MAX_FILES, MAX_HOST_NAME_BYTES, MAX_IMAGE_NAME_BYTES, MAX_IMAGE_URL_BYTES,
    MAX_MANIFEST_CONTENT_BYTES, MAX_PORTS, MAX_SSH_KEY_BYTES, MAX_SSH_KEYS, MAX_USER_DATA_BYTES,
    MAX_VARIABLE_BYTES, MAX_VARIABLES, SSH_PORT,
};

/// Begins the salt of a manifest that asks for a cold boot.
const COLD_BOOT: &[u8; 8] = b"coldboot";

/// What the machine runs and who may log in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// Random bytes, so that nobody can guess the content from the public hash. See also [`Manifest::wants_cold_boot`].
    pub salt: B256,
    /// Name of a machine image that the offer advertises: a-z, 0-9, `.` and `-`. With `@sha256:` and 64 hexadecimal digits
    /// behind it, only the image of that digest will do. Or a disk of the buyer's own: its address, `http://…` or
    /// `https://…`, with the file's SHA-256 behind it in the same way.
    pub image: String,
    /// Public keys that may log in, one line each.
    pub ssh_authorized_keys: Vec<String>,
    /// A lease of the same buyer that is over, and whose disk the provider has kept: the machine gets it
    /// instead of a new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_of: Option<B256>,
    /// A lease of the same buyer, whose machine leaves its provider and goes on in this one, as it is: disk, host key and
    /// name. Not beside `disk_of`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migrate_from: Option<B256>,
    /// What the machine calls itself: one label of a-z, 0-9 and `-`. Without one, a name of the provider's choice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// What the machine does when it starts for the first time: cloud-init's user data, or a script that begins with `#!`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_data: Option<String>,
    /// TCP ports of the machine that may be reached from outside, beside ssh's, which always may: ascending, each once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<u16>,
    /// Variables that logins, services and user data find in their environment.
    #[serde(default, skip_serializing_if = "Environment::is_empty")]
    pub env: Environment,
    /// Files that are there before user data is carried out.
    #[serde(default, skip_serializing_if = "Files::is_empty")]
    pub files: Files,
    /// UDP ports of the machine that may be reached from outside: ascending, each once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub udp_ports: Vec<u16>,
}

/// What is wrong with a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// The image name.
    #[error(
        "image name is not 1 to {MAX_IMAGE_NAME_BYTES} of a-z 0-9 . -, with or without @sha256: and 64 digits of 0-9 a-f: \
         write one like debian-12"
    )]
    Image,
    /// The address of a buyer's own image.
    #[error(
        "the address of an image has at most {MAX_IMAGE_URL_BYTES} characters without spaces, and the file's digest behind \
         it: https://example.org/disk.qcow2@sha256:… (`sha256sum` tells it)"
    )]
    ImageUrl,
    /// How many keys there are.
    #[error("{0} ssh keys are not 1 to {MAX_SSH_KEYS}: list the keys that may log in")]
    KeyCount(usize),
    /// A key that is not one line, by its place from 0.
    #[error("ssh key {0} is empty, or is not one line: paste one line of a .pub file")]
    KeyLine(usize),
    /// A key that is too long, by its place from 0.
    #[error("ssh key {at} has {bytes} bytes, at most {MAX_SSH_KEY_BYTES} are possible: use a shorter one")]
    KeyLength {
        /// Its place.
        at: usize,
        /// Its length.
        bytes: usize,
    },
    /// The host name.
    #[error(
        "host name is not 1 to {MAX_HOST_NAME_BYTES} of a-z 0-9 - without a - at either end: write one like web1"
    )]
    HostName,
    /// The user data is too long, in bytes.
    #[error("user data has {0} bytes, at most {MAX_USER_DATA_BYTES} are possible: let it fetch the rest")]
    UserData(usize),
    /// The ports that may be reached.
    #[error(
        "ports are not up to {MAX_PORTS} from 1 to 65535, ascending, each once, without TCP's {SSH_PORT}: list them so"
    )]
    Ports,
    /// Two disks.
    #[error(
        "a machine has the disk of an earlier lease, or that of a machine that moves, and not both: name one lease"
    )]
    TwoDisks,
    /// How many variables there are.
    #[error("{0} variables are more than {MAX_VARIABLES}: put the rest into a file")]
    Variables(usize),
    /// A variable, by its place from 0.
    #[error(
        "variable {0} has a name that is not made of A-Z a-z 0-9 _, or a value of more than {MAX_VARIABLE_BYTES} bytes or \
         more than a line: put it into a file"
    )]
    Variable(usize),
    /// How many files there are.
    #[error("{0} files are more than {MAX_FILES}: let user data fetch or unpack the rest")]
    Files(usize),
    /// A file, by its place from 0.
    #[error(
        "file {0} has no plain absolute path of at most {MAX_FILE_PATH_BYTES} bytes, or a mode above 7777: write them like \
         /etc/app/config and 0644"
    )]
    File(usize),
    /// Everything together, in bytes.
    #[error(
        "ssh keys, user data, variables and files have {0} bytes together, at most {MAX_MANIFEST_CONTENT_BYTES} are \
         possible: let user data fetch the rest"
    )]
    Content(usize),
}

/// Checks the name that a machine calls itself.
///
/// # Errors
/// [`ManifestError::HostName`].
pub fn check_host_name(name: &str) -> Result<(), ManifestError> {
    let in_name = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    let has_hyphen_at_end = name.starts_with('-') || name.ends_with('-');
    let valid =
        (1..=MAX_HOST_NAME_BYTES).contains(&name.len()) && !has_hyphen_at_end && name.bytes().all(in_name);
    if valid { Ok(()) } else { Err(ManifestError::HostName) }
}

impl Manifest {
    /// Checks the bounds; whether the image exists is the adapter's question.
    ///
    /// # Errors
    /// The first bound that is broken.
    pub fn check(&self) -> Result<(), ManifestError> {
        check_image(&self.image)?;
        if self.disk_of.is_some() && self.migrate_from.is_some() {
            return Err(ManifestError::TwoDisks);
        }
        if !(1..=MAX_SSH_KEYS).contains(&self.ssh_authorized_keys.len()) {
            return Err(ManifestError::KeyCount(self.ssh_authorized_keys.len()));
        }
        for (at, key) in self.ssh_authorized_keys.iter().enumerate() {
            if key.trim().is_empty() || key.contains(char::is_control) {
                return Err(ManifestError::KeyLine(at));
            }
            if key.len() > MAX_SSH_KEY_BYTES {
                return Err(ManifestError::KeyLength { at, bytes: key.len() });
            }
        }
        self.hostname.as_deref().map_or(Ok(()), check_host_name)?;
        match self.user_data.as_ref().map(String::len) {
            Some(bytes) if bytes > MAX_USER_DATA_BYTES => return Err(ManifestError::UserData(bytes)),
            _ => {}
        }
        check_environment(&self.env)?;
        check_files(&self.files)?;
        match self.content_bytes() {
            bytes if bytes > MAX_MANIFEST_CONTENT_BYTES => return Err(ManifestError::Content(bytes)),
            _ => {}
        }
        let ascend = |ports: &[u16]| ports.is_sorted_by(|one, next| one < next);
        if !(ascend(&self.ports) && ascend(&self.udp_ports)) {
            return Err(ManifestError::Ports);
        }
        crate::ports::PortSet::of(self).check()
    }

    /// Whether the machine must boot, and not start from a memory snapshot. The salt says so, because providers without warm
    /// starts could not decode a further field, and boot anyway.
    #[must_use]
    pub fn wants_cold_boot(&self) -> bool {
        self.salt.starts_with(COLD_BOOT)
    }

    /// What it has in keys, user data, variables and files.
    fn content_bytes(&self) -> usize {
        let keys = self.ssh_authorized_keys.iter().map(String::len);
        let variables = self.env.iter().map(|(name, value)| name.len().saturating_add(value.len()));
        let files = self.files.iter().map(|(path, file)| path.len().saturating_add(file.content.len()));
        let user_data = self.user_data.as_ref().map_or(0, String::len);
        keys.chain(variables).chain(files).fold(user_data, usize::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::manifest;

    #[test]
    fn bounds_are_checked_in_both_directions() {
        assert_eq!(Manifest { image: "Debian".into(), ..manifest() }.check(), Err(ManifestError::Image));
        let keys = |keys: Vec<String>| Manifest { ssh_authorized_keys: keys, ..manifest() }.check();
        assert_eq!(keys(vec![]), Err(ManifestError::KeyCount(0)));
        assert_eq!(keys(vec!["k".into(); 17]), Err(ManifestError::KeyCount(17)));
        assert_eq!(keys(vec!["k".into(), "a\nb".into()]), Err(ManifestError::KeyLine(1)));
        assert_eq!(keys(vec!["x".repeat(4097)]), Err(ManifestError::KeyLength { at: 0, bytes: 4097 }));
        let named = |name: &str| Manifest { hostname: Some(name.to_owned()), ..manifest() }.check();
        assert_eq!(named("web-1"), Ok(()));
        for name in ["", "-a", "a-", "a.b", "A", "a b", &"a".repeat(64)] {
            assert_eq!(named(name), Err(ManifestError::HostName), "{name}");
        }
        let both = Manifest { disk_of: Some(B256::ZERO), migrate_from: Some(B256::ZERO), ..manifest() };
        assert_eq!(both.check(), Err(ManifestError::TwoDisks));
        let long = Manifest { user_data: Some("x".repeat(16_385)), ..manifest() };
        assert_eq!(long.check(), Err(ManifestError::UserData(16_385)));
        let ports = |ports: &[u16]| Manifest { ports: ports.to_vec(), ..manifest() }.check();
        assert_eq!(ports(&[80, 443]), Ok(()));
        for wrong in [&[0][..], &[22], &[443, 80], &[80, 80], &(100..133).collect::<Vec<u16>>()] {
            assert_eq!(ports(wrong), Err(ManifestError::Ports), "{wrong:?}");
        }
        let udp = |udp: &[u16]| {
            Manifest { ports: (100..131).collect(), udp_ports: udp.to_vec(), ..manifest() }.check()
        };
        assert_eq!(udp(&[22]), Ok(()));
        for wrong in [&[0][..], &[53, 53], &[53, 67]] {
            assert_eq!(udp(wrong), Err(ManifestError::Ports), "{wrong:?}");
        }
    }

    #[test]
    fn the_largest_manifest_fits() {
        let file = |bytes| MachineFile { content: vec![7; bytes].into(), mode: 0o7777 };
        let largest = Manifest {
            image: format!("https://{}@sha256:{}", "a".repeat(2_040), "0".repeat(64)),
            ssh_authorized_keys: vec!["x".repeat(1_024); 16],
            hostname: Some("a".repeat(63)),
            user_data: Some("x".repeat(16_384)),
            env: (0..64).map(|n| (format!("A{n:02}"), "x".repeat(61))).collect(),
            files: (0..32).map(|n| (format!("/{n:03}"), file(636))).collect(),
            udp_ports: (65_504..=65_535).collect(),
            ..manifest()
        };
        let bytes = largest.canonical_bytes().unwrap();
        assert_eq!(Manifest::from_canonical_bytes(&bytes).unwrap(), largest);
        let mut more = largest;
        more.files.insert("/000".to_owned(), file(637));
        assert_eq!(more.check(), Err(ManifestError::Content(57_345)));
    }
}
