//! HotStuff configuration and its validation.
//!
//! [`Settings`] is plain data that can be read from a file; [`Config`] adds the keys and the rules. See `pacemaker` for
//! the timeouts.

use std::sync::Arc;

use quorumscope_base::clocks;
use quorumscope_base::crypto::{Domain, Family};
use quorumscope_base::rules::AllOn;
use quorumscope_base::small_sort;
use quorumscope_base::types::{NodeId, TimeDelta};
use quorumscope_bft::epoch::Root;
use quorumscope_bft::internal::{CheckpointSettings, TransferSettings};
use quorumscope_bft::{Signers, Tolerance, pool};
use serde::{Deserialize, Serialize};

/// A block with requests may need three empty blocks to commit.
const BLOCKS_PER_COMMIT: u64 = 4;

/// The margin in `max_blocks` for the blocks in flight.
const IN_FLIGHT_BLOCKS: u64 = 8;

/// Serializable protocol settings. Must be the same on all replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Settings {
    /// The initial view timeout. Doubles with each failed view since the last commit.
    pub view_timeout: TimeDelta,
    /// The maximum view timeout. Bounds the delay that an attacker can cause by making views fail.
    pub max_view_timeout: TimeDelta,
    /// How long to wait for a response to a block or chunk request before trying another replica.
    pub fetch_retry: TimeDelta,
    /// The maximum number of requests in a block.
    pub max_batch_requests: u32,
    /// The maximum payload size of a block, in bytes. A block with a single bundle may exceed this limit.
    pub max_batch_bytes: u32,
    /// The number of non-empty blocks between checkpoints; 0 disables checkpoints.
    pub checkpoint_interval: u32,
    /// A checkpoint is also due once this many payload bytes are executed since the previous one.
    pub checkpoint_bytes: u32,
    /// The number of blocks after the stable checkpoint beyond which requests wait for the next one. If checkpoints are
    /// disabled, the maximum number of blocks kept.
    pub max_blocks: u32,
    /// The maximum number of blocks in one fetch response.
    pub max_blocks_per_answer: u32,
    /// The maximum size of a state transfer's response, in bytes. A single item or list of hashes may exceed it.
    pub chunk_bytes: u32,
    /// The maximum size of a fetched snapshot, in bytes.
    pub max_snapshot_bytes: u32,
    /// With 0, each stable checkpoint replaces the log on disk, as in PBFT §4.3. Otherwise that happens only once the
    /// log takes this many bytes and is as large as the state.
    pub snapshot_log_bytes: u32,
    /// Limits on pending requests and cached replies.
    pub pool: pool::Limits,
    /// Bounds on the timestamps that a replica accepts in proposals.
    pub tolerance: Tolerance,
    /// Whether replicas detect Byzantine behaviour, broadcast the evidence and request convictions.
    pub evidence: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            view_timeout: TimeDelta::from_millis(300),
            max_view_timeout: TimeDelta::from_millis(4_800),
            fetch_retry: TimeDelta::from_millis(150),
            max_batch_requests: 512,
            max_batch_bytes: 1 << 20,
            checkpoint_interval: 128,
            checkpoint_bytes: 16 << 20,
            max_blocks: 1_024,
            max_blocks_per_answer: 64,
            chunk_bytes: 64 << 10,
            max_snapshot_bytes: 64 << 20,
            snapshot_log_bytes: 0,
            pool: pool::Limits::default(),
            tolerance: Tolerance { clocks: clocks::TOLERANCE, jump: quorumscope_base::entry::TICK_INTERVAL },
            evidence: true,
        }
    }
}

/// A replica's configuration.
#[derive(Clone, Debug)]
pub struct Config<R = AllOn> {
    /// The cluster ID. Signatures made for another cluster are invalid.
    pub cluster: u64,
    /// The configuration (epoch) number. Part of the signature domain.
    pub configuration: u64,
    /// The protocol instance number. Part of the signature domain.
    pub instance: u64,
    /// The voters, sorted and without duplicates. Used on first start; afterwards the stored membership applies.
    pub voters: Vec<NodeId>,
    /// The instance's initial state, or `None` to start from an empty state. The caller must have verified its proof.
    pub root: Option<Arc<Root>>,
    /// Timeouts and size limits.
    pub settings: Settings,
    /// The signing keys available to this process.
    pub signers: Arc<dyn Signers>,
    /// The enabled protocol rules.
    pub rules: R,
}

impl<R> Config<R> {
    /// Creates a configuration with default settings for the given voters.
    #[must_use]
    pub fn new(cluster: u64, voters: Vec<NodeId>, signers: Arc<dyn Signers>, rules: R) -> Self {
        let voters = small_sort::distinct(voters);
        let settings = Settings::default();
        Self { cluster, configuration: 0, instance: 0, voters, root: None, settings, signers, rules }
    }

    /// The signature domain of this instance.
    #[must_use]
    pub fn domain(&self) -> Domain {
        let Self { cluster, configuration, instance, .. } = *self;
        Domain { cluster, configuration, instance, family: Family::HotStuff }
    }

    /// Validates the voters and the settings.
    ///
    /// # Errors
    /// Returns an error that describes the first invalid setting.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.voters.is_empty() {
            return Err(ConfigError::NoVoters);
        }
        if !self.voters.is_sorted_by(|a, b| a < b) {
            return Err(ConfigError::VotersUnsorted);
        }
        self.settings.validate()
    }
}

impl Settings {
    /// Extracts the settings for checkpoints.
    pub(super) fn checkpoint_settings(&self) -> CheckpointSettings {
        CheckpointSettings {
            interval: self.checkpoint_interval,
            interval_bytes: self.checkpoint_bytes,
            max_bytes: self.max_snapshot_bytes,
            log_bytes: self.snapshot_log_bytes,
            transfer: TransferSettings { chunk_bytes: self.chunk_bytes, retry: self.fetch_retry, verifies: true },
        }
    }

    /// Validates the settings.
    ///
    /// # Errors
    /// Returns an error that describes the first invalid setting.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.view_timeout == TimeDelta(0) || self.view_timeout > self.max_view_timeout {
            return Err(ConfigError::ViewTimeout { low: self.view_timeout, high: self.max_view_timeout });
        }

        let must_be_positive = [
            ("fetch_retry", self.fetch_retry.0),
            ("max_batch_requests", u64::from(self.max_batch_requests)),
            ("max_batch_bytes", u64::from(self.max_batch_bytes)),
            ("max_blocks_per_answer", u64::from(self.max_blocks_per_answer)),
            ("checkpoint_bytes", u64::from(self.checkpoint_bytes)),
            ("response_bytes", u64::from(self.pool.response_bytes)),
            ("chunk_bytes", u64::from(self.chunk_bytes)),
            ("max_snapshot_bytes", u64::from(self.max_snapshot_bytes)),
        ];
        if let Some((name, _)) = must_be_positive.into_iter().find(|(_, value)| *value == 0) {
            return Err(ConfigError::Zero { name });
        }

        let min_blocks = BLOCKS_PER_COMMIT * u64::from(self.checkpoint_interval) + IN_FLIGHT_BLOCKS;
        if u64::from(self.max_blocks) < min_blocks {
            return Err(ConfigError::Blocks { blocks: self.max_blocks, interval: self.checkpoint_interval });
        }

        if u64::from(self.pool.requests) < 2 * u64::from(self.max_batch_requests) {
            return Err(ConfigError::Pool { requests: self.pool.requests, batch: self.max_batch_requests });
        }
        Ok(())
    }
}

/// An invalid HotStuff configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The list of voters is empty.
    #[error("a cluster needs at least one voter")]
    NoVoters,
    /// The list of voters is unsorted or contains duplicates.
    #[error("voters must be sorted and unique")]
    VotersUnsorted,
    /// `view_timeout` is zero or exceeds `max_view_timeout`.
    #[error("view_timeout must be positive and at most its cap, got {} to {} microseconds", low.0, high.0)]
    ViewTimeout {
        /// The value of `view_timeout`.
        low: TimeDelta,
        /// The value of `max_view_timeout`.
        high: TimeDelta,
    },
    /// A setting that must be positive is zero.
    #[error("{name} must be greater than 0")]
    Zero {
        /// The setting's name.
        name: &'static str,
    },
    /// `max_blocks` is too small to serve a replica that lags by less than one checkpoint interval.
    #[error("max_blocks ({blocks}) must be at least 4 x checkpoint_interval ({interval}) + 8")]
    Blocks {
        /// The value of `max_blocks`.
        blocks: u32,
        /// The value of `checkpoint_interval`.
        interval: u32,
    },
    /// The request pool is too small: it would reject clients while a block is only half full.
    #[error("pool.requests ({requests}) must be at least 2 x max_batch_requests ({batch})")]
    Pool {
        /// The value of `pool.requests`.
        requests: u32,
        /// The value of `max_batch_requests`.
        batch: u32,
    },
}
