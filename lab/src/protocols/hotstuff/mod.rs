//! What does the laboratory know about HotStuff?
