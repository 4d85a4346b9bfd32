//! The executor under a test's control: the test decides when a write is durable and when a report arrives.

use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};

use bytes::Bytes;

use super::{Executor, Machine, Output};
use crate::entry::Entry;
use crate::machine::NotAState;
use crate::protocol::{Applied, Effect, EffectOf, Effects, EffectsOf, Input, Protocol};
use crate::snapshot::Snapshot;
use crate::storage::{DiskImage, Write};
use crate::types::{ClientId, Digest, LogIndex, NodeId, Now, Term, Ticket};

/// What an effect leaves for the test to do.
pub(crate) enum Task<P: Protocol> {
    Emit(Output<P>),
    /// Call [`Manual::sync`].
    Sync,
    /// Pass this input to the node.
    Report(Input<P::Message>),
}

/// An executor whose writes wait, with the test's own data `T` about the node.
pub(crate) struct Manual<P: Protocol, M, T> {
    executor: Executor<P, M>,
    pub(crate) writes: VecDeque<Write<P::Hard>>,
    durable: u64,
    waiting: Vec<(Ticket, Output<P>)>,
    pub(crate) test: T,
}

impl<P: Protocol, M: Machine, T: Default> Manual<P, M, T> {
    /// Starts the next incarnation of a node.
    pub(crate) fn start(
        config: &P::Config,
        id: NodeId,
        mut image: DiskImage<P::Hard>,
        machine: M,
        seed: u64,
        now: Now,
    ) -> Self {
        image.incarnation.0 += 1;
        let executor = Executor::recover(config, id, image, machine, seed, now);
        assert_eq!(executor.broken, None);
        Self { executor, writes: VecDeque::new(), durable: 0, waiting: Vec::new(), test: T::default() }
    }

    /// Steps the protocol, unless it has stopped. The test passes each effect to [`Self::execute`].
    pub(crate) fn step(&mut self, now: Now, input: Input<P::Message>) -> EffectsOf<P> {
        let mut effects = Effects::listening();
        if self.broken.is_none() {
            self.protocol.step(now, input, &mut effects);
        }
        effects
    }

    /// Panics if the effect breaks the executor's contract.
    pub(crate) fn execute(&mut self, effect: EffectOf<P>) -> Option<Task<P>> {
        let mut task = None;
        match effect {
            Effect::Send { to, message, after: Some(ticket) } if ticket.sequence > self.durable => {
                self.waiting.push((ticket, Output::Send(to, message)));
            }
            Effect::Write(write) => {
                task = Some(Task::Sync);
                self.writes.push_back(write);
            }
            Effect::Broken(fact) => self.broken = Some(fact),
            Effect::Snapshot { index } => {
                let (digest, data) = self.machine.snapshot(None);
                task = Some(Task::Report(Input::snapshot_taken(index, digest, data)));
            }
            Effect::Restore { index } => {
                self.executor.execute(effect, true, drop).unwrap();
                assert_eq!(self.applied, index, "the effect names the stored snapshot");
            }
            effect => self.executor.execute(effect, true, |output| task = Some(Task::Emit(output))).unwrap(),
        }
        task.or_else(|| self.reports.pop_front().map(Task::Report))
    }

    /// Makes the oldest write durable. Returns its ticket and the messages that waited for it.
    pub(crate) fn sync(&mut self) -> Option<(Ticket, Vec<Output<P>>)> {
        let write = self.writes.pop_front()?;
        self.image.apply(&write).expect("a write continues the log");
        self.durable = write.ticket.sequence;
        let released = self.waiting.extract_if(.., |(after, _)| after.sequence <= write.ticket.sequence);
        Some((write.ticket, released.map(|(_, send)| send).collect()))
    }
}

impl<P: Protocol, M, T> Deref for Manual<P, M, T> {
    type Target = Executor<P, M>;

    fn deref(&self) -> &Self::Target {
        &self.executor
    }
}

impl<P: Protocol, M, T> DerefMut for Manual<P, M, T> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.executor
    }
}

/// A state machine that records its calls. Its state is the last index.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Journal {
    last: LogIndex,
    pub(crate) applied: Vec<(LogIndex, Term)>,
    pub(crate) restored: Vec<LogIndex>,
    /// The length of a snapshot; 10 by default.
    pub(crate) snapshot_bytes: Option<usize>,
}

impl Machine for Journal {
    fn apply(&mut self, &Entry { index, term, client, number, .. }: &Entry) -> Option<Applied> {
        self.last = index;
        self.applied.push((index, term));
        (client != ClientId(0)).then(|| Applied { index, client, number, result: Bytes::new() })
    }

    fn read(&self, _: &[u8]) -> Bytes {
        Bytes::new()
    }

    fn snapshot(&self, _: Option<&[u64]>) -> (Digest, Bytes) {
        (Digest(self.last.0), vec![self.last.0 as u8; self.snapshot_bytes.unwrap_or(10)].into())
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), NotAState> {
        self.last = snapshot.meta.index;
        self.restored.push(self.last);
        Ok(())
    }
}
