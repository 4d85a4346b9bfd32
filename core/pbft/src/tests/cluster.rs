//! Test harnesses for PBFT: the shared test cluster, and a standalone replica.

use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{Effect, Effects, EffectsOf, Input, Protocol as _};
use quorumscope_base::rules::Switches;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{MonoTime, Now, WallTime};
use quorumscope_bft::ReplicaEvent;
use quorumscope_testing::adapters::TestProtocol as _;
pub(super) use quorumscope_testing::cluster::{node_id, settings, rules_with};
use quorumscope_testing::{CLUSTER, cluster};

use crate::{Event, Message, Pbft};

pub(super) type Cluster = cluster::Cluster<Pbft<Switches>>;
pub(super) type Tamper = cluster::Tamper<Message>;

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
        let disk = DiskImage::formatted(CLUSTER, node_id(node), Membership::from_voters(settings(4).voters));
        Self { replica: Pbft::recover(&Pbft::config(settings(4), Switches::all_on()), node_id(node), &disk, 0, now), now }
    }

    pub(super) fn step(&mut self, input: Input<Message>) -> EffectsOf<Pbft<Switches>> {
        let mut effects = Effects::listening();
        self.replica.step(self.now, input, &mut effects);
        effects
    }

    /// Passes an input to the replica, and returns the messages that it sends, each with its receiver.
    pub(super) fn sent(&mut self, input: Input<Message>) -> Vec<(u32, Message)> {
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
        let own = |effect| if let Effect::Note(ReplicaEvent::Own(event)) = effect { Some(event) } else { None };
        self.step(Input::Receive { from: node_id(from), message }).drain().filter_map(own).collect()
    }
}
