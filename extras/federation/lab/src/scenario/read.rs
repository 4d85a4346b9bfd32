//! Parses and validates scenario files. Every name and number is checked, and every error has a position.

use core::ops::RangeInclusive;

use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_federation::cluster::{MigrationMode, Spec};
use quorumscope_federation::node::MigrationStep;
use quorumscope_federation::topology::Topology;
use quorumscope_federation::types::{AgentId, Epoch, NodeKind, Zone};
use quorumscope_lesson::Lesson;
use serde::de::DeserializeOwned;
use toml::Spanned;

use super::file::{self, File, SpannedString};
use super::lesson;
use super::{Expectation, Fact, Location, MAX_BYTES, MAX_TIME, Scenario, ScenarioError, TICK};
use crate::agents::script::{Action, Invitation, LEADER, READ_ONLY, WRITE_ONLY, When, Zones};
use crate::agents::{Script, named};
use crate::sim::{FOREVER, Stall};

/// These limits keep a run small enough to render and fast enough to watch.
const MAX_NODES: u32 = 200;
const MAX_MESH: usize = 50;
const MAX_ZONES: u32 = 6;
const MAX_AGENTS: usize = 32;
const MAX_STEPS: usize = 10_000;
const MAX_VOTERS: u32 = 7;
const MAX_AGENTS_PER_NODE: u32 = 4;

/// The default voters and one host.
const MIN_NODES: u32 = 4;
const DEFAULT_NODES: u32 = 9;
const DEFAULT_ZONES: u32 = 3;
const DEFAULT_VOTERS: u32 = 3;
const DEFAULT_AGENTS_PER_NODE: u32 = 2;

/// If `until` is not set, a run continues for this long after its last step.
pub(super) const DEFAULT_TAIL: TimeDelta = TimeDelta::from_secs(10);

const TOPOLOGIES: [(&str, Topology); 3] =
    [("mesh", Topology::Mesh), ("hub-and-spoke", Topology::HubAndSpoke), ("gossip", Topology::Gossip)];
const KINDS: [(&str, NodeKind); 2] = [("observer", NodeKind::Observer), ("edge", NodeKind::Edge)];
const INVITATIONS: [(&str, Invitation); 5] = [
    ("valid", Invitation::Valid),
    ("stolen", Invitation::Stolen),
    ("expired", Invitation::Expired),
    ("forged", Invitation::Forged),
    ("foreign", Invitation::Foreign),
];
const MODES: [(&str, MigrationMode); 2] = [("live", MigrationMode::Live), ("stop-start", MigrationMode::StopStart)];

/// An error message with its byte offset in the file.
pub(super) struct ParseError(pub usize, pub String);

pub(super) type ParseResult<T> = Result<T, ParseError>;

pub(super) fn error_at<T>(value: &Spanned<T>, message: impl Into<String>) -> ParseError {
    ParseError(value.span().start, message.into())
}

impl Scenario {
    /// Parses and validates a scenario or lesson file.
    ///
    /// # Errors
    /// Returns the first error in the file, with its position.
    pub fn read(text: &str) -> Result<Self, ScenarioError> {
        let result = if Lesson::is_lesson(text) {
            lesson::read(text)
        } else {
            parse(text).and_then(|file| build_scenario(&file))
        };
        result.map_err(|error| locate_error(text, error))
    }
}

pub(super) fn locate_error(text: &str, ParseError(offset, message): ParseError) -> ScenarioError {
    let before = text.get(..offset).unwrap_or_default();
    let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
    ScenarioError { line: before.matches('\n').count() + 1, column, message }
}

pub(super) fn parse<T: DeserializeOwned>(text: &str) -> ParseResult<T> {
    if text.len() > MAX_BYTES {
        return Err(ParseError(0, format!("a scenario must not exceed {MAX_BYTES} bytes")));
    }
    if text.trim().is_empty() {
        return Err(ParseError(0, "the file is empty: start with a line such as nodes = 9".into()));
    }
    toml::from_str(text).map_err(|error| ParseError(error.span().map_or(0, |span| span.start), error.message().into()))
}

pub(super) fn build_scenario(file: &File) -> ParseResult<Scenario> {
    let mut script = match &file.script {
        Some(name) => named_script(file, name)?,
        None => cluster_script(file)?,
    };
    script.seed = file.seed.unwrap_or(script.seed);
    if let Some(name) = &file.topology {
        script.topology = Some(parse_keyword(name, &TOPOLOGIES)?);
        if script.topology == Some(Topology::Mesh) && script.founders.len() > MAX_MESH {
            return Err(error_at(name, format!("a mesh can have at most {MAX_MESH} nodes: choose another topology")));
        }
    }

    let start_steps = file.step.iter().filter(|step| step.get_ref().start.is_some());
    let new_agents = file.agent.iter().map(Spanned::span).chain(start_steps.map(Spanned::span));
    if let Some(span) = new_agents.clone().nth(MAX_AGENTS - script.agents.len()) {
        return Err(ParseError(span.start, format!("a scenario can have at most {MAX_AGENTS} agents")));
    }

    let zones = script.founders.iter().map(|(zone, _)| *zone).collect();
    let mut resolver =
        NameResolver { zones, regions: Vec::new(), agent_count: script.agents.len() + new_agents.count() };
    for region in &file.regions {
        resolver.add_region(region)?;
    }
    for agent in &file.agent {
        let number = script.agents.len() as u32 + 1;
        script.agents.push(resolver.parse_spec(number, agent.get_ref())?);
        script.clients.extend([WRITE_ONLY, READ_ONLY].map(|reads_ppm| (AgentId(number.into()), reads_ppm)));
    }

    for step in &file.step {
        let when = parse_trigger(step.get_ref())?;
        script.steps.extend(resolver.parse_actions(step)?.into_iter().map(|action| (when, action)));
        if step.get_ref().join.is_some() {
            // A new node joins the zone of the last one.
            if let Some(&zone) = resolver.zones.last() {
                resolver.zones.push(zone);
            }
            if resolver.zones.len() > MAX_NODES as usize {
                return Err(error_at(step, format!("a scenario can have at most {MAX_NODES} nodes")));
            }
        }
        if script.steps.len() > MAX_STEPS {
            return Err(error_at(
                step,
                format!("the steps affect more than {MAX_STEPS} nodes in total: remove some steps"),
            ));
        }
    }
    let expectations: Vec<_> =
        file.expect.iter().map(|expect| resolver.parse_expectation(expect)).collect::<ParseResult<_>>()?;

    let last_step = script.steps.iter().map(|(when, _)| when.latest()).max().unwrap_or_default();
    let requested_end = parse_optional(&file.until, parse_time)?.unwrap_or(last_step + DEFAULT_TAIL);
    let deadlines = expectations.iter().map(|expectation| expectation.by);
    let end = deadlines.fold(requested_end.max(last_step), Time::max).min(MAX_TIME);

    let parse_rule = |name: &SpannedString| name.get_ref().parse().map_err(|error| error_at(name, format!("{error}")));
    let disabled_rules = file.disabled_rules.iter().map(parse_rule).collect::<ParseResult<_>>()?;
    let name = file.name.clone();
    let about = file.about.clone();
    Ok(Scenario {
        name,
        about,
        script,
        regions: resolver.regions,
        disabled_rules,
        expectations,
        questions: Vec::new(),
        end,
    })
}

fn named_script(file: &File, name: &SpannedString) -> ParseResult<Script> {
    if let Some(size) =
        [&file.nodes, &file.zones, &file.voters, &file.edges, &file.agents_per_node].into_iter().flatten().next()
    {
        return Err(error_at(size, "`script` defines its own cluster: remove this key"));
    }
    let unknown = || error_at(name, format!("unknown script: expected a rule name, or {}", named::EXAMPLES.join(", ")));
    let script = named::script(name.get_ref()).ok_or_else(unknown)?;
    if !script.regions.is_empty() {
        return Err(error_at(name, "this script uses several clusters: run it with `quorumscope federation run`"));
    }
    if !script.routes.is_empty() {
        return Err(error_at(name, "this script uses agent messages: run it with `quorumscope federation run`"));
    }
    Ok(script)
}

/// Builds the cluster, assigning nodes to zones round-robin. The first nodes are voters and host no agents; the last
/// are edge nodes.
fn cluster_script(file: &File) -> ParseResult<Script> {
    let nodes = number_in_range(&file.nodes, DEFAULT_NODES, MIN_NODES..=MAX_NODES)?;
    let zones = number_in_range(&file.zones, DEFAULT_ZONES, 1..=MAX_ZONES.min(nodes))?;
    let voters = number_in_range(&file.voters, DEFAULT_VOTERS, 1..=MAX_VOTERS.min(nodes - 1))?;
    let edges = number_in_range(&file.edges, 0, 0..=nodes - voters)?;
    let agents_per_node = number_in_range(&file.agents_per_node, DEFAULT_AGENTS_PER_NODE, 1..=MAX_AGENTS_PER_NODE)?;
    let founder =
        |index| (Zone(index % zones + 1), named::resources_for(if index < voters { 0 } else { agents_per_node }));
    Ok(Script {
        founders: (0..nodes).map(founder).collect(),
        cluster_voters: (1..=voters).map(NodeId).collect(),
        data_voters: (1..=voters).map(NodeId).collect(),
        edges: (nodes - edges + 1..=nodes).map(NodeId).collect(),
        latency: (TimeDelta::from_millis(2), TimeDelta::from_millis(10)),
        agents: Vec::new(),
        clients: Vec::new(),
        has_directory: true,
        ..named::fault_free()
    })
}

pub(super) fn number_in_range(
    value: &Option<Spanned<u32>>,
    default: u32,
    range: RangeInclusive<u32>,
) -> ParseResult<u32> {
    match value {
        None => Ok(default),
        Some(number) if range.contains(number.get_ref()) => Ok(*number.get_ref()),
        Some(number) => Err(error_at(number, format!("expected a number from {} to {}", range.start(), range.end()))),
    }
}

pub(super) fn parse_keyword<T: Copy>(word: &SpannedString, choices: &[(impl AsRef<str>, T)]) -> ParseResult<T> {
    if let Some((_, value)) = choices.iter().find(|(name, _)| name.as_ref() == word.get_ref()) {
        return Ok(*value);
    }
    let names: Vec<&str> = choices.iter().map(|(name, _)| name.as_ref()).collect();
    Err(error_at(word, format!("expected one of: {}", names.join(", "))))
}

pub(super) fn parse_time(word: &SpannedString) -> ParseResult<Time> {
    if let Ok(span) = word.get_ref().trim_start_matches('+').parse::<TimeDelta>()
        && span.0.is_multiple_of(TICK.0)
        && (TICK.0..=MAX_TIME.0).contains(&span.0)
    {
        return Ok(Time(span.0));
    }
    Err(error_at(word, "expected a time from \"1ms\" to \"600s\", in whole milliseconds"))
}

fn parse_trigger(step: &file::Step) -> ParseResult<When> {
    let steps = MigrationStep::ALL.map(|step| (step.to_string(), step));
    Ok(When::new(parse_time(&step.at)?, parse_optional(&step.during, |during| parse_keyword(during, &steps))?))
}

pub(super) fn parse_optional<T>(
    word: &Option<SpannedString>,
    read: impl FnOnce(&SpannedString) -> ParseResult<T>,
) -> ParseResult<Option<T>> {
    word.as_ref().map(read).transpose()
}

/// Parses the extra sync latency of a stalled disk. `None` means that the disk hangs.
pub(super) fn parse_stall_delay(
    stall: &Option<SpannedString>,
    delay: &Option<SpannedString>,
) -> ParseResult<Option<TimeDelta>> {
    parse_optional(delay, |delay| match stall {
        Some(_) => Ok(TimeDelta(parse_time(delay)?.0)),
        None => Err(error_at(delay, "only `stall` takes a delay: remove this key")),
    })
}

/// Parses the number in a name such as `n4`. Returns `None` unless it is in `1..=count`.
pub(super) fn parse_numbered_name(word: &SpannedString, prefix: char, count: usize) -> Option<u32> {
    let number: u32 = word.get_ref().strip_prefix(prefix)?.parse().ok()?;
    if (1..=count).contains(&(number as usize)) { Some(number) } else { None }
}

/// Resolves the names in a file.
struct NameResolver {
    /// The zone of each node.
    zones: Vec<Zone>,
    regions: Vec<Zones>,
    agent_count: usize,
}

impl NameResolver {
    fn resolve_node(&self, word: &SpannedString) -> ParseResult<NodeId> {
        let count = self.zones.len();
        parse_numbered_name(word, 'n', count)
            .map(NodeId)
            .ok_or_else(|| error_at(word, format!("expected a node from n1 to n{count}")))
    }

    /// Resolves a node name, or `leader` for whichever node is leader when the step runs.
    fn resolve_node_or_leader(&self, word: &SpannedString) -> ParseResult<NodeId> {
        match word.get_ref().as_str() {
            "leader" => Ok(LEADER),
            _ => self
                .resolve_node(word)
                .map_err(|ParseError(offset, message)| ParseError(offset, message + ", or leader")),
        }
    }

    fn resolve_agent(&self, word: &SpannedString) -> ParseResult<AgentId> {
        let unknown =
            || error_at(word, format!("unknown agent: the scenario has {}, numbered from a1", self.agent_count));
        parse_numbered_name(word, 'a', self.agent_count).map(|number| AgentId(number.into())).ok_or_else(unknown)
    }

    fn resolve_zone(&self, word: &SpannedString) -> ParseResult<Zone> {
        let count = self.zones.iter().max().map_or(0, |zone| zone.0 as usize);
        parse_numbered_name(word, 'z', count)
            .map(Zone)
            .ok_or_else(|| error_at(word, format!("expected a zone from z1 to z{count}")))
    }

    /// Resolves a zone or region name to its zones.
    fn resolve_area(&self, word: &SpannedString) -> ParseResult<Zones> {
        if !word.get_ref().starts_with('r') {
            return Ok(Zones::of([self.resolve_zone(word)?]));
        }
        let region =
            parse_numbered_name(word, 'r', self.regions.len()).and_then(|number| self.regions.get(number as usize - 1));
        region.copied().ok_or_else(|| error_at(word, format!("unknown region: `regions` lists {}", self.regions.len())))
    }

    /// Resolves a node, zone or region name to its nodes.
    fn resolve_nodes(&self, word: &SpannedString) -> ParseResult<Vec<NodeId>> {
        if !is_area(word) {
            return Ok(vec![self.resolve_node(word)?]);
        }
        let area = self.resolve_area(word)?;
        Ok((1..).map(NodeId).zip(&self.zones).filter(|(_, zone)| area.contains(**zone)).map(|(id, _)| id).collect())
    }

    fn resolve_location(&self, word: &SpannedString) -> ParseResult<Location> {
        let name = word.get_ref().clone();
        Ok(Location { nodes: if name == "none" { Vec::new() } else { self.resolve_nodes(word)? }, name })
    }

    fn add_region(&mut self, region: &Spanned<Vec<SpannedString>>) -> ParseResult<()> {
        let zones =
            Zones::of(region.get_ref().iter().map(|zone| self.resolve_zone(zone)).collect::<ParseResult<Vec<_>>>()?);
        if zones.0 == 0 || self.regions.iter().any(|earlier_region| earlier_region.0 & zones.0 != 0) {
            return Err(error_at(region, "a region needs at least one zone, and a zone can be in only one region"));
        }
        self.regions.push(zones);
        Ok(())
    }

    fn parse_spec(&self, number: u32, agent: &file::Agent) -> ParseResult<Spec> {
        Ok(Spec {
            replicas: parse_replicas(&agent.replicas)?,
            zone: parse_optional(&agent.zone, |zone| self.resolve_zone(zone))?,
            kind: parse_optional(&agent.kind, |kind| parse_keyword(kind, &KINDS))?,
            data: parse_optional(&agent.data, |node| self.resolve_node(node))?.into_iter().collect(),
            related: parse_optional(&agent.beside, |agent| self.resolve_agent(agent))?.into_iter().collect(),
            ..named::counter_spec(number)
        })
    }

    fn parse_actions(&self, table: &Spanned<file::Step>) -> ParseResult<Vec<Action>> {
        let step = table.get_ref();
        let duration = parse_optional(&step.duration, parse_time)?.map(|time| TimeDelta(time.0));
        let per_node = |word: &SpannedString, action: &dyn Fn(NodeId) -> Action| -> ParseResult<Vec<Action>> {
            let nodes =
                if is_area(word) { self.resolve_nodes(word)? } else { vec![self.resolve_node_or_leader(word)?] };
            Ok(nodes.into_iter().map(action).collect())
        };
        let cut = |word: &SpannedString| {
            if is_area(word) {
                return Ok(vec![Action::Cut(self.resolve_area(word)?)]);
            }
            per_node(word, &|node| Action::Isolate(node, duration.unwrap_or(FOREVER)))
        };
        let pause = |word: &SpannedString| {
            let duration = duration.ok_or_else(|| error_at(word, "a pause needs a duration, such as for = \"2s\""))?;
            per_node(word, &|node| Action::Pause { node, duration, timers_first: false })
        };
        let delay = parse_stall_delay(&step.stall, &step.delay)?;
        let stall = |word: &SpannedString| {
            let duration = duration.ok_or_else(|| error_at(word, "a stall needs a duration, such as for = \"5s\""))?;
            per_node(word, &|node| Action::Stall(node, Stall { delay, duration }))
        };
        let migrate = |table: &file::Move| -> ParseResult<Vec<Action>> {
            let mode = parse_optional(&table.mode, |mode| parse_keyword(mode, &MODES))?.unwrap_or(MigrationMode::Live);
            let agent = self.resolve_agent(&table.agent)?;
            let target = parse_optional(&table.to, |node| self.resolve_node(node))?;
            Ok(vec![Action::Migrate(agent, target, mode)])
        };
        let start = |table: &file::Start| -> ParseResult<Vec<Action>> {
            let replicas = parse_replicas(&table.replicas)?;
            let zone = parse_optional(&table.zone, |zone| self.resolve_zone(zone))?;
            Ok(vec![Action::StartAgent { replicas, zone }])
        };

        let candidates = [
            parse_optional(&step.crash, |word| {
                per_node(word, &|node| Action::Crash(node, duration.unwrap_or(FOREVER)))
            })?,
            parse_optional(&step.restart, |word| {
                Ok(self.resolve_nodes(word)?.into_iter().map(Action::Restart).collect())
            })?,
            parse_optional(&step.pause, pause)?,
            parse_optional(&step.stall, stall)?,
            parse_optional(&step.cut, cut)?,
            if step.heal { Some(vec![Action::Heal]) } else { None },
            step.migrate.as_ref().map(migrate).transpose()?,
            step.start.as_ref().map(start).transpose()?,
            parse_optional(&step.end, |word| Ok(vec![Action::EndAgent(self.resolve_agent(word)?)]))?,
            parse_optional(&step.leave, |word| Ok(vec![Action::Leave(self.resolve_node_or_leader(word)?)]))?,
            parse_optional(&step.quarantine, |word| Ok(vec![Action::Quarantine(self.resolve_node_or_leader(word)?)]))?,
            parse_optional(&step.join, |word| Ok(vec![Action::Join(parse_keyword(word, &INVITATIONS)?)]))?,
            parse_optional(&step.promote, |word| Ok(vec![Action::Promote(self.resolve_node(word)?)]))?,
            parse_optional(&step.demote, |word| Ok(vec![Action::Demote(self.resolve_node_or_leader(word)?)]))?,
            parse_optional(&step.lose_disk, |word| Ok(vec![Action::LoseDisk(self.resolve_node_or_leader(word)?)]))?,
        ];

        let cuts_node = step.cut.as_ref().is_some_and(|word| !is_area(word));
        let takes_duration = step.crash.is_some() || step.pause.is_some() || step.stall.is_some() || cuts_node;
        if !takes_duration && let Some(duration) = &step.duration {
            return Err(error_at(
                duration,
                "only `crash`, `pause`, `stall` and a node's `cut` take a duration: remove `for`",
            ));
        }

        let mut candidates = candidates.into_iter().flatten();
        if let Some(actions) = candidates.next()
            && candidates.next().is_none()
        {
            return Ok(actions);
        }
        let faults = "crash, restart, pause, stall, lose-disk, cut, heal";
        let commands = "move, start, end, join, leave, quarantine, promote, demote";
        Err(error_at(table, format!("a step needs exactly one of: {faults}, {commands}")))
    }

    /// Parses an expectation. One with `at` must hold at that instant; one with `by` may be met from time zero on.
    fn parse_expectation(&self, table: &Spanned<file::Expect>) -> ParseResult<Expectation> {
        let expect = table.get_ref();
        let (from, by) = match (parse_optional(&expect.at, parse_time)?, parse_optional(&expect.by, parse_time)?) {
            (Some(at), None) => (at, at),
            (None, Some(by)) => (Time(0), by),
            (Some(_), Some(_)) | (None, None) => {
                return Err(error_at(table, "an expectation needs exactly one of `at` and `by`"));
            }
        };

        let mut facts = Vec::new();
        if expect.node.is_some() != expect.is.is_some() {
            return Err(error_at(table, "`node` and `is` must be used together"));
        }
        if let Some(node) = &expect.node
            && let Some(status) = expect.is
        {
            facts.push(Fact::Status(self.resolve_node(node)?, status));
        }

        let has_agent_fact =
            expect.on.is_some() || expect.epoch.is_some() || expect.writes.is_some() || expect.reads.is_some();
        if expect.agent.is_some() != has_agent_fact {
            return Err(error_at(table, "`agent` must be used together with `on`, `epoch`, `writes` or `reads`"));
        }
        if let Some(agent) = &expect.agent {
            let agent = self.resolve_agent(agent)?;
            if let Some(location) = &expect.on {
                facts.push(Fact::Holder(agent, self.resolve_location(location)?));
            }
            if let Some(epoch) = expect.epoch {
                facts.push(Fact::Epoch(agent, Epoch(epoch)));
            }
            if let Some(service) = expect.writes {
                facts.push(Fact::Writes(agent, service));
            }
            if let Some(service) = expect.reads {
                facts.push(Fact::Reads(agent, service));
            }
        }

        if let Some(location) = &expect.leader {
            facts.push(Fact::Leader(self.resolve_location(location)?));
        }
        if facts.is_empty() {
            return Err(error_at(table, "an expectation needs `node`, `agent` or `leader`"));
        }
        Ok(Expectation { from, by, facts })
    }
}

/// Whether a word names a zone or a region.
fn is_area(word: &SpannedString) -> bool {
    word.get_ref().starts_with(['z', 'r'])
}

fn parse_replicas(value: &Option<Spanned<u32>>) -> ParseResult<u8> {
    number_in_range(value, 1, 1..=3).map(|count| count as u8)
}
