//! Building blocks shared by all simulators.
//!
//! This module provides a [`Clock`] and a [`Disk`] for each node and an event [`Queue`], all in virtual time. Each
//! simulator implements its own network, because its runs depend on the order in which it consumes random numbers.

mod clock;
mod disk;
mod queue;

pub use clock::{Clock, TRUE_RATE_PPM};
pub use disk::{CompletedSync, Disk, HUNG_LATENCY, PendingWrite, lowest_changed_index};
pub use queue::Queue;
