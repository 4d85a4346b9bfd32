//! Locates a difference between two encoded values without knowing their types.

use super::item::{Item, MAX_DEPTH, Reader, key_segment};
use super::leaves::first_unmatched;

/// Returns the path of the first difference between two encoded values, such as `.jobs[3].worker`.
///
/// The result is `None` if the bytes are equal. It is `.` if the values differ as a whole, or have another format. A
/// difference in order is reported only if the data is otherwise the same.
#[must_use]
pub fn first_difference(one: &[u8], other: &[u8]) -> Option<String> {
    if one == other {
        return None;
    }
    let mut path = String::new();
    let values = [one, other];
    if values.iter().all(|bytes| Reader(bytes).value() == Ok(bytes)) {
        path = first_unmatched(one, other).unwrap_or_else(|| first_differing_position(values));
    }
    Some(if path.is_empty() { ".".into() } else { path })
}

fn first_differing_position(mut values: [&[u8]; 2]) -> String {
    let mut path = String::new();
    for _ in 0..MAX_DEPTH {
        let Some((segment, children)) = differing_child(values) else { break };
        path.push_str(&segment);
        values = children;
    }
    path
}

/// Finds the first entry in which two containers differ. The bytes of a missing entry are empty.
fn differing_child(values: [&[u8]; 2]) -> Option<(String, [&[u8]; 2])> {
    let mut readers = values.map(Reader);
    let headers = [readers[0].item().ok()?, readers[1].item().ok()?];
    let mut next = || readers.each_mut().map(|reader| reader.value().unwrap_or_default());
    match headers {
        [Item::Array(one), Item::Array(other)] => {
            for index in 0..one.max(other) {
                let elements = next();
                if elements[0] != elements[1] {
                    return Some((format!("[{index}]"), elements));
                }
            }
        }
        [Item::Map(one), Item::Map(other)] => {
            for _ in 0..one.max(other) {
                let keys = next();
                if keys[0] != keys[1] {
                    let unmatched = keys.into_iter().filter(|key| !key.is_empty()).min()?;
                    return Some((key_segment(unmatched), [&[], &[]]));
                }
                let values = next();
                if values[0] != values[1] {
                    return Some((key_segment(keys[0]), values));
                }
            }
        }
        _ => {}
    }
    None
}
