//! Runs the native node's [`Driver`](quorumscope_core::driver::Driver) on every simulated node.
//!
//! This module takes the place of the node's event loop. `host` shows a driver its replica, `links` carries the packets
//! between drivers, `clients` plays the application, and `checks` judges the drivers' decisions.
//!
//! A Byzantine node has an honest driver, but no client trusts its responses.

mod checks;
mod clients;
mod host;
mod links;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::OnceLock;

use litemap::LiteMap;
use quorumscope_core::driver::{Driver, Output, ProgressHint, ProposeError, RequestName, Response, SWEEP_INTERVAL};
use quorumscope_core::edge;
use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::any::AnyMachine;
use quorumscope_core::protocol::Input;
use quorumscope_core::record::{AnyMessage, Body, Command};
use quorumscope_core::types::{NodeId, RecordId, Time};

use super::any_protocol::AnyProtocol;
use super::driver_port::{DriverInput, DriverLayer, DriverPort};
use super::queue::Event;
use super::setup::SetupError;
use crate::state::Liveness;
use clients::Call;
use host::DrivenNode;
use links::LinkPacket;

/// A run with drivers always uses enum dispatch, so that this module is compiled once.
type World = super::world::World<AnyProtocol>;

/// The only reference to this module's code, so that the linker removes it unless [`link_driver`] is called.
static ATTACH: OnceLock<fn(&mut World)> = OnceLock::new();

/// Lets this WebAssembly module run scenarios with `driver` or `low_space`, at the cost of a larger download. Native
/// programs always can.
pub fn link_driver() {
    ATTACH.get_or_init(|| Drivers::attach);
}

/// Gives each node of a new world a driver.
pub(super) fn attach(world: &mut World) -> Result<(), SetupError> {
    if cfg!(not(target_family = "wasm")) {
        link_driver();
    }
    let attach = ATTACH.get().ok_or(SetupError::NoDriver)?;
    attach(world);
    Ok(())
}

/// A scheduled event of the drivers.
#[derive(Clone)]
enum DriverEvent {
    Sweep {
        node: usize,
    },
    /// A driver's deadline has passed.
    Deadline {
        node: usize,
    },
    Packet {
        node: usize,
        from: NodeId,
        packet: LinkPacket,
    },
    /// A copy of a one-off write reaches a node.
    Copy {
        call: usize,
    },
    /// A call returns to its client.
    Return {
        call: usize,
        result: Result<Response, ProposeError>,
        cause: RecordId,
    },
}

#[derive(Clone, Default)]
struct Drivers {
    /// One for each of the world's nodes, in the same order.
    nodes: Vec<DrivenNode>,
    /// Sorted with the next event last. Each has an `Event::Driver` in the world's queue.
    scheduled_events: Vec<(Time, DriverEvent)>,
    /// All operations so far. An index is also the operation's request ID.
    calls: Vec<Call>,
    /// The call that each gateway's proposal belongs to. `None` for the gateway's own proposals.
    proposals: LiteMap<RequestName, Option<usize>>,
}

impl DriverLayer<AnyProtocol> for Drivers {
    fn run(&mut self, world: &mut World) {
        loop {
            self.take_inputs(world);
            let Some(index) = self.nodes.iter().position(|node| node.has_input) else { return };
            self.run_turn(world, index);
        }
    }

    fn on_message(&mut self, world: &World, index: usize, from: NodeId, message: &AnyMessage) -> bool {
        let node = &mut self.nodes[index];
        if node.with_driver(world, |driver, cx, _| driver.accepts_input(cx)) == Some(false) {
            return false;
        }
        let hint = match message {
            AnyMessage::Raft(message) => ProgressHint::from_raft(message),
            AnyMessage::Paxos(message) => ProgressHint::from_paxos(message),
            AnyMessage::Pbft(_) | AnyMessage::HotStuff(_) | AnyMessage::Hybrid(_) => None,
        };
        node.hint = hint.map(|hint| (from, hint));
        true
    }

    fn is_ready(&self, index: usize) -> bool {
        self.nodes[index].checks.is_ready
    }

    fn client_request_of(&self, name: RequestName) -> Option<RequestName> {
        Some(self.calls[self.call_of(name)?].name)
    }
}

impl Drivers {
    fn attach(world: &mut World) {
        let mut drivers = Self::default();
        for node in 0..world.nodes.len() {
            drivers.nodes.push(DrivenNode::start(world, node));
            drivers.schedule(world, world.now, DriverEvent::Sweep { node });
        }
        if let Some(signing) = &mut world.signing {
            signing.accept_gateways();
        }
        world.drivers = Some(DriverPort { inputs: VecDeque::new(), layer: Some(Box::new(drivers)) });
    }

    fn schedule(&mut self, world: &mut World, at: Time, event: DriverEvent) {
        let position = self.scheduled_events.partition_point(|(other, _)| *other > at);
        self.scheduled_events.insert(position, (at, event));
        world.queue.push(at, Event::Driver);
    }

    fn take_inputs(&mut self, world: &mut World) {
        while let Some(input) = world.drivers.as_mut().and_then(|port| port.inputs.pop_front()) {
            match input {
                DriverInput::Operation { client, operation, cause } => self.start_call(world, client, operation, cause),
                DriverInput::Stepped { node, cause } => {
                    if self.nodes[node].incarnation != world.nodes[node].incarnation {
                        self.fail_calls(world, node);
                        self.nodes[node] = DrivenNode::start(world, node);
                    }
                    self.nodes[node].on_stepped(world, cause);
                }
                DriverInput::Response { node, name, outcome } => {
                    self.nodes[node].with_driver(world, |driver, cx, _| driver.on_response(cx, name, outcome));
                }
                DriverInput::Executed { name, log_time } => self.on_executed(world, name, log_time),
                DriverInput::Timer => match self.scheduled_events.pop() {
                    Some((_, DriverEvent::Sweep { node })) => self.on_sweep_timer(world, node),
                    Some((_, DriverEvent::Deadline { node })) => {
                        self.nodes[node].has_timer = false;
                        self.nodes[node].has_input = true;
                    }
                    Some((_, DriverEvent::Packet { node, from, packet })) => {
                        self.on_packet_arrived(world, node, from, packet)
                    }
                    Some((_, DriverEvent::Copy { call })) => self.send_copy(world, call),
                    Some((_, DriverEvent::Return { call, result, cause })) => {
                        self.on_return(world, call, result, cause)
                    }
                    None => {}
                },
            }
        }
    }

    /// One turn of a node's event loop.
    fn run_turn(&mut self, world: &mut World, index: usize) {
        self.nodes[index].has_input = false;
        if world.nodes[index].liveness != Liveness::Up {
            return;
        }
        self.nodes[index].with_driver(world, |driver, cx, _| driver.submit(cx));
        self.handle_outputs(world, index);
        self.take_inputs(world);
        self.nodes[index].with_driver(world, |driver, cx, _| driver.end_turn(cx));
        self.handle_outputs(world, index);
        let node = &mut self.nodes[index];
        node.has_input |= node.driver.has_unsubmitted();
        if let Some(deadline) = node.driver.next_deadline()
            && !node.has_timer
        {
            node.has_timer = true;
            let at = world.nodes[index].clock.time_of(deadline).max(Time(world.now.0 + 1));
            self.schedule(world, at, DriverEvent::Deadline { node: index });
        }
    }

    fn on_sweep_timer(&mut self, world: &mut World, index: usize) {
        let mut next_timer = world.now + SWEEP_INTERVAL;
        match world.nodes[index].liveness {
            Liveness::Up => {
                let clock = world.nodes[index].clock;
                let now = clock.read(world.now).mono;
                if now >= self.nodes[index].next_sweep {
                    self.nodes[index].next_sweep = now + SWEEP_INTERVAL;
                    self.sweep(world, index);
                }
                next_timer = clock.time_of(self.nodes[index].next_sweep).clamp(Time(world.now.0 + 1), next_timer);
            }
            Liveness::Paused => {}
            Liveness::Down | Liveness::Crashed | Liveness::Halted | Liveness::Unknown => self.fail_calls(world, index),
        }
        self.schedule(world, next_timer, DriverEvent::Sweep { node: index });
    }

    fn sweep(&mut self, world: &mut World, index: usize) {
        self.receive_buffered(world, index);
        let node = &mut self.nodes[index];
        node.connected = links::connected_peers(world, index);
        let has_space = host::has_disk_space(world, index);
        let peers_to_notify =
            node.pressure.poll(host::monotonic_time(world, index), has_space, || node.connected.clone()).to_vec();
        node.with_driver(world, Driver::sweep);
        for peer in peers_to_notify {
            self.send(world, index, peer, LinkPacket::DiskSpace(has_space));
        }
        self.run_turn(world, index);
        self.nodes[index].check(world);
    }

    fn handle_outputs(&mut self, world: &mut World, index: usize) {
        let id = world.nodes[index].id;
        while let Some(output) = self.nodes[index].driver.next_output() {
            // A command fails only if the node has halted, which is a violation by itself, or has no timer to fire.
            match output {
                Output::Respond(request, result) => self.respond(world, request.0 as usize, result),
                Output::Send(to, packet) => self.send_driver_packet(world, index, to, packet),
                Output::Propose(proposals) => self.propose(world, index, proposals),
                Output::Read(reads) => world.step_node(index, self.nodes[index].cause, Input::Read(reads)),
                Output::Sign { proposals, broadcast } => self.sign_and_submit(world, index, proposals, broadcast),
                Output::TakeSnapshot => drop(world.command(&Command::Snapshot(id))),
                Output::TransferLeadership(to) => drop(world.command(&Command::Transfer { from: id, to })),
                Output::StartElection => drop(world.command(&Command::Timeout(id))),
                Output::PeerLostEntries(loss) => self.nodes[index].check_reported_loss(world, loss),
                // A simulated node has one group and no metrics.
                Output::PreferLeaders(_) | Output::Submitted | Output::Completed(_) => {}
            }
        }
    }

    fn propose(&mut self, world: &mut World, index: usize, mut proposals: Vec<Proposal>) {
        let mut cause = self.nodes[index].cause;
        for proposal in &mut proposals {
            self.on_proposal(world, index, proposal);
            if world.has_edges(index) {
                edge::tag_proposal::<AnyMachine>(proposal);
            }
            let body = || Body::Proposed { client: proposal.client, number: proposal.number };
            cause = world.recorder.emit(world.stamp(index, Some(cause)), body);
        }
        world.step_node(index, cause, Input::Propose(proposals));
    }
}
