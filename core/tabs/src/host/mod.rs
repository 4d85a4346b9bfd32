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
use crate::message::{ClusterParams, HostCommand, Message, Notice, Report, sanitize_name};
use crate::pbft::{Packet, Status};
use crate::policy::{self, Mode, NodeHealth, PolicyAction, REMOVE_AFTER};
use crate::trust::{Address, Credential, Entropy, Key, Rights, Room};

/// The interval between notices to each node.
const NOTICE_INTERVAL: TimeDelta = TimeDelta::from_secs(1);

/// A node counts as responsive for this long after its last report.
const RESPONSIVE_FOR: TimeDelta = TimeDelta::from_millis(3_500);

/// The interval at which a policy action is retried while it still applies.
const RETRY_INTERVAL: TimeDelta = TimeDelta::from_millis(500);

/// A learner counts as caught up if it lags by at most this many committed entries. The leader checks again.
const MAX_LAG_ENTRIES: u64 = 256;

/// The configuration of a host.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The cluster parameters.
    pub params: ClusterParams,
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
    pub host_records: Vec<(NodeId, Body)>,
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
    cluster_time: Time,
    nodes: BTreeMap<NodeId, NodeInfo>,
    next_id: NodeId,
    /// The newest configuration that a leader has reported.
    members: Option<Membership>,
    /// The tabs shown in the live view.
    shown_tabs: Vec<NodeId>,
    /// The directed links that the simulated partition blocks.
    cut_links: BTreeSet<(NodeId, NodeId)>,
    /// The last policy action, and when it may be retried.
    last_action: Option<(PolicyAction, MonoTime)>,
    next_notices: MonoTime,
    /// Whether the persistent state has changed since the last [`Output`].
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
    is_disconnected: bool,
    /// Whether the node has yet to send its first report under its ID.
    is_applicant: bool,
    may_vote: bool,
    /// Whether the presenter asked to promote the node.
    is_promotion_requested: bool,
    /// Whether the presenter asked to demote the node.
    is_demotion_requested: bool,
    /// The number of times that the node has been a voter.
    times_as_voter: u32,
    /// Changed to make the node resend its full state.
    resync_token: u64,
    /// The number of the next expected batch of records, or `None` after a gap.
    next_batch: Option<u64>,
    /// The node's persistent state, rebuilt from its records, for observers that connect while the node is down.
    stored_state: Option<Box<NodeState>>,
    /// The violated invariant, if the node has halted. A halted node sends no reports, but it has not crashed.
    halt_reason: Option<String>,
}

impl NodeInfo {
    fn new(key: PublicKey, now: Now) -> Self {
        Self {
            key,
            name: String::new(),
            report: None,
            status: Status::default(),
            last_contact: now.mono,
            is_disconnected: true,
            is_applicant: false,
            may_vote: false,
            is_promotion_requested: false,
            is_demotion_requested: false,
            times_as_voter: 0,
            // Seeded from the clock, so that it differs from the values used before a host restart.
            resync_token: now.wall.0,
            next_batch: None,
            stored_state: None,
            halt_reason: None,
        }
    }

    fn is_responsive(&self, now: MonoTime) -> bool {
        !self.is_disconnected && now - self.last_contact < RESPONSIVE_FOR
    }

    /// Whether the node has committed something, and lags at most [`MAX_LAG_ENTRIES`] behind `leader_commit`.
    fn is_caught_up(&self, leader_commit: LogIndex) -> bool {
        let Some(report) = &self.report else { return false };
        report.commit.0 > 0 && report.commit.0.saturating_add(MAX_LAG_ENTRIES) >= leader_commit.0
    }
}

impl Host {
    /// Starts a host from its persisted `state`, for relays that use `token`.
    #[must_use]
    pub fn new(settings: Settings, state: &HostState, token: &str, mut entropy: Entropy, now: Now) -> Self {
        let key = Key::new(state.secret);
        let room = Room::new(token, &key.public());
        let credential = Credential::Host(key.public());

        let mut nodes = BTreeMap::new();
        for &(node, key) in &settings.natives {
            nodes.insert(node, NodeInfo::new(key, now));
        }
        // The stored tabs and keys are void if they belong to another cluster.
        let is_same_cluster = state.cluster == settings.params.cluster;
        if is_same_cluster {
            for &(node, key, is_promotion_requested) in &state.tabs {
                nodes.insert(node, NodeInfo { is_promotion_requested, ..NodeInfo::new(key, now) });
            }
        }

        Self {
            nodes,
            next_id: state.next_id.max(settings.params.first_tab),
            presenter: presenter::PresenterState::new(entropy.bytes(), now.wall + settings.invitation_ttl),
            endpoint: Endpoint::new(room, key, credential, now.wall.0, entropy),
            operator: pbft::Operator::new(&settings, if is_same_cluster { &state.keys } else { &[] }),
            settings,
            now,
            cluster_time: Time(0),
            members: None,
            shown_tabs: Vec::new(),
            cut_links: BTreeSet::new(),
            last_action: None,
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
        &self.settings.params
    }

    /// Returns the tabs shown in the live view.
    #[must_use]
    pub fn shown_tabs(&self) -> &[NodeId] {
        &self.shown_tabs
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

    /// Sets the time for subsequent calls.
    pub fn set_time(&mut self, now: Now, cluster_time: Time) {
        self.now = now;
        self.cluster_time = cluster_time;
    }

    /// Replaces the simulated partition, given as the directed links that nodes must not use.
    pub fn set_cut(&mut self, cut_links: BTreeSet<(NodeId, NodeId)>) {
        self.cut_links = cut_links;
        self.next_notices = self.now.mono;
    }

    /// Sends a command to a node. Returns `false` if the node is unresponsive or the message was dropped.
    pub fn send_command(&mut self, node: NodeId, command: HostCommand) -> bool {
        self.is_responsive(node) && self.send(node, &Message::Command(command))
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
            Some(Event::Message(from @ Credential::Guest(_), message)) => self.on_guest_message(&from, message),
            Some(Event::Message(Credential::Node(grant), message)) => self.on_node_message(&grant.rights, message),
            Some(Event::Disconnected(Address::Node(node))) => {
                if let Some(info) = self.nodes.get_mut(&node) {
                    info.is_disconnected = true;
                }
            }
            Some(Event::Rejected(rejection)) => self.output.rejection = Some(rejection),
            Some(
                Event::Message(Credential::Host(_), _)
                | Event::Disconnected(_)
                | Event::KnownMark(..)
                | Event::Broadcast(_),
            )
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

        self.select_shown_tabs();
        self.record_crashes();
        self.abandon_unresponsive_requests();
        self.publish_roster();

        if now >= self.next_notices {
            self.next_notices = now + NOTICE_INTERVAL;
            let nodes: Vec<NodeId> = self.nodes.keys().copied().collect();
            for node in nodes {
                self.send_notice(node);
            }
            self.broadcast_bulletin();
        }

        let state = if self.has_changed { Some(self.persistent_state()) } else { None };
        self.has_changed = false;
        Output { state, frames: core::mem::take(&mut self.endpoint.frames), ..core::mem::take(&mut self.output) }
    }

    /// Handles a message from a node. Rejects the sender if its grant is not that of a current node.
    fn on_node_message(&mut self, rights: &Rights, message: Message) {
        let node = rights.node;
        let now = self.now.mono;
        let info = match self.nodes.get_mut(&node) {
            Some(info) if info.key == rights.key && rights.cluster == self.settings.params.cluster => info,
            Some(_) | None => {
                let rejection = self.presenter.rejection_for(node);
                self.send(node, &Message::Rejected(rejection));
                return;
            }
        };

        match message {
            Message::Report(report) => {
                let was_responsive = info.is_responsive(now);
                info.last_contact = now;
                info.is_disconnected = false;
                info.is_applicant = false;
                info.may_vote = rights.may_vote;
                info.report = Some(*report);
                if !was_responsive {
                    self.send_notice(node);
                }
            }
            Message::Name(name) => {
                info.name = sanitize_name(&name);
                self.send_notice(node);
            }
            Message::Activity(client, number, activity) => self.on_activity(node, client, number, activity),
            Message::Pbft(_, bytes) => {
                if let Some(Packet::Status(status)) = frame::deserialize(&bytes) {
                    self.on_status(node, status);
                }
            }
            Message::Leave if self.is_tab(node) => self.remove_tab(node),
            Message::Records { number, has_full_state, records } => {
                self.on_records(node, number, has_full_state, &records)
            }
            Message::Predict { ballot, question, choice, .. } => {
                self.on_prediction(Address::Node(node), ballot, question, choice)
            }
            Message::Response(response) if response.from == node && rights.may_vote => {
                self.output.responses.push(response)
            }
            // Nodes send the host nothing else.
            _ => {}
        }
    }

    /// Removes tabs that have timed out. Voters are never removed, because the cluster may need their logs.
    fn remove_timed_out(&mut self) {
        let Some(members) = &self.members else { return };
        let mut timed_out = Vec::new();
        for (&node, info) in &self.nodes {
            let timeout = if info.is_applicant { admit::PERSIST_TIMEOUT } else { REMOVE_AFTER };
            if self.is_tab(node) && !members.is_voter(node) && self.now.mono - info.last_contact >= timeout {
                timed_out.push(node);
            }
        }
        for tab in timed_out {
            self.remove_tab(tab);
        }
    }

    fn remove_tab(&mut self, tab: NodeId) {
        if self.nodes.remove(&tab).is_some() {
            self.has_changed = true;
        }
    }

    /// Returns the responsive leader of the highest term. Reports from nodes that may not vote are ignored.
    fn leader(&self) -> Option<(NodeId, &Report)> {
        if self.operator.is_some() {
            let primary = self.primary().filter(|primary| self.is_responsive(*primary))?;
            return Some((primary, self.nodes.get(&primary)?.report.as_ref()?));
        }

        let trusted = self.nodes.iter().filter(|(_, info)| info.may_vote && info.is_responsive(self.now.mono));
        let reports = trusted.filter_map(|(node, info)| Some((*node, info.report.as_ref()?)));
        // Within the highest term, a leader's report wins.
        let (node, report) = reports.max_by_key(|(_, report)| (report.term, report.role == Role::Leader))?;
        if report.role == Role::Leader { Some((node, report)) } else { None }
    }

    /// Asks the Raft leader for the policy's next membership change.
    fn apply_policy(&mut self) {
        let Some((leader, report)) = self.leader() else { return };
        let Some((members, is_applied)) = report.members.clone() else { return };
        let commit = report.commit;
        if self.members.as_ref() != Some(&members) {
            self.adopt_members(&members);
        }
        let health = self.node_health(commit);

        // The daemons' clients cannot reach a tab, so a tab that leads transfers leadership to a daemon.
        if self.settings.has_daemons && self.is_tab(leader) && self.now.mono >= self.next_notices {
            let mut native_voters = health.iter().filter(|node| node.is_native && members.is_voter(node.node));
            if let Some(successor) = native_voters.find(|node| node.is_responsive && node.is_caught_up) {
                self.send_command(leader, HostCommand::Transfer(successor.node));
            }
        }

        let Some(action) = policy::next_action(self.settings.mode, &members, &health, self.presenter.starts_early)
        else {
            return;
        };
        let changes_voters = match &action {
            PolicyAction::GrantVotingRights(_) => true,
            PolicyAction::Change(change) => !change.promote.is_empty() || !change.demote.is_empty(),
        };
        // Keep the voters unchanged during a partition: a node that reaches the host may not reach the leader.
        if !is_applied || (changes_voters && !self.cut_links.is_empty()) {
            return;
        }
        if let Some(change) = self.take_policy_action(action) {
            self.send_command(leader, HostCommand::Change(Box::new((members, change))));
        }
    }

    /// Takes a policy action, unless it was tried just now. Returns the change that the caller must request.
    fn take_policy_action(&mut self, action: PolicyAction) -> Option<MembershipChange> {
        if let Some((last_action, retry_at)) = &self.last_action
            && *last_action == action
            && self.now.mono < *retry_at
        {
            return None;
        }
        self.last_action = Some((action.clone(), self.now.mono + RETRY_INTERVAL));
        match action {
            PolicyAction::GrantVotingRights(tabs) => {
                for tab in tabs {
                    self.send_grant(Address::Node(tab), tab, true);
                }
                None
            }
            PolicyAction::Change(change) => Some(change),
        }
    }

    /// Adopts a new configuration, and clears the presenter's requests that it fulfils.
    fn adopt_members(&mut self, members: &Membership) {
        for (node, info) in &mut self.nodes {
            if !members.voters.contains(node) {
                info.is_demotion_requested = false;
                continue;
            }
            let was_voter = self.members.as_ref().is_some_and(|old| old.voters.contains(node));
            if !was_voter {
                info.times_as_voter += 1;
            }
            if self.settings.params.is_class {
                info.is_promotion_requested = false;
            }
        }

        // Even if the host has lost its state file, it must not give a member's ID to a tab with an empty store.
        let highest_id = members.members().max().unwrap_or_default();
        self.next_id = self.next_id.max(NodeId(highest_id.0.saturating_add(1)));
        self.members = Some(members.clone());
    }

    /// The status of each node, for the policy. `commit` is the leader's commit index.
    fn node_health(&self, commit: LogIndex) -> Vec<NodeHealth> {
        let mut health = Vec::new();
        for (&node, info) in &self.nodes {
            health.push(NodeHealth {
                node,
                is_native: !self.is_tab(node),
                is_responsive: info.is_responsive(self.now.mono),
                silent_for: self.now.mono - info.last_contact,
                is_caught_up: info.is_caught_up(commit),
                may_vote: info.may_vote,
                is_promotion_requested: info.is_promotion_requested,
                is_demotion_requested: info.is_demotion_requested,
                times_as_voter: info.times_as_voter,
            });
        }

        // The operator may have added a daemon that the host does not know. Do not mistake it for a departed tab.
        for node in self.members.iter().flat_map(Membership::members) {
            if !self.is_tab(node) && !self.nodes.contains_key(&node) {
                health.push(NodeHealth { node, is_native: true, ..NodeHealth::default() });
            }
        }
        health
    }

    /// Sends a notice to a node, unless it is still an applicant.
    fn send_notice(&mut self, node: NodeId) {
        let Some(info) = self.nodes.get(&node) else { return };
        if info.is_applicant {
            return;
        }

        let visible = self.nodes.iter().filter(|(id, _)| **id == node || self.shown_tabs.contains(id));
        let named = visible.filter(|(_, info)| !info.name.is_empty());
        let notice = Notice {
            wall: self.now.wall,
            at: self.cluster_time,
            tabs: self.nodes.keys().copied().filter(|node| self.is_tab(*node)).collect(),
            next_id: self.next_id,
            shown_tabs: self.shown_tabs.clone(),
            resync_token: info.resync_token,
            cut_to: self.nodes.keys().copied().filter(|to| self.cut_links.contains(&(node, *to))).collect(),
            cut_from: self.nodes.keys().copied().filter(|from| self.cut_links.contains(&(*from, node))).collect(),
            names: named.map(|(node, info)| (*node, info.name.clone())).collect(),
            pace: self.presenter.pace,
        };
        self.send(node, &Message::Notice(Box::new(notice)));
        self.send_directory(node);
    }

    fn send(&mut self, node: NodeId, message: &Message) -> bool {
        self.endpoint.send(self.now.mono, Address::Node(node), message)
    }

    fn is_tab(&self, node: NodeId) -> bool {
        node >= self.settings.params.first_tab
    }

    fn is_responsive(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|info| info.is_responsive(self.now.mono))
    }
}
