//! Passes the lines of one file through `paste`, `wrapper` and `excerpt`, and counts the skipped lines.
//!
//! A long file of clean lines bypasses all three, which would dominate the running time and find nothing.

use std::collections::BTreeMap;

use super::READERS;
use super::event::EventKind;
use super::excerpt::{self, Entry, Repairs};
use super::frame::{End, Frame, Framed};
use super::gather::{Collector, MAX_MEMBERS};
use super::paste::{self, Cleaner};
use super::record::{self, Layout};
use super::servers::{self, ParserState};
use super::stamp::SECOND;
use super::table::Table;
use super::wrapper::{self, Parsed, Piece};
use crate::time::count;
use crate::{Analysis, Timestamp};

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
}

impl Default for LineParser {
    fn default() -> Self {
        Self {
            tables: READERS.map(Table::new),
            gathered: Collector::default(),
            memory: ParserState::default(),
            near: None,
            assumed: false,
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
            return self.keep(parsed, line.number, line.end);
        }
        for held in self.pieces(line) {
            if let Some(parsed) = &mut self.parse(&held) {
                self.file.damaged |=
                    parsed.matched.is_some() && (parsed.wrapped || held.piece.text != line.text.trim());
                self.learn(parsed);
                self.keep(parsed, held.number, held.end);
            }
        }
    }

    /// Reads a short file. Unless `due` is set, returns `None` to defer a file whose year a later file may supply.
    pub fn read_whole(&mut self, bytes: &[u8], due: bool) -> Option<Frame> {
        let (mut frame, mut all) = (Frame::default(), Vec::<BufferedRecord>::new());
        let (mut texts, mut places) = (Vec::new(), Vec::new());
        let mut hold = |line: Framed| {
            texts.push(line.text.to_owned());
            places.push((line.number, line.end));
        };
        frame.push(bytes, &mut hold);
        frame.finish(&mut hold);
        paste::unwrap(&mut texts);
        for (text, (number, end)) in texts.iter().zip(places) {
            all.extend(self.pieces(&Framed { text, number, end }));
        }
        let dated = all.iter().find_map(|held| held.piece.parse(&self.tables, None).filter(|it| it.reader.is_some()));
        self.near = dated.map(|parsed| parsed.record.stamp.at).or(self.near);
        let has_time = |held: &BufferedRecord| held.piece.parse(&self.tables, Some(ASSUMED)).is_some();
        if !due && self.near.is_none() && all.iter().any(has_time) {
            return None;
        }
        let (mut entries, mut breaks, mut section) = (Vec::new(), 0, 0);
        for held in &all {
            let Some(parsed) = self.parse(held) else {
                (breaks, section) = (breaks + 1, section + usize::from(held.heading));
                continue;
            };
            self.learn(&parsed);
            if self.is_whole(&parsed, held.number, held.end) {
                entries.push(Entry { parsed, number: held.number, breaks, section });
            }
        }
        entries.retain_mut(|entry| self.assign(&mut entry.parsed, entry.number));
        self.file.arranged = excerpt::arrange(&mut entries);
        entries.iter_mut().for_each(|entry| self.add(&mut entry.parsed, entry.number, entry.section));
        Some(frame)
    }

    /// Whether a known server wrote this line.
    pub fn is_record(&mut self, line: &str) -> bool {
        let piece = Piece::new(&self.file.cleaner.clean(line));
        piece.parse(&self.tables, Some(ASSUMED)).is_some_and(|parsed| parsed.reader.is_some())
    }

    fn pieces(&mut self, line: &Framed) -> Vec<BufferedRecord> {
        let text = self.file.cleaner.clean(line.text);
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
        } else if text.contains(char::is_alphanumeric) {
            self.file.unread.add(held.number);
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
    fn assign(&mut self, parsed: &mut Parsed, number: u64) -> bool {
        let common = |kind| matches!(kind, EventKind::Stopping | EventKind::Names);
        if parsed.reader.is_none()
            || (parsed.wrapped && parsed.matched.as_ref().is_some_and(|it| common(it.event.kind)))
        {
            let known = self.file.wrapping.iter().find(|(tag, _)| tag == parsed.record.tag).map(|&(_, reader)| reader);
            parsed.matched.take_if(|_| known != parsed.reader);
            parsed.reader = known;
        }
        if parsed.reader.is_none() {
            self.file.unread.add(number);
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
        }
        whole
    }

    fn keep(&mut self, parsed: &mut Parsed, number: u64, end: End) {
        if self.is_whole(parsed, number, end) && self.assign(parsed, number) {
            self.add(parsed, number, 0);
        }
    }

    fn add(&mut self, Parsed { reader, record, matched, .. }: &mut Parsed, number: u64, section: usize) {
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
        self.gathered.add(self.file.index, number, reader, record, matched.take());
    }

    /// Reports what was repaired or skipped in the file that `frame` has split.
    pub fn end_file(&mut self, frame: &Frame, analysis: &mut Analysis) {
        let file = std::mem::take(&mut self.file);
        let name = &analysis.files[file.index];
        if let Some(guess) = self.guesses.remove(&file.index).filter(|_| file.records == 0) {
            return analysis.problems.push(format!("{name} {guess}"));
        }
        analysis.problems.extend(match file.truncated.0 {
            _ if frame.lines == 0 => Some(format!("{name} is empty; check the command that collected it.")),
            _ if file.records == 0 && frame.binary => {
                Some(format!("{name} is a binary file and was skipped; provide logs as UTF-8 text."))
            }
            Some((number, 1)) => Some(format!("{name}:{number} is truncated and was skipped.")),
            Some((number, n)) => Some(format!(
                "{name} has {}, the first at line {number}; they were skipped.",
                count(n, "truncated line")
            )),
            None if file.records == 0 => {
                let formats = READERS.map(|reader| reader.format).join(", ");
                Some(format!(
                    "{name} has no line in a known format ({formats}) and was skipped; open a member's own log, \
                     with timestamps."
                ))
            }
            None => None,
        });
        if file.records == 0 {
            return;
        }
        if file.backwards > PROBED_LINES as i64 {
            analysis
                .problems
                .push(format!("{name} has its newest line first and is too long to reverse; pipe it through tac."));
        }
        let notes = [
            file.unread.0.map(|unread| match unread {
                (number, 1) => format!("{name}:{number} is not a server log line and was skipped."),
                (number, n) => format!(
                    "{name} has {n} lines that are not server log lines, the first at line {number}; they were skipped."
                ),
            }),
            file.arranged.reversed.then(|| format!("{name} has its newest line first; it was read in reverse.")),
            file.arranged.sorted.then(|| format!("{name} has lines out of order; they were sorted by time.")),
        ];
        analysis.missing.extend(notes.into_iter().flatten());
    }
}
