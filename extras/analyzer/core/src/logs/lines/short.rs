//! Reads a file that is short enough to be buffered, so that its timestamps and its order can be repaired.

use std::collections::BTreeMap;

use super::{ASSUMED_TIME, BufferedRecord, LineParser};
use crate::Timestamp;
use crate::logs::excerpt::{self, Entry};
use crate::logs::frame::{LineSplitter, SplitLine};
use crate::logs::paste;
use crate::logs::retime::{self, TimeZones};
use crate::logs::wrapper::RecordText;

/// A line that is not a usable record of a known server.
struct ForeignLine<'a> {
    text: &'a str,
    /// The time and the collector's tag, if the line has a credible timestamp.
    stamp: Option<(Timestamp, &'a str)>,
}

impl BufferedRecord {
    /// Replaces the text for parsing, and keeps the original for quoting.
    fn repair(&mut self, record_text: RecordText) {
        let original = std::mem::replace(&mut self.record_text, record_text);
        self.original = Some(original.text);
    }
}

impl LineParser {
    /// Reads a short file. Unless `is_last_attempt` is set, returns `None` to defer a file whose year a later file may
    /// supply.
    pub fn read_short_file(&mut self, bytes: &[u8], is_last_attempt: bool) -> Option<LineSplitter> {
        let mut splitter = LineSplitter::default();
        let mut records = Vec::<BufferedRecord>::new();
        let mut texts = Vec::new();
        let mut positions = Vec::new();
        let mut buffer_line = |line: SplitLine| {
            texts.push(line.text.to_owned());
            positions.push((line.line_number, line.end));
        };
        splitter.push(bytes, &mut buffer_line);
        splitter.finish(&mut buffer_line);
        self.file.is_short = true;
        retime::join_time_lines(&mut texts);
        retime::join_report_headings(&mut texts);
        paste::join_wrapped_lines(&mut texts);
        for (text, (line_number, end)) in texts.iter().zip(positions) {
            records.extend(self.split_into_records(&SplitLine { text, line_number, end }));
        }

        self.repair_times(&mut records, is_last_attempt)?;

        // Take the year from the first record of a known server that has one.
        let dated_record = records
            .iter()
            .filter_map(|buffered| buffered.record_text.parse(&self.tables, None))
            .find(|parsed| parsed.format.is_some());
        if let Some(parsed) = dated_record {
            self.reference_time = Some(parsed.record.stamp.at);
        }

        let has_time =
            |buffered: &BufferedRecord| buffered.record_text.parse(&self.tables, Some(ASSUMED_TIME)).is_some();
        if !is_last_attempt && self.reference_time.is_none() && records.iter().any(has_time) {
            return None;
        }
        self.add_short_file_records(&records);
        Some(splitter)
    }

    /// Adds the records in chronological order, and then the other lines.
    fn add_short_file_records(&mut self, records: &[BufferedRecord]) {
        let mut entries = Vec::new();
        let mut non_record_count = 0;
        let mut section = 0;
        // The records that no known server wrote, by line number.
        let mut foreign_lines = BTreeMap::new();
        for buffered in records {
            let Some(parsed) = self.parse_record(buffered) else {
                non_record_count += 1;
                if buffered.is_heading {
                    section += 1;
                }
                let text = buffered.original.as_deref().unwrap_or(&buffered.record_text.text);
                foreign_lines.insert(buffered.line_number, ForeignLine { text, stamp: None });
                continue;
            };
            self.remember_wrapper(&parsed);
            if self.check_complete(&parsed, buffered.line_number, buffered.end) {
                entries.push(Entry { parsed, line_number: buffered.line_number, non_record_count, section });
            } else {
                let stamp = Some((parsed.record.stamp.at, parsed.record.tag));
                foreign_lines.insert(buffered.line_number, ForeignLine { text: parsed.record.text, stamp });
            }
        }

        TimeZones::apply_all(&mut entries);
        let strays = retime::find_stray_timestamps(&entries);
        entries.retain_mut(|Entry { parsed, line_number, .. }| {
            let is_stray = strays.contains(line_number);
            if is_stray {
                self.file.strays.add(*line_number);
                self.file.counted_lines.insert(*line_number);
            } else if self.assign_format(parsed) {
                return true;
            }
            let stamp = if is_stray { None } else { Some((parsed.record.stamp.at, parsed.record.tag)) };
            foreign_lines.insert(*line_number, ForeignLine { text: parsed.record.text, stamp });
            false
        });
        self.file.repairs = excerpt::reorder_and_split(&mut entries);

        let mut anchors = BTreeMap::new();
        for entry in &mut entries {
            self.add_record(&mut entry.parsed, entry.line_number, entry.section);
            if foreign_lines.contains_key(&entry.line_number) {
                self.file.shared_lines.insert(entry.line_number);
            }
            if let Some(anchor) = self.file.anchor {
                anchors.insert(entry.line_number, anchor);
            }
        }

        // Each other line continues the nearest record under the same heading.
        let mut section_start = 0;
        let mut headings =
            records.iter().filter(|buffered| buffered.is_heading).map(|buffered| buffered.line_number).peekable();
        for (line_number, ForeignLine { text, stamp }) in foreign_lines {
            while let Some(heading_number) = headings.next_if(|&heading_number| heading_number < line_number) {
                section_start = heading_number;
            }
            if !anchors.is_empty() {
                let section_end = headings.peek().copied().unwrap_or(u64::MAX);
                let nearest = anchors
                    .range(section_start..=line_number)
                    .next_back()
                    .or_else(|| anchors.range(line_number..section_end).next());
                self.file.anchor = nearest.map(|(_, &anchor)| anchor);
            }
            self.add_foreign_line(text, line_number, stamp);
        }
    }

    /// Rewrites the records of a short file whose known messages lack a readable timestamp. Unless
    /// `is_last_attempt` is set, returns `None` to defer a file for which that depends on the other files.
    fn repair_times(&mut self, records: &mut [BufferedRecord], is_last_attempt: bool) -> Option<()> {
        let is_known = |record_text: &RecordText| {
            record_text.parse(&self.tables, Some(ASSUMED_TIME)).is_some_and(|parsed| parsed.matched.is_some())
        };

        // 1. Separate the timestamps that touch their neighbours.
        for buffered in &mut *records {
            if let Some(text) = retime::add_spaces_around_time(&buffered.record_text.text)
                && buffered
                    .record_text
                    .parse(&self.tables, Some(ASSUMED_TIME))
                    .is_none_or(|parsed| parsed.format.is_none())
            {
                let record_text = RecordText::new(text.trim_start());
                if is_known(&record_text) {
                    buffered.repair(record_text);
                }
            }
        }

        if records.iter().any(|buffered| is_known(&buffered.record_text)) {
            return Some(());
        }

        // 2. Add dates to times of day, or else whole timestamps that stand for line numbers.
        let mut reference_time =
            self.reference_time.map_or(ASSUMED_TIME, |reference_time| reference_time - retime::DAY / 3);
        let mut texts: Vec<_> =
            records.iter().map(|buffered| retime::add_date(&buffered.record_text.text, &mut reference_time)).collect();
        let has_known = |texts: &[Option<String>]| texts.iter().flatten().any(|text| is_known(&RecordText::new(text)));
        let is_undated = has_known(&texts);
        if !is_undated {
            let is_untimed =
                |buffered: &BufferedRecord| buffered.record_text.parse(&self.tables, Some(ASSUMED_TIME)).is_none();
            if !records.iter().all(is_untimed) {
                return Some(());
            }
            for (buffered, text) in records.iter().zip(&mut texts) {
                let is_message = !buffered.is_heading && !buffered.record_text.text.is_empty();
                *text = if is_message {
                    Some(retime::add_line_number_time(&buffered.record_text.text, buffered.line_number))
                } else {
                    None
                };
            }
            // Line numbers cannot be aligned with another file.
            if !has_known(&texts) || !self.collector.sources.is_empty() {
                return Some(());
            }
        }

        if !is_last_attempt {
            return None;
        }
        self.file.is_undated = is_undated;
        self.is_untimed |= !is_undated;
        for (buffered, text) in records.iter_mut().zip(texts) {
            if let Some(text) = text {
                buffered.repair(RecordText::new(&text));
            }
        }
        Some(())
    }
}
