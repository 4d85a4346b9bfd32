//! Locates a difference between two encoded values without knowing their types.

use super::item::{Item, MAX_DEPTH, Reader, key_segment};
use super::leaves::first_unmatched_leaf;

/// Returns the path of the first difference between two encoded values, such as `.jobs[3].worker`.
///
/// The result is `None` if the bytes are equal. It is `.` if the values differ as a whole, or have another format. A
/// difference in order is reported only if the data is otherwise the same.
#[must_use]
pub fn first_difference(left: &[u8], right: &[u8]) -> Option<String> {
    if left == right {
        return None;
    }
    let mut path = String::new();
    if is_single_value(left) && is_single_value(right) {
        path = first_unmatched_leaf(left, right).unwrap_or_else(|| first_differing_position(left, right));
    }
    Some(if path.is_empty() { ".".into() } else { path })
}

fn is_single_value(bytes: &[u8]) -> bool {
    Reader::new(bytes).read_value() == Ok(bytes)
}

/// An entry in which two containers differ. The bytes of a missing entry are empty.
struct DifferingEntry<'a> {
    /// The entry's segment of the path, such as `[3]` or `.worker`.
    segment: String,
    left: &'a [u8],
    right: &'a [u8],
}

/// Descends into the first differing entry at each level, and returns the path that leads there.
fn first_differing_position<'a>(mut left: &'a [u8], mut right: &'a [u8]) -> String {
    let mut path = String::new();
    for _ in 0..MAX_DEPTH {
        let Some(entry) = first_differing_entry(left, right) else { break };
        path.push_str(&entry.segment);
        left = entry.left;
        right = entry.right;
    }
    path
}

/// Finds the first entry in which two arrays or two maps differ.
fn first_differing_entry<'a>(left: &'a [u8], right: &'a [u8]) -> Option<DifferingEntry<'a>> {
    let mut left_reader = Reader::new(left);
    let mut right_reader = Reader::new(right);
    let left_header = left_reader.read_item().ok()?;
    let right_header = right_reader.read_item().ok()?;
    let mut next_values =
        || (left_reader.read_value().unwrap_or_default(), right_reader.read_value().unwrap_or_default());

    match (left_header, right_header) {
        (Item::Array(left_len), Item::Array(right_len)) => {
            for index in 0..left_len.max(right_len) {
                let (left, right) = next_values();
                if left != right {
                    return Some(DifferingEntry { segment: format!("[{index}]"), left, right });
                }
            }
        }
        (Item::Map(left_len), Item::Map(right_len)) => {
            for _ in 0..left_len.max(right_len) {
                let (left_key, right_key) = next_values();
                if left_key != right_key {
                    // A map that has ended yields an empty key. Report the smaller of the keys that exist.
                    let present_keys = [left_key, right_key].into_iter().filter(|key| !key.is_empty());
                    let unmatched_key = present_keys.min()?;
                    return Some(DifferingEntry { segment: key_segment(unmatched_key), left: &[], right: &[] });
                }
                let (left, right) = next_values();
                if left != right {
                    return Some(DifferingEntry { segment: key_segment(left_key), left, right });
                }
            }
        }
        _ => {}
    }
    None
}
