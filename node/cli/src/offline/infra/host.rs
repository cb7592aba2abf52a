//! What hosts do, and what they are paid from.

use alloy_primitives::{Address, B256, U256};
use clap::Args;
use sublet_chain::{Application, InfraPart, Version, is_epoch_overdue};
use sublet_contracts::{Application as Contract, IApplication::HostView, Treasury};
use sublet_market::amount::{format_amount, format_duration};

use super::{Target, find, order, order_of, said, send};
use crate::{
    ask::despite,
    context::Context,
    errors::refuse,
    offline::unlock,
    output::note,
    values::{self, time},
};

/// How many seats.
#[derive(Debug, Args)]
pub(crate) struct Join {
    #[command(flatten)]
    target: Target,
    /// Number of slots to stake for; each can be assigned one worker.
    #[arg(long, default_value_t = 1, value_name = "N")]
    seats: u16,
    /// The host's self-declared decentralized identifier (DID).
    #[arg(long, default_value = "", value_name = "DID")]
    did: String,
    /// Id of a credential that vouches for the host, from `sublet credential list`. The node shows it to anybody who asks.
    #[arg(long, value_name = "HASH")]
    certificate: Option<B256>,
    /// Maximum stake per slot, if the contract requires more than the specification states.
    #[arg(long, value_parser = values::amount, value_name = "AMOUNT")]
    most_stake: Option<u128>,
}

/// What hosts are paid from.
#[derive(Debug, Args)]
pub(crate) struct Fund {
    #[command(flatten)]
    target: Target,
    /// Amount of tokens.
    #[arg(value_parser = values::some_amount)]
    amount: u128,
    /// Skip the confirmation.
    #[arg(long, short)]
    yes: bool,
}

/// Seconds after its notice at which the contracts release a stake, whatever it waits for.
const LONGEST_HOLD: u64 = 30 * 86_400;

const UNSAFE_POT: &str = "this application has the first Treasury contract, which is not safe for real money: validators, \
    also former ones, can pay a whole reward pool to any account, and the application's manager can take it. Give no more than \
    you can lose";

impl Join {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (chain, application) = find(context, &self.target.application).await?;
        // Anybody can give an application any name: money goes to an address.
        if self.target.application.parse::<Address>().is_err() {
            refuse!(
                "anybody can name an application {}: make sure that you mean {}, and give that address",
                self.target.application,
                application.address
            );
        }
        let settings = application.ask(Contract::settingsCall {}).await?;
        let version = application.ask(Contract::versionCall {}).await?;
        let document = application.specification(version).await?;
        let told = document.map(|document| document.terms.seat_stake).unwrap_or_default();
        let seat = chain.deployment().unit().base_units(settings.seatStake.to::<u128>());
        if seat > self.most_stake.unwrap_or(told) {
            refuse!(
                "a slot requires a stake of {}, more than the {} in the specification: allow it with --most-stake if that \
                 is right",
                format_amount(seat),
                format_amount(told)
            );
        }
        let stake = seat.saturating_mul(self.seats.into());
        note!("staking {}…", format_amount(stake));
        let call = Contract::joinCall {
            seats: self.seats,
            did: self.did,
            certificate: self.certificate.unwrap_or_default(),
        };
        let joining = order_of(&application, InfraPart::Application, call, stake);
        let done = order(context, &self.target.passphrase, joining).await?;
        let text = format!(
            "staked; workers are assigned to the slots from the next epoch on: restart the node with this in \
             node.toml\n[orchestrator]\napplication = \"{}\"\ncapacity = {{ vcpus = 4, memory_mib = 8192, disk_gib = 80 }}  # for all its workers",
            application.address
        );
        said(context, &application, &done, &text)
    }
}

async fn own_standing(context: &Context, application: &Application) -> anyhow::Result<HostView> {
    Ok(application.ask(Contract::hostCall { account: unlock::address(context).await? }).await?)
}

/// Why a host that has left cannot have its stake yet.
fn why_held(free_at: u64, now: u64) -> String {
    let notice = if now < free_at { format!("until {}, and ", time(free_at)) } else { String::new() };
    format!(
        "the stake is locked {notice}until this host's last epoch has ended and any miss is judged, which takes two more epochs: \
         run this again then. It is free from {} on in any case",
        time(free_at.saturating_add(LONGEST_HOLD))
    )
}

impl Target {
    pub(super) async fn collect(&self, context: &Context) -> anyhow::Result<()> {
        let (_, application) = find(context, &self.application).await?;
        self.begin_due_epoch(context, &application).await?;
        let call = Treasury::collectCall { application: application.address };
        let done = send(context, &self.passphrase, &application, InfraPart::Treasury, call).await?;
        said(context, &application, &done, "it is in the wallet")
    }

    pub(super) async fn leave(&self, context: &Context) -> anyhow::Result<()> {
        let (_, application) = find(context, &self.application).await?;
        let withdraw = context.command(&format!("infra withdraw {}", application.address));
        if own_standing(context, &application).await?.freeAt > 0 {
            note!("this host has left already: recover its stake with `{withdraw}`");
        }
        let notice = application.ask(Contract::settingsCall {}).await?.leaveSeconds;
        let done =
            send(context, &self.passphrase, &application, InfraPart::Application, Contract::resignCall {})
                .await?;
        let text = format!(
            "this host has left; keep its node running until its workers are removed\nin {} at the earliest: {withdraw}",
            format_duration(notice.into())
        );
        said(context, &application, &done, &text)
    }

    pub(super) async fn withdraw(&self, context: &Context) -> anyhow::Result<()> {
        let (chain, application) = find(context, &self.application).await?;
        self.begin_due_epoch(context, &application).await?;
        let free_at = own_standing(context, &application).await?.freeAt;
        let call = Contract::withdrawCall {};
        let done = send(context, &self.passphrase, &application, InfraPart::Application, call).await;
        // A running node passes the contract's refusal on as text. It stays the error, whose code programs rely on.
        if free_at > 0 && done.as_ref().is_err_and(|error| format!("{error:#}").contains("(StakeHeld)")) {
            note(why_held(free_at, chain.head().await?.timestamp));
        }
        said(context, &application, &done?, "the stake is back in the wallet")
    }

    /// Stake and pay wait for epochs, which the nodes of hosts begin. If none does, the command must.
    async fn begin_due_epoch(&self, context: &Context, application: &Application) -> anyhow::Result<()> {
        let hosts = application.ask(Contract::hostsCall {}).await?;
        let epoch = application.ask(Contract::epochCall {}).await?;
        let (chain, part) = (context.reader().await?, InfraPart::Application);
        let length = application.ask(Contract::settingsCall {}).await?.epochSeconds.into();
        let now = chain.head().await?.timestamp;
        let has_hosts = hosts.iter().any(|host| host.present && host.freeAt == 0);
        if epoch.number == 0 || (has_hosts && !is_epoch_overdue(&epoch, length, now)) {
            return Ok(());
        }
        let closes = epoch.drawBlock == 0 && (epoch.stale || now >= epoch.startedAt.saturating_add(length));
        if closes {
            send(context, &self.passphrase, application, part, Contract::closeEpochCall {}).await?;
        }
        let epoch = application.ask(Contract::epochCall {}).await?;
        if application.is_drawn(&epoch).await? {
            let call = Contract::openEpochCall { header: application.header(epoch.drawBlock).await? };
            if let Err(error) = send(context, &self.passphrase, application, part, call).await {
                note!("the next epoch could not be begun: {error}");
            }
        } else if epoch.drawBlock > 0 && (closes || !has_hosts) {
            note!("the next epoch is being drawn, which takes up to 20 minutes: run this again then");
        }
        Ok(())
    }
}

impl Fund {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let (chain, application) = find(context, &self.target.application).await?;
        if application.version == Version::First {
            despite(&[UNSAFE_POT.to_owned()], self.yes)?;
        }
        let amount = U256::from(chain.deployment().unit().coins(self.amount));
        let call = Treasury::fundCall { application: application.address, amount };
        let funding = order_of(&application, InfraPart::Treasury, call, self.amount);
        let done = order(context, &self.target.passphrase, funding).await?;
        let text = format!("added {} to the reward pool", format_amount(self.amount));
        said(context, &application, &done, &text)
    }
}
