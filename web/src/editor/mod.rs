//! The scenario editor. `log_editor` edits the logs in place, and `web/editor` has the setup of CodeMirror.

pub mod app;
pub mod model;
pub mod step_lane;
#[cfg(test)]
mod tests;
pub mod text;
pub mod view;
