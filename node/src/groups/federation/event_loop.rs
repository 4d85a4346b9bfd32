//! The event loop of a federation node.
//!
//! Each iteration passes packets and the current time to the groups and the [`Process`], then executes their output.
//! The API accesses the loop through a [`Handle`].

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quorumscope_core::entry::Proposal;
use quorumscope_core::protocol::{self, Outcome, ReadRequest};
use quorumscope_core::types::{ClientId, LogIndex, MonoTime, NodeId, RequestNumber, TimeDelta};
use quorumscope_federation::cluster::{ClusterState, Decision};
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::node::{AgentHost, Event, Group, Request};
use quorumscope_federation::process::{CallResult, Input, Output, Process};
use quorumscope_federation::types::{AgentId, Seq, decode};
use tokio::sync::{mpsc, oneshot};

use super::platform::{NativePlatform, NodeContext, id_of};
use super::{CLUSTER, DATA, Replica};
use crate::groups::{self, GroupId, Groups};
use crate::os::clock::Clock;

/// Capacity of the event loop's request queue. Callers wait while it is full.
const CONTROL_QUEUE: usize = 4_096;

/// Interval between checks for abandoned requests.
const SWEEP_INTERVAL: TimeDelta = TimeDelta::from_millis(200);

type Control = Box<dyn FnOnce(&mut EventLoop) + Send>;

/// The API's handle to the event loop.
#[derive(Clone)]
pub(crate) struct Handle(mpsc::Sender<Control>);

/// The state of a running federation node.
pub(crate) struct EventLoop {
    pub(crate) clock: Clock,
    pub(super) process: Process,
    pub(super) groups: Groups<Replica>,
    pub(super) site: NodeContext,
    /// Client calls that are waiting for a response from an agent's host.
    pub(super) calls: BTreeMap<(ClientId, RequestNumber), oneshot::Sender<CallResult>>,
    /// The API's pending commands and reads, and the last request number used.
    pending: (BTreeMap<RequestNumber, oneshot::Sender<Outcome>>, u64),
    /// Scratch buffer, reused across steps to avoid allocations.
    outputs: Vec<Output>,
    next_sweep: MonoTime,
    /// A fatal error that ends the event loop.
    failure: Option<String>,
}

impl Handle {
    /// Runs `work` on the event loop. Returns `None` if the loop has stopped.
    pub(crate) async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut EventLoop) -> T + Send + 'static,
    ) -> Option<T> {
        let (done, result) = oneshot::channel();
        self.0.send(Box::new(move |event_loop| drop(done.send(work(event_loop))))).await.ok()?;
        result.await.ok()
    }
}

impl EventLoop {
    /// Returns a handle and the event loop's future, which resolves to the reason that the node stopped.
    pub(super) fn start(
        clock: Clock,
        process: Process,
        mut groups: Groups<Replica>,
        site: NodeContext,
    ) -> (Handle, impl Future<Output = String>) {
        // These nodes' clocks also determine the groups' time.
        groups.admit_only(process.voters().to_vec());
        let (control, controls) = mpsc::channel(CONTROL_QUEUE);
        let (calls, asked, outputs, next_sweep, failure) = Default::default();
        let event_loop = Self { clock, process, groups, site, calls, pending: asked, outputs, next_sweep, failure };
        (Handle(control), event_loop.run(controls))
    }

    /// This node's agent host.
    pub(crate) fn node(&self) -> &AgentHost {
        self.process.node()
    }

    /// The local replica of the cluster group's state. `None` unless this node is a voter.
    pub(crate) fn cluster(&self) -> Option<&ClusterState> {
        let Replica::Cluster(group, _) = self.groups.get(CLUSTER)?.machine() else { return None };
        self.is_voter().then(|| group.state())
    }

    /// The most recent decisions about an agent that this replica has applied.
    pub(crate) fn reasons(&self, agent: AgentId) -> Option<&VecDeque<(LogIndex, Decision)>> {
        let Replica::Cluster(_, reasons) = self.groups.get(CLUSTER)?.machine() else { return None };
        reasons.0.get(&agent)
    }

    /// The sequence number of an agent's last record in the local replica.
    pub(crate) fn last_record(&self, agent: AgentId) -> Seq {
        self.data().map_or(Seq(0), |data| data.seq(agent))
    }

    /// The local replica of the data group's state.
    pub(crate) fn data(&self) -> Option<&DataGroup> {
        let Replica::Data(group) = self.groups.get(DATA)?.machine() else { return None };
        Some(group)
    }

    pub(crate) fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.groups.get(group)?.raft().leader()
    }

    pub(crate) fn disks(&self) -> Vec<crate::storage::disk::Disk> {
        self.groups.iter().map(|(_, group)| group.disk().clone()).collect()
    }

    /// Proposes an operator command to a group. If `command` is `None`, performs an empty linearizable read.
    pub(crate) fn ask(&mut self, group: GroupId, command: Option<Bytes>) -> oneshot::Receiver<Outcome> {
        self.pending.1 += 1;
        let (client, number, (response, outcome)) =
            (ClientId::OPERATOR, RequestNumber(self.pending.1), oneshot::channel());
        let input = match command {
            Some(command) => protocol::Input::Propose(vec![Proposal::new(client, number, command)]),
            None => protocol::Input::Read(vec![ReadRequest::linearizable(client, number, Bytes::new())]),
        };
        if self.groups.submit(group, input) {
            self.pending.0.insert(number, response);
        }
        outcome
    }

    /// Retries a request until a host responds or the receiver is dropped. Replaces a pending call
    /// with the same number.
    pub(crate) fn call(&mut self, request: Request, takes_stale: bool) -> oneshot::Receiver<CallResult> {
        let (response, answered) = oneshot::channel();
        self.calls.insert((request.client, request.number), response);
        self.step(Input::Call { request, takes_stale });
        answered
    }

    pub(super) fn platform(&self) -> NativePlatform<'_> {
        NativePlatform(&self.groups, &self.site)
    }

    /// Passes one input to the process and executes its output.
    pub(super) fn step(&mut self, input: Input) {
        let mut outputs = std::mem::take(&mut self.outputs);
        self.process.step(self.clock.now(), input, &NativePlatform(&self.groups, &self.site), &mut outputs);
        outputs.drain(..).for_each(|output| self.handle_outputs(output));
        self.outputs = outputs;
    }

    async fn run(mut self, mut controls: mpsc::Receiver<Control>) -> String {
        let mut events = Vec::new();
        loop {
            tokio::select! {
                () = self.groups.wait(Some(self.process.next_deadline())) => {}
                Some(control) = controls.recv() => control(&mut self),
            }
            std::iter::from_fn(|| controls.try_recv().ok()).take(CONTROL_QUEUE).for_each(|control| control(&mut self));
            self.groups.turn_admitting(&mut events, |from, raft, message| self.process.admits(from, raft, message));
            self.step(Input::Turn);
            events.drain(..).for_each(|event| self.on_event(event));
            self.step(Input::Time);
            self.sweep();
            if let Some(failure) = self.failure.take() {
                return failure;
            }
        }
    }

    fn on_event(&mut self, event: groups::Event) {
        match event {
            groups::Event::Message(from, bytes) => {
                decode(&bytes).into_iter().for_each(|packet| self.step(Input::Packet(from, packet)));
            }
            groups::Event::Response(_, ClientId::OPERATOR, number, outcome) => {
                // The client may have disconnected.
                drop(self.pending.0.remove(&number).map(|response| response.send(outcome)));
            }
            groups::Event::Response(_, client, number, outcome) => self.step(Input::Response(client, number, outcome)),
            groups::Event::Applied(id) => {
                Group::ALL.get(id.0 as usize).into_iter().for_each(|group| self.step(Input::Applied(*group)));
            }
            groups::Event::Operator(..) => {}
            groups::Event::Fatal(_, fact) => self.failure = Some(fact),
        }
    }

    /// Cancels requests whose clients have disconnected.
    fn sweep(&mut self) {
        let now = self.clock.now().mono;
        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP_INTERVAL;
            self.pending.0.retain(|_, response| !response.is_closed());
            let gone: Vec<_> =
                self.calls.iter().filter(|(_, response)| response.is_closed()).map(|(key, _)| *key).collect();
            for (client, number) in gone {
                self.calls.remove(&(client, number));
                self.step(Input::Cancel(client, number));
            }
        }
    }

    fn handle_outputs(&mut self, output: Output) {
        match output {
            Output::Send(to, packet) => drop(self.groups.send(to, &packet)),
            Output::Submit(group, input) => drop(self.groups.submit(id_of(group), input)),
            // The client may have disconnected.
            Output::Respond(client, number, answered) => {
                drop(self.calls.remove(&(client, number)).map(|response| response.send(answered)));
            }
            Output::Install(name, program) => self.site.installed.clone().install(name, program),
            Output::Note(Event::Rejected(rejection)) => self.failure = Some(rejection.to_string()),
            // Debug level only, because a host may start thousands of agents at once.
            Output::Note(event @ Event::Serving(..)) => tracing::debug!("{event}"),
            Output::Note(event) => tracing::info!("{event}"),
            Output::VotersChanged => {
                self.groups.admit_only(self.process.voters().to_vec());
                let voters: Vec<_> = self.process.voters().iter().map(NodeId::to_string).collect();
                tracing::info!(?voters, "the voters have changed");
            }
        }
    }
}
