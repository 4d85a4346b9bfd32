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
                let opening_quote = rest.bytes().position(|byte| byte == b'"')?;
                let (key, after_key) = split_at_closing_quote(&rest[opening_quote + 1..]);
                let after_key = after_key.trim_ascii_start().strip_prefix(':')?.trim_ascii_start();
                let (value, remainder) = match after_key.strip_prefix('"') {
                    Some(quoted) => split_at_closing_quote(quoted),
                    None => after_key.split_at(unquoted_value_length(after_key)),
                };
                *rest = remainder;
                Some((key, value))
            }
            Self::Text(rest) => {
                let (key, after_key) = split_at_byte(rest, b'=')?;
                let (value, remainder) = match after_key.strip_prefix('"') {
                    Some(quoted) => split_at_closing_quote(quoted),
                    None => split_at_byte(after_key, b' ').unwrap_or((after_key, "")),
                };
                *rest = remainder;
                Some((key.trim_ascii_start(), value))
            }
        }
    }
}

/// A faster `split_once` for an ASCII separator.
pub(super) fn split_at_byte(text: &str, separator: u8) -> Option<(&str, &str)> {
    memchr(separator, text.as_bytes()).map(|offset| (&text[..offset], &text[offset + 1..]))
}

/// Splits at the quote that ends a string.
fn split_at_closing_quote(text: &str) -> (&str, &str) {
    let bytes = text.as_bytes();
    let mut offset = 0;
    while let Some(distance) = bytes.get(offset..).and_then(|rest| memchr2(b'"', b'\\', rest)) {
        offset += distance;
        if bytes[offset] == b'"' {
            return (&text[..offset], &text[offset + 1..]);
        }
        // Skip the backslash and the character that it escapes.
        offset += 2;
    }
    (text, "")
}

/// The length of the number, array or object at the start of `text`.
fn unquoted_value_length(text: &str) -> usize {
    let mut depth = 0;
    let mut offset = 0;
    while let Some(byte) = text.as_bytes().get(offset) {
        match byte {
            b',' | b'}' | b']' if depth == 0 => break,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            b'"' => {
                // Move to the closing quote.
                let (_, after_string) = split_at_closing_quote(&text[offset + 1..]);
                offset = text.len() - after_string.len() - 1;
            }
            _ => {}
        }
        offset += 1;
    }
    offset
}
