//! Chooses which part of a list the shrinker tries to remove next.

use core::ops::Range;

/// Walks over a list in halves, then in quarters, and so on down to single items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bisection {
    part_start: usize,
    part_length: usize,
}

impl Bisection {
    /// Starts with the whole list as the first part.
    #[must_use]
    pub fn new(item_count: usize) -> Self {
        Self { part_start: 0, part_length: item_count }
    }

    /// Returns the next part, given the current length of the list. The caller either removes that part or calls
    /// [`keep_part`](Self::keep_part).
    pub fn next_part(&mut self, item_count: usize) -> Option<Range<usize>> {
        while self.part_length > 0 && self.part_start >= item_count {
            *self = Self { part_start: 0, part_length: self.part_length / 2 };
        }
        if self.part_length == 0 {
            return None;
        }
        Some(self.part_start..item_count.min(self.part_start + self.part_length))
    }

    /// Skips the current part, which cannot be removed.
    pub fn keep_part(&mut self) {
        self.part_start += self.part_length;
    }
}
