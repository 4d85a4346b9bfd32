//! The Lanes view: a sequence diagram, by time or by phase.

pub mod text;
pub mod view;
