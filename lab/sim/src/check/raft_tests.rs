//! Tests each Raft safety property with hand-written valid and invalid histories.

use quorumscope_core::entry::{DurabilityClass, EntryKind, Tags};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{ClientId, RequestNumber, WallTime};

use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::HardState;

use super::super::execution::MAX_FINDINGS_PER_PROPERTY;
use super::super::property::STATE_MACHINE_SAFETY;
use super::*;
use crate::check::property::{DECIDED_IS_FINAL, DURABILITY};

const VOTERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const NOW: Time = Time(5);

pub(in crate::check) fn entry(index: u64, term: u64) -> Arc<Entry> {
    Arc::new(Entry {
        index: LogIndex(index),
        term: Term(term),
        kind: EntryKind::Command,
        log_time: WallTime(0),
        client: ClientId(1),
        number: RequestNumber(index),
        class: DurabilityClass::Critical,
        tags: Tags::new(),
        payload: bytes::Bytes::new(),
    })
}

pub(in crate::check) fn log_with_terms(terms: &[u64]) -> Vec<Arc<Entry>> {
    terms.iter().zip(1..).map(|(term, index)| entry(index, *term)).collect()
}

pub(in crate::check) fn disk_image(term: u64, terms: &[u64]) -> DiskImage<HardState> {
    let mut image = DiskImage::formatted(1, NodeId(1), members());
    image.hard = HardState { current_term: Term(term), voted_for: None, ..HardState::default() };
    image.log = log_with_terms(terms);
    image
}

pub(in crate::check) fn indexed_terms(terms: &[u64]) -> Vec<(LogIndex, Term)> {
    terms.iter().zip(1..).map(|(term, index)| (LogIndex(index), Term(*term))).collect()
}

fn members() -> Membership {
    Membership::from_voters(VOTERS.to_vec())
}

fn follower_step<'a>(node: NodeId, term: Term, log: &'a Log, members: &'a Membership) -> AfterStep<'a> {
    AfterStep { at: NOW, node, is_leader: false, term, log, members: Some(members) }
}

/// A test fixture that describes each node's log as a list of terms.
struct Fixture(RaftChecks);

impl Fixture {
    fn new() -> Self {
        Self(RaftChecks::new(&VOTERS))
    }

    /// Reports that a node in `term` now has the log `terms`, with new entries starting at index `from`.
    fn append(&mut self, node: NodeId, term: Term, from: LogIndex, terms: &[u64]) -> &mut Self {
        let entries = log_with_terms(terms);
        let log = Log::new(&entries);
        let new_entries = &entries[vec_index(from)..];
        self.0.on_log_changed(&follower_step(node, term, &log, &members()), None, new_entries);
        self
    }

    fn sync(&mut self, node: NodeId, term: Term, from: LogIndex, terms: &[u64]) -> &mut Self {
        let image = disk_image(term.0, terms);
        self.0.on_durable(NOW, node, StoredLog::from_image(&image), from);
        self
    }

    fn append_and_sync(&mut self, node: NodeId, term: Term, from: LogIndex, terms: &[u64]) -> &mut Self {
        self.append(node, term, from, terms).sync(node, term, from, terms)
    }

    fn become_leader(&mut self, node: NodeId, term: Term, terms: &[u64]) -> &mut Self {
        self.0.on_status_changed(NOW, node, Role::Leader, term, &Log::new(&log_with_terms(terms)));
        self
    }

    fn commit(&mut self, node: NodeId, through: LogIndex, terms: &[u64]) -> &mut Self {
        self.0.on_commit_changed(NOW, node, through, &Log::new(&log_with_terms(terms)));
        self
    }

    fn violations(&mut self) -> Vec<(String, String)> {
        self.0.take_findings().into_iter().map(|violation| (violation.property, violation.detail)).collect()
    }

    #[track_caller]
    fn assert_violates(&mut self, property: &str, phrase: &str) {
        let violations = self.violations();
        assert!(
            matches!(violations.as_slice(), [(name, detail)] if name == property && detail.contains(phrase)),
            "{violations:?}"
        );
    }

    #[track_caller]
    fn assert_no_violation(&mut self) {
        assert_eq!(self.violations(), []);
    }
}

#[test]
fn two_leaders_in_term_violate_election_safety() {
    Fixture::new()
        .become_leader(NodeId(1), Term(2), &[1])
        .become_leader(NodeId(3), Term(2), &[1])
        .assert_violates(ELECTION_SAFETY, "n1 and n3 were both elected in term 2");
}

#[test]
fn reelection_in_same_term_violates_election_safety() {
    let mut fixture = Fixture::new();
    fixture.become_leader(NodeId(1), Term(2), &[]);
    fixture.0.on_crash(NOW, NodeId(1), StoredLog::from_image(&disk_image(0, &[])));
    fixture.become_leader(NodeId(1), Term(2), &[]).assert_violates(ELECTION_SAFETY, "a second time");
}

#[test]
fn repeated_leader_report_satisfies_election_safety() {
    Fixture::new()
        .become_leader(NodeId(1), Term(2), &[1])
        .become_leader(NodeId(1), Term(2), &[1, 2])
        .become_leader(NodeId(3), Term(3), &[1])
        .become_leader(NodeId(1), Term(4), &[1, 2])
        .assert_no_violation();
}

#[test]
fn only_leader_truncation_violates_append_only() {
    let mut fixture = Fixture::new();
    let log = Log::new(&log_with_terms(&[1]));
    fixture.0.on_log_changed(&follower_step(NodeId(2), Term(2), &log, &members()), Some(LogIndex(2)), &[]);
    fixture.assert_no_violation();

    let members = members();
    let leader_step = AfterStep { is_leader: true, ..follower_step(NodeId(1), Term(2), &log, &members) };
    fixture.0.on_log_changed(&leader_step, Some(LogIndex(2)), &[]);
    fixture.assert_violates(LEADER_APPEND_ONLY, "n1 removed its own entries starting at index 2 while leading term 2");
}

#[test]
fn different_predecessors_violate_log_matching() {
    let mut fixture = Fixture::new();
    fixture.append(NodeId(1), Term(3), LogIndex(1), &[1, 3]).append(NodeId(2), Term(3), LogIndex(1), &[2, 3]);
    fixture.assert_violates(LOG_MATCHING, "index 2 (term 3) follows term 2 in n2's log, but term 1 in n1's");
}

#[test]
fn different_contents_violate_log_matching() {
    let mut fixture = Fixture::new();
    fixture.append(NodeId(1), Term(1), LogIndex(1), &[1]);
    let conflicting_entry = Arc::new(Entry { client: ClientId(9), ..(*entry(1, 1)).clone() });
    let log = Log::new(std::slice::from_ref(&conflicting_entry));
    fixture.0.on_log_changed(&follower_step(NodeId(2), Term(1), &log, &members()), None, &[conflicting_entry]);
    fixture.assert_violates(LOG_MATCHING, "c9 #1 (term 1) in n2's log, but c1 #1 (term 1) in n1's");
}

#[test]
fn logs_with_different_terms_satisfy_log_matching() {
    Fixture::new()
        .append(NodeId(1), Term(3), LogIndex(1), &[1, 3])
        .append(NodeId(2), Term(4), LogIndex(1), &[1, 2, 4])
        .append(NodeId(3), Term(4), LogIndex(1), &[1, 2, 4])
        .assert_no_violation();
}

#[test]
fn missing_committed_entry_violates_leader_completeness() {
    let mut fixture = Fixture::new();
    fixture
        .append_and_sync(NodeId(1), Term(1), LogIndex(1), &[1])
        .append_and_sync(NodeId(2), Term(1), LogIndex(1), &[1])
        .become_leader(NodeId(3), Term(2), &[]);
    fixture.assert_violates(
        LEADER_COMPLETENESS,
        "n3 leads term 2 without c1 #1, which was committed at index 1 in term 1",
    );
}

#[test]
fn leader_with_committed_entries_satisfies_leader_completeness() {
    let mut fixture = Fixture::new();
    fixture
        .become_leader(NodeId(1), Term(1), &[])
        .append_and_sync(NodeId(1), Term(1), LogIndex(1), &[1])
        .append_and_sync(NodeId(2), Term(1), LogIndex(1), &[1]);
    assert_eq!(fixture.0.take_decided(), indexed_terms(&[1]));
    fixture.become_leader(NodeId(2), Term(2), &[1, 2]).assert_no_violation();
}

#[test]
fn conflicting_applies_violate_state_machine_safety() {
    let mut fixture = Fixture::new();
    fixture.0.on_applied(NOW, NodeId(1), &entry(1, 1));
    fixture.0.on_applied(NOW, NodeId(2), &entry(1, 2));
    fixture
        .assert_violates(STATE_MACHINE_SAFETY, "n2 applied c1 #1 (term 2) at index 1, but n1 applied c1 #1 (term 1)");
}

#[test]
fn conflicting_snapshots_violate_state_machine_safety() {
    let mut fixture = Fixture::new();
    for (node, state) in [(1, 7), (2, 7), (3, 8)] {
        fixture.0.on_snapshot_state(NOW, NodeId(node), LogIndex(4), Digest(state));
    }
    fixture.assert_violates(
        STATE_MACHINE_SAFETY,
        "the state of n3 at index 4 is 0000000000000008, but that of n1 was 0000000000000007",
    );
}

#[test]
fn reapplying_same_entries_satisfies_state_machine_safety() {
    let mut fixture = Fixture::new();
    for node in [1, 2, 1] {
        fixture.0.on_applied(NOW, NodeId(node), &entry(1, 1));
        fixture.0.on_applied(NOW, NodeId(node), &entry(2, 1));
    }
    fixture.assert_no_violation();
}

#[test]
fn commit_index_must_agree_with_oracle() {
    let mut fixture = Fixture::new();
    fixture
        .append_and_sync(NodeId(1), Term(1), LogIndex(1), &[1, 1])
        .append_and_sync(NodeId(2), Term(1), LogIndex(1), &[1])
        .commit(NodeId(1), LogIndex(1), &[1, 1])
        .assert_no_violation();
    fixture
        .commit(NodeId(1), LogIndex(2), &[1, 1])
        .assert_violates(COMMIT_IS_DECIDED, "n1 considers index 2 (term 1) committed");
    fixture.commit(NodeId(3), LogIndex(1), &[2]).assert_violates(
        COMMIT_IS_DECIDED,
        "n3 considers index 1 committed with term 2, but the committed entry has term 1",
    );
}

#[test]
fn removing_committed_entry_violates_durability() {
    let mut fixture = Fixture::new();
    fixture
        .append_and_sync(NodeId(1), Term(1), LogIndex(1), &[1, 1])
        .append_and_sync(NodeId(2), Term(1), LogIndex(1), &[1, 1])
        .assert_no_violation();
    fixture
        .sync(NodeId(2), Term(1), LogIndex(2), &[1])
        .assert_violates(DURABILITY, "was committed at index 2 in term 1, but n");
}

#[test]
fn uncommitted_entry_may_be_replaced() {
    Fixture::new()
        .append_and_sync(NodeId(1), Term(1), LogIndex(1), &[1, 1])
        .append_and_sync(NodeId(2), Term(1), LogIndex(1), &[1])
        .append_and_sync(NodeId(1), Term(2), LogIndex(2), &[1, 2])
        .append_and_sync(NodeId(2), Term(2), LogIndex(2), &[1, 2])
        .assert_no_violation();
}

#[test]
fn second_commit_at_index_is_detected() {
    let mut fixture = Fixture::new();
    fixture
        .append_and_sync(NodeId(1), Term(1), LogIndex(1), &[1])
        .append_and_sync(NodeId(2), Term(1), LogIndex(1), &[1])
        .append_and_sync(NodeId(3), Term(2), LogIndex(1), &[2])
        .assert_no_violation();
    fixture.append_and_sync(NodeId(2), Term(2), LogIndex(1), &[2]);
    let properties: Vec<_> = fixture.violations().into_iter().map(|(name, _)| name).collect();
    assert_eq!(properties, [DURABILITY, DECIDED_IS_FINAL]);
}

#[test]
fn decreasing_log_time_is_detected() {
    for (first_time_us, second_time_us, is_violation) in [(5, 5, false), (5, 4, true), (5, 1 << 40, false)] {
        let mut fixture = Fixture::new();
        let entry_at = |index: u64, at| Arc::new(Entry { log_time: WallTime(at), ..(*entry(index, 1)).clone() });
        let entries = [entry_at(1, first_time_us), entry_at(2, second_time_us)];
        for (new_entries, log) in [(&entries[..1], Log::new(&entries[..1])), (&entries[1..], Log::new(&entries))] {
            fixture.0.on_log_changed(&follower_step(NodeId(1), Term(1), &log, &members()), None, new_entries);
        }
        if is_violation {
            fixture.assert_violates(LOG_TIME, "index 2 in n1's log");
        } else {
            fixture.assert_no_violation();
        }
    }
}

#[test]
fn violations_per_property_are_capped() {
    let mut fixture = Fixture::new();
    for term in 0..100 {
        fixture.become_leader(NodeId(1), Term(term), &[]).become_leader(NodeId(2), Term(term), &[]);
    }
    assert_eq!(fixture.violations().len(), MAX_FINDINGS_PER_PROPERTY as usize);
}
