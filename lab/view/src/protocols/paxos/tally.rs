//! The tally of a Multi-Paxos proposer.
//!
//! A proposer counts promises until it leads (phase 1). Then it counts the acceptors of its proposal for the first
//! instance that is not chosen (phase 2). Between two proposals, it shows those that have chosen the latest value.

use quorumscope_core::protocols::paxos::{Body, Message};
use quorumscope_core::record::{AnyMessage, Role};
use quorumscope_core::types::Sequence;

use super::picture::paxos_hard_state;
use super::presentation::paxos_status;
use crate::text::{named_text, text};
use crate::view_model::{Seat, Standing, Tally, TallyContext, Topic, entry_display};

pub(super) fn proposer_tally(context: TallyContext<'_>) -> Option<Tally> {
    if context.node.status.role == Role::Leader {
        return accept_tally(context);
    }
    let subject = named_text!(
        &context.view.names,
        "ballot {round}.{proposer}",
        round = context.node.status.term,
        proposer = context.id
    );
    context.candidate_tally(subject, "promises")
}

fn accept_tally(context: TallyContext<'_>) -> Option<Tally> {
    let TallyContext { id, node, is_weakened, .. } = context;
    let status = &node.status;
    let members = &paxos_status(node)?.members;
    let hard = paxos_hard_state(node)?;

    // The status has the votes of the next instance as soon as the leader has accepted its own proposal for it.
    let own_vote = hard.vote(status.commit.next()).filter(|vote| vote.ballot == hard.promised);
    let (instance, value) = match own_vote {
        Some(vote) => (vote.value.index, Some(&vote.value)),
        None => (status.commit, node.entry(status.commit)),
    };
    let label = value.map(|value| entry_display(value.borrowed(), &context.view.names).label).unwrap_or_default();
    let subject = if label.is_empty() { text!("instance {instance}", instance = instance.0) } else { label };

    let mut tally = Tally::of_candidate(subject, "accepts", status.term, members, &status.votes, is_weakened);
    tally.topic = Topic::Batch(Sequence(instance.0));
    let has_majority = matches!(tally.standing, Standing::Reached(_));
    if own_vote.is_none() {
        // A new leader has chosen nothing yet.
        return if has_majority { Some(Tally { standing: Standing::Reached("chosen"), ..tally }) } else { None };
    }
    // A majority would have chosen the proposal, so these votes belong to an earlier instance or an earlier ballot.
    if has_majority {
        return None;
    }

    context.mark_votes_in_flight(&mut tally, &|message| {
        matches!(message, AnyMessage::Paxos(Message { ballot, body: Body::Accepted(accepted), .. })
            if *ballot == hard.promised && *accepted == instance)
    });
    // The leader's own vote counts once it is on disk.
    for row in &mut tally.rows {
        row.change_seat(id, Seat::Empty, Seat::InFlight);
    }
    Some(tally)
}
