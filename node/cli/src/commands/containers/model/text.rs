//! Models as text.

use indicatif::HumanBytes;
use sublet_api::functions::FunctionInfo;
use sublet_infra::inference::Model;

use crate::{commands::containers::function::text::problems, output::lower_case, table::Table};

pub(super) fn listed(all: &[FunctionInfo]) -> String {
    Table::of(all)
        .column("name", |it| &it.name)
        .column("state", |it| lower_case(it.state))
        .column("ready", |it| format!("{}/{}", it.ready, it.machines))
        .column("invocations", |it| it.invocations.count)
        .column("cost", |it| it.spent.about())
        .column("source", |it| it.model.as_ref().map(|model| model.source.as_str()).unwrap_or_default())
        .or("no models: serve one with `sublet model serve hf.co/OWNER/REPO:Q4_K_M`")
        + &problems(all)
}

/// The line of a quote.
pub(super) fn summary(model: &Model, context: u32) -> String {
    format!(
        "{} serves {} ({}), with a context of {context} tokens",
        model.engine().name(),
        model.source,
        HumanBytes(model.bytes())
    )
}
