//! Checkers for safety, linearizability and liveness.
//!
//! Checkers are pure and incremental. After each event the simulator gives them node states, disk images and apply
//! effects. They never rely on the events that nodes report about themselves. A [`Violation`] names the property, the
//! node and the conflicting values.
//!
//! * [`RaftChecks`]: the five safety properties of the Raft paper's Figure 3,
//!   and the nodes' commit indexes against the oracle of `oracle`;
//! * [`ByzantineChecks`]: agreement, validity and integrity among honest nodes;
//! * log time against the wall clocks of a majority (`log_time`);
//! * each edge's state against the full state (`edge`);
//! * [`linearizable`]: the clients' history against a single store;
//! * [`early`]: the outcomes of commands that were acknowledged before a quorum had them;
//! * [`liveness`]: a leader and a commit soon after the faults end;
//! * all requests, expiries, voters and membership changes after the faults end (`recovery`);
//! * progress under a load that never stops (`progress`).

mod block;
mod byzantine;
mod conviction;
pub mod early;
mod edge;
pub(crate) mod excuse;
pub(crate) mod execution;
mod history;
pub mod linearizable;
pub mod liveness;
pub(crate) mod log_time;
mod oracle;
mod order;
pub(crate) mod progress;
pub mod property;
mod raft;
pub(crate) mod recovery;
mod swap;

use std::sync::Arc;

pub use byzantine::ByzantineChecks;
pub(crate) use conviction::check_conviction;
pub use raft::RaftChecks;

use quorumscope_core::entry::{Entry, Proposal};
use quorumscope_core::log::Log;
use quorumscope_core::machine::any::AnyMachine;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::membership::Membership;
use quorumscope_core::record::{AnyHard, Names, Role};
use quorumscope_core::snapshot::{LogBase, Snapshot};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Digest, LogIndex, NodeId, Term, Time};

use crate::state::Violation;

/// A node's state after a protocol step, as input to the checkers.
#[derive(Clone, Copy, Debug)]
pub struct AfterStep<'a> {
    /// The global time.
    pub at: Time,
    /// The node's id.
    pub node: NodeId,
    /// Whether the node is the leader.
    pub is_leader: bool,
    /// The node's current term or view.
    pub term: Term,
    /// The node's in-memory log.
    pub log: &'a Log,
    /// The active membership configuration, if the protocol supports membership changes.
    pub members: Option<&'a Membership>,
}

/// The durable log of a node.
#[derive(Clone, Copy, Debug)]
pub struct StoredLog<'a> {
    /// The last compacted entry.
    pub base: LogBase,
    /// The entries after `base`.
    pub log: &'a [Arc<Entry>],
    /// The newest snapshot.
    pub snapshot: Option<&'a Snapshot>,
}

impl<'a> StoredLog<'a> {
    /// Borrows the log and snapshot of a disk image.
    #[must_use]
    pub fn from_image<H>(image: &'a DiskImage<H>) -> Self {
        Self { base: image.base, log: &image.log, snapshot: image.snapshot.as_deref() }
    }

    pub(crate) fn last_index(self) -> LogIndex {
        LogIndex(self.base.index.0 + self.log.len() as u64)
    }

    pub(crate) fn get(self, index: LogIndex) -> Option<&'a Arc<Entry>> {
        let offset = index.0.checked_sub(self.base.index.next().0)?;
        self.log.get(usize::try_from(offset).ok()?)
    }
}

dyn_clone::clone_trait_object!(Checks);

/// The safety checkers of a protocol. The simulator calls these hooks as events occur.
pub trait Checks: dyn_clone::DynClone + early::CommittedLog + Send + Sync {
    /// Sets the names by which the findings call nodes and clients.
    fn set_names(&mut self, names: &Arc<Names>);

    /// Records a client's request or retry. The default ignores it, for protocols that trust clients.
    fn on_request(&mut self, _proposal: &Proposal) {}

    /// Called after a step that changed the node's in-memory log, with the truncation point and the appended entries.
    fn on_log_changed(&mut self, step: &AfterStep<'_>, truncate: Option<LogIndex>, append: &[Arc<Entry>]);

    /// Called after a step that changed the node's role or term.
    fn on_status_changed(&mut self, at: Time, node: NodeId, role: Role, term: Term, log: &Log);

    /// Called after a step that advanced the node's commit index.
    fn on_commit_changed(&mut self, at: Time, node: NodeId, commit: LogIndex, log: &Log);

    /// Called after writes became durable. `from` is the lowest index that may have changed in `image`.
    fn on_durable(&mut self, at: Time, node: NodeId, image: StoredLog<'_>, from: LogIndex);

    /// Called for each write whose hard state became durable, through a sync or by surviving a crash. Calls are in
    /// write order and precede [`on_durable`](Self::on_durable) or [`on_crash`](Self::on_crash).
    fn on_hard_state_durable(&mut self, _at: Time, _node: NodeId, _hard: &AnyHard) {}

    /// Called after the node crashed. `image` is the data that survived on its disk.
    fn on_crash(&mut self, at: Time, node: NodeId, image: StoredLog<'_>);

    /// Called when a crashed node loses its disk.
    fn on_disk_lost(&mut self, node: NodeId);

    /// Called after the node applied an entry.
    fn on_applied(&mut self, at: Time, node: NodeId, entry: &Arc<Entry>);

    /// Called after the node took or installed a snapshot at `index`. `state` is the state machine's digest.
    fn on_snapshot_state(&mut self, at: Time, node: NodeId, index: LogIndex, state: Digest);

    /// Called after an edge node applied or restored all entries up to `through`. `empty` builds the initial state
    /// machine.
    fn on_edge_state(
        &mut self,
        _at: Time,
        _node: NodeId,
        _through: LogIndex,
        _state: &Sessions<AnyMachine>,
        _empty: &dyn Fn() -> Sessions<AnyMachine>,
    ) {
    }

    /// Declares the entries, starting at index 1, that were committed before the run began.
    fn set_initial_entries(&mut self, _committed: &[Arc<Entry>]) {}

    /// Returns the entry that the checkers consider committed at `index`.
    fn decided_entry(&self, index: LogIndex) -> Option<&Entry>;

    /// Returns whether there are new commits or violations to take.
    fn has_updates(&self) -> bool;

    /// Takes the newly committed entries, in index order.
    fn take_decided(&mut self) -> Vec<(LogIndex, Term)>;

    /// Takes the new violations.
    fn take_findings(&mut self) -> Vec<Violation>;
}
