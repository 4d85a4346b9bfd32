//! Limits how long agent programs can occupy a node's event loop.
//!
//! Programs run on the thread that also runs Raft and renews the lease. Each iteration of the loop (a *turn*) therefore
//! has one fuel budget shared by all agents. Once it is used up, requests stay in their agents' queues. Later turns
//! serve those agents round-robin, so an agent with expensive requests delays the others but cannot starve them.

use core::ops::Bound::{Excluded, Unbounded};
use std::collections::BTreeSet;

use quorumscope_core::types::MonoTime;

use super::{AgentHost, Effect};
use crate::agent::FUEL;
use crate::types::AgentId;

#[derive(Clone, Debug, Default)]
pub(super) struct Turn {
    /// The fuel left in this turn. `None` (unlimited) if `begin_turn` was never called.
    fuel: Option<u64>,
    /// The agents whose requests wait for fuel.
    waiting: BTreeSet<AgentId>,
    last_served: AgentId,
}

impl Turn {
    /// Returns whether a request may start. If not, schedules `agent` for a later turn.
    pub(super) fn try_admit(&mut self, agent: AgentId) -> bool {
        if self.is_exhausted() {
            self.waiting.insert(agent);
            return false;
        }
        true
    }

    pub(super) fn spend(&mut self, fuel: u64) {
        self.fuel = self.fuel.map(|remaining| remaining.saturating_sub(fuel));
    }

    fn is_exhausted(&self) -> bool {
        self.fuel == Some(0)
    }

    /// Removes and returns the next waiting agent in round-robin order, unless the fuel is used up.
    fn pop_waiting(&mut self) -> Option<AgentId> {
        if self.is_exhausted() {
            return None;
        }
        let successor = self.waiting.range((Excluded(self.last_served), Unbounded)).next();
        self.last_served = *successor.or(self.waiting.first())?;
        self.waiting.take(&self.last_served)
    }
}

impl AgentHost {
    /// Begins a turn. Until the next turn, new requests start only while less than [`FUEL`] has been used in total.
    ///
    /// If this is never called, there is no limit. That suits simulations, where requests take no time.
    pub fn begin_turn(&mut self, now: MonoTime, out: &mut Vec<Effect>) {
        let (copies, mut cx) = self.context(now, out);
        cx.turn.fuel = Some(FUEL);
        while let Some(agent) = cx.turn.pop_waiting() {
            if let Some(copy) = copies.get_mut(&agent) {
                copy.drive(&mut cx);
            }
        }
    }

    /// Returns whether requests are waiting for fuel, in which case the caller should begin the next turn immediately.
    #[must_use]
    pub fn wants_turn(&self) -> bool {
        !self.turn.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use quorumscope_core::types::{ClientId, Incarnation, LogIndex, NodeId, RequestNumber};

    use super::super::copy::AgentCopy;
    use super::super::{Config, Message, Request};
    use super::*;
    use crate::agent::Wasm;
    use crate::cluster::{Assignment, Role};
    use crate::data::{LoadResponse, Outcome};
    use crate::join::Genesis;
    use crate::types::{Epoch, Seq, encode};

    const NOW: MonoTime = MonoTime(0);
    const HOST: NodeId = NodeId(1);

    /// A host that serves one agent for each program.
    fn host_with_programs(programs: &[&str]) -> AgentHost {
        let mut runtime = Wasm::builtin();
        let spin = r#"(module (memory 1) (func (export "handle")
            (loop (memory.fill (i32.const 0) (i32.const 0) (i32.const 65536)) (br 0))))"#;
        runtime.install("spin", spin.as_bytes()).unwrap();
        runtime.install("wide", br#"(module (memory (export "memory") 256) (func (export "handle")))"#).unwrap();

        let config = Config {
            id: HOST,
            cluster_voters: vec![HOST],
            data_voters: vec![HOST],
            application: None,
            timing: Genesis { nonce: 0, founders: Vec::new(), topology: None }.timing(),
            rules: Default::default(),
            runtime: Arc::new(runtime),
        };

        let mut node = AgentHost::start(config, Incarnation(1), NOW);
        let mut out = Vec::new();
        let (copies, mut cx) = node.context(NOW, &mut out);
        for (agent, program) in (1..).map(AgentId).zip(programs) {
            let assignment = Assignment {
                agent,
                name: String::new(),
                program: (*program).into(),
                need: Default::default(),
                role: Role::Holder,
                reservation: LogIndex(1),
                epoch: Epoch(1),
                holder: Some(HOST),
                moving: None,
            };
            let copy = copies.entry(agent).or_insert(AgentCopy::new(assignment.clone()));
            copy.assign(assignment, &mut cx);
            copy.on_response(&encode(&Outcome::Resumed(LoadResponse::default())), &mut cx);
        }
        node
    }

    /// Returns a read whose request number equals the agent ID.
    fn read_request(client: u64, agent: u64) -> Message {
        Message::Request(Request {
            agent: AgentId(agent),
            client: ClientId(client),
            number: RequestNumber(agent),
            seen: Seq(0),
            read: true,
            bytes: Bytes::new(),
        })
    }

    /// Sends a read to each of `agents` in one turn. Returns the agents that responded in each turn.
    fn responders_by_turn(mut node: AgentHost, agents: &[u64]) -> Vec<Vec<u64>> {
        let mut turns = Vec::<Vec<u64>>::new();
        let mut out = Vec::new();
        node.begin_turn(NOW, &mut out);
        for (client, agent) in (1..).zip(agents) {
            node.receive(NOW, HOST, read_request(client, *agent), &mut out);
        }
        while !out.is_empty() {
            let responder = |effect| if let Effect::Reply(_, number, _) = effect { number.0 } else { 0 };
            turns.push(out.drain(..).map(responder).collect());
            assert_eq!(node.wants_turn(), turns.concat().len() < agents.len());
            node.begin_turn(NOW, &mut out);
        }
        turns
    }

    #[test]
    fn expensive_request_ends_turn_and_agents_alternate() {
        let turns = responders_by_turn(host_with_programs(&["spin", "spin", "counter"]), &[1, 1, 1, 2, 2, 3, 3]);
        assert_eq!(turns, [&[1][..], &[1], &[2], &[3, 3, 1], &[2]]);
    }

    #[test]
    fn duplicate_request_keeps_queue_position() {
        let mut node = host_with_programs(&["spin"]);
        let mut out = Vec::new();
        node.begin_turn(NOW, &mut out);
        for client in [1, 2, 3, 2] {
            node.receive(NOW, HOST, read_request(client, 1), &mut out);
        }
        for _ in 0..3 {
            node.begin_turn(NOW, &mut out);
        }
        let client = |effect| if let Effect::Reply(client, ..) = effect { client.0 } else { 0 };
        assert_eq!(out.into_iter().map(client).collect::<Vec<_>>(), [1, 2, 3]);
    }

    #[test]
    fn turn_batches_requests_by_memory_cost() {
        assert_eq!(responders_by_turn(host_with_programs(&["counter"]), &[1; 100]).len(), 1);
        assert_eq!(responders_by_turn(host_with_programs(&["wide"]), &[1; 4]), [[1, 1], [1, 1]]);
    }
}
