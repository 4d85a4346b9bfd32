//! The builder shared by all document readers: looks up lanes by name, quotes lines and finalizes the analysis.

use std::collections::BTreeMap;

use crate::{
    Analysis, Arrow, Axis, Check, Lane, LaneId, LaneKind, Line, LineId, Mark, MarkKind, Span, SpanKind, Timestamp,
    Value,
};

use super::merge::{self, MAX_TIMESTAMP};
use super::reader::Document;

/// The maximum number of lanes. More cannot be displayed, and vector clocks grow with the lane count.
pub(crate) const MAX_LANES: usize = 1_024;

/// The maximum stored length of a line or a value. A state trace event takes about 450 bytes.
const MAX_TEXT_BYTES: usize = 600;

/// The block size of the line number index. An index with one entry per line could be larger than the text.
const BLOCK_BYTES: usize = 256;

/// An analysis under construction from documents of one format.
pub(crate) struct Draft<'a> {
    pub(crate) analysis: Analysis,
    documents: &'a [Document],
    /// For each document, the number of newlines before each block.
    lines_before: Vec<Vec<usize>>,
    lanes: BTreeMap<String, LaneId>,
    /// The current value of each variable.
    values: BTreeMap<(Option<LaneId>, String), String>,
    /// The unparsable parts of each document.
    skipped: Vec<SkippedParts>,
}

#[derive(Clone, Default)]
struct SkippedParts {
    count: u64,
    first_line: u64,
}

impl<'a> Draft<'a> {
    pub(crate) fn new(documents: &'a [Document], axis: Axis) -> Self {
        let formats = documents.iter().take(1).map(|document| document.format.name().to_owned()).collect();
        let files = documents.iter().map(|document| document.name.clone()).collect();

        Self {
            analysis: Analysis { formats, axis, files, ..Analysis::default() },
            documents,
            lines_before: documents.iter().map(|document| lines_before_blocks(&document.text)).collect(),
            lanes: BTreeMap::new(),
            values: BTreeMap::new(),
            skipped: vec![SkippedParts::default(); documents.len()],
        }
    }

    /// Returns the lane with this name, creating it if necessary.
    pub(crate) fn ensure_lane(&mut self, name: &str, kind: LaneKind) -> LaneId {
        if let Some(lane) = self.lanes.get(name) {
            return *lane;
        }
        let lane = LaneId(self.analysis.lanes.len() as u32);
        self.analysis.lanes.push(Lane { name: truncated(name), kind, ..Lane::default() });
        self.lanes.insert(name.to_owned(), lane);
        lane
    }

    pub(crate) fn lane_name(&self, lane: LaneId) -> &str {
        &self.analysis.lanes[lane.0 as usize].name
    }

    /// Returns the file index and line number at which `slice` starts. `slice` should point into a document.
    fn locate(&self, slice: &str) -> (usize, u64) {
        let contains_slice = |document: &Document| document.text.as_bytes().as_ptr_range().contains(&slice.as_ptr());
        let Some(file) = self.documents.iter().position(contains_slice) else { return (0, 1) };
        let offset = slice.as_ptr().addr() - self.documents[file].text.as_ptr().addr();
        let block = offset / BLOCK_BYTES;
        let lines_in_block = count_newlines(&self.documents[file].text.as_bytes()[block * BLOCK_BYTES..offset]);
        let line_number = (self.lines_before[file][block] + lines_in_block) as u64 + 1;
        (file, line_number)
    }

    /// Quotes a slice of a document. Two values on one line get separate ids so that each can be highlighted alone.
    pub(crate) fn quote_source(&mut self, slice: &str) -> LineId {
        let (file, number) = self.locate(slice);
        let text = if slice.contains('\n') {
            let lines = slice.lines().map(str::trim).take(MAX_TEXT_BYTES);
            truncated(&lines.collect::<Vec<_>>().join(" "))
        } else {
            truncated(slice)
        };
        self.analysis.lines.push(Line { file: file as u32, number, text });
        LineId(self.analysis.lines.len() as u32 - 1)
    }

    /// Records an unparsable slice. All such slices of a file are reported in one message.
    pub(crate) fn report_unreadable(&mut self, slice: &str) {
        let (file, number) = self.locate(slice);
        let skipped = &mut self.skipped[file];
        if skipped.count == 0 || number < skipped.first_line {
            skipped.first_line = number;
        }
        skipped.count += 1;
    }

    pub(crate) fn add_span(
        &mut self,
        lane: LaneId,
        times: (Timestamp, Timestamp),
        kind: SpanKind,
        text: &str,
        lines: Vec<LineId>,
    ) {
        let (from, end) = times;
        let until = end.max(from);
        self.analysis.spans.push(Span { lane, from, until, kind, term: None, text: truncated(text), lines });
    }

    pub(crate) fn add_mark(&mut self, lane: Option<LaneId>, at: Timestamp, kind: MarkKind, text: &str, line: LineId) {
        self.analysis.marks.push(Mark { lane, at, kind, text: truncated(text), count: 1, lines: vec![line] });
    }

    pub(crate) fn add_arrow(
        &mut self,
        from: (LaneId, Timestamp),
        to: (LaneId, Option<Timestamp>),
        text: &str,
        lines: Vec<LineId>,
    ) {
        let (from, sent) = from;
        let (to, received) = to;
        self.analysis.arrows.push(Arrow { from, to, sent, received, is_lost: false, text: truncated(text), lines });
    }

    /// Records a value if it differs from the variable's previous value.
    pub(crate) fn set_value(&mut self, lane: Option<LaneId>, at: Timestamp, name: &str, value: String) {
        let key = (lane, name.to_owned());
        if self.values.get(&key) != Some(&value) {
            self.analysis.values.push(Value { lane, at, name: truncated(name), value: truncated(&value) });
            self.values.insert(key, value);
        }
    }

    pub(crate) fn has_value(&self, lane: Option<LaneId>, name: &str) -> bool {
        self.values.contains_key(&(lane, name.to_owned()))
    }

    /// Records the result of a check. `success_text` is the text to use if there is no violation.
    pub(crate) fn add_check(&mut self, name: &str, success_text: &str, violation: Option<Violation>) {
        let check =
            Check { name: name.into(), holds: Some(true), text: success_text.into(), at: None, lines: Vec::new() };
        self.analysis.checks.push(match violation {
            Some(Violation { at, text, lines }) => Check { holds: Some(false), text, at: Some(at), lines, ..check },
            None => check,
        });
    }

    /// Returns the finished analysis, or an error message if it is empty or has too many lanes.
    pub(crate) fn finish(self) -> Result<Analysis, String> {
        let mut analysis = self.analysis;
        let files = analysis.files.join(", ");
        let format = analysis.formats.concat();
        if analysis.lanes.len() > MAX_LANES {
            return Err(format!("{files} needs more than {MAX_LANES} lanes; open a smaller part."));
        }

        if analysis.lanes.is_empty() && analysis.values.is_empty() {
            return Err(format!("{files} ({format}) contains no readable entries; check that the file is complete."));
        }

        for (file, SkippedParts { count, first_line }) in analysis.files.iter().zip(self.skipped) {
            let problem = match count {
                0 => continue,
                1 => format!("Skipped line {first_line} of {file}, which is truncated or corrupt."),
                _ => format!("Skipped {count} unreadable entries of {file}, the first at line {first_line}."),
            };
            analysis.problems.push(problem);
        }

        let mut times: Vec<Timestamp> = Vec::new();
        merge::for_each_timestamp(&mut analysis, |at| {
            *at = (*at).clamp(-MAX_TIMESTAMP, MAX_TIMESTAMP);
            times.push(*at);
        });

        // The first two are the begin and end of the analysis itself.
        let event_times = &times[2..];
        analysis.begin = event_times.iter().copied().min().unwrap_or(0);
        analysis.end = event_times.iter().copied().max().unwrap_or(0);

        // Shorter names first: n2 comes before n10.
        merge::sort_lanes(&mut analysis, |name| (name.len(), name.to_owned()));
        merge::sort(&mut analysis);
        Ok(analysis)
    }
}

/// The first violation of a property.
pub(crate) struct Violation {
    pub(crate) at: Timestamp,
    pub(crate) text: String,
    pub(crate) lines: Vec<LineId>,
}

fn count_newlines(bytes: &[u8]) -> usize {
    bytes.iter().filter(|byte| **byte == b'\n').count()
}

/// Returns the number of newlines before each block of `text`.
fn lines_before_blocks(text: &str) -> Vec<usize> {
    let mut counts = Vec::new();
    let mut total = 0;
    for block in text.as_bytes().chunks(BLOCK_BYTES) {
        counts.push(total);
        total += count_newlines(block);
    }
    counts
}

/// Truncates `text` to `MAX_TEXT_BYTES`, appending an ellipsis if anything was removed.
pub(crate) fn truncated(text: &str) -> String {
    match text.floor_char_boundary(MAX_TEXT_BYTES) {
        end if end < text.len() => format!("{}…", &text[..end]),
        _ => text.to_owned(),
    }
}

/// Returns a JSON string without its quotes, or any other value as JSON text.
pub(crate) fn unquoted(value: &serde_json::Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Parses an integer that is encoded as a JSON number or string.
pub(crate) fn parse_integer<N: std::str::FromStr>(value: &serde_json::Value) -> Option<N> {
    unquoted(value).parse().ok()
}
