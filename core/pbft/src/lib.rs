//! Practical Byzantine Fault Tolerance (PBFT).
//!
//! This module follows Castro and Liskov (OSDI '99), including the view change of §4.4, in which every message is
//! signed.
//!
//! The protocol proceeds in *views*. The *primary* of a view assigns sequence numbers to batches of requests. Three
//! phases ensure that honest replicas never execute different batches at the same sequence number: *pre-prepare* and
//! *prepare* order batches within a view, and *prepare* and *commit* order them across views (§4.2). If a request times
//! out, the replicas move to the next view and carry over a certificate for every batch that may have been committed
//! (§4.4). Stable checkpoints allow replicas to discard old messages (§4.3).
//!
//! Implementation choices that the paper leaves open:
//! - A replica persists each signed statement before sending it. The paper assumes that replicas never lose state, but
//!   these replicas can crash and restart.
//! - The unit of ordering is a [`Value`]: a batch and the view in which it was first proposed. All replicas use that
//!   view as the term of the batch's log entries.
//! - Replicas accept pre-prepares in sequence order, because they validate each log time against the previous one.
//! - A replica that missed committed batches receives them with their commit certificates. A replica that is too far
//!   behind fetches the snapshot of a stable checkpoint.
//! - A replica that has left a view alone no longer votes, but executes what the others commit (`follow`).
//! - All reads go through the log, because f+1 lagging replicas and f Byzantine ones can agree on a stale result. The
//!   read-only optimization of §5.1.3, which needs a quorum of replies, is not implemented.
//!
//! Two rules extend the paper: a replica keeps a timeout that worked (`timers`), and the backups replace a primary that
//! is persistently slow (`complaints`). With [`Settings::complain_on_timeout`], no timeout makes a replica leave alone.
//!
//! Not implemented: MACs (§5), and membership changes within an instance. To change members,
//! [`epoch`](quorumscope_base::replica::epoch) starts a new instance.
//!
//! Start with `message` and `normal_case`, then read `execute`, `checkpoint`, `view_change`, `timers`, `catch_up` and
//! `state_transfer`. `receive` dispatches messages, `recovery` recovers after a restart, and `accuse` detects
//! Byzantine replicas.

#![warn(clippy::unwrap_used)]

mod accuse;
mod buffers;
mod catch_up;
mod checkpoint;
mod complaints;
mod config;
mod epoch;
pub mod event;
mod execute;
mod follow;
mod hard;
mod inner;
pub mod internal;
mod message;
mod normal_case;
mod persist;
mod receive;
mod recovery;
mod slots;
mod state_transfer;
mod status;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod timers;
mod view_change;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

pub use config::{Config, ConfigError, Epoch, Settings};
pub use event::{Event, IgnoreReason, NewViewRejection, PrePrepareRejection, ViewChangeReason};
pub use hard::{HardSlot, HardState};
pub use inner::EndPredicate;
pub use message::{CommitCertificate, Committed, Message, PrePrepare, Relayed, Stable, Stage, StatusReport, Vote};
use normal_case::AcceptedPrefix;
use quorumscope_base::crypto::SignatureCheck;
use quorumscope_base::internal::{
    Accuser, Kernel, LeaderMonitor, RateLimiter, Snapshots, Timers, Watermarks, reject_unsigned,
};
use quorumscope_base::log::Log;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{self, Input, Protocol};
use quorumscope_base::quorum::ByzantineQuorum;
pub use quorumscope_base::replica::signed::pbft::{
    Assigned, NewView, NewViewPlan, Prepared, Value, ViewChange, VoteTarget, follows,
};
use quorumscope_base::replica::{Bundle, ReplicaEvent, StableCheckpoint};
use quorumscope_base::rules::{AllOn, Rule, Rules};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, Now, Sequence, Term, WriteId};
use quorumscope_base::usage::BufferUsage;
use slots::Slots;
pub use status::{Phase, ReplicaStatus, SlotStatus};
use view_change::ViewChanges;

type Effects = protocol::Effects<Message, HardState, ReplicaEvent<Event>>;

/// One PBFT replica.
#[derive(Clone, Debug)]
pub struct Pbft<R: Rules = AllOn> {
    kernel: Kernel<HardState>,
    config: Arc<Config<R>>,
    quorum: ByzantineQuorum,
    null: Arc<Value>,

    view: Term,
    changing: bool,
    new_view: Option<Arc<NewView>>,
    view_changes: ViewChanges,

    stable: Option<Arc<StableCheckpoint>>,
    snapshots: Snapshots,

    slots: Slots,
    order: AcceptedPrefix,
    executed: Sequence,

    /// This replica's commit votes whose prepare certificates are not durable yet, each with the write it waits for.
    own_commits: VecDeque<(WriteId, Vote)>,
    timers: Timers,
    progress: timers::Progress,
    monitor: LeaderMonitor,
    /// The voters that have complained about the current view's primary, without duplicates, and when each complaint
    /// expires.
    complaints: Vec<(NodeId, MonoTime)>,
    /// See [`HardState::complained_in`].
    complained_in: Option<Term>,
    /// Per-peer rate limits for responses to status reports (`response_limiter`) and to `FetchValues` (`bodies`).
    response_limiter: RateLimiter,
    bodies: RateLimiter,
    /// The sequence number and the time of this replica's latest checkpoint vote.
    last_checkpoint_vote: Option<(Sequence, MonoTime)>,
    /// The per-peer rate limit for retransmissions of that vote.
    checkpoint_limiter: RateLimiter,
    /// The last committed batch that each peer was sent while it needed a state transfer.
    sent_ahead: BTreeMap<NodeId, Sequence>,
    /// The view of this replica's view change that each peer had in its last status report.
    delivered_changes: BTreeMap<NodeId, Term>,
    accuser: Accuser,
    /// Whether the first step has run and emitted `Event::Recovered`.
    has_started: bool,
    /// Whether execution is suspended until a snapshot is installed.
    suspended: bool,
    /// The predicate for values that end the instance. `ended` is the sequence number of the first such value.
    ending: Option<EndPredicate>,
    ended: Option<Sequence>,
    /// The members of the next epoch, if a membership change has ended this one.
    successors: Option<Membership>,
}

impl<R: Rules> Protocol for Pbft<R> {
    type Message = Message;
    type Hard = HardState;
    type Event = ReplicaEvent<Event>;
    type Detail = ReplicaStatus;
    type Config = Config<R>;

    fn recover(config: &Config<R>, node: NodeId, image: &DiskImage<HardState>, _seed: u64, now: Now) -> Self {
        let settings = &config.settings;
        // The stored membership takes precedence over the settings.
        let members = image.initial_members().cloned().unwrap_or_else(|| Membership::of(settings.voters.clone()));
        let quorum = ByzantineQuorum::of(&members.voters, !config.rules.on(Rule::PbftQuorum));
        let speaks = image.format.is_some() && quorum.is_voter(node);
        let signer = if speaks { config.signers.signer(node) } else { None };
        let polling = (settings.retransmit, settings.idle_status);
        let checkpoints = internal::checkpoint_settings(settings, config.rules.on(Rule::PbftSnapshotMatchesProof));
        let hard = &image.hard;
        let mut replica = Self {
            kernel: Kernel::recover(node, settings.domain(), members, signer, settings.limits, image),
            null: Arc::new(Value::null()),
            view: hard.view,
            changing: hard.changing,
            new_view: hard.new_view.clone(),
            view_changes: ViewChanges::default(),
            stable: hard.stable.clone(),
            snapshots: Snapshots::new(checkpoints, image.snapshot.as_deref()),
            // The batches between `executed` and the stable checkpoint need slots, because peers may still send them.
            // A replica that is behind the epoch's root needs a state transfer instead.
            slots: Slots::after(match config.root() {
                Some(root) if hard.executed < root.stable.checkpoint.sequence => hard.low(),
                Some(_) | None => hard.low().min(hard.executed),
            }),
            order: AcceptedPrefix::default(),
            executed: hard.executed,
            own_commits: VecDeque::new(),
            timers: Timers::new(now, settings.request_timeout, polling, *hard == HardState::default()),
            progress: Default::default(),
            monitor: LeaderMonitor::default(),
            complaints: Vec::new(),
            complained_in: hard.complained_in,
            response_limiter: RateLimiter::default(),
            bodies: RateLimiter::default(),
            last_checkpoint_vote: None,
            checkpoint_limiter: RateLimiter::default(),
            sent_ahead: BTreeMap::new(),
            delivered_changes: BTreeMap::new(),
            accuser: accuse::accuser(config, node),
            has_started: false,
            suspended: config.root().is_some_and(|root| hard.executed < root.stable.checkpoint.sequence),
            ending: None,
            ended: hard.epoch.ended.as_ref().map(|ended| ended.0),
            successors: hard.epoch.ended.as_ref().map(|ended| ended.1.clone()),
            config: Arc::new(config.clone()),
            quorum,
        };
        replica.restore_hard_state(image);
        replica
    }

    fn step(&mut self, now: Now, input: Input<Message>, out: &mut Effects) {
        if self.kernel.signer.is_none() {
            return self.step_silently(input, out);
        }
        if !std::mem::replace(&mut self.has_started, true) {
            let (view, changing, stable, executed) = (self.view, self.changing, self.low(), self.executed);
            out.note(|| Event::Recovered { view, changing, stable, executed }.into());
        }
        self.expire_complaints(now);
        match input {
            Input::Receive { from, message } => self.receive(now, from, message, out),
            Input::DeadlineReached => self.on_deadline(now, out),
            Input::Requests(bundles) => self.on_requests(now, bundles, out),
            Input::Written(write_id) => self.kernel.persist.complete(write_id),
            Input::Applied { through, results } => self.on_applied(through, results, out),
            Input::SnapshotTaken(taken) => self.on_snapshot_taken(now, *taken, out),
            Input::ExpiryAt(at) => self.kernel.expiry = at,
            Input::Convicted(convictions) => drop(self.accuser.on_convicted(&convictions, out)),
            Input::Forged { from } => out.note(|| Event::Forged { from }.into()),
            Input::Propose(_) | Input::Read(_) => reject_unsigned(&input, out),
            Input::TakeSnapshot => self.snapshots.request_store(),
            Input::Staged { index, fits } => self.snapshots.on_staged(&mut self.kernel, index, fits),
            // PBFT has no edges and a fixed membership, and replaces its primary only by a view change.
            Input::Reconfigure(_) | Input::Projected { .. } | Input::TransferLeadership { .. } => {}
        }
        self.follow_up(now, out);
    }

    fn next_deadline(&self) -> Option<MonoTime> {
        let others = self.accuser.deadline().into_iter().chain(self.snapshots.deadline());
        self.kernel.signer.is_some().then(|| others.fold(self.timers.next(), MonoTime::min))
    }

    fn status(&self) -> protocol::Status<ReplicaStatus> {
        self.node_status(self.replica())
    }

    fn status_summary(&self) -> protocol::Status<ReplicaStatus> {
        self.node_status(self.summary())
    }

    fn disputed_checkpoint(&self) -> Option<LogIndex> {
        self.snapshots.disputed(&self.quorum, self.awaits_checkpoint())
    }

    fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        self.kernel.pool.buffers(usage);
        usage.push(self.early_usage());
        usage.push(self.accuser.usage());
    }

    fn claims(&self, from: NodeId, message: &Message, claims: &mut Vec<SignatureCheck>) {
        if !self.is_obsolete(message) {
            message.claims(&self.kernel.domain, &self.quorum, from, claims);
        }
    }

    fn request_claims(&self, bundle: &Bundle, claims: &mut Vec<SignatureCheck>) {
        bundle.claims(self.kernel.domain.cluster, claims);
    }
}

impl<R: Rules> Pbft<R> {
    /// Returns this replica's node ID.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.kernel.id
    }

    /// Returns the current view.
    #[must_use]
    pub fn view(&self) -> Term {
        self.view
    }

    /// Returns the current view as a term that increases monotonically across instances.
    #[must_use]
    pub fn term(&self) -> Term {
        self.view.in_instance(self.kernel.domain.instance)
    }

    /// Returns the last executed sequence number.
    #[must_use]
    pub fn executed(&self) -> Sequence {
        self.executed
    }

    /// Returns the in-memory log.
    #[must_use]
    pub fn log(&self) -> &Log {
        &self.kernel.log
    }

    /// Returns the primary of the current view (§4.1).
    #[must_use]
    pub fn primary(&self) -> Option<NodeId> {
        self.quorum.primary_of(self.view)
    }

    /// Returns the numbers of slots, view changes and checkpoint votes in memory.
    #[cfg(test)]
    fn held(&self) -> (usize, usize, usize) {
        (self.slots.len(), self.view_changes.len(), self.snapshots.votes.len())
    }

    /// Returns the view of the pre-prepare that is buffered at `sequence`, if any.
    #[cfg(test)]
    fn early(&self, sequence: Sequence) -> Option<Term> {
        self.slots.get(sequence)?.early.as_ref().map(|early| early.view)
    }

    fn leads(&self) -> bool {
        !self.changing && self.primary() == Some(self.kernel.id)
    }

    fn on(&self, rule: Rule) -> bool {
        self.config.rules.on(rule)
    }

    /// The low watermark h: the sequence number of the stable checkpoint (§4.3).
    fn low(&self) -> Sequence {
        self.stable.as_ref().map_or(Sequence(0), |stable| stable.checkpoint.sequence)
    }

    /// The window size L: the distance between the low and high watermarks (§4.3).
    fn window(&self) -> u64 {
        u64::from(self.config.settings.window)
    }

    fn watermarks(&self) -> Watermarks {
        Watermarks::new(self.low(), self.window())
    }

    /// Whether `sequence` lies between the watermarks h and H (§4.2).
    fn is_in_window(&self, sequence: Sequence) -> bool {
        self.watermarks().contains(sequence)
    }

    /// Whether messages for `sequence` are retained. The range extends one checkpoint interval beyond the window,
    /// because peers may already consider the next checkpoint stable.
    fn retains(&self, sequence: Sequence) -> bool {
        let interval = u64::from(self.config.settings.checkpoint_interval);
        Watermarks::new(self.low(), self.window() + interval).contains(sequence)
    }

    fn index_of(&self, voter: NodeId) -> Option<usize> {
        self.quorum.voters().binary_search(&voter).ok()
    }

    /// Sends to all other replicas.
    fn broadcast(&self, message: &Message, after: Option<WriteId>, out: &mut Effects) {
        for to in self.quorum.voters().iter().filter(|voter| **voter != self.kernel.id) {
            out.send(*to, message.clone(), after);
        }
    }

    fn ignore(&self, from: NodeId, reason: IgnoreReason, out: &mut Effects) {
        out.note(|| Event::Ignored { from, reason }.into());
    }

    /// Runs at the end of every step to order, execute, apply and persist whatever is ready.
    fn follow_up(&mut self, now: Now, out: &mut Effects) {
        self.accuse(now, out);
        self.monitor_primary(now, out);
        self.snapshots.restore_ready(&mut self.kernel, out);
        self.count_own_commits(out);
        self.follow_commits(out);
        self.execute_ready(out);
        self.order_ready(now, out);
        // In a single-replica cluster, a proposal commits immediately.
        self.execute_ready(out);
        self.continue_transfer(now, out);
        self.snapshots.stage_if_due(&self.kernel, out);
        let low = self.low();
        self.snapshots.apply_ready(&mut self.kernel, low, self.ended, out);
        let view = self.view;
        let changing = self.changing;
        let executed = self.executed;
        let numbers = |hard: &mut HardState| (hard.view, hard.changing, hard.executed) = (view, changing, executed);
        let ended = self.ended_with();
        let hard = |hard: &mut HardState| {
            numbers(hard);
            hard.epoch.ended = ended;
        };
        self.kernel.persist.flush(hard, self.kernel.log.last_index(), out);
        self.update_timers(now, out);
    }
}

impl From<Event> for ReplicaEvent<Event> {
    fn from(event: Event) -> Self {
        Self::Own(event)
    }
}
