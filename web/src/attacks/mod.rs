//! The part of a node's menu that makes it Byzantine and chooses its attack.

pub mod model;
pub mod text;
