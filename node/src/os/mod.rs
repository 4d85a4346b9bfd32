//! The operating system's clocks, random bytes and locks.

pub(crate) mod clock;
pub(crate) mod entropy;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex. No holder panics halfway through a change, so a poisoned lock still guards a whole value.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
