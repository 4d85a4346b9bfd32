//! Node features that only Byzantine protocols need.
//!
//! The core changes membership through epochs. This module supplies the operator's request (`change`) and the keys of
//! new replicas (`keyring`). `backup` collects a quorum's signatures over a state, and `receipts` those of f+1
//! voters over a client's results.
//!
//! Only voters of the current epoch may submit requests or ask for signatures. A removed replica stays connected,
//! because it must learn of its removal and may have to serve the final state. The protocols ignore its votes.

mod backup;
pub mod change;
mod keyring;
pub mod receipts;

use std::sync::Arc;

use quorumscope_core::client::request::Bundle;
use quorumscope_core::crypto::{Hash256, Signature};
use quorumscope_core::membership::Membership;
use quorumscope_core::replica::epoch::EpochProof;
use quorumscope_core::types::{LogIndex, MonoTime, NodeId};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::handle::{Control, Handle};
use super::packet::Packet;
use super::protocols::NativeProtocol;
use super::replica::Replica;
use super::signatures::MemberKeys;
use crate::setup::config::{ProtocolKind, ReplicaConfig};
use keyring::Keyring;

/// Replica state specific to Byzantine protocols.
#[derive(Debug)]
pub struct ByzantineState {
    protocol: ProtocolKind,
    keyring: Keyring,
    signing: backup::SigningState,
    receipts: receipts::ReceiptState,
}

/// A replica's current epoch.
#[derive(Clone, Debug)]
pub struct Epoch {
    /// The proofs of all epochs so far.
    pub proofs: Vec<Arc<EpochProof>>,
    pub members: Membership,
}

/// A request to the event loop.
#[derive(Debug)]
pub enum Request {
    Epoch(oneshot::Sender<Epoch>),
    /// Submits the operator's bundle. The response is whether its signature is valid.
    Change(Arc<Bundle>, oneshot::Sender<bool>),
    Backup(oneshot::Sender<backup::SigningRound>),
    /// Collects a receipt for the executions at these indexes.
    Receipt(Vec<LogIndex>, oneshot::Sender<receipts::Receipt>),
}

/// A message between replicas, outside the consensus protocol. Append new variants at the end.
#[derive(Debug, Serialize, Deserialize)]
pub enum Notice {
    /// The DER certificates of nodes that joined after the cluster was created.
    Certificates(Vec<(NodeId, bytes::Bytes)>),
    /// Requests a signature over this state, for a backup.
    Sign(backup::BackupTarget),
    /// The response to `Sign`. The signature is `None` if the sender no longer has that state.
    Signed(backup::BackupTarget, Option<Signature>),
    /// Requests a signature over the executions at these indexes, for a receipt.
    SignReceipt(Vec<LogIndex>),
    /// The response to `SignReceipt`: the digest of the sender's own executions, and its signature.
    ReceiptSigned(Hash256, Signature),
}

impl ByzantineState {
    /// Also adds the keys stored in the data directory to `members`.
    pub fn new(config: &ReplicaConfig, members: Arc<MemberKeys>) -> Self {
        let protocol = config.cluster.protocol;
        let keyring = Keyring::load(config, members);
        Self { protocol, keyring, signing: backup::SigningState::default(), receipts: Default::default() }
    }
}

impl Epoch {
    pub fn number(&self) -> u64 {
        self.proofs.len() as u64
    }
}

impl Handle {
    /// Returns the current epoch, or `None` if the node has stopped or its protocol has no epochs.
    pub async fn epoch(&self) -> Option<Epoch> {
        self.call(|response| Control::Byzantine(Request::Epoch(response))).await
    }
}

impl<P: NativeProtocol> Replica<P> {
    /// The membership of the current epoch or, for protocols without epochs, as of the applied index.
    pub(super) fn members(&self) -> &Membership {
        match self.executor.protocol().epochs() {
            Some((_, members)) => members,
            None => self.executor.members(),
        }
    }

    /// Whether the protocol is Byzantine and `node` is not a voter: it has not joined yet or was removed.
    pub(super) fn is_non_voter(&self, node: NodeId) -> bool {
        self.byzantine.is_some() && !self.members().is_voter(node)
    }

    fn epoch(&self) -> Option<Epoch> {
        let (proofs, members) = self.executor.protocol().epochs()?;
        Some(Epoch { proofs: proofs.to_vec(), members: members.clone() })
    }

    /// If the node cannot serve the request, it drops the response channel.
    pub(super) fn on_byzantine_request(&mut self, request: Request) {
        match request {
            Request::Epoch(response) => {
                if let Some(epoch) = self.epoch() {
                    drop(response.send(epoch));
                }
            }
            Request::Change(..) | Request::Backup(_) | Request::Receipt(..) if self.state.is_paused => {}
            Request::Receipt(indexes, response) => self.begin_receipt(indexes, response),
            Request::Change(bundle, response) => _ = response.send(self.submit_change(bundle)),
            Request::Backup(response) => {
                if let Some(round) = self.begin_signing_round() {
                    drop(response.send(round));
                }
            }
        }
    }

    pub(super) fn on_notice(&mut self, from: NodeId, notice: Notice) {
        let is_voter = !self.is_non_voter(from);
        let Some(byzantine) = &mut self.byzantine else { return };
        match notice {
            Notice::Certificates(certificates) => byzantine.keyring.learn(certificates),
            Notice::Sign(target) if is_voter => byzantine.signing.on_sign_request(from, target),
            Notice::SignReceipt(indexes) if is_voter => byzantine.receipts.on_sign_request(from, indexes),
            Notice::ReceiptSigned(digest, signature) if is_voter => self.on_receipt_signature(from, digest, signature),
            Notice::Sign(_) | Notice::SignReceipt(_) | Notice::ReceiptSigned(..) => {}
            Notice::Signed(target, signature) => byzantine.signing.on_signed(from, target, signature),
        }
    }

    /// Learns the keys of connected nodes and forwards their certificates.
    pub(super) fn share_keys(&mut self, now: MonoTime) {
        let Some(ByzantineState { keyring, .. }) = &mut self.byzantine else { return };
        let Some(peers) = &self.peers else { return };
        for certificate in peers.take_certificates() {
            keyring.learn(vec![certificate]);
        }

        let connected = || peers.list().into_iter().filter(|peer| peer.connected).map(|peer| peer.node).collect();
        if let Some((recipients, certificates)) = keyring.poll_broadcast(now, connected) {
            let packet = Notice::Certificates(certificates).into_packet();
            for peer in recipients {
                peers.send(peer, packet.clone());
            }
        }
    }
}

impl Notice {
    fn into_packet(self) -> bytes::Bytes {
        Packet::<()>::Replica(self).encode()
    }
}
