//! Decides which collections are sorted, and sorts their encoded entries.
//!
//! serde presents a `HashSet` exactly like a `Vec`, so only the type's name distinguishes them. The compiler does not
//! guarantee these names. If one is not recognized, the round trip check fails instead of changing the value.

/// Types that pass on the order of their first type parameter.
const WRAPPERS: &[&str] = &["alloc::boxed::", "alloc::sync::", "alloc::rc::", "core::iter::adapters::"];

/// Collections whose order is part of their value.
const ORDERED: &[&str] = &[
    "alloc::vec::",
    "[",
    "core::slice::",
    "serde_json::",
    "indexmap::",
    "alloc::collections::vec_deque::",
    "alloc::collections::linked_list::",
];

/// Collections that are equal whatever the order of insertion.
const UNORDERED: &[&str] = &[
    "std::collections::hash::",
    "alloc::collections::btree::map::BTreeMap<",
    "alloc::collections::btree::set::BTreeSet<",
    "hashbrown::",
    "dashmap::",
    "im::hash::",
    "imbl::hash::",
    "rpds::map::",
    "rpds::set::",
];

/// Up to this many entries are sorted in place. That covers most structs, whose fields may be as large as the state.
const INSERTION_SORT_MAX: usize = 16;

/// The meaning of a collection's order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::machine) enum Order {
    Significant,
    Arbitrary,
    Unknown,
}

impl Order {
    /// Classifies a result of `type_name`.
    pub(in crate::machine) fn of(type_name: &str) -> Self {
        let name = type_name.trim_start_matches('&');
        let is_among = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
        if is_among(ORDERED) {
            Self::Significant
        } else if is_among(UNORDERED) {
            Self::Arbitrary
        } else if is_among(WRAPPERS)
            && let Some((_, parameters)) = name.split_once('<')
        {
            Self::of(parameters)
        } else {
            Self::Unknown
        }
    }
}

/// Sorts adjacent entries by their bytes. Entry `i` is `bytes[bounds[i]..bounds[i + 1]]`; `bounds` is overwritten.
///
/// No CBOR value is a prefix of another, so this sorts a map by its keys.
pub(super) fn sort_entries(bytes: &mut [u8], bounds: &mut [usize]) {
    let count = bounds.len() - 1;
    if count <= INSERTION_SORT_MAX {
        return insertion_sort(bytes, bounds);
    }
    let entries = bounds.windows(2).map(|entry| &bytes[entry[0]..entry[1]]);
    if entries.clone().is_sorted() {
        return;
    }
    // Comparing the prefixes first avoids most cache misses in a large map.
    let mut entries: Vec<_> = entries.map(|entry| (prefix(entry), entry)).collect();
    entries.sort_unstable();
    let mut sorted = Vec::with_capacity(bounds[count] - bounds[0]);
    for (_, entry) in entries {
        sorted.extend_from_slice(entry);
    }
    bytes[bounds[0]..bounds[count]].copy_from_slice(&sorted);
}

fn insertion_sort(bytes: &mut [u8], bounds: &mut [usize]) {
    for next in 1..bounds.len() - 1 {
        let entry = bounds[next]..bounds[next + 1];
        let mut target = next;
        while target > 0 && bytes[bounds[target - 1]..bounds[target]] > bytes[entry.clone()] {
            target -= 1;
        }
        bytes[bounds[target]..entry.end].rotate_right(entry.len());
        for moved in (target..next).rev() {
            bounds[moved + 1] = bounds[moved] + entry.len();
        }
    }
}

/// The first 16 bytes, padded with zeros, as a number with the same order.
fn prefix(entry: &[u8]) -> u128 {
    let mut padded = [0; 16];
    let len = entry.len().min(padded.len());
    padded[..len].copy_from_slice(&entry[..len]);
    u128::from_be_bytes(padded)
}
