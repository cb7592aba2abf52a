//! Named volumes of containers. Each is a Sublet volume in the machine, to which a Docker volume of the same name is bound.

use serde_json::Value;
use sublet_api::client::{ApiClient, ClientError};
use sublet_infra::volume::Mounts;

/// The size of the volumes' newest backups, bytes.
pub(super) async fn size(client: &ApiClient, mounts: &Mounts) -> Result<u64, ClientError> {
    let own = client.volumes().await?.into_iter().filter(|one| mounts.contains_key(&one.name));
    Ok(own.filter_map(|one| Some(one.backups.last()?.bytes)).fold(0, u64::saturating_add))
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
    use serde_json::json;

    use super::*;

    #[test]
    fn a_project_owns_no_volume_that_only_begins_with_its_name() {
        let volumes = json!({ "db": { "name": "shop_db" }, "old": { "name": "shop_old_db" }, "art": { "name": "shop_art", "external": true } });
        assert_eq!(owned(&json!({ "name": "shop", "volumes": volumes })), ["shop_db"]);
    }
}
