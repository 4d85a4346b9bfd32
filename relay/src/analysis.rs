//! Serves a log analysis as JSON alongside the web page, for `quorumscope analyze --web` and `watch --web`.

use axum::Router;
use axum::http::HeaderName;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::routing::get;
use bytes::Bytes;
use tokio::sync::watch;

/// The page keeps polling while this response header is `1`.
const IS_LIVE_HEADER: HeaderName = HeaderName::from_static("x-analysis-live");

/// The analysis that the relay serves at `/analysis.json`.
#[derive(Clone, Debug)]
pub struct PublishedAnalysis {
    /// The analysis, serialized as JSON.
    pub json: Bytes,
    /// Whether the analysis is still being updated.
    pub is_live: bool,
}

pub(crate) fn route(analysis: watch::Receiver<PublishedAnalysis>) -> Router {
    let handler = move || {
        let PublishedAnalysis { json, is_live } = analysis.borrow().clone();
        let headers = [
            (CONTENT_TYPE, "application/json"),
            (CACHE_CONTROL, "no-store"),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (IS_LIVE_HEADER, if is_live { "1" } else { "0" }),
        ];
        std::future::ready((headers, json))
    };
    Router::new().route("/analysis.json", get(handler))
}
