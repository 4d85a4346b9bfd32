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
const AT: Time = Time(5);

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

pub(in crate::check) fn log_of(terms: &[u64]) -> Vec<Arc<Entry>> {
    terms.iter().zip(1..).map(|(term, index)| entry(index, *term)).collect()
}

pub(in crate::check) fn image(term: u64, terms: &[u64]) -> DiskImage<HardState> {
    let mut image = DiskImage::formatted(1, NodeId(1), members());
    image.hard = HardState { current_term: Term(term), voted_for: None, ..HardState::default() };
    image.log = log_of(terms);
    image
}

pub(in crate::check) fn run(terms: &[u64]) -> Vec<(LogIndex, Term)> {
    terms.iter().zip(1..).map(|(term, index)| (LogIndex(index), Term(*term))).collect()
}

fn members() -> Membership {
    Membership::of(VOTERS.to_vec())
}

fn standing<'a>(node: u32, leads: bool, term: u64, log: &'a Log, members: &'a Membership) -> AfterStep<'a> {
    AfterStep { at: AT, node: NodeId(node), leads, term: Term(term), log, members: Some(members) }
}

/// A test fixture that describes each node's log as a list of terms.
struct Fixture(RaftChecks);

impl Fixture {
    fn new() -> Self {
        Self(RaftChecks::new(&VOTERS))
    }

    /// Reports that a node in `term` now has the log `terms`, with new entries starting at index `from`.
    fn takes(&mut self, node: u32, term: u64, from: u64, terms: &[u64]) -> &mut Self {
        let entries = log_of(terms);
        let log = Log::new(&entries);
        let new = &entries[position(LogIndex(from))..];
        self.0.log_changed(&standing(node, false, term, &log, &members()), None, new);
        self
    }

    fn syncs(&mut self, node: u32, term: u64, from: u64, terms: &[u64]) -> &mut Self {
        let image = image(term, terms);
        self.0.durable(AT, NodeId(node), StoredLog::of(&image), LogIndex(from));
        self
    }

    fn stores(&mut self, node: u32, term: u64, from: u64, terms: &[u64]) -> &mut Self {
        self.takes(node, term, from, terms).syncs(node, term, from, terms)
    }

    fn leads(&mut self, node: u32, term: u64, terms: &[u64]) -> &mut Self {
        self.0.status_changed(AT, NodeId(node), Role::Leader, Term(term), &Log::new(&log_of(terms)));
        self
    }

    fn commits(&mut self, node: u32, through: u64, terms: &[u64]) -> &mut Self {
        self.0.commit_changed(AT, NodeId(node), LogIndex(through), &Log::new(&log_of(terms)));
        self
    }

    fn breaks(&mut self) -> Vec<(String, String)> {
        self.0.take_findings().into_iter().map(|found| (found.property, found.detail)).collect()
    }

    #[track_caller]
    fn breaks_only(&mut self, property: &str, words: &str) {
        let found = self.breaks();
        assert!(
            matches!(found.as_slice(), [(name, detail)] if name == property && detail.contains(words)),
            "{found:?}"
        );
    }

    #[track_caller]
    fn holds(&mut self) {
        assert_eq!(self.breaks(), []);
    }
}

#[test]
fn two_leaders_in_term_violate_election_safety() {
    Fixture::new()
        .leads(1, 2, &[1])
        .leads(3, 2, &[1])
        .breaks_only(ELECTION_SAFETY, "n1 and n3 were both elected in t2");
}

#[test]
fn reelection_in_same_term_violates_election_safety() {
    let mut analysis = Fixture::new();
    analysis.leads(1, 2, &[]);
    analysis.0.crashed(AT, NodeId(1), StoredLog::of(&image(0, &[])));
    analysis.leads(1, 2, &[]).breaks_only(ELECTION_SAFETY, "a second time");
}

#[test]
fn repeated_leader_report_satisfies_election_safety() {
    Fixture::new().leads(1, 2, &[1]).leads(1, 2, &[1, 2]).leads(3, 3, &[1]).leads(1, 4, &[1, 2]).holds();
}

#[test]
fn only_leader_truncation_violates_append_only() {
    let mut analysis = Fixture::new();
    let log = Log::new(&log_of(&[1]));
    analysis.0.log_changed(&standing(2, false, 2, &log, &members()), Some(LogIndex(2)), &[]);
    analysis.holds();
    analysis.0.log_changed(&standing(1, true, 2, &log, &members()), Some(LogIndex(2)), &[]);
    analysis.breaks_only(LEADER_APPEND_ONLY, "n1 removed its own entries starting at index 2 while leading t2");
}

#[test]
fn different_predecessors_violate_log_matching() {
    let mut analysis = Fixture::new();
    analysis.takes(1, 3, 1, &[1, 3]).takes(2, 3, 1, &[2, 3]);
    analysis.breaks_only(LOG_MATCHING, "index 2 (t3) follows t2 in n2's log, but t1 in n1's");
}

#[test]
fn different_contents_violate_log_matching() {
    let mut analysis = Fixture::new();
    analysis.takes(1, 1, 1, &[1]);
    let other = Arc::new(Entry { client: ClientId(9), ..(*entry(1, 1)).clone() });
    let log = Log::new(std::slice::from_ref(&other));
    analysis.0.log_changed(&standing(2, false, 1, &log, &members()), None, &[other]);
    analysis.breaks_only(LOG_MATCHING, "c9 #1 (t1) in n2's log, but c1 #1 (t1) in n1's");
}

#[test]
fn logs_with_different_terms_satisfy_log_matching() {
    Fixture::new().takes(1, 3, 1, &[1, 3]).takes(2, 4, 1, &[1, 2, 4]).takes(3, 4, 1, &[1, 2, 4]).holds();
}

#[test]
fn missing_committed_entry_violates_leader_completeness() {
    let mut analysis = Fixture::new();
    analysis.stores(1, 1, 1, &[1]).stores(2, 1, 1, &[1]).leads(3, 2, &[]);
    analysis.breaks_only(LEADER_COMPLETENESS, "n3 leads t2 without c1 #1, which was committed at index 1 in t1");
}

#[test]
fn leader_with_committed_entries_satisfies_leader_completeness() {
    let mut analysis = Fixture::new();
    analysis.leads(1, 1, &[]).stores(1, 1, 1, &[1]).stores(2, 1, 1, &[1]);
    assert_eq!(analysis.0.take_decided(), run(&[1]));
    analysis.leads(2, 2, &[1, 2]).holds();
}

#[test]
fn conflicting_applies_violate_state_machine_safety() {
    let mut analysis = Fixture::new();
    analysis.0.applied(AT, NodeId(1), &entry(1, 1));
    analysis.0.applied(AT, NodeId(2), &entry(1, 2));
    analysis.breaks_only(STATE_MACHINE_SAFETY, "n2 applied c1 #1 (t2) at index 1, but n1 applied c1 #1 (t1)");
}

#[test]
fn conflicting_snapshots_violate_state_machine_safety() {
    let mut analysis = Fixture::new();
    for (node, state) in [(1, 7), (2, 7), (3, 8)] {
        analysis.0.state(AT, NodeId(node), LogIndex(4), Digest(state));
    }
    analysis.breaks_only(
        STATE_MACHINE_SAFETY,
        "the state of n3 at index 4 is 0000000000000008, but that of n1 was 0000000000000007",
    );
}

#[test]
fn reapplying_same_entries_satisfies_state_machine_safety() {
    let mut analysis = Fixture::new();
    for node in [1, 2, 1] {
        analysis.0.applied(AT, NodeId(node), &entry(1, 1));
        analysis.0.applied(AT, NodeId(node), &entry(2, 1));
    }
    analysis.holds();
}

#[test]
fn commit_index_must_agree_with_oracle() {
    let mut analysis = Fixture::new();
    analysis.stores(1, 1, 1, &[1, 1]).stores(2, 1, 1, &[1]).commits(1, 1, &[1, 1]).holds();
    analysis.commits(1, 2, &[1, 1]).breaks_only(COMMIT_IS_DECIDED, "n1 considers index 2 (t1) committed");
    analysis
        .commits(3, 1, &[2])
        .breaks_only(COMMIT_IS_DECIDED, "n3 considers index 1 committed with t2, but the committed entry has t1");
}

#[test]
fn removing_committed_entry_violates_durability() {
    let mut analysis = Fixture::new();
    analysis.stores(1, 1, 1, &[1, 1]).stores(2, 1, 1, &[1, 1]).holds();
    analysis.syncs(2, 1, 2, &[1]).breaks_only(DURABILITY, "index 2 (t1) was committed in t1 and durable on this node");
}

#[test]
fn uncommitted_entry_may_be_replaced() {
    Fixture::new()
        .stores(1, 1, 1, &[1, 1])
        .stores(2, 1, 1, &[1])
        .stores(1, 2, 2, &[1, 2])
        .stores(2, 2, 2, &[1, 2])
        .holds();
}

#[test]
fn second_commit_at_index_is_detected() {
    let mut analysis = Fixture::new();
    analysis.stores(1, 1, 1, &[1]).stores(2, 1, 1, &[1]).stores(3, 2, 1, &[2]).holds();
    analysis.stores(2, 2, 1, &[2]);
    let names: Vec<_> = analysis.breaks().into_iter().map(|(name, _)| name).collect();
    assert_eq!(names, [DURABILITY, DECIDED_IS_FINAL]);
}

#[test]
fn decreasing_log_time_is_detected() {
    for (first, second, breaks) in [(5, 5, false), (5, 4, true), (5, 1 << 40, false)] {
        let mut analysis = Fixture::new();
        let dated = |index: u64, at| Arc::new(Entry { log_time: WallTime(at), ..(*entry(index, 1)).clone() });
        let entries = [dated(1, first), dated(2, second)];
        for (new, log) in [(&entries[..1], Log::new(&entries[..1])), (&entries[1..], Log::new(&entries))] {
            analysis.0.log_changed(&standing(1, false, 1, &log, &members()), None, new);
        }
        if breaks { analysis.breaks_only(LOG_TIME, "index 2 in n1's log") } else { analysis.holds() }
    }
}

#[test]
fn violations_per_property_are_capped() {
    let mut analysis = Fixture::new();
    for term in 0..100 {
        analysis.leads(1, term, &[]).leads(2, term, &[]);
    }
    assert_eq!(analysis.breaks().len(), MAX_FINDINGS_PER_PROPERTY as usize);
}
