//! The scenario picker, and its search over all content of the page.

pub mod search;
pub mod text;
pub mod view;
