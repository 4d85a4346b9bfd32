//! Counters for one group's replica, with the same meaning as those of a key-value node.

use std::collections::BTreeMap;

use quorumscope_core::entry::{EntryRef, Proposal};
use quorumscope_core::executor::{Hook, LogApplier};
use quorumscope_core::protocol::{Effect, EffectOf, Outcome, Role};
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::types::{ClientId, MonoTime, RecordId, RequestNumber};
use quorumscope_core::wire::ClientResponse;

use crate::node::observed::{Counters, ElectionCounter};

#[derive(Debug, Default)]
pub(super) struct GroupCounters {
    pub(super) counters: Counters,
    pub(super) elections: ElectionCounter,
    /// The submission time of each pending command. Bounded, because Raft limits them and responds to each.
    pub(super) pending: BTreeMap<(ClientId, RequestNumber), MonoTime>,
}

impl GroupCounters {
    /// A retry of a pending command is not counted again.
    pub(super) fn on_submitted(&mut self, now: MonoTime, proposal: &Proposal) {
        self.pending.entry((proposal.client, proposal.number)).or_insert_with(|| {
            self.counters.submitted += 1;
            now
        });
    }

    pub(super) fn on_response(
        &mut self,
        now: MonoTime,
        ClientResponse { client, number, outcome, .. }: &ClientResponse,
    ) {
        if matches!(outcome, Outcome::Read { .. }) {
            return self.counters.reads += 1;
        }
        let Some(since) = self.pending.remove(&(*client, *number)) else { return };
        match outcome {
            Outcome::Applied { .. } => self.counters.on_committed((now - since).0),
            Outcome::NotLeader { .. } | Outcome::Overloaded | Outcome::TooLarge { .. } => self.counters.rejected += 1,
            Outcome::Unknown | Outcome::Accepted { .. } | Outcome::Replied(_) | Outcome::Read { .. } => {}
        }
    }
}

impl<M: LogApplier> Hook<Raft, M> for GroupCounters {
    fn on_effect(&mut self, effect: &EffectOf<Raft>) -> RecordId {
        self.counters.snapshots += u64::from(matches!(effect, Effect::Restore { .. }));
        RecordId::default()
    }

    /// Only entries that this node proposed as leader have a waiting client.
    fn needs_result(&self, raft: &Raft, entry: EntryRef<'_>) -> bool {
        raft.role() == Role::Leader && entry.term == raft.current_term()
    }
}
