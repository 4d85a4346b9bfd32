//! How does a write become durable?
//!
//! `store` is the interface, `disk` implements it on files, and `writer` calls it from a thread.

pub(crate) mod disk;
pub(crate) mod store;
pub(crate) mod writer;
