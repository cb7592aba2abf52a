//! Makes the token refuse transfers, as USDC does while it is paused or blocks an account.

use alloy::primitives::{Address, hex};
use anyhow::Context as _;
use revm::DatabaseRef as _;
use sublet_chain::Deployment;

use crate::{history, world::World};

/// Where the token's own code is while a proxy stands in its place.
const ORIGINAL: Address = Address::repeat_byte(0xfd);

/// To whom `transfer` fails.
#[derive(Debug, Clone, Copy)]
pub enum Blocked {
    /// The token works.
    Nobody,
    /// It blocks this account.
    Only(Address),
    /// It is paused.
    Everybody,
}

/// Code that reverts for a `transfer` to `recipient`, or to anybody, and delegates all else to [`ORIGINAL`].
fn proxy(recipient: Option<Address>) -> anyhow::Result<Vec<u8>> {
    let is_transfer = "5f3560e01c63a9059cbb14";
    let and_to = recipient.map(|to| format!("60043573{}1416", hex::encode(to))).unwrap_or_default();
    let delegate = format!("365f5f375f5f365f73{}5af43d5f5f3e", hex::encode(ORIGINAL));
    // After the jump to the revert, the delegation, the jump if that failed, and the return.
    let revert = (is_transfer.len() + and_to.len() + delegate.len()) / 2 + 10;
    Ok(hex::decode(format!(
        "{is_transfer}{and_to}60{revert:02x}57{delegate}1560{revert:02x}573d5ff35b3d5ffd"
    ))?)
}

impl World {
    /// Takes effect in the next block. Nodes check the token's code, so they can start only while it blocks nobody.
    pub fn block_in_token(&self, blocked: Blocked) -> anyhow::Result<()> {
        history::note("token", format!("blocks {blocked:?}"));
        let token = Deployment::read(&self.folder().join("deployment.json"))?.token;
        let mut chain = self.outside.chain.lock();
        let state = &chain.blocks[&chain.head()].state;
        let account = state.basic_ref(ORIGINAL)?.or(state.basic_ref(token)?).context("there is no token")?;
        let original = state.code_by_hash_ref(account.code_hash)?.original_bytes();
        chain.set_code(ORIGINAL, original.clone());
        let code = match blocked {
            Blocked::Nobody => original,
            Blocked::Only(recipient) => proxy(Some(recipient))?.into(),
            Blocked::Everybody => proxy(None)?.into(),
        };
        chain.set_code(token, code);
        Ok(())
    }
}
