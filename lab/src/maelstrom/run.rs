//! The event loop of one run.
//!
//! A run has three phases. First, all nodes respond to `init`. Next come the scenario's requests and faults. Finally
//! the faults end, and one client retries the closing requests until all have succeeded or `CLOSING_TIMEOUT` has
//! elapsed.

use std::collections::VecDeque;
use std::hash::Hasher as _;

use quorumscope_core::sim::Queue;
use quorumscope_core::types::{Digest, Time, TimeDelta};
use serde_json::Value;
use siphasher::sip::SipHasher13;

use super::clients::{Clients, closing_requests, is_success};
use super::generate::{self, FaultLevel, PlannedFault};
use super::journal::{ClientIndex, Event, Fate, Fault, Header, Journal, Message, NodeIndex, Operation, Response};
use super::network::Network;
use super::output::{ENTRY_BYTES, Streams};
use super::scenario::{Action, Scenario, Step};
use super::wire::{self, Dest, INIT_ID};
use super::{Input, NodeFailure, NodeUnderTest};

/// The timeout for `init_ok`, as in Maelstrom.
const INIT_SECONDS: u64 = 10;

/// The timeout for a client request, as in Maelstrom.
const CLIENT_TIMEOUT: TimeDelta = TimeDelta::from_secs(1);

/// The timeout for all closing requests. It allows many elections, even with election timeouts of several seconds.
const CLOSING_TIMEOUT: TimeDelta = TimeDelta::from_secs(60);

/// The pause before each closing request.
const CLOSING_PAUSE: TimeDelta = TimeDelta::from_millis(50);

/// The maximum total size of the messages in a journal. Each CPU core keeps one journal in memory.
const JOURNAL_BYTES: usize = 256 << 20;

/// A finished run.
#[derive(Clone, Debug)]
pub struct FinishedRun {
    /// The recorded events.
    pub journal: Journal,
    /// The requests and all generated faults. Running this with [`FaultLevel::None`] reproduces the run.
    pub scenario: Scenario,
}

/// The error for a run that ended without a verdict, although no node misbehaved.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Inconclusive(String);

/// Runs a scenario with one guest per node, adding random faults of intensity `faults` to its steps.
///
/// If a node violates the Maelstrom protocol, the run ends and the journal records the violation.
///
/// # Errors
/// Fails if a node does something that is not supported in virtual time, or if the journal exceeds its size limit.
pub fn run<G: NodeUnderTest>(
    header: Header,
    scenario: &Scenario,
    faults: FaultLevel,
    processes: Vec<G>,
) -> Result<FinishedRun, Inconclusive> {
    let mut run = Run {
        members: processes.into_iter().map(NodeSlot::new).collect(),
        network: Network::new(scenario, faults),
        clients: Clients::default(),
        queue: Queue::default(),
        journal: Journal::new(header),
        scenario: scenario.clone(),
        faults: Some(faults),
        phase: Phase::Starting,
        now: Time(0),
        leader: (None, NodeIndex(0)),
        bytes: 0,
    };
    match run.play() {
        Ok(()) | Err(Stop::Done) => {}
        Err(Stop::Misbehaviour(node, text)) => run.record(Event::Misbehaviour { node, text }),
        Err(Stop::Inconclusive(text)) => return Err(Inconclusive(text)),
    }
    run.record(Event::End);
    run.scenario.steps.append(&mut run.network.generated);
    run.scenario.steps.sort_by_key(|step| step.at);
    Ok(FinishedRun { journal: run.journal, scenario: run.scenario })
}

impl FinishedRun {
    /// A hash of every message, request and fault with its time. It leaves out stderr, where programs print addresses
    /// and the ids of threads.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let mut hasher = SipHasher13::new();
        for entry in &self.journal.entries {
            match &entry.event {
                Event::Stderr { .. } => {}
                Event::Misbehaviour { node, .. } => hasher.write(format!("{} {node}", entry.at).as_bytes()),
                _ => hasher.write(entry.to_string().as_bytes()),
            }
        }
        Digest(hasher.finish())
    }
}

struct Run<G> {
    members: Vec<NodeSlot<G>>,
    network: Network,
    clients: Clients,
    queue: Queue<Due>,
    journal: Journal,
    scenario: Scenario,
    /// The intensity of the cuts and pauses; `None` once they have been generated.
    faults: Option<FaultLevel>,
    phase: Phase,
    now: Time,
    /// The presumed leader and its term: the node that sent entries with the highest term or, without such messages,
    /// the last node that served a client.
    leader: (Option<u64>, NodeIndex),
    /// The size of the journal's messages.
    bytes: usize,
}

/// One node.
struct NodeSlot<G> {
    process: G,
    streams: Streams,
    has_started: bool,
    deadline: Option<Time>,
    /// The number of active faults that pause the node.
    pauses: u32,
    /// The lines that arrived while the node was paused.
    held: Vec<Delivery>,
}

/// A line for a node.
struct Delivery {
    line: String,
    /// The index of the journal entry, if the line is a message from a node.
    entry: Option<usize>,
}

enum Phase {
    Starting,
    /// The scenario runs. Its times count from `origin`.
    Playing {
        origin: Time,
    },
    /// The faults are over. `awaited` is the id of the last closing request.
    Closing {
        left: VecDeque<Operation>,
        awaited: u64,
    },
}

enum Due {
    InitTimeout,
    Deadline(NodeIndex),
    Arrival(NodeIndex, Delivery),
    Begin(Action),
    PlannedFault(Box<PlannedFault>),
    Finish(Action),
    ClientTimeout(ClientIndex, u64),
    Heal,
    ClosingRequest,
    End,
}

/// Why a run ends.
enum Stop {
    Done,
    Misbehaviour(NodeIndex, String),
    Inconclusive(String),
}

impl<G> NodeSlot<G> {
    fn new(process: G) -> Self {
        Self { process, streams: Streams::default(), has_started: false, deadline: None, pauses: 0, held: Vec::new() }
    }
}

impl<G: NodeUnderTest> Run<G> {
    fn play(&mut self) -> Result<(), Stop> {
        for node in self.nodes() {
            let line = wire::envelope(0, "c0", node, &wire::init(node, self.scenario.nodes));
            self.queue.push(self.now, Due::Arrival(node, Delivery { line, entry: None }));
        }
        self.queue.push(self.now + TimeDelta::from_secs(INIT_SECONDS), Due::InitTimeout);
        while let Some((at, due)) = self.queue.pop() {
            self.now = at;
            self.on_due(due)?;
        }
        Ok(())
    }

    fn on_due(&mut self, due: Due) -> Result<(), Stop> {
        match due {
            Due::InitTimeout => self.on_init_timeout(),
            Due::Deadline(node) => self.on_deadline(node),
            Due::Arrival(node, delivery) => self.deliver(node, delivery),
            Due::Begin(action) => self.begin(action),
            Due::PlannedFault(aimed) => self.resolve_fault(&aimed),
            Due::Finish(action) => self.finish(&action),
            Due::ClientTimeout(client, id) => match self.clients.end(client, id) {
                Some(operation) => self.conclude(client, id, operation, None, Response::Timeout),
                None => Ok(()),
            },
            Due::Heal => self.heal(),
            Due::ClosingRequest => self.send_closing_request(),
            Due::End => Err(Stop::Done),
        }
    }

    fn on_init_timeout(&mut self) -> Result<(), Stop> {
        let Some(node) = self.nodes().find(|node| !self.member(*node).has_started) else { return Ok(()) };
        let (now, member) = (self.now, self.member(node));
        let at_exit = member.process.step(now, Input::End).stdout;
        Err(Stop::Misbehaviour(node, member.streams.describe_silence(node, INIT_SECONDS, &at_exit)))
    }

    fn on_deadline(&mut self, node: NodeIndex) -> Result<(), Stop> {
        let (now, member) = (self.now, self.member(node));
        let is_due = member.pauses == 0 && member.deadline.take_if(|deadline| *deadline <= now).is_some();
        if is_due { self.step(node, Input::Nothing) } else { Ok(()) }
    }

    fn deliver(&mut self, node: NodeIndex, delivery: Delivery) -> Result<(), Stop> {
        if self.member(node).pauses > 0 {
            self.member(node).held.push(delivery);
            return Ok(());
        }
        if let Some(entry) = delivery.entry {
            self.journal.settle(entry, Fate::Delivered(self.now));
        }
        self.step(node, Input::Line(&delivery.line))
    }

    /// Lets a node take a step, and routes what it wrote.
    fn step(&mut self, node: NodeIndex, input: Input<'_>) -> Result<(), Stop> {
        let (now, member) = (self.now, self.member(node));
        let output = member.process.step(now, input);
        let log = member.streams.log(&output.stderr, output.failure.is_some());
        let lines = member.streams.lines(now, &output.stdout);
        let next = output.next.map(|next| next.max(now + TimeDelta(1)));
        if core::mem::replace(&mut member.deadline, next) != next
            && let Some(next) = next
        {
            self.queue.push(next, Due::Deadline(node));
        }
        for text in log {
            self.record(Event::Stderr { node, text });
        }
        let trouble = if lines.is_some() { output.failure } else { Some(NodeFailure::Floods) };
        for line in lines.unwrap_or_default() {
            self.on_line(node, &line)?;
        }
        let Some(trouble) = trouble else { return Ok(()) };
        let text = self.member(node).streams.describe_failure(node, &trouble);
        Err(if matches!(trouble, NodeFailure::Unsupported(_)) {
            Stop::Inconclusive(text)
        } else {
            Stop::Misbehaviour(node, text)
        })
    }

    fn on_line(&mut self, node: NodeIndex, text: &str) -> Result<(), Stop> {
        let blame =
            |what: String| Stop::Misbehaviour(node, format!("{node} {what}. The line: {}", wire::shortened(text)));
        let line = wire::read(text, self.scenario.nodes).map_err(blame)?;
        let client = match line.dest {
            Dest::Node(to) => return self.send(node, to, &line.src, &line.body),
            Dest::Client(client) => client,
        };
        let Some(id) = line.body["in_reply_to"].as_u64() else {
            return Err(blame("replied to a client without in_reply_to. Set it to the request's msg_id".into()));
        };
        if !self.member(node).has_started {
            if id != INIT_ID || line.body["type"] != "init_ok" {
                return Err(blame(format!("must first reply to init with type init_ok and in_reply_to {INIT_ID}")));
            }
            self.on_init_ok(node);
            return Ok(());
        }
        // A response after the client's timeout is ignored and is not an error.
        let Some(operation) = self.clients.end(client, id) else { return Ok(()) };
        let response = wire::parse_response(&line.body, operation).map_err(blame)?;
        self.conclude(client, id, operation, Some(node), response)
    }

    /// The last `init_ok` starts the scenario.
    fn on_init_ok(&mut self, node: NodeIndex) {
        self.member(node).has_started = true;
        if self.members.iter().all(|member| member.has_started) {
            self.phase = Phase::Playing { origin: self.now };
            // Queue steps as urgent, so that generated and replayed faults have the same order within an instant.
            for step in &self.scenario.steps {
                self.queue.push_urgent(self.now + TimeDelta(step.at.0), Due::Begin(step.action.clone()));
            }
            self.queue.push_urgent(self.now + TimeDelta(self.scenario.until.0), Due::Heal);
        }
    }

    fn send(&mut self, from: NodeIndex, to: NodeIndex, src: &str, body: &Value) -> Result<(), Stop> {
        let term = wire::leader_term(body);
        if term > self.leader.0 {
            self.leader = (term, from);
        }
        let body = body.to_string();
        self.bytes += body.len() + src.len() + ENTRY_BYTES;
        if self.bytes > JOURNAL_BYTES {
            let (most, seconds) = (JOURNAL_BYTES >> 20, self.now.0 / 1_000_000);
            let text =
                format!("the nodes sent {most} MiB in {seconds} s, which is the limit for a run: shorten --until");
            return Err(Stop::Inconclusive(text));
        }
        let entry = self.journal.entries.len();
        let fate = match self.network.send(self.scenario_time(), (from, to)) {
            Ok(takes) => {
                let delivery = Delivery { line: wire::envelope(entry, src, to, &body), entry: Some(entry) };
                self.queue.push(self.now + takes, Due::Arrival(to, delivery));
                Fate::InFlight
            }
            Err(fate) => fate,
        };
        self.record(Event::Message(Message { from, to, body, fate, is_copy: false }));
        Ok(())
    }

    fn send_request(&mut self, node: NodeIndex, operation: Operation) -> Result<(), Stop> {
        let (client, id) = self.clients.begin(operation);
        if let Phase::Closing { awaited, .. } = &mut self.phase {
            *awaited = id;
        }
        let line = wire::envelope(self.journal.entries.len(), &client.to_string(), node, &wire::request(id, operation));
        self.record(Event::Request { client, id, node, operation });
        self.queue.push(self.now + CLIENT_TIMEOUT, Due::ClientTimeout(client, id));
        self.deliver(node, Delivery { line, entry: None })
    }

    /// Records the outcome of a request. In the closing phase, also schedules the next request.
    fn conclude(
        &mut self,
        client: ClientIndex,
        id: u64,
        operation: Operation,
        node: Option<NodeIndex>,
        response: Response,
    ) -> Result<(), Stop> {
        let served_by = node.filter(|_| is_success(operation, &response));
        self.record(Event::Outcome { client, id, node, response });
        if let Some(node) = served_by {
            self.on_success(node);
        }
        if let Phase::Closing { left, awaited } = &mut self.phase
            && *awaited == id
        {
            left.pop_front_if(|_| served_by.is_some());
            self.queue.push(self.now + CLOSING_PAUSE, Due::ClosingRequest);
        }
        Ok(())
    }

    fn on_success(&mut self, node: NodeIndex) {
        if self.leader.0.is_none() {
            self.leader.1 = node;
        }
        let Some((now, faults)) = self.scenario_time().zip(self.faults.take()) else { return };
        for (at, aimed) in generate::plan_faults(&self.scenario, faults, now) {
            self.queue.push_urgent(self.now + (at - now), Due::PlannedFault(Box::new(aimed)));
        }
    }

    /// Chooses the targets of a generated fault, records it as a step, and starts it.
    fn resolve_fault(&mut self, aimed: &PlannedFault) -> Result<(), Stop> {
        let action = aimed.resolve(self.scenario.nodes, self.leader.1);
        let Some((at, action)) = self.scenario_time().zip(action) else { return Ok(()) };
        self.scenario.steps.push(Step { at, action: action.clone() });
        self.begin(action)
    }

    fn begin(&mut self, action: Action) -> Result<(), Stop> {
        let lasts = match &action {
            Action::Request(node, operation) => return self.send_request(*node, *operation),
            // `Network::new` has already loaded the losses and delays.
            Action::MessageFault(_) => return Ok(()),
            Action::Cut(links, lasts) => {
                let cut = self.network.set_cut(links, true);
                self.record(Event::Fault(Fault::Cut(cut)));
                lasts
            }
            Action::Pause(nodes, lasts) => {
                for node in nodes {
                    self.pause(*node);
                }
                lasts
            }
        };
        self.queue.push(self.now + *lasts, Due::Finish(action));
        Ok(())
    }

    fn finish(&mut self, action: &Action) -> Result<(), Stop> {
        match action {
            _ if self.scenario_time().is_none() => {}
            Action::Request(..) | Action::MessageFault(_) => {}
            Action::Cut(links, _) => {
                let cut = self.network.set_cut(links, false);
                self.record(Event::Fault(Fault::Cut(cut)));
            }
            Action::Pause(nodes, _) => {
                for node in nodes {
                    self.member(*node).pauses -= 1;
                    if self.member(*node).pauses == 0 {
                        self.record(Event::Fault(Fault::Resume(*node)));
                        self.resume(*node)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn pause(&mut self, node: NodeIndex) {
        let member = self.member(node);
        member.pauses += 1;
        if member.pauses == 1 {
            member.process.set_paused(true);
            self.record(Event::Fault(Fault::Pause(node)));
        }
    }

    /// Resumes a node: fires its expired timers first, then delivers the lines that arrived during the pause.
    fn resume(&mut self, node: NodeIndex) -> Result<(), Stop> {
        self.member(node).process.set_paused(false);
        self.on_deadline(node)?;
        core::mem::take(&mut self.member(node).held).into_iter().try_for_each(|delivery| self.deliver(node, delivery))
    }

    fn heal(&mut self) -> Result<(), Stop> {
        self.phase = Phase::Closing { left: closing_requests(&self.scenario), awaited: INIT_ID };
        self.record(Event::Heal);
        self.queue.push(self.now + CLOSING_PAUSE, Due::ClosingRequest);
        self.queue.push(self.now + CLOSING_TIMEOUT, Due::End);
        for node in self.nodes() {
            if core::mem::take(&mut self.member(node).pauses) > 0 {
                self.resume(node)?;
            }
        }
        Ok(())
    }

    /// Sends the next closing request. Nodes are tried round-robin, because a follower need not forward requests.
    fn send_closing_request(&mut self) -> Result<(), Stop> {
        let Phase::Closing { left, awaited } = &self.phase else { return Ok(()) };
        let node = NodeIndex((awaited % u64::from(self.scenario.nodes)) as u32);
        self.send_request(node, *left.front().ok_or(Stop::Done)?)
    }

    /// The time on the scenario's clock, while the scenario runs.
    fn scenario_time(&self) -> Option<Time> {
        match self.phase {
            Phase::Playing { origin } => Some(Time((self.now - origin).0)),
            Phase::Starting | Phase::Closing { .. } => None,
        }
    }

    fn nodes(&self) -> impl Iterator<Item = NodeIndex> + use<G> {
        (0..self.scenario.nodes).map(NodeIndex)
    }

    fn member(&mut self, node: NodeIndex) -> &mut NodeSlot<G> {
        &mut self.members[node.0 as usize]
    }

    fn record(&mut self, event: Event) {
        self.journal.push(self.now, event);
    }
}
