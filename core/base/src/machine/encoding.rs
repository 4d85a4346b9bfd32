//! The encoding of an application's commands, outputs and snapshots.
//!
//! The format is CBOR (RFC 8949), with the names of fields and variants. Struct fields, maps and sets are sorted by
//! their bytes (§4.2.1), so equal `HashMap`s have equal bytes, and the order of declarations does not matter. An
//! `IndexMap` and a `serde_json::Value` keep their own order.
//!
//! | Rust | CBOR |
//! | --- | --- |
//! | `None`; `()` | `null`; `undefined` |
//! | `Some(x)` | `x`, with tag 122 if `x` is `None`, `()` or has that tag |
//! | enum variant | its name, or a map from its name to its contents |
//! | `Vec<u8>` | a byte string with tag 64 (RFC 8746) |
//! | `IpAddr`, `Uuid` | the human-readable form, which serde assumes inside `flatten`, `tag` and `untagged` |
//!
//! The crate cbor4ii reads and writes the items. Its own serde mapping is not used, because it neither sorts nor
//! distinguishes `Some(None)` from `None`.
//!
//! # Examples
//!
//! ```
//! # use quorumscope_base::machine::encoding;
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
pub(super) use order::Order;
use serializer::{Encoded, Encoder};

/// Commands have a lower nesting limit, so that a state which stores an accepted command can still be saved.
const MAX_COMMAND_DEPTH: usize = MAX_DEPTH / 2;

/// Enough for most commands and outputs.
const TYPICAL_BYTES: usize = 256;

/// A hash map with two entries repeats its order about every second time, but never this often in a row.
const ORDER_PROBES: u32 = 64;

/// Encodes a value. Use [`encode_checked`] for bytes that will be decoded again.
///
/// # Errors
/// Fails if the value's `Serialize` fails, or if the value is nested more than 256 levels deep.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, EncodingError> {
    Ok(Encoder::new(MAX_DEPTH, TYPICAL_BYTES).encode(value)?.bytes)
}

/// Encodes a value, and verifies that the bytes decode to the same value.
///
/// The two values are compared by what their `Serialize` reveals. That excludes fields with `#[serde(skip)]`, and the
/// variant of a nested `untagged` enum if two variants have the same fields and types.
///
/// # Errors
/// Fails if [`encode`] or [`decode`] fails, or if the decoded value differs.
pub fn encode_checked<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, EncodingError> {
    encode_checked_within(value, MAX_DEPTH)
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
/// The type may have new variants, new fields with a default, wider numbers, and new names with an `alias`.
///
/// # Errors
/// Fails if [`decode`] fails, or if the type drops a field, a variant or an element, or rounds a number.
pub fn decode_lossless<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<T, EncodingError> {
    decode_lossless_within(bytes, MAX_DEPTH, false)
}

/// [`encode_checked`] with the nesting limit of commands.
pub(super) fn encode_command<T: Serialize + DeserializeOwned>(command: &T) -> Result<Vec<u8>, EncodingError> {
    encode_checked_within(command, MAX_COMMAND_DEPTH)
}

/// [`decode_lossless`] with the nesting limit of commands. It ignores a newer release's field while that is empty.
pub(super) fn decode_command<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<T, EncodingError> {
    decode_lossless_within(bytes, MAX_COMMAND_DEPTH, true)
}

fn encode_checked_within<T>(value: &T, max_depth: usize) -> Result<Vec<u8>, EncodingError>
where
    T: Serialize + DeserializeOwned,
{
    let original = Encoder::new(max_depth, TYPICAL_BYTES).encode(value)?;
    let decoded: T = decode(&original.bytes)?;
    let copy = Encoder::new(max_depth, original.bytes.len()).encode(&decoded)?;
    if let Some(path) = first_difference(&original.bytes, &copy.bytes) {
        let reason = "the value changes when it is encoded and decoded; check its serde attributes";
        return Err(EncodingError::new(reason).inside(&path));
    }
    // A borrowed `Cow` is decoded as an owned one, which is the same value.
    let is_other_variant =
        discriminant(value) != discriminant(&decoded) && !type_name::<T>().starts_with("alloc::borrow::Cow<");
    if is_other_variant || original.type_hash != copy.type_hash {
        return Err(EncodingError::new("an `untagged` enum is decoded as another variant; give the enum a tag"));
    }
    drop(decoded);
    if original.key_orders != copy.key_orders {
        check_order_is_arbitrary(value, &original, &copy)?;
    }
    Ok(original.bytes)
}

/// Fails if sorting has changed a map whose order is meaningful.
///
/// `flatten` hides a map's type. Only behaviour distinguishes an `IndexMap` from a `HashMap` there: the former always
/// returns its entries in the order in which they were decoded.
fn check_order_is_arbitrary<T>(value: &T, original: &Encoded, copy: &Encoded) -> Result<(), EncodingError>
where
    T: Serialize + DeserializeOwned,
{
    let unsorted = Encoder::new(MAX_DEPTH, TYPICAL_BYTES).keep_unknown_order().encode(value)?.bytes;
    let mut suspects = original.key_orders.clone();
    suspects.retain(|name, order| copy.key_orders.get(name) != Some(order));
    for _ in 0..ORDER_PROBES {
        if suspects.is_empty() {
            break;
        }
        let probe = reencode::<T>(&unsorted)?;
        suspects.retain(|name, order| probe.key_orders.get(name) == Some(order));
    }
    match suspects.keys().next() {
        None => Ok(()),
        Some(name) => Err(EncodingError::new(format_args!(
            "a map would lose its order; use a `Vec` of pairs, or an `IndexMap` without `flatten`, in `{name}`"
        ))),
    }
}

fn decode_lossless_within<T>(bytes: &[u8], max_depth: usize, is_command: bool) -> Result<T, EncodingError>
where
    T: Serialize + DeserializeOwned,
{
    let value = decode(bytes)?;
    let kept = Encoder::new(max_depth, bytes.len()).encode(&value)?.bytes;
    if kept != bytes {
        let gives_same_value = |altered: &[u8]| reencode::<T>(altered).is_ok_and(|encoded| encoded.bytes == kept);
        compare::check_nothing_lost(bytes, &kept, is_command, &gives_same_value)?;
        // A Byzantine voter may have skipped this check, and a state that stores the command must still be saved.
        if is_command {
            encode_checked_within(&value, max_depth)?;
        }
    }
    Ok(value)
}

fn reencode<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<Encoded, EncodingError> {
    Encoder::new(MAX_DEPTH, bytes.len()).encode(&decode::<T>(bytes)?)
}
