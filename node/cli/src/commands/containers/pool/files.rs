//! The bundle for a pool's machines.

use std::{
    collections::BTreeSet,
    fs,
    io::{BufRead as _, BufReader, Read as _},
    path::{Path, PathBuf},
};

use anyhow::Context as _;

use crate::{
    commands::containers::{
        bundle::{Bundle, Packed},
        images::Images,
        terms::Needs,
    },
    context::Context,
    output::note,
};

/// The shared files, and what a machine needs to get the image.
pub(in super::super) async fn pack(
    context: &Context,
    base: &Path,
    share: &[PathBuf],
    images: Images<'_>,
    image: Option<&String>,
) -> anyhow::Result<(Packed, Needs)> {
    let (mut bundle, mut names) = (Bundle::new(&context.home, base)?, BTreeSet::new());
    for path in share.iter().map(|path| base.join(path)) {
        let name = path.file_name().filter(|name| names.insert(name.to_os_string()));
        let name = name.with_context(|| {
            format!("--share {}: each shared path needs a name of its own", path.display())
        })?;
        bundle.add_tree(&path, &Path::new("files").join(name), None)?;
        if is_windows_script(&path) {
            note(format_args!(
                "warning: {} has Windows line ends, with which it cannot be executed",
                path.display()
            ));
        }
        bundle.disclose_path(&path);
    }
    let pulls = images.provide(&image.into_iter().cloned().collect(), &mut bundle).await?;
    let packed = bundle.finish()?;
    let needs = Needs { pulls, bundle_bytes: packed.bytes, ..Needs::default() };
    Ok((packed, needs))
}

fn is_windows_script(path: &Path) -> bool {
    let mut line = Vec::new();
    let read = |file: fs::File| BufReader::new(file.take(256)).read_until(b'\n', &mut line);
    path.is_file()
        && fs::File::open(path).and_then(read).is_ok()
        && line.starts_with(b"#!")
        && line.ends_with(b"\r\n")
}
