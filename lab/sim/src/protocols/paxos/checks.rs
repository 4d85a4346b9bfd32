//! Determines the chosen values and checks that nodes learn only those.
//!
//! The oracle reads disks, not messages. A value is chosen once a quorum of its instance's members has stored it in the
//! same ballot, at any time. Some of them may have replaced that vote since, so the oracle keeps all votes.

use std::sync::Arc;

use quorumscope_core::entry::{Entry, EntryKind, Proposal};
use quorumscope_core::log::Log;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::paxos::{Vote, log_time_after};
use quorumscope_core::quorum::majority;
use quorumscope_core::record::{AnyHard, Names, Role};
use quorumscope_core::types::{Digest, LogIndex, NodeId, Term, Time};

use crate::check::early::{CommittedLog, RequestKey};
use crate::check::execution::{Execution, describe, describe_both, describe_content};
use crate::check::property::{COMMIT_IS_DECIDED, DECIDED_IS_FINAL};
use crate::check::{AfterStep, ByzantineChecks, Checks, StoredLog};
use crate::state::Violation;
use crate::text::format_ballot;

const TERM_NOUN: &str = "ballot";

/// The checkers of one run.
#[derive(Clone)]
pub(super) struct PaxosChecks {
    window: u64,
    /// Each voter set, with the first instance to which it applies.
    voters: Vec<(u64, Vec<NodeId>)>,
    /// For each instance from 1, every vote that an acceptor has stored.
    votes: Arc<Vec<Vec<(NodeId, Vote)>>>,
    /// The chosen prefix, with the log times that replicas compute.
    chosen: Arc<Vec<Arc<Entry>>>,
    /// The instances chosen since the last call of `take_decided`.
    newly_chosen: Vec<(LogIndex, Term)>,
    execution: Execution,
    /// Logs hold only chosen values, so agreement, validity, integrity and durability are as in the Byzantine
    /// protocols.
    logs: ByzantineChecks,
}

impl PaxosChecks {
    pub(super) fn new(voters: &[NodeId], window: u32) -> Self {
        Self {
            window: window.into(),
            voters: vec![(1, voters.to_vec())],
            votes: Arc::default(),
            chosen: Arc::default(),
            newly_chosen: Vec::new(),
            execution: Execution::new(TERM_NOUN),
            logs: ByzantineChecks::new(TERM_NOUN),
        }
    }

    fn record_vote(&mut self, at: Time, node: NodeId, vote: &Vote) {
        let mut position = vote.value.index.previous().0 as usize;
        let votes = Arc::make_mut(&mut self.votes);
        votes.resize_with(votes.len().max(position + 1), Vec::new);
        votes[position].push((node, vote.clone()));

        // An instance's members depend on the chosen prefix, so an instance after a gap cannot be decided yet.
        while position <= self.chosen.len()
            && let Some(value) = self.chosen_value(at, position)
            && position == self.chosen.len()
        {
            if value.kind == EntryKind::Configuration
                && self.voters.last().is_some_and(|(first_instance, _)| *first_instance <= value.index.0)
                && let Some(members) = Membership::decode(&value.payload)
            {
                self.voters.push((value.index.0 + self.window, members.voters));
            }
            self.newly_chosen.push((value.index, value.term));
            let log_time = log_time_after(self.chosen.last().map(|last| last.log_time), &value);
            Arc::make_mut(&mut self.chosen).push(Arc::new(Entry { log_time, ..Entry::clone(&value) }));
            position += 1;
        }
    }

    /// The value that a quorum has stored in one ballot. Reports a violation if there is a second such value.
    fn chosen_value(&mut self, at: Time, position: usize) -> Option<Arc<Entry>> {
        let votes = self.votes.get(position)?;
        let instance = position as u64 + 1;
        let (_, voters) = self.voters.iter().rfind(|(first_instance, _)| *first_instance <= instance)?;
        let quorum = majority(voters.len() as u32) as usize;
        let has_stored = |voter: NodeId, vote: &Vote| votes.iter().any(|(node, other)| *node == voter && other == vote);
        let has_quorum = |vote: &Vote| voters.iter().filter(|voter| has_stored(**voter, vote)).count() >= quorum;

        let mut chosen_votes = votes.iter().map(|(_, vote)| vote).filter(|vote| has_quorum(vote));
        let first = chosen_votes.next()?;
        if let Some(second) = chosen_votes.find(|vote| vote.value != first.value) {
            let detail = describe_conflict(instance, first, second, &self.execution.names);
            self.execution.report(at, None, (DECIDED_IS_FINAL, detail));
        }
        Some(Arc::clone(&first.value))
    }
}

fn describe_conflict(instance: u64, first: &Vote, second: &Vote, names: &Names) -> String {
    let mut first_value = describe_content(&first.value, names);
    let mut second_value = describe_content(&second.value, names);
    if first_value == second_value {
        (first_value, second_value) = describe_both(&first.value, &second.value, TERM_NOUN, names);
    }
    format!(
        "instance {instance} chose {first_value} in ballot {}, but {second_value} in ballot {}",
        format_ballot(first.ballot, names),
        format_ballot(second.ballot, names)
    )
}

impl Checks for PaxosChecks {
    fn set_names(&mut self, names: &Arc<Names>) {
        self.execution.names = Arc::clone(names);
        self.logs.set_names(names);
    }

    fn on_request(&mut self, proposal: &Proposal) {
        self.logs.on_request(proposal);
    }

    fn on_log_changed(&mut self, step: &AfterStep<'_>, truncate: Option<LogIndex>, append: &[Arc<Entry>]) {
        if let Some(entry) = append.iter().find(|entry| self.decided_entry(entry.index) != Some(entry)) {
            let node = step.node;
            let value = describe(entry, TERM_NOUN, &self.execution.names);
            let instance = entry.index;
            let detail = format!(
                "{node} learned {value} for instance {instance}, which is not the chosen value",
                node = self.execution.names.node(node)
            );
            self.execution.report(step.at, Some(node), (COMMIT_IS_DECIDED, detail));
        }
        self.logs.on_log_changed(step, truncate, append);
    }

    /// Paxos is safe with any number of leaders.
    fn on_status_changed(&mut self, _at: Time, _node: NodeId, _role: Role, _term: Term, _log: &Log) {}

    fn on_commit_changed(&mut self, at: Time, node: NodeId, commit: LogIndex, log: &Log) {
        self.logs.on_commit_changed(at, node, commit, log);
    }

    fn on_durable(&mut self, at: Time, node: NodeId, image: StoredLog<'_>, from: LogIndex) {
        self.logs.on_durable(at, node, image, from);
    }

    fn on_hard_state_durable(&mut self, at: Time, node: NodeId, hard: &AnyHard) {
        if let AnyHard::Paxos(hard) = hard {
            for vote in &hard.accepted {
                self.record_vote(at, node, vote);
            }
        }
    }

    fn on_crash(&mut self, at: Time, node: NodeId, image: StoredLog<'_>) {
        self.logs.on_crash(at, node, image);
    }

    fn on_disk_lost(&mut self, node: NodeId) {
        self.logs.on_disk_lost(node);
    }

    fn on_applied(&mut self, at: Time, node: NodeId, entry: &Arc<Entry>) {
        self.execution.on_applied(at, node, entry);
    }

    fn on_snapshot_state(&mut self, at: Time, node: NodeId, index: LogIndex, state: Digest) {
        self.execution.on_snapshot_state(at, node, index, state);
    }

    fn decided_entry(&self, index: LogIndex) -> Option<&Entry> {
        let position = usize::try_from(index.0.checked_sub(1)?).ok()?;
        self.chosen.get(position).map(Arc::as_ref)
    }

    fn has_updates(&self) -> bool {
        !self.newly_chosen.is_empty() || self.execution.has_findings() || self.logs.has_updates()
    }

    fn take_decided(&mut self) -> Vec<(LogIndex, Term)> {
        self.logs.take_decided();
        std::mem::take(&mut self.newly_chosen)
    }

    fn take_findings(&mut self) -> Vec<Violation> {
        let mut findings = self.execution.take_findings();
        findings.append(&mut self.logs.take_findings());
        findings
    }
}

impl CommittedLog for PaxosChecks {
    fn request_at(&self, index: LogIndex) -> Option<RequestKey> {
        self.decided_entry(index).map(|entry| (entry.client, entry.number))
    }

    fn last_index(&self) -> LogIndex {
        LogIndex(self.chosen.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::entry::{DurabilityClass, Tags};
    use quorumscope_core::protocols::paxos::Ballot;
    use quorumscope_core::types::{ClientId, RequestNumber, WallTime};

    use super::*;

    /// The number of instances after which a membership change takes effect.
    const WINDOW: u32 = 2;

    // A value is identified by its request number. The change makes n4 the only voter.
    const MEMBERSHIP_CHANGE: RequestNumber = RequestNumber(0);
    const VALUE_A: RequestNumber = RequestNumber(7);
    const VALUE_B: RequestNumber = RequestNumber(8);
    const VALUE_C: RequestNumber = RequestNumber(9);

    fn three_voter_checks() -> PaxosChecks {
        PaxosChecks::new(&[1, 2, 3].map(NodeId), WINDOW)
    }

    /// Stores the same vote at each of `acceptors`, in order.
    fn store_votes(checks: &mut PaxosChecks, acceptors: &[u32], instance: LogIndex, round: Term, value: RequestNumber) {
        let entry = Arc::new(Entry {
            index: instance,
            term: Term(1),
            kind: if value == MEMBERSHIP_CHANGE { EntryKind::Configuration } else { EntryKind::Command },
            log_time: WallTime(0),
            client: ClientId(1),
            number: value,
            class: DurabilityClass::Critical,
            tags: Tags::new(),
            payload: Membership::from_voters(vec![NodeId(4)]).encode(),
        });
        let vote = Vote { ballot: Ballot { round, node: NodeId(1) }, value: entry };
        for acceptor in acceptors {
            checks.record_vote(Time(0), NodeId(*acceptor), &vote);
        }
    }

    #[test]
    fn choosing_needs_distinct_voters_in_one_ballot() {
        let mut checks = three_voter_checks();
        store_votes(&mut checks, &[1, 1, 4], LogIndex(1), Term(1), VALUE_A);
        store_votes(&mut checks, &[2], LogIndex(1), Term(3), VALUE_A);
        assert_eq!(checks.chosen.len(), 0);
        assert_eq!(checks.take_findings(), []);
    }

    #[test]
    fn overwritten_vote_still_counts() {
        let mut checks = three_voter_checks();
        store_votes(&mut checks, &[1], LogIndex(1), Term(1), VALUE_A);
        store_votes(&mut checks, &[1], LogIndex(1), Term(2), VALUE_A);
        store_votes(&mut checks, &[2], LogIndex(1), Term(1), VALUE_A);
        assert_eq!(checks.chosen.len(), 1);
        assert_eq!(checks.take_findings(), []);
    }

    #[test]
    fn second_chosen_value_is_violation() {
        let mut checks = three_voter_checks();
        store_votes(&mut checks, &[1, 2], LogIndex(1), Term(1), VALUE_A);
        store_votes(&mut checks, &[2, 3], LogIndex(1), Term(2), VALUE_B);
        assert_eq!(checks.chosen.len(), 1);
        assert_eq!(checks.take_findings().len(), 1);
    }

    #[test]
    fn membership_change_applies_after_window() {
        // The old voters still decide instance 2, but not instance 3.
        let mut checks = three_voter_checks();
        store_votes(&mut checks, &[1, 2], LogIndex(2), Term(1), VALUE_A);
        store_votes(&mut checks, &[1, 2], LogIndex(1), Term(1), MEMBERSHIP_CHANGE);
        store_votes(&mut checks, &[1, 2], LogIndex(3), Term(1), VALUE_B);
        assert_eq!(checks.chosen.len(), 2);

        // The new voter decides instance 3.
        store_votes(&mut checks, &[4], LogIndex(3), Term(2), VALUE_C);
        assert_eq!(checks.chosen.len(), 3);
        assert_eq!(checks.take_findings(), []);
    }
}
