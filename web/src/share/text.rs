//! Text for share links.

/// Accessible name of a share link's note.
pub const NOTE_LABEL: &str = "Note";
