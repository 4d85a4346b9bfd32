//! Chooses which part of a list the shrinker tries to remove next.

use core::ops::Range;

/// Walks over a list in halves, then in quarters, and so on down to single items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bisection {
    start: usize,
    length: usize,
}

impl Bisection {
    /// Starts with the whole list as the first part.
    #[must_use]
    pub fn of(items: usize) -> Self {
        Self { start: 0, length: items }
    }

    /// Returns the next part, given the current length of the list. The caller either removes that part or calls
    /// [`keep`](Self::keep).
    pub fn next(&mut self, items: usize) -> Option<Range<usize>> {
        while self.length > 0 && self.start >= items {
            *self = Self { start: 0, length: self.length / 2 };
        }
        if self.length == 0 {
            return None;
        }
        Some(self.start..items.min(self.start + self.length))
    }

    /// Skips the current part, which cannot be removed.
    pub fn keep(&mut self) {
        self.start += self.length;
    }
}
