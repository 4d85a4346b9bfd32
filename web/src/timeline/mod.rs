//! The timeline at the bottom of the page, with playback and zoom.

pub mod playback;
pub mod text;
pub mod view;
pub mod zoom;
