//! Finds the parts of the picture that a step's sentence is about.

use quorumscope_core::types::{LogIndex, NodeId, Sequence, Term};
use quorumscope_lab::protocols::ProtocolName;

use super::observation::{Kind, Observation, Topic, add_node};
use super::{Conditions, values};
use crate::View;
use crate::text::{named_text, text};
use crate::view_model::{self, Focus, FocusedVotes, Tally, index_of_request};

pub(super) fn focus_of(step: &Observation, view: &View, conditions: Conditions) -> Focus {
    let topic = step.kind.topic();
    let is_catching_up = matches!(topic, Topic::SnapshotTransfer | Topic::CatchUp);
    let mut nodes = step.nodes.clone();
    for node in step.peer.iter().chain(&step.others) {
        add_node(&mut nodes, *node);
    }
    let has_block = step.protocol == ProtocolName::HotStuff && step.slot.hash.is_some();
    Focus {
        nodes,
        index: log_index(step, view),
        block: has_block.then_some(step.slot.term),
        is_about_logs: is_catching_up || topic == Topic::Compaction || step.kind == Kind::Restarted,
        lagging_node: if is_catching_up { step.nodes.first().copied() } else { None },
        votes: focused_votes(step, view, conditions),
    }
}

/// The index of the entry that `step` names. A Byzantine protocol numbers batches, which may hold any number of entries.
fn log_index(step: &Observation, view: &View) -> Option<LogIndex> {
    if let Some(hash) = step.slot.hash {
        let entries = values::find_batch(view, step.slot.number, hash)?.entries(LogIndex::ZERO, Term(0));
        let first = entries.iter().next()?;
        return index_of_request(view, first.client, first.number);
    }
    if let Some((client, number)) = step.request {
        return index_of_request(view, client, number);
    }
    if step.kind == Kind::CaughtUp {
        return Some(view.nodes.get(step.nodes.first()?)?.last_index());
    }
    let names_index = step.kind.is_slot_phase() || matches!(step.kind, Kind::ValueAdopted | Kind::EntriesRemoved);
    names_index.then_some(LogIndex(step.slot.number))
}

fn focused_votes(step: &Observation, view: &View, conditions: Conditions) -> Option<FocusedVotes> {
    use view_model::Topic as Decision;
    let position = match step.protocol {
        ProtocolName::HotStuff => Decision::Block,
        ProtocolName::Raft | ProtocolName::Paxos | ProtocolName::Pbft | ProtocolName::Hybrid => {
            Decision::Batch(Sequence(step.slot.number))
        }
    };
    let (decision, row) = match step.kind {
        Kind::Proposed | Kind::Accepted | Kind::Prepared | Kind::ValueAdopted => (position, 0),
        Kind::Equivocated | Kind::OneRivalPrepared | Kind::BothRivalsPrepared => (position, 0),
        Kind::Committed | Kind::CaughtUp => (position, 1),
        Kind::PreVoted | Kind::Campaigned | Kind::Voted | Kind::LeftView => (Decision::Leader, 0),
        Kind::Elected | Kind::EnteredView if step.protocol == ProtocolName::Pbft => return Some(FocusedVotes::Reports),
        Kind::Elected if !step.protocol.is_bft() => return won_election(step, step.peer?, view, conditions),
        Kind::CheckpointSigned | Kind::Compacted | Kind::SnapshotSent | Kind::SnapshotInstalled
            if step.protocol.is_bft() =>
        {
            (Decision::Checkpoint, 0)
        }
        // The other steps involve no votes.
        _ => return None,
    };
    Some(FocusedVotes::Tallies(decision, row))
}

fn won_election(step: &Observation, winner: NodeId, view: &View, conditions: Conditions) -> Option<FocusedVotes> {
    let term = step.slot.term;
    let (subject, label) = if step.protocol == ProtocolName::Paxos {
        (named_text!(&view.names, "ballot {term}.{winner}", term, winner), "promises")
    } else {
        (text!("term {term}", term), "votes")
    };
    let members = view.members_at(view.nodes.get(&winner)?);
    let votes: Vec<(NodeId, bool)> = step.others.iter().map(|voter| (*voter, true)).collect();
    let tally = Tally::of_candidate(subject, label, term, &members, &votes, conditions.is_weakened);
    Some(FocusedVotes::Election(winner, tally))
}
