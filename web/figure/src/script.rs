//! Parses the source of a figure.
//!
//! The source consists of a scenario (TOML or a built-in name), options that override it, and captions. A caption is a
//! comment line such as `#: 600ms The network splits.`, so the text remains a valid scenario. A line such as
//! `#: show roles values` selects the details of the cluster panel.

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::{self, MAX_DOCUMENT_BYTES, Scenario, ScenarioError, parse_duration};
use toml::de::DeTable;

use crate::draw::cluster::Details;
use crate::speed::{Speed, latency};
use crate::{Error, named};

/// The minimum length of the underlying run. It leaves time to continue interactively, in the figure or the web app.
const LONG: Time = Time(600_000_000);

/// By default, a figure plays to its scenario's `until` only if that is no later than this.
const SHORT: Time = Time(60_000_000);

/// The options that override a scenario.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    /// The protocol name. Defaults to the scenario's, or else `raft`.
    pub protocol: Option<String>,
    /// The number of nodes. Defaults to the scenario's, or else five (four for a Byzantine protocol).
    pub nodes: Option<u64>,
    /// The random seed. Defaults to the scenario's, or else 1.
    pub seed: Option<u64>,
    /// The start of playback.
    pub start: Option<Time>,
    /// The end of playback.
    pub end: Option<Time>,
}

/// A scenario together with its presentation settings.
#[derive(Clone, Debug)]
pub struct Script {
    /// The scenario. Its expectations are removed, because a figure does not show them.
    pub scenario: Scenario,
    /// The captions, sorted by time.
    pub captions: Vec<(Time, String)>,
    /// The start of playback.
    pub start: Time,
    /// The end of playback.
    pub end: Time,
    /// The optional elements to show in the cluster panel.
    pub details: Details,
}

/// Parses a time such as `1.5s` or `600ms`.
///
/// # Errors
/// Returns `Error::Option` if `text` is not a valid duration.
pub fn read_time(text: &str) -> Result<Time, Error> {
    parse_duration(text).map(|span| Time(span.0)).map_err(Error::Option)
}

impl Script {
    /// Parses `source` as TOML or as the name of a built-in scenario. An empty source gives a default cluster.
    ///
    /// # Errors
    /// Fails if the name is unknown, the scenario is invalid, or the options conflict with it.
    pub fn read(source: &str, options: &Overrides) -> Result<Self, Error> {
        let word = source.trim();
        let is_name = !word.is_empty() && !word.contains(['=', '#', '[', '\n']);
        let named = is_name.then(|| named::find(word)).transpose()?;
        let text = named.map_or_else(|| source.into(), named::NamedRun::text);
        let (mut scenario, has_until) = overridden(&text, options)?;
        let until = scenario.until;
        scenario.expect.clear();
        scenario.until = until.max(LONG);
        let chosen = read_details(&text)?.or(named.and_then(named::NamedRun::details)).unwrap_or_default();
        let details = Details { disks: false, controls: false, tools: false, ..chosen };
        let mut script = Self { scenario, details, captions: Vec::new(), start: Time(0), end: Time(0) };
        // Built-in captions are only accurate for the original protocol, node count and seed.
        let changed = options.protocol.is_some() || options.nodes.is_some() || options.seed.is_some();
        if named.is_none() || !changed {
            script.read_captions(&text)?;
        }

        let before = |key: Time| Time(key.0.saturating_sub(script.speed().span(900.0).whole()));
        let first_caption = script.captions.first().map(|(at, _)| *at);
        let lead = named.and_then(|named| first_caption.or(named.key().map(before))).unwrap_or_default();
        let [begins, ends] = named.map(named::NamedRun::span).unwrap_or_default();
        let lead = begins.unwrap_or(lead);
        script.start = options.start.unwrap_or(if options.end.is_some_and(|end| end <= lead) { Time(0) } else { lead });
        let waits = script.scenario.steps.iter().any(|step| step.wait.is_some());
        let plays_all = (waits || (has_until && !is_name)) && script.start < until && until <= SHORT;
        let end = options.end.or(ends.filter(|end| *end > script.start && !changed));
        script.end = end.unwrap_or(if plays_all { until } else { script.settled(script.start) });
        if script.end > script.scenario.until || script.start >= script.scenario.until {
            let seconds = script.scenario.until.0 / 1_000_000;
            return Err(Error::Option(format!("the run ends at {seconds}s: choose an earlier time")));
        }
        if script.start >= script.end {
            return Err(Error::Option("the end must be later than the start".into()));
        }
        Ok(script)
    }

    /// The time to use for a static image: that of the middle caption, or the end if there are no captions.
    #[must_use]
    pub fn poster(&self) -> Time {
        let middle = self.captions.get(self.captions.len() / 2);
        middle.map_or(self.end, |(at, _)| *at).max(self.start).min(self.end)
    }

    pub(crate) fn speed(&self) -> Speed {
        Speed::for_latency(latency(&self.scenario))
    }

    /// Estimates when the cluster has finished reacting to all steps and to an action at time `after`.
    pub(crate) fn settled(&self, after: Time) -> Time {
        let last = self.scenario.steps.last().map_or(after, |step| step.at.max(after));
        let timeouts = if self.scenario.protocol.signs() { 2_000_000 } else { 700_000 };
        let settled = Time(last.0 + timeouts + 30 * latency(&self.scenario).whole());
        self.captions.last().map_or(settled, |(at, _)| settled.max(*at)).min(self.scenario.until)
    }

    pub(crate) fn caption(&mut self, at: Time, text: &str) {
        let place = self.captions.partition_point(|(other, _)| *other <= at);
        self.captions.insert(place, (at, text.into()));
    }

    fn read_captions(&mut self, text: &str) -> Result<(), ScenarioError> {
        for (number, line) in (1..).zip(text.lines()) {
            let Some(line) = line.trim().strip_prefix("#:").map(str::trim) else { continue };
            // Other tools use this prefix too, as in `#:schema`.
            if !line.starts_with(|letter: char| letter.is_ascii_digit()) {
                continue;
            }
            let error = |message: String| ScenarioError { line: Some(number), ..message.into() };
            let form = || error("a caption needs a time and text, such as #: 600ms The network splits.".into());
            let (at, caption) = line.split_once(' ').ok_or_else(form)?;
            self.caption(Time(parse_duration(at).map_err(error)?.0), caption.trim());
        }
        Ok(())
    }
}

/// Parses the first `#: show` line, if there is one. It takes the same names of details as a lesson page.
fn read_details(text: &str) -> Result<Option<Details>, ScenarioError> {
    for (number, line) in (1..).zip(text.lines()) {
        let Some(names) = line.trim().strip_prefix("#: show ") else { continue };
        let names: Vec<&str> = names.split(' ').filter(|name| !name.is_empty()).collect();
        let only = |name: &str| Details::of_lesson(|detail| detail == name);
        if let Some(name) = names.iter().find(|name| only(name) == only("")) {
            let message = format!("no detail is named \"{name}\"; write a list such as #: show roles clients values");
            return Err(ScenarioError { line: Some(number), ..message.into() });
        }
        return Ok(Some(Details::of_lesson(|detail| names.contains(&detail))));
    }
    Ok(None)
}

/// Parses a scenario with `options` overriding its keys, and also returns whether it sets `until`. The overrides are
/// applied to the text, not the parsed result, so that the parser validates every step against the new protocol and
/// nodes.
fn overridden(text: &str, options: &Overrides) -> Result<(Scenario, bool), Error> {
    let Some(Ok(table)) = (text.len() <= MAX_DOCUMENT_BYTES).then(|| DeTable::parse(text)) else {
        // Let the scenario parser report the error.
        return Ok((Scenario::from_toml(text)?, false));
    };
    let find = |name: &str| table.get_ref().iter().find(|(key, _)| key.get_ref() == name);
    let chosen = options
        .protocol
        .as_deref()
        .map(scenario::protocol)
        .transpose()
        .map_err(|error| Error::Option(error.message))?;
    let written = || scenario::protocol(find("protocol")?.1.get_ref().as_str()?).ok();
    let signs = chosen.or_else(written).is_some_and(|protocol| protocol.signs());
    let keys = [
        ("protocol", chosen.map(|protocol| format!("'{}'", protocol.name())), "'raft'"),
        ("nodes", options.nodes.map(|nodes| nodes.to_string()), if signs { "4" } else { "5" }),
        ("seed", options.seed.map(|seed| seed.to_string()), "1"),
    ];
    let mut edited = String::new();
    let mut added = 0;
    let mut removed = Vec::new();
    for (name, option, default) in keys {
        if option.is_some() || find(name).is_none() {
            edited.extend([name, " = ", option.as_deref().unwrap_or(default), "\n"]);
            added += 1;
            removed.extend(find(name).map(|(key, value)| key.span().start..value.span().end));
        }
    }
    for (at, letter) in text.char_indices().skip_while(|(_, letter)| *letter == '\u{feff}') {
        if letter == '\n' || !removed.iter().any(|span| span.contains(&at)) {
            edited.push(letter);
        }
    }
    let scenario = Scenario::from_toml(&edited).map_err(|error| match error.line {
        Some(line) if line <= added => Error::Option(error.message),
        line => Error::Scenario(ScenarioError { line: line.map(|line| line - added), ..error }),
    })?;
    Ok((scenario, find("until").is_some()))
}
