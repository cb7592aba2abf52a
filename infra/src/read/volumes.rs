//! The property `volumes` of a group.

use super::{fields::entries, values::Values};
use crate::{
    DocumentError, Extras, Instances,
    model::Machine,
    volume::{self, Mounts},
    yaml::Node,
};

/// `extras` has the groups that were read before.
pub(super) fn read(
    values: &Values<'_>,
    node: &Node,
    (machine, instances): (&Machine, Instances),
    extras: &Extras,
) -> Result<Mounts, DocumentError> {
    let (map, mut mounts) = (values.scope.value(node, values.own)?, Mounts::new());
    for (name, path) in entries(&map, "volumes")? {
        if instances.max > 1 || extras.volumes().any(|(other, _)| other == name) {
            return Err(node.error(
                "a volume is attached to one machine at a time: name it in one group of one machine",
            ));
        }
        let path: String = values.parse(path, str::parse)?;
        mounts.insert(name.to_owned(), path.trim_end_matches('/').to_owned());
    }
    let delayed = machine.user_data.as_ref().map(|text| volume::delay_user_data(&text.known_part(), &mounts));
    volume::check(&mounts, &machine.image)
        .and(delayed.transpose())
        .map_err(|error| node.error(error.to_string()))?;
    Ok(mounts)
}
