//! The inspector's list of checked properties and of the scenario's expectations.

pub mod text;
pub mod view;
