//! What `sublet devnet` needs of its host: QEMU, an ssh client, the guest image, and anvil if it is to run on that.

use std::path::Path;

use anyhow::{Context as _, ensure};
use sublet_adapter_hypervisor::images;
use sublet_chain::anvil::{find_anvil, on_path};

use super::market::IMAGE;

/// Programs that the nodes run, each with its Debian package.
const PROGRAMS: [(&str, &str); 3] =
    [("qemu-system-x86_64", "qemu-system-x86"), ("qemu-img", "qemu-utils"), ("ssh", "openssh-client")];

/// Fails with one message that names every missing program and how to install it.
pub(crate) fn check_programs(needs_anvil: bool) -> anyhow::Result<()> {
    let mut problems =
        Vec::from_iter(needs_anvil.then(find_anvil).and_then(Result::err).map(|error| error.to_string()));
    let (programs, packages): (Vec<&str>, Vec<&str>) =
        PROGRAMS.into_iter().filter(|(program, _)| on_path(program).is_none()).unzip();
    if !programs.is_empty() {
        problems.push(format!(
            "cannot find {} on the PATH: on Debian, run `apt-get install --no-install-recommends {}` as root",
            programs.join(", "),
            packages.join(" ")
        ));
    }
    ensure!(problems.is_empty(), "{}", problems.join("; also "));
    Ok(())
}

/// Whether the default image is complete. A failed build leaves a folder without the description.
pub(crate) fn has_image(images: &Path) -> bool {
    images.join(IMAGE).join("image.toml").is_file()
}

/// Builds the default image from Debian packages. The recipe names missing tools on standard error.
pub(crate) fn build_image(images: &Path) -> anyhow::Result<()> {
    images::build(images, IMAGE).with_context(|| {
        format!(
            "cannot build the guest image (it needs Debian's apt; on another system, copy the folder that `sublet image \
             build {IMAGE}` makes on Debian into {})",
            images.display()
        )
    })
}
