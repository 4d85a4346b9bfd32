//! Lets other sites put `embed.html` in a frame.
//!
//! A figure only simulates: it reaches no live cluster. Every other page stays closed to them.

use axum::http::header::CONTENT_SECURITY_POLICY;
use axum::http::{HeaderValue, Uri};
use axum::response::Response;

/// The policy of `embed.html`. It has no `frame-ancestors`.
const POLICY: &str = "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; img-src 'self' data:; \
                      base-uri 'none'; form-action 'none'";

/// Replaces the policy of `embed.html`.
pub(crate) async fn allow(uri: Uri, mut response: Response) -> Response {
    if uri.path() == "/embed.html" {
        response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn other_sites_may_frame_only_the_figure() {
        for (path, policy) in [("/embed.html", POLICY), ("/", "closed"), ("/embed.html/../index.html", "closed")] {
            let mut response = Response::default();
            response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("closed"));
            assert_eq!(allow(Uri::from_static(path), response).await.headers()[CONTENT_SECURITY_POLICY], policy);
        }
    }
}
