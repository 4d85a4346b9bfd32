//! Share links and the browser's history.
//!
//! `link` converts between a URL and the page's state, and `address` keeps the two in sync.

pub mod address;
pub mod app;
pub mod link;
#[cfg(test)]
mod tests;
pub mod text;
