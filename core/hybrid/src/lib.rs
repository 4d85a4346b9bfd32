//! The hybrid protocol: leader-based replication that switches to PBFT under attack.
//!
//! In normal operation, a leader runs the pipelined *two-round protocol* ([`rounds`]), and every commit has a
//! certificate. When f+1 replicas report a high [`threat`] level, all replicas stop, agree on a start [`history`] and
//! switch to [`pbft`]. They reach this agreement in the *opening*, a PBFT instance with a single slot.
//!
//! The fallback is PBFT rather than HotStuff for three reasons. PBFT does not need three consecutive successful views
//! to commit. A PBFT instance with one slot can decide the start history. PBFT also shares its settings with the
//! two-round protocol. `relay` presents both protocols to the executor as one replica.
//!
//! When a quorum has seen no high threat level for the *dwell time*, PBFT ends (`leave`). The two-round protocol
//! resumes from PBFT's final state, which starts a new *era* (`era`).
//!
//! *Guarantee*: with at most f Byzantine voters, every entry with proof of commit keeps its index and hash in every
//! later instance. An entry without such proof may be lost. There is no guarantee with more than f faulty voters.
//!
//! Membership changes are requests that either protocol orders (`epochs`). `accuse` detects and convicts
//! Byzantine replicas.

#![warn(clippy::unwrap_used)]

mod accuse;
mod as_protocol;
mod config;
mod epochs;
mod era;
pub mod event;
mod hard;
pub mod history;
mod leave;
mod message;
mod receive;
mod relay;
pub mod rounds;
mod status;
mod switch;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
pub mod threat;
mod verify;

use std::sync::Arc;

pub use config::{Config, Settings};
use era::EraProof;
pub use event::{Event, PartEvent, StopReason};
pub use hard::HardState;
use history::Stop;
pub use leave::{ends_pbft, root};
pub use message::{Message, Phase, alarm};
use quorumscope_base::crypto::{Domain, Signature, Signer};
use quorumscope_base::log::Log;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{self, Input, Protocol as _};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::{AllOn, Rule, Rules};
use quorumscope_base::snapshot::{LogBase, Snapshot};
use quorumscope_base::storage::{DiskImage, StoreIdentity};
use quorumscope_base::types::{Incarnation, MonoTime, NodeId, Now, WallTime, WriteId};
use quorumscope_bft::ReplicaEvent;
use quorumscope_bft::evidence::Evidence;
use quorumscope_bft::internal::{Accuser, AdaptiveTimeout, RateLimiter};
use quorumscope_pbft::{self as pbft, Pbft};
use relay::{Part, WriteMap};
use rounds::{ChainCheckpoint, Rounds};
pub use status::ReplicaStatus;
use threat::ThreatMonitor;

type Effects = protocol::Effects<Message, HardState, ReplicaEvent<PartEvent>>;

/// A replica of the hybrid protocol.
#[derive(Clone, Debug)]
pub struct Hybrid<R: Rules = AllOn> {
    id: NodeId,
    config: Arc<Config<R>>,
    format: Option<Arc<StoreIdentity>>,
    incarnation: Incarnation,
    quorum: ByzantineQuorum,
    signer: Option<Arc<dyn Signer>>,
    rounds_domain: Domain,
    /// The era number, which increases with each return to the two-round protocol.
    era: u64,

    /// The two-round protocol. Once stopped, it still serves its history to lagging peers.
    rounds: Rounds<R>,
    opening: Option<Pbft<R>>,
    opened: Option<Arc<pbft::Committed>>,
    bft: Option<Pbft<R>>,
    /// Whether PBFT is waiting for a snapshot and cannot execute yet.
    held: bool,
    /// A PBFT checkpoint to start from if the start history has been pruned, and the peer that sent it.
    fallback: Option<(NodeId, Box<pbft::Stable>)>,

    monitor: ThreatMonitor,
    /// The alarm signature of each voter, by voter index.
    alarms: Vec<Option<Signature>>,
    stops: Vec<Option<Arc<Stop>>>,
    has_proposed_stops: bool,

    /// The `Calm` signature of each voter, by voter index. `calm_since` is the start of this replica's dwell time.
    calm: Vec<Option<Signature>>,
    calm_since: MonoTime,
    has_requested_leave: bool,
    /// Each voter's signature on PBFT's final state, by voter index.
    roots: Vec<Option<(ChainCheckpoint, Signature)>>,
    /// Proof that a later era has started.
    next: Option<EraProof>,
    /// The convicted nodes, each with the era of its conviction.
    convicted: Vec<(u64, NodeId)>,
    /// The evidence that made this replica stop before its restart. `accuser` retransmits all other evidence.
    recovered_evidence: Option<Arc<Evidence>>,
    accuser: Accuser,

    writes: WriteMap,
    poll_at: MonoTime,
    polled_at: MonoTime,
    catch_up_limiter: RateLimiter,
    expiry: Option<WallTime>,
    last_report: event::LastReport,
}

impl<R: Rules> Hybrid<R> {
    /// Recovers `node` from its stored state. See [`Protocol::recover`](protocol::Protocol::recover).
    #[must_use]
    pub fn recover(config: &Config<R>, node: NodeId, image: &DiskImage<HardState>, now: Now) -> Self {
        let settings = &config.settings.bft;
        let members = image.initial_members().cloned().unwrap_or_else(|| Membership::of(settings.voters.clone()));
        let quorum = ByzantineQuorum::of(&members.voters, !config.rules.on(Rule::HybridQuorum));
        let speaks = image.format.is_some() && quorum.is_voter(node);
        let HardState { era, rounds, alarms, evidence, opening, opened, begun, held, bft, ended, convicted, epoch: _ } =
            image.hard.clone();
        let rounds = rounds.map(|hard| *hard).unwrap_or_default();
        let sealed = rounds.stable.as_ref().map(|stable| stable.proof.checkpoint.index);
        // After PBFT has started, the stored snapshot may still belong to the two-round protocol, which serves it to
        // peers.
        let is_of_rounds = |snapshot: &Arc<Snapshot>| !begun || Some(snapshot.meta.index) == sealed;
        let with = |hard: rounds::HardState| DiskImage {
            hard,
            format: image.format.clone(),
            incarnation: image.incarnation,
            log: if begun { Vec::new() } else { image.log.clone() },
            base: image.base,
            snapshot: image.snapshot.clone().filter(is_of_rounds),
        };
        let rounds_config = config.rounds(era);
        let voters = quorum.voters().len();
        let mut replica = Self {
            id: node,
            format: image.format.clone(),
            incarnation: image.incarnation,
            signer: if speaks { config.signers.signer(node) } else { None },
            rounds_domain: Rounds::domain(&rounds_config),
            era,
            rounds: Rounds::recover(&rounds_config, node, &with(rounds), now),
            opening: None,
            opened,
            bft: None,
            held,
            fallback: None,
            monitor: ThreatMonitor::new(config.settings.threat),
            alarms: vec![None; voters],
            stops: vec![None; voters],
            has_proposed_stops: false,
            calm: vec![None; voters],
            calm_since: now.mono,
            has_requested_leave: false,
            roots: vec![None; voters],
            next: None,
            convicted,
            recovered_evidence: evidence,
            accuser: accuse::accuser(config, node, era),
            writes: WriteMap::new(image.incarnation),
            poll_at: now.mono + settings.idle_status,
            polled_at: now.mono,
            catch_up_limiter: RateLimiter::default(),
            expiry: None,
            last_report: event::LastReport::default(),
            config: Arc::new(config.clone()),
            quorum,
        };
        replica.rounds.exclude(&replica.excluded());
        if begun {
            let (log, base, snapshot) = (image.log.clone(), image.base, image.snapshot.clone());
            let hard = bft.map(|bft| *bft).unwrap_or_default();
            let image = DiskImage { hard, log, base, snapshot, ..replica.empty_image() };
            let mut bft = Pbft::recover(&replica.config.bft(era), node, &image, 0, now);
            if held {
                bft.suspend();
            }
            bft.ends_with(replica.ending(), ended);
            replica.bft = Some(bft);
            replica.rounds.retire();
        } else if replica.opened.is_none() && replica.rounds.has_stopped() {
            let image = DiskImage { hard: opening.map(|hard| *hard).unwrap_or_default(), ..replica.empty_image() };
            replica.opening = Some(Pbft::recover(&replica.config.opening(era), node, &image, 0, now));
            replica.on_alarms(&alarms);
            if let Some(own) = replica.rounds.statement() {
                replica.on_stop(&own);
            }
        }
        if replica.phase() != Phase::Rounds || era > 0 {
            replica.poll_at = now.mono;
        }
        replica.mark_reported();
        replica
    }

    /// An empty disk image with this replica's format and incarnation.
    fn empty_image<H: Default>(&self) -> DiskImage<H> {
        let (format, incarnation) = (self.format.clone(), self.incarnation);
        DiskImage { format, incarnation, hard: H::default(), log: Vec::new(), base: LogBase::NONE, snapshot: None }
    }

    /// Handles one input and records its effects. See [`Protocol::step`](protocol::Protocol::step).
    pub fn step(&mut self, now: Now, input: Input<Message>, out: &mut Effects) {
        if self.signer.is_none() {
            return self.step_silently(input, out);
        }
        match input {
            Input::Receive { from, message } => self.receive(now, from, message, out),
            Input::Written(write_id) => {
                for (part, write_id) in self.writes.complete(write_id) {
                    match part {
                        Part::Rounds => self.step_rounds(now, Input::Written(write_id), out),
                        Part::Opening => self.step_opening(now, Input::Written(write_id), out),
                        Part::Bft => self.step_bft(now, Input::Written(write_id), out),
                    }
                }
            }
            Input::DeadlineReached => self.on_deadline(now, out),
            Input::Forged { from } => {
                self.suspect(from, now);
                self.step_current(now, Input::Forged { from }, out);
            }
            Input::ExpiryAt(at) => {
                self.expiry = at;
                self.step_current(now, Input::ExpiryAt(at), out);
            }
            Input::Convicted(convictions) => self.on_convicted(now, &convictions, out),
            input => self.step_current(now, input, out),
        }
        self.accuse(now, out);
        self.advance(now, out);
    }

    fn on_deadline(&mut self, now: Now, out: &mut Effects) {
        let due = |deadline: Option<MonoTime>| deadline.is_some_and(|deadline| deadline <= now.mono);
        if !due(self.next_deadline()) {
            // The wall clock has jumped, so the current protocol must reschedule the next expiry.
            return self.step_current(now, Input::DeadlineReached, out);
        }
        if self.bft.is_none() && due(self.rounds.next_deadline()) {
            self.step_rounds(now, Input::DeadlineReached, out);
        }
        if due(self.opening.as_ref().and_then(|opening| opening.next_deadline())) {
            self.step_opening(now, Input::DeadlineReached, out);
        }
        if due(self.bft.as_ref().and_then(|bft| bft.next_deadline())) {
            self.step_bft(now, Input::DeadlineReached, out);
        }
        if self.poll_at <= now.mono {
            self.poll_peers(now, out);
        }
    }

    /// Passes an input to the inner protocol that currently drives the state machine and serves clients.
    fn step_current(&mut self, now: Now, input: Input<Message>, out: &mut Effects) {
        // Peer messages never reach this point; `receive` routes them.
        if self.bft.is_some() {
            if let Some(input) = input.with_message(|_| None) {
                self.step_bft(now, input, out);
            }
        } else if let Some(input) = input.with_message(|_| None) {
            self.step_rounds(now, input, out);
        }
    }

    fn step_rounds(&mut self, now: Now, input: Input<rounds::Message>, out: &mut Effects) {
        let mut inner = out.empty_like();
        self.rounds.step(now, input, &mut inner);
        self.relay_rounds(inner, out);
    }

    fn relay_rounds(&mut self, inner: rounds::Effects, out: &mut Effects) {
        let store = |hard: &mut HardState, inner| hard.rounds = Some(Box::new(inner));
        self.relay(Part::Rounds, inner, self.bft.is_none(), (Message::Rounds, PartEvent::Rounds), &store, out);
    }

    /// Returns the earliest timer deadline. See [`Protocol::next_deadline`](protocol::Protocol::next_deadline).
    #[must_use]
    pub fn next_deadline(&self) -> Option<MonoTime> {
        self.signer.as_ref()?;
        let rounds = if self.bft.is_none() { self.rounds.next_deadline() } else { None };
        let others = [&self.opening, &self.bft].into_iter().flatten().filter_map(Pbft::next_deadline);
        let calm = if self.phase() == Phase::Bft { self.calm_at() } else { None };
        let accuser = self.accuser.deadline();
        Some(rounds.into_iter().chain(others).chain(calm).chain(accuser).fold(self.poll_at, MonoTime::min))
    }

    /// Counts a suspicious message from `from`. Ignores convicted nodes and non-voters, which could otherwise keep the
    /// cluster in PBFT forever.
    fn suspect(&mut self, from: NodeId, now: Now) {
        if self.index_of(from).is_some() && !self.convicted.iter().any(|(_, node)| *node == from) {
            self.monitor.suspect(from, now.mono);
        }
    }

    /// Returns the replica's current threat level.
    #[must_use]
    pub fn threat(&self, now: Now) -> threat::Level {
        self.monitor.level(now.mono)
    }

    /// Returns the replica's current phase.
    #[must_use]
    pub fn phase(&self) -> Phase {
        match (&self.bft, &self.opened) {
            (Some(_), _) => Phase::Bft,
            (None, Some(_)) if self.rounds.has_stopped() => Phase::Opened,
            (None, _) if self.rounds.has_stopped() => Phase::Stopped,
            (None, _) => Phase::Rounds,
        }
    }

    /// Returns the current instance number. Each era has three instances: the two-round protocol, the opening and PBFT.
    #[must_use]
    pub fn instance(&self) -> u64 {
        let phase = match self.phase() {
            Phase::Rounds => 0,
            Phase::Stopped | Phase::Opened => 1,
            Phase::Bft => 2,
        };
        config::instance(self.era, phase)
    }

    /// Returns the in-memory log.
    #[must_use]
    pub fn log(&self) -> &Log {
        self.bft.as_ref().map_or_else(|| self.rounds.log(), Pbft::log)
    }

    /// The request timeout of the protocol that serves clients. The next instance inherits it.
    fn timeout(&self) -> AdaptiveTimeout {
        self.bft.as_ref().map_or_else(|| self.rounds.timeout(), pbft::internal::timeout)
    }

    fn on(&self, rule: Rule) -> bool {
        self.config.rules.on(rule)
    }

    fn index_of(&self, voter: NodeId) -> Option<usize> {
        self.quorum.voters().binary_search(&voter).ok()
    }

    fn broadcast(&self, message: &Message, after: Option<WriteId>, out: &mut Effects) {
        for to in self.quorum.voters().iter().filter(|voter| **voter != self.id) {
            self.send(*to, message.clone(), after, out);
        }
    }

    /// Sends a message, tagged with the current era.
    fn send(&self, to: NodeId, message: Message, after: Option<WriteId>, out: &mut Effects) {
        out.send(to, self.in_era(message), after);
    }

    /// Tags a message with the current era.
    fn in_era(&self, message: Message) -> Message {
        match self.era {
            0 => message,
            era => Message::Later { era, message: Box::new(message) },
        }
    }
}
