//! Endpoints for the members of a private market. On any other market they answer 404.

use super::declare::endpoints;
use crate::private_market::{MemberCredit, MemberInvitation, Members, NewMember};

endpoints! {
    /// The members of a private market, with what each has used and contributed
    /// - response: `{"market","founder","supply","members":[{"name","account","node","is_host","is_own","is_connected",
    ///   "joined_at","removed_at","monthly","granted","spent","used_seconds","earned","provided_seconds","open_leases"}],
    ///   "invitations"}`
    /// - command: `sublet market members`
    members(): GET "/v1/members", needs Read => Json Members;

    /// Invite a member; only on the market's host
    /// - request: `{"name":"ada","credit":{"amount":"100000000000000000000","monthly":true},"valid_for":604800}`; only `name`
    ///   is required. It replaces an unused invitation of the same name
    /// - response: `{"code","addresses","is_local","invitation"}`; the code is shown only once
    /// - command: `sublet market invite`
    invite_member(): POST "/v1/members", needs HomeToken, body NewMember => Json MemberInvitation;

    /// Remove a member, or withdraw an invitation; only on the market's host
    /// - response: as `GET /v1/members`
    /// - command: `sublet market remove`
    remove_member(name: &str): DELETE "/v1/members/{name}", needs Wallet => Json Members;

    /// Give a member tokens, once or each month; only on the market's host
    /// - request: `{"amount":"100000000000000000000","monthly":false}`
    /// - response: as `GET /v1/members`
    /// - command: `sublet market credit`
    credit_member(name: &str): POST "/v1/members/{name}/credits", needs Wallet, body MemberCredit => Json Members;
}
