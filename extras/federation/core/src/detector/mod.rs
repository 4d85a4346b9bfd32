//! The failure detector.
//!
//! A [`Detector`] probes the nodes that it monitors. When φ reaches 8 for a node, it asks other nodes to probe that
//! node indirectly (SWIM, Das et al. 2002). If they get no response within one probe interval, it issues a [`Verdict`].
//!
//! A verdict is only advisory until it is committed to the cluster group's log. See `accrual` for the computation of φ.

mod accrual;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use quorumscope_core::types::{LogIndex, MonoTime, NodeId, TimeDelta};
use serde::{Deserialize, Serialize};

pub use accrual::{Accrual, DetectorSettings, Phi};

use crate::rules::{Rule, Rules};

/// A message between detectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Probe {
    /// A probe request.
    Ping {
        /// For an indirect probe, the node that requested it.
        origin: Option<NodeId>,
    },
    /// The response to a `Ping`.
    Ack {
        /// The `origin` of the `Ping`.
        origin: Option<NodeId>,
        /// Whether the sender has a lease.
        leased: bool,
    },
    /// Asks the receiver to probe this node indirectly (SWIM's ping-req).
    PingFor(NodeId),
    /// Reports that an indirect probe succeeded.
    AckFor {
        /// The probed node.
        node: NodeId,
        /// Whether the probed node has a lease.
        leased: bool,
    },
}

/// The reason a node is considered failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Cause {
    /// The node responds to neither direct nor indirect probes.
    Silent {
        /// The level of suspicion.
        phi: Phi,
        /// The time since the node's last response.
        silence: TimeDelta,
        /// How many other nodes were asked to probe it.
        helpers: u8,
    },
    /// The node responds, but has had no lease for twice the lease duration.
    NoLease,
    /// The node is a gateway whose region's cluster group has not responded for twice the lease duration.
    RegionSilent,
}

/// One node's report that another node appears to have failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Verdict {
    /// The suspected node.
    pub node: NodeId,
    /// The index of the entry that last marked the node as up. A later such entry invalidates the verdict.
    pub since: LogIndex,
    /// The node that issued the verdict.
    pub by: NodeId,
    /// The reason for the verdict.
    pub cause: Cause,
}

#[derive(Clone, Debug)]
struct Watch {
    since: LogIndex,
    accrual: Accrual,
    /// The time from which silence is measured.
    silent_since: MonoTime,
    /// The time of the last direct ack, if it can be used to sample the next interval.
    last_ack: Option<MonoTime>,
    indirect_probing: Option<IndirectProbing>,
    /// When the current run of acks without a lease began.
    no_lease_since: Option<MonoTime>,
    cause: Option<Cause>,
}

/// The indirect probes of a node that has stopped responding.
#[derive(Clone, Copy, Debug)]
struct IndirectProbing {
    started_at: MonoTime,
    /// The number of nodes that were asked for the first probe.
    helpers: u8,
}

impl Watch {
    fn reset(&mut self, now: MonoTime) {
        self.silent_since = now;
        self.last_ack = None;
        self.indirect_probing = None;
        self.no_lease_since = None;
        self.cause = None;
    }
}

/// One node's failure detector. Call [`Detector::tick`] several times per probe interval.
#[derive(Clone, Debug)]
pub struct Detector {
    id: NodeId,
    rules: Rules,
    settings: DetectorSettings,
    lease: TimeDelta,
    watches: BTreeMap<NodeId, Watch>,
    peers: Vec<NodeId>,
    /// Round-robin index for choosing helpers from `peers`.
    helper_index: usize,
    next_probe: MonoTime,
    /// The time of the last tick or message, used to detect a local pause.
    last_active: MonoTime,
}

impl Detector {
    /// Creates a detector that monitors no nodes yet. `lease` is the cluster's lease duration.
    #[must_use]
    pub fn new(id: NodeId, settings: DetectorSettings, lease: TimeDelta, rules: Rules, now: MonoTime) -> Self {
        Self {
            id,
            rules,
            settings,
            lease,
            watches: BTreeMap::new(),
            peers: Vec::new(),
            helper_index: 0,
            next_probe: now,
            last_active: now,
        }
    }

    /// Sets the nodes to monitor, each with the index that marked it as up, and the peers to use for indirect probes.
    pub fn watch(&mut self, now: MonoTime, nodes: &[(NodeId, LogIndex)], peers: &[NodeId]) {
        self.watches.retain(|watched, _| nodes.iter().any(|(node, _)| node == watched));
        for &(node, since) in nodes {
            let watch = self.watches.entry(node).or_insert_with(|| {
                let accrual = Accrual::new(self.settings);
                Watch {
                    since,
                    accrual,
                    silent_since: now,
                    last_ack: None,
                    indirect_probing: None,
                    no_lease_since: None,
                    cause: None,
                }
            });
            if watch.since != since {
                watch.since = since;
                watch.reset(now);
            }
        }
        peers.clone_into(&mut self.peers);
    }

    /// Returns the current suspicion level of `node`, or `None` if it is not monitored.
    #[must_use]
    pub fn phi(&self, now: MonoTime, node: NodeId) -> Option<Phi> {
        self.watches.get(&node).map(|watch| watch.accrual.phi(now - watch.silent_since))
    }

    /// Returns the current suspicion level of each monitored node.
    pub fn suspicion_levels(&self, now: MonoTime) -> impl Iterator<Item = (NodeId, Phi)> {
        self.watches.iter().map(move |(node, watch)| (*node, watch.accrual.phi(now - watch.silent_since)))
    }

    /// Returns the verdicts from the last tick that are still valid.
    pub fn verdicts(&self) -> impl Iterator<Item = Verdict> {
        let by = self.id;
        self.watches
            .iter()
            .filter_map(move |(&node, watch)| Some(Verdict { node, since: watch.since, by, cause: watch.cause? }))
    }

    /// Sends the probes that are due and updates the verdict on each monitored node.
    pub fn tick(&mut self, now: MonoTime, mut send: impl FnMut(NodeId, Probe)) {
        self.detect_local_pause(now);
        let probe_interval = self.settings.probe;
        let is_probe_due = now >= self.next_probe;
        if is_probe_due {
            // Keep a steady rate, but do not make up for missed probes.
            let next_probe = self.next_probe + probe_interval;
            self.next_probe = if next_probe > now { next_probe } else { now + probe_interval };
        }

        let max_helpers = if self.rules.on(Rule::IndirectProbes) { self.settings.helpers } else { 0 };
        let lease_timeout = TimeDelta(self.lease.0.saturating_mul(2));
        for (&node, watch) in &mut self.watches {
            if is_probe_due {
                send(node, Probe::Ping { origin: None });
            }

            // A node that responds is suspect only if it stays without a lease.
            let silence = now - watch.silent_since;
            if silence < watch.accrual.timeout() {
                let lacks_lease = watch.no_lease_since.is_some_and(|since| watch.silent_since - since >= lease_timeout);
                watch.cause =
                    if lacks_lease && self.rules.on(Rule::NoLeaseIsSuspect) { Some(Cause::NoLease) } else { None };
                continue;
            }

            // Ask other nodes to probe a silent node.
            if is_probe_due || watch.indirect_probing.is_none() {
                self.helper_index = (self.helper_index + 1) % self.peers.len().max(1);
                let rotated_peers = self.peers.iter().cycle().skip(self.helper_index).take(self.peers.len());
                let mut helpers = 0;
                for helper in rotated_peers.filter(|peer| **peer != node).take(max_helpers.into()) {
                    send(*helper, Probe::PingFor(node));
                    helpers += 1;
                }
                watch.indirect_probing.get_or_insert(IndirectProbing { started_at: now, helpers });
            }

            // Issue a verdict once the helpers have had one probe interval.
            if let Some(IndirectProbing { started_at, helpers }) = watch.indirect_probing
                && (helpers == 0 || now - started_at >= probe_interval)
            {
                watch.cause = Some(Cause::Silent { phi: watch.accrual.phi(silence), silence, helpers });
            }
        }
    }

    /// Handles a message and returns the message to send next, if any. `leased` is whether this node has a lease.
    pub fn receive(&mut self, now: MonoTime, from: NodeId, probe: Probe, leased: bool) -> Option<(NodeId, Probe)> {
        self.detect_local_pause(now);
        match probe {
            Probe::Ping { origin } => return Some((from, Probe::Ack { origin, leased })),
            Probe::PingFor(node) => return Some((node, Probe::Ping { origin: Some(from) })),
            Probe::Ack { origin: Some(origin), leased } => return Some((origin, Probe::AckFor { node: from, leased })),
            Probe::Ack { origin: None, leased } => self.on_ack(now, from, leased, true),
            Probe::AckFor { node, leased } => self.on_ack(now, node, leased, false),
        }
        None
    }

    fn on_ack(&mut self, now: MonoTime, node: NodeId, has_lease: bool, is_direct: bool) {
        let Some(watch) = self.watches.get_mut(&node) else { return };
        if is_direct && let Some(previous_ack) = watch.last_ack.replace(now) {
            // Cap the sample. Uncapped, a single outage would make the detector insensitive. If long samples were
            // discarded instead, a link that has become slow would stay suspect forever.
            let interval = now - previous_ack;
            let timeout = watch.accrual.timeout();
            if interval < timeout || self.rules.on(Rule::LearnCapped) {
                watch.accrual.add_sample(interval.min(timeout));
            }
        }

        watch.silent_since = now;
        watch.indirect_probing = None;
        watch.no_lease_since = if has_lease { None } else { watch.no_lease_since.or(Some(now)) };
        let is_verdict_valid = watch.cause == Some(Cause::NoLease) && !has_lease;
        if !is_verdict_valid {
            watch.cause = None;
        }
    }

    /// Resets the timers after a local pause, which says nothing about other nodes (Lifeguard, Dadgar et al. 2018).
    fn detect_local_pause(&mut self, now: MonoTime) {
        if now - self.last_active > self.settings.probe && self.rules.on(Rule::OwnPause) {
            for watch in self.watches.values_mut() {
                watch.reset(now);
            }
        }
        self.last_active = now;
    }
}
