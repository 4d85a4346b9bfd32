//! The tally of a replica of the hybrid protocol.
//!
//! In the two-round mode, acknowledgements form a prepare certificate, and confirmations of that certificate form a
//! commit certificate. The leader counts them one by one, and the other replicas learn them all at once from a
//! certificate. Then come the alarms that end the two-round mode, the stop statements, and PBFT's own tally.

use quorumscope_core::protocols::hybrid::rounds::{self, LinkStatus};
use quorumscope_core::protocols::hybrid::{Phase, ReplicaStatus};
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::{AnyHard, Names};
use quorumscope_core::types::{NodeId, Term};
use quorumscope_lab::state::NodeView;

use super::presentation::hybrid_status;
use crate::View;
use crate::protocols::pbft;
use crate::protocols::replica::board::{batch_label, current_quorum, tally_board};
use crate::text::{named_text, text};
use crate::view_model::{Board, SeatRow, Standing, Tally, TallyContext, Topic};

pub(super) fn board(view: &View, _: usize) -> Board {
    tally_board(view, |node, names| Some(describe_activity(hybrid_status(node)?, node.status.leader, names)))
}

fn describe_activity(replica: &ReplicaStatus, leader: Option<NodeId>, names: &Names) -> String {
    match (replica.phase, &replica.bft, &replica.rounds) {
        (Phase::Rounds, _, Some(rounds)) => describe_two_round_activity(rounds, leader, names),
        (Phase::Rounds | Phase::Stopped, ..) => "switching: stopped, awaits the decision".into(),
        (Phase::Opened, ..) => "switching: fetches PBFT's initial state".into(),
        (Phase::Bft, Some(bft), _) => text!("PBFT: {doing}", doing = pbft::tally::describe_activity(bft, names)),
        (Phase::Bft, None, _) => String::new(),
    }
}

fn describe_two_round_activity(rounds: &rounds::ReplicaStatus, leader: Option<NodeId>, names: &Names) -> String {
    match (rounds.wishes, leader) {
        (Some(term), _) => text!("two-round, requests term {term}", term = term.0),
        (None, Some(leader)) if rounds.active => {
            named_text!(names, "two-round, term {term}, leader {leader}", term = rounds.term.0, leader)
        }
        (None, _) => text!("two-round, waits for term {term} to start", term = rounds.term.0),
    }
}

pub(super) fn replica_tally(context: TallyContext<'_>) -> Option<Tally> {
    let node = context.node;
    let replica = hybrid_status(node)?;
    if replica.bft.is_some() {
        return pbft::tally::replica_tally(context);
    }

    let quorum = current_quorum(context)?;
    let links = &replica.rounds.as_ref()?.links;
    let link = match context.focus {
        None => {
            if let Some(tally) = switch_tally(replica, &quorum, node.status.term) {
                return Some(tally);
            }
            links.iter().find(|link| !link.committed).or(links.last())?
        }
        Some(Topic::Batch(sequence)) => links.iter().find(|link| link.sequence == sequence)?,
        Some(Topic::ModeSwitch) => return switch_tally(replica, &quorum, node.status.term),
        Some(Topic::Block | Topic::Leader | Topic::Checkpoint) => return None,
    };
    Some(link_tally(context.view, link, node, &quorum))
}

fn link_tally(view: &View, link: &LinkStatus, node: &NodeView, quorum: &ByzantineQuorum) -> Tally {
    let acknowledgements = SeatRow::new("ack", quorum.voters(), &link.acknowledged, quorum.needed());
    let confirmations = SeatRow::new("confirm", quorum.voters(), &link.named, quorum.needed());
    let standing = if link.committed {
        Standing::Reached("committed")
    } else if link.prepared {
        Standing::Reached("prepared")
    } else {
        acknowledgements.standing(Standing::Waiting("no certificate"))
    };
    Tally {
        topic: Topic::Batch(link.sequence),
        subject: link_label(view, link, node).unwrap_or_else(|| link.sequence.to_string()),
        term: node.status.term,
        rows: vec![acknowledgements, confirmations],
        standing,
    }
}

/// The requests of a link in short form, once the replica has begun to store it.
fn link_label(view: &View, link: &LinkStatus, node: &NodeView) -> Option<String> {
    let AnyHard::Hybrid(hard) = node.hard.as_ref()? else { return None };
    let stored = hard.rounds.as_ref()?.links.iter().rfind(|stored| Some(stored.hash()) == link.hash)?;
    Some(batch_label(view, stored.batch()))
}

/// The alarms that a replica has received and, once it has stopped, the stop statements.
fn switch_tally(replica: &ReplicaStatus, quorum: &ByzantineQuorum, term: Term) -> Option<Tally> {
    let row = match replica.phase {
        Phase::Rounds if replica.alarms.is_empty() => return None,
        Phase::Rounds => SeatRow::new("alarms", quorum.voters(), &replica.alarms, quorum.one_honest()),
        Phase::Stopped | Phase::Opened => SeatRow::new("stopped", quorum.voters(), &replica.stops, quorum.needed()),
        Phase::Bft => return None,
    };
    Some(Tally::with_row(Topic::ModeSwitch, "to PBFT".into(), term, row, "enough"))
}
