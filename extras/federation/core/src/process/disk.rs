//! Takes a node with a slow disk out of service.
//!
//! Such a node ignores probes and sends no requests to the cluster group. It therefore becomes suspect, cannot refute
//! the suspicion, and loses its agents. Only the cluster group's leader proposes suspicions, and never against itself,
//! so a leader with a slow disk first transfers leadership. Raft cannot do this itself, because it only observes its
//! own group's writes, and there may be none.

use std::collections::BTreeSet;

use quorumscope_core::protocol::Input;
use quorumscope_core::types::{NodeId, TimeDelta};

use super::{Context, Output, Packet, Process};
use crate::detector::Probe;
use crate::node::{Group, GroupRequest, Message};
use crate::rules::Rule;

/// The disk is considered slow once a write has been pending for this long.
pub const SLOW_DISK: TimeDelta = TimeDelta::from_secs(1);

/// The voters that have acked a probe since this leader's disk became slow, which shows that their disks are healthy.
#[derive(Debug, Default)]
pub(super) struct LeaderTransfer {
    healthy_voters: BTreeSet<NodeId>,
}

impl Process {
    pub(super) fn ignores_probes(&self, cx: &Context) -> bool {
        is_disk_slow(cx) && self.rules.on(Rule::SlowDiskIsSilent)
    }

    /// Returns whether to drop the host's request because the disk is slow.
    pub(super) fn must_drop_request(&self, request: &GroupRequest, cx: &Context) -> bool {
        request.group == Group::Cluster && is_disk_slow(cx) && self.rules.on(Rule::SlowDiskNoLease)
    }

    /// Probes potential successors after each tick, since the detector does not probe all voters in a gossip topology.
    pub(super) fn probe_successors(&mut self, cx: &mut Context) {
        if !self.must_transfer_leadership(cx) {
            return self.transfer.healthy_voters.clear();
        }
        for voter in self.voters.clone() {
            if voter != self.id && self.host.detector().phi(cx.now.mono, voter).is_none() {
                self.send(voter, Packet::Node(Message::Probe(Probe::Ping { origin: None })), cx);
            }
        }
    }

    /// Transfers leadership once the healthy voters form a majority without this node, which may fail to persist a
    /// vote.
    pub(super) fn on_probe_ack(&mut self, from: NodeId, cx: &mut Context) {
        if !self.must_transfer_leadership(cx) {
            return;
        }
        let Some(raft) = cx.platform.raft(Group::Cluster) else { return };
        let membership = raft.membership();
        if !membership.is_voter(from) {
            return;
        }

        let healthy_voters = &mut self.transfer.healthy_voters;
        healthy_voters.insert(from);
        let is_majority = 2 * healthy_voters.len() > membership.voters.len();
        if is_majority {
            healthy_voters.clear();
            cx.out.push(Output::Submit(Group::Cluster, Input::TransferLeadership { to: from }));
        }
    }

    fn must_transfer_leadership(&self, cx: &Context) -> bool {
        cx.is_leader_of(Group::Cluster) && is_disk_slow(cx) && self.rules.on(Rule::SlowLeaderYields)
    }
}

fn is_disk_slow(cx: &Context) -> bool {
    cx.platform.disk_wait() >= SLOW_DISK
}
