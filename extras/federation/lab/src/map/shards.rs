//! The view model that the map draws for shards. Slot ranges are half-open: `[start, end)`.

use quorumscope_core::types::{NodeId, TimeDelta};
use quorumscope_federation::shard::{GroupId, Range, RangeMove, ShardMap, Store};
use serde::Serialize;

use crate::map::history::Entry;
use crate::map::scene::Setup;
use crate::map::{Run, millis};
use crate::scenario::{MAX_TIME, ScenarioError, ShardScenario, TICK};
use crate::shards::{ActiveMove, Decision, TimelineEntry, World};
use crate::sim::{self, LiveRun, ReplicaHost};

/// By this time the groups have their preferred leaders and some keys.
const START_MS: u32 = 1_900;
/// A move that makes no progress for this long counts as waiting and is not shown in slow motion.
const SLOW_MOTION_TIME: TimeDelta = TimeDelta::from_millis(120);
/// A request that has been pending for this long counts as waiting.
const WAITING_THRESHOLD: TimeDelta = TimeDelta::from_millis(600);

/// One run of a scenario with the table `[shards]`.
pub struct Shards {
    scenario: ShardScenario,
    live: LiveRun<World>,
    log: Vec<Entry>,
}

/// The state of a run at one instant.
#[derive(Debug, Serialize)]
pub struct Frame {
    time: u32,
    end: u32,
    #[serde(rename = "over")]
    is_over: bool,
    #[serde(rename = "hurried")]
    needs_slow_motion: bool,
    pub(crate) log: Vec<Entry>,
    pub(crate) violation: Option<(String, String)>,
    /// Whether each of n1, n2, … is running.
    pub(crate) up: Vec<bool>,
    /// The shard map: each range with its group.
    pub(crate) ranges: Vec<([u32; 2], String)>,
    pub(crate) groups: Vec<GroupView>,
    /// The first move in progress, or else the latest one.
    pub(crate) moving: Option<MoveView>,
    /// The total number of clients and the number that are waiting.
    pub(crate) clients: [usize; 2],
}

#[derive(Debug, Serialize)]
pub(crate) struct GroupView {
    name: String,
    voters: Vec<u32>,
    leader: Option<u32>,
    /// The group's ranges, each `served`, `frozen` or `arriving`.
    pub parts: Vec<([u32; 2], &'static str)>,
    /// Name, slot and revision.
    keys: Vec<(String, u32, u64)>,
}

#[derive(Debug, Serialize)]
pub(crate) struct MoveView {
    range: [u32; 2],
    from: u16,
    to: u16,
    pub driver: u32,
    stage: &'static str,
    /// `done` or `rejected`, once the move has been removed from the shard map.
    pub outcome: Option<&'static str>,
}

impl GroupView {
    fn new(world: &World, id: GroupId, voters: &[NodeId], store: &Store) -> Self {
        let mut parts: Vec<_> = store.served_ranges().map(|range| (slot_bounds(range), "served")).collect();
        let (frozen_range, arriving_range) = store.ranges_in_transit();
        if let Some(range) = frozen_range {
            parts.push((slot_bounds(range), "frozen"));
        }
        if let Some(range) = arriving_range {
            parts.push((slot_bounds(range), "arriving"));
        }
        Self {
            name: id.to_string(),
            voters: voters.iter().map(|node| node.0).collect(),
            leader: sim::find_leader(world.hosts.values(), id).map(|node| node.0),
            parts,
            keys: store.keys.iter().map(|((slot, key), value)| (key.clone(), slot.0, value.revision)).collect(),
        }
    }
}

impl MoveView {
    fn new(active: &ActiveMove, outcome: Option<&'static str>) -> Self {
        let RangeMove { range, from, to, .. } = active.range_move;
        Self { range: slot_bounds(range), from, to, driver: active.driver.0, stage: active.stage.name(), outcome }
    }
}

fn slot_bounds(range: Range) -> [u32; 2] {
    [range.start.0, range.end.0]
}

impl Shards {
    /// Creates a run at time zero.
    ///
    /// # Errors
    /// Fails if `text` is not a valid shard scenario.
    pub fn new(text: &str) -> Result<Self, ScenarioError> {
        let scenario = ShardScenario::read(text)?;
        Ok(Self { live: LiveRun::new(World::new(&scenario.script)), scenario, log: Vec::new() })
    }

    /// Returns the data that is constant during the run.
    #[must_use]
    pub fn setup(&self) -> Setup<'_> {
        let ShardScenario { name, about, script, disabled_rules, .. } = &self.scenario;
        let seed = script.seed.to_string();
        let disabled_rules = disabled_rules.iter().map(|rule| rule.name()).collect();
        Setup { name, about, seed, start: START_MS, disabled_rules, is_sharded: true, ..Setup::default() }
    }

    /// Returns the current frame, with the new log entries.
    pub fn frame(&mut self) -> Frame {
        let live = &self.live;
        let script = &self.scenario.script;
        let checker = self.live.checker.borrow();
        let map = checker.group(GroupId::Global).and_then(|group| group.map());

        let moves_in_map = map.map(ShardMap::moves).unwrap_or_default();
        let ongoing_move = live
            .active_moves
            .values()
            .find(|active| moves_in_map.iter().any(|listed| listed.id == active.range_move.id));
        let moving = if let Some(active) = ongoing_move {
            Some(MoveView::new(active, None))
        } else if let Some(latest) = live.active_moves.values().next_back() {
            let outcome = if checker.installed_moves.contains(&latest.range_move.id) { "done" } else { "rejected" };
            Some(MoveView::new(latest, Some(outcome)))
        } else {
            None
        };

        let groups = script
            .groups
            .iter()
            .filter_map(|(id, voters)| Some(GroupView::new(live, *id, voters, &checker.group(*id)?.store)));
        let waiting_clients = live.clients().filter(|client| {
            client.invoked_at().is_some_and(|invoked_at| invoked_at + WAITING_THRESHOLD <= live.now())
        });
        Frame {
            time: self.now(),
            end: millis(self.scenario.end),
            is_over: self.is_over(),
            needs_slow_motion: ongoing_move.is_some_and(|active| live.now() < active.since + SLOW_MOTION_TIME),
            violation: live.violation().map(|violation| (violation.invariant.to_string(), violation.detail.clone())),
            up: (1..=script.node_count())
                .map(|node| live.hosts.get(&NodeId(node)).is_some_and(ReplicaHost::is_up))
                .collect(),
            ranges: map
                .iter()
                .flat_map(|map| map.ranges())
                .map(|(range, id)| (slot_bounds(range), id.to_string()))
                .collect(),
            groups: groups.collect(),
            moving,
            clients: [script.clients.len(), waiting_clients.count()],
            log: core::mem::take(&mut self.log),
        }
    }
}

impl Run for Shards {
    fn now(&self) -> u32 {
        millis(self.live.now())
    }

    fn is_over(&self) -> bool {
        self.live.violation().is_some() || self.live.now() >= MAX_TIME
    }

    fn tick(&mut self) {
        let old_line_count = self.live.sim.timeline.len();
        self.live.run_until(self.live.now() + TICK);
        for (_, entry) in &self.live.sim.timeline[old_line_count..] {
            let (kind, text) = match entry {
                TimelineEntry::Action(action) => ("action", format!("{action:#}")),
                TimelineEntry::MoverStarted(node, move_id) => ("event", format!("{node} coordinates {move_id}")),
                TimelineEntry::Decided(group, decision) => {
                    let kind = if matches!(decision, Decision::CommandRejected(_)) { "rejection" } else { "decision" };
                    let group_name =
                        if *group == GroupId::Global { "the global group".into() } else { group.to_string() };
                    (kind, format!("{group_name} {decision}"))
                }
            };
            self.log.push(Entry { time: self.now(), kind, text });
        }
    }

    fn unread_count(&self) -> usize {
        self.log.len()
    }

    fn extend(&mut self, text: &str) -> Result<(), ScenarioError> {
        let extended_scenario = ShardScenario::read(text)?;
        self.live.extend(&extended_scenario.script.steps);
        self.scenario = extended_scenario;
        Ok(())
    }
}
