//! How do frames and trace files encode an event?
//!
//! As one enum. Each Raft event is a variant of it, as in `{"BecameLeader": …}`. All other events nest in a variant for
//! their group, as in `{"Pbft": {"Prepared": …}}`. Binary formats number the variants: a group has a fixed tag, and
//! Raft's events take the free tags in order.

use core::fmt;

use serde::de::value::{EnumAccessDeserializer, StrDeserializer, U32Deserializer};
use serde::de::{DeserializeSeed, EnumAccess, VariantAccess as _, Visitor};
use serde::ser::{Error as _, Impossible};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Event;
use crate::protocols::raft;

/// The tags of the first groups in [`GROUPS`].
const FIRST_TAGS: [u32; 7] = [50, 60, 52, 54, 51, 49, 53];

/// Further protocols take the tags from here on, in the order of the registry.
const FURTHER_TAGS: u32 = 100;

macro_rules! codec {
    (Raft raft, $($variant:ident $module:ident,)+) => {
        codec!(groups: Rounds Opening Evidence Epoch $($variant)+);
    };
    (groups: $($group:ident)+) => {
        #[derive(Clone, Copy)]
        enum Group {
            $($group,)+
        }

        const GROUPS: &[(Group, &str)] = &[$((Group::$group, stringify!($group))),+];

        impl Serialize for Event {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match self {
                    Self::Raft(event) => event.serialize(FreeTags(serializer)),
                    $(Self::$group(event) => {
                        serializer.serialize_newtype_variant("Event", Group::$group.tag(), stringify!($group), event)
                    })+
                }
            }
        }

        impl<'de> Visitor<'de> for EventVisitor {
            type Value = Event;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an event")
            }

            fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<Event, A::Error> {
                let (tag, content) = data.variant_seed(TagVisitor)?;
                match tag.group() {
                    $(Some(Group::$group) => content.newtype_variant().map(Event::$group),)+
                    None => {
                        let variant = EnumAccessDeserializer::new(RaftVariant::<A> { tag, content });
                        raft::Event::deserialize(variant).map(Event::Raft)
                    }
                }
            }
        }
    };
}

crate::with_protocols!(codec);

impl Group {
    fn tag(self) -> u32 {
        FIRST_TAGS.get(self as usize).copied().unwrap_or(FURTHER_TAGS + self as u32 - FIRST_TAGS.len() as u32)
    }
}

struct EventVisitor;

impl<'de> Deserialize<'de> for Event {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_enum("Event", &[], EventVisitor)
    }
}

/// A variant, as the format names it.
enum Tag {
    Number(u32),
    Name(String),
}

impl Tag {
    fn group(&self) -> Option<Group> {
        let found = GROUPS.iter().find(|(group, name)| match self {
            Self::Number(tag) => *tag == group.tag(),
            Self::Name(tag) => tag == name,
        });
        found.map(|(group, _)| *group)
    }
}

struct TagVisitor;

impl<'de> DeserializeSeed<'de> for TagVisitor {
    type Value = Tag;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Tag, D::Error> {
        deserializer.deserialize_identifier(self)
    }
}

impl Visitor<'_> for TagVisitor {
    type Value = Tag;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of an event")
    }

    fn visit_u64<E>(self, tag: u64) -> Result<Tag, E> {
        Ok(Tag::Number(u32::try_from(tag).unwrap_or(u32::MAX)))
    }

    fn visit_str<E>(self, tag: &str) -> Result<Tag, E> {
        Ok(Tag::Name(tag.to_owned()))
    }
}

/// A Raft event whose tag has been read.
struct RaftVariant<'de, A: EnumAccess<'de>> {
    tag: Tag,
    content: A::Variant,
}

impl<'de, A: EnumAccess<'de>> EnumAccess<'de> for RaftVariant<'de, A> {
    type Error = A::Error;
    type Variant = A::Variant;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, A::Variant), A::Error> {
        let variant = match self.tag {
            Tag::Name(name) => seed.deserialize(StrDeserializer::<A::Error>::new(&name)),
            Tag::Number(tag) => {
                let taken = GROUPS.iter().filter(|(group, _)| group.tag() < tag).count();
                seed.deserialize(U32Deserializer::new(tag - taken as u32))
            }
        };
        Ok((variant?, self.content))
    }
}

/// Writes the n-th Raft event with the n-th free tag. Every Raft event is a struct variant.
struct FreeTags<S>(S);

macro_rules! unsupported {
    ($($method:ident$(<$value:ident>)?($($argument:ty),*) -> $output:ident;)+) => {
        $(fn $method$(<$value: Serialize + ?Sized>)?(self, $(_: $argument),*) -> Result<Self::$output, S::Error> {
            Err(S::Error::custom("a Raft event must be a struct variant"))
        })+
    };
}

impl<S: Serializer> Serializer for FreeTags<S> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeSeq = Impossible<S::Ok, S::Error>;
    type SerializeTuple = Impossible<S::Ok, S::Error>;
    type SerializeTupleStruct = Impossible<S::Ok, S::Error>;
    type SerializeTupleVariant = Impossible<S::Ok, S::Error>;
    type SerializeMap = Impossible<S::Ok, S::Error>;
    type SerializeStruct = Impossible<S::Ok, S::Error>;
    type SerializeStructVariant = S::SerializeStructVariant;

    fn serialize_struct_variant(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        fields: usize,
    ) -> Result<S::SerializeStructVariant, S::Error> {
        let tag = (0..u32::MAX).filter(|tag| Tag::Number(*tag).group().is_none()).nth(index as usize);
        self.0.serialize_struct_variant(name, tag.unwrap_or(u32::MAX), variant, fields)
    }

    unsupported! {
        serialize_bool(bool) -> Ok;
        serialize_i8(i8) -> Ok;
        serialize_i16(i16) -> Ok;
        serialize_i32(i32) -> Ok;
        serialize_i64(i64) -> Ok;
        serialize_u8(u8) -> Ok;
        serialize_u16(u16) -> Ok;
        serialize_u32(u32) -> Ok;
        serialize_u64(u64) -> Ok;
        serialize_f32(f32) -> Ok;
        serialize_f64(f64) -> Ok;
        serialize_char(char) -> Ok;
        serialize_str(&str) -> Ok;
        serialize_bytes(&[u8]) -> Ok;
        serialize_none() -> Ok;
        serialize_some<T>(&T) -> Ok;
        serialize_unit() -> Ok;
        serialize_unit_struct(&str) -> Ok;
        serialize_unit_variant(&str, u32, &str) -> Ok;
        serialize_newtype_struct<T>(&str, &T) -> Ok;
        serialize_newtype_variant<T>(&str, u32, &str, &T) -> Ok;
        serialize_seq(Option<usize>) -> SerializeSeq;
        serialize_tuple(usize) -> SerializeTuple;
        serialize_tuple_struct(&str, usize) -> SerializeTupleStruct;
        serialize_tuple_variant(&str, u32, &str, usize) -> SerializeTupleVariant;
        serialize_map(Option<usize>) -> SerializeMap;
        serialize_struct(&str, usize) -> SerializeStruct;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::epoch;
    use crate::types::{Term, TimeDelta};

    #[test]
    fn event_tags_and_names_are_stable() {
        let cases = [
            (Event::Raft(raft::Event::BecameCandidate { term: Term(7) }), [5, 7], r#"{"BecameCandidate":{"term":7}}"#),
            (Event::Epoch(epoch::Event::ChangeRefused), [54, 1], r#"{"Epoch":"ChangeRefused"}"#),
            (Event::Raft(raft::Event::DiskHangs { waited: TimeDelta(7) }), [59, 7], r#"{"DiskHangs":{"waited":7}}"#),
        ];
        for (event, bytes, json) in cases {
            assert_eq!(postcard::to_allocvec(&event).expect("bytes"), bytes);
            assert_eq!(serde_json::to_string(&event).expect("text"), json);
            assert_eq!(postcard::from_bytes::<Event>(&bytes).expect("an event"), event);
            assert_eq!(serde_json::from_str::<Event>(json).expect("an event"), event);
        }
    }

    #[test]
    fn decode_rejects_unknown_event() {
        assert!(postcard::from_bytes::<Event>(&[99, 0]).is_err());
        assert!(serde_json::from_str::<Event>(r#"{"Unknown":{}}"#).is_err());
    }
}
