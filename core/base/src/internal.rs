//! Building blocks of the other crates of the core.
//!
//! `quorumscope-core` does not re-export this module, and its contents may change in any release.

pub use crate::invariant::require;
pub use crate::persist::Persist;
pub use crate::sink::{Sink, put};
pub use crate::snapshot::receiver::{SnapshotReceiver, exporter_of};
pub use crate::snapshot::window::{SendWindow, catch_up_deadline};
pub use crate::waitlist::{Space, Waitlist};

/// Makes a local state tree equal to a peer's.
pub mod sync {
    pub use crate::tree::sync::*;
}
