//! What does a node with a slow disk do?
//!
//! It answers no probe and asks nothing of the cluster group. So it becomes suspect, cannot refute that, and its agents
//! move away. Only the cluster group's leader turns verdicts into entries, and it never judges itself. So a leader with
//! a slow disk first hands that group over. Raft does not: it sees only its own group's writes, and there may be none.

use std::collections::BTreeSet;

use quorumscope_core::protocol::Input;
use quorumscope_core::types::{NodeId, Span};

use super::{Context, Output, Packet, Process};
use crate::detector::Probe;
use crate::node::{Ask, Group, Message};
use crate::rules::Rule;

/// A write that waits this long marks a slow disk.
pub const SLOW_DISK: Span = Span::from_secs(1);

/// The voters that have answered a probe since this leader's disk became slow. So their disks keep up.
#[derive(Debug, Default)]
pub(super) struct Handover(BTreeSet<NodeId>);

impl Process {
    pub(super) fn ignores_probes(&self, cx: &Context) -> bool {
        is_slow(cx) && self.rules.on(Rule::SlowDiskIsSilent)
    }

    /// Whether the host's question stays here.
    pub(super) fn withholds(&self, ask: &Ask, cx: &Context) -> bool {
        ask.group == Group::Cluster && is_slow(cx) && self.rules.on(Rule::SlowDiskNoLease)
    }

    /// Follows each tick. With gossip the detector does not probe all voters.
    pub(super) fn seek_successor(&mut self, cx: &mut Context) {
        if !self.must_hand_over(cx) {
            return self.handover.0.clear();
        }
        for voter in self.voters.clone() {
            if voter != self.id && self.node.detector().phi(cx.now.mono, voter).is_none() {
                self.send(voter, Packet::Node(Message::Probe(Probe::Ping { origin: None })), cx);
            }
        }
    }

    /// The leader stays unless the others can elect a successor without its vote, which may never reach its disk.
    pub(super) fn on_probe_answered(&mut self, from: NodeId, cx: &mut Context) {
        let platform = cx.platform;
        let Some(raft) = platform.raft(Group::Cluster).filter(|_| self.must_hand_over(cx)) else { return };
        if raft.membership().is_voter(from) {
            self.handover.0.insert(from);
            if 2 * self.handover.0.len() > raft.membership().voters.len() {
                self.handover.0.clear();
                cx.out.push(Output::Submit(Group::Cluster, Input::TransferLeadership { to: from }));
            }
        }
    }

    fn must_hand_over(&self, cx: &Context) -> bool {
        cx.leads(Group::Cluster) && is_slow(cx) && self.rules.on(Rule::SlowLeaderYields)
    }
}

fn is_slow(cx: &Context) -> bool {
    cx.platform.disk_wait() >= SLOW_DISK
}
