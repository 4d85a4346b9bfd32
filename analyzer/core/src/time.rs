//! Formatting of timestamps and durations, and parsing of timestamps.

use ::time::UtcDateTime;

use crate::logs::stamp;
use crate::{Axis, Timestamp};

/// Formats a timestamp according to its axis: `2026-12-18 23:28:44.203` (UTC), `12.345 s` or `step 7`.
pub fn format(axis: Axis, at: Timestamp) -> String {
    match axis {
        Axis::Wall => match UtcDateTime::from_unix_timestamp(at.div_euclid(1_000_000)) {
            Ok(day) => format!("{:04}-{:02}-{:02} {}", day.year(), u8::from(day.month()), day.day(), of_day(at)),
            Err(_) => format!("{at} µs"),
        },
        Axis::Elapsed => {
            let (sign, ms) = (if at < 0 { "-" } else { "" }, at.unsigned_abs() / 1000);
            format!("{sign}{}.{:03} s", ms / 1000, ms % 1000)
        }
        Axis::Step => format!("step {at}"),
    }
}

/// Parses the timestamp at the start of `text`, such as `2026-12-18 22:53:39,812` or `2026-12-18T22:53:39.812+01:00`.
/// Assumes UTC if there is no time zone.
pub fn wall_time(text: &str) -> Option<Timestamp> {
    let (stamp, _) = stamp::leading(&text.replacen(',', ".", 1))?;
    [(11, "24"), (14, "60"), (17, "60")].iter().all(|&(at, limit)| &text[at..at + 2] < limit).then_some(stamp.at)
}

/// Formats the time of day of an [`Axis::Wall`] timestamp: `23:28:44.203` (UTC).
pub fn of_day(at: Timestamp) -> String {
    let ms = at.rem_euclid(86_400_000_000) / 1000;
    format!("{:02}:{:02}:{:02}.{:03}", ms / 3_600_000, ms / 60_000 % 60, ms / 1000 % 60, ms % 1000)
}

/// Formats a duration given in microseconds: `250 µs`, `12 ms`, `3.1 s`, `4 min 10 s`, `2 h 5 min`, `3 d 4 h`.
pub fn duration(us: i64) -> String {
    let (sign, us) = (if us < 0 { "-" } else { "" }, us.unsigned_abs());
    let (tenths, s) = ((us + 50_000) / 100_000, (us + 500_000) / 1_000_000);
    match us {
        0 => "0 ms".to_owned(),
        1..1000 => format!("{sign}{us} µs"),
        1000..999_500 => format!("{sign}{} ms", (us + 500) / 1000),
        999_500..59_950_000 => format!("{sign}{}.{} s", tenths / 10, tenths % 10),
        _ if s < 3600 => format!("{sign}{} min {} s", s / 60, s % 60),
        _ if s < 86_400 => format!("{sign}{} h {} min", s / 3600, s / 60 % 60),
        _ => format!("{sign}{} d {} h", s / 86_400, s / 3600 % 24),
    }
}

/// Formats a count with its pluralized noun: `1 line`, `2 lines`.
pub(crate) fn count(n: usize, noun: &str) -> String {
    format!("{n} {noun}{}", if n == 1 { "" } else { "s" })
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
            assert_eq!(wall_time(text), Some(1_797_636_573_308_000), "{text}");
        }
        assert_eq!(
            ["06:00:00", "06:00:01.5:00"].map(|clock| wall_time(&format!("1970-01-01 {clock}"))),
            [Some(21_600_000_000), Some(21_601_500_000)]
        );
        assert_eq!(["1970-01-01 06:61:00", "2026-02-30 06:00:00", "soon"].map(wall_time), [None; 3]);
    }

    #[test]
    fn duration_rounds_up_to_next_unit() {
        let written = [250, 999_600, 3_140_000, 59_960_000, -7_500_000_000].map(duration);
        assert_eq!(written, ["250 µs", "1.0 s", "3.1 s", "1 min 0 s", "-2 h 5 min"]);
    }
}
