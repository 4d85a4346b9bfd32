//! A serde deserializer for [`Value`].
//!
//! The `toml` crate's own deserializer cannot check a name against the scenario, and it reads rates as floats. This one
//! follows the conventions that the parent module lists.

use quorumscope_core::machine::any::AnyCommand;
use serde::de::value::StrDeserializer;
use serde::de::{self, DeserializeSeed, Deserializer, Visitor};
use serde::forward_to_deserialize_any;

use super::value::{Error, Result, Value};
use super::{BARE_FIELD, INLINE_FIELD, forms};

type Keys = &'static [&'static str];

impl de::Error for Error {
    fn custom<T: core::fmt::Display>(message: T) -> Self {
        Self::new(None, message.to_string())
    }

    fn missing_field(key: &'static str) -> Self {
        Self::custom(format!("needs \"{key}\""))
    }
}

impl<'de> Deserializer<'de> for Value<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_str(self.text()?)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_bool(self.flag()?)
    }

    fn deserialize_u32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_u32(self.count()?)
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_u64(self.integer(u64::MAX)?)
    }

    /// Bytes are a command of the scenario's state machine.
    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let command = self.parse(|text| AnyCommand::parse(self.scope.machine, text))?;
        visitor.visit_bytes(&command.encode())
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, form: &'static str, visitor: V) -> Result<V::Value> {
        match forms::check_form(self, form)? {
            Some(number) => visitor.visit_u64(number),
            None => visitor.visit_newtype_struct(self),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let items = self.items();
        if items.is_empty() {
            return Err(self.error("the list must not be empty"));
        }
        visitor.visit_seq(ListAccess(items.into_iter()))
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, keys: Keys, visitor: V) -> Result<V::Value> {
        visitor.visit_map(TableAccess::new(self, keys)?).map_err(|error| self.locate(error))
    }

    fn deserialize_enum<V: Visitor<'de>>(self, name: &str, variants: Keys, visitor: V) -> Result<V::Value> {
        visitor.visit_enum(Variant::parse(self, name, variants)?)
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i64 u8 u16 f32 f64 char str string bytes unit unit_struct tuple tuple_struct map identifier
    }
}

struct ListAccess<'a>(std::vec::IntoIter<Value<'a>>);

impl<'de> de::SeqAccess<'de> for ListAccess<'_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        self.0.next().map(|item| seed.deserialize(item)).transpose()
    }
}

/// The struct's remaining fields, in reverse order.
struct TableAccess<'a>(Vec<(&'static str, Value<'a>)>);

impl<'a> TableAccess<'a> {
    fn new(table: Value<'a>, keys: Keys) -> Result<Self> {
        // If there is an inline field, it validates the keys, because only it knows all of them.
        if !keys.contains(&INLINE_FIELD) && keys != [BARE_FIELD] {
            table.table(table.name, keys)?;
        }

        let mut fields = Vec::new();
        for &key in keys.iter().rev() {
            if key == INLINE_FIELD || key == BARE_FIELD {
                fields.push((key, Value { outer_keys: keys, ..table }));
            } else if let Some(value) = table.get(key) {
                fields.push((key, value));
            }
        }
        Ok(Self(fields))
    }
}

impl<'de> de::MapAccess<'de> for TableAccess<'_> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        let Some((key, _)) = self.0.last() else { return Ok(None) };
        seed.deserialize(StrDeserializer::new(key)).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        let (_, value) = self.0.pop().expect("serde requests a value only after its key");
        seed.deserialize(value)
    }
}

/// A variant's name and its content.
pub(super) struct Variant<'a> {
    name: &'a str,
    content: Value<'a>,
}

impl<'a> Variant<'a> {
    /// Wraps a table entry so that it deserializes as the variant named by its key.
    pub(super) fn from_entry(value: Value<'a>) -> de::value::EnumAccessDeserializer<Self> {
        de::value::EnumAccessDeserializer::new(Self { name: value.name, content: value })
    }

    fn parse(value: Value<'a>, name: &str, variants: Keys) -> Result<Self> {
        if variants.iter().copied().all(super::is_word) {
            let words: Vec<String> = variants.iter().map(|variant| variant.to_ascii_lowercase()).collect();
            let noun = if name.eq_ignore_ascii_case(value.name) { value.name } else { "value" };
            let index = value.one_of(noun, words.iter().map(String::as_str).collect())?;
            return Ok(Self { name: variants[index], content: value });
        }

        let entries = value.table(value.name, variants)?.present_values(variants);
        let [entry] = entries[..] else {
            let message = format!("{} needs exactly one of these keys: {}", value.name, variants.join(", "));
            return Err(value.shape_error(&message));
        };
        Ok(Self { name: entry.name, content: entry })
    }
}

impl<'de> de::EnumAccess<'de> for Variant<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self)> {
        let variant = seed.deserialize(StrDeserializer::<Error>::new(self.name))?;
        Ok((variant, self))
    }
}

impl<'de> de::VariantAccess<'de> for Variant<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<()> {
        if super::is_word(self.name) { Ok(()) } else { self.content.require_true() }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        seed.deserialize(self.content).map_err(|error| self.content.locate(error))
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.content.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, keys: Keys, visitor: V) -> Result<V::Value> {
        self.content.deserialize_struct("", keys, visitor)
    }
}

/// The names of an enum's variants, given its `deserialize`.
pub(super) fn variant_names<T>(deserialize: impl FnOnce(VariantRecorder<'_>) -> Result<T>) -> Keys {
    let mut names: Keys = &[];
    drop(deserialize(VariantRecorder(&mut names)));
    names
}

/// A deserializer that only records the variant names of an enum.
pub(super) struct VariantRecorder<'a>(&'a mut Keys);

impl<'de> Deserializer<'de> for VariantRecorder<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value> {
        Err(Error::new(None, String::new()))
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, variants: Keys, visitor: V) -> Result<V::Value> {
        *self.0 = variants;
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}
