//! The start and end of an instance.
//!
//! **End.** An instance has a fixed voter set. It executes nothing after the first block that contains a membership
//! change, and later requests wait for the next instance. Leaders propose empty blocks to complete that block's
//! three-chain. Replicas always snapshot the final state, with the new members. This snapshot is not a checkpoint of
//! the instance, because a checkpoint does not indicate that the instance has ended. The final block can be recognized
//! by its contents, so replicas store no extra marker.
//!
//! After the end, a replica ignores consensus messages. It rebroadcasts the final QC with exponential backoff, and
//! sends it to any peer that still proposes, votes or times out. One such replica is enough for all others to learn
//! that the instance has ended.
//!
//! **Start.** The genesis block has view 0, and its hash covers the state and the instance. Sequence numbers and log
//! indexes continue from the previous instance, and terms keep increasing ([`Term::in_instance`]). A node that has the
//! initial state continues immediately. A node without it still proposes and votes until its tree is full,
//! because votes depend only on blocks, but it executes nothing. Once it has fetched the state from the state's
//! signers or from the other voters, it commits the blocks that were certified in the meantime.

use std::sync::Arc;

use quorumscope_base::membership::Membership;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{MonoTime, NodeId, Now, Sequence, Term, TimeDelta};
use quorumscope_bft::epoch::change::InvalidChange;
use quorumscope_bft::{StableCheckpoint, epoch};

use super::block::Block;
use super::message::Message;
use super::pacemaker::MAX_DOUBLINGS;
use super::{CommitPoint, Config, Effects, HotStuff, IgnoreReason};

/// The state of an instance that has committed its final block.
#[derive(Clone, Debug)]
pub(super) struct InstanceEnd {
    /// The last block that is executed.
    pub(super) final_block: CommitPoint,
    /// The members of the next instance.
    pub(super) members: Membership,
    /// When the final QC is next broadcast.
    broadcast_at: MonoTime,
    /// The number of broadcasts so far, which determines the backoff.
    broadcast_count: u32,
}

impl<R> Config<R> {
    /// The commit point of the instance's genesis block.
    pub(super) fn genesis_point(&self) -> CommitPoint {
        match &self.root {
            Some(root) => CommitPoint::genesis_from(&root.stable.checkpoint, &self.domain()),
            None => CommitPoint::default(),
        }
    }

    /// Whether this checkpoint is the instance's initial state.
    pub(super) fn is_initial_checkpoint(&self, proof: &StableCheckpoint) -> bool {
        self.root.as_ref().is_some_and(|root| *root.stable == *proof)
    }
}

impl<R: Rules> HotStuff<R> {
    /// The term of the log entries produced by a block in `view`.
    pub(super) fn term_of(&self, view: Term) -> Term {
        view.in_instance(self.config.instance)
    }

    /// The view of a block whose entries have this term; 0 for an earlier instance.
    pub(super) fn view_of(&self, term: Term) -> Term {
        if term < self.term_of(Term(0)) { Term(0) } else { term.within_instance() }
    }

    /// The membership of the next instance, if `block` contains a valid membership change.
    pub(super) fn next_instance_members(
        &self,
        block: &Block,
        on_invalid: impl FnMut(InvalidChange),
    ) -> Option<Membership> {
        let accepts_any_client = !self.on(Rule::EpochChangeByOperatorOnly);
        self.kernel.next_epoch_members(block.batch(), accepts_any_client, on_invalid)
    }

    /// Checks whether an executed block ends the instance, and emits the corresponding events.
    pub(super) fn execute_membership_change(&mut self, block: &Block, out: &mut Effects) {
        let had_ended = self.instance_end.is_some();
        self.record_end_if_final(self.committed, block, |reason| {
            out.note(|| epoch::Event::ChangeVoid { reason }.into())
        });
        if !had_ended && let Some(end) = &self.instance_end {
            let epoch = self.config.configuration;
            let sequence = end.final_block.sequence;
            out.note(|| epoch::Event::Ended { epoch, sequence, voters: end.members.voters.clone() }.into());
        }
    }

    /// Records the end of the instance if this committed block contains a valid membership change.
    pub(super) fn record_end_if_final(
        &mut self,
        point: CommitPoint,
        block: &Block,
        on_invalid: impl FnMut(InvalidChange),
    ) {
        if self.instance_end.is_none()
            && let Some(members) = self.next_instance_members(block, on_invalid)
        {
            self.instance_end =
                Some(InstanceEnd { final_block: point, members, broadcast_at: self.started_at, broadcast_count: 0 });
            self.sync.cancel_fetches();
        }
    }

    /// Whether `sequence` is the instance's final block.
    pub(super) fn is_final_sequence(&self, sequence: Sequence) -> bool {
        self.instance_end.as_ref().is_some_and(|end| end.final_block.sequence == sequence)
    }

    /// Whether the instance has ended and executes no further blocks.
    pub(super) fn has_ended(&self) -> bool {
        self.instance_end.is_some() && self.on(Rule::EpochEndsAtChange)
    }

    /// When the final QC is next broadcast.
    pub(super) fn final_qc_deadline(&self) -> Option<MonoTime> {
        if !self.has_ended() {
            return None;
        }
        self.instance_end.as_ref().map(|end| end.broadcast_at)
    }

    /// Broadcasts the final QC if the backoff has elapsed.
    pub(super) fn broadcast_final_qc_if_due(&mut self, now: Now, out: &mut Effects) {
        if !self.has_ended() {
            return;
        }
        let Some(end) = &mut self.instance_end else { return };
        if now.mono < end.broadcast_at {
            return;
        }

        let settings = &self.config.settings;
        let backoff_us = settings.view_timeout.0.saturating_mul(1 << end.broadcast_count.min(MAX_DOUBLINGS));
        end.broadcast_at = now.mono + TimeDelta(backoff_us.min(settings.max_view_timeout.0));
        end.broadcast_count = end.broadcast_count.saturating_add(1);
        self.broadcast(&Message::Certificate(Arc::clone(&self.high_qc)), None, out);
    }

    /// Ignores a message that arrives after the instance has ended. Sends the final QC to a peer that still proposes,
    /// votes or times out.
    pub(super) fn reply_with_final_qc(&mut self, now: Now, to: NodeId, message: &Message, out: &mut Effects) {
        let is_peer_active = matches!(message, Message::Proposal(_) | Message::Vote(_) | Message::Timeout(_));
        if is_peer_active && self.admit_response(now, to) {
            out.send(to, Message::Certificate(Arc::clone(&self.high_qc)), None);
        }
        Self::ignore(to, IgnoreReason::Outdated, out);
    }

    /// Whether the replica lacks the instance's initial state, and can request it.
    pub(super) fn needs_initial_state(&self) -> bool {
        let is_idle = self.snapshots.fetch_target_sequence().is_none()
            && self.sync.pending_install.is_none()
            && !self.sync.is_initial_state_too_large;
        self.awaits_initial_state && self.quorum.is_voter(self.kernel.id) && is_idle
    }

    /// Whether this replica lacks the initial state and `node` has signed it.
    pub(super) fn can_supply_initial_state(&self, node: NodeId) -> bool {
        self.awaits_initial_state && self.initial_state_sources().contains(&node)
    }

    /// The signers of the instance's initial state.
    fn initial_state_sources(&self) -> &[NodeId] {
        self.config.root.as_ref().map_or(&[], |root| &root.sources)
    }

    /// Requests the instance's initial state if it is missing.
    pub(super) fn request_initial_state(&mut self, out: &mut Effects) {
        if !self.needs_initial_state() {
            return;
        }
        if let Some(root) = &self.config.root
            && let Some(&source) = root.sources.iter().find(|source| **source != self.kernel.id)
        {
            let proof = Arc::clone(&root.stable);
            self.begin_transfer(source, proof, out);
        }
        self.sync.is_initial_state_too_large = self.snapshots.fetch_target_sequence().is_none();
    }

    /// Commits the blocks that were certified while the replica waited for the state.
    pub(super) fn commit_certified_blocks(&mut self, out: &mut Effects) {
        let chain: Vec<_> = self.tree.chain_from(self.high_qc.block).cloned().collect();
        let old_commit_view = self.committed.view;
        for certified in &chain {
            self.try_commit(certified, out);
            // The newest block that commits also commits all older ones.
            if self.committed.view != old_commit_view {
                break;
            }
        }
    }
}
