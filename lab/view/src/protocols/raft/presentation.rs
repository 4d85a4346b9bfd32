//! Display settings for Raft.

use quorumscope_core::record::Role;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{LogIndex, NodeId, Sequence};
use quorumscope_lab::state::NodeView;

use super::{causes, picture, rationale, rounds};
use crate::event_text::Rationale;
use crate::presentation::{Presentation, Sections};
use crate::text::text;
use crate::view_model::{Standing, Tally, TallyContext, Topic, entry_display};

pub(crate) static PRESENTATION: Presentation = Presentation {
    title: "Raft",
    hard_state_phrase: "its term and vote",
    initial_role: rationale::INITIAL_ROLE,
    persistence: (rationale::PERSISTENT, &[Rule::PersistVoteBeforeReply, Rule::PersistAppendBeforeReply]),
    new_disk_rules: &[Rule::LostStoreDoesNotVote],
    sections: Sections {
        network: "Raft §5.1, §5.5",
        clients: "Raft §8",
        retries: "Raft §8; thesis §6.3",
        snapshots: rationale::SNAPSHOT.section(),
    },
    commit_rationale: rationale::COMMIT,
    commit_rules: &[Rule::MajorityQuorum, Rule::CommitOwnTermOnly],
    conflict_rationale: Rationale(rationale::CONFLICT.principle(), rationale::COMMIT.section()),
    commit_sentence: "Entry {entry} is committed: a majority has stored it during that term.",
    indirect_commit_sentence: Some(
        "Entry {entry} is committed together with entry {with}, which a majority has stored during that term.",
    ),
    tally,
    rejects_log,
    commit_support: causes::commit_support,
    explain_committed: causes::explain_committed,
    explain_uncommitted: causes::explain_uncommitted,
    leader_rounds: |records, lookup, view, leader| rounds::heartbeat_rounds(records, lookup, view, leader),
    message_label: picture::message_label,
    node_sets: picture::node_sets,
    ..Presentation::BASE
};

fn tally(context: TallyContext<'_>) -> Option<Tally> {
    match context.focus {
        Some(Topic::Batch(index)) => replication_tally(context, LogIndex(index.0)),
        Some(_) | None => candidate_tally(context),
    }
}

/// The voters that a leader knows to have stored its entry at `index` (§5.3).
fn replication_tally(
    TallyContext { view, id, node, is_weakened, .. }: TallyContext<'_>,
    index: LogIndex,
) -> Option<Tally> {
    let status = &node.status;
    if status.role != Role::Leader {
        return None;
    }
    let entry = node.entry(index)?;
    let holders = status.progress.iter().filter(|progress| progress.node != id && progress.matched >= index);
    let mut copies: Vec<(NodeId, bool)> = holders.map(|progress| (progress.node, true)).collect();
    if status.durable >= index {
        copies.push((id, true));
    }

    let subject = entry_display(entry.borrowed(), &view.names).label;
    let tally = Tally::of_candidate(subject, "acks", status.term, &view.members_at(node), &copies, is_weakened);
    let standing = match tally.standing {
        _ if index <= status.commit => Standing::Reached("committed"),
        // A leader does not count the copies of an earlier term's entry (§5.4.2).
        Standing::Reached(_) if entry.term < status.term => Standing::Waiting("earlier term"),
        standing => standing,
    };
    Some(Tally { topic: Topic::Batch(Sequence(index.0)), standing, ..tally })
}

/// A pre-candidate asks about the next term without entering it (thesis, §9.6).
fn candidate_tally(context: TallyContext<'_>) -> Option<Tally> {
    let status = &context.node.status;
    let (term, label) =
        if status.role == Role::PreCandidate { (status.term.next(), "pre-votes") } else { (status.term, "votes") };
    context.candidate_tally(text!("term {term}", term), label)
}

/// Whether the voter's log is more up-to-date (§5.4.1): the higher last term wins, then the longer log.
fn rejects_log(voter: &NodeView, candidate: &NodeView) -> bool {
    let last_term_and_index = |node: &NodeView| (node.term_at(node.last_index()), node.last_index());
    last_term_and_index(voter) > last_term_and_index(candidate)
}
