//! Named volumes of containers. Each is a Sublet volume in the machine, to which a Docker volume of the same name is bound.

use serde_json::{Value, json};
use sublet_api::client::{ApiClient, ClientError};
use sublet_infra::volume::{self, Mounts};

/// With the value `false`, a Compose volume stays Docker's own.
const BACKUP_LABEL: &str = "sublet.backup";
/// Where the machine has them. The volumes' agent knows this folder too.
pub(super) const FOLDER: &str = "/mnt/volumes";

pub(super) fn mount_of(name: &str) -> (String, String) {
    (name.to_owned(), format!("{FOLDER}/{name}"))
}

/// The size of the volumes' newest backups, bytes.
pub(super) async fn size(client: &ApiClient, mounts: &Mounts) -> Result<u64, ClientError> {
    let own = client.volumes().await?.into_iter().filter(|one| mounts.contains_key(&one.name));
    Ok(own.filter_map(|one| Some(one.backups.last()?.bytes)).fold(0, u64::saturating_add))
}

/// The beginning of a start script.
pub(super) fn wait(mounts: &Mounts) -> String {
    if mounts.is_empty() { String::new() } else { volume::wait_line(mounts) }
}

/// Lines that create the Docker volumes of checked mounts.
pub(super) fn create(mounts: &Mounts) -> String {
    let lines = mounts.iter().map(|(name, path)| {
        format!("docker volume create -o type=none -o o=bind -o device={path} {name} >/dev/null\n")
    });
    lines.collect()
}

/// Binds the volumes of a Compose model that have no driver of their own. An external one must be among the `existing` volumes.
pub(super) fn bind(model: &mut Value, existing: &[String]) -> Mounts {
    let mut mounts = Mounts::new();
    let all = model.get_mut("volumes").and_then(Value::as_object_mut).into_iter().flatten();
    for (_, one) in all {
        let Some((name, path)) = one["name"].as_str().map(mount_of) else { continue };
        let is_plain =
            one["driver"].as_str().is_none_or(|driver| driver == "local") && one["driver_opts"].is_null();
        if is_plain
            && one["labels"][BACKUP_LABEL] != "false"
            && (one["external"] != true || existing.contains(&name))
        {
            one["external"] = false.into();
            one["driver_opts"] = json!({ "type": "none", "o": "bind", "device": path });
            mounts.insert(name, path);
        }
    }
    mounts
}

/// The volumes that `down -v` deletes: those that are named after the project, and are not external.
pub(super) fn owned(model: &Value) -> Vec<String> {
    let (project, all) =
        (model["name"].as_str().unwrap_or_default(), model["volumes"].as_object().into_iter().flatten());
    all.filter_map(|(key, one)| {
        Some(format!("{project}_{key}")).filter(|name| one["name"] == *name && one["external"] != true)
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_project_owns_no_volume_that_only_begins_with_its_name() {
        let volumes = json!({ "db": { "name": "shop_db" }, "old": { "name": "shop_old_db" }, "art": { "name": "shop_art", "external": true } });
        assert_eq!(owned(&json!({ "name": "shop", "volumes": volumes })), ["shop_db"]);
    }

    #[test]
    fn a_compose_volume_is_backed_up_unless_it_says_otherwise() {
        let mut model = json!({ "volumes": {
            "db": { "name": "shop_db" },
            "cache": { "name": "shop_cache", "labels": { "sublet.backup": "false" } },
            "nfs": { "name": "shop_nfs", "driver_opts": { "type": "nfs" } },
            "photos": { "name": "photos", "external": true },
            "typo": { "name": "fotos", "external": true },
        } });
        assert_eq!(bind(&mut model, &["photos".into()]), ["photos", "shop_db"].map(mount_of).into());
        assert_eq!(model["volumes"]["db"]["driver_opts"]["device"], "/mnt/volumes/shop_db");
        assert_eq!(model["volumes"]["photos"]["external"], false);
    }
}
