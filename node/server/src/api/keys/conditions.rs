//! Entity tags and the headers `If-Match` and `If-None-Match` (RFC 9110 §8.8.3, §13.1).
//!
//! A key's entity tag is its revision in quotes. Any other well-formed tag is accepted but never matches. The state
//! machine evaluates the condition, so the check and the write are atomic.

use hyper::header::{HeaderMap, HeaderName, HeaderValue, IF_MATCH, IF_NONE_MATCH};
use quorumscope_core::machine::kv::{Condition, MAX_REVISIONS, Revisions};

use crate::api::problem::Problem;

/// An entity tag in a conditional header.
struct ParsedTag<'a> {
    is_weak: bool,
    /// The bytes between the quotes.
    text: &'a [u8],
}

/// Returns the entity tag for a revision.
pub(super) fn entity_tag(revision: u64) -> Option<HeaderValue> {
    HeaderValue::try_from(format!("\"{revision}\"")).ok()
}

/// Parses the write condition from the `If-Match` and `If-None-Match` headers.
pub(super) fn from_headers(headers: &HeaderMap) -> Result<Condition, Problem> {
    Ok(Condition { one_of: parse_header(headers, &IF_MATCH)?, none_of: parse_header(headers, &IF_NONE_MATCH)? })
}

/// Parses one conditional header. Repeated header lines form a single list (§5.3).
///
/// An empty list is rejected, because it more likely comes from an unset script variable than from an intent to match
/// nothing.
fn parse_header(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Revisions>, Problem> {
    let lines = headers.get_all(name);
    let Some(first_line) = lines.iter().next() else { return Ok(None) };
    if first_line == "*" && lines.iter().count() == 1 {
        return Ok(Some(Revisions::Any));
    }

    let invalid =
        || Problem::malformed(format!(r#"{name} takes *, or 1 to {MAX_REVISIONS} tags in quotes, as in "7""#));
    let mut tags = Vec::new();
    for line in &lines {
        parse_tag_list(line.as_bytes(), &mut tags).ok_or_else(invalid)?;
    }
    if !(1..=MAX_REVISIONS).contains(&tags.len()) {
        return Err(invalid());
    }
    // `If-Match` uses strong comparison and `If-None-Match` uses weak comparison (§8.8.3.2).
    let comparable_tags = tags.into_iter().filter(|tag| !tag.is_weak || name == IF_NONE_MATCH);
    Ok(Some(Revisions::These(comparable_tags.filter_map(|tag| parse_revision(tag.text)).collect())))
}

/// Appends each tag in the list to `tags`. Tags may contain commas, and the list may contain empty elements.
fn parse_tag_list<'a>(mut unparsed: &'a [u8], tags: &mut Vec<ParsedTag<'a>>) -> Option<()> {
    loop {
        unparsed = unparsed.trim_ascii_start();
        if !unparsed.is_empty() && !unparsed.starts_with(b",") {
            let after_weak_prefix = unparsed.strip_prefix(b"W/");
            let after_quote = after_weak_prefix.unwrap_or(unparsed).strip_prefix(b"\"")?;
            let text_len = after_quote.iter().position(|byte| *byte == b'"' || *byte <= b' ')?;
            let (text, after_text) = after_quote.split_at(text_len);
            unparsed = after_text.strip_prefix(b"\"")?.trim_ascii_start();
            tags.push(ParsedTag { is_weak: after_weak_prefix.is_some(), text });
        }
        if unparsed.is_empty() {
            return Some(());
        }
        unparsed = unparsed.strip_prefix(b",")?;
    }
}

/// Tags are compared as text, so `"07"` and `"+7"` are not `"7"`.
fn parse_revision(text: &[u8]) -> Option<u64> {
    let text = str::from_utf8(text).ok()?;
    if text.starts_with(['0', '+']) {
        return None;
    }
    text.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_lines(name: &HeaderName, lines: &[&str]) -> Option<Revisions> {
        let headers = lines.iter().map(|line| (name.clone(), line.parse().unwrap())).collect();
        parse_header(&headers, name).ok().flatten()
    }

    #[test]
    fn tag_list_yields_matchable_revisions() {
        let lines = [r#""1", W/"2" ,, "a,b","03", "+4", "0", """#, r#""5","99999999999999999999","#];
        assert_eq!(parse_lines(&IF_MATCH, &lines), Some(Revisions::These(vec![1, 5])));
        assert_eq!(parse_lines(&IF_NONE_MATCH, &lines), Some(Revisions::These(vec![1, 2, 5])));
        assert_eq!(parse_lines(&IF_MATCH, &[r#""*""#]), Some(Revisions::These(vec![])));
        assert_eq!(parse_lines(&IF_MATCH, &["*"]), Some(Revisions::Any));
    }

    #[test]
    fn malformed_tag_lists_are_rejected() {
        let too_many_tags = r#""1","#.repeat(MAX_REVISIONS + 1);
        for line in
            ["", ",", "7", "\"7", "7\"", r#""1" "2""#, r#"w/"1""#, r#"W/ "1""#, r#""a b""#, r#"*, "1""#, &too_many_tags]
        {
            assert_eq!(parse_lines(&IF_NONE_MATCH, &[line]), None, "{line}");
        }
        assert_eq!(parse_lines(&IF_MATCH, &["*", r#""1""#]), None);
    }
}
