//! The inspector's list of client operations, and the form that sends one.

pub mod text;
pub mod view;
