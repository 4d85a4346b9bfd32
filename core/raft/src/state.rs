//! Figure 2, "State": the variables of a server, and their values after a start.
//!
//! The paper stores persistent state before it replies. Here a write completes in the background, and each reply names
//! the write that it waits for (`persist`). Read `receivers` next.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_base::log::Log;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol;
use quorumscope_base::protocol::{Timer, TimerKind};
use quorumscope_base::quorum::{Majority, QuorumSystem};
use quorumscope_base::rng::Rng;
use quorumscope_base::rules::{AllOn, Rule, Rules};
use quorumscope_base::snapshot::LogBase;
use quorumscope_base::storage::{DiskImage, Hard};
use quorumscope_base::types::{ClientId, LogIndex, MonoTime, NodeId, Now, RequestNumber, Term, TimeDelta, WriteId};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::Config;
use crate::extensions::flow_control::Flow;
use crate::extensions::{Extensions, LeaderExtensions};
use crate::members::ConfigHistory;
use crate::persist::Persist;
use crate::snapshot::SnapshotState;

/// One Raft node.
#[derive(Clone, Debug)]
pub struct Raft<R: Rules = AllOn, Q: QuorumSystem = Majority> {
    // Persistent state on all servers.
    /// `currentTerm` and `votedFor`.
    pub(crate) hard: HardState,
    /// The entries, each with a command and the term in which a leader created it. Indexes start at 1.
    pub(crate) log: Log,

    // Volatile state on all servers.
    /// The highest index known to be committed.
    pub(crate) commit_index: LogIndex,
    /// The highest index that the state machine has applied.
    pub(crate) last_applied: LogIndex,
    /// The highest index passed to the state machine, which may lag behind.
    pub(crate) apply_requested: LogIndex,

    // The role holds the volatile state on leaders.
    pub(crate) role: Role,
    /// The election timer, or a leader's heartbeat timer.
    pub(crate) timer: Timer,

    // Membership (§6) and snapshots (§7).
    pub(crate) members: ConfigHistory,
    pub(crate) quorum: Q,
    /// Whether this node may campaign. Caches `may_campaign`.
    pub(crate) is_promotable: bool,
    /// Whether the latest configuration may still need follow-up work in `advance_membership`.
    pub(crate) unsettled: bool,
    pub(crate) snapshots: SnapshotState,

    // Not in the paper.
    pub(crate) id: NodeId,
    pub(crate) config: Arc<Config<R>>,
    pub(crate) persist: Persist,
    pub(crate) rng: Rng,
    pub(crate) extensions: Extensions,
}

/// The state that must survive a restart (Figure 2, "persistent state").
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HardState {
    /// Latest term that the node has seen.
    pub current_term: Term,
    /// The candidate that this node voted for in `current_term`, if any.
    pub voted_for: Option<NodeId>,
    /// The longest [promise](crate::AppendEntriesReply::promise) on which a leader may still rely. Not in Figure 2.
    pub promise: TimeDelta,
}

impl Hard for HardState {}

/// The states of Figure 4. A role's data lives in its variant, so it cannot outlive the role.
#[derive(Clone, Debug)]
pub(crate) enum Role {
    Follower {
        leader: Option<LeaderContact>,
    },
    /// Not in the paper, whose rules treat it as a follower. See `extensions::pre_vote`.
    PreCandidate {
        votes: Votes,
    },
    Candidate {
        votes: Votes,
        own_vote: WriteId,
    },
    Leader(Box<Leader>),
}

/// Volatile state on leaders. `become_leader` creates it after each election.
#[derive(Clone, Debug)]
pub(crate) struct Leader {
    /// `nextIndex[]` and `matchIndex[]`. Followers come first, sorted by node ID.
    pub(crate) progress: SmallVec<Progress, 4>,
    /// Clients that wait for an entry to be applied, in log order.
    pub(crate) waiting: VecDeque<PendingProposal>,
    pub(crate) extensions: LeaderExtensions,
}

/// The leader's state for one follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) node: NodeId,
    /// The next index to send. A guess, which starts just after the leader's last entry.
    pub(crate) next_index: LogIndex,
    /// The highest index known to be durable on the follower. It starts at 0 and never decreases.
    pub(crate) match_index: LogIndex,
    pub(crate) flow: Flow,
}

/// The leader of the current term, and the time of its last message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderContact {
    pub(crate) leader: NodeId,
    pub(crate) at: MonoTime,
}

/// A proposal that has been appended and whose client is waiting for a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingProposal {
    pub(crate) index: LogIndex,
    pub(crate) client: ClientId,
    pub(crate) number: RequestNumber,
}

/// The replies that a candidate has received, at most one per voter.
#[derive(Clone, Debug, Default)]
pub(crate) struct Votes(SmallVec<(NodeId, bool), 8>);

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Starts a node as a follower (§5.2). Only the persistent state survives a restart: `commitIndex` and
    /// `lastApplied` begin at 0, or at the snapshot's index (§7).
    pub(crate) fn start(config: &Config<R>, node: NodeId, image: &DiskImage<HardState>, seed: u64, now: Now) -> Self {
        let mut log = Log::with_base(image.base, &image.log);
        let latest = image.snapshot.clone();
        let held = latest.as_ref().map_or(LogBase::NONE, |snapshot| snapshot.meta.base());
        // Entries after a snapshot are only valid if the log contains the snapshot's last entry (§7).
        let superseded = log.term_at(held.index) != Some(held.term) && log.base().index < held.index;
        if superseded {
            log.compact(held);
        }
        // The stored membership takes precedence over `config.voters`, which is the fallback if the store was lost.
        let first = match (&latest, image.initial_members()) {
            (Some(snapshot), _) => snapshot.meta.membership.clone(),
            (None, Some(members)) => members.clone(),
            (None, None) => Membership::from_voters(config.voters.clone()),
        };
        let members = ConfigHistory::starting_with(held.index, first, &log);

        let mut raft = Self {
            hard: image.hard.clone(),
            commit_index: held.index,
            last_applied: held.index,
            apply_requested: held.index,
            role: Role::Follower { leader: None },
            timer: Timer { kind: TimerKind::Election, armed: now.mono, deadline: now.mono },
            quorum: Q::new(&members.current().1, !config.rules.on(Rule::MajorityQuorum)),
            members,
            is_promotable: false,
            unsettled: true,
            snapshots: SnapshotState::new(latest, now.mono, log.bytes()),
            id: node,
            config: Arc::new(config.clone()),
            persist: Persist::new(image.incarnation, log.last_index()),
            rng: Rng::new(seed, u64::from(node.0)),
            extensions: Extensions::recover(config, image, now),
            log,
        };
        raft.is_promotable = raft.may_campaign();
        raft.snapshots.reset_thresholds(&config.snapshots);
        if superseded {
            raft.persist.defer_compaction(held);
        }
        let timeout = raft.random_election_timeout(now);
        raft.arm(TimerKind::Election, now.mono, timeout);
        raft
    }

    /// Returns this node's ID.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the latest term that this node has seen (`currentTerm` in Figure 2).
    #[must_use]
    pub fn current_term(&self) -> Term {
        self.hard.current_term
    }

    /// Returns the in-memory log, including entries that are not yet durable.
    #[must_use]
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the highest index known to be committed (`commitIndex` in Figure 2).
    #[must_use]
    pub fn commit_index(&self) -> LogIndex {
        self.commit_index
    }

    /// Returns the leader of the current term, if known.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Role::Follower { leader } => leader.map(|heard| heard.leader),
            Role::PreCandidate { .. } | Role::Candidate { .. } => None,
            Role::Leader(_) => Some(self.id),
        }
    }

    /// Whether `rule` is switched on. Always true outside the laboratory.
    pub(crate) fn on(&self, rule: Rule) -> bool {
        self.config.rules.on(rule)
    }

    pub(crate) fn progress_of(&mut self, follower: NodeId) -> Option<(usize, &mut Progress)> {
        let Role::Leader(leader) = &mut self.role else { return None };
        let position = leader.position_of(follower)?;
        leader.progress.get_mut(position).map(|progress| (position, progress))
    }

    pub(crate) fn progress_at(&mut self, position: usize) -> Option<&mut Progress> {
        let Role::Leader(leader) = &mut self.role else { return None };
        leader.progress.get_mut(position)
    }
}

impl Votes {
    /// Records a vote. Further replies from the same voter are ignored.
    pub(crate) fn count(&mut self, voter: NodeId, granted: bool) {
        if let Err(position) = self.0.binary_search_by_key(&voter, |(node, _)| *node) {
            self.0.insert(position, (voter, granted));
        }
    }

    pub(crate) fn granted(&self, voter: NodeId) -> bool {
        self.0.contains(&(voter, true))
    }

    pub(crate) fn rejected(&self, voter: NodeId) -> bool {
        self.0.contains(&(voter, false))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, bool)> + '_ {
        self.0.iter().copied()
    }

    pub(crate) fn granted_total(&self) -> u32 {
        self.iter().map(|(_, granted)| u32::from(granted)).sum()
    }
}

impl Role {
    pub(crate) fn kind(&self) -> protocol::Role {
        match self {
            Self::Follower { .. } => protocol::Role::Follower,
            Self::PreCandidate { .. } => protocol::Role::PreCandidate,
            Self::Candidate { .. } => protocol::Role::Candidate,
            Self::Leader(_) => protocol::Role::Leader,
        }
    }

    pub(crate) fn votes(&self) -> Option<&Votes> {
        match self {
            Self::PreCandidate { votes } | Self::Candidate { votes, .. } => Some(votes),
            Self::Follower { .. } | Self::Leader(_) => None,
        }
    }
}
