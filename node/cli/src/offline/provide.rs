//! `sublet provide`: from nothing to a provider that sells, with one question.
//!
//! Before the question it only prepares: a home without a backend, images, and a draft of node.toml. After it, it saves the draft,
//! restarts the node, deposits and posts. Each step compares what is with what is wanted, so the same line continues after an
//! interruption, and changes nothing once all is done.

mod announced;
mod capacity;
mod card;
mod cloud;
mod draft;
mod funds;
mod gateway;
mod incus;
mod qemu;

use clap::Args;
use serde_json::json;
use sublet_api::{client::ApiClient, pricing::FullOffer, types::Amount};
use sublet_base::process;
use sublet_daemon::{
    config::{Config, IngressConfig, ProviderConfig},
    identity,
};
use sublet_keys::passphrase::Passphrase;

use self::{
    capacity::CapacityArgs,
    card::{Card, CardArgs},
    draft::Draft,
    incus::IncusArgs,
    qemu::QemuArgs,
};
#[cfg(target_os = "linux")]
use super::service::{Package, UserService};
use super::{
    background::{self, Background, NodeArgs},
    doctor, host,
    init::aws::AwsArgs,
    join::{MarketArgs, WalletArgs, make_home, passphrase_of},
    restart::{self, Launch, is_service},
    setup::Setup,
    up,
};
use crate::{ask, context::Context, errors::refuse, explicit::Explicit, output::note, table::Facts};

/// What is sold, and on which market.
#[derive(Debug, Args)]
pub(crate) struct Provide {
    #[command(flatten)]
    explicit: Explicit,
    #[command(flatten)]
    market: MarketArgs,
    #[command(flatten)]
    capacity: CapacityArgs,
    #[command(flatten)]
    qemu: QemuArgs,
    #[command(flatten)]
    card: CardArgs,
    /// Give buyers' containers, functions and models HTTP addresses below this domain; the port is 8080 by default.
    ///
    /// `*.DOMAIN` must resolve to this host. A domain such as lab.localhost serves only this computer. It is written to
    /// `[provider.ingress]` of node.toml, where you can add TLS.
    #[arg(long, value_parser = gateway::parse, value_name = "DOMAIN[:PORT]", help_heading = "Provider")]
    gateway: Option<gateway::Gateway>,
    /// Free balance to have in the Market; by default enough for the bonds of a full host.
    #[arg(long, value_parser = crate::values::amount, value_name = "AMOUNT", help_heading = "Price and funds")]
    deposit: Option<u128>,
    /// Run the node under systemd, also after a reboot.
    ///
    /// As root this uses the Debian package's service, with its own user and home. Any other user gets a user service.
    #[arg(long, help_heading = "Node")]
    service: bool,
    #[command(flatten)]
    node: NodeArgs,
    /// Do not ask for confirmation.
    #[arg(long, short, help_heading = "Behaviour")]
    yes: bool,
    #[command(flatten)]
    wallet: WalletArgs,
    #[command(flatten)]
    incus: IncusArgs,
    #[command(flatten)]
    aws: AwsArgs,
}

/// What runs the machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Qemu,
    Incus,
    Aws,
}

impl Kind {
    fn of(provider: &ProviderConfig) -> Option<Self> {
        let qemu = provider.hypervisor.as_ref().map(|_| Self::Qemu);
        qemu.or(provider.incus.as_ref().map(|_| Self::Incus)).or(provider.aws.as_ref().map(|_| Self::Aws))
    }

    /// The name of its section below `[provider]`.
    fn section(self) -> &'static str {
        match self {
            Self::Qemu => "hypervisor",
            Self::Incus => "incus",
            Self::Aws => "aws",
        }
    }
}

/// What the user confirms.
struct Plan {
    text: String,
    /// On AWS there is none: the node generates its offers.
    card: Option<Card>,
    /// The free balance for the bonds of all machines, and for that of one.
    bonds: (Amount, Amount),
}

impl Provide {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        if self.service && !cfg!(target_os = "linux") {
            return Err(crate::placement::needs_linux("provide --service").into());
        }
        #[cfg(target_os = "linux")]
        if self.service && process::is_root() {
            let package = Package::find(context)?;
            // The network file and the key may be readable only for root.
            if let Some(setup) = self.new_home(&package.context).await? {
                package.as_user(make_home(&package.context, setup)).await?;
            }
            let context = package.enter().await?;
            return Box::pin(self.sell(&context, None)).await;
        }
        if process::is_root() && !self.node.allow_root {
            refuse!(
                "a node does not run as root: add --service, which runs it as a user of its own, or run the command as an \
                 ordinary user in the group kvm"
            );
        }
        let mut typed = None;
        if let Some(setup) = self.new_home(context).await? {
            typed = passphrase_of(&setup.wallet);
            make_home(context, setup).await?;
        }
        Box::pin(self.sell(context, typed)).await
    }

    /// What the home is to be made of, unless there is one. It gets no backend yet.
    async fn new_home(&self, context: &Context) -> anyhow::Result<Option<Setup>> {
        if context.home.has_node() {
            self.market.require_own(&context.home).await?;
            return Ok(None);
        }
        if !self.market.names_one() {
            refuse!(
                "{} is not a home yet, and a new one needs a market: add `--network FILE|URL`, with the network file of its \
                 publisher",
                context.home.path().display()
            );
        }
        self.kind(None)?;
        let market = self.market.setup().await?;
        Ok(Some(Setup {
            wallet: self.wallet.unattended_wallet(context.sdk).await?,
            passphrase_file: self.wallet.passphrase.passphrase_file.clone(),
            maker: self.wallet.maker,
            ..market
        }))
    }

    /// The home's backend, or else that of the flags. Refuses the flags of another one.
    fn kind(&self, own: Option<Kind>) -> anyhow::Result<Kind> {
        let named = [(self.aws.is_given(), Kind::Aws), (self.incus.is_given(), Kind::Incus)];
        let named = named.into_iter().find_map(|(is_given, kind)| is_given.then_some(kind));
        let kind = own.or(named).unwrap_or(Kind::Qemu);
        let section = kind.section();
        if named.is_some_and(|named| named != kind) || (self.qemu.is_given() && kind != Kind::Qemu) {
            refuse!(
                "this home sells by [provider.{section}]: leave out the flags of other backends, or use a new --home"
            );
        }
        if kind == Kind::Aws && (self.card.is_given() || self.capacity.is_given()) {
            refuse!(
                "instances of AWS have fixed sizes, priced by a rule: use --aws-price and --aws-max-instances"
            );
        }
        Ok(kind)
    }

    /// Everything after the home. `typed` is the wallet's passphrase, if it is known.
    async fn sell(&self, context: &Context, mut typed: Option<Passphrase>) -> anyhow::Result<()> {
        context.deployment()?.require_current()?;
        #[cfg(target_os = "linux")]
        let service = if self.service { UserService::plan(context)? } else { None };
        #[cfg(not(target_os = "linux"))]
        let service: Option<std::convert::Infallible> = None;
        let mut draft = Draft::read(&context.home)?;
        let kind = self.kind(draft.config()?.provider.as_ref().and_then(Kind::of))?;
        Box::pin(self.prepare(context, kind, &mut draft)).await?;

        let running = background::running(&context.home);
        let is_outdated = running.is_some() && background::is_outdated(&context.home);
        let restarts = draft.is_changed() || is_outdated || service.is_some();
        match running {
            Some(pid) if restarts => Launch::of(pid).require_restartable(context, pid)?,
            None if typed.is_none() => {
                typed = self.wallet.passphrase.typed(context, &draft.config()?.wallet).await?
            }
            _ => {}
        }
        let plan = match kind {
            // Its node would sell at once.
            Kind::Aws => Box::pin(cloud::plan(context, &draft.config()?)).await?,
            _ => self.plan_card(context, &draft, restarts, typed.clone()).await?,
        };
        let deposit = Box::pin(funds::deposit(context, plan.bonds, self.deposit)).await?;
        let is_idle = background::running(&context.home).is_none();
        let changes = restarts || is_idle || deposit.0 > 0 || plan.card.as_ref().is_some_and(Card::changes);
        note(&plan.text);
        if changes {
            self.confirm(context, deposit, restarts && running.is_some(), service.is_some())?;
        }

        draft.save()?;
        let started = match &service {
            #[cfg(target_os = "linux")]
            Some(service) => service.install(context).await,
            _ if restarts => {
                restart::restart(context, &self.node, &self.wallet.passphrase, typed.clone()).await
            }
            _ => self.start(context, typed.clone()).await,
        };
        let node = match started {
            Ok(node) => node,
            Err(error) => return Err(self.roll_back(context, &draft, typed, error).await),
        };
        let client = trading_client(context, &node)?;
        if deposit.0 > 0 {
            up::deposit(&client, deposit).await?;
        }
        let offers = match plan.card {
            Some(card) => card.apply(&client).await?,
            None => announced::wait(&client, None).await?,
        };
        report(context, &client, kind, &offers, (deposit, changes)).await
    }

    /// Writes the backend into the draft, and checks it.
    async fn prepare(&self, context: &Context, kind: Kind, draft: &mut Draft) -> anyhow::Result<()> {
        note("checking the host…");
        match kind {
            Kind::Qemu => Box::pin(self.qemu.prepare(context, &self.capacity, draft)).await?,
            Kind::Incus => {
                self.incus.prepare(&self.capacity, draft).await?;
                check(context, draft).await?;
            }
            Kind::Aws => {
                cloud::prepare(&self.aws, &self.explicit, draft)?;
                check(context, draft).await.map_err(|error| cloud::with_policy(context, draft, error))?;
            }
        }
        if let Some(gateway) = &self.gateway {
            gateway.prepare(draft)?;
        }
        doctor::note_faults(&doctor::of_host(context, &draft.config()?));
        Ok(())
    }

    async fn start(&self, context: &Context, typed: Option<Passphrase>) -> anyhow::Result<Background> {
        background::start(context, &self.node, &self.wallet.passphrase, typed).await
    }

    /// Asks the node for its proposal. If it `restarts`, it does not have the draft's capacity yet.
    async fn plan_card(
        &self,
        context: &Context,
        draft: &Draft,
        restarts: bool,
        typed: Option<Passphrase>,
    ) -> anyhow::Result<Plan> {
        note("asking the market for its prices…");
        let node = match self.start(context, typed.clone()).await {
            // The flags may be what mends a provider's settings, as `--accel tcg` does.
            Err(error) if draft.is_changed() && Config::load(&context.home)?.provider.is_some() => {
                note!("note: {error:#}; so the new settings are saved now");
                draft.save()?;
                self.start(context, typed).await
            }
            started => started,
        };
        let client = trading_client(context, &node?)?;
        let status = up::hear_offers(context, &client).await?;
        if status.peers.is_empty() {
            note!(
                "warning: the node has no peers yet, so it hears no offers: see `{}`",
                command(context, "doctor")
            );
        }
        if status.provider && client.drain().await?.draining {
            refuse!("this host is draining: run `{}` first", command(context, "provider resume"));
        }
        let provider = draft.provider()?;
        let qemu = provider.hypervisor.as_ref();
        let capacity = qemu.map(|qemu| qemu.capacity).or(provider.incus.as_ref().map(|incus| incus.capacity));
        let capacity = capacity.filter(|_| restarts);
        let of_ingress = provider.ingress.iter().flat_map(IngressConfig::traits);
        let of_host = self.qemu.traits().into_iter().chain(of_ingress).collect();
        let card = self.card.plan(&client, capacity, of_host).await?;
        let images = match &provider.incus {
            Some(incus) => incus.images.keys().cloned().collect(),
            None => qemu.map(|qemu| qemu::names(&qemu.images_dir)).unwrap_or_default(),
        };
        let http = provider.ingress.as_ref().and_then(|ingress| ingress.http.as_ref());
        let served = http.map(|http| format!("serves buyers' addresses as {}", http.names()));
        let text = card.describe(&images).rows("gateway", served).to_string();
        Ok(Plan { text, bonds: card.bonds(), card: Some(card) })
    }

    fn confirm(
        &self,
        context: &Context,
        deposit: Amount,
        restarts: bool,
        installs: bool,
    ) -> anyhow::Result<()> {
        let steps = [
            (deposit.0 > 0, format!("deposits {} into the Market for bonds", deposit.about())),
            (installs, "installs a service".to_owned()),
            (restarts, "restarts the node".to_owned()),
        ];
        let steps: Vec<String> =
            steps.into_iter().filter_map(|(is_due, step)| is_due.then_some(step)).collect();
        let first = if steps.is_empty() { String::new() } else { format!("{}, and ", steps.join(", ")) };
        note!("this {first}sells as above");
        if self.yes {
            return Ok(());
        }
        if !ask::can_ask() {
            refuse!("nothing was deposited or offered, as there is no terminal to confirm it: pass --yes");
        }
        if ask::confirm(false).is_err() {
            let stop = background::running(&context.home).map(|_| command(context, "node stop"));
            let stop = stop.map(|stop| format!("; the node runs until `{stop}`")).unwrap_or_default();
            refuse!("not confirmed: nothing was deposited or offered{stop}");
        }
        Ok(())
    }

    /// A node that does not start with the new settings may have leases to serve, so it gets the old ones back.
    async fn roll_back(
        &self,
        context: &Context,
        draft: &Draft,
        typed: Option<Passphrase>,
        error: anyhow::Error,
    ) -> anyhow::Error {
        if !draft.is_changed() {
            return error;
        }
        let back = async {
            draft.restore()?;
            // systemd goes on trying by itself.
            if !self.service && !is_packages(context) {
                self.start(context, typed).await?;
            }
            anyhow::Ok(())
        };
        match back.await {
            Ok(()) => error.context("node.toml is as it was, because the new settings failed"),
            Err(second) => error.context(format!("the earlier settings fail too ({second:#})")),
        }
    }
}

/// Checks the draft's backend as `sublet provider check` does.
async fn check(context: &Context, draft: &Draft) -> anyhow::Result<()> {
    let owner = identity::owner(&context.home, &draft.config()?)?;
    let (_, mut warnings) = Box::pin(host::require_ready(context, &draft.provider()?, owner)).await?;
    // That one is about this process, and a service has control groups of its own.
    warnings.retain(|warning| !warning.contains("Delegate=yes") || !is_service(context));
    warnings.iter().for_each(|warning| note!("warning: {warning}"));
    Ok(())
}

fn trading_client(context: &Context, node: &Background) -> anyhow::Result<ApiClient> {
    if let Some(why) = &node.waits {
        anyhow::bail!("{why}. `sublet provide` goes on from here once it does");
    }
    Ok(context.client()?)
}

/// Whether the home is that of the Debian package's service.
fn is_packages(context: &Context) -> bool {
    #[cfg(target_os = "linux")]
    return context.home.path() == std::path::Path::new(super::service::PACKAGE_HOME);
    #[cfg(not(target_os = "linux"))]
    return {
        let _ = context;
        false
    };
}

/// What to type for this node.
fn command(context: &Context, arguments: &str) -> String {
    if is_packages(context) { format!("sudo sublet-service {arguments}") } else { context.command(arguments) }
}

async fn report(
    context: &Context,
    client: &ApiClient,
    kind: Kind,
    offers: &[FullOffer],
    (deposited, changed): (Amount, bool),
) -> anyhow::Result<()> {
    let wallet = client.wallet().await?.base;
    let pid = background::running(&context.home);
    let is_service = is_service(context);
    let data = json!({
        "home": context.home.path(), "address": wallet.address, "backend": kind.section(), "offers": offers,
        "deposited": deposited, "free": wallet.free, "changed": changed, "pid": pid, "service": is_service,
    });
    context.output.print(&data, |_| {
        let series: Vec<&str> = offers.iter().map(|offer| offer.series.as_str()).collect();
        let done = if changed { "selling" } else { "nothing to change: selling" };
        let next = Facts::of("sales and earnings:", command(context, "status"))
            .rows("survive a reboot:", (!is_service).then(|| context.command("provide --service")));
        format!("{done} as {}, series {}\n{next}", wallet.address, series.join(", "))
    })
}
