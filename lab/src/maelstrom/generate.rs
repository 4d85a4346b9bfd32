//! Generates requests and faults from a seed.
//!
//! Requests are generated before the run. Cuts and pauses are generated when the first request succeeds, because their
//! length scales with the time that this took. Their targets are chosen when they begin, because most target the
//! leader.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{Time, TimeDelta};
use strum::IntoStaticStr;

use super::journal::{NodeIndex, Operation};
use super::scenario::{Action, Scenario, Step};
use crate::scenario::profile::FaultPlan;
use crate::scenario::{self as laboratory, Groups, Selector, StepCommand, cuts_and_pauses};

/// The RNG stream for requests.
const RNG_STREAM: u64 = 0x_6E57;

/// The number of keys.
const KEYS: usize = 10;

/// The pause between two requests, for an average of 15 requests per second.
const THINK_TIME: (TimeDelta, TimeDelta) = (TimeDelta(1), TimeDelta(133_333));

/// The range of a run's latency.
const LATENCY_MS: (u64, u64) = (1, 20);

/// The time to the first successful request, clamped to this range, serves as an estimate of the election time.
const PACE: (TimeDelta, TimeDelta) = (TimeDelta::from_millis(200), TimeDelta::from_secs(3));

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
        Self { nodes, seed, until, latency, steps }
    }
}

/// A cut or pause whose targets have not been chosen yet.
#[derive(Clone, Debug)]
pub(super) struct PlannedFault {
    step: laboratory::Step,
    lasts: TimeDelta,
}

/// Generates the cuts and pauses of a run whose first request succeeded at `first_success`.
pub(super) fn plan_faults(scenario: &Scenario, faults: FaultLevel, first_success: Time) -> Vec<(Time, PlannedFault)> {
    let pace = first_success.0.clamp(PACE.0.0, PACE.1.0);
    let cuts = ((scenario.until - first_success).0 / (pace * 3)) as u32;
    if faults == FaultLevel::None || scenario.nodes == 1 {
        return Vec::new();
    }
    let plan = FaultPlan {
        partitions: cuts - cuts / 3,
        one_way_cuts: cuts / 3,
        pauses: if faults == FaultLevel::Heavy { cuts / 3 } else { 0 },
        cut_time: (TimeDelta(pace / 2), TimeDelta(pace * 3)),
        at_leader_percent: 70,
        ..FaultPlan::default()
    };
    let steps = cuts_and_pauses(scenario.nodes, scenario.seed, &plan, first_success + TimeDelta(1), scenario.until);
    let pairs = steps.as_chunks().0.iter();
    pairs.map(|[begin, end]| (begin.at, PlannedFault { step: begin.clone(), lasts: end.at - begin.at })).collect()
}

impl PlannedFault {
    /// Chooses the targets, given the current leader.
    pub(super) fn resolve(&self, nodes: u32, leader: NodeIndex) -> Option<Action> {
        let named = |selectors: &[Selector]| -> Vec<NodeIndex> {
            let bound = self.step.bind.iter().map(|(_, selector)| selector);
            let node = |selector: &Selector| match selector {
                Selector::Node(node) => Some(NodeIndex(node.0 - 1)),
                Selector::Foremost => Some(leader),
                _ => None,
            };
            bound.chain(selectors).filter_map(node).collect()
        };
        let cut = |is_cut: &dyn Fn(&NodeIndex, &NodeIndex) -> bool| {
            let links = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (NodeIndex(from), NodeIndex(to))));
            Action::Cut(links.filter(|(from, to)| is_cut(from, to)).collect(), self.lasts)
        };
        match self.step.command.as_ref()? {
            StepCommand::Partition(Groups::Listed(groups)) => {
                let side = named(groups.first()?);
                Some(cut(&|from, to| side.contains(from) != side.contains(to)))
            }
            StepCommand::Cut(links) => {
                let (side, is_mute) = (named(&[]), links.to == [Selector::Rest]);
                Some(cut(&|from, to| side.contains(from) == is_mute && side.contains(to) != is_mute))
            }
            StepCommand::Pause(_) if named(&[]) == [leader] => Some(Action::Pause(vec![leader], self.lasts)),
            // Nodes that resume together all time out at once and campaign in the same term.
            StepCommand::Pause(_) => Some(Action::Pause((0..nodes).map(NodeIndex).collect(), self.lasts)),
            _ => None,
        }
    }
}
