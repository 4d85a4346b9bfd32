//! Catch-up for replicas that have missed messages.
//!
//! A waiting replica periodically reports its progress. Its peers respond with whatever it is missing: the votes that
//! started the term, committed links with their certificate, the leader's history, or a checkpoint certificate.
//! Responses are self-authenticating, so any peer may send them. A replica responds to each peer at most once per half
//! retransmission interval. Messages that can be large pass through `kernel::retransmit`.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{NodeId, Now, Sequence, TimeDelta};
use quorumscope_bft::Bundle;
use quorumscope_bft::internal::Retransmission;
use quorumscope_bft::probe::Stream;

use super::event::{Event, IgnoreReason};
use super::link::{ChainLink, wire_bytes};
use super::message::{Decided, Message, StatusReport};
use super::{Effects, MAX_LINKS_PER_RESPONSE, Rounds};

impl<R: Rules> Rounds<R> {
    /// Whether this replica is waiting for messages from its peers.
    pub(super) fn is_waiting(&self) -> bool {
        let behind = self.committed < self.low() || self.snapshots.fetching().is_some();
        let unfinished = self.chain.last() > self.committed || self.timers.pending_work(&self.kernel.pool).is_some();
        if self.is_silent() {
            return self.fetching.is_some() || behind;
        }
        !self.active || !self.rooted || behind || unfinished || self.wished > self.term
    }

    /// Broadcasts a status report, and retransmits messages that peers may have missed.
    pub(super) fn poll_peers(&mut self, now: Now, out: &mut Effects) {
        if self.is_waiting() {
            out.note(|| Event::MissingRequested { committed: self.committed }.into());
        }
        let report = StatusReport {
            term: self.term,
            active: self.active && self.rooted,
            stable: self.low(),
            committed: self.committed,
            last: if self.rooted { self.chain.last() } else { self.committed },
        };
        self.broadcast(&Message::StatusReport(report), None, out);
        if self.wished > self.term && !self.is_silent() {
            self.broadcast_wishes(out);
        }
        self.cast_vote(now, out);
        self.fetch_links(out);
        if self.leads() && self.rooted {
            self.heartbeat(None, out);
        }
        self.resend_checkpoint(out);
        self.relay_again(out);
        self.fetch_root(out);
    }

    /// Forwards new requests to the leader.
    pub(super) fn relay(&self, bundles: Vec<Arc<Bundle>>, out: &mut Effects) {
        let Some(leader) = self.relay_target() else { return };
        self.kernel.forward(leader, bundles, |bundles| Message::Requests(bundles, self.committed), out);
    }

    /// Forwards the oldest pending requests that the leader has not proposed.
    fn relay_again(&mut self, out: &mut Effects) {
        let Some(leader) = self.relay_target() else { return };
        let is_idle = self.chain.last() <= self.committed;
        self.kernel.forward_again(leader, is_idle, |bundles| Message::Requests(bundles, self.committed), out);
    }

    /// The leader, if this replica is one of its active followers.
    fn relay_target(&self) -> Option<NodeId> {
        self.leader().filter(|leader| *leader != self.kernel.id && self.active && !self.is_silent())
    }

    fn pause(&self) -> TimeDelta {
        TimeDelta(self.config.settings.retransmit.0 / 2)
    }

    pub(super) fn on_status_report(&mut self, now: Now, from: NodeId, report: &StatusReport, out: &mut Effects) {
        let StatusReport { term, active, stable, committed, last } = *report;
        if committed >= Sequence::MAX || last >= Sequence::MAX {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        if committed > self.committed || term > self.term {
            self.timers.poll_soon(now);
        }
        let (index, voters, pause) = (self.index_of(from), self.quorum.voters().len(), self.pause());
        let is_due = index.is_some_and(|index| self.response_limiter.allow(index, voters, now, pause));
        if !is_due || !self.kernel.budget.admit(now.mono, from) {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }
        if term < self.term && !self.active {
            self.broadcast_wishes(out);
        }
        if let Some(lead) = self.lead.clone().filter(|lead| self.active && (lead.term, active) > (term, true)) {
            out.send(from, Message::Lead(lead), self.kernel.persist.barrier());
        } else if let Some(lead) = self.lead.clone().filter(|lead| self.active && lead.term == term && !active) {
            out.send(from, Message::Lead(lead), self.kernel.persist.barrier());
        }
        let gone = self.chain.hash_at(committed).is_none() && committed < self.low();
        if let Some(proof) = self.stable.clone().filter(|_| gone || stable < self.low()) {
            out.send(from, Message::Stable(Box::new((*proof).clone())), None);
        }
        let follows = self.leads() && self.rooted && term == self.term;
        // A follower that has the links needs only their certificate, which the heartbeat carries.
        if !(follows && active && last >= self.committed) {
            self.send_decided(from, committed, out);
        }
        if follows {
            self.heartbeat(Some((from, last)), out);
        }
    }

    /// Sends the committed links after `after`, as one message per commit certificate.
    fn send_decided(&mut self, to: NodeId, mut after: Sequence, out: &mut Effects) {
        let limit = u64::from(self.config.settings.max_batch_bytes);
        let (mut count, mut bytes) = (0, 0);
        // If the first link was lost, the peer is behind and needs the latest ones too.
        let position = after.next().0;
        let mut commits = Retransmission::new(Stream::Commits, self.committed.0);
        for committed in self.commits.iter().filter(|committed| committed.mark.sequence <= self.committed) {
            if committed.mark.sequence <= after || self.chain.hash_at(after).is_none() {
                continue;
            }
            // A replica that is behind must be able to execute links faster than the cluster commits more.
            if count > MAX_LINKS_PER_RESPONSE.max(self.window() as usize) || bytes > limit {
                break;
            }
            let through = committed.mark.sequence;
            let links: Vec<Arc<ChainLink>> =
                self.chain.following(after).take_while(|link| link.sequence() <= through).cloned().collect();
            count += links.len();
            bytes += links.iter().map(|link| link.batch().bytes()).sum::<u64>();
            after = through;
            let committed = Arc::clone(committed);
            commits.push(position, wire_bytes(&links), Message::Decided(Box::new(Decided { links, committed })));
        }
        self.kernel.respond(to, commits, None, out);
    }

    /// Handles links with a commit certificate. They replace any conflicting links of this replica.
    pub(super) fn on_decided(&mut self, now: Now, from: NodeId, decided: Decided, out: &mut Effects) {
        let Decided { links, committed } = decided;
        if committed.mark.sequence <= self.committed || committed.mark.sequence > self.watermarks().high {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }
        let own_term = self.on(quorumscope_base::rules::Rule::HybridCommitOwnTerm);
        let linked = links
            .windows(2)
            .all(|pair| pair[1].previous() == pair[0].hash() && pair[1].sequence() == pair[0].sequence().next());
        let rest: Vec<Arc<ChainLink>> = links.iter().filter(|link| link.sequence() > self.committed).cloned().collect();
        let continues = rest.first().is_some_and(|first| {
            first.sequence() == self.committed.next() && self.chain.hash_at(self.committed) == Some(first.previous())
        });
        let proven = links.last().is_some_and(|last| last.hash() == committed.mark.hash)
            && committed.is_enough(&self.quorum, own_term);
        if !linked || !continues || !proven {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        self.replace_uncommitted(&rest);
        out.note(|| Event::CaughtUp { sequence: committed.mark.sequence, from }.into());
        self.commit(&committed, out);
        self.root(now, out);
    }

    pub(super) fn on_fetch_links(&mut self, now: Now, from: NodeId, hash: Hash256, after: Sequence, out: &mut Effects) {
        let (index, voters, pause) = (self.index_of(from), self.quorum.voters().len(), self.pause());
        let is_due = index.is_some_and(|index| self.bodies.allow(index, voters, now, pause));
        if !is_due || !self.kernel.budget.admit(now.mono, from) {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }
        if let Some(path) = self.chain.path(hash, after) {
            let links = Retransmission::of(Stream::Bodies, 0, wire_bytes(&path), Message::Links(path));
            self.kernel.respond(from, links, None, out);
        }
    }
}
