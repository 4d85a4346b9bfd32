//! Figures from the papers, which play as runs, stage by stage.

pub mod model;
pub mod text;
pub mod view;
