//! The deterministic simulator.
//!
//! A [`Simulation`] is a cluster with its clients in virtual time: one queue of events, a network and disks with
//! faults, a clock for each node, and one seed that decides every random choice. The same setup and the same commands
//! give the same run, recorded or not, natively and in wasm. Cloning one forks it. No I/O, no threads, no clocks. Read
//! `world` next.

mod active_faults;
mod any_subject;
pub(crate) mod client;
mod count;
mod coverage;
mod epochs;
mod execute;
mod fault;
mod given;
mod lie;
mod network;
#[cfg(all(test, not(feature = "one-world")))]
mod one_world_tests;
mod queue;
mod recorder;
mod serve;
mod setup;
mod snapshot;
mod subject;
#[cfg(test)]
mod tests;
mod time;
mod transit;
mod trust;
mod watch;
mod workload;
mod world;

use std::sync::Arc;

use quorumscope_core::entry::Entry;
use quorumscope_core::log::Log;
use quorumscope_core::machine::any::AnyMachine;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::membership::Membership;
use quorumscope_core::record::{Command, NodeStatus, Record};
use quorumscope_core::types::{Digest, Incarnation, LogIndex, NodeId, Term, Time};

pub use active_faults::ActiveFaults;
pub(crate) use any_subject::AnyConfig;
use any_subject::AnyProtocol;
pub(crate) use client::{see_asked, see_heard};
pub use coverage::Coverage;
pub use fault::CommandError;
pub(crate) use fault::MAX_RATE_PPM;
pub use given::{InvalidStart, MAX_GIVEN};
pub(crate) use network::{Fate, Links, choose_copy};
pub use quorumscope_core::sim::{HANGS, TRUE_RATE_PPM};
pub use setup::{Between, ClientSetup, MachineSetup, Network, NodeSetup, Setup, SetupError, Workload};
pub(crate) use subject::{Replica, Routing, Subject};
pub(crate) use transit::MessageEvent;
use trust::Trust;
pub(crate) use trust::signers_of;
pub(crate) use watch::MAX_VIOLATIONS;
pub(crate) use world::CLUSTER;
use world::World;

use crate::check::linearizable::History;
use crate::view::{Liveness, OperationView, View, Violation};

/// One run. Cloning it forks it; what did not change is shared.
#[derive(Clone)]
pub struct Simulation(Inner);

/// One world runs all protocols. Raft's steps are so cheap that the dispatch shows, so it also has a world of its own.
#[derive(Clone)]
enum Inner {
    #[cfg(not(feature = "one-world"))]
    Raft(Box<World<crate::protocols::raft::subject::Node>>),
    Any(Box<World<AnyProtocol>>),
}

/// One node, for expectations and checkers.
#[derive(Clone, Debug)]
pub struct NodeFace<'a> {
    /// Whether it reacts.
    pub liveness: Liveness,
    /// Whether it is Byzantine.
    pub lies: bool,
    /// How often it has started.
    pub incarnation: Incarnation,
    /// Whether it lost its store, and with it its promises.
    pub new_disk: bool,
    /// Its status; the default while it is down.
    pub status: NodeStatus,
    /// Its log in memory; `None` while it is down.
    pub log: Option<&'a Log>,
    /// Its active configuration; `None` while it is down.
    pub members: Option<&'a Membership>,
    /// Highest index that it believes committed; 0 while it is down.
    pub commit: LogIndex,
    /// Last index that it applied since it started.
    pub applied: LogIndex,
    /// Its state machine.
    pub machine: &'a Sessions<AnyMachine>,
    /// Its durable log.
    pub stored: &'a [Arc<Entry>],
    /// The last index in its newest durable snapshot; 0 if it has none.
    pub snapshot: LogIndex,
}

/// Validates a setup. Returns the protocol's configuration, and the keys if its nodes sign.
fn configure(setup: &Setup) -> Result<(AnyConfig, Option<Trust>), SetupError> {
    setup.validate()?;
    let trust = setup.protocol.signs().then(|| Trust::new(setup, CLUSTER));
    Ok((setup.settings.of(setup.protocol).configure(setup), trust))
}

/// Evaluates an expression on the world, whatever its type.
macro_rules! world {
    ($self:ident, $world:ident => $do:expr) => {
        match &$self.0 {
            #[cfg(not(feature = "one-world"))]
            Inner::Raft($world) => $do,
            Inner::Any($world) => $do,
        }
    };
    (mut $self:ident, $world:ident => $do:expr) => {
        match &mut $self.0 {
            #[cfg(not(feature = "one-world"))]
            Inner::Raft($world) => $do,
            Inner::Any($world) => $do,
        }
    };
}

impl Simulation {
    /// Creates a run at time 0, with recording on.
    ///
    /// # Errors
    /// The first thing in the setup that cannot run.
    pub fn new(setup: Setup) -> Result<Self, SetupError> {
        let (config, trust) = configure(&setup)?;
        #[cfg(not(feature = "one-world"))]
        if let AnyConfig::Raft(config) = config {
            return Ok(Self(Inner::Raft(Box::new(World::new(config, setup, trust)))));
        }
        Ok(Self(Inner::Any(Box::new(World::new(config, setup, trust)))))
    }

    /// The same run in the world of all protocols.
    #[cfg(all(test, not(feature = "one-world")))]
    pub(crate) fn in_one_world(setup: Setup) -> Result<Self, SetupError> {
        let (config, trust) = configure(&setup)?;
        Ok(Self(Inner::Any(Box::new(World::new(config, setup, trust)))))
    }

    /// Makes nodes and clients use this verifier, for tests of a deceived cluster.
    #[cfg(test)]
    pub(crate) fn believe(&mut self, verifier: Arc<dyn quorumscope_core::crypto::Verifier>) {
        if let Some(trust) = world!(mut self, world => world.trust.as_mut()) {
            trust.believe(verifier);
        }
    }

    /// Switches recording on or off. This changes neither the run nor its digest. Switching off drops pending records.
    pub fn set_recording(&mut self, on: bool) {
        world!(mut self, world => world.recorder.set(on));
    }

    /// Switches the checkers on (the default) or off. Call this before the first step, because checkers must see every
    /// event.
    pub fn set_checking(&mut self, on: bool) {
        world!(mut self, world => world.checking = on);
    }

    /// The global time.
    #[must_use]
    pub fn now(&self) -> Time {
        world!(self, world => world.now)
    }

    /// The run's setup.
    #[must_use]
    pub fn setup(&self) -> &Setup {
        world!(self, world => &world.setup)
    }

    /// When the next event is due.
    #[must_use]
    pub fn next_event_at(&self) -> Option<Time> {
        world!(self, world => world.next_event_at())
    }

    /// Processes one event. Returns false if none is left.
    pub fn step(&mut self) -> bool {
        world!(mut self, world => world.step())
    }

    /// Processes all events before `limit`; time stays at the last one.
    pub(crate) fn run_events(&mut self, limit: Time) {
        world!(mut self, world => world.run_events(limit));
    }

    /// Processes all events up to `until` and advances the time to it.
    pub fn run_until(&mut self, until: Time) {
        world!(mut self, world => world.run_until(until));
    }

    /// Advances the time to `at`. No event may be due before it, and events at `at` may still be pending.
    pub(crate) fn reach(&mut self, at: Time) {
        world!(mut self, world => world.now = world.now.max(at));
    }

    /// Starts collecting the messages that are sent and that arrive.
    pub(crate) fn watch_messages(&mut self) {
        world!(mut self, world => world.passing = Some(Vec::new()));
    }

    /// The messages that were sent or arrived since the last call; empty unless they are being collected.
    pub(crate) fn take_passing(&mut self) -> Vec<MessageEvent> {
        world!(mut self, world => world.passing.as_mut().map(std::mem::take).unwrap_or_default())
    }

    /// Carries out a fault or a proposal, now. It is recorded and part of the digest.
    ///
    /// # Errors
    /// A command that cannot be carried out changes nothing and says why.
    pub fn command(&mut self, command: &Command) -> Result<(), CommandError> {
        world!(mut self, world => world.command(command))
    }

    /// The records since the last call.
    pub fn take_records(&mut self) -> Vec<Record> {
        world!(mut self, world => world.recorder.take())
    }

    /// A digest of all inputs, effects and faults so far.
    #[must_use]
    pub fn digest(&self) -> Digest {
        world!(self, world => world.digest())
    }

    /// How many events have happened.
    #[must_use]
    pub fn events(&self) -> u64 {
        world!(self, world => world.events)
    }

    /// The current view, computed directly from the simulator's state. Tests compare it with the fold of the records.
    #[must_use]
    pub fn view(&self) -> View {
        world!(self, world => world.view())
    }

    /// Properties that were broken so far.
    #[must_use]
    pub fn violations(&self) -> &[Violation] {
        world!(self, world => &world.violations)
    }

    /// The run's coverage so far.
    #[must_use]
    pub fn coverage(&self) -> &Coverage {
        world!(self, world => &world.coverage)
    }

    /// The clients' history, for the linearizability check.
    #[must_use]
    pub fn history(&self) -> &History {
        world!(self, world => &world.history)
    }

    /// How many requests wait for an answer, including those that open a session.
    #[must_use]
    pub fn waiting(&self) -> usize {
        let clients = world!(self, world => world.clients.as_slice());
        clients.iter().flat_map(|client| &client.outstanding).filter(|open| open.waits != client::Waits::Result).count()
    }

    /// The clients' recent operations, as the clients see them.
    pub fn operations(&self) -> impl Iterator<Item = &OperationView> {
        world!(self, world => world.clients.as_slice()).iter().flat_map(|client| &client.view.operations)
    }

    /// The oracle's commits: index to term.
    #[must_use]
    pub fn decided(&self) -> &litemap::LiteMap<LogIndex, Term> {
        world!(self, world => &world.decided)
    }

    /// The entry that the oracle counts as committed at `index`, even if no node still holds it.
    #[must_use]
    pub fn decided_entry(&self, index: LogIndex) -> Option<&Entry> {
        world!(self, world => world.checks.decided_entry(index))
    }

    /// The faults that are active now.
    #[must_use]
    pub fn active_faults(&self) -> ActiveFaults {
        world!(self, world => world.active_faults())
    }

    /// The voters in the clients' directory. `None` for crash-tolerant protocols, which keep the configuration in the
    /// log.
    #[must_use]
    pub fn directory(&self) -> Option<&[NodeId]> {
        world!(self, world => world.trust.as_ref().map(|_| world.voters()))
    }

    /// One node.
    #[must_use]
    pub fn node(&self, node: NodeId) -> Option<NodeFace<'_>> {
        world!(self, world => world.face(node))
    }

    /// The messages on their way, by the record that sent them.
    pub fn messages(&self) -> impl Iterator<Item = quorumscope_core::types::RecordId> {
        world!(self, world => world.links.ids()).into_iter()
    }
}
