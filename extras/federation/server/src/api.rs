//! The REST APIs of a federation node and of a sharded node.
//!
//! `quorumscope_server::api` has the parts that all kinds of node share, such as connections, tokens and limits.

pub(crate) mod federation;
pub(crate) mod shards;
#[cfg(test)]
mod tests;
