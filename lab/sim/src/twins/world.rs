//! Runs one Twins scenario.
//!
//! Every node runs like a twin's second copy in `adversary`: honest, with an instant disk. A message takes one
//! millisecond. It arrives if both ends are on the same side in the sender's view. Nodes skip signature checks, because
//! all signatures are valid. Clients send their requests to all nodes at the start.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorumscope_core::crypto::Identity;
use quorumscope_core::entry::{DurabilityClass, EntryRef, Proposal, Tags};
use quorumscope_core::executor::Output;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::Input;
use quorumscope_core::replica::Bundle;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{ClientId, MonoTime, NodeId, Now, RequestNumber, Term, TimeDelta, WallTime};

use super::{Schedule, VIEW_TIMEOUT, side_of};
use crate::adversary::TwinCopy;
use crate::keys::{Keys, Scheme};
use crate::sim::{CLUSTER, MachineSetup, SimProtocol};

/// The one-way message latency.
const MESSAGE_LATENCY: TimeDelta = TimeDelta::from_millis(1);

/// The clock offset of a twin's second copy, which makes the two copies propose different values.
const CLOCK_OFFSET: TimeDelta = TimeDelta::from_millis(7);

/// The reading of the wall clocks when a scenario starts.
const INITIAL_WALL_TIME_US: u64 = 1_000_000;

/// The number of clients.
const CLIENT_COUNT: u64 = 3;

/// The maximum number of events per scenario, because a faulty protocol may never become idle.
const MAX_EVENTS: u64 = 20_000;

/// The number of view timeouts for which a scenario continues after its last partition.
const HEALED_VIEWS: u64 = 8;

/// A message's arrival or a copy's deadline.
enum Event<M> {
    Message { from: usize, to: usize, message: M },
    Deadline { copy: usize },
}

/// All copies, and the messages in flight between them.
pub(super) struct TwinCluster<P: SimProtocol> {
    copies: Vec<(NodeId, TwinCopy<P>)>,
    schedule: Schedule,
    first_view: Term,
    now: MonoTime,
    events: BTreeMap<(MonoTime, u64), Event<P::Message>>,
    /// The key of each copy's deadline event.
    deadline_keys: Vec<Option<(MonoTime, u64)>>,
    /// The number of events scheduled so far. It orders simultaneous events.
    scheduled_events: u64,
    end: MonoTime,
}

impl<P: SimProtocol> TwinCluster<P> {
    /// Creates the cluster and submits the client requests. `first_view` is the protocol's initial view number.
    pub(super) fn new(config: &P::Config, schedule: &Schedule, first_view: Term) -> Self {
        let voters = P::voters(config).to_vec();
        let members = Membership::from_voters(voters.clone());
        let ids: Vec<NodeId> = voters.iter().copied().chain([schedule.twin]).collect();
        let machine = P::machine(config, MachineSetup::default());
        let now = MonoTime(0);

        let mut copies = Vec::new();
        for (index, id) in ids.into_iter().enumerate() {
            let image = DiskImage::formatted(CLUSTER, id, members.clone());
            let seed = index as u64;
            let clocks = clock_readings(now, index, voters.len());
            let copy: TwinCopy<P> = TwinCopy::recover(config, id, &image, machine.clone(), seed, clocks);
            copies.push((id, copy));
        }

        let views = schedule.sides.len() as u64 + HEALED_VIEWS;
        let mut cluster = Self {
            deadline_keys: vec![None; copies.len()],
            copies,
            schedule: schedule.clone(),
            first_view,
            now,
            events: BTreeMap::new(),
            scheduled_events: 0,
            end: now + TimeDelta(VIEW_TIMEOUT.0 * views),
        };

        let bundles: Vec<_> = (1..=CLIENT_COUNT).map(signed_request).collect();
        for copy in 0..cluster.copies.len() {
            cluster.step(copy, Input::Requests(bundles.clone()));
        }
        cluster
    }

    /// Runs until all nodes are idle or the time is up.
    pub(super) fn run(&mut self) {
        while self.scheduled_events < MAX_EVENTS
            && let Some(((at, _), event)) = self.events.pop_first()
            && at <= self.end
        {
            self.now = at;
            match event {
                Event::Message { from, to, message } => {
                    let Some((from, _)) = self.copies.get(from) else { continue };
                    let from = *from;
                    self.step(to, Input::Receive { from, message });
                }
                Event::Deadline { copy } => {
                    self.deadline_keys[copy] = None;
                    self.step(copy, Input::DeadlineReached);
                }
            }
        }
    }

    fn step(&mut self, index: usize, input: Input<P::Message>) {
        let node_count = self.copies.len() - 1;
        let now = clock_readings(self.now, index, node_count);
        let Some((_, copy)) = self.copies.get_mut(index) else { return };
        let outputs = copy.step(now, input);
        let (_, view) = copy.protocol().role_and_term();
        let deadline = copy.deadline();

        // In a healed network, all copies are on side 0.
        let sides = self.partition_in(view).unwrap_or(0);
        for output in outputs {
            let Output::Send(to, message) = output else { continue };
            for (receiver, (node, _)) in self.copies.iter().enumerate() {
                if *node == to && receiver != index && side_of(sides, receiver) == side_of(sides, index) {
                    self.scheduled_events += 1;
                    let event = Event::Message { from: index, to: receiver, message: message.clone() };
                    self.events.insert((self.now + MESSAGE_LATENCY, self.scheduled_events), event);
                }
            }
        }

        if let Some(old_key) = self.deadline_keys[index].take() {
            self.events.remove(&old_key);
        }
        if let Some(deadline) = deadline {
            self.scheduled_events += 1;
            let key = (deadline.max(self.now + TimeDelta(1)), self.scheduled_events);
            self.events.insert(key, Event::Deadline { copy: index });
            self.deadline_keys[index] = Some(key);
        }
    }

    /// The partition of `view`; `None` if the network has healed by then.
    fn partition_in(&self, view: Term) -> Option<u32> {
        let position = usize::try_from(view.0.checked_sub(self.first_view.0)?).ok()?;
        self.schedule.sides.get(position).copied()
    }

    /// The logs of the nodes that have no twin.
    fn honest_logs(&self) -> impl Iterator<Item = Vec<EntryRef<'_>>> {
        let honest = self.copies.iter().filter(|(node, _)| *node != self.schedule.twin);
        honest.map(|(_, copy)| copy.protocol().log().iter().collect())
    }

    pub(super) fn has_committed(&self) -> bool {
        self.honest_logs().any(|log| !log.is_empty())
    }

    /// Whether no honest node has halted or broken an invariant. The log of a halted node would agree trivially.
    pub(super) fn honest_nodes_are_intact(&self) -> bool {
        let mut honest = self.copies.iter().filter(|(node, _)| *node != self.schedule.twin);
        honest.all(|(_, copy)| !copy.has_halted() && copy.protocol().check_invariants().is_ok())
    }

    /// Whether the committed logs of honest nodes agree on their common prefix.
    pub(super) fn honest_logs_agree(&self) -> bool {
        let logs: Vec<_> = self.honest_logs().collect();
        let Some(longest) = logs.iter().max_by_key(|log| log.len()) else { return true };
        logs.iter().all(|log| longest.starts_with(log))
    }
}

/// A copy's clocks. A second copy's wall clock is offset.
fn clock_readings(now: MonoTime, index: usize, node_count: usize) -> Now {
    let offset = if index < node_count { TimeDelta(0) } else { CLOCK_OFFSET };
    Now { mono: now, wall: WallTime(INITIAL_WALL_TIME_US + now.0) + offset }
}

fn signed_request(client: u64) -> Arc<Bundle> {
    let client = ClientId(client);
    let proposal = Proposal {
        client,
        number: RequestNumber(1),
        class: DurabilityClass::Critical,
        tags: Tags::new(),
        payload: Bytes::from_static(b"asked"),
    };
    let signer = Keys::new(0, Scheme::Cheap).signer(Identity::Client(client));
    Arc::new(Bundle::signed(CLUSTER, core::iter::once(proposal).collect(), signer.as_ref()))
}
