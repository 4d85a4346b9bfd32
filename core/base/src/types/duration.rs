//! Parsing of durations, with integer arithmetic only.

use super::TimeDelta;

/// Each unit's suffix and its length in microseconds.
const UNITS: [(&str, u64); 6] =
    [("us", 1), ("ms", 1_000), ("s", 1_000_000), ("m", 60_000_000), ("h", 3_600_000_000), ("d", 86_400_000_000)];

impl core::str::FromStr for TimeDelta {
    type Err = ParseDurationError;

    /// Parses a decimal number and a unit, such as `40us`, `150ms`, `1.5s`, `30m`, `24h` or `90d`. The caller must
    /// check the range.
    fn from_str(text: &str) -> Result<Self, ParseDurationError> {
        let (number, unit) = text.split_at(text.bytes().take_while(|byte| matches!(byte, b'0'..=b'9' | b'.')).count());
        let unit = UNITS.iter().find(|(name, _)| *name == unit.trim());
        unit.and_then(|(_, micros)| scaled_decimal(number, *micros))
            .map(Self)
            .ok_or_else(|| ParseDurationError(text.into()))
    }
}

/// The error for a string that is not a duration in whole microseconds.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "\"{0}\" is not a duration; expected a number and a unit (us, ms, s, m, h, d), such as 150ms, in whole microseconds"
)]
pub struct ParseDurationError(pub String);

/// Parses a decimal such as `1.5` and multiplies it by `scale`. Returns `None` unless the product is an integer that
/// fits in a `u64`.
#[must_use]
pub fn scaled_decimal(text: &str, scale: u64) -> Option<u64> {
    let (whole, decimals) = text.split_once('.').unwrap_or((text, ""));
    let decimals = decimals.trim_end_matches('0');
    let append = |number: u64, digit: char| number.checked_mul(10)?.checked_add(digit.to_digit(10)?.into());
    let scaled = |digits: &str| digits.chars().try_fold(0, append)?.checked_mul(scale);
    let divisor = 10_u64.checked_pow(decimals.len().try_into().ok()?)?;
    let fraction = scaled(decimals).filter(|fraction| !whole.is_empty() && fraction.is_multiple_of(divisor))?;
    scaled(whole)?.checked_add(fraction / divisor)
}
