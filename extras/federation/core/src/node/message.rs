//! The messages, events and effects of a node.

use bytes::Bytes;
use quorumscope_core::entry::Proposal;
use quorumscope_core::protocol::{Input, Outcome, ReadRequest};
use quorumscope_core::types::{ClientId, Incarnation, NodeId, RequestNumber};
use serde::{Deserialize, Serialize};
use strum::Display;

use crate::agent::AgentResponse;
use crate::cluster::{ClusterRejection, Voters};
use crate::detector::{Probe, Verdict};
use crate::types::{AgentId, Epoch, INCARNATION_BITS, Seq, sender_node};

/// One of the consensus groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Group {
    /// The group that decides node health, placements and epochs.
    Cluster,
    /// The group that stores the agents' histories.
    Data,
    /// The group that stores uploaded programs. Hosts never send it commands or reads.
    Programs,
}

impl Group {
    /// All groups, in numeric order.
    pub const ALL: [Self; 3] = [Self::Cluster, Self::Data, Self::Programs];
}

/// A command or linearizable read, sent to a voter of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupRequest {
    /// The target group.
    pub group: Group,
    /// The sender's incarnation.
    pub start: Incarnation,
    /// The request number, unique within the incarnation. Retries use the same number.
    pub number: RequestNumber,
    /// Whether this is a read rather than a command.
    pub read: bool,
    /// The encoded command or query.
    pub bytes: Bytes,
}

impl GroupRequest {
    /// Converts the request to protocol input. The client ID encodes the sender's process, for [`Message::response`].
    #[must_use]
    pub fn input<M>(self, from: NodeId) -> Input<M> {
        let incarnation = u64::from(self.start.0) & INCARNATION_MASK;
        let client = ClientId((u64::from(from.0) << INCARNATION_BITS) | incarnation);
        if self.read {
            Input::Read(vec![ReadRequest::linearizable(client, self.number, self.bytes)])
        } else {
            Input::Propose(vec![Proposal::new(client, self.number, self.bytes)])
        }
    }
}

/// Selects the incarnation in a client ID. No response is delayed by a million restarts.
pub(super) const INCARNATION_MASK: u64 = (1 << INCARNATION_BITS) - 1;

/// A message to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A message from another node's failure detector.
    Probe(Probe),
    /// Gossiped failure verdicts.
    Rumours(Vec<Verdict>),
    /// A notification that the receiver's view has changed and should be read now.
    ViewChanged,
    /// A request from a client or the agent's previous host, or a mailbox message from the data group's leader.
    Request(Request),
    /// A voter's response to a [`GroupRequest`].
    Response {
        /// The low 20 bits of the requester's incarnation.
        start: u32,
        /// The request number.
        number: RequestNumber,
        /// The result of the request.
        outcome: Outcome,
    },
    /// The sender cannot reach the data group and asks the receiver to try.
    ProbeDataGroup,
    /// The response to `ProbeDataGroup`: the sender has reached the data group.
    DataGroupReachable,
    /// The latest voter configuration known to the sender. The process filters out untrusted announcements.
    Voters(Voters),
}

impl Message {
    /// Converts the protocol's response to [`GroupRequest::input`] into a receiver and a message.
    #[must_use]
    pub fn response(client: ClientId, number: RequestNumber, outcome: Outcome) -> (NodeId, Self) {
        (sender_node(client), Self::Response { start: (client.0 & INCARNATION_MASK) as u32, number, outcome })
    }
}

/// A client's request to an agent. The client retries it, on any host, until it gets a response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The target agent.
    pub agent: AgentId,
    /// The client's ID, or [`MAILBOX`](crate::data::MAILBOX) for a mailbox message.
    pub client: ClientId,
    /// The request number, which increases with each new request from the client.
    pub number: RequestNumber,
    /// The highest record that the client had seen in any reply before first sending this request. Never decreases. A
    /// new client obtains it with a read. `Seq(0)` is always safe, but is rejected once any session has expired.
    pub seen: Seq,
    /// Whether the request is read-only. The host serves it from memory and discards any writes.
    pub read: bool,
    /// The payload passed to the program.
    pub bytes: Bytes,
}

/// A host's reply to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The program has run.
    Completed {
        /// The program's response.
        response: AgentResponse,
        /// For a write, its record. For a read, the last record that it observed.
        seq: Seq,
        /// The epoch in which the request ran.
        epoch: Epoch,
        /// Whether the read was served without a lease, so that another host may have newer state.
        stale: bool,
    },
    /// This node does not serve the agent. Contains the current holder, if known.
    Elsewhere(Option<NodeId>),
    /// The agent's request queue is full.
    Overloaded,
    /// The request is longer than [`MAX_MESSAGE_BYTES`](crate::agent::MAX_MESSAGE_BYTES).
    TooLarge,
    /// The request may have run in an expired session, and is not run again. The client should use this record as
    /// `seen` in its next request.
    Expired(Seq),
    /// The session has since run a later request. This one is not run, and any earlier response has been discarded.
    Outdated,
}

/// The six steps of a migration. In a live migration, `Quiesce` comes after `Transfer`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display)]
#[strum(serialize_all = "lowercase")]
pub enum MigrationStep {
    /// The source stops serving.
    Quiesce,
    /// The source asks the data group for a checkpoint.
    Serialize,
    /// The target loads the state.
    Transfer,
    /// The target acquires the next epoch.
    Resume,
    /// The source forwards its queued requests to the new holder.
    #[strum(to_string = "re-route")]
    Reroute,
    /// The source deletes its copy.
    #[strum(to_string = "clean up")]
    CleanUp,
}

impl MigrationStep {
    /// All steps.
    pub const ALL: [Self; 6] =
        [Self::Quiesce, Self::Serialize, Self::Transfer, Self::Resume, Self::Reroute, Self::CleanUp];
}

/// An event on a node. Events are informational only; no logic depends on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// The node's failure detector issued a verdict.
    Detected(Verdict),
    /// The node received a new verdict by gossip.
    Gossiped(Verdict),
    /// The node learned that it was declared down, and dropped its copies.
    FoundDead,
    /// The cluster group rejected the node permanently.
    Rejected(ClusterRejection),
    /// The node started a migration step.
    Began(AgentId, MigrationStep),
    /// The node started serving an agent, with the state as of this record.
    Serving(AgentId, Epoch, Seq),
    /// The data group rejected this epoch.
    Fenced(AgentId, Epoch),
    /// The node dropped its copies, because it cannot reach the data group while other nodes can.
    Stranded,
}

/// An action that the node's caller must perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send a message. It may be lost, delayed or duplicated.
    Send(NodeId, Message),
    /// Send a request to this voter's replica, and deliver the response to the node.
    Submit(NodeId, GroupRequest),
    /// Reply to a client's request.
    Reply(ClientId, RequestNumber, Reply),
    /// An event for observers.
    Note(Event),
}
