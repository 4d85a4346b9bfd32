//! What does a replica do about evidence?
//!
//! A replica passes every verified statement to a [`Watch`], and accepts verified evidence from peers. It keeps one
//! piece of evidence per culprit. It broadcasts that piece and asks the protocol to order it, and repeats both until
//! the cluster has decided. After that it ignores further evidence against the culprit.
//!
//! **Bounds.** One watch per domain, with [`REMEMBERED`] attestations per peer. One piece of evidence per voter, no
//! longer than a request. One message per peer, pause and piece. Repeated evidence costs no verification.
//!
//! **Obsolete messages are not verified for evidence**, because a flood of them would cost verification time. Such a
//! message could contradict an earlier one. But a node that lies to two sides leaves both statements in certificates,
//! and replicas verify those wherever they matter (view changes, commit proofs, stop statements). One honest replica
//! with both attestations is enough, because it tells the others.
//!
//! Left out: what a decision changes (`machine`, and in the hybrid the switch).

use std::sync::Arc;

use super::attestation::Signed;
use super::event::Event;
use super::{Conviction, Evidence, Watch, decided};
use crate::crypto::{Domain, Hash256, Signer};
use crate::protocol::Effects;
use crate::replica::Bundle;
use crate::replica::signed::hotstuff::Header;
use crate::types::{Mono, NodeId, Span};

/// Attestations of each peer that a watch remembers: those of a whole pipeline, more than once.
const REMEMBERED: usize = 256;

/// A piece of evidence that is not decided yet.
#[derive(Clone, Debug)]
struct Held {
    evidence: Arc<Evidence>,
    conviction: Conviction,
    /// Who passed it on; `None` where it was found here.
    from: Option<NodeId>,
    request: Option<Arc<Bundle>>,
    is_noted: bool,
}

/// What a replica knows of lies.
#[derive(Clone, Debug)]
pub(crate) struct Accuser {
    is_on: bool,
    cluster: u64,
    me: NodeId,
    /// A longer piece could not be asked for.
    longest: u32,
    pause: Span,
    watches: Vec<Watch>,
    held: Vec<Held>,
    convicted: Vec<Conviction>,
    say_at: Option<Mono>,
}

impl Accuser {
    /// Listens to what is said in these domains, where it is on.
    pub(crate) fn new(is_on: bool, me: NodeId, domains: &[Domain], longest: u32, pause: Span) -> Self {
        let cluster = domains.first().map_or(0, |domain| domain.cluster);
        let (watches, held, convicted) = (Vec::new(), Vec::new(), Vec::new());
        let mut accuser = Self { is_on, cluster, me, longest, pause, watches, held, convicted, say_at: None };
        accuser.listen_in(domains);
        accuser
    }

    /// From now on it listens in these domains, and forgets what was said in others.
    pub(crate) fn listen_in(&mut self, domains: &[Domain]) {
        let watch = |domain: &Domain| Watch::new(*domain, REMEMBERED);
        self.watches = if self.is_on { domains.iter().map(watch).collect() } else { Vec::new() };
    }

    /// Goes on with the evidence and the verdicts of the one before it.
    pub(crate) fn succeed(&mut self, before: &Self) {
        self.held.clone_from(&before.held);
        self.convicted.clone_from(&before.convicted);
        self.say_at = before.say_at;
    }

    /// Whether it listens at all.
    pub(crate) fn is_on(&self) -> bool {
        self.is_on
    }

    /// Takes the verified attestations that `said` hands out; `place` is that of their domain.
    pub(crate) fn listen(&mut self, place: usize, said: impl FnOnce(&mut dyn FnMut(NodeId, Signed))) {
        let Some(watch) = self.watches.get_mut(place) else { return };
        let mut found = Vec::new();
        said(&mut |by, signed| found.extend(watch.hear(by, signed)));
        for evidence in found {
            self.hold(Arc::new(evidence), None);
        }
    }

    /// Takes a block that was proposed, before the votes for it.
    pub(crate) fn show(&mut self, place: usize, hash: Hash256, header: Header) {
        if let Some(watch) = self.watches.get_mut(place) {
            watch.show_as(hash, header);
        }
    }

    /// Whether evidence against this one is of no use: its signatures need no look. What is known stays known.
    pub(crate) fn is_moot(&self, evidence: &Evidence) -> bool {
        let culprit = evidence.culprit();
        let is_held = || self.held.iter().any(|held| held.conviction.culprit == culprit);
        !self.is_on || culprit == self.me || is_held() || self.has_convicted(culprit)
    }

    /// Accepts evidence from a peer. The caller has verified its signatures, unless it is moot. Returns false if it
    /// proves no offence, which shows that the sender lies.
    pub(crate) fn take<M, H, E: From<Event>>(
        &mut self,
        from: NodeId,
        evidence: Arc<Evidence>,
        out: &mut Effects<M, H, E>,
    ) -> bool {
        if self.is_moot(&evidence) {
            return true;
        }
        let convicts = evidence.verified().is_ok();
        if convicts {
            self.hold(evidence, Some(from));
        } else {
            out.note(|| Event::Unfounded { from }.into());
        }
        convicts
    }

    fn hold(&mut self, evidence: Arc<Evidence>, from: Option<NodeId>) {
        let is_short = evidence.encode().len() + 64 <= self.longest as usize;
        if let Ok(conviction) = evidence.verified()
            && is_short
            && !self.is_moot(&evidence)
        {
            self.held.push(Held { evidence, conviction, from, request: None, is_noted: false });
            self.say_at = Some(Mono(0));
        }
    }

    /// What is to be said now, if anything: pieces for all peers, and requests for the protocol.
    pub(crate) fn due<M, H, E: From<Event>>(
        &mut self,
        now: Mono,
        signer: Option<&dyn Signer>,
        out: &mut Effects<M, H, E>,
    ) -> Vec<(Arc<Evidence>, Arc<Bundle>)> {
        if self.say_at.is_none_or(|at| at > now) {
            return Vec::new();
        }
        self.say_at = (!self.held.is_empty()).then(|| now + self.pause);
        let Some(signer) = signer else { return Vec::new() };
        let mut said = Vec::new();
        for held in &mut self.held {
            let Held { evidence, conviction, from, request, is_noted } = held;
            if !std::mem::replace(is_noted, true) {
                let conviction = *conviction;
                out.note(|| match *from {
                    None => Event::Found(conviction).into(),
                    Some(from) => Event::Heard { from, conviction }.into(),
                });
            }
            let ask = || Arc::new(decided::ask(self.cluster, self.me, evidence, signer));
            said.push((Arc::clone(evidence), Arc::clone(request.get_or_insert_with(ask))));
        }
        said
    }

    /// Says it again at once.
    pub(crate) fn hurry(&mut self, now: Mono) {
        if !self.held.is_empty() {
            self.say_at = Some(now);
        }
    }

    /// When it has to say something again.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.say_at
    }

    /// Whom the evidence is against that is not decided yet, and in which instance it was said.
    pub(crate) fn open(&self) -> impl Iterator<Item = &Conviction> {
        self.held.iter().map(|held| &held.conviction)
    }

    /// All that the cluster has decided, as the state machine says it. Returns what is new.
    pub(crate) fn decided<M, H, E: From<Event>>(
        &mut self,
        convictions: &[Conviction],
        out: &mut Effects<M, H, E>,
    ) -> Vec<Conviction> {
        let is_new = |conviction: &&Conviction| !self.has_convicted(conviction.culprit);
        let new: Vec<Conviction> = convictions.iter().filter(is_new).copied().collect();
        for conviction in &new {
            out.note(|| Event::Convicted(*conviction).into());
        }
        self.convicted.extend(&new);
        let convicted = &self.convicted;
        let is_open = |held: &Held| convicted.iter().all(|known| known.culprit != held.conviction.culprit);
        self.held.retain(is_open);
        if self.held.is_empty() {
            self.say_at = None;
        }
        new
    }

    fn has_convicted(&self, node: NodeId) -> bool {
        self.convicted.iter().any(|known| known.culprit == node)
    }

    /// Who was convicted, in the order of the log.
    pub(crate) fn convictions(&self) -> &[Conviction] {
        &self.convicted
    }
}
