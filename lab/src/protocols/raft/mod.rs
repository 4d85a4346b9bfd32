//! What does the laboratory know about Raft?
