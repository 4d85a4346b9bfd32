//! Passes the lines of one file through `paste`, `wrapper` and `excerpt`, and counts the skipped lines.
//!
//! A long file of clean lines bypasses all three, which would dominate the running time and find nothing.

mod short;

use std::collections::{BTreeMap, BTreeSet};

use super::READERS;
use super::event::{Event, EventKind, Failure, UNKNOWN_WRITER};
use super::excerpt::Repairs;
use super::frame::{End, Frame, Framed};
use super::gather::{Collector, MAX_MEMBERS};
use super::paste::{self, Cleaner};
use super::record::{self, Layout};
use super::retime::{self, MAX_GAP, STRAY, Zones};
use super::servers::{self, ParserState};
use super::stamp::SECOND;
use super::table::Table;
use super::warnings::summary::Signature;
use super::warnings::{self, NO_TIME, Origin, line};
use super::wrapper::{self, Parsed, Piece};
use crate::time::count;
use crate::{Analysis, Level, Timestamp};

/// If this many initial lines of a long file need no repair, later lines are repaired only if they fail to parse.
const PROBED_LINES: u64 = 200;
/// The reference time for timestamps without a year: mid-2000, a leap year, so that every date is valid.
const ASSUMED: Timestamp = 962_409_600 * SECOND;

/// The parser state that persists across lines.
pub(super) struct LineParser {
    tables: [Table; READERS.len()],
    pub gathered: Collector,
    pub memory: ParserState,
    /// The time of the latest record.
    near: Option<Timestamp>,
    /// Whether the year had to be assumed because no line contained one.
    pub assumed: bool,
    /// Whether the records have no timestamps, and were given times that stand for their line numbers.
    pub is_untimed: bool,
    /// The system that the first lines of the files suggest.
    pub signature: Option<Signature>,
    /// By file index, the message to show after the file name if the file contains no record.
    pub guesses: BTreeMap<usize, String>,
    file: File,
}

/// The state of the current file.
#[derive(Default)]
struct File {
    index: usize,
    cleaner: Cleaner,
    /// Whether any line needed repair.
    damaged: bool,
    /// The tags of programs that wrap a Raft library's messages, each with that library's reader.
    wrapping: Vec<(String, usize)>,
    records: u64,
    /// The number of records older than their predecessor, minus the number that are newer.
    backwards: i64,
    latest: Option<Timestamp>,
    highest_term: u64,
    /// The latest line whose reason is on the next line.
    failure: Option<u64>,
    truncated: Count,
    unread: Count,
    /// The lines that hold both a record and other text, such as an unknown prefix.
    shared: BTreeSet<u64>,
    /// Those of them whose other text was skipped.
    partly_read: Count,
    strays: Count,
    /// The election messages without a timestamp, in a file that has timestamps.
    untimed: Count,
    /// The lines that have been counted as skipped, and that `unread` must not count again.
    counted: BTreeSet<u64>,
    zones: Zones,
    signature: Option<Signature>,
    /// Whether the file is short enough to be read as a whole.
    is_short: bool,
    /// Whether the lines have only a time of day.
    is_undated: bool,
    /// The origin of the latest line with a timestamp. A line without one, such as a panic, continues it.
    anchor: Option<Origin>,
    /// A record of a long file that is far from its predecessor in time, with that time and its tag. The next record
    /// shows whether its timestamp is stray.
    suspect: Option<(BufferedRecord, Timestamp, String)>,
    arranged: Repairs,
}

/// The line number of the first occurrence, and the number of occurrences.
#[derive(Clone, Copy, Default)]
struct Count(Option<(u64, usize)>);

impl Count {
    fn add(&mut self, number: u64) {
        self.0.get_or_insert((number, 0)).1 += 1;
    }
}

/// A cleaned, buffered record.
struct BufferedRecord {
    piece: Piece,
    number: u64,
    end: End,
    heading: bool,
    /// The text to quote, if `piece` has a repaired timestamp.
    original: Option<String>,
}

impl Default for LineParser {
    fn default() -> Self {
        Self {
            tables: READERS.map(Table::new),
            gathered: Collector::default(),
            memory: ParserState::default(),
            near: None,
            assumed: false,
            is_untimed: false,
            signature: None,
            guesses: BTreeMap::new(),
            file: File::default(),
        }
    }
}

impl LineParser {
    pub fn begin_file(&mut self, index: usize) {
        self.file = File { index, ..File::default() };
        self.gathered.begin_file();
        self.memory.forget_note();
    }

    /// Reads the next line of a long file.
    pub fn read(&mut self, line: &Framed) {
        if line.number > PROBED_LINES
            && !self.file.damaged
            && let Some(parsed) = &mut wrapper::plain(&self.tables, line.text, self.near)
        {
            return self.keep(parsed, line);
        }
        for held in self.pieces(line) {
            if let Some(parsed) = &mut self.parse(&held) {
                self.file.damaged |=
                    parsed.matched.is_some() && (parsed.wrapped || held.piece.text != line.text.trim());
                self.learn(parsed);
                self.keep(parsed, &Framed { text: &held.piece.text, number: held.number, end: held.end });
            } else {
                self.add_foreign(&held.piece.text, held.number, None);
            }
        }
    }

    /// Whether a known server wrote this line.
    pub fn is_record(&mut self, line: &str) -> bool {
        let piece = Piece::new(&self.file.cleaner.clean(line));
        piece.parse(&self.tables, Some(ASSUMED)).is_some_and(|parsed| parsed.reader.is_some())
    }

    fn pieces(&mut self, line: &Framed) -> Vec<BufferedRecord> {
        let text = self.file.cleaner.clean(line.text);
        if line.number <= PROBED_LINES {
            self.file.signature = self.file.signature.into_iter().chain(Signature::of(&text)).min();
        }
        let is_record = |text: &str| {
            let piece = Piece::new(text);
            let parsed = piece.parse(&self.tables, Some(ASSUMED));
            parsed.is_some_and(|Parsed { reader, record, .. }| {
                record.message.trim().contains(' ') || (reader.is_some() && !record.message.trim().is_empty())
            })
        };
        let parts = paste::split(&text, is_record);
        if parts.len() > 1 && line.end == End::Cut {
            self.file.truncated.add(line.number);
        }
        let held = |(n, part): (usize, &&str)| BufferedRecord {
            piece: Piece::new(part),
            original: None,
            number: line.number,
            end: if n + 1 == parts.len() { line.end } else { End::LineFeed },
            heading: part.len() < 200 && paste::is_heading(line.text, part),
        };
        parts.iter().enumerate().map(held).collect()
    }

    /// Parses a record, or counts it as skipped.
    fn parse<'a>(&mut self, held: &'a BufferedRecord) -> Option<Parsed<'a>> {
        let text = &held.piece.text;
        if let Some(failure) = self.file.failure.take_if(|failure| *failure < held.number) {
            self.memory.note_reason(self.file.index, failure, text);
        }
        // Once line numbers stand for times, the timestamps of a later file do not fit.
        if self.is_untimed && held.original.is_none() {
            return None;
        }
        let mut parsed = held.piece.parse(&self.tables, self.near);
        if parsed.is_none() && self.near.is_none() {
            parsed = held.piece.parse(&self.tables, Some(ASSUMED));
            self.assumed |= parsed.as_ref().is_some_and(|parsed| parsed.reader.is_some());
        }
        if parsed.as_ref().is_none_or(|parsed| parsed.reader.is_none()) && servers::is_stack_trace(text) {
            return None;
        } else if let Some(parsed) = &parsed {
            self.near = parsed.reader.map(|_| parsed.record.stamp.at).or(self.near);
        } else if (held.end != End::Cut && !text.ends_with('}') && record::begins_as_json(text))
            || (held.end == End::File && held.number > 1 && text.starts_with("20"))
        {
            self.file.truncated.add(held.number);
            self.file.counted.insert(held.number);
        }
        if let Some((parsed, original)) = parsed.as_mut().zip(held.original.as_ref()) {
            parsed.record.text = original;
        }
        parsed
    }

    /// Remembers a writer that wraps a Raft library's messages. Start and stop messages are too generic to count.
    fn learn(&mut self, parsed: &Parsed) {
        let (wrapping, tag) = (&mut self.file.wrapping, parsed.record.tag);
        if let (Some(reader), Some(matched)) = (parsed.reader, &parsed.matched)
            && (matched.event.kind != EventKind::Stopping && matched.event.kind != EventKind::Names || !parsed.wrapped)
            && wrapping.len() < MAX_MEMBERS
            && !wrapping.iter().any(|(known, _)| known == tag)
        {
            wrapping.push((tag.to_owned(), reader));
        }
    }

    /// Assigns the writer's reader to a line that matched no pattern. Returns whether the line has a reader.
    fn assign(&mut self, parsed: &mut Parsed) -> bool {
        let common = |kind| matches!(kind, EventKind::Stopping | EventKind::Names);
        if parsed.reader.is_none()
            || (parsed.wrapped && parsed.matched.as_ref().is_some_and(|it| common(it.event.kind)))
        {
            let known = self.file.wrapping.iter().find(|(tag, _)| tag == parsed.record.tag).map(|&(_, reader)| reader);
            parsed.matched.take_if(|_| known != parsed.reader);
            parsed.reader = known;
            if known.is_some() && parsed.matched.is_none() {
                parsed.matched = Table::no_leader_error(&parsed.record);
            }
        }

        parsed.reader.is_some()
    }

    /// Whether the line is complete; counts it as truncated if not. Pasted text usually lacks a final line feed, so the
    /// last line is accepted if it looks complete.
    fn is_whole(&mut self, Parsed { record, matched, .. }: &Parsed, number: u64, end: End) -> bool {
        let term = matched.as_ref().and_then(|matched| matched.event.term.max(matched.event.old_term));
        let whole = if record.text.starts_with('{') {
            end == End::Cut || record.text.trim_ascii_end().ends_with('}')
        } else if end == End::LineFeed {
            // journalctl's pager ends truncated lines with `>`.
            let paged = record.text.ends_with('>') && !record.tag.is_empty() && !record.text.contains('<');
            let quotes = || record.text.matches('"').count() - record.text.matches("\\\"").count();
            !(paged || (record.layout == Layout::Hclog && matched.is_some() && quotes() % 2 == 1))
        } else {
            end != End::File || matched.is_none() || {
                let last = record.text.rsplit([' ', '=']).next().unwrap_or_default();
                let cut_term = last.parse().ok() == term && term.is_some_and(|term| term < self.file.highest_term / 2);
                let members = matched.iter().flat_map(|matched| [&matched.me, &matched.peer, &matched.leader]);
                let named = members.flat_map(|it| [&it.id, &it.address]).any(|name| !name.is_empty() && name == last);
                // A complete id has at least 14 digits, and a complete address has a port.
                let port = last.rsplit_once(':').is_some_and(|(_, port)| port.len() >= 4);
                let id = last.len() == 36 || ((14..=16).contains(&last.len()) && !last.contains(['-', '.']));
                !cut_term && record.text.matches('"').count() % 2 == 0 && (!named || port || id)
            }
        };
        self.file.failure =
            matched.as_ref().is_some_and(|matched| servers::awaits_reason(record, matched)).then_some(number);
        self.file.highest_term = self.file.highest_term.max(term.unwrap_or(0));
        if !whole {
            self.file.truncated.add(number);
            self.file.counted.insert(number);
        }
        whole
    }

    /// Adds a record of a long file.
    fn keep(&mut self, parsed: &mut Parsed, &Framed { text, number, end }: &Framed) {
        self.file.zones.apply(&mut parsed.record);
        let at = parsed.record.stamp.at;
        if !self.is_whole(parsed, number, end) || !self.assign(parsed) {
            return self.add_foreign(text, number, Some((at, parsed.record.tag)));
        }
        if self.file.suspect.is_some() {
            self.resolve_suspect(Some((at, parsed.record.tag)));
        }
        if self.file.latest.is_some_and(|latest| (at - latest).abs() <= STRAY) {
            return self.add(parsed, number, 0);
        }
        let held = BufferedRecord { piece: Piece::new(text), original: None, number, end, heading: false };
        self.file.suspect = Some((held, at, parsed.record.tag.to_owned()));
    }

    /// Adds or skips the suspect record, given the time and the tag of the `next` one.
    fn resolve_suspect(&mut self, next: Option<(Timestamp, &str)>) {
        let Some((held, at, tag)) = self.file.suspect.take() else { return };
        let is_stray = match (self.file.latest, next) {
            (Some(before), Some((after, next_tag))) => tag == next_tag && (after - before).abs() < STRAY / 2,
            (Some(other), None) | (None, Some((other, _))) => (at - other).abs() > MAX_GAP,
            (None, None) => false,
        };
        if is_stray {
            self.file.strays.add(held.number);
            self.file.counted.insert(held.number);
            self.add_foreign(&held.piece.text, held.number, None);
        } else if let Some(parsed) = &mut held.piece.parse(&self.tables, Some(at))
            && self.assign(parsed)
        {
            parsed.record.stamp.at = at;
            self.add(parsed, held.number, 0);
        }
    }

    /// Offers a line that is not a known server's record to the warnings. `stamp` is its time and tag, if it has any.
    fn add_foreign(&mut self, text: &str, number: u64, stamp: Option<(Timestamp, &str)>) {
        let same_writer = self.file.anchor.filter(|anchor| {
            let known = anchor.source.map_or("", |source| &self.gathered.sources[source].tag);
            stamp.map_or_else(|| text.starts_with(known), |(_, tag)| tag == known)
        });
        let origin = Origin {
            file: self.file.index,
            number,
            source: same_writer.and_then(|anchor| anchor.source),
            writer: same_writer.map_or(UNKNOWN_WRITER, |anchor| anchor.writer),
            at: stamp.map(|(at, _)| at).or(self.file.anchor.map(|anchor| anchor.at)).unwrap_or(NO_TIME),
            is_timed: stamp.is_some() && !self.is_untimed,
        };
        if self.file.records == 0 {
            self.file.anchor = Some(origin);
        }
        if stamp.is_none() && self.file.is_short && self.file.records > 0 && !self.file.counted.contains(&number) {
            let timed = Piece::new(&retime::add_time(text, number));
            if timed
                .parse(&self.tables, None)
                .is_some_and(|parsed| parsed.matched.is_some_and(|it| it.event.kind.sets_role()))
            {
                self.file.untimed.add(number);
                self.file.counted.insert(number);
            }
        }
        let is_counted = self.file.counted.remove(&number);
        let is_kept = self.gathered.warnings.add(text, origin, self.file.is_short);
        if !is_kept && !is_counted && text.contains(char::is_alphanumeric) && !servers::is_stack_trace(text) {
            let skipped =
                if self.file.shared.contains(&number) { &mut self.file.partly_read } else { &mut self.file.unread };
            skipped.add(number);
        }
    }

    fn add(&mut self, Parsed { reader, record, matched, wrapped }: &mut Parsed, number: u64, section: usize) {
        let Some(reader) = *reader else { return };
        if std::mem::replace(&mut self.gathered.section, section) != section {
            self.memory.forget_note();
        }
        if let Some((matched, server)) = matched.as_mut().zip(READERS[reader].server) {
            (server.amend)(&mut self.memory, record, matched);
        }
        self.file.records += 1;
        self.file.backwards +=
            self.file.latest.replace(record.stamp.at).map_or(0, |at| at.cmp(&record.stamp.at) as i64);
        self.near = Some(record.stamp.at);
        // Some events leave out most of what their lines say.
        let is_understood = matched.as_ref().is_some_and(|matched| match matched.event.kind {
            EventKind::Names | EventKind::Rejected => false,
            EventKind::Specific(_) if self.file.is_short => false,
            EventKind::NoLeader if record.layout == Layout::Ceph => false,
            EventKind::Unreachable if matched.event.failure == Failure::Other && warnings::is_blocking(record.text) => {
                false
            }
            EventKind::Unreachable => !matched.peer.id.is_empty() || !matched.peer.address.is_empty(),
            _ => true,
        });
        // A program that embeds a library may log at another level than the library does.
        let is_application =
            |event: &Event| matches!(event.kind, EventKind::Won | EventKind::Resigned) && event.term.is_none();
        let is_library = !*wrapped || matched.as_ref().is_some_and(|matched| !is_application(&matched.event));
        let Some(index) = self.gathered.add(self.file.index, number, reader, record, matched.take()) else { return };
        let source = &mut self.gathered.sources[index];
        source.has_info = source.has_info
            || (is_library
                && line::level(record.text).map_or(record.layout != Layout::Ceph, |(level, _)| level == Level::Info));
        let writer = source.writer.unwrap_or(UNKNOWN_WRITER);
        let origin = Origin {
            file: self.file.index,
            number,
            source: Some(index),
            writer,
            at: record.stamp.at,
            is_timed: !self.is_untimed,
        };
        self.file.anchor = Some(origin);
        if !is_understood {
            self.gathered.warnings.add(record.text, origin, self.file.is_short);
        }
    }

    /// Reports what was repaired or skipped in the file that `frame` has split.
    pub fn end_file(&mut self, frame: &Frame, analysis: &mut Analysis) {
        self.resolve_suspect(None);
        let file = std::mem::take(&mut self.file);
        let name = &analysis.files[file.index];
        self.signature = self.signature.into_iter().chain(file.signature).min();
        let guess = self.guesses.remove(&file.index);
        if file.records == 0 {
            // Files of many other kinds contain the word "error".
            let is_log = self.gathered.warnings.groups().any(|(template, group)| {
                group.origin.file == file.index
                    && (group.origin.is_timed || (!frame.binary && (guess.is_none() || template.level == Level::Fatal)))
            });
            let system = file.signature.and_then(Signature::unsupported);
            let unsupported = system.map(|system| format!("seems to be a log of {system}, which is unsupported"));
            if is_log && !(frame.binary && guess.is_some()) {
                let what = unsupported.as_deref().unwrap_or("is not in a recognized format");
                return analysis.missing.push(format!("{name} {what}; only its warnings and failures were read."));
            }
            self.gathered.warnings.retain(|_, origin| origin.file != file.index);
            if let Some(guess) = guess.or(unsupported.map(|what| what + ", and it has no warnings or errors.")) {
                return analysis.problems.push(format!("{name} {guess}"));
            }
        }
        analysis.problems.extend(match file.truncated.0 {
            _ if frame.lines == 0 => Some(format!("{name} is empty; check the command that collected it.")),
            _ if file.records == 0 && frame.binary => {
                Some(format!("{name} is a binary file and was skipped; provide logs as UTF-8 text."))
            }
            Some((number, 1)) => Some(format!("{name}:{number} is truncated, so it counts at most as a warning.")),
            Some((number, n)) => Some(format!(
                "{name} has {}, the first at line {number}; they count at most as warnings.",
                count(n, "truncated line")
            )),
            None if file.records == 0 => {
                let formats = READERS.map(|reader| reader.format).join(", ");
                Some(format!(
                    "{name} has no line in a known format ({formats}) and was skipped; if it is from one of these, use \
                     the default format of a current version."
                ))
            }
            None => None,
        });
        if file.records == 0 {
            return;
        }
        if let Some((number, n)) = file.untimed.0 {
            let lines = count(n, "election message");
            analysis.problems.push(format!(
                "Skipped {lines} without a timestamp in {name}, from line {number}; open that part separately."
            ));
        }
        if file.backwards > PROBED_LINES as i64 {
            analysis
                .problems
                .push(format!("{name} has its newest line first and is too long to reverse; pipe it through tac."));
        }
        let notes = [
            file.unread.0.map(|unread| match unread {
                (number, 1) => format!("{name}:{number} was not recognized and was skipped."),
                (number, n) => format!(
                    "{name} has {n} lines that were not recognized, the first at line {number}; they were skipped."
                ),
            }),
            file.partly_read.0.map(|(number, n)| {
                format!("Skipped an unrecognized part of {} in {name}, from line {number}.", count(n, "line"))
            }),
            file.strays.0.map(|(number, n)| {
                format!(
                    "The timeline omits {} in {name}, far from the neighbouring ones, from line {number}.",
                    count(n, "isolated timestamp")
                )
            }),
            file.is_undated.then(|| format!("{name} has only times of day; its date is assumed.")),
            file.arranged.reversed.then(|| format!("{name} has its newest line first; it was read in reverse.")),
            file.arranged.sorted.then(|| format!("{name} has lines out of order; they were sorted by time.")),
        ];
        analysis.missing.extend(notes.into_iter().flatten());
    }
}
