//! Term changes.
//!
//! A replica whose oldest request times out broadcasts a *wish* for the next term, and keeps acknowledging. A replica
//! adopts a term when it sees f+1 wishes for that term or higher. It forwards the wishes, stops acknowledging in older
//! terms, and votes once, with its highest prepare certificate. The new leader's first message carries a quorum of
//! votes, and its history continues from their highest certificate. A quorum has confirmed the prepare certificate of
//! every committed batch, so at least one honest voter reports that certificate or a higher one that extends it.
//!
//! **Leaders rotate** by term, as in PBFT. Votes therefore never split, and one of any f+1 terms has an honest leader.
//! The rotation skips convicted replicas. Disagreement about a conviction can waste a term. It cannot break safety,
//! because no honest replica acknowledges two histories in one term.

use std::sync::Arc;

use quorumscope_base::crypto::Signature;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Now, Sequence, Term};

use super::event::{Event, IgnoreReason, WishReason};
use super::link::{ChainLink, Mark, are_consecutive};
use super::message::{Message, TermProof, Vote, Wish};
use super::persist::PersistExt as _;
use super::{Effects, Rounds};

/// Each voter's highest wish and latest vote, by voter index.
#[derive(Clone, Debug, Default)]
pub(super) struct Ballots {
    wishes: Vec<Option<Wish>>,
    votes: Vec<Option<Arc<Vote>>>,
}

impl Ballots {
    fn record_wish(&mut self, index: usize, voter_count: usize, wish: Wish) {
        self.wishes.resize(voter_count, None);
        if let Some(known) = self.wishes.get_mut(index)
            && known.is_none_or(|known| known.term < wish.term)
        {
            *known = Some(wish);
        }
    }

    fn record_vote(&mut self, index: usize, voter_count: usize, vote: Arc<Vote>) {
        self.votes.resize(voter_count, None);
        if let Some(known) = self.votes.get_mut(index)
            && known.as_ref().is_none_or(|known| known.term < vote.term)
        {
            *known = Some(vote);
        }
    }

    /// The highest term such that `needed` voters wish for it or a later one.
    fn highest_term_wished_by(&self, needed: u32) -> Option<Term> {
        let mut terms: Vec<Term> = self.wishes.iter().flatten().map(|wish| wish.term).collect();
        quorumscope_base::small_sort::sort(&mut terms, |a, b| a > b);
        terms.get((needed as usize).checked_sub(1)?).copied()
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.wishes.len() + self.votes.len()
    }
}

impl<R: Rules> Rounds<R> {
    /// Excludes these convicted replicas from leading.
    pub fn exclude_from_leading(&mut self, convicted: &[NodeId]) {
        self.convicted = convicted.to_vec();
    }

    /// The leader of `term`. The rotation skips convicted voters, unless all are convicted.
    pub(super) fn leader_of(&self, term: Term) -> Option<NodeId> {
        let voters = self.quorum.voters();
        let scheduled = self.quorum.primary_of(term)?;
        let scheduled_index = self.voter_index(scheduled)?;
        let is_excluded = |voter: NodeId| self.on(Rule::HybridConvictedNeverLeads) && self.convicted.contains(&voter);
        let mut candidates = voters.iter().copied().cycle().skip(scheduled_index).take(voters.len());
        Some(candidates.find(|voter| !is_excluded(*voter)).unwrap_or(scheduled))
    }

    /// The history from which this term continues: the highest certificate among its votes.
    pub(super) fn term_start(&self) -> Option<Mark> {
        let proof = self.term_proof.as_ref()?;
        if proof.term != self.term || !self.on(Rule::HybridGoesOnFromHighest) {
            return None;
        }
        proof.highest_prepared().map(|prepared| prepared.mark)
    }

    /// Broadcasts a wish for the next term. The term changes only once f+1 replicas have sent such a wish.
    pub(super) fn wish_for_next_term(&mut self, now: Now, reason: WishReason, out: &mut Effects) {
        let term = self.term.next();
        if self.has_stopped_participating() || term > Term::MAX {
            return;
        }
        if self.wished_term < term {
            self.wished_term = term;
            out.note(|| Event::Wished { term, reason }.into());
        }
        self.broadcast_wishes(out);
        self.adopt_wished_term(now, out);
    }

    /// Broadcasts this replica's wish and those that it has received.
    pub(super) fn broadcast_wishes(&mut self, out: &mut Effects) {
        let Some(signer) = self.kernel.signer.clone() else { return };
        let Some(index) = self.voter_index(self.kernel.id) else { return };
        let voters = self.quorum.voters();
        if self.wished_term > Term(0) {
            let signature = signer.sign(&Wish::statement(&self.kernel.domain, self.wished_term));
            self.ballots.record_wish(index, voters.len(), Wish { term: self.wished_term, signature });
        }
        let wishes = self.known_wishes();
        if !wishes.is_empty() {
            self.broadcast(&Message::Wishes(wishes), None, out);
        }
    }

    /// The wishes for the current term or a later one.
    fn known_wishes(&self) -> Vec<(NodeId, Wish)> {
        let mut wishes = Vec::new();
        for (voter, wish) in self.quorum.voters().iter().zip(&self.ballots.wishes) {
            if let Some(wish) = wish
                && wish.term >= self.term
            {
                wishes.push((*voter, *wish));
            }
        }
        wishes
    }

    pub(super) fn record_wishes(&mut self, wishes: &[(NodeId, Wish)]) {
        let voter_count = self.quorum.voters().len();
        for (signer, wish) in wishes {
            if let Some(index) = self.voter_index(*signer)
                && wish.term <= Term::MAX
            {
                self.ballots.record_wish(index, voter_count, *wish);
            }
        }
    }

    pub(super) fn on_wishes(&mut self, now: Now, from: NodeId, wishes: &[(NodeId, Wish)], out: &mut Effects) {
        let voter_count = self.quorum.voters().len();
        if wishes.len() > voter_count || self.has_stopped_participating() {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        self.record_wishes(wishes);
        self.adopt_wished_term(now, out);
    }

    /// Adopts a higher term if f+1 replicas have sent wishes for it, because at least one of them is honest.
    fn adopt_wished_term(&mut self, now: Now, out: &mut Effects) {
        let needed = if self.on(Rule::HybridWishesOfSeveral) { self.quorum.one_honest() } else { 1 };
        let Some(term) = self.ballots.highest_term_wished_by(needed) else { return };
        if term <= self.term {
            return;
        }
        self.adopt_term(term, out);
        self.kernel.persist.hard_state_mut().wishes = self.known_wishes();
        self.wished_term = self.wished_term.max(term);
        self.broadcast_wishes(out);
        self.cast_vote(now, out);
    }

    /// Adopts this term and leaves all earlier ones.
    fn adopt_term(&mut self, term: Term, out: &mut Effects) {
        let old_term = std::mem::replace(&mut self.term, term);
        self.is_active = false;
        self.is_aligned = false;
        self.is_append_due = false;
        self.tally.clear();
        self.unsent_links.clear();
        self.early_appends.clear();
        self.announced_prepare = None;
        self.announced_commit = None;
        self.missing_history = None;
        self.kernel.pool.mark_all_unproposed();
        self.timers.on_view_left();
        // A replica knows that it did not stall a term that it led itself.
        self.record_late_term(self.kernel.id, old_term);
        self.leader_monitor.on_view_change();
        self.kernel.persist.mark_changed();
        out.note(|| Event::TermAdopted { from: old_term, to: term }.into());
    }

    /// Casts this replica's only vote in the term. The term is durable before the vote is sent; otherwise the replica
    /// could restart in an older term and acknowledge a history that its vote omits.
    pub(super) fn cast_vote(&mut self, now: Now, out: &mut Effects) {
        let Some(signer) = self.kernel.signer.clone() else { return };
        let Some(leader) = self.leader() else { return };
        if self.is_active || self.has_stopped_participating() {
            return;
        }

        let prepared = if self.on(Rule::HybridVoteShowsCertificate) {
            self.prepared.clone().filter(|prepared| prepared.mark.term < self.term)
        } else {
            None
        };
        let mut vote = Vote { term: self.term, by: self.kernel.id, prepared, signature: Signature([0; 64]) };
        vote.signature = signer.sign(&vote.statement(&self.kernel.domain));
        let vote = Arc::new(vote);
        if leader == self.kernel.id {
            self.count_vote(now, vote, out);
        } else {
            out.send(leader, Message::Vote(vote), self.barrier_for(Rule::HybridPersistBeforeVote));
        }
    }

    pub(super) fn on_vote(&mut self, now: Now, from: NodeId, vote: &Arc<Vote>, out: &mut Effects) {
        if vote.by != from || !vote.is_well_formed(&self.quorum) {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        if self.has_reached_term(vote.term) || self.has_stopped_participating() {
            return self.ignore(from, IgnoreReason::OldTerm, out);
        }
        self.count_vote(now, Arc::clone(vote), out);
    }

    /// Whether `term` has already started or ended on this replica.
    fn has_reached_term(&self, term: Term) -> bool {
        term < self.term || (term == self.term && self.is_active)
    }

    /// Counts a vote. Starts the vote's term if this replica is its leader and has a quorum of votes.
    fn count_vote(&mut self, now: Now, vote: Arc<Vote>, out: &mut Effects) {
        let term = vote.term;
        let from = vote.by;
        let Some(index) = self.voter_index(from) else { return };
        self.ballots.record_vote(index, self.quorum.voters().len(), vote);

        let votes_for_term = || self.ballots.votes.iter().flatten().filter(|vote| vote.term == term);
        let count = self.quorum.count_distinct_voters(votes_for_term().map(|vote| vote.by));
        let needed = self.quorum.needed();
        out.note(|| Event::VoteCounted { term, from, count, needed }.into());
        if count < needed || self.leader_of(term) != Some(self.kernel.id) || term < self.term {
            return;
        }

        let votes = votes_for_term().take(needed as usize).cloned().collect();
        let proof = Arc::new(TermProof { term, votes });
        self.enter_term(now, &proof, out);
        self.broadcast(&Message::Lead(proof), self.kernel.persist.barrier(), out);
    }

    /// Handles the proof that a quorum has voted for a term. Any peer may forward it.
    pub(super) fn on_term_proof(&mut self, now: Now, from: NodeId, proof: &Arc<TermProof>, out: &mut Effects) {
        self.record_late_term(from, proof.term);
        if self.has_reached_term(proof.term) || self.has_stopped_participating() {
            return self.ignore(from, IgnoreReason::OldTerm, out);
        }
        if !proof.has_quorum(&self.quorum) {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        self.enter_term(now, proof, out);
    }

    /// Starts the term of a verified quorum of votes.
    fn enter_term(&mut self, now: Now, proof: &Arc<TermProof>, out: &mut Effects) {
        if proof.term > self.term {
            self.adopt_term(proof.term, out);
        }
        self.is_active = true;
        self.is_aligned = false;
        self.term_proof = Some(Arc::clone(proof));
        self.kernel.persist.hard_state_mut().lead = Some(Arc::clone(proof));
        self.timers.on_view_entered(now);

        let start = proof.highest_prepared().cloned();
        let leader = self.leader().unwrap_or(self.kernel.id);
        let start_position = start.as_ref().map(|start| (start.mark.term, start.mark.sequence));
        out.note(|| Event::TermEntered { term: self.term, leader, goes_on: start_position }.into());
        if let Some(start) = start {
            self.adopt_prepared(start, out);
        }
        self.align_history(now, out);
    }

    /// Aligns the local history with the history from which the term continues, fetching missing links if necessary.
    /// Truncates only links that the highest prepare certificate does not cover.
    pub(super) fn align_history(&mut self, now: Now, out: &mut Effects) {
        if !self.is_active || self.is_aligned || self.has_stopped_participating() {
            return;
        }

        let Some(start) = self.term_start().filter(|start| start.sequence > self.committed) else {
            self.truncate_after(self.committed);
            return self.finish_alignment(now);
        };
        if self.chain.contains(&start) {
            self.truncate_after(start.sequence);
            return self.finish_alignment(now);
        }

        // The history may end in links that this replica has truncated but retained.
        if let Some(path) = self.chain.path_to(start.hash, self.committed)
            && self.extends_committed(&path)
        {
            self.replace_uncommitted(&path);
            return self.finish_alignment(now);
        }

        self.missing_history = Some(start.hash);
        self.fetch_links(out);
    }

    fn finish_alignment(&mut self, now: Now) {
        self.is_aligned = true;
        self.missing_history = None;
        self.is_append_due = self.is_leading();
        self.kernel.persist.mark_changed();
        self.timers.poll_soon(now);
    }

    /// Whether these links continue the committed history.
    pub(super) fn extends_committed(&self, path: &[Arc<ChainLink>]) -> bool {
        path.first().is_some_and(|first| self.chain.hash_at(self.committed) == Some(first.previous()))
    }

    /// Replaces the uncommitted history with these links.
    pub(super) fn replace_uncommitted(&mut self, path: &[Arc<ChainLink>]) {
        let is_stored = |link: &&Arc<ChainLink>| self.chain.hash_at(link.sequence()) == Some(link.hash());
        let common_links = path.iter().take_while(is_stored).count();
        let Some(first_new) = path.get(common_links) else { return };
        if first_new.sequence() <= self.chain.last_sequence() {
            self.truncate_after(Sequence(first_new.sequence().0 - 1));
        }
        for link in path.iter().skip(common_links) {
            if self.chain.push(Arc::clone(link)) {
                self.kernel.persist.hard_state_mut().links.push(Arc::clone(link));
            }
        }
    }

    /// Requests the links of the history from which this term continues. Any replica that acknowledged that history has
    /// them.
    pub(super) fn fetch_links(&self, out: &mut Effects) {
        if let Some(hash) = self.missing_history {
            self.broadcast(&Message::FetchLinks { hash, after: self.committed }, None, out);
        }
    }

    /// Handles the response to `fetch_links`.
    pub(super) fn on_links(&mut self, now: Now, from: NodeId, links: &[Arc<ChainLink>], out: &mut Effects) {
        let is_requested = links.last().is_some_and(|last| self.missing_history == Some(last.hash()));
        // Skip the links that this replica has committed since it sent the request.
        let new_links: Vec<_> = links.iter().filter(|link| link.sequence() > self.committed).cloned().collect();
        let starts_at_commit = new_links.first().is_some_and(|first| first.sequence() == self.committed.next());
        if !is_requested || !are_consecutive(links) || !starts_at_commit || !self.extends_committed(&new_links) {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }
        self.replace_uncommitted(&new_links);
        self.align_history(now, out);
    }
}
