//! Test harnesses for PBFT: the shared test cluster, and a standalone replica.

use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{Effect, Effects, EffectsOf, Input, Protocol as _};
use quorumscope_base::rules::Switches;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{MonoTime, NodeId, Now, WallTime};
use quorumscope_bft::ReplicaEvent;
use quorumscope_testing::adapters::TestProtocol as _;
pub(super) use quorumscope_testing::cluster::{rules_with, settings};
use quorumscope_testing::{CLUSTER, cluster};

use crate::{Event, Message, Pbft};

pub(super) type Cluster = cluster::Cluster<Pbft<Switches>>;
pub(super) type Tamper = cluster::Tamper<Message>;

/// The seed of tests that need only one run.
pub(super) const SEED: u64 = 1;

#[easy_ext::ext(ClusterExt)]
pub(super) impl Cluster {
    fn view(&self, node: u32) -> u64 {
        self.replica(node).view().0
    }

    fn executed(&self, node: u32) -> u64 {
        self.replica(node).executed().0
    }
}

/// One replica of four without an executor. Nothing verifies its inputs or executes its effects.
pub(super) struct LoneReplica {
    pub(super) replica: Pbft<Switches>,
    pub(super) now: Now,
}

impl LoneReplica {
    pub(super) fn new(node: u32) -> Self {
        let now = Now { mono: MonoTime(1_000_000), wall: WallTime(1_000_000) };
        let disk = DiskImage::formatted(CLUSTER, NodeId(node), Membership::from_voters(settings(4).voters));
        Self {
            replica: Pbft::recover(&Pbft::config(settings(4), Switches::all_on()), NodeId(node), &disk, 0, now),
            now,
        }
    }

    pub(super) fn step(&mut self, input: Input<Message>) -> EffectsOf<Pbft<Switches>> {
        let mut effects = Effects::listening();
        self.replica.step(self.now, input, &mut effects);
        effects
    }

    /// Passes an input to the replica, and returns the messages that it sends, each with its receiver.
    pub(super) fn step_and_collect_messages(&mut self, input: Input<Message>) -> Vec<(u32, Message)> {
        let mut messages = Vec::new();
        for effect in self.step(input).drain() {
            if let Effect::Send { to, message, .. } = effect {
                messages.push((to.0, message));
            }
        }
        messages
    }

    /// Passes a message to the replica, and returns its events.
    pub(super) fn receive(&mut self, from: u32, message: Message) -> Vec<Event> {
        let mut events = Vec::new();
        for effect in self.step(Input::Receive { from: NodeId(from), message }).drain() {
            if let Effect::Note(ReplicaEvent::Own(event)) = effect {
                events.push(event);
            }
        }
        events
    }
}
