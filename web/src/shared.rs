//! Shared values that components compare in constant time.
//!
//! Large values are passed by reference and compared by identity. The model makes a new one for each change, so two
//! with the same address are equal.

use core::ops::Deref;
use std::rc::Rc;

/// A reference-counted value that equals only itself and its clones.
#[derive(Debug, Default)]
pub struct Shared<T>(Rc<T>);

impl<T> Shared<T> {
    /// Wraps a value in a new allocation, which is unequal to all existing ones.
    pub fn new(value: T) -> Self {
        Self(Rc::new(value))
    }

    /// Whether this value has no clone.
    #[must_use]
    pub fn is_unique(&self) -> bool {
        Rc::strong_count(&self.0) == 1
    }
}

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

impl<T> PartialEq for Shared<T> {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equality_is_by_identity() {
        let original = Shared::new(7);
        assert_eq!(original, original.clone());
        assert_ne!(original, Shared::new(7));
    }
}
