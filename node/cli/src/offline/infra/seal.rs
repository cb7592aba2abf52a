//! `sublet infra seal`: encrypts the artifacts of confidential workers, and binds their key to what the workers run.
//!
//! The key is new each time, and is kept nowhere but in the holders' shares.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::BufWriter,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use clap::Args;
use serde_json::json;
use sublet_api::confidential::{NewKeyHolders, NewLaunchDraft};
use sublet_attestation::{DiskKey, Launch, WorkerSeal};
use sublet_base::ssh::quoted;
use sublet_infra::{
    Specification,
    specification::{EncryptedArtifact, TeeWorker, WorkerGroup},
};
use sublet_trust::confidential::{SealError, SealScope, key_holders_of, workload_of};
use tempfile::TempDir;

use super::{find, read};
use crate::{
    context::Context,
    errors::{Refused, refuse},
    output::note,
};

/// A specification to seal.
#[derive(Debug, Args)]
pub(crate) struct Seal {
    /// The application's address or name.
    application: String,
    /// The specification. Its encrypted artifacts name plain files in or below its folder.
    file: PathBuf,
    /// The folder for the encrypted files and the sealed specification.
    #[arg(long, default_value = "sealed", value_name = "DIR")]
    out: PathBuf,
    /// Where you will publish the files of that folder, such as `https://files.example.org/vault`.
    #[arg(long, value_parser = folder_url)]
    url: Option<String>,
    /// Peer id of a node that holds a share of the keys; may be given several times. Replaces the specification's holders.
    #[arg(long = "key-holder", value_name = "PEER")]
    key_holders: Vec<String>,
    /// How many key holders release a key; by default as the specification says, or more than half.
    #[arg(long, value_name = "N")]
    key_threshold: Option<u8>,
    /// Replace a sealed specification in that folder, with any edits made to it.
    #[arg(long)]
    force: bool,
}

fn folder_url(text: &str) -> anyhow::Result<String> {
    let is_folder =
        |url: &reqwest::Url| ["http", "https", "ipfs"].contains(&url.scheme()) && !text.contains(['?', '#']);
    let url = text.parse().ok().filter(is_folder);
    let url = url.context("write a folder's URL, such as https://files.example.org/vault")?;
    Ok(url.as_str().trim_end_matches('/').to_owned())
}

fn unsealable(group: &WorkerGroup, why: SealError) -> Refused {
    Refused(format!("the group {} cannot be confidential, as {why}", group.name))
}

/// The confidential worker templates that groups use.
fn sealable(source: &Specification) -> anyhow::Result<BTreeMap<String, TeeWorker>> {
    let mut tees = source.tee_workers();
    tees.retain(|name, _| source.groups.iter().any(|group| group.artifact.name == *name));
    if tees.is_empty() {
        refuse!("there is nothing to seal: give a group's worker the capability tee");
    }
    for group in &source.groups {
        let workload = tees.get(&group.artifact.name).map(|tee| workload_of(group, tee));
        workload.transpose().map_err(|why| unsealable(group, why))?;
    }
    Ok(tees)
}

impl Seal {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let source = read(&self.file)?;
        let (mut tees, document) = (sealable(&source)?, self.out.join(format!("{}.yaml", source.name)));
        if fs::canonicalize(&document).ok() == Some(fs::canonicalize(&self.file)?) {
            refuse!("the result would replace {}: choose another --out", self.file.display());
        }
        if document.exists() && !self.force {
            refuse!("{} exists: pass --force to replace it", document.display());
        }
        let (chain, application) = find(context, &self.application).await?;
        application.release_log()?;
        // Nothing appears in the folder unless all succeeds.
        let unwritten = || format!("cannot write into {}", self.out.display());
        let drafts = fs::create_dir_all(&self.out)
            .and_then(|()| TempDir::new_in(&self.out))
            .with_context(unwritten)?;
        for (name, tee) in &mut tees {
            let Some(group) = source.groups.iter().find(|group| group.artifact.name == *name) else {
                continue;
            };
            let (draft, key) = (self.draft(context, group, tee).await?, DiskKey::generate(&mut rand::rng()));
            for (name, artifact) in &mut tee.artifacts {
                *artifact = self.encrypt(name, artifact, &key, drafts.path())?;
            }
            let launch =
                SealScope(chain.domain(), application.address).launch(draft, group, tee, key.digest())?;
            note_readers(name, &launch);
            (tee.holders, tee.measurement) =
                (key_holders_of(&launch), Some(launch.images.hardware.to_string()));
            tee.seal = Some(WorkerSeal::new(launch, &group.artifact.uri, &key, &mut rand::rng())?.to_text());
        }
        let sealed = source
            .with_tee_workers(&tees)
            .map_err(|error| Refused(format!("once sealed, {}", error.text)))?;
        let mut files = Vec::new();
        for entry in fs::read_dir(drafts.path())? {
            let name = entry?.file_name();
            fs::rename(drafts.path().join(&name), self.out.join(&name)).with_context(unwritten)?;
            files.push(self.out.join(name));
        }
        fs::write(&document, &sealed.text).with_context(unwritten)?;
        let data =
            json!({ "application": application.address, "specification": document, "artifacts": files });
        context.output.print(&data, |_| {
            let url = self.url.as_deref().unwrap_or_default();
            let uploads = files.iter().map(|file| format!("upload {} to {url}/", file.display()));
            let next = format!(
                "next: sublet infra import {} {}",
                application.address,
                quoted(&document.to_string_lossy())
            );
            uploads.chain([next]).collect::<Vec<_>>().join("\n")
        })
    }

    /// Has the node measure the image and ask the holders for their keys.
    async fn draft(&self, context: &Context, group: &WorkerGroup, tee: &TeeWorker) -> anyhow::Result<Launch> {
        let peers = if self.key_holders.is_empty() { &tee.holders.peers } else { &self.key_holders };
        let key_holders =
            NewKeyHolders { peers: peers.clone(), threshold: self.key_threshold.or(tee.holders.threshold) };
        if key_holders.peers.is_empty() {
            let name = &group.artifact.name;
            refuse!("{name} has no key holders: pass --key-holder, or list key_holders in its tee");
        }
        let request = NewLaunchDraft { image: group.artifact.uri.clone(), key_holders };
        Ok(Launch::read(context.client()?.draft_launch(&request).await?.document.as_bytes())?)
    }

    fn encrypt(
        &self,
        name: &str,
        plain: &EncryptedArtifact,
        key: &DiskKey,
        into: &Path,
    ) -> anyhow::Result<EncryptedArtifact> {
        let refuse = |why: &str| Refused(format!("the artifact {name} {why}"));
        if plain.sha256.is_some() || plain.file.contains("://") {
            bail!(refuse("is no plain file: seal the specification that gives its path, without a checksum"));
        }
        let url =
            self.url.as_ref().ok_or_else(|| refuse("needs a place where hosts fetch it: pass --url"))?;
        let folder = fs::canonicalize(self.file.with_file_name("."))?;
        let unread = || {
            format!("cannot encrypt {}, the file of the artifact {name}", folder.join(&plain.file).display())
        };
        let path = fs::canonicalize(folder.join(&plain.file)).with_context(unread)?;
        // Somebody else's document must not hand this user's other files to holders of its choosing.
        if !path.starts_with(&folder) {
            return Err(refuse(&format!("is outside of {}: copy it there", folder.display())).into());
        }
        if !path.is_file() {
            bail!(refuse("is no regular file: pack a folder with tar, and unpack it in the user data"));
        }
        let draft = into.join(name);
        let sum = File::open(path).and_then(|plain| {
            sublet_guest::encrypt_artifact(key, name, plain, BufWriter::new(File::create(&draft)?))
        });
        let sum = sum.with_context(unread)?;
        fs::rename(draft, into.join(format!("{sum}.age")))?;
        Ok(EncryptedArtifact { file: format!("{url}/{sum}.age"), sha256: Some(sum.0.into()) })
    }
}

/// Says who else can read a worker.
fn note_readers(name: &str, launch: &Launch) {
    let holders = key_holders_of(launch);
    note!("{} of {} holders release the keys of {name}", holders.needed(), holders.peers.len());
    if launch.images.emulated.is_some() {
        note!("warning: {name} may be emulated, which keeps nothing from its hosts");
    }
    if launch.has_logins() {
        note!("warning: the owners of the ssh_keys of {name} can read all that it has");
    }
}
