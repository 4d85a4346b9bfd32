//! What a node does under a Byzantine protocol, beside the protocol.
//!
//! The core's epochs change the voters. This module gives them the operator's request (`change`) and the keys of new
//! replicas (`keyring`). `backup` collects a quorum's signatures over a state.
//!
//! Only the voters of the current epoch may submit requests or ask for a signature. A removed replica keeps its link,
//! because it must learn of its removal and may have to serve the last state. The protocols ignore its votes.

mod backup;
pub(crate) mod change;
mod keyring;

use std::sync::Arc;

use quorumscope_core::client::request::Bundle;
use quorumscope_core::membership::Membership;
use quorumscope_core::replica::epoch::EpochProof;
use quorumscope_core::types::{Mono, NodeId};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::event_loop::EventLoop;
use super::handle::{Control, Handle};
use super::packet::Packet;
use super::protocols::Native;
use super::signatures::Members;
use crate::setup::config::{NodeConfig, ProtocolKind};
use keyring::Keyring;

/// The part of an event loop that only a Byzantine replica has.
#[derive(Debug)]
pub(crate) struct Replica {
    protocol: ProtocolKind,
    keyring: Keyring,
    signing: backup::Signing,
}

/// The epoch that a replica is in.
#[derive(Clone, Debug)]
pub(crate) struct Epoch {
    /// The proofs of all epochs so far.
    pub(crate) proofs: Vec<Arc<EpochProof>>,
    pub(crate) members: Membership,
}

/// A request to the event loop.
#[derive(Debug)]
pub(crate) enum Request {
    Epoch(oneshot::Sender<Epoch>),
    /// The operator's bundle. The answer says whether its signature holds.
    Change(Arc<Bundle>, oneshot::Sender<bool>),
    Backup(oneshot::Sender<backup::Round>),
}

/// What replicas send each other. New variants go last.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Notice {
    /// The certificates of nodes that joined after the first ones, as DER.
    Certificates(Vec<(NodeId, bytes::Bytes)>),
    /// The sender makes a backup, and asks for a signature over this state.
    Sign(backup::State),
    /// The answer. `None`: the sender no longer has that state.
    Signed(backup::State, Option<quorumscope_core::crypto::Signature>),
}

impl Replica {
    /// Adds the keys in the data folder to `members`.
    pub(crate) fn new(config: &NodeConfig, members: Arc<Members>) -> Self {
        let (protocol, keyring) = (config.cluster.protocol, Keyring::load(config, members));
        Self { protocol, keyring, signing: backup::Signing::default() }
    }
}

impl Epoch {
    pub(crate) fn number(&self) -> u64 {
        self.proofs.len() as u64
    }
}

impl Handle {
    /// `None` if the node does not run, or its protocol has no epochs.
    pub(crate) async fn epoch(&self) -> Option<Epoch> {
        self.ask(|answer| Control::Replica(Request::Epoch(answer))).await
    }
}

impl<P: Native> EventLoop<P> {
    /// The members of the current epoch, or else those of the applied log.
    pub(super) fn members(&self) -> &Membership {
        self.executor.protocol().epochs().map_or_else(|| self.executor.members(), |(_, members)| members)
    }

    /// Whether a Byzantine protocol gives this node no vote: it has not joined yet, or it was removed.
    pub(super) fn is_outsider(&self, node: NodeId) -> bool {
        self.replica.is_some() && !self.members().is_voter(node)
    }

    fn epoch(&self) -> Option<Epoch> {
        let (proofs, members) = self.executor.protocol().epochs()?;
        Some(Epoch { proofs: proofs.to_vec(), members: members.clone() })
    }

    /// A dropped sender tells the caller that the node cannot answer.
    pub(super) fn on_replica_request(&mut self, request: Request) {
        match request {
            Request::Epoch(answer) => {
                if let Some(epoch) = self.epoch() {
                    drop(answer.send(epoch));
                }
            }
            Request::Change(..) | Request::Backup(_) if self.work.paused => {}
            Request::Change(bundle, answer) => _ = answer.send(self.submit_change(bundle)),
            Request::Backup(answer) => {
                if let Some(round) = self.begin_round() {
                    drop(answer.send(round));
                }
            }
        }
    }

    pub(super) fn on_notice(&mut self, from: NodeId, notice: Notice) {
        let is_voter = !self.is_outsider(from);
        let Some(replica) = &mut self.replica else { return };
        match notice {
            Notice::Certificates(certificates) => replica.keyring.learn(certificates),
            Notice::Sign(state) if is_voter => replica.signing.on_asked(from, state),
            Notice::Sign(_) => {}
            Notice::Signed(state, signature) => replica.signing.on_signed(from, state, signature),
        }
    }

    /// Learns the keys of connected nodes, and passes them on.
    pub(super) fn share_keys(&mut self, now: Mono) {
        let (Some(Replica { keyring, .. }), Some(peers)) = (&mut self.replica, &self.peers) else { return };
        peers.certificates().into_iter().for_each(|shown| keyring.learn(vec![shown]));
        let connected = || peers.list().into_iter().filter(|peer| peer.connected).map(|peer| peer.node).collect();
        if let Some((to, certificates)) = keyring.due(now, connected) {
            let packet = Notice::Certificates(certificates).packet();
            to.into_iter().for_each(|peer| _ = peers.send(peer, packet.clone()));
        }
    }
}

impl Notice {
    fn packet(self) -> bytes::Bytes {
        Packet::<()>::Replica(self).encode()
    }
}
