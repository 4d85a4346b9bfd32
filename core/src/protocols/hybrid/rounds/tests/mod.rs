//! Do the two rounds hold what they promise?

mod liars;
mod runs;
mod safety;
mod stopping;

pub(in crate::protocols::hybrid) use liars::lie;

use crate::crypto::{Claim, Hash256};
use crate::protocol::{Effects, Input, Protocol, Status};
use crate::protocols::hybrid::rounds::{HardState, Message, Rounds};
use crate::protocols::pbft::{Config, Settings};
use crate::replica::Bundle;
use crate::replica::testing::cluster::{self, Subject, test_config};
use crate::rules::Switches;
use crate::storage::DiskImage;
use crate::types::{Mono, NodeId, Now};

type Cluster = cluster::Cluster<Rounds<Switches>>;

impl Subject for Rounds<Switches> {
    fn config(settings: Settings, rules: Switches) -> Self::Config {
        test_config(settings, rules)
    }

    fn says(message: &Message) -> Option<(Vec<u64>, Hash256)> {
        let of = |mark: super::Mark| (vec![1, mark.term.0, mark.sequence.0], mark.hash);
        match message {
            Message::Append(append) => Some(of(append.ack.mark)),
            Message::Ack(ack) => Some(of(ack.mark)),
            Message::Vote(vote) => {
                let mark = vote.prepared.as_ref().map_or(Hash256::ZERO, |prepared| prepared.mark.hash);
                Some((vec![2, vote.term.0], mark))
            }
            _ => None,
        }
    }
}

impl Protocol for Rounds<Switches> {
    type Detail = ();
    type Message = Message;
    type Hard = HardState;
    type Event = crate::replica::Note<super::Event>;
    type Config = Config<Switches>;

    fn recover(config: &Self::Config, node: NodeId, image: &DiskImage<HardState>, _seed: u64, now: Now) -> Self {
        Self::recover(config, node, image, now)
    }

    fn step(&mut self, now: Now, input: Input<Message>, out: &mut Effects<Message, HardState, Self::Event>) {
        self.step(now, input, out);
    }

    fn next_deadline(&self) -> Option<Mono> {
        self.next_deadline()
    }

    fn claims(&self, from: NodeId, message: &Message, claims: &mut Vec<Claim>) {
        self.claims(from, message, claims);
    }

    fn request_claims(&self, bundle: &Bundle, claims: &mut Vec<Claim>) {
        self.request_claims(bundle, claims);
    }

    fn status(&self) -> Status<()> {
        Status::default()
    }
}
