//! Connects one node to a room: applies for admission, reports status, and authorizes peers.
//!
//! A tab sends all its messages through a [`Member`], and a native node only those addressed to tabs. `deliver`
//! authorizes incoming messages, and `records` filters the records for the live view.

pub(crate) mod deliver;
mod records;

use bytes::Bytes;
use quorumscope_core::executor::{Clock, LogApplier, Outgoing, RecordingExecutor};
use quorumscope_core::machine::kv::KeyValue;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::protocol::Role;
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::record::{DropReason, Recordable};
use quorumscope_core::types::{ClientId, MonoTime, NodeId, TimeDelta};
use quorumscope_core::wire::ClientResponse;

use crate::endpoint::{Endpoint, Event};
use crate::frame::RelayRejection;
use crate::message::{Admission, Message, Notice, Report};
use crate::trust::{Address, Credential, Entropy, Key, Rights, Room};

/// The retry interval for applying to the host.
const APPLY_INTERVAL: TimeDelta = TimeDelta::from_millis(500);

/// The maximum interval between reports. A host that has forgotten the node sends no notices, so only a report reveals
/// that.
const REPORT_INTERVAL: TimeDelta = TimeDelta::from_secs(2);

/// A tab's client ID is its node ID times this, plus its incarnation, so that responses never cross a restart.
const CLIENTS_PER_TAB: u64 = 1_000_000;

/// A Raft node that emits records.
pub type RaftNode<C, M = Sessions<KeyValue>> = RecordingExecutor<Raft, C, M>;

/// A node's connection to a room.
pub struct Member {
    pub(crate) endpoint: Endpoint,
    pub(crate) admission: Option<Admission>,
    pub(crate) notice: Option<Notice>,
    /// The invitation secret.
    pub(crate) secret: [u8; 16],
    /// When to apply next, or `None` if the node is not applying.
    pub(crate) apply_at: Option<MonoTime>,
    /// The last report sent. Cleared to force a new report.
    last_report: Option<Report>,
    next_report: MonoTime,
    records: records::RecordFilter,
}

impl Member {
    /// Creates the member for a native node, which the host recognizes by its key. `start` must increase on each
    /// restart.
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
        let credential = credential_for(&key, admission.as_ref());
        Self {
            endpoint: Endpoint::new(room, key, credential, start, entropy),
            apply_at: if admission.is_none() { Some(MonoTime(0)) } else { None },
            admission,
            notice: None,
            secret,
            last_report: None,
            next_report: MonoTime(0),
            records: records::RecordFilter::default(),
        }
    }

    /// Handles a relay frame for a native node; `None` means that the connection was closed. Returns the relay's
    /// rejection, if the frame is one.
    pub fn on_frame<C: Clock, M: LogApplier>(
        &mut self,
        now: MonoTime,
        frame: Option<&[u8]>,
        node: &mut RaftNode<C, M>,
    ) -> Option<RelayRejection> {
        self.on_native_frame(now, frame, node, |member, node, from, message| drop(member.deliver(node, from, message)))
    }

    /// Handles the admission of a native node, and passes all other messages to `deliver`.
    pub(crate) fn on_native_frame<P: Recordable, C, M>(
        &mut self,
        now: MonoTime,
        frame: Option<&[u8]>,
        node: &mut RecordingExecutor<P, C, M>,
        deliver: impl FnOnce(&mut Self, &mut RecordingExecutor<P, C, M>, &Credential, Message),
    ) -> Option<RelayRejection> {
        let Some(frame) = frame else {
            self.endpoint.on_closed();
            return None;
        };
        match self.receive(now, frame)? {
            Event::Registered => self.on_registered(now),
            Event::Message(Credential::Host(_), Message::Granted(admission)) => {
                let rights = admission.grant.rights;
                if node.image().belongs_to(rights.cluster, rights.node).is_ok() {
                    self.set_admission(self.endpoint.key.clone(), Some(*admission));
                }
            }
            Event::Message(from, message) => deliver(self, node, &from, message),
            Event::Rejected(rejection) => return Some(rejection),
            Event::KnownMark(..) | Event::Broadcast(_) | Event::Disconnected(_) => {}
        }
        None
    }

    /// Drains the room's messages and responses from the node's outbox, and returns the frames to send to the relay.
    pub fn flush<C: Clock, M: LogApplier>(&mut self, now: MonoTime, node: &mut RaftNode<C, M>) -> Vec<Bytes> {
        self.on_wake(now);
        self.send_all(now, node);
        core::mem::take(&mut self.endpoint.frames)
    }

    pub(crate) fn receive(&mut self, now: MonoTime, frame: &[u8]) -> Option<Event> {
        let admission = self.admission.as_ref();
        let notice = self.notice.as_ref();
        self.endpoint.on_frame(now, frame, |from| match from {
            Address::Host => true,
            Address::Node(node) => deliver::is_admitted(node, admission, notice),
            Address::Guest(_) => false,
        })
    }

    pub(crate) fn rights(&self) -> Option<Rights> {
        self.admission.as_ref().map(|admission| admission.grant.rights)
    }

    pub(crate) fn set_admission(&mut self, key: Key, admission: Option<Admission>) {
        let credential = credential_for(&key, admission.as_ref());
        self.endpoint.set_credential(key, credential);
        if admission.is_some() {
            self.apply_at = None;
        } else {
            // Apply again at once.
            self.apply_at = Some(MonoTime(0));
            self.notice = None;
            self.records = records::RecordFilter::default();
        }
        self.admission = admission;
    }

    pub(crate) fn on_registered(&mut self, now: MonoTime) {
        self.last_report = None;
        if self.apply_at.is_some() {
            self.apply_at = Some(now);
        }
    }

    pub(crate) fn on_wake(&mut self, now: MonoTime) {
        self.endpoint.on_wake(now);
        if self.apply_at.is_some_and(|due| now >= due) {
            self.apply_at = Some(now + APPLY_INTERVAL);
            self.endpoint.send(now, Address::Host, &Message::Apply { secret: self.secret });
        }
    }

    /// Keeps a halted node in contact with the host. It sends no reports, and would otherwise miss a new round. The
    /// host ignores an application from a node that it still knows.
    pub(crate) fn on_halted(&mut self, now: MonoTime) {
        if now >= self.next_report {
            self.next_report = now + REPORT_INTERVAL;
            self.endpoint.send(now, Address::Host, &Message::Apply { secret: self.secret });
        }
    }

    pub(crate) fn send_all<C: Clock, M: LogApplier>(&mut self, now: MonoTime, node: &mut RaftNode<C, M>) {
        self.send_outbox(now, node, Message::Raft);
        if self.admission.is_some() && node.stop_reason().is_none() {
            let raft = node.protocol();
            let membership = raft.membership();
            let is_applied = membership == node.members();
            let members = if raft.role() == Role::Leader { Some((membership.clone(), is_applied)) } else { None };
            let report = Report { role: raft.role(), term: raft.current_term(), commit: raft.commit_index(), members };
            self.send_report(now, report);
        }
    }

    /// Sends the room's messages and responses. `wrap_message` takes the sequence number of a message's record.
    pub(crate) fn send_outbox<P: Recordable, C: Clock, M: LogApplier>(
        &mut self,
        now: MonoTime,
        node: &mut RecordingExecutor<P, C, M>,
        wrap_message: impl Fn(u64, P::Message) -> Message,
    ) {
        let Some(own_id) = self.rights().map(|rights| rights.node) else { return };
        let is_tab = self.is_tab(own_id);

        // Native nodes have their own connections to each other.
        let uses_relay = |outgoing: &mut Outgoing<P::Message>| is_tab || self.is_tab(outgoing.to);
        let messages: Vec<_> = node.outbox().messages.extract_if(.., uses_relay).collect();
        for Outgoing { to, id, message, .. } in messages {
            if self.notice.as_ref().is_some_and(|notice| notice.cut_to.contains(&to)) {
                node.on_undelivered(id, DropReason::Cut);
            } else if !self.endpoint.send(now, Address::Node(to), &wrap_message(id.sequence, message)) {
                node.on_undelivered(id, DropReason::ReceiverDown);
            }
        }

        let is_remote = |response: &mut ClientResponse| match tab_of(response.client) {
            Some(tab) => tab != own_id,
            None => is_tab,
        };
        let responses: Vec<_> = node.outbox().responses.extract_if(.., is_remote).collect();
        for response in responses {
            // The live view shows only the host's client, not the tabs' clients.
            let to = tab_of(response.client).map_or(Address::Host, Address::Node);
            if to == Address::Host {
                node.on_response_sent(response.id);
            } else {
                node.on_response_delivered(response.id);
            }
            self.endpoint.send(now, to, &Message::Response(response));
        }
    }

    /// Reports changes of role, term or membership immediately. A new commit index waits for the next regular report.
    pub(crate) fn send_report(&mut self, now: MonoTime, report: Report) {
        let is_unchanged = match &self.last_report {
            Some(last) => last.role == report.role && last.term == report.term && last.members == report.members,
            None => false,
        };
        if now >= self.next_report || !is_unchanged {
            self.endpoint.send(now, Address::Host, &Message::Report(Box::new(report.clone())));
            self.last_report = Some(report);
            self.next_report = now + REPORT_INTERVAL;
        }
    }

    fn is_tab(&self, node: NodeId) -> bool {
        self.admission.as_ref().is_some_and(|admission| node >= admission.params.first_tab)
    }
}

fn credential_for(key: &Key, admission: Option<&Admission>) -> Credential {
    admission.map_or(Credential::Guest(key.public()), |admission| Credential::Node(admission.grant))
}

/// Returns the client ID for one incarnation of a tab.
pub(crate) fn client_of(tab: NodeId, startup_count: u32) -> ClientId {
    ClientId(u64::from(tab.0) * CLIENTS_PER_TAB + u64::from(startup_count) % CLIENTS_PER_TAB)
}

/// Returns the tab that owns a client ID. The IDs of native nodes' clients are far higher, and the host's is lower.
pub(crate) fn tab_of(client: ClientId) -> Option<NodeId> {
    let tab = u32::try_from(client.0 / CLIENTS_PER_TAB).ok()?;
    if tab > 0 { Some(NodeId(tab)) } else { None }
}
