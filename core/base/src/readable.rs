//! Serialization of bytes, for `#[serde(with)]`.
//!
//! Human-readable formats get hexadecimal text, which is shorter than an array of numbers. Binary formats get raw
//! bytes.

use bytes::Bytes;
use serde::{Deserialize as _, Deserializer, Serializer, de};

const HEX_DIGITS: [char; 16] = ['0', '1', '2', '3', '4', '5', '6', '7', '8', '9', 'a', 'b', 'c', 'd', 'e', 'f'];

/// Serializes bytes as hexadecimal text in human-readable formats, and as raw bytes otherwise.
///
/// # Errors
/// Propagates the serializer's errors.
pub fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    if !serializer.is_human_readable() {
        return serializer.serialize_bytes(bytes);
    }
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0x0f]);
    let text: String = digits.map(|digit| HEX_DIGITS[usize::from(digit)]).collect();
    serializer.serialize_str(&text)
}

/// Deserializes bytes written by [`serialize`].
///
/// # Errors
/// Fails if the deserializer fails or the text is not valid hexadecimal.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
    if !deserializer.is_human_readable() {
        return Bytes::deserialize(deserializer);
    }
    let text = String::deserialize(deserializer)?;
    match decode_hex(&text) {
        Some(bytes) => Ok(bytes.into()),
        None => Err(de::Error::custom("expected bytes as pairs of hexadecimal digits")),
    }
}

fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let (pairs, odd_digit) = text.as_bytes().as_chunks::<2>();
    if !odd_digit.is_empty() {
        return None;
    }
    let mut bytes = Vec::with_capacity(pairs.len());
    for [high, low] in pairs {
        bytes.push(digit_value(*high)? << 4 | digit_value(*low)?);
    }
    Some(bytes)
}

fn digit_value(character: u8) -> Option<u8> {
    let value = char::from(character).to_digit(16)?;
    u8::try_from(value).ok()
}
