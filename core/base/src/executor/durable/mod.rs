//! An executor for nodes with asynchronous, durable storage.
//!
//! [`DurableExecutor`] implements the executor contract of [`Protocol`] without doing I/O. The caller runs this loop:
//!
//! 1. Pass an input and the current time to [`DurableExecutor::step`].
//! 2. Drain the [`Outbox`]: start the writes, send the messages and deliver the responses.
//! 3. Pass [`Input::Written`] once a write is durable.
//!
//! **A message is held until the write that it depends on is durable**: see `DurableExecutor::send_or_hold` and
//! `DurableExecutor::release`. See `hook` for callbacks and `frozen` for snapshots.

mod frozen;
mod hook;
mod outbox;

use std::collections::VecDeque;
use std::sync::Arc;

pub use frozen::FrozenState;
pub use hook::Hook;
pub use outbox::{ClientResponse, Outbox, Outgoing};

use super::LogApplier;
use crate::entry::EntryKind;
use crate::log::Log;
use crate::membership::Membership;
use crate::protocol::{ApplyResult, Effect, EffectOf, Effects, EffectsOf, Input, Outcome, Protocol};
use crate::snapshot::Snapshot;
use crate::storage::{DiskImage, Hard as _, StoreIdentity, Write};
use crate::types::{Incarnation, LogIndex, MonoTime, NodeId, Now, WallTime, WriteId};

/// The maximum number of messages waiting for a write. On overflow the oldest is dropped, which is safe because every
/// protocol tolerates message loss.
const MAX_HELD: usize = 4_096;

/// A node with asynchronous writes, consisting of protocol `P`, state machine `M` and an optional [`Hook`].
///
/// The caller is responsible for items 1, 7, 10 and 11 of the contract on [`Protocol`]: it completes writes in order,
/// fires deadlines, tags proposals for edges, and verifies signatures.
#[derive(Debug)]
pub struct DurableExecutor<P: Protocol, M, H = ()> {
    /// The pending work for the caller.
    pub outbox: Outbox<P, M>,
    /// The callbacks that observe this node.
    pub hook: H,
    id: NodeId,
    protocol: P,
    effects: EffectsOf<P>,
    /// The violated invariant, if the node has stopped.
    fatal: Option<String>,

    // The store's content once all writes are durable.
    format: Option<Arc<StoreIdentity>>,
    incarnation: Incarnation,
    hard: P::Hard,
    log: Log,
    snapshot: Option<Arc<Snapshot>>,

    /// The last write that was issued, and the last that is durable.
    issued: Option<WriteId>,
    durable: Option<WriteId>,
    /// Messages that are held back, each with the write that it waits for.
    held: VecDeque<(WriteId, Outgoing<P::Message>)>,

    machine: M,
    applied: LogIndex,
    /// The membership as of `applied`.
    members: Membership,

    /// The apply results and the projection that have not yet been reported to the protocol.
    unreported: Option<(LogIndex, Vec<ApplyResult>)>,
    projected: Option<Input<P::Message>>,
    /// Whether the state machine's next expiry or convictions may have changed since they were last reported.
    changed: bool,
    expiry: Option<WallTime>,
    convictions: usize,
}

impl<P: Protocol, M: LogApplier, H: Hook<P, M>> DurableExecutor<P, M, H> {
    /// Starts a node as [`Protocol::recover`] does, and restores `machine` from the store's snapshot. The node is
    /// broken if that fails.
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
            fatal: None,
            format: image.format.clone(),
            incarnation: image.incarnation,
            hard: image.hard.clone(),
            log: Log::after(image.base, &image.log),
            snapshot: image.snapshot.clone(),
            issued: None,
            durable: None,
            held: VecDeque::new(),
            machine,
            applied: LogIndex::ZERO,
            members: image.initial_members().cloned().unwrap_or_else(|| Membership::of(Vec::new())),
            unreported: None,
            projected: None,
            changed: false,
            expiry: None,
            convictions: 0,
        };
        if node.snapshot.is_some()
            && let Err(fact) = node.restore()
        {
            node.halt(fact);
        }
        node
    }

    /// Passes an input to the protocol, followed by all completion reports that result from it. Does nothing if the
    /// node has halted.
    pub fn step(&mut self, now: Now, input: Input<P::Message>) {
        let mut next = Some(input);
        while let Some(input) = next {
            self.step_once(now, input);
            next = self.next_report();
        }
    }

    /// Passes a single input without the resulting reports. A simulator fetches those with [`Self::next_report`] and
    /// may delay them.
    #[inline]
    pub fn step_once(&mut self, now: Now, input: Input<P::Message>) {
        if let Input::Written(write_id) = input {
            self.release(write_id);
        }
        self.act(|protocol, effects| protocol.step(now, input, effects));
    }

    /// Calls `action` in place of [`Protocol::step`], and executes its effects in order.
    #[inline]
    pub fn act(&mut self, action: impl FnOnce(&mut P, &mut EffectsOf<P>)) {
        // A snapshot may have failed on another thread since the last step.
        if let Err(fact) = self.check_machine() {
            self.halt(fact);
        }
        if self.fatal.is_none() {
            action(&mut self.protocol, &mut self.effects);
            let mut effects = std::mem::take(&mut self.effects);
            let executed = effects.drain().try_for_each(|effect| self.execute(effect));
            self.effects = effects;
            if let Err(fact) = executed {
                self.halt(fact);
            }
        }
    }

    /// Returns the next pending report from the state machine to the protocol.
    #[inline]
    pub fn next_report(&mut self) -> Option<Input<P::Message>> {
        if let Some((through, results)) = self.unreported.take() {
            return Some(Input::Applied { through, results });
        }
        if self.changed {
            let (expiry, convicted) = (self.machine.next_expiry(), self.machine.convicted());
            if std::mem::replace(&mut self.expiry, expiry) != expiry {
                return Some(Input::ExpiryAt(expiry));
            }
            self.changed = false;
            if std::mem::replace(&mut self.convictions, convicted.len()) < convicted.len() {
                return Some(Input::Convicted(convicted.to_vec()));
            }
        }
        self.projected.take()
    }

    /// Stops the node because the invariant `fact` is violated. Later calls have no effect. If the state machine has
    /// [failed](LogApplier::failure), its reason is reported instead.
    pub fn halt(&mut self, fact: &str) {
        if self.fatal.is_none() {
            let fact = self.machine.failure().unwrap_or(fact);
            self.fatal = Some(fact.into());
            self.hook.on_halted(fact);
        }
    }

    #[inline]
    fn check_machine(&self) -> Result<(), &'static str> {
        self.machine.failure().map_or(Ok(()), |_| Err("the state machine is running"))
    }

    /// Executes one effect. On failure, returns the violated invariant.
    fn execute(&mut self, effect: EffectOf<P>) -> Result<(), &'static str> {
        let id = self.hook.on_effect(&effect);
        match effect {
            Effect::Send { to, message, after } => {
                self.send_or_hold(Outgoing { to, id, cause: self.hook.cause(), message }, after);
            }
            Effect::Write(write) => self.write(write)?,
            Effect::Apply { from, through } => self.apply(from, through)?,
            Effect::Restore { index } if self.snapshot.as_ref().is_some_and(|held| held.meta.index != index) => {
                return Err("the snapshot to restore is the latest one");
            }
            Effect::Restore { index } => {
                self.restore()?;
                self.unreported.get_or_insert_default().0 = index;
            }
            Effect::Snapshot { .. } => self.outbox.snapshots.push(self.freeze()),
            Effect::Checkpoint { is_final, .. } => {
                let state = self.freeze_tree();
                self.outbox.checkpoints.push((state, is_final));
            }
            Effect::Stage(snapshot) => self.outbox.staging.push(snapshot),
            Effect::Project { edge, .. } => {
                let (digest, data) = self.machine.snapshot(Some(&edge.ranges));
                self.projected = Some(Input::Projected { index: self.applied, digest, data });
            }
            Effect::Read { index, .. } if index > self.applied => {
                return Err("a read is served only after its index is applied");
            }
            Effect::Read { request, consistency, .. } => {
                let outcome =
                    Outcome::Read { index: self.applied, how: consistency, result: self.machine.read(&request.query) };
                self.execute(Effect::Respond { client: request.client, number: request.number, outcome })?;
            }
            Effect::Respond { client, number, outcome } => {
                self.outbox.responses.push(ClientResponse { from: self.id, client, number, id, outcome });
            }
            Effect::RespondToOperator(response) => self.outbox.operator.push(response),
            Effect::Note(_) => {}
            Effect::Fatal(fact) => return Err(fact),
        }
        Ok(())
    }

    /// Holds a message until the write `after` is durable. Otherwise a node could vote, crash, and vote again in the
    /// same term.
    fn send_or_hold(&mut self, message: Outgoing<P::Message>, after: Option<WriteId>) {
        let Some(write_id) = after.filter(|_| after > self.durable) else { return self.send_now(message) };
        self.held.push_back((write_id, message));
        if self.held.len() > MAX_HELD
            && let Some((_, lost)) = self.held.pop_front()
        {
            self.hook.on_dropped(lost.id);
        }
    }

    /// Sends the messages that waited for this write or an earlier one.
    fn release(&mut self, written: WriteId) {
        self.durable = self.durable.max(Some(written));
        while let Some((_, message)) = self.held.pop_front_if(|(after, _)| *after <= written) {
            self.send_now(message);
        }
    }

    fn send_now(&mut self, message: Outgoing<P::Message>) {
        self.hook.on_sent(message.id);
        self.outbox.messages.push(message);
    }

    fn write(&mut self, write: Write<P::Hard>) -> Result<(), &'static str> {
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
            return Err("writes leave no gap in the log");
        }
        self.issued = Some(write.ticket);
        self.outbox.writes.push(write);
        Ok(())
    }

    fn apply(&mut self, from: LogIndex, through: LogIndex) -> Result<(), &'static str> {
        if from != self.applied.next() || !self.log.contains_range(from, through) {
            return Err("only logged entries are applied, in order");
        }
        let (last, results) = self.unreported.get_or_insert_default();
        for entry in self.log.between(from, through) {
            results.extend(self.machine.apply(entry).filter(|_| self.hook.needs_result(&self.protocol, entry)));
            if entry.kind == EntryKind::Configuration
                && let Some(members) = Membership::decode(entry.payload)
            {
                self.members = members;
            }
        }
        *last = through;
        self.check_machine()?;
        (self.applied, self.changed) = (through, true);
        self.hook.on_applied(through, &self.machine);
        Ok(())
    }

    fn restore(&mut self) -> Result<(), &'static str> {
        let snapshot = self.snapshot.as_ref().ok_or("the snapshot to restore is in the store")?;
        self.hook.restore(&mut self.machine, snapshot)?;
        snapshot.data.release();
        (self.applied, self.members, self.changed) = (snapshot.meta.index, snapshot.meta.membership.clone(), true);
        Ok(())
    }
}

impl<P: Protocol, M, H> DurableExecutor<P, M, H> {
    /// Sets whether the protocol emits events for the hook. Off by default.
    pub fn set_listening(&mut self, listening: bool) {
        self.effects = if listening { Effects::listening() } else { Effects::new() };
    }

    /// The time at which to deliver [`Input::DeadlineReached`]. A halted node has no deadline.
    pub fn next_deadline(&self) -> Option<MonoTime> {
        self.protocol.next_deadline().filter(|_| self.fatal.is_none())
    }

    /// The violated invariant, if the node has stopped.
    pub fn fatal_error(&self) -> Option<&str> {
        self.fatal.as_deref()
    }

    /// The protocol.
    pub fn protocol(&self) -> &P {
        &self.protocol
    }

    /// The state machine.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// The last entry that the state machine has applied.
    pub fn applied(&self) -> LogIndex {
        self.applied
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
        let of_snapshot = self.snapshot.as_ref().map(|snapshot| snapshot.meta.log_time);
        self.log.last().map(|last| last.log_time).max(of_snapshot).unwrap_or_default()
    }

    /// The newest snapshot. It may not be durable yet.
    pub fn snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.snapshot.as_ref()
    }

    /// The last write, if it is not durable yet.
    pub fn writing(&self) -> Option<WriteId> {
        self.issued.filter(|_| self.issued > self.durable)
    }

    /// The store's content once all writes are durable.
    pub fn image(&self) -> DiskImage<P::Hard> {
        let (hard, log) = (self.hard.clone(), self.log.shared());
        let (format, snapshot) = (self.format.clone(), self.snapshot.clone());
        DiskImage { format, incarnation: self.incarnation, hard, log, base: self.log.base(), snapshot }
    }
}
