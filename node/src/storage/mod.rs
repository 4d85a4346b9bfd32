//! Durable storage.
//!
//! `store` defines the interface, `disk` implements it with files, and `writer` calls it from a dedicated thread.
//! `router` lets several groups share one sync. `peer_records` and `loss` keep a node that has lost data from voting.

pub mod disk;
pub mod loss;
pub mod peer_records;
pub mod router;
pub(crate) mod small_file;
pub mod store;
pub mod writer;
