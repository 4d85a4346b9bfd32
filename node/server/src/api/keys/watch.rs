//! `GET /watch`: streams changes to the keys with a given prefix as server-sent events.
//!
//! Changes come from the history in the replicated state machine, so only writes that took effect appear, and cursors
//! are valid on every node. If a client falls behind the retained history, its stream ends and its next request gets
//! 410. A node that has stalled ends its streams, so that their clients fail over to another node.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use hyper::StatusCode;
use hyper::http::request::Parts;
use percent_encoding::percent_decode_str;
use quorumscope_core::machine::kv::{ChangeBatch, ChangeKind, Cursor, HistoryHold, KeyChange, WatchError};
use tokio::time::{sleep, timeout};

use super::fields::Fields;
use super::list::{key_parameter, visible};
use super::{Backend, is_reserved};
use crate::api::body::Response;
use crate::api::endpoint::{header, parameter};
use crate::api::extract::Token;
use crate::api::problem::Problem;
use crate::api::streams::{self, KEEP_ALIVE};
use quorumscope_node::setup::token::Operation;

/// The interval at which a stream checks that its node keeps up with the cluster.
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(2);

pub(super) async fn watch<S: Backend>(
    scope: S::Scope,
    State(api): State<Arc<S>>,
    Token(by): Token,
    head: Parts,
) -> Result<Response, Problem> {
    let prefix = key_parameter(&head, "prefix")?.unwrap_or_default();
    visible(&by, &prefix)?;
    let cursor = |text| percent_decode_str(text).decode_utf8_lossy().parse::<Cursor>();
    let requested = parameter(&head, "after")?.map(cursor).transpose()?;
    // A reconnecting browser reuses the original URL and adds this header, so the header takes precedence.
    let requested = header(&head, "last-event-id")?.or(requested);
    let permit = api.streams.acquire(&by)?;
    let (start, hold) = api.begin(scope, requested).await?;
    let batches = batches(&api, scope, prefix, start.clone(), hold).take_until(stalled(api.clone(), scope));
    let events = batches.flat_map(move |ChangeBatch { mut changes, next }| {
        changes.retain(|(KeyChange { key, .. }, _)| by.allows(Operation::Get, key) && !is_reserved(key));
        let end = changes.last().is_none_or(|(_, cursor)| *cursor != next).then(|| streams::position(next));
        stream::iter(changes.into_iter().map(|(change, cursor)| event(&change, &cursor)).chain(end))
    });
    Ok(permit.respond(api.peers.clone(), start, events))
}

/// Completes once the node has stopped following the cluster. It checks busy streams too, because one shard can
/// stall while the others continue.
pub(in crate::api) async fn stalled<S: Backend>(api: Arc<S>, scope: S::Scope) {
    loop {
        sleep(STALL_CHECK_INTERVAL).await;
        if timeout(KEEP_ALIVE, api.is_following(scope)).await != Ok(true) {
            return;
        }
    }
}

fn batches<S: Backend>(
    api: &Arc<S>,
    scope: S::Scope,
    prefix: String,
    after: Cursor,
    hold: HistoryHold,
) -> impl Stream<Item = ChangeBatch> + Send + use<S> {
    stream::unfold((api.clone(), prefix, after, hold), move |(api, prefix, after, mut hold)| async move {
        let batch = S::changes(&api, scope, &prefix, &after, &mut hold).await?;
        let next = batch.next.clone();
        Some((batch, (api, prefix, next, hold)))
    })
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
