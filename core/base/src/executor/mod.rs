//! Executors that work with any protocol: [`Executor`] in memory, and [`DurableExecutor`] on the caller's storage.

mod applier;
mod cluster;
mod durable;
mod store;

use std::collections::VecDeque;

pub use applier::LogApplier;
pub use cluster::MemoryCluster;
pub use durable::{ClientResponse, DurableExecutor, FrozenState, Hook, Outbox, Outgoing};

use self::store::ImageStore;
use crate::protocol::{Effect, EffectOf, Effects, EffectsOf, Input, OperatorResponse, Outcome, Protocol};
use crate::snapshot::TakenSnapshot;
use crate::storage::DiskImage;
use crate::types::{ClientId, LogIndex, MonoTime, NodeId, Now, RequestNumber, WallTime};

/// An output of a node for the program that runs it.
#[derive(Clone, Debug)]
pub enum Output<P: Protocol> {
    /// A message for this peer. The state that it depends on is already stored.
    Send(NodeId, P::Message),
    /// The response to a client's request.
    Response(ClientId, RequestNumber, Outcome),
    /// The response to a membership change or a leadership transfer.
    Operator(OperatorResponse),
    /// An event for observers. Emitted only with [`Effects::listening`].
    Note(P::Event),
}

/// The error from a node that has stopped, with the violated invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the node stopped on a violated invariant: {0}")]
pub struct Fatal(pub &'static str);

/// One node with a store and a state machine in memory.
///
/// The caller is responsible for items 7, 10 and 11 of the contract on [`Protocol`]: it fires deadlines, tags proposals
/// for edges, and verifies signatures.
#[derive(Clone, Debug)]
pub struct Executor<P: Protocol, M> {
    protocol: P,
    store: ImageStore<P::Hard>,
    machine: M,
    applied: LogIndex,
    fatal: Option<&'static str>,
    /// `None` during a step.
    effects: Option<Box<EffectsOf<P>>>,
    /// Completion reports that have not yet been passed to the protocol.
    reports: VecDeque<Input<P::Message>>,
    /// The last reported expiry.
    expiry: Option<WallTime>,
    /// The number of reported convictions.
    convictions: usize,
}

impl<P: Protocol, M: LogApplier> Executor<P, M> {
    /// Starts a node as [`Protocol::recover`] does, and restores `machine` from the store's snapshot. If the machine
    /// rejects that snapshot, every step fails.
    pub fn recover(config: &P::Config, id: NodeId, image: DiskImage<P::Hard>, machine: M, seed: u64, now: Now) -> Self {
        let protocol = P::recover(config, id, &image, seed, now);
        let mut executor = Self {
            store: ImageStore::of(&image, protocol.written_log().is_none()),
            protocol,
            machine,
            applied: LogIndex::ZERO,
            fatal: None,
            effects: Some(Box::new(Effects::immediate())),
            reports: VecDeque::new(),
            expiry: None,
            convictions: 0,
        };
        if executor.store.snapshot.is_some() {
            executor.fatal = executor.restore().err();
        }
        executor
    }

    /// Replaces the default buffer, [`Effects::immediate`]. With any other buffer, the executor reports each write and
    /// each apply in a separate step.
    #[must_use]
    pub fn with_effects(mut self, effects: EffectsOf<P>) -> Self {
        if !effects.is_immediate() {
            self.store.log = self.store.log(&self.protocol).cloned();
        }
        Self { effects: Some(Box::new(effects)), ..self }
    }

    /// The protocol state.
    pub fn protocol(&self) -> &P {
        &self.protocol
    }

    /// Returns a copy of the store. To restart the node, increment the incarnation and pass the copy to
    /// [`Self::recover`].
    pub fn image(&self) -> DiskImage<P::Hard> {
        self.store.image(&self.protocol)
    }

    /// The index of the last applied entry.
    pub fn applied(&self) -> LogIndex {
        self.applied
    }

    /// The state machine.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// The time at which to deliver [`Input::DeadlineReached`]. A stopped node has no deadline.
    pub fn next_deadline(&self) -> Option<MonoTime> {
        self.protocol.next_deadline().filter(|_| self.fatal.is_none())
    }

    /// Passes one input to the node and executes all resulting effects. `emit` receives the outputs in order.
    ///
    /// # Errors
    /// Fails if the node has stopped, in this step or an earlier one.
    #[inline]
    pub fn step(&mut self, now: Now, input: Input<P::Message>, mut emit: impl FnMut(Output<P>)) -> Result<(), Fatal> {
        if let Some(fact) = self.fatal {
            return Err(Fatal(fact));
        }
        let mut effects = self.effects.take().ok_or(Fatal("the previous step completed"))?;
        let report_all = !effects.is_immediate();
        self.protocol.step(now, input, &mut effects);
        loop {
            for effect in effects.drain() {
                self.execute(effect, report_all, &mut emit).map_err(|fact| Fatal(self.fatal.insert(fact)))?;
            }
            self.report_expiry();
            self.report_convictions();
            let Some(report) = self.reports.pop_front() else { break };
            self.protocol.step(now, report, &mut effects);
        }
        self.effects = Some(effects);
        Ok(())
    }

    /// Executes one effect and queues its report. On failure, returns the violated invariant.
    #[inline]
    fn execute(
        &mut self,
        effect: EffectOf<P>,
        report_all: bool,
        mut emit: impl FnMut(Output<P>),
    ) -> Result<(), &'static str> {
        match effect {
            Effect::Send { to, message, .. } => emit(Output::Send(to, message)),
            Effect::Write(mut write) => {
                self.store.apply(&mut write)?;
                if report_all {
                    self.reports.push_back(Input::Written(write.ticket));
                }
            }
            Effect::Apply { from, through } => self.apply(from, through, report_all)?,
            Effect::Checkpoint { .. } if let Some(tree) = self.machine.checkpoint() => {
                self.reports.push_back(Input::SnapshotTaken(Box::new(TakenSnapshot::of_tree(self.applied, tree))));
            }
            Effect::Stage(snapshot) => self.reports.push_back(Input::Staged { index: snapshot.meta.index, fits: true }),
            Effect::Snapshot { .. } | Effect::Checkpoint { .. } => {
                let (digest, data) = self.machine.snapshot(None);
                self.reports.push_back(Input::snapshot_taken(self.applied, digest, data));
            }
            Effect::Project { edge, .. } => {
                let (digest, data) = self.machine.snapshot(Some(&edge.ranges));
                self.reports.push_back(Input::Projected { index: self.applied, digest, data });
            }
            Effect::Restore { index } => {
                self.restore()?;
                if report_all {
                    self.reports.push_back(Input::Applied { through: index, results: Vec::new() });
                }
            }
            Effect::Read { index, .. } if index > self.applied => {
                return Err("a read is served only after its index is applied");
            }
            Effect::Read { request, consistency, .. } => {
                let outcome =
                    Outcome::Read { index: self.applied, how: consistency, result: self.machine.read(&request.query) };
                emit(Output::Response(request.client, request.number, outcome));
            }
            Effect::Respond { client, number, outcome } => emit(Output::Response(client, number, outcome)),
            Effect::RespondToOperator(response) => emit(Output::Operator(response)),
            Effect::Note(event) => emit(Output::Note(event)),
            Effect::Fatal(fact) => return Err(fact),
        }
        Ok(())
    }

    #[inline]
    fn apply(&mut self, from: LogIndex, through: LogIndex, report_all: bool) -> Result<(), &'static str> {
        let log = self
            .store
            .log(&self.protocol)
            .filter(|log| from == self.applied.next() && log.contains_range(from, through));
        let Some(log) = log else {
            return Err("only stored entries are applied, in order");
        };
        let mut results = Vec::new();
        log.visit(from, through, |entry| results.extend(self.machine.apply(entry)));
        self.applied = through;
        if report_all || !results.is_empty() {
            self.reports.push_back(Input::Applied { through, results });
        }
        Ok(())
    }

    fn restore(&mut self) -> Result<(), &'static str> {
        let snapshot = self.store.snapshot.as_ref().ok_or("the snapshot to restore is in the store")?;
        self.machine.restore(snapshot).map_err(|_| "the stored snapshot can be decoded")?;
        self.applied = snapshot.meta.index;
        Ok(())
    }

    fn report_expiry(&mut self) {
        let expiry = self.machine.next_expiry();
        if expiry != self.expiry {
            self.expiry = expiry;
            self.reports.push_back(Input::ExpiryAt(expiry));
        }
    }

    fn report_convictions(&mut self) {
        let convicted = self.machine.convicted();
        if convicted.len() > self.convictions {
            self.convictions = convicted.len();
            self.reports.push_back(Input::Convicted(convicted.to_vec()));
        }
    }
}
