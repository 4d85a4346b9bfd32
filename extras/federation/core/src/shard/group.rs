//! The state machine run by every group: a store, plus the shard map in the global group.

use bytes::Bytes;
use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::executor::LogApplier;
use quorumscope_core::machine::InvalidSnapshot;
use quorumscope_core::machine::kv::Update;
use quorumscope_core::machine::stream::{Sink, Stream, collect_bytes, put};
use quorumscope_core::protocol::ApplyResult;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{Digest, LogIndex, WallTime};

use super::store::Store;
use super::{Command, GroupId, MoveId, Query, Range, Settings, ShardMap, ShardResponse, Usage, Write};
use crate::types::{decode, digest, encode};

/// A replica's state of one group.
#[derive(Clone, Debug)]
pub struct Group {
    id: GroupId,
    settings: Settings,
    /// The group's keys and sessions.
    pub store: Store,
    pub(super) map: Option<ShardMap>,
    format: u8,
}

impl Group {
    /// Creates the initial state machine, with no entries applied.
    #[must_use]
    pub fn new(id: GroupId, settings: Settings) -> Self {
        let map = ShardMap::new(settings.shards);
        let store = match id {
            GroupId::Global | GroupId::Local(_) => Store::with_served_ranges([Range::ALL]),
            GroupId::Shard(_) => {
                Store::with_served_ranges(map.ranges().filter(|(_, group)| *group == id).map(|(range, _)| range))
            }
        };
        let map = if id == GroupId::Global { Some(map) } else { None };
        Self { id, settings, store, map, format: 0 }
    }

    /// Returns the shard map, or `None` if this is not the global group.
    #[must_use]
    pub fn map(&self) -> Option<&ShardMap> {
        self.map.as_ref()
    }

    /// Returns the group's key count and size.
    #[must_use]
    pub fn usage(&self) -> Usage {
        self.store.usage()
    }

    /// Returns a digest of the state, for comparing the replicas of one process.
    #[must_use]
    pub fn digest(&self) -> Digest {
        digest(&(&self.store, &self.map, self.format))
    }

    /// Applies the command at this index of the log.
    pub fn execute(&mut self, index: LogIndex, command: Command) -> ShardResponse {
        let store = &mut self.store;
        let settings = &self.settings;
        match (command, &mut self.map) {
            (Command::Write(Write { key, value, request }), _) => match value {
                Some(value) => store.write(Update::set(key, value), request, None, settings),
                None => store.write(Update::delete(key), request, None, settings),
            },
            (Command::Update(update, request), _) => {
                let fingerprint = if request.is_some() { Some(Digest::of(&encode(&update))) } else { None };
                store.write(*update, request, fingerprint, settings)
            }
            (Command::Close(session), _) => store.close(session, settings),
            (Command::Upgrade(level), _) => {
                self.format = self.format.max(level);
                ShardResponse::Done
            }
            (Command::Expect(id, range), _) => store.prepare_to_receive(id, range),
            (Command::Freeze(id, range), _) => store.freeze(id, range),
            (Command::Install(id, chunk), _) => store.install(id, *chunk, settings),
            (Command::Reject(id), _) => store.reject(id),
            (Command::Release(id, verdict), _) => store.release(id, verdict),
            (Command::Open, Some(_)) => ShardResponse::Opened(index),
            (Command::Split(slot), Some(map)) => match map.split(slot) {
                Ok(()) => ShardResponse::Map(map.clone()),
                Err(rejection) => ShardResponse::Rejected(rejection),
            },
            (Command::Move(slot, to), Some(map)) => match map.start_move(MoveId(index.0), slot, to) {
                Ok(id) => ShardResponse::Ordered(id),
                Err(rejection) => ShardResponse::Rejected(rejection),
            },
            (Command::Record(id, verdict), Some(map)) => map.record_outcome(id, verdict),
            (Command::Finish(id), Some(map)) => map.finish(id),
            (
                Command::Open | Command::Split(_) | Command::Move(..) | Command::Record(..) | Command::Finish(_),
                None,
            ) => ShardResponse::Malformed,
        }
    }

    /// Executes a read query.
    #[must_use]
    pub fn query(&self, query: Query) -> ShardResponse {
        match query {
            Query::Get(key) => self.store.get(key),
            Query::Map => self.map.clone().map_or(ShardResponse::Malformed, ShardResponse::Map),
            Query::Export(id, from) => {
                let number = if let GroupId::Shard(number) = self.id { number } else { 0 };
                self.store.export(number, id, from, &self.settings)
            }
            Query::Read(key) => self.store.read(key),
            Query::Barrier => ShardResponse::Done,
        }
    }
}

impl LogApplier for Group {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        self.store.advance_time(entry.log_time, &self.settings);
        if entry.kind != EntryKind::Command {
            return None;
        }
        let response = match decode(entry.payload) {
            Some(command) => self.execute(entry.index, command),
            None => ShardResponse::Malformed,
        };
        // Expire keys again, because a range that the command activated may contain expired keys.
        self.store.advance_time(entry.log_time, &self.settings);
        Some(ApplyResult { index: entry.index, client: entry.client, number: entry.number, result: encode(&response) })
    }

    fn read(&self, query: &[u8]) -> Bytes {
        encode(&decode(query).map_or(ShardResponse::Malformed, |query| self.query(query)))
    }

    fn snapshot(&self, _ranges: Option<&[u64]>) -> (Digest, Bytes) {
        let (digest, write) = self.stream();
        (digest, collect_bytes(&write).into())
    }

    fn stream(&self) -> (Digest, Stream<'_>) {
        let trailer = self.store.snapshot_trailer(&self.settings);
        let write = move |out: Sink<'_>| put(out, &(&self.store, &trailer, &self.map, self.format));
        (Digest::of(&(self.store.without_history(), &self.map, self.format)), Box::new(write))
    }

    fn freeze(&self) -> Option<Self> {
        Some(Self { store: self.store.for_snapshot(&self.settings), map: self.map.clone(), ..*self })
    }

    fn format(&self) -> u8 {
        self.format
    }

    fn allows_replay(&self) -> bool {
        true
    }

    /// The old keys go first, so that memory never holds both states. After a failure the store serves no slot.
    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.store = Store::default();
        let (mut store, trailer, map, format): (Store, _, _, _) = snapshot.data.decode()?;
        store.apply_trailer(trailer)?;
        self.store = store;
        self.map = map;
        self.format = format;
        Ok(())
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.store.next_expiry()
    }
}
