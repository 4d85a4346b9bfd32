//! What does the laboratory know about the hybrid?
