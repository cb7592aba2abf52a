//! Reservations and vouchers in a token that is paused, or blocks one of the parties.

use serde_json::{Value, json};
use sublet_api::reservations::ReservationQuote;
use sublet_sim::{Blocked, Buyer, Bytecode, Provider, World, sleep};

use super::{TOKEN, buy, held, holding, issue, scenario_on, wallet};
use crate::{scenario, status};

async fn block(world: &World, blocked: Blocked) -> anyhow::Result<()> {
    world.block_in_token(blocked)?;
    sleep(4).await;
    Ok(())
}

/// A provider that the token has blocked after it has sold one of two units, and the holder of that.
async fn blocked_provider(world: &World) -> anyhow::Result<(Provider<'_>, Buyer<'_>)> {
    let (provider, holder) = (world.provider("ada", "").await?, world.buyer("kim", "").await?);
    issue(&provider.node, 2, None).await?;
    buy(&holder, "1:0-10", 1, None, 20).await?;
    block(world, Blocked::Only(provider.node.address)).await?;
    Ok((provider, holder))
}

#[test]
fn hours_of_a_blocked_provider_are_not_bought_but_given_back_and_retired() {
    scenario(async |world| {
        let other = world.provider("ben", "").await?;
        let (provider, holder) = blocked_provider(world).await?;
        let refusal = buy(&holder, "1:0-10", 1, None, 20).await.unwrap_err();
        assert!(refusal.to_string().contains("the token blocks"), "{refusal}");
        let unit = other.node.get::<Vec<Value>>("offers").await?[0]["unit"].take();
        let wish = json!({ "unit": unit, "duration": 600 });
        let none = holder.node.post("reservations/quote", wish.clone()).await.unwrap_err();
        assert!(none.to_string().contains("1 of an account that the token blocks"), "{none}");
        let dearer = json!({ "unit": unit, "hours": 10, "price": (3 * TOKEN).to_string() });
        other.node.post("provider/reservations", dearer).await?;
        sleep(4).await;
        let quote: ReservationQuote =
            serde_json::from_value(holder.node.post("reservations/quote", wish).await?)?;
        assert_eq!(quote.offer.series.provider, other.node.address);

        holder.node.post("reservations/1:0-10/return", json!({})).await?;
        assert_eq!(wallet(&holder.node).await, 489 * TOKEN);
        let left = provider.node.delete("provider/reservations/1").await?;
        assert_eq!(left["unsold_unit_hours"], 0);
        Ok(())
    });
}

#[test]
fn orders_that_the_released_contract_fails_for_a_blocked_provider_name_the_token() {
    scenario_on(Bytecode::Released, async |world| {
        let (provider, holder) = blocked_provider(world).await?;
        let returned = holder.node.post("reservations/1:0-10/return", json!({})).await;
        for refusal in [returned, provider.node.delete("provider/reservations/1").await] {
            let refusal = refusal.unwrap_err();
            assert!(refusal.to_string().contains("the token refuses the payment"), "{refusal}");
        }
        assert_eq!(held(&holder).await, [holding("1:0-10", 1, 1)]);
        Ok(())
    });
}

#[test]
fn a_refund_that_a_pause_holds_up_is_reported_as_paid_only_after_it() {
    scenario(async |world| {
        let (provider, holder) = (world.provider("ada", "").await?, world.buyer("kim", "").await?);
        issue(&provider.node, 1, None).await?;
        buy(&holder, "1:0-10", 1, None, 20).await?;
        world.cut_power(&provider.node);
        holder.rent("web", json!({ "reservation": "1:0-10" })).await?;
        sleep(30).await;
        holder.node.kill();
        sleep(3_500).await;
        holder.node.start()?;
        sleep(30).await;
        block(world, Blocked::Everybody).await?;
        sleep(150).await;
        assert_eq!(status(&holder.node).await, ["payment_blocked"]);
        assert_eq!(wallet(&holder.node).await, 480 * TOKEN);
        block(world, Blocked::Nobody).await?;
        sleep(40).await;
        assert_eq!(status(&holder.node).await, ["payment_blocked", "reservation_refunded"]);
        assert_eq!(wallet(&holder.node).await, 500 * TOKEN);
        Ok(())
    });
}

/// A sponsor, and the path of its voucher of ten tokens. The token is paused.
async fn paused_voucher(world: &World) -> anyhow::Result<(Buyer<'_>, String)> {
    let sponsor = world.buyer("kim", "").await?;
    let holder = sponsor.sponsor("lou", json!({})).await?;
    block(world, Blocked::Everybody).await?;
    Ok((sponsor, format!("vouchers/{}", holder.node.address)))
}

#[test]
fn a_voucher_ends_during_a_pause_and_is_collected_after_it() {
    scenario(async |world| {
        let (sponsor, path) = paused_voucher(world).await?;
        let voucher = sponsor.node.delete(&path).await?;
        assert_eq!((&voucher["ended"], &voucher["refunded"]), (&json!(true), &json!("0")));
        let again = sponsor.node.delete(&path).await.unwrap_err();
        assert!(again.to_string().contains("the voucher has ended"), "{again}");
        block(world, Blocked::Nobody).await?;
        sleep(610).await;
        assert_eq!(wallet(&sponsor.node).await, 500 * TOKEN);
        Ok(())
    });
}

#[test]
fn a_sponsor_is_told_that_the_released_contract_ends_no_voucher_during_a_pause() {
    scenario_on(Bytecode::Released, async |world| {
        let (sponsor, path) = paused_voucher(world).await?;
        let refusal = sponsor.node.delete(&path).await.unwrap_err();
        assert!(refusal.to_string().contains("its holder can still spend it"), "{refusal}");
        Ok(())
    });
}
