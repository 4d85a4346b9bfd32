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
    pub(super) stalls: bool,
}

pub fn findings(
    CheckContext { config, peers }: &CheckContext<'_>,
    ReplicaReading { now, .. }: &ReplicaReading,
) -> Vec<LossFinding> {
    let leads = now.status.role == Role::Leader && !config.cluster.protocol.is_byzantine();
    let rejected = peers.list().into_iter().filter(|peer| peer.is_old_copy && !peer.connected);
    let rejected =
        rejected.map(|peer| (peer.node, "has started from an old or copied data directory".to_owned(), true));
    let lost = now.losses.iter().map(|&LogLoss { node, acknowledged, held, is_missing: lacks }| {
        (node, format!("has lost entries: it acknowledged index {acknowledged}, and later held at most {held}"), lacks)
    });
    let finding = |(node, fact, lacks)| {
        let detail = format!("{node} {fact}; {}", config.remedy(node));
        LossFinding { node, detail, stalls: leads && lacks }
    };
    rejected.chain(lost).filter(|(node, ..)| now.members.contains(*node)).map(finding).collect()
}

pub(super) fn check(node: &CheckContext<'_>, reading: &ReplicaReading) -> Check {
    let findings = findings(node, reading);
    let detail = Vec::from_iter(findings.iter().map(|finding| finding.detail.as_str())).join(". ");
    match findings.iter().map(|finding| finding.stalls).max() {
        None => Health::Healthy.because("no member has lost entries"),
        Some(false) => Health::Warning.because(detail),
        Some(true) => Health::Critical.because(detail),
    }
}
