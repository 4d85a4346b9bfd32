//! PBFT's vote board.
//!
//! The columns are the phases of the paper (§4.2): the primary's pre-prepare, the backups' prepares, and all replicas'
//! commits. During a view change, a replica shows whose view-change messages it has received (§4.4).

use quorumscope_core::protocols::pbft::{Phase, ReplicaStatus, SlotStatus};
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::Detail;
use quorumscope_core::types::NodeId;

use super::certificates;
use crate::presentation::view_model::{Board, VoteColumn, VoteGroup, VoteMark, VoteProgress, received_from};
use crate::protocols::replica::board;
use crate::text::text;
use crate::view::View;

pub(crate) fn grids(view: &View, max_groups: usize) -> Board {
    let mut board = board::replica_grids(view, &|_, detail, quorum| {
        let Detail::Pbft(replica) = detail else { return None };
        Some((describe_activity(replica), vote_groups(replica, quorum, max_groups)))
    });
    if let Board::Grids(grids) = &mut board {
        for grid in grids {
            certificates::annotate(grid, view);
        }
    }
    board
}

/// The groups for the newest sequence numbers, and for a view change in progress.
pub(crate) fn vote_groups(replica: &ReplicaStatus, quorum: &ByzantineQuorum, max_groups: usize) -> Vec<VoteGroup> {
    let has_votes = |slot: &&SlotStatus| slot.hash.is_some() || !slot.prepares.is_empty() || !slot.commits.is_empty();
    let slots: Vec<&SlotStatus> = replica.slots.iter().filter(has_votes).collect();
    let view_change = if replica.phase == Phase::ViewChange { Some(view_change_group(replica, quorum)) } else { None };
    let max_slots = if view_change.is_some() { max_groups.saturating_sub(1) } else { max_groups };
    let newest_slots = slots.iter().skip(slots.len().saturating_sub(max_slots));
    newest_slots.map(|slot| slot_group(slot, replica.primary, quorum)).chain(view_change).collect()
}

/// Describes the replica's current activity.
pub(crate) fn describe_activity(replica: &ReplicaStatus) -> String {
    match replica.phase {
        Phase::Normal => {
            let primary = replica.primary.map(|primary| primary.to_string()).unwrap_or_default();
            text!("view {view}, primary {primary}", view = replica.view.0, primary)
        }
        Phase::ViewChange => text!("changing to view {view}", view = replica.view.0),
        Phase::StateTransfer => "fetching a checkpoint".into(),
    }
}

fn slot_group(slot: &SlotStatus, primary: Option<NodeId>, quorum: &ByzantineQuorum) -> VoteGroup {
    let pre_prepare_mark = |voter: &NodeId| match (Some(*voter) == primary, slot.prepares.contains(voter)) {
        (false, _) => VoteMark::NotExpected,
        (true, true) => VoteMark::Received,
        (true, false) => VoteMark::Awaited,
    };
    let prepare_mark = |voter: &NodeId| match (Some(*voter) == primary, slot.prepares.contains(voter)) {
        (true, true) => VoteMark::CarriedOver,
        (true, false) => VoteMark::NotExpected,
        (false, true) => VoteMark::Received,
        (false, false) => VoteMark::Awaited,
    };

    let column = |letter, name, marks: Vec<VoteMark>, needed, has_quorum| VoteColumn {
        letter,
        name,
        short_name: name,
        marks,
        needed,
        has_quorum,
    };
    let voter_marks = |mark: &dyn Fn(&NodeId) -> VoteMark| quorum.voters().iter().map(mark).collect::<Vec<_>>();

    let progress = match (slot.executed, slot.committed, slot.prepared) {
        (true, ..) => (VoteProgress::Done, "executed"),
        (false, true, _) => (VoteProgress::Done, "committed"),
        (false, false, true) => (VoteProgress::Partial, "prepared"),
        (false, false, false) => (VoteProgress::Open, "not prepared yet"),
    };
    let columns = vec![
        column("pp", "pre-prepare", voter_marks(&pre_prepare_mark), 1, slot.hash.is_some()),
        column("p", "prepare", voter_marks(&prepare_mark), quorum.needed(), slot.prepared || slot.committed),
        column("c", "commit", voter_marks(&received_from(&slot.commits)), quorum.needed(), slot.committed),
    ];
    board::sequence_group(slot.sequence, slot.hash, slot.requests, progress, columns)
}

fn view_change_group(replica: &ReplicaStatus, quorum: &ByzantineQuorum) -> VoteGroup {
    let senders = &replica.view_changes;
    let column = VoteColumn::from_senders("vc", "view change", quorum.voters(), senders, quorum.needed());
    let view = replica.view;
    board::single_column_group(
        text!("view {view}", view),
        text!("view {view}: requested by {by}", view, by = senders),
        column,
    )
}
