//! Nested values with hand-written `Serialize` and `Deserialize` are returned unchanged, or are rejected.

use std::collections::{BTreeMap, HashMap, HashSet};

use proptest::collection::{btree_map, hash_map, hash_set, vec};
use proptest::prelude::*;
use serde::de::{MapAccess, Visitor};
use serde::ser::{SerializeMap as _, SerializeSeq as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{
    arbitrary_key, assert_fails, assert_round_trip, decode_lossless, encode, encode_checked, encode_deterministic,
};

type Table = HashMap<String, Tree>;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Tree {
    Number(i64),
    Optional(Option<Option<()>>),
    Set(HashSet<u8>),
    List(Vec<Tree>),
    Sorted(BTreeMap<String, Tree>),
    Hashed(Table),
    Linked(LinkedMap),
    FlatLinked {
        #[serde(flatten)]
        entries: LinkedMap,
    },
    FlatHashed {
        #[serde(flatten)]
        entries: Table,
    },
    Columns(#[serde(serialize_with = "write_columns", deserialize_with = "read_columns")] Table),
    Collected(#[serde(serialize_with = "write_collected", deserialize_with = "read_columns")] Table),
    Rows(#[serde(serialize_with = "write_rows", deserialize_with = "read_rows")] Table),
    // The remaining variants have a bug.
    Reversed(#[serde(deserialize_with = "read_reversed")] Vec<Tree>),
    Truncated(#[serde(deserialize_with = "read_truncated")] Vec<Tree>),
    Swapped(#[serde(deserialize_with = "read_swapped")] (u8, u8)),
}

/// A map in insertion order, like an LRU cache.
#[derive(Clone, Debug, PartialEq)]
struct LinkedMap(Vec<(String, Tree)>);

impl Serialize for LinkedMap {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.0.len()))?;
        for (key, value) in &self.0 {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for LinkedMap {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for LinkedMap {
    type Value = Self;

    fn expecting(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(entry) = map.next_entry()? {
            self.0.push(entry);
        }
        Ok(self)
    }
}

struct Column<I>(I);

impl<I: Iterator<Item: Serialize> + Clone> Serialize for Column<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.clone())
    }
}

fn write_columns<S: Serializer>(table: &Table, serializer: S) -> Result<S::Ok, S::Error> {
    (Column(table.keys()), Column(table.values())).serialize(serializer)
}

fn write_collected<S: Serializer>(table: &Table, serializer: S) -> Result<S::Ok, S::Error> {
    (Vec::from_iter(table.keys()), Vec::from_iter(table.values())).serialize(serializer)
}

fn write_rows<S: Serializer>(table: &Table, serializer: S) -> Result<S::Ok, S::Error> {
    let mut rows = serializer.serialize_seq(None)?;
    for row in table {
        rows.serialize_element(&row)?;
    }
    rows.end()
}

fn read_columns<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Table, D::Error> {
    let (keys, values) = <(Vec<String>, Vec<Tree>)>::deserialize(deserializer)?;
    Ok(keys.into_iter().zip(values).collect())
}

fn read_rows<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Table, D::Error> {
    Vec::<(String, Tree)>::deserialize(deserializer).map(Table::from_iter)
}

fn read_reversed<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Tree>, D::Error> {
    Ok(Vec::deserialize(deserializer)?.into_iter().rev().collect())
}

fn read_truncated<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Tree>, D::Error> {
    Ok(Vec::deserialize(deserializer)?.into_iter().take(2).collect())
}

fn read_swapped<'de, D: Deserializer<'de>>(deserializer: D) -> Result<(u8, u8), D::Error> {
    <(u8, u8)>::deserialize(deserializer).map(|(first, second)| (second, first))
}

fn correct_leaf() -> impl Strategy<Value = Tree> {
    prop_oneof![
        any::<i64>().prop_map(Tree::Number),
        any::<Option<Option<()>>>().prop_map(Tree::Optional),
        hash_set(any::<u8>(), 0..4).prop_map(Tree::Set),
    ]
}

fn any_leaf() -> impl Strategy<Value = Tree> {
    let numbers = || vec(any::<i64>().prop_map(Tree::Number), 0..4);
    prop_oneof![
        6 => correct_leaf(),
        1 => numbers().prop_map(Tree::Reversed),
        1 => numbers().prop_map(Tree::Truncated),
        1 => any::<(u8, u8)>().prop_map(Tree::Swapped),
    ]
}

fn tree_with_leaves(leaf: impl Strategy<Value = Tree> + 'static) -> impl Strategy<Value = Tree> {
    leaf.prop_recursive(3, 24, 3, |inner| {
        let table = || hash_map(arbitrary_key(), inner.clone(), 0..4);
        let linked_map = || vec((arbitrary_key(), inner.clone()), 0..4).prop_map(LinkedMap);
        prop_oneof![
            vec(inner.clone(), 0..4).prop_map(Tree::List),
            btree_map(arbitrary_key(), inner.clone(), 0..4).prop_map(Tree::Sorted),
            table().prop_map(Tree::Hashed),
            linked_map().prop_map(Tree::Linked),
            linked_map().prop_map(|entries| Tree::FlatLinked { entries }),
            table().prop_map(|entries| Tree::FlatHashed { entries }),
            table().prop_map(Tree::Columns),
            table().prop_map(Tree::Collected),
            table().prop_map(Tree::Rows),
        ]
    })
}

proptest! {
    #![proptest_config(quorumscope_base::property_config!(128))]

    #[test]
    fn correct_value_is_returned_unchanged(value in tree_with_leaves(correct_leaf())) {
        assert_round_trip(&value);
    }

    #[test]
    fn value_is_rejected_exactly_if_it_would_change(value in tree_with_leaves(any_leaf())) {
        let is_unchanged = decode_lossless(&encode(&value).unwrap()).as_ref() == Ok(&value);
        assert_eq!(encode_checked(&value).is_ok(), is_unchanged);
    }
}

fn balances() -> Vec<(String, Tree)> {
    vec![("bob".into(), Tree::Number(5)), ("ann".into(), Tree::Number(900))]
}

#[test]
fn map_written_as_two_columns_keeps_its_pairs() {
    let bank = Tree::Columns(Table::from_iter(balances()));
    assert_round_trip(&bank);
    assert_fails(encode_deterministic(&bank), "at `.Columns[0]`, a collection has no fixed order");
}

#[test]
fn linked_map_keeps_its_order() {
    for cache in [Tree::Linked(LinkedMap(balances())), Tree::FlatLinked { entries: LinkedMap(balances()) }] {
        assert_eq!(decode_lossless(&encode_deterministic(&cache).unwrap()), Ok(cache));
    }
}

#[test]
fn reversed_list_is_rejected_beside_hash_table() {
    let value = (Tree::Rows(Table::from_iter(balances())), Tree::Reversed(vec![Tree::Number(1), Tree::Number(2)]));
    assert_fails(encode_checked(&value), "decoding changes the order of a list");
}
