//! The next node.toml of a home, in memory until it is confirmed. Edits keep the owner's comments and order.

use anyhow::Context as _;
use sublet_base::{
    home::{Home, write_atomic},
    text_file,
};
use sublet_daemon::config::{Config, ProviderConfig};
use toml_edit::{DocumentMut, Item};

use crate::offline::setup::{Backend, backend_toml};

pub(super) struct Draft {
    home: Home,
    before: String,
    text: String,
}

impl Draft {
    pub(super) fn read(home: &Home) -> anyhow::Result<Self> {
        Config::load(home)?;
        let before = text_file::read(&home.config(), text_file::USUAL_LIMIT)?;
        Ok(Self { home: home.clone(), text: before.clone(), before })
    }

    /// What a node would read.
    pub(super) fn config(&self) -> anyhow::Result<Config> {
        Ok(Config::load_text(&self.home, &self.text, &[])?)
    }

    pub(super) fn provider(&self) -> anyhow::Result<ProviderConfig> {
        self.config()?.provider.context("node.toml has no [provider] section")
    }

    pub(super) fn is_changed(&self) -> bool {
        self.text != self.before
    }

    pub(super) fn add(&mut self, backend: &Backend) -> anyhow::Result<()> {
        self.text = format!("{}\n\n{}", self.text.trim_end(), backend_toml(backend)?);
        Ok(())
    }

    /// Adds an empty table below `[provider]`, with a header of its own, so that the owner can add tables below it.
    pub(super) fn add_table(&mut self, path: &str) {
        self.text = format!("{}\n\n[provider.{path}]\n", self.text.trim_end());
    }

    /// The value at a path below `[provider]`.
    pub(super) fn get(&self, path: &[&str]) -> Option<toml::Value> {
        let all: toml::Table = toml::from_str(&self.text).ok()?;
        path.iter().try_fold(all.get("provider")?, |table, key| table.get(key)).cloned()
    }

    /// Sets it, if there is a `value`.
    pub(super) fn set(&mut self, path: &[&str], value: Option<impl Into<toml::Value>>) -> anyhow::Result<()> {
        let Some(value) = value.map(Into::into).filter(|value| self.get(path).as_ref() != Some(value)) else {
            return Ok(());
        };
        let mut document: DocumentMut = self.text.parse()?;
        let mut item = document.as_item_mut();
        for key in std::iter::once(&"provider").chain(path) {
            item = item.get_mut(*key).with_context(|| format!("node.toml has no table for {key}"))?;
        }
        let mut value: toml_edit::Value = value.to_string().parse()?;
        if let Some(old) = item.as_value() {
            *value.decor_mut() = old.decor().clone();
        }
        *item = Item::Value(value);
        self.text = document.to_string();
        Ok(())
    }

    /// Writes it, unless somebody has edited the file meanwhile.
    pub(super) fn save(&self) -> anyhow::Result<()> {
        if !self.is_changed() {
            return Ok(());
        }
        let now = text_file::read(&self.home.config(), text_file::USUAL_LIMIT)?;
        anyhow::ensure!(
            now == self.before || now == self.text,
            "node.toml has changed meanwhile: run the command again"
        );
        Ok(write_atomic(&self.home.config(), &self.text, 0o600)?)
    }

    /// Undoes [`Self::save`].
    pub(super) fn restore(&self) -> anyhow::Result<()> {
        Ok(write_atomic(&self.home.config(), &self.before, 0o600)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_changes_its_key_alone_and_the_same_value_nothing() {
        let before =
            "# mine\n[provider.incus]\ncapacity = { vcpus = 2, gpus = 1 } # rack\nproject = 'a' # why\n";
        let mut draft = Draft { home: Home::new("/nonexistent"), before: before.into(), text: before.into() };
        draft.set(&["incus", "project"], Some("a")).unwrap();
        draft.set(&["incus", "capacity", "vcpus"], None::<u32>).unwrap();
        assert!(!draft.is_changed());
        draft.set(&["incus", "capacity", "vcpus"], Some(4)).unwrap();
        draft.set(&["incus", "project"], Some("b")).unwrap();
        assert_eq!(draft.text, before.replace("= 2", "= 4").replace("'a'", "\"b\""));
        draft.set(&["incus", "images", "x.y", "alias"], Some("z")).unwrap();
        assert_eq!(draft.get(&["incus", "images", "x.y", "alias"]), Some("z".into()));
    }
}
