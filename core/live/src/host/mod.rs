//! The host of a room, which admits tabs, keeps the roster, and requests the membership changes chosen by the policy.
//!
//! The roster is kept outside the cluster's log, because the cluster may be unable to commit. The caller passes in
//! frames and the time, and then collects an [`Output`]. `admit` handles applications, `presenter` the presenter, and
//! `records` and `roster` the live view. `pbft` and `agreement` apply only to PBFT.

mod admit;
mod agreement;
mod pbft;
mod presenter;
mod records;
mod roster;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorumscope_core::client::RequestKind;
use quorumscope_core::crypto::PublicKey;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::Role;
use quorumscope_core::record::{Body, NodeState, Record, Roster};
use quorumscope_core::types::{LogIndex, MonoTime, NodeId, Now, RecordId, Time, TimeDelta};
use quorumscope_core::wire::ClientResponse;

pub use admit::HostState;
pub use agreement::{Branch, Fork};
pub use pbft::{ClientKeys, PbftOverview};
pub use presenter::{Overview, PresenterCommand, TabOverview};

use crate::endpoint::{Endpoint, Event};
use crate::frame::{self, RelayRejection};
use crate::message::{ClusterParams, HostCommand, Message, Notice, Rejection, Report, sanitize_name};
use crate::pbft::{Packet, Status};
use crate::policy::{self, Mode, NodeHealth, PolicyAction, REMOVE_AFTER};
use crate::trust::{Address, Credential, Entropy, Key, Rights, Room};

/// The interval between notices to each node.
const NOTICE_INTERVAL: TimeDelta = TimeDelta::from_secs(1);

/// A node counts as responsive for this long after its last report.
const RESPONSIVE_FOR: TimeDelta = TimeDelta::from_millis(3_500);

/// The interval at which a policy step is retried while it still applies.
const RETRY_INTERVAL: TimeDelta = TimeDelta::from_millis(500);

/// A learner counts as caught up if it lags by at most this many committed entries. The leader checks again.
const MAX_LAG_ENTRIES: u64 = 256;

/// The configuration of a host.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The cluster parameters.
    pub terms: ClusterParams,
    /// Determines which nodes are the voters.
    pub mode: Mode,
    /// The native nodes and their keys.
    pub natives: Vec<(NodeId, PublicKey)>,
    /// The maximum number of tabs.
    pub max_tabs: usize,
    /// The validity period of an invitation.
    pub invitation_ttl: TimeDelta,
    /// Whether the native nodes are daemons. Their clients cannot reach a tab, so a tab that becomes leader transfers
    /// leadership back. Learners are then read-only, because they have no token for the daemons' API.
    pub has_daemons: bool,
    /// Must be set under PBFT, and only then.
    pub client_keys: Option<ClientKeys>,
}

/// The actions that the caller must perform, in field order.
#[derive(Debug, Default)]
pub struct Output {
    /// State to persist before sending any frame. Otherwise a restarted host could assign an ID twice.
    pub state: Option<HostState>,
    /// Frames to send to the relay.
    pub frames: Vec<Bytes>,
    /// The records of tabs, for the live view.
    pub records: Vec<Record>,
    /// The tabs and their names, if they have changed.
    pub roster: Option<Roster>,
    /// Records that the host creates on behalf of a tab.
    pub notes: Vec<(NodeId, Body)>,
    /// Responses from tabs to the host's client.
    pub responses: Vec<ClientResponse>,
    /// The reason the relay closed the connection, if it did.
    pub rejection: Option<RelayRejection>,
}

/// A room's host.
pub struct Host {
    settings: Settings,
    endpoint: Endpoint,
    now: Now,
    at: Time,
    nodes: BTreeMap<NodeId, NodeInfo>,
    next_id: NodeId,
    /// The newest configuration that a leader has reported.
    members: Option<Membership>,
    /// The tabs shown in the live view.
    shown: Vec<NodeId>,
    cut: BTreeSet<(NodeId, NodeId)>,
    /// The last policy step, and when it may be retried.
    step: Option<(PolicyAction, MonoTime)>,
    next_notices: MonoTime,
    has_changed: bool,
    presenter: presenter::PresenterState,
    roster: roster::RosterState,
    /// `None` under Raft.
    operator: Option<pbft::Operator>,
    output: Output,
}

/// The host's state for a native node or an admitted tab.
#[derive(Debug)]
struct NodeInfo {
    key: PublicKey,
    name: String,
    /// The node's last report since the host started. A tab first reports after it has persisted its grant.
    report: Option<Report>,
    status: Status,
    last_contact: MonoTime,
    /// Whether the node is disconnected. Cleared by its next report.
    is_gone: bool,
    /// Whether the node has yet to send its first report under its ID.
    is_applicant: bool,
    may_vote: bool,
    is_wanted: bool,
    is_dismissed: bool,
    turns: u32,
    resync: u64,
    /// The number of the next expected batch of records, or `None` after a gap.
    batch: Option<u64>,
    /// The node's persistent state, rebuilt from its records, for observers that connect while the node is down.
    stored: Option<Box<NodeState>>,
    /// The violated invariant, if the node has halted. A halted node sends no reports, but it has not crashed.
    halted: Option<String>,
}

impl NodeInfo {
    fn new(key: PublicKey, now: Now) -> Self {
        Self {
            key,
            name: String::new(),
            report: None,
            status: Status::default(),
            last_contact: now.mono,
            is_gone: true,
            is_applicant: false,
            may_vote: false,
            is_wanted: false,
            is_dismissed: false,
            turns: 0,
            // Seeded from the clock, so that it differs from the values used before a host restart.
            resync: now.wall.0,
            batch: None,
            stored: None,
            halted: None,
        }
    }

    fn is_responsive(&self, now: MonoTime) -> bool {
        !self.is_gone && now - self.last_contact < RESPONSIVE_FOR
    }
}

impl Host {
    /// Starts a host from its persisted `state`, for relays that use `token`.
    #[must_use]
    pub fn new(settings: Settings, state: &HostState, token: &str, mut entropy: Entropy, now: Now) -> Self {
        let key = Key::new(state.secret);
        let (room, credential) = (Room::new(token, &key.public()), Credential::Host(key.public()));
        let natives = settings.natives.iter().map(|(node, key)| (*node, NodeInfo::new(*key, now)));
        let is_same = state.cluster == settings.terms.cluster;
        let tabs = state.tabs.iter().filter(|_| is_same);
        let tabs = tabs.map(|&(node, key, is_wanted)| (node, NodeInfo { is_wanted, ..NodeInfo::new(key, now) }));
        Self {
            nodes: natives.chain(tabs).collect(),
            next_id: state.next_id.max(settings.terms.first_tab),
            presenter: presenter::PresenterState::new(entropy.bytes(), now.wall + settings.invitation_ttl),
            endpoint: Endpoint::new(room, key, credential, now.wall.0, entropy),
            operator: pbft::Operator::new(&settings, if is_same { &state.keys } else { &[] }),
            settings,
            now,
            at: Time(0),
            members: None,
            shown: Vec::new(),
            cut: BTreeSet::new(),
            step: None,
            next_notices: now.mono,
            has_changed: true,
            roster: roster::RosterState::default(),
            output: Output::default(),
        }
    }

    /// Returns the room's ID.
    #[must_use]
    pub fn room(&self) -> Room {
        self.endpoint.room
    }

    /// Returns the parameters that all nodes of the room share.
    #[must_use]
    pub fn params(&self) -> &ClusterParams {
        &self.settings.terms
    }

    /// Returns the tabs shown in the live view.
    #[must_use]
    pub fn shown(&self) -> &[NodeId] {
        &self.shown
    }

    /// The newest configuration that a leader has reported. Under PBFT these are the voters of the latest proven
    /// epoch, with the other tabs listed as learners.
    #[must_use]
    pub fn members(&self) -> Option<&Membership> {
        self.members.as_ref()
    }

    /// Returns whether `node` is an admitted tab.
    #[must_use]
    pub fn has_tab(&self, node: NodeId) -> bool {
        self.is_tab(node) && self.nodes.contains_key(&node)
    }

    /// Sets the time for subsequent calls. `at` is the cluster's time.
    pub fn set_time(&mut self, now: Now, at: Time) {
        (self.now, self.at) = (now, at);
    }

    /// Replaces the simulated partition, given as the directed links that nodes must not use.
    pub fn set_cut(&mut self, cut: BTreeSet<(NodeId, NodeId)>) {
        (self.cut, self.next_notices) = (cut, self.now.mono);
    }

    /// Sends a command to a node. Returns `false` if the node is unresponsive or the message was dropped.
    pub fn send_command(&mut self, node: NodeId, order: HostCommand) -> bool {
        self.is_responsive(node) && self.send(node, &Message::Order(order))
    }

    /// Sends a request from the host's client to a tab. Returns `false` if the tab is unresponsive or it was dropped.
    pub fn send_request(&mut self, tab: NodeId, id: RecordId, request: RequestKind) -> bool {
        let message = match request {
            RequestKind::Propose(proposal) => Message::Propose(Some(id), proposal),
            RequestKind::Read(read) => Message::Read(Some(id), read),
        };
        self.is_responsive(tab) && self.send(tab, &message)
    }

    /// Handles a frame from the relay. `None` means that the connection was closed.
    pub fn on_frame(&mut self, frame: Option<&[u8]>) {
        let Some(frame) = frame else { return self.endpoint.on_closed() };
        match self.endpoint.on_frame(self.now.mono, frame, |_| true) {
            Some(Event::Registered) => self.next_notices = self.now.mono,
            Some(Event::Message(from @ Credential::Guest(_), message)) => self.on_guest(&from, message),
            Some(Event::Message(Credential::Node(grant), message)) => self.on_node(&grant.rights, message),
            Some(Event::Gone(Address::Node(node))) => {
                self.nodes.entry(node).and_modify(|known| known.is_gone = true);
            }
            Some(Event::Rejected(rejection)) => self.output.rejection = Some(rejection),
            Some(Event::Message(Credential::Host(_), _) | Event::Gone(_) | Event::Seen(..) | Event::Broadcast(_))
            | None => {}
        }
    }

    /// Runs the periodic work and returns the pending output. Call this after each event and ten times per second.
    pub fn flush(&mut self) -> Output {
        let now = self.now.mono;
        self.endpoint.on_wake(now);
        self.remove_timed_out();
        if self.operator.is_some() {
            self.apply_pbft_policy()
        } else {
            self.apply_policy()
        }
        self.choose_shown();
        self.note_crashes();
        self.abandon_requests();
        self.publish_roster();
        if now >= self.next_notices {
            self.next_notices = now + NOTICE_INTERVAL;
            self.nodes.keys().copied().collect::<Vec<_>>().into_iter().for_each(|node| self.notify(node));
            self.broadcast();
        }
        let state = core::mem::take(&mut self.has_changed).then(|| self.persistent_state());
        Output { state, frames: core::mem::take(&mut self.endpoint.frames), ..core::mem::take(&mut self.output) }
    }

    fn on_node(&mut self, rights: &Rights, message: Message) {
        let (node, now) = (rights.node, self.now.mono);
        let is_ours = rights.cluster == self.settings.terms.cluster;
        let Some(known) = self.nodes.get_mut(&node).filter(|known| is_ours && known.key == rights.key) else {
            let rejection = match self.presenter.former.iter().find(|(former, _)| *former == node) {
                Some((_, presenter::DepartureReason::Removed)) => Rejection::Removed,
                Some((_, presenter::DepartureReason::OfLastRound)) => {
                    Rejection::NewRound { secret: self.presenter.secret }
                }
                None => Rejection::Unknown,
            };
            self.send(node, &Message::Rejected(rejection));
            return;
        };
        match message {
            Message::Report(report) => {
                let was_awake = known.is_responsive(now);
                (known.last_contact, known.is_gone, known.is_applicant) = (now, false, false);
                (known.may_vote, known.report) = (rights.may_vote, Some(*report));
                if !was_awake {
                    self.notify(node);
                }
            }
            Message::Name(name) => {
                known.name = sanitize_name(&name);
                self.notify(node);
            }
            Message::Activity(client, number, activity) => self.on_activity(node, client, number, activity),
            Message::Pbft(_, bytes) => {
                if let Some(Packet::Status(status)) = frame::read(&bytes) {
                    self.on_status(node, status);
                }
            }
            Message::Leave if self.is_tab(node) => self.remove_tab(node),
            Message::Records { number, is_whole, records } => self.on_records(node, number, is_whole, &records),
            Message::Predict { ballot, question, choice, .. } => {
                self.on_prediction(Address::Node(node), ballot, question, choice)
            }
            Message::Answer(response) if response.from == node && rights.may_vote => {
                self.output.responses.push(response)
            }
            // Nodes send the host nothing else.
            _ => {}
        }
    }

    /// Removes tabs that have timed out. Voters are never removed, because the cluster may need their logs.
    fn remove_timed_out(&mut self) {
        let Some(members) = &self.members else { return };
        let is_overdue = |(node, known): &(&NodeId, &NodeInfo)| {
            let limit = if known.is_applicant { admit::PERSIST_TIMEOUT } else { REMOVE_AFTER };
            self.is_tab(**node) && !members.is_voter(**node) && self.now.mono - known.last_contact >= limit
        };
        let overdue: Vec<NodeId> = self.nodes.iter().filter(is_overdue).map(|(node, _)| *node).collect();
        overdue.into_iter().for_each(|node| self.remove_tab(node));
    }

    fn remove_tab(&mut self, tab: NodeId) {
        self.has_changed |= self.nodes.remove(&tab).is_some();
    }

    /// Returns the responsive leader of the highest term. Reports from nodes that may not vote are ignored.
    fn leader(&self) -> Option<(NodeId, &Report)> {
        if self.operator.is_some() {
            let primary = self.primary().filter(|primary| self.is_responsive(*primary))?;
            return Some((primary, self.nodes.get(&primary)?.report.as_ref()?));
        }
        let trusted = self.nodes.iter().filter(|(_, known)| known.may_vote && known.is_responsive(self.now.mono));
        let reports = trusted.filter_map(|(node, known)| Some((*node, known.report.as_ref()?)));
        reports
            .max_by_key(|(_, report)| (report.term, report.role == Role::Leader))
            .filter(|(_, it)| it.role == Role::Leader)
    }

    fn apply_policy(&mut self) {
        let Some((leader, Report { commit, members: Some((members, is_applied)), .. })) = self.leader() else { return };
        let (commit, members, is_applied) = (*commit, members.clone(), *is_applied);
        if self.members.as_ref() != Some(&members) {
            self.on_members(&members);
        }
        // Keep the voters unchanged during a partition: a node that reaches the host may not reach the leader.
        let seen = self.node_health(commit);
        let step = policy::next(self.settings.mode, &members, &seen, self.presenter.starts_early);
        let changes_voters = |step: &PolicyAction| !matches!(step, PolicyAction::Change(it) if it.promote.is_empty() && it.demote.is_empty());
        let step = step.filter(|step| is_applied && (self.cut.is_empty() || !changes_voters(step)));
        if self.settings.has_daemons && self.is_tab(leader) && self.now.mono >= self.next_notices {
            let successor =
                seen.iter().find(|it| it.is_native && it.is_responsive && it.is_caught_up && members.is_voter(it.node));
            successor
                .into_iter()
                .for_each(|successor| _ = self.send_command(leader, HostCommand::Transfer(successor.node)));
        }
        if let Some(change) = self.take_step(step) {
            self.send_command(leader, HostCommand::Change(Box::new((members, change))));
        }
    }

    /// Takes a policy step, unless it was tried just now. Returns the change that the caller must request.
    fn take_step(&mut self, step: Option<PolicyAction>) -> Option<MembershipChange> {
        let is_recent = |step: &PolicyAction| {
            self.step.as_ref().is_some_and(|(last, until)| last == step && self.now.mono < *until)
        };
        let step = step.filter(|step| !is_recent(step))?;
        self.step = Some((step.clone(), self.now.mono + RETRY_INTERVAL));
        match step {
            PolicyAction::Trust(tabs) => {
                for tab in tabs {
                    self.grant(Address::Node(tab), tab, true);
                }
                None
            }
            PolicyAction::Change(change) => Some(change),
        }
    }

    fn on_members(&mut self, members: &Membership) {
        let is_class = self.settings.terms.is_class;
        for (node, known) in &mut self.nodes {
            let voted = self.members.as_ref().is_some_and(|old| old.voters.contains(node));
            if members.voters.contains(node) {
                known.turns += u32::from(!voted);
                known.is_wanted &= !is_class;
            } else {
                known.is_dismissed = false;
            }
        }
        // Even if the host has lost its state file, it must not give a member's ID to a tab with an empty store.
        let highest = members.members().max().unwrap_or_default();
        self.next_id = self.next_id.max(NodeId(highest.0.saturating_add(1)));
        self.members = Some(members.clone());
    }

    fn node_health(&self, commit: LogIndex) -> Vec<NodeHealth> {
        let seen = |(node, known): (&NodeId, &NodeInfo)| NodeHealth {
            node: *node,
            is_native: !self.is_tab(*node),
            is_responsive: known.is_responsive(self.now.mono),
            silent_for: self.now.mono - known.last_contact,
            is_caught_up: known
                .report
                .as_ref()
                .is_some_and(|it| it.commit.0 > 0 && it.commit.0.saturating_add(MAX_LAG_ENTRIES) >= commit.0),
            may_vote: known.may_vote,
            is_wanted: known.is_wanted,
            is_dismissed: known.is_dismissed,
            turns: known.turns,
        };
        // The operator may have added a daemon that the host does not know. Do not mistake it for a departed tab.
        let members = self.members.iter().flat_map(Membership::members);
        let others = members.filter(|node| !self.is_tab(*node) && !self.nodes.contains_key(node));
        let others = others.map(|node| NodeHealth { node, is_native: true, ..NodeHealth::default() });
        self.nodes.iter().map(seen).chain(others).collect()
    }

    fn notify(&mut self, node: NodeId) {
        let Some(known) = self.nodes.get(&node).filter(|known| !known.is_applicant) else { return };
        let named =
            self.nodes.iter().filter(|(id, it)| !it.name.is_empty() && (**id == node || self.shown.contains(id)));
        let notice = Notice {
            wall: self.now.wall,
            at: self.at,
            tabs: self.nodes.keys().copied().filter(|node| self.is_tab(*node)).collect(),
            next_id: self.next_id,
            shown: self.shown.clone(),
            resync: known.resync,
            cut_to: self.nodes.keys().copied().filter(|to| self.cut.contains(&(node, *to))).collect(),
            cut_from: self.nodes.keys().copied().filter(|from| self.cut.contains(&(*from, node))).collect(),
            names: named.map(|(node, known)| (*node, known.name.clone())).collect(),
            pace: self.presenter.pace,
        };
        self.send(node, &Message::Notice(Box::new(notice)));
        self.send_directory(node);
    }

    fn send(&mut self, node: NodeId, message: &Message) -> bool {
        self.endpoint.send(self.now.mono, Address::Node(node), message)
    }

    fn is_tab(&self, node: NodeId) -> bool {
        node >= self.settings.terms.first_tab
    }

    fn is_responsive(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|known| known.is_responsive(self.now.mono))
    }
}
