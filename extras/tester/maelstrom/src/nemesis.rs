//! Chooses the faults of a run while it observes the cluster.
//!
//! The nemesis starts when the first request succeeds, and scales its faults with the time that this took. It then
//! plays `schedules` and periods of random faults in a random order, and lets the cluster recover after each. It acts
//! only by adding steps to the step queue and by dropping messages, so a replay does not need it. All times are
//! relative to the start of the scenario.

use std::collections::VecDeque;

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{Time, TimeDelta};
use strum::IntoEnumIterator as _;

use super::RaftRequest;
use super::agenda::{StepId, StepQueue};
use super::generate::{self, FaultLevel, KEY_COUNT};
use super::journal::{NodeIndex, Operation};
use super::network::{Link, partition_links};
use super::scenario::{Action, CrashMode, Scenario};
use super::schedules::{Cluster, Instruction, LEADER, Role, Schedule};

const RNG_STREAM: u64 = 0x_4E3E;

/// The time to the first successful request, clamped to this range, serves as an estimate of the election time.
const MIN_ELECTION_TIME: TimeDelta = TimeDelta::from_millis(300);
const MAX_ELECTION_TIME: TimeDelta = TimeDelta::from_secs(3);

/// The time allowed for syncs within a round trip.
const SYNC_ALLOWANCE: TimeDelta = TimeDelta::from_millis(20);

/// How long an instruction waits for a candidate or a leader, in election times.
const LEADER_WAIT_ELECTIONS: u64 = 8;

/// How long the same instructions wait if the nemesis cannot recognize elections, in election times.
const BLIND_WAIT_ELECTIONS: u64 = 2;

/// How long a majority may fail to commit before the nemesis ends the scenario, in election times.
const COMMIT_WAIT_ELECTIONS: u64 = 30;

/// The number of random periods per round of schedules. They take about a third of the time.
const RANDOM_PERIODS: usize = 3;

/// The first value that the nemesis writes. The background load writes smaller values.
const FIRST_VALUE: u64 = 100_000;

/// When one node's message count reaches this, all counts are halved, so that they reflect recent traffic.
const TRAFFIC_LIMIT: u32 = 32;

/// The faults that a run adds to its scenario.
#[derive(Clone, Copy, Debug)]
pub enum FaultSource {
    /// Adds nothing.
    Replay,
    /// Adds faults of this intensity, and the crashes that the scenario allows.
    Generate(FaultLevel),
    /// Like `Generate`, but plays only this episode of an earlier run and then ends the scenario.
    Episode(FaultLevel, Episode),
}

/// One fault schedule or period of random faults that a run has played.
#[derive(Clone, Copy, Debug)]
pub struct Episode {
    /// The start time in that run's scenario.
    pub start: Time,
    kind: EpisodeKind,
    /// Determines the episode's instructions.
    seed: u64,
}

pub(super) struct Nemesis {
    faults: FaultLevel,
    crashes: CrashMode,
    until: Time,
    cluster: Cluster,
    rng: Rng,
    /// One round of episodes.
    round: Vec<EpisodeKind>,
    /// The rest of the current round, last episode first.
    upcoming_episodes: Vec<EpisodeKind>,
    /// The episode of `FaultSource::Episode`.
    sole_episode: Option<Episode>,
    pub(super) played_episodes: Vec<Episode>,
    /// `None` while the cluster recovers.
    episode: Option<EpisodeKind>,
    instructions: VecDeque<Instruction>,
    /// The instruction that waits for the cluster, with its deadline.
    blocked: Option<(Instruction, Time)>,
    /// When `advance` must be called next. `None` until the first request has succeeded.
    pub(super) wake_at: Option<Time>,
    /// The nodes, indexed by role.
    nodes: Vec<NodeIndex>,
    /// The faults that last until an instruction or the end of the episode ends them.
    active_faults: Vec<(StepId, Action)>,
    /// The keys of the current episode, beginning with the one for `Instruction::Write`. No other request changes them,
    /// so the closing reads detect a lost write.
    keys: std::ops::RangeInclusive<u64>,
    write_count: u64,
    observations: Observations,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EpisodeKind {
    Random,
    Scheduled(Schedule),
}

#[derive(Default)]
struct Observations {
    /// The highest term in which a node has led, and that node.
    leader: Option<(u64, NodeIndex)>,
    /// The number of recent messages from each node.
    traffic: Vec<u32>,
    /// The leader's term when the blocked instruction began.
    initial_term: Option<u64>,
    /// Whether the node of the blocked instruction has requested votes.
    has_campaigned: bool,
    /// Whether the blocked instruction has seen what it waits for.
    is_satisfied: bool,
}

/// Ends the scenario before its `until`.
pub(super) struct EarlyEnd {
    /// The nodes to isolate in the closing phase.
    pub(super) outage: Vec<NodeIndex>,
}

impl Nemesis {
    /// Returns `None` if no fault is enabled.
    pub(super) fn new(scenario: &Scenario, source: FaultSource) -> Option<Self> {
        let (faults, sole_episode) = match source {
            FaultSource::Replay => return None,
            FaultSource::Generate(faults) => (faults, None),
            FaultSource::Episode(faults, episode) => (faults, Some(episode)),
        };
        let faults = if scenario.nodes == 1 { FaultLevel::None } else { faults };
        if faults == FaultLevel::None && scenario.crashes == CrashMode::None {
            return None;
        }

        let nodes = scenario.nodes as usize;
        let round_trip = TimeDelta(2 * scenario.latency.0 + SYNC_ALLOWANCE.0);
        let schedules = Schedule::iter().filter(|schedule| schedule.is_enabled(scenario, faults));
        Some(Self {
            faults,
            crashes: scenario.crashes,
            until: scenario.until,
            cluster: Cluster { nodes, election_time: MIN_ELECTION_TIME, round_trip },
            rng: Rng::new(scenario.seed, RNG_STREAM),
            round: schedules.map(EpisodeKind::Scheduled).chain([EpisodeKind::Random; RANDOM_PERIODS]).collect(),
            upcoming_episodes: Vec::new(),
            sole_episode,
            played_episodes: Vec::new(),
            episode: None,
            instructions: VecDeque::new(),
            blocked: None,
            wake_at: None,
            nodes: (0..scenario.nodes).map(NodeIndex).collect(),
            active_faults: Vec::new(),
            keys: KEY_COUNT as u64..=KEY_COUNT as u64,
            write_count: 0,
            observations: Observations { traffic: vec![0; nodes], ..Observations::default() },
        })
    }

    /// Whether messages are currently lost and delayed at random.
    pub(super) fn is_lossy(&self) -> bool {
        self.faults == FaultLevel::Heavy && self.episode == Some(EpisodeKind::Random)
    }

    /// Observes a message. Returns whether it must be dropped.
    pub(super) fn on_message(&mut self, now: Time, (from, to): Link, request: Option<RaftRequest>) -> bool {
        self.observations.record_message(from, request);
        let Some((instruction, _)) = &self.blocked else { return false };
        let Some(request) = request else { return false };

        let initial_term = self.observations.initial_term;
        match (instruction, request) {
            (Instruction::Elect(_), RaftRequest::Append { term }) if Some(term) > initial_term => {
                self.mark_satisfied(now);
                true
            }
            (Instruction::Transfer(role), RaftRequest::Append { term })
                if from == self.nodes[*role] && Some(term) >= initial_term =>
            {
                self.mark_satisfied(now);
                true
            }
            (Instruction::AwaitCandidate(role), RaftRequest::Vote) if from == self.nodes[*role] => {
                self.mark_satisfied(now);
                false
            }
            // The successor times out first. With pre-votes, it wins only after the others have lost the leader too.
            (Instruction::Transfer(role), RaftRequest::Append { .. }) => {
                to == self.nodes[*role] || self.observations.has_campaigned
            }
            (Instruction::Transfer(role), RaftRequest::Vote) => {
                let is_successor = from == self.nodes[*role];
                if is_successor {
                    self.observations.has_campaigned = true;
                }
                !is_successor
            }
            _ => false,
        }
    }

    /// Observes a request that the cluster has served.
    pub(super) fn on_success(&mut self, now: Time, operation: Operation) {
        let is_awaited = matches!(operation, Operation::Write { key, .. } if key == *self.keys.end());
        if self.wake_at.is_none() {
            self.cluster.election_time = TimeDelta(now.0).clamp(MIN_ELECTION_TIME, MAX_ELECTION_TIME);
            self.wake_at = Some(now + self.cluster.election_time);
        } else if is_awaited && matches!(self.blocked, Some((Instruction::Commit(_), _))) {
            self.mark_satisfied(now);
        }
    }

    /// Executes instructions until one has to wait.
    pub(super) fn advance(&mut self, now: Time, step_queue: &mut StepQueue) -> Result<(), EarlyEnd> {
        loop {
            if let Some(wake_at) = self.poll_blocked_instruction(now, step_queue)? {
                self.wake_at = Some(wake_at);
                return Ok(());
            }
            match self.instructions.pop_front() {
                Some(instruction) => self.execute(now, instruction, step_queue),
                None if self.episode.is_some() => self.begin_recovery(now, step_queue),
                None if self.sole_episode.is_some() && !self.played_episodes.is_empty() => {
                    return Err(EarlyEnd { outage: self.choose_outage() });
                }
                None => self.begin_episode(now, step_queue),
            }
        }
    }

    /// Chooses the nodes to isolate at the end of the scenario: the largest minority that includes the leader.
    pub(super) fn choose_outage(&mut self) -> Vec<NodeIndex> {
        if self.wake_at.is_none() || self.faults == FaultLevel::None || self.cluster.nodes < 3 {
            return Vec::new();
        }
        // A majority that is trying to commit keeps its members, in case it is stuck.
        if let Some((Instruction::Commit(majority), _)) = &self.blocked
            && majority.len() < self.cluster.nodes
        {
            return self.nodes_in_roles(&self.cluster.roles_except(majority));
        }
        self.assign_role_to_leader(LEADER);
        self.nodes_in_roles(&self.cluster.minority())
    }

    fn mark_satisfied(&mut self, now: Time) {
        self.observations.is_satisfied = true;
        // The steps of the current instant have already begun.
        self.wake_at = Some(now + TimeDelta(1));
    }

    /// Advances the blocked instruction. Returns the time of the next poll, or `None` once it has completed.
    fn poll_blocked_instruction(&mut self, now: Time, step_queue: &mut StepQueue) -> Result<Option<Time>, EarlyEnd> {
        let Some((instruction, deadline)) = self.blocked.clone() else { return Ok(None) };
        match instruction {
            Instruction::Elect(role) if self.observations.is_satisfied => self.assign_role_to_leader(role),
            _ if self.observations.is_satisfied => {}
            Instruction::Commit(majority) if now >= deadline => {
                // The majority may be stuck. The closing phase gives it much more time, and decides.
                return Err(EarlyEnd { outage: self.nodes_in_roles(&self.cluster.roles_except(&majority)) });
            }
            Instruction::Commit(majority) => {
                // Followers need not forward requests, and the presumed leader may be wrong, so all nodes get a turn.
                let members = self.nodes_in_roles(&majority);
                let leader = self.observations.presumed_leader();
                let random_member = members[self.rng.below(members.len() as u64) as usize];
                let prefers_leader = members.contains(&leader) && self.rng.below(4) > 0;
                let node = if prefers_leader { leader } else { random_member };
                self.send_write(now, node, *self.keys.end(), step_queue);
                return Ok(Some(now + self.cluster.heartbeat_time()));
            }
            _ if now < deadline => return Ok(Some(deadline)),
            _ => {}
        }
        self.blocked = None;
        Ok(None)
    }

    fn execute(&mut self, now: Time, instruction: Instruction, step_queue: &mut StepQueue) {
        let duration = self.until - now;
        match instruction {
            Instruction::Wait(duration) => self.block_until(instruction, now + duration),
            Instruction::Partition(side) => {
                self.execute(now, Instruction::Heal, step_queue);
                let links = partition_links(self.nodes.len() as u32, &self.nodes_in_roles(&side));
                self.start_fault(now, Action::Cut(links, duration), step_queue);
            }
            Instruction::Heal => self.end_faults(now, step_queue, |fault| matches!(fault, Action::Cut(..))),
            Instruction::Hold { from, to, window } => {
                let mut links = Vec::new();
                for sender in &from {
                    for receiver in &to {
                        links.push((self.nodes[*sender], self.nodes[*receiver]));
                    }
                }
                self.start_fault(now, Action::Hold { links, window, duration }, step_queue);
            }
            Instruction::Release => self.end_faults(now, step_queue, |fault| matches!(fault, Action::Hold { .. })),
            Instruction::Pause(nodes) => {
                self.start_fault(now, Action::Pause(self.nodes_in_roles(&nodes), duration), step_queue)
            }
            Instruction::Crash { nodes, at_sync } => {
                let nodes = self.nodes_in_roles(&nodes);
                self.start_fault(now, Action::Crash { nodes, at_sync, duration }, step_queue);
            }
            Instruction::Recover(role) => {
                let node = self.nodes[role];
                self.end_faults(now, step_queue, |fault| match fault {
                    Action::Pause(nodes, _) | Action::Crash { nodes, .. } => nodes.contains(&node),
                    _ => false,
                });
            }
            Instruction::Write(role) => self.send_write(now, self.nodes[role], *self.keys.start(), step_queue),
            Instruction::Read(role) => {
                for key in self.keys.clone() {
                    step_queue.add(now, Action::Request(self.nodes[role], Operation::Read { key }));
                }
            }
            Instruction::Commit(_) => {
                self.keys = *self.keys.start()..=self.keys.end() + 1;
                self.block_until(instruction, now + self.cluster.election_times(COMMIT_WAIT_ELECTIONS));
            }
            Instruction::AwaitCandidate(_) | Instruction::Elect(_) | Instruction::Transfer(_) => {
                let timeout =
                    if self.observations.leader.is_some() { LEADER_WAIT_ELECTIONS } else { BLIND_WAIT_ELECTIONS };
                self.block_until(instruction, now + self.cluster.election_times(timeout));
            }
            Instruction::Inject(fault) => {
                if let Some(action) = fault.resolve(self.nodes.len() as u32, self.observations.presumed_leader()) {
                    self.start_fault(now, action, step_queue);
                }
            }
        }
    }

    fn begin_episode(&mut self, now: Time, step_queue: &mut StepQueue) {
        if self.upcoming_episodes.is_empty() {
            self.upcoming_episodes.clone_from(&self.round);
            shuffle(&mut self.upcoming_episodes, &mut self.rng);
            // Even a run with a single episode must expose a node that stores nothing.
            self.upcoming_episodes.sort_by_key(|kind| *kind == EpisodeKind::Scheduled(Schedule::Blackout));
        }

        shuffle(&mut self.nodes, &mut self.rng);
        self.assign_role_to_leader(LEADER);
        let first_key = self.keys.end() + 1;
        self.keys = first_key..=first_key;

        let kind = self.upcoming_episodes.pop().unwrap_or(EpisodeKind::Random);
        let episode = self.sole_episode.unwrap_or(Episode { start: now, kind, seed: self.rng.bits() });
        let mut rng = Rng::new(episode.seed, RNG_STREAM);
        self.played_episodes.push(Episode { start: now, ..episode });
        self.episode = Some(episode.kind);

        if let EpisodeKind::Scheduled(schedule) = episode.kind {
            step_queue.suppresses_load = true;
            // Requests in flight complete before the schedule, and its last instruction has time to take effect.
            let settling_wait = Instruction::Wait(self.cluster.heartbeat_time());
            self.instructions.push_back(settling_wait.clone());
            self.instructions.extend(schedule.instructions(self.cluster, &mut rng));
            self.instructions.push_back(settling_wait);
        } else {
            self.instructions.extend(generate::random_period(self.cluster, self.faults, self.crashes, &mut rng));
        }
    }

    fn begin_recovery(&mut self, now: Time, step_queue: &mut StepQueue) {
        self.end_faults(now, step_queue, |_| true);
        self.episode = None;
        step_queue.suppresses_load = false;
        // A member that returns with a higher term deposes the leader, so an immediate commit would prove little.
        self.instructions.push_back(Instruction::Wait(self.cluster.heartbeat_time()));
        self.instructions.push_back(Instruction::Commit(self.cluster.all_roles()));
    }

    fn block_until(&mut self, instruction: Instruction, deadline: Time) {
        self.blocked = Some((instruction, deadline));
        self.observations.initial_term = self.observations.leader.map(|(term, _)| term);
        self.observations.has_campaigned = false;
        self.observations.is_satisfied = false;
    }

    fn start_fault(&mut self, now: Time, fault: Action, step_queue: &mut StepQueue) {
        let id = step_queue.add(now, fault.clone());
        self.active_faults.push((id, fault));
    }

    fn end_faults(&mut self, now: Time, step_queue: &mut StepQueue, is_selected: impl Fn(&Action) -> bool) {
        for (id, _) in self.active_faults.extract_if(.., |(_, fault)| is_selected(fault)) {
            step_queue.end_early(id, now);
        }
    }

    fn send_write(&mut self, now: Time, node: NodeIndex, key: u64, step_queue: &mut StepQueue) {
        step_queue.add(now, Action::Request(node, Operation::Write { key, value: FIRST_VALUE + self.write_count }));
        self.write_count += 1;
    }

    fn assign_role_to_leader(&mut self, role: Role) {
        let leader = self.observations.presumed_leader();
        if let Some(position) = self.nodes.iter().position(|node| *node == leader) {
            self.nodes.swap(position, role);
        }
    }

    fn nodes_in_roles(&self, roles: &[Role]) -> Vec<NodeIndex> {
        let mut nodes: Vec<_> = roles.iter().map(|role| self.nodes[*role]).collect();
        nodes.sort_unstable();
        nodes
    }
}

impl Observations {
    fn record_message(&mut self, from: NodeIndex, request: Option<RaftRequest>) {
        if let Some(RaftRequest::Append { term }) = request
            && self.leader.is_none_or(|(highest, _)| term > highest)
        {
            self.leader = Some((term, from));
        }
        self.traffic[from.0 as usize] += 1;
        if self.traffic.contains(&TRAFFIC_LIMIT) {
            for count in &mut self.traffic {
                *count /= 2;
            }
        }
    }

    /// The leader of the highest term or, if no message is recognized, the node that sends the most messages.
    fn presumed_leader(&self) -> NodeIndex {
        if let Some((_, leader)) = self.leader {
            return leader;
        }
        let busiest = (0..).zip(&self.traffic).max_by_key(|(_, count)| **count);
        NodeIndex(busiest.map_or(0, |(node, _)| node))
    }
}

fn shuffle<T>(items: &mut [T], rng: &mut Rng) {
    items.sort_by_cached_key(|_| rng.bits());
}
