//! Finds the failures that the picture explains.
//!
//! A rejection takes its reason from the event of the node that rejected. At the end of a challenge's turn, an election
//! or a request that nobody has rejected can also have failed, for lack of a quorum.

use core::ops::Range;

use quorumscope_core::entry::Entry;
use quorumscope_core::event::{Event, VoteRejection};
use quorumscope_core::protocol::Outcome;
use quorumscope_core::protocols::hybrid::rounds;
use quorumscope_core::protocols::{hotstuff, paxos, pbft, raft};
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::{Body, Detail, Endpoint, Record, Role};
use quorumscope_core::types::{NodeId, Time};
use quorumscope_lab::state::{Liveness, MessageView, OperationView};
use quorumscope_view::timeline::Timeline;
use quorumscope_view::{Failure, View, view_model};

use super::text;
use crate::scene::{ring, sides};

/// More callouts would hide the cluster.
const MAX_FAILURES: usize = 2;
/// The maximum number of records to search.
const MAX_SEARCHED_RECORDS: u64 = 4_096;
/// How long a rejection stays outside a challenge, in microseconds: about one election timeout.
const REJECTION_LIFETIME_US: u64 = 150_000;

/// The latest rejections among the nodes. `view` is the view at `position`.
pub(crate) fn recent_rejections(timeline: &Timeline, position: u64, view: &View) -> Vec<Failure> {
    rejections_after(Time(view.at.0.saturating_sub(REJECTION_LIFETIME_US)), timeline, position, view)
}

/// The rejections among the nodes after `start`.
pub(crate) fn rejections_after(start: Time, timeline: &Timeline, position: u64, view: &View) -> Vec<Failure> {
    let mut failures = Vec::new();
    let mut positions = positions_after(start, timeline, position);
    while let Some(rejection_position) = timeline.last_rejection(positions.clone())
        && let Some(record) = timeline.record(rejection_position)
    {
        add_failure(&mut failures, record.node, rejection_in(&record, view));
        positions.end = rejection_position;
    }
    failures
}

/// The failures of the turn that began at `start` and has ended at `position`. `is_weakened` means that quorums are one
/// vote too small.
pub(crate) fn turn_failures(
    start: Time,
    timeline: &Timeline,
    position: u64,
    view: &View,
    is_weakened: bool,
) -> Vec<Failure> {
    let mut failures = rejections_after(start, timeline, position, view);
    if !failures.is_empty() {
        return failures;
    }

    for record in positions_after(start, timeline, position).rev().filter_map(|earlier| timeline.record(earlier)) {
        let failure = rejected_request(&record).or_else(|| stalled_election(&record, view, is_weakened));
        add_failure(&mut failures, record.node, failure);
    }
    for operation in view.clients.values().filter_map(|client| client.operations.last()) {
        if operation.invoked_at >= start && operation.completion.is_none() {
            add_failure(&mut failures, Some(operation.to), stalled_request(operation, view, is_weakened));
        }
    }
    failures
}

/// The positions of the records after `start` and before `position`.
fn positions_after(start: Time, timeline: &Timeline, position: u64) -> Range<u64> {
    timeline.position_at(start).max(position.saturating_sub(MAX_SEARCHED_RECORDS))..position
}

/// Adds the failure of `node`, unless it already has one. Nodes with the same reason share a failure.
fn add_failure(failures: &mut Vec<Failure>, node: Option<NodeId>, failure: Option<Failure>) {
    let (Some(node), Some(failure)) = (node, failure) else { return };
    if failures.iter().any(|existing| existing.nodes.contains(&node)) {
        return;
    }
    let has_same_reason = |other: &Failure| Failure { nodes: Vec::new(), ..other.clone() } == failure;
    if let Some(existing) = failures.iter_mut().find(|other| has_same_reason(other)) {
        let index = existing.nodes.partition_point(|other| *other < node);
        existing.nodes.insert(index, node);
    } else if failures.len() < MAX_FAILURES {
        failures.push(Failure { nodes: vec![node], ..failure });
    }
}

fn new_failure(predicate: &str, reason: &str) -> Failure {
    Failure { predicate: predicate.into(), reason: reason.into(), ..Failure::default() }
}

/// Describes a record that [`Timeline::last_rejection`] has found.
fn rejection_in(record: &Record, view: &View) -> Option<Failure> {
    let Body::Event(event) = &record.body else { return None };
    match event {
        Event::Raft(event) => rejected_vote(event, record.node?, view),
        Event::Paxos(event) => {
            let paxos::Event::Rejected(ballot, promised) = event else { return None };
            let [predicate, reason] = text::ballot_rejection(*ballot, *promised, &view.names);
            let sender = if record.node == Some(ballot.node) { None } else { Some(Endpoint::Node(ballot.node)) };
            Some(Failure { sender, ..new_failure(&predicate, &reason) })
        }
        Event::Pbft(event) | Event::Opening(event) => {
            if let pbft::Event::NewViewRejected { reason, .. } = event {
                return Some(new_failure(text::REJECTED_VIEW, text::new_view_rejection(*reason)));
            }
            let pbft::Event::PrePrepareRejected { reason, .. } = event else { return None };
            Some(new_failure(text::REJECTED_PROPOSAL, text::pre_prepare_rejection(reason)))
        }
        Event::HotStuff(event) => {
            let hotstuff::Event::VoteRejected { reason, .. } = event else { return None };
            Some(new_failure(text::REJECTED_PROPOSAL, text::block_rejection(reason)))
        }
        Event::Rounds(event) => {
            let rounds::Event::LinkRejected { reason, .. } = event else { return None };
            Some(new_failure(text::REJECTED_PROPOSAL, text::batch_rejection(reason)))
        }
        Event::Hybrid(_) | Event::Evidence(_) | Event::Epoch(_) => None,
    }
}

/// A Raft vote that `voter` denied, unless the candidate has since won, found a leader or started another election.
fn rejected_vote(event: &raft::Event, voter: NodeId, view: &View) -> Option<Failure> {
    let raft::Event::VoteDecided {
        term,
        candidate,
        own_last: (index, last_term),
        rejection: Some(reason),
        pre_vote,
        ..
    } = *event
    else {
        return None;
    };

    let node = view.nodes.get(&candidate)?;
    let is_over = node.status.role == Role::Leader || node.status.leader.is_some() || node.liveness != Liveness::Up;
    let has_new_election = node.status.term > term && node.status.role == Role::Candidate;
    if is_over || has_new_election {
        return None;
    }

    let last_entry = view.nodes.get(&voter)?.entry(index).filter(|entry| entry.term == last_term);
    let is_retry = last_entry.is_some_and(|last| {
        let is_same_request = |entry: &Entry| (entry.client, entry.number) == (last.client, last.number);
        node.log.iter().any(|entry| entry.index != index && is_same_request(entry))
    });
    let entry_label = text::entry_name(index, last_term, last_entry.map(|entry| &**entry), is_retry);
    let text = text::vote_rejection(reason, candidate, &entry_label, &view.names);
    let entry = if reason == VoteRejection::LogBehind && last_entry.is_some() { Some(index) } else { None };
    let predicate = if pre_vote { text::WOULD_VOTE_NO } else { text::VOTED_NO };
    Some(Failure { sender: Some(Endpoint::Node(candidate)), entry, ..new_failure(predicate, &text) })
}

/// A request at a node that does not lead. Outside a challenge this is routine, because clients retry.
fn rejected_request(record: &Record) -> Option<Failure> {
    let Body::ResponseSent { client, outcome: Outcome::NotLeader { .. }, .. } = record.body else { return None };
    Some(Failure { sender: Some(Endpoint::Client(client)), ..new_failure(text::REJECTED_REQUEST, text::NOT_LEADER) })
}

/// An election or view change that `record` belongs to, if no message in flight can complete it.
fn stalled_election(record: &Record, view: &View, is_weakened: bool) -> Option<Failure> {
    let id = record.node?;
    let status = &view.nodes.get(&id)?.status;
    if !matches!(record.body, Body::Status(_)) || has_messages_in_flight(view, id) {
        return None;
    }

    let votes = if let Some(Detail::Pbft(replica)) = status.detail.as_deref() {
        replica.view_changes.len()
    } else if status.role == Role::Candidate {
        status.votes.iter().filter(|(_, is_granted)| *is_granted).count()
    } else {
        return None;
    };

    let voters = view.members().voters;
    // A view change can also have its quorum, and wait for a primary that is down.
    let lacks_quorum = !view.is_bft() || votes < ByzantineQuorum::new(&voters, is_weakened).needed() as usize;
    if votes == 0 || !lacks_quorum {
        return None;
    }
    Some(new_failure(text::NO_QUORUM, &text::too_few_votes(votes, voters.len())))
}

fn stalled_request(operation: &OperationView, view: &View, is_weakened: bool) -> Option<Failure> {
    if view.nodes.get(&operation.to)?.liveness != Liveness::Up {
        return Some(new_failure(text::NO_RESPONSE, text::NOT_RUNNING));
    }

    let groups = ring::groups(view);
    let side = groups.iter().find(|side| side.contains(&operation.to))?;
    if !sides::check_quorum(view, side, is_weakened).has_quorum {
        return Some(new_failure(text::NO_RESPONSE, text::TOO_FEW_NODES));
    }
    if let Some(leader) = view.leader().filter(|leader| ring::is_cut(view, operation.to, *leader)) {
        return Some(new_failure(text::NO_RESPONSE, &text::leader_unreachable(leader, &view.names)));
    }

    let is_stuck = view.is_bft() && operation.replies.is_empty() && !has_messages_in_flight(view, operation.to);
    if !is_stuck {
        return None;
    }
    let request = view_model::request_status(operation).request;
    Some(new_failure(text::NO_RESPONSE, &text::request_uncommitted(&request)))
}

/// Whether a message other than a heartbeat is in flight to or from `node`, or waits for a disk.
fn has_messages_in_flight(view: &View, node: NodeId) -> bool {
    let involves_node = |message: &MessageView| {
        [message.from, message.to].contains(&Endpoint::Node(node))
            && !view_model::message_display(&message.content, &view.names).kind.is_routine()
    };
    view.messages.values().any(involves_node) || view.nodes.values().any(|node| !node.waiting.is_empty())
}
