//! The protocol debugger, which shows the rules, the code and the state of one step of a node.

pub mod app;
pub mod model;
#[cfg(test)]
mod tests;
pub mod text;
pub mod view;
