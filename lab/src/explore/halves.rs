//! Which part of a list does a shrink try to drop next?

use core::ops::Range;

/// Walks over a list in halves, then in quarters, and so on down to single items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Halves {
    start: usize,
    length: usize,
}

impl Halves {
    /// Begins with the whole list.
    pub(crate) fn of(items: usize) -> Self {
        Self { start: 0, length: items }
    }

    /// The next part of a list that now has this many items. The caller drops it, or calls [`keep`](Self::keep).
    pub(crate) fn next(&mut self, items: usize) -> Option<Range<usize>> {
        while self.length > 0 && self.start >= items {
            *self = Self { start: 0, length: self.length / 2 };
        }
        (self.length > 0).then(|| self.start..items.min(self.start + self.length))
    }

    /// Moves past a part that has to stay.
    pub(crate) fn keep(&mut self) {
        self.start += self.length;
    }
}
