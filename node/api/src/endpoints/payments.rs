//! Endpoints for relayers, vouchers and interruptible leases.

use alloy_primitives::Address;

use super::declare::endpoints;
use crate::payments::{HeldVoucher, InterruptibleInfo, NewVoucher, Reclaim, RelayFee, VoucherInfo};

endpoints! {
    /// The lowest fee that a peer asks now to send a deposit for a wallet without gas
    /// - response: `{"relayer","fee"}`; the error `gas` if none relays within `gasless.max_fee`
    relay_fee(): GET "/v1/wallet/relay-fee", needs Trade => Json RelayFee;

    /// The voucher that this node spends
    /// - response: `{"voucher": Voucher}`, or null in its place
    /// - command: `sublet voucher show`
    held_voucher(): GET "/v1/wallet/voucher", needs Read => Json HeldVoucher;

    /// The vouchers that this account has paid for
    /// - response: list of Voucher: `{"account","sponsor","holder","cap","free","available","refunded","end","ended",
    ///   "daily_limit","providers"}`
    /// - command: `sublet voucher list`
    vouchers(): GET "/v1/vouchers", needs Read => Json Vec<VoucherInfo>;

    /// Make a voucher of tokens in the wallet
    /// - request: `{"holder":"0x…","amount":"…","valid_for":2592000,"daily_limit":null,"providers":[]}`
    /// - response: the Voucher
    /// - command: `sublet voucher create`
    create_voucher(): POST "/v1/vouchers", needs Wallet, body NewVoucher => Json VoucherInfo;

    /// End a voucher, and take its free balance back into the wallet
    /// - response: the Voucher
    /// - command: `sublet voucher revoke`
    revoke_voucher(account: Address): DELETE "/v1/vouchers/{account}", needs Wallet => Json VoucherInfo;

    /// The interruptible leases that this node provides
    /// - response: list of `{"lease","notice","reclaiming","ends_at"}`
    interruptible_leases(): GET "/v1/provider/reclaims", needs Read => Json Vec<InterruptibleInfo>;

    /// Take an interruptible lease back after its notice, or all of them
    /// - request: `{"lease":"0x…"}`, or `{}`
    /// - response: the same list
    /// - command: `sublet provider reclaim`
    reclaim(): POST "/v1/provider/reclaims", needs Trade, body Reclaim => Json Vec<InterruptibleInfo>;
}
