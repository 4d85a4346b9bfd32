//! The simulator's interface to a protocol.
//!
//! The rest of `sim` is generic over this trait. It is instantiated in this crate, so that this crate's optimization
//! level applies.

pub(crate) use quorumscope_core::client::Routing;
use quorumscope_core::log::Log;
use quorumscope_core::machine::any::AnyMachine;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::membership::Membership;
use quorumscope_core::record::Role;
use quorumscope_core::replica::epoch::{ClassifiedRef, Epochs, Instance};
use quorumscope_core::rules::{Rule, Rules as _, Switches};
use quorumscope_core::types::{LogIndex, NodeId, Term, TimeDelta};

use super::coverage::Coverage;
use super::setup::MachineSetup;
use crate::adversary::Attackable;
use crate::check::{ByzantineChecks, Checks};

/// A protocol that the simulator can run and inspect.
pub(crate) trait SimProtocol: Attackable {
    /// The protocol's name in records.
    fn name(config: &Self::Config) -> &'static str;

    /// The way in which clients route requests.
    fn routing(_config: &Self::Config) -> Routing {
        Routing::PresumedLeader
    }

    /// Creates the protocol's safety checkers.
    fn checks(config: &Self::Config) -> Box<dyn Checks>;

    /// The protocol rules that are enabled.
    fn rules(config: &Self::Config) -> Switches;

    /// How far ahead of its own time a replica accepts a timestamp. `None` if replicas do not check timestamps.
    fn stamp_tolerance(_config: &Self::Config) -> Option<TimeDelta> {
        None
    }

    /// Creates the initial state machine.
    fn machine(config: &Self::Config, setup: MachineSetup) -> Sessions<AnyMachine> {
        with_rules(Self::rules(config), setup.initial_machine())
    }

    /// The initial voters.
    fn voters(config: &Self::Config) -> &[NodeId];

    /// The current epoch, if the protocol changes voters through signed operator requests; otherwise `None`.
    fn epoch(&self) -> Option<u64> {
        None
    }

    /// The number of requests that wait for rotating leaders. 0 in a protocol with a stable leader.
    fn queued_requests(&self) -> u64 {
        0
    }

    /// The node's current role and term.
    fn role_and_term(&self) -> (Role, Term);

    /// The node's commit index.
    fn commit(&self) -> LogIndex;

    /// The node's in-memory log.
    fn log(&self) -> &Log;

    /// The active membership configuration; `None` if the protocol has no membership changes.
    fn members(&self) -> Option<&Membership>;

    /// Updates the coverage counters for a sent message.
    fn count_sent(&self, message: &Self::Message, config: &Self::Config, coverage: &mut Coverage);

    /// Whether the message is a response in a state transfer. Only Byzantine protocols classify their messages.
    fn serves_state(_message: &Self::Message) -> bool {
        false
    }

    /// Extracts a per-node configuration. Only `AnyProtocol`, the parameter of `World`, implements this.
    fn extract_config(_config: super::AnyConfig) -> Option<Self::Config> {
        None
    }

    /// Builds an initial hard state; `None` if the protocol does not support one.
    fn initial_hard_state(_term: Term, _voted_for: Option<NodeId>) -> Option<Self::Hard> {
        None
    }
}

/// Removes the session safeguards that `rules` disables.
pub(super) fn with_rules(rules: Switches, mut machine: Sessions<AnyMachine>) -> Sessions<AnyMachine> {
    if !rules.on(Rule::ExactlyOnce) {
        machine = machine.without_deduplication();
    }
    if !rules.on(Rule::EachNumberByItself) {
        machine = machine.dropping_late_requests();
    }
    if !rules.on(Rule::NamedByItsOpening) {
        machine = machine.accepting_any_session();
    }
    if rules.on(Rule::SnapshotCarriesSessions) { machine } else { machine.without_sessions_in_snapshots() }
}

/// The simulator's interface to a Byzantine protocol. Wrapping a replica in [`Epochs`] makes it a [`SimProtocol`].
pub(crate) trait Replica: Instance + Attackable {
    /// The protocol's name in records.
    const NAME: &str;
    /// The protocol's word for a term, in the checkers' messages.
    const TERM_NOUN: &str = "view";
    /// Which replicas a client sends its requests to.
    const ROUTING: Routing;

    /// The protocol rules that are enabled.
    fn rules(config: &Self::Config) -> Switches;

    /// How far a stamp may be ahead of the time of a replica that accepts it.
    fn clock_tolerance(config: &Self::Config) -> TimeDelta;

    /// The replica's role and view, and its log.
    fn observe(&self) -> ((Role, Term), &Log);

    /// See [`SimProtocol::queued_requests`].
    fn queued_requests(&self) -> u64 {
        0
    }

    /// Whether the message carries a chunk of a snapshot.
    fn is_chunk(message: &Self::Message) -> bool;
}

impl<P: Replica> SimProtocol for Epochs<P> {
    fn name(_config: &Self::Config) -> &'static str {
        P::NAME
    }

    fn routing(_config: &Self::Config) -> Routing {
        P::ROUTING
    }

    fn checks(_config: &Self::Config) -> Box<dyn Checks> {
        Box::new(ByzantineChecks::new(P::TERM_NOUN))
    }

    fn rules(config: &Self::Config) -> Switches {
        P::rules(config)
    }

    fn stamp_tolerance(config: &Self::Config) -> Option<TimeDelta> {
        Some(P::clock_tolerance(config))
    }

    fn voters(config: &Self::Config) -> &[NodeId] {
        P::initial_voters(config)
    }

    fn epoch(&self) -> Option<u64> {
        Some(self.epoch())
    }

    fn queued_requests(&self) -> u64 {
        self.instance().queued_requests()
    }

    fn role_and_term(&self) -> (Role, Term) {
        let (role_and_term, _) = self.instance().observe();
        role_and_term
    }

    fn commit(&self) -> LogIndex {
        self.log().last_index()
    }

    fn log(&self) -> &Log {
        let (_, log) = self.instance().observe();
        log
    }

    fn members(&self) -> Option<&Membership> {
        Some(Epochs::members(self))
    }

    fn count_sent(&self, message: &Self::Message, _config: &Self::Config, coverage: &mut Coverage) {
        if Self::serves_state(message) {
            coverage.snapshot_chunks += 1;
        }
    }

    fn serves_state(message: &Self::Message) -> bool {
        match P::classify_ref(message) {
            ClassifiedRef::Unwrapped(inner) | ClassifiedRef::Later(_, inner) => P::is_chunk(inner),
            ClassifiedRef::Epoch(_) => false,
        }
    }
}
