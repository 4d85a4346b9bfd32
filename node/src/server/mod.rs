//! The programs that join the lower layers.
//!
//! `daemon` serves a key-value node and `group_daemon` a node of many groups. Both use [`api`] and [`telemetry`]. `host`
//! runs the page's cluster in one process.

pub mod api;
pub(crate) mod daemon;
pub(crate) mod group_daemon;
pub(crate) mod host;
pub mod telemetry;
