//! Validation of messages and signatures.
//!
//! [`HotStuff::list_claims`] lists every signature in a message, including those in nested certificates. The
//! replica checks the message's structure on receipt. Votes for views that already have a QC are not verified, because
//! they are never used.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Identity, SignatureCheck};
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{NodeId, Now, Term};

use super::message::{
    self, Message, Proposal, QuorumCertificate, Timeout, TimeoutCertificate, Vote, is_well_formed_qc,
};
use super::{Block, Effects, HotStuff, IgnoreReason};

impl<R: Rules> HotStuff<R> {
    /// Lists the signatures to verify. Lists none for a message that will be ignored, so that a Byzantine node cannot
    /// waste verification time with it.
    pub(super) fn list_claims(&self, from: NodeId, message: &Message, claims: &mut Vec<SignatureCheck>) {
        if self.ignore_reason(from, message).is_some() || (self.has_ended() && message.is_consensus()) {
            return;
        }
        let domain = self.config.domain();
        let sender = Identity::Node(from);
        match message {
            Message::Proposal(proposal) => {
                let Proposal { block, entered_by, signature } = &**proposal;
                let statement = message::proposal_statement(&domain, block.view(), &block.hash());
                claims.push(SignatureCheck { by: sender, statement, signature: *signature });
                self.list_qc_claims(&domain, block.justify(), claims);
                self.list_tc_claims(&domain, entered_by.as_ref(), claims);
                block.batch().claims(self.config.cluster, claims);
            }
            Message::Vote(vote) => self.list_vote_claims(&domain, from, vote, claims),
            // A stale certificate can no longer have any effect, so skip its verification.
            Message::Certificate(qc) if self.is_qc_obsolete(qc) => {}
            Message::TimeoutCertificate(tc) if tc.view < self.view => {}
            Message::Certificate(qc) => self.list_qc_claims(&domain, qc, claims),
            Message::Timeout(timeout) => {
                let Timeout { view, high, entered_by, vote, signature } = &**timeout;
                let statement = message::timeout_statement(&domain, *view, high.view);
                claims.push(SignatureCheck { by: sender, statement, signature: *signature });
                self.list_qc_claims(&domain, high, claims);
                self.list_tc_claims(&domain, entered_by.as_ref(), claims);
                if let Some(vote) = vote {
                    self.list_vote_claims(&domain, from, vote, claims);
                }
            }
            Message::TimeoutCertificate(tc) => self.list_tc_claims(&domain, Some(tc), claims),
            Message::Checkpoint(signed) => claims.push(signed.checkpoint.claim(&domain, from, signed.signature)),
            // The proof of the initial state has already been verified.
            Message::Stable(proof) if self.config.is_initial_checkpoint(proof) => {}
            Message::Stable(proof) => proof.claims(&domain, claims),
            Message::Evidence(evidence) if self.accuser.is_obsolete(evidence) => {}
            Message::Evidence(evidence) => claims.extend(evidence.claims(self.config.cluster)),
            // These messages are either authenticated by hash or plain requests.
            Message::Fetch(_) | Message::Blocks(_) | Message::FetchChunk(_) | Message::Chunk(_) => {}
            Message::Probe(_) | Message::Later { .. } | Message::Epoch(_) => {}
        }
    }

    fn list_vote_claims(&self, domain: &Domain, voter: NodeId, vote: &Vote, claims: &mut Vec<SignatureCheck>) {
        if self.is_vote_useful(vote) {
            let covers_view = self.on(Rule::HotStuffCertificateNamesView);
            let statement = message::vote_statement(domain, vote.view, &vote.block, covers_view);
            claims.push(SignatureCheck { by: Identity::Node(voter), statement, signature: vote.signature });
        }
    }

    fn list_qc_claims(&self, domain: &Domain, qc: &Arc<QuorumCertificate>, claims: &mut Vec<SignatureCheck>) {
        if self.on(Rule::HotStuffVerifyCertificates) {
            let covers_view = self.on(Rule::HotStuffCertificateNamesView);
            let statement = message::vote_statement(domain, qc.view, &qc.block, covers_view);
            qc.certificate.claims(|_| statement.clone(), claims);
        }
    }

    fn list_tc_claims(&self, domain: &Domain, tc: Option<&Arc<TimeoutCertificate>>, claims: &mut Vec<SignatureCheck>) {
        if self.on(Rule::HotStuffVerifyCertificates)
            && let Some(tc) = tc
        {
            let statement = |voter| message::timeout_statement(domain, tc.view, tc.high_qc_view_of(voter));
            tc.certificate.claims(statement, claims);
        }
    }

    /// Whether a standalone QC is too old to have any effect, now or later.
    fn is_qc_obsolete(&self, qc: &QuorumCertificate) -> bool {
        qc.view <= self.committed.view.min(self.high_qc.view)
    }

    /// Whether this vote is still useful, i.e. its view is above that of the highest QC.
    pub(super) fn is_vote_useful(&self, vote: &Vote) -> bool {
        vote.view > self.high_qc.view
    }

    /// Handles a peer's verified message, unless `ignore_reason` rejects it.
    pub(super) fn receive(&mut self, now: Now, from: NodeId, message: Message, out: &mut Effects) {
        if let Some(reason) = self.ignore_reason(from, &message) {
            return Self::ignore(from, reason, out);
        }
        if self.has_ended() && message.is_consensus() {
            return self.reply_with_final_qc(now, from, &message, out);
        }
        self.scan_for_evidence(from, &message);
        self.record_message_from(from);
        match message {
            Message::Proposal(proposal) => self.on_proposal(now, from, &proposal, out),
            Message::Vote(vote) => self.on_vote(now, from, vote, out),
            // The signatures of a stale QC were not verified, so it must not be used.
            Message::Certificate(qc) if self.is_qc_obsolete(&qc) => {}
            Message::Certificate(qc) => self.on_certificate(now, &qc, from, out),
            Message::Timeout(timeout) => self.on_timeout(now, from, *timeout, out),
            Message::TimeoutCertificate(tc) => self.learn_timeout_certificate(now, &tc, out),
            Message::Fetch(fetch) => self.on_fetch(now, from, &fetch, out),
            Message::Blocks(blocks) => self.on_fetch_response(now, from, &blocks, out),
            Message::Checkpoint(signed) => self.on_checkpoint_vote(from, &signed, out),
            Message::Stable(proof) => self.on_checkpoint_certificate(from, *proof, out),
            Message::FetchChunk(fetch) => self.on_fetch_chunk(now, from, &fetch, out),
            Message::Chunk(chunk) => self.on_chunk(now, from, &chunk, out),
            Message::Evidence(evidence) => drop(self.accuser.on_evidence(from, evidence, out)),
            Message::Probe(probe) => self.on_probe(now, from, probe, out),
            // Already rejected by `is_well_formed`.
            Message::Later { .. } | Message::Epoch(_) => {}
        }
    }

    /// The reason to ignore this message regardless of its signatures, if any. A rejection is permanent.
    fn ignore_reason(&self, from: NodeId, message: &Message) -> Option<IgnoreReason> {
        // The signers of the initial state may supply it without being voters.
        let supplies_state = matches!(message, Message::Chunk(_)) && self.can_supply_initial_state(from);
        let may_send = self.quorum.is_voter(from) || supplies_state;
        if from == self.kernel.id || !may_send {
            return Some(IgnoreReason::NotAVoter);
        }
        if let Message::Proposal(proposal) = message
            && self.leader_of(proposal.block.view()) != Some(from)
        {
            return Some(IgnoreReason::NotTheLeader);
        }
        if !self.is_well_formed(message) {
            return Some(IgnoreReason::Malformed);
        }
        None
    }

    /// Whether the message is well formed, i.e. an honest replica could have sent it.
    fn is_well_formed(&self, message: &Message) -> bool {
        match message {
            Message::Proposal(proposal) => {
                let block = &proposal.block;
                self.is_valid_block(block)
                    && self.is_valid_batch(block)
                    && self.proves_view(block.view(), block.justify(), proposal.entered_by.as_ref())
                    && self.is_safe_to_extend(block.justify(), proposal.entered_by.as_ref())
            }
            Message::Vote(vote) => message::is_valid_view(vote.view),
            Message::Certificate(qc) => self.is_valid_qc(qc),
            Message::Timeout(timeout) => {
                let Timeout { view, high, entered_by, vote, .. } = &**timeout;
                let is_valid_vote = |vote: &Vote| message::is_valid_view(vote.view) && vote.view <= *view;
                message::is_valid_view(*view)
                    && self.is_valid_qc(high)
                    && high.view < *view
                    && vote.as_ref().is_none_or(is_valid_vote)
                    && self.proves_view(*view, high, entered_by.as_ref())
            }
            Message::TimeoutCertificate(tc) => self.is_valid_tc(tc),
            Message::Blocks(blocks) => {
                blocks.len() <= self.config.settings.max_blocks_per_answer as usize
                    && blocks.iter().all(|block| self.is_valid_block(block))
            }
            Message::Checkpoint(_)
            | Message::Stable(_)
            | Message::Fetch(_)
            | Message::FetchChunk(_)
            | Message::Chunk(_)
            | Message::Probe(_)
            | Message::Evidence(_) => true,
            Message::Later { .. } | Message::Epoch(_) => false,
        }
    }

    fn is_valid_qc(&self, qc: &QuorumCertificate) -> bool {
        is_well_formed_qc(qc, self.genesis_hash, &self.quorum, self.on(Rule::HotStuffDistinctSigners))
    }

    fn is_valid_tc(&self, tc: &TimeoutCertificate) -> bool {
        tc.is_well_formed(&self.quorum, self.on(Rule::HotStuffDistinctSigners))
    }

    fn is_valid_block(&self, block: &Block) -> bool {
        let justify = block.justify();
        message::is_valid_view(block.view()) && justify.view < block.view() && self.is_valid_qc(justify)
    }

    /// Whether the batch is well formed and within the size limits.
    fn is_valid_batch(&self, block: &Block) -> bool {
        let settings = &self.config.settings;
        block.batch().is_valid(settings.max_batch_requests, settings.max_batch_bytes)
    }

    /// Whether the certificates prove that the view before `view` has ended.
    fn proves_view(
        &self,
        view: Term,
        high_qc: &QuorumCertificate,
        entered_by: Option<&Arc<TimeoutCertificate>>,
    ) -> bool {
        if !self.on(Rule::HotStuffTimeoutCertificates) {
            return true;
        }
        match entered_by {
            None => high_qc.view.next() == view,
            Some(tc) => self.is_valid_tc(tc) && tc.view.next() == view,
        }
    }

    /// Whether `justify` is at least as high as every QC reported in the TC (DiemBFT v4, "safe to extend").
    fn is_safe_to_extend(&self, justify: &QuorumCertificate, entered_by: Option<&Arc<TimeoutCertificate>>) -> bool {
        let highest_reported = entered_by.map_or(Term(0), |tc| tc.highest_qc_view());
        justify.view >= highest_reported || !self.on(Rule::HotStuffTimeoutCertificates)
    }
}
