//! A browser tab as a node.
//!
//! The caller queues [`Input`]s and runs an event loop. Each iteration is a *turn*:
//!
//! 1. [`Tab::begin_turn`] handles the queued inputs and returns one frame.
//! 2. The caller persists the frame, and must drop the tab if that fails.
//! 3. [`Tab::end_turn`] returns the outgoing messages and the results of operations.
//!
//! Even a turn without writes persists an empty frame. Otherwise a frozen tab could resume after a second tab has taken
//! over its store, and confirm a deposed leader's read. `admission` manages the tab's identity, and `screen` its UI
//! state. `raft` and `pbft` have what differs between the protocols.

mod admission;
mod pbft;
mod raft;
mod screen;

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::client::Client;
use quorumscope_core::crypto::Verifier;
use quorumscope_core::executor::{self, RecordingExecutor};
use quorumscope_core::machine::kv::{self, Operation};
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::record::{Body, Recordable, Verdict};
use quorumscope_core::sim::TRUE_RATE_PPM;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{ClientId, Incarnation, MonoTime, Now, Time, TimeDelta, WallTime, WriteId};
use quorumscope_core::wire::{ClientResponse, MAX_OPERATION_BYTES};

pub use crate::journal::JournalWrite;
pub use pbft::PbftScreen;
pub(crate) use screen::describe_command;
pub use screen::{Line, Problem, Screen, Traffic};

use crate::channel::JournalMark;
use crate::endpoint::Event;
use crate::journal::{Frame, Journal, SavedState};
use crate::member::deliver::may_execute;
use crate::member::{Member, client_of, tab_of};
use crate::message::{Admission, Message, Notice, RoomProtocol};
use crate::pace::Pace;
use crate::pbft::Attack;
use crate::trust::{Credential, Entropy, Invitation, Key};

/// The maximum number of frames queued during a slow write. Further frames are dropped, and their senders retry.
const MAX_QUEUED: usize = 4_096;

/// The maximum interval between turns, which drive the pings and the application to the host.
const TURN_INTERVAL: TimeDelta = TimeDelta::from_millis(500);

/// Each frame reserves `1 << RECORD_ID_BITS` record IDs, which is about a million.
const RECORD_ID_BITS: u32 = 20;

/// An input to a tab.
#[derive(Clone, Debug)]
pub enum Input {
    /// A frame received from the relay.
    Frame(Vec<u8>),
    /// The connection to the relay has ended.
    Closed,
    /// The user submits an operation. Its outcome is reported with this number.
    Execute(u64, Operation),
    /// The user starts an attack with this false value, or ends it with `None`. The outcome is reported with this
    /// number.
    Attack(u64, Option<Attack>, String),
    /// The user chooses a name.
    Name(String),
    /// The user selects this choice as the prediction for the lesson's question.
    Predict(u8),
    /// The user leaves the cluster.
    Leave,
}

/// The output of a turn.
#[derive(Debug, Default)]
pub struct Output {
    /// Frames to send to the relay.
    pub frames: Vec<Bytes>,
    /// The outcome of each finished operation, by its number.
    pub outcomes: Vec<(u64, Result<Option<String>, Failure>)>,
}

/// The reason an operation failed. Except for `Unknown`, the operation was not executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum Failure {
    /// The tab has not joined the cluster yet.
    #[error("This tab has not joined the cluster yet. Wait until it has.")]
    NoNode,
    /// The tab lacks permission to write.
    #[error("This tab is read-only. Ask the host to make it a voter.")]
    ReadOnly,
    /// The tab cannot attack.
    #[error("Only a voter of a PBFT cluster can attack. Ask the host for a seat.")]
    NoSeat,
    /// The operation exceeds the size limit.
    #[error("Key and value together must not exceed {MAX_OPERATION_BYTES} bytes. Shorten them.")]
    TooLarge,
    /// The state is too large for more data, or the key is reserved.
    #[error("The state exceeds 16 MiB, or the key starts with NUL. Delete some keys, or use another key.")]
    NotAllowed,
    /// The request was rejected, or too many requests are pending.
    #[error("No leader accepted the request. Try again when the cluster has a leader and is less busy.")]
    Rejected,
    /// The outcome is unknown: the operation may have been executed, or may still be.
    #[error("No response. A write may still take effect, so read the key before retrying.")]
    Unknown,
}

/// The clock readings of one turn. `end_turn` reuses them, so that no decision is based on a later time.
#[derive(Clone, Copy, Debug, Default)]
struct Clock {
    mono: MonoTime,
    /// The clock of the node and its client. It falls behind `mono` in slow motion.
    node_time: MonoTime,
    pace: Pace,
    /// The offset from `mono` to the host's wall clock, in microseconds.
    wall_offset_us: i64,
    /// The offset from `mono` to the cluster's time, in microseconds.
    cluster_offset_us: i64,
}

impl Clock {
    fn advance(&mut self, now: MonoTime) {
        self.node_time = self.node_time + self.pace.to_node_time(now - self.mono);
        self.mono = self.mono.max(now);
    }

    /// The reading of `mono` at which `node_time` reaches `deadline`.
    fn to_real_time(self, deadline: MonoTime) -> MonoTime {
        self.mono + self.pace.to_real_time(deadline - self.node_time)
    }

    /// Adopts the host's clocks and pace. Notices can only be delayed, so the largest offset is the most accurate, even
    /// after the local clock was paused.
    fn on_notice(&mut self, notice: &Notice, is_new_host: bool) {
        if is_new_host {
            self.cluster_offset_us = i64::MIN;
        }
        let mono_us = to_signed(self.mono.0);
        self.wall_offset_us = self.wall_offset_us.max(to_signed(notice.wall.0) - mono_us);
        self.cluster_offset_us = self.cluster_offset_us.max(to_signed(notice.at.0) - mono_us);
        self.pace = notice.pace;
    }
}

impl executor::Clock for Clock {
    fn now(&self) -> Now {
        Now { mono: self.node_time, wall: WallTime(self.mono.0.saturating_add_signed(self.wall_offset_us)) }
    }

    fn global(&self, _: MonoTime) -> Time {
        Time(self.mono.0.saturating_add_signed(self.cluster_offset_us))
    }
}

/// The public keys that a node starts with, or `None` if its protocol has no signatures.
type InitialKeys = Option<Arc<dyn Verifier>>;

/// The protocol-specific steps of a turn.
pub(crate) trait TabProtocol: Recordable {
    const KIND: RoomProtocol;

    /// The tab's volatile state beside its node, which includes its client.
    type LocalState;

    /// Returns the node's configuration and its keys, or `None` if the cluster parameters are invalid.
    fn configure(admission: &Admission, key: &Key) -> Option<(Self::Config, InitialKeys)>;

    fn new_local_state(admission: &Admission, key: &Key, client: ClientId) -> Self::LocalState;

    fn client(local: &Self::LocalState) -> &Client<u64>;

    fn on_message(tab: &mut Tab<Self>, from: &Credential, message: Message);

    /// Runs the client's timers and builds snapshots, before the turn's frame is written.
    fn on_wake(tab: &mut Tab<Self>);

    /// Submits an operation that the tab is allowed to execute.
    fn submit(tab: &mut Tab<Self>, number: u64, operation: Operation);

    fn set_attack(tab: &mut Tab<Self>, attack: Option<Attack>, value: &str) -> Result<(), Failure>;

    /// Sends the node's messages and responses, once the turn's frame is durable.
    fn flush(tab: &mut Tab<Self>);

    /// Fills in the role and the voters, and whatever else the protocol shows differently.
    fn fill_screen(running: &RunningNode<Self>, screen: &mut Screen);
}

/// A node running in a browser tab. `P` is [`Raft`] or PBFT's [`Replica`](crate::pbft::Replica).
#[expect(private_bounds, reason = "only this crate adapts protocols to tabs")]
pub struct Tab<P: TabProtocol = Raft> {
    journal: Journal,
    member: Member,
    running: Option<RunningNode<P>>,
    clock: Clock,
    queue: VecDeque<Input>,
    /// Messages from peers that slow motion holds back, with their arrival times.
    delayed: VecDeque<(MonoTime, Credential, Message)>,
    /// A change of identity that the next frame must store.
    pending_frame: Option<PendingFrame>,
    /// The last write contained in the frame that is being persisted.
    write_in_flight: Option<WriteId>,
    outcomes: Vec<(u64, Result<Option<String>, Failure>)>,
    admission: admission::AdmissionState,
    traffic: VecDeque<Traffic>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PendingFrame {
    Checkpoint,
    Retired,
}

pub(crate) struct RunningNode<P: TabProtocol> {
    node: RecordingExecutor<P, Clock>,
    local: P::LocalState,
}

#[expect(private_bounds, reason = "only this crate adapts protocols to tabs")]
impl<P: TabProtocol> Tab<P> {
    /// Starts a tab from the stored frames, given in key order. `seed` must be secret and never reused.
    ///
    /// The caller must persist the returned frame before the first turn. If its key already exists, another tab has
    /// written since the frames were read, and the caller must start over.
    pub fn start(
        invitation: Invitation,
        frames: impl IntoIterator<Item = (u64, Vec<u8>)>,
        seed: [u8; 32],
        now: MonoTime,
    ) -> (Self, JournalWrite) {
        let (mut journal, saved) = Journal::recover(frames);
        let mut entropy = Entropy::new(seed);
        let start_frame = journal.append(&Frame::<P::Hard>::Start(entropy.number()));

        // The state of another protocol's node is unusable, so the tab applies with a new key.
        let (secret, admission, image) = match saved.map(|saved| *saved) {
            Some(SavedState { secret, admission, image }) if admission.params.protocol == P::KIND => {
                (secret, Some(admission), Some(image))
            }
            Some(_) | None => (entropy.bytes(), None, None),
        };
        let member =
            Member::new(invitation.room, Key::new(secret), invitation.secret, admission, start_frame.key, entropy);
        let mut tab = Self {
            journal,
            member,
            running: None,
            clock: Clock {
                mono: now,
                node_time: now,
                pace: Pace::Full,
                wall_offset_us: i64::MIN,
                cluster_offset_us: i64::MIN,
            },
            queue: VecDeque::new(),
            delayed: VecDeque::new(),
            pending_frame: None,
            write_in_flight: None,
            outcomes: Vec::new(),
            admission: admission::AdmissionState::new(now),
            traffic: VecDeque::new(),
        };
        if let Some(image) = image {
            tab.start_node(image);
        }
        (tab, start_frame)
    }

    /// Halts the node, as a checkpoint does to the victim of a fork.
    #[cfg(test)]
    pub(crate) fn halt(&mut self) {
        self.running.as_mut().expect("the tab is a node").node.halt(executor::StopReason::InvalidSnapshot);
    }

    /// Queues an input for the next turn.
    pub fn push(&mut self, input: Input) {
        if self.queue.len() < MAX_QUEUED || !matches!(input, Input::Frame(_)) {
            self.queue.push_back(input);
        }
    }

    /// When the next turn is due.
    pub fn next_turn(&mut self) -> MonoTime {
        let latest_turn = self.clock.mono + TURN_INTERVAL;
        let Some(RunningNode { node, local }) = &mut self.running else {
            return if self.queue.is_empty() { latest_turn } else { MonoTime(0) };
        };
        let outbox = node.outbox();
        let has_snapshots =
            !outbox.snapshots.is_empty() || !outbox.checkpoints.is_empty() || !outbox.staging.is_empty();
        let has_work = has_snapshots || !outbox.writes.is_empty() || !outbox.responses.is_empty();
        if has_work || !self.queue.is_empty() {
            return MonoTime(0);
        }

        let timers = [node.next_wake(), P::client(local).next_deadline()];
        let mut next_turn = latest_turn;
        for deadline in timers.into_iter().flatten() {
            next_turn = next_turn.min(self.clock.to_real_time(deadline));
        }
        if let Some(delivery) = self.next_delivery() {
            next_turn = next_turn.min(delivery);
        }
        next_turn
    }

    /// Handles the queued inputs, then the timers. Returns the frame to persist, or `None` if the tab is not a node.
    pub fn begin_turn(&mut self, now: MonoTime) -> Option<JournalWrite> {
        self.clock.advance(now);
        self.set_clock();
        // The messages of this turn depend on the frame that it is about to write.
        let last_mark = self.journal.last_mark();
        self.member.endpoint.mark = JournalMark { frame: last_mark.frame + 1, ..last_mark };

        // Handle inputs before timers, so that a busy tab sees queued heartbeats before its election timeout fires. A
        // change of identity ends the turn.
        while self.pending_frame.is_none()
            && let Some(input) = self.queue.pop_front()
        {
            self.on_input(input);
        }
        self.deliver_delayed();
        self.on_wake();

        let writes = self.running.as_mut().map(|running| core::mem::take(&mut running.node.outbox().writes));
        let last_write = writes.as_ref().and_then(|writes| writes.last());
        self.write_in_flight = last_write.map(|write| write.write_id);
        let frame = match (self.pending_frame.take(), writes) {
            (Some(PendingFrame::Retired), _) => Frame::Retired,
            (None, Some(writes)) if !self.journal.is_checkpoint_due() => Frame::Turn(writes),
            (Some(PendingFrame::Checkpoint) | None, _) => {
                let image = self.running.as_ref()?.node.image();
                let admission = self.member.admission.clone()?;
                Frame::Checkpoint(Box::new(SavedState { secret: self.member.endpoint.key.secret(), admission, image }))
            }
        };
        Some(self.journal.append(&frame))
    }

    /// Ends the turn. Call this only after its frame is durable.
    pub fn end_turn(&mut self) -> Output {
        if let Some(RunningNode { node, .. }) = &mut self.running {
            if let Some(write_id) = self.write_in_flight.take() {
                node.on_written(write_id);
            }
            P::flush(self);
        }
        if let Some(RunningNode { node, .. }) = &mut self.running {
            let incarnation = Incarnation(self.journal.startup_count());
            let started =
                Body::Started { incarnation, mono: self.clock.node_time, rate_ppm: TRUE_RATE_PPM, new_disk: false };
            self.member.publish_records(self.clock.mono, node, started);
        }
        Output {
            frames: core::mem::take(&mut self.member.endpoint.frames),
            outcomes: core::mem::take(&mut self.outcomes),
        }
    }

    /// Starts the node, if the tab has been admitted.
    fn start_node(&mut self, image: DiskImage<P::Hard>) {
        let Some(admission) = &self.member.admission else { return };
        let Some((config, verifier)) = P::configure(admission, &self.member.endpoint.key) else { return };
        let id = admission.grant.rights.node;
        let startup_count = self.journal.startup_count();
        let image = DiskImage { incarnation: Incarnation(startup_count), ..image };
        // Record IDs start at the first clock reading. No frame has a million records, so IDs increase across restarts.
        let first_record = i64::try_from(self.journal.last_mark().frame << RECORD_ID_BITS).unwrap_or(i64::MAX);
        let clock = Clock { cluster_offset_us: first_record - to_signed(self.clock.mono.0), ..self.clock };
        let seed = self.member.endpoint.entropy.number();
        let is_recording = false;
        let node =
            RecordingExecutor::start(&config, id, (&image, Default::default()), seed, clock, verifier, is_recording);

        let local = P::new_local_state(admission, &self.member.endpoint.key, client_of(id, startup_count));
        self.running = Some(RunningNode { node, local });
        // These messages were meant for the tab's previous node.
        self.delayed.clear();
        self.set_clock();
    }

    fn set_clock(&mut self) {
        if let Some(running) = &mut self.running {
            running.node.set_clock(self.clock);
        }
    }

    fn on_input(&mut self, input: Input) {
        match input {
            Input::Frame(bytes) => {
                if let Some(event) = self.member.receive(self.clock.mono, &bytes) {
                    self.on_event(event);
                }
            }
            Input::Closed => self.on_closed(),
            Input::Execute(number, operation) => {
                if let Err(failure) = self.execute_operation(number, operation) {
                    self.outcomes.push((number, Err(failure)));
                }
            }
            Input::Attack(number, attack, value) => {
                let outcome = P::set_attack(self, attack, &value);
                self.outcomes.push((number, outcome.map(|()| None)));
            }
            Input::Name(name) => self.on_name(&name),
            Input::Predict(choice) => self.on_predict(choice),
            Input::Leave => self.on_leave(),
        }
    }

    fn on_event(&mut self, event: Event) {
        let Some((from, message)) = self.on_admission_event(event) else { return };
        // Slow motion delays only the messages of peers. Those already delayed must not be overtaken.
        let is_slow = self.clock.pace != Pace::Full || !self.delayed.is_empty();
        let is_from_peer = matches!(from, Credential::Node(_));
        if !is_slow || !is_from_peer {
            self.on_message(from, message);
        } else if self.delayed.len() < MAX_QUEUED {
            self.delayed.push_back((self.clock.mono, from, message));
        }
    }

    fn next_delivery(&self) -> Option<MonoTime> {
        self.delayed.front().map(|(arrived, ..)| *arrived + self.clock.pace.message_delay())
    }

    fn deliver_delayed(&mut self) {
        while self.next_delivery().is_some_and(|due| due <= self.clock.mono)
            && let Some((_, from, message)) = self.delayed.pop_front()
        {
            self.on_message(from, message);
        }
    }

    fn on_message(&mut self, from: Credential, message: Message) {
        if let (Credential::Host(_), Message::Notice(notice)) = (&from, &message) {
            let is_new_host = self.member.notice.as_ref().is_some_and(|last| notice.at < last.at);
            self.clock.on_notice(notice, is_new_host);
            self.set_clock();
        }
        P::on_message(self, &from, message);
    }

    fn on_wake(&mut self) {
        let now = self.clock.mono;
        self.member.on_wake(now);
        if self.running.as_ref().is_some_and(|running| running.node.stop_reason().is_some()) {
            self.member.on_halted(now);
        }
        self.resend_unconfirmed();
        if let Some(running) = &mut self.running {
            running.node.on_wake();
        }
        P::on_wake(self);
    }

    /// Submits the user's operation, if the tab is allowed to execute it.
    fn execute_operation(&mut self, number: u64, operation: Operation) -> Result<(), Failure> {
        let RunningNode { node, local } = self.running.as_ref().ok_or(Failure::NoNode)?;
        let rights = self.member.rights().ok_or(Failure::NoNode)?;
        if operation.encode().len() > MAX_OPERATION_BYTES {
            return Err(Failure::TooLarge);
        }
        if !P::client(local).has_capacity() {
            return Err(Failure::Rejected);
        }

        // PBFT orders reads through the log too.
        let is_read = matches!(operation, Operation::Get { .. });
        let is_logged = !is_read || P::KIND == RoomProtocol::Pbft;
        if is_logged && !rights.may_write {
            return Err(Failure::ReadOnly);
        }
        if is_logged && !may_execute(node, &operation) {
            return Err(Failure::NotAllowed);
        }

        P::submit(self, number, operation);
        Ok(())
    }

    /// Takes the node's responses to the tab's own client.
    fn take_own_responses(&mut self) -> Vec<ClientResponse> {
        let Some(RunningNode { node, .. }) = &mut self.running else { return Vec::new() };
        let own_id = self.member.rights().map(|rights| rights.node);
        let is_own = |response: &mut ClientResponse| tab_of(response.client) == own_id;
        let responses: Vec<_> = node.outbox().responses.extract_if(.., is_own).collect();
        for response in &responses {
            node.on_response_delivered(response.id);
        }
        responses
    }
}

fn to_outcome(verdict: Verdict, response: Option<kv::CommandResult>) -> Result<Option<String>, Failure> {
    match (verdict, response) {
        (Verdict::Ok, Some(kv::CommandResult::Value(value))) => Ok(value),
        (Verdict::Ok | Verdict::Failed, _) => Err(Failure::Rejected),
        (Verdict::Unknown | Verdict::Early, _) => Err(Failure::Unknown),
    }
}

fn to_signed(micros: u64) -> i64 {
    i64::try_from(micros).unwrap_or(i64::MAX)
}
