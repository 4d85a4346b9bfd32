//! The peer table: the state of each peer and the link used to reach it.
//!
//! Only configured members and authenticated nodes get an entry, so unauthenticated clients cannot grow the table.
//! Incarnations are remembered only until this process exits. They catch operator mistakes and are not a security
//! measure.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorumscope_core::types::{Incarnation, NodeId};
use tokio::sync::Notify;

use super::PeerInfo;
use super::hello::{Hello, HelloRejection};
use super::link::PeerLink;
use crate::setup::config::ReplicaConfig;

/// Log rate limit: lines per `LOG_WINDOW` for each peer, and for all unauthenticated clients combined.
const MAX_LOG_LINES: u32 = 12;
const LOG_WINDOW: Duration = Duration::from_secs(60);

pub(super) struct PeerTable {
    local_node: NodeId,
    peers: BTreeMap<NodeId, Peer>,
    anonymous_log_budget: LogBudget,
    /// The peers behind an injected partition.
    pub cut_peers: Vec<NodeId>,
    /// The DER certificates that peers have presented and the owner has not taken yet.
    pub certificates: BTreeMap<NodeId, Bytes>,
}

#[derive(Default)]
struct Peer {
    info: PeerInfo,
    /// The link dialled by the lower ID, then the link dialled by the higher ID.
    links: [Option<Arc<PeerLink>>; 2],
    /// The highest incarnation so far, and the process that claimed it.
    highest_incarnation: Option<(Incarnation, u64)>,
    /// The most recently accepted process of this peer. Only that process has links.
    process: u64,
    redial: Arc<Notify>,
    log_budget: LogBudget,
}

#[derive(Default)]
struct LogBudget {
    window_start: Option<Instant>,
    lines: u32,
}

impl PeerTable {
    pub(super) fn new(config: &ReplicaConfig) -> Self {
        let local_node = config.node.id;
        let mut peers = BTreeMap::new();
        for member in config.cluster.members.iter().filter(|member| member.id != local_node) {
            let api = member.api.clone();
            let info = PeerInfo { api, zone: member.zone.clone(), ..PeerInfo::default() };
            peers.insert(member.id, Peer { info, ..Peer::default() });
        }
        Self {
            local_node,
            peers,
            anonymous_log_budget: LogBudget::default(),
            cut_peers: Vec::new(),
            certificates: BTreeMap::new(),
        }
    }

    pub(super) fn send(&mut self, to: NodeId, payload: Bytes) -> bool {
        if self.cut_peers.contains(&to) {
            return false;
        }
        let Some(peer) = self.peers.get_mut(&to) else { return false };
        let is_queued = match peer.active_link() {
            Some(link) => link.push(payload),
            None => false,
        };
        if !is_queued {
            peer.info.send_failures += 1;
        }
        is_queued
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

    pub(super) fn api_url_of(&self, node: NodeId) -> Option<String> {
        self.peers.get(&node)?.info.api.clone()
    }

    /// Returns a signal that fires when the peer connects to this node, which means that it is worth redialling now.
    pub(super) fn redial_signal(&mut self, node: NodeId) -> Arc<Notify> {
        Arc::clone(&self.peers.entry(node).or_default().redial)
    }

    /// Checks and records the incarnation in one step, so that two processes cannot both pass.
    pub(super) fn admit(&mut self, hello: &Hello, version: u8) -> Result<(), HelloRejection> {
        let peer = self.peers.entry(hello.node).or_default();
        let result = peer.record_incarnation(hello);
        peer.info.is_old_copy = result.is_err();
        result?;

        if peer.process != hello.process {
            peer.process = hello.process;
            for link in std::mem::take(&mut peer.links).into_iter().flatten() {
                link.close();
            }
        }
        peer.info.api = hello.api.clone();
        peer.info.zone = hello.zone.clone();
        peer.info.max_format = Some(hello.max_format);
        peer.info.wire_version = Some(version);
        Ok(())
    }

    /// Registers a link, unless another process of the same node has been accepted since this link's hello.
    pub(super) fn attach(&mut self, hello: &Hello, is_outbound: bool, link: &Arc<PeerLink>) -> bool {
        let Some(peer) = self.peers.get_mut(&hello.node).filter(|peer| peer.process == hello.process) else {
            return false;
        };
        if peer.active_link().is_none() && peer.log_budget.try_spend() {
            tracing::info!(peer = %hello.node, incarnation = hello.incarnation.0, "peer connected");
        }
        let is_dialled_by_lower_id = is_outbound == (self.local_node < hello.node);
        let slot = if is_dialled_by_lower_id { 0 } else { 1 };
        if let Some(replaced_link) = peer.links[slot].replace(Arc::clone(link)) {
            replaced_link.close();
        }
        peer.info.rejection = None;
        if !is_outbound {
            peer.redial.notify_one();
        }
        true
    }

    pub(super) fn detach(&mut self, node: NodeId, link: &Arc<PeerLink>, reason: &str) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        let holds_link =
            |slot: &Option<Arc<PeerLink>>| slot.as_ref().is_some_and(|open_link| Arc::ptr_eq(open_link, link));
        let Some(slot) = peer.links.iter().position(holds_link) else { return };
        peer.links[slot] = None;
        if peer.active_link().is_none() && peer.log_budget.try_spend() {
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
        self.peers.get(&node).map_or(0, |peer| peer.links.iter().flatten().count())
    }
}

impl Peer {
    fn active_link(&self) -> Option<&Arc<PeerLink>> {
        self.links.iter().flatten().next()
    }

    /// Records the incarnation in `hello`, unless it is stale or another process has claimed it.
    fn record_incarnation(&mut self, hello: &Hello) -> Result<(), HelloRejection> {
        let incarnation = hello.incarnation;
        // Incarnation 0 denotes a store under repair.
        if incarnation == Incarnation(0) {
            return Ok(());
        }
        if let Some((highest, process)) = self.highest_incarnation {
            if incarnation < highest {
                return Err(HelloRejection::OldIncarnation { has: incarnation, seen: highest });
            }
            if incarnation == highest && process != hello.process {
                return Err(HelloRejection::ClaimedTwice(incarnation));
            }
        }
        self.highest_incarnation = Some((incarnation, hello.process));
        Ok(())
    }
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
