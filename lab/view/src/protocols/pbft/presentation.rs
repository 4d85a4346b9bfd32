//! Display settings for PBFT.

use quorumscope_core::record::{Detail, Role};
use quorumscope_core::rules::Rule;
use quorumscope_lab::state::NodeView;

use super::{event_text, messages, new_view, picture, tally};
use crate::event_text::Rationale;
use crate::presentation::Presentation;
use crate::protocols::replica::presentation as shared;
use crate::view_model::VoteTag;

pub(crate) static PRESENTATION: Presentation = Presentation {
    title: "PBFT",
    opens_with_phase_chart: true,
    role_label: |role| match role {
        Role::Leader => "primary",
        Role::Follower => "backup",
        other => shared::role_label(other),
    },
    old_leader_label: "old primary",
    initial_role: Rationale(
        "The number of a [[view]] selects its [[primary]]: the voters take turns, without an election.",
        "PBFT §4",
    ),
    persistence: (
        PERSISTENT_STATE,
        &[Rule::PbftPersistBeforePrepare, Rule::PbftPersistBeforeCommit, Rule::PbftPersistBeforeViewChange],
    ),
    commit_rationale: event_text::COMMITTED,
    commit_rules: &[Rule::PbftQuorum, Rule::PbftCommitAfterPrepared],
    board: Some(("Votes", tally::board)),
    tally: tally::replica_tally,
    new_view_table: new_view::table,
    vote_tags,
    message_label: picture::message_label,
    accepted_entries: picture::accepted_entries,
    node_sets: picture::node_sets,
    ..shared::BASE
};

const PERSISTENT_STATE: Rationale = Rationale(
    "View, accepted pre-prepares and proofs survive a crash: a replica never contradicts what it has signed. \
     The paper leaves recovery out.",
    "",
);

fn vote_tags(node: &NodeView) -> Vec<VoteTag> {
    let Some(Detail::Pbft(replica)) = node.status.detail.as_deref() else { return Vec::new() };
    replica.slots.iter().filter_map(|slot| Some(messages::vote_tag(slot.sequence, slot.hash?))).collect()
}
