//! An ordered map for the state machines.
//!
//! A sorted vector needs far less wasm code than a tree. An insertion moves 32 bytes for each later element. The
//! key-value store uses a tree, because it can have many more keys.

use serde::{Deserialize, Serialize};

/// A map from names to values, sorted by name.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Table<V>(Vec<(String, Box<V>)>);

impl<V> Default for Table<V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<V> Table<V> {
    fn find(&self, name: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|(known, _)| known.as_str().cmp(name))
    }

    pub(super) fn get(&self, name: &str) -> Option<&V> {
        self.find(name).ok().map(|at| &*self.0[at].1)
    }

    pub(super) fn get_mut(&mut self, name: &str) -> Option<&mut V> {
        self.find(name).ok().map(|at| &mut *self.0[at].1)
    }

    /// Inserts or replaces a value.
    pub(super) fn insert(&mut self, name: String, thing: V) {
        match self.find(&name) {
            Ok(at) => *self.0[at].1 = thing,
            Err(at) => self.0.insert(at, (name, Box::new(thing))),
        }
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<V> {
        self.find(name).ok().map(|at| *self.0.remove(at).1)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&String, &V)> {
        self.0.iter().map(|(name, thing)| (name, &**thing))
    }

    /// Whether the names are strictly increasing. A deserialized table must be checked with this.
    pub(super) fn is_sorted(&self) -> bool {
        self.0.is_sorted_by(|(a, _), (b, _)| a < b)
    }
}
