//! Tests of the two-round protocol alone, without the switch to PBFT.

mod byzantine;
mod limits;
mod runs;
mod safety;
mod stopping;

pub(crate) use byzantine::falsify_message;
use quorumscope_base::crypto::SignatureCheck;
use quorumscope_base::protocol::{Effects, Input, Protocol, Status};
use quorumscope_base::rules::Switches;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{MonoTime, NodeId, Now};
use quorumscope_bft::Bundle;
use quorumscope_pbft::{Config, Pbft};
use quorumscope_testing::adapters::{Promise, TestProtocol, TestSettings};
use quorumscope_testing::cluster;

use crate::rounds::{HardState, Message, Rounds};
use crate::testing::rounds_promise;

type Cluster = cluster::Cluster<Rounds<Switches>>;

impl Protocol for Rounds<Switches> {
    type Detail = ();
    type Message = Message;
    type Hard = HardState;
    type Event = quorumscope_bft::ReplicaEvent<super::Event>;
    type Config = Config<Switches>;

    fn recover(config: &Self::Config, node: NodeId, image: &DiskImage<HardState>, _seed: u64, now: Now) -> Self {
        Self::recover(config, node, image, now)
    }

    fn step(&mut self, now: Now, input: Input<Message>, out: &mut Effects<Message, HardState, Self::Event>) {
        self.step(now, input, out);
    }

    fn next_deadline(&self) -> Option<MonoTime> {
        self.next_deadline()
    }

    fn check_invariants(&self) -> Result<(), &'static str> {
        self.check_invariants()
    }

    fn claims(&self, from: NodeId, message: &Message, claims: &mut Vec<SignatureCheck>) {
        self.claims(from, message, claims);
    }

    fn request_claims(&self, bundle: &Bundle, claims: &mut Vec<SignatureCheck>) {
        self.request_claims(bundle, claims);
    }

    fn status(&self) -> Status<()> {
        Status::default()
    }
}

impl TestProtocol for Rounds<Switches> {
    type OwnEvent = super::Event;

    fn config(settings: TestSettings, rules: Switches) -> Self::Config {
        Pbft::config(settings, rules)
    }

    fn promise(message: &Self::Message) -> Option<Promise> {
        rounds_promise(message)
    }
}

#[test]
#[should_panic(expected = "the committed links are in the history")]
fn cluster_checks_invariants() {
    Cluster::new(4, 1).act(NodeId(1), |replica, _, _| replica.committed.0 += 1);
}
