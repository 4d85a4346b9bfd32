//! Parses a point in time on a `Story`'s axis, in the format that the report uses.

use quorumscope_lab::scenario::read_span;
use quorumscope_story::{At, Axis, Story, time};

const DAY_US: At = 86_400_000_000;

/// The maximum number of days to search for a date (about 30 years).
const MAX_DAYS: usize = 11_000;

/// Parses `text` as a time within `story`. The error message states the valid range.
pub fn read(story: &Story, text: &str) -> Result<At, String> {
    let at = match story.axis {
        _ if text == "end" => Some(story.end),
        Axis::Wall => wall(story, text),
        Axis::Elapsed => micros(text),
        Axis::Step => text.trim_start_matches("step ").parse().ok(),
    };
    at.and_then(|at| within(story, at)).ok_or_else(|| {
        let (begin, end) = (time::format(story.axis, story.begin), time::format(story.axis, story.end));
        format!("\"{text}\" is not a time in this analysis; expected a time from \"{begin}\" to \"{end}\", or \"end\"")
    })
}

/// Checks that `at` is in range. The report truncates to milliseconds, so allow up to 999 µs before the start.
fn within(story: &Story, at: At) -> Option<At> {
    let slack = if story.axis == Axis::Step { 0 } else { 999 };
    (story.begin.saturating_sub(slack)..=story.end).contains(&at).then_some(at.max(story.begin))
}

/// Parses a UTC time such as `2026-12-18 23:28:44.203`. A time without a date means its first occurrence in `story`.
fn wall(story: &Story, text: &str) -> Option<At> {
    // A timestamp copied from a log line may have its own UTC offset.
    if text.get(19..).is_some_and(|rest| rest.contains(['+', '-'])) {
        return time::wall_time(text);
    }
    let (date, clock) = text.trim_end_matches('Z').rsplit_once([' ', 'T']).unwrap_or(("", text.trim_end_matches('Z')));
    if clock.matches(':').count() > 2 || !clock.bytes().all(|byte| byte.is_ascii_digit() || b":.".contains(&byte)) {
        return None;
    }
    // The seconds may be left out.
    let of_day = time::wall_time(&format!("1970-01-01 {clock}:00"))?;
    let days = (story.begin.div_euclid(DAY_US)..=story.end.div_euclid(DAY_US)).take(MAX_DAYS);
    days.filter_map(|day| within(story, day.checked_mul(DAY_US)?.checked_add(of_day)?))
        .find(|at| date.is_empty() || time::format(Axis::Wall, *at).split(' ').next() == Some(date))
}

fn micros(text: &str) -> Option<At> {
    read_span(text).ok()?.0.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formatted_times_round_trip() {
        for (axis, at) in [(Axis::Wall, 1_797_636_573_308_000), (Axis::Elapsed, 12_345_000), (Axis::Step, 7)] {
            let story = Story { axis, begin: at - 5, end: at + 5, ..Story::default() };
            assert_eq!(read(&story, &time::format(axis, at)), Ok(at));
            assert_eq!(read(&story, "end"), Ok(at + 5));
            assert!(read(&story, &time::format(axis, at + 2_000)).is_err());
        }
    }

    #[test]
    fn time_without_date_resolves_to_first_occurrence() {
        let story = Story { begin: DAY_US / 2, end: 3 * DAY_US, ..Story::default() };
        assert_eq!(read(&story, "06:00"), Ok(DAY_US + DAY_US / 4));
        assert_eq!(read(&story, "1970-01-03T06:00:00Z"), Ok(2 * DAY_US + DAY_US / 4));
        assert_eq!(read(&story, "1970-01-03T07:00:00.000+0100"), Ok(2 * DAY_US + DAY_US / 4));
        for wrong in ["06:61", "06:00:00xyz", "06:00:00:99"] {
            assert!(read(&story, wrong).is_err(), "{wrong}");
        }
    }
}
