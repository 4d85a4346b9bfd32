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
const LOG_LINES: u32 = 12;
const LOG_WINDOW: Duration = Duration::from_secs(60);

pub(super) struct PeerTable {
    own: NodeId,
    peers: BTreeMap<NodeId, Peer>,
    anonymous_log: LogBudget,
    pub cut: Vec<NodeId>,
    pub certificates: BTreeMap<NodeId, Bytes>,
}

#[derive(Default)]
struct Peer {
    info: PeerInfo,
    /// The link dialled by the lower ID, then the link dialled by the higher ID.
    links: [Option<Arc<PeerLink>>; 2],
    /// The highest incarnation so far, and the process that claimed it.
    highest: Option<(Incarnation, u64)>,
    /// The most recently accepted process of this peer. Only that process has links.
    process: u64,
    redial: Arc<Notify>,
    log: LogBudget,
}

#[derive(Default)]
struct LogBudget {
    since: Option<Instant>,
    lines: u32,
}

impl PeerTable {
    pub(super) fn new(config: &ReplicaConfig) -> Self {
        let own = config.node.id;
        let peers = config.cluster.members.iter().filter(|member| member.id != own).map(|member| {
            let api = config.api_urls.get(&member.id).cloned();
            let info = PeerInfo { api, zone: member.zone.clone(), ..PeerInfo::default() };
            (member.id, Peer { info, ..Peer::default() })
        });
        Self {
            own,
            peers: peers.collect(),
            anonymous_log: LogBudget::default(),
            cut: Vec::new(),
            certificates: BTreeMap::new(),
        }
    }

    pub(super) fn send(&mut self, to: NodeId, payload: Bytes) -> bool {
        let Some(peer) = self.peers.get_mut(&to).filter(|_| !self.cut.contains(&to)) else { return false };
        let queued = peer.link().is_some_and(|link| link.push(payload));
        peer.info.send_failures += u64::from(!queued);
        queued
    }

    pub(super) fn is_linked(&self, node: NodeId) -> bool {
        !self.cut.contains(&node) && self.peers.get(&node).is_some_and(|peer| peer.link().is_some())
    }

    pub(super) fn ping_all(&self) {
        self.peers.values().filter_map(Peer::link).for_each(|link| link.ping());
    }

    pub(super) fn list(&self) -> Vec<PeerInfo> {
        let info = |(node, peer): (&NodeId, &Peer)| PeerInfo {
            node: *node,
            connected: peer.link().is_some(),
            ..peer.info.clone()
        };
        self.peers.iter().map(info).collect()
    }

    pub(super) fn api_of(&self, node: NodeId) -> Option<String> {
        self.peers.get(&node)?.info.api.clone()
    }

    /// Returns a signal that fires when the peer connects to this node, which means that it is worth redialling now.
    pub(super) fn redial(&mut self, node: NodeId) -> Arc<Notify> {
        Arc::clone(&self.peers.entry(node).or_default().redial)
    }

    /// Checks and records the incarnation in one step, so that two processes cannot both pass.
    pub(super) fn admit(&mut self, hello: &Hello, version: u8) -> Result<(), HelloRejection> {
        let peer = self.peers.entry(hello.node).or_default();
        let has = hello.incarnation;
        let rejection = match peer.highest {
            _ if has == Incarnation(0) => None,
            Some((seen, _)) if has < seen => Some(HelloRejection::OldIncarnation { has, seen }),
            Some((seen, process)) if has == seen && process != hello.process => Some(HelloRejection::ClaimedTwice(has)),
            Some(_) | None => {
                peer.highest = Some((has, hello.process));
                None
            }
        };
        peer.info.is_old_copy = rejection.is_some();
        rejection.map_or(Ok(()), Err)?;
        if peer.process != hello.process {
            peer.process = hello.process;
            peer.links.iter_mut().filter_map(Option::take).for_each(|link| link.close());
        }
        let info = &mut peer.info;
        (info.api, info.zone) = (hello.api.clone(), hello.zone.clone());
        (info.max_format, info.wire_version) = (Some(hello.max_format), Some(version));
        Ok(())
    }

    /// Registers a link, unless another process of the same node has been accepted since this link's hello.
    pub(super) fn attach(&mut self, hello: &Hello, dialled: bool, link: &Arc<PeerLink>) -> bool {
        let Some(peer) = self.peers.get_mut(&hello.node).filter(|peer| peer.process == hello.process) else {
            return false;
        };
        if peer.link().is_none() && peer.log.spend() {
            tracing::info!(peer = %hello.node, incarnation = hello.incarnation.0, "peer connected");
        }
        let slot = usize::from(dialled != (self.own < hello.node));
        if let Some(old) = peer.links[slot].replace(Arc::clone(link)) {
            old.close();
        }
        peer.info.rejection = None;
        if !dialled {
            peer.redial.notify_one();
        }
        true
    }

    pub(super) fn detach(&mut self, node: NodeId, link: &Arc<PeerLink>, reason: &str) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        let used = peer.links.iter_mut().any(|slot| slot.take_if(|open| Arc::ptr_eq(open, link)).is_some());
        if used && peer.link().is_none() && peer.log.spend() {
            tracing::warn!(peer = %node, reason, "peer disconnected");
        }
    }

    /// Records a rejected handshake. `node` is `None` if the other side was not authenticated.
    pub(super) fn on_rejected(&mut self, node: Option<NodeId>, address: &str, reason: String) {
        let Some(node) = node.filter(|node| *node != self.own) else {
            if self.anonymous_log.spend() {
                tracing::warn!(address, reason, "peer connection refused");
            }
            return;
        };
        let peer = self.peers.entry(node).or_default();
        if peer.info.rejection.as_ref() != Some(&reason) && peer.log.spend() {
            tracing::warn!(peer = %node, address, reason, "peer connection refused");
        }
        peer.info.rejection = Some(reason);
    }

    #[cfg(test)]
    pub(super) fn link_to(&self, node: NodeId) -> Option<Arc<PeerLink>> {
        self.peers.get(&node)?.link().cloned()
    }

    #[cfg(test)]
    pub(super) fn links(&self, node: NodeId) -> usize {
        self.peers.get(&node).map_or(0, |peer| peer.links.iter().flatten().count())
    }
}

impl Peer {
    fn link(&self) -> Option<&Arc<PeerLink>> {
        self.links.iter().flatten().next()
    }
}

impl LogBudget {
    fn spend(&mut self) -> bool {
        if self.since.is_none_or(|since| since.elapsed() >= LOG_WINDOW) {
            *self = Self { since: Some(Instant::now()), lines: 0 };
        }
        self.lines = self.lines.saturating_add(1);
        self.lines <= LOG_LINES
    }
}
