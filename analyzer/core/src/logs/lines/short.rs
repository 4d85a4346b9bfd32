//! Reads a file that is short enough to be buffered, so that its timestamps and its order can be repaired.

use std::collections::BTreeMap;

use super::{ASSUMED, BufferedRecord, LineParser};
use crate::logs::excerpt::{self, Entry};
use crate::logs::frame::{Frame, Framed};
use crate::logs::paste;
use crate::logs::retime::{self, Zones};
use crate::logs::wrapper::Piece;

impl LineParser {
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
        self.file.is_short = true;
        retime::join_time_lines(&mut texts);
        retime::join_report_headings(&mut texts);
        paste::unwrap(&mut texts);
        for (text, (number, end)) in texts.iter().zip(places) {
            all.extend(self.pieces(&Framed { text, number, end }));
        }
        self.repair_times(&mut all, due)?;
        let dated = all.iter().find_map(|held| held.piece.parse(&self.tables, None).filter(|it| it.reader.is_some()));
        self.near = dated.map(|parsed| parsed.record.stamp.at).or(self.near);
        let has_time = |held: &BufferedRecord| held.piece.parse(&self.tables, Some(ASSUMED)).is_some();
        if !due && self.near.is_none() && all.iter().any(has_time) {
            return None;
        }
        self.add_all(&all);
        Some(frame)
    }

    /// Adds the records in chronological order, and then the other lines.
    fn add_all(&mut self, all: &[BufferedRecord]) {
        let (mut entries, mut breaks, mut section) = (Vec::new(), 0, 0);
        // The records that no known server wrote, by line number.
        let mut foreign = BTreeMap::new();
        for held in all {
            let Some(parsed) = self.parse(held) else {
                (breaks, section) = (breaks + 1, section + usize::from(held.heading));
                foreign.insert(held.number, (held.original.as_deref().unwrap_or(&held.piece.text), None));
                continue;
            };
            self.learn(&parsed);
            if self.is_whole(&parsed, held.number, held.end) {
                entries.push(Entry { parsed, number: held.number, breaks, section });
            } else {
                foreign.insert(held.number, (parsed.record.text, Some((parsed.record.stamp.at, parsed.record.tag))));
            }
        }
        Zones::apply_all(&mut entries);
        let strays = retime::strays(&entries);
        entries.retain_mut(|Entry { parsed, number, .. }| {
            let is_stray = strays.contains(number);
            if is_stray {
                self.file.strays.add(*number);
                self.file.counted.insert(*number);
            } else if self.assign(parsed) {
                return true;
            }
            foreign.insert(
                *number,
                (parsed.record.text, (!is_stray).then_some((parsed.record.stamp.at, parsed.record.tag))),
            );
            false
        });
        self.file.arranged = excerpt::arrange(&mut entries);
        let mut anchors = BTreeMap::new();
        for entry in &mut entries {
            self.add(&mut entry.parsed, entry.number, entry.section);

            if foreign.contains_key(&entry.number) {
                self.file.shared.insert(entry.number);
            }
            anchors.extend(self.file.anchor.map(|anchor| (entry.number, anchor)));
        }
        let mut heading = 0;
        let mut headings = all.iter().filter(|held| held.heading).map(|held| held.number).peekable();
        for (number, (text, stamp)) in foreign {
            while let Some(passed) = headings.next_if(|&at| at < number) {
                heading = passed;
            }
            if !anchors.is_empty() {
                let end = headings.peek().copied().unwrap_or(u64::MAX);
                let nearest = anchors.range(heading..=number).next_back().or_else(|| anchors.range(number..end).next());
                self.file.anchor = nearest.map(|(_, &anchor)| anchor);
            }
            self.add_foreign(text, number, stamp);
        }
    }

    /// Rewrites the records of a short file whose known messages lack a readable timestamp. Unless `due` is set,
    /// returns `None` to defer a file for which that depends on the other files.
    fn repair_times(&mut self, all: &mut [BufferedRecord], due: bool) -> Option<()> {
        let is_known = |piece: &Piece| piece.parse(&self.tables, Some(ASSUMED)).is_some_and(|it| it.matched.is_some());
        let replace =
            |held: &mut BufferedRecord, piece| held.original = Some(std::mem::replace(&mut held.piece, piece).text);
        for held in &mut *all {
            if let Some(text) = retime::separate(&held.piece.text)
                && held.piece.parse(&self.tables, Some(ASSUMED)).is_none_or(|parsed| parsed.reader.is_none())
            {
                let piece = Piece::new(text.trim_start());
                if is_known(&piece) {
                    replace(held, piece);
                }
            }
        }
        if all.iter().any(|held| is_known(&held.piece)) {
            return Some(());
        }
        let mut near = self.near.map_or(ASSUMED, |near| near - retime::DAY / 3);
        let mut texts: Vec<_> = all.iter().map(|held| retime::add_date(&held.piece.text, &mut near)).collect();
        let has_known = |texts: &[Option<String>]| texts.iter().flatten().any(|text| is_known(&Piece::new(text)));
        let is_undated = has_known(&texts);
        if !is_undated {
            let is_untimed = |held: &BufferedRecord| held.piece.parse(&self.tables, Some(ASSUMED)).is_none();
            if !all.iter().all(is_untimed) {
                return Some(());
            }
            let is_line = |held: &BufferedRecord| !held.heading && !held.piece.text.is_empty();
            texts =
                all.iter().map(|held| is_line(held).then(|| retime::add_time(&held.piece.text, held.number))).collect();
            // Line numbers cannot be aligned with another file.
            if !has_known(&texts) || !self.gathered.sources.is_empty() {
                return Some(());
            }
        }
        due.then_some(())?;
        self.file.is_undated = is_undated;
        self.is_untimed |= !is_undated;
        for (held, text) in all.iter_mut().zip(texts) {
            if let Some(text) = text {
                replace(held, Piece::new(&text));
            }
        }
        Some(())
    }
}
