//! Tests that the Byzantine checker reports a property if and only if it is violated.

use quorumscope_core::entry::{DurabilityClass, Tags};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::WallTime;

use super::*;

const AT: Time = Time(7);

fn proposal(number: u64, payload: &'static [u8]) -> Proposal {
    let (client, number) = (ClientId(1), RequestNumber(number));
    Proposal { client, number, class: DurabilityClass::Critical, tags: Tags::new(), payload: payload.into() }
}

fn entry(index: u64, number: u64, payload: &'static [u8]) -> Arc<Entry> {
    let Proposal { client, number, class, tags, payload } = proposal(number, payload);
    let (index, term, log_time, kind) = (LogIndex(index), Term(0), WallTime(index * 10), EntryKind::Command);
    Arc::new(Entry { index, term, kind, log_time, client, number, class, tags, payload })
}

/// A test fixture in which a client has sent `a` as request 1 and `b` as request 2.
struct Fixture(ByzantineChecks);

impl Fixture {
    fn new() -> Self {
        let mut checks = ByzantineChecks::default();
        checks.requested(&proposal(1, b"a"));
        checks.requested(&proposal(2, b"b"));
        Self(checks)
    }

    fn decides(&mut self, node: u32, entries: &[Arc<Entry>]) -> &mut Self {
        let log = Log::new(entries);
        let (node, term) = (NodeId(node), Term(0));
        let seen = AfterStep { at: AT, node, leads: false, term, log: &log, members: None };
        self.0.log_changed(&seen, None, entries);
        self
    }

    fn stores(&mut self, node: u32, entries: &[Arc<Entry>]) -> &mut Self {
        let mut image = DiskImage::<HardState>::formatted(1, NodeId(node), Membership::default());
        image.log = entries.to_vec();
        self.0.durable(AT, NodeId(node), StoredLog::of(&image), LogIndex(1));
        self
    }

    fn breaks_only(&mut self, property: &str, word: &str) {
        let found = self.0.take_findings();
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0].property, property);
        assert!(found[0].detail.contains(word), "{}", found[0].detail);
    }

    fn holds(&mut self) {
        assert_eq!(self.0.take_findings(), []);
    }
}

#[test]
fn checker_accepts_matching_logs() {
    let log = [entry(1, 1, b"a"), entry(2, 2, b"b"), entry(3, 1, b"a")];
    let mut analysis = Fixture::new();
    analysis.decides(1, &log).decides(2, &log[..2]).stores(1, &log[..1]).stores(1, &log).holds();
    assert_eq!(analysis.0.take_decided(), [1, 2, 3].map(|index| (LogIndex(index), Term(0))));
}

#[test]
fn conflicting_entries_violate_agreement() {
    let mut analysis = Fixture::new();
    analysis.decides(1, &[entry(1, 1, b"a")]).decides(2, &[entry(1, 2, b"b")]);
    analysis.breaks_only(AGREEMENT, "n2 decided c1 #2 (t0) at index 1, but n1 decided c1 #1 (t0)");
}

#[test]
fn unsent_or_altered_request_violates_validity() {
    Fixture::new().decides(1, &[entry(1, 3, b"c")]).breaks_only(VALIDITY, "never sent");
    Fixture::new().decides(1, &[entry(1, 1, b"x")]).breaks_only(VALIDITY, "never sent");
}

#[test]
fn gap_or_truncation_violates_integrity() {
    Fixture::new().decides(1, &[entry(2, 1, b"a")]).breaks_only(INTEGRITY, "no node has decided the previous index");
    let mut analysis = Fixture::new();
    let log = Log::default();
    let seen = AfterStep { at: AT, node: NodeId(1), leads: false, term: Term(0), log: &log, members: None };
    analysis.0.log_changed(&seen, Some(LogIndex(1)), &[]);
    analysis.breaks_only(INTEGRITY, "removed");
}

#[test]
fn lost_entry_violates_durability_unless_disk_lost() {
    let log = [entry(1, 1, b"a"), entry(2, 2, b"b")];
    let mut analysis = Fixture::new();
    analysis.decides(1, &log).stores(1, &log).stores(1, &log[..1]);
    analysis.breaks_only(DURABILITY, "now only up to 1");
    analysis.stores(1, &log).0.store_lost(NodeId(1));
    analysis.stores(1, &[]).holds();
}

#[test]
fn commit_decides_entries_only_within_log() {
    let mut analysis = Fixture::new();
    let log = Log::new(&[entry(1, 1, b"a")]);
    analysis.0.commit_changed(AT, NodeId(1), LogIndex(1), &log);
    analysis.holds();
    analysis.0.commit_changed(AT, NodeId(1), LogIndex(2), &log);
    analysis.breaks_only(COMMIT_IS_DECIDED, "does not match a decided entry");
    analysis.decides(2, &[entry(1, 2, b"b")]);
    analysis.breaks_only(AGREEMENT, "but n1 decided");
}
