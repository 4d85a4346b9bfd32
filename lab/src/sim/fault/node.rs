//! Faults of nodes, clocks and disks.
//!
//! Crashes, pauses, timers that fire early, clocks that drift, and slow or lost disks. `Disk` decides which writes
//! survive a crash, and `world` restarts the node.

use std::hash::Hash;
use std::sync::Arc;

use quorumscope_core::protocol::Input;
use quorumscope_core::record::{Body, Command, ConditionKind, DropReason, NodeState, NodeStatus, StatusTracker};
use quorumscope_core::sim::{Clock, HUNG_LATENCY};
use quorumscope_core::snapshot::LogBase;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{LogIndex, NodeId, Term, TimeDelta};

use super::{CommandError, MAX_RATE_PPM, millis, percent};
use crate::sim::execute::tag;
use crate::sim::protocol::SimProtocol;
use crate::sim::queue::Event;
use crate::sim::setup::check_range;
use crate::sim::world::{World, number};
use crate::view::Liveness;

impl<P: SimProtocol> World<P> {
    pub(super) fn crash(&mut self, node: NodeId, command: &Command) -> Result<(), CommandError> {
        let index = self.require(node, &[Liveness::Up, Liveness::Paused], "only a node that is up can crash")?;
        self.admit(command);
        let outcome = self.nodes[index].disk.crash(&mut self.faults);
        let stamp = self.stamp(index, None);
        let survived = match outcome {
            Ok((survived, lost)) => {
                self.coverage.lost_writes += lost;
                survived
            }
            Err(gap) => {
                self.violate(Some(index), None, "writes continue the log", gap.to_string());
                self.nodes[index].disk.durable
            }
        };
        let crashed = self.recorder.emit(stamp, || Body::Crashed { survived });
        self.watch_crashed(index);
        let node = &mut self.nodes[index];
        let held: Vec<_> = node.held_messages().map(|message| message.id).collect();
        node.liveness = Liveness::Crashed;
        if let Some(liar) = &mut node.adversary {
            liar.copy = None;
        }
        node.jobs.clear();
        node.running_tasks = None;
        node.unapplied.clear();
        node.recorded = StatusTracker::default();
        node.armed = None;
        node.commit = LogIndex::ZERO;
        node.role_and_term = (quorumscope_core::record::Role::Follower, Term(0));
        let deferred = std::mem::take(&mut node.deferred);
        for event in deferred {
            self.defer_to_now(event);
        }
        for message in held {
            let number = self.links.next_number();
            self.lose(message, number, DropReason::SenderCrashed, crashed);
        }
        self.coverage.crashes += 1;
        self.watch_findings(crashed);
        Ok(())
    }

    pub(super) fn restart(&mut self, node: NodeId, command: &Command) -> Result<(), CommandError> {
        let index = self.require(node, &[Liveness::Crashed], "only a crashed node can be restarted")?;
        self.admit(command);
        self.coverage.restarts += 1;
        self.start(index, None);
        Ok(())
    }

    pub(super) fn set_paused(&mut self, node: NodeId, command: &Command) -> Result<(), CommandError> {
        let index = self.require(node, &[Liveness::Up], "only a running node can be paused")?;
        self.admit(command);
        self.nodes[index].liveness = Liveness::Paused;
        self.coverage.pauses += 1;
        self.recorder.emit(self.stamp(index, None), || Body::Paused);
        Ok(())
    }

    /// Resumes a node and replays its deferred events in order.
    pub(super) fn resume(&mut self, node: NodeId, command: &Command) -> Result<(), CommandError> {
        let index = self.require(node, &[Liveness::Paused], "only a paused node can be resumed")?;
        self.admit(command);
        self.nodes[index].liveness = Liveness::Up;
        self.recorder.emit(self.stamp(index, None), || Body::Resumed);
        for event in std::mem::take(&mut self.nodes[index].deferred) {
            self.defer_to_now(event);
        }
        self.arm(index);
        Ok(())
    }

    fn defer_to_now(&mut self, event: Event) {
        match event {
            Event::Arrive { slot } => self.requeue(slot, self.now),
            other @ (Event::Deadline { .. }
            | Event::Synced { .. }
            | Event::JobFinished { .. }
            | Event::TasksFinished { .. }
            | Event::Request { .. }
            | Event::Think { .. }
            | Event::Driver
            | Event::Pings) => {
                self.queue.push(self.now, other);
            }
        }
    }

    /// Fires the node's timer by advancing its monotonic clock to the deadline.
    pub(super) fn fire(&mut self, node: NodeId, command: &Command) -> Result<(), CommandError> {
        let index = self.require(node, &[Liveness::Up], "only a running node's timer can fire")?;
        let deadline = self.nodes[index].running().and_then(|executor| executor.next_deadline());
        let deadline = deadline.ok_or(CommandError::NoTimer(node))?;
        self.admit(command);
        let now = self.now;
        let skipped = deadline - self.nodes[index].clock.read(now).mono;
        self.set_clock(index, |clock| clock.advance_to(now, deadline));
        if let Some(executor) = self.executor_mut(index) {
            executor.act(|protocol, _| protocol.clock_skipped(skipped));
        }
        let cause =
            self.record_condition(Some(index), ConditionKind::Timeout, format!("the timer of {node} fires now"));
        self.nodes[index].armed = None;
        let first = self.recorder.emit(self.stamp(index, Some(cause)), || Body::DeadlineReached);
        self.step_node(index, first, Input::DeadlineReached);
        Ok(())
    }

    pub(super) fn set_clock(&mut self, index: usize, change: impl FnOnce(&mut Clock)) {
        self.coverage.clock_faults += 1;
        self.watch_clocks();
        change(&mut self.nodes[index].clock);
        self.watch_clocks();
        let clock = self.nodes[index].clock;
        let stamp = self.stamp(index, None);
        self.recorder.emit(stamp, || Body::ClockChanged { mono: clock.mono, rate_ppm: clock.rate_ppm });
        self.arm(index);
    }

    pub(super) fn jump(
        &mut self,
        node: NodeId,
        by: TimeDelta,
        back: bool,
        command: &Command,
    ) -> Result<(), CommandError> {
        let index = self.known(node)?;
        self.admit(command);
        self.coverage.clock_faults += 1;
        let jumped = &mut self.nodes[index].jumped_us;
        *jumped = if back { jumped.saturating_sub_unsigned(by.0) } else { jumped.saturating_add_unsigned(by.0) };
        self.watch_clocks();
        self.start_pings();
        let way = if back { "back" } else { "ahead" };
        self.record_condition(
            Some(index),
            ConditionKind::Jump,
            format!("the wall clock of {node} jumps {way} by {} ms", millis(by)),
        );
        Ok(())
    }

    pub(super) fn drift(&mut self, node: NodeId, rate_ppm: u32, command: &Command) -> Result<(), CommandError> {
        let index = self.known(node)?;
        if rate_ppm == 0 || rate_ppm > MAX_RATE_PPM {
            let text = format!("a clock rate must be between 1 and {MAX_RATE_PPM} parts per million, got {rate_ppm}");
            return Err(CommandError::Value(text));
        }
        self.admit(command);
        let now = self.now;
        self.set_clock(index, |clock| clock.drift(now, rate_ppm));
        self.record_condition(
            Some(index),
            ConditionKind::Drift,
            format!("clocks of {node} run at {} % of true time", percent(rate_ppm)),
        );
        Ok(())
    }

    pub(super) fn slow_disk(
        &mut self,
        node: NodeId,
        latency: (TimeDelta, TimeDelta),
        command: &Command,
    ) -> Result<(), CommandError> {
        let index = self.known(node)?;
        check_range("disk latency", latency).map_err(|error| CommandError::Value(error.to_string()))?;
        self.admit(command);
        let state = &mut self.nodes[index];
        if let Some(at) = state.disk.set_latency(self.now, latency) {
            self.queue.push(at, Event::Synced { node: number(index), incarnation: state.incarnation });
        }
        let hangs = latency.0 >= HUNG_LATENCY;
        self.coverage.disk_faults += 1;
        self.coverage.hung_disks += u64::from(hangs);
        self.record_condition(
            Some(index),
            ConditionKind::DiskLatency,
            match hangs {
                true => format!("the disk of {node} hangs"),
                false => format!("disk of {node}: {} to {} ms", millis(latency.0), millis(latency.1)),
            },
        );
        Ok(())
    }

    pub(super) fn lose_disk(&mut self, node: NodeId, command: &Command) -> Result<(), CommandError> {
        let index = self.require(node, &[Liveness::Crashed], "only a crashed node can lose its disk")?;
        self.admit(command);
        self.coverage.lost_disks += 1;
        let text = self.record_condition(Some(index), ConditionKind::DiskLoss, format!("the disk of {node} is lost"));
        let stamp = self.stamp(index, Some(text));
        let node = &mut self.nodes[index];
        node.disk.image = Arc::new(DiskImage::empty());
        node.disk.has_hard = true;
        let incarnation = node.incarnation;
        self.recorder.emit(stamp, || {
            Body::NodeState(Box::new(NodeState {
                incarnation,
                up: false,
                status: NodeStatus::default(),
                hard: P::Hard::default().into(),
                log: Vec::new(),
                base: LogBase::NONE,
                snapshot: None,
                new_disk: true,
            }))
        });
        self.watch_lost(index);
        (tag::COMMAND, number(index)).hash(&mut self.chain);
        Ok(())
    }
}
