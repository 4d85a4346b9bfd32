//! Maps serde's data model to CBOR items, and notes what the round trip check needs beyond the bytes.

use core::any::type_name;
use std::collections::BTreeMap;

use cbor4ii::core::enc::Encode;
use cbor4ii::core::types;
use serde::ser::{self, Serialize, SerializeMap as _};
use smallvec::SmallVec;

use super::byte::ByteSerializer;
use super::error::EncodingError;
use super::item::{BYTE_ARRAY_TAG, SOME_PREFIX, Writer, starts_with_option};
use super::order::{Order, sort_entries};

type Result<T = ()> = core::result::Result<T, EncodingError>;

/// An encoded value.
pub(super) struct Encoded {
    pub(super) bytes: Vec<u8>,
    /// A hash of the types within the value. Equal bytes may come from a `u32` and a `u64`, or from two structs.
    pub(super) type_hash: u64,
    /// For each type that wrote maps of [`Order::Unknown`], a hash of their keys in the original order.
    pub(super) key_orders: BTreeMap<&'static str, u64>,
}

pub(super) struct Encoder {
    out: Writer,
    depth: usize,
    max_depth: usize,
    /// The name of the type that is serializing itself.
    current_type: &'static str,
    /// The offsets in `out` of the entries of all open containers that will be sorted.
    bounds: SmallVec<[usize; 12]>,
    sorts_unknown_maps: bool,
    type_hash: u64,
    key_orders: BTreeMap<&'static str, u64>,
}

#[derive(Clone, Copy)]
enum Kind {
    Array,
    Map,
    Bytes,
}

/// An open array or map.
pub(super) struct Container<'a> {
    encoder: &'a mut Encoder,
    kind: Kind,
    /// The header's position in the output. It is rewritten if `len` ends up different from `announced_len`.
    header: core::ops::Range<usize>,
    announced_len: usize,
    len: usize,
    is_sorted: bool,
    /// The index of this container's first entry in `Encoder::bounds`.
    first_bound: usize,
    /// The hash of the earlier types. Each entry adds its own, so that the order of the entries does not matter.
    type_hash: u64,
    /// This map's contribution to `Encoded::key_orders`.
    key_order: Option<(&'static str, u64)>,
    /// The encoder's depth once this container has ended.
    outer_depth: usize,
}

impl Encoder {
    #[inline]
    pub(super) fn new(max_depth: usize, expected_bytes: usize) -> Self {
        Self {
            out: Writer(Vec::with_capacity(expected_bytes)),
            depth: 0,
            max_depth,
            current_type: "",
            bounds: SmallVec::new(),
            sorts_unknown_maps: true,
            type_hash: 0,
            key_orders: BTreeMap::new(),
        }
    }

    pub(super) fn keep_unknown_order(self) -> Self {
        Self { sorts_unknown_maps: false, ..self }
    }

    pub(super) fn encode<T: Serialize + ?Sized>(mut self, value: &T) -> Result<Encoded> {
        self.value(value)?;
        Ok(Encoded { bytes: self.out.0, type_hash: self.type_hash, key_orders: self.key_orders })
    }

    fn value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.current_type = type_name::<T>();
        value.serialize(self)
    }

    fn nested<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.descend()?;
        self.value(value)?;
        self.depth -= 1;
        Ok(())
    }

    #[inline]
    fn descend(&mut self) -> Result {
        if self.depth == self.max_depth {
            return Err(EncodingError::too_deep(self.max_depth));
        }
        self.depth += 1;
        Ok(())
    }

    #[inline]
    fn note_type(&mut self, name: &str) {
        self.type_hash = mix(self.type_hash, name.as_bytes());
    }

    #[inline]
    fn scalar(&mut self, name: &str, item: impl Encode) -> Result {
        self.note_type(name);
        Ok(item.encode(&mut self.out)?)
    }

    /// Starts a map from a variant's name to its contents.
    fn variant(&mut self, name: &str, variant: &str) -> Result {
        Kind::Map.write_header(1, &mut self.out)?;
        self.scalar(name, variant)
    }

    fn open(&mut self, name: &str, kind: Kind, announced_len: usize, is_sorted: bool) -> Result<Container<'_>> {
        let outer_depth = self.depth;
        self.descend()?;
        self.note_type(name);
        let start = self.out.0.len();
        kind.write_header(announced_len, &mut self.out)?;
        Ok(Container {
            kind,
            header: start..self.out.0.len(),
            announced_len,
            len: 0,
            is_sorted,
            first_bound: self.bounds.len(),
            type_hash: core::mem::take(&mut self.type_hash),
            key_order: None,
            outer_depth,
            encoder: self,
        })
    }

    fn open_variant(&mut self, name: &str, variant: &str, kind: Kind, len: usize) -> Result<Container<'_>> {
        let outer_depth = self.depth;
        self.variant(name, variant)?;
        self.descend()?;
        Ok(Container { outer_depth, ..self.open("", kind, len, matches!(kind, Kind::Map))? })
    }

    /// Writes a sequence of `u8` with one byte per element. An array would need up to two.
    fn byte_array(&mut self, bytes: impl Iterator<Item: Serialize>) -> Result {
        types::Tag(BYTE_ARRAY_TAG, types::Nothing).encode(&mut self.out)?;
        let mut array = self.open("seq", Kind::Bytes, bytes.size_hint().0, false)?;
        let out = &mut array.encoder.out.0;
        out.extend(bytes.map(|byte| byte.serialize(ByteSerializer).expect("the caller has checked the type")));
        array.len = out.len() - array.header.end;
        array.close()
    }
}

impl Kind {
    fn write_header(self, len: usize, out: &mut Writer) -> Result {
        match self {
            Self::Array => types::Array::bounded(len, out)?,
            Self::Map => types::Map::bounded(len, out)?,
            Self::Bytes => types::Bytes::bounded(len, out)?,
        }
        Ok(())
    }
}

impl Container<'_> {
    #[inline]
    fn start_entry(&mut self) {
        self.len += 1;
        if self.is_sorted {
            self.mark_bound();
        }
    }

    #[inline]
    fn mark_bound(&mut self) {
        self.encoder.bounds.push(self.encoder.out.0.len());
        self.add_entry_types();
    }

    #[inline]
    fn add_entry_types(&mut self) {
        self.type_hash = self.type_hash.wrapping_add(core::mem::take(&mut self.encoder.type_hash));
    }

    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.start_entry();
        self.encoder.value(value)
    }

    fn field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result {
        // If the content of a `tag` and `content` enum came first, serde would buffer it, and then reject a `u128`.
        if self.len == 0 && type_name::<T>().ends_with("::AdjacentlyTaggedEnumVariant") {
            self.is_sorted = false;
        }
        self.start_entry();
        self.encoder.scalar(name, name)?;
        self.encoder.value(value)
    }

    fn close(mut self) -> Result {
        if self.is_sorted {
            self.mark_bound();
            sort_entries(&mut self.encoder.out.0, &mut self.encoder.bounds[self.first_bound..]);
            self.encoder.bounds.truncate(self.first_bound);
        } else {
            self.add_entry_types();
        }
        if self.len != self.announced_len {
            let mut header = Writer(Vec::new());
            self.kind.write_header(self.len, &mut header)?;
            self.encoder.out.0.splice(self.header, header.0);
        }
        if let Some((name, order)) = self.key_order {
            let sum = self.encoder.key_orders.entry(name).or_default();
            *sum = sum.wrapping_add(order);
        }
        self.encoder.type_hash = self.type_hash;
        self.encoder.depth = self.outer_depth;
        Ok(())
    }
}

/// Extends a multiplicative hash. It only has to reveal accidents, and is never stored or sent.
#[inline]
fn mix(mut hash: u64, bytes: &[u8]) -> u64 {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    for chunk in bytes.chunks(8) {
        let word = chunk.iter().fold(1, |word, byte| word << 8 | u64::from(*byte));
        hash = (hash ^ word).wrapping_mul(GOLDEN_RATIO).rotate_left(29);
    }
    hash
}

macro_rules! scalars {
    ($($method:ident: $type:ty),*) => {$(
        #[inline]
        fn $method(self, value: $type) -> Result {
            self.scalar(stringify!($type), value)
        }
    )*};
}

impl<'a> ser::Serializer for &'a mut Encoder {
    type Ok = ();
    type Error = EncodingError;
    type SerializeSeq = Container<'a>;
    type SerializeTuple = Container<'a>;
    type SerializeTupleStruct = Container<'a>;
    type SerializeTupleVariant = Container<'a>;
    type SerializeMap = Container<'a>;
    type SerializeStruct = Container<'a>;
    type SerializeStructVariant = Container<'a>;

    scalars!(serialize_bool: bool, serialize_str: &str, serialize_f32: f32, serialize_f64: f64);
    scalars!(serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64, serialize_i128: i128);
    scalars!(serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64, serialize_u128: u128);

    fn serialize_char(self, value: char) -> Result {
        self.scalar("char", &*value.encode_utf8(&mut [0; 4]))
    }

    fn serialize_bytes(self, value: &[u8]) -> Result {
        self.scalar("bytes", types::Bytes(value))
    }

    fn serialize_none(self) -> Result {
        self.scalar("None", types::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        let start = self.out.0.len();
        self.note_type("Some");
        self.nested(value)?;
        if starts_with_option(&self.out.0[start..]) {
            self.out.0.splice(start..start, SOME_PREFIX);
        }
        Ok(())
    }

    fn serialize_unit(self) -> Result {
        self.scalar("()", types::Undefined)
    }

    fn serialize_unit_struct(self, name: &'static str) -> Result {
        self.scalar(name, types::Undefined)
    }

    fn serialize_unit_variant(self, name: &'static str, _: u32, variant: &'static str) -> Result {
        self.scalar(name, variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result {
        self.note_type(name);
        self.nested(value)
    }

    fn serialize_newtype_variant<T>(self, name: &'static str, _: u32, variant: &'static str, value: &T) -> Result
    where
        T: Serialize + ?Sized,
    {
        self.variant(name, variant)?;
        self.nested(value)
    }

    fn serialize_seq(self, len: Option<usize>) -> Result<Container<'a>> {
        let is_sorted = Order::of(self.current_type) == Order::Arbitrary;
        self.open("seq", Kind::Array, len.unwrap_or(0), is_sorted)
    }

    fn serialize_tuple(self, len: usize) -> Result<Container<'a>> {
        self.open("tuple", Kind::Array, len, false)
    }

    fn serialize_tuple_struct(self, name: &'static str, len: usize) -> Result<Container<'a>> {
        self.open(name, Kind::Array, len, false)
    }

    fn serialize_tuple_variant(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<Container<'a>> {
        self.open_variant(name, variant, Kind::Array, len)
    }

    fn serialize_map(self, len: Option<usize>) -> Result<Container<'a>> {
        let (is_sorted, key_order) = match Order::of(self.current_type) {
            Order::Significant => (false, None),
            Order::Arbitrary => (true, None),
            Order::Unknown => (self.sorts_unknown_maps, Some((self.current_type, 0))),
        };
        Ok(Container { key_order, ..self.open("map", Kind::Map, len.unwrap_or(0), is_sorted)? })
    }

    fn serialize_struct(self, name: &'static str, len: usize) -> Result<Container<'a>> {
        self.open(name, Kind::Map, len, true)
    }

    fn serialize_struct_variant(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<Container<'a>> {
        self.open_variant(name, variant, Kind::Map, len)
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, collection: I) -> Result {
        let elements = collection.into_iter();
        self.current_type = type_name::<I>();
        if type_name::<I::Item>() == type_name::<&u8>() && Order::of(self.current_type) != Order::Arbitrary {
            return self.byte_array(elements);
        }
        let mut array = self.serialize_seq(Some(elements.size_hint().0))?;
        for element in elements {
            array.element(&element)?;
        }
        array.close()
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(self, collection: I) -> Result {
        let entries = collection.into_iter();
        self.current_type = type_name::<I>();
        let mut map = self.serialize_map(Some(entries.size_hint().0))?;
        for (key, value) in entries {
            map.serialize_entry(&key, &value)?;
        }
        map.close()
    }
}

impl ser::SerializeMap for Container<'_> {
    type Ok = ();
    type Error = EncodingError;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result {
        let start = self.encoder.out.0.len();
        self.element(key)?;
        if let Some((_, order)) = &mut self.key_order {
            *order = mix(*order, &self.encoder.out.0[start..]);
        }
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.encoder.value(value)
    }

    fn end(self) -> Result {
        self.close()
    }
}

/// Implements one of serde's container traits by a method of `Container`.
macro_rules! container {
    ($trait:ident::$method:ident($($name:ident)?) => $target:ident) => {
        impl ser::$trait for Container<'_> {
            type Ok = ();
            type Error = EncodingError;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result {
                self.$target($($name,)? value)
            }

            fn end(self) -> Result {
                self.close()
            }
        }
    };
}

container!(SerializeSeq::serialize_element() => element);
container!(SerializeTuple::serialize_element() => element);
container!(SerializeTupleStruct::serialize_field() => element);
container!(SerializeTupleVariant::serialize_field() => element);
container!(SerializeStruct::serialize_field(name) => field);
container!(SerializeStructVariant::serialize_field(name) => field);
