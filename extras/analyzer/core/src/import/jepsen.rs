//! Reads and writes Jepsen histories.
//!
//! A history is either a sequence of EDN or JSON maps, optionally wrapped in a vector, or Jepsen's log with one line
//! per invocation and completion. `:info` means an unknown outcome for a client, but is normal for the nemesis.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use crate::time::parse_wall_time;
use crate::{Analysis, Axis, LaneKind, LineId, MarkKind, SpanKind, Timestamp};

use super::draft::{Draft, MAX_LANES};
use super::history::{Action, History, HistoryEvent, NIL, Operation, Outcome};
use super::merge;
use super::reader::Document;
use super::slices::Notation::{self, Edn, Json};
use super::slices::strip_quoting;

/// The `:f` value of a transaction.
const TRANSACTION: &str = "txn";

/// An invocation or a completion, as slices of the file.
#[derive(Clone, Copy)]
struct Entry<'a> {
    text: &'a str,
    process: &'a str,
    /// `None` for an invocation.
    outcome: Option<Outcome>,
    /// The name of the operation, which Jepsen stores under `:f`.
    function: &'a str,
    key: Option<&'a str>,
    value: &'a str,
    elapsed: Option<Timestamp>,
    wall: Option<Timestamp>,
}

/// The contents of one file.
#[derive(Default)]
struct ParsedFile<'a> {
    entries: Vec<Entry<'a>>,
    /// The parts that could not be parsed.
    damaged: Vec<&'a str>,
}

impl ParsedFile<'_> {
    fn wall_start(&self) -> Option<Timestamp> {
        self.entries.first()?.wall
    }
}

/// An entry, and its position in the history.
#[derive(Clone, Copy)]
struct LocatedEntry<'a> {
    entry: Entry<'a>,
    point: HistoryEvent,
}

/// Reads histories. If a test's log and its `history.edn` contain the same operations, the log supplies the wall time.
pub(crate) fn read(documents: &[Document], history_start: Option<Timestamp>) -> Vec<Result<Analysis, String>> {
    let mut files: Vec<_> = documents.iter().map(|document| (document, parse_file(&document.text))).collect();
    // The last file is read first: the one with the most precise times.
    files.sort_by_key(|(_, file)| file.entries.first().map(|entry| (entry.elapsed.is_some(), entry.wall.is_some())));

    let mut analyses = Vec::new();
    while let Some((document, file)) = files.pop() {
        if let Some(rejection) = rejection_reason(&document.name, &file.entries, &file.damaged) {
            analyses.push(Err(rejection));
            continue;
        }

        let is_copy = |other: &ParsedFile<'_>| {
            !other.entries.is_empty() && sorted_invocations(&other.entries) == sorted_invocations(&file.entries)
        };
        let copies: Vec<_> = files.extract_if(.., |(_, other)| is_copy(other)).collect();
        let wall_start = copies.iter().find_map(|(_, copy)| copy.wall_start()).or(file.wall_start());

        let mut result = build_history(document, &file.entries, &file.damaged).into_checked_draft("process").finish();
        if let Ok(analysis) = &mut result
            && analysis.axis == Axis::Elapsed
            && history_start.is_none()
            && let Some(wall_start) = wall_start
        {
            let elapsed_start = file.entries.first().and_then(|entry| entry.elapsed).unwrap_or(0);
            merge::to_wall_time(analysis, wall_start - elapsed_start);
            analysis.missing.push("Jepsen's log has no time zone; UTC is assumed.".into());
        }
        analyses.push(result);
    }
    analyses
}

/// The operations of one file.
pub(crate) fn read_history(document: &Document) -> History<'_> {
    let ParsedFile { entries, damaged } = parse_file(&document.text);
    build_history(document, &entries, &damaged)
}

/// Returns the invocations of all processes, sorted because threads write their log lines in no fixed order.
fn sorted_invocations<'a>(entries: &[Entry<'a>]) -> Vec<(&'a str, &'a str)> {
    let mut calls: Vec<_> =
        entries.iter().filter(|entry| entry.outcome.is_none()).map(|entry| (entry.process, entry.function)).collect();
    calls.sort_unstable();
    calls
}

/// Parses a history or a log.
fn parse_file(text: &str) -> ParsedFile<'_> {
    let first = Edn.values(text).next().unwrap_or_default();
    let is_list = first.starts_with(['[', '(']) && Edn.items(first).next().is_some_and(|item| item.starts_with('{'));
    if !is_list && !first.starts_with('{') {
        return ParsedFile { entries: text.lines().filter_map(parse_log_line).collect(), damaged: Vec::new() };
    }

    let is_json = first.trim_start_matches(['[', '{', ' ', '\n', '\t']).starts_with('"');
    let notation = if is_json { Json } else { Edn };
    let mut unparsed = text;
    if is_list {
        let opening_bracket = first.as_ptr().addr() - text.as_ptr().addr();
        unparsed = &text[opening_bracket + 1..];
    }

    let mut file = ParsedFile::default();
    while let Some((map, after_map)) = notation.split_first_value(unparsed) {
        match parse_map(notation, map) {
            Some(entry) => file.entries.push(entry),
            // A truncated map swallows the following maps. Parse it line by line to keep the running time linear.
            None if after_map.is_empty() && map.contains('\n') => {
                for line in map.lines().filter_map(|line| notation.values(line).next()) {
                    match parse_map(notation, line) {
                        Some(entry) => file.entries.push(entry),
                        None => file.damaged.push(line),
                    }
                }
            }
            None => file.damaged.push(map),
        }
        unparsed = after_map;
    }
    file
}

/// Parses the value of `:type`. The inner `None` is an invocation.
fn parse_type(word: &str) -> Option<Option<Outcome>> {
    match strip_quoting(word) {
        "invoke" => Some(None),
        "ok" => Some(Some(Outcome::Done)),
        "fail" => Some(Some(Outcome::Failed)),
        "info" => Some(Some(Outcome::Unknown)),
        _ => None,
    }
}

fn parse_map(notation: Notation, map: &str) -> Option<Entry<'_>> {
    let fields: BTreeMap<_, _> = notation.fields(map).collect();
    let field = |key| fields.get(key).copied();
    if !notation.is_closed(map) {
        return None;
    }
    Some(Entry {
        text: map,
        process: strip_quoting(field("process")?),
        outcome: parse_type(field("type")?)?,
        // Elle's transactions may omit `:f`.
        function: field("f")
            .map(strip_quoting)
            .or_else(|| is_transaction(notation, field("value")?).then_some(TRANSACTION))?,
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
fn rejection_reason(name: &str, entries: &[Entry<'_>], damaged: &[&str]) -> Option<String> {
    if entries.is_empty() {
        let first = damaged.first()?;
        let notation = if first.trim_start_matches(['{', ' ', '\n']).starts_with('"') { Json } else { Edn };
        let is_missing = |key: &&str| notation.is_closed(first) && notation.field(first, key).is_none();
        let key = ["process", "type", "f"].into_iter().find(is_missing)?;
        return Some(format!(
            "{name} seems to be a Jepsen history, but :{key} is missing; give each entry a :process, a :type and an :f."
        ));
    }

    let is_completion = |entry: &Entry<'_>| entry.outcome.is_some() && entry.process.parse::<u64>().is_ok();
    if !entries.iter().all(is_completion) {
        return None;
    }
    Some(format!("{name} seems to be a Jepsen history, but it has no :invoke entries; open the complete history."))
}

/// Parses a log line. The logger name is followed by process, type, function and value, or by a map in older logs.
fn parse_log_line(line: &str) -> Option<Entry<'_>> {
    let wall = parse_wall_time(line.trim_start_matches("INFO [")).or_else(|| {
        let (_, after_bracket) = line.split_once('[')?;
        parse_wall_time(after_bracket)
    });
    if let Some(map_start) = line.find("{:")
        && let Some((map, _)) = Edn.split_first_value(&line[map_start..])
        && let Some(entry) = parse_map(Edn, map)
    {
        return Some(Entry { wall, text: line, ..entry });
    }

    let (type_start, _) = line.match_indices(':').find(|&(offset, _)| {
        let word = line[offset..].split(char::is_whitespace).next().unwrap_or_default();
        parse_type(word).is_some() && line[..offset].ends_with(char::is_whitespace)
    })?;
    let process = line[..type_start].split_whitespace().next_back()?;
    if process.parse::<u64>().is_err() && !process.starts_with(':') {
        return None;
    }

    let mut values = Edn.values(&line[type_start..]);
    let outcome = parse_type(values.next()?)?;
    let function = strip_quoting(values.next()?);
    let value = values.next().unwrap_or(NIL);
    Some(Entry {
        text: line,
        process: strip_quoting(process),
        outcome,
        function,
        key: None,
        value,
        elapsed: None,
        wall,
    })
}

fn build_history<'a>(document: &'a Document, entries: &[Entry<'_>], damaged: &[&str]) -> History<'a> {
    let first_wall = entries.first().and_then(|entry| entry.wall);
    let elapsed_time = |entry: &Entry<'_>| entry.elapsed.or_else(|| Some(entry.wall? - first_wall?));
    let has_time = entries.iter().all(|entry| elapsed_time(entry).is_some());
    let mut draft = Draft::new(std::slice::from_ref(document), if has_time { Axis::Elapsed } else { Axis::Step });
    for part in damaged {
        draft.report_unreadable(part);
    }

    // Pair each completion with the pending invocation of its process.
    let mut exchanges: Vec<Exchange<'_>> = Vec::new();
    let mut nemesis_entries = Vec::new();
    let mut pending_calls = BTreeMap::<u64, usize>::new();
    let mut is_complete = damaged.is_empty();
    for (order, &entry) in (0_u64..).zip(entries) {
        let at = match elapsed_time(&entry) {
            Some(at) if has_time => at,
            _ => order as Timestamp,
        };
        let located = LocatedEntry { entry, point: HistoryEvent { order, at, line: draft.quote_source(entry.text) } };
        let Ok(process) = entry.process.parse::<u64>() else {
            nemesis_entries.push(located);
            continue;
        };

        if entry.outcome.is_none() {
            pending_calls.insert(process, exchanges.len());
            exchanges.push(Exchange { process, call: located, response: None });
        } else if let Some(index) = pending_calls.remove(&process)
            && exchanges[index].call.entry.function == entry.function
        {
            exchanges[index].response = Some(located);
        } else {
            draft.report_unreadable(entry.text);
            is_complete = false;
        }
    }

    let thread_count = infer_thread_count(&exchanges);
    let wrapper_count = wrapper_depth(&exchanges);
    let operations =
        exchanges.iter().map(|exchange| exchange.to_operation(&mut draft, thread_count, wrapper_count)).collect();
    let mut history = History { draft, operations, is_complete };
    let end = history.end_time();
    add_faults(&mut history.draft, &nemesis_entries, end);
    history
}

/// A client's invocation and its completion.
struct Exchange<'a> {
    process: u64,
    call: LocatedEntry<'a>,
    response: Option<LocatedEntry<'a>>,
}

impl<'a> Exchange<'a> {
    fn outcome(&self) -> Outcome {
        self.response.and_then(|response| response.entry.outcome).unwrap_or(Outcome::Unknown)
    }

    /// Returns the value of an `:ok` completion, or else of the invocation. Other completions may carry an error.
    fn value(&self) -> &'a str {
        match self.response {
            Some(response) if self.outcome() == Outcome::Done => response.entry.value,
            _ => self.call.entry.value,
        }
    }

    fn to_operation(&self, draft: &mut Draft<'_>, thread_count: u64, wrapper_count: usize) -> Operation {
        let Entry { function, mut key, .. } = self.call.entry;
        let is_read = matches!(function, "read" | "get" | "r");
        // For a write, use the invocation's value regardless of what the completion echoes.
        let mut value = if is_read { self.value() } else { self.call.entry.value };
        for depth in 0..wrapper_count {
            let (first, second) = split_pair(value).unwrap_or((NIL, value));
            if depth == 0 {
                key = Some(first);
            }
            value = second;
        }

        let action = match function {
            _ if is_read => as_scalar(value).map(Action::Read),
            "write" | "put" | "w" => as_scalar(value).map(Action::Write),
            "cas" => split_pair(value).and_then(|(from, to)| Some(Action::Cas(as_scalar(from)?, as_scalar(to)?))),
            _ => None,
        };
        let arguments = match &action {
            Some(Action::Read(_)) if self.outcome() != Outcome::Done => String::new(),
            Some(Action::Read(value) | Action::Write(value)) => format!(" {value}"),
            Some(Action::Cas(from, to)) => format!(" {from} → {to}"),
            None => format!(" {}", self.value()),
        };

        let text = match key {
            Some(key) => format!("{function}{arguments} (key {key})"),
            None => format!("{function}{arguments}"),
        };

        Operation {
            lane: draft.ensure_lane(&format!("client {}", self.process % thread_count), LaneKind::Client),
            process: self.process,
            text,
            key: key.map(str::to_owned),
            action,
            outcome: self.outcome(),
            call: self.call.point,
            response: self.response.map(|response| response.point),
        }
    }
}

fn split_pair(value: &str) -> Option<(&str, &str)> {
    let mut items = Edn.items(value);
    let pair = (items.next()?, items.next()?);
    (items.next().is_none() && !value.starts_with('{')).then_some(pair)
}

/// Returns `value` if it is a scalar. Collections are not compared because equal ones may be printed differently.
fn as_scalar(value: &str) -> Option<String> {
    if value.starts_with(['[', '(', '{']) {
        return None;
    }
    let value = if value == "null" { NIL } else { value };
    Some(value.to_owned())
}

/// Returns how many pairs wrap the value of every invocation: 1 for `[key value]`, 2 for `[key [version value]]`.
fn wrapper_depth(exchanges: &[Exchange<'_>]) -> usize {
    const MAX_WRAPPERS: usize = 2;

    let wrappers_around = |call: Entry<'_>| {
        let mut depth: usize = 0;
        let mut value = call.value;
        while depth <= MAX_WRAPPERS
            && let Some((_, inner)) = split_pair(value)
        {
            depth += 1;
            value = inner;
        }
        match call.function {
            TRANSACTION => 0,
            // The innermost pair holds the expected value and the new one.
            "cas" => depth.saturating_sub(1),
            _ => depth,
        }
    };
    exchanges.iter().map(|exchange| wrappers_around(exchange.call.entry)).min().unwrap_or(0).min(MAX_WRAPPERS)
}

/// Infers the number of threads. After an unknown outcome, Jepsen adds this number to the thread's process id.
fn infer_thread_count(exchanges: &[Exchange<'_>]) -> u64 {
    (1..=MAX_LANES as u64).find(|&thread_count| fits_thread_count(exchanges, thread_count)).unwrap_or(u64::MAX)
}

/// Whether, with this many threads, each thread changes its process id only after an unknown outcome.
fn fits_thread_count(exchanges: &[Exchange<'_>], thread_count: u64) -> bool {
    let mut latest_by_thread: BTreeMap<u64, &Exchange<'_>> = BTreeMap::new();
    for exchange in exchanges {
        let Some(previous) = latest_by_thread.insert(exchange.process % thread_count, exchange) else { continue };
        let has_ended = previous.response.is_some_and(|response| response.point.order < exchange.call.point.order);
        let has_retired = has_ended && previous.outcome() == Outcome::Unknown;
        if previous.process != exchange.process && !has_retired {
            return false;
        }
    }
    true
}

/// A fault that the nemesis has started and not yet ended.
struct ActiveFault {
    start: Timestamp,
    text: String,
    line: LineId,
}

/// Adds a mark for each nemesis action, and a span from the action that starts a fault to the one that ends it.
fn add_faults(draft: &mut Draft<'_>, entries: &[LocatedEntry<'_>], end: Timestamp) {
    let mut active_faults: BTreeMap<&str, ActiveFault> = BTreeMap::new();
    let mut pending_action = None;
    for &LocatedEntry { entry, point: HistoryEvent { at, line, .. } } in entries {
        let action = entry.function;
        let lane = draft.ensure_lane(entry.process, LaneKind::Faults);
        let text = if entry.value == NIL { action.to_owned() } else { format!("{action} {}", entry.value) };
        draft.add_mark(Some(lane), at, MarkKind::Step, &text, line);

        // Each action is recorded twice: on invocation and on completion.
        if pending_action == Some(action) {
            pending_action = None;
            continue;
        }
        pending_action = Some(action);

        let ended_faults: Vec<_> = active_faults.extract_if(.., |fault, _| ends_fault(action, fault)).collect();
        for (_, fault) in &ended_faults {
            draft.add_span(lane, (fault.start, at), SpanKind::Fault, &fault.text, vec![fault.line, line]);
        }
        let starts_fault = ["start", "kill", "pause", "partition"].iter().any(|word| action.starts_with(word));
        if starts_fault && ended_faults.is_empty() && active_faults.len() < MAX_LANES {
            active_faults.entry(action).or_insert(ActiveFault { start: at, text, line });
        }
    }

    // If the history has kills, a bare `start` restarts nodes and is not a fault.
    if entries.iter().any(|located| located.entry.function.starts_with("kill")) {
        active_faults.remove("start");
    }
    for fault in active_faults.into_values() {
        let lane = draft.ensure_lane(entries[0].entry.process, LaneKind::Faults);
        draft.add_span(lane, (fault.start, end), SpanKind::Fault, &fault.text, vec![fault.line]);
    }
}

/// Whether `action` ends the fault that the action `fault` began.
fn ends_fault(action: &str, fault: &str) -> bool {
    let opposites = [("stop", "start"), ("start", "kill"), ("restart", "kill"), ("resume", "pause")];
    let is_opposite = opposites.iter().any(|&(end_verb, start_verb)| {
        let Some(target) = action.strip_prefix(end_verb) else { return false };
        fault.strip_prefix(start_verb) == Some(target)
    });
    let heals_partition =
        (action.starts_with("heal") || action.starts_with("stop-partition")) && fault.contains("partition");
    is_opposite || heals_partition || action == "recover"
}

/// Serializes register operations as an EDN history. Returns `None` if there is any other kind of operation.
pub(crate) fn write(history: &History<'_>) -> Option<String> {
    let mut events = Vec::new();
    for (id, operation) in history.operations.iter().enumerate() {
        events.push((operation.call, id, None));
        if let Some(response) = operation.response {
            events.push((response, id, Some(operation.outcome)));
        }
    }

    events.sort_by_key(|(event, ..)| event.order);
    // A process has at most one pending invocation and retires after an unknown outcome.
    // Its client then takes a new id.
    let client_count = history.operations.iter().map(|operation| operation.process).max()?.checked_add(1)?;
    let mut busy_processes = BTreeSet::<u64>::new();
    let mut process_by_operation = BTreeMap::new();
    let mut text = String::new();

    for (index, (event, id, outcome)) in events.into_iter().enumerate() {
        let operation = &history.operations[id];
        let process = *process_by_operation
            .entry(id)
            .or_insert_with(|| claim_process_id(&mut busy_processes, operation.process, client_count));
        let kind = match outcome {
            None => "invoke",
            Some(Outcome::Done) => "ok",
            Some(Outcome::Failed) => "fail",
            Some(Outcome::Unknown) => "info",
        };

        if matches!(outcome, Some(Outcome::Done | Outcome::Failed)) {
            busy_processes.remove(&process);
        }
        let (function, value) = match operation.action.as_ref()? {
            Action::Read(value) => ("read", if outcome == Some(Outcome::Done) { value } else { NIL }.to_owned()),
            Action::Write(value) => ("write", value.clone()),
            Action::Cas(from, to) => ("cas", format!("[{from} {to}]")),
        };
        let value = match &operation.key {
            Some(key) => format!("[{key} {value}]"),
            None => value,
        };
        let has_time = history.draft.analysis.axis != Axis::Step;
        let time = if has_time { format!(", :time {}", event.at.saturating_mul(1_000)) } else { String::new() };
        let _ = writeln!(
            text,
            "{{:index {index}{time}, :type :{kind}, :process {process}, :f :{function}, :value {value}}}"
        );
    }
    Some(text)
}

/// Returns the first id among `client`, `client + client_count` and so on that is not busy, and marks it as busy.
fn claim_process_id(busy_processes: &mut BTreeSet<u64>, client: u64, client_count: u64) -> u64 {
    let mut process = client;
    while !busy_processes.insert(process) {
        let Some(next_process) = process.checked_add(client_count) else { return 0 };
        process = next_process;
    }
    process
}
