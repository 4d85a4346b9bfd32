//! Ordered reads on a replica that does not respond to them.

use bytes::Bytes;
use quorumscope_base::entry::EntryRef;
use quorumscope_base::protocol::ApplyResult;

use super::{OneOff, Payload, PayloadRef, Sessions};
use crate::machine::RawStateMachine;

impl<S: RawStateMachine> Sessions<S> {
    /// Changes the state as [`Self::apply_entry`] does, but may give a read an empty result, which saves copying the
    /// value. The state machine must not [observe](RawStateMachine::observe_entry) payloads.
    pub fn apply_entry_without_reading(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        // A session without an owner stores the same for a read as for an empty command. A one-off write does not.
        if let Some(PayloadRef::Command { session, acknowledged, command }) = PayloadRef::read(entry.payload)
            && S::is_read_only(command)
            && !OneOff::is_one_off_session(session)
            && !self.owners.contains_key(&entry.client)
        {
            let payload = Payload::Command { session, acknowledged, command: Bytes::new() }.encode();
            return self.apply_entry(EntryRef { payload: &payload, ..entry });
        }
        self.apply_entry(entry)
    }
}
