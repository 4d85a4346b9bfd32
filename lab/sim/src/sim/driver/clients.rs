//! The clients that call a node's driver, like an application that embeds the node.
//!
//! Such a client has no session and never retries. Each operation runs on a random member, and its outcome is unknown
//! if that node crashes.
//!
//! A one-off write also reaches random members as copies, before and after its deadline. The client ignores their
//! responses, but all responses must report the same outcome.

use core::time::Duration;
use std::hash::Hash as _;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::client::{Completion, interpret};
use quorumscope_core::driver::{Command, ProposeError, Request, RequestId, RequestName, Response};
use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::{CommandResult, Operation};
use quorumscope_core::machine::session::{OneOff, SESSION_IDLE_LIMIT, SessionResponse};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::{Body, ClientOperation, DropReason, OperationResult, RequestError, Verdict};
use quorumscope_core::types::{RecordId, RequestNumber, TimeDelta, WallTime};

use super::{DriverEvent, Drivers, World, host};
use crate::adversary::pick;
use crate::check::property::{LINEARIZABILITY, REJECTION_IS_FINAL};
use crate::sim::client::SimOperation;
use crate::sim::execute::tag;
use crate::state::Liveness;

/// The time that a response takes to reach its client. Without it, rejected operations could follow each other forever.
const RESPONSE_LATENCY: TimeDelta = TimeDelta::from_millis(1);

/// The lifetime of a one-off write, unless sessions expire sooner.
const ONE_OFF_LIFETIME: TimeDelta = TimeDelta::from_secs(2);

/// Deadlines are multiples of this time, so that some coincide and their writes are declined.
const DEADLINE_STEP: TimeDelta = TimeDelta::from_millis(20);

/// One operation of a client, or a copy of one.
#[derive(Clone)]
pub(super) struct Call {
    /// The client's ID and the operation's number, as in the history.
    pub(super) name: RequestName,
    client: usize,
    node: usize,
    operation: SimOperation,
    one_off: Option<OneOff>,
    /// The call that this one is a copy of, or else its own index. Only that call's fields below are used.
    original: usize,
    first_result: Option<Bytes>,
    is_rejected: bool,
    is_applied: bool,
}

impl Drivers {
    /// Starts an operation of the client at index `client`.
    pub(super) fn start_call(
        &mut self,
        world: &mut World,
        client: usize,
        operation: SimOperation,
        cause: Option<RecordId>,
    ) {
        let node = operation.to.and_then(|to| world.node_index(to)).unwrap_or_else(|| choose_node(world, client));
        let to = world.nodes[node].id;
        let caller = &mut world.clients[client];
        let number = RequestNumber(caller.session.last_number().0 + 1);
        caller.session.skip_through(number);
        let client_id = caller.setup.id;
        let name = (client_id, number);
        let is_one_off = caller.setup.one_off && operation.operation.queried_name().is_none();

        (tag::REQUESTED, to, name).hash(&mut world.run_digest);
        if operation.consistency != Some(ReadConsistency::Stale) {
            world.history.invoke(world.now, client_id, number, operation.operation.clone());
        }
        let recorded_operation = Arc::new(ClientOperation::new(operation.operation.clone(), operation.consistency));
        let message = world.record_attempt(client, number, to, recorded_operation, 1, cause);

        let call = self.calls.len();
        let one_off = if is_one_off { Some(self.plan_one_off(world, client, node, call)) } else { None };
        self.calls.push(Call {
            name,
            client,
            node,
            operation,
            one_off,
            original: call,
            first_result: None,
            is_rejected: false,
            is_applied: false,
        });

        if world.nodes[node].liveness != Liveness::Up {
            world.record_drop(message, 0, DropReason::ReceiverDown, message);
            return self.respond(world, call, Err(ProposeError::Stopped));
        }
        self.nodes[node].cause =
            world.recorder.emit_routine(world.stamp(node, Some(message)), || Body::Delivered { message });
        self.deliver_call(world, call);
    }

    /// Takes a deadline from the clock of `node`, which may be wrong, and schedules two copies of `call`.
    fn plan_one_off(&mut self, world: &mut World, client: usize, node: usize, call: usize) -> OneOff {
        let idle_limit = world.setup.machine.session_timeout.unwrap_or(SESSION_IDLE_LIMIT);
        let lifetime = ONE_OFF_LIFETIME.min(TimeDelta(idle_limit.0 / 2));
        for max_delay_us in [lifetime.0 / 8, lifetime.0 * 3] {
            let delay = TimeDelta(world.clients[client].rng.below(max_delay_us + 1));
            self.schedule(world, world.now + delay, DriverEvent::Copy { call });
        }
        let end = world.nodes[node].clock.read(world.now).wall + lifetime;
        OneOff { nonce: call as u64, deadline: WallTime(end.0 - end.0 % DEADLINE_STEP.0) }
    }

    pub(super) fn send_copy(&mut self, world: &mut World, original: usize) {
        let mut copy = self.calls[original].clone();
        copy.node = choose_node(world, copy.client);
        if world.nodes[copy.node].liveness == Liveness::Up {
            self.calls.push(copy);
            self.deliver_call(world, self.calls.len() - 1);
        }
    }

    fn deliver_call(&mut self, world: &mut World, call: usize) {
        let Call { client, node, ref operation, one_off, .. } = self.calls[call];
        let request = build_request(operation, one_off, world.clients[client].setup.timeout);
        let driven_node = &mut self.nodes[node];
        driven_node.calls.push(call);
        driven_node.has_input = true;
        driven_node.with_driver(world, |driver, cx, pressure| {
            driver.on_request(cx, pressure, RequestId(call as u64), request)
        });
    }

    /// Notes a proposal that leaves the driver of node `index`.
    pub(super) fn on_proposal(&mut self, world: &mut World, index: usize, proposal: &Proposal) {
        let name = (proposal.client, proposal.number);
        if self.proposals.contains_key(&name) {
            return;
        }
        world.watch_request(proposal);
        let call = self.nodes[index].driver.request_of(name).map(|request| request.0 as usize);
        self.proposals.insert(name, call);
        if let Some(call) = call {
            // The driver may send a read through the log.
            self.calls[call].operation.consistency = None;
        }
    }

    pub(super) fn call_of(&self, proposal: RequestName) -> Option<usize> {
        *self.proposals.get(&proposal)?
    }

    pub(super) fn on_executed(&mut self, world: &mut World, proposal: RequestName, log_time: WallTime) {
        let Some(call) = self.call_of(proposal) else { return };
        let original = self.calls[call].original;
        let call = &mut self.calls[original];
        let (client, number) = call.name;
        world.history.record_execution(client, number, log_time);
        if call.is_applied {
            world.coverage.duplicates += 1;
        }
        call.is_applied = true;
        call.check_rejection(world);
    }

    /// Ends the calls of a node that has stopped.
    pub(super) fn fail_calls(&mut self, world: &mut World, index: usize) {
        for call in std::mem::take(&mut self.nodes[index].calls) {
            self.respond(world, call, Err(ProposeError::Stopped));
        }
    }

    pub(super) fn respond(&mut self, world: &mut World, call: usize, result: Result<Response, ProposeError>) {
        let index = self.calls[call].node;
        let node = &mut self.nodes[index];
        node.calls.retain(|pending| *pending != call);
        if result.is_ok() {
            node.checks.on_committed(host::monotonic_time(world, index), call);
        }
        let cause = node.cause;
        let result = if world.is_byzantine(index) { Err(ProposeError::TimedOut(None)) } else { result };
        self.schedule(world, world.now + RESPONSE_LATENCY, DriverEvent::Return { call, result, cause });
    }

    pub(super) fn on_return(
        &mut self,
        world: &mut World,
        call: usize,
        result: Result<Response, ProposeError>,
        cause: RecordId,
    ) {
        let original = self.calls[call].original;
        let is_copy = original != call;
        let call = &mut self.calls[original];
        if call.one_off.is_some() {
            call.check_one_off(world, &result);
        }
        if is_copy {
            return;
        }

        let mut index = None;
        let (verdict, result, response) = match result {
            Ok(Response::Command(response)) => {
                index = Some(response.index);
                interpret(Some(&SessionResponse::Result(response.result)))
            }
            Ok(Response::Proposal(_) | Response::Opened(_) | Response::Closed) => interpret(None),
            Err(error) => {
                if error == ProposeError::DiskFull {
                    world.coverage.disk_full_rejections += 1;
                }
                // Any other rejection of a one-off write says nothing about its copies.
                let is_final =
                    if call.one_off.is_some() { error == ProposeError::Declined } else { error.is_rejection() };
                let verdict = if is_final { Verdict::Failed } else { Verdict::Unknown };
                (verdict, OperationResult::Error(RequestError::Node(error.to_string())), None)
            }
        };

        call.is_rejected |= verdict == Verdict::Failed;
        (tag::RESPONSE, call.name, index, call.is_rejected).hash(&mut world.run_digest);
        let (client, number) = call.name;
        let tag = Some(call.operation.clone());
        world.complete(call.client, Completion { client, number, tag, index, response, verdict, result }, Some(cause));
        call.check_rejection(world);
        if call.operation.from_workload {
            world.continue_workload(call.client);
        }
    }
}

impl Call {
    /// Checks the response to any copy of this one-off write.
    fn check_one_off(&mut self, world: &mut World, result: &Result<Response, ProposeError>) {
        if let Err(ProposeError::Declined) = result {
            self.is_rejected = true;
            self.check_rejection(world);
        }
        let Ok(Response::Command(response)) = result else { return };
        let outcome = CommandResult::without_previous(&response.result);
        let first = self.first_result.get_or_insert_with(|| outcome.clone());
        if *first != outcome {
            let (client, _) = self.name;
            let detail =
                format!("{}'s “{}” was applied twice", world.setup.names.client(client), self.operation.operation);
            world.report_violation(Some(self.node), None, LINEARIZABILITY, detail);
        }
    }

    fn check_rejection(&self, world: &mut World) {
        if self.is_rejected && self.is_applied {
            let (client, _) = self.name;
            let detail = format!(
                "{}'s “{}” was reported as rejected, but was applied",
                world.setup.names.client(client),
                self.operation.operation
            );
            world.report_violation(Some(self.node), None, REJECTION_IS_FINAL, detail);
        }
    }
}

/// Picks an honest member that is up and has the whole state, or else the first node.
fn choose_node(world: &mut World, client: usize) -> usize {
    let mut candidates = Vec::new();
    for (index, node) in world.nodes.iter().enumerate() {
        let has_state = world.members.is_full_member(node.id) || world.members.is_observer(node.id);
        if has_state && node.liveness == Liveness::Up && node.adversary.is_none() {
            candidates.push(index);
        }
    }
    pick(&mut world.clients[client].rng, &candidates).copied().unwrap_or(0)
}

fn build_request(operation: &SimOperation, one_off: Option<OneOff>, timeout: TimeDelta) -> Request {
    let is_delete = matches!(operation.operation, AnyCommand::Kv(Operation::Delete { .. }));
    let adds_data = !is_delete && operation.operation.queried_name().is_none();
    let command = Command { bytes: operation.operation.encode(), adds_data, timeout: Duration::from_micros(timeout.0) };
    if let Some(write) = one_off {
        return Request::ExecuteOneOff(command, write);
    }
    match operation.consistency {
        Some(consistency) => Request::Read(command, consistency),
        None => Request::Execute(command, None),
    }
}
