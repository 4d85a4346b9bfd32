//! Which time does a node stamp on entries, if its own wall clock may be wrong?
//!
//! Nodes attach a [`Reading`] to what they send each other. [`Clocks`] keeps the last reading of each peer, and finds
//! the time that a majority of the voters has reached. The owner passes that time to the protocol as [`Now::wall`], so
//! every protocol stamps, checks and ticks by it.
//!
//! - **One wrong clock is outvoted.** A node uses its own clock only within half the [`TOLERANCE`] of that time.
//! - **A majority's jump ahead looks like downtime.** The time follows at once.
//! - **A majority's jump back does not stop expiry.** Each node keeps a *floor*: the highest time so far, which runs on
//!   at nine tenths of the true pace until the clocks catch up. A node votes with its clock or its floor, whichever is
//!   later.
//! - **A silent voter votes for no jump**: it counts with the last agreed time, carried on by the monotonic clock.
//!
//! Caveats: the monotonic clock is trusted, as it is for leases. A reading is late by its message's delay, so the time
//! errs towards the past. A node that starts while one voter is down and another's clock is behind takes the earlier
//! of the two clocks.
//!
//! Read `survey` next: it names the clocks that are off.

pub(crate) mod rules;
mod survey;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

pub use survey::Survey;

use crate::few;
use crate::quorum::{half, majority};
use crate::rules::{Rule, Rules};
use crate::types::{Mono, NodeId, Now, Span, Wall};

/// One wrong clock among three or more voters shifts an expiry by this much at most.
pub const TOLERANCE: Span = Span::from_secs(1);

/// A node's own clock counts if it is this close to the agreed time. One clock may stamp a value and end it, at opposite
/// edges.
const SLACK: Span = Span(TOLERANCE.0 / 2);

/// A peer is silent after this long without a reading.
const FRESH: Span = Span::from_secs(3);

/// Peers must contradict a node's clock for this long before it goes back. Late readings go stale sooner.
const PATIENCE: Span = Span::from_secs(4);

/// The time is reviewed this often while no clock jumps.
const REVIEW_EVERY: Span = Span::from_millis(100);

/// What a node tells its peers about the time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    /// Its wall clock.
    pub wall: Wall,
    /// The latest time that it knows a majority has confirmed.
    pub floor: Wall,
}

/// The result of a review. The default trusts the node's own clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Agreed(Option<(Mono, Wall)>);

/// One node's knowledge of the cluster's clocks. It lasts for one incarnation.
///
/// The owner calls [`hear`](Self::hear) for each reading that arrives, and [`review`](Self::review) before a step if
/// one [`is_due`](Self::is_due). It passes its clocks to the protocol through [`Agreed::read`].
#[derive(Clone, Debug)]
pub struct Clocks {
    node: NodeId,
    /// Whether the protocol's replicas refuse a stamp that is far from their own time.
    stamps_are_checked: bool,
    rule_holds: bool,
    /// The last reading of each peer, and when it arrived.
    peers: Vec<(NodeId, Mono, Reading)>,
    /// `None` until it has heard a majority.
    confirmed: Option<(Mono, Wall)>,
    floor: (Mono, Wall),
    /// Since when the majority has been behind both the agreed time and this node's clock.
    contradicted: Option<Mono>,
    reviewed: Now,
    has_news: bool,
}

impl Reading {
    /// The same clocks, `age` later.
    fn after(self, age: Span) -> Self {
        Self { wall: self.wall + age, floor: self.floor + slowed(age) }
    }

    fn vote(self) -> Wall {
        self.wall.max(self.floor)
    }
}

impl Agreed {
    /// The clocks for a step of the protocol, from the node's own.
    #[inline]
    #[must_use]
    pub fn read(self, now: Now) -> Now {
        match self.0.map(|anchor| carried(anchor, now.mono)) {
            Some(wall) if apart(wall, now.wall) > SLACK => Now { wall, ..now },
            Some(_) | None => now,
        }
    }
}

impl Clocks {
    /// A node that has heard no peer. `stamps_are_checked` holds for the Byzantine protocols.
    #[must_use]
    pub fn new(node: NodeId, stamps_are_checked: bool, rules: &impl Rules, now: Now) -> Self {
        Self {
            node,
            stamps_are_checked,
            rule_holds: rules.on(Rule::MajorityConfirmsTime),
            peers: Vec::new(),
            confirmed: None,
            floor: (now.mono, Wall(0)),
            contradicted: None,
            reviewed: now,
            has_news: true,
        }
    }

    /// Takes the last log time in the node's store, once, at its start. A Byzantine leader could raise the floor with
    /// each entry otherwise.
    pub fn resume(&mut self, now: Mono, log_time: Wall) {
        self.floor = (now, self.floor_at(now).max(log_time));
    }

    /// The reading for a message that leaves now.
    #[inline]
    #[must_use]
    pub fn reading(&self, now: Now) -> Reading {
        Reading { wall: now.wall, floor: self.floor_at(now.mono) }
    }

    /// A peer's reading has arrived. The owner has authenticated the peer, which bounds their number.
    #[inline]
    pub fn hear(&mut self, now: Mono, from: NodeId, reading: Reading) {
        self.has_news |= self.confirmed.is_none_or(|anchor| apart(carried(anchor, now), reading.vote()) > SLACK);
        match self.peers.iter_mut().find(|(peer, ..)| *peer == from) {
            Some(known) => *known = (from, now, reading),
            None => self.peers.push((from, now, reading)),
        }
    }

    /// Whether a review may change the time.
    #[inline]
    #[must_use]
    pub fn is_due(&self, now: Now) -> bool {
        self.has_news || now.mono - self.reviewed.mono >= REVIEW_EVERY || self.jump_us(now).unsigned_abs() > SLACK.0
    }

    /// How far the node's own wall clock has jumped since the last review, in microseconds. Negative is back.
    #[inline]
    #[must_use]
    pub fn jump_us(&self, now: Now) -> i64 {
        ahead_us(now.wall, carried((self.reviewed.mono, self.reviewed.wall), now.mono))
    }

    /// Finds the time that a majority of `voters` has reached. Without voters, the node's own clock decides.
    pub fn review(&mut self, now: Now, voters: &[NodeId]) {
        (self.reviewed, self.has_news) = (now, false);
        let steady = self.confirmed.map(|anchor| carried(anchor, now.mono));
        let Some(reached) = self.reached(now, voters, steady) else { return };
        // After a stall, all waiting readings are late and look like a jump back. The node's own clock shows that
        // there was none.
        let doubted = steady.filter(|steady| *steady - reached > SLACK && *steady - now.wall <= SLACK);
        self.contradicted = doubted.map(|_| self.contradicted.unwrap_or(now.mono));
        let waits = self.contradicted.is_some_and(|since| now.mono - since < PATIENCE);
        let time = doubted.filter(|_| waits).unwrap_or(reached);
        self.confirmed = Some((now.mono, time));
        if time > self.floor_at(now.mono) {
            self.floor = (now.mono, time);
        }
    }

    /// The time as of the last review.
    ///
    /// Until a majority is heard, a leader stays at its floor. A Byzantine replica uses its own clock instead, because a
    /// quorum checks each stamp.
    #[inline]
    #[must_use]
    pub fn agreed(&self) -> Agreed {
        let at = self.reviewed.mono;
        let unconfirmed = || (!self.stamps_are_checked).then(|| (at, self.floor_at(at)));
        Agreed(self.confirmed.or_else(unconfirmed).filter(|_| self.rule_holds))
    }

    /// The latest time that a majority votes for, or that half of the voters know as confirmed. Both include an honest
    /// voter. The second lets a node with a wrong clock learn the time while another voter is down.
    fn reached(&self, now: Now, voters: &[NodeId], steady: Option<Wall>) -> Option<Wall> {
        if voters.is_empty() {
            return Some(self.reading(now).vote());
        }
        let oldest = if steady.is_some() { FRESH } else { Span(u64::MAX) };
        let readings = || voters.iter().map(|voter| self.reading_of(*voter, now, oldest));
        let count = voters.len() as u32;
        let voted = latest(majority(count), readings().filter_map(|it| it.map(Reading::vote).or(steady)))?;
        Some(latest(half(count), readings().flatten().map(|it| it.floor)).map_or(voted, |known| known.max(voted)))
    }

    /// What a node's clocks show now, unless its last reading is older than `oldest`.
    fn reading_of(&self, node: NodeId, now: Now, oldest: Span) -> Option<Reading> {
        if node == self.node {
            return Some(self.reading(now));
        }
        let (_, heard, reading) = self.peers.iter().find(|(peer, ..)| *peer == node)?;
        Some(now.mono - *heard).filter(|age| *age <= oldest).map(|age| reading.after(age))
    }

    fn floor_at(&self, now: Mono) -> Wall {
        self.floor.1 + slowed(now - self.floor.0)
    }
}

/// The latest time that `count` of these have reached. `None` if they are fewer.
fn latest(count: u32, times: impl Iterator<Item = Wall>) -> Option<Wall> {
    let mut times: smallvec::SmallVec<[Wall; 8]> = times.collect();
    few::sort(&mut times, |a, b| a > b);
    times.get((count as usize).checked_sub(1)?).copied()
}

/// A time that was read at one moment, carried on by the monotonic clock.
fn carried((at, time): (Mono, Wall), now: Mono) -> Wall {
    time + (now - at)
}

/// A floor's pace. It is below that of any clock, so the clocks catch up.
fn slowed(span: Span) -> Span {
    Span(span.0 - span.0 / 10)
}

fn apart(one: Wall, other: Wall) -> Span {
    Span(one.0.abs_diff(other.0))
}

fn ahead_us(one: Wall, other: Wall) -> i64 {
    let distance = i64::try_from(apart(one, other).0).unwrap_or(i64::MAX);
    if one < other { -distance } else { distance }
}
