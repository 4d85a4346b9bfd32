//! Scenarios: one description of a run for lessons, tests, bug reports and links.
//!
//! A [`Scenario`] is plain data with a canonical TOML form. A [`Run`] executes it on a
//! [`Simulation`](crate::sim::Simulation). Interactive commands and generated faults become ordinary steps. Read
//! `document` first, then `run`.

mod act;
mod agreement;
#[cfg(test)]
mod byzantine_tests;
#[cfg(test)]
mod clock_tests;
mod complete;
mod describe;
mod document;
mod error;
mod evaluate;
mod facts;
pub(crate) mod file;
pub(crate) mod generate;
mod history;
#[cfg(test)]
mod machine_tests;
mod messages;
#[cfg(test)]
mod name_tests;
#[cfg(test)]
mod network_tests;
#[cfg(test)]
mod node_override_tests;
pub mod profile;
mod properties;
#[cfg(test)]
mod reference_tests;
#[cfg(test)]
mod rejection_tests;
mod rename;
mod run;
mod select;
mod sentence;
pub mod share;
pub(crate) mod sweep;
#[cfg(test)]
mod tests;
mod units;
#[cfg(test)]
mod verdict_tests;
mod vocabulary;
#[cfg(test)]
mod wait_tests;
#[cfg(test)]
mod workload_tests;

use quorumscope_core::internal::small_sort;
use quorumscope_core::record::Names;
use quorumscope_core::rules::{Rule, Switches};
use quorumscope_core::types::{ClientId, LogIndex, NodeId, Time, TimeDelta};

pub use complete::completions;
pub use describe::StepSummary;
pub use document::{
    Bound, CommitTarget, Comparison, Expect, ExpectedResponse, Fact, Groups, Links, MAX_CLIENTS, MAX_NODES,
    MemberChange, NodesAt, Pattern, ProtocolName, Scenario, Selector, Selectors, Step, StepCommand, Targets, Trigger,
    Wait, When,
};
pub use error::{ScenarioError, ScenarioErrorKind, nearest, unknown};
pub use evaluate::ExpectationResult;
pub(crate) use facts::postpone_to_first_request;
pub use facts::{LINEARIZABILITY_BUDGET, UNDECIDED};
pub use file::{MAX_DOCUMENT_BYTES, quote, read_document, value};
pub use generate::cuts_and_pauses;
#[cfg(not(target_family = "wasm"))]
pub use generate::lecture::{lecture_run, varied_lecture_run};
pub use messages::MessageAction;
pub use properties::slug;
pub use run::{Decision, HOP, MAX_HOPS, Run, RunError};
pub(crate) use run::{Overload, possible_overload};
pub use units::{format_duration, parse_duration};
pub use vocabulary::{properties_of, property, protocol, rule};

use crate::keys::Scheme;
use crate::protocols::Settings;
pub use crate::protocols::is_kind;
use crate::sim::{ClientSetup, MachineSetup, Network, Setup};

/// Disabling any of these rules makes quorums one vote smaller.
pub const QUORUM_RULES: [Rule; 4] = [Rule::MajorityQuorum, Rule::PbftQuorum, Rule::HotStuffQuorum, Rule::HybridQuorum];

/// The default sync latency, that of a solid-state disk.
const DEFAULT_DISK_LATENCY: (TimeDelta, TimeDelta) = (TimeDelta(500), TimeDelta(2_000));

/// The default end of a run.
const DEFAULT_UNTIL: Time = Time(10_000_000);

impl Scenario {
    /// The largest seed: the largest integer that JavaScript represents exactly.
    pub const MAX_SEED: u64 = (1 << 53) - 1;

    /// A scenario with this many nodes, no steps, and one interactive client.
    #[must_use]
    pub fn new(protocol: ProtocolName, nodes: u32, seed: u64) -> Self {
        let nodes: Vec<NodeId> = (1..=nodes.clamp(1, MAX_NODES)).map(NodeId).collect();
        Self {
            name: "A run".into(),
            about: String::new(),
            protocol,
            nodes: nodes.clone(),
            voters: nodes,
            zones: Vec::new(),
            node_names: Vec::new(),
            client_names: Vec::new(),
            seed,
            until: DEFAULT_UNTIL,
            network: Network::default(),
            disk: DEFAULT_DISK_LATENCY,
            machine: MachineSetup::default(),
            settings: Settings::default(),
            signer: Scheme::default(),
            node_overrides: Vec::new(),
            committed: LogIndex::ZERO,
            rules_off: Vec::new(),
            clients: vec![ClientSetup::manual(ClientId(1))],
            steps: Vec::new(),
            expect: Vec::new(),
        }
    }

    /// Parses a scenario from TOML.
    ///
    /// # Errors
    /// Returns a one-line error with the location, the problem and a suggested fix if the document is invalid.
    pub fn from_toml(text: &str) -> Result<Self, ScenarioError> {
        file::read_scenario(text)
    }

    /// Writes the document in its canonical form.
    #[must_use]
    pub fn to_toml(&self) -> String {
        file::write::scenario_to_toml(self)
    }

    /// The names of the scenario's nodes and clients, and its zones.
    #[must_use]
    pub fn names(&self) -> Names {
        let mut names =
            Names { nodes: self.node_names.clone(), clients: self.client_names.clone(), zones: self.zones.clone() };
        names.nodes.retain(|(node, _)| self.nodes.contains(node));
        names.clients.retain(|(id, _)| self.clients.iter().any(|client| client.id == *id));
        names
    }

    /// The run's initial setup.
    #[must_use]
    pub fn setup(&self) -> Setup {
        let mut rules = Switches::all_on();
        for rule in &self.rules_off {
            rules = rules.without(*rule);
        }

        let mut zones = Vec::new();
        for (index, zone) in (0..).zip(&self.zones) {
            for node in &zone.nodes {
                zones.push((*node, index));
            }
        }
        small_sort::sort(&mut zones, |a, b| a < b);

        Setup {
            name: self.name.clone(),
            names: self.names(),
            protocol: self.protocol,
            settings: self.settings.clone(),
            voters: small_sort::distinct(self.voters.iter().copied()),
            rules,
            signer: self.signer,
            zones,
            nodes: self.nodes.clone(),
            clients: self.clients.clone(),
            seed: self.seed,
            network: self.network.clone(),
            disk: self.disk,
            machine: self.machine,
            node_overrides: self.node_overrides.clone(),
            committed: self.committed,
        }
    }

    /// Whether time stands still after the last step.
    fn ends_by_hand(&self) -> bool {
        let switch = |step: &Step| if let Some(StepCommand::ByHand(is_on)) = step.command { Some(is_on) } else { None };
        self.steps.iter().rev().find_map(switch) == Some(true)
    }

    /// If the last steps are by hand, the time at which the run rests after them. `None` if that depends on a trigger.
    #[must_use]
    pub fn end_by_hand(&self) -> Option<Time> {
        let mut last_waits = self.steps.iter().rev().map_while(|step| step.wait.as_ref());
        if !self.ends_by_hand() || last_waits.any(|wait| wait.trigger.is_some()) {
            return None;
        }
        // A step without a time of its own follows the previous one.
        let mut last_time = Time(0);
        for step in &self.steps {
            last_time = last_time.max(step.at) + step.wait.as_ref().map(|wait| wait.delay).unwrap_or_default();
        }
        Some(last_time + HOP)
    }

    /// Ends the run at this time, and removes later steps and `at` expectations.
    pub fn end_at(&mut self, until: Time) {
        self.until = until;
        self.steps.retain(|step| step.at <= until);
        self.expect.retain(|expect| !matches!(expect.when, When::At(at) if at > until));
    }
}

impl Step {
    /// A step that runs a command at a time.
    #[must_use]
    pub fn new(at: Time, command: StepCommand) -> Self {
        Self { at, after: None, wait: None, bind: Vec::new(), command: Some(command), expect: Vec::new() }
    }

    /// The step in one line, for display.
    #[must_use]
    pub fn text(&self) -> String {
        file::write::step_text(self)
    }

    /// The step's action without its timing; `None` if it only waits.
    #[must_use]
    pub fn action_text(&self) -> Option<String> {
        file::write::action_text(self)
    }
}

impl Expect {
    /// The expectation in one line, for display.
    #[must_use]
    pub fn text(&self) -> String {
        file::write::expect_text(self)
    }
}
