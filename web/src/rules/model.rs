//! Rule switches and the counterexample search.
//!
//! Toggling a rule edits the scenario. The search runs in the source (`search`); the model requests
//! one slice of work after another until the search ends or times out. If it finds nothing, the model fetches the
//! rule's witness. A main safety rule goes straight to its short witness. In all cases the run opens shortly before its
//! first caption and plays; `captions::playback` paces it.

use quorumscope_core::rules::{Rule, RuleKind};
use quorumscope_figure::pacing::Reading;
use quorumscope_lab::check::property;
use quorumscope_lab::scenario::{Fact, When};

use super::captions::Caption;
use super::search::{Counterexample, SearchProgress, SearchReply, SearchRequest, witness_url};
use crate::document::Document;
use crate::model::{Effect, Laboratory};
use crate::scene::motion::Micros;
use crate::source::Request;

/// The search stops trying new seeds after this many milliseconds.
const TRYING_TIMEOUT_MS: i32 = 2_500;
/// Shrinking stops this many milliseconds after the search starts. The rest of the ten-second budget is for opening the
/// run.
const SHRINKING_TIMEOUT_MS: i32 = 5_000;

/// An action on the rule switches or the search, from the user, a timer or a download.
#[derive(Clone, Debug, PartialEq)]
pub enum SearchAction {
    /// Switch a rule on or off.
    Switch(Rule, bool),
    /// Show a counterexample: the witness if a single rule is off and has one, or else the result of a search.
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
    active: Option<Search>,
    pin: Option<PinnedViolation>,
    /// Whether the pinned run plays once it has opened.
    pub(super) autoplay: bool,
    /// The progress with the current caption.
    pub(super) reading: Reading,
}

impl SearchState {
    /// Ends the search, and does not play its result.
    pub(crate) fn cancel(&mut self) {
        self.active = None;
        self.autoplay = false;
    }
}

/// A search that is in progress or has ended without a counterexample.
#[derive(Clone, Debug, PartialEq)]
pub struct Search {
    /// The disabled rules.
    pub rules_off: Vec<Rule>,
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
        original_steps: usize,
        /// The current number of steps.
        steps: usize,
    },
    /// Waiting for this rule's witness.
    Witness(Rule),
    /// The search found nothing, and no witness exists.
    NotFound,
    /// The witness could not be loaded.
    FetchFailed,
}

impl Phase {
    /// Whether the search is under way.
    #[must_use]
    pub fn is_busy(self) -> bool {
        !matches!(self, Self::NotFound | Self::FetchFailed)
    }
}

/// A pinned counterexample. The page shows its violation while exactly this scenario is open.
#[derive(Clone, Debug, PartialEq)]
pub struct PinnedViolation {
    /// The scenario.
    pub scenario: Document,
    /// The violation.
    pub counterexample: Counterexample,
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
        original_steps: usize,
    },
    /// The rule's stored witness.
    Witness {
        /// The number of seeds that the search tried without success.
        runs: usize,
    },
    /// A counterexample reopened from a link or a file, whose scenario expects the violation.
    Expected,
}

/// Picks the rule in `rules_off` whose witness is the fallback for a failed search. Safety rules take precedence.
#[must_use]
pub fn fallback_witness_rule(rules_off: &[Rule]) -> Option<Rule> {
    let with_witness = rules_off.iter().copied().filter(|rule| witness_url(*rule).is_some());
    with_witness.min_by_key(|rule| rule.kind() == RuleKind::Liveness)
}

impl Laboratory {
    /// Returns the current search until it opens a run or is dismissed.
    #[must_use]
    pub fn active_search(&self) -> Option<&Search> {
        self.search.active.as_ref()
    }

    /// The violation of the open run, if a search has found that run.
    #[must_use]
    pub fn pin(&self) -> Option<&PinnedViolation> {
        let run = self.player.run();
        self.search.pin.as_ref().filter(|pin| run.file().is_none() && pin.scenario == run.scenario)
    }

    pub(crate) fn on_search_action(&mut self, action: SearchAction) -> Vec<Effect> {
        if !self.player.run().has_rule_switches() {
            return Vec::new();
        }

        match action {
            SearchAction::Switch(rule, is_on) => return self.player.switch_rule(rule, is_on),
            SearchAction::Find => {
                if let [rule] = *self.player.run().scenario.disabled_rules()
                    && witness_url(rule).is_some()
                {
                    return self.on_search_action(SearchAction::Witness(rule));
                }
                return self.on_search_action(SearchAction::Search);
            }
            SearchAction::Search => {
                let number = self.begin_search();
                let request = Request::Search(number, SearchRequest::Begin(self.player.run().scenario.text().into()));
                let wake = |after_ms| Effect::Search(number, SearchTask::Wake(after_ms));
                return vec![Effect::Send(request), wake(TRYING_TIMEOUT_MS), wake(SHRINKING_TIMEOUT_MS)];
            }
            SearchAction::Witness(rule) => {
                self.begin_search();
                return self.fetch_witness(Some(rule));
            }
            SearchAction::Cancel => self.search.active = None,
            SearchAction::Caption(index) => return self.go_to_caption(index),
            SearchAction::Replay => {
                let Some(location) = self.pin().map(PinnedViolation::opening_location) else { return Vec::new() };
                self.player.stop_playback();
                self.search.autoplay = true;
                return self.player.seek(location.time);
            }
            SearchAction::Elapsed(number, elapsed_ms) => {
                if let Some(search) = self.running_search(number) {
                    search.elapsed_ms = elapsed_ms;
                }
            }
            SearchAction::Fetched(number, text) => {
                let Some(search) = self.running_search(number) else { return Vec::new() };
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
        let rules_off = self.player.run().scenario.disabled_rules().to_vec();
        self.player.playback.playing = false;
        self.search.active = Some(Search {
            rules_off,
            runs: 0,
            phase: Phase::Trying,
            elapsed_ms: 0,
            run_number: self.player.run_number,
        });
        self.search.number += 1;
        self.search.number
    }

    /// The search with this number, if it is still under way.
    fn running_search(&mut self, number: u32) -> Option<&mut Search> {
        if self.search.number != number {
            return None;
        }
        self.search.active.as_mut().filter(|search| search.phase.is_busy())
    }

    /// Handles the response to one search slice and requests the next.
    pub(crate) fn on_search_reply(
        &mut self,
        number: u32,
        SearchReply { runs, original_steps, progress }: SearchReply,
    ) -> Vec<Effect> {
        if let SearchProgress::Explained(counterexample) = progress {
            if let Some(pin) = &mut self.search.pin
                && pin.counterexample.scenario == counterexample.scenario
            {
                pin.counterexample = counterexample;
            }
            return Vec::new();
        }

        let Some(search) = self.running_search(number) else { return Vec::new() };
        search.runs = search.runs.max(runs);
        let timeout_ms = match (progress, search.phase) {
            (SearchProgress::Trying, _) => TRYING_TIMEOUT_MS,
            (SearchProgress::Shrinking(steps), _) => {
                search.phase = Phase::Shrinking { original_steps, steps };
                SHRINKING_TIMEOUT_MS
            }
            (SearchProgress::Found(counterexample), Phase::Witness(rule)) => {
                let origin = PinOrigin::Witness { runs: search.runs };
                return self.play_counterexample(counterexample, vec![rule], origin);
            }
            (SearchProgress::Found(counterexample), _) => {
                let blamed = search.rules_off.clone();
                return self.play_counterexample(counterexample, blamed, PinOrigin::Search { runs, original_steps });
            }
            // Some servers return an HTML page for any URL, which does not parse as a witness.
            (SearchProgress::NotFound, Phase::Witness(_)) => {
                search.phase = Phase::FetchFailed;
                return Vec::new();
            }
            (SearchProgress::NotFound | SearchProgress::Explained(_), _) => {
                let rule = fallback_witness_rule(&search.rules_off);
                return self.fetch_witness(rule);
            }
        };

        let request = if search.elapsed_ms < timeout_ms { SearchRequest::More } else { SearchRequest::Finish };
        vec![Effect::Send(Request::Search(number, request))]
    }

    fn fetch_witness(&mut self, rule: Option<Rule>) -> Vec<Effect> {
        let Some(search) = &mut self.search.active else { return Vec::new() };
        if let Some(rule) = rule
            && let Some(url) = witness_url(rule)
        {
            search.phase = Phase::Witness(rule);
            return vec![Effect::Search(self.search.number, SearchTask::Fetch(url))];
        }
        search.phase = Phase::NotFound;
        Vec::new()
    }

    fn play_counterexample(
        &mut self,
        counterexample: Counterexample,
        blamed: Vec<Rule>,
        origin: PinOrigin,
    ) -> Vec<Effect> {
        let scenario = Document::from(counterexample.scenario.as_str()).prolonged();
        let pin = PinnedViolation { scenario, counterexample, blamed, origin };
        let effects = self.open(pin.scenario.clone(), Some(pin.opening_location()));
        self.player.zoom.window = Some(pin.timeline_window());
        self.search.active = None;
        self.search.pin = Some(pin);
        self.search.autoplay = true;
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
        let node = node.map(|node| run.cursor.timeline.names().node(node));
        let mut counterexample = Counterexample { scenario, property, detail, node, at, captions: Vec::new() };
        counterexample.captions.push(Caption::of_violation(&counterexample));
        Some(PinnedViolation {
            scenario: run.scenario.clone(),
            counterexample,
            blamed: run.scenario.disabled_rules().to_vec(),
            origin: PinOrigin::Expected,
        })
    }

    /// Whether the open run is a single, fully loaded run without a pin.
    fn can_pin(&self) -> bool {
        let run = self.player.run();
        // Until an edit has been computed, the cursor shows the previous run.
        let is_loaded = run.has_reached_seek_target() && !self.editor.has_unsent_edit() && run.pending_opens == 0;
        is_loaded && run.has_rule_switches() && self.player.pair().is_none() && self.pin().is_none()
    }

    /// Runs after an action moved the cursor from `previous_time`. Cancels a search whose run is no longer open, starts
    /// a pinned run once it has opened, and follows its captions.
    pub(crate) fn sync_search(&mut self, previous_time: Micros, is_frame: bool) -> Vec<Effect> {
        if let Some(search) = &self.search.active
            && (search.run_number != self.player.run_number
                || search.rules_off != self.player.run().scenario.disabled_rules())
        {
            self.search.active = None;
        }

        let mut effects = Vec::new();
        if self.can_pin()
            && let Some(pin) = self.expected_pin()
        {
            let request = SearchRequest::Explain(pin.counterexample.clone());
            effects.push(Effect::Send(Request::Search(self.search.number, request)));
            self.search.pin = Some(pin);
        }

        if self.player.run().has_reached_seek_target() && self.search.autoplay {
            self.search.autoplay = false;
            if self.pin().is_some() {
                self.player.playback.playing = true;
            }
            self.search.reading = Reading::default();
        }

        if is_frame {
            effects.extend(self.hold_at_reached_caption(previous_time));
        }
        if !self.player.playback.playing {
            self.search.reading = Reading::default();
        }
        effects
    }
}
