//! No type under `node/` has too many methods, or has them in too many files, and no crate below the daemon is too long.
//!
//! It reads the sources as rustfmt lays them out. Every function of an inherent `impl` counts, and tests do not. Types of one
//! crate that share a name are told apart by where they are defined.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use crate::borders::sources;

const MAX_METHODS: usize = 60;
const MAX_FILES: usize = 4;
/// Tests included.
const MAX_CRATE_LINES: usize = 20_000;

#[derive(Default)]
struct Size {
    methods: usize,
    files: BTreeSet<PathBuf>,
}

/// The identifier that a text begins with.
fn name_at(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap()
}

/// An item's first line without its visibility.
fn without_visibility(line: &str) -> &str {
    match line.strip_prefix("pub(") {
        Some(rest) => rest.split_once(") ").map_or(line, |(_, item)| item),
        None => line.strip_prefix("pub ").unwrap_or(line),
    }
}

fn defines(code: &str, name: &str) -> bool {
    let mut items = code.lines().filter_map(|line| without_visibility(line).split_once(' '));
    items.any(|(kind, rest)| ["struct", "enum"].contains(&kind) && name_at(rest) == name)
}

/// The type of an inherent `impl`. `header` is what stands between that word and the brace.
fn implemented(header: &str) -> Option<&str> {
    let mut depth = 0;
    let after_generics = header.trim_start_matches(|c: char| {
        let was_inside = depth > 0;
        depth += i32::from(c == '<') - i32::from(c == '>');
        was_inside || depth > 0
    });
    let mut words = after_generics.split_whitespace().take_while(|word| *word != "where");
    let path = words.next()?.split('<').next()?;
    (!words.any(|word| word == "for")).then(|| name_at(path.rsplit("::").next().unwrap()))
}

fn is_method(line: &str) -> bool {
    let Some(item) = line.strip_prefix("    ") else { return false };
    without_visibility(item).split(' ').find(|word| !["const", "async"].contains(word)) == Some("fn")
}

/// The type and the number of methods of each inherent `impl` at the top level of a file.
fn impls(code: &str) -> Vec<(String, usize)> {
    let mut found = Vec::new();
    for block in code.split("\nimpl").skip(1) {
        let (header, body) = block.split_once('{').unwrap();
        if let Some(name) = implemented(&header.replace("->", "")) {
            let lines = body.lines().take_while(|line| *line != "}");
            found.push((name.to_owned(), lines.filter(|line| is_method(line)).count()));
        }
    }
    found
}

/// The sizes of a crate's types, by name and defining file. An `impl` belongs to the definition that is nearest to it.
fn sizes(dir: &Path) -> BTreeMap<(String, Option<PathBuf>), Size> {
    let mut paths = sources(dir);
    paths.retain(|path| {
        !path.strip_prefix(dir).unwrap().with_extension("").iter().any(|part| part == "tests")
    });
    let files: BTreeMap<_, _> = paths.iter().map(|path| (path, fs::read_to_string(path).unwrap())).collect();
    let mut sizes = BTreeMap::<_, Size>::new();
    for (path, code) in &files {
        let module = path.with_extension("");
        let shared =
            |other: &Path| module.iter().zip(&other.with_extension("")).take_while(|(a, b)| a == b).count();
        for (name, methods) in impls(code) {
            let definitions = files.iter().filter(|(_, code)| code.contains(&name) && defines(code, &name));
            let nearest =
                definitions.map(|(other, _)| *other).max_by_key(|other| (other == path, shared(other)));
            let size = sizes.entry((name, nearest.cloned())).or_default();
            size.methods += methods;
            size.files.insert(path.to_path_buf());
        }
    }
    sizes
}

#[test]
fn no_type_has_too_many_methods_or_files() {
    let mut faults = Vec::new();
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../node")).unwrap() {
        let entry = entry.unwrap();
        let dir = entry.path().join("src");
        if !dir.is_dir() {
            continue;
        }
        let owner = entry.file_name().into_string().unwrap();
        for ((name, _), Size { methods, files }) in sizes(&dir) {
            let files = files.len();
            if methods > MAX_METHODS || files > MAX_FILES {
                faults.push(format!("{name} of {owner} has {methods} methods in {files} files: split it"));
            }
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn no_crate_below_the_daemon_is_too_long() {
    let mut measured = 0;
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../node")).unwrap() {
        let dir = entry.unwrap().path();
        if dir.is_dir() && !["daemon", "cli", "binary"].iter().any(|above| dir.ends_with(above)) {
            let files = sources(&dir.join("src"));
            let lines: usize =
                files.iter().map(|file| fs::read_to_string(file).unwrap().lines().count()).sum();
            assert!(lines <= MAX_CRATE_LINES, "{} has {lines} lines: split it", dir.display());
            measured += 1;
        }
    }
    assert!(measured > 10);
}

#[test]
fn only_inherent_methods_are_counted() {
    let code = "
impl<F: Fn() -> Vec<u8>> Pool<F> {
    pub(in crate::a) async fn rent(&self) {
        fn nested() {}
    }

    const LIMIT: u8 = 1;

    pub const fn new() {}
}

impl Drop for Pool<()> {
    fn drop(&mut self) {}
}

impl super::Pool {
    fn close(&self) {}
}
";
    assert_eq!(impls(code), [("Pool".to_owned(), 2), ("Pool".to_owned(), 1)]);
}
