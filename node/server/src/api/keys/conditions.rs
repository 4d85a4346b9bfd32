//! Entity tags and the headers `If-Match` and `If-None-Match` (RFC 9110 §8.8.3, §13.1).
//!
//! A key's entity tag is its revision in quotes. Any other well-formed tag is accepted but never matches. The state
//! machine evaluates the condition, so the check and the write are atomic.

use hyper::header::{HeaderMap, HeaderName, HeaderValue, IF_MATCH, IF_NONE_MATCH};
use quorumscope_core::machine::kv::{Condition, MAX_REVISIONS, Revisions};

use crate::api::problem::Problem;

/// Returns the entity tag for a revision.
pub(super) fn tag(revision: u64) -> Option<HeaderValue> {
    HeaderValue::try_from(format!("\"{revision}\"")).ok()
}

/// Parses the write condition from the `If-Match` and `If-None-Match` headers.
pub(super) fn of(headers: &HeaderMap) -> Result<Condition, Problem> {
    Ok(Condition { one_of: revisions(headers, &IF_MATCH)?, none_of: revisions(headers, &IF_NONE_MATCH)? })
}

/// Parses one conditional header. Repeated header lines form a single list (§5.3).
///
/// An empty list is rejected, because it more likely comes from an unset script variable than from an intent to match
/// nothing.
fn revisions(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Revisions>, Problem> {
    let lines = headers.get_all(name);
    let Some(first) = lines.iter().next() else { return Ok(None) };
    if first == "*" && lines.iter().count() == 1 {
        return Ok(Some(Revisions::Any));
    }
    let invalid =
        || Problem::malformed(format!(r#"{name} takes *, or 1 to {MAX_REVISIONS} tags in quotes, as in "7""#));
    let mut tags = Vec::new();
    for line in &lines {
        parse(line.as_bytes(), &mut tags).ok_or_else(invalid)?;
    }
    if !(1..=MAX_REVISIONS).contains(&tags.len()) {
        return Err(invalid());
    }
    // `If-Match` uses strong comparison and `If-None-Match` uses weak comparison (§8.8.3.2).
    let usable = tags.into_iter().filter(|(is_weak, _)| !is_weak || name == IF_NONE_MATCH);
    Ok(Some(Revisions::These(usable.filter_map(|(_, text)| revision_of(text)).collect())))
}

/// Appends each tag in the list to `tags` as `(is_weak, text)`. Tags may contain commas, and the list may contain empty
/// elements.
fn parse<'a>(mut rest: &'a [u8], tags: &mut Vec<(bool, &'a [u8])>) -> Option<()> {
    loop {
        rest = rest.trim_ascii_start();
        if !rest.is_empty() && !rest.starts_with(b",") {
            let weak = rest.strip_prefix(b"W/");
            let inner = weak.unwrap_or(rest).strip_prefix(b"\"")?;
            let (text, after) = inner.split_at(inner.iter().position(|byte| *byte == b'"' || *byte <= b' ')?);
            rest = after.strip_prefix(b"\"")?.trim_ascii_start();
            tags.push((weak.is_some(), text));
        }
        if rest.is_empty() {
            return Some(());
        }
        rest = rest.strip_prefix(b",")?;
    }
}

/// Tags are compared as text, so `"07"` and `"+7"` are not `"7"`.
fn revision_of(text: &[u8]) -> Option<u64> {
    str::from_utf8(text).ok().filter(|text| !text.starts_with(['0', '+']))?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(name: &HeaderName, lines: &[&str]) -> Option<Revisions> {
        let headers = lines.iter().map(|line| (name.clone(), line.parse().unwrap())).collect();
        revisions(&headers, name).ok().flatten()
    }

    #[test]
    fn tag_list_yields_matchable_revisions() {
        let lines = [r#""1", W/"2" ,, "a,b","03", "+4", "0", """#, r#""5","99999999999999999999","#];
        assert_eq!(read(&IF_MATCH, &lines), Some(Revisions::These(vec![1, 5])));
        assert_eq!(read(&IF_NONE_MATCH, &lines), Some(Revisions::These(vec![1, 2, 5])));
        assert_eq!(read(&IF_MATCH, &[r#""*""#]), Some(Revisions::These(vec![])));
        assert_eq!(read(&IF_MATCH, &["*"]), Some(Revisions::Any));
    }

    #[test]
    fn malformed_tag_lists_are_rejected() {
        let long = r#""1","#.repeat(MAX_REVISIONS + 1);
        for line in ["", ",", "7", "\"7", "7\"", r#""1" "2""#, r#"w/"1""#, r#"W/ "1""#, r#""a b""#, r#"*, "1""#, &long]
        {
            assert_eq!(read(&IF_NONE_MATCH, &[line]), None, "{line}");
        }
        assert_eq!(read(&IF_MATCH, &["*", r#""1""#]), None);
    }
}
