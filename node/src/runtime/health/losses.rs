//! Detects members that have lost log entries they had acknowledged.
//!
//! A node started from an old copy of its data directory is detected in one of two ways: its connection is rejected
//! because of a stale incarnation, or its log is shorter than what it acknowledged. Such a node has also forgotten its
//! votes, so it is reported until it is removed from the cluster.

use quorumscope_core::driver::LogLoss;
use quorumscope_core::protocol::Role;
use quorumscope_core::types::NodeId;

use super::{Check, CheckContext, Health};
use crate::runtime::observed::ReplicaReading;

pub struct LossFinding {
    pub node: NodeId,
    pub detail: String,
    /// True if this node is the leader and cannot count the member toward a quorum. Always false under Byzantine
    /// protocols: a replica fetches missing entries itself, and a Byzantine node must not be able to make other nodes
    /// report critical health.
    pub(super) blocks_quorum: bool,
}

pub fn findings(
    CheckContext { config, peers }: &CheckContext<'_>,
    ReplicaReading { observation, .. }: &ReplicaReading,
) -> Vec<LossFinding> {
    let is_crash_tolerant_leader = observation.status.role == Role::Leader && !config.cluster.protocol.is_byzantine();
    let finding = |node: NodeId, problem: &str, lacks_entries: bool| LossFinding {
        node,
        detail: format!("{node} {problem}; {}", config.remedy(node)),
        blocks_quorum: is_crash_tolerant_leader && lacks_entries,
    };

    let mut findings = Vec::new();
    for peer in peers.list() {
        if peer.is_old_copy && !peer.connected && observation.members.contains(peer.node) {
            findings.push(finding(peer.node, "has started from an old or copied data directory", true));
        }
    }
    for &LogLoss { node, acknowledged, held, is_missing } in &observation.losses {
        if observation.members.contains(node) {
            let problem =
                format!("has lost entries: it acknowledged index {acknowledged}, and later held at most {held}");
            findings.push(finding(node, &problem, is_missing));
        }
    }
    findings
}

pub(super) fn check(context: &CheckContext<'_>, reading: &ReplicaReading) -> Check {
    let findings = findings(context, reading);
    if findings.is_empty() {
        return Health::Healthy.with_detail("no member has lost entries");
    }
    let health = if findings.iter().any(|finding| finding.blocks_quorum) { Health::Critical } else { Health::Warning };
    let details: Vec<_> = findings.iter().map(|finding| finding.detail.as_str()).collect();
    health.with_detail(details.join(". "))
}
