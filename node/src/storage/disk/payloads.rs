//! References from log entries to payloads that the segment already contains.
//!
//! All protocols except Raft write a command twice: in the hard state when they vote for it, and as an entry when it
//! commits. The store writes such an entry with an empty payload, and appends a list of [`Reference`]s to the frame's
//! body. A reference never leaves its segment or crosses a restart, so segments are still freed one by one.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::entry::Entry;
use quorumscope_core::storage::Hard;
use serde::{Deserialize, Serialize};

use super::frame::Frame;

/// The first format whose frames may contain references.
pub(super) const REFERENCES_FORMAT: u8 = 17;

/// A smaller payload is written again. Frames are padded to whole blocks, so a reference would save little. The value
/// is part of the format, because only payloads of this size are numbered.
const MIN_PAYLOAD_BYTES: usize = 2 << 10;

/// The most payload bytes that the writer remembers. A forgotten payload is written again.
const MAX_REMEMBERED_BYTES: usize = 32 << 20;

/// The location of a payload in the hard state of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Location {
    frame: u64,
    /// The position among the frame's large payloads.
    payload_position: u64,
}

/// Supplies the payload of one entry.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Reference {
    /// The position among the frame's entries.
    entry_position: u64,
    location: Location,
}

/// The large payloads in the hard state of `frame`.
fn large_payloads<H: Hard>(frame: &Frame<H>) -> Vec<(Location, Bytes)> {
    let mut payloads = Vec::new();
    for hard in frame.hard.iter().chain(&frame.changes) {
        hard.visit_payloads(&mut |payload| {
            if payload.len() >= MIN_PAYLOAD_BYTES {
                let location = Location { frame: frame.position.frame_number, payload_position: payloads.len() as u64 };
                payloads.push((location, payload.clone()));
            }
        });
    }
    payloads
}

/// The written payloads whose entries are still to come, oldest first.
#[derive(Default)]
pub(super) struct WrittenPayloads {
    payloads: VecDeque<(Location, Bytes)>,
    total_bytes: usize,
}

impl WrittenPayloads {
    /// Empties the entries' payloads that `frame` or an earlier one has in its hard state, and returns the references.
    pub(super) fn deduplicate<H: Hard>(&mut self, frame: &mut Frame<H>) -> Vec<Reference> {
        // Each segment starts with a full hard state.
        if frame.hard.is_some() {
            *self = Self::default();
        }
        for (location, payload) in large_payloads(frame) {
            self.total_bytes += payload.len();
            self.payloads.push_back((location, payload));
        }

        let mut references = Vec::new();
        if self.payloads.is_empty() {
            return references;
        }
        let entries = std::mem::take(&mut frame.entries);
        for (entry_position, entry) in (0..).zip(entries.shared()) {
            if let Some(location) = self.take_location(&entry.payload) {
                references.push(Reference { entry_position, location });
                frame.entries.push(Arc::new(Entry { payload: Bytes::new(), ..Entry::clone(&entry) }));
            } else {
                frame.entries.push(entry);
            }
        }

        while self.total_bytes > MAX_REMEMBERED_BYTES {
            self.pop_oldest();
        }
        references
    }

    /// Finds a payload, and forgets it with all older ones, which have committed or have been abandoned. An entry shares
    /// its payload's memory with the hard state, so comparing addresses suffices.
    fn take_location(&mut self, payload: &[u8]) -> Option<Location> {
        if payload.len() < MIN_PAYLOAD_BYTES {
            return None;
        }
        let older_count = self.payloads.iter().position(|(_, written)| std::ptr::eq(&**written, payload))?;
        for _ in 0..older_count {
            self.pop_oldest();
        }
        self.pop_oldest()
    }

    fn pop_oldest(&mut self) -> Option<Location> {
        let (location, payload) = self.payloads.pop_front()?;
        self.total_bytes -= payload.len();
        Some(location)
    }
}

/// The large payloads that recovery has read in one segment.
#[derive(Default)]
pub(super) struct RecoveredPayloads {
    by_location: BTreeMap<Location, Bytes>,
}

impl RecoveredPayloads {
    /// Restores the payloads of the entries in `frame`. Returns false if one was in a frame that is lost.
    pub(super) fn resolve<H: Hard>(&mut self, frame: &mut Frame<H>, references: &[Reference]) -> bool {
        self.by_location.extend(large_payloads(frame));
        if references.is_empty() {
            return true;
        }
        let mut entries: Vec<_> = frame.entries.shared().collect();
        for reference in references {
            let Some(entry) = entries.get_mut(reference.entry_position as usize) else { return false };
            let Some(payload) = self.by_location.get(&reference.location) else { return false };
            Arc::make_mut(entry).payload = payload.clone();
        }
        frame.entries = entries.into_iter().collect();
        true
    }
}
