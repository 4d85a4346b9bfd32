//! Generates requests and faults from a seed.
//!
//! Requests are generated before the run. The nemesis requests periods of random faults during the run. Their targets
//! are chosen when they begin, because most target the leader.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{Time, TimeDelta};
use quorumscope_lab::scenario::profile::FaultPlan;
use quorumscope_lab::scenario::{self as simulator, Groups, Selector, StepCommand, cuts_and_pauses};
use strum::IntoStaticStr;

use super::journal::{NodeIndex, Operation};
use super::network::partition_links;
use super::scenario::{Action, CrashMode, Scenario, Step};
use super::schedules::{Cluster, Instruction};

/// The RNG stream for requests.
const RNG_STREAM: u64 = 0x_6E57;

/// The number of keys.
pub(super) const KEY_COUNT: usize = 10;

/// The pause between two requests, for an average of 15 requests per second.
const THINK_TIME: (TimeDelta, TimeDelta) = (TimeDelta(1), TimeDelta(133_333));

/// The range of a run's latency.
const MIN_LATENCY_MS: u64 = 1;
const MAX_LATENCY_MS: u64 = 20;

/// The number of cuts in a period of random faults.
const CUTS_PER_PERIOD: u32 = 3;

/// The number of election times that a period allows for each cut.
const ELECTIONS_PER_CUT: u64 = 3;

/// The number of crashes in a period of random faults.
const CRASHES_PER_PERIOD: usize = 2;

/// The intensity of a run's faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum FaultLevel {
    /// Every message arrives, in order.
    None,
    /// Links are cut in one or both directions.
    Light,
    /// Links are cut, nodes are paused, and messages are lost or delayed.
    Heavy,
}

impl FaultLevel {
    /// All intensities.
    pub const ALL: [Self; 3] = [Self::None, Self::Light, Self::Heavy];

    /// The name used on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl Scenario {
    /// Generates the requests for a seed, without faults. Each written value is unique.
    #[must_use]
    pub fn generate(nodes: u32, seed: u64, until: Time) -> Self {
        let mut rng = Rng::new(seed, RNG_STREAM);
        let latency = TimeDelta::from_millis(MIN_LATENCY_MS + rng.below(MAX_LATENCY_MS - MIN_LATENCY_MS + 1));
        let mut steps = Vec::new();
        let mut last_written = [0; KEY_COUNT];
        let mut at = Time(0) + rng.duration(THINK_TIME);
        while at < until {
            let key = rng.below(KEY_COUNT as u64);
            let value = steps.len() as u64 + 1;
            let last_value = &mut last_written[key as usize];

            // Of five requests, two are reads, two are writes and one is a compare-and-set.
            let operation = match rng.below(5) {
                0 | 1 => Operation::Read { key },
                2 | 3 => Operation::Write { key, value },
                _ => Operation::Cas { key, from: *last_value, to: value },
            };
            if !matches!(operation, Operation::Read { .. }) {
                *last_value = value;
            }
            let node = NodeIndex(rng.below(nodes.into()) as u32);
            steps.push(Step { at, action: Action::Request(node, operation) });
            at = at + rng.duration(THINK_TIME);
        }
        Self { nodes, seed, until, latency, crashes: CrashMode::None, outage: Vec::new(), steps }
    }
}

/// A random fault that has not begun yet.
#[derive(Clone, Debug)]
pub(super) enum PlannedFault {
    /// A cut or pause from the simulator's generator, with its duration.
    Targeted(Box<simulator::Step>, TimeDelta),
    /// A fault that does not depend on the leader.
    Fixed(Action),
}

/// Generates one period of random faults.
pub(super) fn random_period(
    cluster: Cluster,
    faults: FaultLevel,
    crashes: CrashMode,
    rng: &mut Rng,
) -> Vec<Instruction> {
    let nodes = cluster.nodes as u32;
    let period_length = cluster.election_times(ELECTIONS_PER_CUT * u64::from(CUTS_PER_PERIOD));
    let mut planned = Vec::new();
    if faults != FaultLevel::None {
        let plan = FaultPlan {
            partitions: CUTS_PER_PERIOD - 1,
            one_way_cuts: 1,
            pauses: if faults == FaultLevel::Heavy { 1 } else { 0 },
            cut_time: (TimeDelta(cluster.election_time.0 / 2), cluster.election_times(ELECTIONS_PER_CUT)),
            at_leader_percent: 70,
            ..FaultPlan::default()
        };
        let steps = cuts_and_pauses(nodes, rng.bits(), &plan, Time(0), Time(period_length.0));
        let (step_pairs, _) = steps.as_chunks();
        for [begin, end] in step_pairs {
            planned.push((begin.at, PlannedFault::Targeted(Box::new(begin.clone()), end.at - begin.at)));
        }
    }

    if crashes != CrashMode::None {
        for _ in 0..CRASHES_PER_PERIOD {
            let crash = random_crash(cluster, rng);
            planned.push((Time(rng.below(period_length.0)), PlannedFault::Fixed(crash)));
        }
    }

    planned.sort_by_key(|(at, _)| *at);
    let mut instructions = Vec::new();
    let mut previous_time = Time(0);
    for (at, fault) in planned {
        instructions.extend([Instruction::Wait(at - previous_time), Instruction::Inject(fault)]);
        previous_time = at;
    }
    instructions.push(Instruction::Wait(Time(period_length.0) - previous_time));
    instructions
}

/// Generates a crash of one random node. Each other node crashes too with a probability of 1/4.
fn random_crash(cluster: Cluster, rng: &mut Rng) -> Action {
    let certain_victim = rng.below(cluster.nodes as u64) as u32;
    let mut nodes = Vec::new();
    for node in 0..cluster.nodes as u32 {
        if node == certain_victim || rng.below(4) == 0 {
            nodes.push(NodeIndex(node));
        }
    }
    let at_sync = rng.below(2) == 0;
    let duration = rng.duration((TimeDelta(1), cluster.election_times(2)));
    Action::Crash { nodes, at_sync, duration }
}

impl PlannedFault {
    /// Chooses the targets, given the current leader.
    pub(super) fn resolve(self, nodes: u32, leader: NodeIndex) -> Option<Action> {
        let (step, duration) = match self {
            Self::Targeted(step, duration) => (step, duration),
            Self::Fixed(action) => return Some(action),
        };
        match step.command.as_ref()? {
            StepCommand::Partition(Groups::Listed(groups)) => {
                let side = select_nodes(&step, groups.first()?, leader);
                Some(Action::Cut(partition_links(nodes, &side), duration))
            }
            StepCommand::Cut(direction) => {
                let side = select_nodes(&step, &[], leader);
                let is_outbound = direction.to == [Selector::Rest];
                let mut links = partition_links(nodes, &side);
                links.retain(|(from, _)| side.contains(from) == is_outbound);
                Some(Action::Cut(links, duration))
            }
            StepCommand::Pause(_) if select_nodes(&step, &[], leader) == [leader] => {
                Some(Action::Pause(vec![leader], duration))
            }
            // Nodes that resume together all time out at once and campaign in the same term.
            StepCommand::Pause(_) => Some(Action::Pause((0..nodes).map(NodeIndex).collect(), duration)),
            _ => None,
        }
    }
}

/// Returns the nodes that `step` binds, followed by those that `selectors` name.
fn select_nodes(step: &simulator::Step, selectors: &[Selector], leader: NodeIndex) -> Vec<NodeIndex> {
    let bound_selectors = step.bind.iter().map(|(_, selector)| selector);
    let mut nodes = Vec::new();
    for selector in bound_selectors.chain(selectors) {
        match selector {
            Selector::Node(node) => nodes.push(NodeIndex(node.0 - 1)),
            Selector::Foremost => nodes.push(leader),
            _ => {}
        }
    }
    nodes
}
