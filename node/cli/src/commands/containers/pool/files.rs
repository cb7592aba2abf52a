//! The bundle for a pool's machines.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _},
    path::Path,
};

use sublet_base::home::Home;

use super::shared::Shared;
use crate::{
    commands::containers::{
        bundle::{Bundle, Packed},
        images::{ImageIdentity, Images},
        terms::Needs,
    },
    output::note,
};

/// Of the warnings about files that do not arrive.
const MAX_WARNINGS: usize = 10;

/// A bundle with the shared files. It warns of those that will not be as they are here.
pub(in super::super) fn bundle_of(home: &Home, base: &Path, shared: &[Shared]) -> anyhow::Result<Bundle> {
    let mut bundle = Bundle::new(home, base)?;
    bundle.fill_holes();
    let mut warnings = Vec::new();
    for one in shared {
        let path = one.path();
        bundle.add_tree(path, &one.name_in_bundle(), None)?;
        one.check_unchanged(home)?;
        bundle.disclose_path(path);
        if is_windows_script(path) {
            warnings
                .push(format!("{} has Windows line ends, with which it cannot be executed", path.display()));
        }
        warnings.extend(one.losses(shared));
    }
    warnings.iter().take(MAX_WARNINGS).for_each(|warning| note!("warning: {warning}"));
    if warnings.len() > MAX_WARNINGS {
        note!("warning: {} more shared files have such faults", warnings.len() - MAX_WARNINGS);
    }
    Ok(bundle)
}

/// Adds what a machine needs to get the image.
pub(in super::super) async fn with_image(
    mut bundle: Bundle,
    images: Images<'_>,
    image: Option<&String>,
) -> anyhow::Result<(Packed, Needs, Option<ImageIdentity>)> {
    let mut provided = images.provide(&image.into_iter().cloned().collect(), &mut bundle).await?;
    let packed = bundle.finish()?;
    let needs = Needs { pulls: provided.pulls, bundle_bytes: packed.bytes, ..Needs::default() };
    Ok((packed, needs, provided.identities.pop()))
}

fn is_windows_script(path: &Path) -> bool {
    let mut line = Vec::new();
    let read = |file: fs::File| BufReader::new(file.take(256)).read_until(b'\n', &mut line);
    path.is_file()
        && fs::File::open(path).and_then(read).is_ok()
        && line.starts_with(b"#!")
        && line.ends_with(b"\r\n")
}
