//! The first screen: a running cluster, one sentence on what it is, and an invitation to crash its leader.

#[cfg(test)]
mod action_tests;
pub mod app;
pub mod model;
#[cfg(test)]
mod placeholder_tests;
#[cfg(test)]
mod step_tests;
#[cfg(test)]
mod tests;
pub mod text;
pub mod view;
