//! Votes and quorum certificates.
//!
//! A replica sends its vote to the leader of the vote's own view; votes sent to the next leader would be lost if that
//! leader failed. A quorum of votes for one block forms a QC, which the leader sends to the next leader. A replica
//! keeps only the latest vote from each voter. This bounds memory use, and older votes are not needed.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Now, Term};
use quorumscope_bft::Certificate;

use super::message::{self, Message, QuorumCertificate, Vote};
use super::persist::PersistExt as _;
use super::{Block, BlockId, Effects, Event, HotStuff, IgnoreReason, OwnMessage, ViewReason};

/// How a vote reached the replica that counts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VoteSource {
    /// The vote arrived in a `Message::Vote`, or is the replica's own.
    Direct,
    /// The vote was piggybacked on a timeout.
    Timeout,
}

impl<R: Rules> HotStuff<R> {
    /// Votes for a block of the current view that is in the tree (§5, Algorithm 3). The vote is sent only after it is
    /// durable; otherwise the replica could vote again in the same view after a crash.
    pub(super) fn cast_vote(&mut self, block: &Block, out: &mut Effects) {
        let view = block.view();
        let hash = block.hash();
        self.voting.voted = self.voting.voted.max(view);
        self.voting.vote = Some(BlockId { view, block: hash });
        let write_id = self.kernel.persist.mark_changed();
        let justify = block.justify().view;
        out.note(|| Event::Voted { view, block: hash, justify, lock: self.voting.lock.view }.into());

        let Some(vote) = self.signed_vote() else { return };
        let Some(leader) = self.leader_of(view) else { return };
        // Count the vote locally too, because the other votes may arrive in timeout messages.
        self.own_messages.push_back((write_id, OwnMessage::Vote(vote)));
        if leader != self.kernel.id {
            let after = if self.on(Rule::HotStuffPersistBeforeVote) { Some(write_id) } else { None };
            out.send(leader, Message::Vote(vote), after);
        }
    }

    /// The last vote, signed. Signing is deterministic, so the same vote always has the same signature.
    pub(super) fn signed_vote(&mut self) -> Option<Vote> {
        let BlockId { view, block } = self.voting.vote?;
        if let Some(vote) = self.pacemaker.last_vote
            && vote.view == view
            && vote.block == block
        {
            return Some(vote);
        }
        let covers_view = self.on(Rule::HotStuffCertificateNamesView);
        let statement = message::vote_statement(&self.config.domain(), view, &block, covers_view);
        let vote = Vote { view, block, signature: self.kernel.signer.as_ref()?.sign(&statement) };
        self.pacemaker.last_vote = Some(vote);
        Some(vote)
    }

    pub(super) fn on_vote(&mut self, now: Now, from: NodeId, vote: Vote, out: &mut Effects) {
        if self.is_vote_useful(&vote) {
            self.count_vote(now, from, vote, VoteSource::Direct, out);
        } else {
            Self::ignore(from, IgnoreReason::Outdated, out);
        }
    }

    /// Counts a verified vote, even one addressed to another replica.
    pub(super) fn count_vote(&mut self, now: Now, voter: NodeId, vote: Vote, source: VoteSource, out: &mut Effects) {
        let is_newer = self.votes.get(&voter).is_none_or(|known| known.view < vote.view);
        if !is_newer || !self.is_vote_useful(&vote) {
            return;
        }
        self.votes.insert(voter, vote);

        let Vote { view, block, .. } = vote;
        let vote_count = self.quorum.count_distinct_voters(self.voters_for_block(view, block));
        let needed = self.quorum.needed();
        let in_timeout = source == VoteSource::Timeout;
        out.note(|| Event::VoteCounted { view, block, voter, have: vote_count, needed, in_timeout }.into());
        if vote_count < needed {
            return;
        }

        let matching_votes = self.votes.iter().filter(|(_, vote)| vote.view == view && vote.block == block);
        let signatures = matching_votes.map(|(voter, vote)| (*voter, vote.signature));
        let certificate = Certificate::from_signatures(signatures, needed);
        let qc = Arc::new(QuorumCertificate { view, block, certificate });
        out.note(|| Event::CertificateFormed { view, block, voters: qc.certificate.voters().collect() }.into());
        self.learn_certificate(now, &qc, Some(voter), out);

        // The leader of the view forwards the QC.
        if !self.is_leader_of(view) {
            return;
        }
        if self.should_skip_view(view.next()) {
            // The next leader would not pass the QC on in time.
            self.broadcast(&Message::Certificate(qc), None, out);
        } else if let Some(next_leader) = self.leader_of(view.next())
            && next_leader != self.kernel.id
        {
            out.send(next_leader, Message::Certificate(qc), None);
        }
    }

    /// The voters from which a vote for `view` has been received.
    pub(super) fn voters_in_view(&self, view: Term) -> impl Iterator<Item = NodeId> {
        self.votes.iter().filter(move |(_, vote)| vote.view == view).map(|(voter, _)| *voter)
    }

    fn voters_for_block(&self, view: Term, block: Hash256) -> impl Iterator<Item = NodeId> {
        let matching_votes = self.votes.iter().filter(move |(_, vote)| vote.view == view && vote.block == block);
        matching_votes.map(|(voter, _)| *voter)
    }

    /// Handles a verified QC (§5, Algorithm 3). The QC may become the highest QC, lock its block's parent, commit the
    /// grandparent, and end its view. Returns whether the certified block is in the tree; requests the block if not.
    pub(super) fn learn_certificate(
        &mut self,
        now: Now,
        qc: &Arc<QuorumCertificate>,
        from: Option<NodeId>,
        out: &mut Effects,
    ) -> bool {
        let QuorumCertificate { view, block: hash, .. } = **qc;
        if view <= self.high_qc.view {
            return self.tree.contains(&hash);
        }
        let has_wrong_view = self.tree.get(&hash).is_some_and(|block| block.view() != view);
        if has_wrong_view && self.on(Rule::HotStuffCertificateNamesView) {
            Self::ignore(from.unwrap_or(self.kernel.id), IgnoreReason::CertificateOfAnotherView, out);
            return false;
        }

        if view > self.newest_qc.view {
            self.newest_qc = Arc::clone(qc);
        }
        let Some(block) = self.tree.get(&hash).cloned() else {
            if view <= self.root.view {
                return self.learn_root_qc(now, qc, out);
            }
            self.fetch_block(now, qc, from, out);
            self.enter_view(now, view.next(), ViewReason::Certificate, out);
            return false;
        };

        self.high_qc = Arc::clone(qc);
        self.kernel.persist.mark_changed();
        out.note(|| Event::HighCertificate { view, block: hash }.into());
        if self.voting.lock_parent_of(&block) {
            let BlockId { view, block } = self.voting.lock;
            out.note(|| Event::Locked { view, block }.into());
        }
        self.try_commit(&block, out);
        self.enter_view(now, view.next(), ViewReason::Certificate, out);
        true
    }

    /// Handles a standalone QC, or a QC whose block has just been fetched. A QC below the highest one can still commit
    /// a block if it is on another branch. This matters at the end of an instance: replicas that have committed the
    /// final block stop, while others may have extended a competing branch (a case found by simulation with Byzantine
    /// nodes).
    pub(super) fn on_certificate(&mut self, now: Now, qc: &Arc<QuorumCertificate>, from: NodeId, out: &mut Effects) {
        let QuorumCertificate { view, block: hash, .. } = **qc;
        // If signatures do not cover the view, the replica cannot tell which QC is lower.
        if view > self.high_qc.view || !self.on(Rule::HotStuffCertificateNamesView) {
            self.learn_certificate(now, qc, Some(from), out);
        } else if let Some(block) = self.tree.get(&hash).cloned() {
            if block.view() == view {
                self.commit_on_fork(&block, qc, out);
            }
        } else if self.committed.view < view && view < self.high_qc.view {
            self.fetch_block(now, qc, Some(from), out);
        }
    }

    /// Handles a QC for the tree's root block, whose hash is not included in a snapshot.
    fn learn_root_qc(&mut self, now: Now, qc: &Arc<QuorumCertificate>, out: &mut Effects) -> bool {
        let QuorumCertificate { view, block, .. } = **qc;
        if view < self.root.view || !self.tree.set_root_hash(block) {
            return false;
        }
        self.copy_root_hash_from_tree();
        self.high_qc = Arc::clone(qc);
        self.kernel.persist.mark_changed();
        out.note(|| Event::HighCertificate { view, block }.into());
        self.enter_view(now, view.next(), ViewReason::Certificate, out);
        true
    }

    /// Copies the root block's hash from the tree, if it was unknown.
    pub(super) fn copy_root_hash_from_tree(&mut self) {
        if self.root.block.is_none() {
            self.root.block = self.tree.root().block;
            if self.committed.view == self.root.view {
                self.committed.block = self.root.block;
            }
        }
    }
}
