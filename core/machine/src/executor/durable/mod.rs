//! The executor of native nodes, browser tabs and the simulator.
//!
//! [`DurableExecutor`] implements the executor contract of [`Protocol`] without doing I/O. The caller runs this loop:
//!
//! 1. Pass an input and the current time to [`DurableExecutor::step`].
//! 2. Drain the [`Outbox`]: start the writes, send the messages and deliver the responses.
//! 3. Pass [`Input::Written`] once a write is durable.
//!
//! **A message is held until the write that it depends on is durable**: see `DurableExecutor::send_or_hold` and
//! `DurableExecutor::on_write_durable`. See `tasks` for the state machine, `batch` for one on another thread, `backlog`
//! for the limit on pending work, `hook` for callbacks and `frozen` for snapshots.

mod backlog;
mod batch;
mod frozen;
mod hook;
mod outbox;
mod tasks;

use std::collections::VecDeque;
use std::sync::Arc;

pub use backlog::MAX_BACKLOG_BYTES;
pub use batch::{FinishedBatch, TaskQueue};
pub use frozen::FrozenState;
pub use hook::{ApplyHook, Hook};
pub use outbox::{ClientResponse, Outbox, Outgoing};
use quorumscope_base::log::Log;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{Effect, EffectOf, Effects, EffectsOf, Input, Protocol, Status, TableExtent};
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::storage::{DiskImage, Hard as _, StoreIdentity, Write};
use quorumscope_base::types::{Incarnation, LogIndex, NodeId, Now, WallTime, WriteId};

use self::tasks::{MachineTask, UnreportedResults};
use super::{LogApplier, StopReason};

/// The maximum number of messages waiting for a write. On overflow the oldest is dropped, which is safe because every
/// protocol tolerates message loss.
const MAX_HELD_MESSAGES: usize = 4_096;

/// The maximum payload bytes in the messages that wait for a write, for each receiver. The limit is not shared, because
/// the copies of a broadcast share their payload, and one peer's requests must not displace the messages for another.
const MAX_HELD_BYTES: u64 = 64 << 20;

/// A write that is not yet durable.
#[derive(Clone, Copy, Debug)]
struct PendingWrite {
    id: WriteId,
    /// The write's share of the backlog.
    bytes: u64,
}

/// A node with asynchronous writes, consisting of protocol `P`, state machine `M` and an optional [`Hook`].
///
/// The caller is responsible for items 1, 7, 10 and 11 of the contract on [`Protocol`]: it completes writes in order,
/// fires deadlines, tags proposals for edges, and verifies signatures.
#[derive(Clone, Debug)]
pub struct DurableExecutor<P: Protocol, M, H = ()> {
    /// The pending work for the caller.
    pub outbox: Outbox<P, M>,
    /// The callbacks that observe this node.
    pub hook: H,
    id: NodeId,
    protocol: P,
    effects: EffectsOf<P>,
    stop_reason: Option<StopReason>,

    // The store's content once all writes are durable.
    format: Option<Arc<StoreIdentity>>,
    incarnation: Incarnation,
    hard: P::Hard,
    log: Log,
    snapshot: Option<Arc<Snapshot>>,

    /// The writes that are not yet durable, oldest first.
    pending_writes: VecDeque<PendingWrite>,
    /// The last write that is durable.
    last_durable_write: Option<WriteId>,
    /// Messages that are waiting for a write.
    held_messages: VecDeque<Outgoing<P::Message>>,

    /// The state machine's deferred tasks, oldest first.
    tasks: VecDeque<MachineTask>,
    defers_tasks: bool,
    /// The total size of the unfinished tasks, including those that the caller has taken.
    task_bytes: u64,
    /// The total size of `pending_writes`, plus `task_bytes`.
    backlog_bytes: u64,
    max_backlog_bytes: u64,

    machine: M,
    /// Whether a snapshot may be built by replaying the log.
    may_replay: bool,
    /// The applied index once all tasks have run.
    apply_requested: LogIndex,
    applied: LogIndex,
    applied_time: WallTime,
    /// The membership as of `applied`.
    members: Membership,

    /// The apply results and the projection that have not yet been reported to the protocol.
    unreported_results: Option<UnreportedResults>,
    unreported_projection: Option<Input<P::Message>>,
    /// Whether the state machine's next expiry or convictions may have changed since they were last reported.
    has_machine_changed: bool,
    /// The last reported expiry.
    reported_expiry: Option<WallTime>,
    /// Whether the state machine's next expiry is later than the reported one.
    is_expiry_postponed: bool,
    /// The highest wall-clock time or applied log time so far.
    latest_time: WallTime,
    /// The next expiry in the recovered state. The protocol only learns of it after its first step, which clears this.
    initial_expiry: Option<WallTime>,
    /// The clocks at the last step.
    stepped_at: Now,
    /// The number of convictions at the last report.
    reported_convictions: usize,
}

impl<P: Protocol, M: LogApplier, H: Hook<P, M>> DurableExecutor<P, M, H> {
    /// Starts a node as [`Protocol::recover`] does, and restores `machine` from the store's snapshot. The node
    /// halts if that fails.
    pub fn recover(
        config: &P::Config,
        id: NodeId,
        image: &DiskImage<P::Hard>,
        machine: M,
        hook: H,
        seed: u64,
        now: Now,
    ) -> Self {
        let mut node = Self {
            outbox: Outbox::default(),
            hook,
            id,
            protocol: P::recover(config, id, image, seed, now),
            effects: Effects::new(),
            stop_reason: None,
            format: image.format.clone(),
            incarnation: image.incarnation,
            hard: image.hard.clone(),
            log: Log::with_base(image.base, &image.log),
            snapshot: image.snapshot.clone(),
            pending_writes: VecDeque::new(),
            last_durable_write: None,
            held_messages: VecDeque::new(),
            tasks: VecDeque::new(),
            defers_tasks: false,
            task_bytes: 0,
            backlog_bytes: 0,
            max_backlog_bytes: MAX_BACKLOG_BYTES,
            machine,
            may_replay: true,
            apply_requested: LogIndex::ZERO,
            applied: LogIndex::ZERO,
            applied_time: WallTime(0),
            members: image.initial_members().cloned().unwrap_or_else(|| Membership::from_voters(Vec::new())),
            unreported_results: None,
            unreported_projection: None,
            // The initial state may already contain something that expires.
            has_machine_changed: true,
            reported_expiry: None,
            is_expiry_postponed: false,
            latest_time: now.wall,
            initial_expiry: None,
            stepped_at: now,
            reported_convictions: 0,
        };

        if let Some(snapshot) = &image.snapshot {
            match node.hook.restore(&mut node.machine, snapshot) {
                Ok(()) => node.on_restored(snapshot),
                Err(error) => node.halt(error.into()),
            }
        }
        node.apply_requested = node.applied;
        if node.stop_reason.is_none() {
            node.initial_expiry = node.machine.next_expiry();
        }
        node
    }

    /// Passes an input to the protocol, followed by all completion reports that result from it. Does nothing if the
    /// node has halted.
    pub fn step(&mut self, now: Now, input: Input<P::Message>) {
        self.step_once(now, input);
        while self.may_report()
            && let Some(report) = self.next_report()
        {
            self.step_once(now, report);
        }
    }

    /// Passes a single input without the resulting reports. The caller fetches those with [`Self::next_report`] and
    /// may delay them.
    #[inline]
    pub fn step_once(&mut self, now: Now, input: Input<P::Message>) {
        let mut effects = std::mem::take(&mut self.effects);
        self.begin_step(now, input, &mut effects);
        self.execute_all(effects);
    }

    /// The first half of [`Self::step_once`], for a caller that inspects the node between two effects. Appends the
    /// protocol's effects to `out`. The caller passes them to [`Self::execute`] in order.
    #[inline]
    pub fn begin_step(&mut self, now: Now, input: Input<P::Message>, out: &mut EffectsOf<P>) {
        if let Input::Written(write_id) = input {
            self.on_write_durable(write_id);
        }
        if !self.is_running() {
            return;
        }

        self.latest_time = self.latest_time.max(now.wall);
        self.initial_expiry = None;
        self.stepped_at = now;
        if self.is_backlogged() {
            return self.step_backlogged(now, input, out);
        }
        self.protocol.step(now, input, out);
    }

    /// Calls `action` in place of [`Protocol::step`], and executes its effects in order.
    pub fn act(&mut self, action: impl FnOnce(&mut P, &mut EffectsOf<P>)) {
        if self.is_running() {
            let mut effects = std::mem::take(&mut self.effects);
            action(&mut self.protocol, &mut effects);
            self.execute_all(effects);
        }
    }

    /// Executes one effect, unless the node has halted. An invalid effect halts it.
    #[inline]
    pub fn execute(&mut self, effect: EffectOf<P>) {
        if self.stop_reason.is_none()
            && let Err(reason) = self.try_execute(effect)
        {
            self.halt(reason);
        }
    }

    /// Stops the node. Later calls have no effect. If the state machine has [failed](LogApplier::failure), that failure
    /// is the reason.
    #[cold]
    pub fn halt(&mut self, mut reason: StopReason) {
        if self.stop_reason.is_some() {
            return;
        }
        if let Some(failure) = self.machine.failure() {
            reason = StopReason::StateMachine(failure.into());
        }
        self.hook.on_halted(&reason);
        self.stop_reason = Some(reason);
    }

    /// Returns whether the node is running. First halts it if the state machine has failed, which can also happen
    /// between two steps, in a snapshot on another thread.
    #[inline]
    fn is_running(&mut self) -> bool {
        if let Some(failure) = self.machine.failure() {
            self.halt(StopReason::StateMachine(failure.into()));
        }
        self.stop_reason.is_none()
    }

    /// Executes the effects, and keeps their buffer for the next step.
    #[inline]
    fn execute_all(&mut self, mut effects: EffectsOf<P>) {
        for effect in effects.drain() {
            self.execute(effect);
        }
        self.effects = effects;
        if self.stop_reason.is_none() {
            self.hook.on_stepped(&self.protocol);
        }
    }

    #[inline]
    fn try_execute(&mut self, effect: EffectOf<P>) -> Result<(), StopReason> {
        let record_id = self.hook.on_effect(&effect);
        match effect {
            Effect::Send { to, message, after } => {
                self.enqueue_or_hold(Outgoing { to, id: record_id, cause: self.hook.cause(), after, message });
            }
            Effect::Write(write) => self.start_write(write)?,
            Effect::Apply { from, through } => self.request_apply(from, through)?,
            Effect::Restore { index } => self.request_restore(index)?,
            Effect::Snapshot { .. } => self.submit_task(MachineTask::Snapshot)?,
            Effect::Checkpoint { is_final, .. } => self.submit_task(MachineTask::Checkpoint { is_final })?,
            Effect::Stage(snapshot) => self.outbox.staging.push(snapshot),
            Effect::Project { edge, .. } => self.submit_task(MachineTask::Project(edge))?,
            Effect::Read { index, .. } if index > self.apply_requested => {
                return Err(StopReason::Invariant("a read is served only after its index is applied"));
            }
            Effect::Read { request, index, consistency } => {
                self.submit_task(MachineTask::Read { request, index, consistency })?
            }
            Effect::Respond { client, number, outcome } => {
                self.outbox.responses.push(ClientResponse { from: self.id, client, number, id: record_id, outcome });
            }
            Effect::RespondToOperator(response) => self.outbox.operator.push(response),
            Effect::Note(_) | Effect::Evaluated(_) => {}
            Effect::Fatal(invariant) => return Err(StopReason::Invariant(invariant)),
            Effect::Diverged(index) => return Err(StopReason::Diverged { index }),
        }
        Ok(())
    }

    /// Returns the message if it may be sent now, and otherwise holds it until the write `after` is durable. Without
    /// that, a node could vote, crash, and vote again in the same term.
    ///
    /// [`Self::execute`] passes each [`Effect::Send`] through this function and on to the outbox. A caller that transmits
    /// at once can call it instead, which saves two copies of the message.
    #[inline(always)]
    #[must_use = "a returned message must be transmitted"]
    pub fn send_or_hold(&mut self, message: Outgoing<P::Message>) -> Option<Outgoing<P::Message>> {
        if message.after <= self.last_durable_write {
            self.hook.on_sent(message.id);
            return Some(message);
        }

        let bytes = P::payload_bytes(&message.message);
        if bytes > 0 {
            self.limit_held_bytes(message.to, bytes);
        }
        self.held_messages.push_back(message);
        if self.held_messages.len() > MAX_HELD_MESSAGES {
            self.drop_oldest_held();
        }
        None
    }

    /// Drops the oldest held messages with a payload for `to`, until the rest and `new_bytes` are within the limit.
    fn limit_held_bytes(&mut self, to: NodeId, new_bytes: u64) {
        let counted_bytes =
            |outgoing: &Outgoing<P::Message>| if outgoing.to == to { P::payload_bytes(&outgoing.message) } else { 0 };
        let mut total_bytes = new_bytes + self.held_messages.iter().map(counted_bytes).sum::<u64>();
        if total_bytes <= MAX_HELD_BYTES {
            return;
        }

        for _ in 0..self.held_messages.len() {
            let Some(outgoing) = self.held_messages.pop_front() else { break };
            let bytes = counted_bytes(&outgoing);
            if bytes > 0 && total_bytes > MAX_HELD_BYTES {
                total_bytes -= bytes;
                self.hook.on_dropped(outgoing.id);
            } else {
                self.held_messages.push_back(outgoing);
            }
        }
    }

    #[cold]
    fn drop_oldest_held(&mut self) {
        if let Some(oldest) = self.held_messages.pop_front() {
            self.hook.on_dropped(oldest.id);
        }
    }

    /// Sends the messages that waited for this write or an earlier one. They may overtake a message that waits for a
    /// later write.
    fn on_write_durable(&mut self, durable_write: WriteId) {
        self.last_durable_write = self.last_durable_write.max(Some(durable_write));
        while let Some(write) = self.pending_writes.pop_front_if(|write| write.id <= durable_write) {
            self.backlog_bytes -= write.bytes;
        }

        for _ in 0..self.held_messages.len() {
            let Some(message) = self.held_messages.pop_front() else { break };
            if message.after <= self.last_durable_write {
                self.enqueue_or_hold(message);
            } else {
                self.held_messages.push_back(message);
            }
        }
    }

    #[inline]
    fn enqueue_or_hold(&mut self, message: Outgoing<P::Message>) {
        if let Some(message) = self.send_or_hold(message) {
            self.outbox.messages.push(message);
        }
    }

    #[inline]
    fn start_write(&mut self, write: Write<P::Hard>) -> Result<(), StopReason> {
        if let Some(hard) = &write.hard {
            self.hard.merge(hard.clone());
        }
        if write.snapshot.is_some() {
            self.snapshot.clone_from(&write.snapshot);
        }
        if let Some(base) = write.compact {
            self.log.compact(base);
        }
        if let Some(from) = write.truncate {
            self.log.truncate(from);
        }
        if !self.log.extend(&write.append) {
            return Err(StopReason::Invariant("writes leave no gap in the log"));
        }

        let bytes = backlog::write_bytes(&write);
        self.backlog_bytes += bytes;
        self.pending_writes.push_back(PendingWrite { id: write.write_id, bytes });
        self.outbox.writes.push(write);
        Ok(())
    }
}

impl<P: Protocol, M, H> DurableExecutor<P, M, H> {
    /// Sets whether the protocol emits events and evaluations for the hook. Off by default.
    pub fn set_listening(&mut self, listening: bool) {
        self.effects = if listening { Effects::listening() } else { Effects::new() };
        self.effects.set_explaining(listening);
    }

    /// The reason why the node has stopped, if it has.
    pub fn stop_reason(&self) -> Option<&StopReason> {
        self.stop_reason.as_ref()
    }

    /// The messages that are waiting for a write, oldest first.
    pub fn held_messages(&self) -> impl Iterator<Item = &Outgoing<P::Message>> {
        self.held_messages.iter()
    }

    /// The hard state once all writes are durable.
    pub fn hard_state(&self) -> &P::Hard {
        &self.hard
    }

    /// The protocol.
    pub fn protocol(&self) -> &P {
        &self.protocol
    }

    /// See [`Protocol::take_status`].
    pub fn take_status(&mut self) -> (Status<P::Detail>, TableExtent) {
        self.protocol.take_status()
    }

    /// The state machine.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// The last entry that the state machine has applied.
    pub fn applied(&self) -> LogIndex {
        self.applied
    }

    /// The applied index once all tasks have run.
    pub fn apply_requested(&self) -> LogIndex {
        self.apply_requested
    }

    /// The membership as of the last applied entry.
    pub fn members(&self) -> &Membership {
        &self.members
    }

    /// The log, including entries that are not yet durable.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The log time of the last entry, even if it has been compacted. Returns 0 if there is none yet.
    pub fn last_log_time(&self) -> WallTime {
        let snapshot_time = self.snapshot.as_ref().map(|snapshot| snapshot.meta.log_time);
        let last_entry_time = self.log.last().map(|entry| entry.log_time);
        last_entry_time.max(snapshot_time).unwrap_or_default()
    }

    /// The log time of the last applied entry. Returns 0 if there is none yet.
    pub fn applied_log_time(&self) -> WallTime {
        self.applied_time
    }

    /// The newest snapshot. It may not be durable yet.
    pub fn snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.snapshot.as_ref()
    }

    /// The last write, if it is not durable yet.
    pub fn last_pending_write(&self) -> Option<WriteId> {
        self.pending_writes.back().map(|write| write.id)
    }

    /// Whether the caller may hold back the last `unstarted_count` writes until the next step, to save a sync. See
    /// [`Protocol::may_defer_last_write`].
    #[inline]
    pub fn may_defer_writes(&self, unstarted_count: usize) -> bool {
        if unstarted_count != 1 || !self.protocol.may_defer_last_write() || self.is_backlogged() {
            return false;
        }
        let last_write = self.last_pending_write();
        !self.held_messages.iter().any(|message| message.after == last_write)
    }

    /// The store's content once all writes are durable.
    pub fn image(&self) -> DiskImage<P::Hard> {
        DiskImage {
            format: self.format.clone(),
            incarnation: self.incarnation,
            hard: self.hard.clone(),
            log: self.log.shared(),
            base: self.log.base(),
            snapshot: self.snapshot.clone(),
        }
    }
}
