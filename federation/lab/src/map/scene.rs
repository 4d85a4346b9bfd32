//! The view model that the map draws. Nodes, zones and agents are identified by numbers starting at 1.

use quorumscope_core::types::{NodeId, Time};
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
    let settled = if scenario.script.founders.len() < 50 { 1_900 } else { 4_000 };
    scenario.questions.first().map_or(settled, |question| millis(question.at).min(settled))
}

fn verdicts(page: &quorumscope_lesson::Page) -> Vec<Vec<String>> {
    let choices = || (0..page.choices.len()).map(Some).chain([None]);
    choices().map(|answer| choices().map(|chosen| page.verdict(chosen, answer)).collect()).collect()
}

fn numbers(zones: &Zones) -> Vec<u32> {
    zones.iter().map(|zone| zone.0).collect()
}

impl<'a> Setup<'a> {
    pub(crate) fn of(scenario: &'a Scenario) -> Self {
        let questions = scenario.questions.iter().map(|it| Question {
            at: millis(it.at),
            by: it.choices.iter().map(|choice| millis(choice.by)).max().unwrap_or_default(),
            text: &it.page.text.text,
            ask: &it.page.question.text,
            choices: it.page.choices.iter().map(|choice| choice.statement.as_str()).collect(),
            why: &it.page.explanation.text,
            source: &it.page.source,
            verdicts: verdicts(&it.page),
        });
        Self {
            name: &scenario.name,
            about: &scenario.about,
            seed: scenario.script.seed.to_string(),
            start: start(scenario),
            shards: false,
            regions: scenario.regions.iter().map(numbers).collect(),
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
            let kind = match cluster.roster.members().get(&node).map(|it| it.applicant.profile.kind) {
                Some(NodeKind::Voter) => "voter",
                Some(NodeKind::Observer) | None => "observer",
                Some(NodeKind::Edge) => "edge",
            };
            Site { zone: zone.0, kind, room: capacity.cpu_milli / named::resources_for(1).cpu_milli }
        });
        Self {
            sites: sites.collect(),
            links: watches(live).map(|(watcher, watched, _)| (watcher.0, watched.0)).collect(),
            cuts: live.cuts.iter().map(numbers).collect(),
            alone: live.isolated_nodes().map(|node| node.0).collect(),
            topology: cluster.topology().into(),
        }
    }
}

impl<'a> Frame<'a> {
    pub(crate) fn of(player: &'a Player, history: &'a History) -> Self {
        let (live, scenario) = (&player.live, player.scenario());
        let met =
            player.expectations().map(|(it, met)| (met.is_some() || live.now() >= it.by).then_some(met.is_some()));
        Self {
            time: millis(live.now()),
            end: millis(scenario.end),
            over: false,
            hurried: history.procedures().any(|it| it.is_hurried(millis(live.now()))),
            layout: None,
            leaders: [Group::Cluster, Group::Data].map(|group| live.leader(group).map(|node| node.0)),
            nodes: nodes(live),
            agents: live
                .cluster()
                .agents
                .iter()
                .filter(|(_, it)| !it.ended)
                .map(|(id, it)| agent(live, *id, it))
                .collect(),
            procedures: history.procedures().collect(),
            log: Vec::new(),
            violation: live.violation().map(|it| (it.invariant.to_string(), it.detail.clone())),
            met: met.collect(),
            answers: (0..scenario.questions.len()).map(|it| player.answer(it).map(|(choice, _)| choice)).collect(),
        }
    }
}

/// Each running watcher, each node that it probes, and its φ for that node.
fn watches(live: &World) -> impl Iterator<Item = (NodeId, NodeId, Phi)> {
    (1..).map(NodeId).zip(&live.machines).flat_map(|(id, machine)| {
        let now = machine.host.now(live.sim.now).mono;
        let levels = machine.node().into_iter().flat_map(move |node| node.detector().levels(now));
        levels.map(move |(watched, phi)| (id, watched, phi))
    })
}

/// Builds the nodes' view models. Each watcher has its own φ; the map shows the leader's, or else the highest among the
/// watchers that are up and not partitioned from the leader.
fn nodes(live: &World) -> Vec<MapNode> {
    let (cluster, leader) = (live.cluster(), live.leader(Group::Cluster));
    let (now, machines) = (live.sim.now, || (1..).map(NodeId).zip(&live.machines));
    let index = |node: NodeId| (node.0 as usize).wrapping_sub(1);
    let is_heard = |node| cluster.is_up(node) && leader.is_none_or(|leader| !live.are_partitioned(node, leader));
    let counts: Vec<bool> = machines().map(|(id, machine)| now >= machine.paused.0 && is_heard(id)).collect();
    let mut levels: Vec<Option<(bool, Phi, NodeId)>> = vec![None; counts.len()];
    for (watcher, watched, phi) in watches(live).filter(|(watcher, ..)| counts.get(index(*watcher)) == Some(&true)) {
        if let Some(level) = levels.get_mut(index(watched)) {
            *level = (*level).max(Some((leader == Some(watcher), phi, watcher)));
        }
    }
    let nodes = machines().zip(levels).map(|((id, machine), level)| MapNode {
        status: Status::of(&cluster, id),
        power: match machine.node() {
            Some(_) if now < machine.paused.0 => "paused",
            Some(_) => "on",
            None => "off",
        },
        phi: level.map(|(_, phi, watcher)| (watcher.0, phi.0 / 100)),
        lease: machine.node().map_or(0, |node| millis(Time(0) + (node.lease_end() - machine.host.now(now).mono))),
    });
    nodes.collect()
}

fn agent(live: &World, id: AgentId, agent: &Agent) -> AgentView {
    let count = live
        .checker
        .borrow()
        .latest(id)
        .and_then(|(_, state)| Some(u64::from_le_bytes(state.get(b"count")?[..].try_into().ok()?)));
    AgentView {
        id: id.0,
        epoch: agent.epoch.0,
        count: count.unwrap_or(0),
        copies: agent.copies.iter().map(|(node, copy)| (node.0, copy.role.into())).collect(),
        writes: live.service(id, false),
        reads: live.service(id, true),
    }
}
