//! A node's connections: [`peers`] to the other nodes, and `link` to the relay.

pub(crate) mod link;
pub mod peers;
pub(crate) mod socket;
