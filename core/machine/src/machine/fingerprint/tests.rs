//! Fingerprints ignore harmless differences, and find the others.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use serde::Serialize;

use super::{Fingerprint, MAX_FIELDS, hash_of, shapes_of};

#[test]
fn hash_ignores_order_of_sequences_and_width_of_numbers() {
    assert_eq!(hash_of(&vec![1_u8, 2, 0]), hash_of(&vec![0_i64, 2, 1]));
    assert_eq!(hash_of(&f64::NAN), hash_of(&-f32::NAN));
}

#[test]
fn hash_distinguishes_values() {
    assert_ne!(hash_of(&(1, 2)), hash_of(&(2, 1)));
    assert_ne!(hash_of(&vec![0]), hash_of(&vec![0, 0]));
    assert_ne!(hash_of(&Some(0)), hash_of(&None::<u8>));
    assert_ne!(hash_of(&Ok::<(), ()>(())), hash_of(&Err::<(), ()>(())));
    assert_ne!(hash_of(&BTreeMap::from([("a", 1), ("b", 2)])), hash_of(&BTreeMap::from([("a", 2), ("b", 1)])));
    assert_ne!(hash_of(&BTreeMap::from([("a", 0)])), hash_of(&BTreeMap::from([("b", 0)])));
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
    let old = Fingerprint::of(&vec![Some(Old { id: 0 })]).unwrap().fields;
    let mut new = Fingerprint::of(&vec![Some(New { attempts: 3, id: 0 })]).unwrap().fields;
    assert_eq!(new.len(), old.len() + 1);
    new.retain(|path, _| old.contains_key(path));
    assert_eq!(new, old);
}

#[test]
fn flattened_map_has_bounded_fingerprint() {
    #[derive(Serialize)]
    struct Open {
        #[serde(flatten)]
        rest: BTreeMap<String, u32>,
    }
    let rest = (0..1_000).map(|number| (format!("{number}"), number)).collect();
    assert_eq!(Fingerprint::of(&Open { rest }).unwrap().fields.len(), MAX_FIELDS);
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
    let push = shapes_of(&Tagged::Push { job: "a".into() });
    assert_eq!(push, shapes_of(&Tagged::Push { job: "another".into() }));
    assert_ne!(push, shapes_of(&Tagged::Cancel { job: "a".into() }));
    assert_eq!(shapes_of(&vec![1]), shapes_of(&vec![2; 300]));
    assert_ne!(shapes_of(&1), shapes_of(&256));
    assert_ne!(shapes_of(&1), shapes_of("a"));
}
