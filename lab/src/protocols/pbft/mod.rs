//! What does the laboratory know about PBFT?
