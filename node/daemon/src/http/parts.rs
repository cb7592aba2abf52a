//! Long lists in parts. An answer that is not the end names the next one in its header `link` (RFC 8288).

use std::num::NonZeroU32;

use axum::{
    Json,
    http::{Uri, header},
    response::{IntoResponse as _, Response},
};
use serde::Serialize;

/// The entries of `all` behind `after`, at most `limit`. `place` is where an entry stands in the list's order, as text that
/// sorts alike: so who goes on misses nothing and sees nothing twice, also if the entry that it saw last is gone.
pub(super) fn part<T: Serialize>(
    uri: &Uri,
    limit: Option<NonZeroU32>,
    after: Option<&str>,
    mut all: Vec<T>,
    place: impl Fn(&T) -> String,
) -> Response {
    if let Some(after) = after {
        let seen = all.partition_point(|entry| place(entry).as_str() <= after);
        all.drain(..seen);
    }
    let limit = limit.and_then(|limit| usize::try_from(limit.get()).ok()).unwrap_or(usize::MAX);
    let goes_on = all.len() > limit;
    all.truncate(limit);
    match all.last().filter(|_| goes_on).map(place) {
        Some(last) => ([(header::LINK, next(uri, &last))], Json(all)).into_response(),
        None => Json(all).into_response(),
    }
}

/// The same question, for what comes behind `last`.
fn next(uri: &Uri, last: &str) -> String {
    let kept = uri.query().unwrap_or_default().split('&');
    let kept = kept.filter(|pair| !pair.is_empty() && !pair.starts_with("after="));
    let query = kept.map(ToOwned::to_owned).chain([format!("after={last}")]).collect::<Vec<_>>().join("&");
    format!("<{}?{query}>; rel=\"next\"", uri.path())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers of a part, and the address of the next.
    async fn ask(uri: &str, all: &[u8]) -> (Vec<u8>, Option<String>) {
        let uri: Uri = uri.parse().unwrap();
        let query = |key| uri.query().and_then(|all| all.split('&').find_map(|pair| pair.strip_prefix(key)));
        let limit = query("limit=").map(|limit| limit.parse().unwrap());
        let answer = part(&uri, limit, query("after="), all.to_vec(), |n| format!("{n:03}"));
        let link = answer.headers().get(header::LINK).map(|link| link.to_str().unwrap().to_owned());
        let next = link
            .map(|link| link.strip_prefix('<').unwrap().strip_suffix(">; rel=\"next\"").unwrap().to_owned());
        let body = axum::body::to_bytes(answer.into_body(), 1_000).await.unwrap();
        (serde_json::from_slice(&body).unwrap(), next)
    }

    #[tokio::test]
    async fn a_list_is_read_to_its_end_though_what_was_seen_last_is_gone() {
        let (first, next) = ask("/v1/x?limit=2&role=buyer", &[1, 2, 5, 7, 9]).await;
        assert_eq!((first, next.as_deref()), (vec![1, 2], Some("/v1/x?limit=2&role=buyer&after=002")));
        let (second, next) = ask(&next.unwrap(), &[1, 5, 6, 7, 9]).await;
        assert_eq!((second, next.as_deref()), (vec![5, 6], Some("/v1/x?limit=2&role=buyer&after=006")));
        assert_eq!(ask(&next.unwrap(), &[1, 5, 6, 7, 9]).await, (vec![7, 9], None));
        assert_eq!(
            ask("/v1/x", &[3, 4]).await,
            (vec![3, 4], None),
            "all of it for who does not ask for parts"
        );
    }
}
