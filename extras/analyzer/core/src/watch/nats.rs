//! Parses a NATS server's status for one JetStream Raft group.
//!
//! `/raftz` reports the role, term and match indexes, but version 2.9 lacks it. In that case `/jsz` supplies the leader
//! and each replica's lag. Followers also list replicas in `/jsz`, but with wrong values, so only the leader's list is
//! used.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Progress, ResponseError, Status};
use crate::SpanKind;

/// The name of the group that manages streams.
const META_GROUP: &str = "_meta_";

/// A stream. Each replicated stream has a Raft group of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stream {
    /// The account that owns the stream.
    pub account: String,
    /// The stream's name.
    pub name: String,
}

#[derive(Deserialize)]
struct Varz {
    server_name: String,
}

#[derive(Deserialize)]
struct Jsz {
    meta_cluster: Option<Cluster>,
    #[serde(default)]
    account_details: Vec<Account>,
}

#[derive(Deserialize)]
struct Account {
    name: String,
    #[serde(default)]
    stream_detail: Vec<StreamDetail>,
}

#[derive(Deserialize)]
struct StreamDetail {
    name: String,
    cluster: Option<Cluster>,
}

#[derive(Deserialize, Serialize)]
struct Cluster {
    leader: Option<String>,
    #[serde(skip_serializing)]
    raft_group: Option<String>,
    #[serde(default, skip_serializing)]
    replicas: Vec<Replica>,
}

#[derive(Deserialize)]
struct Replica {
    name: String,
    /// Nanoseconds since the leader last heard from the replica; 0 if it never has.
    #[serde(default)]
    active: u64,
    /// For a replica that has not responded yet, a new leader reports the length of its whole log.
    #[serde(default)]
    lag: u64,
}

/// Groups by account and name.
type Raftz = BTreeMap<String, BTreeMap<String, Group>>;

#[derive(Deserialize, Serialize)]
struct Group {
    id: String,
    state: String,
    term: u64,
    committed: u64,
    pindex: u64,
    leader: Option<String>,
    #[serde(default, skip_serializing)]
    peers: BTreeMap<String, Peer>,
}

#[derive(Deserialize)]
struct Peer {
    #[serde(default)]
    name: String,
    last_replicated_index: Option<u64>,
}

/// Parses the responses to `/varz`, `/jsz` and `/raftz` for `stream`, or for the meta group if it is `None`. `raftz` is
/// ignored if it is invalid, because old servers lack that endpoint.
///
/// # Errors
/// Fails if the responses are not from NATS, or if the server is not in the group.
pub fn status(stream: Option<&Stream>, varz: &[u8], jsz: &[u8], raftz: &[u8]) -> Result<Status, ResponseError> {
    let Varz { server_name } = serde_json::from_slice(varz).map_err(|_| ResponseError::NotNats)?;
    let jsz: Jsz = serde_json::from_slice(jsz).map_err(|_| ResponseError::NotNats)?;
    let cluster = match stream {
        None => Cluster { raft_group: Some(META_GROUP.into()), ..jsz.meta_cluster.ok_or(ResponseError::NoJetStream)? },
        Some(Stream { account, name }) => {
            let accounts = jsz.account_details.into_iter().filter(|details| details.name == *account);
            let details = accounts.flat_map(|details| details.stream_detail).find(|details| details.name == *name);
            let cluster = details.and_then(|details| details.cluster);
            cluster.ok_or_else(|| ResponseError::NoStream { stream: name.clone(), account: account.clone() })?
        }
    };

    let raftz: Raftz = serde_json::from_slice(raftz).unwrap_or_default();
    Ok(match raftz.values().find_map(|groups| groups.get(cluster.raft_group.as_ref()?)) {
        Some(group) => from_raftz(&server_name, group),
        None => from_jsz(server_name, cluster),
    })
}

fn from_raftz(server_name: &str, group: &Group) -> Status {
    let role = match group.state.as_str() {
        "LEADER" => SpanKind::Leader,
        "FOLLOWER" => SpanKind::Follower,
        "CANDIDATE" => SpanKind::Candidate,
        _ => SpanKind::Unknown,
    };

    // A server does not know the name of a peer that it has not seen since its start.
    let peers = group.peers.iter().filter(|(_, peer)| !peer.name.is_empty());
    let peers = peers.map(|(id, peer)| (id, peer.name.as_str(), peer.last_replicated_index));
    let members = || peers.clone().chain([(&group.id, server_name, Some(group.pindex))]);

    let mut progress = Vec::new();
    if role == SpanKind::Leader {
        for (_, name, matched) in members() {
            let lag = matched.map(|matched| group.pindex.saturating_sub(matched));
            progress.push(Progress { id: name.into(), matched, lag });
        }
    }

    Status {
        cluster: None,
        role,
        term: Some(group.term),
        commit: Some(group.committed),
        leader: members().find(|(id, ..)| group.leader.as_ref() == Some(id)).map(|(_, name, _)| name.into()),
        progress,
        names: Vec::new(),
        quote: serde_json::to_string(group).unwrap_or_default(),
        id: server_name.into(),
    }
}

fn from_jsz(server_name: String, cluster: Cluster) -> Status {
    let quote = serde_json::to_string(&cluster).unwrap_or_default();
    let leader = cluster.leader.filter(|leader| !leader.is_empty());
    let role = match &leader {
        Some(leader) if *leader == server_name => SpanKind::Leader,
        Some(_) => SpanKind::Follower,
        None => SpanKind::Unknown,
    };

    let mut progress = Vec::new();
    if role == SpanKind::Leader {
        for replica in cluster.replicas {
            let has_responded = replica.active > 0;
            progress.push(Progress { id: replica.name, matched: None, lag: has_responded.then_some(replica.lag) });
        }
    }

    Status {
        id: server_name,
        cluster: None,
        role,
        term: None,
        commit: None,
        leader,
        progress,
        names: Vec::new(),
        quote,
    }
}
