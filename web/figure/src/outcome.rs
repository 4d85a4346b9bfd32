//! Describes how a figure's run ended.
//!
//! An `#: outcome` line selects the facts. Every sentence is built from the run's events and its final state, never
//! from text that the figure's author wrote.

use quorumscope_core::record::Verdict;
use quorumscope_core::types::{ClientId, Time};
use quorumscope_lab::scenario::{ProtocolName, ScenarioError, unknown};
use quorumscope_lab::state::OperationView;
use quorumscope_view::machine_state::replay_node_state;
use quorumscope_view::{ProtocolExt as _, View};
use strum::{EnumString, VariantNames};

use crate::control::line_error;
use crate::recording::{Event, EventKind, NewTerm};
use crate::script::directives;

/// A fact that an outcome can report. `docs/reference/element.md` defines each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, VariantNames)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Fact {
    Leader,
    Elections,
    Commit,
    Responses,
    Wait,
    Outage,
    Values,
    Protocol,
    Safety,
}

/// The facts of a figure that has a control and no `#: outcome` line.
pub(crate) const DEFAULT_FACTS: [Fact; 2] = [Fact::Commit, Fact::Safety];

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// One or more sentences of plain text.
    pub text: String,
    /// Whether a safety property was violated.
    pub is_violated: bool,
}

/// Parses the `#: outcome` line. Returns no facts if there is none.
pub(crate) fn read_facts(source: &str) -> Result<Vec<Fact>, ScenarioError> {
    let mut facts = Vec::new();
    for (number, _, names) in directives(source).filter(|(_, keyword, _)| *keyword == "outcome") {
        if !facts.is_empty() {
            return Err(line_error(number, "a figure can have only one outcome line".into()));
        }
        for name in names.split(' ').filter(|name| !name.is_empty()) {
            let error = |_| line_error(number, unknown("outcome", name, Fact::VARIANTS.iter().copied()));
            facts.push(name.parse().map_err(error)?);
        }
        if facts.is_empty() {
            return Err(line_error(number, "an outcome needs facts, such as #: outcome elections outage".into()));
        }
    }
    Ok(facts)
}

/// The part of a run that a figure shows.
pub(crate) struct FinishedRun<'a> {
    pub start: Time,
    pub end: Time,
    /// The view at `end`.
    pub view: &'a View,
    /// The events and the new terms of the whole run.
    pub events: &'a [Event],
    pub new_terms: &'a [NewTerm],
}

impl FinishedRun<'_> {
    /// Describes `facts`. A violation always comes first, whichever facts are named.
    pub fn describe(&self, facts: &[Fact]) -> Outcome {
        let is_violated = !self.view.violations.is_empty();
        let mut sentences = Vec::new();
        if is_violated {
            sentences.push("Safety is violated.".into());
        }
        for fact in facts {
            let sentence = match fact {
                Fact::Leader | Fact::Elections if self.view.presentation().rotates_leaders => {
                    "Leaders take turns, without elections.".into()
                }
                Fact::Leader => self.leader(),
                Fact::Elections => self.elections(),
                Fact::Commit => self.commit(),
                Fact::Responses => self.responses(),
                Fact::Wait => self.longest_wait(),
                Fact::Outage => self.longest_outage(),
                Fact::Values => self.values(),
                Fact::Protocol => self.protocol_change(),
                Fact::Safety if is_violated => continue,
                Fact::Safety => "No safety violation.".into(),
            };
            if !sentence.is_empty() && !sentences.contains(&sentence) {
                sentences.push(sentence);
            }
        }
        Outcome { text: sentences.join(" "), is_violated }
    }

    fn last_event(&self, has_kind: fn(&EventKind) -> bool) -> Option<&Event> {
        self.events.iter().rfind(|event| self.start < event.at && event.at <= self.end && has_kind(&event.kind))
    }

    fn leader(&self) -> String {
        match self.last_event(|kind| matches!(kind, EventKind::Election(_))) {
            Some(event) => format!("At {}, {}.", millis(event.at.0), event.text),
            None => format!("No new leader takes over by {}.", millis(self.end.0)),
        }
    }

    fn elections(&self) -> String {
        let shown = || self.new_terms.iter().filter(|term| (self.start..=self.end).contains(&term.began));
        let count = shown().count();
        let leaderless = shown().filter(|term| term.led_from.is_none_or(|at| at > self.end)).count();
        // Only Raft begins each term with an election.
        let noun = match self.view.protocol_name() {
            ProtocolName::Raft => "election".into(),
            other => format!("new {}", other.presentation().term_noun),
        };
        match (count, leaderless) {
            (0, _) => format!("There is no {noun}."),
            (1, 0) => format!("There is 1 {noun}."),
            (1, _) => format!("There is 1 {noun}, which yields no leader."),
            (_, 0) => format!("There are {count} {noun}s."),
            (_, _) => format!("There are {count} {noun}s, {leaderless} without a leader."),
        }
    }

    fn commit(&self) -> String {
        let is_paxos = self.view.protocol_name() == ProtocolName::Paxos;
        let (noun, verb) = if is_paxos { ("Instance", "chosen") } else { ("Entry", "committed") };
        match self.last_event(|kind| matches!(kind, EventKind::Commit(..))) {
            Some(Event { at, kind: EventKind::Commit(index, _), .. }) => {
                format!("{noun} {} is {verb} at {}.", index.0, millis(at.0))
            }
            Some(_) | None => format!("Nothing new is {verb} by {}.", millis(self.end.0)),
        }
    }

    fn protocol_change(&self) -> String {
        match self.last_event(|kind| *kind == EventKind::Change) {
            Some(event) => format!("At {}, {}.", millis(event.at.0), event.text),
            None => format!("The protocol does not change by {}.", millis(self.end.0)),
        }
    }

    fn responses(&self) -> String {
        let mut sentences = Vec::new();
        for (id, client) in &self.view.clients {
            let Some(request) = client.operations.last().filter(|last| last.invoked_at >= self.start) else { continue };
            let name = self.view.names.client(*id);
            let wait = millis(self.wait_micros(request));
            sentences.push(match &request.completion {
                None => format!("{name} is still waiting."),
                Some((_, Verdict::Unknown, _)) => format!("{name} does not learn the outcome."),
                Some((_, Verdict::Failed, _)) => format!("{name}'s request fails."),
                Some((.., result)) if request.operation.is_read() => format!("{name} reads “{result}” after {wait}."),
                Some(_) => format!("{name} gets a response after {wait}."),
            });
        }
        sentences.join(" ")
    }

    /// The requests that were pending at some time between the start and the end.
    fn requests(&self) -> Vec<(ClientId, &OperationView)> {
        let mut requests = Vec::new();
        for (id, client) in &self.view.clients {
            for request in client.operations.iter().filter(|request| self.ended_at(request) >= self.start) {
                requests.push((*id, request.as_ref()));
            }
        }
        requests
    }

    fn ended_at(&self, request: &OperationView) -> Time {
        request.completion.as_ref().map_or(self.end, |(at, ..)| *at)
    }

    fn wait_micros(&self, request: &OperationView) -> u64 {
        self.ended_at(request).0.saturating_sub(request.invoked_at.0)
    }

    fn longest_wait(&self) -> String {
        let longest = self.requests().into_iter().max_by_key(|(_, request)| self.wait_micros(request));
        let Some((client, request)) = longest else { return NO_REQUESTS.into() };
        let ending = match request.completion {
            None => ", and is not over",
            Some((_, Verdict::Failed | Verdict::Unknown, _)) => ", without success",
            Some((_, Verdict::Ok | Verdict::Early, _)) => "",
        };
        let wait = millis(self.wait_micros(request));
        format!("The longest wait is {wait}, for {}{ending}.", self.view.names.client(client))
    }

    /// An outage is a period in which some request is always waiting, and none succeeds.
    fn longest_outage(&self) -> String {
        let requests: Vec<&OperationView> = self.requests().into_iter().map(|(_, request)| request).collect();
        let successes: Vec<Time> = requests.iter().filter_map(|request| succeeded_at(request)).collect();
        let mut longest: Option<(Time, Time)> = None;
        for request in &requests {
            // Other clients may succeed while this request waits. Each of their successes starts another period.
            let mut from = request.invoked_at.max(self.start);
            while from < self.ended_at(request) {
                let next_success = successes.iter().copied().filter(|at| *at > from).min().unwrap_or(self.end);
                let mut to = from;
                while to < next_success
                    && let Some(waiting) =
                        requests.iter().find(|other| other.invoked_at <= to && to < self.ended_at(other))
                {
                    to = self.ended_at(waiting).min(next_success);
                }
                if longest.is_none_or(|(known_from, known_to)| to.0 - from.0 > known_to.0 - known_from.0) {
                    longest = Some((from, to));
                }
                from = to;
            }
        }
        let Some((from, to)) = longest else { return NO_REQUESTS.into() };
        let length = millis(to.0 - from.0);
        let have_all_succeeded =
            requests.iter().all(|request| request.completion.is_none() || succeeded_at(request).is_some());
        if to.0 - from.0 < MIN_OUTAGE_MICROS && have_all_succeeded {
            return format!("There is no outage: service pauses for at most {length}.");
        }
        let start = millis(from.0);
        if successes.contains(&to) {
            format!("The longest outage lasts {length}, from {start}.")
        } else if to == self.end {
            format!("The longest outage lasts {length}, from {start} to the end.")
        } else {
            format!("The longest outage lasts at least {length}, from {start} until the clients give up.")
        }
    }

    fn values(&self) -> String {
        let mut holders: Vec<(String, Vec<String>)> = Vec::new();
        for (id, _) in self.view.nodes.iter().filter(|(_, node)| !node.is_byzantine) {
            let Some((_, rows)) = replay_node_state(self.view, *id, |_| None) else { continue };
            for (key, value) in rows {
                let pair = format!("{key} = {value}");
                match holders.iter_mut().find(|(known, _)| *known == pair) {
                    Some((_, nodes)) => nodes.push(self.view.names.node(*id)),
                    None => holders.push((pair, vec![self.view.names.node(*id)])),
                }
            }
        }
        let parts: Vec<_> = holders.iter().map(|(pair, nodes)| format!("{pair} on {}", list(nodes))).collect();
        if parts.is_empty() { String::new() } else { parts.join("; ") + "." }
    }
}

/// A shorter period without a success is an ordinary response time, even across regions.
const MIN_OUTAGE_MICROS: u64 = 200_000;

const NO_REQUESTS: &str = "No client waits for a response.";

fn succeeded_at(request: &OperationView) -> Option<Time> {
    match request.completion {
        Some((at, Verdict::Ok | Verdict::Early, _)) => Some(at),
        Some((_, Verdict::Failed | Verdict::Unknown, _)) | None => None,
    }
}

/// Rounds to milliseconds. A no-break space keeps the number with its unit.
fn millis(micros: u64) -> String {
    format!("{}\u{a0}ms", (micros + 500) / 1_000)
}

/// Formats `a, b and c`.
fn list(names: &[String]) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

#[cfg(test)]
mod tests {
    use crate::{Figure, Overrides, Script};

    /// Returns the outcome of a cluster with 10 ms between its nodes.
    fn outcome(protocol: &str, facts: &str, rest: &str) -> String {
        let source = format!(
            "#: outcome {facts}\nprotocol = '{protocol}'\nopen_sessions = true\nnetwork.latency = '10ms'\n{rest}"
        );
        let mut figure = Figure::new(Script::read(&source, &Overrides::default()).unwrap()).unwrap();
        while !figure.prepare(figure.script().end) {}
        figure.outcome().unwrap().text.replace('\u{a0}', " ")
    }

    fn numbers(text: &str) -> Vec<u64> {
        text.split(' ').filter_map(|word| word.parse().ok()).collect()
    }

    #[test]
    fn outage_covers_a_lost_quorum() {
        for protocol in ["raft", "paxos", "pbft"] {
            let steps = "nodes = 4\nuntil = '6s'\nclient = [{ operations = 60 }, { operations = 60 }]\n\
                step = [{ at = '1s', crash = ['n3', 'n4'] }, { at = '2s', restart = ['n3', 'n4'] }]";
            let text = outcome(protocol, "outage", steps);
            let [length, from] = numbers(&text)[..] else { panic!("{text}") };
            assert!((900..1_100).contains(&from) && from + length > 2_000 && !text.contains("end"), "{text}");
        }
    }

    #[test]
    fn lasting_outage_runs_to_the_end() {
        let steps = "nodes = 3\nuntil = '2s'\nstep = [{ at = '1s', crash = 'all' }, \
            { at = '1500ms', propose = { to = 'n1', set = { key = 'x', value = '1' } } }]";
        let expected = "The longest outage lasts 500 ms, from 1500 ms to the end. \
            The longest wait is 500 ms, for Ann, and is not over. Ann is still waiting.";
        assert_eq!(outcome("raft", "outage wait responses", steps), expected);
    }

    #[test]
    fn idle_cluster_has_no_outage() {
        assert_eq!(
            outcome("pbft", "elections outage", "until = '1s'"),
            "There is no new view. No client waits for a response."
        );
    }

    #[test]
    fn response_time_is_not_an_outage() {
        let text = outcome("pbft", "outage", "until = '2s'\nclient = [{ operations = 5 }]");
        assert!(text.starts_with("There is no outage"), "{text}");
    }

    #[test]
    fn outage_ends_when_nobody_waits() {
        let steps = "nodes = 3\nuntil = '5s'\nclient = [{ attempts = 1 }]\nstep = [{ at = '1s', crash = 'all' }, \
            { at = '1100ms', propose = { to = 'n1', set = { key = 'x', value = '1' } } }, { at = '2s', restart = 'down' }]";
        let expected = "The longest outage lasts at least 500 ms, from 1100 ms until the clients give up.";
        assert_eq!(outcome("raft", "outage", steps), expected);
    }

    #[test]
    fn rotating_leaders_are_not_elections() {
        assert_eq!(
            outcome("hotstuff", "leader elections", "until = '200ms'"),
            "Leaders take turns, without elections."
        );
    }

    #[test]
    fn elections_count_terms_without_a_leader() {
        let steps = "nodes = 3\nuntil = '120ms'\nprotocol-config.pre_vote = false\n\
            step = [{ at = '1ms', timeout = 'n1' }, { at = '50ms', crash = ['n1', 'n2'] }, { at = '70ms', timeout = 'n3' }]";
        assert_eq!(outcome("raft", "elections", steps), "There are 2 elections, 1 without a leader.");
    }

    #[test]
    fn violation_comes_first() {
        let steps = "nodes = 2\nuntil = '200ms'\nprotocol-config.pre_vote = false\nrules.'raft.majority-quorum' = false\n\
            step = [{ at = '1ms', partition = [['n1'], ['n2']] }, { at = '10ms', timeout = 'all' }, \
            { at = '50ms', propose = { to = 'n1', set = { key = 'seat', value = 'Ann' } } }]";
        assert_eq!(outcome("raft", "values safety", steps), "Safety is violated. seat = Ann on n1.");
    }

    #[test]
    fn invalid_outcome_reports_its_line() {
        for (source, message) in [
            ("\n#: outcome winner", "winner"),
            ("\n#: outcome", "needs facts"),
            ("#: outcome leader\n#: outcome commit", "only one"),
        ] {
            let error = Script::read(source, &Overrides::default()).unwrap_err().to_string();
            assert!(error.contains("line 2") && error.contains(message), "{error}");
        }
    }
}
