//! Server-sent event streams and their limits.
//!
//! A stream produces its next event only when the connection is writable. A slow client therefore holds one batch of
//! changes rather than a growing queue, and `connections` disconnects it if it stalls. The number of streams is limited
//! both per token subject and in total.

use std::collections::HashMap;
use std::convert::Infallible;
use std::fmt::Display;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use serde::Serialize;

use super::auth;
use super::body::Response;
use super::problem::Problem;
use quorumscope_node::net::peers::Peers;
use quorumscope_node::os::lock;
use quorumscope_node::setup::token::Capability;

/// Interval between keep-alive comments on an idle stream. They stop proxies from closing the stream and let clients
/// detect a dead node.
pub(super) const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// An empty comment, which clients ignore.
const KEEP_ALIVE_COMMENT: &[u8] = b":\n\n";

type CountsBySubject = Arc<Mutex<HashMap<String, usize>>>;

/// Counts open streams per token subject and enforces the limits.
pub(super) struct Streams {
    open: CountsBySubject,
    max_total: usize,
    max_per_subject: usize,
}

/// Permit for one open stream. It is released on drop.
pub(super) struct StreamPermit {
    open: CountsBySubject,
    capability: Arc<Capability>,
}

impl Streams {
    pub(super) fn new(max_total: usize, max_per_subject: usize) -> Self {
        Self { open: CountsBySubject::default(), max_total, max_per_subject }
    }

    pub(super) fn acquire(&self, capability: &Arc<Capability>) -> Result<StreamPermit, Problem> {
        let mut open = lock(&self.open);
        let limit = self.max_per_subject;
        if open.get(&capability.subject).is_some_and(|count| *count >= limit) {
            return Err(Problem::busy(format!("this subject has {limit} event streams at this node; close one")));
        }
        if open.values().sum::<usize>() >= self.max_total {
            return Err(Problem::busy("too many event streams are open; try another node"));
        }
        *open.entry(capability.subject.clone()).or_default() += 1;
        Ok(StreamPermit { open: self.open.clone(), capability: capability.clone() })
    }
}

impl StreamPermit {
    /// Builds a streaming response that sends the position `start`, then `events` until they end or the token expires.
    pub(super) fn respond(
        self,
        peers: Peers,
        start: impl Display,
        events: impl Stream<Item = Bytes> + Send + 'static,
    ) -> Response {
        let events = Box::pin(stream::iter([encode_position(start)]).chain(events));
        let frames = stream::unfold((self, peers, events), |(permit, peers, mut events)| async {
            let bytes = match tokio::time::timeout(KEEP_ALIVE, events.next()).await {
                Ok(event) => event?,
                Err(_) => Bytes::from_static(KEEP_ALIVE_COMMENT),
            };
            auth::check_expiry(&permit.capability, &peers).ok()?;
            Some((Ok::<_, Infallible>(bytes), (permit, peers, events)))
        });

        let mut response = Response::new(Body::from_stream(frames));
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
        response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        response
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        let mut open = lock(&self.open);
        if let Some((subject, count @ 2..)) = open.remove_entry(&self.capability.subject) {
            open.insert(subject, count - 1);
        }
    }
}

/// Encodes a server-sent event. JSON escapes newlines, so the data fits on a single `data:` line.
pub(super) fn encode_event(id: impl Display, data: &impl Serialize) -> Bytes {
    let mut bytes = format!("id: {id}\ndata: ").into_bytes();
    serde_json::to_writer(&mut bytes, data).expect("serializing numbers and strings into a Vec cannot fail");
    bytes.extend_from_slice(b"\n\n");
    bytes.into()
}

/// Encodes an ID without data. This advances the client's last event ID without dispatching an event.
pub(super) fn encode_position(id: impl Display) -> Bytes {
    format!("id: {id}\n\n").into()
}
