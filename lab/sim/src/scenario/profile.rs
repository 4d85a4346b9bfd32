//! Fault profiles and plans for explorations.
//!
//! A plan gives the number of faults of each kind. `generate` uses the seed to decide where and when they occur.

use quorumscope_core::entry::DurabilityClass;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::protocols::raft;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{Time, TimeDelta};
use strum::IntoStaticStr;

pub use super::generate::{generate, generate_targeted};
use super::sweep::Pace;
use crate::adversary::Attack;
use crate::check::liveness::byzantine_bound;
use crate::keys::Scheme;
use crate::protocols::{Feature, ProtocolName, Settings};
use crate::sim::Network;

/// The minimum length of a generated run: 30 s of virtual time.
pub const SHORTEST_RUN: Time = Time(30_000_000);

/// The intensity of a run's faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Profile {
    /// Clients and no faults.
    None,
    /// Some message loss, one crash and one partition.
    Light,
    /// All kinds of faults.
    Heavy,
    /// Byzantine nodes, plus all other faults except wall-clock jumps.
    Byzantine,
    /// A load that never stops, and one condition that lasts: narrow links and a replica that returns, slow links, slow
    /// disks, a slow leader or a dead node.
    Sustained,
    /// A load that never stops, with Byzantine nodes instead of the slow leader and the dead node.
    SustainedByzantine,
    /// Each seed has its own subset of all faults, including Byzantine nodes if the protocol tolerates them. Its
    /// settings may differ between nodes and across restarts.
    Swarm,
}

/// The number of Byzantine nodes in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ByzantineCount {
    /// All nodes are honest.
    #[default]
    None,
    /// At least one, and at most f.
    UpToFaulty,
    /// Exactly this many. If there are more than f, they collude.
    Exactly(u32),
}

impl Profile {
    /// All profiles.
    pub const ALL: [Self; 7] =
        [Self::None, Self::Light, Self::Heavy, Self::Byzantine, Self::Sustained, Self::SustainedByzantine, Self::Swarm];

    /// Whether the profile requires a protocol that tolerates Byzantine nodes.
    #[must_use]
    pub fn is_byzantine(self) -> bool {
        matches!(self, Self::Byzantine | Self::SustainedByzantine)
    }

    /// Whether the profile's load never stops.
    #[must_use]
    pub fn is_sustained(self) -> bool {
        matches!(self, Self::Sustained | Self::SustainedByzantine)
    }

    /// The profile's name.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The profile's workload and faults.
    #[must_use]
    pub fn plan(self) -> FaultPlan {
        let fault_free = FaultPlan { settings: self.settings(), ..FaultPlan::default() };
        match self {
            Self::None => fault_free,
            Self::Light => FaultPlan {
                drop_ppm: 10_000,
                latency: REORDERING_LATENCY,
                crashes: 1,
                partitions: 1,
                slow_disks: 0,
                transfers: 1,
                reads: MIXED_READS,
                ..fault_free
            },
            Self::Heavy => FaultPlan {
                drop_ppm: 50_000,
                duplicate_ppm: 20_000,
                latency: REORDERING_LATENCY,
                // Clients abandon some operations, so issue enough that 200 still complete.
                think: (TimeDelta::from_millis(80), TimeDelta::from_millis(320)),
                operations: 250,
                clients: 4,
                crashes: 6,
                lost_disks: 1,
                slow_disk: (TimeDelta::from_millis(100), TimeDelta::from_millis(400)),
                partitions: 2,
                pauses: 1,
                one_way_cuts: 2,
                slow_disks: 2,
                hung_disks: 2,
                permanent_disk_hang: true,
                membership_changes: 2,
                epochs: 2,
                observers: 1,
                edges: 2,
                zones: true,
                drifts: 2,
                skews: 1,
                wall_clock_jumps: true,
                transfers: 2,
                reads: MIXED_READS,
                attempts: [0, 0, 2, 0],
                classes: [
                    DurabilityClass::Critical,
                    DurabilityClass::Critical,
                    DurabilityClass::Critical,
                    DurabilityClass::Relaxed,
                ],
                varied: true,
                swaps: true,
                ..fault_free
            },
            Self::Byzantine => {
                FaultPlan { byzantine: ByzantineCount::UpToFaulty, wall_clock_jumps: false, ..Self::Heavy.plan() }
            }
            Self::Sustained => FaultPlan { sustained: true, ..fault_free },
            Self::SustainedByzantine => FaultPlan { byzantine: ByzantineCount::UpToFaulty, ..Self::Sustained.plan() },
            Self::Swarm => FaultPlan { swarm: true, ..Self::Heavy.plan() },
        }
    }
}

/// A latency range wide enough to reorder messages.
const REORDERING_LATENCY: (TimeDelta, TimeDelta) = (TimeDelta(1_000), TimeDelta(30_000));

/// The latency of the WAN profile.
const WAN_LATENCY: (TimeDelta, TimeDelta) = (TimeDelta::from_millis(50), TimeDelta::from_millis(150));

/// The read modes of four clients: through the log, by read index, by lease, and stale.
const MIXED_READS: [Option<ReadConsistency>; 4] =
    [None, Some(ReadConsistency::Index), Some(ReadConsistency::Lease), Some(ReadConsistency::Stale)];

/// The workload and the number of faults of a run. The seed decides the rest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultPlan {
    /// The total number of operations across all clients.
    pub operations: u32,
    /// The number of clients.
    pub clients: u64,
    /// The number of keys.
    pub keys: u32,
    /// A client's pause between operations.
    pub think: (TimeDelta, TimeDelta),
    /// How long a client waits before it tries another node.
    pub client_timeout: TimeDelta,
    /// Message loss until the faults end, in parts per million.
    pub drop_ppm: u32,
    /// Message duplication until the faults end, in parts per million.
    pub duplicate_ppm: u32,
    /// One-way latency.
    pub latency: (TimeDelta, TimeDelta),
    /// The fsync latency of a healthy disk.
    pub disk: (TimeDelta, TimeDelta),
    /// The fsync latency of a slow disk, and of the disk of a node that is about to crash.
    pub slow_disk: (TimeDelta, TimeDelta),
    /// The number of crashes. Each is followed by a restart.
    pub crashes: u32,
    /// How long a crashed node stays down.
    pub downtime: (TimeDelta, TimeDelta),
    /// The percentage of crashes and partitions that target the leader.
    pub at_leader_percent: u64,
    /// The number of crashes that lose the disk.
    pub lost_disks: u32,
    /// Whether a new node replaces one that lost its disk.
    pub replaces_lost_node: bool,
    /// The number of partitions. Each is healed later.
    pub partitions: u32,
    /// The number of process pauses. A paused node keeps its memory.
    pub pauses: u32,
    /// The number of one-way link cuts. Each is healed later.
    pub one_way_cuts: u32,
    /// How long a partition or a cut lasts.
    pub cut_time: (TimeDelta, TimeDelta),
    /// The number of periods in which one disk is slow.
    pub slow_disks: u32,
    /// The number of temporary disk hangs.
    pub hung_disks: u32,
    /// Whether a disk hangs permanently once the other faults end, in a quarter of the seeds.
    pub permanent_disk_hang: bool,
    /// The number of rounds in which a node is removed, rejoins as a learner and is promoted again.
    pub membership_changes: u32,
    /// Rounds in which a spare node replaces a voter, and the voter returns. They apply to protocols with epochs, in
    /// about half of the seeds.
    pub epochs: u32,
    /// Whether each membership change affects only one node.
    pub single_node_changes: bool,
    /// The number of rounds in which a node is removed and temporarily rejoins as an observer. The node becomes a voter
    /// again after the faults end.
    pub observers: u32,
    /// The number of rounds in which a non-member joins as an edge, each time with different key ranges. The edge stays
    /// after the last round.
    pub edges: u32,
    /// Whether nodes alternate between two zones, with zone preferences for the leader, in about half of the seeds.
    pub zones: bool,
    /// The duration of an observer's or an edge's round.
    pub non_voter_time: (TimeDelta, TimeDelta),
    /// The number of permanent changes to a clock's rate.
    pub drifts: u32,
    /// The maximum deviation of those rates from real time, in parts per million. Leases are safe only within Raft's
    /// configured drift bound.
    pub drift_ppm: u32,
    /// The number of forward jumps of a monotonic clock.
    pub skews: u32,
    /// Whether wall clocks jump by hours, or all nodes are down for days, in half of the seeds.
    pub wall_clock_jumps: bool,
    /// The number of forced election timeouts.
    pub timeouts: u32,
    /// The number of leadership transfer requests.
    pub transfers: u32,
    /// The clients' read modes, assigned round-robin; `None` reads through the log. A clock jump breaks the drift bound
    /// that leases rely on, so a seed has either lease reads or `skews`.
    pub reads: [Option<ReadConsistency>; 4],
    /// The clients' attempt limits, assigned round-robin; 0 means unlimited. The outcome of an abandoned operation
    /// remains unknown.
    pub attempts: [u32; 4],
    /// The clients' write classes, assigned round-robin. The class determines whether a write may be acknowledged
    /// before it reaches a quorum.
    pub classes: [DurabilityClass; 4],
    /// The settings of each protocol.
    pub settings: Settings,
    /// The signature scheme, if the protocol signs.
    pub signer: Scheme,
    /// Whether the state machine, sessions, TTLs, write classes, message limits and snapshot triggers vary by seed.
    pub varied: bool,
    /// Whether clients use compare-and-swap in half of the varied runs of the key-value store.
    pub swaps: bool,
    /// The number of Byzantine nodes.
    pub byzantine: ByzantineCount,
    /// The attacks that all Byzantine nodes use. If empty, attacks are chosen at random.
    pub attacks: Vec<Attack>,
    /// Additional rules to switch off, because they would mask the violation that the run looks for.
    pub rules_off: Vec<Rule>,
    /// Whether the load never stops. The seed then decides the clients, the network, the settings and the faults, and
    /// only `signer`, `byzantine`, `attacks` and `rules_off` apply.
    pub sustained: bool,
    /// Whether each seed draws its own subset of these faults, its load, its settings and its fault-free period.
    pub swarm: bool,
}

impl FaultPlan {
    /// Adapts the plan to another settings profile. Durations scale with the election timeout, and the links match the
    /// profile.
    #[must_use]
    pub fn scaled_to(mut self, profile: raft::Profile) -> Self {
        let pace = Pace(profile);
        self.settings.for_each(|settings| settings.scale_timeouts(pace));
        Self {
            think: pace.range(self.think),
            client_timeout: pace.scale(self.client_timeout),
            downtime: pace.range(self.downtime),
            cut_time: pace.range(self.cut_time),
            latency: if profile == raft::Profile::Wan { WAN_LATENCY } else { self.latency },
            ..self
        }
    }

    /// The part of the plan that a protocol supports.
    #[must_use]
    pub fn restricted_to(&self, protocol: ProtocolName) -> Self {
        let if_supported = |feature, count| if protocol.supports(feature) { count } else { 0 };
        Self {
            byzantine: if protocol.is_bft() { self.byzantine } else { ByzantineCount::None },
            epochs: if protocol.has_epochs() { self.epochs } else { 0 },
            membership_changes: if protocol.has_epochs() { 0 } else { self.membership_changes },
            lost_disks: if_supported(Feature::LostDisks, self.lost_disks),
            replaces_lost_node: self.replaces_lost_node && protocol.supports(Feature::LostDisks),
            observers: if_supported(Feature::Observers, self.observers),
            edges: if_supported(Feature::Edges, self.edges),
            zones: self.zones && protocol.supports(Feature::Zones),
            transfers: if_supported(Feature::Transfers, self.transfers),
            reads: self
                .reads
                .map(|consistency| consistency.filter(|consistency| protocol.supports_reads(*consistency))),
            classes: if protocol.supports(Feature::EarlyAcks) { self.classes } else { [DurabilityClass::Critical; 4] },
            ..self.clone()
        }
    }

    /// The minimum run length for the plan: 100 election timeouts, or three liveness bounds for a Byzantine protocol,
    /// and at least `SHORTEST_RUN`.
    pub(super) fn min_run_length(&self, protocol: ProtocolName, nodes: u32) -> Time {
        let settings = self.settings.for_protocol(protocol);
        let timeout = settings.longest_timeout().0;
        let base_length_us = if protocol.is_bft() {
            let slowest_timeout_us = timeout * (1_000_000 + 2 * u64::from(self.drift_ppm)) / 1_000_000;
            byzantine_bound(nodes, TimeDelta(slowest_timeout_us), self.client_timeout, self.latency.1).0 * 3
        } else {
            timeout * 100
        };
        Time(settings.liveness_bound(TimeDelta(base_length_us)).0).max(SHORTEST_RUN)
    }
}

impl Default for FaultPlan {
    fn default() -> Self {
        Self {
            operations: 200,
            clients: 3,
            keys: 4,
            think: (TimeDelta::from_millis(100), TimeDelta::from_millis(400)),
            client_timeout: TimeDelta::from_millis(500),
            drop_ppm: 0,
            duplicate_ppm: 0,
            latency: Network::default().latency,
            disk: super::DEFAULT_DISK_LATENCY,
            slow_disk: (TimeDelta::from_millis(20), TimeDelta::from_millis(200)),
            crashes: 0,
            downtime: (TimeDelta::from_millis(50), TimeDelta::from_millis(1_500)),
            at_leader_percent: 50,
            lost_disks: 0,
            replaces_lost_node: false,
            partitions: 0,
            pauses: 0,
            one_way_cuts: 0,
            cut_time: (TimeDelta::from_millis(500), TimeDelta::from_millis(2_500)),
            slow_disks: 0,
            hung_disks: 0,
            permanent_disk_hang: false,
            membership_changes: 0,
            epochs: 0,
            single_node_changes: false,
            observers: 0,
            edges: 0,
            zones: false,
            non_voter_time: (TimeDelta::from_millis(4_000), TimeDelta::from_millis(8_000)),
            drifts: 0,
            drift_ppm: 20_000,
            skews: 0,
            wall_clock_jumps: false,
            timeouts: 0,
            transfers: 0,
            reads: [None; 4],
            attempts: [0; 4],
            classes: [DurabilityClass::Critical; 4],
            settings: Profile::None.settings(),
            signer: Scheme::Cheap,
            varied: false,
            swaps: false,
            byzantine: ByzantineCount::None,
            attacks: Vec::new(),
            rules_off: Vec::new(),
            sustained: false,
            swarm: false,
        }
    }
}
