//! Carries an operator's request to a replica: the local one or, under Raft and Paxos, a peer's.
//!
//! The replica responds immediately and keeps no state for the request. The `admin` module waits for the outcome.

use std::time::Duration;

use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::{ChangeRejection, OperatorResponse};
use quorumscope_core::types::{LogIndex, MonoTime, NodeId};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::Replica;
use super::handle::{Control, Handle};
use super::packet::Packet;
use super::protocols::NativeProtocol;

/// How long a caller waits for a peer's response before it assumes that a packet was lost.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(2);

/// An operator's request.
#[derive(Debug, Serialize, Deserialize)]
pub enum OperatorRequest {
    Change(Box<MembershipChange>),
    Transfer(NodeId),
    /// Changes nothing. Every report contains the members.
    Members,
}

/// A replica's response to an [`OperatorRequest`].
#[derive(Debug, Serialize, Deserialize)]
pub struct OperatorReport {
    /// `None` if the protocol did not respond at once.
    pub(super) response: Option<OperatorResponse>,
    /// Whether the request was ignored, because the peer that sent it is not a voter.
    pub(super) is_denied: bool,
    pub(super) applied: LogIndex,
    /// The members as of `applied`.
    pub(super) members: Membership,
    /// Whether `members` alone decides the next entry. Paxos keeps the old configuration for another window, and accepts
    /// no further change until then.
    pub(super) is_in_effect: bool,
}

/// A forwarded request or its report, with the ID that connects the two.
#[derive(Debug, Serialize, Deserialize)]
pub enum OperatorPacket {
    Request(u64, OperatorRequest),
    Report(u64, Box<OperatorReport>),
}

/// The forwarded requests that await a report. Each lasts only while its caller waits.
#[derive(Debug, Default)]
pub(super) struct ForwardedRequests {
    last_id: u64,
    pending: Vec<PendingRequest>,
}

#[derive(Debug)]
struct PendingRequest {
    peer: NodeId,
    id: u64,
    caller: oneshot::Sender<OperatorReport>,
}

impl Handle {
    /// Sends a request to the replica of `peer`, or else to the local one. Returns `None` if no report arrives.
    pub(super) async fn send_operator_request(
        &self,
        peer: Option<NodeId>,
        request: OperatorRequest,
    ) -> Option<OperatorReport> {
        let report = self.call(|caller| Control::Operate(peer, request, caller));
        if peer.is_none() {
            return report.await;
        }
        tokio::time::timeout(FORWARD_TIMEOUT, report).await.ok()?
    }
}

impl<P: NativeProtocol> Replica<P> {
    pub(super) fn serve_operator_request(&mut self, now: MonoTime, request: OperatorRequest) -> OperatorReport {
        let response = match request {
            OperatorRequest::Change(change) => match self.check_availability(now, &change) {
                Ok(()) => self.executor.on_change_request(*change),
                Err(voter) => Some(OperatorResponse::ChangeRejected(ChangeRejection::NotCaughtUp(voter))),
            },
            OperatorRequest::Transfer(to) => {
                tracing::info!(peer = %to, "leadership transfer requested");
                self.transfer_leadership(to)
            }
            OperatorRequest::Members => None,
        };
        let members = self.members().clone();
        let is_in_effect = !members.is_joint() && members == *self.protocol().latest_members();
        OperatorReport { response, is_denied: false, applied: self.executor.applied(), members, is_in_effect }
    }

    pub(super) fn forward_operator_request(
        &mut self,
        peer: NodeId,
        request: OperatorRequest,
        caller: oneshot::Sender<OperatorReport>,
    ) {
        let forwarded = &mut self.state.forwarded;
        // IDs follow the clock, so that a report for an earlier incarnation matches no request.
        let id = (forwarded.last_id + 1).max(crate::os::clock::unix_now_us());
        forwarded.last_id = id;
        forwarded.pending.retain(|pending| !pending.caller.is_closed());
        forwarded.pending.push(PendingRequest { peer, id, caller });
        self.send_operator_packet(peer, OperatorPacket::Request(id, request));
    }

    /// Only a node that accepts forwarded commands serves these requests. A server requires an administrator's token.
    ///
    /// Any peer may ask for the members, but only a voter may change them or the leader.
    pub(super) fn on_operator_packet(&mut self, now: MonoTime, from: NodeId, packet: OperatorPacket) {
        if !self.driver.forwards_commands() {
            return;
        }
        match packet {
            OperatorPacket::Request(id, request) => {
                // A new voter may apply its promotion before this node does.
                let is_voter = self.members().is_voter(from) || self.protocol().latest_voters().contains(&from);
                let report = if is_voter || matches!(request, OperatorRequest::Members) {
                    self.serve_operator_request(now, request)
                } else {
                    OperatorReport { is_denied: true, ..self.serve_operator_request(now, OperatorRequest::Members) }
                };
                self.send_operator_packet(from, OperatorPacket::Report(id, Box::new(report)));
            }
            OperatorPacket::Report(id, report) => {
                let pending = &mut self.state.forwarded.pending;
                if let Some(position) = pending.iter().position(|request| request.peer == from && request.id == id) {
                    let request = pending.swap_remove(position);
                    drop(request.caller.send(*report));
                }
            }
        }
    }

    fn send_operator_packet(&self, to: NodeId, packet: OperatorPacket) {
        if let Some(peers) = &self.peers {
            peers.send(to, Packet::<()>::Operator(packet).encode_for(self.group));
        }
    }
}
