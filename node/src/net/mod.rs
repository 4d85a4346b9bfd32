//! A node's connections: [`peers`] to the other nodes, and `link` to the relay.

pub mod link;
pub mod peers;
mod redact;
pub mod socket;
