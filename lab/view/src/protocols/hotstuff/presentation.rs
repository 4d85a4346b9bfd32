//! Display settings for HotStuff.

use quorumscope_core::rules::Rule;

use super::{board, event_text, picture, tally};
use crate::event_text::Rationale;
use crate::presentation::Presentation;
use crate::protocols::replica::presentation as shared;

pub(crate) static PRESENTATION: Presentation = Presentation {
    title: "HotStuff",
    request_routing: "to all replicas",
    rotates_leaders: true,
    initial_role: event_text::LEADER_ROTATION,
    persistence: (PERSISTENT_STATE, &[Rule::HotStuffPersistBeforeVote]),
    commit_rationale: event_text::COMMIT,
    commit_rules: &[Rule::HotStuffQuorum, Rule::HotStuffConsecutiveViews],
    board: Some(("Blocks", board::block_tree)),
    tally: tally::replica_tally,
    message_label: picture::message_label,
    accepted_entries: picture::accepted_entries,
    ..shared::BASE
};

const PERSISTENT_STATE: Rationale = Rationale(
    "The last vote, the lock, the highest certificate and the blocks survive a crash: a replica that forgot them could \
     vote twice in a view, or against its lock.",
    "DiemBFT v4, “Safety”",
);
