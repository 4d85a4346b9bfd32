//! Reads ShiViz logs: events with a host and a vector clock, matched by the file's own regular expression.
//!
//! Line 1 is the expression, and line 2 is the execution delimiter. A file without these lines is parsed with ShiViz's
//! or GoVector's default expression. Vector clocks define an order but no time, so an event's step is the length of the
//! longest causal chain that leads to it.

use std::collections::BTreeMap;

use crate::{Analysis, Axis, LaneId, LaneKind, LineId, MarkKind, Timestamp};
use regex_lite::Regex;

use super::draft::{Draft, MAX_LANES, Violation, cut};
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
    fn count(&self, host: &str) -> u64 {
        self.clock.get(host).copied().unwrap_or(0)
    }
}

/// Reads the files of one execution together, because GoVector writes one for each host.
pub(crate) fn read(documents: &[Document]) -> Result<Analysis, String> {
    let mut draft = Draft::new(documents, Axis::Step);
    let mut events = Vec::new();
    for document in documents {
        let (expression, body) = execution(&mut draft, document)?;
        for found in expression.captures_iter(body) {
            let group = |name| found.name(name).map_or("", |group| group.as_str());
            let whole = found.get(0).map_or("", |whole| whole.as_str());
            // TLC writes a clock as a string, with its quotes escaped.
            match serde_json::from_str::<BTreeMap<String, u64>>(&group("clock").replace("\\\"", "\"")) {
                Ok(clock) if clock.len() <= MAX_LANES => {
                    let (host, text) = (group("host"), group("event"));
                    let (lane, line) = (draft.lane(host, LaneKind::Member), draft.quote(whole));
                    events.push(Event { host, lane, clock, text, line });
                }
                _ => draft.skip(whole),
            }
        }
    }
    // Sorting by the sum of the clock entries gives a causal order.
    events.sort_by_cached_key(|event| event.clock.values().map(|count| u128::from(*count)).sum::<u128>());
    let violation = draw(&mut draft, &events);
    draft.check("vector clocks", "The vector clocks are consistent.", violation);
    draft.finish()
}

/// Returns the event expression and the text of the first execution.
fn execution<'a>(draft: &mut Draft<'_>, document: &'a Document) -> Result<(Regex, &'a str), String> {
    let Document { name, text, .. } = document;
    let compile = |expression: &str| {
        let mut builder = regex_lite::RegexBuilder::new(&translate(expression));
        let regex = builder.multi_line(true).size_limit(MAX_REGEX_BYTES).build();
        regex.map_err(|error| format!("The regular expression in {name} is not supported ({error}); simplify it."))
    };
    let mut lines = text.splitn(3, '\n');
    let [first, delimiter, body] = [(); 3].map(|()| lines.next().unwrap_or_default());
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
    let (first, others) = (executions.next().unwrap_or_default(), executions.count());
    if others > 0 {
        let text = format!("{name} contains {} executions, and only the first is shown; split the file.", others + 1);
        draft.analysis.problems.push(text);
    }
    Ok((expression, first))
}

/// Translates a JavaScript regular expression to Rust syntax, in which some of its literal characters are special.
fn translate(expression: &str) -> String {
    let (mut result, mut in_class, mut rest) = (String::new(), false, expression.chars());
    while let Some(sign) = rest.next() {
        match sign {
            '\\' => match rest.next() {
                Some(literal @ ('<' | '>')) => result.push(literal),
                escaped => result.extend([sign].into_iter().chain(escaped)),
            },
            '[' if !in_class && rest.as_str().starts_with("^]") => {
                result += "(?s:.)";
                rest.nth(1);
            }
            '{' if !in_class && is_count(rest.as_str()) => result.push(sign),
            '[' | '&' | '~' if in_class => result.extend(['\\', sign]),
            '{' => result += "\\{",
            _ => {
                in_class = sign == '[' || (in_class && sign != ']');
                result.push(sign);
            }
        }
    }
    result
}

/// Whether the text after a `{` is `2}`, `2,}` or `2,5}`.
fn is_count(text: &str) -> bool {
    let after = text.trim_start_matches(|sign: char| sign.is_ascii_digit() || sign == ',');
    text.starts_with(|sign: char| sign.is_ascii_digit()) && after.starts_with('}')
}

/// Returns each host's highest own clock entry. A reference to a later event is not a violation, because the log may be
/// incomplete.
fn last_counts<'a>(draft: &mut Draft<'_>, events: &[Event<'a>]) -> BTreeMap<&'a str, u64> {
    let mut lasts = BTreeMap::new();
    for event in events {
        let last = lasts.entry(event.host).or_insert(0);
        *last = event.count(event.host).max(*last);
    }
    let mut known = events.iter().flat_map(|event| &event.clock);
    if let Some((host, count)) = known.find(|(host, count)| **count > lasts.get(host.as_str()).copied().unwrap_or(0)) {
        let text = format!("Event {count} of {} is missing; a file may be truncated or missing.", cut(host));
        draft.analysis.problems.push(text);
    }
    lasts
}

/// Adds `events`, which must be in causal order. Returns the first event whose clock contradicts the others.
fn draw(draft: &mut Draft<'_>, events: &[Event<'_>]) -> Option<Violation> {
    let mut drawn: BTreeMap<(&str, u64), (&Event<'_>, Timestamp)> = BTreeMap::new();
    let mut latest: BTreeMap<&str, (&Event<'_>, Timestamp)> = BTreeMap::new();
    let mut violation = None;
    let lasts = last_counts(draft, events);
    let is_logged = |host: &str, count: u64| lasts.get(host).is_some_and(|last| count <= *last);
    for event in events {
        let (host, previous) = (event.host, latest.get(event.host).copied());
        let known = |other: &str| previous.map_or(0, |(previous, _)| previous.count(other));
        let news = || event.clock.iter().filter(|(other, count)| *other != host && **count > known(other));
        let causes: Vec<_> =
            news().filter_map(|(other, count)| drawn.get(&(other.as_str(), *count))).copied().collect();
        let at = 1 + causes.iter().chain(&previous).map(|(_, at)| *at).max().unwrap_or(0);
        let knows_more = |cause: &Event<'_>| cause.clock.iter().any(|(other, count)| *count > event.count(other));
        let fault = if Some(event.count(host)) != known(host).checked_add(1) {
            Some(format!(
                "The clock of {host} goes from {} to {}; it must increase by 1.",
                known(host),
                event.count(host)
            ))
        } else if let Some((other, count)) =
            news().find(|(other, count)| is_logged(other, **count) && !drawn.contains_key(&(other.as_str(), **count)))
        {
            Some(format!("An event of {host} depends on event {count} of {other}, which does not come before it."))
        } else {
            let cause = causes.iter().chain(&previous).find(|(cause, _)| knows_more(cause));
            cause.map(|(cause, _)| {
                format!("The vector clock of an event of {host} is behind that of an earlier event of {}.", cause.host)
            })
        };
        violation = violation.or(fault.map(|text| Violation { at, text, lines: vec![event.line] }));
        // A dependency learned transitively through another host is not a direct message.
        let is_relayed = |cause: &Event<'_>| {
            causes
                .iter()
                .any(|(other, _)| other.host != cause.host && other.count(cause.host) >= cause.count(cause.host))
        };
        for (cause, sent) in causes.iter().filter(|(cause, _)| !is_relayed(cause)) {
            draft.arrow((cause.lane, *sent), (event.lane, Some(at)), cause.text, vec![cause.line, event.line]);
        }
        draft.mark(Some(event.lane), at, MarkKind::Step, event.text, event.line);
        drawn.insert((host, event.count(host)), (event, at));
        latest.insert(host, (event, at));
    }
    violation
}
