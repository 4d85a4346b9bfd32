//! How does a caller watch a run, and act on it?

use quorumscope_core::types::{NodeId, Span, Time};
use quorumscope_federation::shard::{GroupId, Map, Move, MoveId, Range, Slot, Stage};

use super::world::World;
use super::{Action, Invariant, Script};

/// A request that has been open for this long is waiting.
const WAITING: Span = Span::from_millis(600);

/// A run that advances in slices, and goes on after the groups have settled. Only a violation ends it.
pub struct Live {
    world: World,
    now: Time,
}

/// The latest state that any replica of a group has reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupState {
    /// The node that leads it in the highest term.
    pub leader: Option<NodeId>,
    /// The ranges that it serves.
    pub served: Vec<Range>,
    /// The range that it has frozen for a move.
    pub frozen: Option<Range>,
    /// The range that it is receiving.
    pub arriving: Option<Range>,
    /// Each key with its slot and its revision, in the order of the slots.
    pub keys: Vec<(String, Slot, u64)>,
}

/// How far a move has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The move, as its latest mover found it in the map.
    pub order: Move,
    /// The node of the mover that has asked last.
    pub driver: NodeId,
    /// What that mover asked for.
    pub stage: Stage,
    /// When the move reached that stage.
    pub since: Time,
}

impl core::fmt::Debug for Live {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Live").field("now", &self.now).finish_non_exhaustive()
    }
}

impl Live {
    /// A run at time zero.
    #[must_use]
    pub fn new(script: &Script) -> Self {
        Self { world: World::new(script), now: Time(0) }
    }

    /// All events up to this time have happened.
    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// Runs until this time or the first violation.
    pub fn run_until(&mut self, end: Time) {
        while self.world.next_time().is_some_and(|time| time <= end) {
            self.world.advance();
        }
        self.now = self.now.max(if self.world.checker.borrow().broken.is_some() { self.world.now } else { end });
    }

    /// Adds a step. If its time is after [`Live::now`], the run is that of a script with this as its last step.
    pub fn add_step(&mut self, step: (Time, Option<Stage>, Action)) {
        self.world.add_step(step);
    }

    /// The broken invariant, and what happened.
    #[must_use]
    pub fn violation(&self) -> Option<(Invariant, String)> {
        self.world.checker.borrow().broken.clone()
    }

    /// The lines of [`Report::lines`](super::Report::lines) since the last call.
    pub fn take_lines(&mut self) -> Vec<(Time, String)> {
        core::mem::take(&mut self.world.checker.borrow_mut().lines)
    }

    /// Whether a node has a process.
    #[must_use]
    pub fn is_up(&self, node: NodeId) -> bool {
        self.world.up.contains(&node)
    }

    /// The latest map that any replica of the global group has.
    #[must_use]
    pub fn map(&self) -> Option<Map> {
        self.world.checker.borrow().group(GroupId::Global)?.map().cloned()
    }

    /// What a group of the script holds.
    #[must_use]
    pub fn group(&self, id: GroupId) -> Option<GroupState> {
        let checker = self.world.checker.borrow();
        let store = &checker.group(id)?.store;
        let (frozen, arriving) = store.in_transit();
        let keys = store.keys.iter().map(|((slot, key), value)| (key.clone(), *slot, value.revision)).collect();
        Some(GroupState { leader: self.world.leader(id), served: store.served().collect(), frozen, arriving, keys })
    }

    /// Each move that a mover has worked on, the oldest first.
    pub fn moves(&self) -> impl DoubleEndedIterator<Item = &Progress> {
        self.world.driven.values()
    }

    /// Whether the target of a move has installed the range.
    #[must_use]
    pub fn has_installed(&self, id: MoveId) -> bool {
        self.world.checker.borrow().installed.contains(&id)
    }

    /// The number of clients whose request has been open for 600 ms.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.world.clients().filter(|client| client.began().is_some_and(|began| began + WAITING <= self.now)).count()
    }
}
