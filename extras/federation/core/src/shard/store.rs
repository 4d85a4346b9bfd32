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

use super::sessions::{CLOSED, OwnerShares, Sessions};
use super::{Chunk, Cursor, MoveId, MoveOutcome, Range, Rule, Session, Settings, ShardResponse, Slot, Usage, Value};
use recent::Recent;

/// The fixed overhead charged per key or session, so that the size limits also bound the number of empty values.
const ITEM_OVERHEAD_BYTES: u64 = 64;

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
        Self {
            edges: self.edges.clone(),
            keys: self.keys.clone(),
            sessions: self.sessions.clone(),
            part: self.part.clone(),
            recent: self.recent.for_snapshot(settings),
            ..*self
        }
    }

    pub(super) fn with_served_ranges(ranges: impl IntoIterator<Item = Range>) -> Self {
        let mut store = Self::default();
        for range in ranges {
            store.toggle_serving(range);
        }
        store
    }

    /// Whether the group serves this slot.
    pub fn serves(&self, slot: Slot) -> bool {
        self.edges.partition_point(|edge| *edge <= slot) % 2 == 1
    }

    /// Returns the ranges that the group serves.
    pub fn served_ranges(&self) -> impl Iterator<Item = Range> {
        self.edges.as_chunks().0.iter().map(|&[start, end]| Range { start, end })
    }

    /// Returns the frozen range and the range being received, if any.
    pub fn ranges_in_transit(&self) -> (Option<Range>, Option<Range>) {
        let incoming_range = if let MoveState::Receiving(range, _) = self.part { Some(range) } else { None };
        (self.frozen_range(self.latest), incoming_range)
    }

    pub(super) fn usage(&self) -> Usage {
        Usage { keys: self.keys.len() as u64, bytes: self.bytes }
    }

    /// The value of a key, or [`ShardResponse::NotHere`].
    pub fn get(&self, key: String) -> ShardResponse {
        let slot = Slot::of_key(&key);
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
        let slot = Slot::of_key(&update.key);
        if !self.serves(slot) && settings.rules.on(Rule::CheckAtApply) {
            return ShardResponse::NotHere;
        }
        if let Some((session, number)) = request
            && let Some(response) = self.sessions.cached_response(session, number, fingerprint)
        {
            return response;
        }

        let result = self.apply_update(slot, update, settings);
        if let Some((session, number)) = request {
            self.sessions.store_receipt(session, (number, result), fingerprint, settings.sessions);
        }
        ShardResponse::Written(result)
    }

    /// A closed session counts against its owner's share, like an open one.
    pub(super) fn close(&mut self, session: Session, settings: &Settings) -> ShardResponse {
        self.sessions.store_receipt(session, CLOSED, Some(Digest(0)), settings.sessions);
        ShardResponse::Done
    }

    pub(super) fn freeze(&mut self, id: MoveId, range: Range) -> ShardResponse {
        if id > self.latest {
            self.latest = id;
            self.part = MoveState::Frozen(range);
            self.toggle_serving(range);
        }
        if self.frozen_range(id).is_some() { ShardResponse::Frozen } else { ShardResponse::Over }
    }

    /// Exports the next chunk. Frozen keys cannot change. Sessions can, but a newer receipt is equally valid for the
    /// target.
    pub(super) fn export(&self, source: u16, id: MoveId, from: Cursor, settings: &Settings) -> ShardResponse {
        let Some(range) = self.frozen_range(id) else { return ShardResponse::Over };
        let mut chunk = Chunk {
            from,
            keys: Vec::new(),
            sessions: Vec::new(),
            forgotten: self.sessions.forgotten,
            revision: self.revision,
            next: None,
            source,
            deadlines: Vec::new(),
            owned: OwnerShares::default(),
        };
        chunk.next = self.fill_chunk(&mut chunk, range, settings);
        chunk.deadlines = chunk.keys.iter().map(|(slot_key, _)| self.deadline(slot_key)).collect();
        chunk.owned = self.sessions.owned.subset_for(&chunk.sessions);
        ShardResponse::Chunk(Box::new(chunk))
    }

    /// A move may be rejected before its `Freeze` arrives. Recording its ID here makes the late `Freeze` a no-op.
    pub(super) fn release(&mut self, id: MoveId, outcome: MoveOutcome) -> ShardResponse {
        match (self.frozen_range(id), outcome) {
            (Some(range), MoveOutcome::Installed) => self.delete_range(range),
            (Some(range), MoveOutcome::Rejected) => self.toggle_serving(range),
            (None, _) => {}
        }
        if id >= self.latest {
            self.latest = id;
            self.part = MoveState::Released;
        }
        ShardResponse::Released
    }

    pub(super) fn prepare_to_receive(&mut self, id: MoveId, range: Range) -> ShardResponse {
        if id > self.latest {
            self.latest = id;
            self.part = MoveState::Receiving(range, Cursor::Key(range.start, String::new()));
        }
        self.target_response(id)
    }

    pub(super) fn install(&mut self, id: MoveId, chunk: Chunk, settings: &Settings) -> ShardResponse {
        let range = match &self.part {
            MoveState::Receiving(range, cursor) if id == self.latest && *cursor == chunk.from => *range,
            MoveState::Receiving(..) | MoveState::Decided(_) | MoveState::Frozen(_) | MoveState::Released => {
                return self.target_response(id);
            }
        };
        let bytes: u64 = chunk.keys.iter().map(|(slot_key, value)| entry_bytes(slot_key, value)).sum();
        if self.bytes + bytes > settings.group_bytes {
            return self.reject(id);
        }

        self.import_deadlines(&chunk, settings);
        self.keys.extend(chunk.keys);
        self.bytes += bytes;
        self.revision = self.revision.max(chunk.revision);
        if settings.rules.on(Rule::SessionsTravel) {
            // The merged receipts remain valid even if the move is rejected later.
            self.sessions.merge(chunk.forgotten, chunk.sessions, &chunk.owned, settings.sessions);
        }

        match chunk.next {
            Some(next_cursor) => self.part = MoveState::Receiving(range, next_cursor),
            None => {
                self.toggle_serving(range);
                self.part = MoveState::Decided(MoveOutcome::Installed);
            }
        }
        self.target_response(id)
    }

    pub(super) fn reject(&mut self, id: MoveId) -> ShardResponse {
        if id > self.latest {
            self.latest = id;
            self.part = MoveState::Decided(MoveOutcome::Rejected);
        } else if id == self.latest
            && let MoveState::Receiving(range, _) = self.part
        {
            self.delete_range(range);
            self.part = MoveState::Decided(MoveOutcome::Rejected);
        }
        self.target_response(id)
    }

    /// Returns the target's current state in move `id`, which is its response to every step.
    fn target_response(&self, id: MoveId) -> ShardResponse {
        match &self.part {
            MoveState::Receiving(_, cursor) if id == self.latest => ShardResponse::Wants(cursor.clone()),
            MoveState::Decided(outcome) if id == self.latest => ShardResponse::Decided(*outcome),
            MoveState::Receiving(..) | MoveState::Decided(_) | MoveState::Frozen(_) | MoveState::Released => {
                ShardResponse::Over
            }
        }
    }

    fn frozen_range(&self, id: MoveId) -> Option<Range> {
        if id == self.latest
            && let MoveState::Frozen(range) = self.part
        {
            Some(range)
        } else {
            None
        }
    }

    /// Adds keys, then sessions, until the chunk is full. Returns where the next chunk begins.
    fn fill_chunk(&self, chunk: &mut Chunk, range: Range, settings: &Settings) -> Option<Cursor> {
        let mut bytes = 0;
        let first_session = match &chunk.from {
            Cursor::Session(session) => *session,
            Cursor::Key(slot, key) => {
                let keys = self.keys.iter_from(Bound::Included(&(*slot, key.clone())));
                for (slot_key, value) in keys.take_while(|((slot, _), _)| *slot < range.end) {
                    if bytes >= settings.chunk_bytes {
                        let (slot, key) = slot_key.clone();
                        return Some(Cursor::Key(slot, key));
                    }
                    bytes += entry_bytes(slot_key, value);
                    chunk.keys.push((slot_key.clone(), value.clone()));
                }
                Session::default()
            }
        };
        for (session, receipt) in self.sessions.last.range(first_session..) {
            if bytes >= settings.chunk_bytes {
                return Some(Cursor::Session(*session));
            }
            bytes += ITEM_OVERHEAD_BYTES;
            chunk.sessions.push((*session, *receipt));
        }
        None
    }

    /// Starts or stops serving `range`, which must be either entirely served or entirely unserved.
    fn toggle_serving(&mut self, range: Range) {
        for edge in [range.start, range.end] {
            match self.edges.binary_search(&edge) {
                Ok(index) => {
                    self.edges.remove(index);
                }
                Err(index) => self.edges.insert(index, edge),
            }
        }
        self.update_expiry_queue(range);
    }

    fn delete_range(&mut self, range: Range) {
        let slot_keys: Vec<SlotKey> = entries_in(&self.keys, range).map(|(slot_key, _)| slot_key.clone()).collect();
        for slot_key in slot_keys {
            if let Some(value) = self.keys.remove(&slot_key) {
                self.bytes = self.bytes.saturating_sub(entry_bytes(&slot_key, &value));
            }
        }
        self.remove_deadlines(range);
    }
}

/// Iterates over the entries of `map` whose slots are in `range`.
fn entries_in<V>(map: &PagedMap<SlotKey, V>, range: Range) -> impl Iterator<Item = (&SlotKey, &V)> {
    map.iter_from(Bound::Included(&(range.start, String::new()))).take_while(move |((slot, _), _)| *slot < range.end)
}

fn entry_bytes((_, key): &SlotKey, value: &Value) -> u64 {
    ITEM_OVERHEAD_BYTES + (key.len() + value.bytes.len()) as u64
}
