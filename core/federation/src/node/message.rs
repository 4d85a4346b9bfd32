//! What goes into a node, and what comes out?

use bytes::Bytes;
use quorumscope_core::entry::Proposal;
use quorumscope_core::protocol::{Input, Outcome, ReadRequest};
use quorumscope_core::types::{ClientId, Incarnation, NodeId, RequestNumber};
use serde::{Deserialize, Serialize};

use crate::agent::Answer;
use crate::cluster::{Refusal, Voters};
use crate::detector::{Probe, Verdict};
use crate::types::{AgentId, Epoch, Seq, sender};

/// One of the consensus groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Group {
    /// It decides nodes, placements and epochs.
    Cluster,
    /// It holds the histories of agents.
    Data,
    /// It stores uploaded programs. A host asks it nothing.
    Programs,
}

impl Group {
    /// All groups, in the order of their numbers.
    pub const ALL: [Self; 3] = [Self::Cluster, Self::Data, Self::Programs];
}

/// A command or a linearizable read, on its way to a voter of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ask {
    /// The group.
    pub group: Group,
    /// The start of the asking process.
    pub start: Incarnation,
    /// That process's number for the question. A repetition has the same.
    pub number: RequestNumber,
    /// Whether it is a read.
    pub read: bool,
    /// The command or the query.
    pub bytes: Bytes,
}

impl Ask {
    /// The input for the voter's protocol. The client's number names the asking process, for [`Message::told`].
    #[must_use]
    pub fn input<M>(self, from: NodeId) -> Input<M> {
        let client = ClientId(u64::from(from.0) << 20 | u64::from(self.start.0) & START_MASK);
        match self.read {
            true => Input::Read(vec![ReadRequest::linearizable(client, self.number, self.bytes)]),
            false => Input::Propose(vec![Proposal::new(client, self.number, self.bytes)]),
        }
    }
}

/// A client's number has 52 bits: 32 for the node and 20 for its start. No answer outlives a million restarts.
pub(super) const START_MASK: u64 = (1 << 20) - 1;

/// A message to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// From another failure detector.
    Probe(Probe),
    /// Verdicts, in the gossip topology.
    Rumours(Vec<Verdict>),
    /// The cluster group has decided something about the receiver, which should read its view now.
    Hint,
    /// A client's request, from the client or from the agent's former host. Or an effect, from the data group's leader.
    Request(Request),
    /// A voter's answer to an [`Ask`].
    Told {
        /// The low bits of the asking process's start.
        start: u32,
        /// The number of the question.
        number: RequestNumber,
        /// The answer.
        outcome: Outcome,
    },
    /// The sender gets no answer from the data group. Does the receiver?
    TryData,
    /// The data group has answered the sender.
    DataAnswers,
    /// The latest decision about the voters that the sender knows. The process passes on only a voter's word.
    Voters(Voters),
}

impl Message {
    /// Turns a protocol's answer to [`Ask::input`] into a message and its receiver.
    #[must_use]
    pub fn told(client: ClientId, number: RequestNumber, outcome: Outcome) -> (NodeId, Self) {
        (sender(client), Self::Told { start: (client.0 & START_MASK) as u32, number, outcome })
    }
}

/// A client's request to an agent. The client repeats it, at any host, until it has the answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The agent.
    pub agent: AgentId,
    /// The client, or [`MAILBOX`](crate::data::MAILBOX) for an effect.
    pub client: ClientId,
    /// It rises with each new request of the client.
    pub number: RequestNumber,
    /// The latest record that any reply had named to the client before it first sent this request. It never falls. A
    /// new client takes it from a read. `Seq(0)` is always safe, but is refused once a session has expired.
    pub seen: Seq,
    /// Whether the host answers from memory and discards any change.
    pub read: bool,
    /// Bytes for the program.
    pub bytes: Bytes,
}

/// A host's reply to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The program has run.
    Answered {
        /// Its answer.
        answer: Answer,
        /// The record of a write, or the last record that a read has seen.
        seq: Seq,
        /// The epoch in which it ran.
        epoch: Epoch,
        /// The host had no lease for this read, so the agent may have gone on elsewhere.
        stale: bool,
    },
    /// This node does not serve the agent. It names the holder if it knows one.
    Elsewhere(Option<NodeId>),
    /// Too many requests wait.
    Overloaded,
    /// The request is longer than [`MAX_MESSAGE_BYTES`](crate::agent::MAX_MESSAGE_BYTES).
    TooLarge,
    /// The request may have run in a session that has expired, and it will not run now. The client's next request has
    /// seen this record.
    Expired(Seq),
    /// The session has run a later request. This one will not run now, and the answer of an earlier attempt is gone.
    Outdated,
}

/// The six steps of a move. A live move does the first after the third.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// The source stops serving.
    Quiesce,
    /// The source asks the data group for a checkpoint.
    Serialize,
    /// The target loads the state.
    Transfer,
    /// The target acquires the next epoch.
    Resume,
    /// The source passes its waiting requests on.
    Reroute,
    /// The source deletes its copy.
    CleanUp,
}

impl Step {
    /// All steps.
    pub const ALL: [Self; 6] =
        [Self::Quiesce, Self::Serialize, Self::Transfer, Self::Resume, Self::Reroute, Self::CleanUp];
}

/// What a node has done. Events are for people; no logic reads them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// Its detector reached a verdict.
    Judged(Verdict),
    /// It heard a verdict for the first time.
    Heard(Verdict),
    /// It learnt that it was confirmed down, and dropped its copies.
    FoundDead,
    /// The cluster group refused it for good.
    Refused(Refusal),
    /// It began a step of a move.
    Began(AgentId, Step),
    /// It began to serve an agent, after this record.
    Serving(AgentId, Epoch, Seq),
    /// The data group refused this epoch.
    Fenced(AgentId, Epoch),
    /// It dropped its copies, because the data group answers others and not this node.
    Stranded,
}

/// An action for the program that runs a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send a message. It may be lost, late or repeated.
    Send(NodeId, Message),
    /// Pass a question to this voter's protocol, and bring the answer back.
    Ask(NodeId, Ask),
    /// Reply to a client's request.
    Reply(ClientId, RequestNumber, Reply),
    /// An event for observers.
    Note(Event),
}
