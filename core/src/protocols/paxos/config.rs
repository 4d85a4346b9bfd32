//! Which settings does a Multi-Paxos node take?

use crate::rules::AllOn;
use crate::types::{NodeId, Span};

/// The configuration of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config<R = AllOn> {
    /// The first voters. A node takes them from its store once that is formatted.
    pub voters: Vec<NodeId>,
    /// Timers and bounds.
    pub settings: Settings,
    /// Which guards hold.
    pub rules: R,
}

/// Timers and bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// A voter that hears no leader starts a ballot after a random time in this range.
    pub election_timeout: (Span, Span),
    /// A leader sends heartbeats and repeats unanswered messages this often.
    pub heartbeat: Span,
    /// α (§3): a leader proposes at most this many instances beyond what it has executed, and a change of members takes
    /// effect this many instances later. It must be equal on all nodes, for the life of the cluster.
    pub window: u32,
    /// At most this many commands, and as many reads, wait at a proposer. It refuses more as overloaded.
    pub max_queued: u32,
    /// A proposer refuses a longer command for good.
    pub max_entry_bytes: u32,
    /// A node takes a snapshot after it has executed this many instances; 0 for never.
    pub snapshot_threshold: u32,
    /// This many entries before a snapshot stay in the log.
    pub retained_entries: u32,
    /// One message carries at most this many bytes of a snapshot, or of fetched values after the first.
    pub chunk_bytes: u32,
    /// A node does not fetch a longer snapshot.
    pub max_snapshot_bytes: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            election_timeout: (Span::from_millis(150), Span::from_millis(300)),
            heartbeat: Span::from_millis(50),
            window: 8,
            max_queued: 1_024,
            max_entry_bytes: 1 << 20,
            snapshot_threshold: 0,
            retained_entries: 64,
            chunk_bytes: 64 << 10,
            max_snapshot_bytes: 64 << 20,
        }
    }
}

impl Settings {
    /// Refuses settings that cannot work.
    ///
    /// # Errors
    /// The first such setting.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let (low, high) = self.election_timeout;
        if self.heartbeat == Span(0) || self.heartbeat >= low || low > high {
            return Err(ConfigError::Timers);
        }
        if !(1..=1_024).contains(&self.window) {
            return Err(ConfigError::Window);
        }
        let bounds = [
            ("max_queued", self.max_queued),
            ("max_entry_bytes", self.max_entry_bytes),
            ("snapshot_chunk_bytes", self.chunk_bytes),
            ("max_snapshot_bytes", self.max_snapshot_bytes),
        ];
        bounds.iter().find(|(_, value)| *value == 0).map_or(Ok(()), |(name, _)| Err(ConfigError::Zero(name)))
    }
}

/// Settings that cannot work.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// Followers would time out between two heartbeats.
    #[error("heartbeat must be above zero and below the shortest election timeout")]
    Timers,
    /// Each change of members fills one window with no-ops, and a promise carries up to two windows.
    #[error("window must be between 1 and 1024")]
    Window,
    /// A bound of zero would stop the cluster.
    #[error("{0} must be at least 1")]
    Zero(&'static str),
}
