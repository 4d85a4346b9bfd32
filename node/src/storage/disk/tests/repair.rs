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

use super::{CLUSTER, append_write, formatted_image, last_position, run_count};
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
    Restart(usize),
}

/// The orders in which two crashes can overlap. Each crash may hit any node, including the same one twice.
const CRASH_ORDERS: [[Event; 4]; 3] = {
    use Event::{Crash, Restart};
    [
        [Crash(0), Restart(0), Crash(1), Restart(1)],
        [Crash(0), Crash(1), Restart(0), Restart(1)],
        [Crash(0), Crash(1), Restart(1), Restart(0)],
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
enum NodeState {
    #[default]
    Up,
    Down,
    /// The node restarts as soon as it can.
    Restarting,
}

struct Node {
    executor: Executor<Raft, Stateless>,
    state: NodeState,
    /// The index of the corrupt entry, or the log's base if the snapshot is corrupt.
    hole: Option<LogIndex>,
}

/// A message in flight between the nodes with these indexes.
struct Envelope {
    from: usize,
    to: usize,
    message: Message,
}

struct Simulation {
    config: Config<AllOn>,
    nodes: Vec<Node>,
    network: Vec<Envelope>,
    /// The images that peers have offered so far.
    offered_images: Vec<Image>,
    /// For each committed index, the entry's term and the term in which a node first saw it committed.
    committed: BTreeMap<LogIndex, (Term, Term)>,
    leaders: BTreeMap<Term, usize>,
    strategy: RepairStrategy,
    repairs: u64,
    now: Now,
    rng: Rng,
}

/// The error names the violated property.
type CheckResult = Result<(), &'static str>;

const LOST_ENTRY: &str = "a committed entry is lost";

fn node_id(node: usize) -> NodeId {
    NodeId(node as u32 + 1)
}

fn damage_report(image: &Image) -> Damage {
    let node = image.format.as_ref().unwrap().node;
    let HardState { current_term, voted_for, promise } = image.hard.clone();
    Damage {
        detail: String::new(),
        cluster: CLUSTER,
        node,
        term: current_term,
        vote: voted_for,
        promise,
        last: last_position(image),
        has_peers: true,
    }
}

fn term_at(image: &Image, index: LogIndex) -> Option<Term> {
    image.entries(index, index).first().map(|entry| entry.term)
}

impl Simulation {
    fn new(node_count: usize, strategy: RepairStrategy, seed: u64) -> Self {
        let voters: Vec<_> = (0..node_count).map(node_id).collect();
        let mut rng = Rng::new(seed, 0);
        let mut config = Config::new(voters.clone(), AllOn);
        config.pre_vote = rng.below(2) == 0;
        config.check_quorum = false;
        config.max_entries_per_append = 1 + 7 * rng.below(2) as u32;
        config.snapshots.retained_entries = 0;
        let start = |node| {
            let image = DiskImage::formatted(CLUSTER, node_id(node), Membership::from_voters(voters.clone()));
            let executor = Executor::recover(&config, node_id(node), image, Stateless, rng.bits(), Now::default());
            Node { executor, state: NodeState::Up, hole: None }
        };
        let nodes = (0..node_count).map(start).collect();
        Self {
            config,
            nodes,
            network: Vec::new(),
            offered_images: Vec::new(),
            committed: BTreeMap::new(),
            leaders: BTreeMap::new(),
            strategy,
            repairs: 0,
            now: Now::default(),
            rng,
        }
    }

    fn random_below(&mut self, bound: usize) -> usize {
        self.rng.below(bound as u64) as usize
    }

    /// Steps a node, and checks Election Safety, State Machine Safety and Leader Completeness (Raft paper, Figure 3).
    fn step(&mut self, node: usize, input: Input<Message>) -> CheckResult {
        let Node { executor, state: NodeState::Up, .. } = &mut self.nodes[node] else { return Ok(()) };
        let old_commit_index = executor.protocol().commit_index();
        let send = |output| {
            if let Output::Send(to, message) = output {
                self.network.push(Envelope { from: node, to: to.0 as usize - 1, message });
            }
        };
        executor.step(self.now, input, send).map_err(|_| "a node violated an invariant")?;

        let raft = executor.protocol();
        let image = executor.image();
        for entry in image.entries(old_commit_index.max(image.base.index).next(), raft.commit_index()) {
            let (committed_term, _) = *self.committed.entry(entry.index).or_insert((entry.term, raft.current_term()));
            if committed_term != entry.term {
                return Err(LOST_ENTRY);
            }
        }

        if raft.role() == Role::Leader {
            if *self.leaders.entry(raft.current_term()).or_insert(node) != node {
                return Err("a term has two leaders");
            }
            for (&index, &(term, commit_term)) in self.committed.range(image.base.index.next()..) {
                if commit_term <= raft.current_term() && term_at(&image, index) != Some(term) {
                    return Err(LOST_ENTRY);
                }
            }
        }
        Ok(())
    }

    fn leader(&self) -> Option<usize> {
        let is_running_leader =
            |node: &Node| node.state == NodeState::Up && node.executor.protocol().role() == Role::Leader;
        self.leaders.values().rev().copied().find(|node| is_running_leader(&self.nodes[*node]))
    }

    /// Advances time and lets a random subset of nodes exchange messages. One node's timer fires, and if it is
    /// the leader it may get a command.
    fn run_phase(&mut self) -> CheckResult {
        let node_count = self.nodes.len();
        let wait = TimeDelta::from_millis(400);
        self.now = Now { mono: self.now.mono + wait, wall: self.now.wall + wait };
        let active_node = match self.leader() {
            Some(leader) if self.rng.below(3) > 0 => leader,
            _ => self.random_below(node_count),
        };
        let is_leader = self.leader() == Some(active_node);

        // Choose the nodes that can reach each other.
        let mut group = vec![active_node];
        let group_size = if is_leader && self.random_below(4) > 0 { 2 } else { node_count / 2 + 1 };
        while group.len() < group_size {
            let node = self.random_below(node_count);
            if !group.contains(&node) {
                group.push(node);
            }
        }

        self.step(active_node, Input::DeadlineReached)?;
        if is_leader && self.random_below(2) == 0 {
            self.step(active_node, Input::Propose(vec![Proposal::new(ClientId(1), RequestNumber(1), vec![1])]))?;
        }

        let deliveries = if self.random_below(3) == 0 { 4 } else { 60 };
        for _ in 0..deliveries {
            let mut deliverable = Vec::new();
            for (position, envelope) in self.network.iter().enumerate() {
                if group.contains(&envelope.from) && group.contains(&envelope.to) {
                    deliverable.push(position);
                }
            }
            if deliverable.is_empty() {
                break;
            }
            let position = deliverable[self.random_below(deliverable.len())];
            let Envelope { from, to, message } = self.network.swap_remove(position);
            self.step(to, Input::Receive { from: node_id(from), message })?;
        }

        // The network loses half of the other messages, and delivers the rest late.
        self.network.retain(|_| self.rng.below(2) == 0);
        if self.random_below(8) == 0 {
            self.step(active_node, Input::TakeSnapshot)?;
        }
        self.offered_images.push(self.nodes[active_node].executor.image());
        Ok(())
    }

    fn crash(&mut self, node: usize, corrupts_log: bool) {
        let distance_from_end = self.rng.below(2);
        let Node { executor, state, hole } = &mut self.nodes[node];
        let image = executor.image();
        *state = NodeState::Down;
        if corrupts_log && hole.is_none() {
            *hole = Some(LogIndex(image.last_index().0.saturating_sub(distance_from_end)).max(image.base.index));
        }
    }

    /// The image that a node with a corrupt log restarts from. `None` if it must stay down for now.
    fn repaired_image(&mut self, node: usize, hole: LogIndex) -> Option<Image> {
        let mut local = self.nodes[node].executor.image();
        let running_images =
            || self.nodes.iter().filter(|peer| peer.state == NodeState::Up).map(|peer| peer.executor.image());
        let lacking_peers = running_images()
            .filter(|peer| peer.base.index < hole && term_at(peer, hole) != term_at(&local, hole))
            .count();
        let truncates = match self.strategy {
            RepairStrategy::FromPeer => false,
            RepairStrategy::TruncateAtHole => true,
            RepairStrategy::TruncateIfMajorityLacks => lacking_peers > self.nodes.len() / 2,
        };
        if truncates && hole > local.base.index {
            local.log.retain(|entry| entry.index < hole);
            return Some(local);
        }

        let offered_images = self.offered_images.iter().cloned().chain(running_images());
        let mut accepted: Vec<_> =
            offered_images.filter_map(|peer| repair(&damage_report(&local), peer).ok()).collect();
        if accepted.is_empty() {
            return None;
        }
        let image = accepted.swap_remove(self.random_below(accepted.len()));
        self.repairs += 1;
        Some(Image { incarnation: local.incarnation, ..image })
    }

    fn start_restarting_nodes(&mut self) {
        for node in 0..self.nodes.len() {
            let image = match self.nodes[node] {
                Node { state: NodeState::Restarting, hole: Some(hole), .. } => self.repaired_image(node, hole),
                Node { state: NodeState::Restarting, ref executor, .. } => Some(executor.image()),
                Node { .. } => None,
            };
            if let Some(mut image) = image {
                image.incarnation.0 += 1;
                let executor =
                    Executor::recover(&self.config, node_id(node), image, Stateless, self.rng.bits(), self.now);
                self.nodes[node] = Node { executor, state: NodeState::Up, hole: None };
            }
        }
    }

    fn run_phases(&mut self, count: usize) -> CheckResult {
        for _ in 0..count {
            self.start_restarting_nodes();
            self.run_phase()?;
        }
        Ok(())
    }

    /// Runs one scenario. `case` selects the order, the two nodes, and which crashes corrupt the log.
    fn run_case(&mut self, case: usize) -> CheckResult {
        let node_count = self.nodes.len();
        let order = CRASH_ORDERS[case % 3];
        let corrupts_log = [[true, true], [true, false], [false, true]][case / 3 % 3];
        let victims = [case / 9 % node_count, case / 9 / node_count % node_count];
        self.run_phases(4)?;
        for event in order {
            match event {
                Event::Crash(crash_number) => self.crash(victims[crash_number], corrupts_log[crash_number]),
                Event::Restart(crash_number) if self.nodes[victims[crash_number]].state == NodeState::Down => {
                    self.nodes[victims[crash_number]].state = NodeState::Restarting;
                }
                Event::Restart(_) => {}
            }
            let count = self.random_below(3);
            self.run_phases(count)?;
        }
        self.run_phases(5)
    }
}

/// The peer's log must be at least as up to date as the corrupt one was.
#[test]
#[ignore = "slow without optimisation"]
fn repair_from_peer_keeps_committed_entries() {
    for node_count in [3, 5] {
        let runs = run_count(4) * 225;
        let mut repairs = 0;
        let mut commits = 0;
        for seed in 0..runs {
            let mut simulation = Simulation::new(node_count, RepairStrategy::FromPeer, seed);
            assert_eq!(simulation.run_case(seed as usize), Ok(()), "{node_count} nodes, run {seed}");
            repairs += simulation.repairs;
            commits += simulation.committed.len() as u64;
        }
        println!("{node_count} nodes: {runs} runs, {repairs} repairs, {commits} committed entries");
        assert!(repairs > runs / 2 && commits > runs);
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn truncating_at_hole_loses_committed_entries() {
    for (node_count, strategy) in [(3, RepairStrategy::TruncateAtHole), (5, RepairStrategy::TruncateIfMajorityLacks)] {
        let failing_seed = (0..20_000)
            .find(|seed| Simulation::new(node_count, strategy, *seed).run_case(*seed as usize) == Err(LOST_ENTRY));
        println!("{strategy:?} loses an entry in run {failing_seed:?}");
        assert!(failing_seed.is_some(), "{strategy:?}");
    }
}

#[test]
fn repair_keeps_vote_only_in_same_term() {
    let image = |node, term, vote: Option<u32>| {
        let mut image = formatted_image(node);
        image.hard =
            HardState { current_term: Term(term), voted_for: vote.map(NodeId), promise: TimeDelta(u64::from(node)) };
        image.apply(&append_write(&image, vec![1])).unwrap();
        image
    };
    let local = damage_report(&image(1, 4, Some(2)));
    for (peer_term, expected) in [(3, image(1, 4, Some(2))), (4, image(1, 4, Some(2))), (5, image(1, 5, None))] {
        assert_eq!(repair(&local, image(3, peer_term, Some(3))), Ok(expected));
    }
    assert_eq!(repair(&local, image(1, 4, None)), Err(RepairRejection::Foreign));
    assert_eq!(repair(&Damage { cluster: 8, ..local.clone() }, image(3, 4, None)), Err(RepairRejection::Foreign));
    let without_snapshot = Image { base: local.last, ..formatted_image(3) };
    assert_eq!(repair(&local, without_snapshot), Err(RepairRejection::Incomplete));
}
