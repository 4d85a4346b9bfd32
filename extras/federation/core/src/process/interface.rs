//! The interface between a process and its caller: inputs, outputs and the `Platform` trait.

use bytes::Bytes;
use quorumscope_core::protocol::{self, Outcome};
use quorumscope_core::protocols::raft::{self, Raft};
use quorumscope_core::types::{ClientId, NodeId, RequestNumber, TimeDelta};
use serde::{Deserialize, Serialize};

use super::Programs;
use crate::cluster::ClusterState;
use crate::data::DataGroup;
use crate::node::{Event, Group, GroupRequest, Message, Reply, Request};

/// A packet between nodes, other than a Raft message. New variants must be added at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Packet {
    /// A message for the host.
    Node(Message),
    /// A command or read for a group.
    GroupRequest(GroupRequest),
    /// A client request or mailbox message, sent by a voter to the agent's host.
    Call(Request),
    /// The host's reply to a call.
    Reply(ClientId, RequestNumber, Reply),
    /// A host's request for the program with this name.
    Fetch(String),
    /// The response to `Fetch`.
    Program(Bytes),
    /// The sender leads its region's cluster group.
    RegionLeader,
    /// A call from this gateway, forwarded to the host by one of the region's voters.
    Relayed(NodeId, Request),
}

/// An input to a process.
#[derive(Clone, Debug)]
pub enum Input {
    /// A packet from this authenticated peer.
    Packet(NodeId, Packet),
    /// A local replica's response to a request that the process submitted.
    Response(ClientId, RequestNumber, Outcome),
    /// A replica has applied entries or restored a snapshot.
    Applied(Group),
    /// A client request, which is retried until a host responds. Replaces an in-flight call with the same number.
    Call {
        /// The request.
        request: Request,
        /// Whether the client accepts a read from a host without a lease.
        accepts_stale: bool,
    },
    /// Cancels a call whose client is no longer waiting.
    Cancel(ClientId, RequestNumber),
    /// A request for this host only, from a sender that the caller has authorized. The reply goes to this node ID.
    Request(NodeId, Request),
    /// Starts an event loop iteration with a new fuel budget. See
    /// [`AgentHost::begin_turn`](crate::node::AgentHost::begin_turn).
    Turn,
    /// Fires the timers that are due. Harmless if sent early.
    Time,
}

/// An action that the caller of a process must perform.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a packet. It may be lost, delayed or duplicated.
    Send(NodeId, Packet),
    /// Pass an input to this node's replica of a group.
    Submit(Group, protocol::Input<raft::Message>),
    /// Respond to a client's call.
    Respond(ClientId, RequestNumber, CallResult),
    /// Compile the program with this name. This may complete asynchronously.
    Install(String, Bytes),
    /// An event for observers. The process should shut down after [`Event::Rejected`].
    Note(Event),
    /// The set of nodes trusted as voters has changed. Informational only.
    VotersChanged,
}

/// The final result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallResult {
    /// The node that has replied.
    pub host: NodeId,
    /// The host's reply.
    pub reply: Reply,
}

/// The federation that a node belongs to, according to its certificate. A region is identified by its gateway's ID in
/// the global group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The node is in the same federation as this process.
    Home,
    /// The node is the gateway of this region, and this process is not a gateway.
    Gateway(NodeId),
    /// The node belongs to this region, and this process does not.
    Region(NodeId),
}

/// Read-only access to a process's environment: its replicas, disk, connections and runtime.
pub trait Platform {
    /// Returns the local replica of `group`. May be `None` if this node has never been a member.
    fn raft(&self, group: Group) -> Option<&Raft>;

    /// The applied state of the cluster group's replica.
    fn cluster(&self) -> Option<&ClusterState>;

    /// The applied state of the data group's replica.
    fn data(&self) -> Option<&DataGroup>;

    /// The applied state of the programs group's replica.
    fn programs(&self) -> Option<&Programs>;

    /// How long the oldest unfinished write of any replica has waited.
    fn disk_wait(&self) -> TimeDelta;

    /// Returns whether this node and a quorum of the data group have enough free disk space.
    fn has_free_space(&self) -> bool;

    /// Returns whether `node` is connected.
    fn is_linked(&self, node: NodeId) -> bool;

    /// Returns the connected peers.
    fn links(&self) -> Vec<NodeId>;

    /// Returns the federation that `node` belongs to.
    fn origin(&self, node: NodeId) -> Origin;

    /// Whether the runtime has this program.
    fn can_run(&self, program: &str) -> bool;
}
