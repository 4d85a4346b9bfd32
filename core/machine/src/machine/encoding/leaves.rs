//! Compares the data in two encoded values, whatever the order of their collections.
//!
//! A leaf is a scalar, or the presence of an array or a map. Its path consists of the map keys that lead to it, without
//! array indexes. Results depend only on how often each leaf occurs, so all replicas reach the same verdict on a value
//! with a hash table.

use std::collections::{BTreeMap, BTreeSet};

use super::error::EncodingError;
use super::item::{Item, MAX_DEPTH, Reader, key_segment};
use crate::machine::fingerprint::{combine_hashes, extend_hash};

type Result<T = ()> = core::result::Result<T, EncodingError>;

/// The number of different bytes.
const BYTE_VALUES: usize = 256;

const DATA_LOSS_REASON: &str = "this version of the type would drop or change the stored value; keep its previous \
    name and type, or raise `StateMachine::VERSION` and convert it in `Previous::restore_with`";

/// The differences that do not count as data loss, as the type has reported them while decoding and encoding.
pub(super) struct Allowances<'a> {
    /// Whether any leaf may be dropped if it is `None`, zero or empty.
    pub(super) may_drop_empty: bool,
    /// The fields that `skip_serializing_if` has omitted.
    pub(super) skipped_fields: &'a BTreeSet<&'static str>,
    /// Returns the stored names of unit variants that their enum declares, perhaps as an `alias`.
    pub(super) declared_variants: &'a dyn Fn() -> BTreeSet<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ContentKind {
    Nothing,
    Bool,
    Unsigned,
    Negative,
    Fraction,
    Text,
    Container,
}

/// The value of a leaf. Equal numbers have equal contents, whatever their types.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct LeafContent {
    hash: u64,
    kind: ContentKind,
    is_empty: bool,
}

/// Identifies the map keys that lead to a leaf.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Path {
    /// A hash of all keys.
    keys_hash: u64,
    /// A hash of all keys but the last.
    parent_hash: u64,
    last_key_hash: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Leaf {
    path: Path,
    content: LeafContent,
}

/// Receives a leaf and the number of its occurrences.
type LeafVisitor<'a> = &'a mut dyn FnMut(Leaf, i64) -> Result;

/// Checks that every leaf of `stored` is still in `reencoded`, which is `stored` after decoding and encoding.
///
/// A leaf may have moved to a new path, as it does under a field with an `alias`.
pub(super) fn check_nothing_lost(stored: &[u8], reencoded: &[u8], allowances: &Allowances<'_>) -> Result {
    // This spares an unchanged type the memory for counting.
    if hash_leaves(stored)? == hash_leaves(reencoded)? {
        return Ok(());
    }

    // An empty field that `skip_serializing_if` omits is not lost.
    let skipped_keys: BTreeSet<_> =
        allowances.skipped_fields.iter().map(|name| LeafContent::from_text(name).hash).collect();
    let mut surplus = count_surplus(stored, reencoded)?;
    let is_skipped = |leaf: &Leaf| leaf.content.is_empty && skipped_keys.contains(&leaf.path.last_key_hash);
    surplus.retain(|leaf, count| *count < 0 || !is_skipped(leaf));

    // A positive count is lost content, and a negative one is new content.
    let mut balance = BTreeMap::<LeafContent, i64>::new();
    for (leaf, count) in &surplus {
        *balance.entry(leaf.content).or_default() += count;
    }
    // An empty field may have been renamed to one with another default.
    let has_new_data = balance.iter().any(|(content, count)| *count < 0 && !content.is_empty);
    let text_balances = balance.iter().filter(|(content, _)| content.kind == ContentKind::Text);
    let lost_text_count: i64 = text_balances.map(|(_, count)| count).sum();

    // Remove the allowed differences from the lost content.
    let mut lost_contents = balance;
    lost_contents.retain(|_, count| *count > 0);
    if allowances.may_drop_empty && !has_new_data {
        lost_contents.retain(|content, _| !content.is_empty);
    }
    if !lost_contents.is_empty() && lost_text_count <= 0 {
        for variant in (allowances.declared_variants)() {
            lost_contents.remove(&LeafContent::from_text(variant));
        }
    }
    if lost_contents.is_empty() {
        return Ok(());
    }

    surplus.retain(|leaf, _| lost_contents.contains_key(&leaf.content));
    Err(EncodingError::new(DATA_LOSS_REASON).prepend_path(&path_of_lost_leaf(stored, &surplus)))
}

/// Chooses the leaf to blame. One whose content has appeared in the same map was probably only renamed.
fn path_of_lost_leaf(stored: &[u8], surplus: &BTreeMap<Leaf, i64>) -> String {
    let map_and_content = |leaf: &Leaf| (leaf.path.parent_hash, leaf.content);
    let mut added_leaves = BTreeSet::new();
    for (leaf, count) in surplus {
        if *count < 0 {
            added_leaves.insert(map_and_content(leaf));
        }
    }

    let is_missing = |leaf: &Leaf| surplus.get(leaf).is_some_and(|count| *count > 0);
    let path_not_renamed = find_leaf(stored, |leaf| is_missing(leaf) && !added_leaves.contains(&map_and_content(leaf)));
    path_not_renamed.or_else(|| find_leaf(stored, is_missing)).unwrap_or_default()
}

/// Returns the path of a leaf that occurs more often in one value than in the other.
pub(super) fn first_unmatched_leaf(left: &[u8], right: &[u8]) -> Option<String> {
    let surplus = count_surplus(left, right).ok()?;
    let surplus_of = |leaf: &Leaf| surplus.get(leaf).copied().unwrap_or(0);
    find_leaf(left, |leaf| surplus_of(leaf) > 0).or_else(|| find_leaf(right, |leaf| surplus_of(leaf) < 0))
}

/// How much more often each leaf occurs in `left` than in `right`. No count is zero.
fn count_surplus(left: &[u8], right: &[u8]) -> Result<BTreeMap<Leaf, i64>> {
    let mut counts = BTreeMap::<Leaf, i64>::new();
    for (value, sign) in [(left, 1), (right, -1)] {
        walk_value(&mut Reader::new(value), Path::default(), 0, &mut |leaf, count| {
            *counts.entry(leaf).or_default() += sign * count;
            Ok(())
        })?;
    }
    counts.retain(|_, count| *count != 0);
    Ok(counts)
}

fn hash_leaves(value: &[u8]) -> Result<u64> {
    let mut sum = 0_u64;
    walk_value(&mut Reader::new(value), Path::default(), 0, &mut |leaf, count| {
        sum = sum.wrapping_add(leaf.hash(count));
        Ok(())
    })?;
    Ok(sum)
}

/// Returns the path of the first wanted leaf in a well-formed value.
fn find_leaf(value: &[u8], is_wanted: impl Fn(&Leaf) -> bool) -> Option<String> {
    // An error ends the walk, and collects the path as it propagates.
    let stop_if_wanted = &mut |leaf, _| if is_wanted(&leaf) { Err(EncodingError::new("found")) } else { Ok(()) };
    walk_value(&mut Reader::new(value), Path::default(), 0, stop_if_wanted).err().map(EncodingError::into_path)
}

/// Reads one value, and visits its leaves. An error of `visit` gets the leaf's position.
fn walk_value(reader: &mut Reader<'_>, path: Path, depth: usize, visit: LeafVisitor<'_>) -> Result {
    if depth > MAX_DEPTH {
        return Err(EncodingError::too_deep(MAX_DEPTH));
    }
    let item = reader.read_item()?;
    visit(Leaf { path, content: LeafContent::from_item(item) }, 1)?;
    match item {
        Item::Some => walk_value(reader, path, depth + 1, visit)?,
        Item::Bytes(bytes) | Item::ByteArray(bytes) => walk_bytes(bytes, path, visit)?,
        Item::Array(len) => {
            for index in 0..len {
                walk_value(reader, path, depth + 1, visit)
                    .map_err(|error| error.prepend_path(&format!("[{index}]")))?;
            }
        }
        Item::Map(len) => {
            for _ in 0..len {
                let key = reader.remaining;
                walk_entry(reader, path, depth + 1, visit).map_err(|error| error.prepend_path(&key_segment(key)))?;
            }
        }
        _ => {}
    }
    Ok(())
}

/// A text key may be the name of a field, so it is only part of the path. Any other key also has leaves.
fn walk_entry(reader: &mut Reader<'_>, parent: Path, depth: usize, visit: LeafVisitor<'_>) -> Result {
    let mut last_key_hash = 0_u64;
    let mut after_key = Reader::new(reader.remaining);
    if let Item::Text(name) = after_key.read_item()? {
        last_key_hash = LeafContent::from_text(name).hash;
        *reader = after_key;
    } else {
        walk_value(reader, parent, depth, &mut |leaf, count| {
            last_key_hash = last_key_hash.wrapping_add(leaf.hash(count));
            visit(leaf, count)
        })?;
    }
    let path = Path {
        keys_hash: combine_hashes(parent.keys_hash, last_key_hash),
        parent_hash: parent.keys_hash,
        last_key_hash,
    };
    walk_value(reader, path, depth, visit)
}

/// Visits bytes like the elements of an array, in at most 256 calls.
fn walk_bytes(bytes: &[u8], path: Path, visit: LeafVisitor<'_>) -> Result {
    let leaf_of = |byte: u8| Leaf { path, content: LeafContent::from_item(Item::Unsigned(byte.into())) };
    if bytes.len() <= BYTE_VALUES {
        for byte in bytes {
            visit(leaf_of(*byte), 1)?;
        }
        return Ok(());
    }

    let mut counts = [0; BYTE_VALUES];
    for byte in bytes {
        counts[usize::from(*byte)] += 1;
    }
    for (byte, count) in (0..=u8::MAX).zip(counts) {
        if count > 0 {
            visit(leaf_of(byte), count)?;
        }
    }
    Ok(())
}

impl Leaf {
    /// The term of `count` such leaves in a sum of hashes.
    fn hash(&self, count: i64) -> u64 {
        combine_hashes(self.path.keys_hash, self.content.hash).wrapping_mul(count.cast_unsigned())
    }
}

impl LeafContent {
    fn new(kind: ContentKind, bytes: &[u8], is_empty: bool) -> Self {
        Self { hash: extend_hash(kind as u64, bytes), kind, is_empty }
    }

    fn from_item(item: Item<'_>) -> Self {
        match item {
            Item::None | Item::Unit => Self::new(ContentKind::Nothing, &[], true),
            Item::Bool(value) => Self::new(ContentKind::Bool, &[value.into()], !value),
            Item::Unsigned(value) => Self::new(ContentKind::Unsigned, &value.to_le_bytes(), value == 0),
            Item::Negative(value) => Self::new(ContentKind::Negative, &value.to_le_bytes(), false),
            Item::F32(value) => Self::from_float(value.into()),
            Item::F64(value) => Self::from_float(value),
            Item::Text(text) => Self::from_text(text),
            Item::Some => Self::new(ContentKind::Container, b"some", false),
            Item::Array(_) | Item::Bytes(_) | Item::ByteArray(_) => Self::new(ContentKind::Container, b"array", true),
            Item::Map(_) => Self::new(ContentKind::Container, b"map", true),
        }
    }

    fn from_text(text: &str) -> Self {
        Self::new(ContentKind::Text, text.as_bytes(), text.is_empty())
    }

    fn from_float(value: f64) -> Self {
        let integer = value as i128;
        if integer as f64 != value {
            return Self::new(ContentKind::Fraction, &value.to_le_bytes(), false);
        }
        match u128::try_from(integer) {
            Ok(unsigned) => Self::from_item(Item::Unsigned(unsigned)),
            Err(_) => Self::from_item(Item::Negative(integer)),
        }
    }
}
