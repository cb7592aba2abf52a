//! No source files of a crate use each other in a circle. A module and those inside it may use each other.
//!
//! It reads paths that begin with `crate` or `super` as text, so a use through a re-export counts for the module that re-exports.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

use crate::borders::{packages, sources};

/// A module's path below its crate's root.
type Module = Vec<String>;

fn module_of(file: &Path) -> Module {
    let mut module: Module =
        file.with_extension("").iter().map(|name| name.to_str().unwrap().to_owned()).collect();
    let is_front = |name: &String, rest: &[String]| {
        ["mod", "lib", "main"].contains(&name.as_str()) || rest.last() == Some(name)
    };
    if module.split_last().is_some_and(|(name, rest)| is_front(name, rest)) {
        module.pop();
    }
    module
}

/// The paths that a text begins with: one, or those of a `use` tree.
fn paths_at(text: &str) -> Vec<Module> {
    let (mut found, mut open, mut path) = (Vec::new(), Vec::<Module>::new(), Module::new());
    for piece in text.split_inclusive(|c: char| !c.is_alphanumeric() && c != '_') {
        let name = piece.trim_end_matches(|c: char| !c.is_alphanumeric() && c != '_');
        path.extend((!name.is_empty()).then(|| name.to_owned()));
        match (&piece[name.len()..], open.last()) {
            (":", _) => {}
            ("{", _) => open.push(path.clone()),
            (",", Some(prefix)) => found.push(std::mem::replace(&mut path, prefix.clone())),
            ("}", Some(_)) => found.push(std::mem::replace(&mut path, open.pop().unwrap())),
            (_, Some(_)) => {}
            (_, None) => break,
        }
    }
    found.push(path);
    found
}

/// The module that has what a path in `from` names.
fn resolve(from: &Module, path: &Module, all: &BTreeMap<Module, String>) -> Module {
    let mut module = from.clone();
    for name in path {
        match name.as_str() {
            "crate" => module.clear(),
            "super" => module.truncate(module.len().saturating_sub(1)),
            _ if all.contains_key(&[&module[..], std::slice::from_ref(name)].concat()) => {
                module.push(name.clone());
            }
            _ => break,
        }
    }
    module
}

/// The modules that one uses outside its comments and tests, without those around and inside it.
fn used_by(module: &Module, all: &BTreeMap<Module, String>) -> BTreeSet<Module> {
    let code = all[module].split("#[cfg(test)]\nmod tests {").next().unwrap();
    let code = code.lines().map(|line| line.split("//").next().unwrap()).collect::<Vec<_>>().join("\n");
    let starts = code.match_indices("crate::").chain(code.match_indices("super::")).map(|(at, _)| at);
    let paths = starts.filter(|at| !code[..*at].ends_with(':')).flat_map(|at| paths_at(&code[at..]));
    let used = paths.map(|path| resolve(module, &path, all));
    used.filter(|used| !module.starts_with(used) && !used.starts_with(module)).collect()
}

/// The modules of a crate that reach themselves through others.
fn in_cycles(all: &BTreeMap<Module, String>) -> Vec<String> {
    let uses: BTreeMap<_, _> = all.keys().map(|module| (module, used_by(module, all))).collect();
    let reaches_itself = |module: &&Module| {
        let (mut seen, mut next) = (BTreeSet::new(), vec![*module]);
        while let Some(one) = next.pop() {
            next.extend(uses[one].iter().filter(|used| seen.insert(*used)));
        }
        seen.contains(module)
    };
    all.keys().filter(reaches_itself).map(|module| module.join("::")).collect()
}

#[test]
fn no_files_of_a_crate_use_each_other_in_a_circle() {
    let test_support = ["sublet-tests", "sublet-moto", "sublet-fuzz"];
    for package in packages().iter().filter(|it| !test_support.contains(&it["name"].as_str().unwrap())) {
        let src = Path::new(package["manifest_path"].as_str().unwrap()).with_file_name("src");
        let read =
            |file: &Path| (module_of(file.strip_prefix(&src).unwrap()), fs::read_to_string(file).unwrap());
        let mut all: BTreeMap<_, _> = sources(&src).iter().map(|file| read(file)).collect();
        all.retain(|module, _| !module.iter().any(|name| name == "tests" || name == "testing"));
        assert_eq!(
            in_cycles(&all),
            [""; 0],
            "in {}: move what they share into a file of its own",
            src.display()
        );
    }
}

#[test]
fn a_circle_is_found_through_trees_and_inline_paths() {
    let with = |last: &str| {
        let files = [
            ("lib.rs", "use crate::a::A;"),
            ("a.rs", "use crate::{\n    Error,\n    b::{c::C, d},\n};"),
            ("b/mod.rs", "use crate::b::c::C;"),
            ("b/c.rs", "fn c() { super::d::d(); }"),
            ("b/d.rs", last),
        ];
        in_cycles(&files.map(|(file, code)| (module_of(Path::new(file)), code.to_owned())).into())
    };
    assert_eq!(with("use super::super::a::A;"), ["a", "b::c", "b::d"]);
    assert_eq!(with("use super::B; // as crate::a does"), [""; 0]);
}
