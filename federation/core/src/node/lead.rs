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
    hinted: LogIndex,
    /// For each suspect node, the index of the suspicion and the latest time at which its lease can expire.
    waits: BTreeMap<NodeId, (LogIndex, MonoTime)>,
}

impl AgentHost {
    /// Performs the leader's duties. A voter of the cluster group calls this after each tick and after applying
    /// entries. `cluster` is the applied state if this node is the leader, and `None` otherwise.
    pub fn lead(&mut self, now: Now, cluster: Option<&ClusterState>, out: &mut Vec<Effect>) {
        let Some(cluster) = cluster else {
            if self.leadership.take().is_some() {
                self.link.cancel(|topic| matches!(topic, Topic::Health(_)));
            }
            return;
        };
        self.on_voters_announced(now.mono, &cluster.voters);
        let (rules, timing) = (self.config.rules, self.config.timing);
        let leadership = self.leadership.get_or_insert(Leadership {
            since: now.mono,
            hinted: cluster.index,
            waits: BTreeMap::new(),
        });
        let mut commands = Vec::new();
        for (&node, member) in &cluster.members {
            if member.changed > leadership.hinted {
                out.push(Effect::Send(node, Message::Hint));
            }
            let Health::Suspect(suspicion, log_time) = member.health else { continue };
            // Every lease that the node holds was requested before this replica applied the suspicion.
            let fresh = (suspicion, now.mono + timing.wait());
            let wait = leadership.waits.entry(node).or_insert(fresh);
            if wait.0 != suspicion && rules.on(Rule::ConfirmByIndex) {
                *wait = fresh;
            }
            let over =
                if rules.on(Rule::WaitByMono) { now.mono >= wait.1 } else { now.wall >= log_time + timing.wait() };
            if over {
                commands.push((node, Command::Confirm(node, wait.0)));
            }
        }
        leadership.hinted = cluster.index;
        let suspect =
            |node: &NodeId| cluster.members.get(node).is_some_and(|it| matches!(it.health, Health::Suspect(..)));
        leadership.waits.retain(|node, (_, end)| now.mono < *end || suspect(node));

        // A leader that is itself marked down gets no peers from views or gossip, so it monitors all nodes directly.
        if cluster.members.get(&self.config.id).is_some_and(|member| member.health == Health::Down) {
            let up = cluster.members.iter().filter(|(_, member)| member.health == Health::Up);
            let watched: Vec<_> = up.map(|(node, member)| (*node, member.since)).collect();
            self.detector.watch(now.mono, &watched, &watched.iter().map(|(node, _)| *node).collect::<Vec<_>>());
        }
        // No node could renew its lease without a leader, so a new leader initially ignores `NoLease` verdicts.
        let leases_were_given = now.mono - leadership.since >= TimeDelta(timing.lease.0.saturating_mul(2));
        for verdict in self.detector.verdicts().chain(self.gossip.verdicts()) {
            let current = cluster.members.get(&verdict.node).is_some_and(|member| member.since == verdict.since);
            if current && cluster.is_up(verdict.node) && (verdict.cause != Cause::NoLease || leases_were_given) {
                commands.push((verdict.node, Command::Suspect(verdict)));
            }
        }
        for (node, command) in commands {
            if !self.link.is_open(Topic::Health(node)) {
                self.link.command(now.mono, Topic::Health(node), &command, out);
            }
        }
    }
}
