//! How does a write become durable?
//!
//! `store` is the interface, `disk` implements it on files, and `writer` calls it from a thread. `router` lets many
//! groups share one sync.

pub(crate) mod disk;
pub(crate) mod router;
pub(crate) mod store;
pub(crate) mod writer;
