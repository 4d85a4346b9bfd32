//! Parses the status of an etcd member.
//!
//! The source is `raft.status` in `/debug/vars`. The API's status call is not used: its `raftTerm` is the term of the
//! last applied entry, and it has no matchIndex. The rest of `/debug/vars` is discarded because it contains the
//! member's command line.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Progress, ResponseError, Status};
use crate::SpanKind;

#[derive(Deserialize)]
struct Variables {
    #[serde(rename = "raft.status")]
    raft: Raft,
}

/// Ids are hexadecimal here.
#[derive(Deserialize, Serialize)]
struct Raft {
    id: String,
    term: u64,
    commit: u64,
    lead: String,
    #[serde(rename = "raftState")]
    state: String,
    #[serde(skip_serializing)]
    progress: BTreeMap<String, Peer>,
}

#[derive(Deserialize)]
struct Peer {
    #[serde(rename = "match")]
    matched: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Members {
    header: Header,
    members: Vec<Member>,
}

#[derive(Default, Deserialize)]
struct Header {
    cluster_id: Option<String>,
}

/// Ids are decimal here. A member that has never started has no name.
#[derive(Deserialize)]
struct Member {
    #[serde(rename = "ID")]
    id: String,
    name: Option<String>,
}

/// Parses the responses to `GET /debug/vars` and `POST /v3/cluster/member/list`. `members` is optional and is ignored
/// if it is invalid, because a cluster may reject that call.
///
/// # Errors
/// Fails if `variables` is not an etcd response.
pub fn status(variables: &[u8], members: &[u8]) -> Result<Status, ResponseError> {
    let Variables { raft } = serde_json::from_slice(variables).map_err(|_| ResponseError::NotEtcd)?;
    let Members { header, mut members } = serde_json::from_slice(members).unwrap_or_default();
    members.sort_by(|a, b| a.name.cmp(&b.name));
    let last_index = raft.progress.values().map(|peer| peer.matched).max().unwrap_or(0);
    let progress = raft.progress.iter().map(|(id, peer)| {
        // A new leader resets each matchIndex to 0 until the member responds, so 0 does not mean an empty log.
        let matched = if peer.matched > 0 { Some(peer.matched) } else { None };
        Progress { id: id.clone(), matched, lag: matched.map(|matched| last_index - matched) }
    });

    Ok(Status {
        cluster: header.cluster_id.as_deref().and_then(decimal_to_hex),
        role: match raft.state.as_str() {
            "StateLeader" => SpanKind::Leader,
            "StateFollower" => SpanKind::Follower,
            "StateCandidate" => SpanKind::Candidate,
            "StatePreCandidate" => SpanKind::PreCandidate,
            _ => SpanKind::Unknown,
        },
        term: Some(raft.term),
        commit: Some(raft.commit),
        progress: progress.collect(),
        names: members.into_iter().filter_map(|member| decimal_to_hex(&member.id).zip(member.name)).collect(),
        quote: serde_json::to_string(&raft).unwrap_or_default(),
        leader: if raft.lead == "0" { None } else { Some(raft.lead) },
        id: raft.id,
    })
}

fn decimal_to_hex(decimal: &str) -> Option<String> {
    decimal.parse::<u64>().ok().map(|id| format!("{id:x}"))
}
