//! The history of partners.

use axum::{Json, extract::State};
use sublet_api::types::PartnerInfo;
use sublet_base::history::{Partner, Role};

use crate::state::ApiState;

pub(super) async fn history(State(state): State<ApiState>) -> Json<Vec<PartnerInfo>> {
    let (partners, now) = (&state.core.partners, state.core.now());
    let info = |partner: Partner| {
        let (account, node) = (&partner.account, &partner.node);
        let provider = state.provider.as_ref().filter(|_| partner.role == Role::Buyer);
        PartnerInfo {
            asked_later: partner.role == Role::Provider && partners.is_asked_later(account, node, now),
            declined_until: provider.map_or(0, |provider| provider.admission.declined_until(account, node)),
            partner,
        }
    };
    Json(partners.history(now).into_iter().map(info).collect())
}
