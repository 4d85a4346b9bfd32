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
use quorumscope_base::types::{NodeId, Now, Term};

use super::event::{Event, IgnoreReason, WishReason};
use super::link::{ChainLink, Mark};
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
    fn wish(&mut self, index: usize, voters: usize, wish: Wish) {
        self.wishes.resize(voters, None);
        if let Some(known) = self.wishes.get_mut(index)
            && known.is_none_or(|known| known.term < wish.term)
        {
            *known = Some(wish);
        }
    }

    fn vote(&mut self, index: usize, voters: usize, vote: Arc<Vote>) {
        self.votes.resize(voters, None);
        if let Some(known) = self.votes.get_mut(index)
            && known.as_ref().is_none_or(|known| known.term < vote.term)
        {
            *known = Some(vote);
        }
    }

    /// The highest term such that `needed` voters wish for it or a later one.
    fn wished_by(&self, needed: u32) -> Option<Term> {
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
    pub fn exclude(&mut self, convicted: &[NodeId]) {
        self.convicted = convicted.to_vec();
    }

    /// The leader of `term`. The rotation skips convicted voters, unless all are convicted.
    pub(super) fn leader_of(&self, term: Term) -> Option<NodeId> {
        let voters = self.quorum.voters();
        let turn = self.quorum.primary_of(term)?;
        let first = self.index_of(turn)?;
        let excluded = |voter: &NodeId| self.on(Rule::HybridConvictedNeverLeads) && self.convicted.contains(voter);
        let mut around = voters.iter().cycle().skip(first).take(voters.len());
        around.find(|voter| !excluded(voter)).copied().or(Some(turn))
    }

    /// The history from which this term continues: the highest certificate among its votes.
    pub(super) fn start(&self) -> Option<Mark> {
        let lead = self.lead.as_ref().filter(|lead| lead.term == self.term)?;
        lead.start().map(|prepared| prepared.mark).filter(|_| self.on(Rule::HybridGoesOnFromHighest))
    }

    /// Broadcasts a wish for the next term. The term changes only once f+1 replicas have sent such a wish.
    pub(super) fn wish(&mut self, now: Now, reason: WishReason, out: &mut Effects) {
        let term = self.term.next();
        if self.is_silent() || term > Term::MAX {
            return;
        }
        if self.wished < term {
            self.wished = term;
            out.note(|| Event::Wished { term, reason }.into());
        }
        self.broadcast_wishes(out);
        self.adopt_wished(now, out);
    }

    /// Broadcasts this replica's wish and those that it has received.
    pub(super) fn broadcast_wishes(&mut self, out: &mut Effects) {
        let (Some(signer), Some(index)) = (self.kernel.signer.clone(), self.index_of(self.kernel.id)) else { return };
        let voters = self.quorum.voters();
        if self.wished > Term(0) {
            let signature = signer.sign(&Wish::statement(&self.kernel.domain, self.wished));
            self.ballots.wish(index, voters.len(), Wish { term: self.wished, signature });
        }
        let list = self.known_wishes();
        if !list.is_empty() {
            self.broadcast(&Message::Wishes(list), None, out);
        }
    }

    /// The wishes for the current term or a later one.
    fn known_wishes(&self) -> Vec<(NodeId, Wish)> {
        let by_voter = self.quorum.voters().iter().zip(&self.ballots.wishes);
        let wishes = by_voter.filter_map(|(voter, wish)| Some((*voter, (*wish)?)));
        wishes.filter(|(_, wish)| wish.term >= self.term).collect()
    }

    pub(super) fn record_wishes(&mut self, wishes: &[(NodeId, Wish)]) {
        let voters = self.quorum.voters().len();
        for (by, wish) in wishes {
            if let Some(index) = self.index_of(*by)
                && wish.term <= Term::MAX
            {
                self.ballots.wish(index, voters, *wish);
            }
        }
    }

    pub(super) fn on_wishes(&mut self, now: Now, from: NodeId, wishes: &[(NodeId, Wish)], out: &mut Effects) {
        let voters = self.quorum.voters().len();
        if wishes.len() > voters || self.is_silent() {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        self.record_wishes(wishes);
        self.adopt_wished(now, out);
    }

    /// Adopts a higher term if f+1 replicas have sent wishes for it, because at least one of them is honest.
    fn adopt_wished(&mut self, now: Now, out: &mut Effects) {
        let needed = if self.on(Rule::HybridWishesOfSeveral) { self.quorum.one_honest() } else { 1 };
        let Some(term) = self.ballots.wished_by(needed).filter(|term| *term > self.term) else { return };
        self.adopt(term, out);
        self.kernel.persist.hard().wishes = self.known_wishes();
        self.wished = self.wished.max(term);
        self.broadcast_wishes(out);
        self.cast_vote(now, out);
    }

    /// Adopts this term and leaves all earlier ones.
    fn adopt(&mut self, term: Term, out: &mut Effects) {
        let from = std::mem::replace(&mut self.term, term);
        (self.active, self.rooted, self.has_news) = (false, false, false);
        self.tally.clear();
        self.unsent.clear();
        self.early_appends.clear();
        self.announced = (None, None);
        self.fetching = None;
        self.kernel.pool.unmark_all();
        self.timers.left_view();
        // A replica knows that it did not stall a term that it led itself.
        self.note_if_late(self.kernel.id, from);
        self.monitor.on_view_change();
        self.kernel.persist.number();
        out.note(|| Event::TermAdopted { from, to: term }.into());
    }

    /// Casts this replica's only vote in the term. The term is durable before the vote is sent; otherwise the replica
    /// could restart in an older term and acknowledge a history that its vote omits.
    pub(super) fn cast_vote(&mut self, now: Now, out: &mut Effects) {
        let (Some(signer), Some(leader)) = (self.kernel.signer.clone(), self.leader()) else { return };
        if self.active || self.is_silent() {
            return;
        }
        let shows = self.on(Rule::HybridVoteShowsCertificate);
        let prepared = self.prepared.clone().filter(|prepared| shows && prepared.mark.term < self.term);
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
        if vote.term < self.term || (vote.term == self.term && self.active) || self.is_silent() {
            return self.ignore(from, IgnoreReason::OldTerm, out);
        }
        self.count_vote(now, Arc::clone(vote), out);
    }

    /// Counts a vote. Starts the vote's term if this replica is its leader and has a quorum of votes.
    fn count_vote(&mut self, now: Now, vote: Arc<Vote>, out: &mut Effects) {
        let (term, from, voters) = (vote.term, vote.by, self.quorum.voters().len());
        let Some(index) = self.index_of(from) else { return };
        self.ballots.vote(index, voters, vote);
        let of = |vote: &&Arc<Vote>| vote.term == term;
        let count = self.quorum.distinct(self.ballots.votes.iter().flatten().filter(of).map(|vote| vote.by));
        let needed = self.quorum.needed();
        out.note(|| Event::VoteCounted { term, from, count, needed }.into());
        if count < needed || self.leader_of(term) != Some(self.kernel.id) || term < self.term {
            return;
        }
        let mut votes: Vec<_> = self.ballots.votes.iter().flatten().filter(of).cloned().collect();
        votes.truncate(needed as usize);
        let lead = Arc::new(TermProof { term, votes });
        self.enter(now, &lead, out);
        self.broadcast(&Message::Lead(lead), self.kernel.persist.barrier(), out);
    }

    /// Handles the proof that a quorum has voted for a term. Any peer may forward it.
    pub(super) fn on_lead(&mut self, now: Now, from: NodeId, lead: &Arc<TermProof>, out: &mut Effects) {
        self.note_if_late(from, lead.term);
        if lead.term < self.term || (lead.term == self.term && self.active) || self.is_silent() {
            return self.ignore(from, IgnoreReason::OldTerm, out);
        }
        if !lead.is_enough(&self.quorum) {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        self.enter(now, lead, out);
    }

    fn enter(&mut self, now: Now, lead: &Arc<TermProof>, out: &mut Effects) {
        if lead.term > self.term {
            self.adopt(lead.term, out);
        }
        (self.active, self.rooted) = (true, false);
        self.lead = Some(Arc::clone(lead));
        self.kernel.persist.hard().lead = Some(Arc::clone(lead));
        self.timers.entered_view(now);
        let start = lead.start().cloned();
        let (term, leader) = (self.term, self.leader().unwrap_or(self.kernel.id));
        let goes_on = start.as_ref().map(|start| (start.mark.term, start.mark.sequence));
        out.note(|| Event::TermEntered { term, leader, goes_on }.into());
        if let Some(start) = start {
            self.adopt_prepared(start, out);
        }
        self.root(now, out);
    }

    /// Aligns the local history with the history from which the term continues, fetching missing links if necessary.
    /// Truncates only links that the highest prepare certificate does not cover.
    pub(super) fn root(&mut self, now: Now, out: &mut Effects) {
        if !self.active || self.rooted || self.is_silent() {
            return;
        }
        let Some(start) = self.start().filter(|start| start.sequence > self.committed) else {
            self.truncate(self.committed.0);
            return self.rooted(now);
        };
        if self.chain.contains(&start) {
            self.truncate(start.sequence.0);
            return self.rooted(now);
        }
        match self.chain.path(start.hash, self.committed).filter(|path| self.continues(path)) {
            Some(path) => {
                self.replace_uncommitted(&path);
                self.rooted(now);
            }
            None => {
                self.fetching = Some(start.hash);
                self.fetch_links(out);
            }
        }
    }

    fn rooted(&mut self, now: Now) {
        (self.rooted, self.fetching) = (true, None);
        self.has_news = self.leads();
        self.kernel.persist.number();
        self.timers.poll_soon(now);
    }

    /// Whether these links continue the committed history.
    pub(super) fn continues(&self, path: &[Arc<ChainLink>]) -> bool {
        path.first().is_some_and(|first| self.chain.hash_at(self.committed) == Some(first.previous()))
    }

    /// Replaces the uncommitted history with these links.
    pub(super) fn replace_uncommitted(&mut self, path: &[Arc<ChainLink>]) {
        let known = |link: &&Arc<ChainLink>| self.chain.hash_at(link.sequence()) == Some(link.hash());
        let same = path.iter().take_while(known).count();
        let Some(first) = path.get(same) else { return };
        if first.sequence() <= self.chain.last() {
            self.truncate(first.sequence().0 - 1);
        }
        for link in path.iter().skip(same) {
            if self.chain.push(Arc::clone(link)) {
                self.kernel.persist.hard().links.push(Arc::clone(link));
            }
        }
    }

    /// Requests the links of the history from which this term continues. Any replica that acknowledged that history has
    /// them.
    pub(super) fn fetch_links(&self, out: &mut Effects) {
        if let Some(hash) = self.fetching {
            self.broadcast(&Message::FetchLinks { hash, after: self.committed }, None, out);
        }
    }

    pub(super) fn on_links(&mut self, now: Now, from: NodeId, links: &[Arc<ChainLink>], out: &mut Effects) {
        let leads_there = |hash| links.last().is_some_and(|last| last.hash() == hash);
        let linked = links
            .windows(2)
            .all(|pair| pair[1].previous() == pair[0].hash() && pair[1].sequence() == pair[0].sequence().next());
        // Skip the links that this replica has committed since it sent the request.
        let rest: Vec<Arc<ChainLink>> = links.iter().filter(|link| link.sequence() > self.committed).cloned().collect();
        let follows = rest.first().is_some_and(|first| first.sequence() == self.committed.next());
        if !self.fetching.is_some_and(leads_there) || !linked || !follows || !self.continues(&rest) {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }
        self.replace_uncommitted(&rest);
        self.root(now, out);
    }
}
