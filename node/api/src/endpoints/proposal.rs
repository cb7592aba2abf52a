//! The endpoint with which a provider starts selling.

use super::declare::endpoints;
use crate::proposal::{Proposal, ProposalWanted};

endpoints! {
    /// A rate card for this host at the market's prices, with its deposit and earnings; nothing is posted
    /// - request: `?vcpus=4&memory_mib=8192&disk_gib=100&vcpu_price=…&memory_price=…&disk_price=…&reprice=true`, or some
    ///   of these
    /// - response: `{"capacity","offer","rates","market":{"rates","basis","providers"},"cards","deposit","min_deposit",
    ///   "monthly_earnings"}`. To sell, deposit what the free balance lacks, and post `offer` to `/v1/offers`
    /// - command: `sublet provide`
    proposal(): GET "/v1/provider/proposal", needs Read, query ProposalWanted => Json Proposal;
}
