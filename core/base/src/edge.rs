//! Partial replication for edge nodes.
//!
//! An *edge* subscribes to key ranges. It receives every log entry, so its log matches the others index by index. It
//! receives the payload only if a tag of the entry matches its ranges. Otherwise it receives a digest of the entry and
//! the session data. All nodes need the same sessions, or only some would execute a retry. Every entry carries log
//! time, so values expire at the same index everywhere.
//!
//! The leader's executor sets the tags ([`tagged`]) and ignores tags from clients. An entry without tags goes to every
//! edge in full, and the edge's state machine filters it. A missing tag therefore costs only bandwidth. A command over
//! several ranges must apply to each range independently.
//!
//! `raft/edges` replicates to edges. `machine/session` applies their entries.

use std::sync::Arc;

pub use crate::entry::ElidedPayload;
use crate::entry::{Entry, EntryKind, Proposal};
use crate::machine::{RawStateMachine, session};
pub use crate::membership::{Edge, MAX_RANGES};
use crate::types::Digest;

/// Returns the entry to send to an edge that subscribes to the sorted `ranges`. The payload is elided if the entry has
/// tags and none of them matches.
#[must_use]
pub fn entry_for(ranges: &[u64], entry: &Arc<Entry>) -> Arc<Entry> {
    let concerns = entry.tags.is_empty() || entry.tags.iter().any(|tag| ranges.binary_search(tag).is_ok());
    let elided = if concerns { None } else { without_body(entry) };
    elided.map_or_else(|| Arc::clone(entry), Arc::new)
}

/// The entry without its payload. `None` if it is not a session's command, because every node needs such entries in
/// full.
#[must_use]
pub fn without_body(entry: &Entry) -> Option<Entry> {
    if entry.kind != EntryKind::Command {
        return None;
    }
    let (session, acknowledged) = session::session_of(&entry.payload)?;
    let left_out = ElidedPayload { entry: Digest::of(entry), session, acknowledged };
    let payload = postcard::to_allocvec(&left_out).ok()?.into();
    Some(Entry { kind: EntryKind::Elided, payload, ..entry.clone() })
}

/// Sets a proposal's tags to the ranges that its command touches.
pub fn tagged<S: RawStateMachine>(proposal: &mut Proposal) {
    proposal.tags = session::ranges::<S>(&proposal.payload);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::kv::{KeyValue, Operation};
    use crate::machine::range_of;
    use crate::machine::session::Payload;
    use crate::testing::entries::entry;
    use crate::types::{LogIndex, NodeId, RequestNumber};

    fn set(key: &str, value: &str) -> Arc<Entry> {
        let command = Operation::Set { key: key.into(), value: value.into() }.encode();
        let payload = Payload::Command { session: LogIndex(2), acknowledged: RequestNumber(4), command }.encode();
        let tags = session::ranges::<KeyValue>(&payload);
        Arc::new(Entry { payload, tags, ..entry(3, 2) })
    }

    #[test]
    fn entry_outside_subscription_is_elided() {
        let whole = set("x/1", "a");
        assert!(Arc::ptr_eq(&entry_for(&[range_of("x")], &whole), &whole), "an entry within the range is shared");
        let elided = entry_for(&[range_of("y")], &whole);
        assert_eq!((elided.index, elided.term, elided.kind), (whole.index, whole.term, EntryKind::Elided));
        assert_eq!((elided.log_time, elided.client, elided.number), (whole.log_time, whole.client, whole.number));
        let left_out = ElidedPayload::decode(&elided.payload).expect("the elided payload decodes");
        assert_eq!((left_out.session, left_out.acknowledged), (LogIndex(2), RequestNumber(4)));
        assert_ne!(
            entry_for(&[range_of("y")], &set("x/1", "b")).payload,
            elided.payload,
            "a different payload has a different digest"
        );
    }

    #[test]
    fn untagged_and_non_command_entries_are_not_elided() {
        let untagged = Arc::new(Entry { tags: crate::entry::Tags::new(), ..Entry::clone(&set("x", "a")) });
        let opens = Arc::new(Entry { payload: Payload::Open.encode(), ..Entry::clone(&set("x", "a")) });
        let noise = Arc::new(Entry { payload: vec![9; 3].into(), ..Entry::clone(&set("x", "a")) });
        let tick = Arc::new(Entry { kind: EntryKind::Tick, ..Entry::clone(&set("x", "a")) });
        for whole in [untagged, opens, noise, tick] {
            assert!(Arc::ptr_eq(&entry_for(&[range_of("y")], &whole), &whole), "{whole:?}");
        }
    }

    /// A client must not be able to hide an entry from its subscribers by supplying a wrong tag.
    #[test]
    fn tags_are_derived_from_command() {
        let Entry { client, number, class, payload, .. } = Entry::clone(&set("x", "a"));
        let mut proposal = Proposal { client, number, class, tags: [7].into_iter().collect(), payload };
        tagged::<KeyValue>(&mut proposal);
        assert_eq!(proposal.tags.as_slice(), [range_of("x")]);
        proposal.payload = Payload::Open.encode();
        tagged::<KeyValue>(&mut proposal);
        assert!(proposal.tags.is_empty());
    }

    #[test]
    fn subscription_id_depends_only_on_ranges() {
        let (one, two) = (Edge::new(NodeId(1), [2, 1, 2]), Edge::new(NodeId(2), [1, 2]));
        assert_eq!((one.subscription(), one.is_well_formed()), (two.subscription(), true));
        assert_ne!(Edge::new(NodeId(1), [1]).subscription(), two.subscription());
        assert!(!Edge::new(NodeId(1), []).is_well_formed());
        assert!(!Edge { node: NodeId(1), ranges: vec![2, 1] }.is_well_formed());
        assert!(!Edge::new(NodeId(1), 0..=MAX_RANGES as u64).is_well_formed());
    }
}
