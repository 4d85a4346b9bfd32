//! Formatting of timestamps and durations, and parsing of timestamps.

use ::time::UtcDateTime;

use crate::logs::stamp;
use crate::{Axis, Timestamp};

const MILLIS_PER_SECOND: i64 = 1000;
const MILLIS_PER_MINUTE: i64 = 60 * MILLIS_PER_SECOND;
const MILLIS_PER_HOUR: i64 = 60 * MILLIS_PER_MINUTE;
const MICROS_PER_DAY: i64 = 24 * MILLIS_PER_HOUR * 1000;

const SECONDS_PER_HOUR: u64 = 3600;
const SECONDS_PER_DAY: u64 = 24 * SECONDS_PER_HOUR;

/// Formats a timestamp according to its axis: `2026-12-18 23:28:44.203` (UTC), `12.345 s` or `step 7`.
pub fn format(axis: Axis, at: Timestamp) -> String {
    match axis {
        Axis::Wall => match UtcDateTime::from_unix_timestamp(at.div_euclid(1_000_000)) {
            Ok(date) => {
                format!("{:04}-{:02}-{:02} {}", date.year(), u8::from(date.month()), date.day(), format_time_of_day(at))
            }
            Err(_) => format!("{at} µs"),
        },
        Axis::Elapsed => {
            let sign = if at < 0 { "-" } else { "" };
            let millis = at.unsigned_abs() / 1000;
            format!("{sign}{}.{:03} s", millis / 1000, millis % 1000)
        }
        Axis::Step => format!("step {at}"),
    }
}

/// Parses the timestamp at the start of `text`, such as `2026-12-18 22:53:39,812` or `2026-12-18T22:53:39.812+01:00`.
/// Assumes UTC if there is no time zone.
pub fn parse_wall_time(text: &str) -> Option<Timestamp> {
    let (stamp, _) = stamp::parse_leading(&text.replacen(',', ".", 1))?;

    // The parser has checked that the text starts with `YYYY-MM-DD hh:mm:ss`, but not the ranges of the time.
    let hour = &text[11..13];
    let minute = &text[14..16];
    let second = &text[17..19];
    let is_valid = hour < "24" && minute < "60" && second < "60";
    is_valid.then_some(stamp.at)
}

/// Formats the time of day of an [`Axis::Wall`] timestamp: `23:28:44.203` (UTC).
pub fn format_time_of_day(at: Timestamp) -> String {
    let millis = at.rem_euclid(MICROS_PER_DAY) / 1000;
    let hour = millis / MILLIS_PER_HOUR;
    let minute = millis / MILLIS_PER_MINUTE % 60;
    let second = millis / MILLIS_PER_SECOND % 60;
    format!("{hour:02}:{minute:02}:{second:02}.{:03}", millis % MILLIS_PER_SECOND)
}

/// Formats a duration given in microseconds: `250 µs`, `12 ms`, `3.1 s`, `4 min 10 s`, `2 h 5 min`, `3 d 4 h`.
pub fn format_duration(micros: i64) -> String {
    let sign = if micros < 0 { "-" } else { "" };
    let micros = micros.unsigned_abs();
    let tenths = (micros + 50_000) / 100_000;
    let seconds = (micros + 500_000) / 1_000_000;

    // Each range ends where rounding would reach the next unit.
    match micros {
        0 => "0 ms".to_owned(),
        1..1000 => format!("{sign}{micros} µs"),
        1000..999_500 => format!("{sign}{} ms", (micros + 500) / 1000),
        999_500..59_950_000 => format!("{sign}{}.{} s", tenths / 10, tenths % 10),
        _ if seconds < SECONDS_PER_HOUR => format!("{sign}{} min {} s", seconds / 60, seconds % 60),
        _ if seconds < SECONDS_PER_DAY => format!("{sign}{} h {} min", seconds / SECONDS_PER_HOUR, seconds / 60 % 60),
        _ => format!("{sign}{} d {} h", seconds / SECONDS_PER_DAY, seconds / SECONDS_PER_HOUR % 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_format_depends_on_axis() {
        assert_eq!(format(Axis::Wall, 1_797_636_573_308_000), "2026-12-18 23:29:33.308");
        assert_eq!(format(Axis::Elapsed, 12_345_678), "12.345 s");
        assert_eq!(format(Axis::Step, 7), "step 7");
    }

    #[test]
    fn wall_time_parses_variants_and_rejects_invalid() {
        for text in ["2026-12-18 23:29:33,308{GMT}", "2026-12-19T00:29:33.308+01:00", "2026-12-18T23:29:33.308Z, a"] {
            assert_eq!(parse_wall_time(text), Some(1_797_636_573_308_000), "{text}");
        }
        let parse_on_first_day = |clock: &str| parse_wall_time(&format!("1970-01-01 {clock}"));
        assert_eq!(parse_on_first_day("06:00:00"), Some(21_600_000_000));
        assert_eq!(parse_on_first_day("06:00:01.5:00"), Some(21_601_500_000));

        assert_eq!(["1970-01-01 06:61:00", "2026-02-30 06:00:00", "soon"].map(parse_wall_time), [None; 3]);
    }

    #[test]
    fn duration_rounds_up_to_next_unit() {
        let texts = [250, 999_600, 3_140_000, 59_960_000, -7_500_000_000].map(format_duration);
        assert_eq!(texts, ["250 µs", "1.0 s", "3.1 s", "1 min 0 s", "-2 h 5 min"]);
    }
}
