//! Files that the `sev` crate ships, read from its source.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

static SOURCE: LazyLock<PathBuf> = LazyLock::new(|| {
    // Without a platform, cargo wants the sources of crates that only other systems use.
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--offline", "--locked", "--format-version=1", "--filter-platform=host-tuple"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    assert!(output.status.success(), "cargo metadata: {}", String::from_utf8_lossy(&output.stderr));
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let sev = metadata["packages"].as_array().unwrap().iter().find(|one| one["name"] == "sev").unwrap();
    Path::new(sev["manifest_path"].as_str().unwrap()).parent().unwrap().to_owned()
});

pub(crate) fn path(name: &str) -> PathBuf {
    SOURCE.join("tests").join(name)
}

pub(crate) fn read(name: &str) -> Vec<u8> {
    fs::read(path(name)).unwrap_or_else(|error| panic!("the sev crate no longer ships {name}: {error}"))
}
