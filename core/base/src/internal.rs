//! Building blocks of the protocol crates.
//!
//! `quorumscope-core` does not re-export this module, and its contents may change in any release.

pub use crate::invariant::require;
pub use crate::replica::budget::ResponseBudget;
pub use crate::replica::evidence::accuser::Accuser;
pub use crate::replica::kernel::*;
pub use crate::replica::persist::Persist;
pub use crate::replica::transfer::types::{ChunkOutcome, Target, TransferSettings};
pub use crate::snapshot::receiver::{SnapshotReceiver, exporter_of};
pub use crate::snapshot::window::{SendWindow, catch_up_deadline};
