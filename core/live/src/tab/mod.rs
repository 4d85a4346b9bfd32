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
//! state.

mod admission;
mod screen;

use std::collections::VecDeque;

use bytes::Bytes;
use quorumscope_core::executor::{self, RecordingExecutor};
use quorumscope_core::machine::kv::{self, Operation};
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::record::{Body, Verdict};
use quorumscope_core::sim::TRUE_RATE_PPM;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Incarnation, MonoTime, Now, Time, TimeDelta, WallTime, WriteId};
use quorumscope_core::wire::{ClientResponse, MAX_OPERATION_BYTES};

pub use crate::journal::JournalWrite;
pub use screen::{Line, Problem, Screen, Traffic};

use crate::client::{Client, ClientAction, RequestKind};
use crate::endpoint::Event;
use crate::journal::{Frame, Journal, SavedState};
use crate::member::deliver::may_execute;
use crate::member::{Member, RaftNode, client_of, tab_of};
use crate::message::Message;
use crate::pace::Pace;
use crate::trust::{Address, Credential, Entropy, Invitation, Key};

/// The maximum number of frames queued during a slow write. Further frames are dropped, and their senders retry.
const MAX_QUEUED: usize = 4_096;

/// The maximum interval between turns, which drive the pings and the application to the host.
const TURN_INTERVAL: TimeDelta = TimeDelta::from_millis(500);

/// How long a write waits for its result in a class, on the node's clock.
const CLASS_WRITE_TIMEOUT: TimeDelta = TimeDelta::from_secs(8);

/// An input to a tab.
#[derive(Clone, Debug)]
pub enum Input {
    /// A frame received from the relay.
    Frame(Vec<u8>),
    /// The connection to the relay has ended.
    Closed,
    /// The user submits an operation. Its outcome is reported with this number.
    Execute(u64, Operation),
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
    /// The operation exceeds the size limit.
    #[error("Key and value together must not exceed {MAX_OPERATION_BYTES} bytes. Shorten them.")]
    TooLarge,
    /// The state is too large for more data, or the key is reserved.
    #[error("The state exceeds 16 MiB, or the key starts with NUL. Delete some keys, or use another key.")]
    NotAllowed,
    /// The request was rejected, or too many requests are pending.
    #[error("No leader accepted the request. Try again when the cluster has a leader and is less busy.")]
    Refused,
    /// The outcome is unknown: the operation may have been executed, or may still be.
    #[error("No response. A write may still take effect, so read the key before retrying.")]
    Unknown,
}

/// The clock readings of one turn. `end_turn` reuses them, so that no decision is based on a later time.
#[derive(Clone, Copy, Debug, Default)]
struct Clock {
    mono: MonoTime,
    /// The clock of the node and its client. It falls behind `mono` in slow motion.
    paced: MonoTime,
    pace: Pace,
    /// The offsets from `mono` to the host's wall clock and to the cluster's time, in microseconds.
    offsets: (i64, i64),
}

impl Clock {
    fn advance(&mut self, now: MonoTime) {
        self.paced = self.paced + self.pace.to_node(now - self.mono);
        self.mono = self.mono.max(now);
    }

    /// The reading of `mono` at which `paced` reaches `deadline`.
    fn real(&self, deadline: MonoTime) -> MonoTime {
        self.mono + self.pace.to_real(deadline - self.paced)
    }
}

impl executor::Clock for Clock {
    fn now(&self) -> Now {
        Now { mono: self.paced, wall: WallTime(self.mono.0.saturating_add_signed(self.offsets.0)) }
    }

    fn global(&self, _: MonoTime) -> Time {
        Time(self.mono.0.saturating_add_signed(self.offsets.1))
    }
}

/// A Raft node running in a browser tab.
pub struct Tab {
    journal: Journal,
    member: Member,
    running: Option<Running>,
    clock: Clock,
    queue: VecDeque<Input>,
    /// Messages from peers that slow motion holds back, with their arrival times.
    delayed: VecDeque<(MonoTime, Credential, Message)>,
    /// A special frame that must be written next.
    due: Option<Due>,
    /// The last write contained in the frame that is being persisted.
    writing: Option<WriteId>,
    outcomes: Vec<(u64, Result<Option<String>, Failure>)>,
    admission: admission::AdmissionState,
    traffic: VecDeque<Traffic>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Due {
    Checkpoint,
    Retired,
}

struct Running {
    node: RaftNode<Clock>,
    client: Client,
}

impl Tab {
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
        let (mut entropy, (mut journal, saved)) = (Entropy::new(seed), Journal::recover(frames));
        let store = journal.append(&Frame::Start(entropy.number()));
        let (secret, admission, image) = match saved.map(|saved| *saved) {
            Some(SavedState { secret, admission, image }) => (secret, Some(admission), Some(image)),
            None => (entropy.bytes(), None, None),
        };
        let member = Member::new(invitation.room, Key::new(secret), invitation.secret, admission, store.key, entropy);
        let mut tab = Self {
            journal,
            member,
            running: None,
            clock: Clock { mono: now, paced: now, pace: Pace::Full, offsets: (i64::MIN, i64::MIN) },
            queue: VecDeque::new(),
            delayed: VecDeque::new(),
            due: None,
            writing: None,
            outcomes: Vec::new(),
            admission: admission::AdmissionState::new(now),
            traffic: VecDeque::new(),
        };
        image.into_iter().for_each(|image| tab.run(image));
        (tab, store)
    }

    /// Queues an input for the next turn.
    pub fn push(&mut self, input: Input) {
        if self.queue.len() < MAX_QUEUED || !matches!(input, Input::Frame(_)) {
            self.queue.push_back(input);
        }
    }

    /// When the next turn is due.
    pub fn next_turn(&mut self) -> MonoTime {
        let latest = self.clock.mono + TURN_INTERVAL;
        let Some(Running { node, client }) = &mut self.running else {
            return if self.queue.is_empty() { latest } else { MonoTime(0) };
        };
        let outbox = node.outbox();
        let has_work = !outbox.writes.is_empty() || !outbox.snapshots.is_empty() || !outbox.responses.is_empty();
        if has_work || !self.queue.is_empty() {
            return MonoTime(0);
        }
        let timers = [node.next_wake(), client.next_deadline()].into_iter().flatten();
        timers.map(|deadline| self.clock.real(deadline)).chain(self.next_delivery()).fold(latest, MonoTime::min)
    }

    /// Handles the queued inputs, then the timers. Returns the frame to persist, or `None` if the tab is not a node.
    pub fn begin_turn(&mut self, now: MonoTime) -> Option<JournalWrite> {
        self.clock.advance(now);
        self.set_clock();
        self.member.endpoint.mark =
            crate::channel::JournalMark { frame: self.journal.last().frame + 1, ..self.journal.last() };
        // Handle inputs before timers, so that a busy tab sees queued heartbeats before its election timeout fires. A
        // change of identity ends the turn.
        while self.due.is_none()
            && let Some(input) = self.queue.pop_front()
        {
            self.on_input(input);
        }
        self.deliver_delayed();
        self.on_wake();
        let writes = self.running.as_mut().map(|running| core::mem::take(&mut running.node.outbox().writes));
        self.writing = writes.as_ref().and_then(|writes| writes.last()).map(|write| write.ticket);
        let frame = match (self.due.take(), writes) {
            (Some(Due::Retired), _) => Frame::Retired,
            (None, Some(writes)) if !self.journal.wants_checkpoint() => Frame::Turn(writes),
            (Some(Due::Checkpoint) | None, _) => {
                let (image, admission) = (self.running.as_ref()?.node.image(), self.member.admission.clone()?);
                Frame::Checkpoint(Box::new(SavedState { secret: self.member.endpoint.key.secret(), admission, image }))
            }
        };
        Some(self.journal.append(&frame))
    }

    /// Ends the turn. Call this only after its frame is durable.
    pub fn end_turn(&mut self) -> Output {
        if let Some(Running { node, .. }) = &mut self.running {
            self.writing.take().into_iter().for_each(|write_id| node.on_written(write_id));
            self.respond_to_own_client();
        }
        if let Some(Running { node, .. }) = &mut self.running {
            let (now, incarnation) = (self.clock.mono, Incarnation(self.journal.starts()));
            for outgoing in &node.outbox().messages {
                screen::count(&mut self.traffic, &self.member, true, outgoing.to, &outgoing.message);
            }
            self.member.send_all(now, node);
            self.member.publish(
                now,
                node,
                Body::Started { incarnation, mono: self.clock.paced, rate_ppm: TRUE_RATE_PPM, new_disk: false },
            );
        }
        Output {
            frames: core::mem::take(&mut self.member.endpoint.frames),
            outcomes: core::mem::take(&mut self.outcomes),
        }
    }

    /// Starts the Raft node, if the tab has been admitted.
    fn run(&mut self, image: DiskImage<HardState>) {
        let Some(admission) = &self.member.admission else { return };
        let (id, config, starts) = (admission.grant.rights.node, admission.terms.config(), self.journal.starts());
        let image = DiskImage { incarnation: Incarnation(starts), ..image };
        // Record IDs start at the first clock reading. No frame has a million records, so IDs increase across restarts.
        let first_record = i64::try_from(self.journal.last().frame << 20).unwrap_or(i64::MAX);
        let clock = Clock { offsets: (self.clock.offsets.0, first_record - signed(self.clock.mono.0)), ..self.clock };
        let node = RecordingExecutor::start(
            &config,
            id,
            (&image, Default::default()),
            self.member.endpoint.entropy.number(),
            clock,
            None,
            false,
        );
        let mut client = Client::new(client_of(id, starts), vec![id]);
        if admission.terms.is_class {
            client.send_commands_once(CLASS_WRITE_TIMEOUT);
        }
        self.running = Some(Running { node, client });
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
                let event = self.member.receive(self.clock.mono, &bytes);
                event.into_iter().for_each(|event| self.on_event(event));
            }
            Input::Closed => self.on_closed(),
            Input::Execute(number, operation) => {
                if let Err(failure) = self.execute(number, operation) {
                    self.outcomes.push((number, Err(failure)));
                }
            }
            Input::Name(name) => self.on_name(&name),
            Input::Predict(choice) => self.on_predict(choice),
            Input::Leave => self.on_leave(),
        }
    }

    fn on_event(&mut self, event: Event) {
        let Some((from, message)) = self.on_admission_event(event) else { return };
        let is_slow = self.clock.pace != Pace::Full || !self.delayed.is_empty();
        if !is_slow || !matches!(from, Credential::Node(_)) {
            self.on_message(from, message);
        } else if self.delayed.len() < MAX_QUEUED {
            self.delayed.push_back((self.clock.mono, from, message));
        }
    }

    fn next_delivery(&self) -> Option<MonoTime> {
        self.delayed.front().map(|(arrived, ..)| *arrived + self.clock.pace.delay())
    }

    fn deliver_delayed(&mut self) {
        while self.next_delivery().is_some_and(|due| due <= self.clock.mono)
            && let Some((_, from, message)) = self.delayed.pop_front()
        {
            self.on_message(from, message);
        }
    }

    fn on_message(&mut self, from: Credential, message: Message) {
        match (&from, &message) {
            // Notices can only be delayed, so the largest offset is the most accurate, even after the local clock was
            // paused.
            (Credential::Host(_), Message::Notice(notice)) => {
                let (mono, (wall, at)) = (signed(self.clock.mono.0), self.clock.offsets);
                let is_new_host = self.member.notice.as_ref().is_some_and(|last| notice.at < last.at);
                let at = if is_new_host { i64::MIN } else { at };
                self.clock.offsets = (wall.max(signed(notice.wall.0) - mono), at.max(signed(notice.at.0) - mono));
                self.clock.pace = notice.pace;
                self.set_clock();
            }
            (Credential::Node(grant), Message::Raft(_, message)) => {
                screen::count(&mut self.traffic, &self.member, false, grant.rights.node, message);
            }
            _ => {}
        }
        let Some(Running { node, .. }) = &mut self.running else { return };
        self.member.deliver(node, &from, message).into_iter().for_each(|response| self.on_response(response));
    }

    fn on_wake(&mut self) {
        let now = self.clock.mono;
        self.member.on_wake(now);
        self.resend_pending();
        let Some(Running { node, client }) = &mut self.running else { return };
        node.on_wake();
        client.set_nodes(node.protocol().membership().voters.clone());
        let mut acts = client.on_wake(self.clock.paced);
        // A minority cannot open a session, so a write during a partition would otherwise enter no log.
        if let Some(leader) = node.protocol().leader()
            && self.member.admission.as_ref().is_some_and(|admission| admission.terms.is_class)
        {
            acts.extend(client.open_early(self.clock.paced, leader));
        }
        self.act(acts);
        self.respond_to_own_client();
        let Some(Running { node, .. }) = &mut self.running else { return };
        for state in core::mem::take(&mut node.outbox().snapshots) {
            match state.make(Sessions::default()) {
                Ok(taken) => node.on_snapshot_made(taken),
                Err(_) => node.halt("the latest snapshot can be decoded"),
            }
        }
    }

    fn execute(&mut self, number: u64, operation: Operation) -> Result<(), Failure> {
        let (Some(Running { node, client }), Some(rights)) = (&mut self.running, self.member.rights()) else {
            return Err(Failure::NoNode);
        };
        let now = self.clock.paced;
        let acts = match operation {
            _ if operation.encode().len() > MAX_OPERATION_BYTES => return Err(Failure::TooLarge),
            _ if !client.has_capacity() => return Err(Failure::Refused),
            Operation::Get { key } => vec![client.read(now, Some(rights.node), &key, ReadConsistency::Index, number)],
            _ if !rights.may_write => return Err(Failure::ReadOnly),
            _ if !may_execute(node, &operation) => return Err(Failure::NotAllowed),
            operation => client.submit(now, node.protocol().leader(), operation, number),
        };
        self.act(acts);
        Ok(())
    }

    fn respond_to_own_client(&mut self) {
        let Some(Running { node, .. }) = &mut self.running else { return };
        let own = Some(node.protocol().id());
        let responses: Vec<ClientResponse> =
            node.outbox().responses.extract_if(.., |it| tab_of(it.client) == own).collect();
        responses.iter().for_each(|response| node.on_response_delivered(response.id));
        responses.into_iter().for_each(|response| self.on_response(response));
    }

    fn on_response(&mut self, response: ClientResponse) {
        if let Some(Running { client, .. }) = self.running.as_mut().filter(|it| it.client.id() == response.client) {
            let acts = client.on_response(self.clock.paced, response.number, response.outcome);
            self.act(acts);
        }
    }

    fn act(&mut self, acts: Vec<ClientAction>) {
        let Some(Running { node, client }) = &mut self.running else { return };
        for act in acts {
            if let Some((number, activity)) = act.activity() {
                let message = Message::Activity(client.id(), number, activity);
                self.member.endpoint.send(self.clock.mono, Address::Host, &message);
            }
            match act {
                ClientAction::Send { to, request, .. } => match (request, to == node.protocol().id()) {
                    (RequestKind::Propose(proposal), true) => node.on_proposals(vec![proposal]),
                    (RequestKind::Read(read), true) => node.on_reads(vec![read]),
                    (RequestKind::Propose(proposal), false) => {
                        self.member.endpoint.send(
                            self.clock.mono,
                            Address::Node(to),
                            &Message::Propose(None, proposal),
                        );
                    }
                    (RequestKind::Read(read), false) => {
                        self.member.endpoint.send(self.clock.mono, Address::Node(to), &Message::Read(None, read));
                    }
                },
                ClientAction::Complete { tag, verdict, answer: response, .. } => {
                    let outcome = match (verdict, response) {
                        (Verdict::Ok, Some(kv::CommandResult::Value(value))) => Ok(value),
                        (Verdict::Ok | Verdict::Failed, _) => Err(Failure::Refused),
                        (Verdict::Unknown | Verdict::Early, _) => Err(Failure::Unknown),
                    };
                    self.outcomes.extend(tag.map(|tag| (tag, outcome)));
                }
            }
        }
    }
}

fn signed(micros: u64) -> i64 {
    i64::try_from(micros).unwrap_or(i64::MAX)
}
