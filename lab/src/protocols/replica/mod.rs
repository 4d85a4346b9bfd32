//! What do the Byzantine protocols share in the laboratory?

pub(super) mod board;
pub(crate) mod describe;
pub(super) mod messages;
pub(super) mod present;
