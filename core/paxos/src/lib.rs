//! Multi-Paxos: consensus on a log, one instance for each index.
//!
//! The implementation follows Lamport's "Paxos Made Simple" (cited by section) and van Renesse and Altinbuken's "Paxos
//! Made Moderately Complex". Each voter is a proposer, an acceptor and a learner.
//!
//! Each index of the log is one *instance* of single-decree Paxos. A proposer picks a *ballot* and collects *promises*
//! from a quorum (phase 1). Then it asks the acceptors to *accept* a value (phase 2): the value of the highest ballot
//! that the promises report, or its own if they report none. A value is *chosen* once a quorum has accepted it in one
//! ballot. One phase 1 covers all later instances, so a stable leader needs only phase 2 (§3).
//!
//! This implementation makes the following choices:
//! * The log holds only chosen values, without gaps. Accepted values are hard state.
//! * Acceptors respond only to the leader, which notifies replicas and clients.
//! * Every message carries its sender's chosen prefix. A node that is behind fetches the missing values.
//! * A node sends messages to itself as it does to any peer, so its own votes also count only once they are durable.
//! * A node that has lost its store sends no messages, because it no longer knows its promises.
//!
//! Not implemented: leases, Pre-Vote, leadership transfer, early acknowledgements, and partial state for edges.
//!
//! Read `acceptor` next, then `proposer`, `learner`, `leader`, `members`, `catch_up` and `serve`.

#![warn(clippy::unwrap_used)]

mod acceptor;
mod buffers;
mod catch_up;
mod config;
mod event;
mod leader;
mod leap;
mod learner;
mod members;
mod message;
mod proposer;
mod serve;
#[cfg(test)]
mod tests;

use catch_up::{CatchUp, OfferedSnapshot, TransferPosition};
pub use config::{Config, ConfigError, Settings};
pub use event::{ChangeStage, Event, ReplicaStatus, StepDownReason, ValueOrigin};
pub use leap::log_time_after;
use members::Members;
pub use message::{Ballot, Body, HardState, Message, Vote};
use proposer::Proposer;
use quorumscope_base::internal::{Persist, require};
use quorumscope_base::log::Log;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{self, Input, Priority, Protocol, Role, Status, Timer, TimerKind};
use quorumscope_base::rng::Rng;
use quorumscope_base::rules::{AllOn, Rule, Rules};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, Now, Term, TimeDelta, WallTime, WriteId};
use quorumscope_base::usage::BufferUsage;
use serve::Fetcher;

type Effects = protocol::Effects<Message, HardState, Event>;

/// Maximum number of messages to handle while no write completes. Further messages are dropped, because each could
/// queue another write.
const MAX_BACKLOG: u32 = 16_384;

const LEADER_HAS_BALLOT: &str = "a leader has its own ballot";

/// One Multi-Paxos node.
#[derive(Clone, Debug)]
pub struct Paxos<R: Rules = AllOn> {
    id: NodeId,
    settings: Settings,
    rules: R,
    /// The time of the current step.
    now: Now,
    hard: HardState,
    /// The limit on the payload bytes of the votes after the next instance.
    max_vote_bytes: u64,
    log: Log,
    members: Members,
    /// Proposer state, present while this node is running its own ballot.
    proposer: Option<Box<Proposer>>,
    leader: Option<NodeId>,
    /// The highest round seen in any message.
    highest_round: Term,
    /// The highest index passed to the executor to apply.
    apply_requested: LogIndex,
    applied: LogIndex,
    catch_up: CatchUp,
    /// The peers that are fetching from this node, ordered by their last Fetch.
    fetchers: Vec<Fetcher>,
    persist: Persist<HardState>,
    /// The last log index at startup, until the first heartbeat reply has reported it. `None` for a new node, whose
    /// promotion would otherwise wait for another heartbeat.
    recovered_index: Option<LogIndex>,
    /// The number of messages handled with a write pending since a write last completed.
    backlog: u32,
    loopback: Vec<LoopbackMessage>,
    is_store_lost: bool,
    /// The state machine's next expiry.
    expiry: Option<WallTime>,
    timer: Timer,
    rng: Rng,
}

/// A message from a node to itself.
#[derive(Clone, Debug)]
struct LoopbackMessage {
    message: Message,
    /// The write that must complete before delivery.
    after: Option<WriteId>,
}

impl<R: Rules> Protocol for Paxos<R> {
    type Message = Message;
    type Hard = HardState;
    type Event = Event;
    type Detail = ReplicaStatus;
    type Config = Config<R>;

    fn recover(config: &Config<R>, node: NodeId, image: &DiskImage<HardState>, seed: u64, now: Now) -> Self {
        let (applied, stored_membership) = match &image.snapshot {
            Some(snapshot) => (snapshot.meta.index, Some(&snapshot.meta.membership)),
            None => (LogIndex::ZERO, image.initial_members()),
        };
        let membership = stored_membership.cloned().unwrap_or_else(|| Membership::from_voters(config.voters.clone()));
        let mut members = Members::new(applied, membership);
        for entry in image.entries(applied.next(), image.last_index()) {
            members.learn(entry.borrowed(), config.settings.window);
        }

        let recovered_index = if image.last_index() > LogIndex::ZERO { Some(image.last_index()) } else { None };
        let mut paxos = Self {
            id: node,
            settings: config.settings,
            rules: config.rules.clone(),
            now,
            hard: image.hard.clone(),
            max_vote_bytes: buffers::max_vote_bytes(&config.settings, &image.hard),
            log: Log::with_base(image.base, &image.log),
            members,
            proposer: None,
            leader: None,
            highest_round: image.hard.promised.round,
            apply_requested: applied,
            applied,
            catch_up: CatchUp::new(image.snapshot.clone()),
            fetchers: Vec::new(),
            persist: Persist::new(image.incarnation, image.last_index()),
            recovered_index,
            backlog: 0,
            loopback: Vec::new(),
            is_store_lost: image.format.is_none(),
            expiry: None,
            timer: Timer { kind: TimerKind::Election, armed: now.mono, deadline: now.mono },
            rng: Rng::new(seed, u64::from(node.0)),
        };
        paxos.reset_election_timer();
        paxos
    }

    fn step(&mut self, now: Now, input: Input<Message>, out: &mut Effects) {
        if self.is_store_lost {
            return;
        }
        self.now = now;
        match input {
            Input::Receive { from, message } => self.receive(from, message, out),
            Input::DeadlineReached if now.mono < self.timer.deadline => {}
            Input::DeadlineReached if self.is_leader() => self.on_heartbeat_timer(out),
            Input::DeadlineReached if self.awaits_queued_promise() => self.extend_phase_1(out),
            Input::DeadlineReached => self.on_election_timer(out),
            Input::Propose(proposals) => {
                for proposal in proposals {
                    self.on_propose(proposal, out);
                }
            }
            Input::Read(requests) => {
                for request in requests {
                    self.on_read(request, out);
                }
            }
            Input::Written(write_id) => self.on_written(write_id),
            Input::Applied { through, results } => self.on_applied(through, results, out),
            Input::Reconfigure(change) => self.on_reconfigure(&change, out),
            Input::TakeSnapshot => self.catch_up.is_snapshot_requested = true,
            Input::SnapshotTaken(taken) => self.on_snapshot_taken(*taken, out),
            Input::ExpiryAt(expiry) => self.expiry = expiry,
            Input::Requests(_)
            | Input::Forged { .. }
            | Input::Convicted(_)
            | Input::Projected { .. }
            | Input::Staged { .. }
            | Input::TransferLeadership { .. } => {}
        }
        self.finish_step(out);
    }

    fn payload_bytes(message: &Message) -> u64 {
        match &message.body {
            Body::Promise(votes) => votes.iter().map(buffers::vote_bytes).sum(),
            Body::Accept(value) => value.payload.len() as u64,
            Body::Values(values) => values.payload_bytes(),
            Body::Chunk { data, .. } => data.len() as u64,
            Body::Prepare
            | Body::Accepted(_)
            | Body::Rejected
            | Body::Chosen
            | Body::Heartbeat(_)
            | Body::HeartbeatReply { .. }
            | Body::Fetch { .. }
            | Body::KeepAlive(_)
            | Body::KeepAliveReply(_)
            | Body::AwaitingPromise
            | Body::PromiseSent { .. }
            | Body::FetchPoll(_) => 0,
        }
    }

    fn priority(message: &Message) -> Priority<Message> {
        message.priority()
    }

    fn next_deadline(&self) -> Option<MonoTime> {
        let is_participating = self.proposer.is_some() || self.leader.is_some() || self.is_member();
        if is_participating && !self.is_store_lost { Some(self.timer.deadline) } else { None }
    }

    fn heartbeat_round(&self) -> Option<(Term, u64)> {
        self.proposer.as_ref().map(|proposer| (proposer.ballot.round, proposer.last_heartbeat))
    }

    fn throttle(&self, message: &mut Message) -> bool {
        match message.body {
            Body::Accept(_) | Body::Chosen | Body::Values(_) | Body::Chunk { .. } => false,
            Body::Heartbeat(_) => {
                // A longer prefix would make this node learn and fetch values.
                message.chosen = message.chosen.min(self.last_chosen());
                true
            }
            Body::Prepare
            | Body::Promise(_)
            | Body::Accepted(_)
            | Body::Rejected
            | Body::HeartbeatReply { .. }
            | Body::Fetch { .. }
            | Body::KeepAlive(_)
            | Body::KeepAliveReply(_)
            | Body::AwaitingPromise
            | Body::PromiseSent { .. }
            | Body::FetchPoll(_) => true,
        }
    }

    fn status(&self) -> Status<ReplicaStatus> {
        let proposer = self.proposer.as_deref();
        let chosen_ahead = proposer.map(|proposer| proposer.chosen_after(self.last_chosen())).unwrap_or_default();
        let voters = match proposer {
            Some(proposer) if self.is_leader() => self.counted_acceptors(proposer),
            Some(proposer) => proposer.promisers(),
            None => Vec::new(),
        };
        let timer = if self.next_deadline().is_some() { Some(self.timer) } else { None };

        Status {
            role: self.role(),
            term: self.hard.promised.round,
            voted_for: None,
            leader: self.leader,
            commit: self.last_chosen(),
            applied: self.applied,
            durable: self.persist.durable(),
            timer,
            votes: voters.into_iter().map(|node| (node, true)).collect(),
            progress: Vec::new(),
            detail: Some(Box::new(ReplicaStatus { members: self.membership().clone(), ahead: chosen_ahead })),
        }
    }

    fn check_invariants(&self) -> Result<(), &'static str> {
        if !self.rules.all_on() {
            return Ok(());
        }

        let promised = self.hard.promised;
        require(self.applied <= self.apply_requested, "only requested entries are applied")?;
        require(self.apply_requested <= self.last_chosen(), "only chosen values are applied")?;
        require(self.log.base().index <= self.catch_up.snapshot_index(), "a snapshot covers the compacted values")?;
        require(promised.round <= self.highest_round, "the next ballot is above the promised one")?;

        for vote in &self.hard.accepted {
            require(vote.ballot <= promised, "no vote is above the promised ballot")?;
            require(vote.value.index > self.hard.chosen, "the votes of the chosen prefix are discarded")?;
        }

        let Some(proposer) = &self.proposer else { return require(!self.is_leader(), LEADER_HAS_BALLOT) };
        require(proposer.ballot == promised, "a proposer has promised its own ballot")?;
        let is_ordered = proposer.slots.is_sorted_by(|earlier, later| earlier.value.index < later.value.index);
        require(is_ordered, "a ballot proposes once in each instance, in order")
    }

    fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        self.list_buffers(usage);
    }
}

impl<R: Rules> Paxos<R> {
    /// Checks the settings, then starts `node` by [`Protocol::recover`].
    ///
    /// # Errors
    /// Returns the first invalid setting in `config`.
    pub fn recover(
        config: &Config<R>,
        node: NodeId,
        image: &DiskImage<HardState>,
        seed: u64,
        now: Now,
    ) -> Result<Self, ConfigError> {
        config.settings.validate()?;
        Ok(Protocol::recover(config, node, image, seed, now))
    }

    /// Returns this node's role. A proposer in phase 1 is reported as a candidate.
    #[must_use]
    pub fn role(&self) -> Role {
        match &self.proposer {
            Some(_) if self.is_leader() => Role::Leader,
            Some(_) => Role::Candidate,
            None if self.membership().is_voter(self.id) && !self.is_store_lost => Role::Follower,
            None if self.membership().is_observer(self.id) => Role::Observer,
            None => Role::Learner,
        }
    }

    /// Returns the highest ballot that this node has promised.
    #[must_use]
    pub fn promised(&self) -> Ballot {
        self.hard.promised
    }

    /// Returns the log of chosen values known to this node.
    #[must_use]
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The end of the chosen prefix.
    fn last_chosen(&self) -> LogIndex {
        self.log.last_index()
    }

    fn is_leader(&self) -> bool {
        self.leader == Some(self.id)
    }

    /// Dispatches a message, and starts to catch up if its sender has a longer chosen prefix.
    fn receive(&mut self, from: NodeId, message: Message, out: &mut Effects) {
        let Message { ballot, chosen: sender_chosen, body } = message;
        if ballot.round >= Term::MAX || self.backlog >= MAX_BACKLOG {
            return;
        }
        if self.persist.barrier().is_some() {
            self.backlog += 1;
        }
        self.highest_round = self.highest_round.max(ballot.round);
        self.update_fetchers(from, sender_chosen);

        let old_progress = self.catch_up_progress();
        let is_fetch_response = matches!(body, Body::Values(_) | Body::Chunk { .. });
        let is_link_check = matches!(body, Body::AwaitingPromise | Body::PromiseSent { .. } | Body::FetchPoll(_));
        match body {
            Body::Prepare => self.on_prepare(from, ballot, sender_chosen, out),
            Body::Promise(votes) => self.on_promise(from, ballot, sender_chosen, votes),
            Body::Accept(value) => self.on_accept(from, Vote { ballot, value }, sender_chosen, out),
            Body::Accepted(instance) => self.on_accepted(from, ballot, instance, out),
            Body::Rejected => self.step_down_if_preempted(ballot, out),
            Body::Chosen => _ = self.follow_leader(from, ballot, sender_chosen, out),
            Body::Heartbeat(number) => self.on_heartbeat(from, ballot, sender_chosen, number, out),
            Body::HeartbeatReply { beat, durable } => self.on_heartbeat_reply(from, ballot, beat, durable),
            Body::Fetch { snapshot, offset, checksum, stamp } => {
                let position = TransferPosition { snapshot_index: snapshot, offset, checksum };
                self.on_fetch(from, sender_chosen, position, stamp, out);
            }
            Body::Values(values) => self.on_values(from, values, out),
            Body::Chunk { meta, total, checksum, offset, data } => {
                self.on_chunk(from, OfferedSnapshot { meta: *meta, total_bytes: total, checksum }, offset, &data, out);
            }
            Body::KeepAlive(beat) => self.on_keep_alive(from, ballot, beat, out),
            Body::KeepAliveReply(beat) => self.on_keep_alive_reply(from, ballot, beat),
            Body::AwaitingPromise => self.on_awaiting_promise(from, ballot, out),
            Body::PromiseSent { is_queued } => self.on_promise_sent(from, ballot, is_queued),
            Body::FetchPoll(stamp) => self.on_fetch_poll(from, stamp, out),
        }

        if is_fetch_response && self.catch_up_progress() != old_progress {
            self.on_fetch_progress(from, sender_chosen);
        }
        if sender_chosen > self.last_chosen() && !is_link_check {
            self.fetch_missing_values(from, out);
        }
    }

    fn on_written(&mut self, write_id: WriteId) {
        self.persist.mark_durable(write_id);
        self.backlog = 0;
    }

    /// Runs the work that the input has triggered, then issues this step's write.
    fn finish_step(&mut self, out: &mut Effects) {
        loop {
            self.advance_ballot(out);
            let Some(message) = self.take_deliverable_loopback() else { break };
            self.receive(self.id, message, out);
        }
        self.snapshot_if_due(out);
        self.apply_durable_entries(out);

        let promised = self.hard.promised;
        let chosen = self.last_chosen();
        let update_hard_state = |hard: &mut HardState| {
            hard.promised = promised;
            hard.chosen = chosen;
        };
        self.persist.flush(update_hard_state, chosen, out);
    }

    /// Removes the oldest message to this node that does not wait for a write.
    fn take_deliverable_loopback(&mut self) -> Option<Message> {
        let position = self.loopback.iter().position(|pending| match pending.after {
            Some(write_id) => self.persist.is_durable(write_id),
            None => true,
        })?;
        Some(self.loopback.remove(position).message)
    }

    /// Sends a message once the write `after` is durable.
    fn send(&mut self, to: NodeId, ballot: Ballot, body: Body, after: Option<WriteId>, out: &mut Effects) {
        let message = Message { ballot, chosen: self.last_chosen(), body };
        if to == self.id {
            self.loopback.push(LoopbackMessage { message, after });
        } else if !self.should_withhold(to, &message.body) {
            out.send(to, message, after);
        }
    }

    /// Returns the write that must complete before a message is sent, or `None` if none is pending or `rule` is
    /// disabled.
    fn write_barrier(&self, rule: Rule) -> Option<WriteId> {
        if self.rules.on(rule) { self.persist.barrier() } else { None }
    }

    fn set_timer(&mut self, kind: TimerKind, timeout: TimeDelta) {
        self.timer = Timer { kind, armed: self.now.mono, deadline: self.now.mono + timeout };
    }

    /// Resets the election timer with a random timeout, giving other proposers time to finish (§2.4).
    fn reset_election_timer(&mut self) {
        let timeout = self.rng.duration(self.settings.election_timeout);
        self.set_timer(TimerKind::Election, timeout);
    }
}
