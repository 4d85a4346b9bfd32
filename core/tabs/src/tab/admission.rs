//! Manages a tab's membership in a room: admission, rejection and retirement.

use bytes::Bytes;
use quorumscope_core::membership::Membership;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{MonoTime, TimeDelta};

use super::{Failure, PendingFrame, Problem, Tab, TabProtocol};
use crate::channel::JournalMark;
use crate::endpoint::Event;
use crate::frame::RelayRejection;
use crate::message::{Admission, Bulletin, Message, Rejection, Slide, sanitize_name};
use crate::trust::{Address, Credential, Key};

/// The delay before reapplying to a full room.
const REAPPLY_DELAY: TimeDelta = TimeDelta::from_secs(20);

/// The interval at which a name or prediction is resent until the host confirms it.
const RESEND_INTERVAL: TimeDelta = TimeDelta::from_secs(1);

/// A tab's in-memory membership state.
pub(super) struct AdmissionState {
    /// The last rejection by the relay or the host.
    pub(super) rejection: Option<Problem>,
    /// Whether a peer has shown that the store was rolled back.
    pub(super) was_rolled_back: bool,
    /// The time of the latest connect, disconnect or message from the host.
    pub(super) last_contact: MonoTime,
    /// The host's latest bulletin, both as received and decoded.
    bulletin: Option<(Bytes, Bulletin)>,
    pub(super) prediction: Option<Prediction>,
    /// The display name chosen by the user. Kept when the tab gets a new ID.
    name: Option<String>,
    /// When the name and the prediction are next sent, if the host has not confirmed them.
    resend_at: MonoTime,
}

/// The user's answer to a slide's question.
#[derive(Clone, Copy)]
pub(super) struct Prediction {
    pub(super) question: u64,
    pub(super) choice: u8,
    /// Whether the host has confirmed the prediction.
    pub(super) is_counted: bool,
}

impl AdmissionState {
    pub(super) fn new(now: MonoTime) -> Self {
        Self {
            rejection: None,
            was_rolled_back: false,
            last_contact: now,
            bulletin: None,
            prediction: None,
            name: None,
            resend_at: now,
        }
    }

    /// The presenter's slide, and the number of its question.
    pub(super) fn slide(&self) -> Option<&(u64, Slide)> {
        let (_, bulletin) = self.bulletin.as_ref()?;
        bulletin.slide.as_ref()
    }
}

#[expect(private_bounds, reason = "only this crate adapts protocols to tabs")]
impl<P: TabProtocol> Tab<P> {
    /// Handles membership events. Returns any other message, which is meant for the node.
    pub(super) fn on_admission_event(&mut self, event: Event) -> Option<(Credential, Message)> {
        let now = self.clock.mono;
        if matches!(event, Event::Registered | Event::Message(Credential::Host(_), _)) {
            self.admission.last_contact = now;
        }
        match event {
            Event::Registered => {
                if self.admission.rejection.is_some_and(Problem::is_relay_problem) {
                    self.admission.rejection = None;
                }
                self.member.on_registered(now);
            }
            Event::Rejected(rejection) => self.on_relay_rejection(rejection),
            Event::KnownMark(peer, mark) => self.check_rollback(&peer, mark),
            Event::Broadcast(bytes) => self.on_bulletin(bytes),
            Event::Message(Credential::Host(_), Message::Granted(admission)) => self.on_granted(*admission),
            Event::Message(Credential::Host(_), Message::Rejected(rejection)) => self.on_rejection(rejection),
            Event::Message(Credential::Host(_), Message::Counted { question, choice }) => {
                if let Some(prediction) = &mut self.admission.prediction
                    && prediction.question == question
                    && prediction.choice == choice
                {
                    prediction.is_counted = true;
                }
            }
            Event::Message(from, message) => return Some((from, message)),
            Event::Disconnected(_) => {}
        }
        None
    }

    /// Retires the node if a trusted peer knows of a frame that this store does not have.
    fn check_rollback(&mut self, peer: &Credential, mark: JournalMark) {
        if self.running.is_some() && self.member.trusts_rollback_claim(peer) && !self.journal.was_written(mark) {
            self.admission.was_rolled_back = true;
            self.retire();
        }
    }

    pub(super) fn on_closed(&mut self) {
        if self.member.endpoint.is_registered() {
            self.admission.last_contact = self.clock.mono;
        }
        self.member.endpoint.on_closed();
    }

    pub(super) fn on_name(&mut self, name: &str) {
        self.admission.name = Some(sanitize_name(name));
        self.admission.resend_at = self.clock.mono;
    }

    pub(super) fn on_predict(&mut self, choice: u8) {
        if let Some((question, slide)) = self.admission.slide()
            && slide.accepts_choice(choice)
        {
            self.admission.prediction = Some(Prediction { question: *question, choice, is_counted: false });
            self.admission.resend_at = self.clock.mono;
        }
    }

    pub(super) fn on_leave(&mut self) {
        self.member.endpoint.send(self.clock.mono, Address::Host, &Message::Leave);
        self.retire();
        self.admission.rejection = Some(Problem::Left);
        self.member.apply_at = None;
    }

    /// Resends the name and the prediction if the host has not confirmed them.
    pub(super) fn resend_unconfirmed(&mut self) {
        let now = self.clock.mono;
        if now < self.admission.resend_at {
            return;
        }
        self.admission.resend_at = now + RESEND_INTERVAL;

        if let Some(rights) = self.member.rights()
            && let Some(name) = &self.admission.name
            && self.display_name_of(rights.node).unwrap_or_default() != *name
        {
            self.member.endpoint.send(now, Address::Host, &Message::Name(name.clone()));
        }

        if let Some(Prediction { question, choice, is_counted: false }) = self.admission.prediction
            && let Some((current_question, slide)) = self.admission.slide()
            && *current_question == question
            && slide.asks
        {
            let secret = self.member.secret;
            let ballot = self.journal.store_id();
            self.member.endpoint.send(now, Address::Host, &Message::Predict { secret, ballot, question, choice });
        }
    }

    /// Accepts the first grant, or an upgrade to voting rights. Nothing is sent under it until the checkpoint is
    /// durable.
    fn on_granted(&mut self, admission: Admission) {
        if admission.params.protocol != P::KIND {
            self.admission.rejection = Some(Problem::OtherProtocol);
            self.member.apply_at = None;
            return;
        }

        let key = self.member.endpoint.key.clone();
        let rights = admission.grant.rights;
        let is_acceptable = match self.member.rights() {
            Some(current) => {
                let is_same_node = current.cluster == rights.cluster && current.node == rights.node;
                is_same_node && rights.may_vote && !current.may_vote
            }
            None => self.member.apply_at.is_some() && P::configure(&admission, &key).is_some(),
        };
        if !is_acceptable || rights.key != key.public() {
            return;
        }

        let initial_members = Membership::from_voters(admission.params.first_voters.clone());
        self.member.set_admission(key, Some(admission));
        self.pending_frame = Some(PendingFrame::Checkpoint);
        self.admission.rejection = None;
        if self.running.is_none() {
            self.start_node(DiskImage::formatted(rights.cluster, rights.node, initial_members));
        }
    }

    fn on_rejection(&mut self, rejection: Rejection) {
        let is_node = self.running.is_some();
        match rejection {
            Rejection::Unknown if is_node => self.retire(),
            Rejection::NewRound { secret } if is_node => {
                self.member.secret = secret;
                self.retire();
            }
            Rejection::Removed if is_node => {
                self.retire();
                self.admission.rejection = Some(Problem::Removed);
                self.member.apply_at = None;
            }
            Rejection::Expired if !is_node => {
                self.admission.rejection = Some(Problem::Expired);
                self.member.apply_at = None;
            }
            Rejection::Full { is_class } if !is_node => {
                self.admission.rejection = Some(if is_class { Problem::ClassFull } else { Problem::Full });
                self.member.apply_at = Some(self.clock.mono + REAPPLY_DELAY);
            }
            Rejection::NoLeader if !is_node => self.admission.rejection = Some(Problem::NoLeader),
            // The rejection refers to the tab's previous identity, so ignore it.
            Rejection::Unknown
            | Rejection::NewRound { .. }
            | Rejection::Removed
            | Rejection::Expired
            | Rejection::Full { .. }
            | Rejection::NoLeader => {}
        }
    }

    fn on_relay_rejection(&mut self, rejection: RelayRejection) {
        let problem = match rejection {
            RelayRejection::Malformed => Problem::OtherVersion,
            RelayRejection::NotAdmitted => Problem::NoRoom,
            RelayRejection::Full => Problem::RelayFull,
            RelayRejection::Replaced => Problem::Copy,
            RelayRejection::TooFast | RelayRejection::TooSlow | RelayRejection::Stopping => return,
        };
        self.admission.rejection = Some(problem);
    }

    /// Adopts a bulletin if the host has signed it and it is newer than the current one.
    fn on_bulletin(&mut self, bytes: Bytes) {
        // The host repeats its bulletin, which needs no second verification.
        let current = self.admission.bulletin.as_ref();
        if current.is_some_and(|(current_bytes, _)| *current_bytes == bytes) {
            return;
        }
        let Some(bulletin) = Bulletin::verify(&bytes, &self.member.endpoint.room) else { return };
        if current.is_none_or(|(_, current)| bulletin.number > current.number) {
            self.admission.bulletin = Some((bytes, bulletin));
        }
    }

    /// Gives up the ID and applies for a new one with a new key. Retirement is written as a frame, so that a fenced tab
    /// cannot retire its successor's node.
    fn retire(&mut self) {
        if self.admission.name.is_none()
            && let Some(rights) = self.member.rights()
        {
            self.admission.name = self.display_name_of(rights.node);
        }
        if let Some(running) = self.running.take() {
            for &number in P::client(&running.local).tags() {
                self.outcomes.push((number, Err(Failure::Unknown)));
            }
        }

        let key = Key::new(self.member.endpoint.entropy.bytes());
        self.member.set_admission(key, None);
        self.traffic.clear();
        self.pending_frame = Some(PendingFrame::Retired);
    }
}
