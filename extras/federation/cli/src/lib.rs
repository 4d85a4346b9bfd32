//! The commands `federation`, `agent` and `shards`. The feature `federation` of `quorumscope` adds them.

pub mod agent;
pub mod federation;
pub mod shards;
