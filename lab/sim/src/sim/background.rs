//! Work that a node does outside its event loop, and that takes virtual time: snapshots and a slow state machine.

use std::hash::Hash as _;

use quorumscope_core::executor::FrozenState;
use quorumscope_core::protocol::Input;
use quorumscope_core::record::Body;
use quorumscope_core::types::{Digest, RecordId, Time, TimeDelta};

use super::execute::tag;
use super::machine::SimMachine;
use super::protocol::SimProtocol;
use super::queue::Event;
use super::world::{World, event_index};

/// The virtual time that a background job takes. It is constant, so a node's jobs finish in order.
const JOB_TIME: TimeDelta = TimeDelta::from_millis(10);

/// A background job.
#[derive(Clone, Debug)]
pub(crate) enum Job<M> {
    /// Builds a snapshot or a checkpoint of the state with this digest.
    Snapshot(FrozenState<SimMachine>, Digest),
    /// Only delays this report of a staged snapshot or a projection.
    Report(Input<M>),
}

/// A batch of deferred tasks that a node's state machine is working on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TaskBatch {
    count: usize,
    /// The record of the step that started the batch.
    cause: RecordId,
    pub(super) started_at: Time,
}

impl<P: SimProtocol> World<P> {
    /// Starts the jobs in the node's outbox. A simulated disk always has space for a snapshot.
    pub(super) fn start_jobs(&mut self, index: usize, cause: RecordId) {
        while let Some(executor) = self.executor_mut(index) {
            let outbox = &mut executor.outbox;
            let state = match outbox.snapshots.pop() {
                Some(state) => Some(state),
                None => outbox.checkpoints.pop().map(|(state, _)| state),
            };
            let job = if let Some(state) = state {
                Job::Snapshot(state, executor.machine().0.digest())
            } else if let Some(snapshot) = outbox.staging.pop() {
                Job::Report(Input::Staged { index: snapshot.meta.index, fits: true })
            } else {
                return;
            };
            self.start_job(index, job, cause);
        }
    }

    pub(super) fn start_job(&mut self, index: usize, job: Job<P::Message>, cause: RecordId) {
        let Some(node) = self.nodes.get_mut(index) else { return };
        node.jobs.push((job, cause));
        self.queue
            .push(self.now + JOB_TIME, Event::JobFinished { node: event_index(index), incarnation: node.incarnation });
    }

    /// Reports the node's oldest job to its protocol.
    pub(super) fn on_job_finished(&mut self, index: usize) {
        let Some(node) = self.nodes.get_mut(index) else { return };
        if node.jobs.is_empty() {
            return;
        }
        let (job, mut cause) = node.jobs.remove(0);
        let report = match job {
            Job::Snapshot(state, digest) => {
                let snapshot = match state.into_snapshot(node.initial_state.clone()) {
                    Ok(snapshot) => snapshot,
                    Err(reason) => return self.halt(index, cause, reason),
                };
                let bytes = snapshot.data.len() as u64;
                self.coverage.snapshots_taken += 1;
                (tag::SNAPSHOT, event_index(index), snapshot.index, snapshot.digest, bytes).hash(&mut self.run_digest);
                let stamp = self.stamp(index, Some(cause));
                cause = self.recorder.emit(stamp, || Body::SnapshotTaken { index: snapshot.index, bytes });
                self.watch_state(index, snapshot.index, digest);
                Input::SnapshotTaken(Box::new(snapshot))
            }
            Job::Report(report) => report,
        };
        if let Input::Projected { index: through, digest, data } = &report {
            let bytes = data.len() as u64;
            self.coverage.projections += 1;
            (tag::PROJECTED, event_index(index), through, digest, bytes).hash(&mut self.run_digest);
            let stamp = self.stamp(index, Some(cause));
            cause = self.recorder.emit(stamp, || Body::SnapshotTaken { index: *through, bytes });
        }
        self.step_node(index, cause, report);
    }

    /// If the state machine is idle, passes it all deferred tasks as one batch.
    pub(super) fn start_tasks(&mut self, index: usize, cause: RecordId) {
        let Some(latency) = self.setup.machine.apply_latency else { return };
        let Some(node) = self.nodes.get_mut(index) else { return };
        let count = node.executor.as_ref().map_or(0, |executor| executor.pending_tasks());
        if count > 0 && node.running_tasks.is_none() {
            node.running_tasks = Some(TaskBatch { count, cause, started_at: self.now });
            let event = Event::TasksFinished { node: event_index(index), incarnation: node.incarnation };
            self.queue.push(self.now + self.disk_rng.duration(latency), event);
        }
    }

    /// Completes the state machine's batch of tasks.
    pub(super) fn on_tasks_finished(&mut self, index: usize) {
        let Some(node) = self.nodes.get_mut(index) else { return };
        let Some(TaskBatch { count, cause, .. }) = node.running_tasks.take() else { return };
        for _ in 0..count {
            let highest_applied = self.highest_applied;
            let Some(executor) = self.executor_mut(index) else { return };
            executor.hook.highest_applied = highest_applied;
            executor.run_next_task();
            self.take_outputs(index, cause);
        }
        match self.next_report(index, cause) {
            Some(report) => self.step_node(index, cause, report),
            None => self.after_step(index, cause),
        }
    }
}
