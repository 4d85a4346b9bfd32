//! Fingerprints ignore harmless differences, and find the others.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use serde::Serialize;

use super::{Fingerprint, MAX_FIELDS, command_shapes, hash_value};

#[test]
fn hash_ignores_order_of_sequences_and_width_of_numbers() {
    assert_eq!(hash_value(&vec![1_u8, 2, 0]), hash_value(&vec![0_i64, 2, 1]));
    assert_eq!(hash_value(&f64::NAN), hash_value(&-f32::NAN));
}

#[test]
fn hash_distinguishes_values() {
    assert_ne!(hash_value(&(1, 2)), hash_value(&(2, 1)));
    assert_ne!(hash_value(&vec![0]), hash_value(&vec![0, 0]));
    assert_ne!(hash_value(&Some(0)), hash_value(&None::<u8>));
    assert_ne!(hash_value(&Ok::<(), ()>(())), hash_value(&Err::<(), ()>(())));
    assert_ne!(hash_value(&BTreeMap::from([("a", 1), ("b", 2)])), hash_value(&BTreeMap::from([("a", 2), ("b", 1)])));
    assert_ne!(hash_value(&BTreeMap::from([("a", 0)])), hash_value(&BTreeMap::from([("b", 0)])));
}

#[test]
fn new_nested_field_leaves_other_hashes_unchanged() {
    #[derive(Serialize)]
    struct Old {
        id: u64,
    }
    #[derive(Serialize)]
    struct New {
        attempts: u32,
        id: u64,
    }

    let old_fields = Fingerprint::of(&vec![Some(Old { id: 0 })]).unwrap().fields;
    let mut new_fields = Fingerprint::of(&vec![Some(New { attempts: 3, id: 0 })]).unwrap().fields;
    assert_eq!(new_fields.len(), old_fields.len() + 1);
    new_fields.retain(|path, _| old_fields.contains_key(path));
    assert_eq!(new_fields, old_fields);
}

#[test]
fn flattened_map_has_bounded_fingerprint() {
    #[derive(Serialize)]
    struct Extensible {
        #[serde(flatten)]
        extra_fields: BTreeMap<String, u32>,
    }
    let extra_fields = (0..1_000).map(|number| (format!("{number}"), number)).collect();
    assert_eq!(Fingerprint::of(&Extensible { extra_fields }).unwrap().fields.len(), MAX_FIELDS);
}

#[test]
fn fingerprint_depends_on_order_of_lists() {
    assert_ne!(Fingerprint::of(&vec![1, 2]), Fingerprint::of(&vec![2, 1]));
    assert_ne!(Fingerprint::of(&VecDeque::from([0, 1])), Fingerprint::of(&VecDeque::from([1, 0])));
    assert_eq!(Fingerprint::of(&VecDeque::from([1, 2])), Fingerprint::of(&vec![1, 2]));
}

#[test]
fn fingerprint_detects_values_swapped_between_elements() {
    let assigned = [(1, "ann"), (2, "bob")];
    let swapped = [(1, "bob"), (2, "ann")];
    assert_ne!(Fingerprint::of(&Vec::from(assigned)), Fingerprint::of(&Vec::from(swapped)));
    assert_ne!(Fingerprint::of(&BTreeSet::from(assigned)), Fingerprint::of(&BTreeSet::from(swapped)));
}

#[test]
#[allow(clippy::disallowed_types, reason = "applications use hash sets")]
fn fingerprint_ignores_order_of_sets_and_heaps() {
    let hashed: std::collections::HashSet<u32> = (0..100).collect();
    let sorted: BTreeSet<u32> = (0..100).collect();
    assert_eq!(Fingerprint::of(&hashed), Fingerprint::of(&sorted));
    assert_eq!(Fingerprint::of(&BinaryHeap::from([3, 1, 2])), Fingerprint::of(&BinaryHeap::from([3, 2, 1])));
}

/// A hand-written `Serialize` may collect the entries of a hash map.
#[test]
fn fingerprint_ignores_order_of_borrowed_entries() {
    let entries = Fingerprint::of(&vec![(&1, &900), (&2, &5)]);
    assert_eq!(entries, Fingerprint::of(&vec![(&2, &5), (&1, &900)]));
    assert_ne!(entries, Fingerprint::of(&vec![(&1, &5), (&2, &900)]));
}

#[test]
fn shapes_distinguish_variants_and_widths_but_not_values() {
    #[derive(Serialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Push { job: String },
        Cancel { job: String },
    }

    let push_shapes = command_shapes(&Tagged::Push { job: "a".into() });
    assert_eq!(push_shapes, command_shapes(&Tagged::Push { job: "another".into() }));
    assert_ne!(push_shapes, command_shapes(&Tagged::Cancel { job: "a".into() }));
    assert_eq!(command_shapes(&vec![1]), command_shapes(&vec![2; 300]));
    assert_ne!(command_shapes(&1), command_shapes(&256));
    assert_ne!(command_shapes(&1), command_shapes("a"));
}
