//! PBFT's data in the cluster picture.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::internal::small_sort;
use quorumscope_core::protocols::pbft::{HardState, Message, ReplicaStatus, Value, VoteTarget};
use quorumscope_core::record::{AnyHard, AnyMessage, Detail};
use quorumscope_core::replica::Batch;
use quorumscope_core::types::{LogIndex, NodeId, Sequence, Term};
use quorumscope_lab::state::NodeView;

use crate::View;
use crate::text::text;
use crate::view_model::{AcceptedEntry, MessageContext, MessageLabel, NodeSet, ShownValue, is_running};

pub(super) fn message_label(message: &AnyMessage, context: MessageContext<'_>) -> Option<MessageLabel> {
    if let AnyMessage::Pbft(message) = message { pbft_message_label(message, context.view) } else { None }
}

pub(crate) fn pbft_message_label(message: &Message, view: &View) -> Option<MessageLabel> {
    match message {
        Message::PrePrepare(proposal) => {
            Some(batch_message_label("Pre-prepare", proposal.value.batch(), proposal.value.origin()))
        }
        Message::Prepare(vote) => Some(vote_label("Prepare", vote.subject, view)),
        Message::Commit(vote) => Some(vote_label("Commit", vote.subject, view)),
        Message::Requests(_) => Some(MessageLabel::named("forwarded")),
        Message::ViewChange(change) => {
            // The certificates in a view change are what keeps a prepared request at its sequence number (§4.4).
            let newest = change.prepared.last().and_then(|prepared| certified_request(view, prepared.subject));
            let values = Vec::from_iter(newest);
            let more = change.prepared.len().saturating_sub(1);
            Some(MessageLabel { values, more, ..MessageLabel::named(text!("View-change {v}", v = change.view)) })
        }
        Message::Later { message, .. } => pbft_message_label(message, view),
        Message::Checkpoint(_)
        | Message::NewView(_)
        | Message::StatusReport(_)
        | Message::Committed(_)
        | Message::Stable(_)
        | Message::FetchValues(_)
        | Message::Body(..)
        | Message::FetchChunk(_)
        | Message::Chunk(_)
        | Message::Evidence(_)
        | Message::Probe(_)
        | Message::Complaint(_)
        | Message::Epoch(_) => None,
    }
}

/// The label of a prepare or a commit, with the request if any replica stores the batch of `target`.
fn vote_label(name: &str, target: VoteTarget, view: &View) -> MessageLabel {
    let label = MessageLabel::named(name);
    for (sequence, slot) in view.nodes.values().filter_map(pbft_hard_state).flat_map(|hard| &hard.slots) {
        if *sequence == target.sequence
            && let Some(value) = slot.value(target.hash)
        {
            return label.voting_for(value.batch(), view);
        }
    }
    label
}

/// The label of a message that carries a batch, which was first proposed in view `origin`.
pub(crate) fn batch_message_label(name: &str, batch: &Batch, origin: Term) -> MessageLabel {
    let label = MessageLabel { batch: Some(batch.clone()), ..MessageLabel::named(name) };
    label.with_entries(batch.entries(LogIndex::ZERO, origin).iter(), None)
}

/// Adds the entries that `batch`, which was first proposed in view `origin`, would append to the log of `node` after
/// those in `accepted`.
pub(crate) fn accept_batch(
    accepted: &mut Vec<AcceptedEntry>,
    node: &NodeView,
    (batch, origin): (&Batch, Term),
    is_prepared: bool,
) {
    let last_index = accepted.last().map_or(node.last_index(), |last| last.entry.index);
    for entry in batch.entries(last_index, origin).iter() {
        accepted.push(AcceptedEntry { entry: entry.into(), is_prepared });
    }
}

/// The requests of the pre-prepares that a replica has accepted and not yet executed. The indexes after a missing batch
/// are unknown, so the result ends there.
pub(crate) fn accepted_entries(node: &NodeView) -> Vec<AcceptedEntry> {
    let mut accepted = Vec::new();
    let Some(hard) = super::batches::hard_state(node) else { return accepted };
    let mut next = hard.executed.next();
    for (sequence, slot) in hard.slots.iter().filter(|(sequence, _)| *sequence > hard.executed) {
        let Some(value) = slot.accepted.and_then(|(target, _)| slot.value(target.hash)) else { break };
        if *sequence != next {
            break;
        }
        let is_prepared = slot.prepared.as_ref().is_some_and(|prepared| prepared.subject.hash == value.hash());
        accept_batch(&mut accepted, node, (value.batch(), value.origin()), is_prepared);
        next = next.next();
    }
    accepted
}

/// For each batch at the newest sequence number, the replicas whose prepares honest replicas have received. A Byzantine
/// replica can be in both of two sets. During a view change, the replicas that request it come last.
pub(super) fn node_sets(view: &View) -> Vec<NodeSet> {
    let honest_replicas = || view.nodes.values().filter(|node| !node.is_byzantine).filter_map(running_replica_status);
    let slots = || honest_replicas().flat_map(|replica| &replica.slots).filter(|slot| slot.hash.is_some());
    let mut sets = Vec::new();
    if let Some(newest_sequence) = slots().map(|slot| slot.sequence).max() {
        let newest_slots = || slots().filter(|slot| slot.sequence == newest_sequence);
        for hash in small_sort::distinct(newest_slots().filter_map(|slot| slot.hash)) {
            let Some(value) = stored_value(view, newest_sequence, hash) else { continue };
            let Some(first) = first_request(value) else { continue };
            let label = view.disputed_label(value.batch()).unwrap_or(first.label);
            let votes = newest_slots().filter(|slot| slot.hash == Some(hash)).flat_map(|slot| &slot.prepares);
            let nodes: Vec<NodeId> = small_sort::distinct(votes.copied());
            sets.push(NodeSet { nodes, predicate: text!("voted for {label}", label), term: None });
        }
    }

    if let Some(replica) = honest_replicas().max_by_key(|replica| (replica.view, replica.view_changes.len())) {
        let nodes = replica.view_changes.clone();
        let predicate = text!("want view {view}", view = replica.view);
        sets.push(NodeSet { nodes, predicate, term: Some(replica.view) });
    }
    sets.retain(|set| !set.nodes.is_empty());
    sets
}

/// The value with this digest, from any replica that stores it.
fn stored_value(view: &View, sequence: Sequence, hash: Hash256) -> Option<&Value> {
    let slots = view.nodes.values().filter_map(pbft_hard_state).flat_map(|hard| &hard.slots);
    let value = slots.filter(|(slot_sequence, _)| *slot_sequence == sequence).find_map(|(_, slot)| slot.value(hash))?;
    Some(value)
}

/// The first request of a certificate's batch. It has the view of the certificate, which decides between rivals.
fn certified_request(view: &View, target: VoteTarget) -> Option<ShownValue> {
    let value = stored_value(view, target.sequence, target.hash)?;
    let term = target.view.in_instance(value.origin().instance());
    Some(ShownValue { term: Some(term), ..first_request(value)? })
}

fn first_request(value: &Value) -> Option<ShownValue> {
    value.batch().entries(LogIndex::ZERO, value.origin()).iter().next().map(ShownValue::from_entry)
}

fn pbft_hard_state(node: &NodeView) -> Option<&HardState> {
    if let AnyHard::Pbft(hard) = node.hard.as_ref()? { Some(hard) } else { None }
}

fn running_replica_status(node: &NodeView) -> Option<&ReplicaStatus> {
    match node.status.detail.as_deref() {
        Some(Detail::Pbft(replica)) if is_running(node) => Some(replica),
        _ => None,
    }
}
