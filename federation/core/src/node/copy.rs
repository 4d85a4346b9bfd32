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
const MAX_QUEUE: usize = 1_024;
/// A target has caught up once a load returns at most this many bytes. About as much remains to be transferred after
/// the source stops, while clients wait.
const CAUGHT_UP_BYTES: usize = 64 << 10;

/// The parts of the node that a copy uses during one step.
pub(super) struct Context<'a> {
    pub config: &'a Config,
    pub now: MonoTime,
    pub leased: bool,
    pub global_lease: &'a GlobalLease,
    pub link: &'a mut GroupClient,
    pub turn: &'a mut Turn,
    pub out: &'a mut Vec<Effect>,
}

/// The in-flight request to the data group.
#[derive(Clone, Debug)]
enum Awaited {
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
    moving: MoveProgress,
}

#[derive(Clone, Debug, Default)]
struct MoveProgress {
    quiesced: bool,
    checkpointed: bool,
    transferring: bool,
    caught_up: bool,
    /// The last migration step reported. The link retries the report until it is applied.
    reported: Option<CompletedStep>,
}

#[derive(Clone, Debug)]
pub(super) struct AgentCopy {
    assignment: Assignment,
    /// `None` once the copy is deleted.
    memory: Option<LoadedState>,
    queue: VecDeque<Request>,
    awaited: Option<Awaited>,
    progress: Progress,
}

impl AgentCopy {
    pub(super) fn new(assignment: Assignment) -> Self {
        Self { assignment, memory: None, queue: VecDeque::new(), awaited: None, progress: Progress::default() }
    }

    pub(super) fn has_memory(&self) -> bool {
        self.memory.is_some()
    }

    pub(super) fn program(&self) -> &str {
        &self.assignment.program
    }

    pub(super) fn assign(&mut self, new: Assignment, cx: &mut Context) {
        let old = core::mem::replace(&mut self.assignment, new);
        let Assignment { agent, role, epoch, reservation, holder, .. } = self.assignment;
        if (old.role, old.epoch, old.reservation) != (role, epoch, reservation) {
            // Requeue the in-flight request. If its record is still accepted, the session deduplicates the retry.
            if let Some(Awaited::Record(request, _)) = self.awaited.take() {
                self.queue.push_front(request);
            }
            cx.link.cancel(|topic| topic == Topic::History(agent));
            self.progress = Progress::default();
        }
        if self.assignment.moving.is_none() && role != Role::Leaving {
            self.progress.moving = MoveProgress::default();
        }
        match (old.role, role) {
            (Role::Target, Role::Holder) => self.begin(MigrationStep::Resume, cx),
            (Role::Holder, Role::Leaving) => self.begin(MigrationStep::Reroute, cx),
            _ => {}
        }
        if role == Role::Leaving {
            let forward = |request| Some(Effect::Send(holder?, Message::Request(request)));
            cx.out.extend(self.queue.drain(..).filter_map(forward));
        } else {
            self.memory.get_or_insert_default();
        }
        self.drive(cx);
    }

    pub(super) fn tick(&mut self, cx: &mut Context) {
        if self.assignment.role == Role::Leaving && self.memory.take().is_some() {
            self.begin(MigrationStep::CleanUp, cx);
        }
        self.drive(cx);
    }

    /// Promotes a standby locally if its holder is in `dead`. That list is empty unless `decide-by-log` is off.
    pub(super) fn promote_standby(&mut self, dead: &[NodeId], cx: &mut Context) {
        let Assignment { role, epoch, holder, .. } = self.assignment;
        if role == Role::Standby && holder.is_some_and(|holder| dead.contains(&holder)) {
            self.assign(Assignment { role: Role::Holder, epoch: epoch.next(), ..self.assignment.clone() }, cx);
        }
    }

    pub(super) fn on_request(&mut self, request: Request, cx: &mut Context) {
        // A retry keeps its queue position. Otherwise requests would starve if queueing took longer than their timeout.
        let index = self.queue.iter().position(|waiting| *waiting == request).unwrap_or(usize::MAX);
        // A new request supersedes the same client's earlier ones.
        self.queue.retain(|waiting| waiting.client != request.client || waiting.number > request.number);
        if self.progress.fenced || matches!(self.assignment.role, Role::Standby | Role::Leaving) {
            let holder: Option<NodeId> = self.assignment.holder.filter(|holder| *holder != cx.config.id);
            reply(&request, Reply::Elsewhere(holder), cx);
        } else if request.read && self.serves() && cx.turn.admits(request.agent) {
            self.run(request, cx);
        } else if self.queue.len() >= MAX_QUEUE + usize::from(request.client == MAILBOX) {
            reply(&request, Reply::Overloaded, cx);
        } else if !matches!(&self.awaited, Some(Awaited::Record(open, _)) if *open == request) {
            self.queue.insert(index.min(self.queue.len()), request);
            self.drive(cx);
        }
    }

    /// Handles the data group's response. If it cannot be decoded, `drive` issues the next request.
    pub(super) fn on_response(&mut self, bytes: &[u8], cx: &mut Context) {
        let was_loaded = self.progress.acquired && self.progress.loaded;
        match self.awaited.take() {
            Some(Awaited::Load) => decode(bytes).into_iter().for_each(|loaded| self.on_loaded(loaded, bytes.len(), cx)),
            Some(awaited) => self.on_outcome(awaited, decode(bytes).unwrap_or(Outcome::Malformed), cx),
            None => {}
        }
        if let Some(LoadedState { seq, .. }) = self.memory.as_ref().filter(|_| !was_loaded && self.serves()) {
            cx.out.push(Effect::Note(Event::Serving(self.assignment.agent, self.assignment.epoch, *seq)));
        }
        self.drive(cx);
    }

    fn on_loaded(&mut self, loaded: LoadResponse, bytes: usize, cx: &Context) {
        if !self.memory.as_mut().is_some_and(|memory| memory.apply_chunk(loaded)) {
            return;
        }
        (self.progress.loaded, self.progress.next_load) = (true, cx.now + cx.config.timing.renewal());
        self.progress.moving.caught_up |= self.progress.moving.transferring && bytes <= CAUGHT_UP_BYTES;
    }

    fn on_outcome(&mut self, awaited: Awaited, outcome: Outcome, cx: &mut Context) {
        match (outcome, awaited) {
            (Outcome::Done, Awaited::Acquire) => self.progress.acquired = true,
            (Outcome::Resumed(loaded), Awaited::Acquire) => {
                self.progress.acquired = true;
                self.progress.loaded = self.memory.as_mut().is_some_and(|memory| memory.apply_chunk(loaded));
            }
            (Outcome::Done, Awaited::Checkpoint) => self.progress.moving.checkpointed = true,
            (Outcome::Recorded(receipt), Awaited::Record(request, change)) => {
                self.on_recorded(receipt, &request, &change, cx)
            }
            (Outcome::Expired(seq), Awaited::Record(request, _)) => reply(&request, Reply::Expired(seq), cx),
            (Outcome::Outdated, Awaited::Record(request, _)) => reply(&request, Reply::Outdated, cx),
            (Outcome::Fenced, _) => {
                self.progress.fenced = true;
                cx.out.push(Effect::Note(Event::Fenced(self.assignment.agent, self.assignment.epoch)));
            }
            (Outcome::Diverged, _) => (self.memory, self.progress.loaded) = (Some(Default::default()), false),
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
        let Some(LoadedState { seq: last, state, .. }) = &mut self.memory else { return };
        let Receipt { epoch, seq, answer: response, .. } = receipt;
        if (epoch, seq) == (self.assignment.epoch, last.next()) || !cx.config.rules.on(Rule::AnswerNamesRecord) {
            // The data group turns a record into a fault if its messages do not fit.
            if response.is_ok() {
                state.apply(change);
            }
            *last = last.next();
        }
        reply(request, Reply::Completed { answer: response, seq, epoch, stale: false }, cx);
    }

    /// Returns whether any state has been loaded from the data group.
    fn has_started(&self) -> bool {
        self.progress.loaded || self.memory.as_ref().is_some_and(|memory| memory.seq > Seq(0))
    }

    fn serves(&self) -> bool {
        let progress = &self.progress;
        progress.acquired && progress.loaded && !progress.fenced && !progress.moving.quiesced
    }

    pub(super) fn drive(&mut self, cx: &mut Context) {
        let moving = self.assignment.moving;
        let must_stop = moving.is_some_and(|moving| moving.mode == MigrationMode::StopStart || moving.ready);
        if self.assignment.role == Role::Holder && must_stop && !self.progress.moving.quiesced {
            self.progress.moving.quiesced = true;
            self.begin(MigrationStep::Quiesce, cx);
        }
        if self.awaited.is_none() && !self.progress.fenced {
            match self.assignment.role {
                Role::Holder => self.drive_holder(cx),
                Role::Target if moving.is_some_and(|moving| moving.serialized) && !self.progress.moving.caught_up => {
                    if !core::mem::replace(&mut self.progress.moving.transferring, true) {
                        self.begin(MigrationStep::Transfer, cx);
                    }
                    self.load(cx);
                }
                Role::Standby if cx.now >= self.progress.next_load && (self.has_started() || cx.link.may_start()) => {
                    self.load(cx)
                }
                Role::Target | Role::Standby | Role::Leaving => {}
            }
        }
        if let Some(fact) = self.completed_step().filter(|fact| self.progress.moving.reported != Some(*fact)) {
            let agent = self.assignment.agent;
            self.progress.moving.reported = Some(fact);
            cx.link.command(cx.now, Topic::Report(agent), &cluster::Command::Report(cx.config.id, agent, fact), cx.out);
        }
    }

    fn drive_holder(&mut self, cx: &mut Context) {
        let wants_checkpoint =
            self.assignment.moving.is_some_and(|moving| moving.mode == MigrationMode::Live || moving.quiesced);
        // Acquire the epoch before loading. Until then the old host can still write, and a load would miss the write.
        if !self.progress.acquired && (self.progress.loaded || cx.config.rules.on(Rule::AcquireFirst)) {
            let begun = self.memory.as_ref().filter(|memory| memory.seq > Seq(0) && !self.progress.loaded);
            if cx.link.may_start() {
                let operation = match (self.assignment.name.clone(), begun) {
                    (name, Some(memory)) => Operation::Resume(name, memory.next_load(self.assignment.agent)),
                    (name, None) => Operation::Acquire(name),
                };
                self.command(operation, Awaited::Acquire, cx);
            }
        } else if !self.progress.loaded {
            self.load(cx);
        } else if let Some(LoadedState { seq, state, .. }) =
            self.memory.as_ref().filter(|_| wants_checkpoint && !self.progress.moving.checkpointed)
        {
            self.command(Operation::Checkpoint { seq: *seq, digest: state.digest() }, Awaited::Checkpoint, cx);
            self.begin(MigrationStep::Serialize, cx);
        }
        while self.awaited.is_none()
            && self.serves()
            && !(cx.config.runtime.is_fetching(&self.assignment.program) && cx.config.rules.on(Rule::WaitForProgram))
            && let Some(request) = self.queue.pop_front_if(|request| cx.turn.admits(request.agent))
        {
            self.run(request, cx);
        }
    }

    /// Returns the migration step that this node has completed but the cluster group has not recorded.
    fn completed_step(&self) -> Option<CompletedStep> {
        let (Assignment { role, epoch, reservation, .. }, done) = (&self.assignment, &self.progress.moving);
        match (role, self.assignment.moving) {
            (Role::Leaving, _) => self.memory.is_none().then_some(CompletedStep::Cleaned(*reservation)),
            (Role::Holder, Some(moving)) if done.quiesced && !moving.quiesced => Some(CompletedStep::Quiesced(*epoch)),
            (Role::Holder, Some(moving)) if done.checkpointed && !moving.serialized => {
                Some(CompletedStep::Serialized(*epoch))
            }
            (Role::Target, Some(moving)) if done.caught_up && !moving.ready => Some(CompletedStep::Ready(*epoch)),
            (Role::Holder | Role::Target | Role::Standby, _) => None,
        }
    }

    fn run(&mut self, request: Request, cx: &mut Context) {
        let Some(LoadedState { seq: last, state, .. }) = &self.memory else { return };
        let RunResult { response, change, messages: effects, fuel } =
            state.run(&*cx.config.runtime, &self.assignment.program, &request.bytes);
        cx.turn.spend(fuel);
        let (epoch, seq) = (self.assignment.epoch, last.next());
        if request.read {
            let covered = cx.global_lease.covers(cx.now, self.assignment.agent, epoch);
            let stale = !cx.leased || !covered && cx.config.rules.on(Rule::RegionLease);
            return reply(&request, Reply::Completed { answer: response, seq: *last, epoch, stale }, cx);
        }
        if !cx.config.rules.on(Rule::AcceptFirst) {
            reply(&request, Reply::Completed { answer: response.clone(), seq, epoch, stale: false }, cx);
        }
        let (client, number, before) = (request.client, request.number, state.digest());
        let record = Record {
            seq,
            before,
            client,
            number,
            seen: request.seen,
            request: request.bytes.clone(),
            change: change.clone(),
            answer: response,
            effects,
        };
        self.command(Operation::Append(record), Awaited::Record(request, change), cx);
    }

    fn command(&mut self, operation: Operation, awaited: Awaited, cx: &mut Context) {
        let Assignment { agent, epoch, .. } = self.assignment;
        cx.link.command(cx.now, Topic::History(agent), &Command { agent, epoch, operation }, cx.out);
        self.awaited = Some(awaited);
    }

    fn load(&mut self, cx: &mut Context) {
        let (agent, Some(memory)) = (self.assignment.agent, &self.memory) else { return };
        cx.link.read(cx.now, Topic::History(agent), &memory.next_load(agent), cx.out);
        self.awaited = Some(Awaited::Load);
    }

    fn begin(&self, step: MigrationStep, cx: &mut Context) {
        cx.out.push(Effect::Note(Event::Began(self.assignment.agent, step)));
    }
}

/// Replies to the client. Mailbox messages get no reply.
pub(super) fn reply(request: &Request, reply: Reply, cx: &mut Context) {
    cx.out.extend((request.client != MAILBOX).then_some(Effect::Reply(request.client, request.number, reply)));
}
