//! Display settings for Raft.

use quorumscope_core::rules::Rule;

use super::{basis, rounds, why};
use crate::trace::describe::Basis;
use crate::trace::present::{Presentation, Sections};
use crate::view::NodeView;

pub(crate) static PRESENTATION: Presentation = Presentation {
    title: "Raft",
    hard_state: "its term and vote",
    durable: (basis::PERSISTENT, &[Rule::PersistVoteBeforeReply, Rule::PersistAppendBeforeReply]),
    new_disk: &[Rule::LostStoreDoesNotVote],
    sections: Sections {
        network: "Raft §5.1, §5.5",
        clients: "Raft §8",
        retries: "Raft §8; thesis §6.3",
        snapshots: basis::SNAPSHOT.1,
    },
    commit: basis::COMMIT,
    commit_rules: &[Rule::MajorityQuorum, Rule::CommitOwnTermOnly],
    conflict: Basis(basis::CONFLICT.0, basis::COMMIT.1),
    decided: "Entry {entry} is committed: a majority has it on disk, and every later leader will have it.",
    refuses_log,
    support: why::support,
    why_committed: why::committed,
    why_uncommitted: why::uncommitted,
    why_vote: |records, lookup, voter| why::why_vote(records, lookup, voter, None, None),
    rounds: |records, lookup, view, leader| rounds::rounds(records, lookup, view, leader),
    ..Presentation::BASE
};

/// Whether the voter's log is more up-to-date (§5.4.1): the higher last term wins, then the longer log.
fn refuses_log(voter: &NodeView, candidate: &NodeView) -> bool {
    let newest = |node: &NodeView| (node.term_at(node.last_index()), node.last_index());
    newest(voter) > newest(candidate)
}
