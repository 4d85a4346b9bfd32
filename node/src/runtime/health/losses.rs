//! Reports members that have lost data, and peers that say so of this node.
//!
//! A peer is reported while the transport rejects it. After a repair the warning stays until this node restarts,
//! because somebody has started that peer on an old copy of its directory.

use quorumscope_core::protocol::Role;
use quorumscope_core::types::NodeId;

use super::{Check, CheckContext, Health};
use crate::net::peers::PeerInfo;
use crate::runtime::observed::{Observation, ReplicaReading};
use crate::setup::config::{ProtocolKind, ReplicaConfig};
use crate::storage::loss::{Loss, LostEntries};

pub struct LossFinding {
    pub node: NodeId,
    pub detail: String,
    /// Whether the member has been repaired, and votes again.
    pub is_repaired: bool,
    /// True if this node is the leader and cannot count the member toward a quorum. Always false under Byzantine
    /// protocols: a Byzantine node must not be able to make other nodes report critical health.
    pub(super) blocks_quorum: bool,
}

pub fn findings(
    CheckContext { config, peers }: &CheckContext<'_>,
    ReplicaReading { observation, .. }: &ReplicaReading,
) -> Vec<LossFinding> {
    let is_crash_tolerant_leader = observation.status.role == Role::Leader && !config.cluster.protocol.is_byzantine();
    let mut findings = Vec::new();
    for peer in peers.list().iter().filter(|peer| observation.members.contains(peer.node)) {
        let node = peer.node;
        if let Some(detail) = describe_loss(config, observation, peer) {
            let blocks_quorum = is_crash_tolerant_leader && observation.members.is_voter(node);
            findings.push(LossFinding { node, detail, is_repaired: false, blocks_quorum });
        } else if let Some(lost) = in_group(&peer.repaired_entries, observation) {
            let detail = format!("{node} has lost entries: {lost}; a peer has repaired its log");
            findings.push(LossFinding { node, detail, is_repaired: true, blocks_quorum: false });
        }
    }
    findings
}

fn describe_loss(config: &ReplicaConfig, observation: &Observation, peer: &PeerInfo) -> Option<String> {
    let node = peer.node;
    let remedy = config.remedy(node);
    match peer.loss.as_ref()? {
        Loss::Entries(entries) => {
            let lost = in_group(entries, observation)?;
            Some(if config.cluster.protocol == ProtocolKind::Raft {
                format!("{node} has lost entries: {lost}; it repairs its log from a peer. If it cannot, {remedy}")
            } else {
                format!("{node} has lost entries: {lost}; {remedy}")
            })
        }
        // The rejected process was a second one, and the member's own still runs.
        _ if peer.connected => None,
        Loss::OtherStore => Some(format!("{node} has started from a newly formatted data directory; {remedy}")),
        Loss::OldIncarnation { .. } | Loss::ClaimedTwice(_) => {
            Some(format!("{node} has started from an old or copied data directory; {remedy}"))
        }
    }
}

fn in_group<'a>(entries: &'a [LostEntries], observation: &Observation) -> Option<&'a LostEntries> {
    entries.iter().find(|lost| lost.group == observation.group.map(|group| group.0))
}

pub(super) fn check(context: &CheckContext<'_>, reading: &ReplicaReading) -> Check {
    let findings = findings(context, reading);
    let health = if findings.iter().any(|finding| finding.blocks_quorum) { Health::Critical } else { Health::Warning };
    let mut details: Vec<_> =
        findings.into_iter().filter(|finding| !finding.is_repaired).map(|finding| finding.detail).collect();
    for (reporter, loss) in context.peers.loss_reports() {
        if reading.observation.members.contains(reporter) {
            details.push(format!("according to {reporter}, this node has lost data: {loss}"));
        }
    }
    report(health, &details)
}

/// A separate check, so that its lasting warning hides no other.
pub(super) fn check_repairs(context: &CheckContext<'_>, reading: &ReplicaReading) -> Check {
    let repaired = findings(context, reading).into_iter().filter(|finding| finding.is_repaired);
    report(Health::Warning, &repaired.map(|finding| finding.detail).collect::<Vec<_>>())
}

fn report(health: Health, details: &[String]) -> Check {
    if details.is_empty() {
        return Health::Healthy.with_detail("no member has lost entries");
    }
    health.with_detail(details.join(". "))
}
