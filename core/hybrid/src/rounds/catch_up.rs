//! Catch-up for replicas that have missed messages.
//!
//! A waiting replica periodically reports its progress. Its peers respond with whatever it is missing: the votes that
//! started the term, committed links with their certificate, the leader's history, or a checkpoint certificate.
//! Responses are self-authenticating, so any peer may send them. A replica responds to each peer at most once per half
//! retransmission interval. Messages that can be large pass through `kernel::retransmit`.

use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Now, Sequence, TimeDelta};
use quorumscope_bft::Bundle;
use quorumscope_bft::internal::Retransmission;
use quorumscope_bft::probe::Stream;

use super::event::{Event, IgnoreReason};
use super::link::{ChainLink, are_consecutive, wire_bytes};
use super::message::{Decided, Message, StatusReport};
use super::{Effects, MAX_LINKS_PER_RESPONSE, Rounds};

impl<R: Rules> Rounds<R> {
    /// Whether this replica is waiting for messages from its peers.
    pub(super) fn is_waiting(&self) -> bool {
        let is_behind = self.committed < self.stable_sequence() || self.snapshots.fetch_target_sequence().is_some();
        if self.has_stopped_participating() {
            return self.missing_history.is_some() || is_behind;
        }
        let is_changing_term = !self.is_active || !self.is_aligned || self.wished_term > self.term;
        let has_work =
            self.chain.last_sequence() > self.committed || self.timers.pending_work(&self.kernel.pool).is_some();
        is_behind || is_changing_term || has_work
    }

    /// Broadcasts a status report, and retransmits messages that peers may have missed.
    pub(super) fn poll_peers(&mut self, now: Now, out: &mut Effects) {
        if self.is_waiting() {
            out.note(|| Event::MissingRequested { committed: self.committed }.into());
        }
        let report = StatusReport {
            term: self.term,
            active: self.is_active && self.is_aligned,
            stable: self.stable_sequence(),
            committed: self.committed,
            last: if self.is_aligned { self.chain.last_sequence() } else { self.committed },
        };
        self.broadcast(&Message::StatusReport(report), None, out);

        if self.wished_term > self.term && !self.has_stopped_participating() {
            self.broadcast_wishes(out);
        }
        self.cast_vote(now, out);
        self.fetch_links(out);
        if self.is_leading() && self.is_aligned {
            self.send_heartbeat(None, out);
        }
        self.resend_checkpoint_vote(out);
        self.forward_pending_requests(out);
        self.fetch_initial_state(out);
    }

    /// Forwards new requests to the leader.
    pub(super) fn forward_requests(&self, bundles: Vec<Arc<Bundle>>, out: &mut Effects) {
        let Some(leader) = self.forwarding_target() else { return };
        self.kernel.forward(leader, bundles, |bundles| Message::Requests(bundles, self.committed), out);
    }

    /// Forwards the oldest pending requests that the leader has not proposed.
    fn forward_pending_requests(&mut self, out: &mut Effects) {
        let Some(leader) = self.forwarding_target() else { return };
        let is_idle = self.chain.last_sequence() <= self.committed;
        self.kernel.forward_again(leader, is_idle, |bundles| Message::Requests(bundles, self.committed), out);
    }

    /// The leader, if this replica is one of its active followers.
    fn forwarding_target(&self) -> Option<NodeId> {
        self.active_leader().filter(|leader| *leader != self.kernel.id)
    }

    /// The minimum time between two responses of one kind to the same peer.
    fn response_interval(&self) -> TimeDelta {
        TimeDelta(self.config.settings.retransmit.0 / 2)
    }

    /// Sends a peer the data that its report shows to be missing.
    pub(super) fn on_status_report(&mut self, now: Now, from: NodeId, report: &StatusReport, out: &mut Effects) {
        if report.committed >= Sequence::MAX || report.last >= Sequence::MAX {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }
        if report.committed > self.committed || report.term > self.term {
            self.timers.poll_soon(now);
        }

        let voter_count = self.quorum.voters().len();
        let interval = self.response_interval();
        let Some(index) = self.voter_index(from) else { return self.ignore(from, IgnoreReason::NotNeeded, out) };
        if !self.status_limiter.try_acquire(index, voter_count, now, interval)
            || !self.kernel.budget.admit(now.mono, from)
        {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }

        // Send the wishes or the votes that lead to the current term.
        if report.term < self.term && !self.is_active {
            self.broadcast_wishes(out);
        }
        if self.is_active
            && let Some(proof) = &self.term_proof
        {
            let lacks_proof = report.term < proof.term || (report.term == proof.term && !report.active);
            if lacks_proof {
                out.send(from, Message::Lead(Arc::clone(proof)), self.kernel.persist.barrier());
            }
        }

        // Send the stable checkpoint.
        let needs_pruned_links =
            self.chain.hash_at(report.committed).is_none() && report.committed < self.stable_sequence();
        let lacks_checkpoint = needs_pruned_links || report.stable < self.stable_sequence();
        if lacks_checkpoint && let Some(stable) = &self.stable {
            out.send(from, Message::Stable(Box::new((**stable).clone())), None);
        }

        // Send the links. A follower that has them needs only their certificate, which the heartbeat carries.
        let is_own_follower = self.is_leading() && self.is_aligned && report.term == self.term;
        let is_heartbeat_enough = is_own_follower && report.active && report.last >= self.committed;
        if !is_heartbeat_enough {
            self.send_committed_links(from, report.committed, out);
        }
        if is_own_follower {
            self.send_heartbeat(Some((from, report.last)), out);
        }
    }

    /// Sends the committed links after `after`, as one message per commit certificate.
    fn send_committed_links(&mut self, to: NodeId, mut after: Sequence, out: &mut Effects) {
        let max_bytes = u64::from(self.config.settings.max_batch_bytes);
        // A replica that is behind must be able to execute links faster than the cluster commits more.
        let max_links = MAX_LINKS_PER_RESPONSE.max(self.window() as usize);
        let mut link_count = 0;
        let mut bytes = 0;
        // If the first link was lost, the peer is behind and needs the latest ones too.
        let first_missing = after.next().0;
        let mut response = Retransmission::new(Stream::Commits, self.committed.0);
        for certificate in
            self.commit_certificates.iter().filter(|certificate| certificate.mark.sequence <= self.committed)
        {
            if certificate.mark.sequence <= after || self.chain.hash_at(after).is_none() {
                continue;
            }
            if link_count > max_links || bytes > max_bytes {
                break;
            }

            let through = certificate.mark.sequence;
            let links: Vec<Arc<ChainLink>> =
                self.chain.links_after(after).take_while(|link| link.sequence() <= through).cloned().collect();
            link_count += links.len();
            bytes += links.iter().map(|link| link.batch().bytes()).sum::<u64>();
            after = through;
            let decided = Decided { links, committed: Arc::clone(certificate) };
            response.push(first_missing, wire_bytes(&decided.links), Message::Decided(Box::new(decided)));
        }
        self.kernel.respond(to, response, None, out);
    }

    /// Handles links with a commit certificate. They replace any conflicting links of this replica.
    pub(super) fn on_decided(&mut self, now: Now, from: NodeId, decided: Decided, out: &mut Effects) {
        let Decided { links, committed } = decided;
        if committed.mark.sequence <= self.committed || committed.mark.sequence > self.watermarks().high {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }

        let new_links: Vec<_> = links.iter().filter(|link| link.sequence() > self.committed).cloned().collect();
        let starts_at_commit = new_links.first().is_some_and(|first| first.sequence() == self.committed.next());
        let extends_history = are_consecutive(&links) && starts_at_commit && self.extends_committed(&new_links);
        let ends_at_mark = links.last().is_some_and(|last| last.hash() == committed.mark.hash);
        let is_proven = ends_at_mark && committed.has_quorum(&self.quorum, self.on(Rule::HybridCommitOwnTerm));
        if !extends_history || !is_proven {
            return self.ignore(from, IgnoreReason::Malformed, out);
        }

        self.replace_uncommitted(&new_links);
        out.note(|| Event::CaughtUp { sequence: committed.mark.sequence, from }.into());
        self.commit(&committed, out);
        self.align_history(now, out);
    }

    /// Responds with the links after `after` that lead to `hash`, if this replica has all of them.
    pub(super) fn on_fetch_links(&mut self, now: Now, from: NodeId, hash: Hash256, after: Sequence, out: &mut Effects) {
        let voter_count = self.quorum.voters().len();
        let interval = self.response_interval();
        let Some(index) = self.voter_index(from) else { return self.ignore(from, IgnoreReason::NotNeeded, out) };
        if !self.link_limiter.try_acquire(index, voter_count, now, interval)
            || !self.kernel.budget.admit(now.mono, from)
        {
            return self.ignore(from, IgnoreReason::NotNeeded, out);
        }
        if let Some(path) = self.chain.path_to(hash, after) {
            let links = Retransmission::single(Stream::Bodies, 0, wire_bytes(&path), Message::Links(path));
            self.kernel.respond(from, links, None, out);
        }
    }
}
