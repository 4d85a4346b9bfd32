//! Tests of conditions, TTLs, lists and watches while ranges move and replicas lag.

use std::collections::BTreeMap;

use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::executor::LogApplier as _;
use quorumscope_core::machine::kv::{self, Action, ChangeKind, Condition, KeyChange, ListRequest, Update, WatchError};
use quorumscope_core::membership::Membership;
use quorumscope_core::rng::Rng;
use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
use quorumscope_core::types::{LogIndex, MonoTime, RequestNumber, Term, TimeDelta, WallTime};

use super::*;
use crate::testing::file_backed_blob;
use crate::types::{decode, encode};

const GROUP_IDS: [GroupId; 4] = [GroupId::Global, GroupId::Shard(1), GroupId::Shard(2), GroupId::Shard(3)];

/// A node's replicas of the global group and of g1 to g3, with the entries that each has applied.
struct TestNode {
    groups: [Group; 4],
    logs: [Vec<Entry>; 4],
    time: u64,
    mover: Option<Mover>,
}

impl TestNode {
    fn new() -> Self {
        Self { groups: GROUP_IDS.map(|id| Group::new(id, settings())), logs: Default::default(), time: 0, mover: None }
    }

    fn execute(&mut self, id: GroupId, command: &Command) -> ShardResponse {
        let group_index = index_of_group(id);
        let (client, number, class, tags) = Default::default();
        let index = LogIndex(self.logs[group_index].len() as u64 + 1);
        let term = Term(1);
        let log_time = WallTime(self.time);
        let kind = EntryKind::Command;
        let payload = encode(command);
        let entry = Entry { index, term, log_time, kind, client, number, class, tags, payload };
        let response = decode(&self.groups[group_index].apply(entry.borrowed()).unwrap().result).unwrap();
        self.logs[group_index].push(entry);
        response
    }

    fn update(&mut self, update: Update, request: Option<(Session, RequestNumber)>) -> ShardResponse {
        let id = self.groups[0].map().unwrap().group_of(Slot::of_key(&update.key));
        self.execute(id, &Command::Update(Box::new(update), request))
    }

    fn start_move(&mut self, slot: Slot, to: u16) {
        if self.mover.is_none()
            && matches!(self.execute(GROUP_IDS[0], &Command::Move(slot, to)), ShardResponse::Ordered(_))
        {
            self.mover = Some(Mover::new(self.groups[0].map().unwrap().moves()[0], Rules::default(), MonoTime(0)));
        }
    }

    /// Runs one step of the current move. Returns false if there is none.
    fn step_move(&mut self) -> bool {
        let Some(mut mover) = self.mover.take() else { return false };
        let Some((_, id, request)) = mover.next_request(MonoTime(0)) else { return false };
        let response = match request {
            ShardRequest::Command(command) => self.execute(id, &command),
            ShardRequest::Query(query) => {
                let group_index = index_of_group(id);
                decode(&self.groups[group_index].read(&encode(&query))).unwrap()
            }
        };
        mover.on_response(MonoTime(0), response);
        self.mover = Some(mover);
        true
    }

    /// Applies up to `max_entries` more entries from the leader's log of group `group_index`.
    fn follow(&mut self, leader: &Self, group_index: usize, max_entries: usize) {
        for entry in leader.logs[group_index].iter().skip(self.logs[group_index].len()).take(max_entries) {
            self.groups[group_index].apply(entry.borrowed());
            self.logs[group_index].push(entry.clone());
        }
    }

    fn restore_from_own_snapshot(&mut self, group_index: usize) {
        let before = self.groups[group_index].digest();
        let (digest, data) = self.groups[group_index].freeze().unwrap().snapshot(None);
        let index = LogIndex(1);
        let term = Term(1);
        let log_time = WallTime(0);
        let membership = Membership::from_voters(Vec::new());
        let meta = SnapshotMeta { index, term, log_time, membership, digest, subscription: None };
        self.groups[group_index] = Group::new(GROUP_IDS[group_index], settings());
        self.groups[group_index].restore(&Snapshot { meta, data: file_backed_blob(data) }).unwrap();
        assert_eq!(self.groups[group_index].digest(), before);
        assert_eq!(self.groups[group_index].snapshot(None).0, digest);
    }

    fn shard_view(&self) -> CrossShardView<'_> {
        CrossShardView(self.groups[1..].iter().map(|group| &group.store).collect())
    }

    /// Lists all keys with their revisions, two per page.
    fn list_keys(&self) -> Option<Vec<(String, u64)>> {
        let mut keys: Vec<(String, u64)> = Vec::new();
        loop {
            let after = keys.last().map(|(key, _)| key.clone());
            let page = self.shard_view().list(&ListRequest { prefix: "k".into(), after, limit: 2 })?;
            keys.extend(page.items.into_iter().map(|(key, item)| (key, item.revision)));
            if !page.more {
                return Some(keys);
            }
        }
    }
}

fn index_of_group(id: GroupId) -> usize {
    GROUP_IDS.iter().position(|group_id| *group_id == id).unwrap()
}

fn settings() -> Settings {
    Settings { chunk_bytes: 100, ..Settings::new(3) }
}

fn set_with_ttl(key: &str, ttl: u64) -> Update {
    Update { action: Action::Set { value: "held".into(), ttl: Some(TimeDelta(ttl)) }, ..Update::delete(key) }
}

fn written_revision(response: ShardResponse) -> u64 {
    let ShardResponse::Written(WriteResult::Done { revision, .. }) = response else { panic!("{response:?}") };
    revision
}

/// The watcher switches between two lagging nodes, and often stops in the middle of a batch.
#[test]
fn watch_delivers_changes_once_in_order_across_moves() {
    for seed in 0..12 {
        let mut rng = Rng::new(seed, 1);
        let mut leader = TestNode::new();
        let mut nodes = [TestNode::new(), TestNode::new()];
        let mut cursor = leader.shard_view().cursor().unwrap();
        let mut received_changes = Vec::<KeyChange>::new();
        let mut writes = Vec::new();
        for round in 0..400 {
            // The leader applies a random write.
            leader.time += 1;
            let key = format!("k{}", rng.below(6));
            let update = match rng.below(6) {
                0 => Update::delete(&key).when(Condition::exists()),
                1 => set_with_ttl(&key, 1 + rng.below(20)),
                2 => Update::set(&key, "free").when(Condition::absent()),
                _ => Update::set(&key, "set"),
            };
            if let ShardResponse::Written(WriteResult::Done { revision, .. }) = leader.update(update, None) {
                writes.push((key, revision));
            }

            // A move starts or advances, and one replica of one node applies some entries.
            leader.start_move(Slot(u32::try_from(rng.below(SLOTS.into())).unwrap()), 1 + round % 3);
            for _ in 0..rng.below(6) {
                leader.step_move();
            }
            let node_index = if rng.below(2) == 0 { 1 } else { 0 };
            let node = &mut nodes[node_index];
            let group_index = usize::try_from(1 + rng.below(3)).unwrap();
            node.follow(&leader, group_index, usize::try_from(rng.below(30)).unwrap());
            if rng.below(20) == 0 {
                node.restore_from_own_snapshot(group_index);
            }

            // The watcher reads part of a batch from that node.
            let batch = node.shard_view().changes("k", &cursor).unwrap();
            let last_read_index = usize::try_from(rng.below(8)).unwrap();
            cursor = batch.changes.get(last_read_index).map_or(batch.next, |(_, cursor)| cursor.clone());
            received_changes.extend(batch.changes.into_iter().take(last_read_index + 1).map(|(change, _)| change));
        }

        // Finish the last move, and read the remaining changes from the leader.
        while leader.step_move() {}
        while let Some(batch) = leader.shard_view().changes("k", &cursor).ok().filter(|batch| batch.next != cursor) {
            received_changes.extend(batch.changes.into_iter().map(|(change, _)| change));
            cursor = batch.next;
        }

        // Each key's changes are in order, and replaying them gives the leader's keys.
        let mut last_revisions = BTreeMap::new();
        let mut state = BTreeMap::new();
        for KeyChange { revision, key, kind } in received_changes.clone() {
            assert!(last_revisions.insert(key.clone(), revision) < Some(revision), "seed {seed}: {key} at {revision}");
            match kind {
                ChangeKind::Set(_) => {
                    state.insert(key, revision);
                }
                ChangeKind::Deleted | ChangeKind::Expired => assert!(state.remove(&key).is_some(), "seed {seed}"),
            }
        }
        assert_eq!(leader.list_keys(), Some(state.into_iter().collect()), "seed {seed}");

        // Each write was delivered exactly once.
        let (expired, requested_changes): (Vec<_>, Vec<_>) =
            received_changes.into_iter().partition(|change| change.kind == ChangeKind::Expired);
        let mut requested_changes: Vec<_> =
            requested_changes.into_iter().map(|change| (change.key, change.revision)).collect();
        requested_changes.sort();
        writes.sort();
        assert!(requested_changes == writes && !expired.is_empty(), "seed {seed}");
    }
}

#[test]
fn expiry_and_cached_rejection_move_with_range() {
    let mut node = TestNode::new();
    let request = Some((Session { opened: LogIndex(1), nonce: 0 }, RequestNumber(2)));
    let key = "abc";
    let slot = Slot::of_key("abc");
    let lease_revision = written_revision(node.update(set_with_ttl(key, 10), None));
    let renewal = Update { action: Action::Renew { ttl: TimeDelta(50) }, ..Update::delete(key) };
    assert_eq!(written_revision(node.update(renewal.when(Condition::revision(lease_revision)), None)), lease_revision);
    let acquire_lease = || set_with_ttl(key, 10).when(Condition::absent());
    let rejected = ShardResponse::Written(WriteResult::Unmet { current: Some(lease_revision) });
    assert_eq!(node.update(acquire_lease(), request), rejected);

    node.start_move(slot, 1);
    while node.groups[3].store.serves(slot) {
        node.step_move();
    }
    assert_eq!((node.groups[3].next_expiry(), node.list_keys()), (None, None), "no group serves the key");
    while node.step_move() {}
    node.restore_from_own_snapshot(1);
    assert_eq!([1, 3].map(|group_index| node.groups[group_index].next_expiry()), [Some(WallTime(50)), None]);

    node.time = 50;
    assert_eq!(node.update(acquire_lease(), request), rejected, "a retry gets the first response");
    assert!(written_revision(node.update(acquire_lease(), None)) > lease_revision);
}

/// The source's history outlives the value, which leaves with its range.
#[test]
fn snapshots_hold_value_once_during_move() {
    let mut node = TestNode::new();
    let cursor = node.shard_view().cursor().unwrap();
    let key = key_in(&node, 1);
    node.update(Update::set(&key, vec![7; 8_000]), None);
    let changes = |node: &TestNode| -> Vec<KeyChange> {
        node.shard_view().changes("k", &cursor).unwrap().changes.into_iter().map(|(change, _)| change).collect()
    };
    let expected = changes(&node);
    assert_eq!(expected.len(), 1);

    node.start_move(Slot::of_key(&key), 2);
    while node.step_move() {
        for group_index in [1, 2] {
            let (_, data) = node.groups[group_index].snapshot(None);
            assert!(data.len() < 9_000, "{} bytes", data.len());
            node.restore_from_own_snapshot(group_index);
        }
        assert_eq!(changes(&node), expected);
    }
    assert_eq!(node.groups[1].usage().keys, 0);
}

#[test]
fn lagging_source_blocks_watch_and_list_deduplicates() {
    let mut leader = TestNode::new();
    let mut node = TestNode::new();
    let key = (0..).map(|number| format!("k{number}")).find(|key| Slot::of_key(key).0 < SLOTS / 3).unwrap();
    leader.update(Update::set(&key, "1"), None);
    node.follow(&leader, 1, 1);
    leader.update(Update::set(&key, "2"), None);
    leader.start_move(Slot(0), 2);
    while leader.step_move() {}
    node.follow(&leader, 2, usize::MAX);
    assert_eq!((node.shard_view().cursor(), node.list_keys()), (None, Some(vec![(key, 2)])));
    node.follow(&leader, 1, 1);
    assert_eq!(node.shard_view().cursor(), Some(kv::Cursor(vec![2, 3, 0])));
    assert_eq!(node.shard_view().changes("", &kv::Cursor::after(0)), Err(WatchError::Foreign));
}

#[test]
fn format_only_rises_and_survives_snapshot() {
    let mut node = TestNode::new();
    for level in [5, 4] {
        assert_eq!(node.execute(GROUP_IDS[0], &Command::Upgrade(level)), ShardResponse::Done);
    }
    node.restore_from_own_snapshot(0);
    assert_eq!(node.groups[0].format(), 5);
}

#[test]
fn restored_revisions_exceed_all_groups_and_clock() {
    let mut node = TestNode::new();
    let cursor = node.shard_view().cursor().unwrap();
    for (highest, floor, base_revision) in [(7, 0, 7 + kv::RESTORE_REVISION_GAP), (0, 1 << 50, 1 << 50)] {
        for group in &mut node.groups {
            group.store.restart_revisions(highest, floor);
        }
        assert_eq!(written_revision(node.update(Update::set("abc", "1"), None)), base_revision + 1);
        assert!(matches!(node.shard_view().changes("", &cursor), Err(WatchError::Gone { .. })));
    }
}

/// Returns a key that group `number` serves.
fn key_in(node: &TestNode, number: u16) -> String {
    let map = node.groups[0].map().unwrap();
    (0..).map(|key| format!("k{key}")).find(|key| map.group_of(Slot::of_key(key)) == GroupId::Shard(number)).unwrap()
}

#[test]
fn single_busy_group_gets_whole_batch() {
    let mut node = TestNode::new();
    let cursor = node.shard_view().cursor().unwrap();
    for _ in 0..4 {
        node.update(Update::set("k", vec![0; kv::BATCH_BYTES / 5]), None);
    }
    assert_eq!(node.shard_view().changes("k", &cursor).unwrap().changes.len(), 4);
}

/// Each group stays below the limit on held bytes, but two groups together exceed it.
#[test]
fn holds_share_one_limit_across_groups() {
    let mut node = TestNode::new();
    let cursor = node.shard_view().cursor().unwrap();
    let _hold = node.shard_view().hold(&cursor);
    let keys = [1, 2].map(|number| key_in(&node, number));
    for (key, is_kept) in keys.iter().zip([true, false]) {
        for _ in 0..4 {
            node.update(Update::set(key, vec![0; kv::MAX_HELD_BYTES / 6]), None);
        }
        node.shard_view().limit_holds();
        for key in &keys {
            node.update(Update::delete(key), None);
        }
        assert_eq!(node.shard_view().changes("other", &cursor).is_ok(), is_kept);
    }
}
