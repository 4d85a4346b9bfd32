//! Reports for observers: the status, shared events, and the arguments of `explain!`. No decision depends on them.

use quorumscope_base::protocol::RuleOutcome;
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Term};
use quorumscope_base::{explain, protocol};

use crate::extensions::flow_control::Mode;
use crate::message::RequestVote;
use crate::state::{Progress, Role, Votes};
use crate::{Effects, Event, IgnoreReason, Raft, VoteRejection};

/// The outcome of an action that `applies`. It is waived if a disabled rule has made it unsafe.
pub(crate) fn waived_unless(applies: bool, is_safe: bool) -> RuleOutcome {
    if applies && !is_safe { RuleOutcome::Waived } else { applies.into() }
}

/// Reports that a message is dropped for a reason that the paper does not list.
#[cold]
pub(crate) fn ignore(from: NodeId, reason: IgnoreReason, out: &mut Effects) {
    out.note(|| Event::MessageIgnored { from, reason });

    match reason {
        // The sender was in an earlier term.
        IgnoreReason::StaleTerm => explain!(out, "message.term", false, []),

        // This node does not have the role that the message assumes.
        IgnoreReason::WrongRole => explain!(out, "message.role", false, []),

        // Another message has overtaken this one.
        IgnoreReason::Outdated => explain!(out, "message.outdated", false, []),

        // The sender is this node, or has no vote.
        IgnoreReason::NotAMember => explain!(out, "message.member", false, []),

        // No correct node sends such a message.
        IgnoreReason::Malformed => explain!(out, "message.well-formed", false, []),

        // The snapshot exceeds `SnapshotConfig::max_bytes`.
        IgnoreReason::TooLarge => explain!(out, "message.size", false, []),

        // The data and the store cover different parts of the state.
        IgnoreReason::PartialStore => explain!(out, "message.partial-store", false, []),
    }
}

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Returns this node's role. A non-voting follower is reported as a learner, observer or edge.
    #[must_use]
    pub fn role(&self) -> protocol::Role {
        match self.role {
            Role::Follower { .. } if !self.is_promotable && self.membership().is_observer(self.id) => {
                protocol::Role::Observer
            }
            Role::Follower { .. } if !self.is_promotable && self.membership().edge(self.id).is_some() => {
                protocol::Role::Edge
            }
            Role::Follower { .. } if !self.is_promotable => protocol::Role::Learner,
            Role::Follower { .. } | Role::PreCandidate { .. } | Role::Candidate { .. } | Role::Leader(_) => {
                self.role.kind()
            }
        }
    }

    pub(crate) fn progress_status(&self) -> Vec<protocol::Progress> {
        let Role::Leader(leader) = &self.role else { return Vec::new() };
        let seen = |progress: &Progress| protocol::Progress {
            node: progress.node,
            next: progress.next_index,
            matched: progress.match_index,
            probing: matches!(progress.flow.mode, Mode::Probe { .. }),
            snapshot: match &progress.flow.mode {
                Mode::Probe { .. } | Mode::Replicate => None,
                Mode::Snapshot(sending) => Some(protocol::TransferProgress {
                    index: sending.snapshot.meta.index,
                    offset: sending.window.acknowledged(),
                    total: sending.snapshot.data.len() as u64,
                }),
            },
        };
        let mut all: Vec<_> = leader.progress.iter().map(seen).collect();
        quorumscope_base::small_sort::sort(&mut all, |a, b| a.node < b.node); // `progress` lists observers last.
        all
    }

    /// The outcome of a condition that the node ignores if `rule` is off.
    pub(crate) fn checked(&self, holds: bool, rule: Rule) -> RuleOutcome {
        RuleOutcome::of(holds, self.on(rule))
    }

    /// The outcome of counting voters. It is waived if a weakened quorum is not a true majority.
    #[cold]
    pub(crate) fn counted(&self, is_quorum: bool, has: &dyn Fn(NodeId) -> bool) -> RuleOutcome {
        let is_majority = self.on(Rule::MajorityQuorum) || Q::new(self.membership(), false).is_quorum(has);
        waived_unless(is_quorum, is_majority)
    }

    /// The old and new voters for which `has` is true, sorted.
    #[cold]
    pub(crate) fn voters_with(&self, has: &dyn Fn(NodeId) -> bool) -> Vec<NodeId> {
        let mut voters = self.all_voters();
        voters.retain(|voter| has(*voter));
        voters
    }

    #[cold]
    pub(crate) fn voter_count(&self) -> usize {
        self.all_voters().len()
    }

    /// The nodes that receive a leader's whole log.
    pub(crate) fn follower_ids(&self) -> impl Iterator<Item = NodeId> {
        let followers = match &self.role {
            Role::Leader(leader) => leader.progress.get(..leader.followers()),
            Role::Follower { .. } | Role::PreCandidate { .. } | Role::Candidate { .. } => None,
        };
        followers.unwrap_or_default().iter().map(|progress| progress.node)
    }

    /// The full duration of the running timer.
    pub(crate) fn timeout_ms(&self) -> u64 {
        (self.timer.deadline - self.timer.armed).0 / 1_000
    }

    pub(crate) fn note_vote(
        &self,
        pre_vote: bool,
        candidate: NodeId,
        request: &RequestVote,
        rejection: Option<VoteRejection>,
        out: &mut Effects,
    ) {
        out.note(|| Event::VoteDecided {
            pre_vote,
            term: request.term,
            candidate,
            candidate_last: (request.last_log_index, request.last_log_term),
            own_last: (self.log.last_index(), self.log.last_term()),
            rejection,
        });
    }

    pub(crate) fn note_count(&self, pre_vote: bool, term: Term, voter: NodeId, granted: bool, out: &mut Effects) {
        out.note(|| Event::VoteCounted {
            pre_vote,
            term,
            voter,
            granted,
            granted_total: self.role.votes().map_or(0, Votes::granted_total),
            needed: self.quorum.needed(),
        });
    }

    /// Emits `BecameLeader`, while the node still has a candidate's votes.
    pub(crate) fn note_elected(&self, out: &mut Effects) {
        let Some(votes) = self.role.votes() else { return };
        let granted = votes.iter().filter(|(_, granted)| *granted).map(|(voter, _)| voter);
        out.note(|| Event::BecameLeader { term: self.hard.current_term, votes: granted.collect() });
    }
}
