//! Maps CBOR items to serde's data model. The bytes may come from a Byzantine voter.

use std::collections::BTreeSet;

use serde::de::value::{BorrowedStrDeserializer, MapAccessDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, DeserializeSeed, Visitor};

use super::error::EncodingError;
use super::item::{Item, MAX_DEPTH, Reader, key_segment, starts_with_option};

type Result<T> = core::result::Result<T, EncodingError>;

/// A length in the input is not trusted. Longer collections grow as their elements are decoded.
const MAX_SIZE_HINT: usize = 256;

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let mut decoder = Decoder { reader: Reader::new(bytes), depth: 0, variants: None };
    let value = T::deserialize(&mut decoder)?;
    if !decoder.reader.remaining.is_empty() {
        return Err(EncodingError::malformed());
    }
    Ok(value)
}

/// Returns the unit variants in `bytes` that their enum declares. serde does not reveal those inside `flatten`, `tag`
/// and `untagged`.
pub(super) fn declared_variants<T: DeserializeOwned>(bytes: &[u8]) -> BTreeSet<&'static str> {
    let mut decoder = Decoder { reader: Reader::new(bytes), depth: 0, variants: Some(BTreeSet::new()) };
    if T::deserialize(&mut decoder).is_err() {
        return BTreeSet::new();
    }
    decoder.variants.unwrap_or_default()
}

struct Decoder<'de> {
    reader: Reader<'de>,
    depth: usize,
    /// Collects the result of [`declared_variants`].
    variants: Option<BTreeSet<&'static str>>,
}

/// The contents of an array or a map.
struct Entries<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    len: usize,
    read_count: usize,
    /// The input from the latest key on, for the path of an error.
    from_latest_key: &'de [u8],
}

impl<'de> Decoder<'de> {
    /// Calls `visit` one nesting level deeper.
    fn visit_nested<T>(&mut self, visit: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == MAX_DEPTH {
            return Err(EncodingError::too_deep(MAX_DEPTH));
        }
        self.depth += 1;
        let result = visit(self);
        self.depth -= 1;
        result
    }

    /// Calls `visit` with the next `len` entries, and fails unless it reads them all.
    fn visit_entries<T>(&mut self, len: usize, visit: impl FnOnce(&mut Entries<'_, 'de>) -> Result<T>) -> Result<T> {
        self.visit_nested(|decoder| {
            let mut entries = Entries { decoder, len, read_count: 0, from_latest_key: &[] };
            let value = visit(&mut entries)?;
            if entries.read_count < len {
                return Err(EncodingError::new("the data has more elements than the type"));
            }
            Ok(value)
        })
    }
}

impl<'de> de::Deserializer<'de> for &mut Decoder<'de> {
    type Error = EncodingError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.reader.read_item()? {
            Item::None => visitor.visit_none(),
            Item::Some => self.visit_nested(|decoder| visitor.visit_some(decoder)),
            Item::Unit => visitor.visit_unit(),
            Item::Bool(value) => visitor.visit_bool(value),
            Item::Unsigned(value) => match u64::try_from(value) {
                Ok(value) => visitor.visit_u64(value),
                Err(_) => visitor.visit_u128(value),
            },
            Item::Negative(value) => match i64::try_from(value) {
                Ok(value) => visitor.visit_i64(value),
                Err(_) => visitor.visit_i128(value),
            },
            Item::F32(value) => visitor.visit_f32(value),
            Item::F64(value) => visitor.visit_f64(value),
            Item::Text(text) => visitor.visit_borrowed_str(text),
            Item::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            Item::ByteArray(bytes) => SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor),
            Item::Array(len) => self.visit_entries(len, |entries| visitor.visit_seq(entries)),
            Item::Map(len) => self.visit_entries(len, |entries| visitor.visit_map(entries)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if starts_with_option(self.reader.remaining) {
            return self.deserialize_any(visitor);
        }
        self.visit_nested(|decoder| visitor.visit_some(decoder))
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value> {
        self.visit_nested(|decoder| visitor.visit_newtype_struct(decoder))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        declared_names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        match self.reader.read_item()? {
            Item::Text(variant) => {
                if let Some(variants) = &mut self.variants
                    && let Some(&declared_name) = declared_names.iter().find(|candidate| **candidate == variant)
                {
                    variants.insert(declared_name);
                }
                visitor.visit_enum(BorrowedStrDeserializer::new(variant))
            }
            Item::Map(1) => self.visit_entries(1, |entries| visitor.visit_enum(MapAccessDeserializer::new(entries))),
            _ => Err(EncodingError::new(format_args!("the data is not a variant of `{name}`"))),
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf
        unit unit_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

impl Entries<'_, '_> {
    fn bounded_size_hint(&self) -> Option<usize> {
        let remaining = self.len - self.read_count;
        if remaining <= MAX_SIZE_HINT { Some(remaining) } else { None }
    }
}

impl<'de> de::SeqAccess<'de> for Entries<'_, 'de> {
    type Error = EncodingError;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        let index = self.read_count;
        if index == self.len {
            return Ok(None);
        }
        self.read_count += 1;
        seed.deserialize(&mut *self.decoder).map(Some).map_err(|error| error.prepend_path(&format!("[{index}]")))
    }

    fn size_hint(&self) -> Option<usize> {
        self.bounded_size_hint()
    }
}

impl<'de> de::MapAccess<'de> for Entries<'_, 'de> {
    type Error = EncodingError;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        if self.read_count == self.len {
            return Ok(None);
        }
        self.read_count += 1;
        self.from_latest_key = self.decoder.reader.remaining;
        seed.deserialize(&mut *self.decoder).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        seed.deserialize(&mut *self.decoder).map_err(|error| error.prepend_path(&key_segment(self.from_latest_key)))
    }

    fn size_hint(&self) -> Option<usize> {
        self.bounded_size_hint()
    }
}
