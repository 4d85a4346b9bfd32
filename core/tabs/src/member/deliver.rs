//! Authorizes messages before they reach Raft.
//!
//! Raft processes requests from any sender (thesis §4.1), so a single AppendEntries from a malicious learner could
//! overwrite a log. The checks here prevent that.

use quorumscope_core::entry::{DurabilityClass, Proposal};
use quorumscope_core::executor::{Clock, LogApplier, RecordingExecutor};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::machine::session::Payload;
use quorumscope_core::protocol::{Outcome, ReadConsistency, ReadRequest};
use quorumscope_core::protocols::raft::{self, AppendOutcome};
use quorumscope_core::record::{DropReason, Recordable};
use quorumscope_core::types::{NodeId, RecordId};
use quorumscope_core::wire::{ClientResponse, MAX_OPERATION_BYTES};

use super::{Member, RaftNode, tab_of};
use crate::message::{Admission, HostCommand, Message, Notice, RoomProtocol};
use crate::trust::{Credential, Rights};

/// The maximum size of a command, including its session envelope.
const MAX_PAYLOAD_BYTES: usize = MAX_OPERATION_BYTES + 64;

/// Tabs cannot add data once the state exceeds this size, because every phone keeps the whole state in memory.
const MAX_STATE_BYTES: usize = 16 << 20;

impl Member {
    /// Passes a message to the node if its sender is authorized. Returns a response meant for the tab's own client.
    pub(crate) fn deliver<C: Clock, M: LogApplier>(
        &mut self,
        node: &mut RaftNode<C, M>,
        from: &Credential,
        message: Message,
    ) -> Option<ClientResponse> {
        match from {
            Credential::Host(_) => self.on_host_message(node, message),
            Credential::Node(grant) if self.is_peer(&grant.rights) => {
                return self.on_peer_message(node, &grant.rights, message);
            }
            Credential::Node(_) | Credential::Guest(_) => {}
        }
        None
    }

    /// Returns whether to trust `claimant`'s claim that our store was rolled back. Otherwise any learner could make
    /// every voter retire. Under PBFT a tab that votes may be Byzantine too.
    pub(crate) fn trusts_rollback_claim(&self, claimant: &Credential) -> bool {
        let Credential::Node(grant) = claimant else { return claimant.is_trusted() };
        let trusts_tabs =
            self.admission.as_ref().is_some_and(|admission| admission.params.protocol == RoomProtocol::Raft);
        let may_be_byzantine = self.is_tab(grant.rights.node) && !trusts_tabs;
        claimant.is_trusted() && self.is_peer(&grant.rights) && !may_be_byzantine
    }

    /// Returns whether the simulated partition blocks messages from `peer`.
    pub(crate) fn is_cut_from(&self, peer: NodeId) -> bool {
        self.notice.as_ref().is_some_and(|notice| notice.cut_from.contains(&peer))
    }

    /// Returns whether `peer` is admitted, may vote, and is not cut off.
    pub(crate) fn is_reachable_voter(&self, peer: &Rights) -> bool {
        peer.may_vote && self.is_peer(peer) && !self.is_cut_from(peer.node)
    }

    /// Returns whether the grant belongs to another node of this cluster and has not been revoked.
    pub(crate) fn is_peer(&self, peer: &Rights) -> bool {
        let Some(rights) = self.rights() else { return false };
        let is_other_member = rights.cluster == peer.cluster && rights.node != peer.node;
        is_other_member && is_admitted(peer.node, self.admission.as_ref(), self.notice.as_ref())
    }

    fn on_host_message<C: Clock, M: LogApplier>(&mut self, node: &mut RaftNode<C, M>, message: Message) {
        match message {
            Message::Command(HostCommand::Change(request)) => {
                // A change for a different configuration is stale.
                let (expected_members, change) = *request;
                if expected_members == *node.protocol().membership() {
                    node.on_change_request(change);
                }
            }
            Message::Command(HostCommand::Transfer(to)) => drop(node.on_transfer_request(to)),
            Message::Propose(Some(id), proposal) => node.on_request(id, proposal),
            Message::Read(Some(id), request) => node.on_client_read(id, without_lease(request)),
            message => self.on_common_host_message(node, message),
        }
    }

    /// Handles the host's messages that are the same for all protocols.
    pub(crate) fn on_common_host_message<P: Recordable, C: Clock, M: LogApplier>(
        &mut self,
        node: &mut RecordingExecutor<P, C, M>,
        message: Message,
    ) {
        match message {
            Message::Notice(notice) => {
                self.notice = Some(*notice);
                self.last_report = None;
            }
            Message::Command(HostCommand::Timeout) => node.on_timeout_request(),
            Message::Command(HostCommand::Snapshot) => node.on_snapshot_request(),
            // The caller handles admission; other messages are for the host.
            _ => {}
        }
    }

    fn on_peer_message<C: Clock, M: LogApplier>(
        &self,
        node: &mut RaftNode<C, M>,
        peer: &Rights,
        message: Message,
    ) -> Option<ClientResponse> {
        let is_cut = self.is_cut_from(peer.node);
        match message {
            Message::Raft(sequence, message) => {
                let id = RecordId { origin: peer.node, sequence };
                if is_cut {
                    node.on_undelivered(id, DropReason::Cut);
                } else if peer.may_vote || may_come_from_learner(node, &message) {
                    node.on_message(peer.node, id, message);
                }
            }
            _ if is_cut => {}
            Message::Propose(_, proposal) if peer.may_write && tab_of(proposal.client) == Some(peer.node) => {
                if may_propose(node, &proposal) {
                    node.on_proposals(vec![proposal]);
                } else {
                    let rejection = ClientResponse {
                        from: node.protocol().id(),
                        client: proposal.client,
                        number: proposal.number,
                        id: RecordId::default(),
                        outcome: Outcome::Overloaded,
                    };
                    node.outbox().responses.push(rejection);
                }
            }
            Message::Read(_, request)
                if tab_of(request.client) == Some(peer.node) && request.query.len() <= MAX_OPERATION_BYTES =>
            {
                node.on_reads(vec![without_lease(request)]);
            }
            Message::Response(response) if peer.may_vote => return Some(response),
            // Nodes send each other nothing else.
            _ => {}
        }
        None
    }
}

/// Returns whether a node's grant is still valid. After startup, no tab is accepted until the first notice arrives.
pub(super) fn is_admitted(node: NodeId, admission: Option<&Admission>, notice: Option<&Notice>) -> bool {
    if admission.is_some_and(|admission| node < admission.params.first_tab) {
        return true; // A native node.
    }
    // An ID from `next_id` on was granted after the notice was sent.
    notice.is_some_and(|notice| node >= notice.next_id || notice.tabs.contains(&node))
}

/// Returns whether a tab's proposal is untagged, of the default class, small enough, and an allowed operation.
pub(crate) fn may_propose<P: Recordable, C, M>(node: &RecordingExecutor<P, C, M>, proposal: &Proposal) -> bool {
    let is_plain = proposal.tags.is_empty() && proposal.class == DurabilityClass::Critical;
    if !is_plain || proposal.payload.len() > MAX_PAYLOAD_BYTES {
        return false;
    }
    match Payload::decode(&proposal.payload) {
        Some(Payload::Command { command, .. }) => {
            Operation::decode(&command).is_some_and(|operation| may_execute(node, &operation))
        }
        Some(Payload::Open) => true,
        Some(Payload::Close | Payload::OpenFor { .. } | Payload::RaiseFormat { .. }) | None => false,
    }
}

/// Returns whether a tab may run `operation`. Keys that start with NUL are reserved for the native nodes.
pub(crate) fn may_execute<P: Recordable, C, M>(node: &RecordingExecutor<P, C, M>, operation: &Operation) -> bool {
    if operation.key().starts_with('\0') {
        return false;
    }
    let is_full = node.snapshot().is_some_and(|snapshot| snapshot.data.len() > MAX_STATE_BYTES);
    !is_full || !operation.adds_data()
}

/// A learner may only send ReadIndex requests and replies to its leader. A higher term would depose the leader.
fn may_come_from_learner<C, M>(node: &RaftNode<C, M>, message: &raft::Message) -> bool {
    let is_passive = match message {
        raft::Message::AppendEntriesReply(reply) => {
            let claims_unsent_entries =
                matches!(reply.outcome, AppendOutcome::Matched(index) if index > node.log().last_index());
            !claims_unsent_entries
        }
        raft::Message::InstallSnapshotReply(_) | raft::Message::ReadIndex(_) => true,
        raft::Message::PreVote(_)
        | raft::Message::PreVoteReply(_)
        | raft::Message::RequestVote(_)
        | raft::Message::RequestVoteReply(_)
        | raft::Message::AppendEntries(_)
        | raft::Message::InstallSnapshot(_)
        | raft::Message::ReadIndexReply(_)
        | raft::Message::TimeoutNow(_)
        | raft::Message::FeedEdge(_)
        | raft::Message::Relay(_)
        | raft::Message::Relayed(_)
        | raft::Message::KeepAlive(_) => false,
    };
    is_passive && message.term() <= node.protocol().current_term()
}

/// Turns a lease read into ReadIndex. A tab's clock may stop during device sleep, so its lease could outlast its
/// leadership.
fn without_lease(request: ReadRequest) -> ReadRequest {
    let consistency =
        if request.consistency == ReadConsistency::Lease { ReadConsistency::Index } else { request.consistency };
    ReadRequest { consistency, ..request }
}
