//! Derives explanations from a run's timeline.
//!
//! A `History` maintains a log, each agent's latest migration or recovery, and the reasons for each agent's placement.

use std::collections::BTreeMap;

use quorumscope_core::types::NodeId;
use quorumscope_federation::cluster::{CompletedStep, Decision, MigrationMode, PlacementReason, Role};
use quorumscope_federation::node::{Event, Group, MigrationStep};
use quorumscope_federation::scheduler::Explanation;
use quorumscope_federation::types::{AgentId, Seq};
use serde::Serialize;

use crate::agents::script::Action;
use crate::agents::{TimelineEntry, World};
use crate::map::millis;
use crate::sim::FOREVER;

const RECOVERY_STEPS: [&str; 5] = ["suspend", "confirm", "reassign", "recover", "resume"];
/// A procedure that makes no progress for this long counts as waiting and is not shown in slow motion.
const SLOW_MOTION_MS: u32 = 120;
/// The maximum number of nodes whose scores an explanation shows.
const MAX_SCORES: usize = 5;

/// One entry of the displayed log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Entry {
    /// The time in milliseconds.
    pub time: u32,
    /// `action`, `decision` of the cluster group, `rejection` of an action, or `event` of a node.
    pub kind: &'static str,
    /// The description, as one sentence.
    pub text: String,
}

/// A migration or a recovery.
#[derive(Clone, Debug, Serialize)]
pub struct Procedure {
    /// The agent's number.
    pub agent: u64,
    /// `live`, `stop-start` or `recovery`.
    pub kind: &'static str,
    /// The old host.
    pub from: u32,
    /// The new host, once it is chosen.
    pub to: Option<u32>,
    /// The steps in their usual order, each with the time at which it was reached.
    pub steps: Vec<(String, Option<u32>)>,
    /// `done`, `aborted`, `refuted` or `lost`, once it has ended.
    pub outcome: Option<&'static str>,
    /// The time of the latest progress.
    #[serde(rename = "changed")]
    pub changed_at_ms: u32,
    /// The decisions that led to the current state.
    #[serde(skip)]
    timeline: Vec<Entry>,
    /// The record after which the new host serves.
    #[serde(skip)]
    serves_after: Option<Seq>,
}

/// The reasons for an agent's placement.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PlacementReasons {
    /// The decision that chose the agent's host, or found none.
    #[serde(rename = "here")]
    pub placement: Option<Entry>,
    /// The scheduler's evaluation of the nodes when this host got its copy. `None` if the operator chose the host.
    #[serde(rename = "judgement")]
    pub evaluation: Option<PlacementScores>,
    /// The decisions that led to the agent's last change of host.
    #[serde(rename = "moved")]
    pub last_move: Vec<Entry>,
}

/// The scheduler's view of all nodes at one placement.
#[derive(Clone, Debug, Serialize)]
pub struct PlacementScores {
    /// The best nodes, each with its data, zone, affinity and load scores and the number of copies in its zone.
    pub scores: Vec<(u32, [u32; 5])>,
    /// The number of other eligible nodes.
    #[serde(rename = "others")]
    pub other_node_count: usize,
    /// The ineligible nodes, grouped by reason.
    pub filtered: Vec<(String, Vec<u32>)>,
}

impl From<&Explanation> for PlacementScores {
    fn from(Explanation { ranked, filtered }: &Explanation) -> Self {
        let mut reasons: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for (node, reason) in filtered {
            reasons.entry(*reason).or_default().push(node.0);
        }
        let best_nodes = ranked.iter().take(MAX_SCORES);
        Self {
            scores: best_nodes
                .map(|(node, score)| {
                    (node.0, [score.data, score.zone, score.affinity, score.load, score.copies_in_zone])
                })
                .collect(),
            other_node_count: ranked.len().saturating_sub(MAX_SCORES),
            filtered: reasons.into_iter().map(|(reason, nodes)| (reason.to_string(), nodes)).collect(),
        }
    }
}

impl Procedure {
    fn new(agent: AgentId, from: NodeId, mode: Option<MigrationMode>, now: u32) -> Self {
        let mut order = MigrationStep::ALL;
        if mode == Some(MigrationMode::Live) {
            // A live migration quiesces after the transfer.
            order[..3].rotate_left(1);
        }
        let kind = match mode {
            Some(MigrationMode::Live) => "live",
            Some(MigrationMode::StopStart) => "stop-start",
            None => "recovery",
        };
        let steps = match mode {
            Some(_) => order.map(|step| (step.to_string(), None)).into(),
            None => RECOVERY_STEPS.map(|step| (step.into(), None)).into(),
        };
        let agent = agent.0;
        let from = from.0;
        Self {
            agent,
            kind,
            from,
            to: None,
            steps,
            outcome: None,
            changed_at_ms: now,
            timeline: Vec::new(),
            serves_after: None,
        }
    }

    pub(crate) fn needs_slow_motion(&self, now: u32) -> bool {
        self.outcome.is_none() && self.to.is_some() && now - self.changed_at_ms < SLOW_MOTION_MS
    }

    fn has_reached(&self, step: &str) -> bool {
        self.steps.iter().any(|(name, time)| name == step && time.is_some())
    }

    fn mark_reached(&mut self, step: &str, now: u32) {
        if let Some((_, time)) = self.steps.iter_mut().find(|(name, _)| name == step) {
            *time = Some(now);
            self.changed_at_ms = now;
        }
    }

    fn end(&mut self, outcome: &'static str, now: u32) {
        self.outcome = Some(outcome);
        self.changed_at_ms = now;
    }
}

/// The tracked state of one agent.
#[derive(Debug, Default)]
struct AgentTracker {
    /// The current holder, or the previous one while the agent is pending.
    host: Option<NodeId>,
    /// The decision that triggers the next migration.
    cause: Option<Entry>,
    migration: Option<Procedure>,
    recovery: Option<Procedure>,
    /// The scheduler's reasons for each node's latest copy.
    scores: BTreeMap<NodeId, PlacementScores>,
    reasons: PlacementReasons,
}

/// Returns the procedure unless it has ended.
fn if_ongoing(procedure: &mut Option<Procedure>) -> Option<&mut Procedure> {
    procedure.as_mut().filter(|procedure| procedure.outcome.is_none())
}

impl AgentTracker {
    /// Returns the ongoing recovery from the current host, starting one if there is none.
    fn ongoing_or_new_recovery(&mut self, agent: AgentId, now: u32) -> Option<&mut Procedure> {
        let host = self.host?;
        if if_ongoing(&mut self.recovery).is_none_or(|procedure| procedure.to.is_some()) {
            self.recovery = Some(Procedure::new(agent, host, None, now));
        }
        self.recovery.as_mut()
    }

    fn set_host(&mut self, node: NodeId, entry: &Entry, timeline: Option<Vec<Entry>>) {
        let old_host = self.host.replace(node);
        if old_host.is_some_and(|old_host| old_host != node) {
            self.reasons.last_move = timeline.unwrap_or_default();
        }
        self.reasons.placement = Some(entry.clone());
        self.reasons.evaluation = self.scores.get(&node).cloned();
    }

    /// Handles a decision about a node's health.
    fn on_health(&mut self, agent: AgentId, node: NodeId, decision: &Decision, entry: &Entry) {
        let has_lost_copies = matches!(decision, Decision::Confirmed(_) | Decision::Resigned(_) | Decision::Up(..));
        // A source that dies after the fourth step has nothing left to delete.
        if has_lost_copies
            && self.host != Some(node)
            && let Some(migration) = if_ongoing(&mut self.migration)
            && migration.from == node.0
        {
            migration.end("done", entry.time);
        }

        let is_pending =
            self.recovery.as_ref().is_some_and(|recovery| recovery.to.is_none() && recovery.has_reached("confirm"));
        if self.host != Some(node) || is_pending {
            return;
        }
        let Some(recovery) = self.ongoing_or_new_recovery(agent, entry.time) else { return };
        recovery.timeline.push(entry.clone());
        match decision {
            Decision::Refuted(_) => recovery.end("refuted", entry.time),
            // A restart confirms the failure just as the timeout does.
            _ if has_lost_copies => recovery.mark_reached("confirm", entry.time),
            _ => recovery.mark_reached("suspend", entry.time),
        }
    }

    fn on_placed(&mut self, agent: AgentId, node: NodeId, role: Role, mode: Option<MigrationMode>, entry: &Entry) {
        if role == Role::Target {
            let mut timeline = Vec::from_iter(self.cause.take());
            timeline.push(entry.clone());
            let mode = mode.unwrap_or(MigrationMode::Live);
            self.migration = self.host.map(|from| Procedure {
                to: Some(node.0),
                timeline,
                ..Procedure::new(agent, from, Some(mode), entry.time)
            });
        } else if role == Role::Holder {
            if let Some(migration) = if_ongoing(&mut self.migration) {
                migration.end("lost", entry.time);
            }
            let mut timeline = None;
            if let Some(recovery) = self.ongoing_or_new_recovery(agent, entry.time) {
                recovery.to = Some(node.0);
                recovery.mark_reached("reassign", entry.time);
                recovery.timeline.push(entry.clone());
                timeline = Some(recovery.timeline.clone());
            }
            self.set_host(node, entry, timeline);
        }
    }

    fn on_resumed(&mut self, node: NodeId, entry: &Entry) {
        // The source was suspect, but it had stopped serving already.
        self.recovery.take_if(|procedure| procedure.outcome.is_none());
        let mut timeline = self.migration.as_ref().map(|migration| migration.timeline.clone()).unwrap_or_default();
        let placement = timeline.last().unwrap_or(entry).clone();
        timeline.push(entry.clone());
        self.set_host(node, &placement, Some(timeline));
    }
}

#[derive(Debug, Default)]
pub(crate) struct History {
    /// Log entries up to this time are omitted as startup noise, except for agent placements.
    start_ms: u32,
    /// The number of timeline lines that have been processed.
    processed_lines: usize,
    log: Vec<Entry>,
    leaders: [Option<NodeId>; 2],
    trackers: BTreeMap<AgentId, AgentTracker>,
}

impl History {
    pub fn new(start_ms: u32) -> Self {
        Self { start_ms, ..Self::default() }
    }

    pub fn unread_count(&self) -> usize {
        self.log.len()
    }

    pub fn take_log(&mut self) -> Vec<Entry> {
        core::mem::take(&mut self.log)
    }

    pub fn procedures(&self) -> impl Iterator<Item = &Procedure> {
        self.trackers.values().flat_map(|tracker| tracker.migration.iter().chain(&tracker.recovery))
    }

    pub fn placement_reasons(&self, agent: AgentId) -> Option<&PlacementReasons> {
        self.trackers.get(&agent).map(|tracker| &tracker.reasons)
    }

    /// Processes everything that has happened since the last call.
    pub fn catch_up(&mut self, world: &World) {
        let now = millis(world.sim.now);
        for (_, line) in world.sim.timeline.iter().skip(self.processed_lines) {
            let entry = to_log_entry(now, line);
            let is_shown = match line {
                TimelineEntry::Decided(decision) => {
                    self.on_decision(decision, &entry, world);
                    now > self.start_ms || matches!(decision, Decision::Placed { .. } | Decision::Pending(..))
                }
                TimelineEntry::Node(node, event) => self.on_event(*node, event, now) && now > self.start_ms,
                TimelineEntry::Action(_) | TimelineEntry::Rejected(_) | TimelineEntry::NoLeader => true,
            };
            if is_shown {
                self.log.push(entry);
            }
        }
        self.processed_lines = world.sim.timeline.len();

        self.log_leader_changes(world, now);
        self.finish_recoveries(world, now);
    }

    fn log_leader_changes(&mut self, world: &World, now: u32) {
        for (known_leader, (group, name)) in
            self.leaders.iter_mut().zip([(Group::Cluster, "cluster"), (Group::Data, "data")])
        {
            let leader = world.leader(group);
            if leader != *known_leader
                && let Some(node) = leader
            {
                self.log.push(Entry { time: now, kind: "event", text: format!("{node} leads the {name} group") });
            }
            *known_leader = leader;
        }
    }

    /// Ends each recovery whose new host has had a record accepted.
    fn finish_recoveries(&mut self, world: &World, now: u32) {
        for (agent, tracker) in &mut self.trackers {
            if let Some(recovery) = if_ongoing(&mut tracker.recovery)
                && let Some(last_old_seq) = recovery.serves_after
                && world.checker.borrow().latest_record(*agent).is_some_and(|(seq, _)| seq > last_old_seq)
            {
                recovery.mark_reached("resume", now);
                recovery.end("done", now);
                self.log.push(Entry { time: now, kind: "event", text: format!("{agent} accepts writes again") });
            }
        }
    }

    fn on_decision(&mut self, decision: &Decision, entry: &Entry, world: &World) {
        let mut on_health = |node: NodeId| {
            for (agent, tracker) in &mut self.trackers {
                tracker.on_health(*agent, node, decision, entry);
            }
        };
        match decision {
            Decision::Suspected(verdict) => on_health(verdict.node),
            Decision::Up(node, _)
            | Decision::Quarantined(node)
            | Decision::Refuted(node)
            | Decision::Resigned(node)
            | Decision::Confirmed(node) => {
                on_health(*node);
            }
            Decision::Placed { agent, node, role, choice, .. } => {
                let tracker = self.trackers.entry(*agent).or_default();
                match choice {
                    PlacementReason::Scheduled(Some(explanation)) => {
                        tracker.scores.insert(*node, explanation.into());
                    }
                    PlacementReason::Scheduled(None) | PlacementReason::Named => {
                        tracker.scores.remove(node);
                    }
                    PlacementReason::Promoted(_) => {}
                }
                let mode = world.cluster().agents.get(agent).and_then(|agent| Some(agent.moving?.mode));
                tracker.on_placed(*agent, *node, *role, mode, entry);
            }
            Decision::Pending(agent, explanation) => {
                let reasons = &mut self.trackers.entry(*agent).or_default().reasons;
                reasons.placement = Some(entry.clone());
                reasons.evaluation = explanation.as_ref().map(PlacementScores::from);
            }
            Decision::Resumed(node, agent, _) => self.trackers.entry(*agent).or_default().on_resumed(*node, entry),
            Decision::Aborted(agent, ..) => {
                if let Some(migration) = self.ongoing_migration(*agent) {
                    migration.end("aborted", entry.time);
                }
            }
            Decision::Reported(node, agent, CompletedStep::Cleaned(_)) => {
                if let Some(migration) = self.ongoing_migration(*agent)
                    && migration.from == node.0
                {
                    migration.end("done", entry.time);
                }
            }
            Decision::Ended(agent) => {
                self.trackers.remove(agent);
            }
            Decision::Rebalanced(agent, _) => self.trackers.entry(*agent).or_default().cause = Some(entry.clone()),
            Decision::Departed(node, _) => {
                for tracker in self.trackers.values_mut().filter(|tracker| tracker.host == Some(*node)) {
                    tracker.cause = Some(entry.clone());
                }
            }
            Decision::Joined(_)
            | Decision::Vote(..)
            | Decision::Reported(..)
            | Decision::Done(_)
            | Decision::Upgraded(_) => {}
            // The map shows one cluster.
            Decision::Adopted(..) | Decision::Released(_) => {}
        }
    }

    /// Returns whether the event belongs in the log.
    fn on_event(&mut self, node: NodeId, event: &Event, now: u32) -> bool {
        match event {
            // Every watcher has its own verdict. The suspicion already quotes the decisive one.
            Event::Detected(_) | Event::Gossiped(_) => return false,
            Event::Began(agent, step) => {
                if let Some(migration) = self.ongoing_migration(*agent) {
                    migration.mark_reached(&step.to_string(), now);
                }
            }
            Event::Serving(agent, _, seq) => {
                let recovery = self.trackers.get_mut(agent).and_then(|tracker| if_ongoing(&mut tracker.recovery));
                if let Some(recovery) = recovery.filter(|procedure| procedure.to == Some(node.0)) {
                    recovery.mark_reached("recover", now);
                    recovery.serves_after = Some(*seq);
                }
            }
            Event::FoundDead | Event::Stranded | Event::Rejected(_) | Event::Fenced(..) => {}
        }
        true
    }

    fn ongoing_migration(&mut self, agent: AgentId) -> Option<&mut Procedure> {
        if_ongoing(&mut self.trackers.get_mut(&agent)?.migration)
    }
}

/// Converts a timeline line to a log entry, omitting a placement's scores.
fn to_log_entry(time: u32, line: &TimelineEntry) -> Entry {
    let (kind, text) = match line {
        // Do not say "forever", because a later step may restart the node.
        TimelineEntry::Action(Action::Crash(node, FOREVER)) => ("action", format!("{node} loses power")),
        TimelineEntry::Action(action) => ("action", action.to_string()),
        TimelineEntry::Decided(decision) => ("decision", decision.to_string().lines().take(1).collect()),
        TimelineEntry::Node(node, event) => ("event", format!("{node} {event}")),
        TimelineEntry::Rejected(rejection) => ("rejection", format!("the cluster rejects the command: {rejection}")),
        TimelineEntry::NoLeader => ("rejection", crate::agents::NO_LEADER.to_owned()),
    };
    Entry { time, kind, text }
}
