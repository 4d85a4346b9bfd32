//! A workload for benchmarking the scheduler. The caller measures the time.

use core::fmt::Display;

use quorumscope_core::crypto::PublicKey;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, WallTime};
use quorumscope_federation::cluster::{Agent, ClusterGroup, Command, Spec};
use quorumscope_federation::join::{Applicant, Genesis, Permissions};
use quorumscope_federation::rules::Rules;
use quorumscope_federation::scheduler::Demand;
use quorumscope_federation::types::{NodeKind, NodeProfile, ProcessId, Zone};
use quorumscope_federation_lab::agents::named::{counter_spec, resources_for};

const ZONE_COUNT: u32 = 3;
const NODE_SIZE_COUNT: u32 = 4;
const AGENT_SIZE_COUNT: u32 = 3;

/// The capacity of the smallest node, in agents of the smallest size. The other capacities are multiples of it.
const SMALLEST_CAPACITY: u32 = 16;

/// The seed and the stream are arbitrary, but fixed so that every run measures the same workload.
const RNG_SEED: u64 = 0;
const RNG_STREAM: u64 = 4;

/// The plot area within the chart, in pixels.
const PLOT_LEFT: f64 = 56.0;
const PLOT_TOP: f64 = 40.0;
const PLOT_WIDTH: f64 = 440.0;
const PLOT_HEIGHT: f64 = 240.0;
const PLOT_BOTTOM: f64 = PLOT_TOP + PLOT_HEIGHT;

/// The horizontal axis spans about 800 to 50,000 agents, in powers of ten.
const FIRST_AGENT_DECADE: f64 = 2.9;
const AGENT_DECADES: f64 = 1.8;

/// The vertical axis spans at least 1 to 100 ms, in powers of ten.
const DEFAULT_LOWEST_DECADE: f64 = 0.0;
const DEFAULT_HIGHEST_DECADE: f64 = 2.0;

/// Shorter times are plotted as this one, because zero has no logarithm.
const MIN_PLOTTED_MS: f64 = 0.001;

const TEXT_COLOUR: &str = "#444";

/// Nodes of four sizes in three zones, and agents of three sizes. Each agent prefers a zone and a node with its data.
#[derive(Clone, Debug)]
pub struct Workload {
    group: ClusterGroup,
    specs: Vec<Spec>,
}

impl Workload {
    /// Creates a cluster whose nodes are all up. Ten agents per node use about half of its capacity.
    #[must_use]
    pub fn new(nodes: u32, agents: u32) -> Self {
        let founder = |node: u32| {
            let profile = NodeProfile {
                zone: Zone(node % ZONE_COUNT),
                kind: NodeKind::Observer,
                capacity: resources_for(SMALLEST_CAPACITY * (1 + node % NODE_SIZE_COUNT)),
            };
            Applicant { node: NodeId(node), key: PublicKey([0; 32]), profile, permissions: Permissions::ALL }
        };
        let genesis = Genesis { nonce: 0, founders: (1..=nodes).map(founder).collect(), topology: None };
        let mut group = ClusterGroup::new(&genesis, Rules::default());
        for node in 1..=nodes {
            apply_next_entry(&mut group, Some(Command::Up(NodeId(node), ProcessId::default())));
        }

        let mut rng = Rng::new(RNG_SEED, RNG_STREAM);
        let mut random_below = |bound: u32| rng.below(bound.into()) as u32;
        let random_spec = |number| Spec {
            need: resources_for(1 + random_below(AGENT_SIZE_COUNT)),
            zone: Some(Zone(random_below(ZONE_COUNT))),
            data: vec![NodeId(1 + random_below(nodes))],
            ..counter_spec(number)
        };
        Self { group, specs: (0..agents).map(random_spec).collect() }
    }

    /// Places all agents using only the scheduler. Returns the number placed.
    #[must_use]
    pub fn schedule(&self) -> usize {
        let mut scheduler = self.group.state().build_scheduler(Rules::default());
        let mut placed = 0;
        for spec in &self.specs {
            let demand = Demand { need: spec.need, zone: spec.zone, data: &spec.data, ..Demand::default() };
            if let Some((node, _)) = scheduler.choose(&demand) {
                scheduler.reserve(node, spec.need);
                placed += 1;
            }
        }
        placed
    }

    /// Places all agents as a replica does: one `Spawn`, then further entries until the backlog is empty. Returns the
    /// number placed.
    pub fn spawn(&mut self) -> usize {
        apply_next_entry(&mut self.group, Some(Command::Spawn(core::mem::take(&mut self.specs))));
        while self.group.state().backlog {
            apply_next_entry(&mut self.group, None);
        }
        self.group.state().agents.values().filter_map(Agent::holder).count()
    }
}

/// Renders a log-log SVG chart. Each row has the number of agents and the milliseconds taken by the state machine and
/// by the scheduler alone.
#[must_use]
pub fn render_chart(rows: &[(u32, [f64; 2])]) -> String {
    const TITLE: &str = "Milliseconds to place all agents, with ten agents per node";

    // Extend the vertical axis to whole decades that contain every time.
    let log_time = |ms: f64| ms.max(MIN_PLOTTED_MS).log10();
    let log_times = || rows.iter().flat_map(|(_, times)| times).map(|ms| log_time(*ms));
    let lowest_decade = log_times().fold(DEFAULT_LOWEST_DECADE, f64::min).floor();
    let highest_decade = log_times().fold(DEFAULT_HIGHEST_DECADE, f64::max).ceil();
    let time_decades = highest_decade - lowest_decade;

    let x_for_agents = |agents: u32| {
        let decades_from_left = f64::from(agents).log10() - FIRST_AGENT_DECADE;
        PLOT_LEFT + PLOT_WIDTH * decades_from_left / AGENT_DECADES
    };
    let y_for_time = |ms: f64| {
        let decades_from_bottom = log_time(ms) - lowest_decade;
        PLOT_BOTTOM - PLOT_HEIGHT * decades_from_bottom / time_decades
    };

    // Draw the background, the title and the name of the horizontal axis.
    let mut elements = vec![
        format!(r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 520 340" role="img" aria-label="{TITLE}">"#),
        r#"<style>text{font:12px sans-serif}</style><rect width="520" height="340" fill="white"/>"#.into(),
        svg_text(PLOT_LEFT, PLOT_TOP - 12.0, "start", TEXT_COLOUR, &TITLE),
        svg_text(PLOT_LEFT + PLOT_WIDTH / 2.0, PLOT_BOTTOM + 38.0, "middle", TEXT_COLOUR, &"agents"),
    ];

    // Draw a labelled grid line for each decade of time, and a label for each number of agents.
    for decade in lowest_decade as i32..=highest_decade as i32 {
        let ms = 10_f64.powi(decade);
        let y = y_for_time(ms);
        elements.push(format!(r##"<path stroke="#ddd" d="M{PLOT_LEFT} {y:.1}h{PLOT_WIDTH}"/>"##));
        elements.push(svg_text(PLOT_LEFT - 6.0, y + 4.0, "end", TEXT_COLOUR, &ms));
    }
    for (agents, _) in rows {
        elements.push(svg_text(x_for_agents(*agents), PLOT_BOTTOM + 18.0, "middle", TEXT_COLOUR, agents));
    }

    // Draw each series as a line with dots, and name it in the legend.
    for (series, name, colour) in [(0, "in the state machine", "#b4451f"), (1, "scheduler alone", "#1f6fb4")] {
        let mut points = Vec::new();
        let mut dots = Vec::new();
        for (agents, times) in rows {
            let x = x_for_agents(*agents);
            let y = y_for_time(times[series]);
            points.push(format!("{x:.1},{y:.1}"));
            dots.push(format!(r#"<circle cx="{x:.1}" cy="{y:.1}" r="3.5" fill="{colour}"/>"#));
        }
        elements.push(format!(r#"<polyline fill="none" stroke="{colour}" points="{}"/>"#, points.join(" ")));
        elements.extend(dots);

        let legend_y = PLOT_TOP + 18.0 + 16.0 * series as f64;
        elements.push(svg_text(PLOT_LEFT + 10.0, legend_y, "start", colour, &name));
    }

    // Draw the frame around the plot area.
    let bounds = format!(r#"x="{PLOT_LEFT}" y="{PLOT_TOP}" width="{PLOT_WIDTH}" height="{PLOT_HEIGHT}""#);
    elements.push(format!(r##"<rect fill="none" stroke="#888" {bounds}/></svg>"##));
    elements.join("\n") + "\n"
}

fn svg_text(x: f64, y: f64, anchor: &str, fill: &str, content: &dyn Display) -> String {
    format!(r#"<text x="{x:.1}" y="{y:.1}" text-anchor="{anchor}" fill="{fill}">{content}</text>"#)
}

fn apply_next_entry(group: &mut ClusterGroup, command: Option<Command>) {
    // A rejection shows up in the number of placed agents.
    let _ = group.execute(group.state().index.next(), WallTime(0), command);
}

#[cfg(test)]
mod tests {
    #[test]
    fn schedule_and_spawn_place_every_agent() {
        let nodes = 110;
        let agents = 1_100;
        let mut workload = super::Workload::new(nodes, agents);
        assert_eq!(workload.schedule(), agents as usize);
        assert_eq!(workload.spawn(), agents as usize);
    }

    #[test]
    fn chart_uses_logarithmic_scale() {
        let chart = super::render_chart(&[(1_000, [10.0, 1.0]), (10_000, [100.0, 10.0])]);
        assert!(chart.contains("80.4,160.0 324.9,40.0") && chart.contains("80.4,280.0 324.9,160.0"), "{chart}");
    }
}
