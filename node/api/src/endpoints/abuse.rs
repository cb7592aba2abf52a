//! Endpoints with which a provider answers abuse.

use alloy_primitives::Address;

use super::declare::endpoints;
use crate::abuse::{BlockInfo, BlockRequest, WhoAnswer, WhoQuery};

endpoints! {
    /// Find the lease behind a complaint
    /// - response: `{"from","until","verdict","matches":[{"lease","buyer","kind","what","first","last","exact","running",
    ///   "blocked"}],"machines","notes"}` for `?endpoint=203.0.113.7:30001&at=2027-01-08T10:15:00Z&within=300`. It shows what
    ///   tenants contacted, so a token that only reads is not enough
    /// - command: `sublet provider who`
    who(): GET "/v1/provider/who", needs Trade, query WhoQuery => Json WhoAnswer;

    /// The blocked accounts, the newest first
    /// - response: list of Block: `{"account","since","reason","lease","running","sponsor"}`
    /// - command: `sublet provider blocks`
    blocks(): GET "/v1/provider/blocks", needs Read => Json Vec<BlockInfo>;

    /// Sell nothing more to an account
    /// - request: `{"account":"0x…","reason":"…"}` or `{"lease":"0x…","reason":"…"}`
    /// - response: the Block
    /// - command: `sublet provider block`
    block_account(): POST "/v1/provider/blocks", needs Trade, body BlockRequest => Json BlockInfo;

    /// Lift a block
    /// - response: the Block that was lifted
    /// - command: `sublet provider unblock`
    unblock_account(account: Address): DELETE "/v1/provider/blocks/{account}", needs Trade => Json BlockInfo;
}
