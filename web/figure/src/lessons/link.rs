//! Encodes lessons in URL fragments.
//!
//! `#learn=NAME/PAGE` names a built-in lesson. A custom lesson is embedded in the URL: its name is `~` followed by the
//! file, compressed with a checksum, in base64url. Pages count from 1, and the first needs no number.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use miniz_oxide::deflate::compress_to_vec_zlib;
use miniz_oxide::inflate::decompress_to_vec_zlib_with_limit;
use quorumscope_lab::scenario::unknown;

use super::{BUILT_IN, Lesson, MAX_BYTES, by_id};

/// The prefix of every lesson fragment.
pub const PREFIX: &str = "#learn=";

/// The compression level, from 0 to 10.
const COMPRESSION_LEVEL: u8 = 9;

/// The maximum number of characters of an unknown name in an error message.
const MAX_QUOTED_CHARS: usize = 40;

/// The fragment that opens a page of a lesson. `page` counts from 0.
#[must_use]
pub fn fragment(lesson: &Lesson, page: usize) -> String {
    let name = match lesson.id() {
        Some(id) => id.to_owned(),
        None => {
            let compressed = compress_to_vec_zlib(lesson.file.text.as_bytes(), COMPRESSION_LEVEL);
            format!("~{}", URL_SAFE_NO_PAD.encode(compressed))
        }
    };
    if page == 0 { format!("{PREFIX}{name}") } else { format!("{PREFIX}{name}/{}", page + 1) }
}

/// Parses the text after [`PREFIX`] into a lesson and a zero-based page index.
///
/// # Errors
/// One line with the problem and its fix.
pub fn parse(text: &str) -> Result<(Arc<Lesson>, usize), String> {
    let (name, page) = text.split_once('/').unwrap_or((text, "1"));
    let lesson = match name.strip_prefix('~') {
        Some(encoded) => {
            let file =
                decode_embedded_file(encoded).ok_or("this link is damaged or incomplete: copy the entire link")?;
            Arc::new(Lesson::read(&file).map_err(|error| format!("the lesson in this link cannot run: {error}"))?)
        }
        None => by_id(name).ok_or_else(|| {
            let short_name: String = name.chars().take(MAX_QUOTED_CHARS).collect();
            unknown("lesson", &short_name, BUILT_IN.iter().map(|entry| entry.id).collect::<Vec<_>>())
        })?,
    };
    let page_count = lesson.slides.len();
    match page.parse::<usize>() {
        Ok(page) if (1..=page_count).contains(&page) => Ok((lesson, page - 1)),
        Ok(_) | Err(_) => Err(format!("this lesson has pages 1 to {page_count}")),
    }
}

/// Decodes and decompresses an embedded file. Returns `None` if it is damaged or too large.
fn decode_embedded_file(encoded: &str) -> Option<String> {
    let compressed = URL_SAFE_NO_PAD.decode(encoded).ok()?;
    let bytes = decompress_to_vec_zlib_with_limit(&compressed, MAX_BYTES).ok()?;
    String::from_utf8(bytes).ok()
}
