//! Manages a tab's membership in a room: admission, rejection and retirement.

use bytes::Bytes;
use quorumscope_core::membership::Membership;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{MonoTime, TimeDelta};

use super::{Due, Failure, Problem, Tab};
use crate::endpoint::Event;
use crate::frame::Refusal;
use crate::message::{Admission, Bulletin, Message, Rejection, tidy};
use crate::trust::{Address, Credential, Key};

/// The delay before reapplying to a full room.
const FULL_FOR: TimeDelta = TimeDelta::from_secs(20);

/// The interval at which a name or prediction is resent until the host confirms it.
const REPEAT_EVERY: TimeDelta = TimeDelta::from_secs(1);

/// A tab's in-memory membership state.
pub(super) struct Place {
    /// The last rejection by the relay or the host.
    pub(super) refusal: Option<Problem>,
    /// Whether a peer has shown that the store was rolled back.
    pub(super) was_rolled_back: bool,
    /// The time of the latest connect, disconnect or message from the host.
    pub(super) heard: MonoTime,
    pub(super) bulletin: Option<(Bytes, Bulletin)>,
    /// The question and the choice of the user's prediction, and whether the host has counted it.
    pub(super) prediction: Option<(u64, u8, bool)>,
    /// The display name chosen by the user. Kept when the tab gets a new ID.
    name: Option<String>,
    repeats: MonoTime,
}

impl Place {
    pub(super) fn new(now: MonoTime) -> Self {
        let (refusal, bulletin, prediction, name) = (None, None, None, None);
        Self { refusal, was_rolled_back: false, heard: now, bulletin, prediction, name, repeats: now }
    }
}

impl Tab {
    /// Handles membership events. Returns any other message, which is meant for the Raft node.
    pub(super) fn on_place(&mut self, event: Event) -> Option<(Credential, Message)> {
        let now = self.clock.mono;
        if matches!(event, Event::Entered | Event::Message(Credential::Host(_), _)) {
            self.place.heard = now;
        }
        match event {
            Event::Entered => {
                self.place.refusal.take_if(|problem| problem.is_of_relay());
                self.member.on_entered(now);
            }
            Event::Refused(refusal) => self.on_refusal(refusal),
            Event::Seen(by, mark)
                if self.running.is_some() && self.member.believes(&by) && !self.journal.has_held(mark) =>
            {
                self.place.was_rolled_back = true;
                self.retire();
            }
            Event::Broadcast(bytes) => self.on_bulletin(bytes),
            Event::Message(Credential::Host(_), Message::Granted(admission)) => self.on_granted(*admission),
            Event::Message(Credential::Host(_), Message::Refused(rejection)) => self.on_rejection(rejection),
            Event::Message(Credential::Host(_), Message::Counted { question, choice }) => {
                if self.place.prediction == Some((question, choice, false)) {
                    self.place.prediction = Some((question, choice, true));
                }
            }
            Event::Message(from, message) => return Some((from, message)),
            Event::Seen(..) | Event::Gone(_) => {}
        }
        None
    }

    pub(super) fn on_closed(&mut self) {
        if self.member.endpoint.is_entered() {
            self.place.heard = self.clock.mono;
        }
        self.member.endpoint.on_closed();
    }

    pub(super) fn on_name(&mut self, name: &str) {
        (self.place.name, self.place.repeats) = (Some(tidy(name)), self.clock.mono);
    }

    pub(super) fn on_predict(&mut self, choice: u8) {
        let slide = self.place.bulletin.as_ref().and_then(|(_, bulletin)| bulletin.slide.as_ref());
        if let Some((question, _)) = slide.filter(|(_, slide)| slide.asks && usize::from(choice) < slide.choices.len())
        {
            (self.place.prediction, self.place.repeats) = (Some((*question, choice, false)), self.clock.mono);
        }
    }

    pub(super) fn on_leave(&mut self) {
        self.member.endpoint.send(self.clock.mono, Address::Host, &Message::Leave);
        self.retire();
        (self.place.refusal, self.member.applies) = (Some(Problem::Left), None);
    }

    /// Resends the name and the prediction if the host has not confirmed them.
    pub(super) fn repeat_wishes(&mut self) {
        let now = self.clock.mono;
        if now < self.place.repeats {
            return;
        }
        self.place.repeats = now + REPEAT_EVERY;
        let known = self.member.rights().map(|rights| self.name_of(rights.node).unwrap_or_default());
        if let Some(name) = self.place.name.clone().filter(|name| known.is_some_and(|known| known != *name)) {
            self.member.endpoint.send(now, Address::Host, &Message::Name(name));
        }
        let asked = self.place.bulletin.as_ref().and_then(|(_, bulletin)| bulletin.slide.as_ref());
        if let Some((question, choice, false)) = self.place.prediction
            && asked.is_some_and(|(asked, slide)| *asked == question && slide.asks)
        {
            let (secret, ballot) = (self.member.secret, self.journal.name());
            self.member.endpoint.send(now, Address::Host, &Message::Predict { secret, ballot, question, choice });
        }
    }

    /// Accepts the first grant, or an upgrade to voting rights. Nothing is sent under it until the checkpoint is
    /// durable.
    fn on_granted(&mut self, admission: Admission) {
        let (key, rights) = (self.member.endpoint.key.clone(), admission.grant.rights);
        let is_better = match self.member.rights() {
            Some(own) => (own.cluster, own.node) == (rights.cluster, rights.node) && rights.may_vote && !own.may_vote,
            None => self.member.applies.is_some() && admission.terms.config().validate().is_ok(),
        };
        if !is_better || rights.key != key.public() {
            return;
        }
        let first = Membership::of(admission.terms.first_voters.clone());
        self.member.set_admission(key, Some(admission));
        (self.due, self.place.refusal) = (Some(Due::Checkpoint), None);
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
                (self.place.refusal, self.member.applies) = (Some(Problem::Removed), None);
            }
            Rejection::Expired if !is_node => {
                (self.place.refusal, self.member.applies) = (Some(Problem::Expired), None)
            }
            Rejection::Full { is_class } if !is_node => {
                self.place.refusal = Some(if is_class { Problem::ClassFull } else { Problem::Full });
                self.member.applies = Some(self.clock.mono + FULL_FOR);
            }
            Rejection::NoLeader if !is_node => self.place.refusal = Some(Problem::NoLeader),
            // The rejection refers to the tab's previous identity, so ignore it.
            Rejection::Unknown
            | Rejection::NewRound { .. }
            | Rejection::Removed
            | Rejection::Expired
            | Rejection::Full { .. }
            | Rejection::NoLeader => {}
        }
    }

    fn on_refusal(&mut self, refusal: Refusal) {
        let problem = match refusal {
            Refusal::Malformed => Problem::OtherVersion,
            Refusal::NotAdmitted => Problem::NoRoom,
            Refusal::Full => Problem::RelayFull,
            Refusal::Replaced => Problem::Copy,
            Refusal::TooFast | Refusal::TooSlow | Refusal::Stopping => return,
        };
        self.place.refusal = Some(problem);
    }

    fn on_bulletin(&mut self, bytes: Bytes) {
        let known = self.place.bulletin.as_ref();
        if known.is_none_or(|(known, _)| *known != bytes)
            && let Some(bulletin) = Bulletin::verify(&bytes, &self.member.endpoint.room)
            && known.is_none_or(|(_, known)| bulletin.number > known.number)
        {
            self.place.bulletin = Some((bytes, bulletin));
        }
    }

    /// Gives up the ID and applies for a new one with a new key. Retirement is written as a frame, so that a fenced tab
    /// cannot retire its successor's node.
    fn retire(&mut self) {
        let name = self.member.rights().and_then(|rights| self.name_of(rights.node));
        self.place.name = self.place.name.take().or(name);
        let open = self.running.take().map(|running| running.client.tags()).unwrap_or_default();
        self.outcomes.extend(open.into_iter().map(|tag| (tag, Err(Failure::Unknown))));
        let key = Key::new(self.member.endpoint.entropy.bytes());
        self.member.set_admission(key, None);
        self.traffic.clear();
        self.due = Some(Due::Retired);
    }
}
