//! Compares encoded values without knowing their types.

use std::collections::{BTreeMap, BTreeSet};

use super::error::EncodingError;
use super::item::{Item, MAX_DEPTH, Reader, key_segment};

type Result<T = ()> = core::result::Result<T, EncodingError>;

/// Each probe decodes the whole value again, so hostile input must not cause many.
const MAX_PROBES: usize = 64;

/// The depth to which a struct or tuple of empty values counts as empty.
const MAX_EMPTY_DEPTH: usize = 4;

/// A CBOR text that is no type's field, variant or default.
const PROBE_TEXT: &[u8] = b"\x67\0probe\0";

/// Returns the path of the first difference between two encoded values, such as `.jobs[3].worker`.
///
/// The result is `None` if the bytes are equal. It is `.` if the values differ as a whole, or have another format.
#[must_use]
pub fn first_difference(one: &[u8], other: &[u8]) -> Option<String> {
    if one == other {
        return None;
    }
    let mut path = String::new();
    let mut values = [one, other];
    if values.iter().all(|bytes| Reader(bytes).value() == Ok(bytes)) {
        for _ in 0..MAX_DEPTH {
            let Some((segment, children)) = differing_child(values) else { break };
            path.push_str(&segment);
            values = children;
        }
    }
    Some(if path.is_empty() { ".".into() } else { path })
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

/// Checks that all data in `stored` is still in `kept`, which is `stored` after decoding and encoding.
///
/// A name that has disappeared may have been read through an `alias`. serde does not report what it ignores inside
/// `tag` and `flatten`, so a probe finds out: it alters that part of `stored`, and calls `gives_same_value`.
pub(super) fn check_nothing_lost(
    stored: &[u8],
    kept: &[u8],
    may_drop_empty: bool,
    gives_same_value: &dyn Fn(&[u8]) -> bool,
) -> Result {
    LossCheck { input: stored, may_drop_empty, gives_same_value, probes: 0, known_read: BTreeSet::new() }
        .value(stored, kept)
}

/// Its recursion is bounded, because the encoder has limited the depth of the kept value.
struct LossCheck<'a> {
    input: &'a [u8],
    /// Whether an unknown field may be dropped if it is `None`, zero or empty.
    may_drop_empty: bool,
    gives_same_value: &'a dyn Fn(&[u8]) -> bool,
    probes: usize,
    /// The old names that the type reads, each with the names around it. These distinguish the fields of two structs.
    known_read: BTreeSet<(&'a [u8], Vec<&'a [u8]>)>,
}

impl<'a> LossCheck<'a> {
    fn value(&mut self, stored: &'a [u8], kept: &'a [u8]) -> Result {
        if stored == kept {
            return Ok(());
        }
        let mut old = Reader(stored);
        let mut new = Reader(kept);
        let is_preserved = match (old.item()?, new.item()?) {
            (Item::Map(_), Item::Map(_)) => return self.map(&entries(old)?, entries(new)?),
            (Item::Array(_), Item::Array(_)) => return self.array(elements(old)?, elements(new)?),
            (Item::ByteArray(bytes), Item::Array(len)) => bytes.len() <= len,
            // Fields would be assigned by position, whatever their names.
            (Item::Array(_), Item::Map(_)) => false,
            (Item::Unsigned(old), Item::F64(new)) => old == new as u128,
            (Item::Unsigned(old), Item::F32(new)) => old == new as u128,
            (Item::Negative(old), Item::F64(new)) => old == new as i128,
            (Item::Negative(old), Item::F32(new)) => old == new as i128,
            (Item::F64(old), Item::F32(new)) => old.to_bits() == f64::from(new).to_bits(),
            (Item::Text(_), Item::Text(_)) => self.is_read(stored, Vec::new(), stored),
            (Item::Unit, Item::None) => true,
            (_, Item::None | Item::Unit) => false,
            // Another kind of item is the result of a deliberate conversion.
            (old, new) => core::mem::discriminant(&old) != core::mem::discriminant(&new),
        };
        if is_preserved {
            return Ok(());
        }
        Err(EncodingError::new("this version of the type would change the stored value; keep its previous type"))
    }

    fn array(&mut self, stored: Vec<&'a [u8]>, kept: Vec<&'a [u8]>) -> Result {
        if kept.len() < stored.len() {
            return Err(EncodingError::new("this version of the type would drop elements; keep its previous type"));
        }
        // A sequence may have become a set.
        if kept.is_sorted() && !stored.is_sorted() {
            let mut sorted = stored.clone();
            sorted.sort_unstable();
            if sorted == kept {
                return Ok(());
            }
        }
        for (index, (old, new)) in stored.into_iter().zip(kept).enumerate() {
            self.value(old, new).map_err(|error| error.inside(&format!("[{index}]")))?;
        }
        Ok(())
    }

    fn map(&mut self, stored: &Entries<'a>, mut kept: Entries<'a>) -> Result {
        let mut missing = Vec::new();
        for (&key, &old) in stored {
            match kept.remove(key) {
                Some(new) => self.value(old, new).map_err(|error| error.inside(&key_segment(key)))?,
                None => missing.push((key, old)),
            }
        }
        let mut added = kept;
        // An empty field may have been renamed to one with another default.
        let may_drop_empty =
            self.may_drop_empty && added.values().all(|new| is_empty(new, MAX_EMPTY_DEPTH) == Ok(true));
        for (key, old) in missing {
            let result = if matches!(Reader(key).item()?, Item::Text(_)) {
                if may_drop_empty && is_empty(old, MAX_EMPTY_DEPTH)? {
                    continue;
                }
                self.missing_field(key, old, stored, &added)
            } else if let Some((new_key, new)) = added.pop_first() {
                // The key's own type has changed.
                self.value(key, new_key).and_then(|()| self.value(old, new))
            } else {
                Err(EncodingError::new("this version of the type would drop the entry; keep its previous type"))
            };
            result.map_err(|error| error.inside(&key_segment(key)))?;
        }
        Ok(())
    }

    fn missing_field(&mut self, name: &'a [u8], old: &'a [u8], stored: &Entries<'a>, added: &Entries<'a>) -> Result {
        if !self.is_read(name, stored.keys().copied().collect(), old) {
            return Err(EncodingError::new(
                "this version of the type would drop the stored field; keep it, or name it in `#[serde(alias)]`",
            ));
        }
        // A renamed container may lose data further down. Its new name is unknown, so any added field may match.
        let mut result = Ok(());
        for new in added.values() {
            let headers = (Reader(old).item()?, Reader(new).item()?);
            if matches!(headers, (Item::Map(_), Item::Map(_)) | (Item::Array(_), Item::Array(_))) {
                result = self.value(old, new);
                if result.is_ok() {
                    break;
                }
            }
        }
        result
    }

    /// Whether `part` of the input is known to affect the decoded value.
    fn is_read(&mut self, name: &'a [u8], neighbours: Vec<&'a [u8]>, part: &[u8]) -> bool {
        let identity = (name, neighbours);
        if self.known_read.contains(&identity) {
            return true;
        }
        if self.probes == MAX_PROBES {
            return false;
        }
        self.probes += 1;
        let start = part.as_ptr().addr() - self.input.as_ptr().addr();
        let altered = [&self.input[..start], PROBE_TEXT, &self.input[start + part.len()..]].concat();
        if (self.gives_same_value)(&altered) {
            return false;
        }
        self.known_read.insert(identity);
        true
    }
}

fn is_empty(value: &[u8], depth: usize) -> Result<bool> {
    let mut reader = Reader(value);
    let parts = match reader.item()? {
        Item::None | Item::Unit | Item::Bool(false) | Item::Unsigned(0) | Item::F32(0.0) | Item::F64(0.0) => Vec::new(),
        Item::Text("") | Item::Bytes([]) | Item::ByteArray([]) => Vec::new(),
        Item::Array(_) if depth > 0 => elements(reader)?,
        Item::Map(_) if depth > 0 => entries(reader)?.into_values().collect(),
        _ => return Ok(false),
    };
    Ok(parts.into_iter().all(|part| is_empty(part, depth - 1) == Ok(true)))
}

type Entries<'a> = BTreeMap<&'a [u8], &'a [u8]>;

fn entries(mut contents: Reader<'_>) -> Result<Entries<'_>> {
    let mut entries = BTreeMap::new();
    while !contents.0.is_empty() {
        let key = contents.value()?;
        if entries.insert(key, contents.value()?).is_some() {
            return Err(EncodingError::new("the key occurs twice").inside(&key_segment(key)));
        }
    }
    Ok(entries)
}

fn elements(mut contents: Reader<'_>) -> Result<Vec<&[u8]>> {
    let mut elements = Vec::new();
    while !contents.0.is_empty() {
        elements.push(contents.value()?);
    }
    Ok(elements)
}
