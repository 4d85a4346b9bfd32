//! `/raft/status` and `/bft/status`. Both report local state without contacting other nodes.
//!
//! A multi-group node reports the status of its first group, and lost entries for all groups.

use std::collections::BTreeMap;

use hyper::StatusCode;
use quorumscope_core::membership::Membership;
use quorumscope_core::quorum;
use quorumscope_core::record::Detail;
use quorumscope_core::types::NodeId;
use serde_json::{Value, json};

use super::body::{self, Response};
use super::health::Node;
use super::problem::Problem;
use super::{Api, losses};
use crate::net::peers::Peers;
use crate::node::observed::Reading;
use crate::setup::config::NodeConfig;

/// Builds the response to `GET /raft/status`. `readings` is empty on a non-voting federation node.
pub(super) fn page(config: &NodeConfig, links: &Peers, readings: &[Reading]) -> Response {
    let mut page = match readings.first() {
        Some(reading) => replica(links, reading),
        None => json!({ "role": "host" }),
    };
    let mut lost = BTreeMap::new();
    for reading in readings {
        for finding in losses::findings(&Node { config, peers: links }, reading) {
            let group = reading.group.as_ref().map(|group| format!("{group}: ")).unwrap_or_default();
            let entry = json!({ "node": finding.node.to_string(), "detail": group + &finding.detail });
            lost.entry(finding.node).or_insert(entry);
        }
    }
    page["node"] = config.node.id.to_string().into();
    page["cluster"] = format!("{:016x}", config.cluster.id).into();
    page["protocol"] = config.cluster.protocol.name().into();
    page["max_format"] = config.offered_format().into();
    page["lost"] = lost.into_values().collect();
    body::json(&page)
}

fn replica(links: &Peers, Reading { now, disk, .. }: &Reading) -> Value {
    let status = &now.status;
    let peers = links.list().into_iter().map(|peer| {
        let progress = status.progress.iter().find(|progress| progress.node == peer.node);
        json!({
            "node": peer.node.to_string(),
            "api": peer.api,
            "connected": peer.connected,
            "max_format": peer.max_format,
            "matched": progress.map(|progress| progress.matched),
            "acknowledged": now.acknowledged.iter().find(|(node, _)| *node == peer.node).map(|(_, index)| index),
        })
    });
    let Membership { voters, learners, observers, .. } = &now.members;
    json!({
        "role": status.role.name(),
        "term": status.term,
        "leader": status.leader.map(|leader| leader.to_string()),
        "leader_api": status.leader.and_then(|leader| links.api_of(leader)),
        "commit": status.commit,
        "applied": status.applied,
        "durable": status.durable,
        "caught_up": now.catching_up_to.is_none(),
        "snapshot_index": now.snapshot_index,
        "format": disk.usage().format,
        "epoch": now.epoch,
        "voters": names(voters),
        "learners": names(learners),
        "observers": names(observers),
        "peers": peers.collect::<Vec<_>>(),
    })
}

impl Api {
    pub(super) async fn bft_status(&self) -> Result<Response, Problem> {
        let config = &self.context.config;
        if !config.cluster.protocol.is_byzantine() {
            let detail = format!("a {} node has no Byzantine status; use /raft/status", config.cluster.protocol);
            return Err(Problem::new(StatusCode::NOT_FOUND, "unsupported", detail));
        }
        let now = self.observe().await?;
        let detail = now.status.detail.as_deref();
        let convictions = detail.map_or(&[][..], Detail::convictions).iter().map(|conviction| {
            json!({ "node": conviction.culprit.to_string(), "offence": conviction.offence, "evidence": conviction.name() })
        });
        let voters = now.members.voters.len() as u32;
        Ok(body::json(&json!({
            "node": config.node.id.to_string(),
            "protocol": config.cluster.protocol.name(),
            "view": now.status.term.within_instance(),
            "instance": now.status.term.instance(),
            "primary": now.status.leader.map(|leader| leader.to_string()),
            "phase": if let Some(Detail::Hybrid(replica)) = detail { Some(replica.phase) } else { None },
            "threat_level": now.threat(),
            "replicas": voters,
            "tolerates": quorum::faulty(voters),
            "forged_messages": now.counters.forged,
            "convictions": convictions.collect::<Vec<_>>(),
        })))
    }
}

pub(super) fn members(members: &Membership) -> Value {
    let Membership { voters, learners, observers, .. } = members;
    json!({ "voters": names(voters), "learners": names(learners), "observers": names(observers) })
}

pub(super) fn names(nodes: &[NodeId]) -> Vec<String> {
    nodes.iter().map(NodeId::to_string).collect()
}
