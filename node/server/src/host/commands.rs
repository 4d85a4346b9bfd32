//! Executes controller commands on a live cluster.
//!
//! A crash kills the node's task, and a restart recovers the node from its store. Links are cut by the relay, and
//! proposals go through the host's client. Commands that require a simulation or are invalid in the node's current
//! state are rejected with a reason.

use std::collections::BTreeMap;
use std::time::Duration;

use quorumscope_core::event::{ChangeRejection, TransferRejection};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::protocol::{OperatorResponse, ReadConsistency};
use quorumscope_core::record::{Body, Command, ConditionKind, Direction, DiskSpeed, Endpoint};
use quorumscope_core::types::{NodeId, TimeDelta};
use quorumscope_core::wire::{ErrorCode, Problem, links_between};

use super::{CLIENT, DISCONNECT_TIMEOUT, HostLoop, HostedNode, Lifecycle};

/// A disk with at most this delay is described as running at full speed.
const FULL_SPEED_DELAY_MS: u64 = 2;

/// A disk with at least this delay is described as hung.
const HUNG_DELAY_MS: u64 = 3_600_000;

impl HostLoop {
    pub(super) async fn execute(&mut self, command_number: u64, command: Command) -> Result<CommandProgress, Problem> {
        if let Some(result) = self.execute_on_tab(&command) {
            return result.map(|()| CommandProgress::Done);
        }
        let protocol = self.settings.protocol;
        if let Some(feature) = super::protocol::missing_feature(protocol, &command) {
            return Err(
                ErrorCode::NotSupported.with_message(format!("this {protocol} cluster does not support {feature}"))
            );
        }
        match command {
            Command::Propose { to, operation } => self.propose(to, &operation)?,
            Command::Crash(node) => return self.crash(node, command_number).await,
            Command::Restart(node) => self.restart(node)?,
            Command::Pause(node) => self.set_paused(node, true).await?,
            Command::Resume(node) => self.set_paused(node, false).await?,
            Command::Timeout(node) => self.fire_timer(node).await?,
            Command::Snapshot(node) => self.take_snapshot(node).await?,
            Command::Disk { node, latency: (_, max_latency) } => self.set_disk_delay(node, max_latency)?,
            Command::Transfer { from, to } => self.transfer(from, to).await?,
            Command::Reconfigure { node, change } => self.change_members(node, change).await?,
            Command::Read { to, consistency, query } => self.read(to, consistency, &query)?,
            Command::Cut(Direction { from, to }) => {
                self.check_endpoint_exists(from)?;
                self.check_endpoint_exists(to)?;
                self.cut.insert((from, to));
                self.record_cuts();
            }
            Command::HealLink(Direction { from, to }) => {
                self.cut.remove(&(from, to));
                self.record_cuts();
            }
            Command::Partition(groups) => self.partition(&groups)?,
            Command::Heal => {
                self.cut.clear();
                self.record_cuts();
            }
            _ => {
                return Err(ErrorCode::NotSupported
                    .with_message("this command is only supported in a simulation, not on native nodes"));
            }
        }
        Ok(CommandProgress::Done)
    }

    fn propose(&mut self, to: Option<NodeId>, operation: &[u8]) -> Result<(), Problem> {
        let Some(operation) = Operation::decode(operation) else {
            return Err(
                ErrorCode::Malformed.with_message("cannot decode the operation: encode it as a set, get or delete")
            );
        };
        self.check_request(to)?;
        self.submit(to, operation);
        Ok(())
    }

    fn read(&mut self, to: Option<NodeId>, consistency: ReadConsistency, query: &[u8]) -> Result<(), Problem> {
        let Some(Operation::Get { key }) = Operation::decode(query) else {
            return Err(ErrorCode::Malformed.with_message("cannot decode the query: encode it as a get"));
        };
        self.check_request(to)?;
        self.submit_read(to, key, consistency);
        Ok(())
    }

    async fn change_members(&mut self, id: NodeId, change: MembershipChange) -> Result<(), Problem> {
        let MembershipChange { add, promote, remove, observe, demote, edge: _ } = &change;
        for node in [add, promote, remove, observe, demote].into_iter().flatten() {
            self.check_endpoint_exists(Endpoint::Node(*node))?;
        }
        let response = match &hosted_node(&mut self.nodes, id)?.state {
            Lifecycle::Running { node, paused: false } => node.change_members(change).await,
            Lifecycle::Running { .. } | Lifecycle::Down | Lifecycle::Stopping { .. } => None,
        };
        to_result(id, "change the membership", response)
    }

    async fn crash(&mut self, id: NodeId, command_number: u64) -> Result<CommandProgress, Problem> {
        let deadline = self.clock.now().mono + DISCONNECT_TIMEOUT;
        let hosted = hosted_node(&mut self.nodes, id)?;
        match std::mem::replace(&mut hosted.state, Lifecycle::Down) {
            Lifecycle::Running { node, .. } => {
                hosted.state = Lifecycle::Stopping { command_number, deadline };
                hosted.store.clear_faults();
                node.kill().await;
                Ok(CommandProgress::Pending)
            }
            state @ (Lifecycle::Down | Lifecycle::Stopping { .. }) => {
                hosted.state = state;
                Err(ErrorCode::WrongState.with_message(format!("{id} is already down")))
            }
        }
    }

    fn restart(&mut self, node: NodeId) -> Result<(), Problem> {
        match hosted_node(&mut self.nodes, node)?.state {
            Lifecycle::Down => {
                self.start_node(node).map_err(|error| ErrorCode::WrongState.with_message(error.to_string()))
            }
            Lifecycle::Stopping { .. } => {
                Err(ErrorCode::WrongState.with_message(format!("{node} is still shutting down")))
            }
            Lifecycle::Running { .. } => Err(ErrorCode::WrongState.with_message(format!("{node} is already running"))),
        }
    }

    async fn set_paused(&mut self, id: NodeId, pause: bool) -> Result<(), Problem> {
        match &mut hosted_node(&mut self.nodes, id)?.state {
            Lifecycle::Running { node, paused } if *paused != pause && node.set_paused(pause).await => {
                *paused = pause;
                Ok(())
            }
            Lifecycle::Running { .. } if pause => {
                Err(ErrorCode::WrongState.with_message(format!("{id} is already paused")))
            }
            Lifecycle::Running { .. } => Err(ErrorCode::WrongState.with_message(format!("{id} is not paused"))),
            Lifecycle::Down | Lifecycle::Stopping { .. } => {
                Err(ErrorCode::WrongState.with_message(format!("{id} is down")))
            }
        }
    }

    async fn fire_timer(&mut self, id: NodeId) -> Result<(), Problem> {
        match &hosted_node(&mut self.nodes, id)?.state {
            Lifecycle::Running { node, paused: false } if node.fire_timer().await => Ok(()),
            Lifecycle::Running { .. } | Lifecycle::Down | Lifecycle::Stopping { .. } => Err(ErrorCode::WrongState
                .with_message(format!("only a running node's timer can fire, and {id} is not running"))),
        }
    }

    async fn take_snapshot(&mut self, id: NodeId) -> Result<(), Problem> {
        match &hosted_node(&mut self.nodes, id)?.state {
            Lifecycle::Running { node, paused: false } if node.take_snapshot().await => Ok(()),
            Lifecycle::Running { .. } | Lifecycle::Down | Lifecycle::Stopping { .. } => Err(ErrorCode::WrongState
                .with_message(format!("only a running node can take a snapshot, and {id} is not running"))),
        }
    }

    fn set_disk_delay(&mut self, node: NodeId, delay: TimeDelta) -> Result<(), Problem> {
        hosted_node(&mut self.nodes, node)?.store.set_delay(Duration::from_micros(delay.0));
        let (speed, text) = match delay.0 / 1_000 {
            0..=FULL_SPEED_DELAY_MS => (DiskSpeed::Normal, format!("the disk of {node} runs at full speed")),
            HUNG_DELAY_MS.. => (DiskSpeed::Hung, format!("the disk of {node} hangs")),
            millis => {
                (DiskSpeed::Slow(delay, delay), format!("the disk of {node} waits {millis} ms before each write"))
            }
        };
        self.record(Some(node), None, Body::ConditionChanged { kind: ConditionKind::DiskLatency(speed), text });
        Ok(())
    }

    async fn transfer(&mut self, from: NodeId, to: NodeId) -> Result<(), Problem> {
        self.check_endpoint_exists(Endpoint::Node(to))?;
        let response = match &hosted_node(&mut self.nodes, from)?.state {
            Lifecycle::Running { node, paused: false } => node.transfer(to).await,
            Lifecycle::Running { .. } | Lifecycle::Down | Lifecycle::Stopping { .. } => None,
        };
        to_result(from, "transfer leadership", response)
    }

    /// Checks that the node `to` exists and that the client has capacity for another request.
    fn check_request(&self, to: Option<NodeId>) -> Result<(), Problem> {
        if let Some(node) = to {
            self.check_endpoint_exists(Endpoint::Node(node))?;
        }
        if !self.client.has_capacity() {
            return Err(ErrorCode::Busy.with_message("too many operations are pending; wait for one to complete"));
        }
        Ok(())
    }

    fn check_endpoint_exists(&self, endpoint: Endpoint) -> Result<(), Problem> {
        let is_known = match endpoint {
            Endpoint::Node(node) => self.cluster.nodes.contains(&node),
            Endpoint::Client(client) => client == CLIENT,
        };
        if is_known {
            Ok(())
        } else {
            Err(ErrorCode::UnknownNode.with_message(format!("there is no {endpoint} in this cluster")))
        }
    }

    /// Partitions the network so that nodes can reach only their own group. Unlisted nodes form one additional group.
    fn partition(&mut self, groups: &[Vec<NodeId>]) -> Result<(), Problem> {
        for node in groups.iter().flatten() {
            self.check_endpoint_exists(Endpoint::Node(*node))?;
        }
        self.partition_nodes(groups, &self.cluster.nodes.clone());
        Ok(())
    }

    pub(super) fn partition_nodes(&mut self, groups: &[Vec<NodeId>], nodes: &[NodeId]) {
        self.cut = links_between(groups, nodes);
        self.record_cuts();
    }
}

/// Whether a command has completed, or will complete asynchronously.
pub(super) enum CommandProgress {
    Done,
    Pending,
}

/// Converts a node's response to an operator request into a result. `action` names the action for the error message.
fn to_result(node: NodeId, action: &str, response: Option<OperatorResponse>) -> Result<(), Problem> {
    let rejection = match response {
        Some(OperatorResponse::ChangeRejected(reason)) => {
            format!("{node} rejected the membership change: {}", describe_change_rejection(reason))
        }
        Some(OperatorResponse::TransferRejected(reason)) => {
            format!("{node} rejected the leadership transfer: {}", describe_transfer_rejection(reason))
        }
        Some(
            OperatorResponse::ChangeAccepted { .. }
            | OperatorResponse::ChangeOver { .. }
            | OperatorResponse::TransferBegan { .. }
            | OperatorResponse::TransferOver { .. },
        ) => return Ok(()),
        None => format!("only a running node can {action}, and {node} is not running"),
    };
    Err(ErrorCode::WrongState.with_message(rejection))
}

/// Describes why a leadership transfer was rejected.
fn describe_transfer_rejection(rejection: TransferRejection) -> String {
    match rejection {
        TransferRejection::NotLeader => "it is not the leader; send the request to the leader".into(),
        TransferRejection::LeadsAlready => "it is already the leader".into(),
        TransferRejection::NotAVoter => "only a voter can lead; promote it first".into(),
        TransferRejection::UnderWay(to) => {
            format!("a leadership transfer to {to} is in progress; wait for it to finish")
        }
    }
}

/// Describes why a membership change was rejected.
fn describe_change_rejection(rejection: ChangeRejection) -> String {
    match rejection {
        ChangeRejection::NotLeader { leader: Some(leader) } => {
            format!("it is not the leader; send the request to {leader}")
        }
        ChangeRejection::NotLeader { leader: None } => "it is not the leader, and no leader is known".into(),
        ChangeRejection::Pending { index } => {
            format!("the membership change at index {index} is in progress; wait for it to finish")
        }
        ChangeRejection::NothingCommittedInTerm => "it has committed nothing in its term yet; try again".into(),
        ChangeRejection::NotCaughtUp(node) => format!("{node} has not caught up; wait until it has"),
        ChangeRejection::Invalid(reason) => reason.to_string(),
    }
}

fn hosted_node(nodes: &mut BTreeMap<NodeId, HostedNode>, node: NodeId) -> Result<&mut HostedNode, Problem> {
    nodes
        .get_mut(&node)
        .ok_or_else(|| ErrorCode::UnknownNode.with_message(format!("there is no {node} in this cluster")))
}
