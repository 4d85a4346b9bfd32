//! The picture of the cluster: a ring of nodes with the messages between them.
//!
//! `quorumscope_figure::draw::cluster` draws it. This module adds the pointer, the keyboard and the animation.

pub mod failures;
#[cfg(test)]
mod geometry_tests;
pub mod glide;
#[cfg(test)]
mod label_tests;
#[cfg(test)]
mod tests;
pub mod text;
pub mod view;
