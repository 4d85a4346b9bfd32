//! Display code shared by all Byzantine protocols.

pub(crate) mod board;
pub(crate) mod event_text;
pub(super) mod messages;
pub(super) mod presentation;
