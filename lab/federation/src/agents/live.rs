//! How does a caller watch a run, and act on it?

use std::cell::Ref;

use quorumscope_core::types::{NodeId, Span, Time};
use quorumscope_federation::agent::State;
use quorumscope_federation::cluster::Cluster;
use quorumscope_federation::detector::Phi;
use quorumscope_federation::node::Group;
use quorumscope_federation::types::{AgentId, Resources, Seq, Zone};

use super::clients::Service;
use super::script::{Action, Script, When, Zones};
use super::world::World;
use super::{Line, Options, Report, Violation};

/// A run that advances in slices, and goes on after the cluster has settled. Only a violation ends it.
#[derive(Debug)]
pub struct Live {
    world: World,
    now: Time,
}

/// What is true of a machine, whatever the log says about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeState {
    /// Its number.
    pub id: NodeId,
    /// Where it is.
    pub zone: Zone,
    /// What it offers to agents.
    pub capacity: Resources,
    /// Whether it has a process.
    pub running: bool,
    /// Whether that process is paused.
    pub paused: bool,
    /// What is left of its lease.
    pub lease: Span,
}

impl Live {
    /// A run at time zero.
    #[must_use]
    pub fn new(script: &Script, options: &Options) -> Self {
        let mut world = World::new(script, options);
        world.endless = true;
        Self { world, now: Time(0) }
    }

    /// All events up to this time have happened.
    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// Runs until this time or the first violation.
    pub fn run_until(&mut self, end: Time) {
        self.world.run_until(end);
        self.now = self.now.max(if self.is_broken() { self.world.now } else { end });
    }

    /// Adds a step. If its time is after [`Live::now`], the run is that of a script with this as its last step.
    pub fn add_step(&mut self, step: (When, Action)) {
        self.world.add_step(step);
    }

    /// Whether a violation has ended the run.
    #[must_use]
    pub fn is_broken(&self) -> bool {
        self.world.observer.borrow().checker.broken.is_some()
    }

    /// The broken invariant.
    #[must_use]
    pub fn violation(&self) -> Option<Violation> {
        let broken = self.world.observer.borrow().checker.broken.clone();
        broken.map(|(invariant, detail)| Violation { invariant, detail })
    }

    /// The time line so far, if the options ask for it.
    #[must_use]
    pub fn lines(&self) -> &[(Time, Line)] {
        &self.world.lines
    }

    /// The latest state that any replica of the cluster group has reached.
    #[must_use]
    pub fn cluster(&self) -> Ref<'_, Cluster> {
        Ref::map(self.world.observer.borrow(), |observer| &observer.checker.cluster)
    }

    /// The node that leads a group in the highest term.
    #[must_use]
    pub fn leader(&self, group: Group) -> Option<NodeId> {
        self.world.leader(group)
    }

    /// The machines n1, n2, ….
    pub fn nodes(&self) -> impl Iterator<Item = NodeState> {
        (1..).map(NodeId).zip(&self.world.machines).map(|(id, machine)| {
            let (zone, capacity) = self.world.site(id).unwrap_or_default();
            let lease = machine.node.as_ref().map(|node| node.lease_end() - machine.now(self.now).mono);
            let paused = lease.is_some() && self.now < machine.paused.0;
            NodeState { id, zone, capacity, running: lease.is_some(), paused, lease: lease.unwrap_or_default() }
        })
    }

    /// Each running watcher, each node that it probes, and its φ for that node.
    pub fn watches(&self) -> impl Iterator<Item = (NodeId, NodeId, Phi)> {
        (1..).map(NodeId).zip(&self.world.machines).flat_map(move |(id, machine)| {
            let levels = machine.node.iter().flat_map(move |node| node.detector().levels(machine.now(self.now).mono));
            levels.map(move |(watched, phi)| (id, watched, phi))
        })
    }

    /// The zones that are cut off.
    #[must_use]
    pub fn cuts(&self) -> &[Zones] {
        &self.world.cuts
    }

    /// Whether a cut lies between two nodes.
    #[must_use]
    pub fn are_apart(&self, one: NodeId, other: NodeId) -> bool {
        self.world.are_apart(one, other)
    }

    /// An agent's last accepted record, and the state after it.
    #[must_use]
    pub fn latest(&self, agent: AgentId) -> Option<(Seq, State)> {
        self.world.observer.borrow().checker.latest(agent)
    }

    /// What the agent's first client that only reads, or only writes, gets. `None` if there is no such client.
    #[must_use]
    pub fn service(&self, agent: AgentId, reads: bool) -> Option<Service> {
        let wanted = (agent, if reads { 1_000_000 } else { 0 });
        Some(self.world.clients.iter().find(|it| (it.agent, it.reads_ppm) == wanted)?.service(self.now))
    }

    /// Ends the run.
    #[must_use]
    pub fn report(self) -> Report {
        Report { ended: self.now, ..self.world.report() }
    }
}
