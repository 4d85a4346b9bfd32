//! The action menu of the selected node, link or message: crash, partition, drop and so on.

pub mod layout;
pub mod model;
#[cfg(test)]
mod tests;
pub mod text;
pub mod view;
