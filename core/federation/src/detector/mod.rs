//! Which nodes have stopped answering?
//!
//! A [`Detector`] probes the nodes that it watches. When φ reaches 8 it *doubts* a node and asks other nodes to probe
//! it (SWIM, Das et al. 2002). If they get no answer within one probe interval, it reaches a [`Verdict`].
//!
//! A verdict is an opinion. Only the cluster group's log turns it into a decision. Read `accrual` for φ.

mod accrual;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use quorumscope_core::types::{LogIndex, Mono, NodeId, Span};
use serde::{Deserialize, Serialize};

pub use accrual::{Accrual, Detection, Phi};

use crate::rules::{Rule, Rules};

/// A message between detectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Probe {
    /// Are you there?
    Ping {
        /// The node that asked the sender to probe.
        origin: Option<NodeId>,
    },
    /// The answer.
    Ack {
        /// The origin of the ping.
        origin: Option<NodeId>,
        /// Whether the sender has a lease.
        leased: bool,
    },
    /// Probe this node for me.
    PingFor(NodeId),
    /// This node has answered me.
    AckFor {
        /// The probed node.
        node: NodeId,
        /// Whether it has a lease.
        leased: bool,
    },
}

/// Why a node seems dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Cause {
    /// It answers neither the watcher nor the helpers.
    Silent {
        /// The level of suspicion.
        phi: Phi,
        /// The time since its last answer.
        silence: Span,
        /// How many other nodes were asked to probe it.
        helpers: u8,
    },
    /// It answers, but has had no lease for twice a lease's length.
    NoLease,
    /// It is a gateway, and says that its region's cluster group has not answered for as long.
    RegionSilent,
}

/// One node's opinion that another is dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Verdict {
    /// The node that seems dead.
    pub node: NodeId,
    /// The entry that last declared it up. A later such entry voids the verdict.
    pub since: LogIndex,
    /// The watcher.
    pub by: NodeId,
    /// Why.
    pub cause: Cause,
}

#[derive(Clone, Debug)]
struct Watch {
    since: LogIndex,
    accrual: Accrual,
    /// Silence counts from here.
    heard: Mono,
    /// The last direct answer, if the time since then is an interval to learn.
    answered: Option<Mono>,
    /// The first request for indirect probes, and the number of helpers.
    doubted: Option<(Mono, u8)>,
    /// The first of the latest answers without a lease.
    unleased: Option<Mono>,
    cause: Option<Cause>,
}

impl Watch {
    fn count_anew(&mut self, now: Mono) {
        (self.heard, self.answered, self.doubted, self.unleased, self.cause) = (now, None, None, None, None);
    }
}

/// One node's failure detector. Its caller calls [`Detector::tick`] several times a probe interval.
#[derive(Clone, Debug)]
pub struct Detector {
    id: NodeId,
    rules: Rules,
    settings: Detection,
    lease: Span,
    watches: BTreeMap<NodeId, Watch>,
    peers: Vec<NodeId>,
    /// Rotates the choice of helpers.
    turn: usize,
    next_probe: Mono,
    awake: Mono,
}

impl Detector {
    /// A detector that watches no node yet. `lease` is the length of the cluster's leases.
    #[must_use]
    pub fn new(id: NodeId, settings: Detection, lease: Span, rules: Rules, now: Mono) -> Self {
        let (watches, peers) = (BTreeMap::new(), Vec::new());
        Self { id, rules, settings, lease, watches, peers, turn: 0, next_probe: now, awake: now }
    }

    /// Sets the watched nodes, each with the entry that declared it up, and the possible helpers.
    pub fn watch(&mut self, now: Mono, nodes: &[(NodeId, LogIndex)], peers: &[NodeId]) {
        self.watches.retain(|watched, _| nodes.iter().any(|(node, _)| node == watched));
        for &(node, since) in nodes {
            let watch = self.watches.entry(node).or_insert_with(|| {
                let accrual = Accrual::new(self.settings);
                Watch { since, accrual, heard: now, answered: None, doubted: None, unleased: None, cause: None }
            });
            if watch.since != since {
                watch.since = since;
                watch.count_anew(now);
            }
        }
        peers.clone_into(&mut self.peers);
    }

    /// The present level of suspicion against a watched node.
    #[must_use]
    pub fn phi(&self, now: Mono, node: NodeId) -> Option<Phi> {
        self.watches.get(&node).map(|watch| watch.accrual.phi(now - watch.heard))
    }

    /// Each watched node, with the present level of suspicion against it.
    pub fn levels(&self, now: Mono) -> impl Iterator<Item = (NodeId, Phi)> {
        self.watches.iter().map(move |(node, watch)| (*node, watch.accrual.phi(now - watch.heard)))
    }

    /// The verdicts that stood at the last tick and still stand.
    pub fn verdicts(&self) -> impl Iterator<Item = Verdict> {
        let by = self.id;
        self.watches
            .iter()
            .filter_map(move |(&node, watch)| Some(Verdict { node, since: watch.since, by, cause: watch.cause? }))
    }

    /// Sends the probes that are due, and judges each watched node.
    pub fn tick(&mut self, now: Mono, mut send: impl FnMut(NodeId, Probe)) {
        self.notice_own_pause(now);
        let probe = self.settings.probe;
        let due = now >= self.next_probe;
        if due {
            self.next_probe = Some(self.next_probe + probe).filter(|next| *next > now).unwrap_or(now + probe);
        }
        let wanted = if self.rules.on(Rule::IndirectProbes) { self.settings.helpers } else { 0 };
        for (&node, watch) in &mut self.watches {
            if due {
                send(node, Probe::Ping { origin: None });
            }
            let silence = now - watch.heard;
            if silence < watch.accrual.patience() {
                let stranded =
                    watch.unleased.is_some_and(|since| watch.heard - since >= Span(self.lease.0.saturating_mul(2)));
                watch.cause = (stranded && self.rules.on(Rule::NoLeaseIsSuspect)).then_some(Cause::NoLease);
                continue;
            }
            if due || watch.doubted.is_none() {
                self.turn = (self.turn + 1) % self.peers.len().max(1);
                let peers = self.peers.iter().cycle().skip(self.turn).take(self.peers.len());
                let helpers = peers.filter(|peer| **peer != node).take(wanted.into());
                let asked = helpers.map(|helper| send(*helper, Probe::PingFor(node))).count();
                watch.doubted.get_or_insert((now, asked as u8));
            }
            if let Some((since, helpers)) = watch.doubted
                && (helpers == 0 || now - since >= probe)
            {
                watch.cause = Some(Cause::Silent { phi: watch.accrual.phi(silence), silence, helpers });
            }
        }
    }

    /// Handles a message. `leased` says whether this node has a lease. Returns the message to send in turn.
    pub fn receive(&mut self, now: Mono, from: NodeId, probe: Probe, leased: bool) -> Option<(NodeId, Probe)> {
        self.notice_own_pause(now);
        match probe {
            Probe::Ping { origin } => return Some((from, Probe::Ack { origin, leased })),
            Probe::PingFor(node) => return Some((node, Probe::Ping { origin: Some(from) })),
            Probe::Ack { origin: Some(origin), leased } => return Some((origin, Probe::AckFor { node: from, leased })),
            Probe::Ack { origin: None, leased } => self.on_answer(now, from, leased, true),
            Probe::AckFor { node, leased } => self.on_answer(now, node, leased, false),
        }
        None
    }

    fn on_answer(&mut self, now: Mono, node: NodeId, leased: bool, direct: bool) {
        let Some(watch) = self.watches.get_mut(&node) else { return };
        if direct && let Some(before) = watch.answered.replace(now) {
            // Learnt whole, one outage would dull the detector. Not learnt, a link that became slow would stay in
            // doubt.
            let (interval, patience) = (now - before, watch.accrual.patience());
            if interval < patience || self.rules.on(Rule::LearnCapped) {
                watch.accrual.learn(interval.min(patience));
            }
        }
        (watch.heard, watch.doubted) = (now, None);
        watch.unleased = if leased { None } else { watch.unleased.or(Some(now)) };
        watch.cause = watch.cause.filter(|cause| *cause == Cause::NoLease && !leased);
    }

    /// A node that did not run has heard nothing, which says nothing about the others (Lifeguard, Dadgar et al. 2018).
    fn notice_own_pause(&mut self, now: Mono) {
        if now - self.awake > self.settings.probe && self.rules.on(Rule::OwnPause) {
            self.watches.values_mut().for_each(|watch| watch.count_anew(now));
        }
        self.awake = now;
    }
}
