//! Who may ask a listener: programs that know it by one of its names.
//!
//! A web page can give its own host name the address of this machine, and read what answers there as if it were its
//! own (DNS rebinding). Browsers say in each request which name they asked for, so a name that is not ours is refused.
//! An address in its place is nobody's name.

use std::{net::IpAddr, sync::Arc};

use axum::{
    Router,
    extract::{Request, State},
    http::{StatusCode, header, uri::Authority},
    middleware::{self, Next},
    response::{IntoResponse as _, Response},
};

use super::error::ApiError;
use crate::metrics::requests::RequestCounters;

/// The names of a listener, and what came to it.
#[derive(Clone)]
pub struct Visitors {
    /// `None` for a listener that answers to any name.
    hosts: Option<Arc<[String]>>,
    pub(super) counters: RequestCounters,
}

impl Visitors {
    /// For a listener that is known as `localhost` and by `hosts`.
    #[must_use]
    pub fn new(hosts: &[String], counters: RequestCounters) -> Self {
        Self { hosts: Some(hosts.into()), counters }
    }

    /// For a listener that has nothing to hide from other sites.
    pub fn public(counters: RequestCounters) -> Self {
        Self { hosts: None, counters }
    }

    /// The same for a listener that others know by one more name.
    #[must_use]
    pub(super) fn known_as(&self, name: &str) -> Self {
        let hosts = self.hosts.as_ref().map(|hosts| hosts.iter().cloned().chain([name.to_owned()]).collect());
        Self { hosts, counters: self.counters.clone() }
    }

    /// Refuses those who mean another host, and counts all.
    pub(super) fn guard(&self, app: Router) -> Router {
        app.layer(middleware::from_fn_with_state(self.clone(), check))
    }

    fn are_meant(&self, host: &str) -> bool {
        let Some(hosts) = &self.hosts else { return true };
        let Ok(authority) = host.parse::<Authority>() else { return false };
        let name = authority.host().trim_start_matches('[').trim_end_matches(']');
        let is = |own: &str| own.eq_ignore_ascii_case(name);
        name.parse::<IpAddr>().is_ok() || is("localhost") || hosts.iter().any(|own| is(own))
    }
}

async fn check(State(visitors): State<Visitors>, request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST).and_then(|value| value.to_str().ok());
    let response = if host.is_some_and(|host| visitors.are_meant(host)) {
        next.run(request).await
    } else {
        ApiError::new(
            StatusCode::MISDIRECTED_REQUEST,
            "invalid",
            "this node is not known by the host name of the request: ask by its address, or add the name to \
             metrics.hosts",
        )
        .into_response()
    };
    visitors.counters.answered(response.status());
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_of_somebody_else_does_not_get_in_by_its_name() {
        let visitors = Visitors::new(&["node.example.org".to_owned()], RequestCounters::unregistered());
        for own in [
            "localhost:80",
            "LOCALHOST",
            "127.0.0.1:4000",
            "[::1]:4000",
            "192.0.2.7",
            "node.example.org:9464",
        ] {
            assert!(visitors.are_meant(own), "{own}");
        }
        for other in
            ["evil.example", "localhost.evil.example:80", "127.0.0.1.evil.example", "", "a b", "[::1"]
        {
            assert!(!visitors.are_meant(other), "{other}");
        }
    }
}
