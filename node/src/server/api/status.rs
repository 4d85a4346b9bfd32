//! `/raft/status` and `/bft/status`: this node's own view, without a round to the others.

use hyper::StatusCode;
use quorumscope_core::membership::Membership;
use quorumscope_core::quorum;
use quorumscope_core::record::Detail;
use quorumscope_core::types::NodeId;
use serde_json::{Value, json};

use super::Api;
use super::body::{self, Response};
use super::problem::Problem;
use crate::net::peers::Peers;
use crate::node::observed::Reading;
use crate::setup::config::NodeConfig;

impl Api {
    pub(super) async fn status(&self) -> Result<Response, Problem> {
        let epoch = self.context.node.epoch().await.map(|epoch| epoch.number());
        let mut status = of(&self.config, &self.peers, &self.context.reading(self.observe().await?));
        status["epoch"] = json!(epoch);
        Ok(body::json(&status))
    }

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

/// The status of one replica.
pub(super) fn of(config: &NodeConfig, peers: &Peers, Reading { now, disk, .. }: &Reading) -> Value {
    let status = &now.status;
    let others = peers.list().into_iter().map(|peer| {
        let progress = status.progress.iter().find(|progress| progress.node == peer.node);
        json!({
            "node": peer.node.to_string(),
            "api": peer.api,
            "connected": peer.connected,
            "max_format": peer.max_format,
            "matched": progress.map(|progress| progress.matched),
        })
    });
    let Membership { voters, learners, observers, .. } = &now.members;
    json!({
        "node": config.node.id.to_string(),
        "cluster": format!("{:016x}", config.cluster.id),
        "protocol": config.cluster.protocol.name(),
        "role": status.role.name(),
        "term": status.term,
        "leader": status.leader.map(|leader| leader.to_string()),
        "leader_api": status.leader.and_then(|leader| peers.api_of(leader)),
        "commit": status.commit,
        "applied": status.applied,
        "durable": status.durable,
        "snapshot_index": now.snapshot_index,
        "format": disk.usage().format,
        "max_format": config.offered_format(),
        "epoch": null,
        "voters": names(voters),
        "learners": names(learners),
        "observers": names(observers),
        "peers": others.collect::<Vec<_>>(),
    })
}

pub(super) fn members(members: &Membership) -> Value {
    let Membership { voters, learners, observers, .. } = members;
    json!({ "voters": names(voters), "learners": names(learners), "observers": names(observers) })
}

pub(super) fn names(nodes: &[NodeId]) -> Vec<String> {
    nodes.iter().map(NodeId::to_string).collect()
}
