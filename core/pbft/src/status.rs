//! The externally visible status of a replica.
//!
//! [`ReplicaStatus`] extends [`Status`](quorumscope_base::protocol::Status) with PBFT details for the UI, such as which replicas
//! have voted at each sequence number.

use quorumscope_base::crypto::Hash256;
use quorumscope_base::protocol::{Role, Status, TableExtent, TransferProgress};
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{NodeId, Sequence, Term};
use quorumscope_bft::Checkpoint;
use quorumscope_bft::evidence::Conviction;
use serde::{Deserialize, Serialize};

use super::Pbft;

/// A replica's current activity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Phase {
    /// The replica is in normal-case operation.
    #[default]
    Normal,
    /// The replica is waiting for a new view to start.
    ViewChange,
    /// The replica is fetching or installing a snapshot.
    StateTransfer,
}

/// The status of one sequence number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SlotStatus {
    /// The sequence number.
    pub sequence: Sequence,
    /// The hash of the value that is accepted in this view, or committed.
    pub hash: Option<Hash256>,
    /// The number of requests, if the replica has the body.
    pub requests: Option<u64>,
    /// The replicas that have sent a prepare, plus the primary if its pre-prepare was accepted.
    pub prepares: Vec<NodeId>,
    /// The replicas that have sent a commit.
    pub commits: Vec<NodeId>,
    /// The replicas whose prepare is for another value than `hash`.
    pub other_prepares: Vec<NodeId>,
    /// The replicas whose commit is for another value than `hash`.
    pub other_commits: Vec<NodeId>,
    /// Whether the value is prepared at this replica in the current view.
    pub prepared: bool,
    /// Whether the value is committed.
    pub committed: bool,
    /// Whether the value has been executed.
    pub executed: bool,
}

/// The PBFT-specific status of a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplicaStatus {
    /// The current view.
    pub view: Term,
    /// The replica's current activity.
    pub phase: Phase,
    /// The primary of `view`.
    pub primary: Option<NodeId>,
    /// The sequence number of the stable checkpoint.
    pub stable: Sequence,
    /// The highest sequence number that the replica accepts (H in §4.3).
    pub high_watermark: Sequence,
    /// The sequence number of the latest checkpoint, stable or not; 0 if there is none.
    pub checkpoint: Sequence,
    /// The replicas whose matching signatures of `checkpoint` this replica holds.
    pub checkpoint_signers: Vec<NodeId>,
    /// The last executed sequence number.
    pub executed: Sequence,
    /// The number of pending requests.
    pub waiting: u64,
    /// The replicas that have sent a view-change message for `view`. Empty unless a view change is in progress.
    pub view_changes: Vec<NodeId>,
    /// The slots after the stable checkpoint.
    pub slots: Vec<SlotStatus>,
    /// The state transfer in progress. Its offset counts the bytes that were fetched or found to be unchanged.
    pub transfer: Option<TransferProgress>,
    /// The convictions that the replica has applied.
    pub convictions: Vec<Conviction>,
}

/// The state that affects the whole table of slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TableBasis {
    view: Term,
    primary: Option<NodeId>,
    first: Sequence,
}

impl<R: Rules> Pbft<R> {
    pub(super) fn phase(&self) -> Phase {
        if self.snapshots.fetch_target_sequence().is_some() || self.snapshots.installing.is_some() {
            Phase::StateTransfer
        } else if self.changing {
            Phase::ViewChange
        } else {
            Phase::Normal
        }
    }

    /// Returns the replica's role. The primary is the leader unless a view change is in progress.
    #[must_use]
    pub fn role(&self) -> Role {
        match self.kernel.signer {
            None => Role::Learner,
            Some(_) if self.leads() => Role::Leader,
            Some(_) => Role::Follower,
        }
    }

    pub(crate) fn node_status<D>(&self, detail: D) -> Status<D> {
        Status {
            role: self.role(),
            term: self.term(),
            leader: if self.changing { None } else { self.primary() },
            commit: self.kernel.log.last_index(),
            applied: self.kernel.applied,
            durable: self.kernel.persist.durable(),
            timer: self.timers.running_request_timer(),
            detail: Some(Box::new(detail)),
            ..Status::default()
        }
    }

    /// Returns the PBFT-specific status, as shown in the UI.
    #[must_use]
    pub fn replica(&self) -> ReplicaStatus {
        self.replica_with(Sequence(0), Sequence(u64::MAX))
    }

    /// Like [`Self::replica`], but with only the slots that may have changed since the previous call, if possible.
    pub(crate) fn take_replica(&mut self) -> (ReplicaStatus, TableExtent) {
        let first = self.slots.first().max(self.low_watermark().next());
        let basis = TableBasis { view: self.view, primary: self.primary(), first };
        if let Some((previous, executed)) = self.reported.replace((basis, self.executed))
            && previous == basis
        {
            if executed < self.executed {
                self.slots.touch(executed.next(), self.executed);
            }
            // No slot has the sequence number 0.
            let (from, through) = self.slots.take_touched().unwrap_or_default();
            return (self.replica_with(from, through), TableExtent::Touched);
        }
        self.slots.take_touched();
        (self.replica(), TableExtent::Complete)
    }

    /// The PBFT-specific status with the slots from `from` through `through`.
    fn replica_with(&self, from: Sequence, through: Sequence) -> ReplicaStatus {
        let after = self.low_watermark().max(Sequence(from.0.saturating_sub(1)));
        let wanted = self.slots.following(after).take_while(|(at, _)| *at <= through);
        let slots = wanted.map(|(at, slot)| self.slot_status(at, slot)).collect();
        ReplicaStatus { slots, checkpoint_signers: self.checkpoint_signers(), ..self.summary() }
    }

    /// The PBFT-specific status without `slots` and `checkpoint_signers`.
    pub fn summary(&self) -> ReplicaStatus {
        let changes = self.view_changes.of(self.view).map(|change| change.replica);
        ReplicaStatus {
            view: self.view,
            phase: self.phase(),
            primary: self.primary(),
            stable: self.low_watermark(),
            executed: self.executed,
            waiting: self.kernel.pool.requests(),
            view_changes: if self.changing { changes.collect() } else { Vec::new() },
            transfer: self.snapshots.progress(),
            convictions: self.accuser.convictions().to_vec(),
            high_watermark: self.watermarks().high,
            checkpoint: self.unstable_checkpoint().map_or(self.low_watermark(), |own| own.sequence),
            checkpoint_signers: Vec::new(),
            slots: Vec::new(),
        }
    }

    /// The replica's latest checkpoint, unless that is stable.
    fn unstable_checkpoint(&self) -> Option<Checkpoint> {
        let latest = self.snapshots.pending.last()?.checkpoint;
        (latest.sequence > self.low_watermark()).then_some(latest)
    }

    fn checkpoint_signers(&self) -> Vec<NodeId> {
        let Some(own) = self.unstable_checkpoint() else {
            return self.stable.as_ref().map(|stable| stable.certificate.voters().collect()).unwrap_or_default();
        };
        let mut signers = Vec::new();
        for &voter in self.quorum.voters() {
            if self.snapshots.votes.vote_of(voter, own.sequence).is_some_and(|(signed, _)| signed == own) {
                signers.push(voter);
            }
        }
        signers
    }

    fn slot_status(&self, sequence: Sequence, slot: &super::slots::Slot) -> SlotStatus {
        let accepted = slot.accepted_in(self.view).map(|subject| subject.hash);
        let hash = accepted.or_else(|| slot.hard.committed.as_ref().map(|proof| proof.subject.hash));
        let voters = self.quorum.voters();
        let split_by_value = |votes: &super::slots::Votes| {
            let mut matching = Vec::new();
            let mut others = Vec::new();
            for (index, vote) in votes.in_view(self.view) {
                let Some(&voter) = voters.get(index) else { continue };
                if hash.is_none_or(|hash| vote.hash == hash) {
                    matching.push(voter);
                } else {
                    others.push(voter);
                }
            }
            (matching, others)
        };
        let (prepares, other_prepares) = split_by_value(&slot.prepares);
        let (commits, other_commits) = split_by_value(&slot.commits);
        let ordered = if accepted.is_some() { self.primary() } else { None };
        SlotStatus {
            sequence,
            hash,
            requests: hash.and_then(|hash| slot.hard.value(hash)).map(|value| value.batch().len() as u64),
            prepares: quorumscope_base::small_sort::distinct(prepares.into_iter().chain(ordered)),
            commits,
            other_prepares,
            other_commits,
            prepared: slot.is_prepared_in(self.view),
            committed: slot.hard.committed.is_some(),
            executed: sequence <= self.executed,
        }
    }
}
