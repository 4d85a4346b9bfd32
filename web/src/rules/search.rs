//! The counterexample search, split into slices of work.
//!
//! It generates, checks and shrinks runs with the functions of `quorumscope explore`. Each [`SearchRequest`] performs
//! one slice and gets one [`SearchReply`], so the engine can serve the open run between slices, and the page cancels by
//! sending no further request. The limits here count events; the page adds a time limit (`model`).

use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::rules::{Rule, RuleKind};
use quorumscope_core::types::Time;
use quorumscope_lab::check::property;
use quorumscope_lab::explore::{Shrinker, UNPLAYABLE, explore, targeted_search, violation_of};
use quorumscope_lab::scenario::profile::{FaultPlan, generate_targeted};
use quorumscope_lab::scenario::{Expect, Fact, ProtocolName, Scenario, When};
use quorumscope_lab::state::Violation;
use serde::{Deserialize, Serialize};

use super::captions::{self, Caption};
use super::text;

/// A slice ends after the run that brings it to this many events, which takes about 100 ms.
const SLICE_EVENTS: u64 = 20_000;
/// The search gives up after this many events.
const MAX_SEARCH_EVENTS: u64 = 1_000_000;
/// Shrinking ends after this many events.
const MAX_SHRINK_EVENTS: u64 = 1_500_000;

/// The rules that have no witness scenario. `docs/reference/rules.md` explains why.
const WITHOUT_WITNESS: [Rule; 10] = [
    Rule::HotStuffVotesInTimeouts,
    Rule::HybridCommitOwnTerm,
    Rule::HybridAlarmsOfSeveral,
    Rule::HybridLeaveOnWordsOfQuorum,
    Rule::HybridDwellDoubles,
    Rule::HybridConvictedNeverLeads,
    Rule::HybridWishesOfSeveral,
    Rule::HybridKeepTimeout,
    Rule::EpochChangeByOperatorOnly,
    Rule::EpochLinkOfQuorum,
];

/// The ten main safety rules. Their witnesses end with two different writes at one index.
#[cfg(test)]
pub const MAIN_SAFETY_RULES: [Rule; 10] = [
    Rule::MajorityQuorum,
    Rule::OneVotePerTerm,
    Rule::UpToDateCheck,
    Rule::ConsistencyCheck,
    Rule::CommitOwnTermOnly,
    Rule::PaxosHighestBallotWins,
    Rule::PbftQuorum,
    Rule::PbftCommitAfterPrepared,
    Rule::PbftViewChangeKeepsPrepared,
    Rule::HotStuffSafeNode,
];

/// A request to the search.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SearchRequest {
    /// Begin a search with the protocol and the rules of this scenario.
    Begin(String),
    /// Do one more slice.
    More,
    /// Stop, and reply with the best run so far.
    Finish,
    /// Find the violation in a witness.
    Witness {
        /// The name of its rule.
        rule: String,
        /// The witness as TOML.
        scenario: String,
    },
    /// Derive the captions of a counterexample that came from a link or a file.
    Explain(Counterexample),
}

/// The state of the search after a request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SearchReply {
    /// The number of seeds tried so far.
    pub runs: usize,
    /// The number of steps in the first failing run, before shrinking.
    pub original_steps: usize,
    /// The search's phase or result.
    pub progress: SearchProgress,
}

/// The phase or result of a search.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SearchProgress {
    /// No violation has been found yet.
    Trying,
    /// Shrinking is in progress. The shortest failing run so far has this many steps.
    Shrinking(usize),
    /// The search has ended with this counterexample.
    Found(Counterexample),
    /// The search has ended without a counterexample.
    NotFound,
    /// The counterexample of a [`SearchRequest::Explain`], with its captions.
    Explained(Counterexample),
}

/// A run that violates a property, and that passes if the disabled rules are enabled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counterexample {
    /// The scenario as TOML. It expects the violation.
    pub scenario: String,
    /// The property's name.
    pub property: String,
    /// The checker's description.
    pub detail: String,
    /// The name of the node at which the violation occurred, if it is specific to one.
    pub node: Option<String>,
    /// The time of the violation.
    pub at: Time,
    /// The explanation, in time order. It always includes the violation.
    pub captions: Vec<Caption>,
}

/// Returns the URL of a rule's witness relative to the wasm module, or `None` if the rule has none.
#[must_use]
pub fn witness_url(rule: Rule) -> Option<String> {
    if WITHOUT_WITNESS.contains(&rule) {
        return None;
    }
    let name = rule.name().trim_start_matches("raft.").trim_start_matches("session.").replace('.', "-");
    Some(format!("witness/{name}.toml"))
}

/// The engine's search, if one is under way.
#[derive(Default)]
pub struct Searcher {
    search: Option<TargetedSearch>,
}

struct TargetedSearch {
    protocol: ProtocolName,
    rules_off: Vec<Rule>,
    plan: FaultPlan,
    next_seed: u64,
    runs: usize,
    events: u64,
    /// The number of steps in the first failing run.
    steps_before_shrinking: usize,
    shrinker: Option<Shrinker>,
}

impl Searcher {
    /// Handles one request.
    pub fn handle(&mut self, request: SearchRequest) -> SearchReply {
        let is_cancelled = request == SearchRequest::Finish;
        match request {
            SearchRequest::Begin(scenario) => {
                self.search = Scenario::from_toml(&scenario).ok().map(TargetedSearch::new)
            }
            SearchRequest::More | SearchRequest::Finish => {}
            SearchRequest::Witness { rule, scenario } => {
                return SearchReply {
                    runs: 0,
                    original_steps: 0,
                    progress: final_progress(witness_counterexample(&rule, &scenario)),
                };
            }
            SearchRequest::Explain(mut counterexample) => {
                if let Ok(scenario) = Scenario::from_toml(&counterexample.scenario) {
                    counterexample.captions = captions::explain(&scenario, &counterexample, &scenario.rules_off);
                }
                return SearchReply { runs: 0, original_steps: 0, progress: SearchProgress::Explained(counterexample) };
            }
        }

        let Some(mut search) = self.search.take() else {
            return SearchReply { runs: 0, original_steps: 0, progress: SearchProgress::NotFound };
        };
        let has_more_work = !is_cancelled && search.run_slice();
        let progress = if !has_more_work {
            final_progress(search.best_counterexample())
        } else if let Some(shrinker) = &search.shrinker {
            SearchProgress::Shrinking(shrinker.best().steps.len())
        } else {
            SearchProgress::Trying
        };

        let reply = SearchReply { runs: search.runs, original_steps: search.steps_before_shrinking, progress };
        if has_more_work {
            self.search = Some(search);
        }
        reply
    }
}

fn final_progress(result: Option<Counterexample>) -> SearchProgress {
    match result {
        Some(counterexample) => SearchProgress::Found(counterexample),
        None => SearchProgress::NotFound,
    }
}

impl TargetedSearch {
    fn new(Scenario { protocol, rules_off, .. }: Scenario) -> Self {
        let plan = targeted_search::plan_for(&rules_off);
        Self { protocol, plan, rules_off, next_seed: 0, runs: 0, events: 0, steps_before_shrinking: 0, shrinker: None }
    }

    /// Does one slice of work. Returns whether there is more to do.
    fn run_slice(&mut self) -> bool {
        if let Some(shrinker) = &mut self.shrinker {
            let event_limit = shrinker.events() + SLICE_EVENTS;
            while shrinker.events() < event_limit {
                if !shrinker.step() {
                    return false;
                }
            }
            return shrinker.events() < MAX_SHRINK_EVENTS;
        }

        // The targeted searches are tuned for these cluster sizes.
        let nodes = if self.protocol.is_bft() { 4 } else { 5 };
        let event_limit = self.events + SLICE_EVENTS;
        while self.events < event_limit {
            let scenario = generate_targeted(self.protocol, nodes, self.next_seed, &self.plan, &self.rules_off);
            self.next_seed += 1;
            // A reader knows keys and values. The commands of the other state machines would need explaining.
            if scenario.machine.kind != MachineKind::Kv {
                continue;
            }
            let Ok(outcome) = explore(&scenario) else { return false };
            self.runs += 1;
            self.events += outcome.events.max(1);
            // Prefer other violations: the picture shows the consequences of a premature commit, but not the commit
            // itself.
            let relevant = outcome.violations.iter().filter(|violation| self.is_relevant(&violation.property));
            if let Some(violation) = relevant.min_by_key(|violation| violation.property == property::COMMIT_IS_DECIDED)
            {
                self.steps_before_shrinking = scenario.steps.len();
                self.shrinker = Some(Shrinker::new(&scenario, &violation.property));
                return true;
            }
        }
        self.events < MAX_SEARCH_EVENTS
    }

    /// Whether a violation counts. With a safety rule disabled, liveness violations are ignored because they may have
    /// unrelated causes.
    fn is_relevant(&self, property_name: &str) -> bool {
        match property_name {
            UNPLAYABLE | property::CLIENT_REQUEST => false,
            property::LIVENESS => self.rules_off.iter().all(|rule| rule.kind() == RuleKind::Liveness),
            _ => !property::RECOVERY.contains(&property_name),
        }
    }

    fn best_counterexample(&self) -> Option<Counterexample> {
        let shrinker = self.shrinker.as_ref()?;
        let (name, about) = text::found_run_name_and_description(&self.rules_off, shrinker.property());
        build_counterexample(Scenario { name, about, ..shrinker.best().clone() }, shrinker.property(), &self.rules_off)
    }
}

/// The violation that a witness expects.
fn witness_counterexample(rule: &str, toml: &str) -> Option<Counterexample> {
    let rule = Rule::named(rule)?;
    let mut scenario = Scenario::from_toml(toml).ok()?;
    let Fact::Violation(Some(property_name)) = scenario.expect.first()?.facts.first()?.clone() else { return None };
    scenario.about = text::witness_description(rule, &scenario.about);
    build_counterexample(scenario, &property_name, &[rule])
}

/// The violation of `property_name` in a scenario, unless it also occurs with the `blamed` rules on.
fn build_counterexample(mut scenario: Scenario, property_name: &str, blamed: &[Rule]) -> Option<Counterexample> {
    let violation = violation_of(&scenario, property_name)?;
    let mut with_rules_on = scenario.clone();
    with_rules_on.rules_off.retain(|rule| !blamed.contains(rule));
    if !blamed.is_empty() && explore(&with_rules_on).ok()?.violates(property_name) {
        return None;
    }

    scenario.expect =
        vec![Expect { when: When::At(violation.at), facts: vec![Fact::Violation(Some(property_name.into()))] }];
    let Violation { at, node, property, detail } = violation;
    let node = node.map(|node| scenario.names().node(node));
    let mut result = Counterexample { scenario: scenario.to_toml(), property, detail, node, at, captions: Vec::new() };
    result.captions = captions::explain(&scenario, &result, blamed);
    Some(result)
}
