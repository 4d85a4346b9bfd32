//! `admin add`, `promote` and `remove` under a Byzantine protocol: the operator signs each change.

use std::path::Path;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorumscope_core::quorum;
use quorumscope_core::types::NodeId;
use quorumscope_server::api::client::{Client, ClientError};
use quorumscope_server::keys::SecretKey;
use quorumscope_server::{VoterChange, unix_now_us};
use serde_json::Value;

use crate::failure::Failure;

/// The maximum number of attempts. A replica may still report the epoch before the last change.
const MAX_ATTEMPTS: u32 = 3;

/// Returns the status of a voter that is neither stale nor falsely reporting a later epoch, or `None` if no endpoint
/// reports epochs.
///
/// A Byzantine replica could save a change signed for a future epoch and replay it then, so the f highest reported
/// epochs are ignored.
///
/// The client's next request starts at the first voter that has responded, so it waits for no hung node again.
pub async fn query_trusted_status(client: &mut Client) -> Option<Value> {
    let mut statuses = statuses_with_epoch(client).await;
    statuses.retain(|(_, status)| is_voter(status, status["node"].as_str().unwrap_or_default()));
    statuses.sort_by_key(|(position, status)| (std::cmp::Reverse(status["epoch"].as_u64()), *position));

    let max_faulty = quorum::max_faulty(statuses.len() as u32);
    let (_, status) = statuses.get(max_faulty as usize)?;

    let first_position = statuses.iter().map(|(position, _)| *position).min()?;
    let endpoint = client.endpoints()[first_position].clone();
    client.set_target(&endpoint);
    Some(status.clone())
}

/// Queries all endpoints concurrently. Returns each status with the position of its endpoint.
async fn statuses_with_epoch(client: &Client) -> Vec<(usize, Value)> {
    let query = async |position: usize| (position, client.status_of(&client.endpoints()[position]).await);
    let mut responses: FuturesUnordered<_> = (0..client.endpoints().len()).map(query).collect();
    let mut statuses = Vec::new();
    while let Some((position, response)) = responses.next().await {
        let Ok(status) = response else { continue };
        let is_byzantine = !statuses.is_empty() || client.trusted_voters().is_some();
        if status["epoch"].is_u64() {
            statuses.push((position, status));
        } else if !is_byzantine && matches!(status["protocol"].as_str(), Some("raft" | "paxos")) {
            break;
        }
    }
    statuses
}

/// Whether `status` lists `node` as a voter.
pub fn is_voter(status: &Value, node: &str) -> bool {
    status["voters"].as_array().is_some_and(|voters| voters.iter().any(|voter| voter == node))
}

/// Signs and submits a membership change with the key in `key_file`, and returns the new membership.
pub async fn submit_signed_change(
    client: &mut Client,
    mut current_status: Value,
    add: Option<NodeId>,
    remove: Option<NodeId>,
    key_file: &Path,
) -> Result<Value, Failure> {
    let key = SecretKey::read(key_file).map_err(|error| {
        Failure::input(format!("{error}; a BFT membership change requires the cluster's ca.key; pass it with --ca-key"))
    })?;
    let mut attempt = 1;
    loop {
        let cluster =
            current_status["cluster"].as_str().and_then(|id| u64::from_str_radix(id, 16).ok()).unwrap_or_default();
        let change = VoterChange {
            add: add.into_iter().collect(),
            remove: remove.into_iter().collect(),
            epoch: current_status["epoch"].as_u64().unwrap_or_default(),
            number: unix_now_us(),
        };
        let response = client.post("/raft/members", &change.signed_request_body(cluster, &key)).await;

        let is_conflict = matches!(response, Err(ClientError::Rejected { status: 409, .. }));
        if !is_conflict || attempt >= MAX_ATTEMPTS {
            return Ok(response?);
        }
        match query_trusted_status(client).await {
            Some(new_status) if new_status["epoch"] != current_status["epoch"] => current_status = new_status,
            _ => return Ok(response?),
        }
        attempt += 1;
    }
}
