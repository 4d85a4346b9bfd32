//! Packets exchanged over direct peer connections.
//!
//! The connections are mutually authenticated, and their handshake negotiates the protocol and version. A payload holds
//! one or more packets, encoded with postcard. Between nodes with several groups, a [`GroupId`] precedes each packet.

use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::client::request::Bundle;
use quorumscope_core::driver::{self, DiskPressure};
use quorumscope_core::executor::Outgoing;
use quorumscope_core::protocol::Priority;
use quorumscope_core::record::DropReason;
use quorumscope_core::types::{MonoTime, NodeId, RecordId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Replica;
use super::byzantine::Notice;
use super::operator::OperatorPacket;
use super::protocols::NativeProtocol;
use super::repair::{CHUNK_BYTES, CachedImage};
use crate::net::peers::{Lane, Peers};

/// A payload of several packets is sent before it would exceed this size.
const MAX_BATCH_BYTES: usize = 256 << 10;

/// The maximum number of packets in a payload. A receiver drops the rest, which bounds the work per payload.
pub(super) const MAX_BATCH_PACKETS: usize = 256;

/// The maximum size of an encoded [`GroupId`], which is a variable-length `u32`.
const MAX_GROUP_ID_BYTES: usize = 5;

/// The ID of a consensus group, identical on all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId(pub u32);

impl GroupId {
    /// The ID of the only group of a node, and the prefix of packets that concern the whole node.
    pub const FIRST: Self = Self(0);
}

/// A packet on a peer connection. Append new variants at the end to keep the encoding stable.
#[derive(Debug, Serialize, Deserialize)]
pub enum Packet<M> {
    /// A protocol message, with the sequence number of its send record.
    Message(u64, M),
    /// Client requests signed by the sender.
    Requests(Arc<Bundle>),
    /// Requests the receiver's disk image from this byte offset. Sent by a node with a corrupt log.
    FetchImage(u64),
    /// A chunk of the sender's encoded disk image. The creation time `created_at` identifies the image.
    ImageChunk { created_at: MonoTime, offset: u64, total_bytes: u64, data: Bytes },
    /// Keys and signatures of Byzantine replicas.
    Replica(Notice),
    /// Whether the sender has enough disk space. Sent periodically while space is low, and once on recovery.
    DiskSpace(bool),
    /// A packet for the replica's driver.
    Driver(driver::Packet),
    /// A message for the receiver's extension.
    Extension(Bytes),
    /// An operator's request that a follower forwards to its leader, or the response.
    Operator(OperatorPacket),
}

impl<M: Serialize> Packet<M> {
    /// Encodes the packet for a node with one group.
    pub fn encode(&self) -> Bytes {
        self.encode_for(None)
    }

    /// Encodes the packet. `group` is `None` for a node with one group.
    pub fn encode_for(&self, group: Option<GroupId>) -> Bytes {
        self.append_to(Vec::with_capacity(self.max_size()), group).into()
    }

    /// An upper bound on the encoded size, including a group ID.
    fn max_size(&self) -> usize {
        MAX_GROUP_ID_BYTES + postcard::experimental::serialized_size(self).unwrap_or_default()
    }

    fn append_to(&self, payload: Vec<u8>, group: Option<GroupId>) -> Vec<u8> {
        match group {
            Some(group) => postcard::to_extend(&(group, self), payload),
            None => postcard::to_extend(self, payload),
        }
        .expect("encoding a packet into a Vec cannot fail")
    }
}

/// Decodes the next packet of a payload and advances past it.
pub fn take_packet<M: DeserializeOwned>(payload: &mut &[u8], has_groups: bool) -> Option<(GroupId, Packet<M>)> {
    let (group, rest) = if has_groups { postcard::take_from_bytes(payload).ok()? } else { (GroupId::FIRST, *payload) };
    let (packet, rest) = postcard::take_from_bytes(rest).ok()?;
    *payload = rest;
    Some((group, packet))
}

/// The packets of one turn, joined into one payload for each link. Many small payloads would cost more to frame, queue
/// and receive than to process.
#[derive(Debug, Default)]
pub(super) struct Outbound {
    batches: Vec<(NodeId, Lane, Batch)>,
}

#[derive(Debug, Default)]
struct Batch {
    payload: Vec<u8>,
    packet_count: usize,
}

impl Outbound {
    /// Adds a packet. Returns `false` if it was dropped because there is no link. `true` does not guarantee delivery.
    pub(super) fn push<M: Serialize>(
        &mut self,
        peers: &Peers,
        to: NodeId,
        group: Option<GroupId>,
        packet: &Packet<M>,
    ) -> bool {
        self.push_on(Lane::Main, peers, to, group, packet)
    }

    /// Like [`Self::push`], in any lane.
    pub(super) fn push_on<M: Serialize>(
        &mut self,
        lane: Lane,
        peers: &Peers,
        to: NodeId,
        group: Option<GroupId>,
        packet: &Packet<M>,
    ) -> bool {
        let size = packet.max_size();
        let mut batch = match self.batches.iter().position(|(peer, batch_lane, _)| (*peer, *batch_lane) == (to, lane)) {
            Some(position) => {
                let (.., batch) = self.batches.swap_remove(position);
                batch
            }
            None if peers.is_linked(to) => Batch::default(),
            // The transport counts the failure.
            None => return peers.send(to, packet.encode_for(group)),
        };

        let exceeds_size = batch.packet_count > 0 && batch.payload.len() + size > MAX_BATCH_BYTES;
        if batch.packet_count == MAX_BATCH_PACKETS || exceeds_size {
            let full_batch = std::mem::take(&mut batch);
            peers.send_on(lane, to, full_batch.payload.into());
        }

        batch.payload.reserve(size);
        batch.payload = packet.append_to(batch.payload, group);
        batch.packet_count += 1;
        self.batches.push((to, lane, batch));
        true
    }

    pub(super) fn flush(&mut self, peers: &Peers) {
        for (to, lane, batch) in self.batches.drain(..) {
            peers.send_on(lane, to, batch.payload.into());
        }
    }
}

impl<P: NativeProtocol> Replica<P> {
    pub(super) fn on_packet(
        &mut self,
        now: MonoTime,
        from: NodeId,
        packet: Packet<P::Message>,
        disk_pressure: &DiskPressure,
    ) {
        match packet {
            Packet::Driver(packet) => {
                self.with_driver(now, |driver, cx| driver.on_packet(cx, disk_pressure, from, packet))
            }
            _ if !self.with_driver(now, |driver, cx| driver.accepts_input(cx)) => {}
            Packet::Message(sequence, message) => {
                let hint = P::progress_hint(&message);
                self.executor.on_message(from, RecordId { origin: from, sequence }, message);
                if let Some(hint) = hint {
                    let heartbeat_round = self.executor.protocol().heartbeat_round();
                    self.driver.on_hint(from, hint, heartbeat_round, self.executor.log());
                }
            }
            Packet::Replica(notice) => self.on_notice(from, notice),
            Packet::Requests(bundle) => {
                if self.with_driver(now, |driver, cx| driver.on_peer_requests(cx, from)) {
                    self.executor.on_bundle(from, bundle);
                }
            }
            Packet::Operator(packet) => self.on_operator_packet(now, from, packet),
            Packet::FetchImage(offset) => self.send_image_chunk(from, offset),
            // Only a node under repair receives chunks, and `Replicas` handles the packets that concern the whole node.
            Packet::ImageChunk { .. } | Packet::DiskSpace(_) | Packet::Extension(_) => {}
        }
    }

    /// Adds a keep-alive for each outgoing heartbeat that will wait behind bulk data.
    pub(super) fn add_keep_alives(&mut self) {
        let Some(peers) = &self.peers else { return };
        let mut keep_alives = Vec::new();
        for outgoing in &self.executor.outbox().messages {
            if let Priority::OrderedWithKeepAlive(keep_alive) = P::priority(&outgoing.message)
                && peers.urgent_lane(outgoing.to) == Lane::Express
            {
                keep_alives.push((outgoing.to, keep_alive));
            }
        }
        for (to, keep_alive) in keep_alives {
            self.executor.inject_message(to, keep_alive);
        }
    }

    /// Sends outgoing messages directly if possible, otherwise through the relay. The protocols retransmit lost ones.
    pub(super) fn send_messages(&mut self, outbound: &mut Outbound) {
        let mut messages = std::mem::take(&mut self.executor.outbox().messages);
        for outgoing in messages.drain(..) {
            let Outgoing { id, to, .. } = outgoing;
            let is_sent = match &self.peers {
                Some(peers) => {
                    let is_urgent = matches!(P::priority(&outgoing.message), Priority::Urgent);
                    let lane = if is_urgent { peers.urgent_lane(to) } else { Lane::Main };
                    let packet = Packet::Message(id.sequence, outgoing.message);
                    match self.group {
                        Some(_) => outbound.push_on(lane, peers, to, self.group, &packet),
                        None => peers.send_on(lane, to, packet.encode()),
                    }
                }
                None => self.send_by_relay(outgoing),
            };
            if !is_sent {
                self.monitor.counters.messages_lost += 1;
                let reason = match &self.peers {
                    Some(peers) if peers.is_cut(to) => DropReason::Cut,
                    // The link's queue is full.
                    Some(peers) if peers.is_linked(to) => DropReason::Loss,
                    Some(_) | None => DropReason::NoConnection,
                };
                self.executor.on_undelivered(id, reason);
            }
        }
        self.executor.outbox().messages = messages;
    }

    pub(super) fn send_to_voters(&self, bundle: &Arc<Bundle>) {
        let Some(peers) = &self.peers else { return };
        let packet = Packet::<()>::Requests(Arc::clone(bundle)).encode();
        for voter in self.members().voters.iter().filter(|voter| **voter != self.node) {
            peers.send(*voter, packet.clone());
        }
    }

    /// Sends a chunk of the disk image. Only Raft repairs logs this way, as it can trust its peers. The image is
    /// encoded on another thread, because blocking the loop that long could trigger an election.
    fn send_image_chunk(&mut self, to: NodeId, offset: u64) {
        if self.signer.is_some() {
            return;
        }
        let Some(peers) = self.peers.clone() else { return };
        let group = self.group;
        let CachedImage { created_at, encoded, .. } =
            CachedImage::for_request(&mut self.state.cached_image, self.clock.now().mono, offset);
        let image = if encoded.get().is_none() { Some(self.executor.image()) } else { None };

        tokio::task::spawn_blocking(move || {
            let encode = || image.and_then(|image| postcard::to_allocvec(&image).ok()).unwrap_or_default().into();
            let image = encoded.get_or_init(encode);
            let start = usize::try_from(offset).map_or(image.len(), |offset| offset.min(image.len()));
            let data = image.slice(start..image.len().min(start + CHUNK_BYTES));
            let chunk = Packet::<()>::ImageChunk { created_at, offset, total_bytes: image.len() as u64, data };
            peers.send(to, chunk.encode_for(group));
        });
    }
}
