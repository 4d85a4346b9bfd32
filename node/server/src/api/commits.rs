//! `GET /raft/commits`: streams the key changes of applied log entries as server-sent events, in log order.
//!
//! If a client falls behind the first retained log entry, its stream ends and its next request gets 410. A node
//! that has stalled ends its streams.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use hyper::StatusCode;
use hyper::http::request::Parts;
use quorumscope_core::machine::kv::ChangeKind;
use quorumscope_core::types::{LogIndex, Term};
use serde::Serialize;

use super::body::Response;
use super::endpoint::{header, parameter};
use super::extract::Token;
use super::keys::fields::Fields;
use super::keys::{Backend as _, is_reserved, wait_until_stalled};
use super::problem::Problem;
use super::{KvService, streams};
use crate::kv::{Commit, Commits};
use quorumscope_node::setup::token::{Capability, Operation};

#[derive(Serialize)]
struct Event<'a> {
    index: LogIndex,
    term: Term,
    #[serde(flatten)]
    effect: BTreeMap<&'static str, Fields<'a>>,
}

pub(super) async fn commits(
    State(api): State<Arc<KvService>>,
    Token(capability): Token,
    head: Parts,
) -> Result<Response, Problem> {
    if !capability.operations.iter().any(|action| matches!(action, Operation::Get | Operation::Admin)) {
        return Err(Problem::forbidden("this token has neither the get nor the admin permission"));
    }

    let invalid = |_| Problem::malformed("after must be a log index");
    let requested_after = parameter(&head, "after")?.map(|text| text.parse().map_err(invalid)).transpose()?;
    let requested_after = header(&head, "last-event-id")?.or(requested_after).map(LogIndex);
    let permit = api.streams.acquire(&capability)?;

    let node = api.context.node.clone();
    // Fails if the cluster's disk format keeps no change history.
    let (_, mut hold) = api.begin_watch((), None).await?;
    let applied = api.observe().await?.status.applied;
    let after = requested_after.unwrap_or(applied);
    let first_batch = if after < applied {
        let commits = api.with_timeout(node.commits_after(after, &mut hold)).await?.ok_or_else(Problem::stopped)?;
        commits.map_err(|compacted| Problem::new(StatusCode::GONE, "compacted", compacted.to_string()))?
    } else {
        Commits { effects: Vec::new(), through: after }
    };

    let later_batches = stream::unfold((node, first_batch.through, hold), |(node, after, mut hold)| async move {
        let commits = node.commits_after(after, &mut hold).await?.ok()?;
        let through = commits.through;
        Some((commits, (node, through, hold)))
    });
    let later_batches = later_batches.take_until(wait_until_stalled(api.clone(), ()));
    let events = stream::iter([first_batch])
        .chain(later_batches)
        .flat_map(move |batch| stream::iter(encode_events(batch, &capability)));
    Ok(permit.respond(api.peers.clone(), after, events))
}

/// Converts commits to events. Only the last event of a log entry carries that entry's index as its ID, so a client
/// that resumes in the middle of an entry misses none of its events.
fn encode_events(
    Commits { mut effects, through }: Commits,
    capability: &Capability,
) -> impl Iterator<Item = Bytes> + use<> {
    let is_visible = |key: &str| !is_reserved(key) && capability.prefixes.iter().any(|prefix| key.starts_with(prefix));
    effects.retain(|effect| is_visible(&effect.change.key));
    let reaches_end = effects.last().is_some_and(|last| last.index == through);
    let final_position = if reaches_end { None } else { Some(streams::encode_position(through)) };

    let mut effects = effects.into_iter().peekable();
    let events = std::iter::from_fn(move || {
        let Commit { index, term, change, ttl } = effects.next()?;
        let key_fields = Fields::for_key(&change.key);
        let effect = match &change.kind {
            ChangeKind::Set(value) => ("set", key_fields.with_value(value, ttl)),
            ChangeKind::Deleted => ("delete", key_fields),
            ChangeKind::Expired => ("expire", key_fields),
        };
        let entry_has_more = effects.peek().is_some_and(|next| next.index == index);
        let id = if entry_has_more { index.previous() } else { index };
        Some(streams::encode_event(id, &Event { index, term, effect: [effect].into() }))
    });
    events.chain(final_position)
}
