//! Output formatting for `kv list` and `kv watch`.
//!
//! Keys and values come from other clients, so they are escaped to prevent forged lines and terminal escape injection.

use std::io::{self, Write as _};

use quorumscope_node::api::client::{Change, Effect, Entry};

use crate::failure::Failure;

pub(super) fn entry(Entry { key, revision, value, .. }: &Entry) -> String {
    format!("{}\t{revision}\t{}\n", escape(key.as_bytes()), escape(value))
}

pub(super) fn change(Change { key, revision, effect }: &Change) -> String {
    let key = escape(key.as_bytes());
    match effect {
        Effect::Set(value) => format!("set\t{key}\t{revision}\t{}\n", escape(value)),
        Effect::Delete => format!("delete\t{key}\t{revision}\n"),
        Effect::Expire => format!("expire\t{key}\t{revision}\n"),
    }
}

/// Writes to standard output and flushes. Returns `false` on a broken pipe.
pub(super) fn print(bytes: &[u8]) -> Result<bool, Failure> {
    let mut output = io::stdout().lock();
    match output.write_all(bytes).and_then(|()| output.flush()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Failure::environment(format!("standard output: {error}"))),
    }
}

/// Escapes control characters, backslashes and invalid UTF-8. Bash's `printf %b` reverses the escaping.
fn escape(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character.is_control() || character == '\\' {
                text.extend(character.encode_utf8(&mut [0; 4]).as_bytes().escape_ascii().map(char::from));
            } else {
                text.push(character);
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

#[cfg(test)]
#[test]
fn escape_handles_control_characters_and_invalid_utf8() {
    assert_eq!(escape(b"\"\xc3\xbc\"\t\n\\\x1b\xff\xc2\x9b"), r#""ü"\t\n\\\x1b\xff\xc2\x9b"#);
}
