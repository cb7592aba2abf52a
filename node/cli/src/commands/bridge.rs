//! `sublet wallet deposit --from` and `sublet wallet withdraw --to`

use std::time::Duration;

use clap::Args;
use sublet_api::{
    bridge::{BridgeDirection, BridgeQuote, BridgeRequest, TransferInfo, TransferState},
    client::ApiClient,
    types::{Amount, OffersWanted},
};
use sublet_market::amount::format_duration;

use super::{containers::transfer::is_cut, money};
use crate::{
    ask::confirm,
    context::Context,
    errors::Shown,
    output::{note, short},
    signals::Signals,
    table::Facts,
    values,
};

const POLL: Duration = Duration::from_millis(500);

/// What both directions take.
#[derive(Debug, Args)]
pub(crate) struct BridgeArgs {
    /// The fee to offer the bridge's relayers, in place of the one that it quotes. If it is too low, the transfer is refunded.
    #[arg(long, requires = "other_chain", value_parser = values::amount, value_name = "AMOUNT")]
    #[arg(help_heading = "Other chains")]
    fee: Option<u128>,
    /// Do not wait until the tokens have arrived.
    #[arg(long, short, requires = "other_chain", help_heading = "Other chains")]
    detach: bool,
}

pub(super) async fn deposit(
    context: &Context,
    chain: String,
    amount: u128,
    args: &BridgeArgs,
    yes: bool,
) -> anyhow::Result<()> {
    let request = args.request(BridgeDirection::Deposit, chain, amount);
    transfer(context, &context.running().await?, request, args.detach, yes).await
}

/// Withdraws all that is free without an `amount`.
pub(super) async fn withdraw(
    context: &Context,
    chain: String,
    amount: Option<u128>,
    args: &BridgeArgs,
    yes: bool,
) -> anyhow::Result<()> {
    let client = context.running().await?;
    let wallet = client.wallet().await?.base;
    let amount = amount.map_or_else(|| money::all_free(&wallet), Ok)?;
    if let Some(silenced) = money::silenced(&wallet, &client.offers(&OffersWanted::default()).await?, amount)
    {
        note(silenced);
    }
    transfer(context, &client, args.request(BridgeDirection::Withdrawal, chain, amount), args.detach, yes)
        .await
}

impl BridgeArgs {
    fn request(&self, direction: BridgeDirection, chain: String, amount: u128) -> BridgeRequest {
        let mut request = BridgeRequest::default();
        request.direction = direction;
        request.chain = chain;
        request.amount = Amount(amount);
        request.fee = self.fee.map(Amount);
        request
    }
}

async fn transfer(
    context: &Context,
    client: &ApiClient,
    mut request: BridgeRequest,
    detach: bool,
    yes: bool,
) -> anyhow::Result<()> {
    let quote = client.quote_transfer(&request).await?;
    note(describe(&request, &quote));
    for earlier in client.bridge().await?.transfers.iter().filter(|it| is_under_way(it)) {
        note!("warning: {} is {}, and this is a further transfer", earlier.name(), earlier.state);
    }
    confirm(yes)?;
    request.fee = Some(quote.fee);
    let history = context.command("wallet history");
    let unclear = || format!("the transfer may be stored: see `{history}` before you repeat it");
    let started = client.start_transfer(&request).await.map_err(anyhow::Error::from);
    let mut transfer =
        started.map_err(|error| if is_cut(&error) { error.context(unclear()) } else { error })?;
    if !detach {
        note("waiting for the bridge…");
        let remains = format!("the node goes on with the transfer: see `{history}`");
        let followed = Signals::new()?.or_interrupted(follow(client, transfer), &remains).await?;
        transfer = followed.map_err(|error| {
            error.context(format!("the transfer is stored, so do not repeat it; {remains}"))
        })?;
    }
    context.output.print(&transfer, outcome)?;
    if detach || transfer.state == TransferState::Arrived {
        return Ok(());
    }
    Err(Shown(format!(
        "the tokens have not arrived: `{}` says why, and what to do",
        context.command("status")
    ))
    .into())
}

fn is_under_way(transfer: &TransferInfo) -> bool {
    matches!(transfer.state, TransferState::Sending | TransferState::Sent)
}

async fn follow(client: &ApiClient, mut transfer: TransferInfo) -> anyhow::Result<TransferInfo> {
    while is_under_way(&transfer) {
        tokio::time::sleep(POLL).await;
        let now = client.transfer(transfer.id).await?;
        if let Some(problem) = now.problem.as_ref().filter(|_| now.problem != transfer.problem) {
            note!("warning: {problem}");
        }
        transfer = now;
    }
    Ok(transfer)
}

fn describe(request: &BridgeRequest, quote: &BridgeQuote) -> Facts {
    let other = format!("your wallet on {}", quote.chain);
    let is_deposit = request.direction == BridgeDirection::Deposit;
    let (from, to) = if is_deposit { (other.as_str(), "the Market") } else { ("the Market", other.as_str()) };
    let relay = (quote.relay_fee.0 > 0)
        .then(|| format!("{} now, for a peer that pays the gas", quote.relay_fee.about()));
    let usual = quote
        .seconds
        .map(|seconds| format!("about {}; ", format_duration(seconds.into())))
        .unwrap_or_default();
    Facts::of(
        "leaves",
        format!("{} from {from}{}", request.amount, if relay.is_none() { ", plus gas" } else { "" }),
    )
    .row("arrives", format!("{} in {to}", quote.arriving))
    .row("bridge's fee", quote.fee)
    .rows("relayer's fee", relay)
    .row(
        "time",
        format!("{usual}refunded if not delivered within {}", format_duration(quote.refund_after.into())),
    )
    .row("you trust", &quote.trust)
}

fn outcome(transfer: &TransferInfo) -> String {
    if transfer.state != TransferState::Arrived {
        return format!("{}: {}", transfer.name(), transfer.state);
    }
    let place = match transfer.direction {
        BridgeDirection::Deposit => "the Market".to_owned(),
        _ => format!("your wallet on {}", transfer.chain),
    };
    let tx = transfer.final_tx.map(|tx| format!("  {}", short(&tx))).unwrap_or_default();
    format!("{} arrived in {place}{tx}", transfer.arriving)
}
