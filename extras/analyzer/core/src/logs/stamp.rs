//! Parses the timestamps and durations that Go programs and log collectors write.
//!
//! This code runs for every line. A date library would need one format per variant and would try them in turn.

use time::{Date, Month};

use crate::Timestamp;

/// One millisecond in microseconds.
pub(super) const MS: i64 = 1000;
/// One second in microseconds.
pub(super) const SECOND: i64 = 1000 * MS;
/// Every time zone offset is a multiple of this.
pub(super) const ZONE_STEP: i64 = 900 * SECOND;
/// The Julian day of 1970-01-01.
const EPOCH_DAY: i64 = 2_440_588;
/// The cap on parsed durations: one year, in microseconds. Keeps timestamp arithmetic far from overflow.
const MAX_DURATION: f64 = 365.0 * 86_400e6;
/// A year in which every month and day is valid.
const LEAP_YEAR: i64 = 1972;
/// The mean length of a Gregorian year.
const YEAR: i64 = 31_556_952 * SECOND;
const MINUTES_PER_DAY: i64 = 24 * 60;
/// The number of fractional digits in a timestamp with microsecond resolution.
const MICROSECOND_DIGITS: usize = 6;

/// A parsed timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// UTC; local time if `has_zone` is false.
    pub at: Timestamp,
    pub has_zone: bool,
    /// The offset of the writer's local time from UTC in microseconds, or 0 if unknown.
    pub zone: i64,
    /// Whether the timestamp has one-second resolution.
    pub is_coarse: bool,
}

impl Stamp {
    /// Fills in a missing time zone or fractional second from the timestamp of the log collector.
    pub fn refined_by(self, collector_stamp: Option<Stamp>) -> Stamp {
        let Some(collector_stamp) = collector_stamp else { return self };
        let mut stamp = self;
        // Two local times may also differ. Prefer the collector's, because some lines have no other timestamp.
        if !self.has_zone {
            stamp = Stamp {
                at: self.at - nearest_zone(self.at - collector_stamp.at),
                has_zone: collector_stamp.has_zone,
                ..self
            };
        } else if !collector_stamp.has_zone {
            stamp.zone = nearest_zone(collector_stamp.at - self.at);
        }
        if stamp.is_coarse && !collector_stamp.is_coarse && (0..SECOND).contains(&(collector_stamp.at - stamp.at)) {
            stamp = Stamp { at: collector_stamp.at, is_coarse: false, ..stamp };
        }
        stamp
    }
}

/// Rounds `micros` to the nearest possible difference between time zones.
pub(super) fn nearest_zone(micros: i64) -> i64 {
    (micros + ZONE_STEP / 2).div_euclid(ZONE_STEP) * ZONE_STEP
}

/// Reads `2026-12-18T22:53:38.599+0530` or `2026/12/18 22:53:38` from the start of `text`, and returns the rest.
pub(crate) fn parse_leading(text: &str) -> Option<(Stamp, &str)> {
    let head: &[u8; 11] = text.as_bytes().first_chunk()?;
    if !matches!((head[4], head[7], head[10]), (b'-', b'-', b'T' | b' ') | (b'/', b'/', b' ') | (b'.', b'.', b' ')) {
        return None;
    }

    let year = parse_digits(&head[..4])?;
    let month = parse_digits(&head[5..7])?;
    let day = parse_digits(&head[8..10])?;
    parse_time_on_day(year, month, day, text.get(head.len()..)?)
}

/// Parses journald's `Dec 18 22:53:38`, which has no year.
///
/// If `reference_time` is `None`, returns only the remaining text.
pub(super) fn parse_syslog(text: &str, reference_time: Option<Timestamp>) -> Option<(Option<Stamp>, &str)> {
    const MONTHS: [&str; 12] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let name = text.get(..3)?;
    let month = MONTHS.iter().position(|&month| month == name)? as i64 + 1;
    // A browser collapses two spaces into one.
    let (day, clock) = text.get(3..)?.strip_prefix(' ')?.trim_ascii_start().split_once(' ')?;
    // Kibana writes `May 6, 2030 @ 10:00:01.123`.
    if let Some(day) = day.strip_suffix(',')
        && let Some((year, clock)) = clock.split_at_checked("YYYY".len())
    {
        let day = day.parse::<u8>().ok()?.into();
        let (stamp, rest) = parse_time_on_day(parse_digits(year.as_bytes())?, month, day, clock.strip_prefix(" @ ")?)?;
        return Some((Some(stamp), rest));
    }
    let day = parse_digits(day.as_bytes().get(..day.len().min(3))?)?;
    parse_without_year(month, day, clock, reference_time)
}

/// Parses a timestamp without a year, choosing the year that puts it closest to `reference_time`.
pub(super) fn parse_without_year(
    month: i64,
    day: i64,
    clock: &str,
    reference_time: Option<Timestamp>,
) -> Option<(Option<Stamp>, &str)> {
    let (in_leap_year, rest) = parse_time_on_day(LEAP_YEAR, month, day, clock)?;
    let Some(reference_time) = reference_time else { return Some((None, rest)) };

    let year = LEAP_YEAR + (reference_time - in_leap_year.at + YEAR / 2).div_euclid(YEAR);
    let stamp = parse_time_on_day(year, month, day, clock).map(|(stamp, _)| stamp);
    Some((stamp, rest))
}

/// Parses the time of day and the optional time zone at the start of `text`, and returns the rest.
fn parse_time_on_day(year: i64, month: i64, day: i64, text: &str) -> Option<(Stamp, &str)> {
    let date = Date::from_calendar_date(year as i32, Month::try_from(month as u8).ok()?, day as u8).ok()?;
    let (clock, mut rest) = text.as_bytes().split_first_chunk::<8>()?;
    if (clock[2], clock[5]) != (b':', b':') {
        return None;
    }

    let days = i64::from(date.to_julian_day()) - EPOCH_DAY;
    let hour = parse_digits(&clock[..2])?;
    let minute = parse_digits(&clock[3..5])?;
    let second = parse_digits(&clock[6..])?;
    let minutes = days * MINUTES_PER_DAY + hour * 60 + minute;
    let mut stamp = Stamp { at: (minutes * 60 + second) * SECOND, has_zone: true, zone: 0, is_coarse: true };

    if let [b'.', fraction @ ..] = rest {
        let length = fraction.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let precision = length.min(MICROSECOND_DIGITS);
        stamp.at += parse_digits(&fraction[..precision])? * 10_i64.pow((MICROSECOND_DIGITS - precision) as u32);
        stamp.is_coarse = false;
        rest = &fraction[length..];
    }

    if let [b' ', half @ (b'A' | b'P'), b'M', b' ' | b'\t', ..] = rest {
        let hour_of_day = if *half == b'P' { hour % 12 + 12 } else { hour % 12 };
        stamp.at += (hour_of_day - hour) * 3600 * SECOND;
        rest = &rest[" AM".len()..];
    }
    match rest {
        [b'Z', after @ ..] => rest = after,
        [sign @ (b'+' | b'-'), h1, h2, b':', m1, m2, after @ ..]
        | [sign @ (b'+' | b'-'), h1, h2, m1, m2, after @ ..] => {
            let offset = (parse_digits(&[*h1, *h2])? * 60 + parse_digits(&[*m1, *m2])?) * 60 * SECOND;
            stamp.zone = if *sign == b'+' { offset } else { -offset };
            stamp.at -= stamp.zone;
            rest = after;
        }
        _ => stamp.has_zone = false,
    }
    Some((stamp, text.get(text.len() - rest.len()..)?))
}

/// Parses a non-empty run of decimal digits.
fn parse_digits(bytes: &[u8]) -> Option<i64> {
    if bytes.is_empty() {
        return None;
    }
    let mut value = 0;
    for byte in bytes {
        if !byte.is_ascii_digit() {
            return None;
        }
        value = value * 10 + i64::from(byte - b'0');
    }
    Some(value)
}

/// Parses a timestamp field: a date, or seconds since the Unix epoch.
pub(super) fn parse_field(text: &str) -> Option<Stamp> {
    if let Some((stamp, _)) = parse_leading(text) {
        return Some(stamp);
    }
    // Accept the years 2001 to 2286.
    let seconds = text.parse::<f64>().ok().filter(|seconds| (1e9..1e10).contains(seconds))?;
    Some(Stamp { at: (seconds * 1e6) as Timestamp, has_zone: true, zone: 0, is_coarse: false })
}

/// Parses a Go duration such as `1m2.5s` into microseconds. A bare integer is in nanoseconds (hclog), and a bare
/// decimal is in seconds (zap).
pub(super) fn parse_duration(text: &str) -> Option<i64> {
    let mut micros = 0.0;
    let mut rest = text;
    while !rest.is_empty() {
        let is_numeric = |byte: &u8| byte.is_ascii_digit() || *byte == b'.';
        let (number, after) = rest.split_at(rest.bytes().take_while(is_numeric).count());
        let (unit, after) = after.split_at(after.bytes().take_while(|byte| !is_numeric(byte)).count());
        let micros_per_unit = match unit {
            "" if number.contains('.') => 1e6,
            "" | "ns" => 1e-3,
            "µs" | "us" => 1.0,
            "ms" => 1e3,
            "s" => 1e6,
            "m" => 60e6,
            "h" => 3600e6,
            _ => return None,
        };
        micros += number.parse::<f64>().ok()? * micros_per_unit;
        rest = after;
    }
    Some(micros.min(MAX_DURATION) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zone_offset_parses_with_or_without_colon() {
        let times = ["2026-12-18T23:29:33.308Z", "2026-12-19T04:59:33.308+0530", "2026-12-18T18:29:33.308000-05:00"];
        assert_eq!(times.map(|text| parse_field(text).unwrap().at), [1_797_636_573_308_000; 3]);
    }

    #[test]
    fn missing_year_resolves_to_nearest() {
        let reference_time = parse_field("2027-01-01T00:00:05Z").unwrap().at;
        let (stamp, _) = parse_syslog("Dec 31 23:59:59 host", Some(reference_time)).unwrap();
        assert_eq!(stamp.unwrap().at, reference_time - 6 * SECOND);
    }

    #[test]
    fn duration_parses_go_units() {
        let durations = ["1m2.5s", "502.5ms", "250µs", "501000000", "1.5"].map(|text| parse_duration(text).unwrap());
        assert_eq!(durations, [62_500_000, 502_500, 250, 501_000, 1_500_000]);
    }
}
