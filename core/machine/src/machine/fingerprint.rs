//! Hashes of application values, for comparing replicas.
//!
//! A false alarm stops a healthy node, so these hashes ignore differences that may be harmless: the order of a set, the
//! order of a list in an output, and fields that only one side has. They are not cryptographic.

use core::any::type_name;
use core::fmt::{self, Write as _};
use core::hash::Hasher as _;
use std::collections::{BTreeMap, BTreeSet};

use quorumscope_base::digest::DigestChain;
use serde::{Deserialize, Serialize, ser};

use super::encoding::{self, Order};

#[cfg(test)]
mod tests;

/// The maximum number of fields in a fingerprint. The most deeply nested ones are left out.
pub(super) const MAX_FIELDS: usize = 128;

/// The size that each value counts for in addition to its bytes.
const LEAF_OVERHEAD_BYTES: u64 = 8;

/// A summary of a state, with which replicas check that they are equal.
///
/// It has one hash for each named field, so a release may add a field. The order of a `Vec`, a `VecDeque`
/// or a slice counts, so do not fill one from a hash table. The order of a map, a set or a heap does not count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    pub(super) fields: BTreeMap<Path, u64>,
    /// The approximate size of the value in bytes.
    pub(super) bytes: u64,
    /// A hash of the whole value, including the fields that `fields` leaves out.
    pub(super) total_hash: u64,
    /// The data under each path, such as `.accounts[].history`. An upgrade compares these, and names the paths.
    contents: BTreeMap<String, Contents>,
}

/// A summary of the values that have one path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Contents {
    hash: u64,
    /// The number of elements and entries in those values.
    records: u64,
    /// How often the path occurs as a key of a flattened map, which serde does not distinguish from a field beside it.
    flattened_keys: u64,
}

impl Fingerprint {
    /// Summarizes a value, in time proportional to its size. Returns `None` if its `Serialize` fails.
    pub fn of<T: Serialize + ?Sized>(value: &T) -> Option<Self> {
        let mut fields = BTreeMap::<Path, u64>::new();
        let mut bytes = 0;
        let mut total_hash = 0_u64;
        let mut contents = BTreeMap::<String, Contents>::new();
        let add_leaf = &mut |leaf: Leaf<'_>| {
            let hash = leaf.hash();
            let at_path = match contents.get_mut(leaf.name) {
                Some(known) => known,
                None => contents.entry(leaf.name.into()).or_default(),
            };
            at_path.hash = at_path.hash.wrapping_add(hash);
            at_path.records += leaf.record_count();
            if leaf.kind == LeafKind::FlattenedKey {
                at_path.flattened_keys += 1;
                return;
            }

            bytes += LEAF_OVERHEAD_BYTES + leaf.bytes.len() as u64;
            total_hash = total_hash.wrapping_add(hash);
            let sum = fields.entry(leaf.path).or_default();
            *sum = sum.wrapping_add(hash);
            if fields.len() > MAX_FIELDS {
                fields.pop_last();
            }
        };

        let mut name = String::new();
        let walker = Walker { identifies_elements: true, name: Some(&mut name), ..Walker::new(add_leaf) };
        value.serialize(walker).ok()?;
        Some(Self { fields, bytes, total_hash, contents })
    }

    /// The paths of the value. A collection precedes its elements, and the root is the empty path.
    pub(super) fn paths(&self) -> impl Iterator<Item = &str> {
        self.contents.keys().map(String::as_str)
    }

    pub(super) fn has_path(&self, path: &str) -> bool {
        self.contents.contains_key(path)
    }

    /// Returns the numbers of records at `path` in this value and in `later`, if `later` has fewer.
    pub(super) fn shrinkage_at(&self, later: &Self, path: &str) -> Option<(u64, u64)> {
        let before = self.contents_at(path);
        let after = later.contents_at(path);
        if after.records < before.records {
            Some((before.records, after.records))
        } else if after.flattened_keys < before.flattened_keys {
            Some((before.flattened_keys, after.flattened_keys))
        } else {
            None
        }
    }

    /// Whether both values have the same data at `path`. A missing field equals an empty one.
    pub(super) fn matches_at(&self, other: &Self, path: &str) -> bool {
        self.contents_at(path) == other.contents_at(path)
    }

    fn contents_at(&self, path: &str) -> Contents {
        self.contents.get(path).copied().unwrap_or_default()
    }
}

/// One hash of a whole value, or 0 if its `Serialize` fails. It ignores fields that are zero or empty, and the order
/// of sequences.
pub(super) fn hash_value<T: Serialize + ?Sized>(value: &T) -> u64 {
    let mut sum = 0_u64;
    let result = walk_leaves(value, &mut |leaf| sum = sum.wrapping_add(leaf.hash()));
    if result.is_ok() { sum } else { 0 }
}

/// Hashes the properties of a command that decide whether another release can decode it: its fields, its variants, and
/// the kind and width of its scalars.
pub fn command_shapes<T: Serialize + ?Sized>(command: &T) -> BTreeSet<u64> {
    let mut shapes = BTreeSet::new();
    let mut add_shape = |leaf: Leaf<'_>| {
        let path_and_kind = combine_hashes(leaf.path.hash, leaf.kind as u64);
        let shape = match leaf.kind {
            LeafKind::Name => extend_hash(path_and_kind, leaf.bytes),
            LeafKind::Number => combine_hashes(path_and_kind, leaf.bytes.len() as u64),
            LeafKind::Length | LeafKind::Entry | LeafKind::FlattenedKey | LeafKind::Other => {
                combine_hashes(path_and_kind, leaf.bytes.is_empty().into())
            }
        };
        shapes.insert(shape);
    };
    // A command whose `Serialize` fails is never proposed.
    drop(walk_leaves(command, &mut add_shape));
    shapes
}

/// A hash of how often each byte occurs, which is the same for every order of a collection's elements.
pub(super) fn hash_unordered(bytes: &[u8]) -> u64 {
    let mut counts = [0_u64; 256];
    for byte in bytes {
        counts[usize::from(*byte)] += 1;
    }
    counts.into_iter().fold(0, combine_hashes)
}

/// Extends a hash by a word.
pub(super) fn combine_hashes(hash: u64, word: u64) -> u64 {
    extend_hash(hash, &word.to_le_bytes())
}

/// Extends a hash by bytes.
pub(super) fn extend_hash(hash: u64, bytes: &[u8]) -> u64 {
    let mut chain = DigestChain::new();
    chain.write_u64(hash);
    chain.write_usize(bytes.len());
    chain.write(bytes);
    chain.finish()
}

/// Identifies the names of the fields and variants that lead to a value. Shorter paths sort first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Path {
    depth: u8,
    hash: u64,
}

impl Path {
    /// The two fields of a Byzantine replica's report: a hash of all fields, and one of the snapshot.
    pub(super) const WHOLE_STATE: Self = Self { depth: 0, hash: 0 };
    pub(super) const SNAPSHOT_FORMAT: Self = Self { depth: 0, hash: 1 };

    fn child(self, name: &[u8]) -> Self {
        Self { depth: self.depth.saturating_add(1), hash: extend_hash(self.hash, name) }
    }
}

/// A scalar, the name of a variant, or the length of a sequence.
struct Leaf<'a> {
    path: Path,
    /// The path as text. Unlike `path`, it has a segment for each collection and tuple. Only a fingerprint sets it.
    name: &'a str,
    /// A hash of the keys and the positions that lead to the value.
    keys_hash: u64,
    /// Empty for zero, `false`, `None` and everything empty.
    bytes: &'a [u8],
    kind: LeafKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LeafKind {
    /// The name of a variant.
    Name,
    Number,
    Length,
    /// The presence of a key in a map.
    Entry,
    /// The presence of a key in a flattened map. It counts as a record, but is not part of any hash.
    FlattenedKey,
    Other,
}

impl Leaf<'_> {
    fn record_count(&self) -> u64 {
        match self.kind {
            LeafKind::Length => self.bytes.iter().fold(0, |length, byte| (length << 8) | u64::from(*byte)),
            LeafKind::Entry => 1,
            LeafKind::Name | LeafKind::Number | LeafKind::FlattenedKey | LeafKind::Other => 0,
        }
    }

    fn hash(&self) -> u64 {
        if self.bytes.is_empty() {
            return 0;
        }
        let location_hash = self.path.hash.wrapping_add(self.keys_hash);
        extend_hash(location_hash, self.bytes)
    }
}

/// Calls `visit` with each leaf of a value.
fn walk_leaves<T: Serialize + ?Sized>(value: &T, visit: &mut dyn FnMut(Leaf<'_>)) -> Result<(), Error> {
    value.serialize(Walker::new(visit))?;
    Ok(())
}

type Error = serde::de::value::Error;

/// `Ok(true)` if the value may be indistinguishable from `None` by the leaves at its own path.
type WalkResult = Result<bool, Error>;

/// The leaf that distinguishes an empty value from none.
const PRESENCE_MARKER: &[u8] = b"present";

/// A serde serializer that passes each leaf of a value to `visit`.
struct Walker<'a> {
    visit: &'a mut dyn FnMut(Leaf<'_>),
    path: Path,
    keys_hash: u64,
    kind: LeafKind,
    /// Whether a leaf's hash depends on the element of a list or set that contains it.
    identifies_elements: bool,
    /// A buffer that all levels share. Its first `name_len` bytes are this walker's [`Leaf::name`].
    name: Option<&'a mut String>,
    name_len: usize,
}

impl<'a> Walker<'a> {
    fn new(visit: &'a mut dyn FnMut(Leaf<'_>)) -> Self {
        Self {
            visit,
            path: Path::default(),
            keys_hash: 0,
            kind: LeafKind::Other,
            identifies_elements: false,
            name: None,
            name_len: 0,
        }
    }

    fn reborrow(&mut self) -> Walker<'_> {
        Walker {
            visit: self.visit,
            path: self.path,
            keys_hash: self.keys_hash,
            kind: self.kind,
            identifies_elements: self.identifies_elements,
            name: self.name.as_deref_mut(),
            name_len: self.name_len,
        }
    }

    fn extend_name(mut self, segment: fmt::Arguments<'_>) -> Self {
        if let Some(name) = &mut self.name {
            name.truncate(self.name_len);
            name.write_fmt(segment).expect("a `String` accepts all text");
            self.name_len = name.len();
        }
        self
    }

    fn enter_named_field(self, name: &str) -> Self {
        self.enter_field(name.as_bytes()).extend_name(format_args!(".{name}"))
    }

    fn enter_field(self, name: &[u8]) -> Self {
        Self { path: self.path.child(name), ..self }
    }

    fn enter_key(self, key: u64) -> Self {
        Self { keys_hash: combine_hashes(self.keys_hash, key), ..self }
    }

    /// Sets the kind of the next leaf, unless it has one.
    fn with_kind(self, kind: LeafKind) -> Self {
        if self.kind == LeafKind::Other { Self { kind, ..self } } else { self }
    }

    /// serde passes the `tag` of an enum as a `str`, which no field can be.
    fn walk_field_value<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        let kind = if type_name::<T>() == type_name::<str>() { LeafKind::Name } else { LeafKind::Other };
        value.serialize(self.with_kind(kind)).map(drop)
    }

    fn enter_variant(mut self, name: &str) -> Self {
        self.reborrow().with_kind(LeafKind::Name).visit_leaf(name.as_bytes());
        self.enter_named_field(name)
    }

    /// Visits a leaf, and returns whether it is empty.
    fn visit_leaf(&mut self, bytes: &[u8]) -> bool {
        let name = self.name.as_ref().map_or("", |name| &name[..self.name_len]);
        (self.visit)(Leaf { path: self.path, name, keys_hash: self.keys_hash, kind: self.kind, bytes });
        bytes.is_empty()
    }

    fn into_compound(self) -> Compound<'a> {
        Compound { walker: self, position: 0, is_flattened: false, key_segment: String::new(), order: Order::Unknown }
    }
}

/// The state of a [`Walker`] inside a sequence, tuple, map or struct.
struct Compound<'a> {
    walker: Walker<'a>,
    /// The number of elements so far or, in a map, the hash of the current key.
    position: u64,
    /// serde presents a struct with a flattened field as a map of unknown length. Its keys count as field names.
    is_flattened: bool,
    /// The current key of a flattened map, as a segment of [`Leaf::name`].
    key_segment: String,
    /// Decides whether an element of a sequence is identified by its position, by its value, or not at all.
    order: Order,
}

macro_rules! serialize_as_wider {
    ($($method:ident($type:ty) => $wider:ident,)*) => {$(
        fn $method(self, value: $type) -> WalkResult {
            self.$wider(value.into())
        }
    )*};
}

impl<'a> ser::Serializer for Walker<'a> {
    type Ok = bool;
    type Error = Error;
    type SerializeSeq = Compound<'a>;
    type SerializeTuple = Compound<'a>;
    type SerializeTupleStruct = Compound<'a>;
    type SerializeTupleVariant = Compound<'a>;
    type SerializeMap = Compound<'a>;
    type SerializeStruct = Compound<'a>;
    type SerializeStructVariant = Compound<'a>;

    serialize_as_wider! {
        serialize_bool(bool) => serialize_u128,
        serialize_char(char) => serialize_u128,
        serialize_u8(u8) => serialize_u128,
        serialize_u16(u16) => serialize_u128,
        serialize_u32(u32) => serialize_u128,
        serialize_u64(u64) => serialize_u128,
        serialize_i8(i8) => serialize_i128,
        serialize_i16(i16) => serialize_i128,
        serialize_i32(i32) => serialize_i128,
        serialize_i64(i64) => serialize_i128,
        serialize_f32(f32) => serialize_f64,
    }

    fn serialize_i128(self, value: i128) -> WalkResult {
        self.serialize_u128(value.cast_unsigned())
    }

    fn serialize_u128(self, value: u128) -> WalkResult {
        let leading_zero_bytes = value.leading_zeros() as usize / 8;
        self.with_kind(LeafKind::Number).serialize_bytes(&value.to_be_bytes()[leading_zero_bytes..])
    }

    /// The bits of a NaN differ between processors.
    fn serialize_f64(self, value: f64) -> WalkResult {
        self.serialize_u64(if value.is_nan() { u64::MAX } else { value.to_bits() })
    }

    fn serialize_str(self, value: &str) -> WalkResult {
        self.serialize_bytes(value.as_bytes())
    }

    fn serialize_bytes(mut self, value: &[u8]) -> WalkResult {
        Ok(self.visit_leaf(value))
    }

    fn serialize_none(self) -> WalkResult {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(mut self, value: &T) -> WalkResult {
        let is_empty = value.serialize(self.reborrow())?;
        if is_empty {
            self.visit_leaf(PRESENCE_MARKER);
        }
        Ok(false)
    }

    fn serialize_unit(self) -> WalkResult {
        self.serialize_bytes(&[])
    }

    fn serialize_unit_struct(self, _: &'static str) -> WalkResult {
        self.serialize_unit()
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> WalkResult {
        self.with_kind(LeafKind::Name).serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> WalkResult {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T>(self, _: &'static str, _: u32, variant: &'static str, value: &T) -> WalkResult
    where
        T: Serialize + ?Sized,
    {
        value.serialize(self.enter_variant(variant))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Compound<'a>, Error> {
        Ok(self.into_compound())
    }

    fn serialize_tuple(self, _: usize) -> Result<Compound<'a>, Error> {
        Ok(self.into_compound())
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Compound<'a>, Error> {
        Ok(self.into_compound())
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, variant: &str, _: usize) -> Result<Compound<'a>, Error> {
        Ok(self.enter_variant(variant).into_compound())
    }

    fn serialize_map(self, length: Option<usize>) -> Result<Compound<'a>, Error> {
        Ok(Compound { is_flattened: length.is_none(), ..self.into_compound() })
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Compound<'a>, Error> {
        Ok(self.into_compound())
    }

    fn serialize_struct_variant(self, _: &str, _: u32, variant: &str, _: usize) -> Result<Compound<'a>, Error> {
        Ok(self.enter_variant(variant).into_compound())
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, collection: I) -> WalkResult {
        let order = if self.identifies_elements { Order::from_type_name(type_name::<I>()) } else { Order::Unknown };
        let mut sequence = Compound { order, ..self.into_compound() };
        for element in collection {
            ser::SerializeSeq::serialize_element(&mut sequence, &element)?;
        }
        ser::SerializeSeq::end(sequence)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl ser::SerializeSeq for Compound<'_> {
    type Ok = bool;
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.position += 1;
        let walker = self.walker.reborrow().extend_name(format_args!("[]"));
        let element = match self.order {
            Order::Significant => walker.enter_key(self.position),
            Order::Derived | Order::Arbitrary => walker.enter_key(hash_value(value)),
            Order::Unknown => walker,
        };
        value.serialize(element).map(drop)
    }

    fn end(self) -> WalkResult {
        self.position.serialize(self.walker.enter_key(0).with_kind(LeafKind::Length))
    }
}

impl ser::SerializeMap for Compound<'_> {
    type Ok = bool;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.position = hash_value(key);
        if self.is_flattened && self.walker.name.is_some() {
            self.key_segment = encoding::path_segment(key);
        }
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        if self.is_flattened {
            let field = self.walker.reborrow().enter_field(&self.position.to_le_bytes());
            let mut field = field.extend_name(format_args!("{}", self.key_segment));
            if field.name.is_some() {
                Walker { kind: LeafKind::FlattenedKey, ..field.reborrow() }.visit_leaf(&[]);
            }
            return field.walk_field_value(value);
        }
        let mut entry = self.walker.reborrow().enter_key(self.position);
        entry.reborrow().with_kind(LeafKind::Entry).visit_leaf(PRESENCE_MARKER);
        entry.extend_name(format_args!("[]")).walk_field_value(value)
    }

    fn end(mut self) -> WalkResult {
        Ok(self.walker.visit_leaf(&[]))
    }
}

macro_rules! impl_positional_compounds {
    ($($name:ident::$method:ident),*) => {$(
        impl ser::$name for Compound<'_> {
            type Ok = bool;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                let element = self.walker.reborrow().extend_name(format_args!(".{}", self.position));
                self.position += 1;
                value.serialize(element.enter_key(self.position)).map(drop)
            }

            fn end(self) -> WalkResult {
                Ok(true)
            }
        }
    )*};
}

impl_positional_compounds!(
    SerializeTuple::serialize_element,
    SerializeTupleStruct::serialize_field,
    SerializeTupleVariant::serialize_field
);

macro_rules! impl_named_compounds {
    ($($name:ident),*) => {$(
        impl ser::$name for Compound<'_> {
            type Ok = bool;
            type Error = Error;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Error> {
                self.walker.reborrow().enter_named_field(name).walk_field_value(value)
            }

            fn skip_field(&mut self, name: &'static str) -> Result<(), Error> {
                ser::$name::serialize_field(self, name, &())
            }

            fn end(self) -> WalkResult {
                Ok(true)
            }
        }
    )*};
}

impl_named_compounds!(SerializeStruct, SerializeStructVariant);
