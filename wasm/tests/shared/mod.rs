//! Tests that run in every JavaScript host.

mod api;
mod digest;
