//! The parts of a room that are specific to PBFT.
//!
//! A tab signs its votes and its requests with the key in its grant. The host is the cluster's operator: it distributes
//! the public keys, and changes the voters through epochs. PBFT has no learners, so a tab without a vote is a client.
//!
//! [`ReplicaLink`] connects a replica to the room, and `attack` has a tab's Byzantine behaviour. `tab::pbft` and
//! `host::pbft` use them.

pub(crate) mod attack;
pub(crate) mod keys;
mod link;

use std::sync::Arc;

use quorumscope_core::crypto::{Domain, Family};
use quorumscope_core::executor::{Clock, RecordingExecutor};
use quorumscope_core::machine::kv::KeyValue;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::protocols::pbft::{self, Pbft, Settings};
use quorumscope_core::replica::Bundle;
use quorumscope_core::replica::epoch::{EpochProof, Epochs};
use quorumscope_core::types::{NodeId, RecordId, TimeDelta};
use serde::{Deserialize, Serialize};

pub use attack::Attack;
pub use link::ReplicaLink;

use crate::frame::{self, Lane};
use crate::message::{ClusterParams, Message};

/// How long a client waits for replies before it sends its request to all replicas.
pub const CLIENT_TIMEOUT: TimeDelta = TimeDelta::from_millis(1_500);

/// Added to the native nodes' timeout, because a phone persists a frame in each of the three phases.
const PHONE_ALLOWANCE: TimeDelta = TimeDelta::from_secs(2);

/// Batches between checkpoints: few enough to reach one by hand.
const CHECKPOINT_INTERVAL: u32 = 16;

/// PBFT with membership changes.
pub type Replica = Epochs<Pbft>;

/// A PBFT replica that emits records.
pub type PbftNode<C, M = Sessions<KeyValue>> = RecordingExecutor<Replica, C, M>;

impl ClusterParams {
    /// Returns the settings of all PBFT replicas in the room, including the native ones.
    #[must_use]
    pub fn pbft_settings(&self) -> Settings {
        let timeout = self.election_timeout.0.saturating_add(PHONE_ALLOWANCE.0);
        let mut settings = Settings {
            // Requests that arrive during a round share the next one, which keeps the phones' load bounded.
            pipeline: 1,
            checkpoint_interval: CHECKPOINT_INTERVAL,
            window: 4 * CHECKPOINT_INTERVAL,
            request_timeout: (TimeDelta(timeout), TimeDelta(timeout.saturating_mul(4))),
            retransmit: TimeDelta(timeout / 4),
            idle_status: TimeDelta::from_secs(5),
            ..Settings::new(self.cluster, self.first_voters.clone())
        };
        // A tab's wall clock lags the host's by the delay of a notice.
        settings.tolerance.clocks = PHONE_ALLOWANCE;
        settings
    }
}

/// The content of a [`Message::Pbft`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Packet {
    /// A message between replicas.
    Peer {
        /// The number of keys that the sender knows. A receiver with fewer could mistake a new client's signature for
        /// a forgery, so it drops the message.
        key_count: usize,
        /// The sequence number of the record that logged the sending.
        record_sequence: u64,
        message: pbft::Message,
    },
    /// A signed request. The host's client includes the ID of the record that logged it.
    Request(Option<RecordId>, Arc<Bundle>),
    /// Accompanies each notice from the host.
    Directory(Directory, keys::KeyUpdate),
    /// The response to a directory.
    Status(Status),
    /// A colluding primary asks its accomplices to vote for a second value.
    Split(attack::Split),
}

impl Packet {
    pub(crate) fn to_message(&self) -> Message {
        let lane = match self {
            Self::Peer { message, .. } if matches!(without_envelope(message), pbft::Message::Chunk(_)) => Lane::Bulk,
            _ => Lane::Control,
        };
        Message::Pbft(lane, frame::serialize(self))
    }
}

/// The host's view of the cluster. Clients take the voters from it, whereas replicas follow the epoch proofs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Directory {
    pub(crate) epoch: u64,
    pub(crate) voters: Vec<NodeId>,
    /// The highest view that f+1 voters have reported.
    pub(crate) view: Option<u64>,
    /// The voters that have chosen [`Attack::Collude`].
    pub(crate) coalition: Vec<NodeId>,
    /// Whether the host has proof that agreement is violated.
    pub(crate) is_forked: bool,
}

/// The PBFT-specific part of a node's report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Status {
    /// The number of keys that the node knows.
    pub(crate) key_count: usize,
    /// The proof of the epoch after the directory's, if the node has it.
    pub(crate) proof: Option<Arc<EpochProof>>,
    pub(crate) attack: Option<Attack>,
    pub(crate) convicted: Vec<NodeId>,
}

/// Builds the requested checkpoints. A tab's frame holds the whole snapshot, so there is no file to stage.
pub(crate) fn build_checkpoints<C: Clock>(node: &mut PbftNode<C>) {
    for (state, _) in core::mem::take(&mut node.outbox().checkpoints) {
        match state.into_snapshot(Sessions::default()) {
            Ok(snapshot) => node.on_snapshot_made(snapshot),
            Err(reason) => node.halt(reason),
        }
    }
    for snapshot in core::mem::take(&mut node.outbox().staging) {
        node.on_snapshot_staged(snapshot.meta.index, true);
    }
}

/// Returns the signature domain of an epoch.
pub(crate) fn domain(cluster: u64, epoch: u64) -> Domain {
    Domain { cluster, configuration: epoch, instance: epoch, family: Family::Pbft }
}

/// Returns a message without its epoch envelope.
pub(crate) fn without_envelope(message: &pbft::Message) -> &pbft::Message {
    if let pbft::Message::Later { message, .. } = message { message } else { message }
}
