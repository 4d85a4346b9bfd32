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
                zone: Zone(node % 3),
                kind: NodeKind::Observer,
                capacity: resources_for(16 + 16 * (node % 4)),
            };
            Applicant { node: NodeId(node), key: PublicKey([0; 32]), profile, permissions: Permissions::ALL }
        };
        let genesis = Genesis { nonce: 0, founders: (1..=nodes).map(founder).collect(), topology: None };
        let mut group = ClusterGroup::new(&genesis, Rules::default());
        let mut rng = Rng::new(0, 4);
        for node in 1..=nodes {
            apply(&mut group, Some(Command::Up(NodeId(node), ProcessId::default())));
        }

        let mut random_below = |bound: u32| rng.below(bound.into()) as u32;
        let spec = |number| Spec {
            need: resources_for(1 + random_below(3)),
            zone: Some(Zone(random_below(3))),
            data: vec![NodeId(1 + random_below(nodes))],
            ..counter_spec(number)
        };
        Self { group, specs: (0..agents).map(spec).collect() }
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
        apply(&mut self.group, Some(Command::Spawn(core::mem::take(&mut self.specs))));
        while self.group.state().backlog {
            apply(&mut self.group, None);
        }
        self.group.state().agents.values().filter_map(Agent::holder).count()
    }
}

/// Renders a log-log SVG chart. Each row has the number of agents and the milliseconds taken by the state machine and
/// by the scheduler alone.
#[must_use]
pub fn render_chart(rows: &[(u32, [f64; 2])]) -> String {
    const TITLE: &str = "Milliseconds to place all agents, with ten agents per node";
    let log_times = || rows.iter().flat_map(|(_, times)| times).map(|ms| ms.max(0.001).log10());
    let lowest_decade = log_times().fold(0.0, f64::min).floor();
    let highest_decade = log_times().fold(2.0, f64::max).ceil();
    let x = |agents: u32| 56.0 + 440.0 * (f64::from(agents).log10() - 2.9) / 1.8;
    let y = |ms: f64| 280.0 - 240.0 * (ms.max(0.001).log10() - lowest_decade) / (highest_decade - lowest_decade);
    let svg_text = |x: f64, y: f64, anchor: &str, fill: &str, content: &dyn Display| {
        format!(r#"<text x="{x:.1}" y="{y:.1}" text-anchor="{anchor}" fill="{fill}">{content}</text>"#)
    };

    let mut parts = vec![
        format!(r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 520 340" role="img" aria-label="{TITLE}">"#),
        r#"<style>text{font:12px sans-serif}</style><rect width="520" height="340" fill="white"/>"#.into(),
        svg_text(56.0, 28.0, "start", "#444", &TITLE),
        svg_text(276.0, 318.0, "middle", "#444", &"agents"),
    ];
    for ms in (lowest_decade as i32..=highest_decade as i32).map(|decade| 10_f64.powi(decade)) {
        parts.push(format!(r##"<path stroke="#ddd" d="M56 {:.1}h440"/>"##, y(ms)));
        parts.push(svg_text(50.0, y(ms) + 4.0, "end", "#444", &ms));
    }
    parts.extend(rows.iter().map(|(agents, _)| svg_text(x(*agents), 298.0, "middle", "#444", agents)));
    for (series, name, colour) in [(0, "in the state machine", "#b4451f"), (1, "scheduler alone", "#1f6fb4")] {
        let dots = || rows.iter().map(|(agents, times)| (x(*agents), y(times[series])));
        let points: Vec<String> = dots().map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
        parts.push(format!(r#"<polyline fill="none" stroke="{colour}" points="{}"/>"#, points.join(" ")));
        parts.extend(dots().map(|(x, y)| format!(r#"<circle cx="{x:.1}" cy="{y:.1}" r="3.5" fill="{colour}"/>"#)));
        parts.push(svg_text(66.0, 58.0 + 16.0 * series as f64, "start", colour, &name));
    }
    parts.push(r##"<rect fill="none" stroke="#888" x="56" y="40" width="440" height="240"/></svg>"##.into());
    parts.join("\n") + "\n"
}

fn apply(group: &mut ClusterGroup, command: Option<Command>) {
    // A rejection shows up in the number of placed agents.
    let _ = group.execute(group.state().index.next(), WallTime(0), command);
}

#[cfg(test)]
mod tests {
    #[test]
    fn schedule_and_spawn_place_every_agent() {
        let mut load = super::Workload::new(110, 1_100);
        assert_eq!((load.schedule(), load.spawn()), (1_100, 1_100));
    }

    #[test]
    fn chart_uses_logarithmic_scale() {
        let picture = super::render_chart(&[(1_000, [10.0, 1.0]), (10_000, [100.0, 10.0])]);
        assert!(picture.contains("80.4,160.0 324.9,40.0") && picture.contains("80.4,280.0 324.9,160.0"), "{picture}");
    }
}
