//! One node of a federation, without I/O.
//!
//! An [`AgentHost`] hosts agents, probes other nodes, and performs the leader's duties if it leads the cluster group.
//! It is driven by a [`Process`](crate::process::Process), which calls [`AgentHost::tick`] when the clock reaches
//! [`AgentHost::next_tick`], passes messages to [`AgentHost::receive`], calls [`AgentHost::run_leader_duties`],
//! [`AgentHost::deliver_messages`] and [`AgentHost::begin_turn`], and executes the resulting [`Effect`]s.
//!
//! A node persists only its incarnation number. It obtains its lease through a linearizable read of its [`LocalView`].
//! The lease protects only local reads; writes are fenced by the data group.
//!
//! A node trusts every message. The process is responsible for authorizing the senders.

mod copy;
mod deliver;
mod gateway;
mod lead;
mod link;
mod message;
mod reach;
mod region;
mod turn;
mod voters;

use std::collections::BTreeMap;
use std::sync::Arc;

use quorumscope_core::types::{Incarnation, MonoTime, NodeId};

pub use message::{Effect, Event, Group, GroupRequest, Message, MigrationStep, Reply, Request};
pub use region::GlobalConfig;
pub use voters::is_allowed_before_acceptance;

use crate::agent::{MAX_MESSAGE_BYTES, Runtime};
use crate::cluster::{Assignment, ClusterRejection, Command, Health, LocalView};
use crate::detector::{Detector, Verdict};
use crate::join::JoinRequest;
use crate::rules::{Rule, Rules};
use crate::topology::{GossipState, Timing, Topology};
use crate::types::{AgentId, ProcessId, Version, decode};
use copy::{AgentCopy, Context, reply};
use deliver::Deliveries;
use gateway::Gateway;
use lead::Leadership;
use link::{CompletedRequest, GroupClient, Topic};
use reach::Reachability;
use region::GlobalLease;
use turn::Turn;
use voters::VoterView;

/// The settings of a node.
#[derive(Clone, Debug)]
pub struct Config {
    /// The node's ID.
    pub id: NodeId,
    /// The initial voters of the cluster group, sorted.
    pub cluster_voters: Vec<NodeId>,
    /// The initial voters of the data group, sorted. After a membership change, both groups have the same voters.
    pub data_voters: Vec<NodeId>,
    /// The node's join request. `None` for a founder.
    pub application: Option<Box<JoinRequest>>,
    /// The cluster's timing parameters.
    pub timing: Timing,
    /// The enabled rules.
    pub rules: Rules,
    /// The runtime that executes agent programs.
    pub runtime: Arc<dyn Runtime>,
}

/// The node's registration status with the cluster group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Registration {
    Joining,
    Starting,
    Started,
    /// The node has resigned and is waiting for the data group to become reachable.
    Stranded,
    Rejected,
}

/// The in-memory state of a running node.
#[derive(Clone, Debug)]
pub struct AgentHost {
    config: Config,
    /// The latest scheduler version that this node supports. Only simulations lower it.
    pub supported_version: Version,
    process: ProcessId,
    registration: Registration,
    lease_end: MonoTime,
    /// Whether the lease was valid at the last tick or renewal. Only used if the rule `clock-per-read` is off.
    had_lease: bool,
    next_renewal: MonoTime,
    next_tick: MonoTime,
    copies: BTreeMap<AgentId, AgentCopy>,
    group_client: GroupClient,
    detector: Detector,
    /// The nodes on which the detector had a verdict at the last tick.
    suspected_nodes: Vec<NodeId>,
    gossip: GossipState,
    /// Empty unless the topology is gossip.
    gossip_peers: Vec<NodeId>,
    leadership: Option<Leadership>,
    deliveries: Deliveries,
    turn: Turn,
    reachability: Reachability,
    voter_view: VoterView,
    global_lease: GlobalLease,
    gateway: Option<Gateway>,
}

impl AgentHost {
    /// Starts the node. `start` must be higher than on any previous start of this node.
    #[must_use]
    pub fn start(config: Config, start: Incarnation, now: MonoTime) -> Self {
        Self {
            supported_version: Version::LATEST,
            process: ProcessId { start, deaths: 0, disk: 0 },
            registration: if config.application.is_some() { Registration::Joining } else { Registration::Starting },
            lease_end: now,
            had_lease: false,
            next_renewal: now,
            next_tick: now,
            copies: BTreeMap::new(),
            group_client: GroupClient::new(start, config.cluster_voters.clone(), config.data_voters.clone()),
            detector: Detector::new(config.id, config.timing.detection, config.timing.lease, config.rules, now),
            suspected_nodes: Vec::new(),
            gossip: GossipState::default(),
            gossip_peers: Vec::new(),
            leadership: None,
            deliveries: Deliveries::default(),
            turn: Turn::default(),
            reachability: Reachability::default(),
            voter_view: VoterView::default(),
            global_lease: GlobalLease::default(),
            gateway: None,
            config,
        }
    }

    /// Returns the node's current process ID.
    #[must_use]
    pub fn process(&self) -> ProcessId {
        self.process
    }

    /// Returns the agents that have a copy in this node's memory.
    pub fn copies(&self) -> impl Iterator<Item = AgentId> {
        self.copies.iter().filter(|(_, copy)| copy.has_memory()).map(|(agent, _)| *agent)
    }

    /// Returns the expiry time of the node's latest lease.
    #[must_use]
    pub fn lease_end(&self) -> MonoTime {
        self.lease_end
    }

    /// Returns the node's failure detector.
    #[must_use]
    pub fn detector(&self) -> &Detector {
        &self.detector
    }

    /// Returns when the next tick is due. Ticks are periodic, so that the node can detect its own pauses.
    #[must_use]
    pub fn next_tick(&self) -> MonoTime {
        self.next_tick
    }

    /// Returns the program name of `agent`, if this node has a copy of it.
    #[must_use]
    pub fn program_of(&self, agent: AgentId) -> Option<&str> {
        self.copies.get(&agent).map(AgentCopy::program)
    }

    /// Runs the periodic work: retries, probes, lease renewal and the hosted agents.
    pub fn tick(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        self.next_tick = now + self.config.timing.tick_interval();
        self.had_lease = now < self.lease_end;
        self.group_client.tick(now, out);
        self.detect_failures(now, out);
        self.check_data_group_reachability(now, out);
        self.renew_global_lease(now, out);
        self.maintain_region(now, out);
        self.renew_lease(now, out);

        // Normally only the log promotes a standby. With that rule off, the local detector's suspicion suffices.
        let suspected_nodes =
            if self.config.rules.on(Rule::DecideByLog) { Vec::new() } else { self.suspected_nodes.clone() };
        let (copies, mut cx) = self.context(now, out);
        for copy in copies.values_mut() {
            copy.promote_standby(&suspected_nodes, &mut cx);
            copy.tick(&mut cx);
        }
    }

    /// Handles a message. `from` is ignored for client requests.
    pub fn receive(&mut self, now: MonoTime, from: NodeId, message: Message, out: &mut Vec<Effect>) {
        match message {
            Message::Probe(probe) => {
                let has_lease = now < self.lease_end;
                if let Some((to, response)) = self.detector.receive(now, from, probe, has_lease) {
                    out.push(Effect::Send(to, Message::Probe(response)));
                }
            }
            Message::Rumours(verdicts) => {
                for verdict in verdicts {
                    let is_new = self.gossip.record(verdict);
                    if is_new {
                        out.push(Effect::Note(Event::Gossiped(verdict)));
                    }
                }
            }
            Message::ViewChanged => self.renew_lease_now(now, out),
            Message::ProbeDataGroup => self.on_data_probe_request(now, from, out),
            Message::DataGroupReachable => self.on_peer_reached_data_group(now),
            Message::Voters(voters) => self.on_voters_announced(now, &voters),
            Message::Request(request) => {
                let (copies, mut cx) = self.context(now, out);
                match copies.get_mut(&request.agent) {
                    _ if request.bytes.len() > MAX_MESSAGE_BYTES => reply(&request, Reply::TooLarge, &mut cx),
                    Some(copy) => copy.on_request(request, &mut cx),
                    None => reply(&request, Reply::Elsewhere(None), &mut cx),
                }
            }
            Message::Response { start, number, outcome } => {
                if let Some(completed) = self.group_client.on_response(now, start, number, outcome, out) {
                    self.on_request_completed(now, completed, out);
                }
            }
        }
    }

    /// Passes a group's response to the part of the node that sent the request.
    fn on_request_completed(&mut self, now: MonoTime, completed: CompletedRequest, out: &mut Vec<Effect>) {
        let CompletedRequest { topic, first_sent, response } = completed;
        match topic {
            Topic::Registration => self.on_registration(now, decode(&response), out),
            Topic::View => {
                if let Some(view) = decode::<Option<LocalView>>(&response).flatten() {
                    self.on_view(now, first_sent, view, out);
                }
                self.renew_lease(now, out);
            }
            Topic::History(agent) => {
                let (copies, mut cx) = self.context(now, out);
                if let Some(copy) = copies.get_mut(&agent) {
                    copy.on_response(&response, &mut cx);
                }
            }
            Topic::DataTask(task) => self.on_task_response(now, task, &response, out),
            Topic::GlobalView => self.on_global_view(first_sent, &response),
            Topic::Mirror | Topic::Region => self.on_region_response(now, topic, &response, out),
            Topic::Voters => self.on_voters_read(first_sent, &response),
            Topic::Reachability => self.on_data_probe_succeeded(now, out),
            Topic::MembershipApplied(_)
            | Topic::Report(_)
            | Topic::Health(_)
            | Topic::Resign
            | Topic::Version
            | Topic::Done(_) => {}
        }
    }

    /// Sends the probes that are due, and reports and gossips the verdicts of the detector.
    fn detect_failures(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        self.detector.tick(now, |to, probe| out.push(Effect::Send(to, Message::Probe(probe))));

        let verdicts: Vec<Verdict> = self.detector.verdicts().collect();
        for verdict in &verdicts {
            if !self.suspected_nodes.contains(&verdict.node) {
                out.push(Effect::Note(Event::Detected(*verdict)));
            }
            if self.gossip_peers.is_empty() {
                continue;
            }
            // Gossip the verdict again while it is not in the log, since it may not have reached the leader.
            let is_new = self.gossip.record(*verdict);
            if !is_new && now >= self.next_renewal {
                self.gossip.resend(verdict.node);
            }
        }
        self.suspected_nodes = verdicts.iter().map(|verdict| verdict.node).collect();

        self.gossip
            .tick(now, &self.gossip_peers, |to, verdicts| out.push(Effect::Send(to, Message::Rumours(verdicts))));
    }

    fn renew_lease_now(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        self.next_renewal = now;
        self.renew_lease(now, out);
    }

    /// Sends the next request needed for a lease: `Join`, `Up` or a view read. Only one read is in flight at a time, so
    /// that views arrive in order.
    fn renew_lease(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        let topic = if self.registration == Registration::Started { Topic::View } else { Topic::Registration };
        if now < self.next_renewal || self.group_client.is_in_flight(topic) {
            return;
        }

        self.next_renewal = now + self.config.timing.renewal_interval();
        match (self.registration, &self.config.application) {
            (Registration::Starting, _) if self.is_region_silent(now) => {}
            (Registration::Joining, Some(application)) => {
                self.group_client.send_command(now, topic, &Command::Join(application.clone()), out)
            }
            (Registration::Joining | Registration::Starting, _) => {
                self.group_client.send_command(now, topic, &Command::Up(self.config.id, self.process), out)
            }
            (Registration::Started, _) => self.group_client.send_read(now, topic, &self.config.id, out),
            (Registration::Stranded | Registration::Rejected, _) => {}
        }
    }

    /// Handles the response to `Join` or `Up`. `response` is `None` if it could not be decoded.
    fn on_registration(
        &mut self,
        now: MonoTime,
        response: Option<Result<(), ClusterRejection>>,
        out: &mut Vec<Effect>,
    ) {
        self.registration = match (self.registration, response) {
            (Registration::Joining, Some(Ok(()))) => Registration::Starting,
            (Registration::Starting, Some(Ok(()))) => Registration::Started,
            (Registration::Joining | Registration::Starting, Some(Err(rejection))) => {
                out.push(Effect::Note(Event::Rejected(rejection)));
                Registration::Rejected
            }
            (Registration::Started | Registration::Stranded | Registration::Rejected, _) | (_, None) => return,
        };
        if self.registration == Registration::Started {
            self.voter_view.accepted = true;
        }
        self.renew_lease_now(now, out);
    }

    /// Handles the result of a view read that this node sent at `sent_at`.
    fn on_view(&mut self, now: MonoTime, sent_at: MonoTime, mut view: LocalView, out: &mut Vec<Effect>) {
        self.forward_view(now, &mut view, out);

        // A node that has left or was declared down must not continue as the same process.
        if view.left {
            out.push(Effect::Note(Event::Rejected(ClusterRejection::Left(self.config.id))));
            self.detector.watch(now, &[], &[]);
            return self.become_new_process(now, Registration::Rejected);
        }
        if view.process != self.process || view.health == Health::Down {
            out.push(Effect::Note(Event::FoundDead));
            return self.become_new_process(now, Registration::Starting);
        }

        self.update_lease_from_view(now, sent_at, &view, out);

        // The view determines which nodes this node probes and gossips with.
        self.detector.watch(now, &view.watched, &view.peers);
        self.gossip_peers = if view.topology == Topology::Gossip { view.peers } else { Vec::new() };

        self.forward_data_tasks(now, &view.data_tasks, out);

        // After an upgrade, tell the cluster group that this node supports a newer scheduler.
        let is_report_outdated = view.reported_version.is_some_and(|version| version < self.supported_version);
        if is_report_outdated && !view.quarantined {
            let report = Command::SupportsVersion(self.config.id, self.supported_version);
            self.group_client.send_command(now, Topic::Version, &report, out);
        }

        self.apply_assignments(now, view.assignments, out);
    }

    /// Extends the lease if the node is up. A suspected node tries to refute the suspicion instead.
    fn update_lease_from_view(&mut self, now: MonoTime, sent_at: MonoTime, view: &LocalView, out: &mut Vec<Effect>) {
        match view.health {
            // Start the lease at the send time. The response may be delayed, and the leader can only assume that the
            // read happened after the request was sent.
            Health::Up if self.config.rules.on(Rule::LeaseFromSend) => {
                self.lease_end = sent_at + self.config.timing.lease
            }
            Health::Up => self.lease_end = now + self.config.timing.lease,
            Health::Suspect(suspicion, _) if !view.quarantined && !self.is_region_silent(now) => {
                let refutation = Command::Refute(self.config.id, suspicion);
                self.group_client.send_command(now, Topic::Registration, &refutation, out);
            }
            Health::Suspect(..) | Health::Down => {}
        }
        self.had_lease = now < self.lease_end;
    }

    /// Keeps or creates a copy for each assignment, and drops all other copies.
    fn apply_assignments(&mut self, now: MonoTime, assignments: Vec<Assignment>, out: &mut Vec<Effect>) {
        let (copies, mut cx) = self.context(now, out);
        let mut old_copies = core::mem::take(copies);
        for assignment in assignments {
            let agent = assignment.agent;
            let mut copy = old_copies.remove(&agent).unwrap_or_else(|| AgentCopy::new(assignment.clone()));
            copy.assign(assignment, &mut cx);
            copies.insert(agent, copy);
        }

        // The copies that remain in `old_copies` are no longer assigned, so cancel their requests.
        cx.group_client.cancel(
            |topic| matches!(topic, Topic::History(agent) | Topic::Report(agent) if old_copies.contains_key(&agent)),
        );
    }

    /// Resets the node after it was declared down. Its reservations were released, so it discards all copies.
    fn become_new_process(&mut self, now: MonoTime, registration: Registration) {
        self.copies.clear();
        self.group_client.cancel(|topic| !matches!(topic, Topic::Health(_) | Topic::MembershipApplied(_)));
        self.process.deaths = self.process.deaths.saturating_add(1);
        self.registration = registration;
        self.lease_end = now;
        self.had_lease = false;
        self.next_renewal = now;
    }

    /// Borrows the copies separately from the rest of the node, which their handlers receive as a context.
    fn context<'a>(
        &'a mut self,
        now: MonoTime,
        out: &'a mut Vec<Effect>,
    ) -> (&'a mut BTreeMap<AgentId, AgentCopy>, Context<'a>) {
        // Check the clock, because a process that resumes from a pause may handle a request before its next tick.
        let has_lease = if self.config.rules.on(Rule::ClockPerRead) { now < self.lease_end } else { self.had_lease };
        let Self { copies, config, global_lease, group_client, turn, .. } = self;
        (copies, Context { config, now, has_lease, global_lease, group_client, turn, out })
    }
}
