//! Generates requests and faults from a seed.
//!
//! Requests are generated before the run. The nemesis requests periods of random faults during the run. Their targets
//! are chosen when they begin, because most target the leader.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{Time, TimeDelta};
use quorumscope_lab::scenario::profile::FaultPlan;
use quorumscope_lab::scenario::{self as laboratory, Groups, Selector, StepCommand, cuts_and_pauses};
use strum::IntoStaticStr;

use super::journal::{NodeIndex, Operation};
use super::network::partition;
use super::scenario::{Action, CrashMode, Scenario, Step};
use super::schedules::{Cluster, Instruction};

/// The RNG stream for requests.
const RNG_STREAM: u64 = 0x_6E57;

/// The number of keys.
pub(super) const KEYS: usize = 10;

/// The pause between two requests, for an average of 15 requests per second.
const THINK_TIME: (TimeDelta, TimeDelta) = (TimeDelta(1), TimeDelta(133_333));

/// The range of a run's latency.
const LATENCY_MS: (u64, u64) = (1, 20);

/// The number of cuts in a period of random faults. Each has three election times.
const CUTS_PER_PERIOD: u32 = 3;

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
        let latency = TimeDelta::from_millis(LATENCY_MS.0 + rng.below(LATENCY_MS.1 - LATENCY_MS.0 + 1));
        let mut steps = Vec::new();
        let mut last_written = [0; KEYS];
        let mut at = Time(0) + rng.duration(THINK_TIME);
        while at < until {
            let (key, value) = (rng.below(KEYS as u64), steps.len() as u64 + 1);
            let last = &mut last_written[key as usize];
            let operation = match rng.below(5) {
                0 | 1 => Operation::Read { key },
                2 | 3 => Operation::Write { key, value },
                _ => Operation::Cas { key, from: *last, to: value },
            };
            if !matches!(operation, Operation::Read { .. }) {
                *last = value;
            }
            steps.push(Step { at, action: Action::Request(NodeIndex(rng.below(nodes.into()) as u32), operation) });
            at = at + rng.duration(THINK_TIME);
        }
        Self { nodes, seed, until, latency, crashes: CrashMode::None, outage: Vec::new(), steps }
    }
}

/// A random fault that has not begun yet.
#[derive(Clone, Debug)]
pub(super) enum PlannedFault {
    /// A cut or pause from the simulator's generator, with its duration.
    Targeted(Box<laboratory::Step>, TimeDelta),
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
    let length = cluster.elections(3 * u64::from(CUTS_PER_PERIOD));
    let mut planned = Vec::new();
    if faults != FaultLevel::None {
        let plan = FaultPlan {
            partitions: CUTS_PER_PERIOD - 1,
            one_way_cuts: 1,
            pauses: (faults == FaultLevel::Heavy).into(),
            cut_time: (TimeDelta(cluster.election.0 / 2), cluster.elections(3)),
            at_leader_percent: 70,
            ..FaultPlan::default()
        };
        for [begin, end] in cuts_and_pauses(nodes, rng.bits(), &plan, Time(0), Time(length.0)).as_chunks().0 {
            planned.push((begin.at, PlannedFault::Targeted(Box::new(begin.clone()), end.at - begin.at)));
        }
    }
    if crashes != CrashMode::None {
        for _ in 0..CRASHES_PER_PERIOD {
            let first = rng.below(nodes.into()) as u32;
            let crash = Action::Crash {
                nodes: (0..nodes).filter(|node| *node == first || rng.below(4) == 0).map(NodeIndex).collect(),
                at_sync: rng.below(2) == 0,
                lasts: rng.duration((TimeDelta(1), cluster.elections(2))),
            };
            planned.push((Time(rng.below(length.0)), PlannedFault::Fixed(crash)));
        }
    }
    planned.sort_by_key(|(at, _)| *at);
    let mut instructions = Vec::new();
    let mut previous = Time(0);
    for (at, fault) in planned {
        instructions.extend([Instruction::Wait(at - previous), Instruction::Inject(fault)]);
        previous = at;
    }
    instructions.push(Instruction::Wait(Time(length.0) - previous));
    instructions
}

impl PlannedFault {
    /// Chooses the targets, given the current leader.
    pub(super) fn resolve(self, nodes: u32, leader: NodeIndex) -> Option<Action> {
        let (step, lasts) = match self {
            Self::Targeted(step, lasts) => (step, lasts),
            Self::Fixed(action) => return Some(action),
        };
        let named = |selectors: &[Selector]| -> Vec<NodeIndex> {
            let bound = step.bind.iter().map(|(_, selector)| selector);
            let node = |selector: &Selector| match selector {
                Selector::Node(node) => Some(NodeIndex(node.0 - 1)),
                Selector::Foremost => Some(leader),
                _ => None,
            };
            bound.chain(selectors).filter_map(node).collect()
        };
        match step.command.as_ref()? {
            StepCommand::Partition(Groups::Listed(groups)) => {
                Some(Action::Cut(partition(nodes, &named(groups.first()?)), lasts))
            }
            StepCommand::Cut(direction) => {
                let side = named(&[]);
                let is_outbound = direction.to == [Selector::Rest];
                let mut links = partition(nodes, &side);
                links.retain(|(from, _)| side.contains(from) == is_outbound);
                Some(Action::Cut(links, lasts))
            }
            StepCommand::Pause(_) if named(&[]) == [leader] => Some(Action::Pause(vec![leader], lasts)),
            // Nodes that resume together all time out at once and campaign in the same term.
            StepCommand::Pause(_) => Some(Action::Pause((0..nodes).map(NodeIndex).collect(), lasts)),
            _ => None,
        }
    }
}
