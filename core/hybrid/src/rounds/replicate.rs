//! Replication under a correct leader.
//!
//! The two rounds are pipelined. The leader appends a link and acknowledges it. Followers send their acknowledgements
//! to the leader. A quorum of them forms a *prepare certificate*, which the next `Append` carries. A replica that has
//! stored this certificate *confirms* it by including its mark in the next acknowledgement (`Ack::named`). A quorum of
//! confirmations forms the *commit certificate*. Replicas apply entries only after that.
//!
//! One round is not enough. With n = 4, a Byzantine leader sends A to one follower and B to two, so three replicas
//! acknowledge B. If B committed now, the next term could see two votes for A (one from the Byzantine leader) and one
//! for B. After the second round, three replicas *hold* the prepare certificate for B. Any three voters include two of
//! them, and at least one of those is honest.
//!
//! Limitation: the leader sends only what it has persisted, so each round waits for the leader's disk, as with PBFT's
//! primary.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Now, Sequence, WallTime};
use quorumscope_bft::internal::Retransmission;
use quorumscope_bft::probe::Stream;
use quorumscope_bft::{Batch, Bundle};

use super::event::{Event, IgnoreReason, LinkRejection};
use super::link::{ChainLink, Mark, wire_bytes};
use super::message::{Ack, Append, Committed, Message, Prepared};
use super::persist::PersistExt as _;
use super::{Effects, Rounds};

/// The most messages that wait for an earlier link. Each link causes up to three.
const MAX_EARLY_APPENDS: usize = 64;

/// The recent acknowledgements that the leader has received in its term.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally(Vec<(NodeId, Ack)>);

impl Tally {
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Adds an acknowledgement. Keeps only the last `limit` acknowledgements from each voter.
    fn put(&mut self, by: NodeId, ack: Ack, limit: usize) {
        if self.0.iter().any(|(voter, known)| *voter == by && *known == ack) {
            return;
        }
        self.0.push((by, ack));
        if self.0.iter().filter(|(voter, _)| *voter == by).count() > limit
            && let Some(oldest) = self.0.iter().position(|(voter, _)| *voter == by)
        {
            self.0.remove(oldest);
        }
    }

    /// One matching acknowledgement per voter, sorted by voter.
    fn matching(&self, fits: impl Fn(&Ack) -> bool) -> Vec<(NodeId, Ack)> {
        let mut list: Vec<(NodeId, Ack)> = Vec::new();
        for (voter, ack) in self.0.iter().filter(|(_, ack)| fits(ack)) {
            if let Err(at) = list.binary_search_by_key(voter, |(known, _)| *known) {
                list.insert(at, (*voter, *ack));
            }
        }
        list
    }

    /// All acknowledgements with their voters.
    pub(super) fn all(&self) -> impl Iterator<Item = &(NodeId, Ack)> {
        self.0.iter()
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}

impl<R: Rules> Rounds<R> {
    /// On the leader, proposes pending requests while the pipeline and the window have capacity.
    pub(super) fn propose_ready(&mut self, now: Now, out: &mut Effects) {
        if !self.leads() || !self.rooted {
            return;
        }
        while self.may_propose() && self.kernel.pool.has_unproposed() {
            let settings = &self.config.settings;
            let bundles = self.kernel.pool.take(settings.max_batch_requests, settings.max_batch_bytes);
            self.propose(now, bundles, out);
        }
        self.tick_if_due(now, out);
        self.broadcast_ready(out);
    }

    pub(super) fn may_propose(&self) -> bool {
        let flying = self.chain.last().0.saturating_sub(self.committed.0);
        !self.is_over()
            && flying < u64::from(self.config.settings.pipeline)
            && self.is_in_window(self.chain.last().next())
            && !self.snapshots.is_window_full()
    }

    fn tip(&self) -> Mark {
        Mark { term: self.term, sequence: self.chain.last(), hash: self.chain.tip() }
    }

    /// The timestamp of the last link.
    pub(super) fn tip_time(&self) -> Option<WallTime> {
        let of = |link: &Arc<ChainLink>| link.batch().log_time();
        self.chain.get(self.chain.last()).and_then(of).or(self.kernel.log_time)
    }

    pub(super) fn propose(&mut self, now: Now, bundles: Vec<Arc<Bundle>>, out: &mut Effects) {
        let tolerance = &self.config.settings.tolerance;
        let stamp = self.tip_time().map_or(now.wall, |previous| tolerance.stamp(now.wall, previous));
        let (term, sequence) = (self.term, self.chain.last().next());
        let link = Arc::new(ChainLink::new(term, sequence, self.chain.tip(), Batch::new(Some(stamp), bundles)));
        let requests = link.batch().len() as u64;
        out.note(|| Event::Proposed { term, sequence, hash: link.hash(), requests }.into());
        self.push(Arc::clone(&link));
        self.unsent.push(link);
        self.has_news = true;
    }

    /// Appends a link to the history and to the step's write.
    fn push(&mut self, link: Arc<ChainLink>) {
        for bundle in link.batch().bundles() {
            self.kernel.pool.mark_proposed(&bundle.hash());
        }
        if self.chain.push(Arc::clone(&link)) {
            self.kernel.persist.hard().links.push(link);
        }
    }

    /// Broadcasts new links and certificates with the leader's acknowledgement, once per step.
    fn broadcast_ready(&mut self, out: &mut Effects) {
        while std::mem::take(&mut self.has_news) {
            let Some(ack) = self.acknowledge(self.tip()) else { return };
            let after = self.barrier_for(Rule::HybridPersistBeforeAck);
            match after {
                Some(write_id) => self.own_acks.push_back((write_id, ack)),
                None => self.tally(self.kernel.id, ack, out),
            }
            if self.has_news {
                continue;
            }
            let is_newer =
                |mark: Mark, announced: Option<Mark>| announced.is_none_or(|announced| announced.rank() < mark.rank());
            let prepared = self.prepared.clone().filter(|prepared| is_newer(prepared.mark, self.announced.0));
            let committed = self.commit.clone().filter(|commit| is_newer(commit.mark, self.announced.1));
            if let Some(prepared) = &prepared {
                self.announced.0 = Some(prepared.mark);
            }
            if let Some(committed) = &committed {
                self.announced.1 = Some(committed.mark);
            }
            let append = Append { ack, links: std::mem::take(&mut self.unsent), prepared, committed };
            self.broadcast(&Message::Append(Box::new(append)), after, out);
        }
    }

    /// Counts the leader's own acknowledgements once their links are durable, as for any replica. Followers wait for
    /// the leader's disk anyway, but a single-node cluster could otherwise lose a commit.
    pub(super) fn count_own_acks(&mut self, out: &mut Effects) {
        while let Some((_, ack)) =
            self.own_acks.pop_front_if(|(write_id, _)| self.kernel.persist.is_complete(*write_id))
        {
            if self.leads() && ack.mark.term == self.term && self.chain.contains(&ack.mark) {
                self.tally(self.kernel.id, ack, out);
            }
        }
    }

    /// Retransmits the leader's acknowledgement and certificates. If `to` is set, sends only to that replica and
    /// includes the links after the given one, unless those may still be in flight.
    pub(super) fn heartbeat(&mut self, to: Option<(NodeId, Sequence)>, out: &mut Effects) {
        let Some(ack) = self.acknowledge(self.tip()) else { return };
        let append = |links| {
            let (prepared, committed) = (self.prepared.clone(), self.commit.clone());
            Message::Append(Box::new(Append { ack, links, prepared, committed }))
        };
        let after = self.barrier_for(Rule::HybridPersistBeforeAck);
        let Some((to, last)) = to else { return self.broadcast(&append(Vec::new()), after, out) };
        let links = self.links_to_resend(last);
        if links.is_empty() {
            return out.send(to, append(links), after);
        }
        let mut proposals = Retransmission::new(Stream::Proposals, self.chain.last().0);
        proposals.push(last.next().0, wire_bytes(&links), append(links));
        self.kernel.respond(to, proposals, after, out);
    }

    /// Signs an acknowledgement of a prefix of the history, unless this replica has acknowledged a conflicting one in
    /// this term. The step's write persists the acknowledgement and the prepare certificate that it confirms.
    fn acknowledge(&mut self, mark: Mark) -> Option<Ack> {
        let signer = self
            .kernel
            .signer
            .clone()
            .filter(|_| !self.is_silent() && self.active && self.rooted && !self.lacks_root())?;
        let start = self.start().map_or(Sequence(0), |start| start.sequence);
        let accepted = self.accepted.filter(|accepted| accepted.term == self.term);
        let mark = match accepted {
            Some(accepted) if self.may_conflict_with(&accepted) => return None,
            Some(accepted) if accepted.sequence >= mark.sequence => accepted,
            Some(_) | None => mark,
        };
        if mark.term != self.term || mark.sequence < start {
            return None;
        }
        if self.accepted != Some(mark) {
            self.accepted = Some(mark);
            self.kernel.persist.number();
        }
        let named = self.prepared.as_ref().map(|prepared| prepared.mark);
        Some(Ack { mark, named, signature: signer.sign(&mark.acknowledge(&self.kernel.domain, named)) })
    }

    /// Whether the history may conflict with `accepted`, this replica's last acknowledgement in the term. Committed
    /// links or a state transfer can replace an acknowledged history.
    ///
    /// The conflict ends once a later sequence number is committed: `accepted` is then either part of the committed
    /// history, or can never commit.
    fn may_conflict_with(&self, accepted: &Mark) -> bool {
        accepted.sequence >= self.committed && !self.chain.contains(accepted)
    }

    pub(super) fn on_append(&mut self, now: Now, from: NodeId, append: Append, out: &mut Effects) {
        let Append { ack, links, prepared, committed } = append;
        let mark = ack.mark;
        self.note_if_late(from, mark.term);
        if mark.term < self.term || !mark.is_possible() || self.is_silent() {
            return self.ignore(from, IgnoreReason::OldTerm, out);
        }
        if mark.term > self.term || !self.active {
            self.timers.poll_soon(now);
            return self.ignore(from, IgnoreReason::LaterTerm, out);
        }
        if self.leader() != Some(from) {
            return self.ignore(from, IgnoreReason::NotTheLeader, out);
        }
        if let Some(prepared) = prepared.clone() {
            self.on_prepared(from, prepared, out);
        }
        if !self.rooted {
            return self.ignore(from, IgnoreReason::NotRooted, out);
        }
        let took = links.iter().all(|link| self.accept_link(now, link, out));
        if let Some(committed) = committed.clone() {
            self.on_committed(from, committed, out);
        }
        if !took || !self.chain.contains(&mark) {
            // An earlier link is missing, or the leader has equivocated.
            self.buffer_early(Append { ack, links, prepared, committed });
            return self.timers.poll_soon(now);
        }
        if let Some(ack) = self.acknowledge(mark) {
            let after = self.barrier_for(Rule::HybridPersistBeforeAck);
            out.send(from, Message::Ack(Box::new(ack)), after);
        }
    }

    /// Keeps a message that overtook an earlier link. Otherwise the leader would have to send all links in flight
    /// again. The buffer holds `MAX_EARLY_APPENDS` messages and twice the pipeline's links, and drops the oldest.
    fn buffer_early(&mut self, append: Append) {
        if !self.is_early(&append) || !append.links.iter().all(|link| self.is_valid_batch(link.batch())) {
            return;
        }
        let voters = self.quorum.voters().len();
        let has_oversized_certificate = append.prepared.as_ref().is_some_and(|prepared| prepared.acks.len() > voters)
            || append.committed.as_ref().is_some_and(|committed| committed.acks.len() > voters);
        if has_oversized_certificate {
            return;
        }
        self.early_appends.push_back(append);
        let links = |early: &VecDeque<Append>| early.iter().map(|append| append.links.len()).sum::<usize>();
        let max_links = 2 * self.config.settings.pipeline as usize;
        while self.early_appends.len() > MAX_EARLY_APPENDS
            || links(&self.early_appends) > max_links
            || self.early_bytes() > self.max_early_bytes()
        {
            self.early_appends.pop_front();
        }
    }

    /// Whether this replica lacks a link before those of `append`.
    fn is_early(&self, append: &Append) -> bool {
        match append.links.first() {
            Some(first) => first.sequence() > self.chain.last().next(),
            None => append.ack.mark.sequence > self.chain.last(),
        }
    }

    /// Handles the buffered messages whose earlier links have arrived.
    pub(super) fn accept_early(&mut self, now: Now, out: &mut Effects) {
        for _ in 0..self.early_appends.len() {
            let ready = self.early_appends.iter().position(|append| !self.is_early(append));
            let append = ready.and_then(|at| self.early_appends.remove(at));
            let Some((append, leader)) = append.zip(self.leader()) else { return };
            self.on_append(now, leader, append, out);
        }
    }

    /// Accepts a link from the term's leader. Returns false if the link is invalid or does not match this replica's
    /// history.
    fn accept_link(&mut self, now: Now, link: &Arc<ChainLink>, out: &mut Effects) -> bool {
        let (term, sequence) = (self.term, link.sequence());
        let rejected = |reason| Event::LinkRejected { term, sequence, reason }.into();
        match self.chain.hash_at(sequence) {
            Some(known) if known == link.hash() => return true,
            Some(accepted) if self.on(Rule::HybridOneHashPerIndex) || sequence <= self.committed => {
                // The leader has equivocated in this term. A node with both of its acknowledgements can prove that.
                if sequence > self.committed {
                    out.note(|| rejected(LinkRejection::OtherHash { accepted }));
                }
                return false;
            }
            Some(_) => {
                self.truncate(sequence.0 - 1);
                self.accepted = None;
            }
            None if sequence <= self.committed => return true,
            None => {}
        }
        if sequence != self.chain.last().next() || link.previous() != self.chain.tip() {
            return false;
        }
        let reason = match link.batch().log_time() {
            _ if link.origin() != self.term || !self.is_valid_batch(link.batch()) => Some(LinkRejection::Malformed),
            _ if !self.is_in_window(sequence) || !self.has_space_for(link) => Some(LinkRejection::OutsideWindow),
            Some(stamp) if !self.accepts_timestamp(now.wall, stamp) => Some(LinkRejection::LogTime),
            Some(_) => None,
            None => Some(LinkRejection::Malformed),
        };
        if let Some(reason) = reason {
            out.note(|| rejected(reason));
            return false;
        }
        out.note(|| Event::LinkAccepted { term, sequence, hash: link.hash() }.into());
        self.monitor.on_proposal(now, self.leader(), link.batch(), self.kernel.pool.bytes());
        self.push(Arc::clone(link));
        true
    }

    /// Whether the batch is well formed and within the size limits.
    fn is_valid_batch(&self, batch: &Batch) -> bool {
        let settings = &self.config.settings;
        batch.is_valid(settings.max_batch_requests, settings.max_batch_bytes)
    }

    /// Whether `stamp` is an acceptable timestamp for the next link. The first timestamp in the log is checked only
    /// against the clock.
    fn accepts_timestamp(&self, clock: WallTime, stamp: WallTime) -> bool {
        let timeout = self.timers.request_timeout(true);
        self.config.settings.tolerance.accepts(clock, timeout, self.tip_time(), stamp)
    }

    pub(super) fn on_ack(&mut self, from: NodeId, ack: Ack, out: &mut Effects) {
        if !self.leads() || ack.mark.term != self.term {
            return self.ignore(from, IgnoreReason::OldTerm, out);
        }
        if !self.chain.contains(&ack.mark) {
            return self.ignore(from, IgnoreReason::OtherHistory, out);
        }
        self.tally(from, ack, out);
    }

    /// Counts an acknowledgement towards a prepare certificate and a commit certificate.
    fn tally(&mut self, by: NodeId, ack: Ack, out: &mut Effects) {
        self.tally.put(by, ack, 2 * self.config.settings.pipeline as usize + 4);
        let enough = |quorum: &quorumscope_base::quorum::ByzantineQuorum, acks: &[(NodeId, Ack)]| {
            quorum.is_quorum(acks.iter().map(|(voter, _)| *voter))
        };
        let needed = self.quorum.needed() as usize;
        if self.prepared.as_ref().is_none_or(|prepared| prepared.mark.rank() < ack.mark.rank()) {
            let mut acks = self.tally.matching(|known| known.mark == ack.mark);
            if enough(&self.quorum, &acks) {
                acks.truncate(needed);
                self.adopt_prepared(Arc::new(Prepared { mark: ack.mark, acks }), out);
                self.has_news = true;
            }
        }
        let own_term = self.on(Rule::HybridCommitOwnTerm);
        let named = ack.named.filter(|named| named.term == self.term || !own_term);
        if let Some(mark) = named.filter(|named| named.sequence > self.committed && self.chain.contains(named)) {
            let mut acks = self.tally.matching(|known| known.named == Some(mark));
            if enough(&self.quorum, &acks) {
                acks.truncate(needed);
                self.commit(&Arc::new(Committed { mark, acks }), out);
                self.has_news = true;
            }
        }
    }

    /// Handles a peer's prepare certificate.
    pub(super) fn on_prepared(&mut self, from: NodeId, prepared: Arc<Prepared>, out: &mut Effects) {
        if prepared.mark.term > self.term || !prepared.is_enough(&self.quorum) {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        self.adopt_prepared(prepared, out);
    }

    /// Stores a verified certificate if it is higher than this replica's own.
    pub(super) fn adopt_prepared(&mut self, prepared: Arc<Prepared>, out: &mut Effects) {
        let mark = prepared.mark;
        let is_known = self.prepared.as_ref().is_some_and(|known| known.mark.rank() >= mark.rank());
        if is_known || self.is_silent() {
            // A stopped replica has already reported its certificate, which must not change.
            return;
        }
        out.note(|| {
            let by = prepared.acks.iter().map(|(voter, _)| *voter).collect();
            Event::Prepared { term: mark.term, sequence: mark.sequence, hash: mark.hash, by }.into()
        });
        self.prepared = Some(Arc::clone(&prepared));
        self.kernel.persist.hard().prepared = Some(prepared);
        if !self.on(Rule::HybridTwoRounds) && self.rooted && self.chain.contains(&mark) {
            self.execute_through(mark.sequence, out);
        }
    }

    /// Handles a peer's commit certificate.
    pub(super) fn on_committed(&mut self, from: NodeId, committed: Arc<Committed>, out: &mut Effects) {
        if committed.mark.sequence <= self.committed {
            return;
        }
        if !committed.is_enough(&self.quorum, self.on(Rule::HybridCommitOwnTerm)) {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        if self.chain.contains(&committed.mark) {
            self.commit(&committed, out);
        }
    }

    /// Commits and executes the history that this certificate covers. The replica must have that history.
    pub(super) fn commit(&mut self, committed: &Arc<Committed>, out: &mut Effects) {
        let mark = committed.mark;
        if mark.sequence <= self.committed {
            return;
        }
        out.note(|| {
            let by = committed.acks.iter().map(|(voter, _)| *voter).collect();
            Event::Committed { term: mark.term, sequence: mark.sequence, hash: mark.hash, by }.into()
        });
        self.commit = Some(Arc::clone(committed));
        self.commits.push_back(Arc::clone(committed));
        self.kernel.persist.hard().commit = Some(Arc::clone(committed));
        self.execute_through(mark.sequence, out);
    }

    /// Removes the links after sequence number `after`.
    pub(super) fn truncate(&mut self, after: u64) {
        let after = Sequence(after);
        if after >= self.chain.last() {
            return;
        }
        let keeps = self.on(Rule::HybridKeepTruncated);
        let acknowledged = self.accepted.map(|accepted| accepted.sequence).filter(|_| keeps);
        let kept = self.chain.truncate(after, acknowledged);
        self.kernel.persist.cut(after, kept);
    }
}
