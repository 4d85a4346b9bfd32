//! Partial replication for edge nodes.
//!
//! An *edge* subscribes to key ranges, and receives only the payloads that touch them. The leader's executor derives an
//! entry's ranges with [`tag_proposal`]. [`quorumscope_base::edge`] describes the rest.

pub use quorumscope_base::edge::*;
use quorumscope_base::entry::Proposal;

use crate::machine::{RawStateMachine, session};

/// Sets a proposal's tags to the ranges that its command touches.
pub fn tag_proposal<S: RawStateMachine>(proposal: &mut Proposal) {
    proposal.tags = session::ranges_of_payload::<S>(&proposal.payload);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorumscope_base::entry::{Entry, EntryKind, Tags};
    use quorumscope_base::testing::entries::entry;
    use quorumscope_base::types::{LogIndex, RequestNumber};

    use super::*;
    use crate::machine::kv::{KeyValue, Operation};
    use crate::machine::range_of;
    use crate::machine::session::Payload;

    fn set_entry(key: &str, value: &str) -> Arc<Entry> {
        let command = Operation::Set { key: key.into(), value: value.into() }.encode();
        let payload = Payload::Command { session: LogIndex(2), acknowledged: RequestNumber(4), command }.encode();
        let tags = session::ranges_of_payload::<KeyValue>(&payload);
        Arc::new(Entry { payload, tags, ..entry(3, 2) })
    }

    #[test]
    fn entry_outside_subscription_is_elided() {
        let full_entry = set_entry("x/1", "a");
        assert!(
            Arc::ptr_eq(&entry_for(&[range_of("x")], &full_entry), &full_entry),
            "an entry within the range is shared"
        );

        let elided = entry_for(&[range_of("y")], &full_entry);
        assert_eq!((elided.index, elided.term, elided.kind), (full_entry.index, full_entry.term, EntryKind::Elided));
        assert_eq!(
            (elided.log_time, elided.client, elided.number),
            (full_entry.log_time, full_entry.client, full_entry.number)
        );

        let elided_payload = ElidedPayload::decode(&elided.payload).expect("the elided payload decodes");
        assert_eq!((elided_payload.session, elided_payload.acknowledged), (LogIndex(2), RequestNumber(4)));
        assert_ne!(
            entry_for(&[range_of("y")], &set_entry("x/1", "b")).payload,
            elided.payload,
            "a different payload has a different digest"
        );
    }

    #[test]
    fn untagged_and_non_command_entries_are_not_elided() {
        let command_entry = || Entry::clone(&set_entry("x", "a"));
        let untagged = Arc::new(Entry { tags: Tags::new(), ..command_entry() });
        let open_session = Arc::new(Entry { payload: Payload::Open.encode(), ..command_entry() });
        let malformed = Arc::new(Entry { payload: vec![9; 3].into(), ..command_entry() });
        let tick = Arc::new(Entry { kind: EntryKind::Tick, ..command_entry() });
        for full_entry in [untagged, open_session, malformed, tick] {
            assert!(Arc::ptr_eq(&entry_for(&[range_of("y")], &full_entry), &full_entry), "{full_entry:?}");
        }
    }

    /// A client must not be able to hide an entry from its subscribers by supplying a wrong tag.
    #[test]
    fn tags_are_derived_from_command() {
        let Entry { client, number, class, payload, .. } = Entry::clone(&set_entry("x", "a"));
        let forged_tags: Tags = [7].into_iter().collect();
        let mut proposal = Proposal { client, number, class, tags: forged_tags, payload };
        tag_proposal::<KeyValue>(&mut proposal);
        assert_eq!(proposal.tags.as_slice(), [range_of("x")]);

        proposal.payload = Payload::Open.encode();
        tag_proposal::<KeyValue>(&mut proposal);
        assert!(proposal.tags.is_empty());
    }
}
