//! What a room knows about nodes that connect to each other directly.
//!
//! The relay sees neither their messages nor their processes. It records only what it has evidence for: that a node's
//! reports are late or have ended, that the host has killed it, and that two running nodes have no connection.

use std::collections::{BTreeMap, BTreeSet};

use quorumscope_core::record::{Body, Endpoint, Reporting};
use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_core::wire::Role;

use super::RoomState;
use crate::publisher::{PROBE_INTERVAL, Publisher};

/// A connection must be missing this long while both of its nodes respond. A node that has just started needs a moment.
const MISSING_AFTER: TimeDelta = TimeDelta::from_millis(1_500);

#[derive(Debug, Default)]
pub(super) struct Observation {
    publishers: BTreeMap<Role, Publisher>,
    probed_at: Time,
    /// The nodes for which the stream's last word is that they are disconnected, late or killed.
    flagged_nodes: BTreeSet<NodeId>,
    /// The nodes that the host has killed, and whose connection is still open.
    killed_nodes: BTreeSet<NodeId>,
    /// The connections that their senders report as missing, with the time since which both ends have responded.
    unconnected_since: BTreeMap<(NodeId, NodeId), Time>,
    /// Those that have been missing for [`MISSING_AFTER`].
    missing_links: BTreeSet<(NodeId, NodeId)>,
    /// The links of the last `LinksCut` record.
    recorded_cuts: BTreeSet<(Endpoint, Endpoint)>,
}

impl Observation {
    pub(super) fn is_anyone_responsive(&self, now: Time) -> bool {
        self.publishers.values().any(|publisher| publisher.is_responsive(now))
    }

    /// Forgets the nodes of an earlier cluster.
    pub(super) fn restart(&mut self) {
        *self = Self { publishers: std::mem::take(&mut self.publishers), ..Self::default() };
    }
}

impl RoomState {
    pub(super) fn publisher(&mut self, role: Role) -> Option<&mut Publisher> {
        self.observation.as_mut()?.publishers.get_mut(&role)
    }

    /// The time up to which all members have reported, or are no longer awaited.
    pub(super) fn horizon(&self, now: Time) -> Time {
        let publishers = self.observation.iter().flat_map(|observation| observation.publishers.values());
        publishers.map(|publisher| publisher.horizon(now)).min().unwrap_or(now)
    }

    pub(super) fn on_publisher_joined(&mut self, role: Role) {
        let Some(observation) = &mut self.observation else { return };
        observation.publishers.insert(role, Publisher::new(self.clock.now()));
        let Role::Node(node) = role else { return };
        observation.killed_nodes.remove(&node);
        if observation.flagged_nodes.contains(&node) {
            self.record_reporting(node, Body::Reporting(Reporting::Punctual));
        }
    }

    pub(super) fn on_publisher_left(&mut self, role: Role) {
        let Some(observation) = &mut self.observation else { return };
        observation.publishers.remove(&role);
        let Role::Node(node) = role else { return };
        observation.unconnected_since.retain(|(from, _), _| *from != node);
        let is_being_killed = self.pending_commands.values().any(|command| command.killed_node == Some(node));
        if observation.killed_nodes.remove(&node) || is_being_killed {
            self.record_reporting(node, Body::Crashed { survived: None });
        } else if self.cluster.as_ref().is_some_and(|cluster| cluster.nodes.contains(&node)) {
            self.record_reporting(node, Body::Reporting(Reporting::Disconnected));
        }
    }

    /// The host has killed `node`. Its last records may still be on their way.
    pub(super) fn on_killed(&mut self, node: NodeId) {
        if let Some(observation) = &mut self.observation
            && self.nodes.contains_key(&node)
        {
            observation.killed_nodes.insert(node);
        }
    }

    fn record_reporting(&mut self, node: NodeId, body: Body) {
        let Some(observation) = &mut self.observation else { return };
        if matches!(body, Body::Reporting(Reporting::Punctual)) {
            observation.flagged_nodes.remove(&node);
        } else {
            observation.flagged_nodes.insert(node);
        }
        self.record(Some(node), body);
    }

    pub(super) fn probe_publishers(&mut self) {
        let now = self.clock.now();
        let Some(observation) = &mut self.observation else { return };
        if now - observation.probed_at < PROBE_INTERVAL || self.cluster.is_none() {
            return;
        }
        // Ticks are not exact, so a probe would often be due just after one.
        observation.probed_at = Time(now.0 - now.0 % PROBE_INTERVAL.0);
        let mut changes = Vec::new();
        for (role, publisher) in &mut observation.publishers {
            let peer = if let Role::Node(node) = role {
                changes.extend(publisher.update_reporting(now).map(|reporting| (*node, reporting)));
                self.nodes.get(node).map(|member| &member.peer)
            } else {
                self.host.as_ref()
            };
            if let Some(peer) = peer {
                peer.send(&publisher.probe(now));
            }
        }
        for (node, reporting) in changes {
            self.record_reporting(node, Body::Reporting(reporting));
        }
    }

    pub(super) fn on_probe_reply(&mut self, role: Role, sent: Time, at: Time, unconnected: &[NodeId]) {
        let now = self.clock.now();
        let Some(publisher) = self.publisher(role) else { return };
        publisher.on_reply(sent, at, now);
        let (Role::Node(node), Some(observation)) = (role, &mut self.observation) else { return };

        // The reply may be seconds old, and says nothing about a peer that has started since then.
        let is_running = |peer: &NodeId| {
            observation.publishers.get(&Role::Node(*peer)).is_some_and(|publisher| publisher.is_responsive(now))
        };
        observation
            .unconnected_since
            .retain(|(from, to), _| *from != node || (unconnected.contains(to) && is_running(to)));
        observation.missing_links.retain(|(from, to)| *from != node || unconnected.contains(to));
        for peer in unconnected.iter().filter(|peer| is_running(peer)) {
            let since = *observation.unconnected_since.entry((node, *peer)).or_insert(now);
            if sent.min(now) - since >= MISSING_AFTER {
                observation.missing_links.insert((node, *peer));
            }
        }
        self.record_cuts();
    }

    /// Records the links that are cut on purpose or that are missing, if they have changed. In a room that carries the
    /// messages, the host does that.
    pub(super) fn record_cuts(&mut self) {
        let Some(observation) = &mut self.observation else { return };
        let missing = observation.missing_links.iter().map(|(from, to)| (Endpoint::Node(*from), Endpoint::Node(*to)));
        let cuts: BTreeSet<_> = self.cut_links.iter().copied().chain(missing).collect();
        if cuts != observation.recorded_cuts {
            let cut = cuts.iter().copied().collect();
            observation.recorded_cuts = cuts;
            self.record(None, Body::LinksCut { cut });
        }
    }
}
