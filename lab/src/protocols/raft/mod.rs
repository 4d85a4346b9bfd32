//! What does the laboratory know about Raft?

pub(crate) mod subject;
