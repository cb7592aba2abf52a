//! A job's manifest: the hashes of all that went in and came out, so that somebody else can repeat the job and compare.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    fmt::Debug,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};
use sublet_api::{
    client::ApiClient,
    jobs::{JobRequest, TaskRequest, TasksWanted},
};
use sublet_base::home::{Home, write_atomic};

use crate::{
    commands::containers::images::ImageIdentity, context::Context, errors::Exited, output::note,
    values::read_text,
};

const VERSION: u32 = 1;
const MAX_BYTES: usize = 256 << 20;
/// So many differences are printed as text.
const MAX_SHOWN: usize = 20;

/// Files and folders by their names, each as the CID that `sublet publish --hidden` gives it.
type Hashes = BTreeMap<String, String>;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Manifest {
    version: u32,
    /// The container image, if the tasks ran in one.
    image: Option<ImageIdentity>,
    machine_image: String,
    command: Vec<String>,
    /// Only their names, because a value may be a secret that its hash would give away.
    variables: BTreeSet<String>,
    shared: Hashes,
    tasks: BTreeMap<String, Task>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Task {
    parameters: Vec<String>,
    input: Hashes,
    results: Hashes,
}

/// What a job reads and writes on this host.
pub(super) struct Files {
    pub(super) shared: Vec<PathBuf>,
    pub(super) tasks: Vec<TaskRequest>,
    pub(super) out: PathBuf,
}

/// The manifest of a job that has not ended.
pub(super) struct Pending {
    manifest: Manifest,
    files: Files,
    home: Home,
}

impl Pending {
    pub(super) async fn new(
        request: &JobRequest,
        image: Option<ImageIdentity>,
        files: Files,
        home: &Home,
    ) -> anyhow::Result<Self> {
        let name = |pair: &String| pair.split('=').next().unwrap_or_default().to_owned();
        let manifest = Manifest {
            version: VERSION,
            image,
            machine_image: request.machine.machine.image.clone(),
            command: request.command.clone(),
            variables: request.options.environment.iter().map(name).collect(),
            ..Manifest::default()
        };
        let mut pending = Self { manifest, files, home: home.clone() };
        (pending.manifest.shared, pending.manifest.tasks) = pending.inputs().await?;
        Ok(pending)
    }

    /// Adds the results of the job, which is done, and writes the file.
    pub(super) async fn write(mut self, client: &ApiClient, job: &str, path: &Path) -> anyhow::Result<()> {
        let (shared, tasks) = self.inputs().await?;
        ensure!(
            shared == self.manifest.shared && tasks == self.manifest.tasks,
            "no manifest is written, because an input or a shared file has changed while the job ran"
        );
        for task in client.job_tasks(job, &TasksWanted::default()).await? {
            let outputs = task.outputs.iter().map(|name| self.files.out.join(name));
            let results = self.hashes(&outputs.collect::<Vec<_>>()).await?;
            self.manifest.tasks.entry(task.name).or_default().results = results;
        }
        write_atomic(path, &(serde_json::to_string_pretty(&self.manifest)? + "\n"), 0o644)?;
        note!("the manifest is in {}", path.display());
        Ok(())
    }

    async fn inputs(&self) -> anyhow::Result<(Hashes, BTreeMap<String, Task>)> {
        let mut tasks = BTreeMap::new();
        let mut known = BTreeMap::<Option<&str>, Hashes>::new();
        for task in &self.files.tasks {
            let path = task.input.as_deref();
            let input = match known.entry(path) {
                Entry::Occupied(hashed) => hashed.get().clone(),
                Entry::Vacant(new) => {
                    new.insert(self.hashes(path.map(PathBuf::from).as_slice()).await?).clone()
                }
            };
            tasks.insert(
                task.name.clone(),
                Task { parameters: task.parameters.clone(), input, results: Hashes::new() },
            );
        }
        Ok((self.hashes(&self.files.shared).await?, tasks))
    }

    /// Without what machines do not get, and without the job's own results.
    async fn hashes(&self, paths: &[PathBuf]) -> anyhow::Result<Hashes> {
        let skipped = [self.home.path(), &self.files.out].map(|path| path.canonicalize().ok());
        let leave_out = |path: &Path| {
            let is_special =
                path.symlink_metadata().is_ok_and(|it| !(it.is_file() || it.is_dir() || it.is_symlink()));
            is_special || skipped.iter().flatten().any(|skipped| skipped == path)
        };
        let mut all = Hashes::new();
        for path in paths {
            let real = path.canonicalize().with_context(|| format!("cannot read {}", path.display()))?;
            let name = path.file_name().unwrap_or_default().display().to_string();
            all.insert(name, sublet_ipfs::address_of(&real, &leave_out).await?.to_string());
        }
        Ok(all)
    }
}

#[derive(Debug, PartialEq, Serialize)]
struct Difference {
    what: String,
    first: String,
    second: String,
}

impl Manifest {
    fn read(path: &Path) -> anyhow::Result<Self> {
        let manifest: Self = serde_json::from_str(&read_text(path, MAX_BYTES)?)
            .with_context(|| format!("{} is no manifest of `sublet job run --manifest`", path.display()))?;
        ensure!(manifest.version == VERSION, "{} is from a newer Sublet: update this one", path.display());
        Ok(manifest)
    }

    fn differences(&self, other: &Self) -> Vec<Difference> {
        let mut all = Vec::new();
        match (&self.image, &other.image) {
            (Some(first), Some(second)) if first.is_same(second) => {}
            (None, None) => {
                all.extend(differing("the machine's image", &self.machine_image, &other.machine_image))
            }
            (first, second) => {
                let id = |image: &Option<ImageIdentity>| {
                    image.as_ref().map_or("none".to_owned(), |it| it.id.clone())
                };
                all.extend(differing("the image", &id(first), &id(second)));
            }
        }
        all.extend(differing("the command", &self.command, &other.command));
        all.extend(differing("the names of the variables", &self.variables, &other.variables));
        all.extend(differing_files("the shared path", &self.shared, &other.shared));
        for name in self.tasks.keys().chain(other.tasks.keys()).collect::<BTreeSet<_>>() {
            let (Some(first), Some(second)) = (self.tasks.get(name), other.tasks.get(name)) else {
                let state = |it: &Self| if it.tasks.contains_key(name) { "there" } else { "missing" };
                all.extend(differing(&format!("the task {name}"), &state(self), &state(other)));
                continue;
            };
            all.extend(differing(
                &format!("the parameters of {name}"),
                &first.parameters,
                &second.parameters,
            ));
            all.extend(differing_files("the input", &first.input, &second.input));
            all.extend(differing_files("the result", &first.results, &second.results));
        }
        all
    }
}

fn differing<T: PartialEq + Debug>(what: &str, first: &T, second: &T) -> Option<Difference> {
    let text = |value: &T| format!("{value:?}").trim_matches('"').to_owned();
    (first != second).then(|| Difference { what: what.to_owned(), first: text(first), second: text(second) })
}

fn differing_files(kind: &str, first: &Hashes, second: &Hashes) -> Vec<Difference> {
    let names: BTreeSet<_> = first.keys().chain(second.keys()).collect();
    let hash = |all: &Hashes, name| all.get(name).cloned().unwrap_or_else(|| "missing".to_owned());
    let compare = |name| differing(&format!("{kind} {name}"), &hash(first, name), &hash(second, name));
    names.into_iter().filter_map(compare).collect()
}

/// Ends with the exit code 1 if the two differ.
pub(super) fn compare(context: &Context, first: &Path, second: &Path) -> anyhow::Result<()> {
    let manifest = Manifest::read(first)?;
    let differences = manifest.differences(&Manifest::read(second)?);
    context.output.print(&differences, |all| {
        let line = |it: &Difference| format!("different: {}\n  {}\n  {}", it.what, it.first, it.second);
        let mut lines: Vec<_> = all.iter().take(MAX_SHOWN).map(line).collect();
        if all.len() > MAX_SHOWN {
            lines.push(format!("and {} more differences: see --output json", all.len() - MAX_SHOWN));
        } else if all.is_empty() {
            lines.push(format!(
                "the same image, command, inputs and results in {} task(s)",
                manifest.tasks.len()
            ));
        }
        lines.join("\n")
    })?;
    if differences.is_empty() { Ok(()) } else { Err(Exited(1).into()) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_change_is_named_and_nothing_else() {
        let base = json!({
            "version": 1, "image": { "name": "a:1", "id": "sha256:1", "digest": "sha256:2" }, "machine_image": "docker",
            "command": ["gzip"], "variables": [], "shared": { "lib": "b1" },
            "tasks": { "t": { "parameters": [], "input": { "t.txt": "b2" }, "results": { "t.gz": "b3" } } }
        });
        let first: Manifest = serde_json::from_value(base.clone()).unwrap();
        for (pointer, value, named) in [
            ("/image/name", json!("mirror/a:1"), &[][..]),
            ("/image", json!({ "name": "a:1", "id": "sha256:2", "digest": null }), &[]),
            ("/machine_image", json!("docker-gpu"), &[]),
            ("/image", json!({ "name": "a:1", "id": "sha256:3", "digest": null }), &["the image"]),
            ("/command/0", json!("xz"), &["the command"]),
            ("/variables", json!(["A"]), &["the names of the variables"]),
            ("/shared/lib", json!("b9"), &["the shared path lib"]),
            ("/tasks/t/input/t.txt", json!("b9"), &["the input t.txt"]),
            ("/tasks/t/results", json!({ "t.xz": "b3" }), &["the result t.gz", "the result t.xz"]),
            ("/tasks", json!({}), &["the task t"]),
        ] {
            let mut changed = base.clone();
            *changed.pointer_mut(pointer).unwrap() = value;
            let differences = first.differences(&serde_json::from_value(changed).unwrap());
            assert_eq!(differences.iter().map(|it| it.what.as_str()).collect::<Vec<_>>(), named, "{pointer}");
        }
    }
}
