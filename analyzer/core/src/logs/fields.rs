//! A zero-copy iterator over the keys and values of one line.
//!
//! Most lines are rejected after their first few keys, and a line may be truncated. A JSON parser would read each line
//! to its end and would reject a truncated one. Values are not unescaped.

use memchr::{memchr, memchr2};

/// The remaining keys and values of a line.
#[derive(Clone, Copy)]
pub(super) enum Fields<'a> {
    /// The inside of a JSON object.
    Json(&'a str),
    /// `key=value key="a value"`.
    Text(&'a str),
}

impl<'a> Iterator for Fields<'a> {
    type Item = (&'a str, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        match self {
            Self::Json(rest) => {
                let (key, after) = string(&rest[rest.bytes().position(|byte| byte == b'"')? + 1..]);
                let after = after.trim_ascii_start().strip_prefix(':')?.trim_ascii_start();
                let value;
                (value, *rest) = match after.strip_prefix('"') {
                    Some(inside) => string(inside),
                    None => after.split_at(end_of_value(after)),
                };
                Some((key, value))
            }
            Self::Text(rest) => {
                let (key, after) = cut(rest, b'=')?;
                let value;
                (value, *rest) = match after.strip_prefix('"') {
                    Some(inside) => string(inside),
                    None => cut(after, b' ').unwrap_or((after, "")),
                };
                Some((key.trim_ascii_start(), value))
            }
        }
    }
}

/// A faster `split_once` for an ASCII separator.
pub(super) fn cut(text: &str, separator: u8) -> Option<(&str, &str)> {
    memchr(separator, text.as_bytes()).map(|at| (&text[..at], &text[at + 1..]))
}

/// Splits at the quote that ends a string.
fn string(text: &str) -> (&str, &str) {
    let (bytes, mut at) = (text.as_bytes(), 0);
    while let Some(found) = bytes.get(at..).and_then(|rest| memchr2(b'"', b'\\', rest)) {
        at += found;
        if bytes[at] == b'"' {
            return (&text[..at], &text[at + 1..]);
        }
        at += 2;
    }
    (text, "")
}

/// The length of the number, array or object at the start of `text`.
fn end_of_value(text: &str) -> usize {
    let (mut depth, mut at) = (0, 0);
    while let Some(byte) = text.as_bytes().get(at) {
        match byte {
            b',' | b'}' | b']' if depth == 0 => break,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            b'"' => at = text.len() - string(&text[at + 1..]).1.len() - 1,
            _ => {}
        }
        at += 1;
    }
    at
}
