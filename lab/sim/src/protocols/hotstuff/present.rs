//! Display settings for HotStuff.

use quorumscope_core::rules::Rule;

use super::{board, describe, picture, tally};
use crate::presentation::describe::Rationale;
use crate::presentation::present::Presentation;
use crate::protocols::replica::present as shared;

pub(crate) static PRESENTATION: Presentation = Presentation {
    title: "HotStuff",
    request_routing: "to all replicas",
    rotates_leaders: true,
    persistence: (PERSISTENT_STATE, &[Rule::HotStuffPersistBeforeVote]),
    commit_rationale: describe::COMMIT,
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
