//! The view model that the map draws. Nodes, zones and agents are identified by numbers starting at 1.

use quorumscope_core::types::{NodeId, Time};
use quorumscope_federation::agent::State;
use quorumscope_federation::cluster::Agent;
use quorumscope_federation::detector::Phi;
use quorumscope_federation::node::Group;
use quorumscope_federation::types::{AgentId, NodeKind};
use quorumscope_lesson::markup::plain;
use serde::Serialize;

use crate::agents::script::Zones;
use crate::agents::{ServiceLevel, World, named};
use crate::map::history::{Entry, History, Procedure};
use crate::map::millis;
use crate::scenario::{Player, Scenario, Status};

/// A `Phi` counts thousandths, and the map shows tenths.
const PHI_UNITS_PER_TENTH: u16 = 100;

/// The data that is constant during a run.
#[derive(Debug, Default, Serialize)]
pub struct Setup<'a> {
    pub(crate) name: &'a str,
    pub(crate) about: &'a str,
    /// A string, because JavaScript numbers have only 53 bits of precision.
    pub(crate) seed: String,
    /// The time in milliseconds at which the page starts to show the run.
    pub start: u32,
    /// Whether the run's frames are those of [`crate::map::shards`].
    #[serde(rename = "shards")]
    pub(crate) is_sharded: bool,
    pub(crate) regions: Vec<Vec<u32>>,
    #[serde(rename = "without")]
    pub(crate) disabled_rules: Vec<&'static str>,
    pub(crate) expectations: Vec<String>,
    pub(crate) questions: Vec<Question>,
}

/// A lesson page. The map shows its texts without their markup.
#[derive(Debug, Serialize)]
pub(crate) struct Question {
    #[serde(rename = "at")]
    asked_at_ms: u32,
    /// The last time at which a choice can come true.
    #[serde(rename = "by")]
    deadline_ms: u32,
    text: String,
    #[serde(rename = "ask")]
    prompt: String,
    choices: Vec<String>,
    #[serde(rename = "why")]
    explanation: String,
    source: String,
    /// The verdict texts, indexed by the correct answer and then by the prediction. The last index of each means
    /// "none".
    verdicts: Vec<Vec<String>>,
}

/// The nodes' locations and probe targets, which seldom change.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct Layout {
    sites: Vec<Site>,
    /// Pairs of watcher and watched node.
    links: Vec<(u32, u32)>,
    cuts: Vec<Vec<u32>>,
    /// The isolated nodes.
    #[serde(rename = "alone")]
    isolated_nodes: Vec<u32>,
    topology: &'static str,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Site {
    zone: u32,
    kind: &'static str,
    /// The number of copies that fit.
    #[serde(rename = "room")]
    capacity: u32,
}

/// The state of a run at one instant.
#[derive(Debug, Serialize)]
pub struct Frame<'a> {
    pub(crate) time: u32,
    /// The scenario's end time. The run continues past it.
    pub(crate) end: u32,
    #[serde(rename = "over")]
    pub(crate) is_over: bool,
    /// Whether a procedure is advancing too quickly to follow at normal speed.
    #[serde(rename = "hurried")]
    pub(crate) needs_slow_motion: bool,
    pub(crate) layout: Option<&'a Layout>,
    /// The leaders of the cluster group and of the data group.
    pub(crate) leaders: [Option<u32>; 2],
    pub(crate) nodes: Vec<MapNode>,
    pub(crate) agents: Vec<AgentView>,
    pub(crate) procedures: Vec<&'a Procedure>,
    pub(crate) log: Vec<Entry>,
    /// The violated invariant and the details.
    pub(crate) violation: Option<(String, String)>,
    /// For each expectation: whether it was met, once that is known.
    #[serde(rename = "met")]
    pub(crate) expectations_met: Vec<Option<bool>>,
    /// For each question: the choice that came true first.
    pub(crate) answers: Vec<Option<usize>>,
}

#[derive(Debug, Serialize)]
pub(crate) struct MapNode {
    pub status: Status,
    /// `on`, `paused` or `off`. The log does not know this.
    pub power: &'static str,
    /// The watcher, and its φ in tenths.
    pub phi: Option<(u32, u16)>,
    /// The remaining lease time in milliseconds.
    pub lease: u32,
}

#[derive(Debug, Serialize)]
pub(crate) struct AgentView {
    id: u64,
    epoch: u64,
    /// The counter's value in the data group.
    count: u64,
    /// The node and the role of each copy.
    copies: Vec<(u32, &'static str)>,
    writes: Option<ServiceLevel>,
    reads: Option<ServiceLevel>,
}

/// Returns a time by which the nodes are up and the agents are serving. Large clusters take longer.
pub(crate) fn start_time_ms(scenario: &Scenario) -> u32 {
    let settled_ms = if scenario.script.founders.len() < 50 { 1_900 } else { 4_000 };
    scenario.questions.first().map_or(settled_ms, |question| millis(question.at).min(settled_ms))
}

fn verdict_table(page: &quorumscope_lesson::Page) -> Vec<Vec<String>> {
    let choices = || (0..page.choices.len()).map(Some).chain([None]);
    choices().map(|answer| choices().map(|chosen| plain(&page.verdict(chosen, answer))).collect()).collect()
}

fn zone_numbers(zones: &Zones) -> Vec<u32> {
    zones.iter().map(|zone| zone.0).collect()
}

impl<'a> Setup<'a> {
    pub(crate) fn new(scenario: &'a Scenario) -> Self {
        let questions = scenario.questions.iter().map(|question| Question {
            asked_at_ms: millis(question.at),
            deadline_ms: question.choices.iter().map(|choice| millis(choice.by)).max().unwrap_or_default(),
            text: plain(&question.page.text.text),
            prompt: plain(&question.page.question.text),
            choices: question.page.choices.iter().map(|choice| plain(&choice.statement)).collect(),
            explanation: plain(&question.page.explanation.text),
            source: plain(&question.page.source.text),
            verdicts: verdict_table(&question.page),
        });
        Self {
            name: &scenario.name,
            about: &scenario.about,
            seed: scenario.script.seed.to_string(),
            start: start_time_ms(scenario),
            is_sharded: false,
            regions: scenario.regions.iter().map(zone_numbers).collect(),
            disabled_rules: scenario.disabled_rules.iter().map(|rule| rule.name()).collect(),
            expectations: scenario.expectations.iter().map(ToString::to_string).collect(),
            questions: questions.collect(),
        }
    }
}

impl Layout {
    pub(crate) fn new(world: &World) -> Self {
        let cluster = world.cluster();
        let sites = (1..=world.machines.len() as u32).map(NodeId).map(|node| {
            let (zone, capacity) = world.zone_and_capacity(node).unwrap_or_default();
            let kind = match cluster.roster.members().get(&node).map(|admission| admission.applicant.profile.kind) {
                Some(NodeKind::Voter) => "voter",
                Some(NodeKind::Observer) | None => "observer",
                Some(NodeKind::Edge) => "edge",
            };
            Site { zone: zone.0, kind, capacity: capacity.cpu_milli / named::resources_for(1).cpu_milli }
        });
        Self {
            sites: sites.collect(),
            links: probe_links(world).map(|(watcher, watched, _)| (watcher.0, watched.0)).collect(),
            cuts: world.cuts.iter().map(zone_numbers).collect(),
            isolated_nodes: world.isolated_nodes().map(|node| node.0).collect(),
            topology: cluster.topology().into(),
        }
    }
}

impl<'a> Frame<'a> {
    pub(crate) fn new(player: &'a Player, history: &'a History) -> Self {
        let world = &player.live;
        let scenario = player.scenario();
        let expectations_met = player.expectations().map(|(expectation, met_at)| match met_at {
            Some(_) => Some(true),
            None if world.now() >= expectation.by => Some(false),
            None => None,
        });
        let cluster = world.cluster();
        let live_agents = cluster.agents.iter().filter(|(_, agent)| !agent.ended);
        let agents = live_agents.map(|(id, agent)| agent_view(world, *id, agent)).collect();
        Self {
            time: millis(world.now()),
            end: millis(scenario.end),
            is_over: false,
            needs_slow_motion: history.procedures().any(|procedure| procedure.needs_slow_motion(millis(world.now()))),
            layout: None,
            leaders: [Group::Cluster, Group::Data].map(|group| world.leader(group).map(|node| node.0)),
            nodes: node_views(world),
            agents,
            procedures: history.procedures().collect(),
            log: Vec::new(),
            violation: world.violation().map(|violation| (violation.invariant.to_string(), violation.detail.clone())),
            expectations_met: expectations_met.collect(),
            answers: (0..scenario.questions.len())
                .map(|question| player.answer(question).map(|(choice, _)| choice))
                .collect(),
        }
    }
}

/// Each running watcher, each node that it probes, and its φ for that node.
fn probe_links(world: &World) -> impl Iterator<Item = (NodeId, NodeId, Phi)> {
    (1..).map(NodeId).zip(&world.machines).flat_map(|(id, machine)| {
        let now = machine.host.now(world.sim.now).mono;
        let levels = machine.node().into_iter().flat_map(move |node| node.detector().suspicion_levels(now));
        levels.map(move |(watched, phi)| (id, watched, phi))
    })
}

/// One watcher's suspicion of a node. The map shows the greatest, so the order of the fields matters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Suspicion {
    is_from_leader: bool,
    phi: Phi,
    watcher: NodeId,
}

/// Builds the nodes' view models. Each watcher has its own φ; the map shows the leader's, or else the highest among the
/// watchers that are up and not partitioned from the leader.
fn node_views(world: &World) -> Vec<MapNode> {
    let cluster = world.cluster();
    let leader = world.leader(Group::Cluster);
    let now = world.sim.now;
    let index_of = |node: NodeId| (node.0 as usize).wrapping_sub(1);

    let mut is_valid_watcher = Vec::new();
    for (id, machine) in (1..).map(NodeId).zip(&world.machines) {
        let reaches_leader = leader.is_none_or(|leader| !world.are_partitioned(id, leader));
        is_valid_watcher.push(now >= machine.paused_until && cluster.is_up(id) && reaches_leader);
    }

    let mut suspicions: Vec<Option<Suspicion>> = vec![None; world.machines.len()];
    for (watcher, watched, phi) in probe_links(world) {
        if is_valid_watcher[index_of(watcher)]
            && let Some(highest) = suspicions.get_mut(index_of(watched))
        {
            let suspicion = Suspicion { is_from_leader: leader == Some(watcher), phi, watcher };
            *highest = (*highest).max(Some(suspicion));
        }
    }

    let mut views = Vec::new();
    for ((id, machine), suspicion) in (1..).map(NodeId).zip(&world.machines).zip(suspicions) {
        let power = match machine.node() {
            Some(_) if now < machine.paused_until => "paused",
            Some(_) => "on",
            None => "off",
        };
        let lease = match machine.node() {
            Some(node) => millis(Time(0) + (node.lease_end() - machine.host.now(now).mono)),
            None => 0,
        };
        let phi = suspicion.map(|Suspicion { watcher, phi, .. }| (watcher.0, phi.0 / PHI_UNITS_PER_TENTH));
        views.push(MapNode { status: Status::of(&cluster, id), power, phi, lease });
    }
    views
}

fn agent_view(world: &World, id: AgentId, agent: &Agent) -> AgentView {
    let latest = world.checker.borrow().latest_record(id);
    let count = latest.and_then(|(_, state)| counter_value(&state));
    AgentView {
        id: id.0,
        epoch: agent.epoch.0,
        count: count.unwrap_or(0),
        copies: agent.copies.iter().map(|(node, copy)| (node.0, copy.role.into())).collect(),
        writes: world.service_level(id, false),
        reads: world.service_level(id, true),
    }
}

fn counter_value(state: &State) -> Option<u64> {
    let bytes = state.get(b"count")?;
    bytes[..].try_into().ok().map(u64::from_le_bytes)
}
