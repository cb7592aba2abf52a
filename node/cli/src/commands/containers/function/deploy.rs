//! `sublet function deploy`

use std::path::PathBuf;

use anyhow::ensure;
use clap::Args;
use sublet_api::{
    client::ApiClient,
    functions::{FunctionInfo, FunctionOptions, FunctionRequest},
};
use sublet_infra::{BidPolicy, quote::QuoteKind};
use sublet_market::function::FUNCTIONS;

use super::{
    address::GatewayArgs,
    limits::LimitArgs,
    order::{self, Order},
};
use crate::{
    commands::containers::{
        images::Images,
        pool::{files, machine::MachineArgs, shared::Shared},
        variables::Variables,
        workload_name,
    },
    context::Context,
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
    /// A file, folder or `ipfs://` address that a container finds in /shared, and a command in its working directory; may be given several times.
    #[arg(long, value_name = "PATH")]
    share: Vec<PathBuf>,
    #[command(flatten)]
    content: crate::content::IpfsArgs,
    #[command(flatten)]
    variables: Variables,
    /// Send the image from this host's Docker, so that machines pull nothing and get no registry login.
    #[arg(long, alias = "send-image", requires = "image")]
    send_images: bool,
    /// Skip the confirmation.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    gateway: GatewayArgs,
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
        let mut options = self.options(&before.clone().unwrap_or_default())?;
        let gateway = self.gateway.choose(client, before.as_ref(), FUNCTIONS).await?;
        options.domain = gateway.domain;
        let images = Images::new(self.machine.offers.platform(), self.send_images);
        let base = std::env::current_dir()?;
        let shared = Shared::all(&context.home, &base, &self.content.fetched(&self.share).await?)?;
        let bundle = files::bundle_of(&context.home, &base, &shared)?;
        let (packed, needs, _) = files::with_image(bundle, images, self.image.as_ref()).await?;
        let rented = order::rented(client, before.as_ref()).await?;
        let wanted = self.machine.request(QuoteKind::Function, self.image.is_some(), &needs, 0)?;
        let (bid, quote) =
            self.machine.bid(context, client, wanted, &needs, (BidPolicy::default(), rented)).await?;
        let mut disclosed = packed.disclosed.clone();
        disclosed.extend((!options.environment.is_empty()).then(|| "its variables".to_owned()));
        let update =
            "replaces the image, command, variables, files and machine of the function with this name";
        let remarks = before.iter().map(|_| update.to_owned()).collect();
        let request = FunctionRequest::new(name, self.port, gateway.node, bid, options);
        let order = Order { request, quote, gateway: gateway.name, disclosed, remarks };
        let missing = order.confirm(context, client, self.yes).await?;
        let has_files = self.image.is_some() || !self.share.is_empty();
        let function = order.place(context, client, has_files.then_some(packed), missing).await?;
        context.output.print(&function, |it| it.address.urls.join("\n"))
    }

    /// For a dry run. Scaling and budgets stay as they were `before`, unless a flag names them.
    fn options(&self, before: &FunctionInfo) -> anyhow::Result<FunctionOptions> {
        ensure!(
            self.image.is_some() || !matches!(&self.command[..], [line] if line.contains(' ')),
            "no shell splits the command: leave out the quotes, or write sh -c 'SCRIPT'"
        );
        let mut all = self.limits.options(before);
        all.image.clone_from(&self.image);
        all.command.clone_from(&self.command);
        all.environment = self.variables.resolve("".as_ref())?;
        Ok(all)
    }
}

/// `api` of `registry.example:5000/team/api:1`.
fn name_of(image: &str) -> &str {
    image.rsplit('/').next().and_then(|last| last.split([':', '@']).next()).unwrap_or(image)
}
