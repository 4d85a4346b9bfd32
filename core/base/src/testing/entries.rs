//! Builders for entries and logs.

use bytes::Bytes;

use crate::entry::{DurabilityClass, Entry, EntryKind, Tags};
use crate::log::Log;
use crate::types::{ClientId, LogIndex, RequestNumber, Term, WallTime};

/// A command entry with an empty payload.
pub fn entry(index: u64, term: u64) -> Entry {
    Entry {
        index: LogIndex(index),
        term: Term(term),
        kind: EntryKind::Command,
        log_time: WallTime(0),
        client: ClientId(1),
        number: RequestNumber(index),
        class: DurabilityClass::Critical,
        tags: Tags::new(),
        payload: Bytes::new(),
    }
}

/// A log whose entries have these terms.
pub fn log_of_terms(terms: &[u64]) -> Log {
    let entries: Vec<_> = terms.iter().zip(1..).map(|(term, index)| std::sync::Arc::new(entry(index, *term))).collect();
    Log::new(&entries)
}
