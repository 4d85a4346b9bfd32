//! The narrator: the caption below the picture, the strip of phases and the list of episodes.
//!
//! The laboratory chooses and words the main event. This module shows it, and plays a run step by step.

pub mod app;
pub mod model;
pub mod steps;
pub mod text;
pub mod view;
