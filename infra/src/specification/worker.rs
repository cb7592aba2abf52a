//! Reads a worker template: its machine, its image and what makes it confidential.

use alloy_primitives::B256;
use sublet_market::{
    Traits,
    manifest::{check_image, is_own},
};

use super::{
    Artifact, MOST_NAME_BYTES,
    tee::{ENCRYPTED, EncryptedArtifact, TeeWorker},
};
use crate::{
    DocumentError,
    confidential::TEE,
    model::Machine,
    read::{
        DEFAULT_UNIT,
        fields::{Fields, entries},
        machine::read_machine,
        properties_of, read_size,
        values::Values,
    },
    yaml::{Node, Value},
};

pub(super) fn check_name(node: &Node, name: &str) -> Result<String, DocumentError> {
    let is_plain =
        name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    let starts_well = name.starts_with(|first: char| first.is_ascii_lowercase());
    if is_plain && starts_well && !name.ends_with('-') && name.len() <= MOST_NAME_BYTES {
        return Ok(name.to_owned());
    }
    Err(node.error(format!(
        "{name:?} is no name here: write 1 to {MOST_NAME_BYTES} of a-z 0-9 -, a letter first"
    )))
}

pub(super) fn read_worker(
    values: &Values<'_>,
    fields: &mut Fields<'_>,
    node: &Node,
) -> Option<(Machine, Artifact, Option<TeeWorker>)> {
    let (findings, own) = (values.scope.findings, values.own);
    let nothing = Node::new(node.at, Value::Null);
    let mut capabilities =
        Fields::of(findings, fields.section("capabilities").unwrap_or(&nothing), "capabilities");
    let unit =
        properties_of(values, &mut capabilities, "host").map_or(DEFAULT_UNIT, |size| read_size(values, size));
    let (tee, mut confidential) = properties_of(values, &mut capabilities, "tee")
        .map(|node| read_tee(values, node))
        .unwrap_or_default();
    let given = fields.section("properties").unwrap_or(&nothing);
    let mut machine = read_machine(
        values,
        &mut Fields::of(findings, given, format!("the properties of {own}")),
        unit,
        None,
    );
    if machine.environment.values().chain(&machine.user_data).any(|text| text.plain().is_none()) {
        findings.error(
            given.error("workers cannot name each other's attributes: they are at other hosts in each epoch"),
        );
    }
    let traits = Traits::new(machine.traits.iter().map(str::to_owned).chain(tee));
    machine.traits =
        findings.keep(traits.map_err(|error| given.error(error.to_string()))).unwrap_or_default();
    let (uri, is_confidential) = (std::mem::take(&mut machine.image), machine.traits.value(TEE).is_some());
    let mut image = Artifact { name: own.to_owned(), kind: "image".to_owned(), uri, sha256: None };
    for (name, node) in
        findings.keep(entries(fields.section("artifacts").unwrap_or(&nothing), "artifacts"))?
    {
        let is_encrypted = node.get("type").and_then(Node::scalar) == Some(ENCRYPTED);
        if name == "image" {
            if let Some(named) = given.get("image") {
                findings.new_error(
                    named.error("the artifact says what this worker boots: remove one of the two"),
                );
            }
            if is_encrypted {
                findings.new_error(
                    node.error("an image is measured, not encrypted: give this artifact another name"),
                );
            }
            image = read_artifact(values, name, node)?;
        } else if !is_encrypted {
            findings.error(node.error(format!(
                "a worker has one artifact: image: {{ type: sublet.artifacts.Image, file: … }}; any others have the type {ENCRYPTED}"
            )));
        } else if is_confidential {
            let Artifact { uri: file, sha256, .. } = read_artifact(values, name, node)?;
            confidential
                .artifacts
                .insert(findings.keep(check_name(node, name))?, EncryptedArtifact { file, sha256 });
        } else {
            findings.error(node.error(
                "only a confidential worker can decrypt an artifact: add the capability tee: { properties: { kind: sev-snp } }",
            ));
        }
    }
    Some((machine, image, is_confidential.then_some(confidential)))
}

/// The trait that the capability stands for, and its other properties.
fn read_tee(values: &Values<'_>, node: &Node) -> (Option<String>, TeeWorker) {
    let findings = values.scope.findings;
    let mut properties = Fields::newly_checked(findings, node, "the properties of tee");
    let kind = properties.need("kind").and_then(|kind| findings.keep(values.plain(kind)));
    (kind.map(|kind| format!("tee={kind}")), TeeWorker::read(values, &mut properties))
}

fn read_artifact(values: &Values<'_>, name: &str, node: &Node) -> Option<Artifact> {
    let findings = values.scope.findings;
    let mut fields = Fields::of(findings, node, format!("the artifact {name}"));
    fields.skip(&["type", "description"]);
    if let Some(kind) = fields.take("checksum_algorithm").filter(|kind| kind.scalar() != Some("SHA-256")) {
        findings.error(kind.error("the checksum_algorithm is SHA-256"));
    }
    let errors = findings.error_count();
    let sha256 = fields.read("checksum", |node| {
        values.parse(node, |text| text.parse::<B256>().map_err(|_| "write the 64 digits of a SHA-256"))
    });
    let file = fields.need("file").filter(|_| findings.error_count() == errors)?;
    let uri = findings.keep(values.plain(file))?;
    let artifact = Artifact { name: values.own.to_owned(), kind: "image".to_owned(), uri, sha256 };
    let image = artifact.image(Some("https://gateway")).unwrap_or_default();
    if name == "image" {
        findings.keep(
            check_image(&image)
                .map_err(|error| file.error(format!("{error}; the digest goes into `checksum`"))),
        );
    } else if sha256.is_some() && !(is_own(&image) && check_image(&image).is_ok()) {
        findings.error(file.error("an encrypted file is at an https:// or ipfs:// URL: write one, or remove the checksum of a plain file"));
    }
    Some(artifact)
}
