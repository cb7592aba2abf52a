//! Makes tasks of files, numbers and lines.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use clap::Args;
use sublet_api::{
    jobs::TaskRequest,
    tasks::{self, TaskRange, task},
};
use sublet_base::text_file;

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Tasks")]
pub(super) struct Sources {
    /// One task for each file that matches, as {in}: 'clips/*.mov' or 'data/**/*.csv'.
    #[arg(long, num_args = 1.., value_name = "PATTERN")]
    each: Vec<String>,
    /// One task for each number, as {1}: 1..100 includes both ends.
    #[arg(long, value_parser = TaskRange::parse, allow_hyphen_values = true, value_name = "FIRST..LAST")]
    range: Option<TaskRange>,
    /// One task for each line of this file, whose tab-separated fields are {1}, {2} and so on.
    #[arg(long, value_name = "FILE")]
    params: Option<PathBuf>,
}

pub(super) fn text_of(path: &Path) -> anyhow::Result<&str> {
    path.to_str().with_context(|| format!("the path {} is not UTF-8: rename it", path.display()))
}

impl Sources {
    /// One task for each combination, or a single one without a source. Paths are relative to the absolute `base`.
    pub(super) fn tasks(&self, base: &Path) -> anyhow::Result<Vec<TaskRequest>> {
        let sources = [
            (!self.each.is_empty()).then(|| of_files(base, &self.each)).transpose()?,
            self.range.as_ref().map(TaskRange::tasks),
            self.params.as_ref().map(|file| of_lines(&base.join(file))).transpose()?,
        ];
        Ok(tasks::combine(sources.into_iter().flatten().collect())?)
    }
}

fn of_lines(file: &Path) -> anyhow::Result<Vec<TaskRequest>> {
    let text = text_file::read(file, 32 << 20).with_context(|| format!("cannot read {}", file.display()))?;
    let all = tasks::of_lines(&text);
    ensure!(!all.is_empty(), "{} is empty: write one task's parameters on each line", file.display());
    Ok(all)
}

fn matching(base: &Path, pattern: &str) -> anyhow::Result<Vec<PathBuf>> {
    // The shell may have expanded it, to a name with brackets.
    if base.join(pattern).is_file() {
        return Ok(vec![base.join(pattern)]);
    }
    let whole = Path::new(&glob::Pattern::escape(text_of(base)?)).join(pattern);
    let mut found = glob::glob(text_of(&whole)?)?.collect::<Result<Vec<_>, _>>()?;
    // The library's own option for hidden files panics at a name that is not UTF-8.
    let visible = glob::Pattern::new(text_of(&whole.components().collect::<PathBuf>())?)?;
    let options = glob::MatchOptions { require_literal_leading_dot: true, ..glob::MatchOptions::new() };
    found.retain(|path| {
        path.is_file() && visible.matches_path_with(&path.components().collect::<PathBuf>(), options)
    });
    ensure!(!found.is_empty(), "no file matches: name files, as in 'clips/*.mov'");
    Ok(found)
}

/// Each is named by its file without the extension. The folders, and then the extension, are added if that tells them apart.
fn of_files(base: &Path, patterns: &[String]) -> anyhow::Result<Vec<TaskRequest>> {
    let mut files = BTreeSet::new();
    for pattern in patterns {
        files.extend(matching(base, pattern).with_context(|| format!("--each {pattern}"))?);
    }
    let is_common = |folder: &&Path| files.iter().all(|file| file.starts_with(folder));
    let common = files.first().and_then(|first| first.ancestors().skip(1).find(is_common)).unwrap_or(base);
    let names = |shorten: fn(&Path) -> PathBuf| -> Vec<String> {
        let short = files.iter().map(|file| shorten(file.strip_prefix(common).unwrap_or(file)));
        short
            .map(|path| {
                path.to_string_lossy()
                    .trim_start_matches('.')
                    .replace(|c: char| c == '/' || c.is_control(), "_")
            })
            .collect()
    };
    let shorter =
        [names(|path| path.file_stem().unwrap_or_default().into()), names(|path| path.with_extension(""))];
    let distinct =
        shorter.into_iter().find(|names| names.iter().collect::<BTreeSet<_>>().len() == files.len());
    let named = distinct.unwrap_or_else(|| names(Path::to_owned)).into_iter().zip(&files);
    named.map(|(name, file)| Ok(task(name, Some(text_of(file)?.to_owned()), Vec::new()))).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn tasks_get_the_shortest_names_that_differ_and_sources_combine() {
        let base = tempfile::TempDir::with_prefix(".odd[1]").unwrap();
        for file in ["a/x.mov", "a/y[1].mov", "a/.hidden.mov", "a/x.txt", "b/x.mov", ".git/z.mov"] {
            fs::create_dir_all(base.path().join(file).parent().unwrap()).unwrap();
            fs::write(base.path().join(file), "\u{feff}p q\t\r\n\r\nr\r\n").unwrap();
        }
        let range = TaskRange::parse;
        let each = |pattern: &str| Sources { each: vec![pattern.into()], ..Sources::default() };
        for (pattern, names) in [
            ("./b/../a/*.mov", "x y[1]"),
            ("a/y[1].mov", "y[1]"),
            ("**/*.mov", "a_x a_y[1] b_x"),
            ("a/x.*", "x.mov x.txt"),
        ] {
            assert_eq!(
                each(pattern)
                    .tasks(base.path())
                    .unwrap()
                    .iter()
                    .map(|it| &*it.name)
                    .collect::<Vec<_>>()
                    .join(" "),
                names
            );
        }
        assert!(
            each("a").tasks(base.path()).is_err() && range("2..1").is_err() && range("1..999999").is_err()
        );
        let all = Sources { range: range("07-08").ok(), params: Some("a/x.txt".into()), ..each("b/*") }
            .tasks(base.path())
            .unwrap();
        let all: Vec<_> = all.iter().map(|it| format!("{}: {}", it.name, it.parameters.join("|"))).collect();
        assert_eq!(all, ["x-07-1: 07|p q|", "x-07-3: 07|r", "x-08-1: 08|p q|", "x-08-3: 08|r"]);
    }
}
