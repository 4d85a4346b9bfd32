//! The view model that the map draws. Nodes, zones and agents are identified by numbers starting at 1.

use quorumscope_core::types::{NodeId, Time};
use quorumscope_federation::agent::State;
use quorumscope_federation::cluster::Agent;
use quorumscope_federation::detector::Phi;
use quorumscope_federation::node::Group;
use quorumscope_federation::types::{AgentId, NodeKind};
use serde::Serialize;

use crate::agents::script::Zones;
use crate::agents::{ServiceLevel, World, named};
use crate::map::history::{Entry, History, Procedure};
use crate::map::millis;
use crate::scenario::{Player, Scenario, Status};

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
    pub(crate) shards: bool,
    pub(crate) regions: Vec<Vec<u32>>,
    pub(crate) without: Vec<&'static str>,
    pub(crate) expectations: Vec<String>,
    pub(crate) questions: Vec<Question<'a>>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Question<'a> {
    at: u32,
    /// The last time at which a choice can come true.
    by: u32,
    text: &'a str,
    ask: &'a str,
    choices: Vec<&'a str>,
    why: &'a str,
    source: &'a str,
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
    alone: Vec<u32>,
    topology: &'static str,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Site {
    zone: u32,
    kind: &'static str,
    /// The number of copies that fit.
    room: u32,
}

/// The state of a run at one instant.
#[derive(Debug, Serialize)]
pub struct Frame<'a> {
    pub(crate) time: u32,
    /// The scenario's end time. The run continues past it.
    pub(crate) end: u32,
    pub(crate) over: bool,
    /// Whether a procedure is advancing too quickly to follow at normal speed.
    pub(crate) hurried: bool,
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
    pub(crate) met: Vec<Option<bool>>,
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
pub(crate) fn start(scenario: &Scenario) -> u32 {
    let settled_ms = if scenario.script.founders.len() < 50 { 1_900 } else { 4_000 };
    scenario.questions.first().map_or(settled_ms, |question| millis(question.at).min(settled_ms))
}

fn verdicts(page: &quorumscope_lesson::Page) -> Vec<Vec<String>> {
    let choices = || (0..page.choices.len()).map(Some).chain([None]);
    choices().map(|answer| choices().map(|chosen| page.verdict(chosen, answer)).collect()).collect()
}

fn zone_numbers(zones: &Zones) -> Vec<u32> {
    zones.iter().map(|zone| zone.0).collect()
}

impl<'a> Setup<'a> {
    pub(crate) fn of(scenario: &'a Scenario) -> Self {
        let questions = scenario.questions.iter().map(|question| Question {
            at: millis(question.at),
            by: question.choices.iter().map(|choice| millis(choice.by)).max().unwrap_or_default(),
            text: &question.page.text.text,
            ask: &question.page.question.text,
            choices: question.page.choices.iter().map(|choice| choice.statement.as_str()).collect(),
            why: &question.page.explanation.text,
            source: &question.page.source,
            verdicts: verdicts(&question.page),
        });
        Self {
            name: &scenario.name,
            about: &scenario.about,
            seed: scenario.script.seed.to_string(),
            start: start(scenario),
            shards: false,
            regions: scenario.regions.iter().map(zone_numbers).collect(),
            without: scenario.without.iter().map(|rule| rule.name()).collect(),
            expectations: scenario.expectations.iter().map(ToString::to_string).collect(),
            questions: questions.collect(),
        }
    }
}

impl Layout {
    pub(crate) fn of(live: &World) -> Self {
        let cluster = live.cluster();
        let sites = (1..=live.machines.len() as u32).map(NodeId).map(|node| {
            let (zone, capacity) = live.site(node).unwrap_or_default();
            let kind = match cluster.roster.members().get(&node).map(|admission| admission.applicant.profile.kind) {
                Some(NodeKind::Voter) => "voter",
                Some(NodeKind::Observer) | None => "observer",
                Some(NodeKind::Edge) => "edge",
            };
            Site { zone: zone.0, kind, room: capacity.cpu_milli / named::resources_for(1).cpu_milli }
        });
        Self {
            sites: sites.collect(),
            links: watches(live).map(|(watcher, watched, _)| (watcher.0, watched.0)).collect(),
            cuts: live.cuts.iter().map(zone_numbers).collect(),
            alone: live.isolated_nodes().map(|node| node.0).collect(),
            topology: cluster.topology().into(),
        }
    }
}

impl<'a> Frame<'a> {
    pub(crate) fn of(player: &'a Player, history: &'a History) -> Self {
        let live = &player.live;
        let scenario = player.scenario();
        let met = player.expectations().map(|(expectation, met_at)| match met_at {
            Some(_) => Some(true),
            None if live.now() >= expectation.by => Some(false),
            None => None,
        });
        let cluster = live.cluster();
        let live_agents = cluster.agents.iter().filter(|(_, agent)| !agent.ended);
        let agents = live_agents.map(|(id, agent)| agent_view(live, *id, agent)).collect();
        Self {
            time: millis(live.now()),
            end: millis(scenario.end),
            over: false,
            hurried: history.procedures().any(|procedure| procedure.is_hurried(millis(live.now()))),
            layout: None,
            leaders: [Group::Cluster, Group::Data].map(|group| live.leader(group).map(|node| node.0)),
            nodes: node_views(live),
            agents,
            procedures: history.procedures().collect(),
            log: Vec::new(),
            violation: live.violation().map(|violation| (violation.invariant.to_string(), violation.detail.clone())),
            met: met.collect(),
            answers: (0..scenario.questions.len())
                .map(|question| player.answer(question).map(|(choice, _)| choice))
                .collect(),
        }
    }
}

/// Each running watcher, each node that it probes, and its φ for that node.
fn watches(live: &World) -> impl Iterator<Item = (NodeId, NodeId, Phi)> {
    (1..).map(NodeId).zip(&live.machines).flat_map(|(id, machine)| {
        let now = machine.host.now(live.sim.now).mono;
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
fn node_views(live: &World) -> Vec<MapNode> {
    let cluster = live.cluster();
    let leader = live.leader(Group::Cluster);
    let now = live.sim.now;
    let index_of = |node: NodeId| (node.0 as usize).wrapping_sub(1);

    let mut is_valid_watcher = Vec::new();
    for (id, machine) in (1..).map(NodeId).zip(&live.machines) {
        let reaches_leader = leader.is_none_or(|leader| !live.are_partitioned(id, leader));
        is_valid_watcher.push(now >= machine.paused_until && cluster.is_up(id) && reaches_leader);
    }

    let mut suspicions: Vec<Option<Suspicion>> = vec![None; live.machines.len()];
    for (watcher, watched, phi) in watches(live) {
        if is_valid_watcher[index_of(watcher)]
            && let Some(highest) = suspicions.get_mut(index_of(watched))
        {
            let suspicion = Suspicion { is_from_leader: leader == Some(watcher), phi, watcher };
            *highest = (*highest).max(Some(suspicion));
        }
    }

    let mut views = Vec::new();
    for ((id, machine), suspicion) in (1..).map(NodeId).zip(&live.machines).zip(suspicions) {
        let power = match machine.node() {
            Some(_) if now < machine.paused_until => "paused",
            Some(_) => "on",
            None => "off",
        };
        let lease = match machine.node() {
            Some(node) => millis(Time(0) + (node.lease_end() - machine.host.now(now).mono)),
            None => 0,
        };
        let phi = suspicion.map(|Suspicion { watcher, phi, .. }| (watcher.0, phi.0 / 100));
        views.push(MapNode { status: Status::of(&cluster, id), power, phi, lease });
    }
    views
}

fn agent_view(live: &World, id: AgentId, agent: &Agent) -> AgentView {
    let latest = live.checker.borrow().latest(id);
    let count = latest.and_then(|(_, state)| counter_value(&state));
    AgentView {
        id: id.0,
        epoch: agent.epoch.0,
        count: count.unwrap_or(0),
        copies: agent.copies.iter().map(|(node, copy)| (node.0, copy.role.into())).collect(),
        writes: live.service(id, false),
        reads: live.service(id, true),
    }
}

fn counter_value(state: &State) -> Option<u64> {
    let bytes = state.get(b"count")?;
    bytes[..].try_into().ok().map(u64::from_le_bytes)
}
