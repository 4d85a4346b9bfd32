//! The contents of a [`Position`]: the applied entry, the sessions and the agreement.
//!
//! Sessions can hold megabytes of results, so most positions store only changes. Key 0 has a full record, and the keys
//! after it have the changes of the following batches. Once those outgrow the full record, a new one replaces it. Nothing
//! is deleted: sequence numbers show which records are obsolete.

use core::hash::Hasher as _;

use quorumscope_base::digest::DigestChain;
use quorumscope_base::types::{LogIndex, WallTime};
use serde::{Deserialize, Serialize};

use super::{Agreement, UserMachine};
use crate::machine::session::{SessionChanges, SessionTable, Sessions};
use crate::machine::typed::Position;

/// The last applied entry. Its log time distinguishes the logs of two clusters with one ID.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedEntry {
    /// The entry's index, or 0 if there is none.
    pub index: LogIndex,
    /// The entry's log time.
    pub log_time: WallTime,
}

#[derive(Serialize, Deserialize)]
struct PositionRecord {
    sequence: u64,
    is_full: bool,
    applied: AppliedEntry,
    sessions: SessionChanges,
    agreement: Agreement,
    /// Whether `agreement` omits its announcements, because they are those of the previous record.
    keeps_announcements: bool,
}

impl PositionRecord {
    fn encode(&self) -> Vec<u8> {
        let mut bytes = postcard::to_allocvec(self).expect("numbers, bytes and maps always encode");
        bytes.extend(checksum(&bytes));
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (body, stored_checksum) = bytes.split_last_chunk()?;
        if *stored_checksum == checksum(body) { postcard::from_bytes(body).ok() } else { None }
    }
}

fn checksum(bytes: &[u8]) -> [u8; 8] {
    let mut chain = DigestChain::new();
    chain.write(bytes);
    chain.finish().to_le_bytes()
}

/// The state that a set of positions describes.
pub(super) struct StoredState {
    pub(super) applied: AppliedEntry,
    pub(super) sessions: Vec<SessionChanges>,
    pub(super) agreement: Agreement,
}

impl StoredState {
    /// Returns `None` if a position is corrupt or missing.
    pub(super) fn decode(values: &[Vec<u8>]) -> Option<Self> {
        let mut records: Vec<_> = values.iter().map(|value| PositionRecord::decode(value)).collect::<Option<_>>()?;
        records.sort_by_key(|record| record.sequence);
        let last_full_index = records.iter().rposition(|record| record.is_full)?;
        let current_records = records.split_off(last_full_index);
        let is_contiguous = current_records.is_sorted_by(|earlier, later| earlier.sequence + 1 == later.sequence);
        if !is_contiguous {
            return None;
        }

        let mut state =
            Self { applied: AppliedEntry::default(), sessions: Vec::new(), agreement: Agreement::default() };
        for mut record in current_records {
            if record.keeps_announcements {
                record.agreement.announcements = state.agreement.announcements;
            }
            state.applied = record.applied;
            state.sessions.push(record.sessions);
            state.agreement = record.agreement;
        }
        Some(state)
    }
}

/// Encodes the position of each batch. The first is a full record.
#[derive(Debug, Default)]
pub(super) struct PositionWriter {
    /// The sequence number, the key, the sessions and the agreement of the last position.
    sequence: u64,
    key: u8,
    sessions: SessionTable,
    agreement: Agreement,
    /// The size of the full record minus the changes after it.
    spare_bytes: usize,
}

impl PositionWriter {
    /// Creates a writer whose positions supersede `stored`.
    pub(super) fn superseding(stored: &[Vec<u8>]) -> Self {
        let sequences = stored.iter().filter_map(|value| PositionRecord::decode(value)).map(|record| record.sequence);
        Self { sequence: sequences.max().unwrap_or(0), ..Self::default() }
    }

    pub(super) fn next_position(&mut self, applied: AppliedEntry, state: &Sessions<UserMachine>) -> Position {
        self.sequence += 1;
        if self.spare_bytes > 0 && self.key < u8::MAX {
            let is_full = false;
            let value = self.encode_record(applied, state, is_full);
            if value.len() <= self.spare_bytes {
                self.spare_bytes -= value.len();
                self.key += 1;
                return Position { key: self.key, value };
            }
        }

        // Start over with a full record.
        *self = Self { sequence: self.sequence, ..Self::default() };
        let is_full = true;
        let value = self.encode_record(applied, state, is_full);
        self.spare_bytes = value.len();
        Position { key: 0, value }
    }

    fn encode_record(&mut self, applied: AppliedEntry, state: &Sessions<UserMachine>, is_full: bool) -> Vec<u8> {
        let mut agreement = state.machine().agreement.clone();
        let keeps_announcements = agreement.announcements == self.agreement.announcements;
        self.agreement.clone_from(&agreement);
        if keeps_announcements {
            agreement.announcements.clear();
        }
        let sessions = state.changes_since(&mut self.sessions);
        PositionRecord { sequence: self.sequence, is_full, applied, sessions, agreement, keeps_announcements }.encode()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quorumscope_base::rng::Rng;
    use quorumscope_base::types::{ClientId, NodeId, RequestNumber};

    use super::*;
    use crate::machine::session::{Payload, SessionResponse};
    use crate::machine::user::{Announcement, encode_command};
    use crate::machine::{Context, StateMachine};

    /// Returns as many bytes as the command asks for.
    #[derive(Serialize, Deserialize)]
    struct Filler;

    impl StateMachine for Filler {
        type Command = u64;
        type Output = String;

        fn apply(&mut self, bytes: u64, _: &Context) -> String {
            "x".repeat(bytes as usize)
        }
    }

    /// Three clients open, close, retry and acknowledge at random. A fourth leaves a large result unacknowledged.
    #[test]
    fn small_positions_restore_every_state() {
        const ENTRY_COUNT: u64 = 600;
        const LARGE_RESULT_BYTES: u64 = 20_000;

        let mut rng = Rng::new(1, 1);
        let mut state = Sessions::new(UserMachine::new(Filler));
        let mut writer = PositionWriter::default();
        let mut open_sessions = BTreeMap::new();
        let mut stored_positions = BTreeMap::new();
        let mut written_bytes = 0;

        for index in 1..=ENTRY_COUNT {
            // The first two entries create the large result.
            let client = ClientId(if index <= 2 { 9 } else { 1 + rng.below(3) });
            let payload = match open_sessions.get(&client) {
                None => Payload::Open,
                Some(_) if index > 2 && rng.below(10) == 0 => Payload::Close,
                Some(session) => {
                    let acknowledged = RequestNumber(index.saturating_sub(10 + rng.below(20)));
                    let output_bytes = if index == 2 { LARGE_RESULT_BYTES } else { rng.below(9) };
                    let command = encode_command::<Filler>(&output_bytes, "").unwrap();
                    Payload::Command { session: *session, acknowledged, command }
                }
            };

            let applied = AppliedEntry { index: LogIndex(index), log_time: WallTime(index) };
            let number = RequestNumber(index + rng.below(index.min(8)));
            let response = state.apply(applied.index, applied.log_time, client, number, &payload.encode());
            if let SessionResponse::Opened(session) = response {
                open_sessions.insert(client, session);
            } else if response == SessionResponse::Closed {
                open_sessions.remove(&client);
            }
            if index % 100 == 0 {
                let announcements = &mut state.machine_mut().agreement.announcements;
                announcements.insert(NodeId(index as _), Announcement::for_machine::<Filler>());
            }

            // A batch ends after about every second entry.
            if rng.below(2) == 0 {
                continue;
            }
            let position = writer.next_position(applied, &state);
            written_bytes += position.value.len() as u64;
            stored_positions.insert(position.key, position.value);

            // The stored positions restore the state.
            let mut values: Vec<_> = stored_positions.values().cloned().collect();
            let decoded = StoredState::decode(&values).unwrap();
            assert_eq!(decoded.applied, applied);
            let mut restored = Sessions::new(UserMachine::new(Filler));
            restored.restore_changes(decoded.sessions);
            restored.machine_mut().restore_agreement(decoded.agreement).unwrap();
            assert!(restored.snapshot() == state.snapshot(), "the states differ at index {index}");

            // A missing position is detected.
            if position.key == 2 {
                values.remove(1);
                assert!(StoredState::decode(&values).is_none());
            }
        }
        assert!((LARGE_RESULT_BYTES..200 * ENTRY_COUNT).contains(&written_bytes), "{written_bytes} bytes");
    }
}
