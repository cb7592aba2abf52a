//! What a provider does with images: list, build, import, verify, remove. The adapter itself only reads them.
//!
//! An image appears in `images_dir` by one rename, complete, and disappears by one.

mod build;
mod import;
mod untrusted;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use sublet_market::manifest::check_image;

use crate::{
    image::{self, DESCRIPTION, Image},
    image_digest::{digest, sha256},
};

pub(crate) use self::import::DRAFT;
pub(crate) use self::untrusted::inspect;
pub use self::{
    build::{BUILDABLE, BUILT, build, import_container},
    import::{Import, import},
    untrusted::MOST_DISK_GIB,
};

/// What is wrong with an image, or with what is to become one.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// No image has this name.
    #[error("there is no image {0:?} in {dir}: see `sublet image list`", dir = .1.display())]
    Missing(String, PathBuf),
    /// There is one already.
    #[error(
        "there is an image {0:?} already: remove it first (`sublet image remove {0}`), or take another name with --name"
    )]
    Exists(String),
    /// Not the name of an image.
    #[error("{0:?} cannot be an image's name: {1}")]
    Name(String, sublet_market::ManifestError),
    /// Its files cannot be used.
    #[error("the image {0:?} cannot be used: {1}; build or import it again")]
    Broken(String, String),
    /// The files are not those that the digest was taken of.
    #[error(
        "{files} of the image {name:?} changed: it has the digest {found}, its {DESCRIPTION} says {said}; build or import it again"
    )]
    Changed {
        /// The image.
        name: String,
        /// Which of them.
        files: String,
        /// What `image.toml` says.
        said: String,
        /// What the files have.
        found: String,
    },
    /// The file is not the one that was meant.
    #[error(
        "the file has the SHA-256 {found}, not {wanted}: it is damaged, or not the one that was meant; nothing was imported"
    )]
    Checksum {
        /// What was asked for.
        wanted: String,
        /// What the file has.
        found: String,
    },
    /// A disk that is no image of a machine, or more than that.
    #[error("refused: {0}")]
    Refused(String),
    /// Only some images are built from packages.
    #[error("no recipe builds {0:?}: {list} can be built, others imported with `sublet image import`", list = BUILDABLE.join(", "))]
    NoRecipe(String),
    /// A program failed or cannot be started.
    #[error("{0}")]
    Program(String),
    /// The disk.
    #[error("{}: {source}", .path.display())]
    Io {
        /// Where.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
}

impl ImageError {
    fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { path, source }
    }
}

/// All images of a folder that can be used, by name.
#[must_use]
pub fn list(images_dir: &Path) -> Vec<Image> {
    let names = image::names(images_dir).into_iter();
    names.filter_map(|name| image::load(images_dir, &name).ok()).collect()
}

/// The folders that have a description and are no image, each with its fault.
#[must_use]
pub fn faults(images_dir: &Path) -> Vec<ImageError> {
    let entries = fs::read_dir(images_dir).into_iter().flatten().flatten();
    let mut names: Vec<String> =
        entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.retain(|name| !name.starts_with('.') && images_dir.join(name).join(DESCRIPTION).is_file());
    names.sort();
    let fault = |name: String| match (check_name(&name), Image::read(&images_dir.join(&name))) {
        (Ok(()), read) => read.err().map(|why| ImageError::Broken(name, why.to_string())),
        (named, _) => named.err(),
    };
    names.into_iter().filter_map(fault).collect()
}

/// Reads all files of an image, and compares them with the digest in its description.
///
/// # Errors
/// [`ImageError::Missing`], [`ImageError::Broken`], [`ImageError::Changed`].
pub fn verify(images_dir: &Path, name: &str) -> Result<Image, ImageError> {
    let dir = existing(images_dir, name)?;
    let image = Image::read(&dir).map_err(|why| ImageError::Broken(name.to_owned(), why.to_string()))?;
    let sums = sums(&dir, &image.files())?;
    let found = digest(&sums);
    if found == image.digest {
        return Ok(Image { name: name.to_owned(), ..image });
    }
    let is_changed = |(file, sum): &(&String, &String)| image.sums.get(*file) != Some(*sum);
    let changed: Vec<&str> = sums.iter().filter(is_changed).map(|(file, _)| file.as_str()).collect();
    Err(ImageError::Changed { name: name.to_owned(), files: changed.join(", "), said: image.digest, found })
}

/// Removes an image. Machines that were made of it keep what they have.
///
/// # Errors
/// [`ImageError::Missing`], or the folder cannot be removed.
pub fn remove(images_dir: &Path, name: &str) -> Result<(), ImageError> {
    let dir = existing(images_dir, name)?;
    let grave = images_dir.join(format!(".gone-{name}"));
    fs::rename(&dir, &grave).map_err(ImageError::io(&dir))?;
    // The name may be a link to a folder elsewhere, which is not ours.
    let removed = if grave.is_symlink() { fs::remove_file(&grave) } else { fs::remove_dir_all(&grave) };
    removed.map_err(ImageError::io(&grave))
}

fn existing(images_dir: &Path, name: &str) -> Result<PathBuf, ImageError> {
    check_name(name)?;
    let dir = images_dir.join(name);
    if dir.join(DESCRIPTION).is_file() {
        Ok(dir)
    } else {
        Err(ImageError::Missing(name.to_owned(), images_dir.into()))
    }
}

/// A name without a digest.
fn check_name(name: &str) -> Result<(), ImageError> {
    let wrong = if name.contains('@') { Err(sublet_market::ManifestError::Image) } else { check_image(name) };
    wrong.map_err(|error| ImageError::Name(name.to_owned(), error))
}

/// The SHA-256 of each of an image's files, in hexadecimal.
fn sums(dir: &Path, files: &[&str]) -> Result<BTreeMap<String, String>, ImageError> {
    let sum = |file: &&str| {
        let path = dir.join(image::path_of(dir, file));
        let sum = File::open(&path).and_then(sha256).map_err(ImageError::io(&path))?;
        Ok(((*file).to_owned(), sum))
    };
    files.iter().map(sum).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::image::tests::write_image;

    #[test]
    fn a_faulty_description_is_named_with_its_line_and_one_saved_on_windows_is_read() {
        let dir = tempfile::tempdir().unwrap();
        write_image(dir.path(), "a");
        let path = dir.path().join("a").join(DESCRIPTION);
        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, format!("\u{feff}{}", text.replace('\n', "\r\n"))).unwrap();
        assert!(list(dir.path()).len() == 1 && faults(dir.path()).is_empty());
        fs::write(&path, format!("# mine\ntakes_files = \"yes\"\n{}", text.replace("takes_files", "#")))
            .unwrap();
        let said = faults(dir.path())[0].to_string();
        assert!(said.contains("\"a\" cannot be used: image.toml, line 2: invalid type"), "{said}");
    }

    #[test]
    fn a_changed_file_is_noticed_and_an_image_goes_as_a_whole() {
        let dir = tempfile::tempdir().unwrap();
        write_image(dir.path(), "a");
        let changed = verify(dir.path(), "a").unwrap_err();
        let ImageError::Changed { found, .. } = changed else { panic!("{changed}") };
        // sha256sum base.qcow2 initrd kernel | sha256sum, where each holds its own name
        assert_eq!(found, "sha256:94971f0b1861e72d75d36acc950e7d2ee86afcb62baa46f70d6b1be73270e140");
        assert_eq!(list(dir.path()).len(), 1);
        remove(dir.path(), "a").unwrap();
        assert!(list(dir.path()).is_empty() && fs::read_dir(dir.path()).unwrap().next().is_none());
        for gone in ["a", "b"] {
            assert!(matches!(remove(dir.path(), gone), Err(ImageError::Missing(..))));
        }
        for name in ["../a", "", &format!("a@sha256:{}", "0".repeat(64))] {
            assert!(matches!(remove(dir.path(), name), Err(ImageError::Name(..))), "{name}");
        }
    }
}
