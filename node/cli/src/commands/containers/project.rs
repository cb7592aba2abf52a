//! A Compose project as `docker compose config` has resolved it, and its translation for the machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use serde_json::{Map, Value};
use sublet_base::text_file;
use sublet_infra::container::{
    ContainerError, ON_MACHINE, VOLUMES_FOLDER,
    model::{assign_ports, check_services, devices, entries, items, move_gpus, number, replicas},
};

use super::{
    bundle::Bundle,
    dockerignore::DockerIgnore,
    terms::{self, Needs, SYSTEM_MEMORY_MIB},
};
use crate::{errors::Refused, output::note};

/// What a service that states no memory is assumed to need beside those that do.
const UNSTATED_MEMORY_MIB: u32 = 256;

/// The model. In its texts, `$$` stands for `$`.
pub(super) struct Project(pub(super) Value);

impl Project {
    pub(super) fn name(&self) -> &str {
        self.0["name"].as_str().unwrap_or_default()
    }

    fn services(&self) -> impl Iterator<Item = &Value> {
        self.0["services"].as_object().into_iter().flat_map(Map::values)
    }

    /// The variables that secrets and configs take their content from.
    pub(super) fn secret_variables(&self) -> BTreeSet<&str> {
        let all = ["secrets", "configs"].into_iter().filter_map(|kind| self.0[kind].as_object());
        all.flat_map(Map::values).filter_map(|one| one["environment"].as_str()).collect()
    }

    /// Refuses what cannot work on a rented machine, and warns of what a new one lacks.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let all = |kind: &str| self.0[kind].as_object().into_iter().flatten();
        check_services(&self.0)?;
        for (name, one) in all("networks").chain(all("volumes")) {
            if one["external"] == true
                || local_path(&one["driver_opts"]["device"])
                    .is_some_and(|path| !path.starts_with(VOLUMES_FOLDER))
            {
                note(format_args!(
                    "warning: {name} must exist on the machine, and a new machine does not have it"
                ));
            }
        }
        Ok(())
    }

    /// The size that the services state, and their ports. Each published port is given its number on the machine.
    pub(super) fn needs(&mut self) -> anyhow::Result<Needs> {
        anyhow::ensure!(
            self.services().next().is_some(),
            "the project has no service: choose some with --profile"
        );
        let stated = |paths: [&str; 4]| -> Vec<Option<f64>> {
            let largest =
                |service: &Value| paths.iter().filter_map(|at| number(service.pointer(at)?)).reduce(f64::max);
            self.services().map(|service| Some(largest(service)? * replicas(service))).collect()
        };
        let cpus = stated([
            "/cpus",
            "/cpu_count",
            "/deploy/resources/limits/cpus",
            "/deploy/resources/reservations/cpus",
        ]);
        let memory = stated([
            "/mem_limit",
            "/mem_reservation",
            "/deploy/resources/limits/memory",
            "/deploy/resources/reservations/memory",
        ]);
        let vcpus = cpus.into_iter().flatten().reduce(|sum, one| sum + one).map(terms::round_up);
        let mib = |bytes: &Option<f64>| {
            bytes.map_or(UNSTATED_MEMORY_MIB, |bytes| terms::round_up(bytes / 1_048_576.0))
        };
        let memory_mib = memory
            .iter()
            .any(Option::is_some)
            .then(|| memory.iter().map(mib).fold(SYSTEM_MEMORY_MIB, u32::saturating_add));
        // Containers share the machine's GPUs. `all` is a count of -1.
        let counts =
            self.services().flat_map(devices).map(|device| number(&device["count"]).unwrap_or(1.0).max(1.0));
        let gpus = counts.map(terms::round_up).max().unwrap_or(0);
        let ports = assign_ports(&mut self.0).map_err(|error| match error {
            ContainerError::PortTaken { .. } => anyhow::Error::from(Refused(error.to_string())),
            other => other.into(),
        })?;
        Ok(Needs { vcpus, memory_mib, gpus, ports, ..Needs::default() })
    }

    /// Adds the project's files and its model to the bundle, and returns the images that are not built there.
    pub(super) fn pack(
        mut self,
        variables: &BTreeMap<String, String>,
        bundle: &mut Bundle,
    ) -> anyhow::Result<BTreeSet<String>> {
        let (mut used, mut built) = (BTreeSet::new(), BTreeSet::new());
        let project = self.name().to_owned();
        for (name, service) in entries(&mut self.0, "services") {
            // The model has only the services of active profiles.
            service.as_object_mut().map(|service| service.remove("profiles"));
            move_gpus(service);
            for volume in items(service, "volumes").filter(|volume| volume["type"] == "bind") {
                mount(&mut volume["source"], bundle)?;
            }
            let image = text(&service["image"]);
            let Some(build) = service.get_mut("build") else {
                used.extend(image);
                continue;
            };
            used.extend(
                pack_build(name, build, bundle)
                    .with_context(|| format!("cannot send the build of {name}"))?,
            );
            let image = image.unwrap_or_else(|| format!("{project}-{name}"));
            built.extend([format!("{image}:latest"), image]);
        }
        for kind in ["secrets", "configs"] {
            for (name, one) in entries(&mut self.0, kind) {
                pack_secret(&format!("{kind}/{name}"), one, variables, bundle)?;
            }
        }
        bundle.add_bytes("compose.json", self.0.to_string().as_bytes(), 0o600)?;
        Ok(&used - &built)
    }
}

pub(super) fn text(value: &Value) -> Option<String> {
    Some(value.as_str()?.replace("$$", "$"))
}

fn literal(text: &str) -> Value {
    text.replace('$', "$$").into()
}

fn mount(path: &mut Value, bundle: &mut Bundle) -> anyhow::Result<()> {
    let local = text(path).context("a bind mount has no source")?;
    *path = literal(&bundle.mount(local.as_ref())?);
    Ok(())
}

fn pack_secret(
    name: &str,
    secret: &mut Value,
    variables: &BTreeMap<String, String>,
    bundle: &mut Bundle,
) -> anyhow::Result<()> {
    if let Some(file) = text(&secret["file"]) {
        anyhow::ensure!(Path::new(&file).exists(), "{name} needs the file {file}: create it");
        return mount(&mut secret["file"], bundle);
    }
    if let Some(Value::String(variable)) =
        secret.as_object_mut().and_then(|secret| secret.remove("environment"))
    {
        let value = variables
            .get(&variable)
            .with_context(|| format!("{name} needs the variable {variable}: set it"))?;
        secret["file"] = literal(&bundle.mount_bytes(name, value.as_bytes())?);
        bundle.disclose(format!("${variable}"));
    }
    Ok(())
}

/// Returns the images that the build starts from.
fn pack_build(service: &str, build: &mut Value, bundle: &mut Bundle) -> anyhow::Result<Vec<String>> {
    let mut named = Vec::new();
    let more = build.get_mut("additional_contexts").and_then(Value::as_object_mut).into_iter().flatten();
    for (number, (name, context)) in more.enumerate() {
        named.push(name.clone());
        pack_context(context, &format!("build/{service}/{number}"), None, bundle)?;
    }
    // The others are URLs, which the machine fetches.
    let Some(context) = local_path(&build["context"]) else { return Ok(Vec::new()) };
    let (mut dockerfile, mut own_rules) = (text(&build["dockerfile_inline"]), None);
    if dockerfile.is_none() {
        // It may be outside the context, or excluded from it.
        let file = context.join(text(&build["dockerfile"]).unwrap_or_else(|| "Dockerfile".into()));
        let name = format!("build/{service}/Dockerfile");
        dockerfile = Some(read(&file)?.with_context(|| format!("there is no {}", file.display()))?);
        bundle.add_tree(&file, name.as_ref(), None)?;
        own_rules = read(Path::new(&format!("{}.dockerignore", file.display())))?;
        if let Some(rules) = &own_rules {
            bundle.add_bytes(&format!("{name}.dockerignore"), rules.as_bytes(), 0o644)?;
        }
        build["dockerfile"] = format!("{ON_MACHINE}/{name}").into();
    }
    pack_context(&mut build["context"], &format!("build/{service}/context"), own_rules, bundle)?;
    Ok(base_images(&dockerfile.unwrap_or_default(), named))
}

/// `rules` replace the context's `.dockerignore`.
fn pack_context(
    context: &mut Value,
    name: &str,
    rules: Option<String>,
    bundle: &mut Bundle,
) -> anyhow::Result<()> {
    let Some(folder) = local_path(context) else { return Ok(()) };
    let rules = rules.map_or_else(|| read(&folder.join(".dockerignore")), |rules| Ok(Some(rules)))?;
    let ignore = DockerIgnore::parse(&rules.unwrap_or_default()).context("correct its .dockerignore")?;
    bundle.add_tree(&folder, name.as_ref(), Some(&ignore))?;
    bundle.disclose_path(&folder);
    *context = format!("{ON_MACHINE}/{name}").into();
    Ok(())
}

fn local_path(value: &Value) -> Option<PathBuf> {
    text(value).map(PathBuf::from).filter(|path| path.is_absolute())
}

fn read(file: &Path) -> anyhow::Result<Option<String>> {
    match text_file::read(file, text_file::USUAL_LIMIT) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        text => text.map(Some).with_context(|| format!("cannot read {}", file.display())),
    }
}

/// The images in `FROM` lines and in `COPY --from`, but for stages, named contexts and names with variables.
fn base_images(dockerfile: &str, mut stages: Vec<String>) -> Vec<String> {
    let mut images = Vec::new();
    for line in dockerfile.lines() {
        let (flags, words): (Vec<&str>, Vec<&str>) =
            line.split_whitespace().partition(|word| word.starts_with("--"));
        // A number is a stage too.
        let source = flags
            .iter()
            .find_map(|flag| flag.strip_prefix("--from="))
            .filter(|it| it.parse::<u32>().is_err());
        // Other lines that begin with the word are text in a here-document, such as Python or SQL.
        let (image, stage) = match (&words[..], source) {
            (&[copy, ..], Some(image)) if copy.eq_ignore_ascii_case("copy") => (image, None),
            (&[from, image], _) if from.eq_ignore_ascii_case("from") => (image, None),
            (&[from, image, as_, stage], _) if [from, as_].join(" ").eq_ignore_ascii_case("from as") => {
                (image, Some(stage))
            }
            _ => continue,
        };
        let is_stage = stages.iter().any(|stage| stage.eq_ignore_ascii_case(image));
        if !(is_stage || image == "scratch" || image.contains(['$', '\\', ';'])) {
            images.push(image.to_owned());
        }
        stages.extend(stage.map(str::to_owned));
    }
    images
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{
        super::bundle::tests::{files, project},
        *,
    };

    #[test]
    fn an_image_that_is_only_copied_from_is_needed_too() {
        let dockerfile = "FROM a AS build\nFROM b\nCOPY --from=build / /\nCOPY --from=0 / /\ncopy --link --from=c:1 /x /x\n";
        assert_eq!(base_images(dockerfile, Vec::new()), ["a", "b", "c:1"]);
    }

    #[test]
    fn the_machine_fits_all_replicas_and_the_system() {
        let size = |services: Value| {
            let needs = Project(json!({ "services": services })).needs().unwrap();
            (needs.vcpus, needs.memory_mib)
        };
        assert_eq!(size(json!({ "a": {} })), (None, None));
        let resources =
            json!({ "limits": { "memory": "104857600" }, "reservations": { "memory": "1", "cpus": "0.75" } });
        let services =
            json!({ "a": { "deploy": { "replicas": 2, "resources": resources } }, "b": { "cpus": 1 } });
        assert_eq!(size(services), (Some(3), Some(2 * 100 + UNSTATED_MEMORY_MIB + SYSTEM_MEMORY_MIB)));
    }

    #[test]
    fn services_share_the_gpus_in_a_spelling_that_the_machines_compose_reads() {
        let reserved =
            |devices: Value| json!({ "deploy": { "resources": { "reservations": { "devices": devices } } } });
        let mut all = json!({ "gpus": [{ "count": -1 }] });
        let gpus = |services: Value| Project(json!({ "services": services })).needs().unwrap().gpus;
        assert_eq!(gpus(json!({ "a": all, "b": reserved(json!([{ "count": 2 }])) })), 2);
        assert_eq!([gpus(json!({ "a": all })), gpus(json!({ "a": {} }))], [1, 0]);
        move_gpus(&mut all);
        assert_eq!(all, reserved(json!([{ "count": -1, "capabilities": ["gpu"] }])));
    }

    #[test]
    fn what_no_machine_can_run_is_refused() {
        let check = |service: Value| {
            Project(json!({ "services": { "a": service } })).check().map_err(|error| error.to_string())
        };
        let gpu = json!({ "deploy": { "resources": { "reservations": { "devices": [{ "device_ids": ["1"] }] } } } });
        assert!(check(gpu).unwrap_err().contains("give a count"));
        assert!(
            check(json!({ "scale": 2, "ports": [{ "published": "80" }] })).unwrap_err().contains("proxy")
        );
        check(json!({ "scale": 2, "ports": [{ "published": "80-81" }, { "target": 90 }] })).unwrap();
    }

    #[test]
    fn the_model_names_the_machines_copies_and_ignored_files_stay_here() {
        let (dir, mut bundle) = project(&[
            (
                "app/web/Dockerfile",
                "FROM --platform=linux/amd64 base:1 AS one\nfrom one\nFROM $X\nfrom a import b",
            ),
            ("app/web/.dockerignore", "*\n!src/*.py"),
            ("app/web/.env", "secret"),
            ("app/web/src/a.py", "a"),
            ("app/web/src/a.key", "secret"),
            ("app/$site/index.html", "hello"),
        ]);
        let at = |name: &str| dir.path().join("app").join(name);
        let model = json!({
            "name": "shop",
            "services": {
                "web": { "build": { "context": at("web") }, "profiles": ["p"] },
                "worker": { "image": "shop-web" },
                "proxy": { "image": "nginx", "volumes": [{ "type": "bind", "source": at("$$site") }] },
            },
            "secrets": { "token": { "environment": "TOKEN" } },
        });
        let images = Project(model).pack(&[("TOKEN".into(), "t$".into())].into(), &mut bundle).unwrap();
        assert_eq!(images, ["base:1".to_owned(), "nginx".into()].into());
        let mut files = files(bundle);
        let model: Value = serde_json::from_str(&files.remove("compose.json").unwrap()).unwrap();
        let (context, dockerfile) = ("build/web/context", "build/web/Dockerfile");
        let build = json!({ "context": format!("{ON_MACHINE}/{context}"), "dockerfile": format!("{ON_MACHINE}/{dockerfile}") });
        assert_eq!(model["services"]["web"], json!({ "build": build }));
        assert_eq!(model["services"]["proxy"]["volumes"][0]["source"], "/srv/sublet/project/$$site");
        assert_eq!(model["secrets"]["token"], json!({ "file": "/srv/sublet/generated/secrets/token" }));
        assert_eq!(files.remove("files/generated/secrets/token").unwrap(), "t$");
        let names: Vec<String> = files.into_keys().collect();
        assert_eq!(names, [dockerfile, "build/web/context/src/a.py", "files/project/$site/index.html"]);
    }
}
