//! Twins: Byzantine scenarios from two copies of one node.
//!
//! Based on Bano et al., "Twins: BFT Systems Made Robust" (2021). One node runs as two honest copies with the same key.
//! A scenario chooses that node and a two-way partition for each of the first views. Then the network heals. The search
//! enumerates all scenarios, or samples them from a seed if there are too many. The protocol assigns leaders, so the
//! choice of the twin decides which views it leads.
//!
//! A twin sends only messages that the honest protocol could send. `adversary` covers forged certificates and invalid
//! new views.
//!
//! See `world` for the execution of one scenario.

mod world;

use quorumscope_core::protocols::hotstuff::{self, HotStuff};
use quorumscope_core::protocols::pbft::{self, Pbft};
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_core::rng::Rng;
use quorumscope_core::rules::{Rule, Switches};
use quorumscope_core::types::{NodeId, Term, TimeDelta};

use crate::keys::{Keys, Scheme};
use crate::protocols::ProtocolName;
use crate::sim::{CLUSTER, SimProtocol, signers_of};
use world::TwinCluster;

/// The cluster size. One of the nodes runs as two copies.
const NODE_COUNT: u32 = 4;

/// The view timeout of both protocols.
const VIEW_TIMEOUT: TimeDelta = TimeDelta::from_millis(100);

/// PBFT's retransmission interval.
const RETRANSMIT_INTERVAL: TimeDelta = TimeDelta::from_millis(20);

/// The RNG stream id for sampling scenarios.
const RNG_STREAM: u64 = 0x_7215;

/// The bounds of the enumeration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The number of views with a partition.
    pub views: u32,
    /// The maximum number of scenarios to run. If more exist, this many are sampled.
    pub scenarios: u64,
    /// The seed for sampling.
    pub seed: u64,
}

/// The twin, and the partition in each view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// The node that runs as two copies. Its second copy has the highest bit in `sides`.
    pub twin: NodeId,
    /// For each view, a bitmask of the node copies on the second side of the partition.
    pub sides: Vec<u32>,
}

/// The results of the enumeration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The number of scenarios within the bounds.
    pub total_scenarios: u64,
    /// The number of scenarios that ran.
    pub scenarios_run: u64,
    /// The number of scenarios that committed an entry.
    pub scenarios_with_commit: u64,
    /// The number of scenarios run up to the first one in which honest nodes disagreed or broke an invariant, and
    /// that scenario.
    pub first_violation: Option<(u64, Schedule)>,
}

/// Runs scenarios with the rules in `rules_off` disabled, until honest nodes disagree or no scenario is left.
/// Returns `None` for protocols other than PBFT and HotStuff.
#[must_use]
pub fn enumerate(protocol: ProtocolName, rules_off: &[Rule], bounds: Bounds) -> Option<Report> {
    let mut rules = Switches::all_on();
    for rule in rules_off {
        rules = rules.without(*rule);
    }
    let voters: Vec<NodeId> = (1..=NODE_COUNT).map(NodeId).collect();
    let signers = signers_of(Keys::new(bounds.seed, Scheme::Cheap));
    match protocol {
        ProtocolName::HotStuff => {
            let mut config = hotstuff::Config::new(CLUSTER, voters, signers, rules);
            config.settings.view_timeout = VIEW_TIMEOUT;
            config.settings.max_view_timeout = VIEW_TIMEOUT;
            config.settings.max_batch_requests = 1;
            Some(run_scenarios::<Epochs<HotStuff<Switches>>>(&config, Term(1), bounds))
        }
        ProtocolName::Pbft => {
            let settings = pbft::Settings {
                request_timeout: (VIEW_TIMEOUT, VIEW_TIMEOUT),
                retransmit: RETRANSMIT_INTERVAL,
                max_batch_requests: 1,
                ..pbft::Settings::new(CLUSTER, voters)
            };
            let config = pbft::Config::new(settings, rules, signers).ok()?;
            Some(run_scenarios::<Epochs<Pbft<Switches>>>(&config, Term(0), bounds))
        }
        ProtocolName::Raft | ProtocolName::Hybrid | ProtocolName::Paxos => None,
    }
}

/// The partitions of one view that leave a quorum on at least one side. Without a quorum, nothing happens in the view.
fn partitions_with_quorum(twin: NodeId, quorum: &ByzantineQuorum) -> Vec<u32> {
    let copies: Vec<NodeId> = quorum.voters().iter().copied().chain([twin]).collect();
    let has_quorum = |sides: u32, side: u32| {
        let members = copies.iter().enumerate().filter(|(copy, _)| side_of(sides, *copy) == side);
        let nodes: Vec<NodeId> = members.map(|(_, node)| *node).collect();
        quorum.is_quorum(nodes.into_iter())
    };
    // The sides are symmetric, so fix the first copy on the first side.
    (0..1_u32 << copies.len())
        .filter(|sides| side_of(*sides, 0) == 0)
        .filter(|sides| has_quorum(*sides, 0) || has_quorum(*sides, 1))
        .collect()
}

/// The side, 0 or 1, of the copy with this index in the partition `sides`.
fn side_of(sides: u32, copy: usize) -> u32 {
    (sides >> copy) & 1
}

fn run_scenarios<P: SimProtocol>(config: &P::Config, first_view: Term, bounds: Bounds) -> Report
where
    P::Config: Clone,
{
    let quorum = ByzantineQuorum::new(P::voters(config), false);
    let twins = quorum.voters().to_vec();
    let partitions_by_twin: Vec<Vec<u32>> = twins.iter().map(|twin| partitions_with_quorum(*twin, &quorum)).collect();
    let count_scenarios = |choices: &Vec<u32>| (choices.len() as u64).saturating_pow(bounds.views);
    let total_scenarios = partitions_by_twin.iter().map(count_scenarios).fold(0, u64::saturating_add);
    let mut report = Report { total_scenarios, ..Report::default() };
    let mut rng = Rng::new(bounds.seed, RNG_STREAM);
    while report.scenarios_run < total_scenarios.min(bounds.scenarios) {
        let number =
            if total_scenarios <= bounds.scenarios { report.scenarios_run } else { rng.below(total_scenarios) };
        let Some(schedule) = decode_schedule(number, &twins, &partitions_by_twin, bounds.views) else { break };
        report.scenarios_run += 1;
        let mut cluster: TwinCluster<P> = TwinCluster::new(config, &schedule, first_view);
        cluster.run();
        if cluster.has_committed() {
            report.scenarios_with_commit += 1;
        }
        if !cluster.honest_logs_agree() || !cluster.honest_nodes_are_intact() {
            report.first_violation = Some((report.scenarios_run, schedule));
            break;
        }
    }
    report
}

/// Decodes a scenario from its index. The scenarios of the first twin come first.
fn decode_schedule(mut number: u64, twins: &[NodeId], partitions_by_twin: &[Vec<u32>], views: u32) -> Option<Schedule> {
    for (twin, choices) in twins.iter().zip(partitions_by_twin) {
        let base = choices.len() as u64;
        let scenarios = base.saturating_pow(views);
        if number < scenarios {
            let mut sides = Vec::new();
            for _ in 0..views {
                sides.push(*choices.get(usize::try_from(number % base).ok()?)?);
                number /= base;
            }
            return Some(Schedule { twin: *twin, sides });
        }
        number -= scenarios;
    }
    None
}
