//! Repairs timestamps that are missing, misplaced, without a time zone, or far from those of their neighbours.

use std::collections::BTreeMap;

use super::excerpt::Entry;
use super::gather::MAX_MEMBERS;
use super::record::{MAX_PREFIX, Record};
use super::stamp::{self, MS, SECOND};
use crate::import::merge::for_each_timestamp;
use crate::{Analysis, Axis, SpanKind, Timestamp, time};

/// The time assigned per line if a log has no timestamps. Neighbouring lines then count as simultaneous.
pub(super) const MICROS_PER_LINE: i64 = 250 * MS;

/// A line that is out of order by more than this, and alone in that, has a wrong timestamp.
pub(super) const STRAY_THRESHOLD: i64 = 1200 * SECOND;

pub(super) const DAY: i64 = 86_400 * SECOND;

/// The first or last line of a log may be far from the others, but not this far.
pub(super) const MAX_GAP: i64 = 300 * DAY;

/// Moves each timestamp that has a line to itself to the start of its message, as log viewers separate the two.
pub(super) fn join_time_lines(lines: &mut [String]) {
    let mut lines: Vec<_> = lines.iter_mut().filter(|line| !line.trim().is_empty()).collect();
    // Some viewers show the time below the message.
    if matches!(&lines[..], [first, .., last] if !is_bare_timestamp(first) && is_bare_timestamp(last)) {
        lines.reverse();
    }
    let mut pending_time = None;
    for line in lines {
        if is_bare_timestamp(line) {
            pending_time = Some(std::mem::take(line));
        } else if let Some(time) = pending_time.take() {
            *line = format!("{} {}", time.trim(), line.trim());
        }
    }
}

/// Whether a line has only a timestamp.
fn is_bare_timestamp(line: &str) -> bool {
    let line = line.trim();
    let rest = match stamp::parse_leading(line) {
        Some((_, rest)) => Some(rest),
        None => stamp::parse_syslog(line, None).map(|(_, rest)| rest),
    };
    matches!(rest, Some("" | " UTC"))
}

/// Moves the heading of each Erlang report, such as `=ERROR REPORT==== TIME ===`, to the start of its first line.
pub(super) fn join_report_headings(lines: &mut [String]) {
    for index in 1..lines.len() {
        if lines[index - 1].contains(" REPORT====")
            && lines[index - 1].trim_end().ends_with("===")
            && !lines[index].contains(" REPORT====")
        {
            let heading = std::mem::take(&mut lines[index - 1]);
            lines[index] = format!("{} {}", heading.trim_end(), lines[index].trim_start_matches(['>', ' ']));
        }
    }
}

/// Puts spaces around a timestamp that touches its prefix or its message.
pub(super) fn add_spaces_around_time(line: &str) -> Option<String> {
    let mut starts = line.match_indices("20").map(|(at, _)| at).take_while(|&at| at < MAX_PREFIX);
    let (start, after_time) = starts.find_map(|start| {
        let (_, after_time) = stamp::parse_leading(&line[start..])?;
        Some((start, after_time))
    })?;

    let prefix = &line[..start];
    let touches_prefix = !prefix.is_empty() && !prefix.ends_with([' ', '"']);
    let touches_message = after_time.starts_with(|c: char| c.is_alphanumeric() || c == '[' || c == '{');
    if !touches_prefix && !touches_message {
        return None;
    }

    let time = &line[start..line.len() - after_time.len()];
    let gap = if touches_message { " " } else { "" };
    Some(format!("{prefix} {time}{gap}{after_time}"))
}

/// Gives a line that starts with a time of day the first date on which it is at most 3 h before `reference_time`.
/// Updates `reference_time`.
pub(super) fn add_date(line: &str, reference_time: &mut Timestamp) -> Option<String> {
    const MAX_STEP_BACK: i64 = 3 * 3600 * SECOND;

    let clock = line.strip_prefix('[').unwrap_or(line);
    let bracket = &line[..line.len() - clock.len()];
    let (on_first_day, _) = stamp::parse_leading(&format!("1970-01-01 {}", clock.get(.."hh:mm:ss".len())?))?;
    let time_of_day = on_first_day.at;
    let days = (*reference_time - time_of_day + DAY - MAX_STEP_BACK).div_euclid(DAY);
    *reference_time = days * DAY + time_of_day;

    let date_and_time = time::format(Axis::Wall, *reference_time);
    let date = date_and_time.get(.."YYYY-MM-DD".len())?;
    Some(format!("{bracket}{date} {clock}"))
}

/// Gives a line the time that stands for its number.
pub(super) fn add_line_number_time(line: &str, line_number: u64) -> String {
    let time = time::format(Axis::Wall, line_number as i64 * MICROS_PER_LINE);
    let is_number = |text: &str| text.parse::<u32>().is_ok();
    if let Some((pid, rest)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']'))
        && is_number(pid)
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

/// Converts the times that [`add_line_number_time`] has assigned back to line numbers.
pub(super) fn convert_times_to_line_numbers(analysis: &mut Analysis) {
    analysis.axis = Axis::Step;
    analysis.missing.push("No timestamps were recognized, so each step is a line number.".to_owned());
    analysis.spans.retain(|span| span.kind != SpanKind::Fault);
    for_each_timestamp(analysis, |at| *at /= MICROS_PER_LINE);
    for group in &mut analysis.other_groups {
        convert_times_to_line_numbers(group);
    }
}

/// The time zone that each writer stated last. k3s, for one, writes lines with and without a zone.
#[derive(Default)]
pub(super) struct TimeZones {
    /// Each collector's tag, with its offset from UTC in microseconds.
    offsets: Vec<(String, i64)>,
}

impl TimeZones {
    /// Learns the zone of `record`, or applies its writer's zone if it has none.
    pub fn apply(&mut self, Record { stamp, tag, .. }: &mut Record) {
        let has_space = self.offsets.len() < MAX_MEMBERS;
        match self.offsets.iter_mut().find(|(known_tag, _)| known_tag == tag) {
            Some((_, zone)) if !stamp.has_zone => {
                stamp.at -= *zone;
                stamp.zone = *zone;
                stamp.has_zone = true;
            }
            // Some libraries write UTC whatever the host's zone is.
            _ if stamp.zone == 0 => {}
            Some((_, zone)) => *zone = stamp.zone,
            None if has_space => self.offsets.push(((*tag).to_owned(), stamp.zone)),
            None => self.offsets[0] = ((*tag).to_owned(), stamp.zone),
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

/// The timestamp of the entry at `index`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct EntryTime {
    at: Timestamp,
    index: usize,
}

/// Returns the line numbers of a short file whose timestamps are stray: at most the earliest and latest per writer.
pub(super) fn find_stray_timestamps(entries: &[Entry]) -> Vec<u64> {
    let mut indexes_by_writer = BTreeMap::<_, Vec<usize>>::new();
    for (index, entry) in entries.iter().enumerate() {
        indexes_by_writer.entry((entry.parsed.record.tag, entry.section)).or_default().push(index);
    }
    let mut strays = Vec::new();
    for indexes in indexes_by_writer.values() {
        let mut times: Vec<EntryTime> =
            indexes.iter().map(|&index| EntryTime { at: entries[index].parsed.record.stamp.at, index }).collect();
        times.sort_unstable();
        if times.len() < 3 {
            continue;
        }

        let earliest = times[0];
        let second = times[1];
        let penultimate = times[times.len() - 2];
        let latest = times[times.len() - 1];
        let inner_span = penultimate.at - second.at;

        for (outlier, nearest, farthest) in [(earliest, second, latest), (latest, penultimate, earliest)] {
            // A line that is in order at the start or the end of the file may be far from the others.
            let is_at_edge = indexes.first() == Some(&outlier.index) || indexes.last() == Some(&outlier.index);
            let keeps_direction = (outlier.index < nearest.index) == (nearest.index < farthest.index);
            let is_in_order = is_at_edge && (keeps_direction || nearest.at == farthest.at);
            let entry = &entries[outlier.index];
            let limit = if !is_in_order {
                STRAY_THRESHOLD
            } else if entry.parsed.matched.is_some() {
                MAX_GAP
            } else {
                DAY
            };

            let gap = (outlier.at - nearest.at).abs();
            if gap > limit && gap > inner_span {
                strays.push(entry.line_number);
            }
        }
    }
    strays
}
