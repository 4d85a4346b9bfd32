//! Tests of the two-round protocol alone, without the switch to PBFT.

mod byzantine;
mod runs;
mod safety;
mod stopping;

pub(in crate::protocols::hybrid) use byzantine::lie;

use crate::crypto::SignatureCheck;
use crate::protocol::{Effects, Input, Protocol, Status};
use crate::protocols::hybrid::rounds::{HardState, Message, Rounds};
use crate::protocols::pbft::Config;
use crate::replica::Bundle;
use crate::replica::testing::cluster;
use crate::rules::Switches;
use crate::storage::DiskImage;
use crate::types::{MonoTime, NodeId, Now};

type Cluster = cluster::Cluster<Rounds<Switches>>;

impl Protocol for Rounds<Switches> {
    type Detail = ();
    type Message = Message;
    type Hard = HardState;
    type Event = crate::replica::ReplicaEvent<super::Event>;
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
