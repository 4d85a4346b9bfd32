//! Repairs timestamps that are missing, misplaced, without a time zone, or far from those of their neighbours.

use std::collections::BTreeMap;

use super::excerpt::Entry;
use super::gather::MAX_MEMBERS;
use super::record::{MAX_PREFIX, Record};
use super::stamp::{self, MS, SECOND};
use crate::import::merge::each_time;
use crate::{Analysis, Axis, SpanKind, Timestamp, time};

/// The time assigned per line if a log has no timestamps. Neighbouring lines then count as simultaneous.
pub(super) const LINE_STEP: i64 = 250 * MS;

/// A line that is out of order by more than this, and alone in that, has a wrong timestamp.
pub(super) const STRAY: i64 = 1200 * SECOND;

pub(super) const DAY: i64 = 86_400 * SECOND;

/// The first or last line of a log may be far from the others, but not this far.
pub(super) const MAX_GAP: i64 = 300 * DAY;

/// Moves each timestamp that has a line to itself to the start of its message, as log viewers separate the two.
pub(super) fn join_time_lines(lines: &mut [String]) {
    let is_time = |line: &str| {
        let rest =
            stamp::leading(line.trim()).map(|(_, rest)| rest).or_else(|| Some(stamp::syslog(line.trim(), None)?.1));
        matches!(rest, Some("" | " UTC"))
    };
    let mut lines: Vec<_> = lines.iter_mut().filter(|line| !line.trim().is_empty()).collect();
    // Some viewers show the time below the message.
    if matches!(&lines[..], [first, .., last] if !is_time(first) && is_time(last)) {
        lines.reverse();
    }
    let mut pending = None;
    for line in lines {
        if is_time(line) {
            pending = Some(std::mem::take(line));
        } else if let Some(time) = pending.take() {
            *line = format!("{} {}", time.trim(), line.trim());
        }
    }
}

/// Moves the heading of each Erlang report, such as `=ERROR REPORT==== TIME ===`, to the start of its first line.
pub(super) fn join_report_headings(lines: &mut [String]) {
    for n in 1..lines.len() {
        if lines[n - 1].contains(" REPORT====")
            && lines[n - 1].trim_end().ends_with("===")
            && !lines[n].contains(" REPORT====")
        {
            let heading = std::mem::take(&mut lines[n - 1]);
            lines[n] = format!("{} {}", heading.trim_end(), lines[n].trim_start_matches(['>', ' ']));
        }
    }
}

/// Puts spaces around a timestamp that touches its prefix or its message.
pub(super) fn separate(line: &str) -> Option<String> {
    let mut starts = line.match_indices("20").map(|(at, _)| at).take_while(|&at| at < MAX_PREFIX);
    let (start, rest) = starts.find_map(|at| Some((at, stamp::leading(&line[at..])?.1)))?;
    let prefix = &line[..start];
    let touches_prefix = !prefix.is_empty() && !prefix.ends_with([' ', '"']);
    let touches_message = rest.starts_with(|c: char| c.is_alphanumeric() || c == '[' || c == '{');
    let gap = if touches_message { " " } else { "" };
    (touches_prefix || touches_message)
        .then(|| format!("{prefix} {}{gap}{rest}", &line[start..line.len() - rest.len()]))
}

/// Gives a line that starts with a time of day the first date on which it is at most 3 h before `near`.
/// Updates `near`.
pub(super) fn add_date(line: &str, near: &mut Timestamp) -> Option<String> {
    let clock = line.strip_prefix('[').unwrap_or(line);
    let of_day = stamp::leading(&format!("1970-01-01 {}", clock.get(..8)?))?.0.at;
    *near = (*near - of_day + DAY * 7 / 8).div_euclid(DAY) * DAY + of_day;
    let date = time::format(Axis::Wall, *near);
    Some(format!("{}{} {clock}", &line[..line.len() - clock.len()], date.get(..10)?))
}

/// Gives a line the time that stands for its number.
pub(super) fn add_time(line: &str, number: u64) -> String {
    let time = time::format(Axis::Wall, number as i64 * LINE_STEP);
    let is_number = |text: &str| text.parse::<u32>().is_ok();
    if let Some((_, rest)) =
        line.strip_prefix('[').and_then(|rest| rest.split_once(']')).filter(|(pid, _)| is_number(pid))
    {
        format!("{time}Z {}", rest.trim_start()) // NATS
    } else if line.split('|').take(2).any(is_number) {
        format!("{time}Z|{}", line.trim_start_matches('|')) // ovsdb-server
    } else if line.contains("] - ") && !line.starts_with("[myid:") {
        format!("{time}Z - {line}") // ZooKeeper
    } else {
        format!("{time}Z {line}")
    }
}

/// Converts the times that [`add_time`] has assigned back to line numbers.
pub(super) fn to_steps(analysis: &mut Analysis) {
    analysis.axis = Axis::Step;
    analysis.missing.push("No timestamps were recognized, so each step is a line number.".to_owned());
    analysis.spans.retain(|span| span.kind != SpanKind::Fault);
    each_time(analysis, |at| *at /= LINE_STEP);
    for group in &mut analysis.other_groups {
        to_steps(group);
    }
}

/// The time zone that each writer stated last. k3s, for one, writes lines with and without a zone.
#[derive(Default)]
pub(super) struct Zones(Vec<(String, i64)>);

impl Zones {
    /// Learns the zone of `record`, or applies its writer's zone if it has none.
    pub fn apply(&mut self, Record { stamp, tag, .. }: &mut Record) {
        let has_space = self.0.len() < MAX_MEMBERS;
        match self.0.iter_mut().find(|(known, _)| known == tag) {
            Some((_, zone)) if !stamp.zoned => {
                stamp.at -= *zone;
                stamp.zone = *zone;
                stamp.zoned = true;
            }
            // Some libraries write UTC whatever the host's zone is.
            _ if stamp.zone == 0 => {}
            Some((_, zone)) => *zone = stamp.zone,
            None if has_space => self.0.push(((*tag).to_owned(), stamp.zone)),
            None => self.0[0] = ((*tag).to_owned(), stamp.zone),
        }
    }

    /// Applies the zones within each section of a short file, also to the lines before the first that states one.
    pub fn apply_all(entries: &mut [Entry]) {
        for section in entries.chunk_by_mut(|a, b| a.section == b.section) {
            let mut zones = Self::default();
            for index in (0..section.len()).chain((0..section.len()).rev()) {
                zones.apply(&mut section[index].parsed.record);
            }
        }
    }
}

/// Returns the line numbers of a short file whose timestamps are stray: at most the earliest and latest per writer.
pub(super) fn strays(entries: &[Entry]) -> Vec<u64> {
    let mut writers = BTreeMap::<_, Vec<usize>>::new();
    for (index, entry) in entries.iter().enumerate() {
        writers.entry((entry.parsed.record.tag, entry.section)).or_default().push(index);
    }
    let mut strays = Vec::new();
    for indexes in writers.values() {
        let mut times: Vec<(Timestamp, usize)> =
            indexes.iter().map(|&n| (entries[n].parsed.record.stamp.at, n)).collect();
        times.sort_unstable();
        let ([first, second, _, ..], [.., penultimate, last]) = (&times[..], &times[..]) else { continue };
        for (&(at, index), nearest, farthest) in [(first, second, last), (last, penultimate, first)] {
            let gap = (at - nearest.0).abs();
            let is_edge = [indexes.first(), indexes.last()].contains(&Some(&index));
            let is_in_order = is_edge && ((index < nearest.1) == (nearest.1 < farthest.1) || nearest.0 == farthest.0);
            let limit = match entries[index].parsed.matched {
                _ if !is_in_order => STRAY,
                Some(_) => MAX_GAP,
                None => DAY,
            };
            if gap > limit && gap > penultimate.0 - second.0 {
                strays.push(entries[index].number);
            }
        }
    }
    strays
}
