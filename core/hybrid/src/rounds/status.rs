//! A replica's observable status in the two-round protocol.
//!
//! The status shows the progress of each sequence number: first round, second round, or executed.

use quorumscope_base::crypto::Hash256;
use quorumscope_base::protocol::{Role, Timer, TransferProgress};
use quorumscope_base::rules::Rules;
use quorumscope_base::small_sort;
use quorumscope_base::types::{LogIndex, NodeId, Sequence, Term};
use serde::{Deserialize, Serialize};

use super::Rounds;
use super::link::Mark;

/// The status shows at most this many of the newest sequence numbers.
const MAX_SHOWN_LINKS: usize = 16;

/// The status of one link in a replica's history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LinkStatus {
    /// The link's sequence number.
    pub sequence: Sequence,
    /// The hash of the history up to and including this link, as signed in acknowledgements.
    pub hash: Option<Hash256>,
    /// The number of requests in the link.
    pub requests: u64,
    /// The replicas known to have acknowledged this link or a later one. The leader receives the acknowledgements
    /// directly; followers learn them from certificates.
    pub acknowledged: Vec<NodeId>,
    /// The replicas known to have confirmed a prepare certificate that covers this link.
    pub named: Vec<NodeId>,
    /// Whether this replica holds a prepare certificate that covers the link.
    pub prepared: bool,
    /// Whether the link is committed.
    pub committed: bool,
}

/// The status of a replica in the two-round protocol.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplicaStatus {
    /// The current term within the instance.
    pub term: Term,
    /// Whether the replica has the quorum of votes that started the term.
    pub active: bool,
    /// The later term that the replica has requested, if any.
    pub wishes: Option<Term>,
    /// The sequence number of the stable checkpoint.
    pub stable: Sequence,
    /// The last committed sequence number.
    pub committed: Sequence,
    /// The term and sequence number of the highest prepare certificate. The first round is complete up to there.
    pub prepared: Option<(Term, Sequence)>,
    /// The last sequence number in the replica's history.
    pub last: Sequence,
    /// The number of pending requests.
    pub waiting: u64,
    /// Whether the replica has permanently stopped in this instance.
    pub stopped: bool,
    /// The state transfer in progress. Its offset counts the bytes that were fetched or found to be unchanged.
    pub transfer: Option<TransferProgress>,
    /// The newest links after the stable checkpoint.
    pub links: Vec<LinkStatus>,
}

impl<R: Rules> Rounds<R> {
    /// Returns the instance number, which is unique within the cluster.
    #[must_use]
    pub fn instance(&self) -> u64 {
        self.kernel.domain.instance
    }

    /// The replica's role.
    #[must_use]
    pub fn role(&self) -> Role {
        match self.kernel.signer {
            None => Role::Learner,
            Some(_) if self.is_leading() => Role::Leader,
            Some(_) => Role::Follower,
        }
    }

    /// The current leader. `None` before the term has started and after the replica has stopped.
    #[must_use]
    pub fn active_leader(&self) -> Option<NodeId> {
        if self.is_active && !self.has_stopped_participating() { self.leader() } else { None }
    }

    /// Returns the last durable log index.
    #[must_use]
    pub fn durable(&self) -> LogIndex {
        self.kernel.persist.durable()
    }

    /// Returns the timer for the oldest pending request.
    #[must_use]
    pub fn timer(&self) -> Option<Timer> {
        self.timers.running_request_timer()
    }

    /// The replica's observable status.
    #[must_use]
    pub fn replica_status(&self) -> ReplicaStatus {
        ReplicaStatus { links: self.link_statuses(), ..self.summary() }
    }

    /// The replica's observable status without `links`.
    pub(crate) fn summary(&self) -> ReplicaStatus {
        ReplicaStatus {
            term: self.term,
            active: self.is_active,
            wishes: if self.wished_term > self.term { Some(self.wished_term) } else { None },
            stable: self.stable_sequence(),
            committed: self.committed,
            prepared: self.prepared.as_ref().map(|prepared| prepared.mark.rank()),
            last: self.chain.last_sequence(),
            waiting: self.kernel.pool.requests(),
            stopped: self.is_stopped,
            links: Vec::new(),
            transfer: self.snapshots.progress(),
        }
    }

    fn link_statuses(&self) -> Vec<LinkStatus> {
        let prepare_acks = self.prepared.iter().flat_map(|prepared| &prepared.acks);
        let commit_acks = self.last_commit.iter().flat_map(|commit| &commit.acks);
        let prepared_mark = self.prepared.as_ref().map(|prepared| prepared.mark);

        // Collect the marks that each replica has acknowledged and confirmed, including this replica's own.
        let mut acknowledged = Vec::new();
        let mut confirmed = Vec::new();
        for (voter, ack) in prepare_acks.chain(commit_acks).chain(self.tally.iter()) {
            acknowledged.push((*voter, ack.mark));
            if let Some(mark) = ack.named {
                confirmed.push((*voter, mark));
            }
        }
        if let Some(accepted) = self.last_acknowledged {
            acknowledged.push((self.kernel.id, accepted));
            if let Some(mark) = prepared_mark {
                confirmed.push((self.kernel.id, mark));
            }
        }

        // Marks of other histories say nothing about these links.
        acknowledged.retain(|(_, mark)| self.chain.contains(mark));
        confirmed.retain(|(_, mark)| self.chain.contains(mark));
        let prepared_mark = prepared_mark.filter(|mark| self.chain.contains(mark));

        let last_hidden =
            self.stable_sequence().0.max(self.chain.last_sequence().0.saturating_sub(MAX_SHOWN_LINKS as u64));
        let mut statuses = Vec::new();
        for link in self.chain.links_after(Sequence(last_hidden)) {
            let sequence = link.sequence();
            statuses.push(LinkStatus {
                sequence,
                hash: Some(link.hash()),
                requests: link.batch().len() as u64,
                acknowledged: voters_covering(&acknowledged, sequence),
                named: voters_covering(&confirmed, sequence),
                prepared: prepared_mark.is_some_and(|mark| mark.sequence >= sequence),
                committed: sequence <= self.committed,
            });
        }
        statuses
    }
}

/// The voters whose marks reach `sequence`, sorted and without duplicates.
fn voters_covering(marks: &[(NodeId, Mark)], sequence: Sequence) -> Vec<NodeId> {
    let covering = marks.iter().filter(|(_, mark)| mark.sequence >= sequence);
    small_sort::distinct(covering.map(|(voter, _)| *voter))
}
