//! The end and the start of an epoch in the two-round protocol.
//!
//! **End.** Execution stops after the first link with a valid membership change, whether that link is committed
//! normally or executed as part of the start history. Later links stay in the history, so their certificates remain
//! valid, but they produce no entries. Their requests wait for the next epoch. The replica always snapshots the final
//! state, with the new members. That snapshot is not a checkpoint of this instance. The end can be recovered from the
//! links, so the replica stores no marker. It keeps voting and acknowledging to help the others, but neither proposes
//! nor times out.
//!
//! **Start.** The epoch's initial state is its first stable checkpoint. A node without that state sends no
//! acknowledgements. It fetches the state from the state's signers, even if they are no longer voters.

use std::sync::Arc;

use quorumscope_base::membership::Membership;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::snapshot::Snapshot;
use quorumscope_base::types::{NodeId, Sequence, WallTime};
use quorumscope_bft::epoch::change::InvalidChange;
use quorumscope_bft::epoch::{self};
use quorumscope_bft::internal::Target;
use quorumscope_bft::{Bundle, Checkpoint};

use super::link::ChainLink;
use super::message::Stable;
use super::{Effects, Rounds};
use crate::config::{MAX_ERA, era_of};

impl<R: Rules> Rounds<R> {
    /// The last sequence number and the next members, if the epoch has ended.
    #[must_use]
    pub fn ended(&self) -> Option<(Sequence, &Membership)> {
        self.epoch_end.as_ref().map(|(sequence, members)| (*sequence, members))
    }

    /// The epoch's final state, once the snapshot is taken.
    #[must_use]
    pub fn final_state(&self) -> Option<(Checkpoint, Arc<Snapshot>)> {
        let state = self.snapshots.end.as_ref()?;
        Some((state.checkpoint, Arc::clone(&state.snapshot)))
    }

    /// Whether the epoch has ended and no further links are executed.
    pub(super) fn has_epoch_ended(&self) -> bool {
        self.epoch_end.is_some() && self.on(Rule::EpochEndsAtChange)
    }

    /// Whether the epoch ends at `sequence`.
    pub(super) fn is_final_sequence(&self, sequence: Sequence) -> bool {
        self.epoch_end.as_ref().is_some_and(|(end, _)| *end == sequence)
    }

    /// Records the end of the epoch if this executed link contains a valid membership change. Also called during
    /// recovery.
    pub(super) fn record_end_if_final(&mut self, link: &ChainLink, on_invalid: impl FnMut(InvalidChange)) {
        let supports_changes = self.config.epoch.is_some() && era_of(self.kernel.domain.instance) < MAX_ERA;
        if self.epoch_end.is_none() && supports_changes {
            let accepts_any_client = !self.on(Rule::EpochChangeByOperatorOnly);
            let next_members = self.kernel.next_epoch_members(link.batch(), accepts_any_client, on_invalid);
            self.epoch_end = next_members.map(|members| (link.sequence(), members));
        }
    }

    /// Like `record_end_if_final`, but also emits events for the result.
    pub(super) fn execute_membership_change(&mut self, link: &ChainLink, out: &mut Effects) {
        let had_ended = self.epoch_end.is_some();
        self.record_end_if_final(link, |reason| out.note(|| epoch::Event::ChangeVoid { reason }.into()));
        if !had_ended && let Some((sequence, members)) = self.ended() {
            let epoch = self.kernel.domain.configuration;
            out.note(|| epoch::Event::Ended { epoch, sequence, voters: members.voters.clone() }.into());
        }
    }

    /// The pending requests that this replica does not know to be executed.
    pub fn pending_bundles(&self) -> impl Iterator<Item = &Arc<Bundle>> {
        self.kernel.pool.pending_bundles()
    }

    /// Sets the log time of the earliest expiry in the state machine.
    pub fn set_expiry(&mut self, expiry: Option<WallTime>) {
        self.kernel.expiry = expiry;
    }

    /// The epoch's initial checkpoint, if this is the epoch's first instance.
    #[must_use]
    pub fn epoch_root(&self) -> Option<&Stable> {
        self.initial_checkpoint.as_deref()
    }

    /// Whether the replica lacks its epoch's initial state.
    pub(super) fn lacks_initial_state(&self) -> bool {
        self.initial_checkpoint.as_ref().is_some_and(|root| self.committed < root.proof.checkpoint.sequence)
    }

    /// Whether `node` may have this epoch's initial state, even if it is no longer a voter.
    #[must_use]
    pub fn is_initial_state_source(&self, node: NodeId) -> bool {
        self.config.root().is_some_and(|root| root.sources.contains(&node))
    }

    /// Fetches the epoch's initial state from a signer of the epoch proof, if this replica does not have it.
    pub(super) fn fetch_initial_state(&mut self, out: &mut Effects) {
        if !self.lacks_initial_state() {
            return;
        }
        let Some(checkpoint) = self.initial_checkpoint.clone() else { return };
        // A later stable checkpoint is fetched from the voters instead.
        if self.stable.as_ref() == Some(&checkpoint)
            && let Some(root) = self.config.root()
            && let Some(source) = self.snapshots.root_source(root, self.kernel.id)
        {
            self.begin_transfer(source, &checkpoint, out);
        }
    }

    /// Starts a state transfer, or tells the current one about a newer checkpoint.
    pub(super) fn begin_transfer(&mut self, from: NodeId, stable: &Stable, out: &mut Effects) {
        let proof = Arc::new(stable.proof.clone());
        let target = Target::new(proof, self.config.root(), self.quorum.voters(), self.kernel.id);
        self.snapshots.begin_transfer(&self.kernel, from, Target { chain: stable.chain, ..target }, out);
    }

    /// After a restart, looks for the epoch's end among the committed links after the stable checkpoint.
    pub(super) fn recover_epoch_end(&mut self) {
        let committed = self.committed;
        let links: Vec<Arc<ChainLink>> = self.chain.links_after(self.stable_sequence()).cloned().collect();
        for link in links.iter().take_while(|link| link.sequence() <= committed) {
            self.record_end_if_final(link, |_| ());
        }
    }

    /// Returns this replica's latest stable snapshot.
    #[must_use]
    pub fn newest_state(&self) -> Option<&Arc<Snapshot>> {
        self.snapshots.newest_stable()
    }
}
