//! Servers that assemble the lower layers into running nodes.
//!
//! `daemon` runs a key-value node and `group_daemon` runs a multi-group node. Both use [`api`] and [`telemetry`].
//! `host` runs the web page's cluster in a single process.

pub mod api;
pub(crate) mod daemon;
pub(crate) mod group_daemon;
pub(crate) mod host;
pub mod telemetry;
