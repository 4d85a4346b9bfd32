//! What do all simulators share?
//!
//! A [`Clock`] and a [`Disk`] for each node, and a [`Queue`] of events, all in virtual time. Each simulator has a
//! network of its own, because the order of its random draws is part of its runs.

mod clock;
mod disk;
mod queue;

pub use clock::{Clock, TRUE_RATE_PPM};
pub use disk::{Completed, Disk, HANGS, Pending, lowest_changed};
pub use queue::Queue;
