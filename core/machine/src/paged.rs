//! A copy-on-write ordered map, so that taking a snapshot does not copy the state.
//!
//! A [`PagedMap`] keeps its items in sorted pages. A clone shares the pages, and a write copies the one page that it
//! changes. The persistent maps of `rpds` and `immutable-chunkmap` take twice as long as a `BTreeMap` for a write.

use core::borrow::Borrow;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::ops::Bound;
use std::sync::Arc;

use serde::ser::SerializeSeq as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The maximum number of items in a page. The first write to a shared page copies up to this many.
const PAGE_CAPACITY: usize = 64;

/// A page's capacity grows by this many items at a time, to limit unused memory.
const CAPACITY_STEP: usize = 8;

/// An ordered map that is cheap to clone: a clone copies one key per page. It has the same hash and postcard encoding
/// as a `BTreeMap`.
#[derive(Clone)]
pub struct PagedMap<K, V> {
    /// No page is empty.
    pages: Vec<Page<K, V>>,
    length: usize,
}

#[derive(Clone)]
struct Page<K, V> {
    /// The page's inclusive lower bound, which exceeds all keys of earlier pages. Ignored for the first page.
    lower_bound: K,
    items: Arc<Vec<(K, V)>>,
}

impl<K, V> PagedMap<K, V> {
    /// The number of items.
    #[must_use]
    pub fn len(&self) -> usize {
        self.length
    }

    /// Whether the map is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// All items, in the order of their keys.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.iter_from_position(0, 0)
    }

    /// All keys, in order.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    /// All values, in the order of their keys.
    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// The items from `start` on, in order.
    pub fn iter_from<'a, Q: Ord + ?Sized>(
        &'a self,
        start: Bound<&Q>,
    ) -> impl Iterator<Item = (&'a K, &'a V)> + use<'a, K, V, Q>
    where
        K: Borrow<Q>,
    {
        let (Bound::Included(key) | Bound::Excluded(key)) = start else { return self.iter_from_position(0, 0) };
        match self.locate(key) {
            (page_index, Ok(position)) if matches!(start, Bound::Excluded(_)) => {
                self.iter_from_position(page_index, position + 1)
            }
            (page_index, Ok(position) | Err(position)) => self.iter_from_position(page_index, position),
        }
    }

    /// Returns the value for `key`.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (page_index, Ok(position)) = self.locate(key) else { return None };
        let (_, value) = &self.pages[page_index].items[position];
        Some(value)
    }

    /// The items from `position` in the page at `page_index` on.
    fn iter_from_position(&self, page_index: usize, position: usize) -> impl Iterator<Item = (&K, &V)> {
        let items = self.pages[page_index..].iter().flat_map(|page| page.items.iter());
        items.skip(position).map(|(key, value)| (key, value))
    }

    /// Returns the index of the page for `key` and the result of a binary search within that page.
    fn locate<Q: Ord + ?Sized>(&self, key: &Q) -> (usize, Result<usize, usize>)
    where
        K: Borrow<Q>,
    {
        let Some((_, later_pages)) = self.pages.split_first() else { return (0, Err(0)) };
        let page_index = later_pages.partition_point(|page| page.lower_bound.borrow() <= key);
        let position = self.pages[page_index].items.binary_search_by(|(item_key, _)| item_key.borrow().cmp(key));
        (page_index, position)
    }
}

impl<K: Ord + Clone, V: Clone> PagedMap<K, V> {
    /// Returns a mutable reference to the value for `key`.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let (page_index, Ok(position)) = self.locate(key) else { return None };
        let (_, value) = &mut self.page_items_mut(page_index)[position];
        Some(value)
    }

    /// Iterates mutably over the values, in key order.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.pages.iter_mut().flat_map(|page| Arc::make_mut(&mut page.items)).map(|(_, value)| value)
    }

    /// Stores a value, and returns the one that it replaces.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.locate(&key) {
            (page_index, Ok(position)) => {
                let (_, stored_value) = &mut self.page_items_mut(page_index)[position];
                Some(core::mem::replace(stored_value, value))
            }
            (page_index, Err(position)) => {
                self.insert_at(page_index, position, key, value);
                None
            }
        }
    }

    /// Appends an item without a search. Returns false and drops the item unless its key exceeds all existing keys.
    pub fn push(&mut self, key: K, value: V) -> bool {
        let items = self.pages.last().map_or(&[][..], |page| &page.items);
        if items.last().is_some_and(|(last_key, _)| *last_key >= key) {
            return false;
        }
        let last_page_index = self.pages.len().saturating_sub(1);
        self.insert_at(last_page_index, items.len(), key, value);
        true
    }

    /// Removes `key` and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let (page_index, Ok(position)) = self.locate(key) else { return None };
        self.length -= 1;
        let items = self.page_items_mut(page_index);
        let (_, value) = items.remove(position);
        if items.is_empty() {
            self.pages.remove(page_index);
        } else if items.capacity() > items.len() + 2 * CAPACITY_STEP {
            items.shrink_to_fit();
        }
        self.merge_with_next(page_index);
        self.merge_with_next(page_index.saturating_sub(1));
        Some(value)
    }

    /// Returns a page's items for writing, and copies them first if the page is shared.
    fn page_items_mut(&mut self, page_index: usize) -> &mut Vec<(K, V)> {
        Arc::make_mut(&mut self.pages[page_index].items)
    }

    fn insert_at(&mut self, page_index: usize, position: usize, key: K, value: V) {
        self.length += 1;
        // Start a new page instead of splitting the last one, so that ascending inserts produce full pages.
        let is_after_full_last_page = position == PAGE_CAPACITY && page_index + 1 == self.pages.len();
        if self.pages.is_empty() || is_after_full_last_page {
            return self.pages.push(Page { lower_bound: key.clone(), items: Arc::new(vec![(key, value)]) });
        }

        let items = self.page_items_mut(page_index);
        if items.len() == items.capacity() {
            items.reserve_exact(CAPACITY_STEP);
        }
        items.insert(position, (key, value));
        if items.len() > PAGE_CAPACITY {
            let upper_half = items.split_off(PAGE_CAPACITY / 2);
            items.shrink_to_fit();
            let (first_key, _) = &upper_half[0];
            let lower_bound = first_key.clone();
            self.pages.insert(page_index + 1, Page { lower_bound, items: Arc::new(upper_half) });
        }
    }

    /// Merges a page with the next one if both are small, so that deletes do not leave many small pages.
    fn merge_with_next(&mut self, page_index: usize) {
        if let Some([page, next_page]) = self.pages.get(page_index..page_index + 2)
            && page.items.len() + next_page.items.len() <= PAGE_CAPACITY / 2
        {
            let mut next_items = self.pages.remove(page_index + 1).items;
            self.page_items_mut(page_index).append(Arc::make_mut(&mut next_items));
        }
    }
}

impl<K, V> Default for PagedMap<K, V> {
    fn default() -> Self {
        Self { pages: Vec::new(), length: 0 }
    }
}

impl<K: Ord + Clone, V: Clone> Extend<(K, V)> for PagedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, items: I) {
        for (key, value) in items {
            self.insert(key, value);
        }
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for PagedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<K: Eq, V: Eq> Eq for PagedMap<K, V> {}

impl<K: Hash, V: Hash> Hash for PagedMap<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.length);
        for item in self.iter() {
            item.hash(state);
        }
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for PagedMap<K, V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self.iter()).finish()
    }
}

impl<K: Serialize, V: Serialize> Serialize for PagedMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut items = serializer.serialize_seq(Some(self.length))?;
        for item in self.iter() {
            items.serialize_element(&item)?;
        }
        items.end()
    }
}

impl<'de, K: Deserialize<'de> + Ord + Clone, V: Deserialize<'de> + Clone> Deserialize<'de> for PagedMap<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(MapVisitor(Self::default()))
    }
}

/// A visitor that deserializes items directly into the map, without an intermediate list.
struct MapVisitor<K, V>(PagedMap<K, V>);

impl<'de, K: Deserialize<'de> + Ord + Clone, V: Deserialize<'de> + Clone> de::Visitor<'de> for MapVisitor<K, V> {
    type Value = PagedMap<K, V>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("items with strictly increasing keys")
    }

    fn visit_seq<A: de::SeqAccess<'de>>(mut self, mut items: A) -> Result<Self::Value, A::Error> {
        while let Some((key, value)) = items.next_element()? {
            if !self.0.push(key, value) {
                return Err(de::Error::custom("map keys must be strictly increasing"));
            }
        }
        Ok(self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quorumscope_base::digest::DigestChain;
    use quorumscope_base::rng::Rng;

    use super::*;

    fn digest(value: &impl Hash) -> u64 {
        let mut chain = DigestChain::new();
        value.hash(&mut chain);
        chain.finish()
    }

    fn assert_matches_model(map: &PagedMap<u64, u64>, model: &BTreeMap<u64, u64>) {
        let bytes = postcard::to_allocvec(model).unwrap();
        assert_eq!(postcard::to_allocvec(map).unwrap(), bytes);
        assert_eq!(digest(map), digest(model));
        assert_eq!(postcard::from_bytes(&bytes).as_ref(), Ok(map));
        assert!(map.pages.iter().all(|page| (1..=PAGE_CAPACITY).contains(&page.items.len())));
    }

    #[test]
    fn map_matches_btree_and_clones_are_isolated() {
        const KEY_COUNT: u64 = 600;
        for seed in 0..8 {
            let mut rng = Rng::new(seed, 0);
            let mut clones = Vec::new();
            let mut map = PagedMap::default();
            let mut model = BTreeMap::new();
            for step in 0..6_000 {
                // The map grows, shrinks to almost nothing, and grows again. Even seeds start with descending keys.
                let key = if step < 300 && seed % 2 == 0 { KEY_COUNT - step } else { rng.below(KEY_COUNT) };
                let removals_in_16 = if (1_500..4_500).contains(&step) { 15 } else { 2 };
                if rng.below(16) < removals_in_16 {
                    assert_eq!(map.remove(&key), model.remove(&key));
                } else {
                    assert_eq!(map.insert(key, step), model.insert(key, step));
                }

                let key = rng.below(KEY_COUNT);
                if let Some(value) = map.get_mut(&key) {
                    *value += 1;
                }
                if let Some(value) = model.get_mut(&key) {
                    *value += 1;
                }
                assert_eq!(map.get(&key), model.get(&key));
                for start in [Bound::Included(&key), Bound::Excluded(&key)] {
                    assert!(map.iter_from(start).take(3).eq(model.range((start, Bound::Unbounded)).take(3)));
                }
                if step % 250 == 0 {
                    clones.push((map.clone(), model.clone()));
                }
            }

            for value in map.values_mut().chain(model.values_mut()) {
                *value += 1;
            }
            assert_matches_model(&map, &model);
            for (map_clone, model_clone) in &clones {
                assert_matches_model(map_clone, model_clone);
            }
        }
    }

    #[test]
    fn write_after_clone_copies_one_page() {
        let mut map = PagedMap::default();
        map.extend((0..100 * PAGE_CAPACITY).map(|key| (key, 0)));
        let clone = map.clone();
        map.insert(777, 1);

        let page_pairs = map.pages.iter().zip(&clone.pages);
        let shared_pages = page_pairs.filter(|(page, cloned_page)| Arc::ptr_eq(&page.items, &cloned_page.items));
        assert_eq!(shared_pages.count(), 99);
        assert_eq!(map.pages.len(), 100);
    }

    #[test]
    fn deletes_free_pages() {
        let mut map = PagedMap::default();
        map.extend((0..100 * PAGE_CAPACITY).map(|key| (key, 0)));
        for key in 0..100 * PAGE_CAPACITY {
            if key % PAGE_CAPACITY > 0 {
                map.remove(&key);
            }
        }
        assert!(map.pages.len() < 10, "{} pages for 100 items", map.pages.len());
    }

    #[test]
    fn deserialize_rejects_unsorted_or_duplicate_keys() {
        for keys in [[2u8, 1], [1, 1]] {
            let bytes = postcard::to_allocvec(&keys.map(|key| (key, 0u8)).to_vec()).unwrap();
            assert!(postcard::from_bytes::<PagedMap<u8, u8>>(&bytes).is_err());
        }
    }
}
