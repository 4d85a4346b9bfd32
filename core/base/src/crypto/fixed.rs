//! Serialization of hashes, keys and signatures.
//!
//! Binary formats get raw bytes without a length. Human-readable formats get hexadecimal text. Display shows the first
//! four bytes.

use core::fmt;

use serde::de::{Error as _, SeqAccess, Visitor};
use serde::ser::SerializeTuple as _;
use serde::{Deserializer, Serializer};

const HEX_DIGITS: &[u8; 16] = b"0123456789abcdef";

/// The first four bytes, in hexadecimal.
pub(super) fn write_prefix(bytes: &[u8], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    for byte in bytes.iter().take(4) {
        write!(f, "{byte:02x}")?;
    }
    Ok(())
}

pub(super) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0x0f]);
        let text: String = digits.map(|digit| char::from(HEX_DIGITS[usize::from(digit)])).collect();
        return serializer.serialize_str(&text);
    }
    let mut tuple = serializer.serialize_tuple(bytes.len())?;
    for byte in bytes {
        tuple.serialize_element(byte)?;
    }
    tuple.end()
}

pub(super) fn deserialize<'de, D: Deserializer<'de>, const N: usize>(deserializer: D) -> Result<[u8; N], D::Error> {
    if deserializer.is_human_readable() {
        deserializer.deserialize_str(ByteArrayVisitor::<N>)
    } else {
        deserializer.deserialize_tuple(N, ByteArrayVisitor::<N>)
    }
}

/// The value of a lower case hexadecimal digit.
fn digit_value(character: u8) -> Option<u8> {
    HEX_DIGITS.iter().position(|digit| *digit == character).map(|value| value as u8)
}

struct ByteArrayVisitor<const N: usize>;

impl<'de, const N: usize> Visitor<'de> for ByteArrayVisitor<N> {
    type Value = [u8; N];

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{N} bytes, written as {} lower case hexadecimal digits", 2 * N)
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Self::Value, E> {
        let mut bytes = [0; N];
        let (pairs, odd_digit) = text.as_bytes().as_chunks::<2>();
        if pairs.len() != N || !odd_digit.is_empty() {
            return Err(E::invalid_length(text.len(), &self));
        }
        for (byte, [high, low]) in bytes.iter_mut().zip(pairs) {
            let (Some(high), Some(low)) = (digit_value(*high), digit_value(*low)) else {
                return Err(E::invalid_value(serde::de::Unexpected::Str(text), &self));
            };
            *byte = high << 4 | low;
        }
        Ok(bytes)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<Self::Value, A::Error> {
        let mut bytes = [0; N];
        for (index, byte) in bytes.iter_mut().enumerate() {
            *byte = sequence.next_element()?.ok_or_else(|| A::Error::invalid_length(index, &self))?;
        }
        Ok(bytes)
    }
}

/// Implements `Display`, `Debug`, `Serialize` and `Deserialize` for a newtype over a byte array.
macro_rules! fixed {
    ($name:ident) => {
        impl core::fmt::Display for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                $crate::crypto::fixed::write_prefix(&self.0, f)
            }
        }

        impl core::fmt::Debug for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                $crate::crypto::fixed::write_prefix(&self.0, f)
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                $crate::crypto::fixed::serialize(&self.0, serializer)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                $crate::crypto::fixed::deserialize(deserializer).map(Self)
            }
        }
    };
}

pub(super) use fixed;
