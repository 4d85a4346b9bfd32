//! Everything that the Raft paper does not describe.
//!
//! The handlers of Figure 2 call the `extensions_…` functions in `hooks`, which call the modules below.
//!
//! | module | purpose |
//! | --- | --- |
//! | `pre_vote` | a trial election that changes no term (thesis §9.6) |
//! | `lease` | CheckQuorum, the vote lease and the leader's lease (thesis §6.2, §4.2.3, §6.4.1) |
//! | `reads` | reads without a log entry (thesis §6.4) |
//! | `transfer`, `prefer` | leadership transfer (thesis §3.10), and preferred leaders |
//! | `flow_control`, `limits`, `pending_bytes` | pipelining (thesis §10.2.2), and bounds on memory |
//! | `validation`, `disk` | invalid messages, broken invariants, lost stores and hung disks |
//! | `observers`, `edges`, `feeders` | replicas without a vote |
//! | `early`, `tick`, `operator` | early acknowledgements, log time, and responses to operators |

mod disk;
mod early;
pub(crate) mod edges;
mod feeders;
pub(crate) mod flow_control;
mod hooks;
mod lease;
mod limits;
pub(crate) mod observers;
mod operator;
mod pending_bytes;
mod pre_vote;
mod prefer;
mod reads;
mod tick;
mod transfer;
mod validation;

use std::collections::VecDeque;

use quorumscope_base::internal::Waitlist;
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{Digest, LogIndex, MonoTime, NodeId, Now, TimeDelta, WallTime};

use self::disk::DiskWatch;
use self::lease::{HeartbeatRounds, VoteLeaseState};
use self::observers::Observers;
use self::operator::OperatorRequests;
use self::pending_bytes::PendingBytes;
use self::prefer::TransferAttempt;
use self::reads::{LeaderReads, Reads};
use self::transfer::LeaderTransfer;
use crate::state::{PendingProposal, Progress};
use crate::{Config, HardState, Raft};

/// The extensions' state in every role.
#[derive(Clone, Debug)]
pub(crate) struct Extensions {
    /// Whether the node has lost data. It then ignores all input.
    pub(crate) store_lost: bool,
    /// The earliest log time at which anything in the state machine can expire.
    pub(crate) expiry: Option<WallTime>,
    /// The digest of the subscription that the store was created for. `None` if the store holds the full state.
    pub(crate) subscription: Option<Digest>,
    vote_lease: VoteLeaseState,
    reads: Reads,
    operator_requests: OperatorRequests,
    /// At most one for each preferred node.
    transfer_attempts: Vec<TransferAttempt>,
}

/// The extensions' state on a leader.
#[derive(Clone, Debug)]
pub(crate) struct LeaderExtensions {
    /// Locates the observers, which come last in `Leader::progress`.
    pub(crate) observers: Observers,
    /// The subset of `Leader::waiting` whose commands are relaxed and not yet durable locally.
    early: VecDeque<PendingProposal>,
    /// Payload bytes of uncommitted entries.
    uncommitted: PendingBytes,
    /// The commands that were rejected as overloaded.
    waitlist: Waitlist,
    /// Heartbeat rounds, the last contact with each peer, and the lease.
    rounds: HeartbeatRounds,
    /// Reads waiting for leadership confirmation.
    reads: LeaderReads,
    disk: DiskWatch,
    /// The leadership transfer in progress. Stored in the role so that it cannot carry over into a later term.
    transfer: Option<LeaderTransfer>,
    /// Start of the current stable period, during which a node in a preferred zone has been ready to take over.
    stable_since: MonoTime,
    /// Learners that have not yet caught up in this term.
    pub(crate) behind: Vec<NodeId>,
}

impl Extensions {
    pub(crate) fn recover<R: Rules>(config: &Config<R>, image: &DiskImage<HardState>, now: Now) -> Self {
        let snapshot = image.snapshot.as_ref().map(|snapshot| &snapshot.meta);
        let is_blank = image.format.is_none() && config.rules.on(Rule::LostStoreDoesNotVote);
        let has_gap = image.base.index > snapshot.map_or(LogIndex::ZERO, |meta| meta.index);
        Self {
            store_lost: is_blank || has_gap,
            expiry: None,
            subscription: snapshot.and_then(|meta| meta.subscription),
            vote_lease: VoteLeaseState::recover(config, image, now.mono),
            reads: Reads::new(image.incarnation),
            operator_requests: OperatorRequests::default(),
            transfer_attempts: Vec::new(),
        }
    }

    /// The length of the vote lease, which every reply to a leader states.
    #[inline]
    pub(crate) fn promise(&self) -> TimeDelta {
        self.vote_lease.promise
    }
}

impl LeaderExtensions {
    pub(crate) fn new<R: Rules, Q: QuorumSystem>(raft: &Raft<R, Q>, progress: &[Progress], now: Now) -> Self {
        // Uncommitted entries from earlier terms count towards the new leader's limit.
        let mut uncommitted = PendingBytes::default();
        uncommitted.add(raft.log.last_index(), raft.log.bytes_after(raft.commit_index));
        Self {
            observers: Observers::among(progress),
            early: VecDeque::new(),
            uncommitted,
            waitlist: Waitlist::default(),
            rounds: HeartbeatRounds::new(now.mono),
            reads: LeaderReads::default(),
            disk: DiskWatch::new(now.mono),
            transfer: None,
            stable_since: now.mono,
            behind: raft.membership().learners.clone(),
        }
    }
}
