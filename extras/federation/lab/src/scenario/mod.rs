//! Scenario files: a TOML description of a cluster, steps, expectations and, for a lesson, questions.
//!
//! `docs/reference/map.md` lists the keys. `file` defines the schema, `read` validates a file, and a [`Player`] runs
//! the result. `lesson` reads files that have pages.

mod file;
mod lesson;
mod read;
mod shards;
#[cfg(test)]
mod tests;

use core::fmt::{self, Display, Formatter};
use std::sync::Arc;

use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_federation::agent::Runtime;
use quorumscope_federation::cluster::{Agent, ClusterState, Health};
use quorumscope_federation::join::Departure;
use quorumscope_federation::node::Group;
use quorumscope_federation::rules::{Rule, Rules};
use quorumscope_federation::types::{AgentId, Epoch};
use quorumscope_lesson::Page;
use serde::{Deserialize, Serialize};

pub use shards::ShardScenario;

use crate::agents::script::Zones;
use crate::agents::{Options, Report, Script, ServiceLevel, World};
use crate::sim::LiveRun;

/// The maximum size of a scenario file, in bytes.
pub const MAX_BYTES: usize = 64 << 10;
/// The latest time that a file may specify. The checker keeps every record, so this bounds its memory use.
pub const MAX_TIME: Time = Time(600_000_000);
/// The time resolution. Times in a file are multiples of it, and a [`Player`] evaluates expectations once per tick.
pub const TICK: TimeDelta = TimeDelta::from_millis(1);

/// A parsed and validated scenario file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The scenario's title.
    pub name: String,
    /// The scenario's description.
    pub about: String,
    /// The cluster and the steps.
    pub script: Script,
    /// The zones of the regions r1, r2, ….
    pub regions: Vec<Zones>,
    /// The disabled rules.
    pub disabled_rules: Vec<Rule>,
    /// The expectations that the run must meet.
    pub expectations: Vec<Expectation>,
    /// The lesson's questions, in chronological order.
    pub questions: Vec<Question>,
    /// The end of the run. No step or expectation is later than this.
    pub end: Time,
}

/// An error in a scenario file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {message}")]
pub struct ScenarioError {
    /// The line number, starting at 1.
    pub line: usize,
    /// The column in characters, starting at 1.
    pub column: usize,
    /// A description of the error and how to fix it.
    pub message: String,
}

/// Facts that must all hold at the same instant, at some point in a time interval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expectation {
    /// The start of the interval, inclusive.
    pub from: Time,
    /// The end of the interval, inclusive.
    pub by: Time,
    /// The facts that must hold.
    pub facts: Vec<Fact>,
}

/// A question that asks the learner to predict the run. The correct choice is the one that comes true first; the file
/// does not specify it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The time at which the question is asked.
    pub at: Time,
    /// The lesson page with the text of the question.
    pub page: Page,
    /// The expectation that corresponds to each choice.
    pub choices: Vec<Expectation>,
}

/// A predicate on the state of the simulation at one instant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// The node has this status according to the cluster log.
    Status(NodeId, Status),
    /// The cluster log assigns the agent to a node in this place.
    Holder(AgentId, Location),
    /// The agent has this epoch according to the cluster log.
    Epoch(AgentId, Epoch),
    /// The client that writes to the agent observes this level of service.
    Writes(AgentId, ServiceLevel),
    /// The client that reads from the agent observes this level of service.
    Reads(AgentId, ServiceLevel),
    /// The cluster group's leader is in this place.
    Leader(Location),
}

/// A node, a zone, a region, or `none`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// The name used in the file.
    pub name: String,
    /// The nodes that the name refers to. Empty for `none`.
    pub nodes: Vec<NodeId>,
}

/// A node's status according to the cluster log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// The node can renew its lease.
    Up,
    /// The node cannot renew its lease, and the leader waits before declaring it down.
    Suspect,
    /// The node is considered failed and holds no agent replicas.
    Down,
    /// The node is permanently excluded from the cluster.
    Quarantined,
    /// The node is up, and its agents are being moved to other nodes.
    Leaving,
    /// The node has left the cluster permanently.
    Left,
}

impl Status {
    /// Returns the status of `node`. A node that has never been up is `Down`.
    #[must_use]
    pub fn of(cluster: &ClusterState, node: NodeId) -> Self {
        if cluster.roster.members().get(&node).is_some_and(|admission| admission.quarantined) {
            return Self::Quarantined;
        }
        if cluster.roster.departure(node) == Some(Departure::Left) {
            return Self::Left;
        }
        match cluster.members.get(&node).map(|member| member.health).unwrap_or_default() {
            Health::Up if cluster.roster.departure(node).is_some() => Self::Leaving,
            Health::Up => Self::Up,
            Health::Suspect(..) => Self::Suspect,
            Health::Down => Self::Down,
        }
    }
}

impl Location {
    /// Whether `node` is in this location. `None` matches only the location `none`.
    fn matches(&self, node: Option<NodeId>) -> bool {
        match node {
            Some(node) => self.nodes.contains(&node),
            None => self.nodes.is_empty(),
        }
    }
}

impl Expectation {
    fn is_met(&self, now: Time, world: &World) -> bool {
        (self.from..=self.by).contains(&now) && self.facts.iter().all(|fact| fact.holds(world))
    }
}

impl Fact {
    fn holds(&self, world: &World) -> bool {
        match self {
            Self::Status(node, status) => Status::of(&world.cluster(), *node) == *status,
            Self::Holder(agent, location) => {
                location.matches(world.cluster().agents.get(agent).and_then(Agent::holder))
            }
            Self::Epoch(agent, epoch) => world.cluster().agents.get(agent).is_some_and(|agent| agent.epoch == *epoch),
            Self::Writes(agent, service) => world.has_service_level(*agent, false, *service),
            Self::Reads(agent, service) => world.has_service_level(*agent, true, *service),
            Self::Leader(location) => location.matches(world.leader(Group::Cluster)),
        }
    }
}

impl Display for Fact {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let lowercase = |value: &dyn fmt::Debug| format!("{value:?}").to_lowercase();
        match self {
            Self::Status(node, status) => write!(f, "{node} is {}", lowercase(status)),
            Self::Holder(agent, location) if location.nodes.is_empty() => write!(f, "{agent} has no host"),
            Self::Holder(agent, location) => write!(f, "{agent} is on {}", location.name),
            Self::Epoch(agent, epoch) => write!(f, "{agent} is in {epoch}"),
            Self::Writes(agent, service) => write!(f, "writes to {agent} are {}", lowercase(service)),
            Self::Reads(agent, service) => write!(f, "reads of {agent} are {}", lowercase(service)),
            Self::Leader(location) if location.nodes.is_empty() => f.write_str("no node leads"),
            Self::Leader(location) => write!(f, "{} leads", location.name),
        }
    }
}

impl Display for Expectation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let facts: Vec<String> = self.facts.iter().map(Fact::to_string).collect();
        let when = if self.from == self.by { "at" } else { "by" };
        write!(f, "{when} {} ms {}", self.by.0 / 1_000, facts.join(", and "))
    }
}

/// Runs a scenario and evaluates its expectations.
pub struct Player {
    scenario: Scenario,
    pub(crate) live: LiveRun<World>,
    /// When each expectation was met.
    met_at: Vec<Option<Time>>,
    /// Whether each expectation has been unmet. Until then only its deadline counts, because every run starts with no
    /// leader, no agent, and all nodes down.
    was_unmet: Vec<bool>,
    /// For each question, the choice that came true first, and when.
    answers: Vec<Option<(usize, Time)>>,
}

impl Player {
    /// Creates a run at time zero that records a timeline.
    #[must_use]
    pub fn new(scenario: Scenario, runtime: Arc<dyn Runtime>) -> Self {
        let rules = scenario.disabled_rules.iter().copied().fold(Rules::default(), Rules::without);
        let live = LiveRun::new(World::new(&scenario.script, &Options { rules, timeline: true, runtime }));
        let met_at = vec![None; scenario.expectations.len()];
        let answers = vec![None; scenario.questions.len()];
        Self { scenario, live, was_unmet: vec![false; met_at.len()], met_at, answers }
    }

    /// Returns the scenario being run.
    #[must_use]
    pub fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// Continues the run with `extended`, which must be the current scenario plus additional steps in the future.
    pub fn extend(&mut self, extended: Scenario) {
        self.live.extend(&extended.script.steps);
        self.scenario.script.steps = extended.script.steps;
        self.scenario.end = extended.end;
    }

    /// Runs until `end`, [`MAX_TIME`] or the first violation, whichever comes first.
    pub fn run_until(&mut self, end: Time) {
        while self.live.now() + TICK <= end.min(MAX_TIME) && self.live.violation().is_none() {
            self.live.run_until(self.live.now() + TICK);
            self.evaluate_expectations();
            self.evaluate_questions();
        }
    }

    fn evaluate_expectations(&mut self) {
        let now = self.live.now();

        for (index, expectation) in self.scenario.expectations.iter().enumerate() {
            if self.met_at[index].is_some() {
                continue;
            }
            if !expectation.is_met(now, &self.live) {
                self.was_unmet[index] = true;
            } else if self.was_unmet[index] || now == expectation.by {
                self.met_at[index] = Some(now);
            }
        }
    }

    fn evaluate_questions(&mut self) {
        let now = self.live.now();
        for (answer, question) in self.answers.iter_mut().zip(&self.scenario.questions) {
            if answer.is_none()
                && let Some(choice) = question.choices.iter().position(|choice| choice.is_met(now, &self.live))
            {
                *answer = Some((choice, now));
            }
        }
    }

    /// Returns each expectation with the time at which it was first met, if any.
    pub fn expectations(&self) -> impl Iterator<Item = (&Expectation, Option<Time>)> {
        self.scenario.expectations.iter().zip(self.met_at.iter().copied())
    }

    /// Returns the choice of `question` that came true first, and when. Questions and choices are indexed from 0.
    #[must_use]
    pub fn answer(&self, question: usize) -> Option<(usize, Time)> {
        *self.answers.get(question)?
    }

    /// Whether the cluster has converged after its last fault. If not, and without a violation, progress is unchecked.
    #[must_use]
    pub fn has_settled(&self) -> bool {
        self.live.sim.is_settled
    }

    /// Ends the run and returns its report.
    #[must_use]
    pub fn report(self) -> Report {
        self.live.into_world().report()
    }
}
