//! Tests of the round trip, of changed types and of hostile input.

#![allow(clippy::disallowed_types, reason = "applications use hash maps")]

mod hand_written;

use core::fmt::Debug;
use core::net::IpAddr;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use proptest::collection::{btree_map, hash_map, hash_set, vec};
use proptest::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    decode, decode_command, decode_lossless, encode, encode_checked, encode_command, encode_deterministic,
    first_difference,
};

macro_rules! serde_types {
    ($($item:item)*) => {$(
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        $item
    )*};
}

serde_types! {
    struct Job {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        priority: Option<u32>,
        nested: Option<Option<Option<()>>>,
        json: Option<Value>,
        address: IpAddr,
        body: Vec<u8>,
        blob: bytes::Bytes,
        labels: HashSet<u8>,
        by_pair: HashMap<(i64, bool), Result<char, ()>>,
    }

    struct Flattened {
        #[serde(flatten)]
        job: Job,
        #[serde(flatten)]
        rest: HashMap<String, Value>,
    }

    #[serde(tag = "type")]
    enum Internal<T> { Unit, Holds { value: T } }

    #[serde(tag = "t", content = "c")]
    enum Adjacent<T> { Unit, Holds(T) }

    #[serde(untagged)]
    enum Untagged<A, B> { First(A), Second(B) }

    enum External { Unit, Newtype(()), Tuple(u8, i8), Struct { b: u8, a: u8 } }

    struct List(Option<Box<List>>);
}

fn arbitrary_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        any::<char>().prop_map(|letter| letter.to_string().into()),
    ];
    leaf.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(Value::from),
            btree_map(arbitrary_key(), inner, 0..3).prop_map(Value::from_iter)
        ]
    })
}

fn arbitrary_key() -> impl Strategy<Value = String> {
    (0..200).prop_map(|number| format!("k{number}"))
}

prop_compose! {
    fn arbitrary_job()(
        (priority, address, body) in any::<(Option<u32>, IpAddr, Vec<u8>)>(),
        nested in any::<Option<Option<Option<()>>>>(),
        json in proptest::option::of(arbitrary_json()),
        labels in hash_set(any::<u8>(), 0..30),
        by_pair in hash_map(any::<(i64, bool)>(), any::<Result<char, ()>>(), 0..30),
    ) -> Job {
        Job { priority, nested, json, address, blob: body.clone().into(), body, labels, by_pair }
    }
}

#[track_caller]
fn assert_round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T) {
    let bytes = encode_checked(value).unwrap();
    let decoded: T = decode_lossless(&bytes).unwrap();
    assert_eq!(decoded, *value);
}

#[track_caller]
fn assert_fails<T: Debug>(result: Result<T, super::EncodingError>, expected: &str) {
    let message = result.unwrap_err().to_string();
    assert!(message.contains(expected), "{message}");
}

fn decode_as_new_type<New: Serialize + DeserializeOwned>(old: &Value) -> Result<New, super::EncodingError> {
    decode_lossless(&encode(old).unwrap())
}

proptest! {
    #![proptest_config(quorumscope_base::property_config!(128))]

    #[test]
    fn values_survive_in_every_representation(
        job in arbitrary_job(),
        rest in hash_map(arbitrary_key(), arbitrary_json(), 0..4),
    ) {
        assert_round_trip(&job);
        assert_round_trip(&[Internal::Unit, Internal::Holds { value: job.clone() }]);
        assert_round_trip(&Untagged::<u8, _>::Second(job.clone()));
        assert_round_trip(&Flattened { job, rest });
    }

    #[test]
    fn wide_integers_survive(unsigned: u128, signed: i128, shift in 0..128) {
        let numbers = (unsigned >> shift, signed >> shift, u128::MAX >> shift, i128::MIN >> shift);
        assert_round_trip(&[Adjacent::Unit, Adjacent::Holds(numbers)]);
    }

    #[test]
    fn floats_keep_their_bits(random_bits: u64) {
        for bits in [random_bits, random_bits | f64::INFINITY.to_bits(), f64::NAN.to_bits(), (-0.0_f64).to_bits()] {
            let narrow_bits = (bits >> 32) as u32;
            let bytes = encode_checked(&(f64::from_bits(bits), f32::from_bits(narrow_bits))).unwrap();
            let (wide, narrow): (f64, f32) = decode_lossless(&bytes).unwrap();
            assert_eq!((wide.to_bits(), narrow.to_bits()), (bits, narrow_bits));
        }
    }

    #[test]
    fn hash_set_is_written_in_iteration_order(set in hash_set(any::<i16>(), 0..40)) {
        assert_eq!(decode(&encode_checked(&set).unwrap()), Ok(Vec::from_iter(set)));
    }

    /// A state must be able to save any command that a Byzantine voter gets past the decoder.
    #[test]
    fn corrupt_command_is_rejected_or_valid(
        job in arbitrary_job(),
        edits in vec(any::<(prop::sample::Index, u8)>(), 8),
    ) {
        let original = encode(&job).unwrap();
        for (position, byte) in edits {
            let mut corrupt = original.clone();
            *position.get_mut(&mut corrupt) = byte;
            assert_eq!(first_difference(&original, &corrupt).is_some(), original != corrupt);
            if let Ok(job) = decode_command::<Job>(&corrupt) {
                assert_round_trip(&job);
            }
            assert!(decode::<Job>(&original[..position.index(original.len())]).is_err());
        }
    }
}

/// Stored data and signed checkpoints depend on these bytes.
#[test]
fn format_is_stable() {
    let variants = [External::Unit, External::Newtype(()), External::Tuple(1, -1), External::Struct { b: 1, a: 2 }];
    let expected = b"\x84\x64Unit\xa1\x67Newtype\xf7\xa1\x65Tuple\x82\x01\x20\xa1\x66Struct\xa2\x61b\x01\x61a\x02";
    assert_eq!(encode_checked(&variants).unwrap(), expected);
    assert_eq!(encode(&[None, Some(None), Some(Some(1))]).unwrap(), b"\x83\xf6\xd8\x7a\xf6\x01");
    assert_eq!(encode(&vec![255_u8, 0]).unwrap(), b"\xd8\x40\x42\xff\x00");
}

#[test]
fn value_that_decodes_differently_is_rejected() {
    serde_types! {
        struct Retry {
            #[serde(skip_deserializing)]
            attempts: u32,
        }
        struct UserId(u64);
        struct GroupId(u64);
    }
    assert_fails(
        encode_checked(&[Retry { attempts: 0 }, Retry { attempts: 3 }]),
        "at `[1].attempts`, the value changes",
    );

    assert_fails(encode_checked(&[Untagged::<u32, u64>::Second(5)]), "another variant");
    assert_fails(encode_checked(&[Untagged::<UserId, _>::Second(GroupId(5))]), "another variant");
    assert_fails(encode_checked(&Untagged::<u64, u64>::Second(5)), "another variant");
    assert_fails(encode_checked(&Internal::Holds { value: 1_u128 }), "u128 is not supported");
    assert_round_trip(&Cow::Borrowed("text"));
}

#[test]
fn deterministic_encoding_names_hash_table() {
    serde_types! {
        struct Hidden<T> {
            #[serde(flatten)]
            labels: T,
        }
    }
    let empty = BTreeMap::from([(7, Internal::Holds { value: HashSet::<u8>::new() })]);
    assert_fails(encode_deterministic(&empty), "at `[7].value`, a collection has no fixed order");
    assert_fails(encode_deterministic(&HashMap::<u8, u8>::new()), "use a `BTreeMap`");

    let labels = || (0..40).map(|number| (format!("k{number}"), number));
    assert_fails(encode_deterministic(&[Hidden { labels: labels().collect::<HashMap<_, _>>() }]), "at `[0].k");
    let sorted = Hidden { labels: labels().collect::<BTreeMap<_, _>>() };
    assert_eq!(encode_deterministic(&sorted), encode(&sorted));
}

serde_types! {
    #[derive(Default)]
    #[serde(default)]
    struct Queue {
        #[serde(alias = "jobs")]
        count: u64,
        #[serde(alias = "next", skip_serializing_if = "Vec::is_empty")]
        children: Vec<Queue>,
        owner: Option<Owner>,
        state: State,
        load: f32,
        workers: BTreeSet<u32>,
    }

    struct Owner {
        id: u8,
    }

    #[derive(Default)]
    enum State {
        #[serde(alias = "Active")]
        Running,
        #[default]
        #[serde(other)]
        Unknown,
    }
}

#[test]
fn compatible_type_reads_old_data() {
    let old = json!({ "jobs": 20, "next": [{ "children": [] }], "state": "Active", "load": 0.5, "workers": [2, 1] });
    let queue: Queue = decode_as_new_type(&old).unwrap();
    assert_eq!(queue.count, 20);
    assert_eq!(queue.state, State::Running);
    assert_eq!(queue.children.len(), 1);

    // serde does not reveal here whether the variant was read through its alias or through `other`.
    let mut tagged = json!({ "type": "Holds", "value": old });
    assert_fails(decode_as_new_type::<Internal<Queue>>(&tagged), "at `.value.state`");
    tagged["value"]["state"] = "Running".into();
    assert_eq!(decode_as_new_type(&tagged), Ok(Internal::Holds { value: queue.clone() }));
    assert_eq!(decode_as_new_type(&json!(vec![old; 100])), Ok(vec![queue; 100]));
}

#[test]
fn alias_works_for_any_number_of_distinct_records() {
    serde_types! {
        #[derive(Eq, Hash)]
        struct Item {
            #[serde(alias = "name")]
            title: u64,
            #[serde(flatten)]
            labels: BTreeMap<String, u64>,
        }
    }
    let old: Value = (0..1_000).map(|name| json!({ "name": name, format!("label-{name}"): 1 })).collect();
    assert_eq!(decode_as_new_type::<Vec<Item>>(&old).unwrap()[999].title, 999);
    assert_eq!(decode_as_new_type::<HashSet<Item>>(&old).unwrap().len(), 1_000);
}

#[test]
fn new_field_does_not_enter_old_flattened_map() {
    serde_types! {
        struct Old<Rest> {
            name: u64,
            #[serde(flatten)]
            rest: Rest,
        }
        struct New<Rest> {
            name: u64,
            stock: u64,
            #[serde(flatten)]
            rest: Rest,
        }
    }
    let rest = BTreeMap::from([("label".to_owned(), 0_u64)]);
    let convert = |stock| super::drop_new_fields::<_, Vec<Old<_>>>(&vec![New { name: 0, stock, rest: rest.clone() }]);
    assert_eq!(convert(0), Ok(vec![Old { name: 0, rest: rest.clone() }]));
    assert_fails(convert(5), "the new field `.stock` is not empty");

    // A flattened struct ignores the field.
    let converted = super::drop_new_fields(&New { name: 1, stock: 5, rest: Owner { id: 0 } });
    assert_eq!(converted, Ok(Old { name: 1, rest: Owner { id: 0 } }));
}

#[test]
fn keys_that_become_equal_are_rejected() {
    for balance in [0, 5, 900] {
        for equal_key in ["::a", "0::a"] {
            assert_fails(
                decode_as_new_type::<BTreeMap<IpAddr, u64>>(&json!({ "::A": balance, equal_key: 900 })),
                "would drop",
            );
        }
    }
    assert_eq!(decode_as_new_type::<BTreeMap<IpAddr, u64>>(&json!({ "::A": 5, "::B": 900 })).unwrap().len(), 2);
}

#[test]
fn long_byte_array_widens_but_loses_nothing() {
    let stored = encode(&vec![7_u8; 300]).unwrap();
    assert_eq!(decode_lossless(&stored), Ok(vec![7_u16; 300]));
    assert_fails(decode_lossless::<BTreeSet<u8>>(&stored), "would drop");
}

#[test]
fn type_that_drops_old_data_is_rejected() {
    let losses = [
        (json!({ "total": 20 }), ".total`"),
        (json!({ "next": [{}, { "total": 20 }] }), ".next[1].total`"),
        (json!({ "children": [{ "jobs": 1 }, { "owner": { "id": 1, "jobs": 1 } }] }), ".children[1].owner.jobs`"),
        (json!({ "state": "Paused" }), ".state`"),
        (json!({ "load": 0.1 }), ".load`"),
        (json!({ "load": 16_777_217 }), ".load`"),
        (json!({ "workers": [1, 1] }), ".workers[0]`"),
    ];
    for (old, path) in losses {
        decode::<Queue>(&encode(&old).unwrap()).unwrap();
        assert_fails(decode_as_new_type::<Queue>(&old), path);
        assert_fails(decode_as_new_type::<Internal<Queue>>(&json!({ "type": "Holds", "value": old })), path);
    }

    assert_fails(decode_as_new_type::<Owner>(&json!([1])), "would drop or change");
    assert_fails(decode_as_new_type::<(u8,)>(&json!([1, 2])), "more elements");
    assert_fails(decode_as_new_type::<Queue>(&json!({ "owner": {} })), "at `.owner`, the field `id` is missing");
}

/// No honest node proposes this command. A state that stored it could not be saved, which would stop all nodes.
#[test]
fn forged_command_without_round_trip_is_rejected() {
    serde_types! {
        struct Push {
            #[serde(skip_serializing_if = "Vec::is_empty")]
            labels: Vec<String>,
        }
    }
    assert_fails(encode_command(&Push { labels: Vec::new() }), "`labels` is missing");
    assert_fails(decode_command::<Push>(&encode(&json!({ "labels": [] })).unwrap()), "`labels` is missing");
}

#[test]
fn command_drops_empty_field_unless_default_replaces_it() {
    serde_types! {
        struct Retry {
            #[serde(default = "default_attempts")]
            attempts: u8,
        }
    }

    fn default_attempts() -> u8 {
        3
    }

    let decode_retry = |fields: Value| decode_command::<Retry>(&encode(&fields).unwrap());
    assert_eq!(decode_retry(json!({ "attempts": 1, "delay": 0 })), Ok(Retry { attempts: 1 }));
    assert_fails(decode_retry(json!({ "attempts": 1, "delay": 5 })), ".delay`");
    assert_fails(decode_retry(json!({ "retries": 0 })), ".retries`");
}

#[test]
fn nesting_is_limited() {
    let nested_maps = |depth| (0..depth).fold(Value::Null, |inner, _| Value::from_iter([("a", inner)]));
    assert_round_trip(&Untagged::<u8, _>::Second(nested_maps(256)));
    assert_fails(encode(&nested_maps(257)), "more than 256 levels");

    // Commands have a lower limit.
    encode_command(&nested_maps(128)).unwrap();
    assert_fails(encode_command(&nested_maps(129)), "more than 128 levels");
    assert_fails(decode_command::<Value>(&encode(&nested_maps(129)).unwrap()), "more than 128 levels");

    // The headers of an array with one element, of a map with one key, and of `Some`.
    for header in [&b"\x81"[..], b"\xa1\x61a", b"\xd8\x7a"] {
        assert_fails(decode::<Value>(&header.repeat(100_000)), "more than 256 levels");
    }

    // This type recurses without consuming input.
    assert_fails(decode::<List>(&[0]), "more than 256 levels");
}

/// `SmallVec` reserves whatever length it is given.
#[test]
fn forged_length_reserves_no_memory() {
    // The initial byte is followed by a huge 64-bit length.
    let forged_header = |initial_byte: u8| [initial_byte, 0x0f, 0, 0, 0, 0, 0, 0, 0];
    let [byte_string, text_string, array, map] = [0x5b_u8, 0x7b, 0x9b, 0xbb];
    assert_fails(decode::<smallvec::SmallVec<u64, 1>>(&forged_header(array)), "truncated");
    for initial_byte in [byte_string, text_string, array, map] {
        assert_fails(decode::<Value>(&forged_header(initial_byte)), "truncated");
    }
}

#[test]
fn first_difference_names_the_path() {
    let differing_path =
        |left: Value, right: Value| first_difference(&encode(&left).unwrap(), &encode(&right).unwrap());
    let queue_with = |worker| json!({ "id": 1, "jobs": [0, { "worker": worker }] });
    assert_eq!(differing_path(queue_with("a"), queue_with("a")), None);
    assert_eq!(differing_path(queue_with("a"), queue_with("b")).unwrap(), ".jobs[1].worker");
    assert_eq!(differing_path(json!([1]), json!([1, 2])).unwrap(), "[1]");
    assert_eq!(differing_path(json!({ "b": 1 }), json!({ "a": 1, "b": 1 })).unwrap(), ".a");
    assert_eq!(first_difference(b"\x81\x01 other", b"\x81\x02 format").unwrap(), ".");
}
