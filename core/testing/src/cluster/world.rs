//! The simulated network, disks and clock.

use std::mem::take;
use std::sync::Arc;

use quorumscope_base::protocol::{EffectsOf, Input};
use quorumscope_base::snapshot::TakenSnapshot;
use quorumscope_base::tree::TreeItem;
use quorumscope_base::types::{Incarnation, MonoTime, NodeId, Now, TimeDelta};
use quorumscope_bft::Bundle;

use super::{Cluster, TestProtocol, blank_machine};

/// The downtime of a node that `Cluster::crash_after` crashes.
const RESTART_DELAY_US: u64 = 5_000;

/// The duration of a write on a slow disk.
const SLOW_SYNC_US: u64 = 10_000_000;

/// The range of the delay with which the executor reports a finished task.
const REPORT_DELAY_US: (u64, u64) = (10, 410);

/// An event in the cluster's queue.
pub(super) enum SimEvent<M> {
    Message { from: NodeId, to: NodeId, message: M },
    Request { to: NodeId, bundle: Arc<Bundle> },
    Synced { node: NodeId, incarnation: Incarnation },
    Report { node: NodeId, incarnation: Incarnation, input: Box<Input<M>> },
    Wake { node: NodeId, deadline: MonoTime },
    Retry(Arc<Bundle>),
    Restart(NodeId),
}

impl<S: TestProtocol> Cluster<S> {
    /// Runs for `millis` milliseconds of virtual time.
    pub fn run_millis(&mut self, millis: u64) {
        self.run_for(TimeDelta::from_millis(millis), |_| false);
    }

    /// Runs until `is_done` holds, for at most `millis` milliseconds. Returns whether it holds.
    pub fn run_until(&mut self, millis: u64, is_done: impl Fn(&Self) -> bool) -> bool {
        self.run_for(TimeDelta::from_millis(millis), is_done)
    }

    /// Runs for `micros` microseconds of virtual time.
    pub fn run_micros(&mut self, micros: u64) {
        self.run_for(TimeDelta(micros), |_| false);
    }

    fn run_for(&mut self, duration: TimeDelta, is_done: impl Fn(&Self) -> bool) -> bool {
        let end = self.now + duration.0;
        while self.queue.first_key_value().is_some_and(|((time, _), _)| *time <= end) {
            if is_done(self) {
                return true;
            }
            self.process_events(1);
        }
        self.now = end;
        is_done(self)
    }

    /// Handles the next `count` events of the queue.
    pub fn process_events(&mut self, count: u64) {
        for _ in 0..count {
            let Some(((time, _), event)) = self.queue.pop_first() else { return };
            self.now = self.now.max(time);
            self.handle_event(event);
        }
    }

    fn handle_event(&mut self, event: SimEvent<S::Message>) {
        let is_current_incarnation = |node, incarnation| self.nodes[node].disk().incarnation == incarnation;
        match event {
            SimEvent::Message { from, to, message } => self.deliver(from, to, message),
            SimEvent::Request { to, bundle } => self.request(to, &bundle),
            SimEvent::Synced { node, incarnation } if is_current_incarnation(&node, incarnation) => {
                let Some(write_id) = self.node_mut(node).sync() else { return };
                self.node_mut(node).syncing_count -= 1;
                self.step(node, Input::Written(write_id));
            }
            SimEvent::Report { node, incarnation, input } if is_current_incarnation(&node, incarnation) => {
                self.step(node, *input)
            }
            SimEvent::Wake { node, deadline } if self.nodes[&node].wake_at == Some(deadline) => {
                self.node_mut(node).wake_at = None;
                self.step(node, Input::DeadlineReached);
            }
            SimEvent::Synced { .. } | SimEvent::Report { .. } | SimEvent::Wake { .. } => {}
            SimEvent::Retry(bundle) => self.retry(bundle),
            SimEvent::Restart(node) => self.restart(node.0),
        }
    }

    pub(super) fn schedule(&mut self, delay_us: u64, event: SimEvent<S::Message>) {
        self.scheduled_count += 1;
        self.queue.insert((self.now + delay_us, self.scheduled_count), event);
    }

    pub(super) fn random_in_range(&mut self, (low, high): (u64, u64)) -> u64 {
        low + self.rng.below(high - low)
    }

    /// Passes an input to a replica, if it is up.
    pub fn step(&mut self, node: NodeId, input: Input<S::Message>) {
        let now = self.clock(self.nodes[&node].skew_us);
        if self.nodes[&node].is_down {
            return;
        }
        self.node_mut(node).step_once(now, input);
        self.dispatch(node);

        if let Some((victim, steps_left)) = self.crash_after
            && victim == node
        {
            if steps_left == 1 {
                self.crash_after = None;
                self.restart_later(node.0, RESTART_DELAY_US);
            } else {
                self.crash_after = Some((node, steps_left - 1));
            }
        }
    }

    /// Calls a replica directly, if it is up, and executes the effects.
    pub fn act(&mut self, node: NodeId, action: impl FnOnce(&mut S, Now, &mut EffectsOf<S>)) {
        let now = self.clock(self.nodes[&node].skew_us);
        if !self.nodes[&node].is_down {
            self.node_mut(node).act(|replica, effects| action(replica, now, effects));
            self.dispatch(node);
        }
    }

    /// Empties a replica's outbox, and queues its reports and its next wake-up.
    pub(super) fn dispatch(&mut self, node: NodeId) {
        if take(&mut self.node_mut(node).hook.has_applied_unsynced) {
            assert!(self.replica(node.0).applies_unsynced(), "applied entries are durable");
        }
        self.check_applied(node);
        self.schedule_syncs(node);
        for outgoing in take(&mut self.node_mut(node).outbox.messages) {
            self.send(node, outgoing.to, outgoing.message);
        }
        for response in take(&mut self.node_mut(node).outbox.responses) {
            self.on_response(response.outcome);
        }
        self.schedule_reports(node);
        self.schedule_wake(node);
    }

    /// Runs the tasks of a replica's state machine, and queues their reports.
    fn schedule_reports(&mut self, node: NodeId) {
        let faults = self.machines.get(&node).copied().unwrap_or_default();
        while let Some(report) = self.node_mut(node).next_report() {
            if let Input::Applied { results, .. } = &report {
                self.occupy_machine(node, faults.apply_ms * results.len() as u64);
            }
            self.schedule_report(node, report);
        }
        for snapshot in take(&mut self.node_mut(node).outbox.staging) {
            self.schedule_report(node, Input::Staged { index: snapshot.meta.index, fits: !self.are_disks_full });
        }
        for (frozen, _) in take(&mut self.node_mut(node).outbox.checkpoints) {
            let mut taken = frozen.into_snapshot(blank_machine()).expect("the latest snapshot can be decoded");
            if let Some(noise) = faults.noise {
                let mut tree = taken.data.tree().expect("a checkpoint is a tree");
                tree.insert(TreeItem::new(b"noise", &[noise], Default::default()));
                taken = TakenSnapshot::of_tree(taken.index, tree);
            }
            self.occupy_machine(node, faults.checkpoint_ms);
            self.schedule_report(node, Input::SnapshotTaken(Box::new(taken)));
        }
    }

    /// Queues a wake-up if a replica's deadline has changed.
    fn schedule_wake(&mut self, node: NodeId) {
        let next_deadline = self.nodes[&node].next_deadline();
        if self.nodes[&node].wake_at == next_deadline {
            return;
        }
        self.node_mut(node).wake_at = next_deadline;
        if let Some(deadline) = next_deadline {
            let delay = deadline.0.saturating_sub(self.now).max(1);
            self.schedule(delay, SimEvent::Wake { node, deadline });
        }
    }

    fn schedule_syncs(&mut self, node: NodeId) {
        while let Some(write) = self.nodes[&node].outbox.writes.get(self.nodes[&node].syncing_count) {
            let is_exempt = self.slow_after_first_write && write.write_id.sequence == 1;
            let is_slow = self.slow.contains(&node) && !is_exempt;
            let delay = if is_slow { SLOW_SYNC_US } else { self.random_in_range(self.network.sync) };
            self.node_mut(node).syncing_count += 1;
            self.schedule(delay, SimEvent::Synced { node, incarnation: self.nodes[&node].disk().incarnation });
        }
    }

    /// Gives a replica's state machine `millis` milliseconds of other work, which delays its later reports.
    pub fn occupy_machine(&mut self, node: NodeId, millis: u64) {
        self.node_mut(node).reported_at = self.nodes[&node].reported_at.max(self.now) + millis * 1_000;
    }

    fn schedule_report(&mut self, node: NodeId, input: Input<S::Message>) {
        let ready_at = self.now + self.random_in_range(REPORT_DELAY_US);
        let time = ready_at.max(self.nodes[&node].reported_at + 1);
        self.node_mut(node).reported_at = time;
        let incarnation = self.nodes[&node].disk().incarnation;
        self.schedule(time - self.now, SimEvent::Report { node, incarnation, input: Box::new(input) });
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: S::Message) {
        self.check_promise(from, &message);
        let messages = match &mut self.tamper {
            Some(tamper) => tamper(from, to, message),
            None => vec![message],
        };
        for message in messages {
            self.sent.push((from, to, message.clone()));
            self.inject_message(from, to, message);
        }
    }

    /// Puts a message on the network.
    pub fn inject_message(&mut self, from: NodeId, to: NodeId, message: S::Message) {
        let is_duplicated = self.rng.chance_ppm(self.network.duplicate_ppm);
        let copies = if is_duplicated { 2 } else { 1 };
        for message in std::iter::repeat_n(message, copies) {
            if !self.cut.contains(&(from, to)) {
                self.transmit(SimEvent::Message { from, to, message });
            }
        }
    }

    /// Schedules a message or request after a random delay, or drops it at the network's loss rate.
    pub(super) fn transmit(&mut self, event: SimEvent<S::Message>) {
        if self.rng.chance_ppm(self.network.loss_ppm) {
            return;
        }
        let mut delay = self.random_in_range(self.network.delay);
        if let SimEvent::Message { from, to, .. } = &event
            && let Some(link_delay) = self.delays.get(&(*from, *to))
        {
            delay += *link_delay;
        }
        self.schedule(delay, event);
    }

    /// Verifies the signatures of a message and passes it to a replica at once.
    pub fn deliver(&mut self, from: NodeId, to: NodeId, message: S::Message) {
        let Some(node) = self.nodes.get(&to).filter(|node| !node.is_down) else { return };
        let mut claims = Vec::new();
        node.protocol().claims(from, &message, &mut claims);
        if self.verifier.verify(&claims).is_ok() {
            self.step(to, Input::Receive { from, message });
        } else {
            self.forged += 1;
            self.step(to, Input::Forged { from });
        }
    }
}
