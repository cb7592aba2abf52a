//! viem as the wallet, and as the relayer.

use std::time::Duration;

use alloy::signers::local::PrivateKeySigner;
use serde_json::json;
use sublet_chain::Call;
use sublet_tests::command::run;

use crate::payments::{assert_never_paid_gas, passed, usdc_devnet};

const TOKEN: u128 = 10_u128.pow(18);

#[tokio::test]
async fn viem_signs_deposits_and_a_withdrawal_that_nobody_can_redirect_or_replay() {
    let (_dir, net) = usdc_devnet(Duration::from_millis(250)).await;
    let (owner, relayer) = (PrivateKeySigner::random(), net.wallet().await.unwrap());
    net.bank.execute(Call::Transfer { to: owner.address(), amount: 10 * TOKEN }).await.unwrap();
    let given = json!({ "rpc": net.chain.url(), "deployment": net.deployment, "owner": owner.to_bytes(), "relayer": relayer.to_bytes() });
    let mut node = tokio::process::Command::new("node");
    node.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/interop/gasless.js")).arg(given.to_string());
    let done = run(node).await.unwrap();
    assert_eq!(done.code, Some(0), "{}", done.stderr);
    // Two deposits of 2 and a withdrawal of 1, each for a fee of a hundredth.
    let (has, fee) = (net.bank.balances(owner.address()).await.unwrap(), TOKEN / 100);
    assert_eq!((has.wallet, has.free), (7 * TOKEN - 2 * fee, 3 * TOKEN - fee));
    assert_eq!(net.bank.balances(relayer.address()).await.unwrap().wallet, 3 * fee);
    assert_never_paid_gas(&net, owner.address()).await;
    passed(
        "viem signs deposits by ERC-3009 and ERC-2612, and a withdrawal; none can be redirected or replayed",
    );
    net.down().await.unwrap();
}
