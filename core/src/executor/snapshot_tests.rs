//! Tests that making a snapshot never changes the live state.

#![expect(clippy::disallowed_types, reason = "a user's state machine may hold a mutex")]

use std::sync::{Arc, Mutex};

use bytes::Bytes;

use super::DurableExecutor;
use crate::entry::{EntryKind, EntryRef, Proposal};
use crate::executor::LogApplier;
use crate::machine::InvalidSnapshot;
use crate::membership::Membership;
use crate::protocol::{ApplyResult, Input};
use crate::protocols::raft::{AllOn, Config, Raft};
use crate::snapshot::Snapshot;
use crate::storage::DiskImage;
use crate::types::{ClientId, Digest, LogIndex, NodeId, Now, RequestNumber};

const N1: NodeId = NodeId(1);

/// A balance that all clones share. Each command deposits 1.
#[derive(Clone, Default)]
struct SharedBank(Arc<Mutex<u8>>);

impl SharedBank {
    fn balance(&self) -> u8 {
        *self.0.lock().unwrap()
    }
}

impl LogApplier for SharedBank {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        if entry.kind == EntryKind::Command {
            *self.0.lock().unwrap() += 1;
        }
        None
    }

    fn read(&self, _: &[u8]) -> Bytes {
        vec![self.balance()].into()
    }

    fn snapshot(&self, _: Option<&[u64]>) -> (Digest, Bytes) {
        (Digest(self.balance().into()), self.read(&[]))
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        *self.0.lock().unwrap() = snapshot.data.load()?[0];
        Ok(())
    }
}

/// A cluster of one node that makes a snapshot every 16 entries.
struct Fixture {
    node: DurableExecutor<Raft, SharedBank>,
    bank: SharedBank,
    now: Now,
}

impl Fixture {
    fn start() -> Self {
        let mut config = Config::new(vec![N1], AllOn);
        config.snapshots.threshold = 16;
        let image = DiskImage::formatted(1, N1, Membership::from_voters(vec![N1]));
        let bank = SharedBank::default();
        let node = DurableExecutor::recover(&config, N1, &image, bank.clone(), (), 7, Now::default());
        let now = Now { mono: node.next_deadline().unwrap(), ..Now::default() };
        let mut fixture = Self { node, bank, now };
        fixture.step(Input::DeadlineReached);
        fixture
    }

    fn step(&mut self, input: Input<crate::protocols::raft::Message>) {
        self.node.step(self.now, input);
        while let Some(write_id) = self.node.last_pending_write() {
            self.node.step(self.now, Input::Written(write_id));
        }
    }

    fn deposit(&mut self, number: u64) {
        self.step(Input::Propose(vec![Proposal::new(ClientId(1), RequestNumber(number), "deposit")]));
    }
}

/// The node applies another entry before each snapshot is made, as it does while a thread writes the snapshot.
#[test]
fn snapshots_leave_shared_state_unchanged() {
    let mut fixture = Fixture::start();
    let mut snapshots = Vec::new();
    for number in 1..=200 {
        let frozen_state = fixture.node.outbox.snapshots.pop();
        fixture.deposit(number);
        if let Some(frozen) = frozen_state {
            let snapshot = frozen.into_snapshot(fixture.bank.clone()).unwrap();
            snapshots.push((snapshot.index, snapshot.data.load().unwrap()[0]));
            fixture.step(Input::SnapshotTaken(Box::new(snapshot)));
        }
    }
    assert_eq!(fixture.bank.balance(), 200);
    assert!(snapshots.len() > 5, "{snapshots:?}");
    for (index, balance) in snapshots {
        // The first entry is the leader's no-op.
        assert_eq!(u64::from(balance), index.0 - 1);
    }
}

#[test]
fn freeze_at_does_not_replay_by_default() {
    let mut fixture = Fixture::start();
    for number in 1..=5 {
        fixture.deposit(number);
    }
    let applied = fixture.node.applied();
    let (meta, frozen) = fixture.node.freeze_at(applied).unwrap();
    let snapshot = frozen.into_snapshot(fixture.bank.clone()).unwrap();
    assert_eq!((meta.index, snapshot.digest, fixture.bank.balance()), (applied, Digest(5), 5));
    assert!(fixture.node.freeze_at(LogIndex(applied.0 - 1)).is_none(), "an earlier state needs a replay");
}

#[test]
fn applied_meta_describes_last_applied_entry() {
    let mut fixture = Fixture::start();
    fixture.deposit(1);
    fixture.node.defer_tasks();
    fixture.deposit(2);
    assert_eq!(fixture.node.log().last_index(), LogIndex(3));
    let meta = fixture.node.applied_meta().unwrap();
    assert_eq!((meta.index, meta.term.0, meta.membership), (LogIndex(2), 1, Membership::from_voters(vec![N1])));
}
