//! Handling of client proposals.
//!
//! The leader appends commands up to its limits on uncommitted entries (Raft paper §5.3). A follower rejects them and
//! returns a leader hint. A rejected command is never executed. Read `replication` next.

use quorumscope_base::entry::{DurabilityClass, Entries, Entry, EntryKind, Proposal};
use quorumscope_base::protocol::Outcome;
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{ClientId, Now};
use quorumscope_base::usage::BufferUsage;

use super::role::{PendingProposal, Role};
use super::{Effects, Event, Limit, Raft};

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Handles client proposals (§5.3: "the leader appends the command to its log as a new entry").
    ///
    /// A rejected command is not appended and will never be executed. Commands are accepted in order until a limit on
    /// uncommitted entries or bytes is reached, so an oversized batch still makes progress.
    pub(super) fn on_propose(&mut self, now: Now, proposals: &mut Vec<Proposal>, out: &mut Effects) {
        if !matches!(self.role, Role::Leader(_)) {
            let leader = self.leader();
            out.note(|| Event::ProposalRejected { leader, overloaded: false, limit: None });
            return reject(proposals, &Outcome::NotLeader { leader }, out);
        }
        if !self.admit_during_transfer(proposals, out) {
            return;
        }
        let largest = u64::from(self.config.max_entry_bytes);
        if proposals.iter().any(|proposal| proposal.payload.len() as u64 > largest) {
            self.reject_too_large(proposals, out);
        }
        if let Some((taken, limit)) = self.overload(proposals) {
            let leader = Some(self.id);
            out.note(|| Event::ProposalRejected { leader, overloaded: true, limit: Some(limit) });
            reject(&proposals.split_off(taken), &Outcome::Overloaded, out);
        }
        if !proposals.is_empty() {
            self.append_as_leader(now, EntryKind::Command, proposals.drain(..), out);
            self.replicate_to_all(out);
        }
    }

    /// Permanently rejects proposals that exceed `max_entry_bytes`. Retrying on another leader would not help.
    fn reject_too_large(&self, proposals: &mut Vec<Proposal>, out: &mut Effects) {
        let limit = self.config.max_entry_bytes;
        proposals.retain(|proposal| {
            let bytes = proposal.payload.len() as u64;
            let fits = bytes <= u64::from(limit);
            if !fits {
                out.note(|| Event::ProposalTooLarge { bytes, limit });
                out.respond(proposal.client, proposal.number, Outcome::TooLarge { bytes, limit });
            }
            fits
        });
    }

    /// Returns how many of `proposals` fit within the uncommitted limits and which limit the next one would exceed, or
    /// `None` if all fit. Without these limits, a partitioned leader would run out of memory.
    fn overload(&self, proposals: &[Proposal]) -> Option<(usize, Limit)> {
        let Role::Leader(leader) = &self.role else { return None };
        let (most, most_bytes) = (self.config.max_uncommitted, self.config.max_uncommitted_bytes);
        let mut entries = self.log.last_index().0.saturating_sub(self.commit_index.0);
        let mut bytes = leader.uncommitted.bytes();
        for (taken, proposal) in proposals.iter().enumerate() {
            entries += 1;
            bytes += proposal.payload.len() as u64;
            if entries > u64::from(most) {
                return Some((taken, Limit::Entries(most)));
            }
            if bytes > u64::from(most_bytes) {
                return Some((taken, Limit::Bytes(most_bytes)));
            }
        }
        None
    }

    /// On a leader, the size of the uncommitted commands that it has accepted. Inherited entries are not limited.
    pub(super) fn uncommitted_usage(&self) -> Option<BufferUsage> {
        let Role::Leader(leader) = &self.role else { return None };
        let uncommitted = leader.waiting.iter().filter(|waiting| waiting.index > self.commit_index);
        let entries = uncommitted.filter_map(|waiting| self.log.get(waiting.index));
        let commands = entries.filter(|entry| entry.kind == EntryKind::Command);
        let bytes = commands.map(|entry| entry.payload.len() as u64).sum();
        Some(BufferUsage { name: "uncommitted commands", bytes, limit_bytes: self.config.max_uncommitted_bytes.into() })
    }

    /// Appends entries of the current term to the leader's log. The write runs in parallel with replication (thesis
    /// §10.2.1), and the leader's copy counts towards the quorum only once it is durable.
    pub(super) fn append_as_leader(
        &mut self,
        now: Now,
        kind: EntryKind,
        proposals: impl IntoIterator<Item = Proposal>,
        out: &mut Effects,
    ) {
        let log_time = self.last_log_time().unwrap_or_default().max(now.wall);
        let Role::Leader(leader) = &mut self.role else { return };
        let (first, term) = (self.log.last_index().next(), self.hard.current_term);
        let (mut index, mut relaxed) = (first.previous(), false);
        let entry = |Proposal { client, number, class, tags, payload }| {
            index = index.next();
            relaxed |= class == DurabilityClass::Relaxed;
            if client != ClientId(0) {
                leader.waiting.push_back(PendingProposal { index, client, number });
            }
            Entry { index, term, kind, log_time, client, number, class, tags, payload }
        };
        let appended: Entries = proposals.into_iter().map(entry).collect();
        let before = self.log.bytes();
        if !out.check(self.log.extend(&appended), "a leader's appends leave no gap in its log") {
            return;
        }
        for run in appended.runs() {
            self.members.appended(run.first());
        }
        self.persist.appended(appended);
        leader.uncommitted.add(self.log.last_index(), self.log.bytes() - before);
        out.note(|| Event::EntriesAppended { first, last: self.log.last_index(), term: self.hard.current_term });
        if relaxed {
            self.queue_early_acks(first, out);
        }
    }
}

/// Responds to each rejected proposal with `outcome`.
fn reject(proposals: &[Proposal], outcome: &Outcome, out: &mut Effects) {
    for proposal in proposals {
        out.respond(proposal.client, proposal.number, outcome.clone());
    }
}
