//! Chunked loading of an agent's state while the agent keeps running.
//!
//! The reader fetches the keys in order, one chunk at a time. Each response starts with the changes made since the
//! previous one. The reader's keys are therefore always consistent as of a single record, and the group needs no
//! per-reader state.
//!
//! The group retains only the most recent changes. A reader that falls further behind starts over.

use std::collections::VecDeque;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::agent::{State, WriteSet};
use crate::types::{AgentId, Seq};

/// The soft size limit of a response, applied separately to its changes and to its keys.
pub(super) const CHUNK_BYTES: u64 = 512 << 10;
/// The fixed overhead charged per change, so that the size limits also bound the number of empty changes.
const CHANGE_OVERHEAD_BYTES: u64 = 64;
/// The size limit of the tail of recent changes lies between `1 / TAIL_CHUNKS` and `TAIL_CHUNKS` chunks.
const TAIL_CHUNKS: u64 = 8;
/// Within those bounds, the tail may be this many times as large as the state.
const TAIL_TO_STATE_RATIO: u64 = 4;

/// A read request for the next chunk of an agent's state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadRequest {
    /// The agent to load.
    pub agent: AgentId,
    /// The sequence number of the reader's last record.
    pub after: Seq,
    /// The last key that the reader has loaded, if more keys may follow.
    pub last_key: Option<Bytes>,
}

/// The response to a [`LoadRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadResponse {
    /// Whether the reader must discard its state first.
    restart: bool,
    changes: Vec<WriteSet>,
    /// The reader's position after applying this response.
    seq: Seq,
    last_key: Option<Bytes>,
    /// Whether later records exist.
    is_behind: bool,
}

/// A host's copy of an agent's state, which may be only partially loaded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoadedState {
    /// The sequence number of the last applied record.
    pub seq: Seq,
    /// The keys and values loaded so far.
    pub state: State,
    last_key: Option<Bytes>,
}

impl LoadedState {
    /// Returns the request for the next chunk.
    #[must_use]
    pub fn next_load(&self, agent: AgentId) -> LoadRequest {
        LoadRequest { agent, after: self.seq, last_key: self.last_key.clone() }
    }

    /// Applies the response to [`Self::next_load`]. Returns whether the copy is now complete and up to date.
    pub fn apply_chunk(&mut self, response: LoadResponse) -> bool {
        if response.restart {
            self.state = State::default();
        }
        for change in &response.changes {
            self.state.apply(change);
        }
        self.seq = response.seq;
        self.last_key = response.last_key;
        !response.is_behind && self.last_key.is_none()
    }
}

/// The data group's copy of a state.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub(super) struct StoredState {
    pub(super) seq: Seq,
    pub(super) state: State,
    /// The latest changes, up to `seq`.
    tail: VecDeque<WriteSet>,
    tail_bytes: u64,
}

impl StoredState {
    /// Applies a change and trims the tail to at most eight chunks. A small state keeps a shorter tail, because it is
    /// quick to reload.
    pub(super) fn append(&mut self, change: WriteSet, chunk_bytes: u64) {
        self.seq = self.seq.next();
        self.state.apply(&change);
        self.tail_bytes += charged_bytes(&change);
        self.tail.push_back(change);
        let min_tail_bytes = chunk_bytes / TAIL_CHUNKS;
        let max_tail_bytes = chunk_bytes.saturating_mul(TAIL_CHUNKS);
        let tail_limit = (TAIL_TO_STATE_RATIO * self.state.bytes()).clamp(min_tail_bytes, max_tail_bytes);
        while self.tail_bytes > tail_limit
            && let Some(oldest) = self.tail.pop_front()
        {
            self.tail_bytes -= charged_bytes(&oldest);
        }
    }

    pub(super) fn load(&self, LoadRequest { after, last_key, .. }: LoadRequest, chunk_bytes: u64) -> LoadResponse {
        let mut response = match self.tail_index_after(after) {
            Some(first) => {
                let changes: Vec<_> =
                    take_one_chunk(self.tail.range(first..), chunk_bytes, |change| charged_bytes(change))
                        .cloned()
                        .collect();
                let seq = Seq(after.0 + changes.len() as u64);
                LoadResponse { restart: false, changes, seq, last_key, is_behind: seq < self.seq }
            }
            None => LoadResponse { restart: true, seq: self.seq, ..LoadResponse::default() },
        };

        // The stored keys reflect the latest record, so only send them to a reader that has caught up.
        if !response.is_behind && (response.restart || response.last_key.is_some()) {
            let remaining_entries = self.state.entries_after(response.last_key.as_ref());
            let entries = take_one_chunk(remaining_entries, chunk_bytes, |(.., bytes)| *bytes);
            let keys = WriteSet(entries.map(|(key, value, _)| (key.clone(), Some(value.clone()))).collect());
            let is_chunk_full = keys.bytes() >= chunk_bytes;
            response.last_key = if is_chunk_full { keys.0.keys().next_back().cloned() } else { None };
            response.changes.push(keys);
        }
        response
    }

    /// Returns the index in `tail` of the change that follows record `after`, or `None` if the reader must start over.
    fn tail_index_after(&self, after: Seq) -> Option<usize> {
        if after == Seq(0) {
            return None;
        }
        let missing_records = self.seq.0.checked_sub(after.0)?;
        self.tail.len().checked_sub(usize::try_from(missing_records).ok()?)
    }
}

fn charged_bytes(change: &WriteSet) -> u64 {
    CHANGE_OVERHEAD_BYTES + change.bytes()
}

/// Yields items up to and including the one that fills the chunk.
fn take_one_chunk<T>(
    items: impl Iterator<Item = T>,
    chunk_bytes: u64,
    item_bytes: impl Fn(&T) -> u64,
) -> impl Iterator<Item = T> {
    let mut taken_bytes = 0;
    items.take_while(move |item| {
        let fits = taken_bytes < chunk_bytes;
        taken_bytes += item_bytes(item);
        fits
    })
}

#[cfg(test)]
mod tests {
    use quorumscope_core::rng::Rng;

    use super::*;
    use crate::types::encode;

    const TEST_CHUNK_BYTES: u64 = 400;

    /// Sets or deletes one of 50 keys.
    fn write_random_key(stored: &mut StoredState, rng: &mut Rng) {
        let is_delete = rng.below(4) == 0;
        let value = if is_delete { None } else { Some(Bytes::from(vec![rng.bits() as u8; rng.below(40) as usize])) };
        let key = Bytes::from(vec![rng.below(50) as u8]);
        stored.append(WriteSet([(key, value)].into()), TEST_CHUNK_BYTES);
    }

    #[test]
    fn chunked_load_converges_under_concurrent_writes() {
        let mut restarts = 0;
        let mut lagging_loads = 0;
        let mut partial_loads = 0;
        for seed in crate::sweep::seeds(0..100) {
            let mut rng = Rng::new(seed, 1);
            let mut stored = StoredState::default();
            let mut memory = LoadedState::default();
            for _ in 0..100 {
                write_random_key(&mut stored, &mut rng);
            }

            let mut is_complete = false;
            for round in 0..1_000 {
                let writes = if round == 3 { rng.below(40) } else { rng.below(4) };
                for _ in 0..writes {
                    write_random_key(&mut stored, &mut rng);
                }
                let response = stored.load(memory.next_load(AgentId(1)), TEST_CHUNK_BYTES);
                assert!((encode(&response).len() as u64) < 2 * TEST_CHUNK_BYTES);
                if response.restart && round > 0 {
                    restarts += 1;
                }
                if response.is_behind {
                    lagging_loads += 1;
                }
                if response.last_key.is_some() {
                    partial_loads += 1;
                }
                is_complete = memory.apply_chunk(response);
                if is_complete {
                    break;
                }
            }
            assert!(is_complete, "seed {seed}");
            assert_eq!((memory.seq, &memory.state), (stored.seq, &stored.state), "seed {seed}");
        }
        if crate::sweep::is_complete() {
            assert!(
                restarts > 10 && lagging_loads > 10 && partial_loads > 100,
                "{restarts} {lagging_loads} {partial_loads}"
            );
        }
    }
}
