//! Runs a federation's [`Process`] in the node's event loop.
//!
//! Each turn passes packets, the groups' responses and the current time to the process, and executes its output. The
//! API reaches the process through a [`Handle`].

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bytes::Bytes;
use quorumscope_core::driver::ProposeError;
use quorumscope_core::entry::Proposal;
use quorumscope_core::executor::StopReason;
use quorumscope_core::protocols::raft::{self, Raft};
use quorumscope_core::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, TimeDelta};
use quorumscope_federation::cluster::{ClusterState, Decision};
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::node::{self, AgentHost, Group, Request};
use quorumscope_federation::process::{CallResult, Input, Output, Packet, Process};
use quorumscope_federation::types::{AgentId, Seq, decode, encode};
use quorumscope_node::runtime::groups::Groups;
use quorumscope_node::runtime::handle::{self as replica, Command, DEFAULT_TIMEOUT};
use quorumscope_node::runtime::{Event, Extension, GroupId};
use quorumscope_node::storage::disk::Disk;
use tokio::sync::oneshot;

use super::platform::{NativePlatform, NodeContext, runtime_group_id, state_machine};
use super::{CLUSTER, DATA, Replica};

/// Interval between checks for abandoned calls.
const SWEEP_INTERVAL: TimeDelta = TimeDelta::from_millis(200);

/// The API's handle to the event loop.
#[derive(Clone)]
pub(crate) struct Handle {
    /// The replica of each group, indexed by its ID.
    replicas: Arc<[replica::Handle]>,
    /// The request number of the operator's last command.
    last_command: Arc<AtomicU64>,
}

/// The state of a federation node outside its Raft groups.
pub(super) struct ProcessDriver {
    pub(super) process: Process,
    pub(super) context: NodeContext,
    /// Client calls that are waiting for a response from an agent's host.
    pub(super) calls: BTreeMap<(ClientId, RequestNumber), oneshot::Sender<CallResult>>,
    /// Scratch buffer, reused across steps to avoid allocations.
    outputs: Vec<Output>,
    next_sweep: MonoTime,
}

/// A federation node, as seen from its event loop.
pub(crate) struct LocalNode<'a> {
    pub(super) driver: &'a mut ProcessDriver,
    pub(super) groups: &'a mut Groups,
}

impl Handle {
    pub(super) fn new(groups: &Groups) -> Self {
        Self {
            replicas: groups.iter().filter_map(|group| groups.handle(group.id())).collect(),
            last_command: Arc::default(),
        }
    }

    /// Runs `work` on the event loop. Returns `None` if the node has stopped.
    pub(crate) async fn on_event_loop<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut LocalNode<'_>) -> T + Send + 'static,
    ) -> Option<T> {
        self.replicas.first()?.with_extension(|driver, groups| work(&mut LocalNode { driver, groups })).await
    }

    /// Proposes an operator command to a group. If `command` is `None`, performs an empty linearizable read.
    pub(crate) async fn submit(&self, group: GroupId, command: Option<Bytes>) -> Result<Bytes, ProposeError> {
        let replica = self.replicas.get(group.0 as usize).ok_or(ProposeError::Stopped)?;
        let response = match command {
            Some(command) => {
                let number = RequestNumber(self.last_command.fetch_add(1, Relaxed) + 1);
                replica.propose(Proposal::new(ClientId::OPERATOR, number, command), DEFAULT_TIMEOUT).await
            }
            None => replica.query(Command::barrier()).await,
        };
        response?.result.ok_or(ProposeError::LeadershipLost)
    }
}

impl ProcessDriver {
    pub(super) fn new(process: Process, context: NodeContext) -> Self {
        Self { process, context, calls: BTreeMap::new(), outputs: Vec::new(), next_sweep: MonoTime(0) }
    }
}

impl Extension<Raft> for ProcessDriver {
    fn on_turn(&mut self, groups: &mut Groups, events: &mut Vec<Event>) {
        let mut node = LocalNode { driver: self, groups };
        node.step(Input::Turn);
        for event in events.drain(..) {
            node.on_event(event);
        }
        node.step(Input::Time);
        node.cancel_abandoned_calls();
    }

    fn next_deadline(&self) -> Option<MonoTime> {
        Some(self.process.next_deadline())
    }

    fn admits(&self, from: NodeId, raft: &Raft, message: &raft::Message) -> bool {
        self.process.admits(from, raft, message)
    }
}

impl LocalNode<'_> {
    /// The current monotonic time and log time.
    pub(crate) fn now(&self) -> quorumscope_core::types::Now {
        self.groups.clock.now()
    }

    /// This node's agent host.
    pub(crate) fn agent_host(&self) -> &AgentHost {
        self.driver.process.agent_host()
    }

    /// The local replica of the cluster group's state. `None` unless this node is a voter.
    pub(crate) fn cluster(&self) -> Option<&ClusterState> {
        let Replica::Cluster(group, _) = state_machine(self.groups, CLUSTER)? else { return None };
        if self.is_voter() { Some(group.state()) } else { None }
    }

    /// The most recent decisions about an agent that this replica has applied.
    pub(crate) fn recent_decisions(&self, agent: AgentId) -> Option<&VecDeque<(LogIndex, Decision)>> {
        let Replica::Cluster(_, decision_log) = state_machine(self.groups, CLUSTER)? else { return None };
        decision_log.by_agent.get(&agent)
    }

    /// The sequence number of an agent's last record in the local replica.
    pub(crate) fn last_record(&self, agent: AgentId) -> Seq {
        self.data().map_or(Seq(0), |data| data.seq(agent))
    }

    /// The local replica of the data group's state.
    pub(crate) fn data(&self) -> Option<&DataGroup> {
        let Replica::Data(group) = state_machine(self.groups, DATA)? else { return None };
        Some(group)
    }

    pub(crate) fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.groups.get(group)?.protocol().leader()
    }

    pub(crate) fn disks(&self) -> Vec<Disk> {
        self.groups.iter().map(|group| group.disk().clone()).collect()
    }

    /// Retries a request until a host responds or the receiver is dropped. Replaces a pending call with the same
    /// number.
    pub(crate) fn call(&mut self, request: Request, accepts_stale: bool) -> oneshot::Receiver<CallResult> {
        let (result_sender, result_receiver) = oneshot::channel();
        self.driver.calls.insert((request.client, request.number), result_sender);
        self.step(Input::Call { request, accepts_stale });
        result_receiver
    }

    pub(super) fn platform(&self) -> NativePlatform<'_> {
        NativePlatform { groups: self.groups, context: &self.driver.context }
    }

    /// Passes one input to the process and executes its output.
    pub(super) fn step(&mut self, input: Input) {
        let now = self.now();
        let mut outputs = std::mem::take(&mut self.driver.outputs);
        let platform = NativePlatform { groups: self.groups, context: &self.driver.context };
        self.driver.process.step(now, input, &platform, &mut outputs);
        for output in outputs.drain(..) {
            self.handle_output(output);
        }
        self.driver.outputs = outputs;
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Message(from, bytes) => {
                if let Some(packet) = decode(&bytes) {
                    self.step(Input::Packet(from, packet));
                }
            }
            // The operator's request has timed out.
            Event::Response(ClientId::OPERATOR, ..) => {}
            Event::Response(client, number, outcome) => self.step(Input::Response(client, number, outcome)),
            Event::Applied(id) => {
                if let Some(group) = Group::ALL.get(id.0 as usize) {
                    self.step(Input::Applied(*group));
                }
            }
        }
    }

    /// Cancels calls whose clients have disconnected.
    fn cancel_abandoned_calls(&mut self) {
        let now = self.now().mono;
        if now >= self.driver.next_sweep {
            self.driver.next_sweep = now + SWEEP_INTERVAL;
            let abandoned_calls: Vec<_> =
                self.driver.calls.extract_if(.., |_, response| response.is_closed()).collect();
            for ((client, number), _) in abandoned_calls {
                self.step(Input::Cancel(client, number));
            }
        }
    }

    fn handle_output(&mut self, output: Output) {
        match output {
            // Behind a snapshot on a slow link, a probe would make a healthy node look dead.
            Output::Send(to, packet @ Packet::Node(node::Message::Probe(_))) => {
                self.groups.send_urgent(to, encode(&packet));
            }
            Output::Send(to, packet) => self.groups.send(to, encode(&packet)),
            Output::Submit(group, input) => self.groups.submit(runtime_group_id(group), input),
            Output::Respond(client, number, result) => {
                if let Some(result_sender) = self.driver.calls.remove(&(client, number)) {
                    // The client may have disconnected.
                    let _ = result_sender.send(result);
                }
            }
            Output::Install(name, program) => self.driver.context.installed.clone().install(name, program),
            Output::Note(node::Event::Rejected(rejection)) => {
                self.groups.fail(&StopReason::JoinRejected(rejection.to_string()))
            }
            // Debug level only, because a host may start thousands of agents at once.
            Output::Note(event @ node::Event::Serving(..)) => tracing::debug!("{event}"),
            Output::Note(event) => tracing::info!("{event}"),
            Output::VotersChanged => {
                let voters = self.driver.process.voters();
                self.groups.admit_only(voters.to_vec());
                let voters: Vec<_> = voters.iter().map(NodeId::to_string).collect();
                tracing::info!(?voters, "the voter set changed");
            }
        }
    }
}
