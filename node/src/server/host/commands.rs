//! Executes controller commands on a live cluster.
//!
//! A crash kills the node's task, and a restart recovers the node from its store. Links are cut by the relay, and
//! proposals go through the host's client. Commands that require a simulation or are invalid in the node's current
//! state are rejected with a reason.

use std::collections::BTreeMap;
use std::time::Duration;

use quorumscope_core::event::{ChangeRefusal, TransferRefusal};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::protocol::{OperatorAnswer, ReadConsistency};
use quorumscope_core::record::{Body, Command, Direction, Endpoint};
use quorumscope_core::types::{NodeId, TimeDelta};
use quorumscope_core::wire::{Code, Problem};

use super::{CLIENT, GONE_WITHIN, Lifecycle, Owned, Owner};

impl Owner {
    pub(super) async fn carry_out(&mut self, order: u64, command: Command) -> Result<Progress, Problem> {
        if let Some(done) = self.carry_out_on_tab(&command) {
            return done.map(|()| Progress::Done);
        }
        match command {
            Command::Propose { to, operation } => self.propose(to, &operation)?,
            Command::Crash(node) => return self.crash(node, order).await,
            Command::Restart(node) => self.restart(node)?,
            Command::Pause(node) => self.set_paused(node, true).await?,
            Command::Resume(node) => self.set_paused(node, false).await?,
            Command::Timeout(node) => self.fire_timer(node).await?,
            Command::Snapshot(node) => self.take_snapshot(node).await?,
            Command::Disk { node, latency: (_, longest) } => self.slow_disk(node, longest)?,
            Command::Transfer { from, to } => self.transfer(from, to).await?,
            Command::Reconfigure { node, change } => self.change_members(node, change).await?,
            Command::Read { to, how, query } => self.read(to, how, &query)?,
            Command::Cut(Direction { from, to }) => {
                self.known(from)?;
                self.known(to)?;
                self.cut.insert((from, to));
                self.record_cuts();
            }
            Command::Mend(Direction { from, to }) => {
                self.cut.remove(&(from, to));
                self.record_cuts();
            }
            Command::Partition(groups) => self.partition(&groups)?,
            Command::Heal => {
                self.cut.clear();
                self.record_cuts();
            }
            _ => {
                return Err(
                    Code::NotSupported.with("this command is only supported in a simulation, not on native nodes")
                );
            }
        }
        Ok(Progress::Done)
    }

    fn propose(&mut self, to: Option<NodeId>, operation: &[u8]) -> Result<(), Problem> {
        let Some(operation) = Operation::decode(operation) else {
            return Err(Code::Malformed.with("cannot decode the operation: encode it as a set, get or delete"));
        };
        self.may_ask(to)?;
        let acts = self.client.wish(self.clock.now().mono, to, operation, 0);
        self.act(None, acts);
        Ok(())
    }

    fn read(&mut self, to: Option<NodeId>, how: ReadConsistency, query: &[u8]) -> Result<(), Problem> {
        let Some(Operation::Get { key }) = Operation::decode(query) else {
            return Err(Code::Malformed.with("cannot decode the query: encode it as a get"));
        };
        self.may_ask(to)?;
        let act = self.client.read(self.clock.now().mono, to, &key, how, 0);
        self.act(None, vec![act]);
        Ok(())
    }

    async fn change_members(&mut self, id: NodeId, change: MembershipChange) -> Result<(), Problem> {
        let MembershipChange { add, promote, remove, observe, demote, edge: _ } = &change;
        for node in [add, promote, remove, observe, demote].into_iter().flatten() {
            self.known(Endpoint::Node(*node))?;
        }
        let answer = match &owned(&mut self.nodes, id)?.state {
            Lifecycle::Running { node, paused: false } => node.change_members(change).await,
            Lifecycle::Running { .. } | Lifecycle::Down | Lifecycle::Ending { .. } => None,
        };
        taken(id, "change the membership", answer)
    }

    async fn crash(&mut self, id: NodeId, order: u64) -> Result<Progress, Problem> {
        let until = self.clock.now().mono + GONE_WITHIN;
        let owned = owned(&mut self.nodes, id)?;
        match std::mem::replace(&mut owned.state, Lifecycle::Down) {
            Lifecycle::Running { node, .. } => {
                owned.state = Lifecycle::Ending { order, until };
                owned.store.release();
                node.kill().await;
                Ok(Progress::Later)
            }
            state @ (Lifecycle::Down | Lifecycle::Ending { .. }) => {
                owned.state = state;
                Err(Code::WrongState.with(format!("{id} is already down")))
            }
        }
    }

    fn restart(&mut self, node: NodeId) -> Result<(), Problem> {
        match owned(&mut self.nodes, node)?.state {
            Lifecycle::Down => self.start(node).map_err(|error| Code::WrongState.with(error.to_string())),
            Lifecycle::Ending { .. } => Err(Code::WrongState.with(format!("{node} is still shutting down"))),
            Lifecycle::Running { .. } => Err(Code::WrongState.with(format!("{node} is already running"))),
        }
    }

    async fn set_paused(&mut self, id: NodeId, pause: bool) -> Result<(), Problem> {
        match &mut owned(&mut self.nodes, id)?.state {
            Lifecycle::Running { node, paused } if *paused != pause && node.set_paused(pause).await => {
                *paused = pause;
                Ok(())
            }
            Lifecycle::Running { .. } if pause => Err(Code::WrongState.with(format!("{id} is already paused"))),
            Lifecycle::Running { .. } => Err(Code::WrongState.with(format!("{id} is not paused"))),
            Lifecycle::Down | Lifecycle::Ending { .. } => Err(Code::WrongState.with(format!("{id} is down"))),
        }
    }

    async fn fire_timer(&mut self, id: NodeId) -> Result<(), Problem> {
        match &owned(&mut self.nodes, id)?.state {
            Lifecycle::Running { node, paused: false } if node.fire_timer().await => Ok(()),
            Lifecycle::Running { .. } | Lifecycle::Down | Lifecycle::Ending { .. } => {
                Err(Code::WrongState.with(format!("only a running node's timer can fire, and {id} is not running")))
            }
        }
    }

    async fn take_snapshot(&mut self, id: NodeId) -> Result<(), Problem> {
        match &owned(&mut self.nodes, id)?.state {
            Lifecycle::Running { node, paused: false } if node.take_snapshot().await => Ok(()),
            Lifecycle::Running { .. } | Lifecycle::Down | Lifecycle::Ending { .. } => {
                Err(Code::WrongState.with(format!("only a running node can take a snapshot, and {id} is not running")))
            }
        }
    }

    fn slow_disk(&mut self, node: NodeId, delay: TimeDelta) -> Result<(), Problem> {
        owned(&mut self.nodes, node)?.store.slow(Duration::from_micros(delay.0));
        let text = match delay.0 / 1_000 {
            0..=2 => format!("the disk of {node} runs at full speed"),
            3_600_000.. => format!("the disk of {node} hangs"),
            millis => format!("the disk of {node} waits {millis} ms before each write"),
        };
        self.record(Some(node), None, Body::ConditionChanged { text });
        Ok(())
    }

    async fn transfer(&mut self, from: NodeId, to: NodeId) -> Result<(), Problem> {
        self.known(Endpoint::Node(to))?;
        let answer = match &owned(&mut self.nodes, from)?.state {
            Lifecycle::Running { node, paused: false } => node.transfer(to).await,
            Lifecycle::Running { .. } | Lifecycle::Down | Lifecycle::Ending { .. } => None,
        };
        taken(from, "transfer leadership", answer)
    }

    /// Checks that the node `to` exists and that the client has capacity for another request.
    fn may_ask(&self, to: Option<NodeId>) -> Result<(), Problem> {
        if let Some(node) = to {
            self.known(Endpoint::Node(node))?;
        }
        if !self.client.has_room() {
            return Err(Code::Busy.with("too many operations are pending; wait for one to complete"));
        }
        Ok(())
    }

    fn known(&self, end: Endpoint) -> Result<(), Problem> {
        let known = match end {
            Endpoint::Node(node) => self.cluster.nodes.contains(&node),
            Endpoint::Client(client) => client == CLIENT,
        };
        if known { Ok(()) } else { Err(Code::UnknownNode.with(format!("there is no {end} in this cluster"))) }
    }

    /// Partitions the network so that nodes can reach only their own group. Unlisted nodes form one additional group.
    fn partition(&mut self, groups: &[Vec<NodeId>]) -> Result<(), Problem> {
        for node in groups.iter().flatten() {
            self.known(Endpoint::Node(*node))?;
        }
        self.cut_into(groups, &self.cluster.nodes.clone());
        Ok(())
    }

    pub(super) fn cut_into(&mut self, groups: &[Vec<NodeId>], nodes: &[NodeId]) {
        let group = |node: &NodeId| groups.iter().position(|group| group.contains(node));
        let pairs = nodes.iter().flat_map(|a| nodes.iter().map(move |b| (a, b)));
        self.cut = pairs
            .filter(|(a, b)| group(a) != group(b))
            .map(|(a, b)| (Endpoint::Node(*a), Endpoint::Node(*b)))
            .collect();
        self.record_cuts();
    }
}

/// Whether a command has completed, or will complete asynchronously.
pub(super) enum Progress {
    Done,
    Later,
}

/// Converts a node's response to an operator request into a result. `deed` names the action for the error message.
fn taken(node: NodeId, deed: &str, answer: Option<OperatorAnswer>) -> Result<(), Problem> {
    let refusal = match answer {
        Some(OperatorAnswer::ChangeRefused(reason)) => {
            format!("{node} rejected the membership change: {}", why(reason))
        }
        Some(OperatorAnswer::TransferRefused(reason)) => {
            format!("{node} rejected the leadership transfer: {}", why_not_over(reason))
        }
        Some(
            OperatorAnswer::ChangeAccepted { .. }
            | OperatorAnswer::ChangeOver { .. }
            | OperatorAnswer::TransferBegan { .. }
            | OperatorAnswer::TransferOver { .. },
        ) => return Ok(()),
        None => format!("only a running node can {deed}, and {node} is not running"),
    };
    Err(Code::WrongState.with(refusal))
}

/// Describes why a leadership transfer was rejected.
fn why_not_over(refusal: TransferRefusal) -> String {
    match refusal {
        TransferRefusal::NotLeader => "it is not the leader; send the request to the leader".into(),
        TransferRefusal::LeadsAlready => "it is already the leader".into(),
        TransferRefusal::NotAVoter => "only a voter can lead; promote it first".into(),
        TransferRefusal::UnderWay(to) => format!("a leadership transfer to {to} is in progress; wait for it to finish"),
    }
}

/// Describes why a membership change was rejected.
fn why(refusal: ChangeRefusal) -> String {
    match refusal {
        ChangeRefusal::NotLeader { leader: Some(leader) } => {
            format!("it is not the leader; send the request to {leader}")
        }
        ChangeRefusal::NotLeader { leader: None } => "it is not the leader, and no leader is known".into(),
        ChangeRefusal::Pending { index } => {
            format!("the membership change at index {index} is in progress; wait for it to finish")
        }
        ChangeRefusal::NothingCommittedInTerm => "it has committed nothing in its term yet; try again".into(),
        ChangeRefusal::NotCaughtUp(node) => format!("{node} has not caught up; wait until it has"),
        ChangeRefusal::Invalid(reason) => reason.to_string(),
    }
}

fn owned(nodes: &mut BTreeMap<NodeId, Owned>, node: NodeId) -> Result<&mut Owned, Problem> {
    nodes.get_mut(&node).ok_or_else(|| Code::UnknownNode.with(format!("there is no {node} in this cluster")))
}
