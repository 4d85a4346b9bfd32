//! Rule switches and the counterexample search.
//!
//! Toggling a rule edits the scenario. The search runs in the source (`source::targeted_search`); the model requests
//! one slice of work after another until the search ends or times out. If it finds nothing, the model fetches the
//! rule's witness. A main safety rule goes straight to its short witness. In all cases the run opens shortly before its
//! first caption and plays; `captions` paces it.

use quorumscope_core::rules::{Rule, RuleKind};
use quorumscope_lab::check::property;
use quorumscope_lab::scenario::{Fact, When};

use super::{Effect, Laboratory};
use crate::document::Document;
use crate::scene::motion::Micros;
use crate::source::Request;
use crate::source::captions::Caption;
use crate::source::targeted_search::{
    Counterexample, SearchProgress, SearchReply, SearchRequest, WITH_SHORT_WITNESS, witness_address,
};

/// The search stops trying new seeds after this many milliseconds.
const TRYING_MS: i32 = 2_500;
/// Shrinking stops this many milliseconds after the search starts. The rest of the ten-second budget is for opening the
/// run.
const SHRINKING_MS: i32 = 5_000;

/// An action on the rule switches or the search, from the user, a timer or a download.
#[derive(Clone, Debug, PartialEq)]
pub enum SearchAction {
    /// Switch a rule on or off.
    Switch(Rule, bool),
    /// Show a counterexample: the short witness if the disabled rule has one, or else the result of a search.
    Find,
    /// Search random runs for a counterexample.
    Search,
    /// Play a rule's witness without a search.
    Witness(Rule),
    /// End the search, or close its report.
    Cancel,
    /// Go to the caption with this index.
    Caption(usize),
    /// Play the counterexample again from its opening.
    Replay,
    /// The search with this number has run for this many milliseconds.
    Elapsed(u32, i32),
    /// The witness for the search with this number has arrived, or could not be fetched.
    Fetched(u32, Option<String>),
}

/// A side effect that the application performs for a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SearchTask {
    /// Send [`SearchAction::Elapsed`] after this many milliseconds.
    Wake(i32),
    /// Fetch this URL, and send [`SearchAction::Fetched`].
    Fetch(String),
}

/// The search and its last result.
#[derive(Default)]
pub struct SearchState {
    /// The sequence number of the latest search, used to discard stale responses.
    number: u32,
    search: Option<Search>,
    pin: Option<PinnedViolation>,
    /// Whether the pinned run plays once it has opened.
    pub(super) autoplay: bool,
    /// How much longer playback holds still at the current caption, in milliseconds.
    pub(super) hold_ms: f64,
}

impl SearchState {
    /// Ends the search, and does not play its result.
    pub(super) fn cancel(&mut self) {
        self.search = None;
        self.autoplay = false;
    }
}

/// A search that is in progress or has ended without a counterexample.
#[derive(Clone, Debug, PartialEq)]
pub struct Search {
    /// The disabled rules.
    pub off: Vec<Rule>,
    /// The number of seeds tried so far.
    pub runs: usize,
    /// The current phase.
    pub phase: Phase,
    elapsed_ms: i32,
    /// The number of the run that was open when the search started. Opening another run cancels the search.
    run_number: u32,
}

/// The phase of a counterexample search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Trying one seed after another.
    Trying,
    /// Shrinking a counterexample.
    Shrinking {
        /// The number of steps before shrinking.
        from: usize,
        /// The current number of steps.
        steps: usize,
    },
    /// Waiting for this rule's witness.
    Witness(Rule),
    /// The search found nothing, and no witness exists.
    Nothing,
    /// The witness could not be loaded.
    FetchFailed,
}

impl Phase {
    /// Whether the search is under way.
    #[must_use]
    pub fn is_busy(self) -> bool {
        !matches!(self, Self::Nothing | Self::FetchFailed)
    }
}

/// A pinned counterexample. The page shows its violation while exactly this scenario is open.
#[derive(Clone, Debug, PartialEq)]
pub struct PinnedViolation {
    /// The scenario.
    pub scenario: Document,
    /// The violation.
    pub found: Counterexample,
    /// The disabled rules that cause the violation.
    pub blamed: Vec<Rule>,
    /// The source of the counterexample.
    pub origin: PinOrigin,
}

/// The source of a counterexample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PinOrigin {
    /// Found by the search.
    Search {
        /// The number of seeds tried.
        runs: usize,
        /// The number of steps before shrinking.
        from: usize,
    },
    /// The rule's stored witness.
    Witness {
        /// The number of seeds that the search tried without success.
        runs: usize,
    },
    /// A counterexample reopened from a link or a file, whose scenario expects the violation.
    Expected,
}

/// Picks the rule in `off` whose witness is the fallback for a failed search. Safety rules take precedence.
#[must_use]
pub fn witnessed(off: &[Rule]) -> Option<Rule> {
    let with_witness = off.iter().copied().filter(|rule| witness_address(*rule).is_some());
    with_witness.min_by_key(|rule| rule.kind() == RuleKind::Liveness)
}

impl Laboratory {
    /// Returns the current search until it opens a run or is dismissed.
    #[must_use]
    pub fn active_search(&self) -> Option<&Search> {
        self.breaking.search.as_ref()
    }

    /// The violation of the open run, if a search has found that run.
    #[must_use]
    pub fn pin(&self) -> Option<&PinnedViolation> {
        let run = self.player.run();
        self.breaking.pin.as_ref().filter(|pin| run.file().is_none() && pin.scenario == run.scenario)
    }

    pub(super) fn on_search_action(&mut self, action: SearchAction) -> Vec<Effect> {
        if !self.player.run().has_switches() {
            return Vec::new();
        }
        match action {
            SearchAction::Switch(rule, is_on) => return self.player.switch_rule(rule, is_on),
            SearchAction::Find => {
                let action = match *self.player.run().scenario.disabled_rules() {
                    [rule] if WITH_SHORT_WITNESS.contains(&rule) => SearchAction::Witness(rule),
                    _ => SearchAction::Search,
                };
                return self.on_search_action(action);
            }
            SearchAction::Search => {
                let number = self.begin_search();
                let request = Request::Search(number, SearchRequest::Begin(self.player.run().scenario.text().into()));
                let wake = |after_ms| Effect::Break(number, SearchTask::Wake(after_ms));
                return vec![Effect::Send(request), wake(TRYING_MS), wake(SHRINKING_MS)];
            }
            SearchAction::Witness(rule) => {
                self.begin_search();
                return self.fetch_witness(Some(rule));
            }
            SearchAction::Cancel => self.breaking.search = None,
            SearchAction::Caption(index) => return self.go_to_caption(index),
            SearchAction::Replay => {
                let Some(place) = self.pin().map(PinnedViolation::opening) else { return Vec::new() };
                self.player.halt();
                self.breaking.autoplay = true;
                return self.player.seek(place.time);
            }
            SearchAction::Elapsed(number, elapsed_ms) => {
                if let Some(search) = self.search_by_number(number) {
                    search.elapsed_ms = elapsed_ms;
                }
            }
            SearchAction::Fetched(number, text) => {
                let Some(search) = self.search_by_number(number) else { return Vec::new() };
                if let (Phase::Witness(rule), Some(scenario)) = (search.phase, text) {
                    let request = SearchRequest::Witness { rule: rule.name().into(), scenario };
                    return vec![Effect::Send(Request::Search(number, request))];
                }
                search.phase = Phase::FetchFailed;
            }
        }
        Vec::new()
    }

    fn begin_search(&mut self) -> u32 {
        let off = self.player.run().scenario.disabled_rules().to_vec();
        self.player.playback.playing = false;
        self.breaking.search =
            Some(Search { off, runs: 0, phase: Phase::Trying, elapsed_ms: 0, run_number: self.player.run_number });
        self.breaking.number += 1;
        self.breaking.number
    }

    /// The search with this number, if it is still under way.
    fn search_by_number(&mut self, number: u32) -> Option<&mut Search> {
        let is_current = self.breaking.number == number;
        self.breaking.search.as_mut().filter(|search| is_current && search.phase.is_busy())
    }

    /// Handles the response to one search slice and requests the next.
    pub(super) fn on_search_reply(
        &mut self,
        number: u32,
        SearchReply { runs, from, progress }: SearchReply,
    ) -> Vec<Effect> {
        if let SearchProgress::Explained(found) = progress {
            if let Some(pin) = self.breaking.pin.as_mut().filter(|pin| pin.found.scenario == found.scenario) {
                pin.found = found;
            }
            return Vec::new();
        }
        let Some(search) = self.search_by_number(number) else { return Vec::new() };
        search.runs = search.runs.max(runs);
        let limit_ms = match (progress, search.phase) {
            (SearchProgress::Trying, _) => TRYING_MS,
            (SearchProgress::Shrinking(steps), _) => {
                search.phase = Phase::Shrinking { from, steps };
                SHRINKING_MS
            }
            (SearchProgress::Found(found), Phase::Witness(rule)) => {
                let origin = PinOrigin::Witness { runs: search.runs };
                return self.play_counterexample(found, vec![rule], origin);
            }
            (SearchProgress::Found(found), _) => {
                let blamed = search.off.clone();
                return self.play_counterexample(found, blamed, PinOrigin::Search { runs, from });
            }
            // Some servers return an HTML page for any URL, which does not parse as a witness.
            (SearchProgress::Nothing, Phase::Witness(_)) => {
                search.phase = Phase::FetchFailed;
                return Vec::new();
            }
            (SearchProgress::Nothing | SearchProgress::Explained(_), _) => {
                let rule = witnessed(&search.off);
                return self.fetch_witness(rule);
            }
        };
        let request = if search.elapsed_ms < limit_ms { SearchRequest::More } else { SearchRequest::Finish };
        vec![Effect::Send(Request::Search(number, request))]
    }

    fn fetch_witness(&mut self, rule: Option<Rule>) -> Vec<Effect> {
        let Some(search) = &mut self.breaking.search else { return Vec::new() };
        let Some((rule, address)) = rule.zip(rule.and_then(witness_address)) else {
            search.phase = Phase::Nothing;
            return Vec::new();
        };
        search.phase = Phase::Witness(rule);
        vec![Effect::Break(self.breaking.number, SearchTask::Fetch(address))]
    }

    fn play_counterexample(&mut self, found: Counterexample, blamed: Vec<Rule>, origin: PinOrigin) -> Vec<Effect> {
        let pin =
            PinnedViolation { scenario: Document::from(found.scenario.as_str()).prolonged(), found, blamed, origin };
        let effects = self.open(pin.scenario.clone(), Some(pin.opening()));
        self.player.zoom.window = Some(pin.window());
        self.breaking.search = None;
        self.breaking.pin = Some(pin);
        self.breaking.autoplay = true;
        effects
    }

    /// Reconstructs the pin of a counterexample from a link or a file, once the cursor has reached the violation.
    fn expected_pin(&self) -> Option<PinnedViolation> {
        let run = self.player.run();
        let parsed = run.scenario.parsed()?;
        let [expect] = &parsed.expect[..] else { return None };
        let When::At(at) = expect.when else { return None };
        let [Fact::Violation(Some(property))] = &expect.facts[..] else { return None };

        let violation =
            run.cursor.view.violations.iter().find(|violation| violation.at == at && violation.property == *property);
        // These two violations produce no trace record. Only the expectation reports them, without details.
        let is_unrecorded = [property::LINEARIZABILITY, property::LIVENESS].contains(&property.as_str());
        let (detail, node) = match violation {
            Some(violation) => (violation.detail.clone(), violation.node),
            None if is_unrecorded && run.verdicts().first() == Some(&Some(true)) => (String::new(), None),
            None => return None,
        };

        let scenario = run.scenario.text().into();
        let property = property.clone();
        let mut counterexample = Counterexample { scenario, property, detail, node, at, captions: Vec::new() };
        counterexample.captions.push(Caption::of_violation(&counterexample, parsed.protocol));
        Some(PinnedViolation {
            scenario: run.scenario.clone(),
            found: counterexample,
            blamed: run.scenario.disabled_rules().to_vec(),
            origin: PinOrigin::Expected,
        })
    }

    /// Whether the open run is a single, fully loaded run without a pin.
    fn can_pin(&self) -> bool {
        let run = self.player.run();
        // Until an edit has been computed, the cursor shows the previous run.
        let is_loaded = run.has_arrived() && !self.editor.is_ahead() && run.awaited == 0;
        is_loaded && run.has_switches() && self.player.pair().is_none() && self.pin().is_none()
    }

    /// Runs after an action moved the cursor from `before`. Cancels a search whose run is no longer open, starts a
    /// pinned run once it has opened, and follows its captions.
    pub(super) fn follow_search(&mut self, before: Micros, is_frame: bool) -> Vec<Effect> {
        if let Some(search) = &self.breaking.search
            && (search.run_number != self.player.run_number || search.off != self.player.run().scenario.disabled_rules())
        {
            self.breaking.search = None;
        }
        let mut effects = Vec::new();
        if self.can_pin()
            && let Some(pin) = self.expected_pin()
        {
            let request = SearchRequest::Explain(pin.found.clone());
            effects.push(Effect::Send(Request::Search(self.breaking.number, request)));
            self.breaking.pin = Some(pin);
        }
        if self.player.run().has_arrived() && self.breaking.autoplay {
            self.breaking.autoplay = false;
            if self.pin().is_some() {
                self.player.playback.playing = true;
            }
            self.breaking.hold_ms = 0.0;
        }
        if is_frame {
            effects.extend(self.follow_captions(before));
        }
        if !self.player.playback.playing {
            self.breaking.hold_ms = 0.0;
        }
        effects
    }
}

#[cfg(test)]
#[path = "breaking_tests.rs"]
mod tests;
