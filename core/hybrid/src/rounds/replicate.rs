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

use std::sync::Arc;

use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Now, Sequence, WallTime};
use quorumscope_bft::internal::{Retransmission, batch_limit_bytes};
use quorumscope_bft::probe::Stream;
use quorumscope_bft::{Batch, Bundle};

use super::event::{Event, IgnoreReason, LinkRejection};
use super::link::{ChainLink, Mark, wire_bytes};
use super::message::{Ack, Append, Committed, Message, Prepared};
use super::persist::PersistExt as _;
use super::timers::WITH_BACKOFF;
use super::{Effects, Rounds};

/// The maximum number of messages that wait for an earlier link. The leader sends up to three messages per link.
const MAX_EARLY_APPENDS: usize = 64;

/// The margin in the number of acknowledgements that the leader keeps from each voter.
const SPARE_ACKS_PER_VOTER: u64 = 4;

/// The recent acknowledgements that the leader has received in its term.
#[derive(Clone, Debug, Default)]
pub(super) struct AckTally {
    /// Each acknowledgement with its signer, oldest first.
    acks: Vec<(NodeId, Ack)>,
}

impl AckTally {
    pub(super) fn clear(&mut self) {
        self.acks.clear();
    }

    /// Adds an acknowledgement. Keeps only the last `max_per_voter` acknowledgements from each voter.
    fn insert(&mut self, signer: NodeId, ack: Ack, max_per_voter: u64) {
        if self.acks.contains(&(signer, ack)) {
            return;
        }
        self.acks.push((signer, ack));

        let count = self.acks.iter().filter(|(voter, _)| *voter == signer).count();
        if count as u64 > max_per_voter
            && let Some(oldest) = self.acks.iter().position(|(voter, _)| *voter == signer)
        {
            self.acks.remove(oldest);
        }
    }

    /// One acknowledgement per voter that satisfies `predicate`, sorted by voter.
    fn matching(&self, predicate: impl Fn(&Ack) -> bool) -> Vec<(NodeId, Ack)> {
        let mut acks: Vec<(NodeId, Ack)> = Vec::new();
        for (voter, ack) in self.acks.iter().filter(|(_, ack)| predicate(ack)) {
            if let Err(index) = acks.binary_search_by_key(voter, |(known, _)| *known) {
                acks.insert(index, (*voter, *ack));
            }
        }
        acks
    }

    /// All acknowledgements with their voters.
    pub(super) fn iter(&self) -> impl Iterator<Item = &(NodeId, Ack)> {
        self.acks.iter()
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.acks.len()
    }
}

/// Whether `mark` is higher than `current`, by term and then by sequence number. Every mark is higher than `None`.
fn outranks(mark: Mark, current: Option<Mark>) -> bool {
    current.is_none_or(|current| current.rank() < mark.rank())
}

impl<R: Rules> Rounds<R> {
    /// On the leader, proposes pending requests while the pipeline and the window have capacity.
    pub(super) fn propose_pending_requests(&mut self, now: Now, out: &mut Effects) {
        if !self.is_leading() || !self.is_aligned {
            return;
        }
        while self.may_propose() && self.kernel.pool.has_unproposed() {
            let settings = &self.config.settings;
            let max_bytes = batch_limit_bytes(settings.max_batch_bytes, self.timers.failed_views);
            let bundles = self.kernel.pool.take_unproposed(settings.max_batch_requests, max_bytes);
            self.propose(now, bundles, out);
        }
        self.tick_if_due(now, out);
        self.broadcast_due_append(out);
    }

    pub(super) fn may_propose(&self) -> bool {
        let in_flight = self.chain.last_sequence().0.saturating_sub(self.committed.0);
        !self.has_epoch_ended()
            && in_flight < u64::from(self.config.settings.pipeline)
            && self.is_in_window(self.chain.last_sequence().next())
            && !self.snapshots.is_window_full()
    }

    fn tip_mark(&self) -> Mark {
        Mark { term: self.term, sequence: self.chain.last_sequence(), hash: self.chain.tip_hash() }
    }

    /// The timestamp of the last link.
    pub(super) fn tip_timestamp(&self) -> Option<WallTime> {
        let last_link = self.chain.get(self.chain.last_sequence());
        last_link.and_then(|link| link.batch().log_time()).or(self.kernel.log_time)
    }

    pub(super) fn propose(&mut self, now: Now, bundles: Vec<Arc<Bundle>>, out: &mut Effects) {
        let tolerance = &self.config.settings.tolerance;
        let stamp = self.tip_timestamp().map_or(now.wall, |previous| tolerance.stamp(now.wall, previous));
        let term = self.term;
        let sequence = self.chain.last_sequence().next();
        let link = Arc::new(ChainLink::new(term, sequence, self.chain.tip_hash(), Batch::new(Some(stamp), bundles)));
        let requests = link.batch().len() as u64;
        out.note(|| Event::Proposed { term, sequence, hash: link.hash(), requests }.into());
        self.append_link(Arc::clone(&link));
        self.unsent_links.push(link);
        self.is_append_due = true;
    }

    /// Appends a link to the history and to the step's write.
    fn append_link(&mut self, link: Arc<ChainLink>) {
        for bundle in link.batch().bundles() {
            self.kernel.pool.mark_proposed(&bundle.hash());
        }
        if self.chain.push(Arc::clone(&link)) {
            self.kernel.persist.hard_state_mut().links.push(link);
        }
    }

    /// Broadcasts new links and certificates with the leader's acknowledgement, once per step.
    fn broadcast_due_append(&mut self, out: &mut Effects) {
        while std::mem::take(&mut self.is_append_due) {
            let Some(ack) = self.acknowledge(self.tip_mark()) else { return };
            let after = self.barrier_for(Rule::HybridPersistBeforeAck);
            match after {
                Some(write_id) => self.own_acks.push_back((write_id, ack)),
                None => self.count_ack(self.kernel.id, ack, out),
            }
            if self.is_append_due {
                // Counting the leader's acknowledgement has completed a certificate, which needs a new one.
                continue;
            }

            let mut prepared = None;
            if let Some(certificate) = &self.prepared
                && outranks(certificate.mark, self.announced_prepare)
            {
                self.announced_prepare = Some(certificate.mark);
                prepared = Some(Arc::clone(certificate));
            }
            let mut committed = None;
            if let Some(certificate) = &self.last_commit
                && outranks(certificate.mark, self.announced_commit)
            {
                self.announced_commit = Some(certificate.mark);
                committed = Some(Arc::clone(certificate));
            }
            let append = Append { ack, links: std::mem::take(&mut self.unsent_links), prepared, committed };
            self.broadcast(&Message::Append(Box::new(append)), after, out);
        }
    }

    /// Counts the leader's own acknowledgements once their links are durable, as for any replica. Followers wait for
    /// the leader's disk anyway, but a single-node cluster could otherwise lose a commit.
    pub(super) fn count_own_acks(&mut self, out: &mut Effects) {
        while let Some((_, ack)) = self.own_acks.pop_front_if(|(write_id, _)| self.kernel.persist.is_durable(*write_id))
        {
            if self.is_leading() && ack.mark.term == self.term && self.chain.contains(&ack.mark) {
                self.count_ack(self.kernel.id, ack, out);
            }
        }
    }

    /// Retransmits the leader's acknowledgement and certificates. `follower` names a replica and its last link. If it
    /// is set, sends only to that replica and includes the later links, unless those may still be in flight.
    pub(super) fn send_heartbeat(&mut self, follower: Option<(NodeId, Sequence)>, out: &mut Effects) {
        let Some(ack) = self.acknowledge(self.tip_mark()) else { return };
        let append_with = |links| {
            Message::Append(Box::new(Append {
                ack,
                links,
                prepared: self.prepared.clone(),
                committed: self.last_commit.clone(),
            }))
        };
        let after = self.barrier_for(Rule::HybridPersistBeforeAck);

        let Some((to, follower_last)) = follower else { return self.broadcast(&append_with(Vec::new()), after, out) };
        let links = self.links_to_resend(follower_last);
        if links.is_empty() {
            return out.send(to, append_with(links), after);
        }
        let mut proposals = Retransmission::new(Stream::Proposals, self.chain.last_sequence().0);
        proposals.push(follower_last.next().0, wire_bytes(&links), append_with(links));
        self.kernel.respond(to, proposals, after, out);
    }

    /// Signs an acknowledgement of a prefix of the history, unless this replica has acknowledged a conflicting one in
    /// this term. The step's write persists the acknowledgement and the prepare certificate that it confirms.
    fn acknowledge(&mut self, mark: Mark) -> Option<Ack> {
        if self.has_stopped_participating() || !self.is_active || !self.is_aligned || self.lacks_initial_state() {
            return None;
        }
        let signer = self.kernel.signer.clone()?;

        // Within a term, acknowledgements never go back.
        let start = self.term_start().map_or(Sequence(0), |start| start.sequence);
        let accepted = self.last_acknowledged.filter(|accepted| accepted.term == self.term);
        let mark = match accepted {
            Some(accepted) if self.may_conflict_with(&accepted) => return None,
            Some(accepted) if accepted.sequence >= mark.sequence => accepted,
            Some(_) | None => mark,
        };
        if mark.term != self.term || mark.sequence < start {
            return None;
        }

        if self.last_acknowledged != Some(mark) {
            self.last_acknowledged = Some(mark);
            self.kernel.persist.mark_changed();
        }
        let confirmed = self.prepared.as_ref().map(|prepared| prepared.mark);
        let signature = signer.sign(&mark.acknowledge(&self.kernel.domain, confirmed));
        Some(Ack { mark, named: confirmed, signature })
    }

    /// Whether the history may conflict with `accepted`, this replica's last acknowledgement in the term. Committed
    /// links or a state transfer can replace an acknowledged history.
    ///
    /// The conflict ends once a later sequence number is committed: `accepted` is then either part of the committed
    /// history, or can never commit.
    fn may_conflict_with(&self, accepted: &Mark) -> bool {
        accepted.sequence >= self.committed && !self.chain.contains(accepted)
    }

    /// Handles the leader's links and certificates, and acknowledges its history if this replica then has all of it.
    pub(super) fn on_append(&mut self, now: Now, from: NodeId, append: Append, out: &mut Effects) {
        let Append { ack, links, prepared, committed } = append;
        let mark = ack.mark;
        self.record_late_term(from, mark.term);
        if mark.term < self.term || !mark.is_in_range() || self.has_stopped_participating() {
            return self.ignore(from, IgnoreReason::OldTerm, out);
        }
        if mark.term > self.term || !self.is_active {
            self.timers.poll_soon(now);
            return self.ignore(from, IgnoreReason::LaterTerm, out);
        }
        if self.leader() != Some(from) {
            return self.ignore(from, IgnoreReason::NotTheLeader, out);
        }

        if let Some(prepared) = prepared.clone() {
            self.on_prepared(from, prepared, out);
        }
        if !self.is_aligned {
            return self.ignore(from, IgnoreReason::NotRooted, out);
        }

        let mut has_accepted_all = true;
        for link in &links {
            if !self.accept_link(now, link, out) {
                has_accepted_all = false;
                break;
            }
        }
        if let Some(committed) = committed.clone() {
            self.on_committed(from, committed, out);
        }

        if !has_accepted_all || !self.chain.contains(&mark) {
            // An earlier link is missing, or the leader has equivocated.
            self.buffer_early_append(Append { ack, links, prepared, committed });
            return self.timers.poll_soon(now);
        }
        if let Some(ack) = self.acknowledge(mark) {
            let after = self.barrier_for(Rule::HybridPersistBeforeAck);
            out.send(from, Message::Ack(Box::new(ack)), after);
        }
    }

    /// Keeps a message that overtook an earlier link. Otherwise the leader would have to send all links in flight
    /// again. The buffer holds `MAX_EARLY_APPENDS` messages and twice the pipeline's links, and drops the oldest.
    fn buffer_early_append(&mut self, append: Append) {
        if !self.is_append_early(&append) || !append.links.iter().all(|link| self.is_valid_batch(link.batch())) {
            return;
        }
        let voter_count = self.quorum.voters().len();
        let has_oversized_certificate =
            append.prepared.as_ref().is_some_and(|prepared| prepared.acks.len() > voter_count)
                || append.committed.as_ref().is_some_and(|committed| committed.acks.len() > voter_count);
        if has_oversized_certificate {
            return;
        }

        self.early_appends.push_back(append);
        let max_links = 2 * u64::from(self.config.settings.pipeline);
        while self.early_appends.len() > MAX_EARLY_APPENDS
            || self.early_link_count() as u64 > max_links
            || self.early_bytes() > self.max_early_bytes()
        {
            self.early_appends.pop_front();
        }
    }

    /// The number of links in the messages that wait for an earlier link.
    fn early_link_count(&self) -> usize {
        self.early_appends.iter().map(|append| append.links.len()).sum()
    }

    /// Whether this replica lacks a link before those of `append`.
    fn is_append_early(&self, append: &Append) -> bool {
        match append.links.first() {
            Some(first) => first.sequence() > self.chain.last_sequence().next(),
            None => append.ack.mark.sequence > self.chain.last_sequence(),
        }
    }

    /// Handles the buffered messages whose earlier links have arrived.
    pub(super) fn process_early_appends(&mut self, now: Now, out: &mut Effects) {
        for _ in 0..self.early_appends.len() {
            let Some(index) = self.early_appends.iter().position(|append| !self.is_append_early(append)) else {
                return;
            };
            let Some(append) = self.early_appends.remove(index) else { return };
            let Some(leader) = self.leader() else { return };
            self.on_append(now, leader, append, out);
        }
    }

    /// Accepts a link from the term's leader. Returns false if the link is invalid or does not match this replica's
    /// history.
    fn accept_link(&mut self, now: Now, link: &Arc<ChainLink>, out: &mut Effects) -> bool {
        let term = self.term;
        let sequence = link.sequence();
        let rejection_event = |reason| Event::LinkRejected { term, sequence, reason }.into();
        match self.chain.hash_at(sequence) {
            Some(known) if known == link.hash() => return true,
            Some(accepted) if self.on(Rule::HybridOneHashPerIndex) || sequence <= self.committed => {
                // The leader has equivocated in this term. A node with both of its acknowledgements can prove that.
                if sequence > self.committed {
                    out.note(|| rejection_event(LinkRejection::OtherHash { accepted }));
                }
                return false;
            }
            Some(_) => {
                self.truncate_after(Sequence(sequence.0 - 1));
                self.last_acknowledged = None;
            }
            None if sequence <= self.committed => return true,
            None => {}
        }

        if sequence != self.chain.last_sequence().next() || link.previous() != self.chain.tip_hash() {
            return false;
        }
        if let Some(reason) = self.link_rejection(now, link) {
            out.note(|| rejection_event(reason));
            return false;
        }

        out.note(|| Event::LinkAccepted { term, sequence, hash: link.hash() }.into());
        self.leader_monitor.on_proposal(now, self.leader(), link.batch(), self.kernel.pool.bytes());
        self.append_link(Arc::clone(link));
        true
    }

    /// The reason to reject a link that continues the history, if any.
    fn link_rejection(&self, now: Now, link: &ChainLink) -> Option<LinkRejection> {
        if link.origin() != self.term || !self.is_valid_batch(link.batch()) {
            return Some(LinkRejection::Malformed);
        }
        if !self.is_in_window(link.sequence()) || !self.has_space_for(link) {
            return Some(LinkRejection::OutsideWindow);
        }
        match link.batch().log_time() {
            Some(stamp) if self.accepts_timestamp(now.wall, stamp) => None,
            Some(_) => Some(LinkRejection::LogTime),
            None => Some(LinkRejection::Malformed),
        }
    }

    /// Whether the batch is well formed and within the size limits.
    fn is_valid_batch(&self, batch: &Batch) -> bool {
        let settings = &self.config.settings;
        batch.is_valid(settings.max_batch_requests, settings.max_batch_bytes)
    }

    /// Whether `stamp` is an acceptable timestamp for the next link. The first timestamp in the log is checked only
    /// against the clock.
    fn accepts_timestamp(&self, clock: WallTime, stamp: WallTime) -> bool {
        let timeout = self.timers.request_timeout(WITH_BACKOFF);
        self.config.settings.tolerance.accepts(clock, timeout, self.tip_timestamp(), stamp)
    }

    pub(super) fn on_ack(&mut self, from: NodeId, ack: Ack, out: &mut Effects) {
        if !self.is_leading() || ack.mark.term != self.term {
            return self.ignore(from, IgnoreReason::OldTerm, out);
        }
        if !self.chain.contains(&ack.mark) {
            return self.ignore(from, IgnoreReason::OtherHistory, out);
        }
        self.count_ack(from, ack, out);
    }

    /// Counts an acknowledgement towards a prepare certificate and a commit certificate.
    fn count_ack(&mut self, voter: NodeId, ack: Ack, out: &mut Effects) {
        // A voter acknowledges each link in the pipeline once per round.
        let acks_per_voter = 2 * u64::from(self.config.settings.pipeline) + SPARE_ACKS_PER_VOTER;
        self.tally.insert(voter, ack, acks_per_voter);

        // Round one: a quorum has acknowledged the same history.
        let prepared_mark = self.prepared.as_ref().map(|prepared| prepared.mark);
        if outranks(ack.mark, prepared_mark)
            && let Some(acks) = self.trim_to_quorum(self.tally.matching(|known| known.mark == ack.mark))
        {
            self.adopt_prepared(Arc::new(Prepared { mark: ack.mark, acks }), out);
            self.is_append_due = true;
        }

        // Round two: a quorum has confirmed the same prepare certificate from this term.
        let Some(mark) = ack.named else { return };
        if mark.term != self.term && self.on(Rule::HybridCommitOwnTerm) {
            return;
        }
        if mark.sequence > self.committed
            && self.chain.contains(&mark)
            && let Some(acks) = self.trim_to_quorum(self.tally.matching(|known| known.named == Some(mark)))
        {
            self.commit(&Arc::new(Committed { mark, acks }), out);
            self.is_append_due = true;
        }
    }

    /// Reduces `acks` to exactly a quorum, or returns `None` if they are too few.
    fn trim_to_quorum(&self, mut acks: Vec<(NodeId, Ack)>) -> Option<Vec<(NodeId, Ack)>> {
        if !self.quorum.is_quorum(acks.iter().map(|(voter, _)| *voter)) {
            return None;
        }
        acks.truncate(self.quorum.needed() as usize);
        Some(acks)
    }

    /// Handles a peer's prepare certificate.
    pub(super) fn on_prepared(&mut self, from: NodeId, prepared: Arc<Prepared>, out: &mut Effects) {
        if prepared.mark.term > self.term || !prepared.has_quorum(&self.quorum) {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        self.adopt_prepared(prepared, out);
    }

    /// Stores a verified certificate if it is higher than this replica's own.
    pub(super) fn adopt_prepared(&mut self, prepared: Arc<Prepared>, out: &mut Effects) {
        let mark = prepared.mark;
        let is_known = self.prepared.as_ref().is_some_and(|known| known.mark.rank() >= mark.rank());
        if is_known || self.has_stopped_participating() {
            // A stopped replica has already reported its certificate, which must not change.
            return;
        }
        out.note(|| {
            let voters = prepared.acks.iter().map(|(voter, _)| *voter).collect();
            Event::Prepared { term: mark.term, sequence: mark.sequence, hash: mark.hash, by: voters }.into()
        });
        self.prepared = Some(Arc::clone(&prepared));
        self.kernel.persist.hard_state_mut().prepared = Some(prepared);
        if !self.on(Rule::HybridTwoRounds) && self.is_aligned && self.chain.contains(&mark) {
            self.execute_through(mark.sequence, out);
        }
    }

    /// Handles a peer's commit certificate.
    pub(super) fn on_committed(&mut self, from: NodeId, committed: Arc<Committed>, out: &mut Effects) {
        if committed.mark.sequence <= self.committed {
            return;
        }
        if !committed.has_quorum(&self.quorum, self.on(Rule::HybridCommitOwnTerm)) {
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
            let voters = committed.acks.iter().map(|(voter, _)| *voter).collect();
            Event::Committed { term: mark.term, sequence: mark.sequence, hash: mark.hash, by: voters }.into()
        });
        self.last_commit = Some(Arc::clone(committed));
        self.commit_certificates.push_back(Arc::clone(committed));
        self.kernel.persist.hard_state_mut().commit = Some(Arc::clone(committed));
        self.execute_through(mark.sequence, out);
    }

    /// Removes the links after sequence number `after`.
    pub(super) fn truncate_after(&mut self, after: Sequence) {
        if after >= self.chain.last_sequence() {
            return;
        }
        let keeps_links = self.on(Rule::HybridKeepTruncated);
        let acknowledged = if keeps_links { self.last_acknowledged.map(|accepted| accepted.sequence) } else { None };
        let retained_links = self.chain.truncate(after, acknowledged);
        self.kernel.persist.truncate_links(after, retained_links);
    }
}
