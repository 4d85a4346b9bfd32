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
//! `kernel::prober` sends and evaluates probes. `kernel::leader_monitor` and HotStuff's `leaders` decide when to probe
//! and what follows.

use serde::{Deserialize, Serialize};

use crate::types::MonoTime;

/// A message that measures a round trip. It is unsigned, because it is never forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Probe {
    /// Requests a reply after one write to the disk. Carries the sender's monotonic clock.
    Request(MonoTime),
    /// Echoes the clock reading of a request.
    Reply(MonoTime),
}
