//! Attacks by a Byzantine node that has a valid certificate.
//!
//! The node can send any packet but cannot spoof the sender. It has full knowledge of the cluster, and network faults
//! do not apply to its packets.

use core::fmt::{self, Display, Formatter};
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::protocol::Outcome;
use quorumscope_core::protocols::raft::{self, AppendEntries};
use quorumscope_core::types::{ClientId, Incarnation, LogIndex, NodeId, RequestNumber, Term};
use quorumscope_federation::cluster::{Command, Mirror, VoterStatus, Voters};
use quorumscope_federation::data::{self, Operation, Receipt};
use quorumscope_federation::detector::{Cause, Verdict};
use quorumscope_federation::node::{Group, GroupRequest, Message, Reply, Request};
use quorumscope_federation::process::Packet as PeerPacket;
use quorumscope_federation::types::{AgentId, Epoch, Resources, Seq, encode};

use super::check::PROGRAM;
use super::machine::Packet;
use super::programs::upload_name;
use super::world::{SimEvent, World};
use crate::sim::{LOOPBACK, Traffic};

/// A record number, log index or term higher than any run reaches.
const UNREACHABLY_HIGH: u64 = 1 << 30;
/// The number of request numbers that an attacker guesses.
const GUESSED_REQUEST_NUMBERS: u64 = 200;

/// A forged packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forgery {
    /// Proposes this node's resignation to the cluster group.
    Resign(NodeId),
    /// Impersonates the cluster group's leader and commits this node's resignation directly.
    Leadership(NodeId),
    /// Tells this host that the data group has accepted its record.
    Receipt(NodeId),
    /// Sends the cluster group's leader a failure verdict on this node.
    FailureVerdict(NodeId),
    /// Sends this agent's holder a write that no client issued.
    Call(AgentId),
    /// Replies to the writes that are pending at the voters.
    Reply,
    /// Tells this node that the attacker is the only voter.
    Announce(NodeId),
    /// Requests the uploaded program.
    Fetch,
    /// Sends this host a program that no agent uses.
    Program(NodeId),
    /// Acquires the next epoch of this global agent.
    Acquire(AgentId),
    /// Tells a region that it holds this global agent in epoch 1.
    Mirror(AgentId),
}

impl Display for Forgery {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Resign(node) => write!(f, "the resignation of {node}"),
            Self::Leadership(node) => write!(f, "a log entry in which {node} resigns"),
            Self::Receipt(node) => write!(f, "the data group's responses to {node}"),
            Self::FailureVerdict(node) => write!(f, "a failure report about {node}"),
            Self::Call(agent) => write!(f, "a write to {agent}"),
            Self::Reply => f.write_str("replies to the pending calls"),
            Self::Announce(node) => write!(f, "a voter announcement to {node}"),
            Self::Fetch => f.write_str("a request for the program"),
            Self::Program(node) => write!(f, "a program for {node}"),
            Self::Acquire(agent) => write!(f, "the next epoch of {agent}"),
            Self::Mirror(agent) => write!(f, "a list of global agents that includes {agent}"),
        }
    }
}

impl World {
    pub fn send_forgery(&mut self, byzantine: NodeId, forgery: Forgery) {
        for (to, packet) in self.forge(byzantine, forgery).unwrap_or_default() {
            self.sim.schedule_after(LOOPBACK, SimEvent::Packet(byzantine, to, packet));
        }
    }

    /// Returns the forged packets with their receivers, or `None` if the attack currently has no target.
    fn forge(&self, byzantine: NodeId, forgery: Forgery) -> Option<Vec<(NodeId, Packet)>> {
        let cluster = self.cluster();
        let leader = self.leader(Group::Cluster);
        let resignation = |node| Some(encode(&Command::Resign(node, cluster.members.get(&node)?.process)));
        let start = Incarnation(1);
        let number = RequestNumber(1);
        let group_command =
            |group, bytes| PeerPacket::GroupRequest(GroupRequest { group, start, number, read: false, bytes });

        let packets = match forgery {
            Forgery::Resign(node) => vec![(leader?, group_command(Group::Cluster, resignation(node)?))],
            Forgery::Leadership(node) => {
                let leader = leader?;
                let raft = self.machines.get(leader.0 as usize - 1)?.host.raft(Group::Cluster)?;
                let append = forge_append(raft, resignation(node)?)?;
                return Some(vec![(leader, Packet::Raft(Group::Cluster, append))]);
            }
            Forgery::Receipt(node) => {
                let receipt = Receipt { number, epoch: Epoch(1), seq: Seq(UNREACHABLY_HIGH), answer: Ok(Bytes::new()) };
                let outcome = Outcome::Applied {
                    index: LogIndex(UNREACHABLY_HIGH),
                    result: encode(&data::Outcome::Recorded(receipt)),
                };
                let start = cluster.members.get(&node)?.process.start.0;
                let forged_response =
                    |number| Message::Response { start, number: RequestNumber(number), outcome: outcome.clone() };
                (1..=GUESSED_REQUEST_NUMBERS).map(|number| (node, PeerPacket::Node(forged_response(number)))).collect()
            }
            Forgery::FailureVerdict(node) => {
                let verdict =
                    Verdict { node, since: cluster.members.get(&node)?.since, by: byzantine, cause: Cause::NoLease };
                vec![(leader?, PeerPacket::Node(Message::Rumours(vec![verdict])))]
            }
            Forgery::Call(agent) => {
                let client = ClientId(UNREACHABLY_HIGH);
                let bytes = Bytes::copy_from_slice(&UNREACHABLY_HIGH.to_le_bytes());
                let request = Request { agent, client, number, seen: Seq(0), read: false, bytes };
                vec![(cluster.agents.get(&agent)?.holder()?, PeerPacket::Call(request))]
            }
            Forgery::Reply => {
                let reply = Reply::Completed {
                    response: Ok(Bytes::new()),
                    seq: Seq(UNREACHABLY_HIGH),
                    epoch: Epoch(1),
                    stale: false,
                };
                let calls = self.clients.iter().filter_map(|client| client.pending_call());
                let mut packets = Vec::new();
                for (voter, request) in calls {
                    if !request.read {
                        packets.push((voter, PeerPacket::Reply(request.client, request.number, reply.clone())));
                    }
                }
                packets
            }
            Forgery::Announce(node) => {
                let voters =
                    Voters { index: LogIndex(UNREACHABLY_HIGH), votes: [(byzantine, VoterStatus::Held)].into() };
                vec![(node, PeerPacket::Node(Message::Voters(voters)))]
            }
            Forgery::Fetch => vec![(leader?, PeerPacket::Fetch(upload_name()))],
            Forgery::Program(node) => vec![(node, PeerPacket::Program(Bytes::new()))],
            Forgery::Acquire(agent) => {
                let epoch = cluster.agents.get(&agent)?.epoch.next().in_region().next();
                let command = data::Command { agent, epoch, operation: Operation::Acquire(String::new()) };
                vec![(self.leader(Group::Data)?, group_command(Group::Data, encode(&command)))]
            }
            Forgery::Mirror(agent) => {
                let agents = [(agent, (Epoch(1), PROGRAM.into(), Resources::default()))].into();
                let mirror = Mirror { index: LogIndex(UNREACHABLY_HIGH), agents };
                vec![(leader?, group_command(Group::Cluster, encode(&Command::Mirror(mirror))))]
            }
        };
        Some(packets.into_iter().map(|(to, packet)| (to, Packet::Peer(Traffic::Any, packet))).collect())
    }
}

/// Forges an AppendEntries request that extends this replica's log with a committed command.
fn forge_append(raft: &raft::Raft, payload: Bytes) -> Option<raft::Message> {
    let last_entry = raft.log().get(raft.log().last_index())?;
    let index = last_entry.index.next();
    let term = Term(UNREACHABLY_HIGH);
    let entry = Entry { index, term, kind: EntryKind::Command, payload, ..last_entry.into() };
    Some(raft::Message::AppendEntries(AppendEntries {
        term,
        prev_log_index: last_entry.index,
        prev_log_term: last_entry.term,
        entries: Arc::new(entry).into(),
        leader_commit: index,
        round: 0,
    }))
}
