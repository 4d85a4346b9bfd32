//! Forwards cluster decisions to the data group, and checks that the data group is reachable.
//!
//! Voters forward the cluster group's [`DataTask`]s. A host that cannot reach the data group gives up its agents.
//!
//! A host cannot distinguish being partitioned from an outage of the whole group, so it asks the cluster group's voters
//! to try as well. If one of them succeeds and the host still gets no response for another lease duration, the host
//! resigns. It rejoins as a new process once it can reach the data group again.

use std::collections::BTreeSet;

use quorumscope_core::types::{MonoTime, NodeId};

use super::link::Topic;
use super::{AgentHost, Effect, Event, Message, Registration};
use crate::cluster::{self, DataTask};
use crate::data::{Command, Operation, Outcome};
use crate::rules::Rule;
use crate::types::{AgentId, Epoch, MAX_NODES, decode};

/// The state of the data group reachability check.
#[derive(Clone, Debug, Default)]
pub(super) struct Reachability {
    /// When this node's last check succeeded.
    last_success: MonoTime,
    next_check: MonoTime,
    /// When this node first learned, during the current outage, that another node can reach the group.
    peers_reached_at: Option<MonoTime>,
    /// The nodes that are waiting for the result of this node's check.
    requesters: BTreeSet<NodeId>,
}

impl AgentHost {
    pub(super) fn forward_data_tasks(&mut self, now: MonoTime, tasks: &[DataTask], out: &mut Vec<Effect>) {
        self.group_client.cancel(|topic| matches!(topic, Topic::DataTask(task) if !tasks.contains(&task)));
        for &task in tasks {
            let (agent, operation) = match task {
                DataTask::Ban(node) => (AgentId(0), Operation::Ban(node)),
                DataTask::Drop(agent) => (agent, Operation::Drop),
            };
            if !self.group_client.is_in_flight(Topic::DataTask(task))
                && !self.group_client.is_in_flight(Topic::Done(task))
            {
                self.group_client.send_command(
                    now,
                    Topic::DataTask(task),
                    &Command { agent, epoch: Epoch(0), operation },
                    out,
                );
            }
        }
    }

    pub(super) fn on_task_response(&mut self, now: MonoTime, task: DataTask, response: &[u8], out: &mut Vec<Effect>) {
        if decode(response) == Some(Outcome::Done) {
            self.group_client.send_command(now, Topic::Done(task), &cluster::Command::Done(self.config.id, task), out);
        }
    }

    pub(super) fn check_data_group_reachability(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        let rules = self.config.rules;
        let timing = self.config.timing;
        let is_data_group_silent = self
            .group_client
            .oldest_data_request_time()
            .is_some_and(|since| now >= since.max(self.reachability.last_success) + timing.lease);
        if !is_data_group_silent || self.copies.is_empty() || !rules.on(Rule::NoDataResigns) {
            self.reachability.peers_reached_at = None;
            return;
        }

        let must_resign = match self.reachability.peers_reached_at {
            Some(reached_at) => now >= reached_at + timing.lease,
            None => !rules.on(Rule::AskBeforeResign),
        };
        if must_resign {
            let resignation = cluster::Command::Resign(self.config.id, self.process);
            out.push(Effect::Note(Event::Stranded));
            self.become_new_process(now, Registration::Stranded);
            self.group_client.send_command(now, Topic::Resign, &resignation, out);
            self.probe_data_group(now, out);
        } else if now >= self.reachability.next_check {
            self.reachability.next_check = now + timing.renewal_interval();
            self.probe_data_group(now, out);
            for &voter in &self.config.cluster_voters {
                if voter != self.config.id {
                    out.push(Effect::Send(voter, Message::ProbeDataGroup));
                }
            }
        }
    }

    pub(super) fn on_data_probe_request(&mut self, now: MonoTime, from: NodeId, out: &mut Vec<Effect>) {
        if self.reachability.requesters.len() < MAX_NODES {
            self.reachability.requesters.insert(from);
        }
        self.probe_data_group(now, out);
    }

    pub(super) fn on_peer_reached_data_group(&mut self, now: MonoTime) {
        self.reachability.peers_reached_at.get_or_insert(now);
    }

    pub(super) fn on_data_probe_succeeded(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        self.reachability.last_success = now;
        self.reachability.peers_reached_at = None;
        for requester in core::mem::take(&mut self.reachability.requesters) {
            out.push(Effect::Send(requester, Message::DataGroupReachable));
        }
        if self.registration == Registration::Stranded {
            self.registration = Registration::Starting;
        }
    }

    fn probe_data_group(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        if !self.group_client.is_in_flight(Topic::Reachability) {
            self.group_client.send_read(now, Topic::Reachability, &(), out);
        }
    }
}
