//! Endpoints as they are outside a lab: pruned, capped, metered and load-balanced.

mod amsterdam;
mod client;
mod deploying;
mod faucet;
mod presets;
mod profiles;

mod long_suite {
    mod outages;
}

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path};

use alloy::signers::local::PrivateKeySigner;
use sublet_chain::anvil::Anvil;
use sublet_tests::rpc_proxy::{Fault, Quirk, RpcProxy};

async fn endpoint(anvil: &Anvil, quirks: &'static [Quirk]) -> RpcProxy {
    let proxy = RpcProxy::start(anvil.url()).await.unwrap();
    proxy.set(Fault::Quirks(quirks)).await.unwrap();
    proxy
}

/// Writes a key as `--key` takes it, and gives the path.
pub(crate) fn key_file(dir: &Path, signer: &PrivateKeySigner) -> String {
    let key = dir.join("deployer.key");
    fs::write(&key, alloy_primitives::hex::encode(signer.to_bytes())).unwrap();
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    key.display().to_string()
}
