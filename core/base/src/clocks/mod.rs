//! Majority agreement on wall-clock time, so that one faulty clock cannot distort the timestamps of log entries.
//!
//! Nodes attach a [`ClockReading`] to their messages. [`Clocks`] keeps the latest reading from each peer and computes
//! the time that a majority of the voters has reached. The caller passes that time to the protocol as [`Now::wall`], so
//! every protocol uses it to create and validate timestamps and to schedule ticks.
//!
//! - **A single faulty clock is outvoted.** A node uses its own clock only if it is within half the [`TOLERANCE`] of
//!   the agreed time.
//! - **A forward jump by a majority looks like downtime.** The agreed time follows immediately.
//! - **A backward jump by a majority does not stop expiry.** Each node keeps a *floor*: the highest agreed time so far,
//!   which advances at 90% of real time until the clocks catch up. A node votes with the later of its clock and its
//!   floor.
//! - **A restart does not stop expiry.** Floors are not persisted, but each committed timestamp proves that the agreed
//!   time once reached it, less the *margin* by which a leader can be ahead. A node raises its floor to that time. Without
//!   the margin, a Byzantine leader or one fast clock could raise the floors a little with each entry.
//! - **A silent voter never votes for a jump.** Its vote is the last agreed time, extrapolated with the monotonic
//!   clock.
//!
//! Caveats: the monotonic clock is trusted, as it is for leases. A reading lags by the message delay, so the agreed
//! time errs towards the past. A node that starts while one voter is down and another's clock is behind takes the
//! earlier of the two clocks. After the floors were lost, log time pauses until they have made up the margin.
//!
//! See `survey` for clock skew diagnostics.

mod survey;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};
pub use survey::ClockSurvey;

use crate::quorum::{half_rounded_up, majority};
use crate::rules::{Rule, Rules};
use crate::small_sort;
use crate::types::{MonoTime, NodeId, Now, TimeDelta, WallTime};

/// One wrong clock among three or more voters shifts an expiry by this much at most.
pub const TOLERANCE: TimeDelta = TimeDelta::from_secs(1);

/// A node uses its own clock if it is this close to the agreed time. This is half the tolerance, because one clock may
/// be at one extreme when it timestamps a value and at the other when it expires the value.
const MAX_OWN_CLOCK_ERROR: TimeDelta = TimeDelta(TOLERANCE.0 / 2);

/// The time between two pings on a link. Each ping carries a [`ClockReading`].
pub const PING_INTERVAL: TimeDelta = TimeDelta::from_secs(1);

/// A peer counts as silent if its latest reading is older than this.
const MAX_READING_AGE: TimeDelta = TimeDelta(3 * PING_INTERVAL.0);

/// Peers must contradict a node's clock for this long before its agreed time moves back. This exceeds
/// `MAX_READING_AGE`, so delayed readings expire first.
const CONTRADICTION_TIMEOUT: TimeDelta = TimeDelta(MAX_READING_AGE.0 + PING_INTERVAL.0);

/// The interval at which the agreed time is recomputed while no clock jumps.
const REVIEW_INTERVAL: TimeDelta = TimeDelta::from_millis(100);

/// One time for each voter.
type VoterTimes = smallvec::SmallVec<WallTime, 8>;

/// The clock readings that a node sends to its peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// The sender's wall clock.
    pub wall: WallTime,
    /// The latest time that the sender knows to be confirmed by a majority.
    pub floor: WallTime,
}

/// A wall-clock time that held at a known instant of the monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Anchor {
    mono: MonoTime,
    wall: WallTime,
}

/// A peer's latest reading.
#[derive(Clone, Copy, Debug)]
struct PeerReading {
    node: NodeId,
    received_at: MonoTime,
    reading: ClockReading,
}

/// The agreed time, as computed by `Clocks::review`. The default uses the node's own clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AgreedTime(Option<Anchor>);

/// One node's view of the cluster's clocks. It is not persisted across restarts.
///
/// Call [`on_reading`](Self::on_reading) for each reading that arrives. Before a step, call [`review`](Self::review) if
/// [`is_due`](Self::is_due) returns true, and pass the local clock readings to the protocol through
/// [`AgreedTime::read`]. After a step, call [`on_commit`](Self::on_commit).
#[derive(Clone, Debug)]
pub struct Clocks {
    node: NodeId,
    /// Whether the protocol's replicas reject a timestamp that is far from their own time.
    validates_timestamps: bool,
    /// How far a committed timestamp can be ahead of the agreed time.
    margin: TimeDelta,
    /// Whether the rule `MajorityConfirmsTime` is on.
    is_enabled: bool,
    peers: Vec<PeerReading>,
    /// The agreed time and when it was computed. `None` until readings from a majority have arrived.
    confirmed: Option<Anchor>,
    /// The highest agreed time so far.
    floor: Anchor,
    /// The latest committed timestamp, and when the node learned of it.
    committed: Anchor,
    /// The time since which the majority has been behind both the agreed time and this node's clock.
    contradicted_since: Option<MonoTime>,
    last_review: Now,
    has_new_readings: bool,
}

impl Anchor {
    /// Extrapolates the wall-clock time to `now` with the monotonic clock.
    fn extrapolate(self, now: MonoTime) -> WallTime {
        self.wall + (now - self.mono)
    }
}

impl ClockReading {
    /// Extrapolates the reading by `age`.
    fn extrapolate(self, age: TimeDelta) -> Self {
        Self { wall: self.wall + age, floor: self.floor + at_floor_rate(age) }
    }

    /// The time that the sender votes for: the later of its clock and its floor.
    fn vote(self) -> WallTime {
        self.wall.max(self.floor)
    }
}

impl AgreedTime {
    /// Returns the clock readings for a protocol step: `now`, with the wall clock replaced by the agreed time if the
    /// two differ by more than half the tolerance.
    #[inline]
    #[must_use]
    pub fn read(self, now: Now) -> Now {
        let Some(anchor) = self.0 else { return now };
        let wall = anchor.extrapolate(now.mono);
        if abs_diff(wall, now.wall) > MAX_OWN_CLOCK_ERROR { Now { wall, ..now } } else { now }
    }
}

impl Clocks {
    /// Creates the state of a node that has no peer readings yet.
    ///
    /// Under a Byzantine protocol, `stamp_tolerance` is how far ahead of its own time a replica accepts a timestamp
    /// (`Tolerance::clocks`). Otherwise it is `None`.
    #[must_use]
    pub fn new(node: NodeId, stamp_tolerance: Option<TimeDelta>, rules: &impl Rules, now: Now) -> Self {
        Self {
            node,
            validates_timestamps: stamp_tolerance.is_some(),
            margin: stamp_tolerance.unwrap_or(MAX_OWN_CLOCK_ERROR),
            is_enabled: rules.on(Rule::MajorityConfirmsTime),
            peers: Vec::new(),
            confirmed: None,
            floor: Anchor { mono: now.mono, wall: WallTime(0) },
            committed: Anchor { mono: now.mono, wall: WallTime(0) },
            contradicted_since: None,
            last_review: now,
            has_new_readings: true,
        }
    }

    /// Raises the floor to the last log time in the node's store. Call this only once, at startup, because that entry
    /// may be uncommitted.
    pub fn resume(&mut self, now: MonoTime, log_time: WallTime) {
        // A Byzantine leader must not gain its margin with each restart of an honest node.
        let time = if self.validates_timestamps { self.without_margin(log_time) } else { log_time };
        self.raise_floor(now, time);
    }

    /// Records the log time of a committed entry, so that the agreed time continues from it. Ignores a `log_time` that
    /// is not the latest so far.
    #[inline]
    pub fn on_commit(&mut self, now: MonoTime, log_time: WallTime) {
        if log_time > self.committed.wall {
            self.committed = Anchor { mono: now, wall: log_time };
            self.raise_floor(now, self.without_margin(log_time));
        }
    }

    /// Estimates the log time that an entry would get now. Unlike the agreed time, this is never behind a committed
    /// entry, even on a node that has readings from only a few voters.
    #[must_use]
    pub fn log_time(&self, now: Now) -> WallTime {
        let Anchor { mono: learned_at, wall: committed } = self.committed;
        let continued = self.without_margin(committed) + at_floor_rate(now.mono - learned_at);
        self.agreed().read(now).wall.max(committed).max(continued)
    }

    /// Returns the reading to attach to an outgoing message.
    #[inline]
    #[must_use]
    pub fn reading(&self, now: Now) -> ClockReading {
        ClockReading { wall: now.wall, floor: self.floor_at(now.mono) }
    }

    /// Records a peer's reading. The caller must have authenticated the peer, which bounds the number of stored
    /// readings.
    #[inline]
    pub fn on_reading(&mut self, now: MonoTime, from: NodeId, reading: ClockReading) {
        let is_expected = self
            .confirmed
            .is_some_and(|anchor| abs_diff(anchor.extrapolate(now), reading.vote()) <= MAX_OWN_CLOCK_ERROR);
        if !is_expected {
            self.has_new_readings = true;
        }

        let latest = PeerReading { node: from, received_at: now, reading };
        match self.peers.iter_mut().find(|peer| peer.node == from) {
            Some(peer) => *peer = latest,
            None => self.peers.push(latest),
        }
    }

    /// Whether the agreed time should be recomputed with `review`.
    #[inline]
    #[must_use]
    pub fn is_due(&self, now: Now) -> bool {
        self.has_new_readings
            || now.mono - self.last_review.mono >= REVIEW_INTERVAL
            || self.jump_us(now).unsigned_abs() > MAX_OWN_CLOCK_ERROR.0
    }

    /// How far the node's wall clock has jumped since the last review, in microseconds. Negative for a backward jump.
    #[inline]
    #[must_use]
    pub fn jump_us(&self, now: Now) -> i64 {
        let expected = self.last_review.wall + (now.mono - self.last_review.mono);
        ahead_us(now.wall, expected)
    }

    /// Recomputes the time that a majority of `voters` has reached. If `voters` is empty, uses the node's own clock.
    pub fn review(&mut self, now: Now, voters: &[NodeId]) {
        self.last_review = now;
        self.has_new_readings = false;
        let expected = self.confirmed.map(|anchor| anchor.extrapolate(now.mono));
        let Some(mut time) = self.majority_time(now, voters, expected) else { return };

        // After a stall, all queued readings are old and look like a backward jump. Distrust them if the node's own
        // clock has not jumped.
        if let Some(expected) = expected
            && expected - time > MAX_OWN_CLOCK_ERROR
            && expected - now.wall <= MAX_OWN_CLOCK_ERROR
        {
            let since = *self.contradicted_since.get_or_insert(now.mono);
            if now.mono - since < CONTRADICTION_TIMEOUT {
                time = expected;
            }
        } else {
            self.contradicted_since = None;
        }

        self.confirmed = Some(Anchor { mono: now.mono, wall: time });
        self.raise_floor(now.mono, time);
    }

    /// Returns the agreed time as of the last review.
    ///
    /// Until readings from a majority have arrived, a leader uses its floor. A replica of a Byzantine protocol uses its
    /// own clock instead, because a quorum validates each timestamp.
    #[inline]
    #[must_use]
    pub fn agreed(&self) -> AgreedTime {
        if !self.is_enabled {
            return AgreedTime(None);
        }
        if self.confirmed.is_none() && !self.validates_timestamps {
            return self.local();
        }
        AgreedTime(self.confirmed)
    }

    /// Returns the time for a group whose only voter is this node. That is the node's floor, because no peer can
    /// confirm the timestamps of such a log.
    #[must_use]
    pub fn local(&self) -> AgreedTime {
        let mono = self.last_review.mono;
        AgreedTime(Some(Anchor { mono, wall: self.floor_at(mono) }))
    }

    /// The latest time that a majority votes for, or that half of the voters know as confirmed. Both include an honest
    /// voter. The second lets a node with a wrong clock learn the time while another voter is down.
    fn majority_time(&self, now: Now, voters: &[NodeId], expected: Option<WallTime>) -> Option<WallTime> {
        if voters.is_empty() {
            return Some(self.reading(now).vote());
        }
        let max_age = if expected.is_some() { MAX_READING_AGE } else { TimeDelta(u64::MAX) };
        let mut votes = VoterTimes::new();
        let mut floors = VoterTimes::new();
        for voter in voters {
            if let Some(reading) = self.reading_of(*voter, now, max_age) {
                votes.push(reading.vote());
                floors.push(reading.floor);
            } else if let Some(expected) = expected {
                votes.push(expected);
            }
        }

        let voter_count = voters.len() as u32;
        let majority_vote = nth_latest(majority(voter_count), &mut votes)?;
        match nth_latest(half_rounded_up(voter_count), &mut floors) {
            Some(floor) => Some(floor.max(majority_vote)),
            None => Some(majority_vote),
        }
    }

    /// Returns a node's latest reading, extrapolated to `now`, or `None` if it is older than `max_age`.
    fn reading_of(&self, node: NodeId, now: Now, max_age: TimeDelta) -> Option<ClockReading> {
        if node == self.node {
            return Some(self.reading(now));
        }
        let peer = self.peers.iter().find(|peer| peer.node == node)?;
        let age = now.mono - peer.received_at;
        if age <= max_age { Some(peer.reading.extrapolate(age)) } else { None }
    }

    fn without_margin(&self, log_time: WallTime) -> WallTime {
        WallTime(log_time.0.saturating_sub(self.margin.0))
    }

    fn raise_floor(&mut self, now: MonoTime, time: WallTime) {
        if time > self.floor_at(now) {
            self.floor = Anchor { mono: now, wall: time };
        }
    }

    fn floor_at(&self, now: MonoTime) -> WallTime {
        self.floor.wall + at_floor_rate(now - self.floor.mono)
    }
}

/// Returns the `count`-th latest of `times`, or `None` if there are fewer than `count`.
fn nth_latest(count: u32, times: &mut [WallTime]) -> Option<WallTime> {
    small_sort::sort(times, |time, other| time > other);
    times.get((count as usize).checked_sub(1)?).copied()
}

/// Scales `elapsed` to the floor's rate of 90%. This is slower than any clock, so the clocks catch up.
fn at_floor_rate(elapsed: TimeDelta) -> TimeDelta {
    TimeDelta(elapsed.0 - elapsed.0 / 10)
}

fn abs_diff(time: WallTime, other: WallTime) -> TimeDelta {
    TimeDelta(time.0.abs_diff(other.0))
}

/// How far `time` is ahead of `other`, in microseconds. Negative if it is behind.
fn ahead_us(time: WallTime, other: WallTime) -> i64 {
    let distance = i64::try_from(abs_diff(time, other).0).unwrap_or(i64::MAX);
    if time < other { -distance } else { distance }
}
