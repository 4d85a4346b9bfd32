//! Allows other sites to frame `embed.html`, and the app that `<quorum-scope>` runs in a frame.
//!
//! This is safe because these pages only run simulations and cannot reach a live cluster. All other pages forbid
//! framing.

use axum::http::header::CONTENT_SECURITY_POLICY;
use axum::http::{HeaderValue, StatusCode, Uri};
use axum::response::Response;

/// Content Security Policy for these pages. It omits `frame-ancestors`.
const FRAMEABLE_POLICY: &str = "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; img-src 'self' data:; \
                      style-src 'self' 'unsafe-inline'; base-uri 'none'; form-action 'none'";

/// Middleware that overrides the Content Security Policy on responses for these pages.
pub(crate) async fn allow_framing(uri: Uri, mut response: Response) -> Response {
    // `./run` also serves the app from the directory of each build.
    let is_embed_path = uri.path() == "/embed.html" || uri.path().ends_with("/quorum-scope.app/frame.html");
    // The response for a missing file is another page. The headers of a 304 replace those in the browser's cache.
    let is_found = response.status().is_success() || response.status() == StatusCode::NOT_MODIFIED;
    if is_embed_path && is_found {
        response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(FRAMEABLE_POLICY));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_embed_pages_allow_framing() {
        for (path, status, policy) in [
            ("/embed.html", 200, FRAMEABLE_POLICY),
            ("/builds/1/quorum-scope.app/frame.html", 200, FRAMEABLE_POLICY),
            ("/?/quorum-scope.app/frame.html", 200, "closed"),
            ("/quorum-scope.app/frame.html", 304, FRAMEABLE_POLICY),
            ("/index.html/quorum-scope.app/frame.html", 503, "closed"),
            ("/", 200, "closed"),
            ("/embed.html/../index.html", 200, "closed"),
        ] {
            let mut response = Response::default();
            *response.status_mut() = StatusCode::from_u16(status).unwrap();
            response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("closed"));
            let response = allow_framing(Uri::from_static(path), response).await;
            assert_eq!(response.headers()[CONTENT_SECURITY_POLICY], policy);
        }
    }
}
