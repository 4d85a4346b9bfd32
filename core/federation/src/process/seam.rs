//! What goes into a process, what does it read, and what comes out?

use bytes::Bytes;
use quorumscope_core::protocol::{self, Outcome};
use quorumscope_core::protocols::raft::{self, Raft};
use quorumscope_core::types::{ClientId, NodeId, RequestNumber, Span};
use serde::{Deserialize, Serialize};

use super::Programs;
use crate::cluster::Cluster;
use crate::data::DataGroup;
use crate::node::{Ask, Event, Group, Message, Reply, Request};

/// The packets between nodes, beside Raft's messages. New variants go last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Packet {
    /// A message for the host.
    Node(Message),
    /// A question for a group.
    Ask(Ask),
    /// A voter passes a client's request or an effect to the host.
    Call(Request),
    /// The host's reply to a call.
    Reply(ClientId, RequestNumber, Reply),
    /// A host asks for the program of this name.
    Fetch(String),
    /// The answer to a fetch.
    Program(Bytes),
    /// The sender leads its region's cluster group.
    Leads,
    /// A region's voter passes this gateway's call to the host.
    Relayed(NodeId, Request),
}

/// An input of a process.
#[derive(Clone, Debug)]
pub enum Input {
    /// A packet from this authenticated peer.
    Packet(NodeId, Packet),
    /// A replica answers a question that the process has submitted.
    Answer(ClientId, RequestNumber, Outcome),
    /// A replica has applied entries or restored a snapshot.
    Applied(Group),
    /// A client's request. The process repeats it until a host answers. It replaces an open call of the same number.
    Call {
        /// The request.
        request: Request,
        /// Whether the client takes a read from a host without a lease.
        takes_stale: bool,
    },
    /// The client of this call has gone.
    Cancel(ClientId, RequestNumber),
    /// A request for this host alone, whose sender the program has authorized. The reply goes to this address.
    Request(NodeId, Request),
    /// A turn of the thread begins, and agents get new fuel. See [`Node::begin_turn`](crate::node::Node::begin_turn).
    Turn,
    /// The process does what is due. An early one does no harm.
    Time,
}

/// An action for the program that runs a process.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a packet. It may be lost, late or repeated.
    Send(NodeId, Packet),
    /// Pass an input to this node's replica of a group.
    Submit(Group, protocol::Input<raft::Message>),
    /// Answer a client's call.
    Answered(ClientId, RequestNumber, Answered),
    /// Compile the program of this name. That may take time.
    Install(String, Bytes),
    /// An event for observers. After [`Event::Refused`] the process should end.
    Note(Event),
    /// The process counts other nodes as voters than before. This is for observers too.
    VotersChanged,
}

/// The end of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answered {
    /// The node that has replied.
    pub host: NodeId,
    /// Its reply.
    pub reply: Reply,
}

/// The federation of a node, as its certificate proves it. A region has the number of its gateway in the global group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// It belongs to the federation of this process.
    Home,
    /// It is the gateway of this region, and this process is no gateway.
    Gateway(NodeId),
    /// It is a node of this region, and this process is not.
    Region(NodeId),
}

/// The machine of a process: its replicas, its disk, its links and its runtime.
pub trait Platform {
    /// The replica of a group. A node that has never been a member may have none.
    fn raft(&self, group: Group) -> Option<&Raft>;

    /// The applied state of the cluster group's replica.
    fn cluster(&self) -> Option<&Cluster>;

    /// The applied state of the data group's replica.
    fn data(&self) -> Option<&DataGroup>;

    /// The applied state of the programs' replica.
    fn programs(&self) -> Option<&Programs>;

    /// How long the oldest unfinished write of any replica has waited.
    fn disk_wait(&self) -> Span;

    /// Whether this node and a quorum of the data group have room on their disks.
    fn has_room(&self) -> bool;

    /// Whether it has a link to this peer.
    fn is_linked(&self, node: NodeId) -> bool;

    /// The peers to which it has a link.
    fn links(&self) -> Vec<NodeId>;

    /// The federation of a node.
    fn origin(&self, node: NodeId) -> Origin;

    /// Whether the runtime has this program.
    fn can_run(&self, program: &str) -> bool;
}
