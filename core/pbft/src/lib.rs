//! Practical Byzantine Fault Tolerance (Castro and Liskov, OSDI '99), in the version that signs every message.
//!
//! The *primary* of a *view* assigns sequence numbers to requests. Three phases ensure that honest replicas never
//! execute different requests at one sequence number. If a request times out, the replicas move to the next view.
//!
//! # From the paper to the code
//!
//! Each row names the file that decides. Those in `core/base` and `core/bft` are shared with other protocols or with
//! the checks of evidence.
//!
//! | paper | rule | file | function |
//! | --- | --- | --- | --- |
//! | §4 | the primary is replica v mod R | `core/base/src/quorum.rs` | `primary_of` |
//! | §4.1 | REQUEST: resend a cached reply, or relay to the primary | `normal_case.rs` | `on_requests` |
//! | §4.2 | the primary batches requests and assigns n | `normal_case.rs` | `order_requests`, `send_pre_prepare` |
//! | §4.2 | PRE-PREPARE: view, watermarks, one digest | `normal_case.rs` | `on_pre_prepare` |
//! | §4.2 | h < n ≤ H, for all three phases | `normal_case.rs` | `is_between_watermarks` |
//! | §4.2 | PREPARE | `normal_case.rs` | `send_prepare`, `on_prepare` |
//! | §4.2 | *prepared*: 2f matching prepares | `normal_case.rs` | `check_prepared` |
//! | §4.2 | COMMIT | `normal_case.rs` | `send_commit`, `on_commit` |
//! | §4.2 | *committed-local*: 2f+1 matching commits | `normal_case.rs` | `check_committed_local` |
//! | §4.2 | execution, in order and once; REPLY | `normal_case.rs` | `execute_in_order`, `on_applied` |
//! | §4.3 | when a checkpoint is due | `core/bft/src/kernel/schedule.rs` | `is_checkpoint` |
//! | §4.3 | CHECKPOINT | `checkpoint.rs` | `on_snapshot_taken`, `on_checkpoint` |
//! | §4.3 | stable at 2f+1; discarding the log | `checkpoint.rs` | `count_checkpoint`, `adopt_stable` |
//! | §4.3 | how much of the log stays for lagging peers | `extensions/state_transfer.rs` | `free_slots` |
//! | §4.3 | the values of h and H = h + k | `checkpoint.rs` | `watermarks` |
//! | §4.4 | the timer starts, stops and expires | `view_change.rs` | `update_request_timer`, `check_timeout` |
//! | §4.4 | VIEW-CHANGE with C and P | `view_change.rs` | `send_view_change`, `on_view_change` |
//! | §4.4 | whether C and P are valid | `core/bft/src/signed/pbft.rs` | [`ViewChange::is_well_formed`] |
//! | §4.4 | sending and checking NEW-VIEW | `view_change.rs` | `send_new_view`, `on_new_view` |
//! | §4.4 | computing O: min-s, max-s, highest view, null requests | `core/bft/src/signed/pbft.rs` | [`plan_new_view`] |
//! | §4.4 | entering the view; the phases again for O | `view_change.rs` | `enter_view`, `redo_pre_prepare` |
//! | §4.5.2 | a timer after 2f+1 view changes | `view_change.rs` | `count_view_changes` |
//! | §4.5.2 | doubling the timeout | `core/bft/src/kernel/timers.rs` | `left_view`, `request_timeout` |
//! | §4.5.2 | joining f+1 view changes | `view_change.rs` | `join_view_change` |
//! | §4.2–§4.4 | the signatures that each message needs | `message.rs` | [`Message::claims`] |
//! | §4.2–§4.4 | the executor's verdict on them | `receive.rs` | `on_signatures_checked` |
//! | §4.3, §4.4 | fetching a missing state | `extensions/state_transfer.rs` | `on_stable` |
//! | §4.6 | non-determinism: the primary's timestamp | `extensions/batches.rs` | `check_timestamp` |
//!
//! `slots.rs` is the message log, and `hard.rs` is its durable part. Other crates have the sizes f and 2f+1
//! (`core/base/src/quorum.rs`), and the client, which retransmits and waits for f+1 replies (`core/src/client/`).
//!
//! # Reading a handler
//!
//! - The paper's v, n, d and m are `view`, `sequence`, `hash` and `value`. A [`Value`] is a batch of requests.
//! - `explain!` reports a rule and its values to the protocol debugger. It changes nothing.
//! - `self.on(Rule::…)` is true, unless the laboratory has switched the rule off to show what then breaks.
//! - A paragraph marked "Extension" is not in the paper, and neither is the rest of `extensions/`.
//!
//! `docs/reference/pbft.md` lists the deviations from the paper. The optimizations of §5 are not implemented.

#![warn(clippy::unwrap_used)]

mod checkpoint;
mod config;
pub mod event;
mod extensions;
mod hard;
pub mod internal;
mod message;
mod normal_case;
mod persist;
mod receive;
mod slots;
mod status;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod view_change;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

pub use config::{Config, ConfigError, Epoch, Settings};
pub use event::{Event, IgnoreReason, NewViewRejection, PrePrepareRejection, ViewChangeReason};
use extensions::buffers::AcceptedPrefix;
pub use extensions::inner::EndPredicate;
use extensions::{accuse, timers};
pub use hard::{HardSlot, HardState};
pub use message::{CommitCertificate, Committed, Message, PrePrepare, Relayed, Stable, Stage, StatusReport, Vote};
use quorumscope_base::crypto::SignatureCheck;
use quorumscope_base::internal::require;
use quorumscope_base::log::Log;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{self, Input, Priority, Protocol, RuleOutcome};
use quorumscope_base::quorum::{ByzantineQuorum, byzantine_quorum};
use quorumscope_base::rules::{AllOn, Rule, Rules};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, Now, Sequence, Term, WriteId};
use quorumscope_base::usage::BufferUsage;
use quorumscope_bft::internal::{Accuser, Kernel, LeaderMonitor, RateLimiter, Snapshots, Timers, reject_unsigned};
pub use quorumscope_bft::signed::pbft::{
    Assigned, NewView, NewViewPlan, Prepared, Value, ViewChange, VoteTarget, plan_new_view,
};
use quorumscope_bft::{Bundle, ReplicaEvent, StableCheckpoint, bundle_claims};
use slots::{Slots, ViewChanges};
pub use status::{Phase, ReplicaStatus, SlotStatus};

type Effects = protocol::Effects<Message, HardState, ReplicaEvent<Event>>;

// Invariants on which the handlers rely. `step` and `check_sender` establish the first.
const ONLY_VOTERS: &str = "only voters with a key take part";
const HAS_PRIMARY: &str = "every view has a primary";
const HAS_SLOT: &str = "the log covers the watermarks";

/// One PBFT replica.
#[derive(Clone, Debug)]
pub struct Pbft<R: Rules = AllOn> {
    kernel: Kernel<HardState>,
    config: Arc<Config<R>>,
    quorum: ByzantineQuorum,

    // Normal case (§4.2).
    /// The current view, or the one that the replica is changing to.
    view: Term,
    /// The message log: the pre-prepare, the prepares and the commits of each sequence number.
    slots: Slots,
    /// The basis of the table and the last executed sequence number, as of the last `take_status`.
    reported: Option<(status::TableBasis, Sequence)>,
    /// How far the pre-prepares of this view reach. The primary assigns the next sequence number.
    order: AcceptedPrefix,
    /// The last executed sequence number.
    executed: Sequence,

    // Checkpoints (§4.3).
    /// The latest stable checkpoint with its proof.
    stable: Option<Arc<StableCheckpoint>>,
    /// The copies of the state, and the checkpoint messages.
    snapshots: Snapshots,

    // View changes (§4.4).
    timers: Timers,
    /// Whether the replica has sent a view change for `view`, and waits for the new-view message.
    changing: bool,
    view_changes: ViewChanges,
    /// The message that began the last view that the replica entered.
    new_view: Option<Arc<NewView>>,
    /// The null request.
    null: Arc<Value>,

    // Extensions.
    /// This replica's commit votes whose prepare certificates are not durable yet, each with the write it waits for.
    own_commits: VecDeque<(WriteId, Vote)>,
    /// The time until which the latest write may wait for the next one.
    write_deferred_until: Option<MonoTime>,
    /// The highest sequence number that was prepared before the restart.
    recovered_through: Sequence,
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
        let members =
            image.initial_members().cloned().unwrap_or_else(|| Membership::from_voters(settings.voters.clone()));
        let quorum = ByzantineQuorum::new(&members.voters, !config.rules.on(Rule::PbftQuorum));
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
            reported: None,
            slots: Slots::after(match config.root() {
                Some(root) if hard.executed < root.stable.checkpoint.sequence => hard.low_watermark(),
                Some(_) | None => hard.low_watermark().min(hard.executed),
            }),
            order: AcceptedPrefix::default(),
            executed: hard.executed,
            own_commits: VecDeque::new(),
            write_deferred_until: None,
            recovered_through: Sequence(0),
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
            let view = self.view;
            let changing = self.changing;
            let stable = self.low_watermark();
            let executed = self.executed;
            out.note(|| Event::Recovered { view, changing, stable, executed }.into());
            self.commit_recovered_alone(out);
        }
        self.expire_complaints(now);
        let requests_before = self.kernel.pool.requests();
        match input {
            Input::Receive { from, message } => self.receive(now, from, message, out),
            Input::DeadlineReached => {
                self.check_timeout(now, out);
                self.poll_if_due(now, out);
            }
            Input::Requests(bundles) => self.on_requests(now, bundles, out),
            Input::Written(write_id) => self.kernel.persist.mark_durable(write_id),
            Input::Applied { through, results } => self.on_applied(through, results, out),
            Input::SnapshotTaken(taken) => self.on_snapshot_taken(now, *taken, out),
            Input::ExpiryAt(at) => self.kernel.expiry = at,
            Input::Convicted(convictions) => drop(self.accuser.on_convicted(&convictions, out)),
            Input::Forged { from } => Self::on_signatures_checked(from, false, out),
            Input::Propose(_) | Input::Read(_) => reject_unsigned(&input, out),
            Input::TakeSnapshot => self.snapshots.request_store(),
            Input::Staged { index, fits } => self.snapshots.on_staged(&mut self.kernel, index, fits),
            // PBFT has no edges and a fixed membership, and replaces its primary only by a view change.
            Input::Reconfigure(_) | Input::Projected { .. } | Input::TransferLeadership { .. } => {}
        }
        let has_new_request = self.kernel.pool.requests() > requests_before;
        self.follow_up(now, has_new_request, out);
    }

    fn priority(message: &Message) -> Priority<Message> {
        Priority::urgent_if(message.is_urgent())
    }

    fn payload_bytes(message: &Message) -> u64 {
        match message {
            Message::Requests(relayed) => relayed.bundles.iter().map(|bundle| bundle.bytes()).sum(),
            Message::PrePrepare(proposal) => proposal.value.batch().bytes(),
            Message::Committed(committed) => committed.value.batch().bytes(),
            Message::Body(_, value) => value.batch().bytes(),
            Message::Chunk(chunk) => chunk.data.len() as u64,
            Message::Probe(probe) => probe.padding_bytes(),
            Message::Later { message, .. } => Self::payload_bytes(message),
            Message::Prepare(_)
            | Message::Commit(_)
            | Message::Checkpoint(_)
            | Message::ViewChange(_)
            | Message::NewView(_)
            | Message::StatusReport(_)
            | Message::Stable(_)
            | Message::FetchValues(_)
            | Message::FetchChunk(_)
            | Message::Evidence(_)
            | Message::Complaint(_)
            | Message::Epoch(_) => 0,
        }
    }

    fn next_deadline(&self) -> Option<MonoTime> {
        let others =
            self.accuser.deadline().into_iter().chain(self.snapshots.deadline()).chain(self.write_deferred_until);
        if self.kernel.signer.is_some() { Some(others.fold(self.timers.next_deadline(), MonoTime::min)) } else { None }
    }

    fn status(&self) -> protocol::Status<ReplicaStatus> {
        self.node_status(self.replica())
    }

    fn status_summary(&self) -> protocol::Status<ReplicaStatus> {
        self.node_status(self.summary())
    }

    fn take_status(&mut self) -> (protocol::Status<ReplicaStatus>, protocol::TableExtent) {
        let (replica, extent) = self.take_replica();
        (self.node_status(replica), extent)
    }

    fn disputed_checkpoint(&self) -> Option<LogIndex> {
        self.snapshots.disputed_index(&self.quorum, self.awaits_checkpoint())
    }

    fn applies_unsynced(&self) -> bool {
        true
    }

    fn may_defer_last_write(&self) -> bool {
        self.write_deferred_until.is_some()
    }

    fn check_invariants(&self) -> Result<(), &'static str> {
        if !self.config.rules.all_on() {
            return Ok(());
        }
        self.kernel.check_invariants()?;
        let watermarks = self.watermarks();
        require(self.slots.first() <= watermarks.low.next(), HAS_SLOT)?;
        require(
            self.order.through <= watermarks.high.max(self.executed),
            "nothing is ordered above the high watermark",
        )?;
        let entered = self.new_view.as_ref().map_or(Term(0), |new_view| new_view.view);
        if self.changing {
            require(entered < self.view, "a view change leads to a later view")?;
        } else {
            require(entered == self.view, "each view but the first begins with a NEW-VIEW")?;
        }
        if let Some(slot) = self.slots.get(self.executed.next())
            && let Some(prepared) = &slot.hard.prepared
        {
            require(prepared.subject.view <= entered, "nothing is prepared in a view that has not begun")?;
        }
        Ok(())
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
        bundle_claims(bundle, self.kernel.domain.cluster, claims);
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

    fn is_primary(&self) -> bool {
        self.primary() == Some(self.kernel.id)
    }

    /// Whether this replica is the primary of a view that has begun.
    fn leads(&self) -> bool {
        !self.changing && self.is_primary()
    }

    /// Whether `count` different replicas are a quorum. `Waived` if they suffice only because `pbft.quorum` is off.
    fn has_quorum(&self, count: u32) -> RuleOutcome {
        if count < self.quorum.needed() {
            RuleOutcome::Failed
        } else if count < self.safe_quorum() {
            RuleOutcome::Waived
        } else {
            RuleOutcome::Passed
        }
    }

    /// The quorum size with `pbft.quorum` on: 2f+1 of 3f+1 replicas.
    fn safe_quorum(&self) -> u32 {
        byzantine_quorum(u32::try_from(self.quorum.voters().len()).unwrap_or(u32::MAX))
    }

    fn on(&self, rule: Rule) -> bool {
        self.config.rules.on(rule)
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

    /// Runs at the end of every step to order, execute, persist and apply whatever is ready.
    fn follow_up(&mut self, now: Now, has_new_request: bool, out: &mut Effects) {
        self.accuse(now, out);
        self.monitor_primary(now, out);
        self.snapshots.restore_ready(&mut self.kernel, out);
        self.count_own_commits(out);
        self.follow_commits(out);
        self.execute_in_order(out);
        self.accept_buffered(now, out);
        self.order_requests(now, has_new_request, out);
        // In a single-replica cluster, a proposal commits immediately.
        self.execute_in_order(out);
        self.continue_transfer(now, out);
        self.snapshots.stage_if_due(&self.kernel, out);
        self.update_write_deferral(now);
        let ended = self.ended_with();
        let hard = |hard: &mut HardState| {
            hard.view = self.view;
            hard.changing = self.changing;
            hard.executed = self.executed;
            hard.epoch.ended = ended;
        };
        let last = self.kernel.log.last_index();
        self.kernel.persist.flush(hard, last, out);
        let low = self.low_watermark();
        self.snapshots.apply_ready(&mut self.kernel, last, low, self.ended, out);
        self.update_timers(now, out);
    }
}

impl From<Event> for ReplicaEvent<Event> {
    fn from(event: Event) -> Self {
        Self::Own(event)
    }
}
