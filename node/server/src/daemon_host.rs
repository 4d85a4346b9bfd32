//! Executes the page's commands on daemons that run in other processes.
//!
//! A daemon only reports to the relay and takes no orders from it. So this host acts as an operator would: it sends
//! requests and injects faults through the REST API, and asks the daemons' supervisor to kill and start processes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::{
    Body, Command, ConditionKind, Direction, DropReason, Endpoint, OperationResult, Record, RequestError, Verdict,
};
use quorumscope_core::types::{NodeId, RecordId, RequestNumber};
use quorumscope_core::wire::{Capability, ClusterInfo, ErrorCode, Frame, Problem, Records, links_between};
use quorumscope_node::net::link::{LinkEvent, RelayAddress, RelayLink};
use quorumscope_node::os::clock::Clock;
use quorumscope_node::setup::config::{ClientConfig, NodeConfig};
use serde_json::json;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use crate::Daemon;
use crate::api::client::{Client, ClientError};
use crate::host::CLIENT;

/// The number of REST clients, and so of concurrent operations.
const CLIENT_COUNT: usize = 8;

/// How long a client retries an operation.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(20);

/// How long an admin request may delay the next command.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(5);

const UNSUPPORTED_OPERATION: &str = "the operation must be a set, a get or a delete";

/// An action on a daemon's process that the page has requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessAction {
    /// Send SIGKILL.
    Kill,
    /// Start the daemon again from its data directory.
    Start,
}

/// A request to the supervisor of the daemons.
#[derive(Debug)]
pub struct ProcessRequest {
    /// The daemon.
    pub node: NodeId,
    /// The requested action.
    pub action: ProcessAction,
    /// Receives the result. An error is a sentence for the page.
    pub done: oneshot::Sender<Result<(), String>>,
}

/// An operation that has ended, and the client that is free again.
struct FinishedOperation {
    client: Client,
    number: RequestNumber,
    result: Result<OperationResult, ClientError>,
}

/// The host of a relay room that shows daemons.
pub struct DaemonHost {
    cluster: ClusterInfo,
    /// The base URL of each daemon's REST API.
    endpoints: BTreeMap<NodeId, String>,
    supervisor: mpsc::Sender<ProcessRequest>,
    link: RelayLink,
    clock: Clock,
    /// The daemons that are connected to the relay.
    running_nodes: BTreeSet<NodeId>,
    cut_links: BTreeSet<(Endpoint, Endpoint)>,
    admin: Client,
    idle_clients: Vec<Client>,
    operations: JoinSet<FinishedOperation>,
    last_request: RequestNumber,
    sequence: u64,
    unpublished: Vec<Record>,
}

impl DaemonHost {
    /// Creates the host for the daemons with these configurations. `client` needs the `admin` permission, and each
    /// daemon needs `node.allow_faults`.
    ///
    /// # Errors
    /// Fails if `daemons` is empty or `client` is invalid.
    pub fn new(
        daemons: &[NodeConfig],
        client: &ClientConfig,
        relay: RelayAddress,
        supervisor: mpsc::Sender<ProcessRequest>,
    ) -> Result<Self, ClientError> {
        let first = daemons.first().ok_or_else(|| ClientError::Config("the cluster has no nodes".into()))?;
        let members = daemons.iter().flat_map(|daemon| &daemon.cluster.members);
        let endpoints: BTreeMap<_, _> = members.filter_map(|member| Some((member.id, member.api.clone()?))).collect();
        // The file does not list nodes that were added later.
        let client = &ClientConfig { endpoints: endpoints.values().cloned().collect(), ..client.clone() };

        let mut abilities = vec![Capability::Propose, Capability::Crash, Capability::Links];
        if !first.cluster.protocol.is_byzantine() {
            abilities.push(Capability::Snapshot);
        }
        let nodes = endpoints.keys().copied().collect();
        let cluster = ClusterInfo { nodes, clients: vec![CLIENT], abilities, ..Daemon::describe(first) };

        Ok(Self {
            admin: Client::new(client, ADMIN_TIMEOUT)?,
            idle_clients: (0..CLIENT_COUNT)
                .map(|_| Client::new(client, OPERATION_TIMEOUT))
                .collect::<Result<_, _>>()?,
            link: RelayLink::spawn(relay, cluster.epoch_unix_us),
            clock: Clock::since_epoch(cluster.epoch_unix_us),
            cluster,
            endpoints,
            supervisor,
            running_nodes: BTreeSet::new(),
            cut_links: BTreeSet::new(),
            operations: JoinSet::new(),
            last_request: RequestNumber(0),
            sequence: 0,
            unpublished: Vec::new(),
        })
    }

    /// The cluster that the relay's room must watch.
    #[must_use]
    pub fn cluster(&self) -> &ClusterInfo {
        &self.cluster
    }

    /// Executes commands until the future is dropped.
    pub async fn run(mut self) {
        loop {
            self.publish();
            tokio::select! {
                event = self.link.socket.events.recv() => match event {
                    Some(LinkEvent::Up) => {
                        self.link.is_up = true;
                        // The relay lists the connected daemons next.
                        self.running_nodes.clear();
                    }
                    Some(LinkEvent::Down) => self.link.on_down(),
                    Some(LinkEvent::Frame(frame)) => self.on_frame(frame).await,
                    None => return,
                },
                Some(Ok(finished)) = self.operations.join_next() => self.on_finished(finished),
            }
        }
    }

    async fn on_frame(&mut self, frame: Frame) {
        match frame {
            Frame::Command { number, command } => {
                let problem = self.execute(command).await.err();
                self.publish();
                self.link.send(&Frame::Done { number, problem });
            }
            Frame::Joined(node) => self.on_joined(node).await,
            Frame::Left(node) => {
                self.running_nodes.remove(&node);
            }
            Frame::Resync { round } => {
                self.publish();
                let at = self.clock.global(self.clock.now().mono);
                self.link.send(&Frame::Records(Records { round: Some(round), at, records: Vec::new() }));
            }
            Frame::Probe { sent, .. } => {
                self.publish();
                self.link.reply_to_probe(sent, self.clock.global(self.clock.now().mono), Vec::new());
            }
            // The daemons' messages do not pass through the relay.
            _ => {}
        }
    }

    /// A restarted daemon has forgotten its injected faults.
    async fn on_joined(&mut self, node: NodeId) {
        self.running_nodes.insert(node);
        if !self.cut_links.is_empty()
            && let Err(problem) = self.inject_cuts(node).await
        {
            self.record(Some(node), None, Body::ConditionChanged { kind: ConditionKind::Notice, text: problem.text });
        }
    }

    async fn execute(&mut self, command: Command) -> Result<(), Problem> {
        match command {
            Command::Propose { to, operation } => return self.propose(to, &operation),
            Command::Crash(node) => return self.ask_supervisor(node, ProcessAction::Kill).await,
            Command::Restart(node) => return self.ask_supervisor(node, ProcessAction::Start).await,
            Command::Snapshot(node) => {
                return self.send_admin_request(node, Method::POST, "/raft/snapshot", String::new()).await;
            }
            Command::Cut(Direction { from: from @ Endpoint::Node(sender), to: to @ Endpoint::Node(receiver) }) => {
                self.endpoint(sender)?;
                self.endpoint(receiver)?;
                self.cut_links.insert((from, to));
            }
            Command::HealLink(Direction { from, to }) => {
                self.cut_links.remove(&(from, to));
            }
            Command::Partition(groups) => {
                for node in groups.iter().flatten() {
                    self.endpoint(*node)?;
                }
                self.cut_links = links_between(&groups, &self.cluster.nodes);
            }
            Command::Heal => self.cut_links.clear(),
            _ => {
                return Err(
                    ErrorCode::NotSupported.with_message("the page cannot do this to daemons; use `quorumscope serve`")
                );
            }
        }
        // The relay records the cuts, together with the connections that the daemons miss.
        self.link.send(&Frame::Links { cut: self.cut_links.iter().copied().collect() });

        // Every daemon is tried, and the first error is returned.
        let mut result = Ok(());
        for node in self.running_nodes.clone() {
            result = result.and(self.inject_cuts(node).await);
        }
        result
    }

    async fn ask_supervisor(&mut self, node: NodeId, action: ProcessAction) -> Result<(), Problem> {
        let (done, result) = oneshot::channel();
        // If the supervisor has stopped, `done` is dropped.
        drop(self.supervisor.send(ProcessRequest { node, action, done }).await);
        let result = result.await.map_err(|_| ErrorCode::ShuttingDown.with_message("the cluster is stopping"))?;
        if action == ProcessAction::Kill && result.is_ok() {
            self.running_nodes.remove(&node);
        }
        result.map_err(|reason| ErrorCode::WrongState.with_message(reason))
    }

    async fn inject_cuts(&mut self, node: NodeId) -> Result<(), Problem> {
        let outgoing = self.cut_links.iter().filter(|(from, _)| *from == Endpoint::Node(node));
        let unreachable_peers: Vec<String> = outgoing.map(|(_, to)| to.to_string()).collect();
        self.send_admin_request(node, Method::PUT, "/faults", json!({ "cut": unreachable_peers }).to_string()).await
    }

    async fn send_admin_request(
        &mut self,
        node: NodeId,
        method: Method,
        path: &str,
        body: String,
    ) -> Result<(), Problem> {
        let failed = |reason: String| ErrorCode::WrongState.with_message(format!("{path} failed on {node}: {reason}"));
        let client = self.admin.with_endpoints(vec![self.endpoint(node)?]);
        let mut client = client.ok_or_else(|| failed("its API does not use TLS".into()))?;
        client.request(method, path, body).await.map(drop).map_err(|error| failed(error.to_string()))
    }

    /// Starts an operation. The records show its first attempt and its result, but not the client's retries.
    fn propose(&mut self, to: Option<NodeId>, operation: &[u8]) -> Result<(), Problem> {
        let operation =
            Operation::decode(operation).ok_or_else(|| ErrorCode::Malformed.with_message(UNSUPPORTED_OPERATION))?;
        let to = to.or_else(|| self.default_target());
        let to = to.ok_or_else(|| ErrorCode::WrongState.with_message("all nodes are down; restart one"))?;
        let endpoint = self.endpoint(to)?;
        let busy = || ErrorCode::Busy.with_message("too many operations are pending; wait for one to complete");
        let mut client = self.idle_clients.pop().ok_or_else(busy)?;
        client.set_target(&endpoint);

        self.last_request.0 += 1;
        let number = self.last_request;
        let request_sent =
            Body::RequestSent { client: CLIENT, number, to, operation: Arc::new(operation.clone().into()), attempt: 1 };
        let message = self.record(None, None, request_sent);
        if self.running_nodes.contains(&to) {
            self.record(Some(to), Some(message), Body::Delivered { message });
        } else {
            self.record(None, Some(message), Body::Dropped { message, reason: DropReason::NoConnection });
        }
        self.operations.spawn(async move {
            let result = execute_operation(&mut client, operation).await;
            FinishedOperation { client, number, result }
        });
        Ok(())
    }

    /// The running daemon that the next client last used, or else the first running one.
    fn default_target(&self) -> Option<NodeId> {
        let last_endpoint = self.idle_clients.last().map(Client::target);
        for node in &self.running_nodes {
            if self.endpoints.get(node).map(String::as_str) == last_endpoint {
                return Some(*node);
            }
        }
        self.running_nodes.first().copied()
    }

    fn on_finished(&mut self, FinishedOperation { client, number, result }: FinishedOperation) {
        self.idle_clients.push(client);
        let (verdict, result) = match result {
            Ok(result) => (Verdict::Ok, result),
            Err(error) => {
                let verdict = if matches!(error, ClientError::Unknown(_)) { Verdict::Unknown } else { Verdict::Failed };
                (verdict, OperationResult::Error(RequestError::Node(error.to_string())))
            }
        };
        self.record(None, None, Body::RequestCompleted { client: CLIENT, number, verdict, result });
    }

    fn endpoint(&self, node: NodeId) -> Result<String, Problem> {
        let unknown = || ErrorCode::UnknownNode.with_message(format!("there is no {node} in this cluster"));
        self.endpoints.get(&node).cloned().ok_or_else(unknown)
    }

    fn record(&mut self, node: Option<NodeId>, cause: Option<RecordId>, body: Body) -> RecordId {
        self.sequence += 1;
        let id = RecordId { origin: NodeId(0), sequence: self.sequence };
        let mono = self.clock.now().mono;
        self.unpublished.push(Record {
            id,
            cause,
            at: self.clock.global(mono),
            node,
            mono,
            body,
            evaluations: Vec::new(),
        });
        id
    }

    fn publish(&mut self) {
        self.link.publish(&mut self.unpublished, self.clock.global(self.clock.now().mono));
    }
}

/// Executes an operation, and returns its result.
async fn execute_operation(client: &mut Client, operation: Operation) -> Result<OperationResult, ClientError> {
    match operation {
        Operation::Get { key } => client.get(&key, ReadConsistency::Index).await.map(OperationResult::value),
        Operation::Set { key, value } => client.set(&key, &value, None).await.map(|_| OperationResult::Done),
        Operation::Delete { key } => client.delete(&key).await.map(|_| OperationResult::Done),
        _ => Err(ClientError::Config(UNSUPPORTED_OPERATION.into())),
    }
}
