//! The start and end of an instance.
//!
//! **The end.** An instance has fixed voters. It executes nothing after the first block that changes them, and later
//! requests wait for the next instance. Leaders propose empty blocks to complete that block's three-chain. Replicas
//! always snapshot the final state, with the new members. The snapshot is not a checkpoint of this instance, because a
//! checkpoint does not say that it is the last. The block itself shows that it is final, so replicas store no extra
//! marker.
//!
//! After the end, a replica ignores views. It repeats the final certificate with growing pauses, and sends it to any
//! peer that is still in a view. One such replica is enough to bring all others to the end.
//!
//! **The start.** The genesis block has view 0, and its hash covers the state and the instance. Sequence numbers and
//! log indexes continue, and terms rise ([`Term::in_instance`]). A node that has the state continues at once. A node
//! without it is *held*. It votes, because votes depend only on blocks, and it accepts as many blocks as the tree
//! holds. It executes nothing until it has fetched the state from its signers or from the other voters. Then it commits
//! the blocks that it has seen certified meanwhile.

use std::sync::Arc;

use super::block::Block;
use super::message::Message;
use super::{Committed, Config, Effects, HotStuff, IgnoreReason};
use crate::few;
use crate::membership::Membership;
use crate::replica::StableCheckpoint;
use crate::replica::epoch;
use crate::replica::epoch::change::InvalidChange;
use crate::rules::{Rule, Rules};
use crate::types::{Mono, NodeId, Now, Sequence, Span, Term};

/// The end of an instance.
#[derive(Clone, Debug)]
pub(super) struct End {
    /// The last block that is executed.
    pub(super) at: Committed,
    /// The members of the next instance.
    pub(super) members: Membership,
    /// The time of the next broadcast of the final certificate, and the number of broadcasts so far.
    say_at: Mono,
    said: u32,
}

impl<R> Config<R> {
    /// The genesis block.
    pub(super) fn beginning(&self) -> Committed {
        let root = self.root.as_ref();
        root.map_or_else(Committed::default, |root| Committed::before(&root.stable.checkpoint, &self.domain()))
    }

    /// Whether this checkpoint is the instance's initial state.
    pub(super) fn is_root(&self, proof: &StableCheckpoint) -> bool {
        self.root.as_ref().is_some_and(|root| *root.stable == *proof)
    }
}

impl<R: Rules> HotStuff<R> {
    /// The term of the entries of a block in this view.
    pub(super) fn term_of(&self, view: Term) -> Term {
        view.in_instance(self.config.instance)
    }

    /// The view of a block whose entries have this term; 0 for an earlier instance.
    pub(super) fn view_of(&self, term: Term) -> Term {
        if term < self.term_of(Term(0)) { Term(0) } else { term.within_instance() }
    }

    /// The next members, if this block ends the instance.
    pub(super) fn changed_by(&self, block: &Block, void: impl FnMut(InvalidChange)) -> Option<Membership> {
        self.kernel.successors(block.batch(), !self.on(Rule::EpochChangeByOperatorOnly), void)
    }

    /// Checks whether an executed block ends the instance, and reports it.
    pub(super) fn execute_changes(&mut self, block: &Block, out: &mut Effects) {
        let has_ended = self.end.is_some();
        self.look_for_end(self.committed, block, |reason| out.note(|| epoch::Event::ChangeVoid { reason }.into()));
        if let Some(End { at, members, .. }) = self.end.as_ref().filter(|_| !has_ended) {
            let (epoch, sequence) = (self.config.configuration, at.sequence);
            out.note(|| epoch::Event::Ended { epoch, sequence, voters: members.voters.clone() }.into());
        }
    }

    /// Records the end of the instance if this committed block changes the members.
    pub(super) fn look_for_end(&mut self, at: Committed, block: &Block, void: impl FnMut(InvalidChange)) {
        if self.end.is_none()
            && let Some(members) = self.changed_by(block, void)
        {
            self.end = Some(End { at, members, say_at: self.started, said: 0 });
            self.sync.end();
        }
    }

    /// Whether this is the last block.
    pub(super) fn is_end(&self, sequence: Sequence) -> bool {
        self.end.as_ref().is_some_and(|end| end.at.sequence == sequence)
    }

    /// Whether execution has ended.
    pub(super) fn is_over(&self) -> bool {
        self.end.is_some() && self.on(Rule::EpochEndsAtChange)
    }

    /// The time of the next broadcast of the final certificate.
    pub(super) fn end_deadline(&self) -> Option<Mono> {
        self.end.as_ref().filter(|_| self.is_over()).map(|end| end.say_at)
    }

    /// Broadcasts the final certificate, if that is due.
    pub(super) fn say_end(&mut self, now: Now, out: &mut Effects) {
        let settings = &self.config.settings;
        let is_over = self.is_over();
        let Some(end) = self.end.as_mut().filter(|end| is_over && end.say_at <= now.mono) else { return };
        let pause = settings.view_timeout.0.saturating_mul(1 << end.said.min(40));
        end.say_at = now.mono + Span(pause.min(settings.max_view_timeout.0));
        end.said = end.said.saturating_add(1);
        self.broadcast(&Message::Certificate(Arc::clone(&self.high)), None, out);
    }

    /// Ignores a message after the end, and sends the final certificate to a peer that is still in a view.
    pub(super) fn show_end(&mut self, now: Now, to: NodeId, message: &Message, out: &mut Effects) {
        let goes_on = matches!(message, Message::Proposal(_) | Message::Vote(_) | Message::Timeout(_));
        if goes_on && self.may_answer(now, to) {
            out.send(to, Message::Certificate(Arc::clone(&self.high)), None);
        }
        Self::ignore(to, IgnoreReason::Outdated, out);
    }

    /// Whether the replica lacks the instance's initial state, and can request it.
    pub(super) fn lacks_root(&self) -> bool {
        let is_idle = self.sync.incoming.is_none() && self.sync.installing.is_none() && !self.sync.is_hopeless;
        self.held && self.quorum.is_voter(self.kernel.id) && is_idle
    }

    /// Whether this replica lacks the initial state and `node` has signed it.
    pub(super) fn gives_root(&self, node: NodeId) -> bool {
        self.held && self.sources().contains(&node)
    }

    /// The signers of the instance's initial state.
    fn sources(&self) -> &[NodeId] {
        self.config.root.as_ref().map_or(&[], |root| &root.sources)
    }

    /// Requests the instance's initial state if it is missing, first from its signers.
    pub(super) fn ask_for_root(&mut self, now: Now, out: &mut Effects) {
        if !self.lacks_root() {
            return;
        }
        let from = self.sources().iter().copied().find(|source| *source != self.kernel.id);
        if let Some((root, from)) = self.config.root.clone().zip(from) {
            self.begin_transfer(now, from, (*root.stable).clone(), out);
        }
        self.sync.is_hopeless = self.sync.incoming.is_none();
    }

    /// The next peer to ask for this checkpoint's state: a voter, or for the initial state also one of its signers.
    pub(super) fn next_source(&self, proof: &StableCheckpoint, after: NodeId) -> Option<NodeId> {
        let signers = if self.config.is_root(proof) { self.sources() } else { &[] };
        let sources = few::distinct(self.peers().chain(signers.iter().copied()).filter(|node| *node != self.kernel.id));
        sources.iter().copied().find(|node| *node > after).or_else(|| sources.first().copied())
    }

    /// Commits the blocks that were certified while the replica waited for the state.
    pub(super) fn commit_certified(&mut self, out: &mut Effects) {
        let chain: Vec<_> = self.tree.chain(self.high.block).cloned().collect();
        let before = self.committed.view;
        for third in &chain {
            if self.committed.view == before {
                self.commit_by(third, out);
            }
        }
    }
}
