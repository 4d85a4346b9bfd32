//! Multi-Paxos configuration and its validation.

use quorumscope_base::rules::AllOn;
use quorumscope_base::types::{NodeId, TimeDelta};

/// The largest valid [`Settings::window`].
const MAX_WINDOW: u32 = 1_024;

/// The configuration of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config<R = AllOn> {
    /// The initial voters. Once its store is formatted, a node reads the membership from there instead.
    pub voters: Vec<NodeId>,
    /// Timeouts and limits.
    pub settings: Settings,
    /// The safety and liveness rules that are enabled.
    pub rules: R,
}

/// Timeouts and limits for a Multi-Paxos node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The range of the random timeout after which a voter that has not heard from a leader starts a ballot.
    pub election_timeout: (TimeDelta, TimeDelta),
    /// The interval at which the leader sends heartbeats and retransmits unacknowledged messages.
    pub heartbeat: TimeDelta,
    /// The pipeline depth α (§3), from 1 to 1024. A leader proposes at most this many instances beyond the last
    /// executed one, and a membership change takes effect this many instances after it is chosen. Must be the same on
    /// all nodes for the life of the cluster.
    pub window: u32,
    /// Maximum number of queued commands at a proposer, and separately of queued reads. Further requests are rejected
    /// as overloaded.
    pub max_queued: u32,
    /// Maximum total size of the queued commands in bytes, and separately of the queued reads. A single larger request
    /// is still queued.
    pub max_queued_bytes: u32,
    /// Maximum total size of the commands that a leader has proposed and not executed, in bytes. A single larger command
    /// is still proposed. An acceptor holds twice as much, which bounds the size of its Promise.
    pub max_bytes_in_flight: u32,
    /// Maximum size of a command, in bytes. Larger commands are permanently rejected.
    pub max_entry_bytes: u32,
    /// Number of executed instances between snapshots. Zero disables automatic snapshots.
    pub snapshot_threshold: u32,
    /// Number of entries to keep in the log before a snapshot's index.
    pub retained_entries: u32,
    /// Maximum bytes of snapshot data or fetched values in one message. A single larger value is still sent.
    pub chunk_bytes: u32,
    /// Maximum number of unacknowledged messages with snapshot data or fetched values in flight to each peer.
    pub chunks_in_flight: u32,
    /// For peers that catch up from a snapshot, a node retains up to this many bytes of log plus the size of its newest
    /// snapshot. Each entry counts as its payload plus 64 bytes.
    pub catch_up_bytes: u32,
    /// Maximum size of an incoming snapshot, in bytes.
    pub max_snapshot_bytes: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            election_timeout: (TimeDelta::from_millis(150), TimeDelta::from_millis(300)),
            heartbeat: TimeDelta::from_millis(50),
            window: 8,
            max_queued: 1_024,
            max_queued_bytes: 32 << 20,
            max_bytes_in_flight: 3 << 20,
            max_entry_bytes: 1 << 20,
            snapshot_threshold: 0,
            retained_entries: 64,
            chunk_bytes: 64 << 10,
            chunks_in_flight: 8,
            catch_up_bytes: 1 << 20,
            max_snapshot_bytes: 64 << 20,
        }
    }
}

impl Settings {
    /// Validates the settings.
    ///
    /// # Errors
    /// Returns the first invalid setting.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let (min_timeout, max_timeout) = self.election_timeout;
        if self.heartbeat == TimeDelta(0) || self.heartbeat >= min_timeout || min_timeout > max_timeout {
            return Err(ConfigError::Timers);
        }
        if !(1..=MAX_WINDOW).contains(&self.window) {
            return Err(ConfigError::Window);
        }
        let limits = [
            ("max_queued", self.max_queued),
            ("max_entry_bytes", self.max_entry_bytes),
            ("snapshot_chunk_bytes", self.chunk_bytes),
            ("snapshot_chunks_in_flight", self.chunks_in_flight),
            ("max_snapshot_bytes", self.max_snapshot_bytes),
        ];
        for (name, value) in limits {
            if value == 0 {
                return Err(ConfigError::Zero(name));
            }
        }
        Ok(())
    }

    pub(crate) fn min_election_timeout(&self) -> TimeDelta {
        self.election_timeout.0
    }

    pub(crate) fn max_election_timeout(&self) -> TimeDelta {
        self.election_timeout.1
    }
}

/// An invalid Multi-Paxos configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// `heartbeat` is zero or not below the minimum election timeout, or the `election_timeout` range is empty.
    #[error("election_timeout must be [min, max] with min <= max, and heartbeat must be positive and less than min")]
    Timers,
    /// `window` is not between 1 and 1024. It is capped because each membership change fills one window with no-ops,
    /// and a Promise carries up to two windows of votes.
    #[error("window must be between 1 and 1024")]
    Window,
    /// The named limit is zero, which would prevent progress.
    #[error("{0} must be at least 1")]
    Zero(&'static str),
}
