//! Membership changes through epochs, with one protocol instance per set of voters.
//!
//! An *epoch* is one instance of the protocol with a fixed set of voters. The epoch number is the `configuration` field
//! of every signature's domain, so a statement is valid in only one epoch. [`Epochs`] runs the instances one after
//! another, for any protocol that implements [`Instance`].
//!
//! The operator signs a membership change request ([`change`]). The epoch ends at the first valid request that is
//! ordered, and executes nothing after it. A quorum of the *old* voters signs the final state and the new voters
//! ([`proof`]). A new instance starts from that state, called its *root*, and takes over the pending requests. A
//! replica that lacks the state fetches it like any lagging replica.
//!
//! The design follows Lamport, Malkhi and Zhou ("Reconfiguring a state machine": stoppable instances), BFT-SMaRt
//! (operator requests are ordered like client requests) and LibraBFT (epochs and epoch change proofs).
//!
//! **Restarts.** The write that executes an epoch's last batch also records the end of the epoch, before the replica
//! acts on it. A single write starts the next epoch with all its initial state. After any crash, the replica is
//! therefore in exactly one epoch and has that epoch's hard state.
//!
//! **Bounds.** A replica keeps one vote per voter, and all past proofs (300 to 400 bytes each with four voters). It
//! does not buffer messages from later epochs.
//!
//! **Caveats.** Keep the old voters and their keys until the new voters have taken over, because the old voters sign
//! the proof and serve the state. A replica that missed a change trusts a proof from voters that have since left. If
//! the keys of more than f of them are later compromised, an attacker can lead that replica into a forged epoch. This
//! is a *long-range attack*; the usual remedy is to give a restarted node a recent proof out of band.
//!
//! Start with `change`, `proof`, `instance` and `message`, then read `end` and `catch_up`.

mod catch_up;
pub mod change;
mod end;
mod envelope;
pub mod event;
pub mod hard;
pub mod instance;
pub mod message;
pub mod proof;

use std::cmp::Ordering;
use std::sync::Arc;

use catch_up::{Announcer, RateLimiter};
pub use change::{ChangeRequest, InvalidChange};
pub use envelope::{Classified, ClassifiedRef, Envelope, EpochStorage};
pub use event::Event;
pub use hard::HardState;
pub use instance::{EpochSettings, Instance};
pub use message::Message;
pub use proof::{EndVote, EpochProof, Root};
use quorumscope_base::crypto::{SignatureCheck, Signer};
use quorumscope_base::internal::require;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{Effect, EffectsOf, Input, Priority, Protocol, Status, TableExtent};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::Rule;
use quorumscope_base::storage::{DiskImage, StoreIdentity};
use quorumscope_base::types::{Incarnation, LogIndex, MonoTime, NodeId, Now, WriteId};
use quorumscope_base::usage::BufferUsage;

use crate::Bundle;
use crate::budget::ResponseBudget;

/// The maximum epoch number. Replicas reject higher epochs. The limit is unreachable in practice, and small enough that
/// the epoch's terms still fit in a `Term`.
pub const MAX_EPOCH: u64 = 1 << 16;

/// A proven epoch that the replica has not started yet.
#[derive(Clone, Debug)]
struct NextEpoch {
    proof: Arc<EpochProof>,
    /// The deadline for reaching the epoch's initial state without a transfer.
    deadline: MonoTime,
}

/// A replica that runs one instance of the protocol `P` per epoch.
#[derive(Clone, Debug)]
pub struct Epochs<P: Instance> {
    id: NodeId,
    /// The settings of the first epoch.
    config: Arc<P::Config>,
    settings: EpochSettings,
    format: Option<Arc<StoreIdentity>>,
    incarnation: Incarnation,
    seed: u64,
    /// The proofs of all epochs so far, in order.
    proofs: Vec<Arc<EpochProof>>,
    members: Membership,
    quorum: ByzantineQuorum,
    /// `None` if the replica is not a voter, or has no key or no store.
    signer: Option<Arc<dyn Signer>>,
    instance: P,

    /// Votes to end this epoch, indexed by position in the voter list.
    votes: Vec<Option<EndVote>>,
    next: Option<NextEpoch>,
    /// Announces this epoch to peers, with retries.
    announcer: Announcer,
    /// The write that began this epoch, until it is durable. Messages that reveal the epoch wait for it: they stop the
    /// peers' announcements, so a replica that then lost the write would stay behind in an idle cluster.
    epoch_write: Option<WriteId>,
    proof_limiter: RateLimiter,
    request_limiter: RateLimiter,
    /// Limits the state that this replica serves once it is retired. Until then, the instance responds.
    budget: ResponseBudget,
}

impl<P: Instance> Protocol for Epochs<P> {
    type Message = P::Message;
    type Hard = P::Hard;
    type Event = P::Event;
    type Detail = P::Detail;
    type Config = P::Config;

    fn recover(config: &P::Config, node: NodeId, image: &DiskImage<P::Hard>, seed: u64, now: Now) -> Self {
        let proofs = image.hard.epoch().proofs.clone();
        let members = if let Some(proof) = proofs.last() {
            proof.members.clone()
        } else if let Some(members) = image.initial_members() {
            members.clone()
        } else {
            Membership::from_voters(P::initial_voters(config).to_vec())
        };

        let settings = P::epoch_settings(config);
        let format = image.format.clone();
        let root = proofs.last().map(|proof| proof.root());
        let epoch_config = P::in_epoch(config, proofs.len() as u64, &members.voters, root);
        let epoch_image = DiskImage { format: identity_with_members(format.as_ref(), &members), ..image.clone() };

        let quorum = ByzantineQuorum::new(&members.voters, false);
        let may_sign = format.is_some() && quorum.is_voter(node);
        Self {
            id: node,
            signer: if may_sign { settings.signers.signer(node) } else { None },
            instance: P::recover(&epoch_config, node, &epoch_image, seed, now),
            votes: vec![None; members.voters.len()],
            announcer: Announcer::new(&members, node, !proofs.is_empty() && format.is_some(), now.mono),
            config: Arc::new(config.clone()),
            budget: ResponseBudget::new(settings.response_bytes),
            settings,
            format,
            incarnation: image.incarnation,
            seed,
            proofs,
            members,
            quorum,
            next: None,
            epoch_write: None,
            proof_limiter: RateLimiter::default(),
            request_limiter: RateLimiter::default(),
        }
    }

    fn step(&mut self, now: Now, input: Input<P::Message>, out: &mut EffectsOf<P>) {
        match input {
            Input::Receive { from, message } => self.receive(now, from, message, out),
            Input::Requests(bundles) => {
                let bundles = self.without_unauthorized(bundles, out);
                if self.signer.is_none() && bundles.iter().any(|bundle| change::has_change(bundle)) {
                    let is_voter = self.quorum.is_voter(self.id);
                    out.note(|| Event::ChangeIgnored { votes: is_voter }.into());
                }
                self.step_instance(now, Input::Requests(bundles), out);
            }
            Input::DeadlineReached => {
                self.announce_if_due(now, out);
                self.step_instance(now, Input::DeadlineReached, out);
            }
            Input::Written(durable) => {
                if self.epoch_write.is_some_and(|write| write <= durable) {
                    self.epoch_write = None;
                }
                self.step_instance(now, Input::Written(durable), out);
            }
            input => self.step_instance(now, input, out),
        }
        self.advance_transition(now, out);
    }

    fn payload_bytes(message: &P::Message) -> u64 {
        P::payload_bytes(message)
    }

    fn priority(message: &P::Message) -> Priority<P::Message> {
        P::priority(message)
    }

    fn next_deadline(&self) -> Option<MonoTime> {
        let next = self.next.as_ref().map(|next| next.deadline);
        [self.instance.next_deadline(), self.announcer.deadline(), next].into_iter().flatten().min()
    }

    fn status(&self) -> Status<P::Detail> {
        self.instance.status()
    }

    fn status_summary(&self) -> Status<P::Detail> {
        self.instance.status_summary()
    }

    fn take_status(&mut self) -> (Status<P::Detail>, TableExtent) {
        self.instance.take_status()
    }

    fn disputed_checkpoint(&self) -> Option<LogIndex> {
        self.instance.disputed_checkpoint().or_else(|| self.disputed_end())
    }

    fn applies_unsynced(&self) -> bool {
        self.instance.applies_unsynced()
    }

    fn may_defer_last_write(&self) -> bool {
        self.instance.may_defer_last_write()
    }

    fn check_invariants(&self) -> Result<(), &'static str> {
        require(self.votes.len() == self.members.voters.len(), "each voter has one vote to end the epoch")?;
        self.instance.check_invariants()
    }

    fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        self.instance.buffers(usage);
    }

    fn claims(&self, from: NodeId, message: &P::Message, claims: &mut Vec<SignatureCheck>) {
        match P::classify_ref(message) {
            ClassifiedRef::Epoch(message) => self.control_message_claims(from, message, claims),
            ClassifiedRef::Unwrapped(message) if self.epoch() == 0 => self.instance.claims(from, message, claims),
            ClassifiedRef::Later(epoch, message) if self.epoch() == epoch => {
                self.instance.claims(from, message, claims)
            }
            // A message from another epoch only triggers catch-up. Its content never reaches the instance.
            ClassifiedRef::Unwrapped(_) | ClassifiedRef::Later(..) => {}
        }
    }

    fn request_claims(&self, bundle: &Bundle, claims: &mut Vec<SignatureCheck>) {
        self.instance.request_claims(bundle, claims);
    }
}

/// Returns a copy of `format` with the membership replaced by `members`.
fn identity_with_members(format: Option<&Arc<StoreIdentity>>, members: &Membership) -> Option<Arc<StoreIdentity>> {
    let format = format?;
    if format.members == *members {
        return Some(Arc::clone(format));
    }
    Some(Arc::new(StoreIdentity { members: members.clone(), ..(**format).clone() }))
}

impl<P: Instance> Epochs<P> {
    /// The current epoch: the number of membership changes so far.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.proofs.len() as u64
    }

    /// The members of the current epoch.
    #[must_use]
    pub fn members(&self) -> &Membership {
        &self.members
    }

    /// The instance of the current epoch.
    #[must_use]
    pub fn instance(&self) -> &P {
        &self.instance
    }

    /// The proofs of all epochs so far, in order.
    #[must_use]
    pub fn proofs(&self) -> &[Arc<EpochProof>] {
        &self.proofs
    }

    fn on(&self, rule: Rule) -> bool {
        P::on(&self.config, rule)
    }

    fn voter_position(&self, voter: NodeId) -> Option<usize> {
        self.quorum.voters().binary_search(&voter).ok()
    }

    fn receive(&mut self, now: Now, from: NodeId, message: P::Message, out: &mut EffectsOf<P>) {
        if self.format.is_none() || from == self.id {
            return;
        }
        match P::classify(message) {
            Classified::Unwrapped(message) => self.receive_from_epoch(now, from, 0, message, out),
            Classified::Later(epoch, message) => self.receive_from_epoch(now, from, epoch, message, out),
            Classified::Epoch(message) => self.on_control_message(now, from, *message, out),
        }
    }

    /// Handles a protocol message of `epoch`.
    fn receive_from_epoch(&mut self, now: Now, from: NodeId, epoch: u64, message: P::Message, out: &mut EffectsOf<P>) {
        match epoch.cmp(&self.epoch()) {
            Ordering::Less => self.send_missing_proofs(now, from, epoch, out),
            Ordering::Equal => {
                self.announcer.confirm(from);
                if let Some(fetch) = P::as_fetch(&message)
                    && !self.quorum.is_voter(self.id)
                {
                    self.serve_chunk_as_retired(now, from, fetch, out);
                } else {
                    self.step_instance(now, Input::Receive { from, message }, out);
                }
            }
            Ordering::Greater => self.request_proofs(now, from, epoch, out),
        }
    }

    /// Passes an input to the current instance, and tags the outgoing messages with the epoch.
    fn step_instance(&mut self, now: Now, input: Input<P::Message>, out: &mut EffectsOf<P>) {
        let earlier_effect_count = out.as_slice().len();
        self.instance.step(now, input, out);
        let epoch = self.epoch();
        if epoch == 0 {
            return;
        }
        for effect in out.iter_mut().skip(earlier_effect_count) {
            if let Effect::Send { message, after, .. } = effect {
                *message = P::in_later_epoch(epoch, message.clone());
                *after = self.epoch_write.max(*after);
            }
        }
    }

    /// Drops membership changes that the operator has not signed.
    fn without_unauthorized(&self, mut bundles: Vec<Arc<Bundle>>, out: &mut EffectsOf<P>) -> Vec<Arc<Bundle>> {
        if !self.on(Rule::EpochChangeByOperatorOnly) {
            return bundles;
        }
        let count_before = bundles.len();
        bundles.retain(|bundle| !change::is_unauthorized(bundle));
        let rejected_count = count_before - bundles.len();
        for _ in 0..rejected_count {
            out.note(|| Event::ChangeRejected.into());
        }
        bundles
    }
}
