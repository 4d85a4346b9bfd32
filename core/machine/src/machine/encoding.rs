//! The encoding of an application's commands, outputs and snapshots.
//!
//! The format is CBOR (RFC 8949), with the names of fields and variants. Fields, elements and entries keep the order in
//! which the value writes them, so equal `HashMap`s may have different bytes. [`encode_deterministic`] rejects those.
//!
//! | Rust | CBOR |
//! | --- | --- |
//! | `None`; `()` | `null`; `undefined` |
//! | `Some(x)` | `x`, with tag 122 if `x` is `None`, `()` or has that tag |
//! | enum variant | its name, or a map from its name to its contents |
//! | `Vec<u8>` | a byte string with tag 64 (RFC 8746) |
//! | `IpAddr`, `Uuid` | the human-readable form, which serde assumes inside `flatten`, `tag` and `untagged` |
//!
//! The crate cbor4ii reads and writes the items. Its serde mapping is not used, nor is rmp-serde, because both
//! decode `Some(None)` as `None`. `docs/explanation/decisions/encoding.md` has the comparison.
//!
//! # Examples
//!
//! ```
//! # use quorumscope_machine::machine::encoding;
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Old {
//!     jobs: u64,
//! }
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Renamed {
//!     #[serde(default)]
//!     count: u64,
//! }
//!
//! let snapshot = encoding::encode_checked(&Old { jobs: 20 })?;
//! assert_eq!(encoding::decode_lossless::<Old>(&snapshot)?.jobs, 20);
//! assert!(encoding::decode_lossless::<Renamed>(&snapshot).is_err());
//! # Ok::<(), encoding::EncodingError>(())
//! ```

mod byte;
mod compare;
mod deserializer;
mod error;
mod item;
mod leaves;
mod order;
mod serializer;
#[cfg(test)]
mod tests;

use core::any::type_name;
use core::mem::discriminant;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use compare::first_difference;
pub use error::EncodingError;
use item::MAX_DEPTH;
use leaves::Allowances;
pub(super) use order::Order;
use serializer::{Encoded, Encoder, Fields};

/// Commands have a lower nesting limit, so that a state which stores an accepted command can still be saved.
const MAX_COMMAND_DEPTH: usize = MAX_DEPTH / 2;

/// The initial capacity of the output buffer, which is enough for most commands and outputs.
const INITIAL_CAPACITY_BYTES: usize = 256;

/// A hash map with two entries repeats its order about every second time, but never this often in a row.
const MAX_REPEATED_ORDERS: u32 = 64;

/// Encodes a value. Use [`encode_checked`] for bytes that will be decoded again.
///
/// # Errors
/// Fails if the value's `Serialize` fails, or if the value is nested more than 256 levels deep.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, EncodingError> {
    Ok(Encoder::new(MAX_DEPTH, INITIAL_CAPACITY_BYTES).encode(value)?.bytes)
}

/// Encodes a value, and verifies that the bytes decode to the same value.
///
/// The two values are compared by what their `Serialize` reveals. That excludes fields with `#[serde(skip)]`, and the
/// variant of a nested `untagged` enum if two variants have the same fields and types. The order of a hash table may
/// differ.
///
/// # Errors
/// Fails if [`encode`] or [`decode`] fails, or if the decoded value differs.
pub fn encode_checked<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, EncodingError> {
    encode_checked_within(value, MAX_DEPTH)
}

/// Like [`encode_checked`], for bytes that must be equal on all nodes, such as a snapshot under a Byzantine protocol.
///
/// # Errors
/// Also fails if the value contains a hash table, even an empty one. A table behind `flatten` or a hand-written loop is
/// found only if decoding changes its order. The error names the field.
pub fn encode_deterministic<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, EncodingError> {
    let original = Encoder::new(MAX_DEPTH, INITIAL_CAPACITY_BYTES).reject_hash_tables().encode(value)?;
    let copy = check_round_trip(value, &original, MAX_DEPTH)?;
    match first_difference(&original.bytes, &copy.bytes) {
        Some(path) => Err(EncodingError::unordered().prepend_path(&path)),
        None => Ok(original.bytes),
    }
}

/// Decodes a value that fills all of `bytes`. It ignores unknown fields, so use [`decode_lossless`] for stored data.
///
/// The bytes need not be trusted: memory use is proportional to their length, and recursion is limited.
///
/// # Errors
/// Fails if the bytes are not a value of this type, or are nested more than 256 levels deep.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, EncodingError> {
    deserializer::decode(bytes)
}

/// Decodes a value that another version of the type may have written, and verifies that no data is lost.
///
/// Every stored number, text and collection must appear again when the result is encoded. So the type may have new
/// variants, new fields with a default, wider numbers, and new names with an `alias`. Inside `flatten`, `tag` and
/// `untagged`, a tag or a unit variant must keep its stored name.
///
/// # Errors
/// Fails if [`decode`] fails, or if the type drops a field, a variant or an element, or rounds a number.
pub fn decode_lossless<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<T, EncodingError> {
    let is_command = false;
    decode_lossless_within(bytes, MAX_DEPTH, is_command)
}

/// [`encode_checked`] with the nesting limit of commands.
pub(super) fn encode_command<T: Serialize + DeserializeOwned>(command: &T) -> Result<Vec<u8>, EncodingError> {
    encode_checked_within(command, MAX_COMMAND_DEPTH)
}

/// [`decode_lossless`] with the nesting limit of commands. It ignores a newer release's field while that is empty.
pub(super) fn decode_command<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<T, EncodingError> {
    let is_command = true;
    decode_lossless_within(bytes, MAX_COMMAND_DEPTH, is_command)
}

/// Converts a value to a type that lacks some of its fields.
///
/// A flattened map of `Old` would take a new field beside it as an entry. Such a field is omitted if it is empty, and
/// is an error otherwise, because it cannot be distinguished from an entry that the new type has taken as that field.
pub(super) fn drop_new_fields<New, Old>(value: &New) -> Result<Old, EncodingError>
where
    New: Serialize + DeserializeOwned,
    Old: Serialize + DeserializeOwned,
{
    let encoder = |fields| Encoder::new(MAX_DEPTH, INITIAL_CAPACITY_BYTES).track_fields(fields);
    let complete = encoder(Fields::default()).encode(value)?;
    check_round_trip(value, &complete, MAX_DEPTH)?;
    let with_all_fields: Old = decode(&complete.bytes)?;
    if !complete.fields.is_some_and(|fields| fields.has_flattened_struct) {
        return Ok(with_all_fields);
    }

    let old_fields = encoder(Fields::default()).encode(&with_all_fields)?.fields.unwrap_or_default();
    let reduced = encoder(Fields::only(old_fields.seen)).encode(value)?;
    let with_old_fields: Old = decode(&reduced.bytes)?;
    if let Some(field) = reduced.fields.and_then(|fields| fields.omitted_value)
        && differing_path(&with_all_fields, &with_old_fields)?.is_some()
    {
        return Err(EncodingError::new(format_args!(
            "the new field `{field}` is not empty, and would become an entry of the flattened map beside it"
        )));
    }
    Ok(with_old_fields)
}

/// Returns the path at which two values differ in more than the order of their collections.
pub(super) fn differing_path<T: Serialize>(left: &T, right: &T) -> Result<Option<String>, EncodingError> {
    let left = Encoder::new(MAX_DEPTH, INITIAL_CAPACITY_BYTES).encode(left)?;
    let right = Encoder::new(MAX_DEPTH, INITIAL_CAPACITY_BYTES).encode(right)?;
    Ok(changed_path(&left, &right))
}

/// The segment that a map's key adds to a path, such as `.worker` or `[3]`.
pub(super) fn path_segment<T: Serialize + ?Sized>(key: &T) -> String {
    item::key_segment(&encode(key).unwrap_or_default())
}

fn changed_path(left: &Encoded, right: &Encoded) -> Option<String> {
    if left.hash == right.hash { None } else { first_difference(&left.bytes, &right.bytes) }
}

fn encode_checked_within<T>(value: &T, max_depth: usize) -> Result<Vec<u8>, EncodingError>
where
    T: Serialize + DeserializeOwned,
{
    let original = Encoder::new(max_depth, INITIAL_CAPACITY_BYTES).encode(value)?;
    check_round_trip(value, &original, max_depth)?;
    Ok(original.bytes)
}

/// Verifies that `original` decodes to `value`, and returns the encoding of the decoded copy.
fn check_round_trip<T>(value: &T, original: &Encoded, max_depth: usize) -> Result<Encoded, EncodingError>
where
    T: Serialize + DeserializeOwned,
{
    let decoded: T = decode(&original.bytes)?;
    let copy = Encoder::new(max_depth, original.bytes.len()).encode(&decoded)?;
    if let Some(path) = changed_path(original, &copy) {
        let reason = "the value changes when it is encoded and decoded; check its serde attributes";
        return Err(EncodingError::new(reason).prepend_path(&path));
    }

    // A borrowed `Cow` is decoded as an owned one, which is the same value.
    let is_cow = type_name::<T>().starts_with("alloc::borrow::Cow<");
    let is_other_variant = discriminant(value) != discriminant(&decoded) && !is_cow;
    if is_other_variant || original.hash != copy.hash {
        return Err(EncodingError::new("an `untagged` enum is decoded as another variant; give the enum a tag"));
    }

    drop(decoded);
    if original.bytes != copy.bytes {
        check_order_is_arbitrary::<T>(original, &copy)?;
    }
    Ok(copy)
}

/// Fails if the type's own `Deserialize` has reordered a list.
///
/// A hand-written `Serialize` may present a hash table as a list. Unlike a reordered list, that one also differs between
/// two decoded copies.
fn check_order_is_arbitrary<T>(original: &Encoded, copy: &Encoded) -> Result<(), EncodingError>
where
    T: Serialize + DeserializeOwned,
{
    let mut reordered_types = copy.orders.clone();
    reordered_types.retain(|name, order| original.orders.get(name) != Some(order));
    for _ in 0..MAX_REPEATED_ORDERS {
        if reordered_types.is_empty() {
            break;
        }
        let decoded: T = decode(&original.bytes)?;
        let next_copy = Encoder::new(MAX_DEPTH, original.bytes.len()).encode(&decoded)?;
        reordered_types.retain(|name, order| next_copy.orders.get(name) == Some(order));
    }

    match reordered_types.keys().next() {
        None => Ok(()),
        Some(name) => Err(EncodingError::new(format_args!(
            "decoding changes the order of a list; make `Serialize` and `Deserialize` agree on the order of `{name}`"
        ))),
    }
}

fn decode_lossless_within<T>(bytes: &[u8], max_depth: usize, is_command: bool) -> Result<T, EncodingError>
where
    T: Serialize + DeserializeOwned,
{
    let value = decode(bytes)?;
    let reencoded = Encoder::new(max_depth, bytes.len()).encode(&value)?;
    if reencoded.bytes != bytes {
        let allowances = Allowances {
            may_drop_empty: is_command,
            skipped_fields: &reencoded.skipped_fields,
            declared_variants: &|| deserializer::declared_variants::<T>(bytes),
        };
        leaves::check_nothing_lost(bytes, &reencoded.bytes, &allowances)?;
        // A Byzantine voter may have skipped this check, and a state that stores the command must still be saved.
        if is_command {
            encode_checked_within(&value, max_depth)?;
        }
    }
    Ok(value)
}
