//! Which members have lost entries that they acknowledged?
//!
//! An old copy of a data folder shows in one of two ways. Its link is refused for its incarnation, or it holds less
//! than it acknowledged. Such a node has also forgotten its votes, so the finding stays until it leaves the cluster.

use quorumscope_core::protocol::Role;
use quorumscope_core::types::NodeId;

use super::health::{Check, Health, Node};
use crate::node::observed::Reading;
use crate::node::tracker::Loss;
use crate::setup::advice;

pub(super) struct Finding {
    pub(super) node: NodeId,
    pub(super) detail: String,
    /// Whether this node leads, and cannot count on the member. A Byzantine replica fetches what it lacks, and a liar
    /// must not make others critical.
    pub(super) stalls: bool,
}

pub(super) fn findings(Node { config, peers }: &Node<'_>, Reading { now, .. }: &Reading) -> Vec<Finding> {
    let leads = now.status.role == Role::Leader && !config.cluster.protocol.is_byzantine();
    let refused = peers.list().into_iter().filter(|peer| peer.is_old_copy && !peer.connected);
    let refused = refused.map(|peer| (peer.node, "has started from an old or copied data folder".to_owned(), true));
    let lost = now.losses.iter().map(|&Loss { node, acknowledged, held, lacks }| {
        (node, format!("has lost entries: it acknowledged index {acknowledged}, and later held at most {held}"), lacks)
    });
    let finding = |(node, fact, lacks)| {
        let detail = format!("{node} {fact}; {}", advice::remedy(&config.cluster, node));
        Finding { node, detail, stalls: leads && lacks }
    };
    refused.chain(lost).filter(|(node, ..)| now.members.contains(*node)).map(finding).collect()
}

pub(super) fn check(node: &Node<'_>, reading: &Reading) -> Check {
    let findings = findings(node, reading);
    let detail = Vec::from_iter(findings.iter().map(|finding| finding.detail.as_str())).join(". ");
    match findings.iter().map(|finding| finding.stalls).max() {
        None => Health::Healthy.because("no member has lost entries"),
        Some(false) => Health::Warning.because(detail),
        Some(true) => Health::Critical.because(detail),
    }
}
