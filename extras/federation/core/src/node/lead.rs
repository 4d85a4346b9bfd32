//! The duties of the cluster group's leader.
//!
//! The leader proposes suspicions based on verdicts, waits for each suspect's lease to expire, and notifies nodes when
//! their views change. A new leader needs no state from the old one; it simply restarts each wait.

use std::collections::BTreeMap;

use quorumscope_core::types::{LogIndex, MonoTime, NodeId, Now, TimeDelta};

use super::link::Topic;
use super::{AgentHost, Effect, Message};
use crate::cluster::{ClusterState, Command, Health};
use crate::detector::Cause;
use crate::rules::Rule;

#[derive(Clone, Debug)]
pub(super) struct Leadership {
    since: MonoTime,
    /// The index up to which nodes have been notified of changes.
    notified_index: LogIndex,
    /// The wait for the lease of each suspect node.
    waits: BTreeMap<NodeId, LeaseWait>,
}

#[derive(Clone, Copy, Debug)]
struct LeaseWait {
    /// The index of the entry that made the node suspect.
    suspicion: LogIndex,
    /// The latest time at which the node's lease can expire.
    end: MonoTime,
}

impl AgentHost {
    /// Performs the leader's duties. A voter of the cluster group calls this after each tick and after applying
    /// entries. `cluster` is the applied state if this node is the leader, and `None` otherwise.
    pub fn run_leader_duties(&mut self, now: Now, cluster: Option<&ClusterState>, out: &mut Vec<Effect>) {
        let Some(cluster) = cluster else {
            if self.leadership.take().is_some() {
                self.group_client.cancel(|topic| matches!(topic, Topic::Health(_)));
            }
            return;
        };
        self.on_voters_announced(now.mono, &cluster.voters);
        let rules = self.config.rules;
        let timing = self.config.timing;
        let leadership = self.leadership.get_or_insert(Leadership {
            since: now.mono,
            notified_index: cluster.index,
            waits: BTreeMap::new(),
        });

        // Notify the nodes whose views have changed, and confirm the suspicions whose waits have ended.
        let mut commands = Vec::new();
        for (&node, member) in &cluster.members {
            if member.changed > leadership.notified_index {
                out.push(Effect::Send(node, Message::ViewChanged));
            }
            let Health::Suspect(suspicion, log_time) = member.health else { continue };
            // Every lease that the node holds was requested before this replica applied the suspicion.
            let new_wait = LeaseWait { suspicion, end: now.mono + timing.lease_expiry_wait() };
            let wait = leadership.waits.entry(node).or_insert(new_wait);
            if wait.suspicion != suspicion && rules.on(Rule::ConfirmByIndex) {
                *wait = new_wait;
            }
            let has_lease_expired = if rules.on(Rule::WaitByMono) {
                now.mono >= wait.end
            } else {
                now.wall >= log_time + timing.lease_expiry_wait()
            };
            if has_lease_expired {
                commands.push((node, Command::Confirm(node, wait.suspicion)));
            }
        }
        leadership.notified_index = cluster.index;
        leadership.waits.retain(|node, wait| now.mono < wait.end || is_suspect(cluster, *node));

        // A leader that is itself marked down gets no peers from views or gossip, so it monitors all nodes directly.
        if cluster.members.get(&self.config.id).is_some_and(|member| member.health == Health::Down) {
            let live_members = cluster.members.iter().filter(|(_, member)| member.health == Health::Up);
            let watched: Vec<_> = live_members.map(|(node, member)| (*node, member.since)).collect();
            let peers: Vec<_> = watched.iter().map(|(node, _)| *node).collect();
            self.detector.watch(now.mono, &watched, &peers);
        }

        // No node could renew its lease without a leader, so a new leader initially ignores `NoLease` verdicts.
        let could_renew_leases = now.mono - leadership.since >= TimeDelta(timing.lease.0.saturating_mul(2));
        for verdict in self.detector.verdicts().chain(self.gossip.verdicts()) {
            let is_current = cluster.members.get(&verdict.node).is_some_and(|member| member.since == verdict.since);
            let is_credible = verdict.cause != Cause::NoLease || could_renew_leases;
            if is_current && cluster.is_up(verdict.node) && is_credible {
                commands.push((verdict.node, Command::Suspect(verdict)));
            }
        }

        for (node, command) in commands {
            if !self.group_client.is_in_flight(Topic::Health(node)) {
                self.group_client.send_command(now.mono, Topic::Health(node), &command, out);
            }
        }
    }
}

fn is_suspect(cluster: &ClusterState, node: NodeId) -> bool {
    cluster.members.get(&node).is_some_and(|member| matches!(member.health, Health::Suspect(..)))
}
