//! `sublet function deploy`

use std::path::PathBuf;

use alloy_primitives::B256;
use anyhow::ensure;
use clap::Args;
use sublet_api::{
    client::ApiClient,
    functions::{FunctionInfo, FunctionOptions, FunctionRequest},
};
use sublet_infra::{
    BidPolicy,
    quote::{QuoteInfo, QuoteKind},
};
use sublet_market::{function::FUNCTIONS, route::DOMAINS};

use super::{limits::LimitArgs, text};
use crate::{
    ask::confirm,
    commands::{
        address,
        containers::{
            bundle::Packed,
            images::Images,
            launch,
            pool::{files, funds, machine::MachineArgs, shared::Shared},
            variables::Variables,
            workload_name,
        },
        quote,
    },
    context::Context,
    errors::{Refused, refuse},
    output::{daily, note, short, who},
};

#[derive(Debug, Args)]
#[command(
    mut_arg("machine_image", |flag| flag.help("In place of a container: the machines' image, in which the command after -- runs as root")),
    mut_arg("cpus", |flag| flag.help("CPUs of each machine; 1 by default")),
    mut_arg("memory", |flag| flag.help("Memory for the server; the machine gets more for its system")),
    mut_arg("gpus", |flag| flag.help("GPUs of each machine")),
    mut_arg("disk", |flag| flag.help("Disk of each machine; by default enough for the image and the files")),
    mut_arg("prepay", |flag| flag.help("The time for which a machine is paid at once; 10m by default")),
)]
pub(crate) struct Deploy {
    /// The container image.
    #[arg(required_unless_present = "machine_image", conflicts_with = "machine_image")]
    image: Option<String>,
    /// The command, in place of the image's.
    #[arg(last = true)]
    command: Vec<String>,
    /// Where the server listens. It finds this in the variable PORT.
    #[arg(long, short, default_value_t = 8080)]
    port: u16,
    /// What the function is called; by default as its image.
    #[arg(long)]
    name: Option<String>,
    /// A file or folder that a container finds in /shared, and a command in its working directory; may be given several times.
    #[arg(long, value_name = "PATH")]
    share: Vec<PathBuf>,
    #[command(flatten)]
    variables: Variables,
    /// Send the image from this host's Docker, so that machines pull nothing and get no registry login.
    #[arg(long, alias = "send-image", requires = "image")]
    send_images: bool,
    /// Skip the confirmation.
    #[arg(long, short)]
    yes: bool,
    /// A domain of your own; `none` removes it.
    #[arg(long, value_name = "NAME", help_heading = "Address")]
    domain: Option<String>,
    /// The gateway: the account, or its first digits, of a provider that offers `ingress=functions`.
    #[arg(long, value_name = "PROVIDER", help_heading = "Address")]
    via: Option<String>,
    #[command(flatten)]
    limits: LimitArgs,
    #[command(flatten)]
    machine: MachineArgs,
}

impl Deploy {
    pub(super) async fn run(self, context: &Context, client: &ApiClient) -> anyhow::Result<()> {
        ensure!(
            self.image.is_some() || (self.name.is_some() && !self.command.is_empty()),
            "without a container image, give --name, and the command after --"
        );
        let name =
            workload_name(self.name.as_deref().or(self.image.as_deref().map(name_of)).unwrap_or_default());
        let before = client.functions().await?.into_iter().find(|it| it.name == name);
        let options = self.options(before.clone().unwrap_or_default())?;
        let (via, gateway) = self.gateway(client, before.as_ref(), options.domain.is_some()).await?;
        let images = Images::new(self.machine.offers.platform(), self.send_images);
        let base = std::env::current_dir()?;
        let bundle =
            files::bundle_of(&context.home, &base, &Shared::all(&context.home, &base, &self.share)?)?;
        let (packed, needs) = files::with_image(bundle, images, self.image.as_ref()).await?;
        let stored = if before.is_some() { Some(launch::stored(client, &name).await?) } else { None };
        let rented = stored.and_then(|reading| reading.template.groups.into_values().next());
        let wanted = self.machine.request(QuoteKind::Function, self.image.is_some(), &needs, 0)?;
        let (bid, quote) =
            self.machine.bid(context, client, wanted, &needs, (BidPolicy::default(), rented)).await?;
        let mut request = FunctionRequest::new(name, self.port, via, bid, options);
        client.deploy_function(&request).await?;

        let check = quote::check_renewed(context, client, request.machine.clone()).await?;
        print_quote(&request, &quote, &packed, &gateway, before.is_some());
        quote::print_extras(&check);
        let FunctionOptions { scaling, budget, daily_budget, .. } = request.options;
        let duration = request.machine.terms.duration;
        let wanted = funds::wanted(quote.terms.max_rate, scaling.max, duration, [budget, daily_budget]);
        let missing = funds::missing(context, client, wanted, check.missing.0).await?;
        context.note_spending();
        confirm(self.yes)?;
        let has_files = self.image.is_some() || !self.share.is_empty();
        let upload = if has_files { Some(packed.upload(context, client).await?) } else { None };
        quote::deposit(client, missing).await?;

        request.options.bundle = upload.as_ref().map(|upload| upload.name.clone());
        request.options.dry_run = false;
        let function = client.deploy_function(&request).await?;
        ensure!(
            !function.address.urls.is_empty(),
            "{0} has no address yet, because {1}: wait and see `sublet function show {0}`, or name another gateway with --via",
            function.name,
            function.address.problem.unwrap_or_default()
        );
        context.output.print(&function, |it| it.address.urls.join("\n"))?;
        address::note_what_is_left(&function.address);
        Ok(())
    }

    /// For a dry run. Scaling, budgets and domain stay as they were `before`, unless a flag names them.
    fn options(&self, before: FunctionInfo) -> anyhow::Result<FunctionOptions> {
        ensure!(
            self.image.is_some() || !matches!(&self.command[..], [line] if line.contains(' ')),
            "no shell splits the command: leave out the quotes, or write sh -c 'SCRIPT'"
        );
        let mut all = FunctionOptions::default();
        (all.image, all.command, all.environment) =
            (self.image.clone(), self.command.clone(), self.variables.resolve("".as_ref())?);
        let limits = self.limits.change(&before);
        (all.scaling, all.budget, all.daily_budget, all.dry_run) =
            (limits.scaling, limits.budget, limits.daily_budget, true);
        all.domain = match self.domain.as_deref() {
            None => before.address.domain,
            Some("none") => None,
            Some(text) => {
                Some(address::domain(text).map_err(|why| Refused(format!("--domain {text}: {why}")))?)
            }
        };
        Ok(all)
    }

    /// The gateway's node, and how it is shown: the one that is named, else the last one, else the one with the best reputation.
    async fn gateway(
        &self,
        client: &ApiClient,
        before: Option<&FunctionInfo>,
        has_domain: bool,
    ) -> anyhow::Result<(B256, String)> {
        let offers = quote::heard(client).await?;
        let own = client.status().await?.node;
        let traits = if has_domain { &[FUNCTIONS, DOMAINS][..] } else { &[FUNCTIONS] };
        let fitting = offers.iter().filter(|offer| {
            offer.refused.is_none()
                && offer.node != own
                && traits.iter().all(|it| offer.terms.traits.contains(it))
        });
        let node = match (&self.via, before.and_then(|it| it.address.ingress)) {
            (Some(via), _) => address::gateway(client, via, FUNCTIONS).await?,
            (None, Some(last)) => last,
            (None, None) => {
                let Some(best) = fitting.max_by_key(|offer| offer.points) else {
                    let traits = traits.join(" and ");
                    refuse!(
                        "no offer has {traits}, so no gateway can serve it: name one by its peer id with --via"
                    );
                };
                best.node
            }
        };
        let offer = offers.iter().find(|offer| offer.node == node);
        Ok((node, offer.map_or_else(|| short(&node), |offer| who(offer.provider))))
    }
}

/// `api` of `registry.example:5000/team/api:1`.
fn name_of(image: &str) -> &str {
    image.rsplit('/').next().and_then(|last| last.split([':', '@']).next()).unwrap_or(image)
}

fn print_quote(
    request: &FunctionRequest,
    quote: &QuoteInfo,
    packed: &Packed,
    gateway: &str,
    is_update: bool,
) {
    let FunctionRequest { name, machine, options, .. } = request;
    let daily = |machines| daily(quote.terms.max_rate, machines);
    note!(
        "{name}: {}\n  each has {}\n{}",
        text::scaling(options.scaling),
        quote::size(&machine.terms),
        quote::prices(quote)
    );
    if is_update {
        note("  replaces the image, command, variables, files and machine of the function with this name");
    }
    note(match options.scaling.min {
        0 => "  it costs nothing without requests".to_owned(),
        min => format!("  it costs up to {} a day without requests", daily(min)),
    });
    note(match text::budget(options.budget, options.daily_budget) {
        Some(budget) => format!("  budget: {budget}"),
        None => format!(
            "  anyone who knows its address can make it cost about {} a day; --daily-budget limits that",
            daily(options.scaling.max)
        ),
    });
    note!(
        "  it scales while your node runs, and is paid from your Market balance\n  requests come through the gateway {gateway}, which can read them"
    );
    let sent: Vec<&str> = packed
        .disclosed
        .iter()
        .map(String::as_str)
        .chain((!options.environment.is_empty()).then_some("its variables"))
        .collect();
    if !sent.is_empty() {
        note!("  providers can read: {}", sent.join(", "));
    }
}
