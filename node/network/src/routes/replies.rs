//! The ways of declining a request for a route.

use std::fmt::Display;

use sublet_market::inquiry::Reply;

pub(super) fn refused(why: impl Display) -> Reply {
    Reply::Refused(why.to_string())
}

pub(super) fn not_now(error: impl Display) -> Reply {
    tracing::warn!(%error, "cannot answer a request for a route");
    Reply::NotNow("the ingress cannot answer now".to_owned())
}
