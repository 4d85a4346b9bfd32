//! The components that only a live cluster has.

pub mod activity;
pub mod connect;
pub mod status;
