//! The client's side: `sublet context add`, `ls`, `use`, `show` and `rm`.

use std::io::{self, BufRead as _, IsTerminal as _, Read as _};

use alloy_primitives::B256;
use anyhow::Context as _;
use clap::Args;
use serde::Serialize;
use serde_json::json;
use sublet_api::{
    contexts::{Code, CodeError, ContextInfo},
    types::Amount,
};

use super::clients::rights;
use crate::{
    context::Context,
    errors::refuse,
    offline::rented::{
        Close,
        show::{Summary, remember, with_facts},
    },
    output::{code, note, one_line, or_empty},
    remote::{self, LOCAL, Remote},
    table::{Facts, Table},
    values::time,
};

/// More than the longest code has, however it was wrapped.
const MAX_CODE_BYTES: u64 = 64 * 1_024;

#[derive(Debug, Args)]
pub(crate) struct Add {
    /// What this home calls the context, from a-z, 0-9 and -.
    name: String,
    /// The code of `sublet context invite`. Without it, or with `-`, it is read from stdin, which other users cannot see.
    #[arg(env = "SUBLET_CONTEXT_CODE", hide_env_values = true)]
    code: Option<String>,
}

impl Add {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (name, contexts) = (self.name.as_str(), context.contexts());
        if name.parse::<Code>().err() != Some(CodeError::NoCode) {
            refuse!("a name of your choice comes before the code: `sublet context add home CODE`");
        }
        contexts.folder(name)?;
        let text = match self.code.filter(|code| code != "-") {
            Some(code) => code,
            None => read_code().context("cannot read the code from stdin")?,
        };
        let info = remote::join(&contexts, name, &text.parse::<Code>()?).await?;
        if !context.home.has_node() && contexts.current()? == LOCAL {
            contexts.set_current(name)?;
        }
        let added = Known::of(context, name, &contexts.current()?);
        context.output.print(&added, |added| {
            let next = match added.current {
                true => "it is the current context".to_owned(),
                false => format!(
                    "use it with `--context {name}`, or `{}`",
                    context.home_command(&format!("context use {name}"))
                ),
            };
            format!("added the context {name}, with {}; {next}", rights(&info))
        })
    }
}

fn read_code() -> io::Result<String> {
    let (mut stdin, mut text) = (io::stdin().lock().take(MAX_CODE_BYTES), String::new());
    if stdin.get_ref().is_terminal() {
        eprint!("code: ");
        stdin.read_line(&mut text)?;
    } else {
        stdin.read_to_string(&mut text)?;
    }
    Ok(text)
}

/// A context as its files describe it.
#[derive(Serialize)]
struct Known {
    name: String,
    current: bool,
    /// The key of its node.
    node: Option<B256>,
    /// What its node allows it. Missing for `local`, and while adding has not finished.
    context: Option<ContextInfo>,
    /// Set if this home has rented its node.
    #[serde(skip_serializing_if = "Option::is_none")]
    rented: Option<Summary>,
}

impl Known {
    fn of(context: &Context, name: &str, current: &str) -> Self {
        let contexts = context.contexts();
        Self {
            name: name.to_owned(),
            current: name == current,
            node: contexts.destination(name).ok().map(|destination| destination.node),
            context: contexts.read(name).ok().and_then(|stored| stored.rights),
            rented: Summary::all(context).into_iter().find(|it| it.name == name),
        }
    }
}

fn selected(context: &Context, named: Option<&str>) -> anyhow::Result<String> {
    named.map_or_else(|| context.contexts().current(), |name| Ok(name.to_owned()))
}

pub(super) fn list(context: &Context, named: Option<&str>) -> anyhow::Result<()> {
    let current = selected(context, named)?;
    let local = context.home.has_node().then(|| LOCAL.to_owned());
    let half_made =
        Summary::all(context).into_iter().map(|it| it.name).filter(|it| !context.contexts().has(it));
    let names = local.into_iter().chain(context.contexts().names()).chain(half_made);
    let all: Vec<Known> = names.map(|name| Known::of(context, &name, &current)).collect();
    let node = |one: &Known| match (&one.context, one.node) {
        _ if one.name == LOCAL => "this home's own".to_owned(),
        (Some(_), Some(node)) => context.room().hex(node),
        _ if one.rented.is_some() => "incomplete".to_owned(),
        _ => "incomplete: add it again".to_owned(),
    };
    let rented = all.iter().filter_map(|one| one.rented.as_ref());
    let rented: String = rented.map(|it| format!("\n{}", it.line(context))).collect();
    context.output.print(&all, |all| {
        Table::within(context.room(), all)
            .column("name", |one| format!("{}{}", one.name, if one.current { " *" } else { "" }))
            .column("node", node)
            .column("scope", |one| or_empty(one.context.as_ref().map(|info| info.scope.as_str())))
            .optional("budget", 1, |one| or_empty(one.context.as_ref().and_then(|info| info.budget)))
            .optional("ends", 2, |one| or_empty(one.context.as_ref().and_then(|info| info.expires_at).map(time)))
            .sparse()
            .or("no contexts: run `sublet context invite` on a node's host, and `sublet context add NAME CODE` here")
            + rented.as_str()
    })
}

pub(super) fn make_current(context: &Context, name: &str, named: Option<&str>) -> anyhow::Result<()> {
    context.contexts().set_current(name)?;
    if let Some(other) = named.filter(|other| *other != name) {
        note!("note: --context or SUBLET_CONTEXT names {other}, which takes precedence");
    }
    context.output.print(&json!({ "current": name }), |_| format!("the current context is {name}"))
}

pub(super) async fn show(context: &Context, named: Option<&str>) -> anyhow::Result<()> {
    let context = context.with_context(&selected(context, named)?)?;
    let Some(remote) = context.remote() else {
        let (home, version) = (context.home.path(), context.client()?.status().await?.version);
        return context.output.print(&json!({ "name": LOCAL, "home": home, "version": version }), |_| {
            Facts::of("name", LOCAL).row("home", home.display()).row("node's release", &version)
        });
    };
    let (about, _, left) =
        Box::pin(futures::future::try_join3(remote.about(), remote.market(), left(remote))).await?;
    // Most nodes are not rented, and a context with a budget may not ask.
    let rented = remote.client.rented_node().await.ok().inspect(|status| remember(&context, status));
    let info = &about.context;
    let data = json!({
        "name": remote.name, "context": info, "location": about.location, "version": about.version, "budget_left": left,
        "rented": rented,
    });
    context.output.print(&data, |_| {
        with_facts(Facts::of("name", &remote.name), rented.as_ref())
            .row("name at its node", &info.name)
            .row("scope", info.scope.as_str())
            .rows(
                "budget",
                info.budget.zip(left).map(|(all, left)| format!("{all}, of which {} is left", left.about())),
            )
            .row("ends", info.expires_at.map_or_else(|| "when it is revoked".to_owned(), time))
            .row("node", about.location.node)
            .rows("address", &about.location.addresses)
            .row("node's release", &about.version)
            .row("this release", env!("CARGO_PKG_VERSION"))
    })
}

/// The rest of a context's budget.
async fn left(remote: &Remote) -> Result<Option<Amount>, sublet_api::client::ClientError> {
    if remote.rights.budget.is_none() {
        return Ok(None);
    }
    Ok(Some(remote.client.allowance().await?.left))
}

pub(super) async fn remove(context: &Context, name: &str) -> anyhow::Result<()> {
    let contexts = context.contexts();
    Close::require_not_rented(context, name)?;
    contexts.existing(name)?;
    let told = async { anyhow::Ok(context.with_context(name)?.client()?.remove_own_context().await?) }.await;
    // A node that refuses the context has ended it before.
    let problem = told.err().filter(|error| code(error) != "unauthorized");
    let at_node = contexts.read(name).ok().and_then(|stored| stored.rights).map(|info| info.name);
    if let Some((problem, at_node)) = problem.as_ref().zip(at_node) {
        note!(
            "warning: the node was not told ({}): run `sublet context revoke {at_node}` on its host",
            one_line(problem)
        );
    }
    let was_current = contexts.current().is_ok_and(|current| current == name);
    contexts.remove(name)?;
    context.output.print(&json!({ "removed": name, "ended_at_node": problem.is_none() }), |_| {
        let now = match (was_current, context.home.has_node()) {
            (true, true) => "; commands now use this home's own node",
            (true, false) => "; no context is current now",
            (false, _) => "",
        };
        format!("removed the context {name}{now}")
    })
}
