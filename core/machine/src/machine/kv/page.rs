//! Paginated listing of keys.
//!
//! Pages are in key order and are bounded by count and by size. Each page is read at a different time, so several pages
//! do not form a consistent snapshot.

use core::ops::Bound;

use serde::{Deserialize, Serialize};

use super::Item;

/// The maximum number of keys in a page.
pub const MAX_PAGE_KEYS: u32 = 1_000;

/// A page ends once its keys and values reach this many bytes.
pub const PAGE_BYTES: usize = 1 << 20;

/// A request for one page of keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListRequest {
    /// Only keys with this prefix are listed.
    pub prefix: String,
    /// The last key of the previous page.
    pub after: Option<String>,
    /// The maximum number of keys, clamped to the range from 1 to [`MAX_PAGE_KEYS`].
    pub limit: u32,
}

/// Keys in order, with their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The keys with their values. Never empty if `more` is set.
    pub items: Vec<(String, Item)>,
    /// Whether further keys may follow the last one.
    pub more: bool,
}

impl ListRequest {
    /// The lower bound of the page's keys.
    #[must_use]
    pub fn start_bound(&self) -> Bound<&str> {
        match self.after.as_deref() {
            Some(last_key) if last_key >= self.prefix.as_str() => Bound::Excluded(last_key),
            Some(_) | None => Bound::Included(&self.prefix),
        }
    }

    /// Fills a page of about `max_bytes` from the keys that follow [`ListRequest::start_bound`], in order.
    pub fn fill_page<'a>(&self, sorted_items: impl Iterator<Item = (&'a str, Item)>, max_bytes: usize) -> Page {
        let limit = self.limit.clamp(1, MAX_PAGE_KEYS) as usize;
        let mut page = Page::default();
        let mut used_bytes = 0;
        for (key, item) in sorted_items.take_while(|(key, _)| key.starts_with(&self.prefix)) {
            if page.items.len() >= limit || used_bytes >= max_bytes.max(1) {
                page.more = true;
                break;
            }
            used_bytes += key.len() + item.value.len();
            page.items.push((key.to_owned(), item));
        }
        page
    }
}
