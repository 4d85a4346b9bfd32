//! A simulated run as a TOML file: a cluster, steps, expectations, and the questions of a lesson.
//!
//! `docs/map.md` lists the keys. `file` has their forms, `read` checks them, and a [`Player`] runs the result.
//! `lesson` reads a file with pages.

mod file;
mod lesson;
mod read;
mod shards;
#[cfg(test)]
mod tests;

use core::fmt::{self, Display, Formatter};
use std::sync::Arc;

use quorumscope_core::types::{NodeId, Span, Time};
use quorumscope_federation::agent::Runtime;
use quorumscope_federation::cluster::{Agent, Cluster, Health};
use quorumscope_federation::join::Departure;
use quorumscope_federation::node::Group;
use quorumscope_federation::rules::{Rule, Rules};
use quorumscope_federation::types::{AgentId, Epoch};
use quorumscope_lesson::Page;
use serde::{Deserialize, Serialize};

pub use shards::ShardScenario;

use crate::agents::script::Zones;
use crate::agents::{Options, Report, Script, Service, World};
use crate::sim::Live;

/// The longest file.
pub const MAX_BYTES: usize = 64 << 10;
/// The latest time in a file. The checker keeps every record, so this bounds its memory.
pub const MAX_TIME: Time = Time(600_000_000);
/// Times in a file are whole multiples of this, and a [`Player`] tests expectations as often.
pub const TICK: Span = Span::from_millis(1);

/// A checked file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// Its title.
    pub name: String,
    /// The scenario's description.
    pub about: String,
    /// The cluster and the steps.
    pub script: Script,
    /// The zones of the regions r1, r2, ….
    pub regions: Vec<Zones>,
    /// The rules that are switched off.
    pub without: Vec<Rule>,
    /// The expectations that the run must meet.
    pub expectations: Vec<Expectation>,
    /// The questions for a learner, in the order of time.
    pub questions: Vec<Question>,
    /// No step and no expectation lies after this time.
    pub end: Time,
}

/// An error in a file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {message}")]
pub struct ScenarioError {
    /// The line, from 1.
    pub line: usize,
    /// The character in the line, from 1.
    pub column: usize,
    /// The mistake and its correction.
    pub message: String,
}

/// Facts that must hold together at some time of an interval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expectation {
    /// The first time of the interval.
    pub from: Time,
    /// Its last time.
    pub by: Time,
    /// The facts.
    pub facts: Vec<Fact>,
}

/// A prediction. No file says which choice is right: it is the one that comes true first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// When it is asked.
    pub at: Time,
    /// The words.
    pub page: Page,
    /// The meaning of each choice.
    pub choices: Vec<Expectation>,
}

/// A statement about one instant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// The log says this about a node.
    Status(NodeId, Status),
    /// The log names a holder in this place.
    Holder(AgentId, Place),
    /// The log has given the agent this epoch.
    Epoch(AgentId, Epoch),
    /// The agent's writing client gets this.
    Writes(AgentId, Service),
    /// The agent's reading client gets this.
    Reads(AgentId, Service),
    /// The cluster group's leader is in this place.
    Leader(Place),
}

/// A node, a zone, a region, or `none`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// Its name in the file.
    pub name: String,
    /// Its nodes.
    pub nodes: Vec<NodeId>,
}

/// A node's state in the log, as one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// It can renew its lease.
    Up,
    /// It cannot, and the leader waits.
    Suspect,
    /// It has no copies.
    Down,
    /// It is shut out for good.
    Quarantined,
    /// It is up, and its agents move away.
    Leaving,
    /// It has left for good.
    Left,
}

impl Status {
    /// The status of a node. One that has never been up is down.
    #[must_use]
    pub fn of(cluster: &Cluster, node: NodeId) -> Self {
        match cluster.members.get(&node).map(|member| member.health).unwrap_or_default() {
            _ if cluster.roster.members().get(&node).is_some_and(|it| it.quarantined) => Self::Quarantined,
            _ if cluster.roster.departure(node) == Some(Departure::Left) => Self::Left,
            Health::Up if cluster.roster.departure(node).is_some() => Self::Leaving,
            Health::Up => Self::Up,
            Health::Suspect(..) => Self::Suspect,
            Health::Down => Self::Down,
        }
    }
}

impl Fact {
    fn holds(&self, live: &World) -> bool {
        let is_in =
            |node: Option<NodeId>, place: &Place| node.map_or(place.nodes.is_empty(), |it| place.nodes.contains(&it));
        match self {
            Self::Status(node, status) => Status::of(&live.cluster(), *node) == *status,
            Self::Holder(agent, place) => is_in(live.cluster().agents.get(agent).and_then(Agent::holder), place),
            Self::Epoch(agent, epoch) => live.cluster().agents.get(agent).is_some_and(|it| it.epoch == *epoch),
            Self::Writes(agent, service) => live.service(*agent, false) == Some(*service),
            Self::Reads(agent, service) => live.service(*agent, true) == Some(*service),
            Self::Leader(place) => is_in(live.leader(Group::Cluster), place),
        }
    }
}

impl Display for Fact {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let word = |value: &dyn fmt::Debug| format!("{value:?}").to_lowercase();
        match self {
            Self::Status(node, status) => write!(f, "{node} is {}", word(status)),
            Self::Holder(agent, place) if place.nodes.is_empty() => write!(f, "{agent} has no host"),
            Self::Holder(agent, place) => write!(f, "{agent} is on {}", place.name),
            Self::Epoch(agent, epoch) => write!(f, "{agent} is in {epoch}"),
            Self::Writes(agent, service) => write!(f, "writes to {agent} are {}", word(service)),
            Self::Reads(agent, service) => write!(f, "reads of {agent} are {}", word(service)),
            Self::Leader(place) if place.nodes.is_empty() => f.write_str("no node leads"),
            Self::Leader(place) => write!(f, "{} leads", place.name),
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

/// Runs a scenario and judges its expectations.
pub struct Player {
    scenario: Scenario,
    pub(crate) live: Live<World>,
    /// When each expectation was met.
    met: Vec<Option<Time>>,
    /// For each question, the choice that came true first, and when.
    answers: Vec<Option<(usize, Time)>>,
}

impl Player {
    /// A run at time zero, with a time line.
    #[must_use]
    pub fn new(scenario: Scenario, runtime: Arc<dyn Runtime>) -> Self {
        let rules = scenario.without.iter().copied().fold(Rules::default(), Rules::without);
        let live = Live::new(World::new(&scenario.script, &Options { rules, tell: true, runtime }));
        let (met, answers) = (vec![None; scenario.expectations.len()], vec![None; scenario.questions.len()]);
        Self { scenario, live, met, answers }
    }

    /// The scenario that it runs.
    #[must_use]
    pub fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// Goes on with a scenario that is the present one and further steps. These must lie in the future.
    pub fn extend(&mut self, longer: Scenario) {
        self.live.extend(&longer.script.steps);
        (self.scenario.script.steps, self.scenario.end) = (longer.script.steps, longer.end);
    }

    /// Runs until this time, [`MAX_TIME`] or the first violation.
    pub fn run_until(&mut self, end: Time) {
        while self.live.now() + TICK <= end.min(MAX_TIME) && self.live.violation().is_none() {
            self.live.run_until(self.live.now() + TICK);
            let (now, live) = (self.live.now(), &self.live);
            let is_met =
                |it: &Expectation| (it.from..=it.by).contains(&now) && it.facts.iter().all(|it| it.holds(live));
            for (met, expectation) in self.met.iter_mut().zip(&self.scenario.expectations) {
                *met = met.or_else(|| is_met(expectation).then_some(now));
            }
            for (answer, question) in self.answers.iter_mut().zip(&self.scenario.questions) {
                *answer = answer.or_else(|| Some((question.choices.iter().position(is_met)?, now)));
            }
        }
    }

    /// Each expectation, with the time at which it was met.
    pub fn expectations(&self) -> impl Iterator<Item = (&Expectation, Option<Time>)> {
        self.scenario.expectations.iter().zip(self.met.iter().copied())
    }

    /// The choice of a question that came true first, and when. Questions and choices count from 0.
    #[must_use]
    pub fn answer(&self, question: usize) -> Option<(usize, Time)> {
        *self.answers.get(question)?
    }

    /// Ends the run.
    #[must_use]
    pub fn report(self) -> Report {
        self.live.into_world().report()
    }
}
