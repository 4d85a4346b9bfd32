//! Allows other sites to embed `embed.html` in an iframe.
//!
//! This is safe because that page only runs simulations and cannot reach a live cluster. All other pages forbid
//! framing.

use axum::http::header::CONTENT_SECURITY_POLICY;
use axum::http::{HeaderValue, Uri};
use axum::response::Response;

/// Content Security Policy for `embed.html`. It omits `frame-ancestors`.
const POLICY: &str = "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; img-src 'self' data:; \
                      base-uri 'none'; form-action 'none'";

/// Middleware that overrides the Content Security Policy on responses for `embed.html`.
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
    async fn only_embed_page_allows_framing() {
        for (path, policy) in [("/embed.html", POLICY), ("/", "closed"), ("/embed.html/../index.html", "closed")] {
            let mut response = Response::default();
            response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("closed"));
            assert_eq!(allow(Uri::from_static(path), response).await.headers()[CONTENT_SECURITY_POLICY], policy);
        }
    }
}
