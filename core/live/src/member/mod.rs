//! One node's part in a room: its application, its reports, and whom it believes.
//!
//! A tab sends all its messages through a [`Member`]. A native node sends only those for tabs. `deliver` decides what a
//! peer may say, and `records` what the live view gets.

pub(crate) mod deliver;
mod records;

use bytes::Bytes;
use quorumscope_core::executor::{Clock, Outgoing, Recorded};
use quorumscope_core::protocol::Role;
use quorumscope_core::protocols::raft::{self, Raft};
use quorumscope_core::record::DropReason;
use quorumscope_core::types::{ClientId, Mono, NodeId, Span};
use quorumscope_core::wire::Answer;

use crate::endpoint::{Endpoint, Event};
use crate::frame::Refusal;
use crate::message::{Admission, Message, Notice, Report};
use crate::trust::{Address, Credential, Entropy, Key, Rights, Room};

/// A node without a grant applies this often.
const APPLY_EVERY: Span = Span::from_millis(500);

/// A node reports at least this often. A host that has forgotten the node sends no notice, and answers only a report.
const REPORT_EVERY: Span = Span::from_secs(2);

/// A tab's client is its node times this, plus the number of its start. So a late answer finds no later start.
const CLIENTS_PER_TAB: u64 = 1_000_000;

/// A Raft node that makes records.
pub type Node<C> = Recorded<Raft, C>;

/// A node's side of a room.
pub struct Member {
    pub(crate) endpoint: Endpoint,
    pub(crate) admission: Option<Admission>,
    pub(crate) notice: Option<Notice>,
    /// The secret of its invitation.
    pub(crate) secret: [u8; 16],
    /// When it applies next. It does not apply while this is `None`.
    pub(crate) applies: Option<Mono>,
    /// The last report, unless the host has asked for another.
    reported: Option<Report>,
    next_report: Mono,
    records: records::Filter,
}

impl Member {
    /// A native node. The host knows it by its key. `start` rises with each start of the node.
    #[must_use]
    pub fn native(room: Room, key: Key, start: u64, entropy: Entropy) -> Self {
        Self::new(room, key, [0; 16], None, start, entropy)
    }

    pub(crate) fn new(
        room: Room,
        key: Key,
        secret: [u8; 16],
        admission: Option<Admission>,
        start: u64,
        entropy: Entropy,
    ) -> Self {
        let credential = credential(&key, admission.as_ref());
        Self {
            endpoint: Endpoint::new(room, key, credential, start, entropy),
            applies: admission.is_none().then_some(Mono(0)),
            admission,
            notice: None,
            secret,
            reported: None,
            next_report: Mono(0),
            records: records::Filter::default(),
        }
    }

    /// Handles a frame of the relay for a native node, or the end of the connection. Returns the relay's refusal.
    pub fn on_frame<C: Clock>(&mut self, now: Mono, frame: Option<&[u8]>, node: &mut Node<C>) -> Option<Refusal> {
        let Some(frame) = frame else {
            self.endpoint.on_closed();
            return None;
        };
        match self.receive(now, frame)? {
            Event::Entered => self.on_entered(now),
            Event::Message(Credential::Host(_), Message::Granted(admission)) => {
                let (Rights { cluster, node: id, .. }, image) = (admission.grant.rights, node.image());
                if image.belongs_to(cluster, id).is_ok() {
                    self.set_admission(self.endpoint.key.clone(), Some(*admission));
                }
            }
            Event::Message(from, message) => drop(self.deliver(node, &from, message)),
            Event::Refused(refusal) => return Some(refusal),
            Event::Seen(..) | Event::Broadcast(_) | Event::Gone(_) => {}
        }
        None
    }

    /// Takes the messages and answers for the room out of the node's outbox, and returns the frames for the relay.
    pub fn flush<C: Clock>(&mut self, now: Mono, node: &mut Node<C>) -> Vec<Bytes> {
        self.on_wake(now);
        self.send_all(now, node);
        core::mem::take(&mut self.endpoint.frames)
    }

    pub(crate) fn receive(&mut self, now: Mono, frame: &[u8]) -> Option<Event> {
        let (admission, notice) = (self.admission.as_ref(), self.notice.as_ref());
        self.endpoint.on_frame(now, frame, |from| match from {
            Address::Host => true,
            Address::Node(node) => deliver::has_place(node, admission, notice),
            Address::Guest(_) => false,
        })
    }

    pub(crate) fn rights(&self) -> Option<Rights> {
        self.admission.as_ref().map(|admission| admission.grant.rights)
    }

    pub(crate) fn set_admission(&mut self, key: Key, admission: Option<Admission>) {
        let credential = credential(&key, admission.as_ref());
        self.endpoint.set_credential(key, credential);
        if admission.is_none() {
            (self.notice, self.records) = (None, records::Filter::default());
        }
        (self.applies, self.admission) = (admission.is_none().then_some(Mono(0)), admission);
    }

    pub(crate) fn on_entered(&mut self, now: Mono) {
        self.reported = None;
        self.applies = self.applies.map(|_| now);
    }

    pub(crate) fn on_wake(&mut self, now: Mono) {
        self.endpoint.on_wake(now);
        if self.applies.is_some_and(|due| now >= due) {
            self.applies = Some(now + APPLY_EVERY);
            self.endpoint.send(now, Address::Host, &Message::Apply { secret: self.secret });
        }
    }

    pub(crate) fn send_all<C: Clock>(&mut self, now: Mono, node: &mut Node<C>) {
        let Some(own) = self.rights().map(|rights| rights.node) else { return };
        let is_tab = self.is_tab(own);
        let is_ours = |outgoing: &mut Outgoing<raft::Message>| is_tab || self.is_tab(outgoing.to);
        for Outgoing { to, id, message, .. } in node.outbox().messages.extract_if(.., is_ours).collect::<Vec<_>>() {
            if self.notice.as_ref().is_some_and(|notice| notice.cut_to.contains(&to)) {
                node.on_returned(id, DropReason::Cut);
            } else if !self.endpoint.send(now, Address::Node(to), &Message::Raft(id.sequence, message)) {
                node.on_returned(id, DropReason::ReceiverDown);
            }
        }
        let is_ours = |answer: &mut Answer| tab_of(answer.client).map_or(is_tab, |tab| tab != own);
        for answer in node.outbox().answers.extract_if(.., is_ours).collect::<Vec<_>>() {
            // The live view draws the host's client, and no tab's.
            let to = tab_of(answer.client).map_or(Address::Host, Address::Node);
            if to == Address::Host {
                node.on_answer_sent(answer.id)
            } else {
                node.on_answer_taken(answer.id)
            }
            self.endpoint.send(now, to, &Message::Answer(answer));
        }
        self.report(now, node);
    }

    /// Reports each change of role or members at once. The commit index waits for the next notice.
    fn report<C: Clock>(&mut self, now: Mono, node: &Node<C>) {
        let raft = node.protocol();
        let members = raft.membership();
        let report = Report {
            role: raft.role(),
            term: raft.current_term(),
            commit: raft.commit_index(),
            members: (raft.role() == Role::Leader).then(|| (members.clone(), members == node.members())),
        };
        let is_known =
            |known: &Report| (known.role, known.term, &known.members) == (report.role, report.term, &report.members);
        if (now >= self.next_report || !self.reported.as_ref().is_some_and(is_known)) && node.broken().is_none() {
            self.endpoint.send(now, Address::Host, &Message::Report(Box::new(report.clone())));
            (self.reported, self.next_report) = (Some(report), now + REPORT_EVERY);
        }
    }

    fn is_tab(&self, node: NodeId) -> bool {
        self.admission.as_ref().is_some_and(|admission| node >= admission.terms.first_tab)
    }
}

fn credential(key: &Key, admission: Option<&Admission>) -> Credential {
    admission.map_or(Credential::Guest(key.public()), |admission| Credential::Node(admission.grant))
}

/// The client of one start of a tab.
pub(crate) fn client_of(tab: NodeId, starts: u32) -> ClientId {
    ClientId(u64::from(tab.0) * CLIENTS_PER_TAB + u64::from(starts) % CLIENTS_PER_TAB)
}

/// The tab of a client. The clients of native nodes have far higher numbers, and the host's a lower one.
pub(crate) fn tab_of(client: ClientId) -> Option<NodeId> {
    u32::try_from(client.0 / CLIENTS_PER_TAB).ok().filter(|tab| *tab > 0).map(NodeId)
}
