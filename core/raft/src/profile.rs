//! Settings for typical networks.
//!
//! A profile is a consistent set of settings, and each can be overridden. The rules of thumb (Raft paper §5.6, §9.3):
//! * The heartbeat interval plus the message delay must be well below the shortest election timeout.
//! * An election (the round trips of a pre-vote and a vote) must fit into one timeout.
//! * The spread of timeouts must exceed the message delay, or votes split repeatedly.
//!
//! A window must hold the entries that arrive during one round trip.

use quorumscope_base::rules::Rules;
use quorumscope_base::types::{NodeId, TimeDelta};
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use super::Config;

/// A preset for a typical network and workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Profile {
    /// For latencies up to about 20 ms. Uses the paper's timeouts.
    #[default]
    Lan,
    /// For one-way latencies of 50 to 150 ms.
    Wan,
    /// For high write volume on fast networks: larger batches and windows, and timeouts that tolerate slow writes.
    Throughput,
}

impl Profile {
    /// All profiles.
    pub const ALL: [Self; 3] = [Self::Lan, Self::Wan, Self::Throughput];

    /// Returns the profile's lowercase name, such as `lan`.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl<R: Rules> Config<R> {
    /// Returns the settings for a local network. Equivalent to [`Config::new`].
    #[must_use]
    pub fn lan(voters: Vec<NodeId>, rules: R) -> Self {
        Self::new(voters, rules)
    }

    /// Returns the settings for one-way latencies of 50 to 150 ms.
    #[must_use]
    pub fn wan(voters: Vec<NodeId>, rules: R) -> Self {
        Self {
            election_timeout: (TimeDelta::from_millis(1_000), TimeDelta::from_millis(2_000)),
            heartbeat: TimeDelta::from_millis(250),
            max_entries_per_append: 256,
            max_entries_in_flight: 16_384,
            max_uncommitted: 32_768,
            max_bytes_in_flight: 16 << 20,
            ..Self::new(voters, rules)
        }
    }

    /// Returns the settings for high write volume on fast networks.
    #[must_use]
    pub fn throughput(voters: Vec<NodeId>, rules: R) -> Self {
        Self {
            election_timeout: (TimeDelta::from_millis(300), TimeDelta::from_millis(600)),
            heartbeat: TimeDelta::from_millis(100),
            max_entries_per_append: 512,
            max_entries_in_flight: 32_768,
            max_uncommitted: 65_536,
            max_bytes_per_append: 2 << 20,
            max_bytes_in_flight: 32 << 20,
            max_uncommitted_bytes: 128 << 20,
            ..Self::new(voters, rules)
        }
    }

    /// Returns the settings for `profile`.
    #[must_use]
    pub fn of(profile: Profile, voters: Vec<NodeId>, rules: R) -> Self {
        match profile {
            Profile::Lan => Self::lan(voters, rules),
            Profile::Wan => Self::wan(voters, rules),
            Profile::Throughput => Self::throughput(voters, rules),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::AllOn;
    use super::*;

    /// The minimum election timeout must exceed both a heartbeat interval plus latency and an election's four message
    /// delays.
    #[test]
    fn wan_profile_tolerates_150_ms_latency() {
        let config = Config::wan(vec![NodeId(1)], AllOn);
        let (shortest, longest) = config.election_timeout;
        let delay = TimeDelta::from_millis(150);
        assert!(config.heartbeat.0 + delay.0 < shortest.0 && 4 * delay.0 < shortest.0);
        assert!(longest.0 - shortest.0 > delay.0, "the timeout range exceeds the message delay");
    }
}
