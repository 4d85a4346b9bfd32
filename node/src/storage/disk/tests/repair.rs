//! Randomized tests of log repair, with real Raft nodes, random partitions and two crashes. No node is Byzantine.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_core::entry::{EntryRef, Proposal};
use quorumscope_core::executor::{Executor, LogApplier, Output};
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{ApplyResult, Input, Role};
use quorumscope_core::protocols::raft::{AllOn, Config, HardState, Message, Raft};
use quorumscope_core::rng::Rng;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{ClientId, Digest, LogIndex, NodeId, Now, RequestNumber, Term, TimeDelta};

use super::{CLUSTER, append, count, formatted, last};
use crate::storage::disk::Damage;
use crate::storage::disk::RepairRejection;
use crate::storage::disk::repair;

type Image = DiskImage<HardState>;

/// The repair strategy of a node with a corrupt log.
#[derive(Clone, Copy, Debug, PartialEq)]
enum RepairStrategy {
    /// Calls [`repair`] with a peer's image, which may be stale.
    FromPeer,
    /// Unsafe: truncates the log at the hole.
    TruncateAtHole,
    /// Unsafe: truncates the log at the hole if a majority lacks that entry. Otherwise acts like `FromPeer`.
    TruncateIfMajorityLacks,
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Crash(usize),
    Return(usize),
}

/// The orders in which two crashes can overlap. Each crash may hit any node, including the same one twice.
const ORDERS: [[Event; 4]; 3] = {
    use Event::{Crash, Return};
    [
        [Crash(0), Return(0), Crash(1), Return(1)],
        [Crash(0), Crash(1), Return(0), Return(1)],
        [Crash(0), Crash(1), Return(1), Return(0)],
    ]
};

/// An empty state machine, since only the log matters here.
struct Stateless;

impl LogApplier for Stateless {
    fn apply(&mut self, _: EntryRef<'_>) -> Option<ApplyResult> {
        None
    }

    fn read(&self, _: &[u8]) -> Bytes {
        Bytes::new()
    }

    fn snapshot(&self, _: Option<&[u64]>) -> (Digest, Bytes) {
        (Digest(0), Bytes::from_static(b"state"))
    }

    fn restore(&mut self, _: &Snapshot) -> Result<(), InvalidSnapshot> {
        Ok(())
    }
}

#[derive(Clone, Copy, Default, PartialEq)]
enum State {
    #[default]
    Up,
    Down,
    /// The node restarts as soon as it can.
    Returning,
}

struct Node {
    executor: Executor<Raft, Stateless>,
    state: State,
    /// The index of the corrupt entry, or the log's base if the snapshot is corrupt.
    hole: Option<LogIndex>,
}

struct Run {
    config: Config<AllOn>,
    nodes: Vec<Node>,
    network: Vec<(usize, usize, Message)>,
    /// The images that peers have offered so far.
    offers: Vec<Image>,
    /// For each committed index, the entry's term and the term in which a node first saw it committed.
    committed: BTreeMap<LogIndex, (Term, Term)>,
    leaders: BTreeMap<Term, usize>,
    strategy: RepairStrategy,
    repairs: u64,
    now: Now,
    rng: Rng,
}

/// The error names the violated property.
type Checked = Result<(), &'static str>;

const LOST: &str = "a committed entry is lost";

fn id(node: usize) -> NodeId {
    NodeId(node as u32 + 1)
}

fn damage(image: &Image) -> Damage {
    let node = image.format.as_ref().unwrap().node;
    let HardState { current_term, voted_for, promise } = image.hard.clone();
    Damage {
        detail: String::new(),
        cluster: CLUSTER,
        node,
        term: current_term,
        vote: voted_for,
        promise,
        last: last(image),
        has_peers: true,
    }
}

fn term_at(image: &Image, index: LogIndex) -> Option<Term> {
    image.entries(index, index).first().map(|entry| entry.term)
}

impl Run {
    fn new(size: usize, strategy: RepairStrategy, seed: u64) -> Self {
        let voters: Vec<_> = (0..size).map(id).collect();
        let mut rng = Rng::new(seed, 0);
        let mut config = Config::new(voters.clone(), AllOn);
        config.pre_vote = rng.below(2) == 0;
        config.check_quorum = false;
        config.max_entries_per_append = 1 + 7 * rng.below(2) as u32;
        config.snapshots.retained_entries = 0;
        let start = |node| {
            let image = DiskImage::formatted(CLUSTER, id(node), Membership::from_voters(voters.clone()));
            let executor = Executor::recover(&config, id(node), image, Stateless, rng.bits(), Now::default());
            Node { executor, state: State::Up, hole: None }
        };
        let nodes = (0..size).map(start).collect();
        Self {
            config,
            nodes,
            network: Vec::new(),
            offers: Vec::new(),
            committed: BTreeMap::new(),
            leaders: BTreeMap::new(),
            strategy,
            repairs: 0,
            now: Now::default(),
            rng,
        }
    }

    fn generate(&mut self, bound: usize) -> usize {
        self.rng.below(bound as u64) as usize
    }

    /// Steps a node, and checks Election Safety, State Machine Safety and Leader Completeness (Raft paper, Figure 3).
    fn step(&mut self, node: usize, input: Input<Message>) -> Checked {
        let Node { executor, state: State::Up, .. } = &mut self.nodes[node] else { return Ok(()) };
        let before = executor.protocol().commit_index();
        let send = |output| {
            if let Output::Send(to, message) = output {
                self.network.push((node, to.0 as usize - 1, message));
            }
        };
        executor.step(self.now, input, send).map_err(|_| "a node violated an invariant")?;
        let raft = executor.protocol();
        let image = executor.image();
        for entry in image.entries(before.max(image.base.index).next(), raft.commit_index()) {
            let (committed_term, _) = *self.committed.entry(entry.index).or_insert((entry.term, raft.current_term()));
            if committed_term != entry.term {
                return Err(LOST);
            }
        }
        if raft.role() == Role::Leader {
            if *self.leaders.entry(raft.current_term()).or_insert(node) != node {
                return Err("a term has two leaders");
            }
            for (&index, &(term, commit_term)) in self.committed.range(image.base.index.next()..) {
                if commit_term <= raft.current_term() && term_at(&image, index) != Some(term) {
                    return Err(LOST);
                }
            }
        }
        Ok(())
    }

    fn leader(&self) -> Option<usize> {
        let leads = |node: &Node| node.state == State::Up && node.executor.protocol().role() == Role::Leader;
        self.leaders.values().rev().copied().find(|node| leads(&self.nodes[*node]))
    }

    /// Advances time and lets a random subset of nodes exchange messages. The first node's timer fires, and if it is
    /// the leader it may get a command.
    fn phase(&mut self) -> Checked {
        let size = self.nodes.len();
        let wait = TimeDelta::from_millis(400);
        self.now = Now { mono: self.now.mono + wait, wall: self.now.wall + wait };
        let first = match self.leader() {
            Some(leader) if self.rng.below(3) > 0 => leader,
            _ => self.generate(size),
        };
        let is_leader = self.leader() == Some(first);
        let mut group = vec![first];
        let group_size = if is_leader && self.generate(4) > 0 { 2 } else { size / 2 + 1 };
        while group.len() < group_size {
            let node = self.generate(size);
            if !group.contains(&node) {
                group.push(node);
            }
        }
        self.step(first, Input::DeadlineReached)?;
        if is_leader && self.generate(2) == 0 {
            self.step(first, Input::Propose(vec![Proposal::new(ClientId(1), RequestNumber(1), vec![1])]))?;
        }
        let deliveries = if self.generate(3) == 0 { 4 } else { 60 };
        for _ in 0..deliveries {
            let is_inside_group =
                |(_, (from, to, _)): &(usize, &(usize, usize, _))| group.contains(from) && group.contains(to);
            let ready: Vec<_> =
                self.network.iter().enumerate().filter(is_inside_group).map(|(position, _)| position).collect();
            if ready.is_empty() {
                break;
            }
            let position = ready[self.generate(ready.len())];
            let (from, to, message) = self.network.swap_remove(position);
            self.step(to, Input::Receive { from: id(from), message })?;
        }
        // The network loses half of the other messages, and delivers the rest late.
        self.network.retain(|_| self.rng.below(2) == 0);
        if self.generate(8) == 0 {
            self.step(first, Input::TakeSnapshot)?;
        }
        self.offers.push(self.nodes[first].executor.image());
        Ok(())
    }

    fn crash(&mut self, node: usize, damaged: bool) {
        let back = self.rng.below(2);
        let Node { executor, state, hole } = &mut self.nodes[node];
        let image = executor.image();
        *state = State::Down;
        if damaged && hole.is_none() {
            *hole = Some(LogIndex(image.last_index().0.saturating_sub(back)).max(image.base.index));
        }
    }

    /// The image that a node with a corrupt log restarts from. `None` if it must stay down for now.
    fn repaired(&mut self, node: usize, hole: LogIndex) -> Option<Image> {
        let mut local = self.nodes[node].executor.image();
        let running_images =
            || self.nodes.iter().filter(|peer| peer.state == State::Up).map(|peer| peer.executor.image());
        let lacking = running_images()
            .filter(|peer| peer.base.index < hole && term_at(peer, hole) != term_at(&local, hole))
            .count();
        let truncates = match self.strategy {
            RepairStrategy::FromPeer => false,
            RepairStrategy::TruncateAtHole => true,
            RepairStrategy::TruncateIfMajorityLacks => lacking > self.nodes.len() / 2,
        };
        if truncates && hole > local.base.index {
            local.log.retain(|entry| entry.index < hole);
            return Some(local);
        }
        let offers = self.offers.iter().cloned().chain(running_images());
        let mut accepted: Vec<_> = offers.filter_map(|peer| repair(&damage(&local), peer).ok()).collect();
        if accepted.is_empty() {
            return None;
        }
        let image = accepted.swap_remove(self.generate(accepted.len()));
        self.repairs += 1;
        Some(Image { incarnation: local.incarnation, ..image })
    }

    fn start_returning_nodes(&mut self) {
        for node in 0..self.nodes.len() {
            let image = match self.nodes[node] {
                Node { state: State::Returning, hole: Some(hole), .. } => self.repaired(node, hole),
                Node { state: State::Returning, ref executor, .. } => Some(executor.image()),
                Node { .. } => None,
            };
            if let Some(mut image) = image {
                image.incarnation.0 += 1;
                let executor = Executor::recover(&self.config, id(node), image, Stateless, self.rng.bits(), self.now);
                self.nodes[node] = Node { executor, state: State::Up, hole: None };
            }
        }
    }

    fn phases(&mut self, count: usize) -> Checked {
        for _ in 0..count {
            self.start_returning_nodes();
            self.phase()?;
        }
        Ok(())
    }

    /// Runs one scenario. `case` selects the order, the two nodes, and which crashes corrupt the log.
    fn explore(&mut self, case: usize) -> Checked {
        let size = self.nodes.len();
        let order = ORDERS[case % 3];
        let damaged = [[true, true], [true, false], [false, true]][case / 3 % 3];
        let victims = [case / 9 % size, case / 9 / size % size];
        self.phases(4)?;
        for event in order {
            match event {
                Event::Crash(which) => self.crash(victims[which], damaged[which]),
                Event::Return(which) if self.nodes[victims[which]].state == State::Down => {
                    self.nodes[victims[which]].state = State::Returning;
                }
                Event::Return(_) => {}
            }
            let count = self.generate(3);
            self.phases(count)?;
        }
        self.phases(5)
    }
}

/// The peer's log must be at least as up to date as the corrupt one was.
#[test]
fn repair_from_peer_keeps_committed_entries() {
    for size in [3, 5] {
        let runs = count(4) * 225;
        let mut repairs = 0;
        let mut commits = 0;
        for seed in 0..runs {
            let mut run = Run::new(size, RepairStrategy::FromPeer, seed);
            assert_eq!(run.explore(seed as usize), Ok(()), "{size} nodes, run {seed}");
            repairs += run.repairs;
            commits += run.committed.len() as u64;
        }
        println!("{size} nodes: {runs} runs, {repairs} repairs, {commits} committed entries");
        assert!(repairs > runs / 2 && commits > runs);
    }
}

#[test]
fn truncating_at_hole_loses_committed_entries() {
    for (size, strategy) in [(3, RepairStrategy::TruncateAtHole), (5, RepairStrategy::TruncateIfMajorityLacks)] {
        let failing_seed =
            (0..20_000).find(|seed| Run::new(size, strategy, *seed).explore(*seed as usize) == Err(LOST));
        println!("{strategy:?} loses an entry in run {failing_seed:?}");
        assert!(failing_seed.is_some(), "{strategy:?}");
    }
}

#[test]
fn repair_keeps_vote_only_in_same_term() {
    let image = |node, term, vote: Option<u32>| {
        let mut image = formatted(node);
        image.hard =
            HardState { current_term: Term(term), voted_for: vote.map(NodeId), promise: TimeDelta(u64::from(node)) };
        image.apply(&append(&image, vec![1])).unwrap();
        image
    };
    let local = damage(&image(1, 4, Some(2)));
    for (peer_term, expected) in [(3, image(1, 4, Some(2))), (4, image(1, 4, Some(2))), (5, image(1, 5, None))] {
        assert_eq!(repair(&local, image(3, peer_term, Some(3))), Ok(expected));
    }
    assert_eq!(repair(&local, image(1, 4, None)), Err(RepairRejection::Foreign));
    assert_eq!(repair(&Damage { cluster: 8, ..local.clone() }, image(3, 4, None)), Err(RepairRejection::Foreign));
    let without_snapshot = Image { base: local.last, ..formatted(3) };
    assert_eq!(repair(&local, without_snapshot), Err(RepairRejection::Incomplete));
}
