//! What a Byzantine node has told whom.
//!
//! A Byzantine node's own state shows only one of its faces, so the fold keeps its latest proposals and votes. This
//! module also recognises its false replies to clients.

use quorumscope_core::client::interpret;
use quorumscope_core::crypto::Hash256;
use quorumscope_core::machine::session::SessionResponse;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::replica::{Batch, Reply};
use quorumscope_core::types::{NodeId, Term};
use quorumscope_lab::state::{Content, MessageView, NodeView};

use crate::View;
use crate::text::text;
use crate::view_model::{self, RequestIdentity, SHORT_LABEL_CHARS, distinct_request, is_running, summarize_requests};

/// The number of positions that are kept, for all Byzantine nodes together.
const MAX_POSITIONS: usize = 16;

/// The number of different values that are kept for one position.
const MAX_FACES: usize = 2;

/// The label of a vote for a value that no Byzantine node has proposed.
const UNKNOWN_VALUE: &str = "a vote";

/// The label of a batch that is empty, or that has only the protocol's own entries.
const NO_REQUEST: &str = "no request";

/// One value that a Byzantine node has proposed or voted for, and the honest nodes that it has told so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Face {
    /// The value's label: `x=3`.
    pub label: String,
    /// The honest nodes to which the value was sent, sorted.
    pub recipients: Vec<NodeId>,
    /// The request that the label names, if there is one.
    pub request: Option<RequestIdentity>,
}

/// The record from which a [`Face`] is made.
#[derive(Clone, Debug)]
struct SentValue {
    hash: Hash256,
    /// `None` if no Byzantine node has proposed the value.
    batch: Option<Batch>,
    recipients: Vec<NodeId>,
}

impl SentValue {
    /// Labels the value so that it differs from `rival`.
    fn face(&self, rival: &Self, names: &Names) -> Face {
        let mut face = Face { label: UNKNOWN_VALUE.into(), recipients: self.recipients.clone(), request: None };
        let Some(batch) = &self.batch else { return face };
        match distinct_request(batch, rival.batch.as_ref().unwrap_or(batch), SHORT_LABEL_CHARS, names) {
            Some(request) => {
                face.label = summarize_requests(&request.label, batch.len());
                face.request = Some(request.identity);
            }
            None => face.label = NO_REQUEST.into(),
        }
        face
    }
}

/// Two values that one node has sent for the same position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Equivocation {
    /// The term or view of both values.
    pub term: Term,
    /// The two values. The first has at least as many recipients as the second, and their labels differ.
    pub faces: [Face; 2],
}

/// The latest proposals and votes of the Byzantine nodes, oldest first. All instances compare equal, because the
/// simulator's own view has no history of messages.
#[derive(Clone, Debug, Default)]
pub struct ByzantineMessages {
    positions: Vec<SentPosition>,
    /// The nodes that run as twins, each with the nodes to which its second copy talks.
    twins: Vec<(NodeId, Vec<NodeId>)>,
}

impl ByzantineMessages {
    /// The nodes to which the twin of `node` talks. Empty if it has none.
    #[must_use]
    pub fn twin_peers(&self, node: NodeId) -> &[NodeId] {
        self.twins.iter().find(|(id, _)| *id == node).map_or(&[], |(_, peers)| peers)
    }

    /// Notes that `node` now runs `attacks` against these endpoints.
    pub(crate) fn note_attacks(&mut self, node: NodeId, attacks: &[String], against: &[Endpoint]) {
        self.twins.retain(|(id, _)| *id != node);
        if attacks.iter().any(|attack| attack == quorumscope_lab::adversary::Attack::Twins.name()) {
            let peer = |endpoint: &Endpoint| if let Endpoint::Node(peer) = endpoint { Some(*peer) } else { None };
            self.twins.push((node, against.iter().filter_map(peer).collect()));
        }
    }
}

/// The values that one node has sent for one sequence number of one term.
#[derive(Clone, Debug)]
struct SentPosition {
    sender: NodeId,
    term: Term,
    number: u64,
    faces: Vec<SentValue>,
}

impl PartialEq for ByzantineMessages {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl SentPosition {
    /// Whether nothing but their digests is known to tell the two values apart.
    fn has_same_requests(&self) -> bool {
        let [first, second] = &self.faces[..] else { return false };
        match (&first.batch, &second.batch) {
            (Some(first), Some(second)) => view_model::have_same_requests(first, second),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        }
    }

    /// Whether one value at this position has reached a recipient of each face of `earlier`.
    fn supersedes(&self, earlier: &Self) -> bool {
        let reaches = |face: &SentValue, earlier_face: &SentValue| {
            face.recipients.iter().any(|recipient| earlier_face.recipients.contains(recipient))
        };
        let reaches_both = |face: &SentValue| earlier.faces.iter().all(|earlier_face| reaches(face, earlier_face));
        (self.term, self.number) > (earlier.term, earlier.number) && self.faces.iter().any(reaches_both)
    }
}

impl View {
    /// The equivocation of node `id` that still shapes the picture: the node has not since told both sides the same,
    /// and has not left that view. A violation keeps its cause in the picture beyond the view.
    #[must_use]
    pub fn equivocation(&self, id: NodeId) -> Option<Equivocation> {
        let node = self.nodes.get(&id).filter(|node| node.is_byzantine && is_running(node))?;
        let sent = || self.byzantine_messages.positions.iter().filter(|position| position.sender == id);
        let position = sent().rfind(|position| position.faces.len() == MAX_FACES)?;
        // A rotating leader leaves its view as soon as it has proposed.
        let last_term = if self.presentation().rotates_leaders { position.term.next() } else { position.term };
        let has_left_view = node.status.term.within_instance() > last_term.within_instance();
        if sent().any(|later| later.supersedes(position)) || (has_left_view && self.violations.is_empty()) {
            return None;
        }

        let mut first = position.faces[0].face(&position.faces[1], &self.names);
        let mut second = position.faces[1].face(&position.faces[0], &self.names);
        let rank = |face: &Face| (face.recipients.len(), core::cmp::Reverse(face.recipients.first().copied()));
        if rank(&second) > rank(&first) {
            core::mem::swap(&mut first, &mut second);
        }
        if position.has_same_requests() {
            second.label = text!("{label}, other digest", label = second.label);
        }
        Some(Equivocation { term: position.term, faces: [first, second] })
    }

    /// The batch that a Byzantine node has recently sent for the same position as `batch`.
    pub(crate) fn rival_batch(&self, batch: &Batch) -> Option<&Batch> {
        for position in &self.byzantine_messages.positions {
            let [SentValue { batch: Some(first), .. }, SentValue { batch: Some(second), .. }] = &position.faces[..]
            else {
                continue;
            };
            if first.hash() == batch.hash() {
                return Some(second);
            }
            if second.hash() == batch.hash() {
                return Some(first);
            }
        }
        None
    }

    /// The label of a batch with requests that has a rival. It is the label of the Byzantine node's face.
    pub(crate) fn disputed_label(&self, batch: &Batch) -> Option<String> {
        let request = distinct_request(batch, self.rival_batch(batch)?, SHORT_LABEL_CHARS, &self.names)?;
        Some(summarize_requests(&request.label, batch.len()))
    }

    /// Records a message that has just departed, if it is a Byzantine node's proposal or vote to an honest node.
    pub(crate) fn record_byzantine_message(&mut self, message: &MessageView) {
        let (Endpoint::Node(sender), Endpoint::Node(recipient)) = (message.from, message.to) else { return };
        if !self.is_byzantine(sender) || self.is_byzantine(recipient) {
            return;
        }
        let display = view_model::message_display(&message.content, &self.names);
        let label = view_model::message_label(self, message, &display);
        let (Some(tag), Some(term)) = (display.vote_tag.or(label.batch_tag), display.term) else { return };
        let mut known_faces = self.byzantine_messages.positions.iter().flat_map(|position| &position.faces);
        let batch = label.batch.or_else(|| known_faces.find(|face| face.hash == tag.hash)?.batch.clone());

        let positions = &mut self.byzantine_messages.positions;
        let is_same = |other: &SentPosition| other.sender == sender && other.term == term && other.number == tag.number;
        if !positions.iter().any(is_same) {
            if positions.len() == MAX_POSITIONS {
                positions.remove(0);
            }
            positions.push(SentPosition { sender, term, number: tag.number, faces: Vec::new() });
        }
        let Some(SentPosition { faces, .. }) = positions.iter_mut().find(|other| is_same(other)) else { return };

        if let Some(face) = faces.iter_mut().find(|face| face.hash == tag.hash) {
            if let Err(index) = face.recipients.binary_search(&recipient) {
                face.recipients.insert(index, recipient);
            }
        } else if faces.len() < MAX_FACES {
            faces.push(SentValue { hash: tag.hash, batch, recipients: vec![recipient] });
        }
    }

    /// Whether `message` is a Byzantine node's reply that contradicts the node's own state or an honest node's reply.
    #[must_use]
    pub fn is_false_reply(&self, message: &MessageView) -> bool {
        let Some(reply) = reply_in(message) else { return false };
        let Some(sender) = self.nodes.get(&reply.by).filter(|node| node.is_byzantine) else { return false };
        contradicts_own_state(reply, sender) || self.contradicts_honest_reply(reply)
    }

    fn contradicts_honest_reply(&self, reply: &Reply) -> bool {
        for other in self.messages.values().filter_map(reply_in) {
            let is_same_request = other.client == reply.client && other.number == reply.number;
            if is_same_request && !self.is_byzantine(other.by) && !other.agrees_with(reply) {
                return true;
            }
        }

        let Some(client) = self.clients.get(&reply.client) else { return false };
        let Some(operation) = client.operations.iter().rfind(|operation| operation.number == reply.number) else {
            return false;
        };
        let (_, result, _) = interpret(SessionResponse::decode(&reply.result).as_ref());
        operation.replies.iter().any(|other| !self.is_byzantine(other.by) && other.result != result)
    }

    fn is_byzantine(&self, id: NodeId) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.is_byzantine)
    }
}

fn reply_in(message: &MessageView) -> Option<&Reply> {
    if let Content::Response { outcome: Outcome::Replied(reply), .. } = &message.content { Some(reply) } else { None }
}

/// Whether `reply` names a view that its sender has not reached, or an index at which the sender lacks the request.
fn contradicts_own_state(reply: &Reply, sender: &NodeView) -> bool {
    if !is_running(sender) {
        return false;
    }
    let has_request = match sender.entry(reply.index) {
        Some(entry) => entry.client == reply.client && entry.number == reply.number,
        None => reply.index <= sender.base.index,
    };
    reply.view > sender.status.term || !has_request
}
