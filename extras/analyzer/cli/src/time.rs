//! Parses a point in time on the axis of an `Analysis`, in the format that the report uses.

use quorumscope_analysis::{Analysis, Axis, Timestamp, time};
use quorumscope_lab::scenario::parse_duration;

const DAY_US: Timestamp = 86_400_000_000;

/// The maximum number of days to search for a date (about 30 years).
const MAX_DAYS: usize = 11_000;
const DATE_TIME_LENGTH: usize = "2026-12-18 23:28:44".len();

/// Parses `text` as a time within `analysis`. The error message states the valid range.
pub fn parse_moment(analysis: &Analysis, text: &str) -> Result<Timestamp, String> {
    let timestamp = match analysis.axis {
        _ if text == "end" => Some(analysis.end),
        Axis::Wall => parse_wall_time(analysis, text),
        Axis::Elapsed => parse_micros(text),
        Axis::Step => text.trim_start_matches("step ").parse().ok(),
    };
    timestamp.and_then(|timestamp| clamp_to_range(analysis, timestamp)).ok_or_else(|| {
        let begin = time::format(analysis.axis, analysis.begin);
        let end = time::format(analysis.axis, analysis.end);
        format!("\"{text}\" is not a time in this analysis; expected a time from \"{begin}\" to \"{end}\", or \"end\"")
    })
}

/// Checks that `timestamp` is in range. The report truncates to milliseconds, so allow up to 999 µs before the
/// start.
fn clamp_to_range(analysis: &Analysis, timestamp: Timestamp) -> Option<Timestamp> {
    let slack_us = if analysis.axis == Axis::Step { 0 } else { 999 };
    let earliest = analysis.begin.saturating_sub(slack_us);
    if (earliest..=analysis.end).contains(&timestamp) { Some(timestamp.max(analysis.begin)) } else { None }
}

/// Parses a UTC time such as `2026-12-18 23:28:44.203`. A time without a date means its first occurrence in `analysis`.
fn parse_wall_time(analysis: &Analysis, text: &str) -> Option<Timestamp> {
    // A timestamp copied from a log line may have its own UTC offset.
    if text.get(DATE_TIME_LENGTH..).is_some_and(|suffix| suffix.contains(['+', '-'])) {
        return time::parse_wall_time(text);
    }

    let (date, clock) = text.trim_end_matches('Z').rsplit_once([' ', 'T']).unwrap_or(("", text.trim_end_matches('Z')));
    if clock.matches(':').count() > 2 || !clock.bytes().all(|byte| byte.is_ascii_digit() || b":.".contains(&byte)) {
        return None;
    }

    // The seconds may be left out.
    let time_of_day = time::parse_wall_time(&format!("1970-01-01 {clock}:00"))?;
    let days = (analysis.begin.div_euclid(DAY_US)..=analysis.end.div_euclid(DAY_US)).take(MAX_DAYS);
    let mut occurrences =
        days.filter_map(|day| clamp_to_range(analysis, day.checked_mul(DAY_US)?.checked_add(time_of_day)?));
    let is_on_date = |timestamp: Timestamp| time::format(Axis::Wall, timestamp).split(' ').next() == Some(date);
    occurrences.find(|timestamp| date.is_empty() || is_on_date(*timestamp))
}

fn parse_micros(text: &str) -> Option<Timestamp> {
    parse_duration(text).ok()?.0.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formatted_times_round_trip() {
        for (axis, timestamp) in [(Axis::Wall, 1_797_636_573_308_000), (Axis::Elapsed, 12_345_000), (Axis::Step, 7)] {
            let analysis = Analysis { axis, begin: timestamp - 5, end: timestamp + 5, ..Analysis::default() };
            assert_eq!(parse_moment(&analysis, &time::format(axis, timestamp)), Ok(timestamp));
            assert_eq!(parse_moment(&analysis, "end"), Ok(timestamp + 5));
            assert!(parse_moment(&analysis, &time::format(axis, timestamp + 2_000)).is_err());
        }
    }

    #[test]
    fn time_without_date_resolves_to_first_occurrence() {
        let analysis = Analysis { begin: DAY_US / 2, end: 3 * DAY_US, ..Analysis::default() };
        assert_eq!(parse_moment(&analysis, "06:00"), Ok(DAY_US + DAY_US / 4));
        assert_eq!(parse_moment(&analysis, "1970-01-03T06:00:00Z"), Ok(2 * DAY_US + DAY_US / 4));
        assert_eq!(parse_moment(&analysis, "1970-01-03T07:00:00.000+0100"), Ok(2 * DAY_US + DAY_US / 4));
        for invalid_time in ["06:61", "06:00:00xyz", "06:00:00:99"] {
            assert!(parse_moment(&analysis, invalid_time).is_err(), "{invalid_time}");
        }
    }
}
