//! The clients of a chaos run and their recorded histories.
//!
//! A [`Client`] sets, deletes and reads a few shared keys, and a [`Recorder`] stores the history. `UniqueWrites` has
//! one writer of unique keys per node, so a paused leader cannot hide that another node accepts writes again.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use quorumscope_core::machine::kv::Operation;
use quorumscope_core::types::{ClientId, RequestNumber, Time};
use quorumscope_harness::cluster::{self, Cluster};
use quorumscope_harness::http::{Connection, Reply, RequestError};
use quorumscope_lab::check::linearizable::{self, History, Verdict};

use super::ChaosRng;

/// The timeout of one request.
pub const TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of attempts per operation.
const MAX_ATTEMPTS: usize = 8;
/// A client waits this long between attempts.
const BACK_OFF: Duration = Duration::from_millis(25);
/// The lifetime of a one-off session, short enough that some replays come after it.
const ONE_OFF_SESSION_MS: u64 = 3_000;
/// The number of recent writes that a client may replay.
const MAX_REPLAYABLE_WRITES: usize = 128;
/// The linearizability checker's step budget for one round.
const CHECKER_STEP_BUDGET: u64 = 10_000_000;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A history that threads share. The lock gives its events their real-time order, so they need no timestamps.
#[derive(Debug, Default)]
pub struct Recorder {
    history: Mutex<History>,
}

/// What a client learned about an operation.
enum ClientOutcome {
    /// The operation took effect and returned this value.
    Response(Option<String>),
    /// The write took effect, but the response omits the value that it replaced.
    Acknowledged,
    Rejected,
    Unknown,
}

impl Recorder {
    /// The checker needs the replaced value to complete a write. A write that is acknowledged without it stays pending,
    /// and a *witness* proves that it took effect in time: a get over the same interval that returns the written value.
    fn record(&self, client: u64, operation: Operation, perform: impl FnOnce() -> ClientOutcome) {
        let client = ClientId(client);
        let written = if let Operation::Set { value, .. } = &operation { Some(value.clone()) } else { None };
        let witness = self.invoke(client, Operation::Get { key: operation.key().into() });
        let number = self.invoke(client, operation);
        let outcome = perform();

        let mut history = lock(&self.history);
        if !matches!(outcome, ClientOutcome::Acknowledged) {
            history.reject(client, witness);
        }
        match outcome {
            ClientOutcome::Response(value) => history.respond(Time(0), client, number, value.as_deref()),
            ClientOutcome::Acknowledged => history.respond(Time(0), client, witness, written.as_deref()),
            ClientOutcome::Rejected => history.reject(client, number),
            ClientOutcome::Unknown => {}
        }
    }

    fn invoke(&self, client: ClientId, operation: Operation) -> RequestNumber {
        let mut history = lock(&self.history);
        let number = RequestNumber(history.len() + 1);
        history.invoke(Time(0), client, number, operation.into());
        number
    }

    pub(super) fn record_final_read(&self, key: &str, read: impl FnOnce() -> Option<String>) {
        self.record(0, Operation::Get { key: key.into() }, || ClientOutcome::Response(read()));
    }

    /// Checks the history for linearizability.
    pub fn verdict(&self) -> Verdict {
        linearizable::check(&lock(&self.history), CHECKER_STEP_BUDGET)
    }

    /// Returns the number of operations that got a response.
    pub fn completed_count(&self) -> usize {
        lock(&self.history).completed_since(Time(0)).filter(|(_, completed_at)| completed_at.is_some()).count()
    }

    /// Returns the number of operations with an unknown outcome.
    pub fn pending_count(&self) -> usize {
        lock(&self.history).completed_since(Time(0)).filter(|(_, completed_at)| completed_at.is_none()).count()
    }
}

/// How a client's writes are deduplicated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionKind {
    /// They are not, so the client never repeats a write with an unknown outcome.
    None,
    /// One session for all writes.
    Ordinary,
    /// A one-off session for each write.
    OneOff,
}

/// A write that a client sends again later, as a faulty proxy would.
#[derive(Clone, Debug)]
struct AcknowledgedWrite {
    request: String,
    headers: String,
    body: String,
    previous: Option<String>,
    revision: Option<u64>,
}

/// A client's retry and read behaviour.
#[derive(Clone, Copy, Debug)]
pub struct ClientStyle {
    /// A client with a session retries writes with an unknown outcome, and replays acknowledged ones.
    pub session: SessionKind,
    /// The consistency level of reads.
    pub read_consistency: &'static str,
}

/// A client of the shared keys. Its session lasts through all rounds.
#[derive(Debug)]
pub struct Client {
    id: u64,
    style: ClientStyle,
    connections: Vec<Connection>,
    session: Option<String>,
    /// The request number of the last write. It keeps increasing across sessions.
    request_number: u64,
    /// The latest writes in a session, newest first.
    replayable: VecDeque<AcknowledgedWrite>,
    rng: ChaosRng,
}

impl Client {
    /// Creates a client that connects to the initial voters.
    pub fn new(cluster: &Cluster, id: u64, style: ClientStyle, seed: u64) -> Self {
        let connections = cluster.nodes().into_iter().map(|node| cluster.connect(node, TIMEOUT)).collect();
        Self {
            id,
            style,
            connections,
            session: None,
            request_number: 1,
            replayable: VecDeque::new(),
            rng: ChaosRng::new(seed),
        }
    }

    pub(super) fn run_until_stopped(
        &mut self,
        recorder: &Recorder,
        keys: &[String],
        pace: Duration,
        is_stopped: impl Fn() -> bool,
    ) {
        while !is_stopped() {
            let key = keys[self.rng.below(keys.len())].clone();
            let operation = match self.rng.below(10) {
                0 => Operation::Delete { key },
                1..5 => Operation::Set { key, value: format!("{}.{}", self.id, self.request_number) },
                _ => Operation::Get { key },
            };
            // Start at a random node, so that a deposed leader gets the chance to respond.
            let node = self.rng.below(self.connections.len()) as u16 + 1;
            self.perform(recorder, node, operation);
            if !self.replayable.is_empty() && self.rng.below(4) == 0 {
                self.replay_earlier_write(node);
            }
            sleep(self.rng.up_to(pace * 2));
        }
    }

    /// Sends an earlier write again. The history omits the copy, so any effect of it violates linearizability.
    fn replay_earlier_write(&mut self, node: u16) {
        // Two draws favour the newest writes.
        let window = self.rng.below(self.replayable.len()) + 1;
        let write = self.replayable[self.rng.below(window)].clone();
        let (reply, _) = self.send_with_retries(node, &write.request, &write.headers, &write.body, false);
        match reply {
            Some(reply) if reply.status == 200 => {
                let previous = reply.string_field("previous");
                let is_omitted = write.previous.is_some() && self.omits_previous(&reply);
                let is_first_response =
                    (previous == write.previous || is_omitted) && reply.revision() == write.revision;
                assert!(is_first_response, "the cluster applied {write:?} twice: {reply:?}");
            }
            Some(reply) => assert_eq!(reply.status, 409, "a copy of {write:?} got {reply:?}"),
            None => {}
        }
    }

    /// Whether `reply` is that of a retried one-off write, which lacks the replaced value.
    fn omits_previous(&self, reply: &Reply) -> bool {
        self.style.session == SessionKind::OneOff && reply.json()["previous_omitted"].as_bool() == Some(true)
    }

    /// Performs and records an operation. The first attempt goes to `node`.
    pub fn perform(&mut self, recorder: &Recorder, node: u16, operation: Operation) {
        let (request, body) = match &operation {
            Operation::Set { key, value } => (format!("PUT /kv/{key}"), value.clone()),
            Operation::Delete { key } => (format!("DELETE /kv/{key}"), String::new()),
            Operation::Get { key } => {
                (format!("GET /kv/{key}?consistency={}", self.style.read_consistency), String::new())
            }
            Operation::SetFor { .. } | Operation::Update(_) | Operation::Read { .. } => {
                unreachable!("these clients use the plain operations")
            }
        };
        let is_read = matches!(operation, Operation::Get { .. });
        let headers = if is_read { String::new() } else { self.next_write_headers(node) };
        let is_idempotent = is_read || !headers.is_empty();

        recorder.record(self.id, operation, || {
            let (reply, may_have_applied) = self.send_with_retries(node, &request, &headers, &body, is_idempotent);
            match reply {
                Some(reply) if reply.status == 200 || (is_read && reply.status == 404) => {
                    if !headers.is_empty() {
                        let previous = reply.string_field("previous");
                        let revision = reply.revision();
                        self.replayable.push_front(AcknowledgedWrite { request, headers, body, previous, revision });
                        self.replayable.truncate(MAX_REPLAYABLE_WRITES);
                    }
                    if self.omits_previous(&reply) {
                        return ClientOutcome::Acknowledged;
                    }
                    return ClientOutcome::Response(reply.string_field(if is_read { "value" } else { "previous" }));
                }
                Some(reply) if reply.string_field("code").as_deref() == Some("declined") => {
                    return ClientOutcome::Rejected;
                }
                // The session has expired.
                Some(reply) if reply.string_field("code").as_deref() == Some("no-session") => self.session = None,
                Some(reply) => panic!("`{request}` with {headers:?} got {reply:?}"),
                None => {}
            }
            if may_have_applied { ClientOutcome::Unknown } else { ClientOutcome::Rejected }
        });
    }

    /// The session headers of the next write. They are empty while the client has no session.
    fn next_write_headers(&mut self, node: u16) -> String {
        self.request_number += 1;
        let mut number = self.request_number;
        if self.style.session == SessionKind::OneOff {
            self.open_session(node, &format!("POST /sessions?one_off_ms={ONE_OFF_SESSION_MS}"));
            number = 2;
        } else if self.style.session == SessionKind::Ordinary && self.session.is_none() {
            self.open_session(node, "POST /sessions");
        }
        let acknowledged = number - 1;
        let headers =
            |session| format!("Session: {session}\r\nRequest-Number: {number}\r\nAcknowledged: {acknowledged}\r\n");
        self.session.as_ref().map(headers).unwrap_or_default()
    }

    fn open_session(&mut self, node: u16, request: &str) {
        let (reply, _) = self.send_with_retries(node, request, "", "", true);
        self.session = reply.and_then(|reply| reply.string_field("session"));
    }

    /// Returns the definitive response, if any, and whether an attempt with an unknown outcome may have taken effect.
    fn send_with_retries(
        &mut self,
        first_node: u16,
        request: &str,
        headers: &str,
        body: &str,
        is_idempotent: bool,
    ) -> (Option<Reply>, bool) {
        let mut node = first_node;
        let mut may_have_applied = false;
        for _ in 0..MAX_ATTEMPTS {
            let mut leader = None;
            match self.connections[usize::from(node) - 1].request_with_headers(request, headers, body) {
                Ok(reply) if reply.is_rejection() => leader = cluster::node_number(&reply.json()["leader"]),
                Err(RequestError::NotSent) => {}
                Ok(Reply { status: 504, .. }) | Err(RequestError::NoResponse) => may_have_applied = true,
                Ok(reply) => return (Some(reply), may_have_applied),
            }
            if may_have_applied && !is_idempotent {
                break;
            }
            if leader.is_none() {
                sleep(BACK_OFF);
            }
            node = leader.unwrap_or(node % self.connections.len() as u16 + 1);
        }
        (None, may_have_applied)
    }
}

/// The acknowledged writes of unique keys in one round.
#[derive(Debug)]
pub(super) struct UniqueWrites {
    round: usize,
    acknowledged: Mutex<Vec<UniqueWrite>>,
}

#[derive(Debug)]
struct UniqueWrite {
    key: String,
    index: u64,
    started_at: Instant,
    acknowledged_at: Instant,
}

impl UniqueWrites {
    pub(super) fn new(round: usize) -> Self {
        Self { round, acknowledged: Mutex::default() }
    }

    /// Writes new keys to one node until the round ends.
    pub(super) fn write_until_stopped(
        &self,
        node: u16,
        mut connection: Connection,
        pace: Duration,
        is_stopped: impl Fn() -> bool,
    ) {
        for number in 0.. {
            if is_stopped() {
                break;
            }
            let key = format!("unique/{}/{node}/{number}", self.round);
            let started_at = Instant::now();
            match connection.request(&format!("PUT /kv/{key}"), &value_of(&key)) {
                Ok(reply) if reply.status == 200 => {
                    assert_eq!(reply.string_field("previous"), None, "the cluster applied the write of {key} twice");
                    let index = reply.json()["index"].as_u64().or(reply.revision()).expect("a write has an index");
                    let mut acknowledged = lock(&self.acknowledged);
                    acknowledged.push(UniqueWrite { key, index, started_at, acknowledged_at: Instant::now() });
                }
                Ok(reply) => assert!(reply.is_rejection() || reply.status == 504, "the write of {key} got {reply:?}"),
                Err(_) => {}
            }
            sleep(pace);
        }
    }

    /// Returns the time of the first acknowledgement of a write that started at or after `instant`.
    pub(super) fn first_acknowledgement_after(&self, instant: Instant) -> Option<Instant> {
        lock(&self.acknowledged).iter().find(|write| write.started_at >= instant).map(|write| write.acknowledged_at)
    }

    /// The longest time between two acknowledgements.
    pub(super) fn longest_pause(&self) -> Duration {
        lock(&self.acknowledged)
            .windows(2)
            .map(|pair| pair[1].acknowledged_at - pair[0].acknowledged_at)
            .max()
            .unwrap_or_default()
    }

    /// The highest acknowledged index.
    pub(super) fn highest_index(&self) -> u64 {
        lock(&self.acknowledged).iter().map(|write| write.index).max().unwrap_or(0)
    }

    pub(super) fn acknowledged_pairs(&self) -> Vec<(String, String)> {
        lock(&self.acknowledged).iter().map(|write| (write.key.clone(), value_of(&write.key))).collect()
    }
}

fn value_of(key: &str) -> String {
    format!("value of {key}")
}

#[cfg(test)]
#[test]
fn recorder_finds_lost_write_without_replaced_value() {
    let set = |value: &str| Operation::Set { key: "x".into(), value: value.into() };
    for (write, written) in [(set("new"), Some("new")), (Operation::Delete { key: "x".into() }, None)] {
        for read in [written, Some("old")] {
            let recorder = Recorder::default();
            recorder.record(1, set("old"), || ClientOutcome::Response(None));
            recorder.record(1, write.clone(), || ClientOutcome::Acknowledged);
            recorder.record_final_read("x", || read.map(str::to_owned));
            assert_eq!(recorder.verdict() == Verdict::Linearizable, read == written, "{write:?}, then {read:?}");
        }
    }
}
