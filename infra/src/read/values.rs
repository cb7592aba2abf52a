//! The values of one node template or policy, with functions carried out.

use std::str::FromStr;

use sublet_market::{
    amount::{ParseError, parse_duration},
    pricing::{Price, PriceError},
};

use super::fields::items;
use crate::{DocumentError, expression::Scope, yaml::Node};

pub(crate) struct Values<'a> {
    pub(crate) scope: &'a Scope<'a>,
    /// The node template, as the document writes its name.
    pub(crate) own: &'a str,
}

/// Why a text is no value of its property.
#[derive(Debug, thiserror::Error)]
pub(super) enum ValueError {
    #[error(transparent)]
    Price(#[from] PriceError),
    #[error("{0} is in dollars, and no price feed converts it: give the price in tokens")]
    NoPriceFeed(Price),
    #[error("{0:?} is no way to restart; there are: always, on-failure, never")]
    Restart(String),
    #[error("{0:?} is nothing to prefer; there are: cheapest, points, nearest")]
    Prefer(String),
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

    /// An amount, a size or a duration. In a specification it is spelled as released hosts read it.
    pub(crate) fn quantity<T>(
        &self,
        node: &Node,
        parse: impl FnOnce(&str) -> Result<T, ParseError>,
    ) -> Result<T, DocumentError> {
        let text = self.plain(node)?;
        let lacks_digit = |number: &str| number.starts_with('.') && number.len() > 1;
        if self.scope.findings.is_specification()
            && text.split(|c: char| !c.is_ascii_digit() && c != '.').any(lacks_digit)
        {
            return Err(node.error("hosts of earlier releases need a digit before the point: put a 0 there"));
        }
        parse(&text).map_err(|error| node.error(error.to_string()))
    }

    /// In seconds.
    pub(crate) fn duration(&self, node: &Node) -> Result<u32, DocumentError> {
        // On chain, `M` keeps the meaning of minutes.
        let minutes = if self.scope.findings.is_published() { "m" } else { "M" };
        self.quantity(node, |text| parse_duration(&text.replace('M', minutes)))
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
