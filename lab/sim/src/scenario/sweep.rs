//! The interface that a protocol provides to seed sweeps.
//!
//! Each protocol's `explore.rs` supplies settings that make rare code paths common, the coverage counters that a sweep
//! must hit, and the faults that expose a disabled rule.

use quorumscope_core::protocols::raft;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{NodeId, TimeDelta};

pub(crate) use super::generate::variation::{Limits, SnapshotTrigger, Variation};
use super::profile::{FaultPlan, Profile};
use crate::adversary::Attack;
use crate::protocols::{ProtocolName, Settings};

/// For each profile from `None` to `Byzantine`, the required coverage counters in addition to those of the previous
/// profiles.
pub(crate) type RequiredCoverage = [&'static [&'static str]; 4];

/// The coverage counters that every protocol must hit.
const COMMON_COUNTERS: RequiredCoverage = [
    &["messages delivered", "messages reordered", "syncs", "commits", "entries applied", "client operations ok"],
    &["crashes", "restarts", "messages dropped", "partitions", "client retries"],
    &[
        "messages duplicated",
        "lost unsynced writes",
        "one-way cuts",
        "clock faults",
        "disk faults",
        "disks hung",
        "snapshots taken",
        "snapshot parts sent",
        "snapshots installed",
        "ticks",
        "values expired",
        "sessions expired",
        "duplicates suppressed",
        "workflow commands",
        "cluster commands",
        "pauses",
        "client operations unknown",
    ],
    &["lies of clients"],
];

/// The coverage counters that every protocol must hit under sustained load.
const SUSTAINED_COUNTERS: [&str; 3] = ["commits", "progress checks", "snapshots installed"];

/// The settings of a run with sustained load, in terms that all protocols share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SustainedSettings {
    /// The range of the election timeout, or the first and the longest timeout of a view.
    pub(crate) timeout: (TimeDelta, TimeDelta),
    /// The interval of heartbeats and retransmissions.
    pub(crate) retry: TimeDelta,
    /// The number of entries or batches from one snapshot to the next.
    pub(crate) snapshot_interval: u32,
    /// The size of a snapshot chunk, in bytes.
    pub(crate) chunk_bytes: u32,
}

/// The settings of one protocol, as a sweep uses them.
pub(crate) trait Explore {
    /// Adapts the default settings to a fault profile.
    fn adapt_to_profile(&mut self, profile: Profile);

    /// Adapts the timeouts to another network.
    fn scale_timeouts(&mut self, pace: Pace);

    /// Adapts the default settings to a run with sustained load.
    fn adapt_to_sustained_load(&mut self, settings: SustainedSettings);

    /// Applies the choices of one seed.
    fn apply_variation(&mut self, _plan: &FaultPlan, _variation: &Variation, _voters: &[NodeId]) {}

    /// Whether these settings allow reads under a lease.
    fn has_leases(&self) -> bool {
        false
    }

    /// Whether the protocol guarantees liveness at this message latency.
    fn guarantees_liveness(&self, _latency: TimeDelta) -> bool {
        true
    }

    /// Whether a healthy quorum makes progress even if another voter has only some of its links.
    fn resists_disruption(&self) -> bool {
        true
    }

    /// The coverage counters that a sweep must hit in addition to the common ones.
    fn required_coverage(&self) -> RequiredCoverage;

    /// The plan that is most likely to cause a violation if `rule` is disabled.
    fn targeted_plan(&self, rule: Rule) -> FaultPlan;
}

/// The speed of a network, relative to a local one.
#[derive(Clone, Copy)]
pub(crate) struct Pace(pub(crate) raft::Profile);

impl Pace {
    /// Scales a duration as the profile scales the election timeout.
    pub(crate) fn scale(self, duration: TimeDelta) -> TimeDelta {
        let timeout = |profile| raft::Config::of(profile, Vec::new(), raft::AllOn).election_timeout;
        let Self(profile) = self;
        let (_, longest) = timeout(profile);
        let (_, longest_on_lan) = timeout(raft::Profile::Lan);
        TimeDelta(duration.0 * longest.0 / longest_on_lan.0)
    }

    /// Scales both ends of a range.
    pub(crate) fn range(self, (low, high): (TimeDelta, TimeDelta)) -> (TimeDelta, TimeDelta) {
        (self.scale(low), self.scale(high))
    }
}

macro_rules! dispatch {
    ($($variant:ident $module:ident,)+) => {
        impl Settings {
            pub(crate) fn sweep(&self, protocol: ProtocolName) -> &dyn Explore {
                match protocol {
                    $(ProtocolName::$variant => &self.$module,)+
                }
            }

            pub(crate) fn for_each(&mut self, change: impl Fn(&mut dyn Explore)) {
                $(change(&mut self.$module);)+
            }
        }
    };
}

quorumscope_core::with_protocols!(dispatch);

impl Profile {
    /// The coverage counters that a sweep with this profile must hit. A counter at zero indicates an untested path.
    #[must_use]
    pub fn required_counters(self, protocol: ProtocolName) -> Vec<&'static str> {
        if self == Self::Swarm {
            // A counter that needs several faults at once can stay at zero in a short sweep.
            let mut counters = Self::Light.required_counters(protocol);
            counters.retain(|counter| !COMMON_COUNTERS[Self::Heavy as usize].contains(counter));
            counters.extend(
                COMMON_COUNTERS[Self::Heavy as usize].iter().filter(|counter| **counter != "duplicates suppressed"),
            );
            return counters;
        }
        if self.is_sustained() {
            let mut counters = SUSTAINED_COUNTERS.to_vec();
            // With rotating leaders, a transfer often ends within the lag that any replica is allowed.
            if !Settings::default().for_protocol(protocol).rotates_leaders() {
                counters.push("replicas caught up under load");
            }
            if self.is_byzantine() {
                counters.extend([Attack::SlowState.counter_name(), "lies of clients"]);
            }
            return counters;
        }

        let protocol_counters = Settings::default().sweep(protocol).required_coverage();
        let mut counters = protocol_counters[..=self as usize].concat();
        let common = COMMON_COUNTERS[..=self as usize].concat();
        counters.retain(|counter| !common.contains(counter));
        counters.extend(common);
        if self == Self::Byzantine {
            counters.extend(Attack::generated_for(protocol).map(Attack::counter_name));
        }
        counters
    }

    /// The protocol settings for this profile.
    pub(crate) fn settings(self) -> Settings {
        let mut settings = Settings::default();
        settings.for_each(|settings| settings.adapt_to_profile(self));
        settings
    }
}
