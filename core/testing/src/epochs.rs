//! Test cluster support for membership changes.

use std::sync::Arc;

use quorumscope_base::crypto::Identity;
use quorumscope_base::membership::MembershipChange;
use quorumscope_base::types::{ClientId, NodeId, RequestNumber};
use quorumscope_bft::epoch::{ChangeRequest, Epochs, Event};
use quorumscope_bft::{Bundle, ReplicaEvent};

use super::adapters::EpochProtocol;
use super::cluster::{Cluster, node_id};
use super::{CLUSTER, TestSigner};

pub fn node_ids(numbers: &[u32]) -> Vec<NodeId> {
    numbers.iter().copied().map(node_id).collect()
}

/// A membership change that adds the voters `promote` and removes the voters `remove`.
pub fn voter_change(promote: &[u32], remove: &[u32]) -> MembershipChange {
    MembershipChange { promote: node_ids(promote), remove: node_ids(remove), ..MembershipChange::default() }
}

/// A request to end `epoch` with this change, signed by `client`.
pub fn signed_change(client: ClientId, epoch: u64, number: u64, change: MembershipChange) -> Arc<Bundle> {
    let signer = TestSigner(Identity::Client(client));
    Arc::new(ChangeRequest { epoch, change }.signed_as(client, CLUSTER, RequestNumber(number), &signer))
}

impl<P: EpochProtocol> Cluster<Epochs<P>> {
    pub fn epoch(&self, node: u32) -> u64 {
        self.replica(node).epoch()
    }

    /// The newest epoch that any node has begun.
    pub fn newest_epoch(&self) -> u64 {
        self.nodes.keys().map(|node| self.epoch(node.0)).max().unwrap_or_default()
    }

    /// Whether all honest voters that are up have reached this epoch, and no node is further.
    pub fn is_in_epoch(&self, epoch: u64) -> bool {
        self.newest_epoch() == epoch && self.honest_replicas().all(|node| node.protocol().epoch() == epoch)
    }

    /// Counts the node's epoch events that satisfy `predicate`.
    pub fn count_epoch_events(&self, node: u32, predicate: impl Fn(&Event) -> bool) -> usize {
        self.events(node).iter().filter(|event| matches!(event, ReplicaEvent::Epoch(event) if predicate(event))).count()
    }
}
