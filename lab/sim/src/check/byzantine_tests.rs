//! Tests that the Byzantine checker reports a property if and only if it is violated.

use quorumscope_core::entry::{DurabilityClass, Tags};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::WallTime;

use super::*;

const NOW: Time = Time(7);

fn proposal(number: u64, payload: &'static [u8]) -> Proposal {
    Proposal {
        client: ClientId(1),
        number: RequestNumber(number),
        class: DurabilityClass::Critical,
        tags: Tags::new(),
        payload: payload.into(),
    }
}

fn entry(index: u64, number: u64, payload: &'static [u8]) -> Arc<Entry> {
    let Proposal { client, number, class, tags, payload } = proposal(number, payload);
    let log_time = WallTime(index * 10);
    Arc::new(Entry {
        index: LogIndex(index),
        term: Term(0),
        kind: EntryKind::Command,
        log_time,
        client,
        number,
        class,
        tags,
        payload,
    })
}

/// A test fixture in which a client has sent `a` as request 1 and `b` as request 2.
struct Fixture(ByzantineChecks);

impl Fixture {
    fn new() -> Self {
        let mut checks = ByzantineChecks::new("view");
        checks.on_request(&proposal(1, b"a"));
        checks.on_request(&proposal(2, b"b"));
        Self(checks)
    }

    fn append_to_log(&mut self, node: u32, entries: &[Arc<Entry>]) -> &mut Self {
        let log = Log::new(entries);
        let node = NodeId(node);
        let step = AfterStep { at: NOW, node, is_leader: false, term: Term(0), log: &log, members: None };
        self.0.on_log_changed(&step, None, entries);
        self
    }

    fn write_to_disk(&mut self, node: u32, entries: &[Arc<Entry>]) -> &mut Self {
        let mut image = DiskImage::<HardState>::formatted(1, NodeId(node), Membership::default());
        image.log = entries.to_vec();
        self.0.on_durable(NOW, NodeId(node), StoredLog::from_image(&image), LogIndex(1));
        self
    }

    fn assert_violates(&mut self, property: &str, phrase: &str) {
        let violations = self.0.take_findings();
        assert_eq!(violations.len(), 1, "{violations:?}");
        assert_eq!(violations[0].property, property);
        assert!(violations[0].detail.contains(phrase), "{}", violations[0].detail);
    }

    fn assert_no_violation(&mut self) {
        assert_eq!(self.0.take_findings(), []);
    }
}

#[test]
fn checker_accepts_matching_logs() {
    let log = [entry(1, 1, b"a"), entry(2, 2, b"b"), entry(3, 1, b"a")];
    let mut fixture = Fixture::new();
    fixture
        .append_to_log(1, &log)
        .append_to_log(2, &log[..2])
        .write_to_disk(1, &log[..1])
        .write_to_disk(1, &log)
        .assert_no_violation();
    assert_eq!(fixture.0.take_decided(), [1, 2, 3].map(|index| (LogIndex(index), Term(0))));
}

#[test]
fn conflicting_entries_violate_agreement() {
    let mut fixture = Fixture::new();
    fixture.append_to_log(1, &[entry(1, 1, b"a")]).append_to_log(2, &[entry(1, 2, b"b")]);
    fixture.assert_violates(AGREEMENT, "n2 decided c1 #2 (view 0) at index 1, but n1 decided c1 #1 (view 0)");
}

#[test]
fn unsent_or_altered_request_violates_validity() {
    Fixture::new().append_to_log(1, &[entry(1, 3, b"c")]).assert_violates(VALIDITY, "never sent");
    Fixture::new().append_to_log(1, &[entry(1, 1, b"x")]).assert_violates(VALIDITY, "never sent");
}

#[test]
fn gap_or_truncation_violates_integrity() {
    Fixture::new()
        .append_to_log(1, &[entry(2, 1, b"a")])
        .assert_violates(INTEGRITY, "no node has decided the previous index");
    let mut fixture = Fixture::new();
    let log = Log::default();
    let step = AfterStep { at: NOW, node: NodeId(1), is_leader: false, term: Term(0), log: &log, members: None };
    fixture.0.on_log_changed(&step, Some(LogIndex(1)), &[]);
    fixture.assert_violates(INTEGRITY, "removed");
}

#[test]
fn lost_entry_violates_durability_unless_disk_lost() {
    let log = [entry(1, 1, b"a"), entry(2, 2, b"b")];
    let mut fixture = Fixture::new();
    fixture.append_to_log(1, &log).write_to_disk(1, &log).write_to_disk(1, &log[..1]);
    fixture.assert_violates(DURABILITY, "now only up to 1");

    fixture.write_to_disk(1, &log);
    fixture.0.on_disk_lost(NodeId(1));
    fixture.write_to_disk(1, &[]).assert_no_violation();
}

#[test]
fn commit_decides_entries_only_within_log() {
    let mut fixture = Fixture::new();
    let log = Log::new(&[entry(1, 1, b"a")]);
    fixture.0.on_commit_changed(NOW, NodeId(1), LogIndex(1), &log);
    fixture.assert_no_violation();
    fixture.0.on_commit_changed(NOW, NodeId(1), LogIndex(2), &log);
    fixture.assert_violates(COMMIT_IS_DECIDED, "does not match a decided entry");
    fixture.append_to_log(2, &[entry(1, 2, b"b")]);
    fixture.assert_violates(AGREEMENT, "but n1 decided");
}
