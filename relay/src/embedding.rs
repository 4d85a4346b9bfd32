//! Lets other sites embed figures.
//!
//! They may put `embed.html` in a frame and load the element's files. A figure only simulates: it reaches no live
//! cluster. Every other page and file stays closed to them.

use axum::http::header::{ACCESS_CONTROL_ALLOW_ORIGIN, CONTENT_SECURITY_POLICY};
use axum::http::{HeaderValue, Uri};
use axum::response::Response;

/// The policy of `embed.html`. It has no `frame-ancestors`.
const POLICY: &str = "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; img-src 'self' data:; \
                      base-uri 'none'; form-action 'none'";

/// Adds the headers that a file of a figure needs.
pub(crate) async fn allow(uri: Uri, mut response: Response) -> Response {
    if uri.path() == "/embed.html" {
        response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    } else if uri.path().starts_with("/quorum-scope.") {
        response.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    }
    response
}
