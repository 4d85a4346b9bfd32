//! Splits JSON and EDN text into values without parsing them.
//!
//! Each slice points into the original file, so a finding can cite its line number. The scanner counts brackets instead
//! of recursing, so any nesting depth is safe. Truncated text is accepted; its last value is then incomplete.

/// The input syntax. In JSON a colon is a separator. In EDN it starts a keyword, and a semicolon starts a comment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Notation {
    Json,
    Edn,
}

impl Notation {
    /// Iterates over the top-level values in `text`.
    pub(crate) fn values(self, mut text: &str) -> impl Iterator<Item = &str> {
        std::iter::from_fn(move || {
            let (value, rest) = self.split_first_value(text)?;
            text = rest;
            Some(value)
        })
    }

    /// Iterates over the items of an array, vector, list or map. Any other value has no items.
    pub(crate) fn items(self, value: &str) -> impl Iterator<Item = &str> {
        self.values(value.strip_prefix(['[', '(', '{']).unwrap_or_default())
    }

    /// Iterates over the entries of an object or map. Keys are stripped of their quotes or leading colon.
    pub(crate) fn fields(self, value: &str) -> impl Iterator<Item = (&str, &str)> {
        let mut items = self.values(value.strip_prefix('{').unwrap_or_default());
        std::iter::from_fn(move || Some((strip_quoting(items.next()?), items.next()?)))
    }

    /// Returns the value under `key` in an object or map.
    pub(crate) fn field<'a>(self, value: &'a str, key: &str) -> Option<&'a str> {
        self.fields(value).find_map(|(name, value)| (name == key).then_some(value))
    }

    /// Iterates over the items of the array under `key`.
    pub(crate) fn items_of_field<'a>(self, value: &'a str, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.items(self.field(value, key).unwrap_or_default())
    }

    /// Whether an object or map is complete. If it is truncated, it has no closing brace or the brace belongs to its
    /// last item.
    pub(crate) fn is_closed(self, map: &str) -> bool {
        let end_address = |text: &str| text.as_bytes().as_ptr_range().end;
        map.ends_with('}') && self.items(map).last().is_none_or(|last| end_address(last) != end_address(map))
    }

    /// Returns the first value and the remaining text, or `None` at the end of the text or at a closing bracket.
    pub(crate) fn split_first_value(self, text: &str) -> Option<(&str, &str)> {
        let bytes = text.as_bytes();
        let mut offset = 0;
        let mut start = 0;
        let mut depth = 0_usize;
        while let Some(&byte) = bytes.get(offset) {
            if depth == 0 {
                start = offset;
            }
            offset += 1;
            match byte {
                b';' if self == Self::Edn => {
                    offset += bytes[offset..].iter().take_while(|byte| **byte != b'\n').count()
                }
                _ if self.is_separator(byte) => {}
                // Skip tags such as `#jepsen.history.Op`. A set `#{…}` is thereby scanned like a map.
                b'#' if self == Self::Edn && bytes.get(offset) != Some(&b'#') => {
                    offset += self.word_length(&bytes[offset..])
                }
                b'[' | b'(' | b'{' => depth += 1,
                _ => {
                    match byte {
                        b']' | b')' | b'}' => depth = depth.checked_sub(1)?,
                        b'"' => offset += string_length(&bytes[offset..]),
                        // An EDN character literal: `\"` and `\[` do not open a string or a vector.
                        b'\\' if offset < bytes.len() => offset += 1 + self.word_length(&bytes[offset + 1..]),
                        _ => offset += self.word_length(&bytes[offset..]),
                    }
                    if depth == 0 {
                        return Some((text.get(start..offset)?, text.get(offset..)?));
                    }
                }
            }
        }

        // The text ends within a collection, or has no further value.
        if depth > 0 { Some((text.get(start..)?, "")) } else { None }
    }

    fn is_separator(self, byte: u8) -> bool {
        byte.is_ascii_whitespace() || byte == b',' || (byte == b':' && self == Self::Json)
    }

    /// Returns the length of the number or symbol at the start of `bytes`.
    fn word_length(self, bytes: &[u8]) -> usize {
        bytes.iter().take_while(|byte| !self.is_separator(**byte) && !b"[](){}\";".contains(byte)).count()
    }
}

/// Returns the length of a string after its opening quote, including its closing quote.
fn string_length(bytes: &[u8]) -> usize {
    let mut is_escaped = false;
    for (index, &byte) in bytes.iter().enumerate() {
        if byte == b'"' && !is_escaped {
            return index + 1;
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    bytes.len()
}

/// Removes the colon from a keyword, or the quotes from a string.
pub(crate) fn strip_quoting(value: &str) -> &str {
    value.strip_prefix(':').unwrap_or(value).trim_matches('"')
}
