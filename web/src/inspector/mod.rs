//! The inspector, which describes and explains the selected node, link, message or log entry.
//!
//! `clients`, `checks` and `membership` have the lower parts of its panel.

pub mod model;
pub mod text;
pub mod view;
