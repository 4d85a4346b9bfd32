//! Finds the requests that a slot stands for. Events carry only indexes and digests.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::entry::EntryRef;
use quorumscope_core::protocols::pbft;
use quorumscope_core::record::{AnyHard, AnyMessage, Endpoint, Names};
use quorumscope_core::replica::Batch;
use quorumscope_core::types::{LogIndex, NodeId, Term};
use quorumscope_lab::state::{Content, Liveness, NodeView};

use super::observation::{Slot, add_node};
use crate::View;
use crate::text::text;
use crate::view_model::{LONG_LABEL_CHARS, ShownValue, distinct_request, long_label};

/// The label of the requests in `slot`, such as `x=1`. Returns `None` if no node stores the slot, or if it holds no
/// client's command.
pub(super) fn request_label(view: &View, slot: Slot) -> Option<String> {
    let Some(hash) = slot.hash else {
        return command_label(view.nodes.values().find_map(|node| stored_entry(node, slot))?, &view.names);
    };
    let batch = find_batch(view, slot.number, hash)?;
    let mut label =
        batch.entries(LogIndex::ZERO, Term(0)).iter().find_map(|entry| command_label(entry, &view.names))?;
    if let Some(rival) = view.rival_batch(batch) {
        label = distinct_request(batch, rival, LONG_LABEL_CHARS, &view.names)?.label;
    }
    Some(if batch.len() > 1 { text!("{label} and {more} more", label, more = batch.len() - 1) } else { label })
}

fn command_label(entry: EntryRef<'_>, names: &Names) -> Option<String> {
    let is_command = ShownValue::from_entry(entry).client.is_some();
    if is_command { Some(long_label(entry, names)) } else { None }
}

/// The batch with this digest, from any node that stores it.
pub(super) fn find_batch(view: &View, sequence: u64, hash: Hash256) -> Option<&Batch> {
    view.nodes.values().find_map(|node| stored_batch(node, sequence, hash))
}

fn stored_entry(node: &NodeView, slot: Slot) -> Option<EntryRef<'_>> {
    let index = LogIndex(slot.number);
    let Some(AnyHard::Paxos(hard)) = &node.hard else {
        return node.entry(index).filter(|entry| entry.term == slot.term).map(|entry| entry.borrowed());
    };
    match hard.vote(index) {
        Some(vote) if vote.ballot.round == slot.term => Some(vote.value.borrowed()),
        // A chosen value moves from the votes to the log.
        Some(_) | None => node.entry(index).map(|entry| entry.borrowed()),
    }
}

fn stored_batch(node: &NodeView, sequence: u64, hash: Hash256) -> Option<&Batch> {
    if let Some(hard) = pbft_hard_state(node)
        && let Some((_, slot)) = hard.slots.iter().rfind(|(slot_sequence, _)| slot_sequence.0 == sequence)
        && let Some(value) = slot.value(hash)
    {
        return Some(value.batch());
    }
    match node.hard.as_ref()? {
        AnyHard::HotStuff(hard) => Some(hard.blocks.iter().rfind(|block| block.hash() == hash)?.batch()),
        AnyHard::Hybrid(hard) => Some(hard.rounds.as_ref()?.links.iter().rfind(|link| link.hash() == hash)?.batch()),
        AnyHard::Raft(_) | AnyHard::Paxos(_) | AnyHard::Pbft(_) => None,
    }
}

fn pbft_hard_state(node: &NodeView) -> Option<&pbft::HardState> {
    match node.hard.as_ref()? {
        AnyHard::Pbft(hard) => Some(hard),
        AnyHard::Hybrid(hard) => hard.bft.as_deref(),
        AnyHard::Raft(_) | AnyHard::Paxos(_) | AnyHard::HotStuff(_) => None,
    }
}

/// The running honest PBFT replicas that have neither received the batch of `slot` nor executed its sequence number.
pub(super) fn replicas_without(view: &View, slot: Slot) -> Vec<NodeId> {
    let mut replicas = Vec::new();
    for (id, node) in &view.nodes {
        let is_honest_voter = node.liveness == Liveness::Up && !node.is_byzantine && view.voters.contains(id);
        let has_executed = pbft_hard_state(node).is_some_and(|hard| hard.executed.0 >= slot.number);
        let has_batch = slot.hash.is_some_and(|hash| stored_batch(node, slot.number, hash).is_some());
        if is_honest_voter && !has_executed && !has_batch {
            replicas.push(*id);
        }
    }
    replicas
}

/// The last batch that `primary` proposed again when it began view `term`, and the replicas that had proved it
/// prepared (PBFT §4.4).
pub(super) fn last_kept_batch(view: &View, primary: NodeId, term: Term) -> Option<(Slot, Vec<NodeId>)> {
    let new_view = pbft_hard_state(view.nodes.get(&primary)?)?.new_view.as_ref()?;
    let last = new_view.pre_prepares.last()?;
    let mut reporters = Vec::new();
    for change in &new_view.view_changes {
        if change.prepared.iter().any(|prepared| prepared.subject.hash == last.hash) {
            reporters.push(change.replica);
        }
    }
    if new_view.view.within_instance() != term || reporters.is_empty() {
        return None;
    }
    Some((Slot { term, number: last.sequence.0, hash: Some(last.hash) }, reporters))
}

/// Whether the PBFT replica `id` has accepted a pre-prepare for `sequence` in its current view.
pub(super) fn has_accepted(view: &View, id: NodeId, sequence: u64) -> bool {
    let accepted_view = |node: &NodeView| {
        let (_, slot) = pbft_hard_state(node)?.slots.iter().rfind(|(number, _)| number.0 == sequence)?;
        Some(slot.accepted.as_ref()?.0.view)
    };
    view.nodes.get(&id).is_some_and(|node| accepted_view(node) == Some(node.status.term))
}

/// The request of the last pre-prepare of `primary` and its receivers, if it does not reach all running replicas.
pub(super) fn partial_broadcast(view: &View, primary: NodeId) -> Option<(String, Vec<NodeId>)> {
    let mut receivers = Vec::new();
    let mut slot = None;
    for message in view.messages.values().filter(|message| message.from == Endpoint::Node(primary)) {
        if let (Content::Peer(AnyMessage::Pbft(pbft::Message::PrePrepare(proposal))), Endpoint::Node(receiver)) =
            (&message.content, message.to)
        {
            slot = Some(Slot { term: proposal.view, number: proposal.sequence.0, hash: Some(proposal.value.hash()) });
            add_node(&mut receivers, receiver);
        }
    }
    let newest_accepted = |node: &NodeView| Some(pbft_hard_state(node)?.slots.iter().last()?.1.accepted.as_ref()?.0);
    let slot = slot.or_else(|| {
        let newest = view.nodes.values().filter_map(newest_accepted).max_by_key(|target| target.sequence)?;
        Some(Slot { term: newest.view, number: newest.sequence.0, hash: Some(newest.hash) })
    })?;
    let lacking = replicas_without(view, slot);
    if lacking.iter().all(|replica| receivers.contains(replica)) {
        return None;
    }
    // The others may have received it already.
    let running = view.nodes.iter().filter(|(_, node)| node.liveness == Liveness::Up && !node.is_byzantine);
    for (id, _) in running.filter(|(id, _)| view.voters.contains(id) && !lacking.contains(id)) {
        add_node(&mut receivers, *id);
    }
    if receivers.is_empty() { None } else { Some((request_label(view, slot)?, receivers)) }
}

/// The newest request that some of `replicas` have prepared but others have not, and those that have.
pub(super) fn partly_prepared(view: &View, replicas: &[NodeId]) -> Option<(String, Vec<NodeId>)> {
    let newest_prepared = |id: &NodeId| {
        let hard = pbft_hard_state(view.nodes.get(id)?)?;
        Some(hard.slots.iter().rev().find_map(|(_, slot)| slot.prepared.as_ref())?.subject)
    };
    let newest = replicas.iter().filter_map(newest_prepared).max_by_key(|subject| (subject.sequence, subject.view))?;
    let has_prepared = |id: &&NodeId| {
        newest_prepared(id).is_some_and(|own| own.sequence == newest.sequence && own.hash == newest.hash)
    };
    let holders: Vec<NodeId> = replicas.iter().filter(has_prepared).copied().collect();
    let has_executed =
        |id: &NodeId| view.nodes.get(id).and_then(pbft_hard_state).is_some_and(|hard| hard.executed >= newest.sequence);
    if holders.len() == replicas.len() || replicas.iter().any(has_executed) {
        return None;
    }
    let slot = Slot { term: newest.view, number: newest.sequence.0, hash: Some(newest.hash) };
    Some((request_label(view, slot)?, holders))
}
