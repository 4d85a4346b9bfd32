//! Tests that an immediate executor is equivalent to one that reports each completion.
//!
//! Two clusters run the same script. One executor reports each write, application and restore. The other uses
//! `Effects::immediate` and reports only the results that clients wait for. After each step the nodes, the messages in
//! flight and the stores must be equal.

use bytes::Bytes;
use quorumscope_base::entry::{DurabilityClass, Proposal, Tags};
use quorumscope_base::executor::{Executor, Output};
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{Effects, EffectsOf, Input, Outcome, Protocol, ReadConsistency, ReadRequest, Role};
use quorumscope_base::rng::Rng;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::testing::executor::RecordingMachine;
use quorumscope_base::testing::sweep;
use quorumscope_base::types::{ClientId, MonoTime, NodeId, Now, RequestNumber, TimeDelta, WallTime};

use crate::{Config, Message, Raft, SnapshotConfig, Switches};

const NODES: u32 = 3;

struct World {
    nodes: Vec<Executor<Raft<Switches>, RecordingMachine>>,
    mail: Vec<(NodeId, NodeId, Message)>,
    answers: Vec<(RequestNumber, Outcome)>,
    now: Now,
}

impl World {
    fn new(effects: &EffectsOf<Raft>) -> Self {
        let snapshots =
            SnapshotConfig { threshold: 6, retained_entries: 1, chunk_bytes: 3, ..SnapshotConfig::default() };
        let config = Config { snapshots, ..Config::new((1..=NODES).map(NodeId).collect(), Switches::all_on()) };
        let now = Now { mono: MonoTime(0), wall: WallTime(0) };
        let start = |node: &NodeId| {
            let image = DiskImage::formatted(1, *node, Membership::of(config.voters.clone()));
            Executor::recover(&config, *node, image, RecordingMachine::default(), 3, now).with_effects(effects.clone())
        };
        Self { nodes: config.voters.iter().map(start).collect(), mail: Vec::new(), answers: Vec::new(), now }
    }

    fn step(&mut self, position: usize, input: Input<Message>) {
        let from = self.nodes[position].protocol().id();
        let route = |output| match output {
            Output::Send(to, message) => self.mail.push((from, to, message)),
            Output::Response(_, number, outcome) => self.answers.push((number, outcome)),
            Output::Operator(_) | Output::Note(_) => {}
        };
        self.nodes[position].step(self.now, input, route).unwrap();
    }

    /// Performs one random action. Equal RNG states produce the same action in both clusters.
    fn live(&mut self, rng: &mut Rng, number: u64) {
        self.now.mono = self.now.mono + TimeDelta(rng.below(3_000));
        let one = |rng: &mut Rng, of: usize| usize::try_from(rng.below(of as u64)).expect("small");
        let node = one(rng, self.nodes.len());
        let (client, request) = (ClientId(1), RequestNumber(number));
        match rng.below(20) {
            0 => {
                if let Some(deadline) = self.nodes[node].next_deadline() {
                    self.now.mono = self.now.mono.max(deadline);
                    self.step(node, Input::DeadlineReached);
                }
            }
            1..4 => {
                let payload = Bytes::copy_from_slice(&number.to_be_bytes());
                let (class, tags) = (DurabilityClass::Critical, Tags::new());
                self.step(node, Input::Propose(vec![Proposal { client, number: request, class, tags, payload }]));
            }
            4 => {
                let query = Bytes::new();
                let consistency = ReadConsistency::Index;
                self.step(node, Input::Read(vec![ReadRequest { client, number: request, how: consistency, query }]));
            }
            5 if !self.mail.is_empty() => {
                let lost = one(rng, self.mail.len());
                self.mail.remove(lost);
            }
            _ if !self.mail.is_empty() => {
                let index = one(rng, self.mail.len().min(4));
                let (from, to, message) = self.mail.remove(index);
                self.step(to.0 as usize - 1, Input::Receive { from, message });
            }
            _ => {}
        }
    }

    fn looks(&self) -> impl PartialEq + std::fmt::Debug {
        let nodes = self.nodes.iter().map(|node| (node.protocol().status(), node.applied(), node.image()));
        (nodes.collect::<Vec<_>>(), &self.mail, &self.answers)
    }
}

#[test]
fn immediate_executor_matches_reporting_executor() {
    let (mut answered, mut read, mut snapshots, mut leaders) = (0, 0, 0, 0);
    for seed in sweep::seeds(0..60) {
        let (mut reporting, mut immediate) = (World::new(&Effects::new()), World::new(&Effects::immediate()));
        let (mut one, mut other) = (Rng::new(seed, 1), Rng::new(seed, 1));
        for number in 1..600 {
            reporting.live(&mut one, number);
            immediate.live(&mut other, number);
            assert_eq!(immediate.looks(), reporting.looks(), "seed {seed}, step {number}");
        }
        for (_, outcome) in &reporting.answers {
            answered += usize::from(matches!(outcome, Outcome::Applied { .. }));
            read += usize::from(matches!(outcome, Outcome::Read { .. }));
        }
        snapshots += reporting.nodes.iter().filter(|node| node.image().snapshot.is_some()).count();
        leaders += reporting.nodes.iter().filter(|node| node.protocol().role() == Role::Leader).count();
    }
    let is_covered = answered > 100 && read > 20 && snapshots > 20 && leaders > 20;
    assert!(is_covered || !sweep::is_whole(), "{answered} {read} {snapshots} {leaders}");
}
