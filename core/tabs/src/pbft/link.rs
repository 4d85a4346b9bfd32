//! Connects a PBFT replica to a room, through its [`Member`].
//!
//! The executor verifies all signatures, and the protocol ignores non-voters. So this module only checks that the
//! sender is admitted, and that a tab's client requests no more than it could under Raft.
//!
//! Caveat: the requests that a voter forwards or proposes are not checked against those limits.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::crypto::{Identity, Verifier};
use quorumscope_core::executor::{Clock, LogApplier};
use quorumscope_core::record::DropReason;
use quorumscope_core::replica::Bundle;
use quorumscope_core::types::{ClientId, MonoTime, NodeId, RecordId};

use super::keys::{KeyList, KeyUpdate, RoomVerifier};
use super::{Attack, Directory, Packet, PbftNode, Status};
use crate::frame::{self, RelayRejection};
use crate::member::deliver::may_propose;
use crate::member::{Member, tab_of};
use crate::message::{Message, Report};
use crate::trust::{Address, Credential, Rights};

/// A replica's knowledge of its room.
#[derive(Debug, Default)]
pub struct ReplicaLink {
    pub(crate) keys: KeyList,
    /// `None` until the replica has the keys and the host's time. It handles no message or request before then.
    pub(crate) directory: Option<Directory>,
    /// The keys that a native replica shares with the host. They are complete even right after a restart.
    shared_keys: Option<Arc<dyn Verifier>>,
    /// The last status sent. Cleared to force a new one.
    last_status: Option<Status>,
}

impl ReplicaLink {
    /// Creates the link of a replica in the host's process. The caller adds [`Host::keys`](crate::host::Host::keys) to
    /// `keys` before it sends the host's frames.
    #[must_use]
    pub fn sharing(keys: Arc<dyn Verifier>) -> Self {
        Self { shared_keys: Some(Arc::new(RoomVerifier(keys))), ..Self::default() }
    }

    /// Like [`Member::on_frame`], for a native PBFT replica.
    pub fn on_frame<C: Clock, M: LogApplier>(
        &mut self,
        member: &mut Member,
        now: MonoTime,
        frame: Option<&[u8]>,
        node: &mut PbftNode<C, M>,
    ) -> Option<RelayRejection> {
        member.on_native_frame(now, frame, node, |member, node, from, message| match message {
            Message::Pbft(_, bytes) => {
                if let Some(packet) = frame::deserialize(&bytes) {
                    self.deliver(member, node, from, packet);
                }
            }
            message if matches!(from, Credential::Host(_)) => member.on_common_host_message(node, message),
            _ => {}
        })
    }

    /// Like [`Member::flush`], for a native PBFT replica.
    pub fn flush<C: Clock, M: LogApplier>(
        &mut self,
        member: &mut Member,
        now: MonoTime,
        node: &mut PbftNode<C, M>,
    ) -> Vec<Bytes> {
        if let Some(keys) = &self.shared_keys {
            node.set_verifier(Arc::clone(keys));
        }
        member.on_wake(now);
        self.send_all(member, now, node, None);
        core::mem::take(&mut member.endpoint.frames)
    }

    pub(crate) fn deliver<C: Clock, M: LogApplier>(
        &mut self,
        member: &Member,
        node: &mut PbftNode<C, M>,
        from: &Credential,
        packet: Packet,
    ) {
        match (from, packet) {
            (Credential::Host(_), Packet::Directory(directory, keys)) if member.notice.is_some() => {
                self.on_directory(node, directory, keys);
            }
            _ if self.directory.is_none() => {}
            (Credential::Host(_), Packet::Request(Some(id), bundle)) => node.on_signed_request(id, bundle),
            (Credential::Host(_), Packet::Request(None, bundle)) => node.on_bundle(NodeId(0), bundle),
            (Credential::Node(grant), packet) if member.is_peer(&grant.rights) => {
                self.on_peer_packet(member, node, &grant.rights, packet);
            }
            // The host sends nothing else, and other senders are not admitted.
            _ => {}
        }
    }

    /// Sends the node's messages and responses, and reports to the host. `attack` is the tab's current attack.
    pub(crate) fn send_all<C: Clock, M: LogApplier>(
        &mut self,
        member: &mut Member,
        now: MonoTime,
        node: &mut PbftNode<C, M>,
        attack: Option<Attack>,
    ) {
        // Nobody waits for the replies to membership changes and to evidence.
        let responses = &mut node.outbox().responses;
        let unawaited: Vec<_> = responses.extract_if(.., |response| response.client >= ClientId::OPERATOR).collect();
        for response in unawaited {
            node.on_response_delivered(response.id);
        }
        if member.rights().is_none() {
            return;
        }
        let key_count = self.keys.as_slice().len();
        member.send_outbox(now, node, |record_sequence, message| {
            Packet::Peer { key_count, record_sequence, message }.to_message()
        });
        if node.stop_reason().is_some() {
            return;
        }

        let replica = node.protocol().instance();
        let commit = node.applied();
        member.send_report(now, Report { role: replica.role(), term: replica.term(), commit, members: None });
        let status = self.status(node, attack);
        if self.last_status.as_ref() != Some(&status) {
            member.endpoint.send(now, Address::Host, &Packet::Status(status.clone()).to_message());
            self.last_status = Some(status);
        }
    }

    fn on_directory<C: Clock, M: LogApplier>(
        &mut self,
        node: &mut PbftNode<C, M>,
        directory: Directory,
        keys: KeyUpdate,
    ) {
        self.last_status = None;
        if self.keys.apply(keys) {
            self.directory = Some(directory);
            node.set_verifier(self.shared_keys.clone().unwrap_or_else(|| self.keys.verifier()));
        }
    }

    fn on_peer_packet<C: Clock, M: LogApplier>(
        &self,
        member: &Member,
        node: &mut PbftNode<C, M>,
        peer: &Rights,
        packet: Packet,
    ) {
        let is_cut = member.is_cut_from(peer.node);
        match packet {
            Packet::Peer { key_count, record_sequence, message } if peer.may_vote => {
                let id = RecordId { origin: peer.node, sequence: record_sequence };
                if is_cut {
                    node.on_undelivered(id, DropReason::Cut);
                } else if key_count > self.keys.as_slice().len() {
                    node.on_undelivered(id, DropReason::Loss);
                } else {
                    node.on_message(peer.node, id, message);
                }
            }
            Packet::Request(_, bundle) if !is_cut && self.may_request(node, peer, &bundle) => {
                node.on_bundle(peer.node, bundle);
            }
            Packet::Peer { .. }
            | Packet::Request(..)
            | Packet::Directory(..)
            | Packet::Status(_)
            | Packet::Split(_) => {}
        }
    }

    fn may_request<C, M>(&self, node: &PbftNode<C, M>, peer: &Rights, bundle: &Bundle) -> bool {
        peer.may_write
            && tab_of(bundle.client()) == Some(peer.node)
            && self.keys.contains(Identity::Node(peer.node))
            && matches!(bundle.proposals(), [proposal] if may_propose(node, proposal))
    }

    fn status<C: Clock, M: LogApplier>(&self, node: &PbftNode<C, M>, attack: Option<Attack>) -> Status {
        // The host lacks the proof of the epoch that follows the one in its directory.
        let mut proof = None;
        if let Some(directory) = &self.directory
            && let Ok(host_epoch) = usize::try_from(directory.epoch)
        {
            proof = node.protocol().proofs().get(host_epoch).cloned();
        }
        Status {
            key_count: self.keys.as_slice().len(),
            proof,
            attack,
            convicted: node.machine().convictions().iter().map(|conviction| conviction.culprit).collect(),
        }
    }
}
