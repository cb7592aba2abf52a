//! The values of one node template or policy, with functions carried out.

use std::str::FromStr;

use sublet_market::amount::parse_duration;

use super::fields::items;
use crate::{DocumentError, expression::Scope, yaml::Node};

pub(crate) struct Values<'a> {
    pub(crate) scope: &'a Scope<'a>,
    /// The node template, as the document writes its name.
    pub(crate) own: &'a str,
}

impl Values<'_> {
    /// A text that depends on nobody, read by `parse`.
    pub(crate) fn parse<T, E: ToString>(
        &self,
        node: &Node,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<T, DocumentError> {
        let text = self.plain(node)?;
        parse(&text).map_err(|error| node.error(error.to_string()))
    }

    pub(crate) fn plain(&self, node: &Node) -> Result<String, DocumentError> {
        let text = self.scope.text(node, self.own)?;
        text.plain().ok_or_else(|| node.error("this cannot depend on other machines: write the value"))
    }

    /// In seconds.
    pub(crate) fn duration(&self, node: &Node) -> Result<u32, DocumentError> {
        if self.plain(node)?.split(|letter: char| !letter.is_ascii_alphabetic()).any(|unit| unit == "M") {
            self.scope.findings.new_error(node.error("M may mean minutes or months: write min or month"));
        }
        self.parse(node, parse_duration)
    }

    pub(crate) fn number<T: FromStr>(&self, node: &Node) -> Result<T, DocumentError> {
        self.parse(node, |text| {
            text.parse().map_err(|_| format!("{text:?} is not a number that can be here"))
        })
    }

    /// The items of a list that are right; the others' errors are recorded.
    pub(crate) fn list<T>(
        &self,
        node: &Node,
        what: &str,
        read: impl Fn(&Node) -> Result<T, DocumentError>,
    ) -> Result<Vec<T>, DocumentError> {
        let list = self.scope.value(node, self.own)?;
        Ok(items(&list, what)?.iter().filter_map(|item| self.scope.findings.keep(read(item))).collect())
    }
}
