//! Decoding of the previous wire version.
//!
//! Types on the wire change in two ways only. A new variant goes last in its
//! enum, so that the others keep their numbers. A new field goes last in its
//! struct and has a default. So an old frame lacks nothing but fields, and what
//! is here hides those from serde, which takes their defaults.

use core::fmt;

use serde::de::{
    Deserialize as _, DeserializeSeed, Deserializer, EnumAccess, Error, SeqAccess, VariantAccess, Visitor,
};

use super::{Frame, WireError};

/// The fields that version 1 did not have.
const NEW: [&str; 2] = ["new_disk", "demote"];

/// Reads a frame of version 1, without its version byte.
pub(super) fn decode(bytes: &[u8]) -> Result<Frame, WireError> {
    let mut deserializer = postcard::Deserializer::from_bytes(bytes);
    let frame = Frame::deserialize(Older(&mut deserializer)).map_err(|_| WireError::Malformed)?;
    match deserializer.finalize() {
        Ok([]) => Ok(frame),
        Ok(_) => Err(WireError::Trailing),
        Err(_) => Err(WireError::Malformed),
    }
}

/// The fields that a struct had.
fn known(fields: &'static [&'static str]) -> &'static [&'static str] {
    match fields {
        [known @ .., last] if NEW.contains(last) => known,
        _ => fields,
    }
}

/// Reads as its content does, but for new fields: it goes along wherever there may be a struct further inside.
struct Older<T>(T);

// What is in a map is read as it is now: no frame holds one.
macro_rules! without_parts {
    ($($method:ident)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
            self.0.$method(visitor)
        })*
    };
}

macro_rules! with_parts {
    ($($method:ident($($name:ident: $type:ty),*))*) => {
        $(fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value, D::Error> {
            self.0.$method($($name,)* Older(visitor))
        })*
    };
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Older<D> {
    type Error = D::Error;

    without_parts! {
        deserialize_any deserialize_bool deserialize_char
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        deserialize_f32 deserialize_f64
        deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf
        deserialize_unit deserialize_identifier deserialize_ignored_any deserialize_map
    }

    with_parts! {
        deserialize_option()
        deserialize_seq()
        deserialize_unit_struct(name: &'static str)
        deserialize_newtype_struct(name: &'static str)
        deserialize_tuple(length: usize)
        deserialize_tuple_struct(name: &'static str, length: usize)
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.0.deserialize_struct(name, known(fields), Older(visitor))
    }

    fn is_human_readable(&self) -> bool {
        self.0.is_human_readable()
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Older<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    fn visit_unit<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_unit()
    }

    fn visit_none<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_none()
    }

    fn visit_some<D: Deserializer<'de>>(self, value: D) -> Result<V::Value, D::Error> {
        self.0.visit_some(Older(value))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, value: D) -> Result<V::Value, D::Error> {
        self.0.visit_newtype_struct(Older(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, elements: A) -> Result<V::Value, A::Error> {
        self.0.visit_seq(Older(elements))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, variant: A) -> Result<V::Value, A::Error> {
        self.0.visit_enum(Older(variant))
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Older<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(Older(deserializer))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Older<A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_element_seed(Older(seed))
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'de, A: EnumAccess<'de>> EnumAccess<'de> for Older<A> {
    type Error = A::Error;
    type Variant = Older<A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        self.0.variant_seed(seed).map(|(variant, content)| (variant, Older(content)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Older<A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.0.newtype_variant_seed(Older(seed))
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, A::Error> {
        self.0.tuple_variant(length, Older(visitor))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.0.struct_variant(known(fields), Older(visitor))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::Event;
    use crate::membership::MembershipChange;
    use crate::protocols::pbft;
    use crate::protocols::raft;
    use crate::record::{AnyHard, Body, Command, Endpoint, NodeState, NodeStatus, Record};
    use crate::replica::epoch;
    use crate::snapshot::Base;
    use crate::types::{Incarnation, Mono, NodeId, RecordId, Term, Time};
    use crate::wire::{MAX_FRAME_BYTES, Records};

    /// What the last program that spoke version 1 has sent. Of each enum it holds the last variant: it keeps its number
    /// only where nothing was put in front of it.
    const RECORDS: &str = "010700060501010005010109010209c0843d010200050101090e0201000000000000000000000000030101000000000103\
                           00050101090b3601010400050101090b33160205010500050101092101057477696e73010001";
    const RECONFIGURE: &str = "01090715010104010501010000";
    const BYZANTINE: &str = "0109071b010101057477696e7300";

    fn read(hexadecimal: &str) -> Result<Frame, WireError> {
        let digit = |place| u8::from_str_radix(&hexadecimal[place..place + 2], 16).expect("two digits");
        let bytes: Vec<u8> = (0..hexadecimal.len()).step_by(2).map(digit).collect();
        assert_eq!(Frame::decode(&bytes), Err(WireError::Version { found: 1 }), "a page reads its own version alone");
        Frame::decode_within(&bytes, MAX_FRAME_BYTES)
    }

    #[test]
    fn what_version_1_has_sent_is_read_with_defaults_for_new_fields() {
        let hard = raft::HardState { current_term: Term(3), voted_for: Some(NodeId(1)) };
        let state = NodeState {
            incarnation: Incarnation(2),
            up: true,
            status: NodeStatus::default(),
            hard: AnyHard::Raft(hard),
            log: Vec::new(),
            base: Base::NONE,
            snapshot: None,
            new_disk: false,
        };
        let ignored = pbft::Event::Ignored { from: NodeId(2), reason: pbft::Ignored::NotNeeded };
        let bodies = [
            Body::Started { incarnation: Incarnation(2), mono: Mono(9), rate_ppm: 1_000_000, new_disk: false },
            Body::NodeState(Box::new(state)),
            Body::Noted(Event::Epoch(epoch::Event::ChangeRefused)),
            Body::Noted(Event::Pbft(ignored)),
            Body::Lies { tricks: vec!["twins".into()], against: vec![Endpoint::Node(NodeId(1))] },
        ];
        let node = NodeId(1);
        let record = |(sequence, body)| Record {
            id: RecordId { origin: node, sequence },
            cause: None,
            at: Time(5),
            node: Some(node),
            mono: Mono(9),
            body,
        };
        let records = (1..).zip(bodies).map(record).collect();
        assert_eq!(read(RECORDS), Ok(Frame::Records(Records { round: None, at: Time(6), records })));

        let (add, promote, remove) = (vec![NodeId(4)], vec![NodeId(5)], vec![node]);
        let change = MembershipChange { add, promote, remove, ..MembershipChange::default() };
        let reconfigure = Command::Reconfigure { node, change };
        assert_eq!(read(RECONFIGURE), Ok(Frame::Command { number: 7, command: reconfigure }));
        let lie = Command::Byzantine { nodes: vec![node], tricks: vec!["twins".into()], against: Vec::new() };
        assert_eq!(read(BYZANTINE), Ok(Frame::Command { number: 7, command: lie }));
    }

    #[test]
    fn a_broken_frame_of_version_1_is_an_error() {
        for length in 2..RECORDS.len() / 2 {
            assert!(read(&RECORDS[..2 * length]).is_err(), "cut to {length} bytes");
        }
        assert_eq!(read(&format!("{RECORDS}00")), Err(WireError::Trailing));
    }
}
