//! Sorting for short lists, with small code size.
//!
//! The standard library's sort adds several kilobytes of wasm for each element type. So does collecting into a map or
//! set. Use this module for nodes, clients, terms and rules, and the standard sort for lists that can be long.

use std::collections::BTreeSet;

use litemap::LiteMap;

/// Returns the items sorted and deduplicated.
pub fn distinct<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut list = Vec::new();
    for item in items {
        if let Err(position) = list.binary_search(&item) {
            list.insert(position, item);
        }
    }
    list
}

/// Returns the next peer to try if `source` does not respond: its cyclic successor in `list`, skipping `this_node`.
/// Returns `source` if there is no other peer.
#[must_use]
pub fn next_peer<T: PartialEq + Copy>(list: &[T], source: T, this_node: T) -> T {
    let start = list.iter().position(|item| *item == source).map_or(0, |index| index + 1);
    let mut candidates = list.iter().cycle().skip(start).take(list.len());
    candidates.find(|item| **item != this_node).copied().unwrap_or(source)
}

/// Sorts `list` with a stable insertion sort.
pub fn sort<T>(list: &mut [T], is_before: impl Fn(&T, &T) -> bool) {
    for end in 1..list.len() {
        let mut position = end;
        while position > 0 && is_before(&list[position], &list[position - 1]) {
            list.swap(position, position - 1);
            position -= 1;
        }
    }
}

/// Collects the pairs into a map. For a duplicate key, the last value wins.
pub fn map<K: Ord, V>(pairs: impl IntoIterator<Item = (K, V)>) -> LiteMap<K, V> {
    let mut map = LiteMap::new();
    for (key, value) in pairs {
        map.insert(key, value);
    }
    map
}

/// Collects the items into a set.
pub fn set<T: Ord>(items: impl IntoIterator<Item = T>) -> BTreeSet<T> {
    let mut set = BTreeSet::new();
    for item in items {
        set.insert(item);
    }
    set
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sort_is_stable() {
        let mut list = [(3, 'a'), (1, 'a'), (3, 'b'), (2, 'a'), (1, 'b')];
        sort(&mut list, |a, b| a.0 < b.0);
        assert_eq!(list, [(1, 'a'), (1, 'b'), (2, 'a'), (3, 'a'), (3, 'b')]);
    }

    #[test]
    fn distinct_sorts_and_deduplicates() {
        assert_eq!(distinct([3, 1, 3, 2, 1]), [1, 2, 3]);
        assert_eq!(distinct([0; 0]), [0; 0]);
    }

    #[test]
    fn map_keeps_last_value_per_key() {
        assert_eq!(map([(1, 'a'), (2, 'b'), (1, 'c')]), LiteMap::from_iter([(1, 'c'), (2, 'b')]));
        assert_eq!(set([2, 1, 2]), BTreeSet::from([1, 2]));
    }
}
