//! Turns servers' own logs into a story.

use crate::Story;

/// Reads the logs of one cluster's members.
#[derive(Default)]
pub struct Logs {
    files: Vec<String>,
}

impl Logs {
    /// Starts the next file.
    pub fn begin_file(&mut self, name: &str) {
        self.files.push(name.to_owned());
    }

    /// Reads the next bytes of the current file. A chunk may end anywhere.
    pub fn push(&mut self, _bytes: &[u8]) {}

    /// Tells the story of all files.
    pub fn finish(self) -> Story {
        Story { files: self.files, ..Story::default() }
    }
}

/// Whether a file that begins with these bytes is a server's log.
pub fn is_log(head: &[u8]) -> bool {
    [&b"\"caller\":"[..], b"raft: ", b"\"@message\""].iter().any(|word| memchr::memmem::find(head, word).is_some())
}
