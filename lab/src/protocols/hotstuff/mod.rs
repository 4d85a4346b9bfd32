//! What does the laboratory know about HotStuff?

mod lies;
mod rival;
pub(crate) mod subject;
