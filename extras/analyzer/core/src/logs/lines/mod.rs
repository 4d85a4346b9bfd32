//! Passes the lines of one file through `paste`, `wrapper` and `excerpt`, and counts the skipped lines.
//!
//! A long file of clean lines bypasses all three, which would dominate the running time and find nothing.

mod short;

use std::collections::{BTreeMap, BTreeSet};

use quorumscope_lab::text::pluralize;

use super::FORMATS;
use super::event::{Event, EventKind, Failure, UNKNOWN_WRITER};
use super::excerpt::Repairs;
use super::frame::{LineEnd, LineSplitter, SplitLine};
use super::gather::{Collector, MAX_MEMBERS};
use super::paste::{self, LineCleaner};
use super::record::{self, Layout, MAX_PREFIX, Record};
use super::retime::{self, MAX_GAP, STRAY_THRESHOLD, TimeZones};
use super::servers::{self, ParserState};
use super::stamp::SECOND;
use super::table::{MatchedLine, Table};
use super::warnings::summary::SystemGuess;
use super::warnings::{self, NO_TIME, Origin, line};
use super::wrapper::{self, ParsedLine, RecordText};
use crate::{Analysis, Level, Timestamp};

/// If this many initial lines of a long file need no repair, later lines are repaired only if they fail to parse.
const PROBED_LINES: u64 = 200;
/// The reference time for timestamps without a year: mid-2000, a leap year, so that every date is valid.
const ASSUMED_TIME: Timestamp = 962_409_600 * SECOND;

/// The parser state that persists across lines.
pub(super) struct LineParser {
    tables: [Table; FORMATS.len()],
    pub collector: Collector,
    pub state: ParserState,
    /// The time of the latest record.
    reference_time: Option<Timestamp>,
    /// Whether the year had to be assumed because no line contained one.
    pub is_year_assumed: bool,
    /// Whether the records have no timestamps, and were given times that stand for their line numbers.
    pub is_untimed: bool,
    /// The system that the first lines of the files suggest.
    pub system_guess: Option<SystemGuess>,
    /// By file index, the message to show after the file name if the file contains no record.
    pub format_guesses: BTreeMap<usize, String>,
    file: FileState,
}

/// The state of the current file.
#[derive(Default)]
struct FileState {
    index: usize,
    cleaner: LineCleaner,
    /// Whether any line needed repair.
    is_damaged: bool,
    /// The tags of programs that wrap a Raft library's messages, each with that library's reader.
    wrappers: Vec<(String, usize)>,
    record_count: u64,
    /// The number of records older than their predecessor, minus the number that are newer.
    reversal_score: i64,
    /// The time of the latest record.
    latest_at: Option<Timestamp>,
    highest_term: u64,
    /// The latest line whose reason is on the next line.
    failure_line_number: Option<u64>,
    truncated: LineTally,
    unread: LineTally,
    /// The lines that hold both a record and other text, such as an unknown prefix.
    shared_lines: BTreeSet<u64>,
    /// Those of them whose other text was skipped.
    partly_read: LineTally,
    strays: LineTally,
    /// The election messages without a timestamp, in a file that has timestamps.
    untimed: LineTally,
    /// The lines that have been counted as skipped, and that `unread` must not count again.
    counted_lines: BTreeSet<u64>,
    zones: TimeZones,
    system_guess: Option<SystemGuess>,
    /// Whether the file is short enough to be read as a whole.
    is_short: bool,
    /// Whether the lines have only a time of day.
    is_undated: bool,
    /// The origin of the latest line with a timestamp. A line without one, such as a panic, continues it.
    anchor: Option<Origin>,
    /// A record of a long file that is far from its predecessor in time. The next record shows whether its timestamp
    /// is stray.
    suspect: Option<SuspectRecord>,
    repairs: Repairs,
}

/// The lines of a file that have one kind of problem.
#[derive(Clone, Copy, Default)]
struct LineTally {
    count: usize,
    /// The number of the first line. Only valid if `count` is not 0.
    first_line: u64,
}

impl LineTally {
    fn add(&mut self, line_number: u64) {
        if self.count == 0 {
            self.first_line = line_number;
        }
        self.count += 1;
    }
}

/// A record whose timestamp may be stray.
struct SuspectRecord {
    record: BufferedRecord,
    at: Timestamp,
    tag: String,
}

/// A cleaned, buffered record.
struct BufferedRecord {
    record_text: RecordText,
    line_number: u64,
    end: LineEnd,
    is_heading: bool,
    /// The text to quote, if `record_text` has a repaired timestamp.
    original: Option<String>,
}

impl Default for LineParser {
    fn default() -> Self {
        Self {
            tables: FORMATS.map(Table::new),
            collector: Collector::default(),
            state: ParserState::default(),
            reference_time: None,
            is_year_assumed: false,
            is_untimed: false,
            system_guess: None,
            format_guesses: BTreeMap::new(),
            file: FileState::default(),
        }
    }
}

impl LineParser {
    pub fn begin_file(&mut self, index: usize) {
        self.file = FileState { index, ..FileState::default() };
        self.collector.begin_file();
        self.state.forget_note();
    }

    /// Reads the next line of a long file.
    pub fn read_line(&mut self, line: &SplitLine) {
        if line.line_number > PROBED_LINES
            && !self.file.is_damaged
            && let Some(parsed) = &mut wrapper::parse_known_layout(&self.tables, line.text, self.reference_time)
        {
            return self.add_streamed_record(parsed, line);
        }

        for buffered in self.split_into_records(line) {
            if let Some(parsed) = &mut self.parse_record(&buffered) {
                self.file.is_damaged |=
                    parsed.matched.is_some() && (parsed.is_wrapped || buffered.record_text.text != line.text.trim());
                self.remember_wrapper(parsed);
                self.add_streamed_record(
                    parsed,
                    &SplitLine {
                        text: &buffered.record_text.text,
                        line_number: buffered.line_number,
                        end: buffered.end,
                    },
                );
            } else {
                self.add_foreign_line(&buffered.record_text.text, buffered.line_number, None);
            }
        }
    }

    /// Whether a known server wrote this line.
    pub fn is_record(&mut self, line: &str) -> bool {
        let record_text = RecordText::new(&self.file.cleaner.clean(line));
        record_text.parse(&self.tables, Some(ASSUMED_TIME)).is_some_and(|parsed| parsed.format.is_some())
    }

    /// Cleans a line, and splits it into records if its line feeds were lost.
    fn split_into_records(&mut self, line: &SplitLine) -> Vec<BufferedRecord> {
        let text = self.file.cleaner.clean(line.text);
        if line.line_number <= PROBED_LINES {
            self.file.system_guess = most_specific(self.file.system_guess, SystemGuess::from_line(&text));
        }

        let parts = paste::split_joined_records(&text, |part| self.has_message(part));
        if parts.len() > 1 && line.end == LineEnd::Truncated {
            self.file.truncated.add(line.line_number);
        }

        let mut records = Vec::new();
        for (index, part) in parts.iter().enumerate() {
            let is_last = index + 1 == parts.len();
            records.push(BufferedRecord {
                record_text: RecordText::new(part),
                original: None,
                line_number: line.line_number,
                end: if is_last { line.end } else { LineEnd::LineFeed },
                is_heading: part.len() < MAX_PREFIX && paste::is_heading(line.text, part),
            });
        }
        records
    }

    /// Whether `text` is a record with a message. Unless a known server wrote it, the message must have several words.
    fn has_message(&self, text: &str) -> bool {
        let record_text = RecordText::new(text);
        let Some(parsed) = record_text.parse(&self.tables, Some(ASSUMED_TIME)) else { return false };
        let message = parsed.record.message.trim();
        message.contains(' ') || (parsed.format.is_some() && !message.is_empty())
    }

    /// Parses a record, or counts it as skipped.
    fn parse_record<'a>(&mut self, buffered: &'a BufferedRecord) -> Option<ParsedLine<'a>> {
        let text = &buffered.record_text.text;
        if let Some(failure) = self.file.failure_line_number.take_if(|failure| *failure < buffered.line_number) {
            self.state.store_exception(self.file.index, failure, text);
        }
        // Once line numbers stand for times, the timestamps of a later file do not fit.
        if self.is_untimed && buffered.original.is_none() {
            return None;
        }

        let mut parsed = buffered.record_text.parse(&self.tables, self.reference_time);
        if parsed.is_none() && self.reference_time.is_none() {
            parsed = buffered.record_text.parse(&self.tables, Some(ASSUMED_TIME));
            self.is_year_assumed |= parsed.as_ref().is_some_and(|parsed| parsed.format.is_some());
        }

        let is_known_server = parsed.as_ref().is_some_and(|parsed| parsed.format.is_some());
        if !is_known_server && servers::is_stack_trace(text) {
            return None;
        }
        let Some(mut parsed) = parsed else {
            let is_cut_object =
                buffered.end != LineEnd::Truncated && !text.ends_with('}') && record::begins_as_json(text);
            let is_cut_timestamp =
                buffered.end == LineEnd::EndOfFile && buffered.line_number > 1 && text.starts_with("20");
            if is_cut_object || is_cut_timestamp {
                self.file.truncated.add(buffered.line_number);
                self.file.counted_lines.insert(buffered.line_number);
            }
            return None;
        };

        if is_known_server {
            self.reference_time = Some(parsed.record.stamp.at);
        }
        if let Some(original) = &buffered.original {
            parsed.record.text = original;
        }
        Some(parsed)
    }

    /// Remembers a writer that wraps a Raft library's messages. Start and stop messages are too generic to count.
    fn remember_wrapper(&mut self, parsed: &ParsedLine) {
        let Some(format) = parsed.format else { return };
        let tag = parsed.record.tag;
        let wrappers = &mut self.file.wrappers;
        let is_evidence = parsed.matched.is_some() && !is_generic_wrapped_message(parsed);
        if is_evidence && wrappers.len() < MAX_MEMBERS && !wrappers.iter().any(|(known_tag, _)| known_tag == tag) {
            wrappers.push((tag.to_owned(), format));
        }
    }

    /// Assigns the writer's format to a line that does not identify its server. Returns whether the line has a format.
    fn assign_format(&mut self, parsed: &mut ParsedLine) -> bool {
        if parsed.format.is_some() && !is_generic_wrapped_message(parsed) {
            return true;
        }

        let wrapper = self.file.wrappers.iter().find(|(tag, _)| tag == parsed.record.tag);
        let writer_format = wrapper.map(|&(_, format)| format);
        if writer_format != parsed.format {
            parsed.matched = None;
            parsed.format = writer_format;
        }
        if writer_format.is_some() && parsed.matched.is_none() {
            parsed.matched = Table::no_leader_error(&parsed.record);
        }
        writer_format.is_some()
    }

    /// Whether the line is complete; counts it as truncated if not. Pasted text usually lacks a final line feed, so the
    /// last line is accepted if it looks complete.
    fn check_complete(&mut self, parsed: &ParsedLine, line_number: u64, end: LineEnd) -> bool {
        let ParsedLine { record, matched, .. } = parsed;
        let term = matched.as_ref().and_then(|matched| matched.event.term.max(matched.event.old_term));
        let is_complete = match (end, matched) {
            _ if record.text.starts_with('{') => {
                end == LineEnd::Truncated || record.text.trim_ascii_end().ends_with('}')
            }
            (LineEnd::LineFeed, _) => !is_cut_by_viewer(record, matched.is_some()),
            (LineEnd::EndOfFile, Some(matched)) => is_last_line_complete(record, matched, term, self.file.highest_term),
            (LineEnd::EndOfFile | LineEnd::Truncated, _) => true,
        };

        let awaits_reason = matched.as_ref().is_some_and(|matched| servers::awaits_reason(record, matched));
        self.file.failure_line_number = awaits_reason.then_some(line_number);
        self.file.highest_term = self.file.highest_term.max(term.unwrap_or(0));
        if !is_complete {
            self.file.truncated.add(line_number);
            self.file.counted_lines.insert(line_number);
        }
        is_complete
    }

    /// Adds a record of a long file.
    fn add_streamed_record(&mut self, parsed: &mut ParsedLine, &SplitLine { text, line_number, end }: &SplitLine) {
        self.file.zones.apply(&mut parsed.record);
        let at = parsed.record.stamp.at;
        if !self.check_complete(parsed, line_number, end) || !self.assign_format(parsed) {
            return self.add_foreign_line(text, line_number, Some((at, parsed.record.tag)));
        }
        if self.file.suspect.is_some() {
            self.resolve_suspect(Some((at, parsed.record.tag)));
        }
        if self.file.latest_at.is_some_and(|latest| (at - latest).abs() <= STRAY_THRESHOLD) {
            return self.add_record(parsed, line_number, 0);
        }
        let buffered =
            BufferedRecord { record_text: RecordText::new(text), original: None, line_number, end, is_heading: false };
        self.file.suspect = Some(SuspectRecord { record: buffered, at, tag: parsed.record.tag.to_owned() });
    }

    /// Adds or skips the suspect record, given the time and the tag of the `next` one.
    fn resolve_suspect(&mut self, next: Option<(Timestamp, &str)>) {
        let Some(SuspectRecord { record: buffered, at, tag }) = self.file.suspect.take() else { return };
        let is_stray = match (self.file.latest_at, next) {
            (Some(previous_at), Some((next_at, next_tag))) => {
                tag == next_tag && (next_at - previous_at).abs() < STRAY_THRESHOLD / 2
            }
            (Some(neighbour_at), None) | (None, Some((neighbour_at, _))) => (at - neighbour_at).abs() > MAX_GAP,
            (None, None) => false,
        };
        if is_stray {
            self.file.strays.add(buffered.line_number);
            self.file.counted_lines.insert(buffered.line_number);
            self.add_foreign_line(&buffered.record_text.text, buffered.line_number, None);
        } else if let Some(parsed) = &mut buffered.record_text.parse(&self.tables, Some(at))
            && self.assign_format(parsed)
        {
            parsed.record.stamp.at = at;
            self.add_record(parsed, buffered.line_number, 0);
        }
    }

    /// Offers a line that is not a known server's record to the warnings. `stamp` is its time and tag, if it has any.
    fn add_foreign_line(&mut self, text: &str, line_number: u64, stamp: Option<(Timestamp, &str)>) {
        // The line continues the latest record if it has the same tag.
        let anchor = self.file.anchor.filter(|anchor| {
            let anchor_tag = anchor.source.map_or("", |source| &self.collector.sources[source].tag);
            match stamp {
                Some((_, tag)) => tag == anchor_tag,
                None => text.starts_with(anchor_tag),
            }
        });
        let at = match (stamp, self.file.anchor) {
            (Some((at, _)), _) => at,
            (None, Some(latest)) => latest.at,
            (None, None) => NO_TIME,
        };

        let origin = Origin {
            file: self.file.index,
            line_number,
            source: anchor.and_then(|anchor| anchor.source),
            writer: anchor.map_or(UNKNOWN_WRITER, |anchor| anchor.writer),
            at,
            is_timed: stamp.is_some() && !self.is_untimed,
        };
        if self.file.record_count == 0 {
            self.file.anchor = Some(origin);
        }

        let mut is_counted = self.file.counted_lines.remove(&line_number);
        let lacks_timestamp = stamp.is_none() && self.file.is_short && self.file.record_count > 0;
        if !is_counted && lacks_timestamp && self.is_election_message(text, line_number) {
            self.file.untimed.add(line_number);
            is_counted = true;
        }

        let is_kept = self.collector.warnings.add(text, origin, self.file.is_short);
        if is_kept || is_counted || !text.contains(char::is_alphanumeric) || servers::is_stack_trace(text) {
            return;
        }
        if self.file.shared_lines.contains(&line_number) {
            self.file.partly_read.add(line_number);
        } else {
            self.file.unread.add(line_number);
        }
    }

    /// Whether a line would show a change of role if it had a timestamp.
    fn is_election_message(&self, text: &str, line_number: u64) -> bool {
        let record_text = RecordText::new(&retime::add_line_number_time(text, line_number));
        let matched = record_text.parse(&self.tables, None).and_then(|parsed| parsed.matched);
        matched.is_some_and(|matched| matched.event.kind.sets_role())
    }

    /// Passes a known server's record to the collector.
    fn add_record(&mut self, parsed: &mut ParsedLine, line_number: u64, section: usize) {
        let ParsedLine { format, record, matched, is_wrapped } = parsed;
        let Some(format) = *format else { return };
        if self.collector.section != section {
            self.collector.section = section;
            self.state.forget_note();
        }

        if let Some(matched) = matched.as_mut()
            && let Some(server) = FORMATS[format].server
        {
            (server.extract_details)(&mut self.state, record, matched);
        }

        let at = record.stamp.at;
        self.file.record_count += 1;
        if let Some(previous_at) = self.file.latest_at.replace(at) {
            self.file.reversal_score += (previous_at - at).signum();
        }
        self.reference_time = Some(at);

        let is_understood =
            matched.as_ref().is_some_and(|matched| is_fully_understood(record, matched, self.file.is_short));
        // A program that embeds a library may log at another level than the library does.
        let is_library_line =
            !*is_wrapped || matched.as_ref().is_some_and(|matched| !is_from_application(&matched.event));
        let Some(index) = self.collector.add_record(self.file.index, line_number, format, record, matched.take())
        else {
            return;
        };
        let source = &mut self.collector.sources[index];
        if !source.has_info_lines && is_library_line {
            source.has_info_lines = is_info_record(record);
        }

        let writer = source.writer.unwrap_or(UNKNOWN_WRITER);
        let origin =
            Origin { file: self.file.index, line_number, source: Some(index), writer, at, is_timed: !self.is_untimed };
        self.file.anchor = Some(origin);
        if !is_understood {
            self.collector.warnings.add(record.text, origin, self.file.is_short);
        }
    }

    /// Reports what was repaired or skipped in the file that `splitter` has split.
    pub fn end_file(&mut self, splitter: &LineSplitter, analysis: &mut Analysis) {
        self.resolve_suspect(None);
        let file = std::mem::take(&mut self.file);
        self.system_guess = most_specific(self.system_guess, file.system_guess);
        let guess = self.format_guesses.remove(&file.index);

        if file.record_count == 0 {
            self.report_unknown_format(&file, splitter, guess, analysis);
        } else {
            let name = &analysis.files[file.index];
            analysis.problems.extend(file.problems(name));
            analysis.missing.extend(file.notes(name));
        }
    }

    /// Reports a file without a record of a known server. `guess` describes what else it may be.
    fn report_unknown_format(
        &mut self,
        file: &FileState,
        splitter: &LineSplitter,
        guess: Option<String>,
        analysis: &mut Analysis,
    ) {
        let name = &analysis.files[file.index];
        let system = file.system_guess.and_then(SystemGuess::unsupported_name);
        let unsupported = system.map(|system| format!("seems to be a log of {system}, which is unsupported"));

        // Files of many other kinds contain the word "error".
        let is_log = self.collector.warnings.groups().any(|(template, group)| {
            let is_credible = !splitter.is_binary && (guess.is_none() || template.level == Level::Fatal);
            group.origin.file == file.index && (group.origin.is_timed || is_credible)
        });
        let is_known_binary = splitter.is_binary && guess.is_some();
        if is_log && !is_known_binary {
            let description = unsupported.as_deref().unwrap_or("is not in a recognized format");
            return analysis.missing.push(format!("{name} {description}; only its warnings and failures were read."));
        }

        self.collector.warnings.retain(|_, origin| origin.file != file.index);
        let problem = if let Some(guess) = guess {
            format!("{name} {guess}")
        } else if let Some(description) = unsupported {
            format!("{name} {description}, and it has no warnings or errors.")
        } else if splitter.line_count == 0 {
            format!("{name} is empty; check the command that collected it.")
        } else if splitter.is_binary {
            format!("{name} is a binary file and was skipped; provide logs as UTF-8 text.")
        } else if let Some(truncation) = file.truncation_problem(name) {
            truncation
        } else {
            let formats = FORMATS.map(|format| format.name).join(", ");
            format!(
                "{name} has no line in a known format ({formats}) and was skipped; if it is from one of these, use \
                 the default format of a current version."
            )
        };
        analysis.problems.push(problem);
    }
}

impl FileState {
    fn truncation_problem(&self, name: &str) -> Option<String> {
        let first_line = self.truncated.first_line;
        match self.truncated.count {
            0 => None,
            1 => Some(format!("{name}:{first_line} is truncated, so it counts at most as a warning.")),
            lines => Some(format!(
                "{name} has {}, the first at line {first_line}; they count at most as warnings.",
                pluralize(lines, "truncated line")
            )),
        }
    }

    /// Returns one sentence for each defect that may affect the analysis.
    fn problems(&self, name: &str) -> Vec<String> {
        let mut problems = Vec::new();
        if let Some(truncation) = self.truncation_problem(name) {
            problems.push(truncation);
        }
        if self.untimed.count > 0 {
            let messages = pluralize(self.untimed.count, "election message");
            problems.push(format!(
                "Skipped {messages} without a timestamp in {name}, from line {}; open that part separately.",
                self.untimed.first_line
            ));
        }

        if self.reversal_score > PROBED_LINES as i64 {
            problems.push(format!("{name} has its newest line first and is too long to reverse; pipe it through tac."));
        }
        problems
    }

    /// Returns one sentence for each kind of line that was skipped, and for each repair.
    fn notes(&self, name: &str) -> Vec<String> {
        let mut notes = Vec::new();
        let first_unread = self.unread.first_line;
        match self.unread.count {
            0 => {}
            1 => notes.push(format!("{name}:{first_unread} was not recognized and was skipped.")),
            lines => notes.push(format!(
                "{name} has {lines} lines that were not recognized, the first at line {first_unread}; they were \
                 skipped."
            )),
        }

        if self.partly_read.count > 0 {
            let lines = pluralize(self.partly_read.count, "line");
            notes.push(format!(
                "Skipped an unrecognized part of {lines} in {name}, from line {}.",
                self.partly_read.first_line
            ));
        }

        if self.strays.count > 0 {
            let timestamps = pluralize(self.strays.count, "isolated timestamp");
            notes.push(format!(
                "The timeline omits {timestamps} in {name}, far from the neighbouring ones, from line {}.",
                self.strays.first_line
            ));
        }

        if self.is_undated {
            notes.push(format!("{name} has only times of day; its date is assumed."));
        }
        if self.repairs.was_reversed {
            notes.push(format!("{name} has its newest line first; it was read in reverse."));
        }

        if self.repairs.was_sorted {
            notes.push(format!("{name} has lines out of order; they were sorted by time."));
        }
        notes
    }
}

fn most_specific(system_guess: Option<SystemGuess>, other: Option<SystemGuess>) -> Option<SystemGuess> {
    [system_guess, other].into_iter().flatten().min()
}

/// Whether a program with its own log format wrote a message that any program could write.
fn is_generic_wrapped_message(parsed: &ParsedLine) -> bool {
    let Some(matched) = &parsed.matched else { return false };
    parsed.is_wrapped && matches!(matched.event.kind, EventKind::Stopping | EventKind::Identity)
}

/// Whether a text line was truncated although it ends with a line feed.
fn is_cut_by_viewer(record: &Record, is_matched: bool) -> bool {
    // journalctl's pager ends truncated lines with `>`.
    if record.text.ends_with('>') && !record.tag.is_empty() && !record.text.contains('<') {
        return true;
    }
    if record.layout != Layout::Hclog || !is_matched {
        return false;
    }
    let unescaped_quotes = record.text.matches('"').count() - record.text.matches("\\\"").count();
    unescaped_quotes % 2 == 1
}

/// Whether the last line of a file, which lacks its line feed, ends with a whole value.
fn is_last_line_complete(record: &Record, matched: &MatchedLine, term: Option<u64>, highest_term: u64) -> bool {
    const UUID_LENGTH: usize = 36;

    let last_word = record.text.rsplit([' ', '=']).next().unwrap_or_default();
    let ends_within_term = last_word.parse().ok() == term && term.is_some_and(|term| term < highest_term / 2);
    let ends_within_quotes = record.text.matches('"').count() % 2 == 1;

    // A complete id has at least 14 digits, and a complete address has a port.
    let members = [&matched.writer, &matched.peer, &matched.leader];
    let ends_with_member =
        !last_word.is_empty() && members.iter().any(|member| member.id == last_word || member.address == last_word);
    let has_port = last_word.rsplit_once(':').is_some_and(|(_, port)| port.len() >= 4);
    let is_etcd_id = (14..=16).contains(&last_word.len()) && !last_word.contains(['-', '.']);
    let ends_within_member = ends_with_member && !has_port && !is_etcd_id && last_word.len() != UUID_LENGTH;

    !ends_within_term && !ends_within_quotes && !ends_within_member
}

/// Whether the event has all that its line says. If not, the line may also count as a warning.
fn is_fully_understood(record: &Record, matched: &MatchedLine, is_short_file: bool) -> bool {
    match matched.event.kind {
        EventKind::Identity | EventKind::RejectedInbound => false,
        EventKind::Specific(_) => !is_short_file,
        EventKind::NoLeader => record.layout != Layout::Ceph,
        EventKind::PeerUnreachable
            if matched.event.failure == Failure::Other && warnings::states_blocking_error(record.text) =>
        {
            false
        }
        EventKind::PeerUnreachable => !matched.peer.id.is_empty() || !matched.peer.address.is_empty(),
        _ => true,
    }
}

/// Whether the application, rather than its Raft library, reports this change of leadership.
fn is_from_application(event: &Event) -> bool {
    matches!(event.kind, EventKind::WonElection | EventKind::Resigned) && event.term.is_none()
}

/// Whether a record has level INFO or below. A record without a level counts as such, except in Ceph's logs.
fn is_info_record(record: &Record) -> bool {
    match line::find_level(record.text) {
        Some((level, _)) => level == Level::Info,
        None => record.layout != Layout::Ceph,
    }
}
