//! The About panel, which describes the run, lists its steps and suggests what to try.

pub mod app;
pub mod steps;
pub mod text;
pub mod view;
