//! Building blocks of the Byzantine protocol crates.
//!
//! `quorumscope-core` does not re-export this module, and its contents may change in any release.

pub use crate::budget::ResponseBudget;
pub use crate::evidence::accuser::Accuser;
pub use crate::kernel::*;
pub use crate::transfer::types::{ChunkOutcome, Target, TransferSettings};
