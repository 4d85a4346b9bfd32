//! HotStuff's settings and their validation.
//!
//! [`Settings`] are plain data, for files; [`Config`] adds the keys and the rules. `pacemaker` explains the timeouts.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::crypto::{Domain, Family};
use crate::few;
use crate::replica::epoch::Root;
use crate::replica::{Signers, Tolerance, pool};
use crate::rules::AllOn;
use crate::types::{NodeId, Span};

/// Settings as they are in files, the same on all replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Settings {
    /// The timeout of a view. It doubles with each failed view since the last commit.
    pub view_timeout: Span,
    /// The cap on the timeout. It bounds the delay that an attacker can cause by making views fail.
    pub max_view_timeout: Span,
    /// After this long without an answer another replica is asked for missing blocks.
    pub fetch_retry: Span,
    /// Most requests in one block.
    pub max_batch_requests: u32,
    /// Most payload bytes in one block. A block of one bundle may exceed it.
    pub max_batch_bytes: u32,
    /// The blocks with entries between two checkpoints; 0 disables checkpoints.
    pub checkpoint_interval: u32,
    /// Most blocks that are kept since the last checkpoint.
    pub max_blocks: u32,
    /// Most blocks in one answer.
    pub max_blocks_per_answer: u32,
    /// Most bytes of a snapshot in one message.
    pub chunk_bytes: u32,
    /// The largest snapshot that a replica fetches.
    pub max_snapshot_bytes: u32,
    /// Pending requests and remembered replies.
    pub pool: pool::Limits,
    /// The log times that a replica accepts.
    pub tolerance: Tolerance,
    /// Whether replicas look for evidence of lies, pass it on and ask for convictions.
    pub evidence: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            view_timeout: Span::from_millis(300),
            max_view_timeout: Span::from_millis(4_800),
            fetch_retry: Span::from_millis(150),
            max_batch_requests: 512,
            max_batch_bytes: 1 << 20,
            checkpoint_interval: 128,
            max_blocks: 1_024,
            max_blocks_per_answer: 64,
            chunk_bytes: 64 << 10,
            max_snapshot_bytes: 64 << 20,
            pool: pool::Limits::default(),
            tolerance: Tolerance { clocks: Span::from_secs(10), jump: crate::entry::TICK_INTERVAL },
            evidence: true,
        }
    }
}

/// A replica's configuration.
#[derive(Clone, Debug)]
pub struct Config<R = AllOn> {
    /// The cluster's id. Signatures for another cluster are invalid.
    pub cluster: u64,
    /// The number of the configuration.
    pub configuration: u64,
    /// The instance of the protocol.
    pub instance: u64,
    /// The voters, sorted and distinct. They apply at the first start; afterwards a node's store names the voters.
    pub voters: Vec<NodeId>,
    /// The initial state, unless it is empty. The caller has verified its proof.
    pub root: Option<Arc<Root>>,
    /// Times and bounds.
    pub settings: Settings,
    /// The signing keys that this process has.
    pub signers: Arc<dyn Signers>,
    /// The rules that are on.
    pub rules: R,
}

impl<R> Config<R> {
    /// The usual settings for these voters.
    #[must_use]
    pub fn new(cluster: u64, voters: Vec<NodeId>, signers: Arc<dyn Signers>, rules: R) -> Self {
        let voters = few::distinct(voters);
        let settings = Settings::default();
        Self { cluster, configuration: 0, instance: 0, voters, root: None, settings, signers, rules }
    }

    /// The signature domain of this instance.
    #[must_use]
    pub fn domain(&self) -> Domain {
        let Self { cluster, configuration, instance, .. } = *self;
        Domain { cluster, configuration, instance, family: Family::HotStuff }
    }

    /// Refuses settings that cannot work.
    ///
    /// # Errors
    /// The first invalid setting, with the remedy.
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
    /// Refuses settings that cannot work.
    ///
    /// # Errors
    /// The first invalid setting, with the remedy.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let (low, high) = (self.view_timeout, self.max_view_timeout);
        if low == Span(0) || low > high {
            return Err(ConfigError::ViewTimeout { low, high });
        }
        let positive = [
            ("fetch_retry", self.fetch_retry.0),
            ("max_batch_requests", u64::from(self.max_batch_requests)),
            ("max_batch_bytes", u64::from(self.max_batch_bytes)),
            ("max_blocks_per_answer", u64::from(self.max_blocks_per_answer)),
            ("chunk_bytes", u64::from(self.chunk_bytes)),
            ("max_snapshot_bytes", u64::from(self.max_snapshot_bytes)),
        ];
        if let Some((name, _)) = positive.into_iter().find(|(_, value)| *value == 0) {
            return Err(ConfigError::Zero { name });
        }
        let (blocks, interval) = (self.max_blocks, self.checkpoint_interval);
        // Each block between two checkpoints may need three empty blocks to commit, and a few more are in flight.
        if u64::from(blocks) < 4 * u64::from(interval) + 8 {
            return Err(ConfigError::Blocks { blocks, interval });
        }
        let (requests, batch) = (self.pool.requests, self.max_batch_requests);
        if requests < 2 * batch {
            return Err(ConfigError::Pool { requests, batch });
        }
        Ok(())
    }
}

/// Settings that cannot work.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The list of voters is empty.
    #[error("a cluster needs at least one voter")]
    NoVoters,
    /// The list is not sorted, or names a voter twice.
    #[error("voters must be sorted and named once each")]
    VotersUnsorted,
    /// The range is empty or starts at zero.
    #[error("view_timeout must be above zero and not above its cap, and is {} to {} microseconds", low.0, high.0)]
    ViewTimeout {
        /// The shortest.
        low: Span,
        /// The longest.
        high: Span,
    },
    /// A limit of zero would stop everything.
    #[error("{name} must be above 0")]
    Zero {
        /// The setting's name.
        name: &'static str,
    },
    /// A replica that lags by less than a checkpoint could not be helped.
    #[error("max_blocks ({blocks}) must be at least 4 x checkpoint_interval ({interval}) + 8")]
    Blocks {
        /// The value of `max_blocks`.
        blocks: u32,
        /// The value of `checkpoint_interval`.
        interval: u32,
    },
    /// Clients would be refused while a block is only half full.
    #[error("pool.requests ({requests}) must be at least 2 x max_batch_requests ({batch})")]
    Pool {
        /// The value of `pool.requests`.
        requests: u32,
        /// The value of `max_batch_requests`.
        batch: u32,
    },
}
