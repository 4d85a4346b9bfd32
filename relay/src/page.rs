//! Serves the built page, from one directory or from files embedded in the binary.
//!
//! `ServeDir` serves both, and rejects paths that leave them. The page may load from and connect to this relay alone.
//! A browser revalidates every file, so a reload gets the current build.

use std::path::PathBuf;

use axum::Router;
use axum::handler::HandlerWithoutStateExt as _;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, REFERRER_POLICY, RETRY_AFTER, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{Html, IntoResponse, Response};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use sha2::{Digest as _, Sha256};
use tower_http::services::ServeDir;
use tower_http::set_header::SetResponseHeaderLayer;

use crate::built_in::EmbeddedFiles;

/// `./run` keeps this file in the directory until it has built all parts of the page.
const UNFINISHED_PAGE: &str = "unfinished.html";

/// A client may request an unfinished part again after this many seconds.
const RETRY_SECONDS: &str = "3";

/// The source of the page's files.
#[derive(Clone, Debug)]
pub enum Page {
    /// A directory on disk.
    Directory(PathBuf),
    /// Files embedded in the binary.
    EmbeddedFiles(EmbeddedFiles),
}

impl Page {
    /// The text of one file, if the page has it.
    #[must_use]
    pub fn text(&self, name: &str) -> Option<String> {
        String::from_utf8(self.bytes(name)?).ok()
    }

    /// The contents of one file, if the page has it.
    #[must_use]
    pub fn bytes(&self, name: &str) -> Option<Vec<u8>> {
        match self {
            Self::Directory(dir) => std::fs::read(dir.join(name)).ok(),
            Self::EmbeddedFiles(EmbeddedFiles(find)) => {
                let (bytes, _modified) = find(name)?;
                Some(bytes.into_owned())
            }
        }
    }
}

/// Builds the page's Content Security Policy. It allows scripts and wasm from this relay, and the inline scripts that
/// `index_html` contains at startup, identified by their hashes. Inline styles are allowed, because the scene uses
/// them.
fn content_security_policy(index_html: &str) -> String {
    let script_hashes: String = inline_scripts(index_html)
        .map(|script| format!(" 'sha256-{}'", BASE64_STANDARD.encode(Sha256::digest(script))))
        .collect();
    format!(
        "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'{script_hashes}; \
         style-src 'self' 'unsafe-inline'; \
         img-src 'self' data: blob:; font-src 'self'; connect-src 'self'; worker-src 'self' blob:; \
         frame-src 'self'; manifest-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'self'"
    )
}

/// Returns the contents of the non-empty script elements. Tags must be in lower case, without `>` in attributes.
fn inline_scripts(index_html: &str) -> impl Iterator<Item = &str> {
    index_html.split("<script").skip(1).filter_map(|element| {
        let (_attributes, after_tag) = element.split_once('>')?;
        let (script, _) = after_tag.split_once("</script>")?;
        if script.is_empty() { None } else { Some(script) }
    })
}

/// Responds to a request for a file that the directory does not have.
async fn serve_missing_file(unfinished: PathBuf) -> Response {
    let Ok(html) = tokio::fs::read(unfinished).await else { return StatusCode::NOT_FOUND.into_response() };
    (StatusCode::SERVICE_UNAVAILABLE, [(RETRY_AFTER, RETRY_SECONDS)], Html(html)).into_response()
}

/// Serves the page at `/`. Without a page, every request gets a 404 that says so.
pub(crate) fn route(page: Option<&Page>) -> Router {
    let mut router: Router = match page {
        Some(Page::Directory(dir)) => {
            let unfinished = dir.join(UNFINISHED_PAGE);
            let files = ServeDir::new(dir).fallback((move || serve_missing_file(unfinished)).into_service());
            Router::new().fallback_service(files.precompressed_br().precompressed_gzip())
        }
        Some(Page::EmbeddedFiles(files)) => {
            Router::new().fallback_service(ServeDir::with_backend("", *files).precompressed_br().precompressed_gzip())
        }
        None => Router::new().fallback(|| async {
            (StatusCode::NOT_FOUND, "this relay serves no page; start it with --web-dir DIR\n").into_response()
        }),
    };

    let index_html = page.and_then(|page| page.text("index.html")).unwrap_or_default();
    // A digest in base64 is a valid header value.
    let policy = HeaderValue::from_str(&content_security_policy(&index_html));
    let policy = policy.unwrap_or(HeaderValue::from_static("default-src 'none'"));
    let headers = [
        (CONTENT_SECURITY_POLICY, policy),
        (CACHE_CONTROL, HeaderValue::from_static("no-cache")),
        (X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
        (REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
    ];
    for (name, value) in headers {
        router = router.layer(SetResponseHeaderLayer::overriding(name, value));
    }
    router
}

#[cfg(test)]
mod tests {
    use std::fs;

    use axum::body::{Body, Bytes, to_bytes};
    use axum::http::{HeaderMap, Request};
    use tower_service::Service as _;

    use super::*;
    use crate::built_in::Content;

    #[derive(Debug, PartialEq)]
    struct TestResponse {
        status: u16,
        headers: HeaderMap,
        body: Bytes,
    }

    async fn fetch(page: &Page, path: &str, (name, value): (&str, &str)) -> TestResponse {
        let request = Request::get(path).header(name, value).body(Body::empty()).unwrap();
        let (head, body) = route(Some(page)).call(request).await.unwrap().into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap();
        TestResponse { status: head.status.as_u16(), headers: head.headers, body }
    }

    #[tokio::test]
    async fn built_in_files_are_served_like_directory() {
        const FILES: [(&str, &str); 5] = [
            ("index.html", "<script>start()</script>"),
            ("a.wasm", "plain"),
            ("a.wasm.br", "brotli"),
            ("a.wasm.gz", "gzip"),
            ("docs/index.html", "docs"),
        ];
        const MODIFIED: std::time::SystemTime = std::time::UNIX_EPOCH;
        fn find(path: &str) -> Option<Content> {
            FILES.iter().find(|(name, _)| *name == path).map(|(_, text)| (text.as_bytes().into(), MODIFIED))
        }
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("docs")).unwrap();
        for (name, text) in FILES {
            fs::write(dir.path().join(name), text).unwrap();
            fs::File::open(dir.path().join(name)).unwrap().set_modified(MODIFIED).unwrap();
        }
        let built_in = Page::EmbeddedFiles(EmbeddedFiles(find));
        let on_disk = Page::Directory(dir.path().into());
        for (path, header, status, body) in [
            ("/", ("accept-encoding", "br"), 200, FILES[0].1),
            ("/a.wasm", ("accept-encoding", "gzip, br"), 200, "brotli"),
            ("/a.wasm", ("accept-encoding", "gzip"), 200, "gzip"),
            ("/a.wasm", ("range", "bytes=1-3"), 206, "lai"),
            ("/a.wasm", ("if-modified-since", "Thu, 01 Jan 1970 00:00:00 GMT"), 304, ""),
            ("/docs", ("accept", "*/*"), 307, ""),
            ("/docs/", ("accept", "*/*"), 200, "docs"),
            ("/docs/../a.wasm", ("accept", "*/*"), 404, ""),
            ("/b.wasm", ("accept", "*/*"), 404, ""),
        ] {
            let response = fetch(&built_in, path, header).await;
            assert_eq!((response.status, &response.body[..]), (status, body.as_bytes()), "{path}, {header:?}");
            assert_eq!(response, fetch(&on_disk, path, header).await, "{path}, {header:?}");
        }
    }

    #[tokio::test]
    async fn missing_file_is_unavailable_during_build() {
        let dir = tempfile::tempdir().unwrap();
        let page = Page::Directory(dir.path().into());
        let html = ("accept", "text/html");
        fs::write(dir.path().join("index.html"), "laboratory").unwrap();
        fs::write(dir.path().join(UNFINISHED_PAGE), "building").unwrap();
        assert_eq!(fetch(&page, "/", html).await.body, "laboratory");
        for path in ["/map.html", "/docs/"] {
            let TestResponse { status, headers, body } = fetch(&page, path, html).await;
            assert_eq!((status, &body[..]), (503, &b"building"[..]));
            assert!(headers.contains_key(RETRY_AFTER));
        }
        fs::remove_file(dir.path().join(UNFINISHED_PAGE)).unwrap();
        assert_eq!(fetch(&page, "/map.html", html).await.status, 404);
    }

    #[test]
    fn policy_allows_only_inline_scripts_of_index() {
        let index_html = "<head><script src=\"a.js\"></script><script type=\"module\">\n  init();\n</script></head>";
        assert_eq!(inline_scripts(index_html).collect::<Vec<_>>(), ["\n  init();\n"]);
        let policy = content_security_policy(index_html);
        assert!(policy.contains("script-src 'self' 'wasm-unsafe-eval' 'sha256-"), "{policy}");
        assert!(!content_security_policy("").contains("sha256"));
    }
}
