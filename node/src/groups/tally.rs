//! The counters of one group's replica. They mean what those of a key-value node mean, and decide nothing.

use std::collections::BTreeMap;

use quorumscope_core::entry::Proposal;
use quorumscope_core::protocol::{Outcome, Role};
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::types::{ClientId, Mono, NodeId, RequestNumber, Term};

use crate::observed::Counters;

#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) counters: Counters,
    /// When each unanswered command was submitted. Raft bounds their number, and answers each.
    pub(super) pending: BTreeMap<(ClientId, RequestNumber), Mono>,
    /// The last term in which it was a candidate.
    campaigned: Option<Term>,
    /// The last leader that it knew, and that leader's term.
    leader: Option<(NodeId, Term)>,
}

impl Tally {
    /// The repetition of a pending command does not count.
    pub(super) fn on_submitted(&mut self, now: Mono, proposal: &Proposal) {
        self.pending.entry((proposal.client, proposal.number)).or_insert_with(|| {
            self.counters.submitted += 1;
            now
        });
    }

    pub(super) fn on_answer(&mut self, now: Mono, request: (ClientId, RequestNumber), outcome: &Outcome) {
        let Some(since) = self.pending.remove(&request) else { return };
        match outcome {
            Outcome::Applied { .. } => self.counters.on_committed((now - since).0),
            Outcome::NotLeader { .. } | Outcome::Overloaded | Outcome::TooLarge { .. } => self.counters.rejected += 1,
            Outcome::Unknown | Outcome::Accepted { .. } | Outcome::Replied(_) | Outcome::Read { .. } => {}
        }
    }

    /// Looks at Raft after a step.
    pub(super) fn look(&mut self, raft: &Raft) {
        let term = raft.current_term();
        if raft.role() == Role::Candidate {
            self.counters.elections += u64::from(self.campaigned.replace(term) != Some(term));
        }
        if let Some(leader) = raft.leader() {
            self.counters.leader_changes += u64::from(self.leader.replace((leader, term)) != Some((leader, term)));
        }
    }
}
