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
use super::list::{key_parameter, visible_prefixes};
use super::{Backend, is_reserved};
use crate::api::body::Response;
use crate::api::endpoint::{header, parameter};
use crate::api::extract::Token;
use crate::api::problem::Problem;
use crate::api::streams::{self, KEEP_ALIVE};
use quorumscope_node::setup::token::{Capability, Operation};

/// The interval at which a stream checks that its node keeps up with the cluster.
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(2);

pub(super) async fn watch<S: Backend>(
    scope: S::Scope,
    State(api): State<Arc<S>>,
    Token(capability): Token,
    head: Parts,
) -> Result<Response, Problem> {
    let prefix = key_parameter(&head, "prefix")?.unwrap_or_default();
    visible_prefixes(&capability, &prefix)?;

    let parse_cursor = |text| percent_decode_str(text).decode_utf8_lossy().parse::<Cursor>();
    let requested_cursor = parameter(&head, "after")?.map(parse_cursor).transpose()?;
    // A reconnecting browser reuses the original URL and adds this header, so the header takes precedence.
    let requested_cursor = header(&head, "last-event-id")?.or(requested_cursor);

    let permit = api.streams.acquire(&capability)?;
    let (start, hold) = api.begin_watch(scope, requested_cursor).await?;
    let batches =
        change_batches(&api, scope, prefix, start.clone(), hold).take_until(wait_until_stalled(api.clone(), scope));
    let events = batches.flat_map(move |batch| stream::iter(encode_batch(batch, &capability)));
    Ok(permit.respond(api.peers.clone(), start, events))
}

/// Completes once the node has stopped following the cluster. It checks busy streams too, because one shard can
/// stall while the others continue.
pub(in crate::api) async fn wait_until_stalled<S: Backend>(api: Arc<S>, scope: S::Scope) {
    loop {
        sleep(STALL_CHECK_INTERVAL).await;
        if timeout(KEEP_ALIVE, api.is_following(scope)).await != Ok(true) {
            return;
        }
    }
}

fn change_batches<S: Backend>(
    api: &Arc<S>,
    scope: S::Scope,
    prefix: String,
    after: Cursor,
    hold: HistoryHold,
) -> impl Stream<Item = ChangeBatch> + Send + use<S> {
    stream::unfold((api.clone(), prefix, after, hold), move |(api, prefix, after, mut hold)| async move {
        let batch = api.changes(scope, &prefix, &after, &mut hold).await?;
        let next = batch.next.clone();
        Some((batch, (api, prefix, next, hold)))
    })
}

/// Encodes the changes that the token may read. The last ID is always the end of the batch.
fn encode_batch(batch: ChangeBatch, capability: &Capability) -> impl Iterator<Item = Bytes> + use<> {
    let ChangeBatch { mut changes, next } = batch;
    changes.retain(|(change, _)| capability.allows(Operation::Get, &change.key) && !is_reserved(&change.key));
    let reaches_end = changes.last().is_some_and(|(_, cursor)| *cursor == next);
    let final_position = if reaches_end { None } else { Some(streams::encode_position(next)) };
    changes.into_iter().map(|(change, cursor)| encode_change(&change, &cursor)).chain(final_position)
}

fn encode_change(KeyChange { revision, key, kind }: &KeyChange, cursor: &Cursor) -> Bytes {
    let fields_of_kind = |name| Fields { kind: Some(name), revision: Some(*revision), ..Fields::for_key(key) };
    let fields = match kind {
        ChangeKind::Set(value) => fields_of_kind("set").with_value(value, None),
        ChangeKind::Deleted => fields_of_kind("delete"),
        ChangeKind::Expired => fields_of_kind("expire"),
    };
    streams::encode_event(cursor, &fields)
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
