//! The statements that the Byzantine protocols sign.
//!
//! A protocol signs these statements and [`evidence`](super::evidence) judges them, so both must produce the same
//! bytes. Each protocol re-exports its own.

pub mod hotstuff;
pub mod hybrid;
pub mod pbft;
mod value;
