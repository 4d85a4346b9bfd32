//! The narrator, which says what a cluster is doing and why.
//!
//! The narrator reads each record once, and keeps a typed `Observation` of the few that matter. It follows one write
//! at a time through its phases. All other observations are the steps of episodes, such as an election or a snapshot
//! transfer. If several nodes take the same step, each observation includes the nodes of the previous one.
//!
//! The observations up to a position are the narrator's whole state, so it can speak about any moment of a run. Text is
//! formatted only on request, from a bounded number of observations. The caller bounds the memory with
//! [`Narrator::forget_before`].
//!
//! `records` makes the observations, `caption` chooses the main event, and `wording` has the sentences. `steps` finds
//! the moments at which playback waits for a reader, and `focus` the parts of the picture that a step is about.

mod caption;
mod focus;
mod observation;
mod records;
mod steps;
#[cfg(test)]
pub(super) mod tests;
mod values;
mod wording;

use core::ops::Range;

use quorumscope_core::record::{Body, ConditionKind, Record, Role};
use quorumscope_core::types::{NodeId, RecordId, Term, Time};
use quorumscope_lab::protocols::ProtocolName;

pub use caption::{Caption, Conditions, RuleLink};
pub use observation::Topic;
use observation::{Kind, Observation, Slot, add_node};

use crate::View;

/// The number of observations that a search for a related one looks at.
const SEARCH_DEPTH: usize = 128;

/// The number of recent votes among which a lie is noticed.
const MAX_VOTES: usize = 64;

/// One line of the list of what has happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Episode {
    /// The position of the episode's first record.
    pub position: u64,
    /// The time of that record.
    pub at: Time,
    /// The episode's subject.
    pub topic: Topic,
    /// The node that the episode made leader, if any.
    pub new_leader: Option<NodeId>,
    /// Whether safety has failed: two rival proposals both have a quorum, or a property is violated.
    pub is_failure: bool,
    /// The headline of the episode's caption, without a full stop.
    pub text: String,
}

/// The observations of a run. A position counts all records of the run, including those that are forgotten.
#[derive(Clone, Debug, Default)]
#[expect(clippy::vec_box, reason = "one allocation of 10 MB would enlarge a fragmented WebAssembly memory for good")]
pub struct Narrator {
    /// The phases of the followed writes, in order.
    writes: Vec<Box<Observation>>,
    /// All other observations, in order.
    episodes: Vec<Box<Observation>>,
    /// The latest votes of honest replicas for batches, oldest first.
    votes: Vec<(NodeId, Slot)>,
    /// The latest command that fired a timer.
    timer_command: Option<RecordId>,
    /// The step that this command began.
    manual_timeout: Option<RecordId>,
    /// The changes between sending and silence, in order. They are kept even if their records are forgotten.
    silence_changes: Vec<SilenceChange>,
}

/// A Byzantine node ceases to send messages, or sends them again.
#[derive(Clone, Copy, Debug)]
struct SilenceChange {
    position: u64,
    node: NodeId,
    is_silent: bool,
}

impl Narrator {
    /// Reads the record at `position`. `view` is the state before that record.
    pub fn observe(&mut self, position: u64, record: &Record, view: &View) {
        let is_caused_by = |cause: Option<RecordId>| cause.is_some() && record.cause == cause;
        match &record.body {
            Body::Gap { .. } => self.votes.clear(),
            Body::ConditionChanged { kind: ConditionKind::Timeout, .. } => self.timer_command = Some(record.id),
            Body::DeadlineReached if is_caused_by(self.timer_command) => self.manual_timeout = Some(record.id),
            Body::BecameByzantine { attacks, against } => {
                if let Some(node) = record.node {
                    let is_silent = records::is_silenced(node, attacks, against, view);
                    if is_silent != self.is_silent(node) {
                        self.silence_changes.push(SilenceChange { position, node, is_silent });
                    }
                }
            }
            _ => {}
        }
        let Some(mut observation) = records::observe(position, record, view) else { return };
        let is_announcement = matches!(observation.kind, Kind::AttackBegan | Kind::Proposed | Kind::Prepared);
        if is_announcement || observation.elects_lasting_leader() {
            observation.is_silent = record.node.is_some_and(|node| self.is_silent(node));
        }
        // The leader believes that its followers or its disk are late, but no time has passed.
        if observation.kind == Kind::SteppedDown && is_caused_by(self.manual_timeout) {
            observation = observation.with_label(records::MANUAL_TIMEOUT);
        }

        if observation.kind.is_slot_phase() {
            self.observe_slot(observation, view);
        } else if observation.kind.topic() == Topic::Write {
            self.observe_client(observation);
        } else {
            self.observe_episode(observation);
        }
    }

    /// Forgets the records from `position` on, so that another future can follow.
    pub fn forget_from(&mut self, position: u64) {
        for observations in [&mut self.writes, &mut self.episodes] {
            observations.truncate(before(observations, position).len());
        }
        self.votes.clear();
        while self.silence_changes.last().is_some_and(|change| change.position >= position) {
            self.silence_changes.pop();
        }
    }

    /// Forgets the records before `position`.
    pub fn forget_before(&mut self, position: u64) {
        for observations in [&mut self.writes, &mut self.episodes] {
            observations.drain(..before(observations, position).len());
        }
    }

    /// Forgets the records at `positions`, which one record replaces. The earlier positions move up to close the gap.
    pub fn forget_range(&mut self, positions: Range<u64>) {
        let shift = |position: &mut u64| {
            if *position < positions.end {
                *position = (*position + (positions.end - positions.start - 1)).min(positions.end - 1);
            }
        };
        for observations in [&mut self.writes, &mut self.episodes] {
            observations.retain(|observation| !positions.contains(&observation.position));
            for observation in observations {
                shift(&mut observation.position);
                shift(&mut observation.first_position);
            }
        }
        self.silence_changes.iter_mut().for_each(|change| shift(&mut change.position));
    }

    /// The episode to which the record at `position` has contributed, if any.
    #[must_use]
    pub fn episode_of(&self, position: u64, view: &View, conditions: Conditions) -> Option<Episode> {
        let observation = before(&self.episodes, position + 1).last()?;
        if observation.position == position && observation.kind.is_listed() {
            return Some(to_episode(observation, view, conditions));
        }
        None
    }

    /// The last `count` episodes before `position`, oldest first. Between two faults or elections, a step that repeats
    /// is listed only once.
    #[must_use]
    pub fn episodes(&self, position: u64, count: usize, view: &View, conditions: Conditions) -> Vec<Episode> {
        let mut episodes: Vec<Episode> = Vec::new();
        let mut listed_kinds = Vec::new();
        for observation in newest_first(before(&self.episodes, position)) {
            let kind = observation.kind;
            let is_continued = episodes.iter().any(|episode| episode.position == observation.first_position);
            if !kind.is_listed() || is_continued {
                continue;
            }

            if observation.elects_lasting_leader() || matches!(kind.topic(), Topic::Fault | Topic::Violation) {
                listed_kinds.clear();
            } else if listed_kinds.contains(&kind) {
                continue;
            }
            listed_kinds.push(kind);

            let index = episodes.partition_point(|episode| episode.position < observation.first_position);
            episodes.insert(index, to_episode(observation, view, conditions));
            if episodes.len() == count {
                break;
            }
        }
        episodes
    }

    fn is_silent(&self, node: NodeId) -> bool {
        self.silence_changes.iter().rfind(|change| change.node == node).is_some_and(|change| change.is_silent)
    }

    /// Handles a request or a result. Those of other clients do not interrupt the write that is being followed.
    fn observe_client(&mut self, observation: Observation) {
        // A broadcast has one record for each recipient.
        let is_repetition =
            |latest: &Observation| latest.kind == observation.kind && latest.request == observation.request;
        if self.writes.last().is_some_and(|latest| is_repetition(latest)) {
            return;
        }
        if observation.kind == Kind::Retried || !self.is_following_write() {
            self.writes.push(Box::new(observation));
        }
    }

    /// Whether the followed write is between its proposal and its commit, and no episode has interrupted it.
    fn is_following_write(&self) -> bool {
        let Some(latest) = self.writes.last() else { return false };
        let is_interrupted = self.episodes.last().is_some_and(|episode| episode.position > latest.position);
        (Kind::Proposed..Kind::Committed).contains(&latest.kind) && !is_interrupted
    }

    /// Handles a phase of a slot, if that slot is being followed or can be followed from now on.
    fn observe_slot(&mut self, mut observation: Observation, view: &View) {
        if self.is_repeated_by_new_view(&observation) {
            return;
        }
        if observation.kind == Kind::Accepted {
            self.compare_vote(&observation, view);
        } else if observation.kind == Kind::Prepared {
            self.settle_lie(&observation, view);
        }

        let followed = newest_first(&self.writes).find(|earlier| earlier.kind.is_slot_phase());
        if let Some(followed) = followed {
            if includes_slot(&observation, followed) {
                // The proposer's own vote would end the first phase before the proposal has travelled.
                if observation.kind == Kind::Accepted && followed.includes_nodes_of(&observation) {
                    return;
                }
                let has_client_moved_on = self.writes.last().is_some_and(|latest| latest.position > followed.position);
                if observation.kind == followed.kind
                    && !has_client_moved_on
                    && !followed.includes_nodes_of(&observation)
                {
                    observation.continue_from(followed);
                } else if observation.kind <= followed.kind {
                    return;
                }
                observation.slot = followed.slot;
                observation.label.clone_from(&followed.label);
            } else if !self.supersedes(&observation, followed, view) {
                return;
            }
        }

        // A checkpoint may discard the batch before the caption is shown.
        if observation.label.is_none() {
            observation.label = values::request_label(view, observation.slot);
        }
        self.writes.push(Box::new(observation));
    }

    /// Whether the narrator turns from the slot of `followed` to that of `observation`.
    fn supersedes(&self, observation: &Observation, followed: &Observation, view: &View) -> bool {
        let Slot { term, number, .. } = observation.slot;
        if observation.kind == Kind::Committed {
            return (term, number) > (followed.slot.term, followed.slot.number);
        }
        let holds_request = || followed.label.is_some() || values::request_label(view, followed.slot).is_some();
        observation.kind == Kind::Proposed
            && (!self.is_following_write() || term != followed.slot.term || !holds_request())
    }

    /// Whether a new PBFT view repeats the votes on this slot. They belong to the view change.
    fn is_repeated_by_new_view(&self, observation: &Observation) -> bool {
        let Slot { term, number, .. } = observation.slot;
        observation.protocol == ProtocolName::Pbft
            && self.election_of(term).is_some_and(|election| number <= election.slot.number)
    }

    /// Notices if honest replicas have voted for different batches in one slot.
    fn compare_vote(&mut self, vote: &Observation, view: &View) {
        let Some(voter) = vote.nodes.first() else { return };
        if vote.slot.hash.is_none() {
            return;
        }
        if self.votes.len() == MAX_VOTES {
            self.votes.remove(0);
        }
        self.votes.push((*voter, vote.slot));

        let Some((_, rival)) = self.votes.iter().find(|(_, slot)| slot.is_rival_of(vote.slot)) else { return };
        let mut lie = match self.step_of_lie(Kind::Equivocated, vote.slot) {
            Some(earlier) => Observation { position: vote.position, at: vote.at, ..earlier.clone() },
            None => Observation { rival_hash: rival.hash, ..vote.clone().with_kind(Kind::Equivocated) },
        };
        lie.peer = lie.peer.or_else(|| leader_of(view, vote.slot));
        for (node, slot) in &self.votes {
            if *slot == lie.slot {
                add_node(&mut lie.nodes, *node);
            } else if *slot == (Slot { hash: lie.rival_hash, ..lie.slot }) {
                add_node(&mut lie.others, *node);
            }
        }
        self.episodes.push(Box::new(lie));
    }

    /// Notices if a batch that has a rival gets a quorum.
    fn settle_lie(&mut self, prepared: &Observation, view: &View) {
        let slot = prepared.slot;
        let Some(lie) = self.step_of_lie(Kind::Equivocated, slot) else { return };
        let mut outcome = prepared.clone().with_kind(Kind::OneRivalPrepared);
        outcome.label = values::request_label(view, slot);
        outcome.rival_hash = if lie.slot == slot { lie.rival_hash } else { lie.slot.hash };

        if let Some(first) = self.step_of_lie(Kind::OneRivalPrepared, slot) {
            if first.slot == slot || self.step_of_lie(Kind::BothRivalsPrepared, slot).is_some() {
                return;
            }
            outcome.kind = Kind::BothRivalsPrepared;
            outcome.nodes = prepared.others.iter().copied().filter(|voter| first.others.contains(voter)).collect();
        }
        self.episodes.push(Box::new(outcome));
    }

    /// The latest observation of this kind about any batch in the position of `slot`.
    fn step_of_lie(&self, kind: Kind, slot: Slot) -> Option<&Observation> {
        self.related_episodes().find(|step| step.kind == kind && (step.slot == slot || step.slot.is_rival_of(slot)))
    }

    /// Handles a step of an episode, unless it is known or its episode is over.
    fn observe_episode(&mut self, mut observation: Observation) {
        let kind = observation.kind;
        if matches!(kind.topic(), Topic::Fault | Topic::Violation) {
            return self.observe_fault(observation);
        }

        if kind == Kind::SnapshotSent && observation.peer.is_none() {
            return self.observe_transfer_target(observation);
        }

        let is_decided = kind.precedes_election() && self.election_of(observation.slot.term).is_some();
        let is_stable = |step: &Observation| step.kind == Kind::Compacted && step.slot == observation.slot;
        if is_decided || (kind == Kind::CheckpointSigned && self.related_episodes().any(is_stable)) {
            return;
        }

        // A replica that is fetching a checkpoint may also get batches that the checkpoint covers.
        let covers_batch = |step: &Observation| {
            step.kind == Kind::SnapshotSent
                && step.nodes == observation.nodes
                && step.slot.number >= observation.slot.number
        };
        if kind == Kind::CaughtUp && self.related_episodes().any(covers_batch) {
            return;
        }

        // Each snapshot transfer is an episode of its own, however many nodes need the same snapshot.
        let is_shared = !matches!(kind.topic(), Topic::SnapshotTransfer | Topic::CatchUp);
        let is_same_step =
            |step: &&Observation| step.is_same_step(&observation) && (is_shared || step.nodes == observation.nodes);
        let starts_over = |step: &Observation| !is_shared && observation.nodes.iter().any(|id| step.restarts(*id));
        let earlier = self.related_episodes().take_while(|step| !starts_over(step)).find(is_same_step);
        if let Some(earlier) = earlier {
            let is_told_once =
                matches!(kind, Kind::Elected | Kind::OffenceProven) || kind.topic() == Topic::Reconfiguration;
            if is_told_once || earlier.includes_nodes_of(&observation) {
                return;
            }
            observation.continue_from(earlier);
        }

        if kind.topic() == Topic::Reconfiguration {
            self.votes.clear();
        }
        self.episodes.push(Box::new(observation));
    }

    /// Handles the checkpoint that a replica is fetching. If it is a newer one, the transfer's episode names it instead.
    fn observe_transfer_target(&mut self, mut observation: Observation) {
        let Some(receiver) = observation.nodes.first() else { return };
        // The start of a long transfer may be too far back to be found.
        if let Some(transfer) = latest_transfer_step(&self.episodes, *receiver) {
            if transfer.kind != Kind::SnapshotSent || transfer.slot.number >= observation.slot.number {
                return;
            }
            observation.peer = transfer.peer;
            observation.continue_from(transfer);
        }
        self.episodes.push(Box::new(observation));
    }

    /// Handles a fault or a violation. One command may have a record for each node or link that it affects.
    fn observe_fault(&mut self, mut observation: Observation) {
        if let Some(latest) = self.episodes.last().filter(|latest| latest.at == observation.at) {
            if latest.kind.changes_links() && observation.kind.changes_links() {
                observation.first_position = latest.first_position;
            } else if latest.kind == observation.kind
                && latest.label == observation.label
                && latest.is_silent == observation.is_silent
            {
                observation.continue_from(latest);
            }
        }
        self.episodes.push(Box::new(observation));
    }

    fn election_of(&self, term: Term) -> Option<&Observation> {
        self.related_episodes().find(|step| step.kind == Kind::Elected && step.slot.term == term)
    }

    /// The recent steps back to the latest reconfiguration, newest first. Terms are numbered anew after it.
    fn related_episodes(&self) -> impl Iterator<Item = &Observation> {
        let is_reconfiguration = |step: &Observation| step.kind.topic() == Topic::Reconfiguration;
        let count = newest_first(&self.episodes).position(is_reconfiguration).map_or(SEARCH_DEPTH, |index| index + 1);
        newest_first(&self.episodes).take(count)
    }
}

/// The observations of the records before `position`.
fn before(observations: &[Box<Observation>], position: u64) -> &[Box<Observation>] {
    &observations[..observations.partition_point(|observation| observation.position < position)]
}

fn newest_first(observations: &[Box<Observation>]) -> impl Iterator<Item = &Observation> {
    observations.iter().rev().take(SEARCH_DEPTH).map(Box::as_ref)
}

/// The latest step of a snapshot transfer to `receiver` since its last restart.
fn latest_transfer_step(episodes: &[Box<Observation>], receiver: NodeId) -> Option<&Observation> {
    for step in newest_first(episodes) {
        if step.restarts(receiver) {
            return None;
        }
        if step.kind.topic() == Topic::SnapshotTransfer && step.nodes == [receiver] {
            return Some(step);
        }
    }
    None
}

/// Whether `observation` applies to the slot of `followed`. Raft acknowledges and commits whole prefixes of the log.
fn includes_slot(observation: &Observation, followed: &Observation) -> bool {
    if observation.protocol == ProtocolName::Raft && observation.kind != Kind::Proposed {
        return observation.slot.term == followed.slot.term && observation.slot.number >= followed.slot.number;
    }
    observation.slot == followed.slot
}

/// The node that acts as the leader of the term of `slot`.
fn leader_of(view: &View, slot: Slot) -> Option<NodeId> {
    let mut leaders = view.nodes.iter().filter(|(_, node)| node.status.role == Role::Leader);
    leaders.find(|(_, node)| node.status.term.within_instance() == slot.term).map(|(id, _)| *id)
}

fn to_episode(observation: &Observation, view: &View, conditions: Conditions) -> Episode {
    Episode {
        position: observation.first_position,
        at: observation.first_at,
        topic: observation.kind.topic(),
        new_leader: if observation.kind == Kind::Elected { observation.peer } else { None },
        is_failure: matches!(observation.kind, Kind::BothRivalsPrepared | Kind::Violated),
        text: caption::headline(observation, view, conditions),
    }
}
