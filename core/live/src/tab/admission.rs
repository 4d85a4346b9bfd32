//! Manages a tab's membership in a room: admission, rejection and retirement.

use bytes::Bytes;
use quorumscope_core::membership::Membership;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{MonoTime, TimeDelta};

use super::{Due, Failure, Problem, Tab, TabProtocol};
use crate::endpoint::Event;
use crate::frame::RelayRejection;
use crate::message::{Admission, Bulletin, Message, Rejection, sanitize_name};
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
    pub(super) bulletin: Option<(Bytes, Bulletin)>,
    /// The question and the choice of the user's prediction, and whether the host has counted it.
    pub(super) prediction: Option<(u64, u8, bool)>,
    /// The display name chosen by the user. Kept when the tab gets a new ID.
    name: Option<String>,
    repeats: MonoTime,
}

impl AdmissionState {
    pub(super) fn new(now: MonoTime) -> Self {
        let (rejection, bulletin, prediction, name) = (None, None, None, None);
        Self { rejection, was_rolled_back: false, last_contact: now, bulletin, prediction, name, repeats: now }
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
                self.admission.rejection.take_if(|problem| problem.is_relay_problem());
                self.member.on_registered(now);
            }
            Event::Rejected(rejection) => self.on_relay_rejection(rejection),
            Event::Seen(by, mark)
                if self.running.is_some()
                    && self.member.trusts_rollback_claim(&by)
                    && !self.journal.was_written(mark) =>
            {
                self.admission.was_rolled_back = true;
                self.retire();
            }
            Event::Broadcast(bytes) => self.on_bulletin(bytes),
            Event::Message(Credential::Host(_), Message::Granted(admission)) => self.on_granted(*admission),
            Event::Message(Credential::Host(_), Message::Rejected(rejection)) => self.on_rejection(rejection),
            Event::Message(Credential::Host(_), Message::Counted { question, choice }) => {
                if self.admission.prediction == Some((question, choice, false)) {
                    self.admission.prediction = Some((question, choice, true));
                }
            }
            Event::Message(from, message) => return Some((from, message)),
            Event::Seen(..) | Event::Gone(_) => {}
        }
        None
    }

    pub(super) fn on_closed(&mut self) {
        if self.member.endpoint.is_registered() {
            self.admission.last_contact = self.clock.mono;
        }
        self.member.endpoint.on_closed();
    }

    pub(super) fn on_name(&mut self, name: &str) {
        (self.admission.name, self.admission.repeats) = (Some(sanitize_name(name)), self.clock.mono);
    }

    pub(super) fn on_predict(&mut self, choice: u8) {
        let slide = self.admission.bulletin.as_ref().and_then(|(_, bulletin)| bulletin.slide.as_ref());
        if let Some((question, _)) = slide.filter(|(_, slide)| slide.asks && usize::from(choice) < slide.choices.len())
        {
            (self.admission.prediction, self.admission.repeats) = (Some((*question, choice, false)), self.clock.mono);
        }
    }

    pub(super) fn on_leave(&mut self) {
        self.member.endpoint.send(self.clock.mono, Address::Host, &Message::Leave);
        self.retire();
        (self.admission.rejection, self.member.applies) = (Some(Problem::Left), None);
    }

    /// Resends the name and the prediction if the host has not confirmed them.
    pub(super) fn resend_pending(&mut self) {
        let now = self.clock.mono;
        if now < self.admission.repeats {
            return;
        }
        self.admission.repeats = now + RESEND_INTERVAL;
        let known = self.member.rights().map(|rights| self.name_of(rights.node).unwrap_or_default());
        if let Some(name) = self.admission.name.clone().filter(|name| known.is_some_and(|known| known != *name)) {
            self.member.endpoint.send(now, Address::Host, &Message::Name(name));
        }
        let asked = self.admission.bulletin.as_ref().and_then(|(_, bulletin)| bulletin.slide.as_ref());
        if let Some((question, choice, false)) = self.admission.prediction
            && asked.is_some_and(|(asked, slide)| *asked == question && slide.asks)
        {
            let (secret, ballot) = (self.member.secret, self.journal.name());
            self.member.endpoint.send(now, Address::Host, &Message::Predict { secret, ballot, question, choice });
        }
    }

    /// Accepts the first grant, or an upgrade to voting rights. Nothing is sent under it until the checkpoint is
    /// durable.
    fn on_granted(&mut self, admission: Admission) {
        if admission.terms.protocol != P::KIND {
            self.admission.rejection = Some(Problem::OtherProtocol);
            self.member.applies = None;
            return;
        }
        let (key, rights) = (self.member.endpoint.key.clone(), admission.grant.rights);
        let is_better = match self.member.rights() {
            Some(own) => (own.cluster, own.node) == (rights.cluster, rights.node) && rights.may_vote && !own.may_vote,
            None => self.member.applies.is_some() && P::configure(&admission, &key).is_some(),
        };
        if !is_better || rights.key != key.public() {
            return;
        }
        let first = Membership::of(admission.terms.first_voters.clone());
        self.member.set_admission(key, Some(admission));
        (self.due, self.admission.rejection) = (Some(Due::Checkpoint), None);
        if self.running.is_none() {
            self.run(DiskImage::formatted(rights.cluster, rights.node, first));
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
                (self.admission.rejection, self.member.applies) = (Some(Problem::Removed), None);
            }
            Rejection::Expired if !is_node => {
                (self.admission.rejection, self.member.applies) = (Some(Problem::Expired), None)
            }
            Rejection::Full { is_class } if !is_node => {
                self.admission.rejection = Some(if is_class { Problem::ClassFull } else { Problem::Full });
                self.member.applies = Some(self.clock.mono + REAPPLY_DELAY);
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

    fn on_bulletin(&mut self, bytes: Bytes) {
        let known = self.admission.bulletin.as_ref();
        if known.is_none_or(|(known, _)| *known != bytes)
            && let Some(bulletin) = Bulletin::verify(&bytes, &self.member.endpoint.room)
            && known.is_none_or(|(_, known)| bulletin.number > known.number)
        {
            self.admission.bulletin = Some((bytes, bulletin));
        }
    }

    /// Gives up the ID and applies for a new one with a new key. Retirement is written as a frame, so that a fenced tab
    /// cannot retire its successor's node.
    fn retire(&mut self) {
        let name = self.member.rights().and_then(|rights| self.name_of(rights.node));
        self.admission.name = self.admission.name.take().or(name);
        let open: Vec<u64> =
            self.running.take().map(|running| P::client(&running.local).tags().copied().collect()).unwrap_or_default();
        self.outcomes.extend(open.into_iter().map(|tag| (tag, Err(Failure::Unknown))));
        let key = Key::new(self.member.endpoint.entropy.bytes());
        self.member.set_admission(key, None);
        self.traffic.clear();
        self.due = Some(Due::Retired);
    }
}
