//! A group's key-value store, and the source and target sides of a range move.
//!
//! A group serves a slot from its initial state or from the last chunk of a move, until a `Freeze`. The source freezes
//! before it exports, and unfreezes only after the target has committed a rejection. At most one group therefore serves
//! a slot at any time.
//!
//! The map assigns a group one move at a time, with increasing IDs. The group remembers its state in the latest move
//! and ignores the steps of earlier ones.

mod recent;

use core::ops::Bound;

use quorumscope_core::internal::paged::PagedMap;
use quorumscope_core::machine::kv::Update;
use quorumscope_core::types::{Digest, RequestNumber};
use serde::{Deserialize, Serialize};

use super::sessions::{CLOSED, Owned, Sessions};
use super::{Chunk, Cursor, MoveId, MoveOutcome, Range, Rule, Session, Settings, ShardResponse, Slot, Usage, Value};
use recent::Recent;

/// The fixed overhead charged per key or session, so that the size limits also bound the number of empty values.
const ITEM_BYTES: u64 = 64;

type SlotKey = (Slot, String);

/// The group's state in its latest move.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
enum MoveState {
    /// The group is the source and has finished.
    #[default]
    Released,
    /// The group is the source and has frozen this range.
    Frozen(Range),
    /// The group is the target and has received the range up to the cursor.
    Receiving(Range, Cursor),
    /// The group is the target and has decided the outcome.
    Decided(MoveOutcome),
}

/// The keys and sessions of one group.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Store {
    /// The sorted boundaries of the served ranges, as consecutive start and end pairs.
    edges: Vec<Slot>,
    /// The served keys, plus those of a range that is frozen or being received.
    pub keys: PagedMap<SlotKey, Value>,
    bytes: u64,
    /// The revision of the latest write.
    pub revision: u64,
    sessions: Sessions,
    pub(super) latest: MoveId,
    part: MoveState,
    /// Serialized separately, because a snapshot holds only part of the history.
    #[serde(skip)]
    recent: Recent,
}

impl Store {
    /// Returns a cheap copy that shares the keys and contains only what a snapshot needs.
    pub(super) fn for_snapshot(&self, settings: &Settings) -> Self {
        let (edges, keys, sessions) = (self.edges.clone(), self.keys.clone(), self.sessions.clone());
        Self { edges, keys, sessions, part: self.part.clone(), recent: self.recent.for_snapshot(settings), ..*self }
    }

    pub(super) fn serving(ranges: impl IntoIterator<Item = Range>) -> Self {
        let mut store = Self::default();
        ranges.into_iter().for_each(|range| store.toggle(range));
        store
    }

    /// Whether the group serves this slot.
    pub fn serves(&self, slot: Slot) -> bool {
        self.edges.partition_point(|edge| *edge <= slot) % 2 == 1
    }

    /// Returns the ranges that the group serves.
    pub fn served(&self) -> impl Iterator<Item = Range> {
        self.edges.as_chunks().0.iter().map(|&[start, end]| Range { start, end })
    }

    /// Returns the frozen range and the range being received, if any.
    pub fn in_transit(&self) -> (Option<Range>, Option<Range>) {
        (self.frozen(self.latest), if let MoveState::Receiving(range, _) = self.part { Some(range) } else { None })
    }

    pub(super) fn usage(&self) -> Usage {
        Usage { keys: self.keys.len() as u64, bytes: self.bytes }
    }

    /// The value of a key, or [`ShardResponse::NotHere`].
    pub fn get(&self, key: String) -> ShardResponse {
        let slot = Slot::of(&key);
        if self.serves(slot) {
            ShardResponse::Value(self.keys.get(&(slot, key)).cloned())
        } else {
            ShardResponse::NotHere
        }
    }

    /// Applies a write. Slot ownership is checked at apply time, because the sender's map may be stale and a `Freeze`
    /// may precede the write in the log.
    pub(super) fn write(
        &mut self,
        update: Update,
        request: Option<(Session, RequestNumber)>,
        fingerprint: Option<Digest>,
        settings: &Settings,
    ) -> ShardResponse {
        let slot = Slot::of(&update.key);
        if !self.serves(slot) && settings.rules.on(Rule::CheckAtApply) {
            return ShardResponse::NotHere;
        }
        if let Some(response) =
            request.and_then(|(session, number)| self.sessions.cached_response(session, number, fingerprint))
        {
            return response;
        }
        let written = self.change(slot, update, settings);
        if let Some((session, number)) = request {
            self.sessions.store_receipt(session, (number, written), fingerprint, settings.sessions);
        }
        ShardResponse::Written(written)
    }

    /// A closed session counts against its owner's share, like an open one.
    pub(super) fn close(&mut self, session: Session, settings: &Settings) -> ShardResponse {
        self.sessions.store_receipt(session, CLOSED, Some(Digest(0)), settings.sessions);
        ShardResponse::Done
    }

    pub(super) fn freeze(&mut self, id: MoveId, range: Range) -> ShardResponse {
        if id > self.latest {
            (self.latest, self.part) = (id, MoveState::Frozen(range));
            self.toggle(range);
        }
        if self.frozen(id).is_some() { ShardResponse::Frozen } else { ShardResponse::Over }
    }

    /// Exports the next chunk. Frozen keys cannot change. Sessions can, but a newer receipt is equally valid for the
    /// target.
    pub(super) fn export(&self, source: u16, id: MoveId, from: Cursor, settings: &Settings) -> ShardResponse {
        let Some(range) = self.frozen(id) else { return ShardResponse::Over };
        let mut chunk = Chunk {
            from,
            keys: Vec::new(),
            sessions: Vec::new(),
            forgotten: self.sessions.forgotten,
            revision: self.revision,
            next: None,
            source,
            deadlines: Vec::new(),
            owned: Owned::default(),
        };
        chunk.next = self.fill(&mut chunk, range, settings);
        chunk.deadlines = chunk.keys.iter().map(|(place, _)| self.deadline(place)).collect();
        chunk.owned = self.sessions.owned.part(&chunk.sessions);
        ShardResponse::Chunk(Box::new(chunk))
    }

    /// A move may be rejected before its `Freeze` arrives. Recording its ID here makes the late `Freeze` a no-op.
    pub(super) fn release(&mut self, id: MoveId, verdict: MoveOutcome) -> ShardResponse {
        match (self.frozen(id), verdict) {
            (Some(range), MoveOutcome::Installed) => self.delete(range),
            (Some(range), MoveOutcome::Rejected) => self.toggle(range),
            (None, _) => {}
        }
        if id >= self.latest {
            (self.latest, self.part) = (id, MoveState::Released);
        }
        ShardResponse::Released
    }

    pub(super) fn expect(&mut self, id: MoveId, range: Range) -> ShardResponse {
        if id > self.latest {
            (self.latest, self.part) = (id, MoveState::Receiving(range, Cursor::Key(range.start, String::new())));
        }
        self.progress(id)
    }

    pub(super) fn install(&mut self, id: MoveId, chunk: Chunk, settings: &Settings) -> ShardResponse {
        let range = match &self.part {
            MoveState::Receiving(range, cursor) if id == self.latest && *cursor == chunk.from => *range,
            MoveState::Receiving(..) | MoveState::Decided(_) | MoveState::Frozen(_) | MoveState::Released => {
                return self.progress(id);
            }
        };
        let bytes: u64 = chunk.keys.iter().map(|(index, value)| size(index, value)).sum();
        if self.bytes + bytes > settings.group_bytes {
            return self.reject(id);
        }
        self.take_deadlines(&chunk, settings);
        self.keys.extend(chunk.keys);
        (self.bytes, self.revision) = (self.bytes + bytes, self.revision.max(chunk.revision));
        if settings.rules.on(Rule::SessionsTravel) {
            // The merged receipts remain valid even if the move is rejected later.
            self.sessions.merge(chunk.forgotten, chunk.sessions, &chunk.owned, settings.sessions);
        }
        if chunk.next.is_none() {
            self.toggle(range);
        }
        self.part =
            chunk.next.map_or(MoveState::Decided(MoveOutcome::Installed), |next| MoveState::Receiving(range, next));
        self.progress(id)
    }

    pub(super) fn reject(&mut self, id: MoveId) -> ShardResponse {
        if id > self.latest {
            (self.latest, self.part) = (id, MoveState::Decided(MoveOutcome::Rejected));
        } else if let (true, MoveState::Receiving(range, _)) = (id == self.latest, &self.part) {
            self.delete(*range);
            self.part = MoveState::Decided(MoveOutcome::Rejected);
        }
        self.progress(id)
    }

    /// Returns the target's current state in move `id`, which is its response to every step.
    fn progress(&self, id: MoveId) -> ShardResponse {
        match &self.part {
            MoveState::Receiving(_, cursor) if id == self.latest => ShardResponse::Wants(cursor.clone()),
            MoveState::Decided(verdict) if id == self.latest => ShardResponse::Decided(*verdict),
            MoveState::Receiving(..) | MoveState::Decided(_) | MoveState::Frozen(_) | MoveState::Released => {
                ShardResponse::Over
            }
        }
    }

    fn frozen(&self, id: MoveId) -> Option<Range> {
        if let (true, MoveState::Frozen(range)) = (id == self.latest, &self.part) { Some(*range) } else { None }
    }

    /// Adds keys, then sessions, until the chunk is full. Returns where the next chunk begins.
    fn fill(&self, chunk: &mut Chunk, range: Range, settings: &Settings) -> Option<Cursor> {
        let mut bytes = 0;
        let first_session = match &chunk.from {
            Cursor::Session(session) => *session,
            Cursor::Key(slot, key) => {
                let keys = self.keys.iter_from(Bound::Included(&(*slot, key.clone())));
                for (index, value) in keys.take_while(|((slot, _), _)| *slot < range.end) {
                    if bytes >= settings.chunk_bytes {
                        return Some(Cursor::Key(index.0, index.1.clone()));
                    }
                    bytes += size(index, value);
                    chunk.keys.push((index.clone(), value.clone()));
                }
                Session::default()
            }
        };
        for (session, receipt) in self.sessions.last.range(first_session..) {
            if bytes >= settings.chunk_bytes {
                return Some(Cursor::Session(*session));
            }
            bytes += ITEM_BYTES;
            chunk.sessions.push((*session, *receipt));
        }
        None
    }

    /// Starts or stops serving `range`, which must be either entirely served or entirely unserved.
    fn toggle(&mut self, range: Range) {
        for edge in [range.start, range.end] {
            match self.edges.binary_search(&edge) {
                Ok(index) => drop(self.edges.remove(index)),
                Err(index) => self.edges.insert(index, edge),
            }
        }
        self.reschedule(range);
    }

    fn delete(&mut self, range: Range) {
        for index in within(&self.keys, range).map(|(index, _)| index.clone()).collect::<Vec<_>>() {
            let freed = self.keys.remove(&index).map_or(0, |value| size(&index, &value));
            self.bytes = self.bytes.saturating_sub(freed);
        }
        self.forget(range);
    }
}

/// Iterates over the entries of `map` whose slots are in `range`.
fn within<V>(map: &PagedMap<SlotKey, V>, range: Range) -> impl Iterator<Item = (&SlotKey, &V)> {
    map.iter_from(Bound::Included(&(range.start, String::new()))).take_while(move |((slot, _), _)| *slot < range.end)
}

fn size((_, key): &SlotKey, value: &Value) -> u64 {
    ITEM_BYTES + (key.len() + value.bytes.len()) as u64
}
