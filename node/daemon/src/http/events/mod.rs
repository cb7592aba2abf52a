//! `/v1/events`: what happens on the node, as server-sent events.
//!
//! Nobody reports events. The node's records are looked at twice a second, as the engines do, and what has changed since
//! the last look is told: so nothing that is done, by whatever part, can be forgotten here.

mod feed;
mod sight;

use std::{sync::Arc, time::Duration};

use axum::{
    extract::{Query, State},
    http::{HeaderMap, header},
    response::{
        IntoResponse as _, Response,
        sse::{self, KeepAlive, Sse},
    },
};
use serde::Deserialize;
use sublet_api::endpoints as api;
use sublet_runtime::Runner;
use tokio_util::sync::CancellationToken;

use self::{feed::Told, sight::Sight};
use super::routes::Routes;
use crate::state::ApiState;

pub(super) use self::feed::Feed;

/// How often the records are looked at.
const INTERVAL: Duration = Duration::from_millis(500);
/// A reader hears from the node at least this often.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// Tells `feed` what changes, until `stop`.
pub(super) async fn watch(state: ApiState, feed: Arc<Feed>, stop: CancellationToken) {
    let mut before: Option<Sight> = None;
    let mut runner = Runner::every(INTERVAL, &stop).delayed();
    while runner.next().await {
        match Sight::take(&state).await {
            Ok(now) => {
                let at = state.core.now();
                let news = before.as_ref().map(|before| now.news_since(before, &state)).unwrap_or_default();
                news.into_iter().for_each(|news| feed.tell(at, news));
                before = Some(now);
            }
            Err(error) => tracing::debug!(%error, "cannot look for events; looking again"),
        }
    }
}

/// Since when.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Since {
    /// For clients that cannot set the header `last-event-id`.
    last_event_id: Option<String>,
}

#[derive(Clone)]
struct Served {
    feed: Arc<Feed>,
    stop: CancellationToken,
}

pub(super) fn routes(feed: Arc<Feed>, stop: CancellationToken) -> Routes {
    Routes::new()
        .serve(api::follow_events(), follow)
        .serve(api::last_events(), last)
        .with_state(Served { feed, stop })
}

async fn follow(State(served): State<Served>, Query(since): Query<Since>, headers: HeaderMap) -> Response {
    let header = headers.get("last-event-id").and_then(|value| value.to_str().ok());
    let last = header.map(str::to_owned).or(since.last_event_id);
    let reader = served.feed.reader(last.as_deref());
    let events = futures::stream::unfold((reader, served.stop), |(mut reader, stop)| async move {
        let told = stop.run_until_cancelled(reader.next()).await?;
        Some((Ok::<_, std::convert::Infallible>(sent(&told)), (reader, stop)))
    });
    let answer = Sse::new(events).keep_alive(KeepAlive::new().interval(KEEP_ALIVE));
    ([("x-accel-buffering", "no")], answer).into_response()
}

/// Those that are kept, the oldest first.
async fn last(State(served): State<Served>) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], served.feed.all()).into_response()
}

fn sent(told: &Told) -> sse::Event {
    sse::Event::default().id(&*told.id).event(told.kind).data(&*told.json)
}
