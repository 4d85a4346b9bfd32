//! Parses and formats durations and rates.
//!
//! Durations are written as `"2s"`, `"150ms"` or `"40us"`, and rates as decimals (`0.05` is 5 %). Both are parsed
//! exactly, without floating point.

use quorumscope_core::types::{Time, TimeDelta, scaled_decimal};

/// The output units with their lengths in microseconds, largest first.
const UNITS: [(&str, u64); 3] = [("s", 1_000_000), ("ms", 1_000), ("us", 1)];

/// The maximum accepted duration in microseconds: one year, far longer than any run.
const MAX_DURATION_US: u64 = 366 * 24 * 3_600 * 1_000_000;

/// Parses a duration such as `1.5s`, `150ms` or `40us`.
///
/// # Errors
/// Returns a one-line message if the text is malformed or the duration exceeds a year.
pub fn parse_duration(text: &str) -> Result<TimeDelta, String> {
    match text.parse::<TimeDelta>() {
        Ok(duration) if duration.0 > MAX_DURATION_US => Err(format!("\"{text}\" is longer than a year")),
        result => result.map_err(|error| error.to_string()),
    }
}

/// Formats a duration in the largest unit that needs no decimals.
#[must_use]
pub fn format_duration(duration: TimeDelta) -> String {
    let divides_evenly = |unit_us: u64| duration.0 >= unit_us && duration.0.is_multiple_of(unit_us);
    // A duration of zero is written in milliseconds.
    let (unit, unit_us) = UNITS.into_iter().find(|(_, unit_us)| divides_evenly(*unit_us)).unwrap_or(("ms", 1_000));
    format!("{}{unit}", duration.0 / unit_us)
}

/// Formats an instant in fractional milliseconds, such as `5082.469 ms`. All reports use this format.
#[must_use]
pub fn format_instant(at: Time) -> String {
    let decimals = format!(".{:03}", at.0 % 1_000);
    format!("{}{} ms", at.0 / 1_000, decimals.trim_end_matches('0').trim_end_matches('.'))
}

/// Parses a rate such as `0.05` or `1` into parts per million.
///
/// # Errors
/// Returns a one-line message if the text is malformed, out of range or has more than six decimals.
pub fn parse_ppm(text: &str) -> Result<u32, String> {
    scaled_decimal(text, 1_000_000)
        .and_then(|ppm| u32::try_from(ppm).ok())
        .ok_or_else(|| format!("{text} is not a rate; expected a number such as 0.05, with at most six decimals"))
}

/// Formats a rate in parts per million as a decimal number.
#[must_use]
pub fn format_ppm(ppm: u32) -> String {
    let decimals = format!("{:06}", ppm % 1_000_000);
    let decimals = decimals.trim_end_matches('0');
    format!("{}.{}", ppm / 1_000_000, if decimals.is_empty() { "0" } else { decimals })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instant_formats_as_milliseconds() {
        let formatted = [5_082_469, 186_310, 4_000_000, 7].map(|at| format_instant(Time(at)));
        assert_eq!(formatted, ["5082.469 ms", "186.31 ms", "4000 ms", "0.007 ms"]);
    }

    #[test]
    fn durations_parse_with_units_and_decimals() {
        assert_eq!(parse_duration("2s"), Ok(TimeDelta(2_000_000)));
        assert_eq!(parse_duration("1.5s"), Ok(TimeDelta(1_500_000)));
        assert_eq!(parse_duration("150ms"), Ok(TimeDelta(150_000)));
        assert_eq!(parse_duration("40us"), Ok(TimeDelta(40)));
        assert_eq!(parse_duration("0s"), Ok(TimeDelta(0)));
        assert_eq!(parse_duration("0.25h"), parse_duration("15m"));
    }

    #[test]
    fn invalid_durations_are_rejected() {
        for text in ["", "s", "2", "2 hours", "-1s", "1.2.3s", "1.5us", "99999999999999999999s", "1e3s", "é", "367d"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn durations_and_rates_round_trip() {
        for duration in [0, 1, 999, 1_000, 1_001, 150_000, 1_000_000, 1_500_000, 60_000_000] {
            assert_eq!(parse_duration(&format_duration(TimeDelta(duration))), Ok(TimeDelta(duration)));
        }
        for ppm in [0, 1, 20_000, 50_000, 999_999, 1_000_000, 1_000_200] {
            assert_eq!(parse_ppm(&format_ppm(ppm)), Ok(ppm));
        }
        assert_eq!(format_ppm(50_000), "0.05");
        assert!(parse_ppm("0.0000001").is_err());
        assert!(parse_ppm("-0.5").is_err());
    }
}
