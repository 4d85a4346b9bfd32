//! Reads and writes single CBOR items in memory, through cbor4ii.

use core::convert::Infallible;

use cbor4ii::core::dec::{self, Decode as _};
use cbor4ii::core::{enc, major, marker, types};

use super::error::EncodingError;

/// The nesting limit, which fits into a stack of 2 MiB without optimization. Options and newtypes count as levels.
pub(super) const MAX_DEPTH: usize = 256;

/// The tag of an array of `u8` (RFC 8746 §2).
pub(super) const BYTE_ARRAY_TAG: u64 = 64;

/// IANA's tag for the second alternative of an enumeration, and its bytes.
const SOME_TAG: u64 = 122;
pub(super) const SOME_PREFIX: [u8; 2] = [0xd8, SOME_TAG as u8];

/// The first bytes of integers beyond 64 bits (RFC 8949 §3.4.3).
const POSITIVE_BIGNUM: u8 = 0xc2;
const NEGATIVE_BIGNUM: u8 = 0xc3;

/// The number of characters of a key that a path shows.
const MAX_KEY_CHARS: usize = 60;

/// A scalar, or the header of a container whose contents follow.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Item<'a> {
    None,
    Some,
    Unit,
    Bool(bool),
    Unsigned(u128),
    Negative(i128),
    F32(f32),
    F64(f64),
    Text(&'a str),
    Bytes(&'a [u8]),
    ByteArray(&'a [u8]),
    Array(usize),
    Map(usize),
}

impl Item<'_> {
    /// Whether the value is `None`, `()`, `false`, zero, or has no elements.
    pub(super) fn is_empty(self) -> bool {
        match self {
            Self::None | Self::Unit => true,
            Self::Some | Self::Negative(_) => false,
            Self::Bool(value) => !value,
            Self::Unsigned(value) => value == 0,
            Self::F32(value) => value == 0.0,
            Self::F64(value) => value == 0.0,
            Self::Text(text) => text.is_empty(),
            Self::Bytes(bytes) | Self::ByteArray(bytes) => bytes.is_empty(),
            Self::Array(len) | Self::Map(len) => len == 0,
        }
    }
}

/// A cursor over encoded bytes.
pub(super) struct Reader<'a> {
    pub(super) remaining: &'a [u8],
}

/// A buffer for encoded bytes.
pub(super) struct Writer {
    pub(super) bytes: Vec<u8>,
}

impl<'a> Reader<'a> {
    #[inline]
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { remaining: bytes }
    }

    /// Reads a scalar, or the header of a container.
    pub(super) fn read_item(&mut self) -> Result<Item<'a>, EncodingError> {
        let Some((&first_byte, after_first_byte)) = self.remaining.split_first() else {
            return Err(EncodingError::malformed());
        };
        Ok(match (dec::if_major(first_byte), first_byte) {
            (major::UNSIGNED, _) | (_, POSITIVE_BIGNUM) => Item::Unsigned(u128::decode(self)?),
            (major::NEGATIVE, _) | (_, NEGATIVE_BIGNUM) => Item::Negative(i128::decode(self)?),
            (major::STRING, _) => Item::Text(<&str>::decode(self)?),
            (major::BYTES, _) => Item::Bytes(types::Bytes::<&[u8]>::decode(self)?.0),
            (major::ARRAY, _) => Item::Array(types::Array::len(self)?.ok_or_else(EncodingError::malformed)?),
            (major::MAP, _) => Item::Map(types::Map::len(self)?.ok_or_else(EncodingError::malformed)?),
            (major::TAG, _) => match types::Tag::tag(self)? {
                SOME_TAG => Item::Some,
                BYTE_ARRAY_TAG => Item::ByteArray(types::Bytes::<&[u8]>::decode(self)?.0),
                _ => return Err(EncodingError::malformed()),
            },
            (_, marker::F32) => Item::F32(f32::decode(self)?),
            (_, marker::F64) => Item::F64(f64::decode(self)?),
            (_, marker::NULL | marker::UNDEFINED) => {
                self.remaining = after_first_byte;
                if first_byte == marker::NULL { Item::None } else { Item::Unit }
            }
            _ => Item::Bool(bool::decode(self)?),
        })
    }

    /// Reads an item with all its contents, without recursion, and returns its bytes.
    pub(super) fn read_value(&mut self) -> Result<&'a [u8], EncodingError> {
        let start = self.remaining;
        let mut pending_items: usize = 1;
        while pending_items > 0 {
            let child_count = match self.read_item()? {
                Item::Some => 1,
                Item::Array(len) => len,
                Item::Map(len) => len.saturating_mul(2),
                _ => 0,
            };
            pending_items = (pending_items - 1).saturating_add(child_count);
        }
        Ok(&start[..start.len() - self.remaining.len()])
    }
}

impl<'a> dec::Read<'a> for Reader<'a> {
    type Error = Infallible;

    #[inline]
    fn fill<'short>(&'short mut self, _wanted_len: usize) -> Result<dec::Reference<'a, 'short>, Infallible> {
        Ok(dec::Reference::Long(self.remaining))
    }

    #[inline]
    fn advance(&mut self, count: usize) {
        self.remaining = self.remaining.get(count..).unwrap_or_default();
    }
}

impl enc::Write for Writer {
    type Error = Infallible;

    #[inline]
    fn push(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }
}

/// Whether `bytes` start with `None`, `()` or an explicit `Some`. A `Some` around these must be explicit too.
#[inline]
pub(super) fn starts_with_option(bytes: &[u8]) -> bool {
    matches!(bytes, [marker::NULL | marker::UNDEFINED, ..]) || bytes.starts_with(&SOME_PREFIX)
}

/// The path segment for the map key at the start of `bytes`.
pub(super) fn key_segment(bytes: &[u8]) -> String {
    match Reader::new(bytes).read_item() {
        Ok(Item::Text(name)) => {
            let shortened_name: String = name.escape_debug().take(MAX_KEY_CHARS).collect();
            format!(".{shortened_name}")
        }
        Ok(Item::Unsigned(number)) => format!("[{number}]"),
        Ok(Item::Negative(number)) => format!("[{number}]"),
        _ => "[…]".into(),
    }
}
