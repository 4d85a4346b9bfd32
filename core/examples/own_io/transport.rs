//! Packets over UDP. Raft tolerates lost, repeated and reordered messages, so the transport needs no retries.
//!
//! Caveat: a packet's source address is trusted. Outside one machine, authenticate and encrypt the packets.

use std::collections::BTreeMap;
use std::io::ErrorKind::{ConnectionReset, Interrupted, TimedOut, WouldBlock};
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use quorumscope_core::entry::Proposal;
use quorumscope_core::executor::ClientResponse;
use quorumscope_core::protocols::raft::Message;
use quorumscope_core::types::NodeId;

use crate::Result;

/// The maximum size of the commands or the snapshot data in one message. The rest of a datagram is for headers.
pub const MAX_PAYLOAD_BYTES: u32 = 4 << 10;

const MAX_DATAGRAM_BYTES: usize = 64 << 10;

pub type Addresses = BTreeMap<NodeId, SocketAddr>;

#[derive(serde::Serialize, serde::Deserialize)]
pub enum Packet {
    Raft(Message),
    Request(Proposal),
    Response(ClientResponse),
}

/// Sends a packet, which may be lost.
pub fn send(socket: &UdpSocket, to: SocketAddr, packet: &Packet) -> Result<()> {
    if let Err(error) = socket.send_to(&postcard::to_allocvec(packet)?, to) {
        eprintln!("dropped a packet to {to}: {error}");
    }
    Ok(())
}

/// Waits for a packet and returns it with its sender. Returns `None` after `timeout` or a malformed packet.
pub fn receive(socket: &UdpSocket, timeout: Duration) -> Result<Option<(Packet, SocketAddr)>> {
    let mut buffer = [0; MAX_DATAGRAM_BYTES];
    socket.set_read_timeout(Some(timeout))?;
    match socket.recv_from(&mut buffer) {
        Ok((length, sender)) => Ok(postcard::from_bytes(&buffer[..length]).ok().map(|packet| (packet, sender))),
        Err(error) if [WouldBlock, TimedOut, Interrupted, ConnectionReset].contains(&error.kind()) => Ok(None),
        Err(error) => Err(error.into()),
    }
}
