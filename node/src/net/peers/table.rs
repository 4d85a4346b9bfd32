//! The peer table: the state of each peer and the link used to reach it.
//!
//! Only configured members and authenticated nodes get an entry, so unauthenticated clients cannot grow the table.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorumscope_core::types::{Incarnation, NodeId};
use tokio::sync::Notify;

use super::hello::Hello;
use super::link::PeerLink;
use super::{Contact, Lane, PeerInfo};
use crate::setup::config::ReplicaConfig;
use crate::storage::loss::{Loss, LostEntries};
use crate::storage::peer_records::{PeerRecords, StoreClaim};

/// Log rate limit: lines per `LOG_WINDOW` for each peer, and for all unauthenticated clients combined.
const MAX_LOG_LINES: u32 = 12;
const LOG_WINDOW: Duration = Duration::from_secs(60);

pub(super) struct PeerTable {
    local_node: NodeId,
    peers: BTreeMap<NodeId, Peer>,
    records: Arc<PeerRecords>,
    anonymous_log_budget: LogBudget,
    /// The peers behind an injected partition.
    pub cut_peers: Vec<NodeId>,
    /// The DER certificates that peers have presented and the owner has not taken yet.
    pub certificates: BTreeMap<NodeId, Bytes>,
}

#[derive(Default)]
struct Peer {
    info: PeerInfo,
    main: LaneLinks,
    express: LaneLinks,
    /// The loss of this node for which the peer has rejected it. Cleared when a link opens.
    loss_report: Option<Loss>,
    /// The most recently accepted process of this peer. Only that process has links.
    process: u64,
    /// When a link that is now closed has last carried something from the peer.
    last_heard: Option<Instant>,
    /// The number of times that the last main link has closed.
    disconnects: u32,
    log_budget: LogBudget,
}

/// The links to one peer in one lane.
#[derive(Default)]
struct LaneLinks {
    /// The link dialled by the lower ID, then the link dialled by the higher ID.
    links: [Option<Arc<PeerLink>>; 2],
    /// Counts the links that have opened or closed.
    changes: u64,
    redial: Arc<Notify>,
}

#[derive(Default)]
struct LogBudget {
    window_start: Option<Instant>,
    lines: u32,
}

impl PeerTable {
    pub(super) fn new(config: &ReplicaConfig, records: Arc<PeerRecords>) -> Self {
        let local_node = config.node.id;
        let mut peers = BTreeMap::new();
        for member in config.cluster.members.iter().filter(|member| member.id != local_node) {
            let api = member.api.clone();
            let info = PeerInfo { api, zone: member.zone.clone(), ..PeerInfo::default() };
            peers.insert(member.id, Peer { info, ..Peer::default() });
        }
        for (node, entries) in records.unrepaired_peers() {
            peers.entry(node).or_default().info.loss = Some(Loss::Entries(entries));
        }
        Self {
            local_node,
            peers,
            records,
            anonymous_log_budget: LogBudget::default(),
            cut_peers: Vec::new(),
            certificates: BTreeMap::new(),
        }
    }

    pub(super) fn send(&mut self, lane: Lane, to: NodeId, payload: Bytes) -> bool {
        if self.cut_peers.contains(&to) {
            return false;
        }
        let Some(peer) = self.peers.get_mut(&to) else { return false };
        let link = match lane {
            Lane::Main => peer.active_link(),
            Lane::Express => peer.express.active_link().or(peer.active_link()),
        };
        let is_queued = match link {
            Some(link) => link.push(payload),
            None => false,
        };
        if !is_queued {
            peer.info.send_failures += 1;
        }
        is_queued
    }

    pub(super) fn has_backlog(&self, node: NodeId) -> bool {
        self.peers.get(&node).and_then(Peer::active_link).is_some_and(|link| link.has_backlog())
    }

    pub(super) fn link_changes(&self, node: NodeId) -> u64 {
        self.peers.get(&node).map_or(0, |peer| peer.main.changes)
    }

    pub(super) fn is_linked(&self, node: NodeId) -> bool {
        !self.cut_peers.contains(&node) && self.peers.get(&node).is_some_and(|peer| peer.active_link().is_some())
    }

    pub(super) fn ping_all(&self) {
        for link in self.peers.values().filter_map(Peer::active_link) {
            link.ping();
        }
    }

    pub(super) fn list(&self) -> Vec<PeerInfo> {
        let info = |(node, peer): (&NodeId, &Peer)| PeerInfo {
            node: *node,
            connected: peer.active_link().is_some(),
            ..peer.info.clone()
        };
        self.peers.iter().map(info).collect()
    }

    pub(super) fn contacts(&self) -> Vec<Contact> {
        let contact = |(node, peer): (&NodeId, &Peer)| {
            let links = peer.main.links.iter().chain(&peer.express.links).flatten();
            let silence = links.map(|link| link.silence()).chain(peer.last_heard.map(|time| time.elapsed())).min();
            Contact { peer: *node, is_connected: peer.active_link().is_some(), silence, disconnects: peer.disconnects }
        };
        self.peers.iter().map(contact).collect()
    }

    pub(super) fn api_url_of(&self, node: NodeId) -> Option<String> {
        self.peers.get(&node)?.info.api.clone()
    }

    /// Returns a signal that fires when the peer connects to this node, which means that it is worth redialling now.
    pub(super) fn redial_signal(&mut self, node: NodeId, lane: Lane) -> Arc<Notify> {
        Arc::clone(&self.peers.entry(node).or_default().lane_mut(lane).redial)
    }

    /// Accepts a peer's process, unless its store is known to have lost data.
    pub(super) fn admit(&mut self, hello: &Hello, version: u8) -> Result<(), Loss> {
        let peer = self.peers.entry(hello.node).or_default();
        if !is_under_repair(hello) {
            let claim = StoreClaim { store: hello.store, incarnation: hello.incarnation, process: hello.process };
            let repair = hello.last_repair.as_ref().filter(|repair| repair.reporters.contains(&self.local_node));
            let repaired_in = repair.map(|repair| repair.incarnation);
            if let Err(loss) = self.records.admit(hello.node, claim, &hello.starts, repaired_in) {
                peer.info.loss = Some(loss.clone());
                return Err(loss);
            }
            if let Some(Loss::Entries(entries)) = peer.info.loss.take() {
                tracing::info!(peer = %hello.node, "a peer that had lost entries has been repaired");
                peer.info.repaired_entries = entries;
            }
        }

        if peer.process != hello.process {
            peer.process = hello.process;
            peer.close_links();
        }
        peer.info.api = hello.api.clone();
        peer.info.zone = hello.zone.clone();
        peer.info.max_format = Some(hello.max_format);
        peer.info.wire_version = Some(version);
        Ok(())
    }

    /// Records lost entries, and closes the links so that the next handshake tells the peer. Returns whether the loss
    /// is new.
    pub(super) fn on_lost_entries(&mut self, node: NodeId, lost: LostEntries) -> bool {
        let Some(entries) = self.records.add_lost_entries(node, lost) else { return false };
        let peer = self.peers.entry(node).or_default();
        peer.info.loss = Some(Loss::Entries(entries));
        peer.close_links();
        true
    }

    pub(super) fn on_loss_report(&mut self, reporter: NodeId, loss: Loss) {
        self.peers.entry(reporter).or_default().loss_report = Some(loss);
    }

    pub(super) fn loss_reports(&self) -> Vec<(NodeId, Loss)> {
        self.peers.iter().filter_map(|(node, peer)| Some((*node, peer.loss_report.clone()?))).collect()
    }

    /// Registers a link, unless another process of the same node has been accepted since this link's hello, or the node
    /// has turned out to have lost entries.
    pub(super) fn attach(&mut self, hello: &Hello, is_outbound: bool, link: &Arc<PeerLink>) -> bool {
        let Some(peer) = self.peers.get_mut(&hello.node).filter(|peer| peer.process == hello.process) else {
            return false;
        };
        if matches!(peer.info.loss, Some(Loss::Entries(_))) && !is_under_repair(hello) {
            return false;
        }
        if hello.lane == Lane::Main && peer.active_link().is_none() && peer.log_budget.try_spend() {
            tracing::info!(peer = %hello.node, incarnation = hello.incarnation.0, "peer connected");
        }
        let is_dialled_by_lower_id = is_outbound == (self.local_node < hello.node);
        let slot = if is_dialled_by_lower_id { 0 } else { 1 };
        if let Some(replaced_link) = peer.lane_mut(hello.lane).links[slot].replace(Arc::clone(link)) {
            replaced_link.close();
        }
        peer.lane_mut(hello.lane).changes += 1;
        peer.info.rejection = None;
        peer.loss_report = None;
        if !is_outbound {
            peer.lane_mut(hello.lane).redial.notify_one();
        }
        true
    }

    pub(super) fn detach(&mut self, node: NodeId, lane: Lane, link: &Arc<PeerLink>, reason: &str) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        let holds_link =
            |slot: &Option<Arc<PeerLink>>| slot.as_ref().is_some_and(|open_link| Arc::ptr_eq(open_link, link));
        let links = &mut peer.lane_mut(lane).links;
        let Some(slot) = links.iter().position(holds_link) else { return };
        links[slot] = None;
        peer.lane_mut(lane).changes += 1;
        peer.last_heard = peer.last_heard.max(Instant::now().checked_sub(link.silence()));
        if lane == Lane::Main && peer.active_link().is_none() {
            peer.disconnects = peer.disconnects.saturating_add(1);
        }
        if lane == Lane::Main && peer.active_link().is_none() && peer.log_budget.try_spend() {
            tracing::warn!(peer = %node, reason, "peer disconnected");
        }
    }

    /// Records a rejected handshake. `node` is `None` if the other side was not authenticated.
    pub(super) fn on_rejected(&mut self, node: Option<NodeId>, address: &str, reason: String) {
        let Some(node) = node.filter(|node| *node != self.local_node) else {
            if self.anonymous_log_budget.try_spend() {
                tracing::warn!(address, reason, "peer connection refused");
            }
            return;
        };
        let peer = self.peers.entry(node).or_default();
        if peer.info.rejection.as_ref() != Some(&reason) && peer.log_budget.try_spend() {
            tracing::warn!(peer = %node, address, reason, "peer connection refused");
        }
        peer.info.rejection = Some(reason);
    }

    #[cfg(test)]
    pub(super) fn link_to(&self, node: NodeId) -> Option<Arc<PeerLink>> {
        self.peers.get(&node)?.active_link().cloned()
    }

    #[cfg(test)]
    pub(super) fn link_count(&self, node: NodeId) -> usize {
        self.peers.get(&node).map_or(0, |peer| peer.main.links.iter().flatten().count())
    }
}

impl LaneLinks {
    fn active_link(&self) -> Option<&Arc<PeerLink>> {
        self.links.iter().flatten().next()
    }
}

impl Peer {
    /// The main link. Without one, the peer counts as disconnected.
    fn active_link(&self) -> Option<&Arc<PeerLink>> {
        self.main.active_link()
    }

    fn lane_mut(&mut self, lane: Lane) -> &mut LaneLinks {
        match lane {
            Lane::Main => &mut self.main,
            Lane::Express => &mut self.express,
        }
    }

    fn close_links(&mut self) {
        for slot in self.main.links.iter_mut().chain(&mut self.express.links) {
            if let Some(link) = slot.take() {
                self.last_heard = self.last_heard.max(Instant::now().checked_sub(link.silence()));
                link.close();
            }
        }
    }
}

/// A process under repair only fetches an image, so its store does not matter.
fn is_under_repair(hello: &Hello) -> bool {
    hello.incarnation == Incarnation(0)
}

impl LogBudget {
    /// Counts one line, and returns whether it may be logged.
    fn try_spend(&mut self) -> bool {
        if self.window_start.is_none_or(|window_start| window_start.elapsed() >= LOG_WINDOW) {
            *self = Self { window_start: Some(Instant::now()), lines: 0 };
        }
        self.lines = self.lines.saturating_add(1);
        self.lines <= MAX_LOG_LINES
    }
}
