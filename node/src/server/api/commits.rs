//! `GET /raft/commits`: the applied log as server-sent events.
//!
//! A stream asks the node for the next batch only when its connection can take more. A slow reader therefore holds one
//! batch and no queue. If it falls behind the log's start, the stream ends, and its next request gets 410.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Either, StreamBody};
use hyper::StatusCode;
use hyper::body::Frame;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::http::request::Parts;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::types::LogIndex;
use serde_json::json;
use tokio::sync::OwnedSemaphorePermit;

use super::body::Response;
use super::problem::Problem;
use super::route::{header, parameter};
use super::{Api, auth, kv};
use crate::net::peers::Peers;
use crate::node::handle::{Commit, Commits, Handle};
use crate::setup::token::{Capability, Operation as Action};

/// A quiet stream sends a comment this often, so that proxies and the idle timeout leave it open.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

struct Stream {
    node: Handle,
    peers: Peers,
    capability: Arc<Capability>,
    after: LogIndex,
    /// The text to send before it asks for more.
    first: Option<String>,
    _permit: OwnedSemaphorePermit,
}

impl Api {
    pub(super) async fn commits(&self, capability: Arc<Capability>, head: &Parts) -> Result<Response, Problem> {
        if !capability.operations.iter().any(|action| matches!(action, Action::Get | Action::Admin)) {
            return Err(Problem::forbidden("this token allows neither get nor admin"));
        }
        let invalid = |_| Problem::malformed("after must be a log index");
        let asked = parameter(head, "after")?.map(|text| text.parse().map_err(invalid)).transpose()?;
        let asked = header(head, "last-event-id")?.or(asked).map(LogIndex);
        let busy = |_| Problem::busy("too many event streams are open; ask another node");
        let permit = self.streams.clone().try_acquire_owned().map_err(busy)?;
        let applied = self.observe().await?.status.applied;
        let (node, after) = (self.context.node.clone(), asked.unwrap_or(applied));
        let mut stream = Stream { node, peers: self.peers.clone(), capability, after, first: None, _permit: permit };
        stream.first = Some(if after < applied {
            let commits = self.in_time(stream.node.commits_after(after)).await?.ok_or_else(Problem::stopped)?;
            stream.events(commits.map_err(|gone| Problem::new(StatusCode::GONE, "compacted", gone.to_string()))?)
        } else {
            format!("id: {after}\n\n")
        });
        let frames = futures_util::stream::unfold(stream, |mut stream| async {
            let text = stream.next().await?;
            Some((Ok(Frame::data(Bytes::from(text))), stream))
        });
        let mut response = Response::new(Either::Right(StreamBody::new(frames).boxed_unsync()));
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
        response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        Ok(response)
    }
}

impl Stream {
    /// `None` ends the stream: the token has expired, the node has stopped, or the log no longer reaches back.
    async fn next(&mut self) -> Option<String> {
        if let Some(first) = self.first.take() {
            return Some(first);
        }
        let commits = tokio::time::timeout(KEEP_ALIVE, self.node.commits_after(self.after)).await;
        auth::check_expiry(&self.capability, &self.peers).ok()?;
        let Ok(commits) = commits else { return Some(":\n\n".into()) };
        Some(self.events(commits?.ok()?))
    }

    fn events(&mut self, commits: Commits) -> String {
        let mut text = String::new();
        let mut last = None;
        for Commit { index, term, operation } in commits.commands {
            let (name, key, command) = match &operation {
                Operation::Set { key, value } => ("set", key, json!({ "key": key, "value": value })),
                Operation::SetFor { key, value, ttl } => {
                    ("set", key, json!({ "key": key, "value": value, "ttl_ms": ttl.0 / 1_000 }))
                }
                Operation::Delete { key } => ("delete", key, json!({ "key": key })),
                Operation::Get { .. } => continue,
            };
            if !kv::is_reserved(key) && self.capability.prefixes.iter().any(|prefix| key.starts_with(prefix)) {
                let data = json!({ "index": index, "term": term, name: command });
                write!(text, "id: {index}\ndata: {data}\n\n").expect("a string takes all that is written");
                last = Some(index);
            }
        }
        self.after = commits.through;
        if last != Some(self.after) {
            // An id without data moves the reader's position and fires no event.
            write!(text, "id: {}\n\n", self.after).expect("a string takes all that is written");
        }
        text
    }
}
