//! Classifies collections by the meaning of their order, for comparisons and for early errors.
//!
//! serde presents a `HashSet` exactly like a `Vec`, so only the type's name distinguishes them. The compiler does not
//! guarantee these names, so no encoded byte depends on this module.

/// Types that pass on the order of their first type parameter.
const WRAPPER_TYPE_PREFIXES: &[&str] = &["alloc::boxed::", "alloc::sync::", "alloc::rc::", "core::iter::adapters::"];

/// Collections whose order is part of their value.
const ORDERED_TYPE_PREFIXES: &[&str] = &[
    "alloc::vec::",
    "[",
    "core::slice::",
    "serde_json::",
    "indexmap::",
    "alloc::collections::vec_deque::",
    "alloc::collections::linked_list::",
];

/// Collections whose order follows from their elements.
const SORTED_TYPE_PREFIXES: &[&str] = &[
    "alloc::collections::btree::map::BTreeMap<",
    "alloc::collections::btree::set::BTreeSet<",
    "rpds::map::red_black_tree_map::",
    "rpds::set::red_black_tree_set::",
];

/// Hash tables and their iterators.
const HASHED_TYPE_PREFIXES: &[&str] = &[
    "std::collections::hash::",
    "hashbrown::",
    "dashmap::",
    "im::hash::",
    "imbl::hash::",
    "rpds::map::hash_trie_map::",
    "rpds::set::hash_trie_set::",
];

/// The meaning of a collection's order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::machine) enum Order {
    /// The order is part of the value.
    Significant,
    /// The order follows from the elements, or from another collection.
    Derived,
    /// Equal values may have different orders.
    Arbitrary,
    /// The type is not listed in this module.
    Unknown,
}

impl Order {
    /// Classifies a result of `type_name`.
    pub(in crate::machine) fn from_type_name(type_name: &str) -> Self {
        let name = type_name.trim_start_matches('&');
        let has_any_prefix = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
        if has_any_prefix(ORDERED_TYPE_PREFIXES) {
            // References cannot be decoded, so a `Serialize` has collected them, perhaps from a hash table.
            if name.contains('&') { Self::Derived } else { Self::Significant }
        } else if has_any_prefix(SORTED_TYPE_PREFIXES) {
            Self::Derived
        } else if has_any_prefix(HASHED_TYPE_PREFIXES) {
            Self::Arbitrary
        } else if has_any_prefix(WRAPPER_TYPE_PREFIXES)
            && let Some((_, parameters)) = name.split_once('<')
        {
            Self::from_type_name(parameters)
        } else {
            Self::Unknown
        }
    }
}
