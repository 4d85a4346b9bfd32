//! Fault schedules for interleavings that random faults rarely produce.
//!
//! A schedule is a list of instructions for the nemesis, and starts on a healthy cluster without background load. It
//! only injects faults that every consensus protocol must tolerate. So a schedule that does not unfold as described,
//! for example because the program is not Raft, can miss a bug but cannot fail a correct program.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::TimeDelta;
use strum::EnumIter;

use super::generate::{FaultLevel, PlannedFault};
use super::scenario::{CrashMode, Scenario};
use Instruction::{
    AwaitCandidate, Commit, Crash, Elect, Heal, Hold, Partition, Pause, Read, Recover, Release, Transfer, Wait, Write,
};

/// A position in the nemesis's list of nodes, which is shuffled for each schedule.
pub(super) type Role = usize;

/// The node that leads when the schedule starts.
pub(super) const LEADER: Role = 0;
/// The node that competes with `LEADER`.
const RIVAL: Role = 1;
/// The first of the remaining nodes, which mostly just vote.
const VOTER: Role = 2;

/// The sizes of a burst of writes. The larger ones exceed common limits on the entries per message.
const BURST_SIZES: [usize; 4] = [3, 12, 40, 72];

/// The number of writes whose responses `Schedule::OldResponses` holds back.
const HELD_WRITES: usize = 8;

/// One step of a schedule.
#[derive(Clone, Debug)]
pub(super) enum Instruction {
    Wait(TimeDelta),
    /// Replaces the current partition with one between these nodes and the others.
    Partition(Vec<Role>),
    /// Ends the current partition.
    Heal,
    /// Holds the messages that are sent on these links within `window`, until `Release`.
    Hold {
        from: Vec<Role>,
        to: Vec<Role>,
        window: TimeDelta,
    },
    Release,
    Pause(Vec<Role>),
    Crash {
        nodes: Vec<Role>,
        at_sync: bool,
    },
    /// Ends the pause or crash that includes this node.
    Recover(Role),
    /// Sends a write to this node, without waiting for the response.
    Write(Role),
    /// Sends this node a read of each key that the schedule has written.
    Read(Role),
    /// Retries a write to a new key until one of these nodes serves it. They must be a connected majority.
    Commit(Vec<Role>),
    /// Waits until this node requests votes.
    AwaitCandidate(Role),
    /// Waits for a new leader, drops its first messages, and gives it this role.
    Elect(Role),
    /// Drops the messages that keep this node from winning an election, and then its first messages as the leader.
    Transfer(Role),
    /// Starts a random fault.
    Inject(PlannedFault),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter)]
pub(super) enum Schedule {
    /// Some members move between the two sides of a partition, so the majority alternates.
    ChangingSides,
    /// A member with a stale log returns as the leader fails, and later leads.
    LaggingMember,
    /// A leader is elected again, and then receives responses from its first term.
    OldResponses,
    /// A candidate receives votes from an earlier election.
    OldVotes,
    /// Followers receive an old request after newer ones, just as the leader fails.
    OldRequests,
    /// A deposed leader is asked to read (Raft thesis, §6.4).
    DeposedRead,
    /// A new leader is asked to read an entry that it does not yet know to be committed (Raft thesis, §6.4).
    SuccessorRead,
    /// An entry of an old term reaches a majority and is then overwritten (Raft paper, Figure 8).
    Figure8,
    /// Two candidates campaign in one term, and the requests of the second arrive after the first has won.
    RivalCandidates,
    /// Like `RivalCandidates`, but the voters restart between the two requests.
    RestartedVoters,
    /// Like `LaggingMember`, but the member restarts while its log is stale.
    RestartedMember,
    /// All nodes crash directly after a write is acknowledged.
    Blackout,
    /// The followers crash while they sync an entry, and the leader crashes once any responses have arrived.
    CrashDuringSync,
}

/// The cluster's size and speed, which determine the instructions of a schedule.
#[derive(Clone, Copy)]
pub(super) struct Cluster {
    pub(super) nodes: usize,
    /// An estimate of the time that an election takes.
    pub(super) election_time: TimeDelta,
    /// The time for a request and its response, including a few syncs.
    pub(super) round_trip: TimeDelta,
}

impl Schedule {
    /// Whether the schedule uses only the faults that the user has enabled.
    pub(super) fn is_enabled(self, scenario: &Scenario, faults: FaultLevel) -> bool {
        let has_crashes = scenario.crashes != CrashMode::None;
        match self {
            Self::Blackout => has_crashes,
            _ if scenario.nodes < 3 => false,
            Self::CrashDuringSync => has_crashes,
            Self::RestartedMember | Self::RestartedVoters => has_crashes && faults == FaultLevel::Heavy,
            Self::ChangingSides => faults != FaultLevel::None,
            Self::LaggingMember
            | Self::OldResponses
            | Self::OldVotes
            | Self::OldRequests
            | Self::DeposedRead
            | Self::SuccessorRead
            | Self::Figure8
            | Self::RivalCandidates => faults == FaultLevel::Heavy,
        }
    }

    pub(super) fn instructions(self, cluster: Cluster, rng: &mut Rng) -> Vec<Instruction> {
        match self {
            Self::ChangingSides => cluster.changing_sides(),
            Self::LaggingMember => {
                let burst = BURST_SIZES[rng.below(BURST_SIZES.len() as u64) as usize];
                cluster.lagging_member(burst, false)
            }
            Self::RestartedMember => {
                let burst = rng.below(2) as usize;
                cluster.lagging_member(burst, true)
            }
            Self::SuccessorRead => cluster.successor_read(),
            Self::OldResponses => cluster.old_responses(),
            Self::OldVotes => cluster.old_votes(),
            Self::OldRequests => cluster.old_requests(),
            Self::DeposedRead => {
                let is_paused = rng.below(2) == 0;
                cluster.deposed_read(is_paused)
            }
            Self::Figure8 => cluster.figure_8(),
            Self::RivalCandidates => cluster.rival_candidates(false),
            Self::RestartedVoters => cluster.rival_candidates(true),
            Self::Blackout => cluster.blackout(),
            Self::CrashDuringSync => cluster.crash_during_sync(),
        }
    }
}

impl Cluster {
    pub(super) fn all_roles(self) -> Vec<Role> {
        (0..self.nodes).collect()
    }

    pub(super) fn roles_except(self, excluded: &[Role]) -> Vec<Role> {
        (0..self.nodes).filter(|role| !excluded.contains(role)).collect()
    }

    /// The largest minority that includes `LEADER`.
    pub(super) fn minority(self) -> Vec<Role> {
        self.roles_except(&self.majority_with(RIVAL))
    }

    /// Long enough for a heartbeat and its response, and too short for an election timeout.
    pub(super) fn heartbeat_time(self) -> TimeDelta {
        TimeDelta(self.election_time.0 / 4 + self.round_trip.0)
    }

    /// The smallest majority that consists of `first` and voters.
    fn majority_with(self, first: Role) -> Vec<Role> {
        [first].into_iter().chain((VOTER..).take(self.nodes / 2)).collect()
    }

    pub(super) fn election_times(self, count: u64) -> TimeDelta {
        TimeDelta(self.election_time.0 * count)
    }

    /// Crashes and restarts `nodes`, which must include `LEADER`.
    fn crash_and_restart(self, nodes: Vec<Role>) -> [Instruction; 3] {
        [Crash { nodes, at_sync: false }, Wait(self.round_trip), Recover(LEADER)]
    }

    fn changing_sides(self) -> Vec<Instruction> {
        vec![
            Partition(self.majority_with(LEADER)),
            Commit(self.majority_with(LEADER)),
            Wait(self.election_times(2)),
            Partition(self.majority_with(RIVAL)),
            Commit(self.majority_with(RIVAL)),
            Partition(self.majority_with(LEADER)),
            Commit(self.majority_with(LEADER)),
        ]
    }

    fn lagging_member(self, burst_size: usize, restarts: bool) -> Vec<Instruction> {
        let followers = self.roles_except(&[LEADER]);
        // Without responses, the leader replicates a prefix of the burst and commits none of it.
        let mut instructions = vec![Hold { from: followers.clone(), to: vec![LEADER], window: self.round_trip }];
        instructions.extend(vec![Write(LEADER); burst_size]);
        instructions.extend([Wait(self.round_trip), Partition(vec![LEADER]), Write(LEADER), Elect(RIVAL)]);
        if restarts {
            instructions.extend(self.crash_and_restart(vec![LEADER]));
        }
        instructions.extend([
            Commit(followers),
            Wait(self.heartbeat_time()),
            Partition(self.majority_with(LEADER)),
            Commit(self.majority_with(LEADER)),
            Wait(self.heartbeat_time()),
            // Clients see the state of a repaired member only if it leads.
            Transfer(LEADER),
            Wait(self.heartbeat_time()),
            Read(LEADER),
        ]);
        instructions
    }

    fn old_responses(self) -> Vec<Instruction> {
        // With five nodes, one old and one new response make a false majority.
        let second_minority: Vec<Role> = (0..self.minority().len()).collect();
        let mut instructions =
            vec![Hold { from: self.roles_except(&[LEADER]), to: vec![LEADER], window: self.round_trip }];
        if second_minority.len() > 1 {
            instructions.push(Partition(self.minority()));
        }
        instructions.extend(vec![Write(LEADER); HELD_WRITES]);
        instructions.extend([
            Wait(self.round_trip),
            Partition(self.minority()),
            Commit(self.majority_with(RIVAL)),
            Heal,
            Wait(self.election_time),
            Transfer(LEADER),
            Partition(second_minority.clone()),
            Write(LEADER),
            Wait(self.heartbeat_time()),
            Release,
            Commit(self.roles_except(&second_minority)),
        ]);
        instructions
    }

    fn old_votes(self) -> Vec<Instruction> {
        vec![
            Hold { from: self.roles_except(&[RIVAL]), to: vec![RIVAL], window: self.election_times(10) },
            AwaitCandidate(RIVAL),
            Wait(self.round_trip),
            Partition(vec![RIVAL]),
            Commit(self.roles_except(&[RIVAL])),
            AwaitCandidate(RIVAL),
            Release,
            Write(RIVAL),
        ]
    }

    fn old_requests(self) -> Vec<Instruction> {
        let followers = self.roles_except(&[LEADER]);
        vec![
            Hold { from: vec![LEADER], to: followers.clone(), window: self.heartbeat_time() },
            Write(LEADER),
            Wait(self.heartbeat_time()),
            Commit(self.all_roles()),
            Partition(vec![LEADER]),
            Wait(self.round_trip),
            Release,
            Commit(followers),
        ]
    }

    fn deposed_read(self, is_paused: bool) -> Vec<Instruction> {
        let followers = self.roles_except(&[LEADER]);
        let mut instructions = if is_paused {
            // The followers do not learn of this commit, and the leader does not notice that time passes.
            vec![Commit(self.all_roles()), Pause(vec![LEADER])]
        } else {
            // These responses must not confirm the leadership for a later read.
            vec![
                Hold { from: followers.clone(), to: vec![LEADER], window: self.heartbeat_time() },
                Wait(self.heartbeat_time()),
            ]
        };
        instructions.extend([
            Partition(vec![LEADER]),
            Elect(RIVAL),
            Read(RIVAL),
            Commit(followers),
            Read(LEADER),
            Wait(self.round_trip),
            Recover(LEADER),
            Release,
        ]);
        instructions
    }

    fn successor_read(self) -> Vec<Instruction> {
        vec![
            // A follower that lacks the entry confirms the new leader before it can acknowledge a no-op.
            Partition(self.majority_with(LEADER)),
            Write(LEADER),
            // The entry is in flight, and no response has arrived yet.
            Wait(TimeDelta::from_millis(1)),
            Hold { from: vec![LEADER], to: self.roles_except(&[LEADER]), window: self.round_trip },
            Wait(self.round_trip),
            Partition(vec![LEADER]),
            Elect(RIVAL),
            Read(RIVAL),
        ]
    }

    fn figure_8(self) -> Vec<Instruction> {
        // In a smallest majority every vote is needed, so the node with the best log wins.
        vec![
            Partition(vec![LEADER]),
            Write(LEADER),
            Elect(RIVAL),
            Partition(self.majority_with(LEADER)),
            Write(RIVAL),
            Elect(LEADER),
            Wait(self.election_time),
            Partition(self.majority_with(RIVAL)),
            Commit(self.majority_with(RIVAL)),
        ]
    }

    fn rival_candidates(self, restarts_voters: bool) -> Vec<Instruction> {
        // An even cluster splits into halves, neither of which may elect a leader.
        let rivals: Vec<Role> = [RIVAL].into_iter().chain(VOTER + 1..).take(self.nodes / 2).collect();
        let others = self.roles_except(&rivals);
        let window = self.election_times(20);
        let mut instructions = vec![
            Hold { from: rivals.clone(), to: others.clone(), window },
            Hold { from: others.clone(), to: rivals, window },
            AwaitCandidate(RIVAL),
            Transfer(VOTER),
        ];
        if restarts_voters {
            instructions.extend(self.crash_and_restart(others));
        }
        instructions.extend([Wait(self.heartbeat_time()), Release]);
        instructions
    }

    fn blackout(self) -> Vec<Instruction> {
        vec![Commit(self.all_roles()), Crash { nodes: self.all_roles(), at_sync: false }]
    }

    fn crash_during_sync(self) -> Vec<Instruction> {
        let followers = self.roles_except(&[LEADER]);
        vec![
            Crash { nodes: followers.clone(), at_sync: true },
            Write(LEADER),
            Wait(self.heartbeat_time()),
            Crash { nodes: vec![LEADER], at_sync: false },
            Wait(self.round_trip),
            Recover(RIVAL),
            Commit(followers),
        ]
    }
}
