//! Checkers for safety, linearizability and liveness.
//!
//! Checkers are pure and incremental. After each event the simulator gives them node states, disk images and apply
//! effects. They never read notes. A [`Violation`] names the property, the node and the conflicting values.
//!
//! * [`RaftChecks`]: the five safety properties of the Raft paper's Figure 3,
//!   and the nodes' commit indexes against the oracle of `oracle`;
//! * [`ByzantineChecks`]: agreement, validity and integrity among honest nodes;
//! * log time against the wall clocks of a majority (`log_time`);
//! * each edge's state against the full state (`edge`);
//! * [`linearizable`]: the clients' history against a single store;
//! * [`early`]: the outcomes of commands that were answered before a quorum had them;
//! * [`liveness`]: a leader and a commit soon after the faults end.

mod block;
mod byzantine;
mod conviction;
pub mod early;
mod edge;
pub(crate) mod execution;
mod history;
pub mod linearizable;
pub mod liveness;
pub(crate) mod log_time;
mod oracle;
mod order;
pub mod property;
mod raft;
mod swap;

use std::sync::Arc;

pub use byzantine::ByzantineChecks;
pub(crate) use conviction::conviction_of_the_honest;
pub use raft::RaftChecks;

use quorumscope_core::entry::{Entry, Proposal};
use quorumscope_core::log::Log;
use quorumscope_core::machine::any::AnyMachine;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::membership::Membership;
use quorumscope_core::record::{AnyHard, Role};
use quorumscope_core::snapshot::{Base, Snapshot};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Digest, LogIndex, NodeId, Term, Time};

use crate::view::Violation;

/// A node after a step.
#[derive(Clone, Copy, Debug)]
pub struct AfterStep<'a> {
    /// The global time.
    pub at: Time,
    /// Which node.
    pub node: NodeId,
    /// Whether it leads.
    pub leads: bool,
    /// Its term or view.
    pub term: Term,
    /// Its log in memory.
    pub log: &'a Log,
    /// Its active configuration, if the protocol changes members.
    pub members: Option<&'a Membership>,
}

/// The durable log of a node.
#[derive(Clone, Copy, Debug)]
pub struct Stored<'a> {
    /// The last compacted entry.
    pub base: Base,
    /// The entries after `base`.
    pub log: &'a [Arc<Entry>],
    /// The newest snapshot.
    pub snapshot: Option<&'a Snapshot>,
}

impl<'a> Stored<'a> {
    /// The log of a disk image.
    #[must_use]
    pub fn of<H>(image: &'a DiskImage<H>) -> Self {
        Self { base: image.base, log: &image.log, snapshot: image.snapshot.as_deref() }
    }

    pub(crate) fn last_index(self) -> LogIndex {
        LogIndex(self.base.index.0 + self.log.len() as u64)
    }

    pub(crate) fn get(self, index: LogIndex) -> Option<&'a Arc<Entry>> {
        self.log.get(usize::try_from(index.0.checked_sub(self.base.index.next().0)?).ok()?)
    }
}

dyn_clone::clone_trait_object!(Checks);

/// The checkers of a protocol, fed after each event.
pub trait Checks: dyn_clone::DynClone + early::Committed + Send + Sync {
    /// Records a client's request or retry. The default ignores it, for protocols that trust clients.
    fn asked(&mut self, proposal: &Proposal) {
        let _ = proposal;
    }

    /// After a step that began a write, with the changes to the node's log in memory.
    fn log_changed(&mut self, seen: &AfterStep<'_>, truncate: Option<LogIndex>, append: &[Arc<Entry>]);

    /// After a step in which role or term changed.
    fn status_changed(&mut self, at: Time, node: NodeId, role: Role, term: Term, log: &Log);

    /// After a step in which the node's commit index rose.
    fn commit_changed(&mut self, at: Time, node: NodeId, commit: LogIndex, log: &Log);

    /// Completed writes were applied to the node's disk image; `from` is the lowest index that may have changed.
    fn durable(&mut self, at: Time, node: NodeId, image: Stored<'_>, from: LogIndex);

    /// The hard state of one write became durable, by a sync or by surviving a crash. Writes come in order, before
    /// [`durable`](Self::durable) or [`crashed`](Self::crashed).
    fn hard_state_durable(&mut self, at: Time, node: NodeId, hard: &AnyHard) {
        let _ = (at, node, hard);
    }

    /// The node crashed, and its disk holds `image`.
    fn crashed(&mut self, at: Time, node: NodeId, image: Stored<'_>);

    /// The store of a node that is down is gone.
    fn store_lost(&mut self, node: NodeId);

    /// The node applied an entry.
    fn applied(&mut self, at: Time, node: NodeId, entry: &Arc<Entry>);

    /// The node made or installed a snapshot at `index`, with the digest `state`.
    fn state(&mut self, at: Time, node: NodeId, index: LogIndex, state: Digest);

    /// An edge has applied or restored everything up to `through`, and has this state. `empty` is the machine before
    /// the first entry.
    fn edge(
        &mut self,
        at: Time,
        node: NodeId,
        through: LogIndex,
        state: &Sessions<AnyMachine>,
        empty: &dyn Fn() -> Sessions<AnyMachine>,
    ) {
        let _ = (at, node, through, state, empty);
    }

    /// These entries, from index 1, were committed before the run began.
    fn given(&mut self, committed: &[Arc<Entry>]) {
        let _ = committed;
    }

    /// The entry that counts as committed at `index`.
    fn decided_entry(&self, index: LogIndex) -> Option<&Entry>;

    /// Whether anything is newly committed or broken.
    fn has_news(&self) -> bool;

    /// Takes the newly committed entries, in index order.
    fn take_decided(&mut self) -> Vec<(LogIndex, Term)>;

    /// Takes the new violations.
    fn take_findings(&mut self) -> Vec<Violation>;
}
