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
        let number_length = text.bytes().take_while(|byte| matches!(byte, b'0'..=b'9' | b'.')).count();
        let (number, unit) = text.split_at(number_length);
        if let Some((_, unit_micros)) = UNITS.iter().find(|(suffix, _)| *suffix == unit.trim())
            && let Some(micros) = scaled_decimal(number, *unit_micros)
        {
            return Ok(Self(micros));
        }
        Err(ParseDurationError(text.into()))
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
    let (integer_digits, fraction_digits) = text.split_once('.').unwrap_or((text, ""));
    if integer_digits.is_empty() {
        return None;
    }

    let fraction_digits = fraction_digits.trim_end_matches('0');
    let divisor = 10_u64.checked_pow(fraction_digits.len().try_into().ok()?)?;
    let fraction = parse_digits(fraction_digits)?.checked_mul(scale)?;
    if !fraction.is_multiple_of(divisor) {
        return None;
    }
    let integer = parse_digits(integer_digits)?.checked_mul(scale)?;
    integer.checked_add(fraction / divisor)
}

/// Parses decimal digits. Unlike `str::parse`, this rejects a sign and reads an empty string as 0.
fn parse_digits(digits: &str) -> Option<u64> {
    let mut number: u64 = 0;
    for character in digits.chars() {
        let digit = character.to_digit(10)?;
        number = number.checked_mul(10)?.checked_add(digit.into())?;
    }
    Some(number)
}
