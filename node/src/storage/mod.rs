//! Durable storage.
//!
//! `store` defines the interface, `disk` implements it with files, and `writer` calls it from a dedicated thread.
//! `router` lets several groups share one sync.

pub mod disk;
pub mod router;
pub mod store;
pub mod writer;
