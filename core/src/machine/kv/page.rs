//! How does a client list keys?
//!
//! It asks for pages in the order of the keys. A page is bounded by count and by bytes. Each page shows the state at its
//! own moment, so several pages are no snapshot.

use core::ops::Bound;

use serde::{Deserialize, Serialize};

use super::Item;

/// The most keys of one page.
pub const MAX_PAGE_KEYS: u32 = 1_000;

/// A page ends with the key that reaches this many bytes of keys and values.
pub const PAGE_BYTES: usize = 1 << 20;

/// Asks for one page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct List {
    /// The keys begin with this text.
    pub prefix: String,
    /// The last key of the page before.
    pub after: Option<String>,
    /// The most keys. It is clamped to the range from 1 to [`MAX_PAGE_KEYS`].
    pub limit: u32,
}

/// Keys in order, with their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// It is not empty if `more` is set.
    pub items: Vec<(String, Item)>,
    /// Whether further keys may follow the last one.
    pub more: bool,
}

impl List {
    /// The page's keys lie beyond this bound.
    #[must_use]
    pub fn start(&self) -> Bound<&str> {
        match self.after.as_deref() {
            Some(after) if after >= self.prefix.as_str() => Bound::Excluded(after),
            Some(_) | None => Bound::Included(&self.prefix),
        }
    }

    /// Fills a page of about `bytes` from the keys that follow [`List::start`], in order.
    pub fn fill<'a>(&self, sorted: impl Iterator<Item = (&'a str, Item)>, bytes: usize) -> Page {
        let (limit, mut page, mut used) = (self.limit.clamp(1, MAX_PAGE_KEYS) as usize, Page::default(), 0);
        for (key, item) in sorted.take_while(|(key, _)| key.starts_with(&self.prefix)) {
            if page.items.len() >= limit || used >= bytes.max(1) {
                page.more = true;
                break;
            }
            used += key.len() + item.value.len();
            page.items.push((key.to_owned(), item));
        }
        page
    }
}
