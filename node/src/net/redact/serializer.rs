//! Encodes a value as postcard does, but replaces its bytes, text and hashes.
//!
//! postcard writes nothing between or after the elements of a compound value. So each method lets it write the header
//! alone, and the elements then pass through this serializer again.

use postcard::ser_flavors::{AllocVec, Flavor as _};
use postcard::{Error, Result};
use quorumscope_core::crypto::Hash256;
use serde::{Serialize, Serializer, ser};

use super::{PublishedHashes, blank, redact_payload, redact_result};

const HASH_BYTES: usize = size_of::<Hash256>();

/// The fields whose text is published: a notice, the replaced fault, the names of rules, and a slow command's label.
const PUBLIC_TEXT_FIELDS: [&str; 4] = ["text", "fault", "evaluations", "label"];

/// The bodies that contain the hash of their parent. It is published as zero there. Otherwise the hash of a redacted
/// body would depend on all its ancestors, and so on when its node has connected to the relay.
const CHAINED_BODIES: [&str; 2] = ["BlockWire", "LinkWire"];

/// Encodes `value` without an application's data.
pub(super) fn encode(value: &impl Serialize, hashes: &PublishedHashes) -> Vec<u8> {
    let mut serializer = RedactingSerializer {
        out: postcard::Serializer { output: AllocVec::new() },
        hashes,
        field: "",
        open_structs: Vec::new(),
        is_configuration: false,
        last_index: 0,
        partial_hash: None,
    };
    value.serialize(&mut serializer).and_then(|()| serializer.out.output.finalize()).expect("records always encode")
}

struct RedactingSerializer<'a> {
    out: postcard::Serializer<AllocVec>,
    hashes: &'a PublishedHashes,
    /// The name of the innermost field. It is empty after a nested field has ended.
    field: &'static str,
    /// The names of the enclosing structs.
    open_structs: Vec<&'static str>,
    /// Whether the next payload belongs to a configuration entry. An entry's kind precedes its payload.
    is_configuration: bool,
    /// The last field `index`. In a snapshot's metadata and in a checkpoint, it precedes the digest.
    last_index: u64,
    /// The bytes so far of the hash that is being serialized.
    partial_hash: Option<Vec<u8>>,
}

impl RedactingSerializer<'_> {
    fn write_hash(&mut self, bytes: &[u8]) -> Result<()> {
        let hash = Hash256(bytes.try_into().map_err(|_| Error::SerdeSerCustom)?);
        let is_parent = self.open_structs.iter().any(|name| CHAINED_BODIES.contains(name));
        let published = if is_parent { Hash256::ZERO } else { self.hashes.get(hash) };
        published.serialize(&mut self.out)
    }
}

macro_rules! unchanged {
    ($($method:ident($type:ty)),+) => {$(
        fn $method(self, value: $type) -> Result<()> {
            self.out.$method(value)
        }
    )+};
}

impl Serializer for &mut RedactingSerializer<'_> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    unchanged!(serialize_bool(bool), serialize_char(char), serialize_f32(f32), serialize_f64(f64));
    unchanged!(serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64));
    unchanged!(serialize_u16(u16), serialize_u32(u32));

    fn is_human_readable(&self) -> bool {
        false
    }

    /// In a record, single bytes occur only in hashes and signatures.
    fn serialize_u8(self, byte: u8) -> Result<()> {
        let Some(hash) = &mut self.partial_hash else { return self.out.serialize_u8(0) };
        hash.push(byte);
        Ok(())
    }

    fn serialize_u64(self, value: u64) -> Result<()> {
        if self.field == "index" {
            self.last_index = value;
        }
        self.out.serialize_u64(value)
    }

    fn serialize_str(self, text: &str) -> Result<()> {
        self.out.serialize_str(if PUBLIC_TEXT_FIELDS.contains(&self.field) { text } else { "" })
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<()> {
        let is_configuration = std::mem::take(&mut self.is_configuration);
        match self.field {
            "payload" if is_configuration => self.out.serialize_bytes(bytes),
            "payload" => self.out.serialize_bytes(&redact_payload(bytes)),
            "result" => self.out.serialize_bytes(&redact_result(bytes)),
            _ => self.out.serialize_bytes(&blank(bytes)),
        }
    }

    fn serialize_none(self) -> Result<()> {
        self.out.serialize_none()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        self.out.serialize_some(&())?;
        value.serialize(self)
    }

    fn serialize_unit(self) -> Result<()> {
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<()> {
        Ok(())
    }

    fn serialize_unit_variant(self, name: &'static str, index: u32, variant: &'static str) -> Result<()> {
        if name == "EntryKind" {
            self.is_configuration = variant == "Configuration";
        }
        self.out.serialize_unit_variant(name, index, variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result<()> {
        match (name, self.field) {
            // The page tells snapshots apart by their digests.
            ("Digest", "digest") => self.out.serialize_u64(self.last_index),
            ("Digest", _) => self.out.serialize_u64(0),
            _ => value.serialize(self),
        }
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<()> {
        self.out.serialize_unit_variant(name, index, variant)?;
        value.serialize(self)
    }

    fn serialize_seq(self, length: Option<usize>) -> Result<Self> {
        self.out.serialize_seq(length)?;
        Ok(self)
    }

    fn serialize_tuple(self, length: usize) -> Result<Self> {
        if length == HASH_BYTES {
            self.partial_hash = Some(Vec::with_capacity(HASH_BYTES));
        }
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Self> {
        Ok(self)
    }

    fn serialize_tuple_variant(self, name: &'static str, index: u32, variant: &'static str, _: usize) -> Result<Self> {
        self.out.serialize_unit_variant(name, index, variant)?;
        Ok(self)
    }

    fn serialize_map(self, length: Option<usize>) -> Result<Self> {
        self.out.serialize_map(length)?;
        Ok(self)
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Self> {
        self.open_structs.push(name);
        Ok(self)
    }

    fn serialize_struct_variant(self, name: &'static str, index: u32, variant: &'static str, _: usize) -> Result<Self> {
        self.out.serialize_unit_variant(name, index, variant)?;
        self.serialize_struct(name, 0)
    }
}

macro_rules! compounds {
    ($($trait:ident: $($method:ident),+;)+) => {$(
        impl ser::$trait for &mut RedactingSerializer<'_> {
            type Ok = ();
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
                value.serialize(&mut **self)
            })+

            fn end(self) -> Result<()> {
                match self.partial_hash.take() {
                    Some(bytes) => self.write_hash(&bytes),
                    None => Ok(()),
                }
            }
        }
    )+};
}

compounds! {
    SerializeSeq: serialize_element;
    SerializeTuple: serialize_element;
    SerializeTupleStruct: serialize_field;
    SerializeTupleVariant: serialize_field;
    SerializeMap: serialize_key, serialize_value;
}

macro_rules! structs {
    ($($trait:ident),+) => {$(
        impl ser::$trait for &mut RedactingSerializer<'_> {
            type Ok = ();
            type Error = Error;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<()> {
                self.field = name;
                value.serialize(&mut **self)?;
                self.field = "";
                Ok(())
            }

            fn end(self) -> Result<()> {
                self.open_structs.pop();
                Ok(())
            }
        }
    )+};
}

structs!(SerializeStruct, SerializeStructVariant);
