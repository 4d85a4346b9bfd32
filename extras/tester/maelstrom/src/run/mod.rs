//! The event loop of one run.
//!
//! A run has three phases. First, all nodes respond to `init`. Next come the scenario's requests and `faults`. Finally,
//! the `closing` phase demands progress.

mod closing;
mod faults;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher as _;

use quorumscope_core::sim::Queue;
use quorumscope_core::types::{Digest, Time, TimeDelta};
use serde_json::Value;
use siphasher::sip::SipHasher13;

use super::agenda::{StepId, StepQueue, Transition};
use super::budget::MessageBudget;
use super::clients::{Clients, is_success};
use super::journal::{ClientIndex, DeliveryStatus, Event, Header, Journal, Message, NodeIndex, Operation, Response};
use super::nemesis::{Episode, FaultSource, Nemesis};
use super::network::{Network, Route};
use super::output::OutputStreams;
use super::scenario::Scenario;
use super::wire::{self, Destination, INIT_ID};
use super::{HostError, Hosts, Input, NodeFailure, NodeUnderTest, RaftRequest, SYNC_TIME};
use closing::Closing;

/// The timeout for `init_ok`, as in Maelstrom.
const INIT_TIMEOUT_SECONDS: u64 = 10;

/// The timeout for a client request, as in Maelstrom.
const CLIENT_TIMEOUT: TimeDelta = TimeDelta::from_secs(1);

/// The settings of a run that are not part of its scenario.
#[derive(Clone, Copy)]
pub struct RunOptions<'a> {
    /// The faults to add to the scenario.
    pub faults: FaultSource,
    /// The number of messages after which the run is aborted. The default grows with the cluster and the scenario.
    pub max_messages: Option<u64>,
    /// Recognizes a Raft request in a message body, so that faults can follow the elections.
    pub recognize: &'a dyn Fn(&str) -> Option<RaftRequest>,
}

/// A finished run.
#[derive(Clone, Debug)]
pub struct FinishedRun {
    /// The recorded events.
    pub journal: Journal,
    /// The requests and all generated faults. Replaying this reproduces the run.
    pub scenario: Scenario,
    /// The episodes that generated the faults, in order.
    pub episodes: Vec<Episode>,
}

/// Runs a scenario.
///
/// If a node violates the Maelstrom protocol or the run exceeds its budget, the run ends and the journal records why.
///
/// # Errors
/// Fails if `hosts` does.
pub fn run(
    header: Header,
    scenario: &Scenario,
    options: RunOptions<'_>,
    hosts: &mut dyn Hosts,
) -> Result<FinishedRun, HostError> {
    let mut run = Run {
        hosts,
        recognize: options.recognize,
        slots: (0..scenario.nodes).map(|_| NodeSlot::default()).collect(),
        network: Network::new(scenario),
        held_messages: BTreeMap::new(),
        clients: Clients::default(),
        queue: Queue::default(),
        step_queue: StepQueue::new(&scenario.steps),
        nemesis: Nemesis::new(scenario, options.faults),
        budget: MessageBudget::new(scenario, options.max_messages),
        journal: Journal::new(header),
        scenario: scenario.clone(),
        phase: Phase::Starting,
        now: Time(0),
    };

    match run.run_event_loop() {
        Ok(()) | Err(StopReason::Done) => {}
        Err(StopReason::Misbehaviour(node, text)) => {
            let is_restarting = run.node_mut(node).is_restarting();
            run.record(Event::Misbehaviour { node, text, is_restarting });
        }
        Err(StopReason::Aborted(text)) => run.record(Event::Aborted(text)),
        Err(StopReason::Error(error)) => return Err(error),
    }

    run.record(Event::End);
    run.scenario.steps = run.step_queue.steps().cloned().chain(run.network.generated_steps).collect();
    run.scenario.steps.sort_by_key(|step| step.at);
    let episodes = run.nemesis.map(|nemesis| nemesis.played_episodes).unwrap_or_default();
    Ok(FinishedRun { journal: run.journal, scenario: run.scenario, episodes })
}

impl FinishedRun {
    /// A hash of every message, request and fault with its time. It leaves out stderr and files, which may contain
    /// addresses, paths and thread ids.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let mut hasher = SipHasher13::new();
        for entry in &self.journal.entries {
            match &entry.event {
                Event::Stderr { .. } | Event::DataLoss { .. } => {}
                Event::Misbehaviour { node, .. } => hasher.write(format!("{} {node}", entry.at).as_bytes()),
                _ => hasher.write(entry.to_string().as_bytes()),
            }
        }
        Digest(hasher.finish())
    }
}

struct Run<'a> {
    hosts: &'a mut dyn Hosts,
    recognize: &'a dyn Fn(&str) -> Option<RaftRequest>,
    slots: Vec<NodeSlot>,
    network: Network,
    /// The messages that each active `Action::Hold` will deliver, with their receivers.
    held_messages: BTreeMap<StepId, Vec<(NodeIndex, Delivery)>>,
    clients: Clients,
    queue: Queue<QueuedEvent>,
    step_queue: StepQueue,
    nemesis: Option<Nemesis>,
    budget: MessageBudget,
    journal: Journal,
    /// The parameters of the run. `step_queue` has its current steps.
    scenario: Scenario,
    phase: Phase,
    now: Time,
}

/// The state of one node, which outlives its processes.
#[derive(Default)]
struct NodeSlot {
    /// `None` while the node is down.
    process: Option<Box<dyn NodeUnderTest>>,
    /// The number of times that the node has crashed.
    incarnation: u32,
    streams: OutputStreams,
    /// Whether the current process has responded to `init`.
    has_started: bool,
    init_deadline: Option<Time>,
    deadline: Option<Time>,
    /// The number of active faults that pause the node.
    pause_count: u32,
    /// The active steps that keep the node down.
    crashes: BTreeSet<StepId>,
    /// The active steps that will crash the node during its next sync.
    crashes_at_sync: BTreeSet<StepId>,
    /// The lines that arrived while the node was paused or restarting.
    inbox: Vec<Delivery>,
}

/// A line that is in flight to a node's stdin.
struct Delivery {
    line: String,
    /// The index of the journal entry, if the line is a message from a node.
    entry: Option<usize>,
}

enum Phase {
    Starting,
    /// The scenario runs. Its times count from `origin`.
    Running {
        origin: Time,
    },
    Closing(Closing),
}

enum QueuedEvent {
    InitTimeout(NodeIndex),
    Deadline(NodeIndex),
    Arrival(NodeIndex, Delivery),
    DeliverInbox(NodeIndex),
    CrashDuringSync(NodeIndex),
    ClientTimeout(ClientIndex, u64),
    ClosingRequest,
}

/// Where the next event comes from, in order of priority within an instant.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum EventSource {
    EndOfScenario,
    Nemesis,
    StepQueue,
    Queue,
}

/// Why a run ends.
enum StopReason {
    Done,
    Misbehaviour(NodeIndex, String),
    Aborted(String),
    Error(HostError),
}

impl NodeSlot {
    fn is_restarting(&self) -> bool {
        self.incarnation > 0 && !self.has_started
    }
}

impl Run<'_> {
    fn run_event_loop(&mut self) -> Result<(), StopReason> {
        for node in self.nodes() {
            self.start_process(node)?;
        }
        for node in self.nodes() {
            self.send_init(node)?;
        }
        while let Some((at, source)) = self.next_event() {
            self.now = at;
            match source {
                EventSource::EndOfScenario => {
                    if let Some(nemesis) = &mut self.nemesis {
                        self.scenario.outage = nemesis.choose_outage();
                    }
                    self.begin_closing()?;
                }
                EventSource::Nemesis => self.wake_nemesis()?,
                EventSource::StepQueue => match self.step_queue.pop() {
                    Some((Transition::Begin, id, action)) => self.begin_step(id, action)?,
                    Some((Transition::End, id, action)) => self.end_step(id, action)?,
                    None => {}
                },
                EventSource::Queue => self.on_queued_event()?,
            }
        }
        Ok(())
    }

    fn next_event(&self) -> Option<(Time, EventSource)> {
        let queued = self.queue.next_time().map(|at| (at, EventSource::Queue));
        let Phase::Running { origin } = self.phase else { return queued };

        // The scenario, the nemesis and the step queue count their times from `origin`.
        let absolute = |at: Time| origin + TimeDelta(at.0);
        let end = Some((absolute(self.scenario.until), EventSource::EndOfScenario));
        let wake_at = self.nemesis.as_ref().and_then(|nemesis| nemesis.wake_at);
        let nemesis = wake_at.map(|at| (absolute(at), EventSource::Nemesis));
        let step_queue = self.step_queue.next_time().map(|at| (absolute(at), EventSource::StepQueue));
        [end, nemesis, step_queue, queued].into_iter().flatten().min()
    }

    fn wake_nemesis(&mut self) -> Result<(), StopReason> {
        let Some(now) = self.scenario_time() else { return Ok(()) };
        let Some(nemesis) = &mut self.nemesis else { return Ok(()) };
        let Err(end) = nemesis.advance(now, &mut self.step_queue) else { return Ok(()) };
        self.scenario.until = now;
        self.scenario.outage = end.outage;
        self.begin_closing()
    }

    fn on_queued_event(&mut self) -> Result<(), StopReason> {
        let Some((_, event)) = self.queue.pop() else { return Ok(()) };
        match event {
            QueuedEvent::InitTimeout(node) => self.on_init_timeout(node)?,
            QueuedEvent::Deadline(node) => self.on_deadline(node)?,
            QueuedEvent::Arrival(node, delivery) => self.deliver(node, delivery)?,
            QueuedEvent::DeliverInbox(node) => self.deliver_inbox(node)?,
            QueuedEvent::CrashDuringSync(node) => {
                for id in core::mem::take(&mut self.node_mut(node).crashes_at_sync) {
                    self.crash(node, id)?;
                }
            }
            QueuedEvent::ClientTimeout(client, id) => {
                if let Some(operation) = self.clients.end_request(client, id) {
                    self.complete_request(client, id, operation, None, Response::Timeout);
                }
            }
            QueuedEvent::ClosingRequest => self.send_closing_request()?,
        }
        Ok(())
    }

    fn start_process(&mut self, node: NodeIndex) -> Result<(), StopReason> {
        let incarnation = self.node_mut(node).incarnation;
        self.node_mut(node).process = Some(self.hosts.start(node, incarnation).map_err(StopReason::Error)?);
        Ok(())
    }

    fn send_init(&mut self, node: NodeIndex) -> Result<(), StopReason> {
        self.start_init_timeout(node);
        let body = wire::init_body(node, self.scenario.nodes);
        let line = wire::format_envelope(0, "c0", node, &body);
        self.step_node(node, Input::Line(&line))
    }

    fn start_init_timeout(&mut self, node: NodeIndex) {
        let deadline = self.now + TimeDelta::from_secs(INIT_TIMEOUT_SECONDS);
        self.node_mut(node).init_deadline = Some(deadline);
        self.queue.push(deadline, QueuedEvent::InitTimeout(node));
    }

    fn on_init_timeout(&mut self, node: NodeIndex) -> Result<(), StopReason> {
        let now = self.now;
        let slot = self.node_mut(node);
        let is_late = !slot.has_started && slot.pause_count == 0 && slot.init_deadline == Some(now);
        if !is_late {
            return Ok(());
        }
        let Some(process) = &mut slot.process else { return Ok(()) };
        let output_at_exit = process.step(now, Input::End).stdout;
        let text = slot.streams.describe_init_timeout(node, INIT_TIMEOUT_SECONDS, &output_at_exit);
        Err(StopReason::Misbehaviour(node, text))
    }

    fn on_deadline(&mut self, node: NodeIndex) -> Result<(), StopReason> {
        let now = self.now;
        let slot = self.node_mut(node);
        let is_due = slot.deadline.is_some_and(|deadline| deadline <= now);
        if slot.pause_count > 0 || !is_due {
            return Ok(());
        }
        slot.deadline = None;
        self.step_node(node, Input::Nothing)
    }

    fn deliver(&mut self, node: NodeIndex, delivery: Delivery) -> Result<(), StopReason> {
        let slot = self.node_mut(node);
        let is_up = slot.process.is_some();
        if is_up && (slot.pause_count > 0 || slot.is_restarting()) {
            slot.inbox.push(delivery);
            return Ok(());
        }
        if let Some(entry) = delivery.entry {
            let status = if is_up { DeliveryStatus::Delivered(self.now) } else { DeliveryStatus::Down };
            self.journal.set_delivery_status(entry, status);
        }
        self.step_node(node, Input::Line(&delivery.line))
    }

    fn deliver_inbox(&mut self, node: NodeIndex) -> Result<(), StopReason> {
        for delivery in core::mem::take(&mut self.node_mut(node).inbox) {
            self.deliver(node, delivery)?;
        }
        Ok(())
    }

    /// Lets a node take a step, unless it is down, and routes what it wrote.
    fn step_node(&mut self, node: NodeIndex, input: Input<'_>) -> Result<(), StopReason> {
        let now = self.now;
        let slot = &mut self.slots[node.0 as usize];
        let Some(process) = &mut slot.process else { return Ok(()) };
        let output = process.step(now, input);
        if output.began_sync && !slot.crashes_at_sync.is_empty() {
            // Other threads get time to respond before the sync completes.
            self.queue.push(now + TimeDelta(SYNC_TIME.0 / 2), QueuedEvent::CrashDuringSync(node));
        }

        let stderr_lines = slot.streams.push_stderr(&output.stderr, output.failure.is_some());
        let stdout_lines = slot.streams.push_stdout(now, &output.stdout);

        let deadline = output.next_wakeup.map(|wakeup| wakeup.max(now + TimeDelta(1)));
        if slot.deadline != deadline {
            slot.deadline = deadline;
            if let Some(deadline) = deadline {
                self.queue.push(deadline, QueuedEvent::Deadline(node));
            }
        }

        for text in stderr_lines {
            self.record(Event::Stderr { node, text });
        }
        let Some(stdout_lines) = stdout_lines else { return Err(self.stop_reason(node, &NodeFailure::OutputFlood)) };
        for line in stdout_lines {
            self.on_line(node, &line)?;
        }
        match output.failure {
            Some(failure) => Err(self.stop_reason(node, &failure)),
            None => Ok(()),
        }
    }

    /// Returns how a node's failure ends the run.
    fn stop_reason(&mut self, node: NodeIndex, failure: &NodeFailure) -> StopReason {
        let text = self.node_mut(node).streams.describe_failure(node, failure);
        if matches!(failure, NodeFailure::Unsupported(_) | NodeFailure::Inconclusive(_)) {
            StopReason::Aborted(text)
        } else {
            StopReason::Misbehaviour(node, text)
        }
    }

    fn on_line(&mut self, node: NodeIndex, text: &str) -> Result<(), StopReason> {
        let misbehaviour = |description: String| {
            StopReason::Misbehaviour(
                node,
                format!("{node} {description}. The line: {}", wire::sanitize_for_quote(text)),
            )
        };
        let line = wire::parse_line(text, self.scenario.nodes).map_err(misbehaviour)?;
        let client = match line.dest {
            Destination::Node(to) => return self.route_message(node, to, &line.src, &line.body),
            Destination::Client(client) => client,
        };
        let Some(id) = line.body["in_reply_to"].as_u64() else {
            return Err(misbehaviour("replied to a client without in_reply_to. Set it to the request's msg_id".into()));
        };

        // A restarting node may respond to old requests while it replays its log.
        let is_replaying = self.node_mut(node).is_restarting() && id != INIT_ID;
        if !self.node_mut(node).has_started && !is_replaying {
            if id != INIT_ID || line.body["type"] != "init_ok" {
                return Err(misbehaviour(format!(
                    "must first reply to init with type init_ok and in_reply_to {INIT_ID}"
                )));
            }
            self.on_init_ok(node);
            return Ok(());
        }

        // A response after the client's timeout is ignored and is not an error.
        let Some(operation) = self.clients.end_request(client, id) else { return Ok(()) };
        let response = wire::parse_response(&line.body, operation).map_err(misbehaviour)?;
        self.complete_request(client, id, operation, Some(node), response);
        Ok(())
    }

    /// Handles a node's `init_ok`. The scenario starts once all nodes have sent theirs.
    fn on_init_ok(&mut self, node: NodeIndex) {
        self.node_mut(node).has_started = true;
        self.queue.push_urgent(self.now, QueuedEvent::DeliverInbox(node));
        if matches!(self.phase, Phase::Starting) && self.slots.iter().all(|slot| slot.has_started) {
            self.phase = Phase::Running { origin: self.now };
        }
    }

    fn route_message(&mut self, from: NodeIndex, to: NodeIndex, src: &str, body: &Value) -> Result<(), StopReason> {
        let kind = body["type"].to_string();
        let body = body.to_string();
        self.budget.charge(self.now, &kind, body.len() + src.len()).map_err(StopReason::Aborted)?;

        let mut is_dropped = false;
        if let Some(now) = self.scenario_time()
            && let Some(nemesis) = &mut self.nemesis
        {
            is_dropped = nemesis.on_message(now, (from, to), (self.recognize)(&body));
            self.network.is_lossy = nemesis.is_lossy();
        }

        let entry = self.journal.entries.len();
        let delivery = Delivery { line: wire::format_envelope(entry, src, to, &body), entry: Some(entry) };
        let route = self.network.send(self.scenario_time(), (from, to), is_dropped);
        match route {
            Ok(Route::Arrives(latency)) => self.queue.push(self.now + latency, QueuedEvent::Arrival(to, delivery)),
            Ok(Route::Held(id)) => self.held_messages.entry(id).or_default().push((to, delivery)),
            Err(_) => {}
        }
        let status = route.err().unwrap_or(DeliveryStatus::InFlight);
        self.record(Event::Message(Message { from, to, body, status, is_duplicate: false }));
        Ok(())
    }

    fn send_request(&mut self, node: NodeIndex, operation: Operation) -> Result<(), StopReason> {
        let (client, id) = self.clients.begin_request(operation);
        if let Phase::Closing(closing) = &mut self.phase {
            closing.pending_id = id;
        }
        let body = wire::request_body(id, operation);
        let line = wire::format_envelope(self.journal.entries.len(), &client.to_string(), node, &body);
        self.record(Event::Request { client, id, node, operation });
        self.queue.push(self.now + CLIENT_TIMEOUT, QueuedEvent::ClientTimeout(client, id));
        self.deliver(node, Delivery { line, entry: None })
    }

    /// Records the outcome of a request. In the closing phase, also schedules the next request.
    fn complete_request(
        &mut self,
        client: ClientIndex,
        id: u64,
        operation: Operation,
        node: Option<NodeIndex>,
        response: Response,
    ) {
        let is_served = is_success(operation, &response);
        self.record(Event::Outcome { client, id, node, response });
        if is_served
            && let Some(now) = self.scenario_time()
            && let Some(nemesis) = &mut self.nemesis
        {
            nemesis.on_success(now, operation);
        }
        self.on_closing_outcome(id, is_served);
    }

    /// The time on the scenario's clock, while the scenario runs.
    fn scenario_time(&self) -> Option<Time> {
        match self.phase {
            Phase::Running { origin } => Some(Time((self.now - origin).0)),
            Phase::Starting | Phase::Closing(_) => None,
        }
    }

    fn nodes(&self) -> impl Iterator<Item = NodeIndex> + use<> {
        (0..self.scenario.nodes).map(NodeIndex)
    }

    fn node_mut(&mut self, node: NodeIndex) -> &mut NodeSlot {
        &mut self.slots[node.0 as usize]
    }

    fn record(&mut self, event: Event) {
        self.journal.push(self.now, event);
    }
}
