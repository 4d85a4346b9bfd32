//! The side panel, which shows one tool at a time. Each tool has a directory of its own.

pub mod app;
pub mod model;
