//! Limits on the entries that a node accepts, which bound its memory.
//!
//! A leader exceeds them by at most one command, which it has rejected before: see `Waitlist`.

use quorumscope_base::entry::{Entries, EntryKind, Proposal};
use quorumscope_base::explain;
use quorumscope_base::internal::Space;
use quorumscope_base::protocol::Outcome;
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::Now;
use quorumscope_base::usage::BufferUsage;

use crate::message::{AppendEntries, Message};
use crate::state::Role;
use crate::{Effects, Event, Limit, Raft};

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Rejects and removes the proposals that exceed a limit.
    #[inline]
    pub(crate) fn enforce_limits(&mut self, now: Now, proposals: &mut Vec<Proposal>, out: &mut Effects) {
        let largest = u64::from(self.config.max_entry_bytes);
        if proposals.iter().any(|proposal| proposal.payload.len() as u64 > largest) {
            self.reject_too_large(proposals, out);
        }
        self.reject_overload(now, proposals, out);
    }

    /// Permanently rejects proposals that exceed `max_entry_bytes`. Retrying on another leader would not help.
    fn reject_too_large(&self, proposals: &mut Vec<Proposal>, out: &mut Effects) {
        let limit = self.config.max_entry_bytes;
        proposals.retain(|proposal| {
            let bytes = proposal.payload.len() as u64;
            let fits = bytes <= u64::from(limit);
            if !fits {
                explain!(out, "command.size", false, [bytes, limit]);
                out.note(|| Event::ProposalTooLarge { bytes, limit });
                out.respond(proposal.client, proposal.number, Outcome::TooLarge { bytes, limit });
            }
            fits
        });
    }

    /// Rejects the proposals that exceed the uncommitted limits. Without these limits, a partitioned leader would run
    /// out of memory.
    fn reject_overload(&mut self, now: Now, proposals: &mut Vec<Proposal>, out: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else { return };
        let most = self.config.max_uncommitted;
        let most_bytes = self.config.max_uncommitted_bytes;
        let exceeded_limit = |entries: u64, bytes: u64| {
            if entries > u64::from(most) {
                return Some(Limit::Entries(most));
            }
            (bytes > u64::from(most_bytes)).then_some(Limit::Bytes(most_bytes))
        };

        let mut entries = self.log.last_index().0.saturating_sub(self.commit_index.0);
        let mut bytes = leader.extensions.uncommitted.bytes();
        let mut has_rejected = false;
        // Each command is judged alone, so that an oversized batch still makes progress.
        proposals.retain(|proposal| {
            let bytes_after = bytes + proposal.payload.len() as u64;
            let limit = exceeded_limit(entries + 1, bytes_after);
            let space = match (limit, exceeded_limit(entries, bytes)) {
                (None, _) => Space::Free,
                (Some(_), None) => Space::Spare,
                (Some(_), Some(_)) => Space::Full,
            };
            if leader.extensions.waitlist.admit(now.mono, proposal.client, proposal.number, space) {
                entries += 1;
                bytes = bytes_after;
                return true;
            }

            if !has_rejected {
                has_rejected = true;
                explain!(out, "command.capacity", false, []);
                out.note(|| Event::ProposalRejected { leader: Some(self.id), overloaded: true, limit });
            }
            out.respond(proposal.client, proposal.number, Outcome::Overloaded);
            false
        });
    }

    /// On a leader, the size of the uncommitted commands that it has accepted. Inherited entries are not limited.
    pub(crate) fn uncommitted_usage(&self) -> Option<BufferUsage> {
        let Role::Leader(leader) = &self.role else { return None };
        let uncommitted = leader.waiting.iter().filter(|waiting| waiting.index > self.commit_index);
        let entries = uncommitted.filter_map(|waiting| self.log.get(waiting.index));
        let commands = entries.filter(|entry| entry.kind == EntryKind::Command);
        let bytes = commands.map(|entry| entry.payload.len() as u64).sum();
        let limit_bytes = u64::from(self.config.max_uncommitted_bytes) + u64::from(self.config.max_entry_bytes);
        Some(BufferUsage { name: "uncommitted commands", bytes, limit_bytes })
    }

    /// Turns a leader's request into a heartbeat at the commit index, up to which every later leader's log matches.
    /// Returns whether to deliver the message.
    ///
    /// The reply confirms the leader and leaves its window full. After a rejection, it would send the entries again.
    pub(crate) fn strip_entries(&self, message: &mut Message) -> bool {
        let term = message.term();
        let round = match message {
            Message::AppendEntries(append) => append.round,
            Message::InstallSnapshot(install) => install.round,
            Message::FeedEdge(_) | Message::Relayed(_) => return false,
            Message::PreVote(_)
            | Message::PreVoteReply(_)
            | Message::RequestVote(_)
            | Message::RequestVoteReply(_)
            | Message::AppendEntriesReply(_)
            | Message::InstallSnapshotReply(_)
            | Message::ReadIndex(_)
            | Message::ReadIndexReply(_)
            | Message::TimeoutNow(_)
            | Message::Relay(_)
            | Message::KeepAlive(_) => return true,
        };
        let Some(prev_log_term) = self.log.term_at(self.commit_index) else { return false };
        *message = Message::AppendEntries(AppendEntries {
            term,
            prev_log_index: self.commit_index,
            prev_log_term,
            entries: Entries::new(),
            leader_commit: self.commit_index,
            round,
        });
        true
    }
}
