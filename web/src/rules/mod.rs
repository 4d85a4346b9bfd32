//! Rule switches: turning a rule of a protocol off, and finding a counterexample.
//!
//! `search` looks for a run that fails, and `captions` explains it.

pub mod app;
pub mod captions;
mod catalogue;
pub mod extensions;
pub mod model;
pub mod search;
#[cfg(test)]
mod tests;
pub mod text;
pub mod view;
