//! What does the cluster group's leader do beside leading?
//!
//! It turns verdicts into suspicions, waits out the lease of each suspect node, and tells nodes to read their views. It
//! keeps nothing that a new leader needs: that one begins each wait anew.

use std::collections::BTreeMap;

use quorumscope_core::types::{LogIndex, Mono, NodeId, Now, Span};

use super::link::Topic;
use super::{Effect, Message, Node};
use crate::cluster::{Cluster, Command, Health};
use crate::detector::Cause;
use crate::rules::Rule;

#[derive(Clone, Debug)]
pub(super) struct Leadership {
    since: Mono,
    /// The nodes have had hints of the entries up to this one.
    hinted: LogIndex,
    /// For each suspect node: its suspicion, and the end of its lease at the latest.
    waits: BTreeMap<NodeId, (LogIndex, Mono)>,
}

impl Node {
    /// Does the leader's work. A voter of the cluster group calls it after each tick and after it has applied entries,
    /// with its applied state while it leads, and with `None` otherwise.
    pub fn lead(&mut self, now: Now, cluster: Option<&Cluster>, out: &mut Vec<Effect>) {
        let Some(cluster) = cluster else {
            if self.leadership.take().is_some() {
                self.link.cancel(|topic| matches!(topic, Topic::Health(_)));
            }
            return;
        };
        self.hear_voters(now.mono, &cluster.voters);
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
            // Every lease of the node was asked for before this replica applied the suspicion.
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

        // A leader that is down itself gets neither views nor rumours, so it watches all nodes.
        if cluster.members.get(&self.config.id).is_some_and(|member| member.health == Health::Down) {
            let up = cluster.members.iter().filter(|(_, member)| member.health == Health::Up);
            let watched: Vec<_> = up.map(|(node, member)| (*node, member.since)).collect();
            self.detector.watch(now.mono, &watched, &watched.iter().map(|(node, _)| *node).collect::<Vec<_>>());
        }
        // While the group had no leader, no node could renew its lease.
        let leases_were_given = now.mono - leadership.since >= Span(timing.lease.0.saturating_mul(2));
        for verdict in self.detector.verdicts().chain(self.rumours.verdicts()) {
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
