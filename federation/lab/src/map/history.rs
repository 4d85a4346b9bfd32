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

const RECOVERY: [&str; 5] = ["suspend", "confirm", "reassign", "recover", "resume"];
/// A procedure that makes no progress for this long counts as waiting and is not shown in slow motion.
const HURRY_MS: u32 = 120;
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
    pub changed: u32,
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
    pub here: Option<Entry>,
    /// The scheduler's evaluation of the nodes when this host got its copy. `None` if the operator chose the host.
    pub judgement: Option<PlacementScores>,
    /// The decisions that led to the agent's last change of host.
    pub moved: Vec<Entry>,
}

/// The scheduler's view of all nodes at one placement.
#[derive(Clone, Debug, Serialize)]
pub struct PlacementScores {
    /// The best nodes, each with its data, zone, affinity and load scores and the number of copies in its zone.
    pub scores: Vec<(u32, [u32; 5])>,
    /// The number of other eligible nodes.
    pub others: usize,
    /// The ineligible nodes, grouped by reason.
    pub filtered: Vec<(String, Vec<u32>)>,
}

impl From<&Explanation> for PlacementScores {
    fn from(Explanation { ranked, filtered }: &Explanation) -> Self {
        let mut reasons: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        filtered.iter().for_each(|(node, reason)| reasons.entry(*reason).or_default().push(node.0));
        let best = ranked.iter().take(MAX_SCORES);
        Self {
            scores: best
                .map(|(node, it)| (node.0, [it.data, it.zone, it.affinity, it.load, it.copies_in_zone]))
                .collect(),
            others: ranked.len().saturating_sub(MAX_SCORES),
            filtered: reasons.into_iter().map(|(reason, nodes)| (reason.to_string(), nodes)).collect(),
        }
    }
}

impl Procedure {
    fn new(agent: AgentId, from: NodeId, mode: Option<MigrationMode>, now: u32) -> Self {
        let mut order = MigrationStep::ALL;
        if mode == Some(MigrationMode::Live) {
            order[..3].rotate_left(1);
        }
        let (kind, steps) = match mode {
            Some(MigrationMode::Live) => ("live", order.map(|step| (step.to_string(), None)).into()),
            Some(MigrationMode::StopStart) => ("stop-start", order.map(|step| (step.to_string(), None)).into()),
            None => ("recovery", RECOVERY.map(|step| (step.into(), None)).into()),
        };
        let (agent, from) = (agent.0, from.0);
        Self {
            agent,
            kind,
            from,
            to: None,
            steps,
            outcome: None,
            changed: now,
            timeline: Vec::new(),
            serves_after: None,
        }
    }

    pub(crate) fn is_hurried(&self, now: u32) -> bool {
        self.outcome.is_none() && self.to.is_some() && now - self.changed < HURRY_MS
    }

    fn reach(&mut self, step: &str, now: u32) {
        if let Some((_, time)) = self.steps.iter_mut().find(|(name, _)| name == step) {
            (*time, self.changed) = (Some(now), now);
        }
    }

    fn end(&mut self, outcome: &'static str, now: u32) {
        (self.outcome, self.changed) = (Some(outcome), now);
    }
}

/// The tracked state of one agent.
#[derive(Debug, Default)]
struct Track {
    /// The current holder, or the previous one while the agent is pending.
    host: Option<NodeId>,
    /// The decision that triggers the next migration.
    cause: Option<Entry>,
    moving: Option<Procedure>,
    recovery: Option<Procedure>,
    /// The scheduler's reasons for each node's latest copy.
    judgements: BTreeMap<NodeId, PlacementScores>,
    why: PlacementReasons,
}

fn open(procedure: &mut Option<Procedure>) -> Option<&mut Procedure> {
    procedure.as_mut().filter(|it| it.outcome.is_none())
}

impl Track {
    /// Returns the ongoing recovery from the current host, starting one if there is none.
    fn recovery(&mut self, agent: AgentId, now: u32) -> Option<&mut Procedure> {
        let host = self.host?;
        if open(&mut self.recovery).is_none_or(|it| it.to.is_some()) {
            self.recovery = Some(Procedure::new(agent, host, None, now));
        }
        self.recovery.as_mut()
    }

    fn arrive(&mut self, node: NodeId, entry: &Entry, timeline: Option<Vec<Entry>>) {
        if self.host.replace(node).is_some_and(|old| old != node) {
            self.why.moved = timeline.unwrap_or_default();
        }
        (self.why.here, self.why.judgement) = (Some(entry.clone()), self.judgements.get(&node).cloned());
    }

    /// Handles a decision about a node's health.
    fn on_health(&mut self, agent: AgentId, node: NodeId, decision: &Decision, entry: &Entry) {
        let is_gone = matches!(decision, Decision::Confirmed(_) | Decision::Resigned(_) | Decision::Up(..));
        // A source that dies after the fourth step has nothing left to delete.
        if let Some(moving) =
            open(&mut self.moving).filter(|it| is_gone && it.from == node.0 && self.host != Some(node))
        {
            moving.end("done", entry.time);
        }
        let is_pending = self.recovery.as_ref().is_some_and(|it| it.to.is_none() && it.steps[1].1.is_some());
        if self.host != Some(node) || is_pending {
            return;
        }
        let Some(recovery) = self.recovery(agent, entry.time) else { return };
        recovery.timeline.push(entry.clone());
        match decision {
            Decision::Refuted(_) => recovery.end("refuted", entry.time),
            // A restart confirms the failure just as the timeout does.
            _ if is_gone => recovery.reach("confirm", entry.time),
            _ => recovery.reach("suspend", entry.time),
        }
    }

    fn on_placed(&mut self, (agent, node, role): (AgentId, NodeId, Role), mode: Option<MigrationMode>, entry: &Entry) {
        if role == Role::Target {
            let timeline = self.cause.take().into_iter().chain([entry.clone()]).collect();
            let begin = |from| Procedure::new(agent, from, mode.or(Some(MigrationMode::Live)), entry.time);
            self.moving = self.host.map(|from| Procedure { to: Some(node.0), timeline, ..begin(from) });
        } else if role == Role::Holder {
            open(&mut self.moving).into_iter().for_each(|moving| moving.end("lost", entry.time));
            let timeline = self.recovery(agent, entry.time).map(|recovery| {
                recovery.to = Some(node.0);
                recovery.reach("reassign", entry.time);
                recovery.timeline.push(entry.clone());
                recovery.timeline.clone()
            });
            self.arrive(node, entry, timeline);
        }
    }

    fn on_resumed(&mut self, node: NodeId, entry: &Entry) {
        // The source was suspect, but it had stopped serving already.
        self.recovery.take_if(|it| it.outcome.is_none());
        let begun = self.moving.as_ref().map(|it| it.timeline.clone()).unwrap_or_default();
        let choice = begun.last().unwrap_or(entry).clone();
        self.arrive(node, &choice, Some(begun.into_iter().chain([entry.clone()]).collect()));
    }
}

#[derive(Debug, Default)]
pub(crate) struct History {
    /// Log entries up to this time are omitted as startup noise, except for agent placements.
    start: u32,
    folded: usize,
    log: Vec<Entry>,
    leaders: [Option<NodeId>; 2],
    tracks: BTreeMap<AgentId, Track>,
}

impl History {
    pub fn new(start: u32) -> Self {
        Self { start, ..Self::default() }
    }

    pub fn unread(&self) -> usize {
        self.log.len()
    }

    pub fn take_log(&mut self) -> Vec<Entry> {
        core::mem::take(&mut self.log)
    }

    pub fn procedures(&self) -> impl Iterator<Item = &Procedure> {
        self.tracks.values().flat_map(|track| track.moving.iter().chain(&track.recovery))
    }

    pub fn placement_reasons(&self, agent: AgentId) -> Option<&PlacementReasons> {
        self.tracks.get(&agent).map(|track| &track.why)
    }

    /// Processes everything that has happened since the last call.
    pub fn follow(&mut self, live: &World) {
        let now = millis(live.sim.now);
        for (_, line) in live.sim.lines.iter().skip(self.folded) {
            let entry = entry(now, line);
            let is_news = match line {
                TimelineEntry::Decided(decision) => {
                    self.on_decision(decision, &entry, live);
                    now > self.start || matches!(decision, Decision::Placed { .. } | Decision::Pending(..))
                }
                TimelineEntry::Node(node, event) => self.on_event(*node, event, now) && now > self.start,
                TimelineEntry::Action(_) | TimelineEntry::Rejected(_) | TimelineEntry::NoLeader => true,
            };
            self.log.extend(is_news.then_some(entry));
        }
        self.folded = live.sim.lines.len();

        for (known, (group, name)) in self.leaders.iter_mut().zip([(Group::Cluster, "cluster"), (Group::Data, "data")])
        {
            let leader = live.leader(group);
            if let Some(node) = leader.filter(|_| leader != *known) {
                self.log.push(Entry { time: now, kind: "event", text: format!("{node} leads the {name} group") });
            }
            *known = leader;
        }
        for (agent, track) in &mut self.tracks {
            if let Some(recovery) = open(&mut track.recovery)
                && let Some(before) = recovery.serves_after
                && live.checker.borrow().latest(*agent).is_some_and(|(seq, _)| seq > before)
            {
                recovery.reach("resume", now);
                recovery.end("done", now);
                self.log.push(Entry { time: now, kind: "event", text: format!("{agent} accepts writes again") });
            }
        }
    }

    fn on_decision(&mut self, decision: &Decision, entry: &Entry, live: &World) {
        let mut on_health = |node: NodeId| {
            self.tracks.iter_mut().for_each(|(agent, track)| track.on_health(*agent, node, decision, entry));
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
                let track = self.tracks.entry(*agent).or_default();
                match choice {
                    PlacementReason::Scheduled(Some(explanation)) => {
                        drop(track.judgements.insert(*node, explanation.into()))
                    }
                    PlacementReason::Promoted(_) => {}
                    _ => drop(track.judgements.remove(node)),
                }
                let mode = live.cluster().agents.get(agent).and_then(|agent| Some(agent.moving?.mode));
                track.on_placed((*agent, *node, *role), mode, entry);
            }
            Decision::Pending(agent, explanation) => {
                let why = &mut self.tracks.entry(*agent).or_default().why;
                (why.here, why.judgement) = (Some(entry.clone()), explanation.as_ref().map(PlacementScores::from));
            }
            Decision::Resumed(node, agent, _) => self.tracks.entry(*agent).or_default().on_resumed(*node, entry),
            Decision::Aborted(agent, ..) => {
                self.moving(*agent).into_iter().for_each(|it| it.end("aborted", entry.time))
            }
            Decision::Reported(node, agent, CompletedStep::Cleaned(_)) => {
                self.moving(*agent)
                    .filter(|it| it.from == node.0)
                    .into_iter()
                    .for_each(|it| it.end("done", entry.time));
            }
            Decision::Ended(agent) => drop(self.tracks.remove(agent)),
            Decision::Rebalanced(agent, _) => self.tracks.entry(*agent).or_default().cause = Some(entry.clone()),
            Decision::Departed(node, _) => {
                let hosted = self.tracks.values_mut().filter(|track| track.host == Some(*node));
                hosted.for_each(|track| track.cause = Some(entry.clone()));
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
                self.moving(*agent).into_iter().for_each(|it| it.reach(&step.to_string(), now))
            }
            Event::Serving(agent, _, seq) => {
                let recovery = self.tracks.get_mut(agent).and_then(|track| open(&mut track.recovery));
                if let Some(recovery) = recovery.filter(|it| it.to == Some(node.0)) {
                    recovery.reach("recover", now);
                    recovery.serves_after = Some(*seq);
                }
            }
            Event::FoundDead | Event::Stranded | Event::Rejected(_) | Event::Fenced(..) => {}
        }
        true
    }

    fn moving(&mut self, agent: AgentId) -> Option<&mut Procedure> {
        open(&mut self.tracks.get_mut(&agent)?.moving)
    }
}

/// Converts a timeline line to a log entry, omitting a placement's scores.
fn entry(time: u32, line: &TimelineEntry) -> Entry {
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
