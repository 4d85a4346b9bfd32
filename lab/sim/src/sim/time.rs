//! The wall clocks of simulated nodes, and the time that they agree on.
//!
//! Each message between nodes carries its sender's clock reading. The monotonic time passed to the core's `Clocks`
//! excludes the jumps caused by manually fired timers.
//!
//! Native nodes also send readings with their pings, which is how an idle cluster learns of a jump. The simulator adds
//! pings after the first jump of a run. They take no time, and only a cut link loses them.

use quorumscope_core::clocks::{ClockReading, Clocks, PING_INTERVAL};
use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{LogIndex, MonoTime, Now, RecordId, Time, TimeDelta, WallTime};

use super::protocol::SimProtocol;
use super::queue::Event;
use super::recorder::Stamp;
use super::world::{SimNode, World};
use crate::check::log_time::TimeSample;
use crate::check::property::LOG_TIME;
use crate::state::Liveness;

impl<P: SimProtocol> SimNode<P> {
    /// Returns the node's local clocks, including wall clock jumps. The wall clock saturates at 0.
    fn local_time(&self, steady_time: WallTime) -> Now {
        Now { mono: MonoTime(steady_time.0), wall: WallTime(steady_time.0.saturating_add_signed(self.wall_offset_us)) }
    }

    /// Returns the time to pass to a protocol step. The wall clock is the agreed time as of the last
    /// `update_agreed_time`.
    pub(crate) fn agreed_time(&self, at: Time) -> Now {
        let reading = self.clock.read(at);
        Now { mono: reading.mono, wall: self.clocks.agreed().read(self.local_time(reading.wall)).wall }
    }

    /// Reports the log time of the last applied entry to the node's clocks.
    pub(crate) fn follow_log_time(&mut self, at: Time) {
        if let Some(executor) = &self.executor {
            self.clocks.on_commit(MonoTime(self.clock.read(at).wall.0), executor.applied_log_time());
        }
    }
}

impl<P: SimProtocol> World<P> {
    /// The stamp for a record at a node. Reads the node's clock only if recording is on.
    pub(crate) fn stamp(&self, index: usize, cause: Option<RecordId>) -> Stamp {
        let node = match self.nodes.get(index) {
            Some(node) if self.recorder.is_on() => Some((node.id, node.clock.read(self.now).mono)),
            _ => None,
        };
        Stamp { at: self.now, cause, node }
    }

    /// Initializes a starting node's agreed time from its own clock and the last log time on its disk.
    pub(crate) fn start_clocks(&mut self, index: usize) {
        let Some(node) = self.nodes.get_mut(index) else { return };
        let now = node.local_time(node.clock.read(self.now).wall);
        node.clocks = Clocks::new(node.id, P::stamp_tolerance(&self.config), &P::rules(&self.config), now);

        let image = &node.disk.image;
        let entry_time = image.log.last().map(|entry| entry.log_time);
        let snapshot_time = image.snapshot.as_ref().map(|snapshot| snapshot.meta.log_time);
        node.clocks.resume(now.mono, entry_time.max(snapshot_time).unwrap_or_default());
    }

    /// Returns the clock reading to attach to a message that `from` sends now.
    pub(crate) fn clock_reading_of(&self, from: Endpoint) -> ClockReading {
        let Endpoint::Node(from) = from else { return ClockReading::default() };
        let Some(index) = self.node_index(from) else { return ClockReading::default() };
        let node = &self.nodes[index];
        let now = node.local_time(node.clock.read(self.now).wall);
        node.clocks.reading(now)
    }

    /// Passes the clock reading of a received message to the node.
    pub(crate) fn receive_clock_reading(&mut self, index: usize, from: Endpoint, reading: ClockReading) {
        if let (Endpoint::Node(from), Some(node)) = (from, self.nodes.get_mut(index)) {
            node.clocks.on_reading(MonoTime(node.clock.read(self.now).wall.0), from, reading);
        }
    }

    /// Schedules pings for the rest of the run.
    pub(crate) fn start_pings(&mut self) {
        if !self.sends_pings {
            self.sends_pings = true;
            self.queue.push(self.now + PING_INTERVAL, Event::Pings);
        }
    }

    /// Gives each running node the readings of its peers, and wakes it if its agreed time has jumped ahead.
    pub(crate) fn on_pings(&mut self) {
        self.queue.push(self.now + PING_INTERVAL, Event::Pings);
        for index in 0..self.nodes.len() {
            if self.nodes[index].liveness != Liveness::Up {
                continue;
            }
            let to = Endpoint::Node(self.nodes[index].id);
            for peer in 0..self.nodes.len() {
                let from = Endpoint::Node(self.nodes[peer].id);
                if peer != index && self.nodes[peer].liveness == Liveness::Up && !self.links.is_cut(from, to) {
                    self.receive_clock_reading(index, from, self.clock_reading_of(from));
                }
            }
            if let Some(now) = self.update_agreed_time(index)
                && self.executor_mut(index).is_some_and(|executor| executor.is_deadline_outdated(now))
            {
                self.on_deadline(index);
            }
        }
    }

    /// Recomputes a node's agreed time before a step, if an update is due, and returns it.
    pub(crate) fn update_agreed_time(&mut self, index: usize) -> Option<Now> {
        let node = self.nodes.get_mut(index)?;
        let reading = node.clock.read(self.now);
        let now = node.local_time(reading.wall);
        if node.clocks.is_due(now) {
            let protocol = node.executor.as_ref().map(|executor| executor.protocol());
            let voters = &protocol.and_then(SimProtocol::members).unwrap_or(&self.members).voters;
            node.clocks.review(now, voters);
            self.time_bound.record_voter_count(voters.len());
        }
        Some(Now { mono: reading.mono, wall: node.clocks.agreed().read(now).wall })
    }

    /// Reports all clocks to the log time checker. Must be called before and after changing a clock.
    pub(crate) fn watch_clocks(&mut self) {
        let forward_jump = |node: &SimNode<P>| TimeDelta(node.wall_offset_us.try_into().unwrap_or_default());
        self.time_bound
            .observe(&mut self.nodes.iter().map(|node| (node.clock.read(self.now).wall, forward_jump(node))));
    }

    /// Samples log time for the expiry check, without consulting any node's agreed time.
    pub(super) fn sample_time(&self) -> TimeSample {
        TimeSample {
            committed: self
                .checks
                .decided_entry(self.committed_index())
                .map(|entry| entry.log_time)
                .unwrap_or_default(),
            tolerance: self.time_bound.tolerance,
            slowest_rate_ppm: self.nodes.iter().map(|node| node.clock.rate_ppm).min().unwrap_or_default(),
        }
    }

    /// Checks the log time of a committed entry. Entries that are not ahead of global time need no check.
    pub(crate) fn watch_log_time(&mut self, index: LogIndex, cause: RecordId) {
        if self.checks.decided_entry(index).is_some_and(|entry| entry.log_time.0 > self.now.0) {
            self.watch_clocks();
            if let Some(detail) = self.checks.decided_entry(index).and_then(|entry| self.time_bound.check(entry)) {
                self.report_violation(None, Some(cause), LOG_TIME, detail);
            }
        }
    }
}
