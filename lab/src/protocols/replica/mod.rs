//! The laboratory's code that all Byzantine protocols share.

pub(super) mod board;
pub(crate) mod describe;
pub(super) mod messages;
pub(super) mod present;
