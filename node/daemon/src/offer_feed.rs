//! Serves the book's signed offers over HTTP, for the console that runs without a node. Its readers verify them.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use alloy_primitives::hex;
use axum::{
    Router,
    body::Bytes,
    extract::State,
    http::header,
    response::{IntoResponse as _, Response},
    routing::get,
};
use parking_lot::Mutex;
use serde_json::json;
use sublet_core::Core;
use sublet_market::{OrderMessage, codec::encode_order};
use tokio::{net::TcpListener, time::Instant};

use crate::error::NodeError;

/// A browser checks a signature for each.
const MAX_OFFERS: usize = 2_000;
/// An answer is given out again for so long, so that untrusted clients cannot keep the book locked.
const ANSWER_LIFE: Duration = Duration::from_secs(2);

struct Feed {
    core: Arc<Core>,
    last: Mutex<Option<(Instant, Bytes)>>,
}

pub(crate) async fn bind(listen: SocketAddr) -> Result<TcpListener, NodeError> {
    TcpListener::bind(listen).await.map_err(|source| NodeError::OfferFeed { listen, source })
}

pub(crate) fn routes(core: Arc<Core>) -> Router {
    Router::new().route("/offers", get(offers)).with_state(Arc::new(Feed { core, last: Mutex::default() }))
}

async fn offers(State(feed): State<Arc<Feed>>) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "application/json"),
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, feed.answer()).into_response()
}

impl Feed {
    fn answer(&self) -> Bytes {
        let mut last = self.last.lock();
        if let Some((_, answer)) = last.as_ref().filter(|(at, _)| at.elapsed() < ANSWER_LIFE) {
            return answer.clone();
        }
        let (total, listed) = {
            let book = self.core.book.lock();
            let all = book.offers();
            (all.len(), all.take(MAX_OFFERS).collect::<Vec<_>>())
        };
        let envelope = |(_, offer)| hex::encode_prefixed(encode_order(&OrderMessage::Offer(offer)));
        let offers: Vec<String> = listed.into_iter().map(envelope).collect();
        let answer = Bytes::from(json!({ "offers": offers, "total": total }).to_string());
        last.insert((Instant::now(), answer)).1.clone()
    }
}
