//! Reads ShiViz logs: events with a host and a vector clock, matched by the file's own regular expression.
//!
//! Line 1 is the expression, and line 2 is the execution delimiter. A file without these lines is parsed with ShiViz's
//! or GoVector's default expression. Vector clocks define an order but no time, so an event's step is the length of the
//! longest causal chain that leads to it.

use std::collections::BTreeMap;

use crate::{Analysis, Axis, LaneId, LaneKind, LineId, MarkKind, Timestamp};
use regex_lite::Regex;

use super::draft::{Draft, MAX_LANES, Violation, truncated};
use super::format::is_clock_line;
use super::reader::Document;

/// The default expression for a file that specifies none.
const EVENT_FIRST: &str = r"(?<event>.*)\n(?<host>\S*) (?<clock>{.*})";

/// The expression of GoVector's files, and of those that we write.
pub(crate) const CLOCK_FIRST: &str = r"(?<host>\S*) (?<clock>{.*})\n(?<event>.*)";

/// The size limit of a compiled expression, which bounds the search time. Real expressions need a few KiB.
const MAX_REGEX_BYTES: usize = 64 << 10;

struct Event<'a> {
    host: &'a str,
    lane: LaneId,
    clock: BTreeMap<String, u64>,
    text: &'a str,
    line: LineId,
}

impl Event<'_> {
    /// Returns the vector clock's entry for `host`.
    fn clock_entry(&self, host: &str) -> u64 {
        self.clock.get(host).copied().unwrap_or(0)
    }

    /// Whether any entry of this event's clock is greater than in the clock of `other`.
    fn has_entry_ahead_of(&self, other: &Event<'_>) -> bool {
        self.clock.iter().any(|(host, &count)| count > other.clock_entry(host))
    }
}

/// An event and its step on the axis.
#[derive(Clone, Copy)]
struct Step<'a> {
    event: &'a Event<'a>,
    at: Timestamp,
}

/// Reads the files of one execution together, because GoVector writes one for each host.
pub(crate) fn read(documents: &[Document]) -> Result<Analysis, String> {
    let mut draft = Draft::new(documents, Axis::Step);
    let mut events = Vec::new();
    for document in documents {
        let (expression, body) = first_execution(&mut draft, document)?;
        for captures in expression.captures_iter(body) {
            let group = |name| captures.name(name).map_or("", |group| group.as_str());
            let matched_text = captures.get(0).map_or("", |matched_text| matched_text.as_str());
            // TLC writes a clock as a string, with its quotes escaped.
            match serde_json::from_str::<BTreeMap<String, u64>>(&group("clock").replace("\\\"", "\"")) {
                Ok(clock) if clock.len() <= MAX_LANES => {
                    let host = group("host");
                    let text = group("event");
                    let lane = draft.ensure_lane(host, LaneKind::Member);
                    let line = draft.quote_source(matched_text);
                    events.push(Event { host, lane, clock, text, line });
                }
                _ => draft.report_unreadable(matched_text),
            }
        }
    }

    // Sorting by the sum of the clock entries gives a causal order.
    events.sort_by_cached_key(|event| event.clock.values().map(|count| u128::from(*count)).sum::<u128>());
    let violation = add_events(&mut draft, &events);
    draft.add_check("vector clocks", "The vector clocks are consistent.", violation);
    draft.finish()
}

/// Returns the event expression and the text of the first execution.
fn first_execution<'a>(draft: &mut Draft<'_>, document: &'a Document) -> Result<(Regex, &'a str), String> {
    let Document { name, text, .. } = document;
    let compile = |expression: &str| {
        let mut builder = regex_lite::RegexBuilder::new(&translate_js_regex(expression));
        let regex = builder.multi_line(true).size_limit(MAX_REGEX_BYTES).build();
        regex.map_err(|error| format!("The regular expression in {name} is not supported ({error}); simplify it."))
    };
    let mut lines = text.splitn(3, '\n');
    let first = lines.next().unwrap_or_default();
    let delimiter = lines.next().unwrap_or_default();
    let body = lines.next().unwrap_or_default();

    // ShiViz anchors the expression at both ends, but its own examples have stray characters around their events.
    let expression = match first.trim() {
        "" if !is_clock_line(delimiter) && !body.lines().next().is_some_and(is_clock_line) => compile(EVENT_FIRST)?,
        _ if first.contains("(?<clock>") => compile(&format!("(?:{first})[ \t]*$"))?,
        _ if text.trim_start().lines().next().is_some_and(is_clock_line) => return Ok((compile(CLOCK_FIRST)?, text)),
        _ => return Ok((compile(EVENT_FIRST)?, text)),
    };
    if delimiter.trim().is_empty() {
        return Ok((expression, body));
    }

    let delimiter = compile(&format!("^{}$", delimiter.trim()))?;
    let mut executions = delimiter.split(body).filter(|execution| expression.is_match(execution));
    let first = executions.next().unwrap_or_default();
    let later_execution_count = executions.count();
    if later_execution_count > 0 {
        let text = format!(
            "{name} contains {} executions, and only the first is shown; split the file.",
            later_execution_count + 1
        );
        draft.analysis.problems.push(text);
    }
    Ok((expression, first))
}

/// Translates a JavaScript regular expression to Rust syntax, in which some of its literal characters are special.
fn translate_js_regex(expression: &str) -> String {
    let mut result = String::new();
    let mut in_class = false;
    let mut characters = expression.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => match characters.next() {
                Some(literal @ ('<' | '>')) => result.push(literal),
                escaped => result.extend([character].into_iter().chain(escaped)),
            },
            '[' if !in_class && characters.as_str().starts_with("^]") => {
                result += "(?s:.)";
                characters.nth(1);
            }
            '{' if !in_class && is_repetition_count(characters.as_str()) => result.push(character),
            '[' | '&' | '~' if in_class => result.extend(['\\', character]),
            '{' => result += "\\{",
            _ => {
                in_class = character == '[' || (in_class && character != ']');
                result.push(character);
            }
        }
    }
    result
}

/// Whether the text after a `{` is `2}`, `2,}` or `2,5}`.
fn is_repetition_count(text: &str) -> bool {
    let after = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',');
    text.starts_with(|c: char| c.is_ascii_digit()) && after.starts_with('}')
}

/// Returns each host's highest own clock entry. A reference to a later event is not a violation, because the log may be
/// incomplete.
fn highest_own_entries<'a>(draft: &mut Draft<'_>, events: &[Event<'a>]) -> BTreeMap<&'a str, u64> {
    let mut highest_entries = BTreeMap::new();
    for event in events {
        let highest = highest_entries.entry(event.host).or_insert(0);
        *highest = event.clock_entry(event.host).max(*highest);
    }
    let mut clock_entries = events.iter().flat_map(|event| &event.clock);
    if let Some((host, count)) =
        clock_entries.find(|(host, count)| **count > highest_entries.get(host.as_str()).copied().unwrap_or(0))
    {
        let text = format!("Event {count} of {} is missing; a file may be truncated or missing.", truncated(host));
        draft.analysis.problems.push(text);
    }
    highest_entries
}

/// Adds `events`, which must be in causal order. Returns the first event whose clock contradicts the others.
fn add_events(draft: &mut Draft<'_>, events: &[Event<'_>]) -> Option<Violation> {
    let highest_entries = highest_own_entries(draft, events);
    let mut steps_by_count: BTreeMap<(&str, u64), Step<'_>> = BTreeMap::new();
    let mut latest_steps: BTreeMap<&str, Step<'_>> = BTreeMap::new();
    let mut violation = None;

    for event in events {
        // The event depends on its host's previous event, and on those whose clock entries are new to that host.
        let host = event.host;
        let previous = latest_steps.get(host).copied();
        let previous_entry = |other_host: &str| previous.map_or(0, |previous| previous.event.clock_entry(other_host));
        let mut remote_causes: Vec<Step<'_>> = Vec::new();
        let mut missing_cause = None;

        for (other_host, &count) in &event.clock {
            if other_host == host || count <= previous_entry(other_host) {
                continue;
            }
            if let Some(&cause) = steps_by_count.get(&(other_host.as_str(), count)) {
                remote_causes.push(cause);
            } else if missing_cause.is_none()
                && highest_entries.get(other_host.as_str()).is_some_and(|&last| count <= last)
            {
                missing_cause = Some((other_host, count));
            }
        }

        let causes = || remote_causes.iter().chain(&previous);
        let at = 1 + causes().map(|cause| cause.at).max().unwrap_or(0);

        let own_entry = event.clock_entry(host);
        let contradiction = if Some(own_entry) != previous_entry(host).checked_add(1) {
            Some(format!(
                "The clock of {host} goes from {} to {own_entry}; it must increase by 1.",
                previous_entry(host)
            ))
        } else if let Some((other_host, count)) = missing_cause {
            Some(format!("An event of {host} depends on event {count} of {other_host}, which does not come before it."))
        } else {
            causes().find(|cause| cause.event.has_entry_ahead_of(event)).map(|cause| {
                let other_host = cause.event.host;
                format!("The vector clock of an event of {host} is behind that of an earlier event of {other_host}.")
            })
        };

        if violation.is_none()
            && let Some(text) = contradiction
        {
            violation = Some(Violation { at, text, lines: vec![event.line] });
        }

        for &Step { event: sender, at: sent_at } in &remote_causes {
            // A dependency learned transitively through another host is not a direct message.
            let is_relayed = remote_causes.iter().any(|relay| {
                relay.event.host != sender.host
                    && relay.event.clock_entry(sender.host) >= sender.clock_entry(sender.host)
            });
            if !is_relayed {
                draft.add_arrow(
                    (sender.lane, sent_at),
                    (event.lane, Some(at)),
                    sender.text,
                    vec![sender.line, event.line],
                );
            }
        }

        draft.add_mark(Some(event.lane), at, MarkKind::Step, event.text, event.line);
        steps_by_count.insert((host, own_entry), Step { event, at });
        latest_steps.insert(host, Step { event, at });
    }
    violation
}
