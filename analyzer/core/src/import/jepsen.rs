//! Reads and writes Jepsen histories.
//!
//! A history is either a sequence of EDN or JSON maps, optionally wrapped in a vector, or Jepsen's log with one line
//! per invocation and completion. `:info` means an unknown outcome for a client, but is normal for the nemesis.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use crate::time::wall_time;
use crate::{Analysis, Axis, LaneKind, LineId, MarkKind, SpanKind, Timestamp};

use super::draft::{Draft, MAX_LANES};
use super::history::{Action, History, NIL, Operation, Outcome, Point};
use super::merge;
use super::reader::Document;
use super::slices::Notation::{self, Edn, Json};
use super::slices::bare;

/// The `:f` value of a transaction.
const TRANSACTION: &str = "txn";

/// An invocation or a completion, as slices of the file.
#[derive(Clone, Copy)]
struct Entry<'a> {
    text: &'a str,
    process: &'a str,
    /// `None` for an invocation.
    outcome: Option<Outcome>,
    f: &'a str,
    key: Option<&'a str>,
    value: &'a str,
    elapsed: Option<Timestamp>,
    wall: Option<Timestamp>,
}

/// Reads histories. If a test's log and its `history.edn` contain the same operations, the log supplies the wall time.
pub(crate) fn read(documents: &[Document], start: Option<Timestamp>) -> Vec<Result<Analysis, String>> {
    let mut files: Vec<_> = documents.iter().map(|document| (document, entries(&document.text))).collect();
    files.sort_by_key(|(_, (entries, _))| entries.first().map(|it| (it.elapsed.is_some(), it.wall.is_some())));
    let mut analyses = Vec::new();
    while let Some((document, (entries, damaged))) = files.pop() {
        if let Some(rejection) = rejection(&document.name, &entries, &damaged) {
            analyses.push(Err(rejection));
            continue;
        }
        let is_copy = |other: &[Entry<'_>]| !other.is_empty() && calls(other) == calls(&entries);
        let copies: Vec<_> = files.extract_if(.., |(_, (other, _))| is_copy(other)).collect();
        let logged = copies.iter().map(|(_, (other, _))| other).chain([&entries]).find_map(|all| all.first()?.wall);
        let analysis = history(document, &entries, &damaged).draw("process").finish().map(|mut analysis| {
            let first = entries.first().and_then(|entry| entry.elapsed).unwrap_or(0);
            if let (Axis::Elapsed, None, Some(wall)) = (analysis.axis, start, logged) {
                merge::to_wall_time(&mut analysis, wall - first);
                analysis.missing.push("Jepsen's log has no time zone; UTC is assumed.".into());
            }
            analysis
        });
        analyses.push(analysis);
    }
    analyses
}

/// The operations of one file.
pub(crate) fn operations(document: &Document) -> History<'_> {
    let (entries, damaged) = entries(&document.text);
    history(document, &entries, &damaged)
}

/// Returns the invocations of all processes, sorted because threads write their log lines in no fixed order.
fn calls<'a>(entries: &[Entry<'a>]) -> Vec<(&'a str, &'a str)> {
    let mut calls: Vec<_> = entries.iter().filter(|it| it.outcome.is_none()).map(|it| (it.process, it.f)).collect();
    calls.sort_unstable();
    calls
}

/// Returns the entries of a file and the parts that could not be parsed.
fn entries(text: &str) -> (Vec<Entry<'_>>, Vec<&str>) {
    let (mut entries, mut damaged) = (Vec::new(), Vec::new());
    let first = Edn.values(text).next().unwrap_or_default();
    let is_list = first.starts_with(['[', '(']) && Edn.items(first).next().is_some_and(|item| item.starts_with('{'));
    if !is_list && !first.starts_with('{') {
        return (text.lines().filter_map(logged).collect(), damaged);
    }
    let is_json = first.trim_start_matches(['[', '{', ' ', '\n', '\t']).starts_with('"');
    let notation = if is_json { Json } else { Edn };
    let mut rest = if is_list { &text[first.as_ptr().addr() - text.as_ptr().addr() + 1..] } else { text };
    // A truncated map swallows the following maps. Parse the remainder line by line to keep the running time linear.
    while let Some((map, after)) = notation.first(rest) {
        match entry(notation, map) {
            Some(entry) => entries.push(entry),
            None if after.is_empty() && map.contains('\n') => {
                for line in map.lines().filter_map(|line| notation.values(line).next()) {
                    entry(notation, line).map_or_else(|| damaged.push(line), |entry| entries.push(entry));
                }
            }
            None => damaged.push(map),
        }
        rest = after;
    }
    (entries, damaged)
}

fn outcome(word: &str) -> Option<Option<Outcome>> {
    match bare(word) {
        "invoke" => Some(None),
        "ok" => Some(Some(Outcome::Done)),
        "fail" => Some(Some(Outcome::Failed)),
        "info" => Some(Some(Outcome::Unknown)),
        _ => None,
    }
}

fn entry(notation: Notation, map: &str) -> Option<Entry<'_>> {
    let fields: BTreeMap<_, _> = notation.fields(map).collect();
    let field = |key| fields.get(key).copied();
    if !notation.is_closed(map) {
        return None;
    }
    Some(Entry {
        text: map,
        process: bare(field("process")?),
        outcome: outcome(field("type")?)?,
        // Elle's transactions may omit `:f`.
        f: field("f").map(bare).or_else(|| is_transaction(notation, field("value")?).then_some(TRANSACTION))?,
        key: field("key"),
        value: field("value").unwrap_or(NIL),
        elapsed: field("time").and_then(|time| time.parse::<Timestamp>().ok()).map(|nanoseconds| nanoseconds / 1_000),
        wall: None,
    })
}

/// Whether a value is a list of operations, such as `[[:append 7 1] [:r 7 nil]]`.
fn is_transaction(notation: Notation, value: &str) -> bool {
    notation.items(value).next().is_some_and(|first| first.starts_with('['))
}

/// Returns an error message if the file looks like a history but lacks a required key or has no invocations.
fn rejection(name: &str, entries: &[Entry<'_>], damaged: &[&str]) -> Option<String> {
    if let Some(first) = damaged.first().filter(|_| entries.is_empty()) {
        let notation = if first.trim_start_matches(['{', ' ', '\n']).starts_with('"') { Json } else { Edn };
        let lacks = |key: &&str| notation.is_closed(first) && notation.field(first, key).is_none();
        let key = ["process", "type", "f"].into_iter().find(lacks)?;
        return Some(format!(
            "{name} seems to be a Jepsen history, but :{key} is missing; give each entry a :process, a :type and an :f."
        ));
    }
    let is_answer = |entry: &Entry<'_>| entry.outcome.is_some() && entry.process.parse::<u64>().is_ok();
    (!entries.is_empty() && entries.iter().all(is_answer)).then(|| {
        format!("{name} seems to be a Jepsen history, but it has no :invoke entries; open the complete history.")
    })
}

/// Parses a log line. The logger name is followed by process, type, function and value, or by a map in older logs.
fn logged(line: &str) -> Option<Entry<'_>> {
    let wall = wall_time(line.trim_start_matches("INFO [")).or_else(|| wall_time(line.split_once('[')?.1));
    if let Some(entry) = line.find("{:").and_then(|at| entry(Edn, Edn.first(&line[at..])?.0)) {
        return Some(Entry { wall, text: line, ..entry });
    }
    let (at, _) = line.match_indices(':').find(|(at, _)| {
        let word = line[*at..].split(char::is_whitespace).next().unwrap_or_default();
        outcome(word).is_some() && line[..*at].ends_with(char::is_whitespace)
    })?;
    let process = line[..at].split_whitespace().next_back()?;
    let mut values = Edn.values(&line[at..]);
    let (outcome, f, value) = (outcome(values.next()?)?, bare(values.next()?), values.next().unwrap_or(NIL));
    let entry = Entry { text: line, process: bare(process), outcome, f, key: None, value, elapsed: None, wall };
    (process.parse::<u64>().is_ok() || process.starts_with(':')).then_some(entry)
}

fn history<'a>(document: &'a Document, entries: &[Entry<'_>], damaged: &[&str]) -> History<'a> {
    let first_wall = entries.first().and_then(|entry| entry.wall);
    let time = |entry: &Entry<'_>| entry.elapsed.or_else(|| Some(entry.wall? - first_wall?));
    let has_time = entries.iter().all(|entry| time(entry).is_some());
    let mut draft = Draft::new(std::slice::from_ref(document), if has_time { Axis::Elapsed } else { Axis::Step });
    damaged.iter().for_each(|part| draft.skip(part));
    let (mut pairs, mut faults, mut open) = (Vec::<Pair<'_>>::new(), Vec::new(), BTreeMap::new());
    for (order, entry) in (0..).zip(entries) {
        let at = time(entry).filter(|_| has_time).unwrap_or(order as Timestamp);
        let point = Point { order, at, line: draft.quote(entry.text) };
        match (entry.process.parse::<u64>(), entry.outcome) {
            (Err(_), _) => faults.push((entry, point)),
            (Ok(process), None) => {
                open.insert(process, pairs.len());
                pairs.push(Pair { process, call: (*entry, point), response: None });
            }
            (Ok(process), Some(_)) => match open.remove(&process).filter(|call| pairs[*call].call.0.f == entry.f) {
                Some(call) => pairs[call].response = Some((*entry, point)),
                None => draft.skip(entry.text),
            },
        }
    }
    let is_complete =
        damaged.is_empty() && entries.len() == faults.len() + pairs.iter().map(Pair::entries).sum::<usize>();
    let (threads, wraps) = (threads(&pairs), wraps(&pairs));
    let operations = pairs.iter().map(|pair| pair.operation(&mut draft, threads, wraps)).collect();
    let mut history = History { draft, operations, is_complete };
    let end = history.end();
    draw_faults(&mut history.draft, &faults, end);
    history
}

/// A client's invocation and its completion.
struct Pair<'a> {
    process: u64,
    call: (Entry<'a>, Point),
    response: Option<(Entry<'a>, Point)>,
}

impl<'a> Pair<'a> {
    fn entries(&self) -> usize {
        1 + usize::from(self.response.is_some())
    }

    fn outcome(&self) -> Outcome {
        self.response.and_then(|(response, _)| response.outcome).unwrap_or(Outcome::Unknown)
    }

    /// Returns the value of an `:ok` completion, or else of the invocation. Other completions may carry an error.
    fn value(&self) -> &'a str {
        self.response.filter(|_| self.outcome() == Outcome::Done).unwrap_or(self.call).0.value
    }

    fn operation(&self, draft: &mut Draft<'_>, threads: u64, wraps: usize) -> Operation {
        let Entry { f, mut key, .. } = self.call.0;
        let is_read = matches!(f, "read" | "get" | "r");
        // For a write, use the invocation's value regardless of what the completion echoes.
        let mut value = if is_read { self.value() } else { self.call.0.value };
        for depth in 0..wraps {
            let (first, second) = pair(value).unwrap_or((NIL, value));
            (key, value) = (if depth == 0 { Some(first) } else { key }, second);
        }
        let action = match f {
            _ if is_read => atom(value).map(Action::Read),
            "write" | "put" | "w" => atom(value).map(Action::Write),
            "cas" => pair(value).and_then(|(from, to)| Some(Action::Cas(atom(from)?, atom(to)?))),
            _ => None,
        };
        let shown = match &action {
            Some(Action::Read(_)) if self.outcome() != Outcome::Done => String::new(),
            Some(Action::Read(value) | Action::Write(value)) => format!(" {value}"),
            Some(Action::Cas(from, to)) => format!(" {from} → {to}"),
            None => format!(" {}", self.value()),
        };
        Operation {
            lane: draft.lane(&format!("client {}", self.process % threads), LaneKind::Client),
            process: self.process,
            text: key.map_or(format!("{f}{shown}"), |key| format!("{f}{shown} (key {key})")),
            key: key.map(str::to_owned),
            action,
            outcome: self.outcome(),
            call: self.call.1,
            response: self.response.map(|(_, point)| point),
        }
    }
}

fn pair(value: &str) -> Option<(&str, &str)> {
    let mut items = Edn.items(value);
    let pair = (items.next()?, items.next()?);
    (items.next().is_none() && !value.starts_with('{')).then_some(pair)
}

/// Returns `value` if it is a scalar. Collections are not compared because equal ones may be printed differently.
fn atom(value: &str) -> Option<String> {
    (!value.starts_with(['[', '(', '{'])).then(|| if value == "null" { NIL } else { value }.to_owned())
}

/// Returns how many pairs wrap the value of every invocation: 1 for `[key value]`, 2 for `[key [version value]]`.
fn wraps(pairs: &[Pair<'_>]) -> usize {
    let depth = |Pair { call: (call, _), .. }: &Pair<'_>| {
        let values = std::iter::successors(Some(call.value), |value| Some(pair(value)?.1));
        values.take(4).count().saturating_sub(1 + usize::from(call.f == "cas"))
    };
    pairs.iter().map(|pair| if pair.call.0.f == TRANSACTION { 0 } else { depth(pair) }).min().unwrap_or(0).min(2)
}

/// Infers the number of threads. After an unknown outcome, Jepsen adds this number to the thread's process id.
fn threads(pairs: &[Pair<'_>]) -> u64 {
    let fits = |threads: &u64| {
        let mut last: BTreeMap<u64, &Pair<'_>> = BTreeMap::new();
        pairs.iter().all(|pair| {
            last.insert(pair.process % threads, pair).is_none_or(|before| {
                let has_ended = before.response.is_some_and(|(_, response)| response.order < pair.call.1.order);
                before.process == pair.process || (has_ended && before.outcome() == Outcome::Unknown)
            })
        })
    };
    (1..=MAX_LANES as u64).find(fits).unwrap_or(u64::MAX)
}

/// Adds a mark for each nemesis action, and a span from the action that starts a fault to the one that ends it.
fn draw_faults(draft: &mut Draft<'_>, entries: &[(&Entry<'_>, Point)], end: Timestamp) {
    let mut lasting: BTreeMap<&str, (Timestamp, String, LineId)> = BTreeMap::new();
    let mut called = BTreeSet::new();
    for (entry, Point { at, line, .. }) in entries {
        let (f, lane) = (entry.f, draft.lane(entry.process, LaneKind::Faults));
        let text = if entry.value == NIL { f.to_owned() } else { format!("{f} {}", entry.value) };
        draft.mark(Some(lane), *at, MarkKind::Step, &text, *line);
        // Each action is recorded twice: on invocation and on completion.
        if called.remove(f) {
            continue;
        }
        called = BTreeSet::from([f]);
        let ended: Vec<_> = lasting.extract_if(.., |fault, _| ends(f, fault)).collect();
        for (_, (from, text, first)) in &ended {
            draft.span(lane, (*from, *at), SpanKind::Fault, text, vec![*first, *line]);
        }
        let begins = ["start", "kill", "pause", "partition"].iter().any(|word| f.starts_with(word));
        if begins && ended.is_empty() && lasting.len() < MAX_LANES {
            lasting.entry(f).or_insert((*at, text, *line));
        }
    }
    // If the history has kills, a bare `start` restarts nodes and is not a fault.
    let kills = entries.iter().any(|(entry, _)| entry.f.starts_with("kill"));
    for (_, (from, text, line)) in lasting.into_iter().filter(|(f, _)| !(kills && *f == "start")) {
        let lane = draft.lane(entries[0].0.process, LaneKind::Faults);
        draft.span(lane, (from, end), SpanKind::Fault, &text, vec![line]);
    }
}

/// Whether the action `f` ends the fault that the action `fault` began.
fn ends(f: &str, fault: &str) -> bool {
    let pairs = [("stop", "start"), ("start", "kill"), ("restart", "kill"), ("resume", "pause")];
    let is_pair =
        |(end, begin): (&str, &str)| f.strip_prefix(end).is_some_and(|it| fault.strip_prefix(begin) == Some(it));
    pairs.into_iter().any(is_pair)
        || f == "recover"
        || (f.starts_with("heal") || f.starts_with("stop-partition")) && fault.contains("partition")
}

/// Serializes register operations as an EDN history. Returns `None` if there is any other kind of operation.
pub(crate) fn write(history: &History<'_>) -> Option<String> {
    let mut points = Vec::new();
    for (id, operation) in history.operations.iter().enumerate() {
        points.push((operation.call, id, None));
        points.extend(operation.response.map(|response| (response, id, Some(operation.outcome))));
    }
    points.sort_by_key(|(point, ..)| point.order);
    // A process has at most one pending invocation and retires after an unknown outcome; its client then takes a new
    // id.
    let clients = history.operations.iter().map(|it| it.process).max()?.checked_add(1)?;
    let (mut busy, mut processes, mut text) = (BTreeSet::new(), BTreeMap::new(), String::new());
    for (index, (point, id, outcome)) in points.into_iter().enumerate() {
        let operation = &history.operations[id];
        let mut numbers = std::iter::successors(Some(operation.process), |number| number.checked_add(clients));
        let process = *processes.entry(id).or_insert_with(|| numbers.find(|number| busy.insert(*number)).unwrap_or(0));
        let kind = match outcome {
            None => "invoke",
            Some(Outcome::Done) => "ok",
            Some(Outcome::Failed) => "fail",
            Some(Outcome::Unknown) => "info",
        };
        if matches!(outcome, Some(Outcome::Done | Outcome::Failed)) {
            busy.remove(&process);
        }
        let (f, value) = match operation.action.as_ref()? {
            Action::Read(value) => ("read", if outcome == Some(Outcome::Done) { value } else { NIL }.to_owned()),
            Action::Write(value) => ("write", value.clone()),
            Action::Cas(from, to) => ("cas", format!("[{from} {to}]")),
        };
        let value = operation.key.as_ref().map_or(value.clone(), |key| format!("[{key} {value}]"));
        let has_time = history.draft.analysis.axis != Axis::Step;
        let time = if has_time { format!(", :time {}", point.at.saturating_mul(1_000)) } else { String::new() };
        let _ = writeln!(text, "{{:index {index}{time}, :type :{kind}, :process {process}, :f :{f}, :value {value}}}");
    }
    Some(text)
}
