//! Serializes a map from names as a sorted list of pairs, for `#[serde(with = "name_map")]`.
//!
//! A `LiteMap` needs far less wasm code than a tree. The key-value store uses a tree, because it can have many more keys.

use litemap::LiteMap;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The values are boxed, so that an insertion moves only 32 bytes for each later element.
pub(super) type NameMap<V> = LiteMap<String, Box<V>>;

pub(super) fn serialize<V: Serialize, S: Serializer>(map: &NameMap<V>, serializer: S) -> Result<S::Ok, S::Error> {
    map.as_slice().serialize(serializer)
}

/// Fails unless the names are strictly increasing, so that a state has only one encoding.
pub(super) fn deserialize<'de, V: Deserialize<'de>, D: Deserializer<'de>>(input: D) -> Result<NameMap<V>, D::Error> {
    let pairs = Vec::<(String, Box<V>)>::deserialize(input)?;
    if !pairs.is_sorted_by(|(name, _), (next_name, _)| name < next_name) {
        return Err(D::Error::custom("the names are not sorted"));
    }
    Ok(LiteMap::from_sorted_store_unchecked(pairs))
}
