//! The host-side state machine for one copy of an agent.
//!
//! A holder acquires its epoch, loads the state, and then serves requests. It appends one record at a time, and updates
//! its in-memory state only after the data group has accepted the record. The in-memory state therefore always reflects
//! a prefix of the history.
//!
//! [`AgentCopy::drive`] derives the next action from the current assignment, so a host can safely miss views.

use std::collections::VecDeque;

use quorumscope_core::types::{MonoTime, NodeId};

use super::link::{GroupClient, Topic};
use super::region::GlobalLease;
use super::turn::Turn;
use super::{Config, Effect, Event, Message, MigrationStep, Reply, Request};
use crate::agent::{RunResult, WriteSet};
use crate::cluster::{self, Assignment, CompletedStep, MigrationMode, Role};
use crate::data::{Command, LoadResponse, LoadedState, MAILBOX, Operation, Outcome, Receipt, Record};
use crate::rules::Rule;
use crate::types::{Seq, decode};

/// The maximum number of queued client requests per agent. One extra slot is reserved for a mailbox message.
const MAX_QUEUED_REQUESTS: usize = 1_024;
/// A target has caught up once a load returns at most this many bytes. About as much remains to be transferred after
/// the source stops, while clients wait.
const CAUGHT_UP_BYTES: usize = 64 << 10;

/// The parts of the node that a copy uses during one step.
pub(super) struct Context<'a> {
    pub config: &'a Config,
    pub now: MonoTime,
    pub has_lease: bool,
    pub global_lease: &'a GlobalLease,
    pub group_client: &'a mut GroupClient,
    pub turn: &'a mut Turn,
    pub out: &'a mut Vec<Effect>,
}

/// The in-flight request to the data group.
#[derive(Clone, Debug)]
enum InFlight {
    Acquire,
    Load,
    Checkpoint,
    Record(Request, WriteSet),
}

/// A copy's progress in its current role and epoch.
#[derive(Clone, Debug, Default)]
struct Progress {
    acquired: bool,
    loaded: bool,
    fenced: bool,
    next_load: MonoTime,
    migration: MigrationProgress,
}

#[derive(Clone, Debug, Default)]
struct MigrationProgress {
    quiesced: bool,
    checkpointed: bool,
    transferring: bool,
    caught_up: bool,
    /// The last migration step reported. The group client retries the report until it is applied.
    reported: Option<CompletedStep>,
}

#[derive(Clone, Debug)]
pub(super) struct AgentCopy {
    assignment: Assignment,
    /// `None` once the copy is deleted.
    memory: Option<LoadedState>,
    queue: VecDeque<Request>,
    in_flight: Option<InFlight>,
    progress: Progress,
}

impl AgentCopy {
    pub(super) fn new(assignment: Assignment) -> Self {
        Self { assignment, memory: None, queue: VecDeque::new(), in_flight: None, progress: Progress::default() }
    }

    pub(super) fn has_memory(&self) -> bool {
        self.memory.is_some()
    }

    pub(super) fn program(&self) -> &str {
        &self.assignment.program
    }

    pub(super) fn assign(&mut self, new_assignment: Assignment, cx: &mut Context) {
        let old_assignment = core::mem::replace(&mut self.assignment, new_assignment);
        let Assignment { agent, role, epoch, reservation, holder, .. } = self.assignment;
        if (old_assignment.role, old_assignment.epoch, old_assignment.reservation) != (role, epoch, reservation) {
            // Requeue the in-flight request. If its record is still accepted, the session deduplicates the retry.
            if let Some(InFlight::Record(request, _)) = self.in_flight.take() {
                self.queue.push_front(request);
            }
            cx.group_client.cancel(|topic| topic == Topic::History(agent));
            self.progress = Progress::default();
        }
        if self.assignment.moving.is_none() && role != Role::Leaving {
            self.progress.migration = MigrationProgress::default();
        }

        match (old_assignment.role, role) {
            (Role::Target, Role::Holder) => self.emit_step_event(MigrationStep::Resume, cx),
            (Role::Holder, Role::Leaving) => self.emit_step_event(MigrationStep::Reroute, cx),
            _ => {}
        }
        if role == Role::Leaving {
            // Forward the queued requests to the new holder. Without one, the clients retry.
            for request in self.queue.drain(..) {
                if let Some(holder) = holder {
                    cx.out.push(Effect::Send(holder, Message::Request(request)));
                }
            }
        } else {
            self.memory.get_or_insert_default();
        }
        self.drive(cx);
    }

    pub(super) fn tick(&mut self, cx: &mut Context) {
        if self.assignment.role == Role::Leaving && self.has_memory() {
            self.memory = None;
            self.emit_step_event(MigrationStep::CleanUp, cx);
        }
        self.drive(cx);
    }

    /// Promotes a standby locally if its holder is in `suspected_nodes`. That list is empty unless `decide-by-log` is
    /// off.
    pub(super) fn promote_standby(&mut self, suspected_nodes: &[NodeId], cx: &mut Context) {
        let Assignment { role, epoch, holder, .. } = self.assignment;
        if role == Role::Standby && holder.is_some_and(|holder| suspected_nodes.contains(&holder)) {
            self.assign(Assignment { role: Role::Holder, epoch: epoch.next(), ..self.assignment.clone() }, cx);
        }
    }

    pub(super) fn on_request(&mut self, request: Request, cx: &mut Context) {
        // A retry keeps its queue position. Otherwise requests would starve if queueing took longer than their timeout.
        let old_position = self.queue.iter().position(|queued| *queued == request);
        // A new request supersedes the same client's earlier ones.
        self.queue.retain(|queued| queued.client != request.client || queued.number > request.number);

        if self.progress.fenced || matches!(self.assignment.role, Role::Standby | Role::Leaving) {
            let other_holder = self.assignment.holder.filter(|holder| *holder != cx.config.id);
            return reply(&request, Reply::Elsewhere(other_holder), cx);
        }
        if request.read && self.is_serving() && cx.turn.try_admit(request.agent) {
            return self.run_request(request, cx);
        }
        let capacity = if request.client == MAILBOX { MAX_QUEUED_REQUESTS + 1 } else { MAX_QUEUED_REQUESTS };
        if self.queue.len() >= capacity {
            return reply(&request, Reply::Overloaded, cx);
        }
        if let Some(InFlight::Record(running_request, _)) = &self.in_flight
            && *running_request == request
        {
            return;
        }

        let queue_end = self.queue.len();
        self.queue.insert(old_position.unwrap_or(queue_end).min(queue_end), request);
        self.drive(cx);
    }

    /// Handles the data group's response. If it cannot be decoded, `drive` issues the next request.
    pub(super) fn on_response(&mut self, bytes: &[u8], cx: &mut Context) {
        let was_loaded = self.progress.acquired && self.progress.loaded;
        match self.in_flight.take() {
            Some(InFlight::Load) => {
                if let Some(chunk) = decode(bytes) {
                    self.on_loaded(chunk, bytes.len(), cx);
                }
            }
            Some(in_flight) => self.on_outcome(in_flight, decode(bytes).unwrap_or(Outcome::Malformed), cx),
            None => {}
        }
        if !was_loaded
            && self.is_serving()
            && let Some(LoadedState { seq, .. }) = &self.memory
        {
            cx.out.push(Effect::Note(Event::Serving(self.assignment.agent, self.assignment.epoch, *seq)));
        }
        self.drive(cx);
    }

    fn on_loaded(&mut self, chunk: LoadResponse, response_bytes: usize, cx: &Context) {
        let is_complete = self.apply_chunk(chunk);
        if !is_complete {
            return;
        }
        self.progress.loaded = true;
        self.progress.next_load = cx.now + cx.config.timing.renewal_interval();
        if self.progress.migration.transferring && response_bytes <= CAUGHT_UP_BYTES {
            self.progress.migration.caught_up = true;
        }
    }

    /// Applies a chunk to the in-memory state. Returns whether that state is now complete and up to date.
    fn apply_chunk(&mut self, chunk: LoadResponse) -> bool {
        let Some(memory) = &mut self.memory else { return false };
        memory.apply_chunk(chunk)
    }

    fn on_outcome(&mut self, in_flight: InFlight, outcome: Outcome, cx: &mut Context) {
        match (outcome, in_flight) {
            (Outcome::Done, InFlight::Acquire) => self.progress.acquired = true,
            (Outcome::Resumed(chunk), InFlight::Acquire) => {
                self.progress.acquired = true;
                self.progress.loaded = self.apply_chunk(chunk);
            }
            (Outcome::Done, InFlight::Checkpoint) => self.progress.migration.checkpointed = true,
            (Outcome::Recorded(receipt), InFlight::Record(request, change)) => {
                self.on_recorded(receipt, &request, &change, cx)
            }
            (Outcome::Expired(seq), InFlight::Record(request, _)) => reply(&request, Reply::Expired(seq), cx),
            (Outcome::Outdated, InFlight::Record(request, _)) => reply(&request, Reply::Outdated, cx),
            (Outcome::Fenced, _) => {
                self.progress.fenced = true;
                cx.out.push(Effect::Note(Event::Fenced(self.assignment.agent, self.assignment.epoch)));
            }
            (Outcome::Diverged, _) => {
                self.memory = Some(LoadedState::default());
                self.progress.loaded = false;
            }
            (
                Outcome::Done
                | Outcome::Resumed(_)
                | Outcome::Recorded(_)
                | Outcome::Expired(_)
                | Outcome::Outdated
                | Outcome::Malformed,
                _,
            ) => {}
        }
    }

    /// Handles a receipt. It may be for an earlier record of the same request, whose change was already applied.
    fn on_recorded(&mut self, receipt: Receipt, request: &Request, change: &WriteSet, cx: &mut Context) {
        let Some(LoadedState { seq: last_seq, state, .. }) = &mut self.memory else { return };
        let Receipt { epoch, seq, answer: response, .. } = receipt;
        if (epoch, seq) == (self.assignment.epoch, last_seq.next()) || !cx.config.rules.on(Rule::AnswerNamesRecord) {
            // The data group turns a record into a fault if its messages do not fit.
            if response.is_ok() {
                state.apply(change);
            }
            *last_seq = last_seq.next();
        }
        reply(request, Reply::Completed { response, seq, epoch, stale: false }, cx);
    }

    /// Returns whether any state has been loaded from the data group.
    fn has_started_loading(&self) -> bool {
        self.progress.loaded || self.memory.as_ref().is_some_and(|memory| memory.seq > Seq(0))
    }

    fn is_serving(&self) -> bool {
        let progress = &self.progress;
        progress.acquired && progress.loaded && !progress.fenced && !progress.migration.quiesced
    }

    /// Takes the next actions that the assignment requires, and reports a completed migration step.
    pub(super) fn drive(&mut self, cx: &mut Context) {
        let moving = self.assignment.moving;
        let must_stop = moving.is_some_and(|moving| moving.mode == MigrationMode::StopStart || moving.ready);
        if self.assignment.role == Role::Holder && must_stop && !self.progress.migration.quiesced {
            self.progress.migration.quiesced = true;
            self.emit_step_event(MigrationStep::Quiesce, cx);
        }

        if self.in_flight.is_none() && !self.progress.fenced {
            match self.assignment.role {
                Role::Holder => self.drive_holder(cx),
                Role::Target
                    if moving.is_some_and(|moving| moving.serialized) && !self.progress.migration.caught_up =>
                {
                    if !self.progress.migration.transferring {
                        self.progress.migration.transferring = true;
                        self.emit_step_event(MigrationStep::Transfer, cx);
                    }
                    self.request_next_chunk(cx);
                }
                Role::Standby
                    if cx.now >= self.progress.next_load
                        && (self.has_started_loading() || cx.group_client.try_start_agent()) =>
                {
                    self.request_next_chunk(cx)
                }
                Role::Target | Role::Standby | Role::Leaving => {}
            }
        }

        if let Some(step) = self.completed_step()
            && self.progress.migration.reported != Some(step)
        {
            let agent = self.assignment.agent;
            self.progress.migration.reported = Some(step);
            cx.group_client.send_command(
                cx.now,
                Topic::Report(agent),
                &cluster::Command::Report(cx.config.id, agent, step),
                cx.out,
            );
        }
    }

    fn drive_holder(&mut self, cx: &mut Context) {
        // Acquire the epoch before loading. Until then the old host can still write, and a load would miss the write.
        let may_acquire = self.progress.loaded || cx.config.rules.on(Rule::AcquireFirst);
        if !self.progress.acquired && may_acquire {
            self.acquire(cx);
        } else if !self.progress.loaded {
            self.request_next_chunk(cx);
        } else if self.needs_checkpoint()
            && let Some(LoadedState { seq, state, .. }) = &self.memory
        {
            self.send_command(Operation::Checkpoint { seq: *seq, digest: state.digest() }, InFlight::Checkpoint, cx);
            self.emit_step_event(MigrationStep::Serialize, cx);
        }

        while self.in_flight.is_none()
            && self.is_serving()
            && !self.waits_for_program(cx)
            && let Some(request) = self.queue.pop_front_if(|request| cx.turn.try_admit(request.agent))
        {
            self.run_request(request, cx);
        }
    }

    /// Acquires the epoch. A copy that has part of the state loads the next chunk in the same request.
    fn acquire(&mut self, cx: &mut Context) {
        if !cx.group_client.try_start_agent() {
            return;
        }
        let name = self.assignment.name.clone();
        let operation = match &self.memory {
            Some(memory) if memory.seq > Seq(0) && !self.progress.loaded => {
                Operation::Resume(name, memory.next_load(self.assignment.agent))
            }
            Some(_) | None => Operation::Acquire(name),
        };
        self.send_command(operation, InFlight::Acquire, cx);
    }

    fn needs_checkpoint(&self) -> bool {
        let Some(migration) = self.assignment.moving else { return false };
        let is_due = migration.mode == MigrationMode::Live || migration.quiesced;
        is_due && !self.progress.migration.checkpointed
    }

    fn waits_for_program(&self, cx: &Context) -> bool {
        cx.config.runtime.is_fetching(&self.assignment.program) && cx.config.rules.on(Rule::WaitForProgram)
    }

    /// Returns the migration step that this node has completed but the cluster group has not recorded.
    fn completed_step(&self) -> Option<CompletedStep> {
        let Assignment { role, epoch, reservation, .. } = &self.assignment;
        let progress = &self.progress.migration;
        match (role, self.assignment.moving) {
            (Role::Leaving, _) if self.memory.is_none() => Some(CompletedStep::Cleaned(*reservation)),
            (Role::Holder, Some(moving)) if progress.quiesced && !moving.quiesced => {
                Some(CompletedStep::Quiesced(*epoch))
            }
            (Role::Holder, Some(moving)) if progress.checkpointed && !moving.serialized => {
                Some(CompletedStep::Serialized(*epoch))
            }
            (Role::Target, Some(moving)) if progress.caught_up && !moving.ready => Some(CompletedStep::Ready(*epoch)),
            (Role::Holder | Role::Target | Role::Standby | Role::Leaving, _) => None,
        }
    }

    fn run_request(&mut self, request: Request, cx: &mut Context) {
        let Some(LoadedState { seq: last_seq, state, .. }) = &self.memory else { return };
        let RunResult { response, change, messages, fuel } =
            state.run(&*cx.config.runtime, &self.assignment.program, &request.bytes);
        cx.turn.spend(fuel);
        let epoch = self.assignment.epoch;
        let seq = last_seq.next();

        if request.read {
            let has_global_lease = cx.global_lease.is_valid_for(cx.now, self.assignment.agent, epoch);
            let stale = !cx.has_lease || (!has_global_lease && cx.config.rules.on(Rule::RegionLease));
            return reply(&request, Reply::Completed { response, seq: *last_seq, epoch, stale }, cx);
        }

        if !cx.config.rules.on(Rule::AcceptFirst) {
            reply(&request, Reply::Completed { response: response.clone(), seq, epoch, stale: false }, cx);
        }
        let record = Record {
            seq,
            state_digest: state.digest(),
            client: request.client,
            number: request.number,
            seen: request.seen,
            request: request.bytes.clone(),
            change: change.clone(),
            response,
            messages,
        };
        self.send_command(Operation::Append(record), InFlight::Record(request, change), cx);
    }

    fn send_command(&mut self, operation: Operation, in_flight: InFlight, cx: &mut Context) {
        let Assignment { agent, epoch, .. } = self.assignment;
        cx.group_client.send_command(cx.now, Topic::History(agent), &Command { agent, epoch, operation }, cx.out);
        self.in_flight = Some(in_flight);
    }

    fn request_next_chunk(&mut self, cx: &mut Context) {
        let Some(memory) = &self.memory else { return };
        let agent = self.assignment.agent;
        cx.group_client.send_read(cx.now, Topic::History(agent), &memory.next_load(agent), cx.out);
        self.in_flight = Some(InFlight::Load);
    }

    fn emit_step_event(&self, step: MigrationStep, cx: &mut Context) {
        cx.out.push(Effect::Note(Event::Began(self.assignment.agent, step)));
    }
}

/// Replies to the client. Mailbox messages get no reply.
pub(super) fn reply(request: &Request, reply: Reply, cx: &mut Context) {
    if request.client != MAILBOX {
        cx.out.push(Effect::Reply(request.client, request.number, reply));
    }
}
