//! Probes, with which a replica measures how slow its peers are.
//!
//! A leader that stays just below the timeout is never replaced, and sets the pace of the whole cluster (Amir, Coan,
//! Kirsch and Lane, "Prime: Byzantine Replication Under Attack", 2011). A shorter timeout does not help: on slow links
//! it changes views forever. So a replica compares the leader with the other peers, on its own clock.
//!
//! A peer replies to a probe after a write to its disk, so the round trip has the cost of a proposal. It depends only
//! on the two replicas and their links. Other peers therefore cannot make a healthy leader look slow, and a replica
//! that is itself far away or overloaded sees all peers as equally slow.
//!
//! Under load, the leader's reply waits behind its proposals. So the other peers reply twice, the second time with
//! padding. The gap between the two shows how long they take for as many bytes, whatever the latency (the packet pair
//! of Keshav, "A Control-Theoretic Approach to Flow Control", 1991). Replies also state the time of the write, which no
//! queue on a link affects.
//!
//! `kernel::prober` sends and evaluates probes. `kernel::leader_monitor` and HotStuff's `leaders` decide when to probe
//! and what follows. `kernel::retransmit` uses markers to tell lost messages from queued ones.

use bytes::Bytes;
use quorumscope_base::types::{MonoTime, TimeDelta};
use serde::{Deserialize, Serialize};
use strum::EnumCount;

/// A message that measures a link. It is unsigned, because it is never forwarded.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Probe {
    /// Requests a reply after one write to the disk.
    Request {
        /// The sender's monotonic clock.
        sent: MonoTime,
        /// If positive, requests a second reply with this many bytes of padding. A peer sends at most 256 KiB.
        padding: u64,
    },
    /// The reply to a request.
    Reply {
        /// The clock reading of the request.
        sent: MonoTime,
        /// The time that the sender needed for the write of an earlier probe.
        write_time: TimeDelta,
        /// Bytes without meaning.
        #[serde(with = "quorumscope_base::readable")]
        padding: Bytes,
    },
    /// Requests an immediate echo, which shows that the sender's earlier messages have left the link.
    Marker(Marker),
    /// Returns a marker unchanged.
    Echo(Marker),
}

impl Probe {
    /// Whether this probe may bypass a link's queue. The others measure that queue.
    #[must_use]
    pub fn is_urgent(&self) -> bool {
        matches!(self, Self::Echo(_))
    }

    /// The size of the padding that this probe carries, in bytes.
    #[must_use]
    pub fn padding_bytes(&self) -> u64 {
        if let Self::Reply { padding, .. } = self { padding.len() as u64 } else { 0 }
    }
}

/// A point in the messages from one replica to another. Only its sender interprets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Marker {
    /// The kind of messages.
    pub stream: Stream,
    /// The bytes of the stream that were retransmitted before the marker.
    pub bytes: u64,
    /// The highest position of the stream that the sender had reached.
    pub position: u64,
}

/// A kind of retransmitted messages. Each has its own flow control, so that none can starve another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumCount)]
pub enum Stream {
    /// Proposed batches. Positions are sequence numbers.
    Proposals,
    /// Committed batches with their certificates. Positions are sequence numbers.
    Commits,
    /// Batches that the peer has requested by hash. All have position 0.
    Bodies,
    /// Forwarded client requests. All have position 0.
    Requests,
    /// PBFT's view-change messages. Positions are views.
    ViewChanges,
    /// PBFT's new-view messages. Positions are views.
    NewViews,
}
