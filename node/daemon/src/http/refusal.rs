//! Refusals that no handler made: a wrong method, a body or path of another shape, headers without end. All have the
//! JSON body that every error has.

use axum::{
    body::to_bytes,
    extract::Request,
    http::{StatusCode, header},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use sublet_api::types::ErrorBody;

/// What is said in a line or two by the HTTP layer.
const MAX_TEXT_BYTES: usize = 4096;
/// Headers of one request: a client sends some hundred bytes.
const MAX_HEADER_BYTES: usize = 16 * 1024;

/// Puts the words of a refusal without JSON into JSON. To be laid around all routes.
pub(super) async fn in_json(request: Request, next: Next) -> Response {
    let sent: usize = request.headers().iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
    let call = format!("{} {}", request.method(), request.uri().path());
    let response = if sent > MAX_HEADER_BYTES {
        StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE.into_response()
    } else {
        next.run(request).await
    };
    let is_problem =
        response.headers().get(header::CONTENT_TYPE).is_some_and(|kind| kind == super::error::PROBLEM);
    if is_problem || !response.status().is_client_error() {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    let text = to_bytes(body, MAX_TEXT_BYTES).await.unwrap_or_default();
    let error = match parts.status {
        StatusCode::METHOD_NOT_ALLOWED => {
            format!(
                "{call}: this path has no such method; the header Allow and docs/reference/routes.md name those that it has"
            )
        }
        StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE => {
            format!("the headers have {sent} bytes, more than {MAX_HEADER_BYTES}: send fewer")
        }
        status if text.is_empty() => format!("{call}: {status}; see docs/reference/api.md"),
        _ => String::from_utf8_lossy(&text).into_owned(),
    };
    parts.headers.remove(header::CONTENT_TYPE);
    parts.headers.remove(header::CONTENT_LENGTH);
    let mut answer = super::error::problem(parts.status, ErrorBody { error, code: "invalid".into() });
    answer.headers_mut().extend(parts.headers);
    answer
}

#[cfg(test)]
mod tests {
    use axum::{Json, Router, body::Body, extract::Path, middleware::from_fn, routing::post};
    use tower::ServiceExt as _;

    use super::*;

    async fn refused(request: axum::http::request::Builder) -> (u16, ErrorBody) {
        let app = Router::new().route("/number/{n}", post(|Path(_): Path<u8>, Json(_): Json<u8>| async {}));
        let response =
            app.layer(from_fn(in_json)).oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
        let status = response.status().as_u16();
        let body = to_bytes(response.into_body(), MAX_TEXT_BYTES).await.unwrap();
        (status, serde_json::from_slice(&body).unwrap())
    }

    #[tokio::test]
    async fn every_refusal_is_problem_and_says_what_would_work() {
        let post = || Request::builder().method("POST");
        for (request, status, text) in [
            (Request::builder().uri("/number/1"), 405, "GET /number/1: this path has no such method"),
            (post().uri("/number/x"), 400, "Invalid URL"),
            (post().uri("/number/1"), 415, "application/json"),
            (post().uri("/nowhere"), 404, "POST /nowhere"),
            (post().uri("/number/1").header("x", "y".repeat(MAX_HEADER_BYTES)), 431, "send fewer"),
        ] {
            let (found, body) = refused(request).await;
            assert_eq!((found, body.code.as_str()), (status, "invalid"), "{body:?}");
            assert!(body.error.contains(text), "{body:?}");
        }
    }
}
