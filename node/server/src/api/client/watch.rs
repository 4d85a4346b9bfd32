//! Client-side watch that reconnects automatically.
//!
//! The watch tracks the ID of the last complete event and resumes from it on the next endpoint, so each change is
//! delivered exactly once and in order. The connection is read only when the caller requests a change, so no queue is
//! needed.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use hyper::header::AUTHORIZATION;
use hyper::{Request, StatusCode};
use serde::Deserialize;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::keys::{Entry, Item, encode_key};
use super::pool::with_timeout;
use super::retry::{ATTEMPT_TIMEOUT, Attempts, LATE_AFTER, MIN_BACKOFF, Schedule};
use super::{Client, ClientError, Connection, Problem, parse, unexpected_response};
use crate::api::MAX_VALUE_BYTES;
use crate::api::streams::KEEP_ALIVE;

/// A stream that is silent for this long is broken, even if its node responds to probes.
const IDLE_TIMEOUT: Duration = KEEP_ALIVE.saturating_mul(3);

/// Maximum event size: enough for a value with every byte JSON-escaped, plus the key and event ID.
const MAX_EVENT_BYTES: usize = 8 * MAX_VALUE_BYTES;

/// A change to a key, as reported by a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchEvent {
    /// The key.
    pub key: String,
    /// The revision of the change.
    pub revision: u64,
    /// The kind of change.
    pub kind: WatchEventKind,
}

/// The kind of change made to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchEventKind {
    /// A client stored this value.
    Set(Bytes),
    /// A client removed the key.
    Delete,
    /// The key's TTL expired.
    Expire,
}

/// A stream of changes to the keys with a given prefix. Dropping it closes the connection.
pub struct Watch {
    /// Provides the endpoints and credentials.
    client: Client,
    target: String,
    cursor: Option<String>,
    stream: Option<(Connection, Incoming)>,
    parser: EventParser,
}

/// A node's response to the request for a watch.
enum OpenResponse {
    Stream { cursor: String, stream: (Connection, Incoming), parser: EventParser },
    Error(StatusCode, Problem),
}

/// Incremental parser for server-sent events. Only LF line endings are supported, since nodes send no others.
#[derive(Default)]
struct EventParser {
    bytes: BytesMut,
    /// Length of the prefix of `bytes` that is known to contain no event terminator.
    searched_len: usize,
}

#[derive(Debug, Default, PartialEq)]
struct Event {
    id: Option<String>,
    data: Option<Bytes>,
}

impl Client {
    /// Watches the keys that start with `prefix`, beginning after the cursor `after`, or at the current position if
    /// `after` is `None`.
    ///
    /// Cursors come from a [`Page`](super::Page) or from [`Watch::cursor`]. In an unsharded cluster, a revision is also
    /// a valid cursor. The watch uses its own connection. Its events are never verified: it trusts one node.
    ///
    /// # Errors
    /// Same as [`Watch::next`].
    pub async fn watch(&self, prefix: &str, after: Option<&str>) -> Result<Watch, ClientError> {
        let client = self.clone();
        let target = format!("/watch?prefix={}", encode_key(prefix)?);
        let cursor = after.map(str::to_owned);
        let mut watch = Watch { client, target, cursor, stream: None, parser: EventParser::default() };
        watch.connect().await?;
        Ok(watch)
    }
}

impl Watch {
    /// Waits for the next change. This method is cancel safe: dropping the future loses no change.
    ///
    /// # Errors
    /// Returns [`ClientError::Compacted`] if the cursor is too old, `ClientError::Rejected` if the request is rejected
    /// (for example, an expired token), or `ClientError::Unavailable` if no node accepted the watch within the client's
    /// timeout. In the last case, calling `next` again retries.
    pub async fn next(&mut self) -> Result<WatchEvent, ClientError> {
        loop {
            while let Some(Event { id, data }) = self.parser.next() {
                let change = data.map(|data| parse_change(&data)).transpose()?;
                if id.is_some() {
                    self.cursor = id;
                }
                if let Some(change) = change {
                    return Ok(change);
                }
            }
            let Some((_, body)) = &mut self.stream else {
                self.connect().await?;
                continue;
            };
            let is_alive = tokio::select! {
                biased;
                read = self.parser.read(body, IDLE_TIMEOUT) => read.is_some(),
                _ = self.client.pool.wait_until_hung(&self.client.target, LATE_AFTER) => false,
            };
            if !is_alive {
                self.fail_over();
                sleep(MIN_BACKOFF).await;
            }
        }
    }

    /// The position after the last change that [`Self::next`] has returned. A new watch can resume from it.
    #[must_use]
    pub fn cursor(&self) -> &str {
        self.cursor.as_deref().unwrap_or_default()
    }

    /// Closes the stream, and selects the next endpoint. A stalled node would accept the watch again.
    fn fail_over(&mut self) {
        self.stream = None;
        let Client { endpoints, target, .. } = &mut self.client;
        let next_position = match endpoints.iter().rposition(|url| url == target) {
            Some(position) => (position + 1) % endpoints.len(),
            None => 0,
        };
        target.clone_from(&endpoints[next_position]);
    }

    /// Opens the stream at any endpoint. Nodes retain different amounts of history, so a 410 from one node is not final.
    async fn connect(&mut self) -> Result<(), ClientError> {
        let client = &self.client;
        let after_parameter = self.cursor.as_deref().map(|cursor| format!("&after={}", encode_cursor(cursor)));
        let target = format!("{}{}", self.target, after_parameter.unwrap_or_default());

        let started_at = Instant::now();
        let mut deadline = started_at + client.timeout;
        let schedule = Schedule::new(&client.endpoints, &client.target, client.timeout);
        let mut attempts =
            Attempts::new(schedule, |url| with_timeout(ATTEMPT_TIMEOUT, open_stream(client, url, &target)));

        let mut compacted_error = None;
        let mut node_error = None;
        let mut transport_error = format!("{}: timed out", client.target);
        while let Ok(Some((url, response))) = timeout_at(deadline, attempts.next()).await {
            match response {
                Ok(OpenResponse::Stream { cursor, stream, parser }) => {
                    drop(attempts);
                    self.client.target = url;
                    self.cursor = Some(cursor);
                    self.stream = Some(stream);
                    self.parser = parser;
                    return Ok(());
                }
                Ok(OpenResponse::Error(StatusCode::GONE, problem)) => {
                    attempts.schedule.exclude(&url);
                    // The other nodes may be down, so they get only a short time to offer a longer history.
                    let all_tried_at = Instant::now().max(started_at + LATE_AFTER);
                    deadline = deadline.min(all_tried_at + LATE_AFTER);
                    compacted_error = Some(ClientError::Compacted(problem.detail));
                }
                Ok(OpenResponse::Error(status, Problem { code, detail, .. })) => {
                    if !Problem::is_transient(status) {
                        return Err(ClientError::Rejected { status: status.as_u16(), code, detail });
                    }
                    node_error = Some(detail);
                }
                Err(error) => transport_error = format!("{url}: {error}"),
            }
        }
        if let Some(error) = compacted_error {
            return Err(error);
        }
        Err(ClientError::Unavailable(node_error.unwrap_or(transport_error)))
    }
}

/// Opens a stream and reads the first event, which carries the start position.
async fn open_stream(client: &Client, url: String, target: &str) -> io::Result<OpenResponse> {
    let mut connection = client.pool.take(&url).await?;
    let mut request = Request::get(target);
    if let Some(authorization) = &client.authorization {
        request = request.header(AUTHORIZATION, authorization);
    }
    let (head, mut body) = connection.send_streaming(request, Bytes::new()).await?.into_parts();
    if !head.status.is_success() {
        let body = Limited::new(body, MAX_EVENT_BYTES).collect().await.map_err(io::Error::other)?;
        return Ok(OpenResponse::Error(head.status, Problem::from_response(&url, head.status, &body.to_bytes())));
    }

    let no_stream = || io::Error::other("no event stream");
    let mut parser = EventParser::default();
    loop {
        match parser.next() {
            Some(Event { id: Some(cursor), data: None }) => {
                return Ok(OpenResponse::Stream { cursor, stream: (connection, body), parser });
            }
            Some(_) => return Err(no_stream()),
            None => parser.read(&mut body, ATTEMPT_TIMEOUT).await.ok_or_else(no_stream)?,
        }
    }
}

impl EventParser {
    /// Buffers the next chunk of the stream. Returns `None` if the stream ended or timed out, or if an event is too
    /// large.
    async fn read(&mut self, body: &mut Incoming, limit: Duration) -> Option<()> {
        let frame = timeout(limit, body.frame()).await.ok()??.ok()?;
        self.bytes.extend_from_slice(frame.data_ref()?);
        if self.searched_len <= MAX_EVENT_BYTES { Some(()) } else { None }
    }

    fn next(&mut self) -> Option<Event> {
        let search_start = self.searched_len.saturating_sub(1);
        let Some(end) = self.bytes[search_start..].windows(2).position(|pair| pair == b"\n\n") else {
            self.searched_len = self.bytes.len();
            return None;
        };

        let text = self.bytes.split_to(search_start + end).freeze();
        let mut event = Event::default();
        self.bytes.advance(2);
        self.searched_len = 0;
        for line in text.split(|byte| *byte == b'\n') {
            if let Some(id) = line.strip_prefix(b"id: ") {
                event.id = Some(String::from_utf8_lossy(id).into_owned());
            } else if let Some(data) = line.strip_prefix(b"data: ") {
                event.data = Some(text.slice_ref(data));
            }
        }
        Some(event)
    }
}

fn encode_cursor(cursor: &str) -> impl std::fmt::Display {
    percent_encoding::utf8_percent_encode(cursor, percent_encoding::NON_ALPHANUMERIC)
}

fn parse_change(data: &[u8]) -> Result<WatchEvent, ClientError> {
    #[derive(Deserialize)]
    struct Data {
        #[serde(rename = "type")]
        kind: String,
        #[serde(flatten)]
        item: Item,
    }
    let Data { kind, item } = parse(data)?;
    let kind = match kind.as_str() {
        "set" => {
            let Entry { key, value, revision, .. } = item.into_entry()?;
            return Ok(WatchEvent { key, revision, kind: WatchEventKind::Set(value) });
        }
        "delete" => WatchEventKind::Delete,
        "expire" => WatchEventKind::Expire,
        _ => return Err(unexpected_response()),
    };
    Ok(WatchEvent { key: item.key, revision: item.revision, kind })
}

/// Parsing does not depend on chunk boundaries, and an incomplete event is not returned.
#[cfg(test)]
#[test]
fn event_parser_handles_any_chunk_size() {
    let stream = b"id: 1\n\n:\n\nid: 2\ndata: {}\n\nid: 3\ndata: {}\n";
    let event = |id: &str, data: Option<&'static str>| Event { id: Some(id.into()), data: data.map(Bytes::from) };
    for size in 1..=stream.len() {
        let mut parser = EventParser::default();
        let mut parsed_events = Vec::new();
        for part in stream.chunks(size) {
            parser.bytes.extend_from_slice(part);
            parsed_events.extend(std::iter::from_fn(|| parser.next()));
        }
        assert_eq!(
            parsed_events,
            [event("1", None), Event::default(), event("2", Some("{}"))],
            "parts of {size} bytes"
        );
    }
}
