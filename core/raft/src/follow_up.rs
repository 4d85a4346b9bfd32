//! Follow-up work that runs at the end of every step.
//!
//! At the end of each step a node checks everything that the step may have triggered: members, observers, snapshots,
//! reads, the step's write and entries to apply. The executor's reports trigger the remaining work.
//!
//! Read `persist` next.

use quorumscope_base::protocol::{ApplyResult, Outcome};
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, Now, WriteId};

use super::role::Role;
use super::{Effects, Raft};

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Runs the work that this step has triggered. In the common case, each kind of work costs a single check.
    #[inline]
    pub(super) fn follow_up(&mut self, now: Now, out: &mut Effects) {
        if self.unsettled {
            self.advance_membership(now, out);
        }
        self.feed_observers(out);
        self.snapshot_ready(now, out);
        if self.has_reads() {
            self.advance_reads(now, out);
        }
        self.persist.flush(now.mono, &self.hard, &self.log, out);
        self.apply_ready(out);
    }

    /// Handles a completed write, after which the node's own vote or its copy of the entries may count towards a
    /// quorum.
    pub(super) fn on_written(&mut self, now: Now, write_id: WriteId, out: &mut Effects) {
        let names_entry = self.on(Rule::WrittenNamesEntry);
        self.persist.complete(now.mono, write_id, self.hard.current_term, &self.log, names_entry);
        self.restore_ready(out);
        match &self.role {
            Role::Candidate { own_vote, .. } if self.persist.is_complete(*own_vote) => self.count_own_vote(now, out),
            Role::Leader(_) => {
                self.advance_commit(out);
                self.ack_early(out);
            }
            Role::Follower { .. } | Role::PreCandidate { .. } | Role::Candidate { .. } => {}
        }
    }

    /// Asks the executor to apply the entries that are both committed and durable locally.
    #[inline]
    fn apply_ready(&mut self, out: &mut Effects) {
        if self.snapshots.is_installing() {
            return; // The log continues from a snapshot that has not been restored yet.
        }
        let through = self.commit_index.min(self.persist.durable());
        if through > self.apply_requested {
            out.apply(self.apply_requested.next(), through);
            self.apply_requested = through;
        }
    }

    /// Advances `last_applied` and responds to the clients that were waiting for the applied entries.
    pub(super) fn on_applied(&mut self, through: LogIndex, results: Vec<ApplyResult>, out: &mut Effects) {
        self.last_applied = self.last_applied.max(through);
        let Role::Leader(leader) = &mut self.role else { return };
        for ApplyResult { index, result, .. } in results {
            while leader.waiting.pop_front_if(|waiting| waiting.index < index).is_some() {}
            if let Some(waiting) = leader.waiting.pop_front_if(|waiting| waiting.index == index) {
                out.respond(waiting.client, waiting.number, Outcome::Applied { index, result });
            }
        }
    }
}
