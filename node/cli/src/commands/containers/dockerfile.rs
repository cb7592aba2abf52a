//! What a Dockerfile needs and declares, as far as that can be read without building it.

use std::collections::{BTreeMap, BTreeSet};

/// The folders that a service's image declares as `VOLUME`, or the image that has the rest of them.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Declared {
    pub(super) image: Option<String>,
    pub(super) volumes: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub(super) struct Dockerfile {
    /// Those in `FROM` lines and in `COPY --from`, but for stages, named contexts and names with unknown variables.
    pub(super) images: Vec<String>,
    stages: Vec<(Option<String>, Declared)>,
}

impl Dockerfile {
    /// `arguments` are the build's, and `contexts` the names of its additional contexts.
    pub(super) fn read(text: &str, arguments: &BTreeMap<String, String>, contexts: &[String]) -> Self {
        let (mut file, mut variables) = (Self::default(), BTreeMap::new());
        for line in text.replace("\\\r\n", " ").replace("\\\n", " ").lines() {
            let (flags, words): (Vec<&str>, Vec<&str>) =
                line.split_whitespace().partition(|word| word.starts_with("--"));
            let Some((instruction, rest)) = words.split_first() else { continue };
            // Lines of other forms are text in a here-document, such as Python or SQL.
            match (instruction.to_ascii_lowercase().as_str(), rest) {
                ("arg", _) if file.stages.is_empty() => {
                    variables.extend(rest.iter().filter_map(|one| argument(one, arguments)));
                }
                ("from", [image]) => file.add_stage(&expand(image, &variables), None, contexts),
                ("from", [image, word, stage]) if word.eq_ignore_ascii_case("as") => {
                    file.add_stage(&expand(image, &variables), Some(stage), contexts);
                }
                ("copy", _) => {
                    let source = flags.iter().find_map(|flag| flag.strip_prefix("--from="));
                    // A number is a stage too.
                    let source = source.filter(|it| it.parse::<u32>().is_err() && file.stage(it).is_none());
                    file.images.extend(source.and_then(|name| image(name, contexts)));
                }
                ("volume", _) => {
                    let paths = line.split([' ', '\t', '[', ']', ',', '"']).filter(|it| it.starts_with('/'));
                    if let Some((_, stage)) = file.stages.last_mut() {
                        stage.volumes.extend(paths.filter(|path| !path.contains('$')).map(str::to_owned));
                    }
                }
                _ => {}
            }
        }
        file
    }

    /// Of the stage `target`, or else of the last one.
    pub(super) fn declared(&self, target: Option<&str>) -> Declared {
        let last = self.stages.last().map(|(_, stage)| stage);
        target.and_then(|name| self.stage(name)).or(last).cloned().unwrap_or_default()
    }

    pub(super) fn stage(&self, name: &str) -> Option<&Declared> {
        let mut named = self.stages.iter().filter_map(|(own, stage)| Some((own.as_ref()?, stage)));
        named.find(|(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, stage)| stage)
    }

    fn add_stage(&mut self, base: &str, name: Option<&str>, contexts: &[String]) {
        let stage = self.stage(base).cloned().unwrap_or_else(|| {
            let image = image(base, contexts);
            self.images.extend(image.clone());
            Declared { image, volumes: BTreeSet::new() }
        });
        self.stages.push((name.map(str::to_owned), stage));
    }
}

fn image(name: &str, contexts: &[String]) -> Option<String> {
    let is_context = contexts.iter().any(|context| context.eq_ignore_ascii_case(name));
    (!(is_context || name == "scratch" || name.contains(['$', '\\', ';']))).then(|| name.to_owned())
}

/// The name and value of `NAME[=DEFAULT]`.
fn argument(word: &str, given: &BTreeMap<String, String>) -> Option<(String, String)> {
    let (name, default) = word.split_once('=').map_or((word, None), |(name, default)| (name, Some(default)));
    let value = given.get(name).map(String::as_str).or(default.map(|it| it.trim_matches(['"', '\''])))?;
    Some((name.to_owned(), value.to_owned()))
}

/// Replaces `$NAME`, `${NAME}` and `${NAME:-DEFAULT}`. With another form or an unknown name, the text stays as it is.
fn expand(text: &str, variables: &BTreeMap<String, String>) -> String {
    let mut parts = text.split('$');
    let start = parts.next().unwrap_or_default().to_owned();
    let expanded = parts.try_fold(start, |done, part| {
        let (inner, rest) = match part.strip_prefix('{') {
            Some(braced) => braced.split_once('}')?,
            None => part
                .split_at(part.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(part.len())),
        };
        let (name, default) = inner.split_once(":-").map_or((inner, None), |(name, it)| (name, Some(it)));
        let value = variables.get(name).map(String::as_str);
        Some(done + value.filter(|it| !it.is_empty() || default.is_none()).or(default)? + rest)
    });
    expanded.unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Dockerfile {
        Dockerfile::read(text, &[("GIVEN".to_owned(), "2".to_owned())].into(), &["named".to_owned()])
    }

    #[test]
    fn an_image_that_is_only_copied_from_is_needed_too() {
        let text = "FROM a AS build\nFROM b\nCOPY --from=build / /\nCOPY --from=0 / /\ncopy --link --from=c:1 /x /x\nFROM named";
        assert_eq!(read(text).images, ["a", "b", "c:1"]);
    }

    #[test]
    fn arguments_in_the_names_of_images_are_replaced() {
        let text = "ARG OWN=\"1\" GIVEN=1\nARG UNSET\nFROM a:$OWN-x\nFROM b:${GIVEN}\nFROM c:${UNSET:-3}\nFROM d:$UNSET";
        assert_eq!(read(text).images, ["a:1-x", "b:2", "c:3"]);
    }

    #[test]
    fn a_stage_has_the_volumes_of_those_that_it_builds_on() {
        let file =
            read("FROM a AS one\nVOLUME [\"/a\", \\\n \"/b\"]\nFROM b\nVOLUME /c\nFROM one\nvolume /d /$X");
        let volumes = |target| file.declared(target).volumes.into_iter().collect::<Vec<_>>();
        assert_eq!(
            (volumes(None), volumes(Some("one")).len()),
            (["/a", "/b", "/d"].map(String::from).to_vec(), 2)
        );
        assert_eq!(file.declared(None).image.as_deref(), Some("a"));
    }
}
