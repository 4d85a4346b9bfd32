//! Steps as sentences that name nodes.
//!
//! A step refers to nodes by selectors such as `leader` and by bound names. Which nodes these are is known only once
//! the step has run, so a lenient [`Run`] logs that, and the sentences use the log. `sentence` has the expectations.

use quorumscope_core::entry::DurabilityClass;
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{Time, TimeDelta};
use serde::{Deserialize, Serialize};

use super::document::{
    Comparison, Expect, Fact, Groups, Links, MemberChange, MessageTarget, Pattern, Scenario, Selector, Step,
    StepCommand, Trigger, When,
};
use super::run::Run;
use super::select::{self, Bindings};
use super::sentence::{self, time_text};
use super::units::format_ppm;
use crate::sim::Simulation;

/// A step, described for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepSummary {
    /// The time at which the step runs. `None` if it waits for a condition that has not come true in the known run.
    pub at: Option<Time>,
    /// The step's condition and action as one sentence, such as `Crash n5 (leader).`
    pub sentence: String,
}

/// A step that has run, with the meaning of each selector at that moment.
#[derive(Clone)]
pub(super) struct ExecutedStep {
    /// The index in `Scenario::steps`.
    index: usize,
    at: Time,
    targets: Vec<(Selector, Vec<Endpoint>)>,
}

impl ExecutedStep {
    /// Resolves the selectors whose meaning changes during a run.
    pub(super) fn new(index: usize, simulation: &Simulation, bindings: &Bindings) -> Self {
        let mut targets = Vec::new();
        for (_, selector) in Selector::WORDS {
            if !matches!(selector, Selector::All | Selector::Rest)
                && let Ok(endpoints) = select::resolve(simulation, bindings, core::slice::from_ref(&selector), &[])
            {
                targets.push((selector, endpoints));
            }
        }
        for (name, endpoints) in bindings.iter() {
            targets.push((Selector::Bound(name.clone()), endpoints.clone()));
        }
        Self { index, at: simulation.now(), targets }
    }
}

impl Scenario {
    /// Describes each step, in order, without running the scenario. Selectors appear as words: `Crash the leader.`
    #[must_use]
    pub fn step_summaries(&self) -> Vec<StepSummary> {
        summaries(self, &[])
    }
}

impl Run {
    /// Describes each step, in order. In a [lenient](Self::set_lenient) run, the steps that have run name their nodes.
    #[must_use]
    pub fn step_summaries(&self) -> Vec<StepSummary> {
        summaries(self.scenario(), self.executed())
    }

    /// The sentences of [`Self::expectations`], in the same order, with bound names replaced by the nodes that they
    /// stand for.
    #[must_use]
    pub fn expectation_sentences(&self) -> Vec<String> {
        let scenario = self.scenario();
        let executed = self.executed();
        let mut sentences = Vec::new();
        for expect in &scenario.expect {
            let end = match expect.when {
                When::At(time) | When::By(time) => time,
                When::Always => scenario.until,
            };
            let namer = StepNamer::at(scenario, executed, scenario.steps.partition_point(|step| step.at <= end));
            sentences.push(sentence::expectation(&Expect { when: expect.when, facts: namer.in_facts(&expect.facts) }));
        }
        for (index, step) in scenario.steps.iter().enumerate().filter(|(_, step)| !step.expect.is_empty()) {
            let step = StepNamer::at(scenario, executed, index + 1).in_step(step);
            sentences.push(sentence::at_step(&step, &step.expect));
        }
        sentences
    }
}

fn summaries(scenario: &Scenario, executed: &[ExecutedStep]) -> Vec<StepSummary> {
    let mut summaries = Vec::new();
    for (index, step) in scenario.steps.iter().enumerate() {
        let current = executed.iter().find(|execution| execution.index == index);
        let namer = StepNamer { current, ..StepNamer::at(scenario, executed, index + 1) };
        let at = match current {
            Some(current) => Some(current.at),
            None if step.wait.is_none() => Some(step.at),
            None => None,
        };
        summaries.push(StepSummary { at, sentence: namer.sentence(step) });
    }
    summaries
}

/// The meaning of the selectors at one step.
struct StepNamer<'a> {
    scenario: &'a Scenario,
    executed: &'a [ExecutedStep],
    /// The number of leading steps whose bindings apply.
    steps: usize,
    /// The described step, if it has run.
    current: Option<&'a ExecutedStep>,
}

impl<'a> StepNamer<'a> {
    fn at(scenario: &'a Scenario, executed: &'a [ExecutedStep], steps: usize) -> Self {
        Self { scenario, executed, steps, current: None }
    }

    /// The last step that binds `name`, with its index and the selector that it binds.
    fn binding_step(&self, name: &str) -> Option<(usize, &'a Step, &'a Selector)> {
        let steps = self.scenario.steps.get(..self.steps)?;
        for (index, step) in steps.iter().enumerate().rev() {
            if let Some((_, selector)) = step.bind.iter().find(|(bound, _)| bound == name) {
                return Some((index, step, selector));
            }
        }
        None
    }

    /// The nodes or clients of a selector, if they are known.
    fn resolve(&self, selector: &Selector) -> Option<Vec<Endpoint>> {
        let execution = match selector {
            Selector::Node(node) => return Some(vec![Endpoint::Node(*node)]),
            Selector::Client(client) => return Some(vec![Endpoint::Client(*client)]),
            Selector::Bound(name) if self.current.is_none() => {
                let (index, ..) = self.binding_step(name)?;
                self.executed.iter().find(|execution| execution.index == index)?
            }
            _ => self.current?,
        };
        execution.targets.iter().find(|(candidate, _)| candidate == selector).map(|(_, endpoints)| endpoints.clone())
    }

    fn name_of(&self, selector: &Selector) -> String {
        let words = |selector: &Selector| sentence::all_of(core::slice::from_ref(selector), "");
        match (self.resolve(selector), selector) {
            (Some(endpoints), Selector::Leader | Selector::Primary) => format!("{} ({selector})", list(&endpoints)),
            (Some(endpoints), _) => list(&endpoints),
            (None, Selector::Bound(name)) => match self.binding_step(name) {
                Some((_, step, bound)) if step.wait.is_none() && !matches!(bound, Selector::Bound(_)) => {
                    format!("{} (as of {})", words(bound), time_text(TimeDelta(step.at.0)))
                }
                Some(_) | None => format!("“{name}”"),
            },
            (None, _) => words(selector),
        }
    }

    fn names_of(&self, selectors: &[Selector]) -> String {
        selectors.iter().map(|selector| self.name_of(selector)).collect::<Vec<_>>().join(", ")
    }

    /// Replaces a bound name by its description, which `sentence` prints as it is.
    fn rename(&self, selector: &mut Selector) {
        if matches!(selector, Selector::Bound(_)) {
            *selector = Selector::Bound(self.name_of(selector));
        }
    }

    fn rename_all(&self, selectors: &mut [Selector]) {
        for selector in selectors {
            self.rename(selector);
        }
    }

    fn in_facts(&self, facts: &[Fact]) -> Vec<Fact> {
        let mut facts = facts.to_vec();
        for fact in &mut facts {
            match fact {
                Fact::Leader(node) | Fact::NotLeader(node) => self.rename(node),
                Fact::Role { node: nodes, .. }
                | Fact::Term(Comparison { node: nodes, .. })
                | Fact::Snapshot(Comparison { node: nodes, .. })
                | Fact::State { on: nodes, .. }
                | Fact::Agree(nodes)
                | Fact::Convicted(nodes) => self.rename_all(nodes),
                Fact::Vote { node, is } => {
                    self.rename_all(node);
                    self.rename_all(is.as_mut_slice());
                }
                Fact::Members { at, voters, learners, observers, .. } => {
                    for nodes in [at, voters, learners, observers] {
                        self.rename_all(nodes);
                    }
                }
                // The other facts name no nodes.
                _ => {}
            }
        }
        facts
    }

    fn in_pattern(&self, pattern: &Pattern) -> Pattern {
        let mut pattern = pattern.clone();
        self.rename_all(&mut pattern.from);
        self.rename_all(&mut pattern.to);
        pattern
    }

    /// A copy of the step whose condition and expectation use no bound names.
    fn in_step(&self, step: &Step) -> Step {
        let mut step = Step { expect: self.in_facts(&step.expect), ..step.clone() };
        match step.wait.as_mut().and_then(|wait| wait.trigger.as_mut()) {
            Some(Trigger::Facts(facts)) => *facts = self.in_facts(facts),
            Some(Trigger::Message { pattern, .. }) => *pattern = self.in_pattern(pattern),
            None => {}
        }
        step
    }

    fn sentence(&self, step: &Step) -> String {
        let step = self.in_step(step);
        let action = match &step.command {
            Some(command) => self.action(command),
            None if !step.expect.is_empty() => format!("check that {}", sentence::facts(&step.expect)),
            None if step.bind.is_empty() => "continue".into(),
            None => {
                let bound: Vec<Selector> = step.bind.iter().map(|(_, selector)| selector.clone()).collect();
                format!("remember {} for later", self.names_of(&bound))
            }
        };
        let mut text = match &step.wait {
            Some(wait) => format!("{}: {action}.", sentence::wait_text(wait)),
            None => format!("{action}."),
        };
        if let Some(first) = text.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        text
    }

    /// A command in the imperative, starting in lower case.
    fn action(&self, command: &StepCommand) -> String {
        let on = |verb: &str, nodes: &[Selector]| format!("{verb} {}", self.names_of(nodes));
        let range = |(low, high): &(TimeDelta, TimeDelta)| format!("{} to {}", time_text(*low), time_text(*high));
        match command {
            StepCommand::Propose { to, operation } => self.request(operation, to.as_ref(), None, None),
            StepCommand::ProposeAs { to, operation, class } => self.request(operation, to.as_ref(), None, Some(*class)),
            StepCommand::Read { to, consistency, query } => self.request(query, to.as_ref(), Some(*consistency), None),
            StepCommand::Ask { client, to, operation, class, consistency } => {
                format!("from {client}, {}", self.request(operation, to.as_ref(), *consistency, *class))
            }
            StepCommand::Crash(nodes) => on("crash", nodes),
            StepCommand::Restart(nodes) => on("restart", nodes),
            StepCommand::Pause(nodes) => on("pause", nodes),
            StepCommand::Resume(nodes) => on("resume", nodes),
            StepCommand::Timeout(nodes) => on("time out", nodes),
            StepCommand::LoseDisk(nodes) => on("erase the disk of", nodes),
            StepCommand::Snapshot(nodes) => on("take a snapshot on", nodes),
            StepCommand::AnswerTwice(nodes) => on("duplicate every client response of", nodes),
            StepCommand::Cut(links) => self.links("cut", links),
            StepCommand::HealLink(links) => self.links("heal", links),
            StepCommand::Partition(Groups::Listed(groups)) => self.partition(groups),
            StepCommand::Partition(Groups::Bridge(node)) => {
                format!("split the network into two halves that share only {}", self.name_of(node))
            }
            StepCommand::Heal => "heal the network".into(),
            StepCommand::Hold(target) => self.messages("hold", target),
            StepCommand::Drop(target) => self.messages("drop", target),
            StepCommand::Deliver(target) => self.messages("deliver", target),
            StepCommand::Duplicate(target) => self.messages("duplicate", target),
            StepCommand::Skew { node, by } => format!("{} by {}", on("advance the clocks of", node), time_text(*by)),
            StepCommand::Jump { node, by, back } => {
                let direction = if *back { "back" } else { "forward" };
                format!("{} {direction} by {}", on("set the wall clock of", node), time_text(*by))
            }
            StepCommand::Drift { node, rate_ppm } => {
                format!("{} to {}", on("set the clock rate of", node), percent(*rate_ppm))
            }
            StepCommand::Disk { node, latency } => {
                format!("{} take {}", on("make disk writes on", node), range(latency))
            }
            StepCommand::Loss { ppm } => format!("set message loss to {}", percent(*ppm)),
            StepCommand::Duplication { ppm } => format!("set message duplication to {}", percent(*ppm)),
            StepCommand::Latency { between } => format!("make messages take {}", range(between)),
            StepCommand::Reconfigure { node, change } => {
                format!("ask {} to {}", self.name_of(node), self.change(change))
            }
            StepCommand::Subscribe { edges, keys, .. } => format!("{} to {}", on("subscribe", edges), keys.join(", ")),
            StepCommand::Transfer { from, to } => {
                format!("transfer leadership from {} to {}", self.name_of(from), self.name_of(to))
            }
            StepCommand::Byzantine { nodes, attacks, against } => {
                let victims = if against.is_empty() { String::new() } else { on(" against", against) };
                format!("{} Byzantine: {}{victims}", on("make", nodes), attacks.join(", "))
            }
        }
    }

    fn request(
        &self,
        operation: &[u8],
        to: Option<&Selector>,
        consistency: Option<ReadConsistency>,
        class: Option<DurabilityClass>,
    ) -> String {
        let operation = match AnyCommand::decode(operation) {
            Some(command) => format!("“{command}”"),
            None => "a request".into(),
        };
        let to = to.map(|node| format!(" to {}", self.name_of(node))).unwrap_or_default();
        let mode = match (consistency, class) {
            (Some(ReadConsistency::Index), _) => " as a linearizable read (ReadIndex)",
            (Some(ReadConsistency::Lease), _) => " as a lease read",
            (Some(ReadConsistency::Stale), _) => " as a stale read",
            (None, Some(DurabilityClass::Relaxed)) => " with relaxed durability",
            (None, _) => "",
        };
        format!("send {operation}{to}{mode}")
    }

    fn links(&self, verb: &str, Links { from, to, both_ways }: &Links) -> String {
        format!("{verb} {} {} {}", self.names_of(from), if *both_ways { "↔" } else { "→" }, self.names_of(to))
    }

    /// Lists the sides of a partition. The nodes that no group names form the last side.
    fn partition(&self, groups: &[Vec<Selector>]) -> String {
        let named_groups = groups.iter().filter(|group| group[..] != [Selector::Rest]);
        let resolve_group =
            |group: &Vec<Selector>| group.iter().map(|selector| self.resolve(selector)).collect::<Option<Vec<_>>>();
        let mut sides: Vec<String> = named_groups.clone().map(|group| self.names_of(group)).collect();
        let lists_rest = named_groups.clone().flatten().any(|selector| *selector == Selector::Rest);
        match named_groups.map(resolve_group).collect::<Option<Vec<_>>>() {
            Some(resolved_groups) => {
                let listed_nodes = resolved_groups.concat().concat();
                let nodes = self.scenario.nodes.iter().map(|node| Endpoint::Node(*node));
                let rest: Vec<Endpoint> = nodes.filter(|node| !listed_nodes.contains(node)).collect();
                if !rest.is_empty() {
                    sides.push(list(&rest));
                }
            }
            None if lists_rest => {}
            None => sides.push("any other nodes".into()),
        }
        format!("partition {}", sides.join(" from "))
    }

    fn messages(&self, verb: &str, target: &MessageTarget) -> String {
        let MessageTarget::Pattern(pattern) = target else { return format!("{verb} one message") };
        let lasting = pattern.lasting.map(|span| format!(" for {}", time_text(span))).unwrap_or_default();
        format!("{verb} every {}{lasting}", sentence::message_text(&self.in_pattern(pattern)))
    }

    fn change(&self, MemberChange { add, promote, demote, remove, observe }: &MemberChange) -> String {
        let parts = [
            ("add", add, " as learner"),
            ("add", observe, " as observer"),
            ("promote", promote, " to voter"),
            ("demote", demote, " to learner"),
            ("remove", remove, ""),
        ];
        let parts = parts.iter().filter(|(_, nodes, _)| !nodes.is_empty());
        parts
            .map(|(verb, nodes, role)| format!("{verb} {}{role}", self.names_of(nodes)))
            .collect::<Vec<_>>()
            .join(" and ")
    }
}

fn list(endpoints: &[Endpoint]) -> String {
    endpoints.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

fn percent(ppm: u32) -> String {
    let fraction = format_ppm(ppm % 10_000 * 100);
    format!("{}{} %", ppm / 10_000, fraction.trim_start_matches('0').trim_end_matches(".0"))
}
