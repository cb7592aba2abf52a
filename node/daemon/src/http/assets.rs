//! The console's files. They are built from `console/` and committed, so that this crate needs no Node.js; they need no
//! token, and say nothing of the node.

use alloy_primitives::{hex, keccak256};
use axum::{
    Router,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse as _, Response},
    routing::get,
};

/// Nothing comes from elsewhere, nothing goes there, and no other page shows this one. The terminal colours its letters by
/// attributes.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; style-src-attr 'unsafe-inline'; img-src 'self' data:; connect-src 'self'; \
                      font-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

struct Asset {
    path: &'static str,
    kind: &'static str,
    bytes: &'static [u8],
}

macro_rules! asset {
    ($path:literal, $file:literal, $kind:literal) => {
        Asset {
            path: $path,
            kind: $kind,
            bytes: include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../console/dist/", $file)),
        }
    };
}

static ASSETS: [Asset; 6] = [
    asset!("/", "index.html", "text/html; charset=utf-8"),
    asset!("/app.js", "app.js", "text/javascript; charset=utf-8"),
    asset!("/app.css", "app.css", "text/css; charset=utf-8"),
    asset!("/terminal.js", "terminal.js", "text/javascript; charset=utf-8"),
    asset!("/terminal.css", "terminal.css", "text/css; charset=utf-8"),
    asset!("/icon.svg", "icon.svg", "image/svg+xml"),
];

pub(super) fn routes() -> Router {
    ASSETS.iter().fold(Router::new(), |router, asset| {
        let tag = format!("\"{}\"", hex::encode(&keccak256(asset.bytes)[..8]));
        router.route(
            asset.path,
            get(move |headers: HeaderMap| std::future::ready(answer(asset, &tag, &headers))),
        )
    })
}

/// A browser asks each time whether the file is still the one that it has: after an upgrade it is not.
fn answer(asset: &Asset, tag: &str, headers: &HeaderMap) -> Response {
    let common = [
        (header::ETAG, tag),
        (header::CACHE_CONTROL, "no-cache"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::REFERRER_POLICY, "no-referrer"),
    ];
    if headers.get(header::IF_NONE_MATCH).is_some_and(|known| known == tag) {
        return (StatusCode::NOT_MODIFIED, common).into_response();
    }
    (common, [(header::CONTENT_TYPE, asset.kind)], asset.bytes).into_response()
}
