//! The buttons that inject a fault, on the first screen, in the Laboratory and in a live teaching cluster.
//!
//! `model::faults` chooses the commands. This module applies them to a simulated run, and `live` to a live one.

mod leave_behind;
pub mod model;
mod script;
pub mod text;
pub mod view;
