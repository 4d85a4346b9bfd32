//! Test cluster support for membership changes.

use std::sync::Arc;

use super::adapters::{Promise, TestProtocol, TestSettings, hash_of, within};
use super::cluster::{Cluster, n};
use super::{CLUSTER, TestSigner};
use crate::crypto::Identity;
use crate::membership::MembershipChange;
use crate::replica::epoch::{ChangeRequest, ClassifiedRef, Epochs, Event, Instance, Message};
use crate::replica::{Bundle, ReplicaEvent};
use crate::rules::Switches;
use crate::types::{ClientId, NodeId, RequestNumber};

/// A protocol that the test cluster can run in epochs.
pub trait EpochProtocol: Instance + TestProtocol {
    /// The maximum number of times that a request may be ordered during a membership change. Sessions execute it only
    /// once.
    const ORDERED_AT_MOST: usize = 1;

    fn config_in_epochs(settings: TestSettings, rules: Switches) -> Self::Config {
        Self::config(settings, rules)
    }
}

impl<P: EpochProtocol> TestProtocol for Epochs<P> {
    type OwnEvent = P::OwnEvent;

    fn config(settings: TestSettings, rules: Switches) -> P::Config {
        P::config_in_epochs(settings, rules)
    }

    fn promise(message: &P::Message) -> Option<Promise> {
        match P::see(message) {
            ClassifiedRef::Own(message) => P::promise(message),
            ClassifiedRef::Later(epoch, message) => Some(within(2_000 + epoch, P::promise(message)?)),
            ClassifiedRef::Epoch(Message::EndVote(vote)) => Some((vec![8, vote.epoch], hash_of(&vote.checkpoint))),
            ClassifiedRef::Epoch(_) => None,
        }
    }

    fn epoch_and_voters(&self) -> Option<(u64, &[NodeId])> {
        Some((self.epoch(), &self.members().voters))
    }
}

pub fn ids(ids: &[u32]) -> Vec<NodeId> {
    ids.iter().map(|id| n(*id)).collect()
}

pub fn swap(promote: &[u32], remove: &[u32]) -> MembershipChange {
    MembershipChange { promote: ids(promote), remove: ids(remove), ..MembershipChange::default() }
}

/// A request to end `epoch` with this change, signed by `client`.
pub fn change_by(client: ClientId, epoch: u64, number: u64, change: MembershipChange) -> Arc<Bundle> {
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
    pub fn is_in(&self, epoch: u64) -> bool {
        self.newest_epoch() == epoch && self.honest().all(|node| node.protocol().epoch() == epoch)
    }

    /// Counts the node's epoch events that satisfy `wanted`.
    pub fn epoch_events(&self, node: u32, wanted: impl Fn(&Event) -> bool) -> usize {
        self.events(node).iter().filter(|event| matches!(event, ReplicaEvent::Epoch(event) if wanted(event))).count()
    }
}
