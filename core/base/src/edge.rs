//! Partial replication for edge nodes.
//!
//! An *edge* subscribes to key ranges. It receives every log entry, so its log matches the others index by index. It
//! receives the payload only if a tag of the entry matches its ranges. Otherwise it receives a digest of the entry and
//! the session data. All nodes need the same sessions, or only some would execute a retry. Every entry carries log
//! time, so values expire at the same index everywhere.
//!
//! The leader's executor sets the tags (`tag_proposal`) and ignores tags from clients. An entry without tags goes to every
//! edge in full, and the edge's state machine filters it. A missing tag therefore costs only bandwidth. A command over
//! several ranges must apply to each range independently.
//!
//! `raft/edges` replicates to edges. `machine/session` applies their entries.

use std::sync::Arc;

pub use crate::entry::ElidedPayload;
use crate::entry::{Entry, EntryKind};
pub use crate::membership::{Edge, MAX_RANGES};
use crate::session;
use crate::types::Digest;

/// Returns the entry to send to an edge that subscribes to the sorted `ranges`. The payload is elided if the entry has
/// tags and none of them matches.
#[must_use]
pub fn entry_for(ranges: &[u64], entry: &Arc<Entry>) -> Arc<Entry> {
    let is_subscribed = entry.tags.is_empty() || entry.tags.iter().any(|tag| ranges.binary_search(tag).is_ok());
    if !is_subscribed && let Some(elided) = without_payload(entry) {
        return Arc::new(elided);
    }
    Arc::clone(entry)
}

/// The entry without its payload. `None` if it is not a session's command, because every node needs such entries in
/// full.
#[must_use]
pub fn without_payload(entry: &Entry) -> Option<Entry> {
    if entry.kind != EntryKind::Command {
        return None;
    }
    let (session, acknowledged) = session::session_of(&entry.payload)?;
    let elided_payload = ElidedPayload { entry: Digest::of(entry), session, acknowledged };
    let payload = postcard::to_allocvec(&elided_payload).ok()?.into();
    Some(Entry { kind: EntryKind::Elided, payload, ..entry.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::NodeId;

    #[test]
    fn subscription_id_depends_only_on_ranges() {
        let first = Edge::new(NodeId(1), [2, 1, 2]);
        let second = Edge::new(NodeId(2), [1, 2]);
        assert!(first.is_well_formed());
        assert_eq!(first.subscription(), second.subscription());
        assert_ne!(Edge::new(NodeId(1), [1]).subscription(), second.subscription());
        assert!(!Edge::new(NodeId(1), []).is_well_formed());
        assert!(!Edge { node: NodeId(1), ranges: vec![2, 1] }.is_well_formed());
        assert!(!Edge::new(NodeId(1), 0..=MAX_RANGES as u64).is_well_formed());
    }
}
