//! Display code shared by all Byzantine protocols.

pub(crate) mod board;
pub(crate) mod describe;
pub(super) mod messages;
pub(super) mod present;
