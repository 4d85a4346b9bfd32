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
pub use event::{Event, InnerEvent, StopReason};
pub use hard::HardState;
use history::Stop;
pub use leave::{ends_pbft, era_root_checkpoint};
pub use message::{Message, Phase, alarm_statement};
use quorumscope_base::crypto::{Domain, Signature, Signer};
use quorumscope_base::log::Log;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{self, Input, Protocol as _};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::{AllOn, Rule, Rules};
use quorumscope_base::snapshot::LogBase;
use quorumscope_base::storage::{DiskImage, StoreIdentity};
use quorumscope_base::types::{Incarnation, MonoTime, NodeId, Now, WallTime, WriteId};
use quorumscope_bft::ReplicaEvent;
use quorumscope_bft::evidence::Evidence;
use quorumscope_bft::internal::{Accuser, AdaptiveTimeout, RateLimiter};
use quorumscope_pbft::{self as pbft, Pbft};
use relay::{InnerProtocol, WriteMap};
use rounds::{ChainCheckpoint, Rounds};
pub use status::ReplicaStatus;
use threat::ThreatMonitor;

type Effects = protocol::Effects<Message, HardState, ReplicaEvent<InnerEvent>>;

/// The random seed of each PBFT instance. PBFT uses no randomness.
const UNUSED_SEED: u64 = 0;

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
    /// The PBFT instance that decides the start history, until it has decided.
    opening: Option<Pbft<R>>,
    /// The opening's decision, with its commit certificate.
    opening_decision: Option<Arc<pbft::Committed>>,
    /// The main PBFT instance, once it has started in this era.
    bft: Option<Pbft<R>>,
    /// Whether PBFT is waiting for a snapshot and cannot execute yet.
    awaits_snapshot: bool,
    /// A PBFT checkpoint to start from if the start history has been pruned, and the peer that sent it.
    fallback_checkpoint: Option<(NodeId, Box<pbft::Stable>)>,

    monitor: ThreatMonitor,
    /// The alarm signature of each voter, by voter index.
    alarms: Vec<Option<Signature>>,
    /// The stop statement of each voter, by voter index.
    stops: Vec<Option<Arc<Stop>>>,
    has_proposed_stops: bool,

    /// The `Calm` signature of each voter, by voter index.
    calm_signatures: Vec<Option<Signature>>,
    /// The start of this replica's dwell time.
    calm_since: MonoTime,
    has_requested_pbft_end: bool,
    /// Each voter's signature on PBFT's final state, by voter index.
    final_state_votes: Vec<Option<(ChainCheckpoint, Signature)>>,
    /// Proof that a later era has started.
    next_era: Option<EraProof>,
    /// The convicted nodes, each with the era of its conviction.
    convicted: Vec<(u64, NodeId)>,
    /// The evidence that made this replica stop before its restart. `accuser` retransmits all other evidence.
    recovered_evidence: Option<Arc<Evidence>>,
    accuser: Accuser,

    writes: WriteMap,
    /// When this replica next broadcasts its phase.
    poll_at: MonoTime,
    /// When this replica last broadcast its phase.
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
        let members =
            image.initial_members().cloned().unwrap_or_else(|| Membership::from_voters(settings.voters.clone()));
        let is_quorum_weakened = !config.rules.on(Rule::HybridQuorum);
        let quorum = ByzantineQuorum::new(&members.voters, is_quorum_weakened);
        let can_sign = image.format.is_some() && quorum.is_voter(node);
        let HardState {
            era,
            rounds,
            alarms,
            evidence,
            opening,
            opened,
            begun: has_pbft_started,
            held: awaits_snapshot,
            bft,
            ended,
            convicted,
            epoch: _,
        } = image.hard.clone();

        // After PBFT has started, the log belongs to PBFT. The stored snapshot may still belong to the two-round
        // protocol, which serves it to peers.
        let rounds_hard = rounds.map(|hard| *hard).unwrap_or_default();
        let stable_index = rounds_hard.stable.as_ref().map(|stable| stable.proof.checkpoint.index);
        let snapshot_index = image.snapshot.as_ref().map(|snapshot| snapshot.meta.index);
        let rounds_owns_snapshot = !has_pbft_started || snapshot_index == stable_index;
        let rounds_image = DiskImage {
            hard: rounds_hard,
            format: image.format.clone(),
            incarnation: image.incarnation,
            log: if has_pbft_started { Vec::new() } else { image.log.clone() },
            base: image.base,
            snapshot: if rounds_owns_snapshot { image.snapshot.clone() } else { None },
        };

        let rounds_config = config.rounds_config(era);
        let voter_count = quorum.voters().len();
        let mut replica = Self {
            id: node,
            format: image.format.clone(),
            incarnation: image.incarnation,
            signer: if can_sign { config.signers.signer(node) } else { None },
            rounds_domain: Rounds::domain(&rounds_config),
            era,
            rounds: Rounds::recover(&rounds_config, node, &rounds_image, now),
            opening: None,
            opening_decision: opened,
            bft: None,
            awaits_snapshot,
            fallback_checkpoint: None,
            monitor: ThreatMonitor::new(config.settings.threat),
            alarms: vec![None; voter_count],
            stops: vec![None; voter_count],
            has_proposed_stops: false,
            calm_signatures: vec![None; voter_count],
            calm_since: now.mono,
            has_requested_pbft_end: false,
            final_state_votes: vec![None; voter_count],
            next_era: None,
            convicted,
            recovered_evidence: evidence,
            accuser: accuse::new_accuser(config, node, era),
            writes: WriteMap::new(image.incarnation),
            poll_at: now.mono + settings.idle_status,
            polled_at: now.mono,
            catch_up_limiter: RateLimiter::default(),
            expiry: None,
            last_report: event::LastReport::default(),
            config: Arc::new(config.clone()),
            quorum,
        };
        replica.rounds.exclude_from_leading(&replica.excluded_leaders());

        // Recover the PBFT instance of the stored phase, if there is one.
        if has_pbft_started {
            let image = DiskImage {
                hard: bft.map(|bft| *bft).unwrap_or_default(),
                log: image.log.clone(),
                base: image.base,
                snapshot: image.snapshot.clone(),
                ..replica.empty_image()
            };
            let mut bft = Pbft::recover(&replica.config.bft_config(era), node, &image, UNUSED_SEED, now);
            if awaits_snapshot {
                bft.suspend();
            }
            bft.ends_with(replica.end_predicate(), ended);
            replica.bft = Some(bft);
            replica.rounds.retire();
        } else if replica.opening_decision.is_none() && replica.rounds.has_stopped() {
            let image = DiskImage { hard: opening.map(|hard| *hard).unwrap_or_default(), ..replica.empty_image() };
            replica.opening = Some(Pbft::recover(&replica.config.opening_config(era), node, &image, UNUSED_SEED, now));
            replica.on_alarms(&alarms);
            if let Some(stop) = replica.rounds.stop_statement() {
                replica.on_stop(&stop);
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
        DiskImage {
            format: self.format.clone(),
            incarnation: self.incarnation,
            hard: H::default(),
            log: Vec::new(),
            base: LogBase::NONE,
            snapshot: None,
        }
    }

    /// Handles one input and records its effects. See [`Protocol::step`](protocol::Protocol::step).
    pub fn step(&mut self, now: Now, input: Input<Message>, out: &mut Effects) {
        if self.signer.is_none() {
            return self.step_non_voter(input, out);
        }
        match input {
            Input::Receive { from, message } => self.receive(now, from, message, out),
            Input::Written(write_id) => {
                for (issuer, write_id) in self.writes.complete(write_id) {
                    match issuer {
                        InnerProtocol::Rounds => self.step_rounds(now, Input::Written(write_id), out),
                        InnerProtocol::Opening => self.step_opening(now, Input::Written(write_id), out),
                        InnerProtocol::Bft => self.step_bft(now, Input::Written(write_id), out),
                    }
                }
            }
            Input::DeadlineReached => self.on_deadline(now, out),
            Input::Forged { from } => {
                self.record_suspicion(from, now);
                self.step_current_protocol(now, Input::Forged { from }, out);
            }
            Input::ExpiryAt(expiry) => {
                self.expiry = expiry;
                self.step_current_protocol(now, Input::ExpiryAt(expiry), out);
            }
            Input::Convicted(convictions) => self.on_convicted(now, &convictions, out),
            input => self.step_current_protocol(now, input, out),
        }
        self.submit_due_evidence(now, out);
        self.advance_phase(now, out);
    }

    fn on_deadline(&mut self, now: Now, out: &mut Effects) {
        let is_due = |deadline: Option<MonoTime>| deadline.is_some_and(|deadline| deadline <= now.mono);
        if !is_due(self.next_deadline()) {
            // The wall clock has jumped, so the current protocol must reschedule the next expiry.
            return self.step_current_protocol(now, Input::DeadlineReached, out);
        }
        if self.bft.is_none() && is_due(self.rounds.next_deadline()) {
            self.step_rounds(now, Input::DeadlineReached, out);
        }
        if is_due(self.opening.as_ref().and_then(|opening| opening.next_deadline())) {
            self.step_opening(now, Input::DeadlineReached, out);
        }
        if is_due(self.bft.as_ref().and_then(|bft| bft.next_deadline())) {
            self.step_bft(now, Input::DeadlineReached, out);
        }
        if self.poll_at <= now.mono {
            self.poll_peers(now, out);
        }
    }

    /// Passes an input to the inner protocol that currently drives the state machine and serves clients.
    fn step_current_protocol(&mut self, now: Now, input: Input<Message>, out: &mut Effects) {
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
        let mut effects = out.empty_like();
        self.rounds.step(now, input, &mut effects);
        self.relay_rounds(effects, out);
    }

    fn relay_rounds(&mut self, effects: rounds::Effects, out: &mut Effects) {
        let store_hard = |hard: &mut HardState, inner_hard| hard.rounds = Some(Box::new(inner_hard));
        let is_current = self.bft.is_none();
        self.relay_effects(
            InnerProtocol::Rounds,
            effects,
            is_current,
            (Message::Rounds, InnerEvent::Rounds),
            &store_hard,
            out,
        );
    }

    /// Returns the earliest timer deadline. See [`Protocol::next_deadline`](protocol::Protocol::next_deadline).
    #[must_use]
    pub fn next_deadline(&self) -> Option<MonoTime> {
        self.signer.as_ref()?;
        let rounds = if self.bft.is_none() { self.rounds.next_deadline() } else { None };
        let opening = self.opening.as_ref().and_then(Pbft::next_deadline);
        let bft = self.bft.as_ref().and_then(Pbft::next_deadline);
        let dwell_end = if self.phase() == Phase::Bft { self.dwell_deadline() } else { None };
        [Some(self.poll_at), rounds, opening, bft, dwell_end, self.accuser.deadline()].into_iter().flatten().min()
    }

    /// Counts a suspicious message from `from`. Ignores convicted nodes and non-voters, which could otherwise keep the
    /// cluster in PBFT forever.
    fn record_suspicion(&mut self, from: NodeId, now: Now) {
        if self.voter_index(from).is_some() && self.conviction_era(from).is_none() {
            self.monitor.record_suspicion(from, now.mono);
        }
    }

    /// Returns the replica's current threat level.
    #[must_use]
    pub fn threat_level(&self, now: Now) -> threat::Level {
        self.monitor.level(now.mono)
    }

    /// Returns the replica's current phase.
    #[must_use]
    pub fn phase(&self) -> Phase {
        if self.bft.is_some() {
            Phase::Bft
        } else if !self.rounds.has_stopped() {
            Phase::Rounds
        } else if self.opening_decision.is_some() {
            Phase::Opened
        } else {
            Phase::Stopped
        }
    }

    /// Returns the current instance number. Each era has three instances: the two-round protocol, the opening and PBFT.
    #[must_use]
    pub fn instance(&self) -> u64 {
        let phase = match self.phase() {
            Phase::Rounds => config::ROUNDS_PHASE,
            Phase::Stopped | Phase::Opened => config::OPENING_PHASE,
            Phase::Bft => config::PBFT_PHASE,
        };
        config::instance_number(self.era, phase)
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

    fn voter_index(&self, voter: NodeId) -> Option<usize> {
        self.quorum.voters().binary_search(&voter).ok()
    }

    /// Pairs each value in `slots`, which is indexed like the voters, with its voter. Skips empty slots.
    fn pair_with_voters<T: Copy>(&self, slots: &[Option<T>]) -> Vec<(NodeId, T)> {
        let mut pairs = Vec::new();
        for (voter, slot) in self.quorum.voters().iter().zip(slots) {
            if let Some(value) = slot {
                pairs.push((*voter, *value));
            }
        }
        pairs
    }

    fn broadcast(&self, message: &Message, after: Option<WriteId>, out: &mut Effects) {
        for to in self.quorum.voters().iter().filter(|voter| **voter != self.id) {
            self.send(*to, message.clone(), after, out);
        }
    }

    /// Sends a message, tagged with the current era.
    fn send(&self, to: NodeId, message: Message, after: Option<WriteId>, out: &mut Effects) {
        out.send(to, self.tag_with_era(message), after);
    }

    /// Tags a message with the current era.
    fn tag_with_era(&self, message: Message) -> Message {
        match self.era {
            0 => message,
            era => Message::Later { era, message: Box::new(message) },
        }
    }
}
