//! The page inside a `<quorum-scope>` element.

pub mod app;
