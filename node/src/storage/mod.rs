//! Durable storage.
//!
//! `store` defines the interface, `disk` implements it with files, and `writer` calls it from a dedicated thread.
//! `router` lets several groups share one sync.

pub(crate) mod disk;
pub(crate) mod router;
pub(crate) mod store;
pub(crate) mod writer;
