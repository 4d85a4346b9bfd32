//! Packets exchanged over direct peer connections.
//!
//! The connections are mutually authenticated, and their handshake negotiates the protocol and version. Packets are
//! encoded with postcard.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::client::request::Bundle;
use quorumscope_core::executor::Outgoing;
use quorumscope_core::record::DropReason;
use quorumscope_core::types::{MonoTime, NodeId, RecordId};
use serde::{Deserialize, Serialize};

use super::event_loop::EventLoop;
use super::reports::ProgressReport;
use crate::node::protocols::NativeProtocol;

/// Chunk size for transferring a disk image.
const CHUNK_BYTES: usize = 1 << 20;

/// A packet on a peer connection. Append new variants at the end to keep the encoding stable.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Packet<M> {
    /// A protocol message, with the sequence number of its send record.
    Message(u64, M),
    /// Client requests signed by the sender.
    Requests(Arc<Bundle>),
    /// Requests the receiver's disk image from this byte offset. Sent by a node with a corrupt log.
    Fetch(u64),
    /// A chunk of the sender's encoded disk image. The creation time `made` identifies the image.
    Part { made: MonoTime, offset: u64, total: u64, data: Bytes },
    /// Keys and signatures of Byzantine replicas.
    Replica(super::replica::Notice),
    /// Whether the sender has enough disk space. Sent periodically while space is low, and once on recovery.
    Room(bool),
    /// Asks the receiver to start an election, because the sender is a leader that is low on disk space.
    TakeOver,
    /// A Byzantine replica's progress.
    Progress(ProgressReport),
}

impl<M: Serialize> Packet<M> {
    pub(crate) fn encode(&self) -> Bytes {
        let size = postcard::experimental::serialized_size(self).unwrap_or_default();
        postcard::to_extend(self, Vec::with_capacity(size)).expect("encoding a packet into a Vec cannot fail").into()
    }
}

impl<P: NativeProtocol> EventLoop<P> {
    pub(super) fn on_packet(&mut self, from: NodeId, packet: &[u8]) {
        match postcard::from_bytes(packet) {
            Ok(Packet::Room(has_space)) => self.on_disk_notice(from, has_space),
            _ if self.is_draining() || self.is_stalled() => {}
            Ok(Packet::TakeOver) => self.on_take_over(from),
            Ok(Packet::Message(sequence, message)) => {
                let sign = P::progress_hint(&message);
                self.executor.on_message(from, RecordId { origin: from, sequence }, message);
                sign.and_then(|sign| self.work.tracker.on_hint(from, sign, &self.executor))
                    .inspect(|loss| loss.log(None));
            }
            Ok(Packet::Progress(report)) => self.on_report(from, report),
            Ok(Packet::Replica(notice)) => self.on_notice(from, notice),
            Ok(Packet::Requests(_)) if self.is_non_voter(from) => {}
            Ok(Packet::Requests(bundle)) => self.executor.on_bundle(from, bundle),
            Ok(Packet::Fetch(offset)) => self.send_chunk(from, offset),
            Ok(Packet::Part { .. }) => {}
            Err(_) => self.monitor.counters.messages_lost += 1,
        }
    }

    /// Sends outgoing messages directly if possible, otherwise through the relay. The protocols retransmit lost ones.
    pub(super) fn send_messages(&mut self) {
        let mut messages = std::mem::take(&mut self.executor.outbox().messages);
        for outgoing in messages.drain(..) {
            let id = outgoing.id;
            let sent = match (&self.peers, outgoing) {
                (Some(peers), Outgoing { to, message, .. }) => {
                    peers.send(to, Packet::Message(id.sequence, message).encode())
                }
                (None, outgoing) => self.send_by_relay(outgoing),
            };
            if !sent {
                self.monitor.counters.messages_lost += 1;
                self.executor.on_undelivered(id, DropReason::ReceiverDown);
            }
        }
        self.executor.outbox().messages = messages;
    }

    pub(super) fn send_to_voters(&self, bundle: &Arc<Bundle>) {
        let Some(peers) = &self.peers else { return };
        let packet = Packet::<P::Message>::Requests(Arc::clone(bundle)).encode();
        for voter in self.members().voters.iter().filter(|voter| **voter != self.node) {
            peers.send(*voter, packet.clone());
        }
    }

    /// Sends a chunk of the disk image. Only Raft repairs logs this way, as it can trust its peers. The image is
    /// encoded on another thread, because blocking the loop that long could trigger an election.
    fn send_chunk(&mut self, to: NodeId, offset: u64) {
        let (Some(peers), None) = (self.peers.clone(), &self.signer) else { return };
        let (made, encoded) = self.work.image.get_or_insert_with(|| (self.clock.now().mono, Arc::default())).clone();
        let image = encoded.get().is_none().then(|| self.executor.image());
        tokio::task::spawn_blocking(move || {
            let encode = || image.and_then(|image| postcard::to_allocvec(&image).ok()).unwrap_or_default().into();
            let image = encoded.get_or_init(encode);
            let start = usize::try_from(offset).map_or(image.len(), |offset| offset.min(image.len()));
            let data = image.slice(start..image.len().min(start + CHUNK_BYTES));
            peers.send(to, Packet::<P::Message>::Part { made, offset, total: image.len() as u64, data }.encode());
        });
    }
}
