//! Maps serde's data model to CBOR items, and notes what the round trip check needs beyond the bytes.

use core::any::type_name;
use core::hash::Hasher as _;
use std::collections::{BTreeMap, BTreeSet};

use cbor4ii::core::enc::Encode;
use cbor4ii::core::types;
use quorumscope_base::digest::DigestChain;
use serde::ser::{self, Serialize, SerializeMap as _};

use super::byte::ByteSerializer;
use super::error::EncodingError;
use super::item::{BYTE_ARRAY_TAG, Item, Reader, SOME_PREFIX, Writer, key_segment, starts_with_option};
use super::order::Order;
use crate::machine::fingerprint::{extend_hash, hash_unordered};

type Result<T = ()> = core::result::Result<T, EncodingError>;

/// An encoded value.
pub(super) struct Encoded {
    pub(super) bytes: Vec<u8>,
    /// A hash of the data and its types, without the order of sequences and maps. Equal bytes may come from a `u32`
    /// and a `u64`, or from two structs. It is never stored or sent.
    pub(super) hash: u64,
    /// For each type of collection whose order must survive decoding, a hash of that order.
    pub(super) orders: BTreeMap<&'static str, u64>,
    /// The fields that `skip_serializing_if` has omitted.
    pub(super) skipped_fields: BTreeSet<&'static str>,
    pub(super) fields: Option<Box<Fields>>,
}

/// The named fields of a value, each as a hash of the names that lead to it.
///
/// serde presents a struct with a flattened field as a map. It passes the names of the fields as `str`, which no key of
/// a decodable map can be.
#[derive(Default)]
pub(super) struct Fields {
    /// If set, any other field of such a struct is omitted.
    pub(super) known: Option<BTreeSet<u64>>,
    pub(super) seen: BTreeSet<u64>,
    pub(super) has_flattened_struct: bool,
    /// The path segment of the first omitted field that was not empty.
    pub(super) omitted_value: Option<String>,
    current_path: u64,
}

impl Fields {
    pub(super) fn only(known: BTreeSet<u64>) -> Self {
        Self { known: Some(known), ..Self::default() }
    }
}

/// A serde serializer that writes CBOR, and hashes the value as it goes.
pub(super) struct Encoder {
    out: Writer,
    depth: usize,
    max_depth: usize,
    /// The name of the type that is serializing itself.
    current_type: &'static str,
    rejects_hash_tables: bool,
    /// The hash of the current entry of the innermost collection, or of the whole value.
    hash: DigestChain,
    orders: BTreeMap<&'static str, u64>,
    skipped_fields: BTreeSet<&'static str>,
    fields: Option<Box<Fields>>,
}

#[derive(Clone, Copy)]
enum ContainerKind {
    Array,
    Map,
    Bytes,
}

/// An open array or map.
pub(super) struct Container<'a> {
    encoder: &'a mut Encoder,
    kind: ContainerKind,
    /// The header's position in the output. It is rewritten if `len` ends up different from `announced_len`.
    header: core::ops::Range<usize>,
    announced_len: usize,
    len: usize,
    /// The position of the latest key in the output, for the path of an error.
    key_start: usize,
    /// `None` for a tuple or a struct.
    collection: Option<CollectionHashes>,
    /// The encoder's depth once this container has ended.
    outer_depth: usize,
}

/// The hashes of an open sequence or map.
struct CollectionHashes {
    /// The encoder's hash before the first entry.
    outer_hash: DigestChain,
    /// The sum of the entries' hashes, which does not depend on their order.
    unordered_hash: u64,
    /// The entries' hashes in their order.
    ordered_hash: DigestChain,
    /// The key in `Encoded::orders`, if the order must survive decoding.
    ordered_type: Option<&'static str>,
}

impl Encoder {
    #[inline]
    pub(super) fn new(max_depth: usize, expected_bytes: usize) -> Self {
        Self {
            out: Writer { bytes: Vec::with_capacity(expected_bytes) },
            depth: 0,
            max_depth,
            current_type: "",
            rejects_hash_tables: false,
            hash: DigestChain::new(),
            orders: BTreeMap::new(),
            skipped_fields: BTreeSet::new(),
            fields: None,
        }
    }

    /// Collects the value's fields. If that omits one, only the bytes of the result are valid.
    pub(super) fn track_fields(self, fields: Fields) -> Self {
        Self { fields: Some(Box::new(fields)), ..self }
    }

    pub(super) fn reject_hash_tables(self) -> Self {
        Self { rejects_hash_tables: true, ..self }
    }

    pub(super) fn encode<T: Serialize + ?Sized>(mut self, value: &T) -> Result<Encoded> {
        self.write_value(value)?;
        Ok(Encoded {
            bytes: self.out.bytes,
            hash: self.hash.finish(),
            orders: self.orders,
            skipped_fields: self.skipped_fields,
            fields: self.fields,
        })
    }

    fn write_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.current_type = type_name::<T>();
        value.serialize(self)
    }

    fn write_nested<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.descend()?;
        self.write_value(value)?;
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
    fn hash_type_name(&mut self, name: &str) {
        self.hash.write(name.as_bytes());
    }

    #[inline]
    fn write_scalar(&mut self, name: &str, item: impl Encode) -> Result {
        self.hash_type_name(name);
        let start = self.out.bytes.len();
        item.encode(&mut self.out)?;
        self.hash.write(&self.out.bytes[start..]);
        Ok(())
    }

    /// Starts a map from a variant's name to its contents.
    fn write_variant_header(&mut self, name: &str, variant: &str) -> Result {
        ContainerKind::Map.write_header(1, &mut self.out)?;
        self.write_scalar(name, variant)
    }

    fn open_container(&mut self, name: &str, kind: ContainerKind, announced_len: usize) -> Result<Container<'_>> {
        let outer_depth = self.depth;
        self.descend()?;
        self.hash_type_name(name);
        let start = self.out.bytes.len();
        kind.write_header(announced_len, &mut self.out)?;
        Ok(Container {
            kind,
            header: start..self.out.bytes.len(),
            announced_len,
            len: 0,
            key_start: start,
            collection: None,
            outer_depth,
            encoder: self,
        })
    }

    /// Opens a sequence or a map of `current_type`.
    fn open_collection(&mut self, kind: ContainerKind, announced_len: usize) -> Result<Container<'_>> {
        let is_map = matches!(kind, ContainerKind::Map);
        let is_ordered = match Order::from_type_name(self.current_type) {
            Order::Arbitrary if self.rejects_hash_tables => return Err(EncodingError::unordered()),
            Order::Arbitrary => false,
            Order::Significant => true,
            // `flatten` hides a map's type.
            Order::Derived | Order::Unknown => !is_map,
        };
        let ordered_type = if is_ordered { Some(self.current_type) } else { None };

        let name = if is_map { "map" } else { "seq" };
        let container = self.open_container(name, kind, announced_len)?;
        let outer_hash = core::mem::take(&mut container.encoder.hash);
        let collection =
            CollectionHashes { outer_hash, unordered_hash: 0, ordered_hash: DigestChain::new(), ordered_type };
        Ok(Container { collection: Some(collection), ..container })
    }

    fn open_variant(&mut self, name: &str, variant: &str, kind: ContainerKind, len: usize) -> Result<Container<'_>> {
        let outer_depth = self.depth;
        self.write_variant_header(name, variant)?;
        self.descend()?;
        Ok(Container { outer_depth, ..self.open_container("", kind, len)? })
    }

    /// Writes a sequence of `u8` with one byte per element. An array would need up to two.
    fn write_byte_array(&mut self, bytes: impl Iterator<Item: Serialize>) -> Result {
        types::Tag(BYTE_ARRAY_TAG, types::Nothing).encode(&mut self.out)?;
        let is_list = Order::from_type_name(self.current_type) == Order::Significant;
        let (min_len, _) = bytes.size_hint();
        let mut array = self.open_collection(ContainerKind::Bytes, min_len)?;

        let out = &mut array.encoder.out.bytes;
        out.extend(bytes.map(|byte| byte.serialize(ByteSerializer).expect("the caller has checked the type")));
        let encoded_bytes = &out[array.header.end..];
        array.len = encoded_bytes.len();

        if let Some(collection) = &mut array.collection {
            collection.ordered_hash.write(encoded_bytes);
            // Counting the bytes of every `Vec<u8>` would be slower than encoding them.
            collection.unordered_hash =
                if is_list { collection.ordered_hash.finish() } else { hash_unordered(encoded_bytes) };
        }
        array.close()
    }
}

impl ContainerKind {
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
    fn end_entry(&mut self) {
        self.len += 1;
        if let Some(collection) = &mut self.collection {
            let entry_hash = core::mem::take(&mut self.encoder.hash).finish();
            collection.unordered_hash = collection.unordered_hash.wrapping_add(entry_hash);
            collection.ordered_hash.write_u64(entry_hash);
        }
    }

    fn write_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.encoder.write_value(value).map_err(|error| error.prepend_path(&format!("[{}]", self.len)))?;
        self.end_entry();
        Ok(())
    }

    fn write_field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result {
        self.serialize_entry(name, value)
    }

    /// Enters the field whose name was just written. Returns the path of its parent.
    fn enter_field(&mut self) -> Option<u64> {
        let fields = self.encoder.fields.as_mut()?;
        let parent_path = fields.current_path;
        fields.current_path = extend_hash(parent_path, &self.encoder.out.bytes[self.key_start..]);
        Some(parent_path)
    }

    /// Records the field whose value was just written, and removes it from the output if it must be omitted.
    fn leave_field(&mut self, parent_path: u64) -> Result {
        let Some(fields) = &mut self.encoder.fields else { return Ok(()) };
        let path = core::mem::replace(&mut fields.current_path, parent_path);
        let is_flattened = self.collection.is_some();
        fields.seen.insert(path);
        fields.has_flattened_struct |= is_flattened;
        if !is_flattened || fields.known.as_ref().is_none_or(|known| known.contains(&path)) {
            return Ok(());
        }

        let entry = &self.encoder.out.bytes[self.key_start..];
        let mut reader = Reader::new(entry);
        let _name = reader.read_item()?;
        if !reader.read_item().is_ok_and(Item::is_empty) {
            fields.omitted_value.get_or_insert_with(|| key_segment(entry));
        }
        self.encoder.out.bytes.truncate(self.key_start);
        self.len -= 1;
        Ok(())
    }

    /// Corrects the header if necessary, and folds the container's hashes into the encoder's.
    fn close(self) -> Result {
        if self.len != self.announced_len {
            let mut header = Writer { bytes: Vec::new() };
            self.kind.write_header(self.len, &mut header)?;
            self.encoder.out.bytes.splice(self.header, header.bytes);
        }

        if let Some(collection) = self.collection {
            self.encoder.hash = collection.outer_hash;
            self.encoder.hash.write_u64(collection.unordered_hash);
            if let Some(name) = collection.ordered_type
                && self.len > 1
            {
                let sum = self.encoder.orders.entry(name).or_default();
                *sum = sum.wrapping_add(collection.ordered_hash.finish());
            }
        }

        self.encoder.hash.write_usize(self.len);
        self.encoder.depth = self.outer_depth;
        Ok(())
    }
}

macro_rules! serialize_scalars {
    ($($method:ident: $type:ty),*) => {$(
        #[inline]
        fn $method(self, value: $type) -> Result {
            self.write_scalar(stringify!($type), value)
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

    serialize_scalars!(serialize_bool: bool, serialize_str: &str, serialize_f32: f32, serialize_f64: f64);
    serialize_scalars!(serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64);
    serialize_scalars!(serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64);
    serialize_scalars!(serialize_i128: i128, serialize_u128: u128);

    fn serialize_char(self, value: char) -> Result {
        self.write_scalar("char", &*value.encode_utf8(&mut [0; 4]))
    }

    fn serialize_bytes(self, value: &[u8]) -> Result {
        self.write_scalar("bytes", types::Bytes(value))
    }

    fn serialize_none(self) -> Result {
        self.write_scalar("None", types::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        let start = self.out.bytes.len();
        self.hash_type_name("Some");
        self.write_nested(value)?;
        if starts_with_option(&self.out.bytes[start..]) {
            self.out.bytes.splice(start..start, SOME_PREFIX);
        }
        Ok(())
    }

    fn serialize_unit(self) -> Result {
        self.write_scalar("()", types::Undefined)
    }

    fn serialize_unit_struct(self, name: &'static str) -> Result {
        self.write_scalar(name, types::Undefined)
    }

    fn serialize_unit_variant(self, name: &'static str, _: u32, variant: &'static str) -> Result {
        self.write_scalar(name, variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result {
        self.hash_type_name(name);
        self.write_nested(value)
    }

    fn serialize_newtype_variant<T>(self, name: &'static str, _: u32, variant: &'static str, value: &T) -> Result
    where
        T: Serialize + ?Sized,
    {
        self.write_variant_header(name, variant)?;
        self.write_nested(value).map_err(|error| error.prepend_path(&format!(".{variant}")))
    }

    fn serialize_seq(self, len: Option<usize>) -> Result<Container<'a>> {
        self.open_collection(ContainerKind::Array, len.unwrap_or(0))
    }

    fn serialize_tuple(self, len: usize) -> Result<Container<'a>> {
        self.open_container("tuple", ContainerKind::Array, len)
    }

    fn serialize_tuple_struct(self, name: &'static str, len: usize) -> Result<Container<'a>> {
        self.open_container(name, ContainerKind::Array, len)
    }

    fn serialize_tuple_variant(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<Container<'a>> {
        self.open_variant(name, variant, ContainerKind::Array, len)
    }

    fn serialize_map(self, len: Option<usize>) -> Result<Container<'a>> {
        self.open_collection(ContainerKind::Map, len.unwrap_or(0))
    }

    fn serialize_struct(self, name: &'static str, len: usize) -> Result<Container<'a>> {
        self.open_container(name, ContainerKind::Map, len)
    }

    fn serialize_struct_variant(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<Container<'a>> {
        self.open_variant(name, variant, ContainerKind::Map, len)
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, collection: I) -> Result {
        let elements = collection.into_iter();
        self.current_type = type_name::<I>();
        if type_name::<I::Item>() == type_name::<&u8>() {
            return self.write_byte_array(elements);
        }
        let (min_len, _) = elements.size_hint();
        let mut array = self.serialize_seq(Some(min_len))?;
        for element in elements {
            array.write_element(&element)?;
        }
        array.close()
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(self, collection: I) -> Result {
        let entries = collection.into_iter();
        self.current_type = type_name::<I>();
        let (min_len, _) = entries.size_hint();
        let mut map = self.serialize_map(Some(min_len))?;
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
        self.key_start = self.encoder.out.bytes.len();
        self.encoder.write_value(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        if let Err(error) = self.encoder.write_value(value) {
            let key = &self.encoder.out.bytes[self.key_start..];
            return Err(error.prepend_path(&key_segment(key)));
        }
        self.end_entry();
        Ok(())
    }

    fn serialize_entry<K: Serialize + ?Sized, V: Serialize + ?Sized>(&mut self, key: &K, value: &V) -> Result {
        self.serialize_key(key)?;
        let is_tracked = self.encoder.fields.is_some() && type_name::<K>() == type_name::<str>();
        let parent_path = if is_tracked { self.enter_field() } else { None };
        self.serialize_value(value)?;
        match parent_path {
            Some(parent_path) => self.leave_field(parent_path),
            None => Ok(()),
        }
    }

    fn end(self) -> Result {
        self.close()
    }
}

/// Implements one of serde's container traits by a method of `Container`.
macro_rules! impl_container_trait {
    ($trait:ident::$method:ident($($name:ident)?) => $target:ident) => {
        impl ser::$trait for Container<'_> {
            type Ok = ();
            type Error = EncodingError;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result {
                self.$target($($name,)? value)
            }

            $(fn skip_field(&mut self, $name: &'static str) -> Result {
                self.encoder.skipped_fields.insert($name);
                Ok(())
            })?

            fn end(self) -> Result {
                self.close()
            }
        }
    };
}

impl_container_trait!(SerializeSeq::serialize_element() => write_element);
impl_container_trait!(SerializeTuple::serialize_element() => write_element);
impl_container_trait!(SerializeTupleStruct::serialize_field() => write_element);
impl_container_trait!(SerializeTupleVariant::serialize_field() => write_element);
impl_container_trait!(SerializeStruct::serialize_field(name) => write_field);
impl_container_trait!(SerializeStructVariant::serialize_field(name) => write_field);
