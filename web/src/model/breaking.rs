//! Switching rules off, and the search for a run that breaks.
//!
//! A switch is an edit of the scenario. The search runs in the source (`source::hunt`); the model asks for one slice
//! after another until the search ends or its time is up. Without a result it fetches the rule's witness. Either run
//! opens shortly before its violation, plays, and pauses there.

use quorumscope_core::rules::{Rule, RuleKind};
use quorumscope_lab::check::property;
use quorumscope_lab::scenario::{Fact, When};

use super::cursor::Place;
use super::playing::Goal;
use super::selection::Selection;
use super::{Effect, Model};
use crate::document::Document;
use crate::scene::motion::Micros;
use crate::source::Request;
use crate::source::hunt::{Ask, Counterexample, Progress, Reply, witness_address};

/// The search stops trying new seeds after this many milliseconds.
const TRYING_MS: i32 = 2_500;
/// It stops shrinking this many milliseconds after its start. Opening the run takes the rest of ten seconds.
const SHRINKING_MS: i32 = 5_000;
/// A run opens this long before its decisive events, in milliseconds of playback: about eight message delays.
const LEAD_MS: f64 = 8_000.0;

/// What the user, a timer or a download does to the rules and the search.
#[derive(Clone, Debug, PartialEq)]
pub enum Breaking {
    /// Switch a rule on or off.
    Switch(Rule, bool),
    /// Search for a run that breaks.
    Find,
    /// Play a rule's witness without a search.
    Witness(Rule),
    /// End the search, or close its report.
    Cancel,
    /// Go to the violation.
    Jump,
    /// Play the events before the violation.
    Replay,
    /// The search with this number has lasted so many milliseconds.
    Lasted(u32, i32),
    /// The witness for the search with this number has arrived, or could not be fetched.
    Fetched(u32, Option<String>),
}

/// What the application does for the search with a number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Chore {
    /// Send [`Breaking::Lasted`] after so many milliseconds.
    Wake(i32),
    /// Fetch this address, and send [`Breaking::Fetched`].
    Fetch(String),
}

/// The search and its last result.
#[derive(Default)]
pub struct State {
    /// Counts the searches, so that a late reply is known.
    number: u32,
    search: Option<Search>,
    pin: Option<Pin>,
    /// Whether the pinned run plays once it has opened.
    starts: bool,
}

/// A search that is under way, or that has ended without a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Search {
    /// The rules that are off.
    pub off: Vec<Rule>,
    /// How many seeds it has tried.
    pub runs: usize,
    /// What it does.
    pub phase: Phase,
    lasted_ms: i32,
    /// The run that was open at its start. Another run ends the search.
    beside: u32,
}

/// What a search does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It tries one seed after another.
    Trying,
    /// It shortens a run that breaks.
    Shrinking {
        /// The steps that the run had.
        from: usize,
        /// The steps that are left.
        steps: usize,
    },
    /// It waits for this rule's witness.
    Witness(Rule),
    /// It has found nothing, and there is no witness.
    Nothing,
    /// The witness could not be loaded.
    Unfetched,
}

impl Phase {
    /// Whether the search is under way.
    #[must_use]
    pub fn is_busy(self) -> bool {
        !matches!(self, Self::Nothing | Self::Unfetched)
    }
}

/// A run that breaks. The page shows its violation while exactly this scenario is open.
#[derive(Clone, Debug, PartialEq)]
pub struct Pin {
    /// The scenario.
    pub scenario: Document,
    /// The violation.
    pub found: Counterexample,
    /// The rules whose absence causes it.
    pub blamed: Vec<Rule>,
    /// Where the run comes from.
    pub origin: Origin,
}

/// Where a run that breaks comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The search found it.
    Search {
        /// The seeds that it tried.
        runs: usize,
        /// The steps that the run had before shrinking.
        from: usize,
    },
    /// It is the rule's witness.
    Witness {
        /// The seeds that the search tried in vain.
        runs: usize,
    },
    /// The scenario expects the violation: it is a found run that came back from a link or a file.
    Expected,
}

impl Pin {
    /// The place shortly before the decisive events.
    fn opening(&self) -> Place {
        Place { time: (self.found.decisive.0 as f64 - self.scenario.speed().span(LEAD_MS)).max(0.0), position: None }
    }
}

/// The rule among `off` whose witness stands in for a search: a safety rule, if one has a witness.
#[must_use]
pub fn witnessed(off: &[Rule]) -> Option<Rule> {
    let with_witness = off.iter().copied().filter(|rule| witness_address(*rule).is_some());
    with_witness.min_by_key(|rule| rule.kind() == RuleKind::Liveness)
}

impl Model {
    /// Whether rules can be switched. A live cluster and a trace file have no switches.
    #[must_use]
    pub fn has_switches(&self) -> bool {
        self.offers.past && self.file.is_none() && self.scenario.parsed().is_some()
    }

    /// The search, until it opens a run or is closed.
    #[must_use]
    pub fn hunt(&self) -> Option<&Search> {
        self.breaking.search.as_ref()
    }

    /// The violation of the open run, if a search has found that run.
    #[must_use]
    pub fn pin(&self) -> Option<&Pin> {
        self.breaking.pin.as_ref().filter(|pin| self.file.is_none() && pin.scenario == self.scenario)
    }

    pub(super) fn break_it(&mut self, action: Breaking) -> Vec<Effect> {
        if !self.has_switches() {
            return Vec::new();
        }
        match action {
            Breaking::Switch(rule, on) => return self.switch(rule, on),
            Breaking::Find => {
                let number = self.begin_search();
                let ask = Request::Hunt(number, Ask::Begin(self.scenario.text().into()));
                let wake = |after_ms| Effect::Break(number, Chore::Wake(after_ms));
                return vec![Effect::Ask(ask), wake(TRYING_MS), wake(SHRINKING_MS)];
            }
            Breaking::Witness(rule) => {
                self.begin_search();
                return self.fetch_witness(Some(rule));
            }
            Breaking::Cancel => self.breaking.search = None,
            Breaking::Jump => return self.go_to_violation(),
            Breaking::Replay => {
                let Some(place) = self.pin().map(Pin::opening) else { return Vec::new() };
                self.halt();
                self.breaking.starts = true;
                return self.seek(place.time);
            }
            Breaking::Lasted(number, lasted_ms) => {
                if let Some(search) = self.numbered(number) {
                    search.lasted_ms = lasted_ms;
                }
            }
            Breaking::Fetched(number, text) => {
                let Some(search) = self.numbered(number) else { return Vec::new() };
                if let (Phase::Witness(rule), Some(scenario)) = (search.phase, text) {
                    return vec![Effect::Ask(Request::Hunt(
                        number,
                        Ask::Witness { rule: rule.name().into(), scenario },
                    ))];
                }
                search.phase = Phase::Unfetched;
            }
        }
        Vec::new()
    }

    /// Runs the scenario again with one rule changed, and returns to the same time. A pair keeps its inspected run.
    fn switch(&mut self, rule: Rule, on: bool) -> Vec<Effect> {
        let Some(scenario) = self.scenario.with_rule(rule, on).filter(|_| self.computing().is_none()) else {
            return Vec::new();
        };
        self.end_pair();
        self.remember(self.now());
        let place = Place { time: self.cursor.time, position: None };
        (self.playing, self.notice, self.key) = (false, None, None);
        // The switch moves at once, and a second one builds on the first.
        self.scenario = scenario.clone();
        self.load(scenario, self.cursor.known.max(place.time), Goal::Place(place))
    }

    fn begin_search(&mut self) -> u32 {
        let off = self.scenario.off().to_vec();
        self.playing = false;
        self.breaking.search = Some(Search { off, runs: 0, phase: Phase::Trying, lasted_ms: 0, beside: self.run });
        self.breaking.number += 1;
        self.breaking.number
    }

    /// The search with this number, if it is still under way.
    fn numbered(&mut self, number: u32) -> Option<&mut Search> {
        let is_current = self.breaking.number == number;
        self.breaking.search.as_mut().filter(|search| is_current && search.phase.is_busy())
    }

    /// Takes the reply to one slice, and asks for the next.
    pub(super) fn hunted(&mut self, number: u32, Reply { runs, from, progress }: Reply) -> Vec<Effect> {
        let Some(search) = self.numbered(number) else { return Vec::new() };
        search.runs = search.runs.max(runs);
        let limit_ms = match (progress, search.phase) {
            (Progress::Trying, _) => TRYING_MS,
            (Progress::Shrinking(steps), _) => {
                search.phase = Phase::Shrinking { from, steps };
                SHRINKING_MS
            }
            (Progress::Found(found), Phase::Witness(rule)) => {
                let origin = Origin::Witness { runs: search.runs };
                return self.play(found, vec![rule], origin);
            }
            (Progress::Found(found), _) => {
                let blamed = search.off.clone();
                return self.play(found, blamed, Origin::Search { runs, from });
            }
            // Some servers answer any address with a page.
            (Progress::Nothing, Phase::Witness(_)) => {
                search.phase = Phase::Unfetched;
                return Vec::new();
            }
            (Progress::Nothing, _) => {
                let rule = witnessed(&search.off);
                return self.fetch_witness(rule);
            }
        };
        let ask = if search.lasted_ms < limit_ms { Ask::More } else { Ask::Finish };
        vec![Effect::Ask(Request::Hunt(number, ask))]
    }

    fn fetch_witness(&mut self, rule: Option<Rule>) -> Vec<Effect> {
        let Some(search) = &mut self.breaking.search else { return Vec::new() };
        let Some((rule, address)) = rule.zip(rule.and_then(witness_address)) else {
            search.phase = Phase::Nothing;
            return Vec::new();
        };
        search.phase = Phase::Witness(rule);
        vec![Effect::Break(self.breaking.number, Chore::Fetch(address))]
    }

    fn play(&mut self, found: Counterexample, blamed: Vec<Rule>, origin: Origin) -> Vec<Effect> {
        let pin = Pin { scenario: Document::from(found.scenario.as_str()).prolonged(), found, blamed, origin };
        let effects = self.open(pin.scenario.clone(), Some(pin.opening()));
        (self.breaking.search, self.breaking.pin, self.breaking.starts) = (None, Some(pin), true);
        effects
    }

    fn go_to_violation(&mut self) -> Vec<Effect> {
        let Some((at, node)) = self.pin().map(|pin| (pin.found.at, pin.found.node)) else { return Vec::new() };
        self.halt();
        self.breaking.starts = false;
        self.selection = node.map(Selection::Node).or(self.selection);
        self.seek(at.0 as f64)
    }

    /// The pin of a found run that came back without one. It is known once the cursor has reached the violation.
    fn expected_pin(&self) -> Option<Pin> {
        let (blamed, [expect]) = (self.scenario.off(), &self.scenario.parsed()?.expect[..]) else { return None };
        let (When::At(at), [Fact::Violation(Some(property))]) = (&expect.when, &expect.facts[..]) else { return None };
        let seen = self.cursor.view.violations.iter().find(|seen| seen.at == *at && seen.property == *property);
        // These two leave no record. Only the expectation tells of them, and it has no details.
        let is_unrecorded = [property::LINEARIZABILITY, property::LIVENESS].contains(&property.as_str());
        let (detail, node) = match seen {
            Some(seen) => (seen.detail.clone(), seen.node),
            None if is_unrecorded && self.verdicts().first() == Some(&Some(true)) => (String::new(), None),
            None => return None,
        };
        let (scenario, property) = (self.scenario.text().into(), property.clone());
        let found = Counterexample { scenario, property, detail, node, at: *at, decisive: *at };
        Some(Pin { scenario: self.scenario.clone(), found, blamed: blamed.to_vec(), origin: Origin::Expected })
    }

    /// Follows an action that moved the cursor from `before`: ends a search whose run is gone, starts a pinned run that
    /// has opened, and pauses it at its violation.
    pub(super) fn follow_breaking(&mut self, before: Micros, is_frame: bool) -> Vec<Effect> {
        let (run, off) = (self.run, self.scenario.off());
        self.breaking.search.take_if(|search| search.beside != run || search.off != off);
        if self.goal.is_none()
            && self.has_switches()
            && self.pair.is_none()
            && self.pin().is_none()
            && let Some(pin) = self.expected_pin()
        {
            self.breaking.pin = Some(pin);
        }
        let at = self.pin().map(|pin| pin.found.at.0 as f64);
        if self.goal.is_none() && core::mem::take(&mut self.breaking.starts) {
            self.playing |= at.is_some();
        }
        match at {
            Some(at) if is_frame && before < at && at <= self.cursor.time => self.go_to_violation(),
            Some(_) | None => Vec::new(),
        }
    }
}

#[cfg(test)]
#[path = "breaking_tests.rs"]
mod tests;
