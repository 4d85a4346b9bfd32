//! `admin add`, `promote` and `remove` under a Byzantine protocol: the operator signs each change.

use std::path::Path;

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
pub async fn status(client: &Client) -> Option<Value> {
    let mut all = Vec::new();
    for endpoint in client.endpoints() {
        match client.status_of(endpoint).await {
            Ok(status) if status["epoch"].is_u64() => all.push(status),
            Ok(status) if all.is_empty() && matches!(status["protocol"].as_str(), Some("raft" | "paxos")) => {
                return None;
            }
            Ok(_) | Err(_) => {}
        }
    }
    all.retain(|status| has_vote(status, status["node"].as_str().unwrap_or_default()));
    all.sort_by_key(|status| std::cmp::Reverse(status["epoch"].as_u64()));
    let byzantine = quorum::max_faulty(all.len() as u32);
    all.into_iter().nth(byzantine as usize)
}

/// Whether `status` lists `node` as a voter.
pub fn has_vote(status: &Value, node: &str) -> bool {
    status["voters"].as_array().is_some_and(|voters| voters.iter().any(|voter| voter == node))
}

/// Signs and submits a membership change with the key in `key_file`, and returns the new membership.
pub async fn change(
    client: &mut Client,
    mut now: Value,
    (add, remove): (Option<NodeId>, Option<NodeId>),
    key_file: &Path,
) -> Result<Value, Failure> {
    let key = SecretKey::read(key_file).map_err(|error| {
        Failure::input(format!("{error}; a BFT membership change requires the cluster's ca.key; pass it with --ca-key"))
    })?;
    let mut attempts = 1..MAX_ATTEMPTS;
    loop {
        let cluster = now["cluster"].as_str().and_then(|id| u64::from_str_radix(id, 16).ok()).unwrap_or_default();
        let (add, remove) = (add.into_iter().collect(), remove.into_iter().collect());
        let change =
            VoterChange { add, remove, epoch: now["epoch"].as_u64().unwrap_or_default(), number: unix_now_us() };
        match client.post("/raft/members", &change.signed(cluster, &key)).await {
            Err(ClientError::Rejected { status: 409, .. })
                if attempts.next().is_some()
                    && let Some(later) = status(client).await.filter(|later| later["epoch"] != now["epoch"]) =>
            {
                now = later;
            }
            response => return Ok(response?),
        }
    }
}
