//! Tests of size limits and delayed messages, run directly on the state machines.

mod backup;

use bytes::Bytes;
use quorumscope_core::types::{LogIndex, MonoTime, RequestNumber};

use super::*;
use crate::types::encode;

/// The global group, g1 and g2.
struct Groups {
    groups: [Group; 3],
    index: LogIndex,
    /// Every command that the movers have sent.
    sent: Vec<(GroupId, Command)>,
}

impl Groups {
    fn new(settings: Settings) -> Self {
        let groups = [GroupId::Global, GroupId::Shard(1), GroupId::Shard(2)].map(|id| Group::new(id, settings));
        Self { groups, index: LogIndex::ZERO, sent: Vec::new() }
    }

    fn group_mut(&mut self, id: GroupId) -> &mut Group {
        let index: usize = if let GroupId::Shard(number) = id { number.into() } else { 0 };
        &mut self.groups[index]
    }

    fn execute(&mut self, id: GroupId, command: Command) -> ShardResponse {
        self.index = self.index.next();
        let index = self.index;
        self.group_mut(id).execute(index, command)
    }

    fn map(&self) -> &ShardMap {
        self.groups[0].map().unwrap()
    }

    /// Sets `key` to a value of this size. `request` is the index that opened the session, and the request number.
    fn write(&mut self, key: &str, value_bytes: usize, request: Option<(u64, u64)>) -> ShardResponse {
        let session = |opened| Session { opened: LogIndex(opened), nonce: 0 };
        let request = request.map(|(opened, number)| (session(opened), RequestNumber(number)));
        let write = Write { key: key.into(), value: Some(Bytes::from(vec![0; value_bytes])), request };
        self.execute(self.map().group_of(Slot::of_key(key)), Command::Write(write))
    }

    /// Moves the range with this slot, and returns the group that has it afterwards.
    fn move_range(&mut self, slot: Slot, to: u16) -> GroupId {
        assert!(matches!(self.execute(GroupId::Global, Command::Move(slot, to)), ShardResponse::Ordered(_)));
        let mut mover = Mover::new(self.map().moves()[0], Rules::default(), MonoTime(0));
        while let Some((_, id, request)) = mover.next_request(MonoTime(0)) {
            let response = match request {
                ShardRequest::Query(query) => self.group_mut(id).query(query),
                ShardRequest::Command(command) => {
                    self.sent.push((id, command.clone()));
                    self.execute(id, command)
                }
            };
            mover.on_response(MonoTime(0), response);
        }
        self.map().group_of(slot)
    }
}

/// Returns keys that hash into g1's initial range.
fn keys_in_g1() -> impl Iterator<Item = String> {
    (0..).map(|number| format!("k{number}")).filter(|key| Slot::of_key(key).0 < SLOTS / 2)
}

#[test]
fn slot_is_sha256_prefix() {
    assert_eq!(Slot::of_key("abc"), Slot(0xba78));
}

#[test]
fn large_range_moves_in_entries_below_one_mib() {
    let settings = Settings::new(2);
    let mut groups = Groups::new(settings);
    let session_key = keys_in_g1().nth(9).unwrap();
    for (index, key) in keys_in_g1().take(8).enumerate() {
        let bytes = if index.is_multiple_of(2) { 255 << 10 } else { 512 << 10 };
        groups.write(&key, bytes, None);
    }
    for opened in 1..=settings.sessions {
        groups.write(&session_key, 1, Some((opened.into(), 1)));
    }

    let usage = groups.groups[1].usage();
    assert_eq!(groups.move_range(Slot(0), 2), GroupId::Shard(2));
    assert!(groups.sent.iter().all(|(_, command)| encode(command).len() < 1 << 20));
    assert_eq!([groups.groups[1].usage(), groups.groups[2].usage()], [Usage { keys: 0, bytes: 0 }, usage]);
}

#[test]
fn replayed_move_steps_are_ignored() {
    let mut groups = Groups::new(Settings { chunk_bytes: 1, ..Settings::new(2) });
    for key in keys_in_g1().take(3) {
        groups.write(&key, 1, None);
    }
    for to in [2, 1, 2] {
        groups.move_range(Slot(0), to);
        for key in keys_in_g1().take(3) {
            groups.write(&key, 2, None);
        }
        let digests_before = groups.groups.each_ref().map(Group::digest);
        for (id, command) in groups.sent.clone() {
            groups.execute(id, command);
            assert_eq!(groups.groups.each_ref().map(Group::digest), digests_before);
        }
    }
}

#[test]
fn freeze_after_aborted_move_is_ignored() {
    let mut groups = Groups::new(Settings::new(2));
    let (range, source) = groups.map().ranges().next().unwrap();
    groups.execute(source, Command::Release(MoveId(1), MoveOutcome::Rejected));
    assert_eq!(groups.execute(source, Command::Freeze(MoveId(1), range)), ShardResponse::Over);
    assert!(groups.groups[1].store.serves(range.start));
}

#[test]
fn full_group_rejects_write_and_move_atomically() {
    let mut groups = Groups::new(Settings { group_bytes: 1_000, chunk_bytes: 1, ..Settings::new(2) });
    for key in keys_in_g1().take(2) {
        groups.write(&key, 300, None);
    }
    assert_eq!(groups.write(&keys_in_g1().nth(2).unwrap(), 300, None), ShardResponse::Written(WriteResult::Full));
    groups.write("abc", 300, None);
    assert_eq!(groups.move_range(Slot(0), 2), GroupId::Shard(1));
    assert_eq!(groups.groups.each_ref().map(|group| group.usage().keys), [0, 2, 1]);
    assert!(groups.groups[1].store.serves(Slot(0)));
}

#[test]
fn move_target_does_not_rerun_source_requests() {
    let mut groups = Groups::new(Settings { sessions: 2, ..Settings::new(2) });
    let key = keys_in_g1().next().unwrap();
    groups.write("abc", 1, Some((2, 1)));
    for request in [(2, 2), (3, 1), (3, 2)] {
        groups.write(&key, 1, Some(request));
    }
    let last_response = groups.write(&key, 1, Some((4, 1)));
    groups.move_range(Slot(0), 2);
    let responses = [(2, 2), (3, 1), (4, 1)].map(|request| groups.write(&key, 1, Some(request)));
    assert_eq!(responses, [ShardResponse::NoSession, ShardResponse::Outdated, last_response]);
}

#[test]
fn merge_drops_session_evicted_by_source() {
    let mut target = sessions::Sessions::default();
    let session = Session { opened: LogIndex(1), nonce: 0 };
    target.store_receipt(session, (RequestNumber(1), WriteResult::Full), None, 8);
    target.merge(session, Vec::new(), &sessions::OwnerShares::default(), 8);
    assert_eq!(target.cached_response(session, RequestNumber(2), None), Some(ShardResponse::NoSession));
}

#[test]
fn map_rejects_invalid_moves_and_splits() {
    let mut map = ShardMap::new(3);
    let first_move = MoveId(1);
    assert_eq!(map.split(Slot(SLOTS)), Err(MapRejection::NoSlot));
    assert_eq!(map.start_move(first_move, Slot(0), 4), Err(MapRejection::NoGroup(3)));
    assert_eq!(map.start_move(first_move, Slot(0), 1), Err(MapRejection::AlreadyThere));
    assert_eq!([map.start_move(first_move, Slot(0), 2), map.start_move(MoveId(2), Slot(1), 2)], [Ok(first_move); 2]);
    assert_eq!(map.start_move(MoveId(3), Slot(SLOTS - 1), 2), Err(MapRejection::Busy(first_move)));
    assert_eq!(map.split(Slot(1)), Err(MapRejection::Busy(first_move)));
    let rejected = (SLOTS / 2..SLOTS).find_map(|slot| map.split(Slot(slot)).err());
    assert_eq!((rejected, map.ranges().count()), (Some(MapRejection::TooManyRanges), MAX_RANGES));
}
