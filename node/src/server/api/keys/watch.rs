//! `GET /watch`: streams changes to the keys with a given prefix as server-sent events.
//!
//! Changes come from the history in the replicated state machine, so only writes that took effect appear, and cursors
//! are valid on every node. If a client falls behind the retained history, its stream ends and its next request gets
//! 410.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use hyper::StatusCode;
use hyper::http::request::Parts;
use percent_encoding::percent_decode_str;
use quorumscope_core::machine::kv::{ChangeBatch, ChangeKind, Cursor, KeyChange, WatchError};
use tokio::time::timeout;

use super::fields::Fields;
use super::list::{key_parameter, visible};
use super::{Backend, is_reserved};
use crate::server::api::body::Response;
use crate::server::api::endpoint::{header, parameter};
use crate::server::api::pipeline::Api;
use crate::server::api::problem::Problem;
use crate::server::api::streams::{self, KEEP_ALIVE};
use crate::setup::token::{Capability, Operation};

impl<S: Backend> Api<S> {
    pub(super) async fn watch(
        self: &Arc<Self>,
        scope: S::Scope,
        by: &Arc<Capability>,
        head: &Parts,
    ) -> Result<Response, Problem> {
        let prefix = key_parameter(head, "prefix")?.unwrap_or_default();
        visible(by, &prefix)?;
        let cursor = |text| percent_decode_str(text).decode_utf8_lossy().parse::<Cursor>();
        let requested = parameter(head, "after")?.map(cursor).transpose()?;
        // A reconnecting browser reuses the original URL and adds this header, so the header takes precedence.
        let requested = header(head, "last-event-id")?.or(requested);
        let permit = self.streams.acquire(by)?;
        let start = S::begin(self, scope, requested).await?;
        let by = by.clone();
        let events = self.batches(scope, prefix, start.clone()).flat_map(move |ChangeBatch { mut changes, next }| {
            changes.retain(|(KeyChange { key, .. }, _)| by.allows(Operation::Get, key) && !is_reserved(key));
            let end = changes.last().is_none_or(|(_, cursor)| *cursor != next).then(|| streams::position(next));
            stream::iter(changes.into_iter().map(|(change, cursor)| event(&change, &cursor)).chain(end))
        });
        Ok(permit.respond(self.peers.clone(), start, events))
    }

    /// Streams batches of changes. A node with no leader may be partitioned, so it ends an idle stream to make the
    /// client fail over to another node.
    fn batches(
        self: &Arc<Self>,
        scope: S::Scope,
        prefix: String,
        after: Cursor,
    ) -> impl Stream<Item = ChangeBatch> + Send + use<S> {
        stream::unfold((self.clone(), prefix, after), move |(api, prefix, after)| async move {
            let batch = loop {
                match timeout(KEEP_ALIVE, S::changes(&api, scope, &prefix, &after)).await {
                    Ok(batch) => break batch?,
                    Err(_) if timeout(KEEP_ALIVE, S::has_leader(&api, scope)).await == Ok(true) => {}
                    Err(_) => return None,
                }
            };
            let next = batch.next.clone();
            Some((batch, (api, prefix, next)))
        })
    }
}

fn event(KeyChange { revision, key, kind: effect }: &KeyChange, cursor: &Cursor) -> Bytes {
    let fields = |kind| Fields { kind: Some(kind), revision: Some(*revision), ..Fields::of(key) };
    let fields = match effect {
        ChangeKind::Set(value) => fields("set").with_value(value, None),
        ChangeKind::Deleted => fields("delete"),
        ChangeKind::Expired => fields("expire"),
    };
    streams::event(cursor, &fields)
}

impl From<WatchError> for Problem {
    fn from(error: WatchError) -> Self {
        match error {
            WatchError::Gone { .. } => {
                let detail =
                    "the requested history has been compacted; list the keys, and watch from the list's cursor";
                Self::new(StatusCode::GONE, "compacted", detail)
            }
            WatchError::Foreign => Self::malformed(error.to_string()),
        }
    }
}
