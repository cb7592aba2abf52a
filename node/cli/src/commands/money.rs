//! Commands about money: by the node of the home, or straight on the chain if none runs. A maker's key that is kept
//! apart needs no node.

use alloy_primitives::Address;
use sublet_api::{
    client::ApiClient,
    extras::FullWallet,
    payments::{FullTransaction, VoucherInfo},
    types::{self, Amount, MoveTokens, OfferInfo, OffersWanted, SendTokens, Transaction, Wallet},
};
use sublet_market::Token;

use crate::{
    ask::confirm,
    context::Context,
    errors::{Refused, refuse},
    offline::{native::Native, unlock::PassphraseArgs},
    output::{note, short},
    table::Facts,
    target::Target,
};

/// A change.
pub(crate) enum Move {
    Deposit(u128),
    Withdraw(u128),
    Send { to: Address, amount: u128 },
    Operator(types::Operator),
}

impl Target {
    async fn carry_out(&self, change: Move) -> anyhow::Result<Vec<FullTransaction>> {
        let sent: Vec<Transaction> = match (self, change) {
            (Self::Node(client), Move::Deposit(amount)) => {
                return Ok(client.deposit(&tokens(amount)).await?);
            }
            (Self::Node(client), Move::Withdraw(amount)) => {
                return Ok(client.withdraw(&tokens(amount)).await?);
            }
            (Self::Node(client), Move::Send { to, amount }) => {
                client.send_tokens(&SendTokens { to, amount: Amount(amount) }).await?
            }
            (Self::Node(client), Move::Operator(operator)) => client.set_operator(&operator).await?,
            (Self::Chain(sender), Move::Deposit(amount)) => sender.deposit(amount).await?,
            (Self::Chain(sender), Move::Withdraw(amount)) => sender.withdraw(amount).await?,
            (Self::Chain(sender), Move::Send { to, amount }) => sender.send(to, amount).await?,
            (Self::Chain(sender), Move::Operator(operator)) => sender.set_operator(&operator).await?,
        };
        Ok(sent.into_iter().map(Into::into).collect())
    }
}

/// Says what a relayer took, if one has sent a transaction.
pub(crate) fn note_relay_fee(sent: &[FullTransaction]) {
    for relayed in sent.iter().filter_map(|tx| tx.extras.relayed) {
        note!("a peer has sent it for {}, because the wallet has no gas", relayed.fee.about());
    }
}

/// Whether a wallet has no gas and needs none, because it only buys and a peer relays for it.
pub(crate) async fn is_relayed_for(client: &ApiClient, wallet: &Wallet) -> bool {
    wallet.gas_wei.0 == 0
        && wallet.operator.is_none()
        && client.status().await.is_ok_and(|status| !status.provider)
        && client.relay_fee().await.is_ok()
}

/// The voucher that a node spends. An older node, which cannot say, spends none.
pub(crate) async fn held_voucher(client: &ApiClient) -> Option<VoucherInfo> {
    client.held_voucher().await.ok()?.voucher
}

fn tokens(amount: u128) -> MoveTokens {
    MoveTokens { amount: Amount(amount) }
}

/// Makes a change and prints its transactions.
pub(crate) async fn make(context: &Context, passphrase: &PassphraseArgs, change: Move) -> anyhow::Result<()> {
    if matches!(change, Move::Deposit(_))
        && let Ok(Err(notice)) = context.deployment().map(|deployment| deployment.require_current())
    {
        note!("note: a deposit here only pays for top-ups: {notice}");
    }
    carry_out(context, &Target::open(context, passphrase).await?, change).await
}

/// Takes tokens out of the Market, all that are free without an `amount`; says before which offers that silences.
pub(crate) async fn withdraw(
    context: &Context,
    passphrase: &PassphraseArgs,
    amount: Option<u128>,
    yes: bool,
) -> anyhow::Result<()> {
    let target = Target::open(context, passphrase).await?;
    let amount = match amount {
        Some(amount) => amount,
        None => all_free(&holdings(context).await?)?,
    };
    // Without a node nothing is on offer.
    if let Target::Node(client) = &target {
        let wallet: Wallet = client.wallet().await?.base;
        let offers = client.offers(&OffersWanted::default()).await?;
        if let Some(silenced) = silenced(&wallet, &offers, amount) {
            note(silenced);
            confirm(yes)?;
        }
    }
    carry_out(context, &target, Move::Withdraw(amount)).await
}

/// What can be withdrawn now: whole coins of the token.
pub(super) fn all_free(wallet: &Wallet) -> Result<u128, Refused> {
    let reserved = wallet.reserved.unwrap_or_default();
    let token = Token::adopted();
    match token.base_units(token.coins(wallet.free.0.saturating_sub(reserved.0))) {
        0 if reserved.0 > 0 => refuse!(
            "all {} that are free in the Market are reserved for bids and accepts: cancel the bids, or wait",
            wallet.free.about()
        ),
        0 => refuse!("nothing is free in the Market: running leases hold it until they end"),
        amount => Ok(amount),
    }
}

/// What a withdrawal does to offers of this node that count now.
pub(super) fn silenced(wallet: &Wallet, offers: &[OfferInfo], amount: u128) -> Option<String> {
    let free = wallet.free.0;
    let rest = free.checked_sub(amount)?;
    let needed = |offer: &OfferInfo| {
        let bond = u128::from(offer.terms.price_per_second) * u128::from(offer.terms.bond_seconds);
        bond.max(wallet.floor.0)
    };
    let visible = offers.iter().filter(|offer| offer.mine && offer.refused.is_none());
    let counting = visible.map(needed).filter(|needed| *needed <= free);
    let lost: Vec<u128> = counting.filter(|needed| *needed > rest).collect();
    let most = lost.iter().max()?;
    Some(format!(
        "this leaves {} free in the Market, so buyers no longer see {} of this node's offers; to keep them, withdraw at \
         most {}",
        Amount(rest).about(),
        lost.len(),
        Amount(free - most)
    ))
}

async fn carry_out(context: &Context, target: &Target, change: Move) -> anyhow::Result<()> {
    note("waiting for the chain…");
    let done = target.carry_out(change).await?;
    let native = Native::of(context);
    context.output.print(&done, |done| {
        if done.is_empty() {
            return "nothing to do: already in place".to_owned();
        }
        let line = |tx: &FullTransaction| {
            let fee = tx
                .extras
                .relayed
                .map_or_else(|| native.if_any(tx.fee.0), |relayed| Some(relayed.fee.about()));
            let fee = fee.map(|fee| format!("  fee {fee}")).unwrap_or_default();
            format!("{:<11} {}{fee}  block {}", tx.call, short(&tx.tx), tx.block)
        };
        done.iter().map(line).collect::<Vec<_>>().join("\n")
    })
}

/// What there is: by the running node, which knows what is reserved, or by the chain, which needs no key.
pub(crate) async fn holdings(context: &Context) -> anyhow::Result<Wallet> {
    Ok(full_holdings(context).await?.base)
}

async fn full_holdings(context: &Context) -> anyhow::Result<FullWallet> {
    if let Some(client) = context.node_if_running().await? {
        return Ok(client.wallet().await?);
    }
    context.wallet_on_chain().await
}

/// Prints what there is.
pub(crate) async fn balance(context: &Context) -> anyhow::Result<()> {
    let (wallet, native) = (full_holdings(context).await?, Native::of(context));
    context.output.print(&wallet, |wallet| {
        let operator = wallet.operator.as_ref().map(|operator| {
            let word = if operator.approved { "approved" } else { "NOT approved by the address" };
            format!("{} ({word})", operator.key)
        });
        let back = wallet.extras.for_validators_until.map(crate::values::time);
        let back = back.as_deref().unwrap_or("a day after the last lease with an uptime promise");
        let for_validators = wallet.extras.for_validators.map(Amount::about);
        Facts::of("address", wallet.address)
            .rows("operator key", operator)
            .row("wallet", wallet.wallet.about())
            .row("free in the Market", free(wallet))
            .rows("for validators", for_validators.map(|it| format!("{it}; back in the wallet: {back}")))
            .rows("gas", native.if_any(wallet.gas_wei.0))
            .row("points", wallet.points)
    })
}

fn free(wallet: &types::Wallet) -> String {
    match wallet.reserved {
        Some(promised) if promised.0 > 0 => {
            format!("{} ({} of it reserved)", wallet.free.about(), promised.about())
        }
        _ => wallet.free.about(),
    }
}

/// Prints whether a key may act for the wallet's account.
pub(crate) async fn operator(context: &Context, key: Address) -> anyhow::Result<()> {
    let operator = match context.node_if_running().await? {
        Some(client) => client.operator(key).await?,
        None => types::Operator { key, approved: Box::pin(context.is_operator_on_chain(key)).await? },
    };
    context.output.print(&operator, |operator| {
        Facts::of("key", operator.key).row("approved", if operator.approved { "yes" } else { "no" })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const CTK: u128 = 10_u128.pow(18);

    /// An offer whose unit needs a bond of so many CTK.
    fn offer(bond: u64, mine: bool) -> OfferInfo {
        serde_json::from_value(json!({
            "digest": null, "mine": mine, "provider": Address::ZERO, "node": alloy_primitives::B256::ZERO,
            "unit": {"vcpus": 1, "memory_mib": 512}, "units": 1,
            "price_per_second": (bond * 10_u64.pow(15)).to_string(), "bond_seconds": 1000, "min_duration": 300,
            "max_duration": 600, "activate_within": 300, "burn": false, "traits": [], "series": "1", "points": 0,
            "valid_until": 0, "refused": null
        }))
        .unwrap()
    }

    #[test]
    fn a_withdrawal_that_silences_offers_says_so_and_how_much_would_not() {
        let wallet = Wallet {
            address: Address::ZERO,
            operator: None,
            gas_wei: Amount(1),
            wallet: Amount(0),
            free: Amount(10 * CTK),
            reserved: None,
            floor: Amount(CTK),
            points: 0,
        };
        let offers = [offer(2, true), offer(4, true), offer(20, true), offer(9, false)];
        assert_eq!(silenced(&wallet, &offers, 6 * CTK), None);
        let said = silenced(&wallet, &offers, 7 * CTK).unwrap();
        assert!(
            said.contains("3 CTK free") && said.contains("see 1 of") && said.contains("most 6 CTK"),
            "{said}"
        );
        assert!(silenced(&wallet, &offers, 9 * CTK).unwrap().contains("see 2 of"));
        assert_eq!(silenced(&wallet, &offers, 11 * CTK), None, "the node refuses it");
        let with = |free, reserved| Wallet {
            free: Amount(free),
            reserved: Some(Amount(reserved)),
            ..wallet.clone()
        };
        assert_eq!(all_free(&with(10 * CTK, 3 * CTK)).unwrap(), 7 * CTK);
        assert!(all_free(&with(3 * CTK, 3 * CTK)).unwrap_err().to_string().contains("reserved"));
        assert!(all_free(&with(0, 0)).unwrap_err().to_string().contains("running leases"));
    }
}
