//! Puts the pool's templates into a bundle.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use anyhow::{Context as _, ensure};
use serde_json::json;
use sublet_api::sandboxes::SandboxImage;

use crate::{
    commands::containers::{
        builds,
        bundle::{Bundle, Packed},
        images::Images,
        terms::Needs,
    },
    context::Context,
};

/// The default template's name.
const BASE: &str = "base";

/// `NAME=SOURCE`
pub(super) fn named(text: &str) -> anyhow::Result<(String, String)> {
    let (name, source) = text.split_once('=').context("write it as NAME=IMAGE or NAME=./FOLDER")?;
    ensure!(
        !name.is_empty()
            && name.bytes().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == b'-'),
        "a template's name has lower-case letters, digits and hyphens"
    );
    Ok((name.to_owned(), source.to_owned()))
}

/// No image's name begins as a path does.
fn is_folder(source: &str) -> bool {
    source.starts_with('.') || Path::new(source).is_absolute()
}

/// Returns the templates as the node takes them, their files, and what a machine needs for those.
pub(super) async fn pack(
    context: &Context,
    base: &str,
    others: &[(String, String)],
    images: Images<'_>,
) -> anyhow::Result<(BTreeMap<String, SandboxImage>, Packed, Needs)> {
    let mut bundle = Bundle::new(&context.home, &std::env::current_dir()?)?;
    let mut templates = BTreeMap::new();
    let mut needed = BTreeSet::new();
    for (name, source) in others.iter().map(|(name, source)| (&**name, &**source)).chain([(BASE, base)]) {
        ensure!(
            !templates.contains_key(name),
            "there are two templates named {name}; --image is the one named {BASE}"
        );
        let mut template = SandboxImage::default();
        if is_folder(source) {
            let failed = || format!("cannot build {source}: name a folder with a Dockerfile");
            let mut build = json!({ "context": Path::new(source).canonicalize().with_context(failed)? });
            needed.extend(builds::pack(name, &mut build, &mut bundle).with_context(failed)?.images);
            (template.image, template.is_built) = (format!("build/{name}"), true);
        } else {
            needed.insert(source.to_owned());
            source.clone_into(&mut template.image);
        }
        templates.insert(name.to_owned(), template);
    }
    let provided = images.provide(&needed, &mut bundle).await?;
    templates.values_mut().for_each(|it| it.is_sent = provided.sent.contains(&it.image));
    let packed = bundle.finish()?;
    let needs = Needs { pulls: provided.pulls, bundle_bytes: packed.bytes, ..Needs::default() };
    Ok((templates, packed, needs))
}
