//! Durable state.
//!
//! A replica persists its term and the votes that started it, its acknowledgements, its highest prepare certificate,
//! its commit point, and the links after its stable checkpoint. Each is durable before any message that depends on it
//! is sent. A write carries only the changes.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::storage::{Hard, PayloadVisitor};
use quorumscope_base::types::{NodeId, Sequence, Term};
use serde::{Deserialize, Serialize};

use super::link::{ChainLink, Mark};
use super::message::{Committed, Prepared, Stable, TermProof, Wish};
use crate::history::Stop;

/// A replica's durable state, excluding the log. A write contains only the changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HardState {
    /// The current term. The replica no longer participates in earlier terms.
    pub term: Term,
    /// Whether the replica has the history from which the current term continues.
    pub rooted: bool,
    /// Whether the replica has permanently stopped in this instance.
    pub stopped: bool,
    /// The replica's stop statement, which must not change after a restart.
    pub statement: Option<Arc<Stop>>,
    /// The last history that the replica has acknowledged.
    pub accepted: Option<Mark>,
    /// The last sequence number whose entries are in the log.
    pub committed: Sequence,
    /// The chain hash at `committed`.
    pub committed_hash: Hash256,
    /// The wishes that made the replica adopt its term. It may be the only replica that still has them, and it cannot
    /// vote until the others adopt the term too.
    pub wishes: Vec<(NodeId, Wish)>,
    /// The quorum of votes that started the term; `None` in the first term.
    pub lead: Option<Arc<TermProof>>,
    /// The highest prepare certificate.
    pub prepared: Option<Arc<Prepared>>,
    /// The latest commit certificate.
    pub commit: Option<Arc<Committed>>,
    /// The latest stable checkpoint, with its certificate; `None` before the first.
    pub stable: Option<Arc<Stable>>,
    /// Only set in a write: truncates the stored links after this sequence number.
    pub cut: Option<Sequence>,
    /// The links after the stable checkpoint. A write contains only the new links.
    pub links: Vec<Arc<ChainLink>>,
    /// Links that were truncated after being acknowledged. A write contains only the newly truncated links.
    pub kept: Vec<Arc<ChainLink>>,
}

impl HardState {
    /// The sequence number of the stable checkpoint.
    #[must_use]
    pub fn stable_sequence(&self) -> Sequence {
        self.stable.as_ref().map_or(Sequence(0), |stable| stable.proof.checkpoint.sequence)
    }
}

impl Hard for HardState {
    fn merge(&mut self, later: Self) {
        let Self { term, rooted, stopped, accepted, committed, committed_hash, .. } = later;
        let Self { statement, wishes, lead, prepared, commit, stable, cut, links, kept, .. } = later;
        self.term = term;
        self.rooted = rooted;
        self.stopped = stopped;
        self.accepted = accepted;
        self.committed = committed;
        self.committed_hash = committed_hash;
        self.statement = statement.or(self.statement.take());
        if !wishes.is_empty() {
            self.wishes = wishes;
        }
        self.lead = lead.or(self.lead.take());
        self.prepared = prepared.or(self.prepared.take());
        self.commit = commit.or(self.commit.take());
        self.stable = stable.or(self.stable.take());

        if let Some(cut) = cut {
            self.links.retain(|link| link.sequence() <= cut);
        }
        self.links.extend(links);
        self.kept.extend(kept);
        let pruned_through = self.stable_sequence().min(committed);
        self.links.retain(|link| link.sequence() > pruned_through);
        self.kept.retain(|link| link.sequence() > committed);
    }

    fn visit_payloads(&self, visit: PayloadVisitor<'_>) {
        for link in self.kept.iter().chain(&self.links) {
            link.batch().visit_payloads(visit);
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_bft::Batch;

    use super::*;

    fn empty_link(origin: u64, sequence: u64) -> Arc<ChainLink> {
        Arc::new(ChainLink::new(Term(origin), Sequence(sequence), Hash256::ZERO, Batch::null()))
    }

    #[test]
    fn merge_truncates_before_appending() {
        let mut hard =
            HardState { links: vec![empty_link(1, 1), empty_link(1, 2), empty_link(1, 3)], ..HardState::default() };
        let kept = vec![empty_link(1, 3)];
        let cut = Some(Sequence(2));
        let links = vec![empty_link(2, 3)];
        hard.merge(HardState { term: Term(2), cut, links, kept, ..HardState::default() });

        let positions: Vec<_> = hard.links.iter().map(|link| (link.origin().0, link.sequence().0)).collect();
        assert_eq!(positions, [(1, 1), (1, 2), (2, 3)]);
        assert_eq!(hard.kept.len(), 1);
        assert_eq!(hard.term, Term(2));

        // A commit drops the retained links that it covers.
        hard.merge(HardState { committed: Sequence(3), ..HardState::default() });
        assert_eq!((hard.links.len(), hard.kept.len()), (3, 0), "the sequence number is decided");
    }
}
