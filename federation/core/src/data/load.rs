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
const CHANGE_BYTES: u64 = 64;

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
    behind: bool,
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
    pub fn apply_chunk(&mut self, loaded: LoadResponse) -> bool {
        if loaded.restart {
            self.state = State::default();
        }
        loaded.changes.iter().for_each(|change| self.state.apply(change));
        (self.seq, self.last_key) = (loaded.seq, loaded.last_key);
        !loaded.behind && self.last_key.is_none()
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
        self.tail_bytes += cost(&change);
        self.tail.push_back(change);
        let most = (4 * self.state.bytes()).clamp(chunk_bytes / 8, chunk_bytes.saturating_mul(8));
        while let Some(oldest) = self.tail.pop_front_if(|_| self.tail_bytes > most) {
            self.tail_bytes -= cost(&oldest);
        }
    }

    pub(super) fn load(&self, LoadRequest { after, last_key, .. }: LoadRequest, chunk_bytes: u64) -> LoadResponse {
        let missing = self.seq.0.checked_sub(after.0).and_then(|missing| usize::try_from(missing).ok());
        let first = missing.and_then(|missing| self.tail.len().checked_sub(missing));
        let mut loaded = match first.filter(|_| after > Seq(0)) {
            Some(first) => {
                let changes: Vec<_> =
                    chunk(self.tail.range(first..), chunk_bytes, |change| cost(change)).cloned().collect();
                let seq = Seq(after.0 + changes.len() as u64);
                LoadResponse { restart: false, changes, seq, last_key, behind: seq < self.seq }
            }
            None => LoadResponse { restart: true, seq: self.seq, ..LoadResponse::default() },
        };
        // The stored keys reflect the latest record, so only send them to a reader that has caught up.
        if !loaded.behind && (loaded.restart || loaded.last_key.is_some()) {
            let keys = chunk(self.state.keys_after(loaded.last_key.as_ref()), chunk_bytes, |(.., bytes)| *bytes);
            let keys = WriteSet(keys.map(|(key, value, _)| (key.clone(), Some(value.clone()))).collect());
            loaded.last_key = keys.0.keys().next_back().filter(|_| keys.bytes() >= chunk_bytes).cloned();
            loaded.changes.push(keys);
        }
        loaded
    }
}

fn cost(change: &WriteSet) -> u64 {
    CHANGE_BYTES + change.bytes()
}

/// Yields items up to and including the one that fills the chunk.
fn chunk<T>(items: impl Iterator<Item = T>, chunk_bytes: u64, bytes: impl Fn(&T) -> u64) -> impl Iterator<Item = T> {
    let mut sum = 0;
    items.take_while(move |item| {
        let has_room = sum < chunk_bytes;
        sum += bytes(item);
        has_room
    })
}

#[cfg(test)]
mod tests {
    use quorumscope_core::rng::Rng;

    use super::*;
    use crate::types::encode;

    const CHUNK: u64 = 400;

    #[test]
    fn chunked_load_converges_under_concurrent_writes() {
        let (mut restarts, mut behind, mut partial) = (0, 0, 0);
        for seed in crate::sweep::seeds(0..100) {
            let (mut rng, mut stored, mut memory) = (Rng::new(seed, 1), StoredState::default(), LoadedState::default());
            let write = |stored: &mut StoredState, rng: &mut Rng| {
                let value = (rng.below(4) > 0).then(|| Bytes::from(vec![rng.bits() as u8; rng.below(40) as usize]));
                stored.append(WriteSet([(Bytes::from(vec![rng.below(50) as u8]), value)].into()), CHUNK);
            };
            (0..100).for_each(|_| write(&mut stored, &mut rng));
            let is_whole = (0..1_000).any(|round| {
                let writes = if round == 3 { rng.below(40) } else { rng.below(4) };
                (0..writes).for_each(|_| write(&mut stored, &mut rng));
                let loaded = stored.load(memory.next_load(AgentId(1)), CHUNK);
                assert!((encode(&loaded).len() as u64) < 2 * CHUNK);
                restarts += u32::from(loaded.restart && round > 0);
                (behind, partial) = (behind + u32::from(loaded.behind), partial + u32::from(loaded.last_key.is_some()));
                memory.apply_chunk(loaded)
            });
            assert!(is_whole && (memory.seq, &memory.state) == (stored.seq, &stored.state), "seed {seed}");
        }
        if crate::sweep::is_whole() {
            assert!(restarts > 10 && behind > 10 && partial > 100, "{restarts} {behind} {partial}");
        }
    }
}
