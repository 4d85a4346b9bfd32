//! The bounds on progress under load, derived from a run's settings.
//!
//! All bounds are multiples of a *hop*: the longest time for which one message can wait for its sender's disk, wait for
//! its link, and travel. They assume that the protocol's limits on batches and windows do not throttle the load. They
//! are generous, because the faults that they look for never end.

use quorumscope_core::quorum::{byzantine_quorum, majority};
use quorumscope_core::types::TimeDelta;

use crate::check::liveness::{ELECTION_TIMEOUTS, byzantine_bound};
use crate::check::progress::{Bounds, LAG_SAMPLES};
use crate::protocols::{ProtocolName, SettingField, Settings};
use crate::sim::{ClientSetup, Network};

/// An upper estimate of the bytes that a request adds to a link, without its value, in a crash-tolerant protocol.
const REQUEST_BYTES: u64 = 150;

/// The same in a Byzantine protocol, for each member of a quorum. Votes and certificates make up most of it.
const SIGNED_REQUEST_BYTES: u64 = 500;

/// The shortest hop. It stands for the simulator's fixed costs, such as the time of a snapshot.
const MIN_HOP: TimeDelta = TimeDelta::from_millis(5);

/// The shortest time between two samples.
const MIN_INTERVAL: TimeDelta = TimeDelta::from_millis(50);

/// A Byzantine protocol's longest timeout must cover this many hops: twice those of a view change and a request.
const HOPS_PER_TIMEOUT: u64 = 12;

/// An election takes this many hops. The minimum election timeout and its random part must each cover them.
const HOPS_PER_ELECTION: u64 = 4;

/// A leader may be this many times slower than the fastest quorum without being replaced.
const TOLERATED_SLOWNESS: u64 = 8;

/// A leader is also not replaced if its syncs take at most the first timeout divided by this number.
const TIMEOUT_PER_TOLERATED_SYNC: u64 = 8;

/// The number of entries that a lagging replica receives in a round trip, at least.
const ENTRIES_PER_ROUND_TRIP: u64 = 16;

/// A protocol's timers, in microseconds.
#[derive(Default)]
struct Timeouts {
    shortest_us: u64,
    longest_us: u64,
    /// The heartbeat interval; 0 if the protocol has none.
    heartbeat: u64,
}

/// The conditions of a steady period.
pub(crate) struct Conditions<'a> {
    pub(crate) protocol: ProtocolName,
    pub(crate) settings: &'a Settings,
    pub(crate) network: &'a Network,
    /// The clients that still generate operations.
    pub(crate) clients: Vec<&'a ClientSetup>,
    /// The number of voters, reachable or not.
    pub(crate) voters: u32,
    /// The number of Byzantine voters.
    pub(crate) byzantine: u32,
    /// Whether all voters are honest and reachable.
    pub(crate) are_all_voters_healthy: bool,
    /// The longest sync of any reachable replica.
    pub(crate) slowest_disk: TimeDelta,
    /// The longest sync within the quorum that has the fastest disks.
    pub(crate) quorum_disk: TimeDelta,
}

/// The time that a lagging replica has to catch up, as a function of the data that it lacks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CatchUpBound {
    /// The time for view changes and retries.
    fixed_time: TimeDelta,
    /// The number of transfers that the time must cover.
    transfers: u64,
    /// The bandwidth that the load leaves free, in bytes per second.
    spare_bandwidth: u64,
    round_trip: TimeDelta,
    chunk_bytes: u64,
}

impl CatchUpBound {
    /// The bound for a replica that lacks this many entries and bytes of the log. It may fetch either those or the
    /// whole state, and may wait for each chunk before it requests the next.
    pub(crate) fn time_for(&self, state_bytes: u64, entries: u64, log_bytes: u64) -> TimeDelta {
        let bytes = state_bytes.max(log_bytes + entries * REQUEST_BYTES);
        let round_trips = (state_bytes / self.chunk_bytes).max(entries / ENTRIES_PER_ROUND_TRIP) + 1;
        let waiting_us = round_trips.saturating_mul(self.round_trip.0);
        let transfer_us = (bytes * 1_000_000 / self.spare_bandwidth).saturating_add(waiting_us);
        TimeDelta(self.fixed_time.0.saturating_add(transfer_us.saturating_mul(self.transfers)))
    }
}

impl Conditions<'_> {
    /// The number of voters in a quorum.
    pub(crate) fn quorum_size(protocol: ProtocolName, voters: u32) -> u32 {
        if protocol.is_bft() { byzantine_quorum(voters) } else { majority(voters) }
    }

    /// The bounds, or `None` if no correct cluster promises progress: the load needs more than half of the bandwidth,
    /// or the timeouts are too short for the links and disks.
    pub(crate) fn bounds(&self) -> Option<Bounds> {
        let carries_load = self.network.bandwidth.is_none_or(|limit| 2 * self.write_rate() <= u64::from(limit.get()));
        if !carries_load || !self.timeouts_suffice() {
            return None;
        }
        Some(Bounds {
            quorum: Self::quorum_size(self.protocol, self.voters) as usize,
            response: self.response_bound(),
            view_changes: self.view_change_bound(),
            latency: self.latency_bound(),
        })
    }

    /// The time between two samples. A replica may trail by `LAG_SAMPLES` of them: twice the time of a request.
    pub(crate) fn sample_interval(&self) -> TimeDelta {
        let lag_us = 2 * self.request_hops() * self.slowest_hop().0 + self.timeouts().heartbeat;
        TimeDelta(lag_us / LAG_SAMPLES).max(MIN_INTERVAL)
    }

    /// The bound for lagging replicas. It covers two transfers from an honest peer, and two from each Byzantine one.
    pub(crate) fn catch_up_bound(&self) -> CatchUpBound {
        let bandwidth = self.network.bandwidth.map_or(u64::MAX, |bandwidth| bandwidth.get().into());
        CatchUpBound {
            fixed_time: self.response_bound(),
            transfers: 2 * (u64::from(self.byzantine) + 1),
            spare_bandwidth: bandwidth.saturating_sub(self.write_rate()).max(1),
            round_trip: TimeDelta(2 * self.max_link_latency().0 + self.slowest_disk.0),
            chunk_bytes: self.chunk_bytes().max(1),
        }
    }

    /// The bound of `check::liveness`, with slow disks and queues. A client may also try every node in turn. Byzantine
    /// nodes can undo one complete attempt, for example by orphaning its block.
    pub(crate) fn response_bound(&self) -> TimeDelta {
        let voters = u64::from(self.voters);
        let hop = self.slowest_hop();
        let longest_us = self.timeouts().longest_us;
        let retry_us = self.clients.iter().map(|client| client.timeout.0 + client.pause.0).max().unwrap_or(0);
        let attempt_time = if self.protocol.is_bft() {
            byzantine_bound(self.voters, TimeDelta(longest_us), TimeDelta(retry_us), hop).0
        } else {
            ELECTION_TIMEOUTS * longest_us + voters * (retry_us + 5 * hop.0)
        };
        let attempts = if self.byzantine > 0 { 2 } else { 1 };
        self.settings.for_protocol(self.protocol).liveness_bound(TimeDelta(attempts * attempt_time))
    }

    /// Each doubling of the timeout costs a view. So may each voter, once as a bad leader and once more because its
    /// timer lags behind the others. If leaders rotate, a bad one fails in each of its turns, and so does a view in
    /// which only some replicas have a request.
    pub(crate) fn view_change_bound(&self) -> Option<u64> {
        let Timeouts { shortest_us, longest_us, .. } = self.timeouts();
        let doublings = u64::from((longest_us / shortest_us.max(1)).max(1).ilog2()) + 1;
        let is_uniform =
            self.are_all_voters_healthy && self.is_honest() && self.slowest_hop().0 <= 2 * self.quorum_hop().0;
        let rotates_leaders = self.settings.for_protocol(self.protocol).rotates_leaders();
        if rotates_leaders && !is_uniform {
            return None;
        }
        Some(doublings + 2 * u64::from(self.voters) + 2)
    }

    /// A request takes at most twice its hops. A stable leader is replaced if it is far slower than a quorum and
    /// its delay is a notable part of the timeout. The crash-tolerant protocols keep a slow leader, and attackers may
    /// slow any protocol down.
    pub(crate) fn latency_bound(&self) -> Option<TimeDelta> {
        let hops = self.request_hops();
        let mut latency = 2 * hops * self.slowest_hop().0;
        if !self.settings.for_protocol(self.protocol).rotates_leaders() {
            // The hops from and to the client wait for no sync.
            let tolerated_syncs = (hops - 2) * self.timeouts().shortest_us / TIMEOUT_PER_TOLERATED_SYNC;
            latency = latency.min(tolerated_syncs.max(TOLERATED_SLOWNESS * hops * self.quorum_hop().0));
        }
        if self.protocol.is_bft() && self.is_honest() { Some(TimeDelta(latency)) } else { None }
    }

    /// A hop between the slowest replicas.
    pub(crate) fn slowest_hop(&self) -> TimeDelta {
        self.hop(self.slowest_disk)
    }

    fn quorum_hop(&self) -> TimeDelta {
        self.hop(self.quorum_disk)
    }

    /// A write may wait for the sync in progress before its own. A link's queue may hold a request of each client and
    /// a chunk.
    fn hop(&self, disk: TimeDelta) -> TimeDelta {
        let request_bytes: u64 = self.clients.iter().map(|client| self.request_bytes(client)).sum();
        let queue_delay = self.network.transmission_time(request_bytes + self.chunk_bytes());
        TimeDelta(self.max_link_latency().0 + 2 * disk.0 + queue_delay.0).max(MIN_HOP)
    }

    fn timeouts_suffice(&self) -> bool {
        let Timeouts { shortest_us, longest_us, heartbeat } = self.timeouts();
        if self.protocol.is_bft() {
            return longest_us >= HOPS_PER_TIMEOUT * self.quorum_hop().0;
        }
        let election_us = HOPS_PER_ELECTION * self.slowest_hop().0;
        shortest_us >= heartbeat + election_us && longest_us >= shortest_us + election_us
    }

    /// An upper estimate of the load on a link, in bytes per second.
    fn write_rate(&self) -> u64 {
        let (min_latency, _) = self.network.latency;
        let mut rate = 0;
        for client in &self.clients {
            let (min_think_time, _) = client.workload.map(|workload| workload.think).unwrap_or_default();
            let request_interval_us = (min_think_time.0 + 2 * min_latency.0).max(1);
            rate += self.request_bytes(client) * 1_000_000 / request_interval_us;
        }
        rate
    }

    fn request_bytes(&self, client: &ClientSetup) -> u64 {
        let quorum = u64::from(Self::quorum_size(self.protocol, self.voters));
        let overhead = if self.protocol.is_bft() { SIGNED_REQUEST_BYTES * quorum } else { REQUEST_BYTES };
        overhead + client.workload.map_or(0, |workload| workload.longest_value_bytes())
    }

    fn request_hops(&self) -> u64 {
        self.settings.for_protocol(self.protocol).request_hops(self.voters)
    }

    fn is_honest(&self) -> bool {
        self.byzantine == 0 && !self.clients.iter().any(|client| client.is_byzantine())
    }

    fn max_link_latency(&self) -> TimeDelta {
        self.network.between.iter().map(|pair| pair.latency.1).fold(self.network.latency.1, TimeDelta::max)
    }

    fn timeouts(&self) -> Timeouts {
        let mut settings = self.settings.clone();
        let Some(timers) = settings.timers(self.protocol) else { return Timeouts::default() };
        let (shortest, longest) = timers.timeout;
        let heartbeat = timers.heartbeat.map_or(0, |heartbeat| heartbeat.0);
        Timeouts { shortest_us: shortest.0, longest_us: longest.0, heartbeat }
    }

    fn chunk_bytes(&self) -> u64 {
        let mut settings = self.settings.clone();
        let fields = settings.for_protocol_mut(self.protocol).fields();
        let chunk = fields.into_iter().find_map(|field| match field {
            ("snapshot_chunk_bytes", SettingField::Count(bytes)) => Some(u64::from(*bytes)),
            _ => None,
        });
        chunk.unwrap_or(0)
    }
}
