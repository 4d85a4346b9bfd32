//! Collects evidence, broadcasts it and submits it for ordering.
//!
//! A replica passes every verified statement to a [`Watch`], and accepts verified evidence from peers. It keeps one
//! piece of evidence per culprit. It periodically broadcasts that evidence and submits it as a request until the
//! conviction is committed. After that, it ignores further evidence against the culprit.
//!
//! **Bounds.** There is one watch per domain, with [`WATCH_CAPACITY`] attestations per peer. There is at most one piece
//! of evidence per voter, which must fit in a request. Each piece is sent to each peer once per `broadcast_interval`.
//! Duplicate evidence is not verified again.
//!
//! **Obsolete messages are not scanned for evidence**, because a flood of them would waste time on signature
//! verification. Such a message could conflict with an earlier one. However, a node that equivocates leaves both
//! statements in certificates, and replicas verify those wherever they matter (view changes, commit certificates, stop
//! statements). One honest replica with both attestations is enough, because it broadcasts the evidence.
//!
//! The consequences of a conviction are handled elsewhere: in `machine`, and by the hybrid protocol's switch.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Hash256, Signer};
use quorumscope_base::protocol::Effects;
use quorumscope_base::types::{MonoTime, NodeId, TimeDelta};
use quorumscope_base::usage::BufferUsage;

use super::attestation::SignedAttestation;
use super::event::Event;
use super::{Conviction, Evidence, Watch, submission};
use crate::Bundle;
use crate::signed::hotstuff::Header;

/// The number of attestations that a watch keeps per peer, enough for several full pipelines.
const WATCH_CAPACITY: usize = 256;

/// The space that a request needs in addition to its evidence, in bytes.
const REQUEST_OVERHEAD_BYTES: usize = 64;

/// Evidence whose conviction is not committed yet.
#[derive(Clone, Debug)]
struct PendingEvidence {
    evidence: Arc<Evidence>,
    conviction: Conviction,
    /// The peer that sent it; `None` if this replica found it.
    from: Option<NodeId>,
    request: Option<Arc<Bundle>>,
    is_reported: bool,
}

/// A replica's evidence and the known convictions.
#[derive(Clone, Debug)]
pub struct Accuser {
    is_enabled: bool,
    cluster: u64,
    this_node: NodeId,
    /// The size limit of a request, in bytes. Longer evidence cannot be submitted.
    max_request_bytes: u32,
    broadcast_interval: TimeDelta,
    watches: Vec<Watch>,
    pending: Vec<PendingEvidence>,
    convictions: Vec<Conviction>,
    broadcast_at: Option<MonoTime>,
}

impl Accuser {
    /// An accuser that watches these domains if `is_enabled`. It repeats its broadcasts every `broadcast_interval`.
    pub fn new(
        is_enabled: bool,
        this_node: NodeId,
        domains: &[Domain],
        max_request_bytes: u32,
        broadcast_interval: TimeDelta,
    ) -> Self {
        let cluster = domains.first().map_or(0, |domain| domain.cluster);
        let mut accuser = Self {
            is_enabled,
            cluster,
            this_node,
            max_request_bytes,
            broadcast_interval,
            watches: Vec::new(),
            pending: Vec::new(),
            convictions: Vec::new(),
            broadcast_at: None,
        };
        accuser.watch_domains(domains);
        accuser
    }

    /// Watches these domains from now on, and forgets all earlier attestations.
    pub fn watch_domains(&mut self, domains: &[Domain]) {
        let watch = |domain: &Domain| Watch::new(*domain, WATCH_CAPACITY);
        self.watches = if self.is_enabled { domains.iter().map(watch).collect() } else { Vec::new() };
    }

    /// Takes over the evidence and convictions of the previous instance.
    pub fn take_over_from(&mut self, previous: &Self) {
        self.pending.clone_from(&previous.pending);
        self.convictions.clone_from(&previous.convictions);
        self.broadcast_at = previous.broadcast_at;
    }

    /// Whether evidence is collected.
    pub fn is_on(&self) -> bool {
        self.is_enabled
    }

    /// Scans the verified attestations that `attestations` yields. `domain_index` is the position of their domain in
    /// `watches`.
    pub fn scan(&mut self, domain_index: usize, attestations: impl FnOnce(&mut dyn FnMut(NodeId, SignedAttestation))) {
        let Some(watch) = self.watches.get_mut(domain_index) else { return };
        let mut new_evidence = Vec::new();
        attestations(&mut |by, signed| {
            if let Some(evidence) = watch.record(by, signed) {
                new_evidence.push(evidence);
            }
        });
        for evidence in new_evidence {
            self.add_pending(Arc::new(evidence), None);
        }
    }

    /// Records a proposed block's header. Call it before the block's votes.
    pub fn record_header(&mut self, domain_index: usize, hash: Hash256, header: Header) {
        if let Some(watch) = self.watches.get_mut(domain_index) {
            watch.record_hashed_header(hash, header);
        }
    }

    /// Whether this evidence would be ignored, so that its signatures need not be verified. Once true, this stays true.
    pub fn is_obsolete(&self, evidence: &Evidence) -> bool {
        let culprit = evidence.culprit();
        !self.is_enabled
            || culprit == self.this_node
            || self.has_evidence_against(culprit)
            || self.has_convicted(culprit)
    }

    /// Handles evidence from a peer. The caller must have verified its signatures, unless `is_obsolete` is true.
    /// Returns false if the evidence proves no offence, which means that the sender is Byzantine.
    pub fn on_evidence<M, H, E: From<Event>>(
        &mut self,
        from: NodeId,
        evidence: Arc<Evidence>,
        out: &mut Effects<M, H, E>,
    ) -> bool {
        if self.is_obsolete(&evidence) {
            return true;
        }
        let is_valid = evidence.to_conviction().is_ok();
        if is_valid {
            self.add_pending(evidence, Some(from));
        } else {
            out.note(|| Event::Unfounded { from }.into());
        }
        is_valid
    }

    fn add_pending(&mut self, evidence: Arc<Evidence>, from: Option<NodeId>) {
        let fits_in_request = evidence.encode().len() + REQUEST_OVERHEAD_BYTES <= self.max_request_bytes as usize;
        if let Ok(conviction) = evidence.to_conviction()
            && fits_in_request
            && !self.is_obsolete(&evidence)
        {
            self.pending.push(PendingEvidence { evidence, conviction, from, request: None, is_reported: false });
            self.broadcast_at = Some(MonoTime(0));
        }
    }

    /// The evidence that is due for broadcast, each piece with the request that submits it.
    pub fn take_due_submissions<M, H, E: From<Event>>(
        &mut self,
        now: MonoTime,
        signer: Option<&dyn Signer>,
        out: &mut Effects<M, H, E>,
    ) -> Vec<(Arc<Evidence>, Arc<Bundle>)> {
        if self.broadcast_at.is_none_or(|broadcast_at| broadcast_at > now) {
            return Vec::new();
        }
        self.broadcast_at = if self.pending.is_empty() { None } else { Some(now + self.broadcast_interval) };
        let Some(signer) = signer else { return Vec::new() };

        let mut submissions = Vec::new();
        for PendingEvidence { evidence, conviction, from, request, is_reported } in &mut self.pending {
            if !*is_reported {
                *is_reported = true;
                let conviction = *conviction;
                out.note(|| match *from {
                    None => Event::Found(conviction).into(),
                    Some(from) => Event::Received { from, conviction }.into(),
                });
            }
            let request = request
                .get_or_insert_with(|| Arc::new(submission::request(self.cluster, self.this_node, evidence, signer)));
            submissions.push((Arc::clone(evidence), Arc::clone(request)));
        }
        submissions
    }

    /// Makes the pending evidence due at once.
    pub fn expedite(&mut self, now: MonoTime) {
        if !self.pending.is_empty() {
            self.broadcast_at = Some(now);
        }
    }

    /// The time of the next broadcast.
    pub fn deadline(&self) -> Option<MonoTime> {
        self.broadcast_at
    }

    /// The size of the largest pending piece of evidence. There is one piece per voter at most.
    pub fn usage(&self) -> BufferUsage {
        let bytes = self.pending.iter().map(|pending| pending.evidence.encode().len() as u64).max().unwrap_or(0);
        BufferUsage { name: "evidence against one voter", bytes, limit_bytes: self.max_request_bytes.into() }
    }

    /// The convictions that the pending evidence would produce.
    pub fn pending_convictions(&self) -> impl Iterator<Item = &Conviction> {
        self.pending.iter().map(|pending| &pending.conviction)
    }

    /// The evidence of an offence in `instance` or a later one whose conviction is not committed yet, if any.
    pub fn evidence_since(&self, instance: u64) -> Option<&Arc<Evidence>> {
        self.pending.iter().find(|pending| pending.conviction.instance >= instance).map(|pending| &pending.evidence)
    }

    /// Records the state machine's list of convictions. Returns the new ones.
    pub fn on_convicted<M, H, E: From<Event>>(
        &mut self,
        convictions: &[Conviction],
        out: &mut Effects<M, H, E>,
    ) -> Vec<Conviction> {
        let new_convictions: Vec<Conviction> =
            convictions.iter().copied().filter(|conviction| !self.has_convicted(conviction.culprit)).collect();
        for conviction in &new_convictions {
            out.note(|| Event::Convicted(*conviction).into());
        }
        self.convictions.extend(&new_convictions);
        self.pending.retain(|pending| {
            let culprit = pending.conviction.culprit;
            self.convictions.iter().all(|conviction| conviction.culprit != culprit)
        });
        if self.pending.is_empty() {
            self.broadcast_at = None;
        }
        new_convictions
    }

    fn has_evidence_against(&self, node: NodeId) -> bool {
        self.pending.iter().any(|pending| pending.conviction.culprit == node)
    }

    fn has_convicted(&self, node: NodeId) -> bool {
        self.convictions.iter().any(|conviction| conviction.culprit == node)
    }

    /// The convictions, in log order.
    pub fn convictions(&self) -> &[Conviction] {
        &self.convictions
    }
}
