//! Hand-written scripts and the random script generator.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_federation::shard::{GroupId, Rule, SLOTS, Settings, ShardMap, Slot, Stage};

use super::{Action, Invariant, Script};
use crate::sim::{Disturbance, NodeSet, ScriptRng, Traffic, When};

/// The name of the example script: a range is split, and the node that drives the move of one half crashes.
pub const EXAMPLE: &str = "range-moves";

// The node numbers in a witness script.
const CLIENTS: u32 = 0;
const GLOBAL_NODE: u32 = 1;
const SOURCE_NODE: u32 = 2;
const TARGET_NODE: u32 = 3;

// A client's share of reads, in parts per million.
const WRITE_ONLY: u32 = 0;
const MOSTLY_WRITES: u32 = 200_000;
const HALF_READS: u32 = 500_000;
const READ_ONLY: u32 = 1_000_000;

/// Returns the example script, or the witness of the rule called `name`.
#[must_use]
pub fn named(name: &str) -> Option<Script> {
    if name == EXAMPLE {
        return Some(move_with_crash(1, NodeSet::of(&[1]), Stage::Install));
    }
    let (script, _) = witness(name.parse().ok()?);
    Some(script)
}

/// Returns a script that passes with all rules enabled, and the invariant that it violates if `rule` is disabled.
///
/// n1 hosts the global group, n2 the source and n3 the target. One client writes one key, whose range is moved.
#[must_use]
pub fn witness(rule: Rule) -> (Script, Invariant) {
    let slot = Slot::of_key("k0");
    let (from, to) = if ShardMap::new(2).group_of(slot) == GroupId::Shard(1) { (1, 2) } else { (2, 1) };
    let drop_messages = |from, to, duration_ms| {
        let from = NodeSet::of(&[from]);
        let to = NodeSet::of(&[to]);
        let duration = TimeDelta::from_millis(duration_ms);
        Action::Disturb(Disturbance { from, to, both_ways: false, traffic: Traffic::Any, delay: None, duration })
    };
    let (fault, invariant) = match rule {
        // The client does not learn of the move and contacts the source again with its stale map.
        Rule::CheckAtApply => ((at_ms(2_000), drop_messages(CLIENTS, SOURCE_NODE, 1_500)), Invariant::OneGroup),
        // The target installs the range, but its response to the mover is lost.
        Rule::ThawAfterRefuse => {
            ((during_stage(Stage::Install, 4_000), drop_messages(TARGET_NODE, GLOBAL_NODE, 7_000)), Invariant::OneGroup)
        }
        // The source executes a write, but its response to the client is lost.
        Rule::SessionsTravel => ((at_ms(2_000), drop_messages(SOURCE_NODE, CLIENTS, 1_500)), Invariant::AtMostOnce),
    };
    let groups = [GroupId::Global, GroupId::Shard(from), GroupId::Shard(to)];
    let script = Script {
        groups: groups.into_iter().zip((1..).map(|node| vec![NodeId(node)])).collect(),
        keys: 1,
        clients: vec![(None, WRITE_ONLY)],
        steps: vec![fault, (at_ms(2_500), Action::Move(slot, to))],
        ..fault_free(1, 2)
    };
    (script, invariant)
}

/// A fault-free script. Three nodes vote in the global group and in every shard. Two clients use sharded keys, one uses
/// global keys, and one uses the local keys of n3.
pub(super) fn fault_free(seed: u64, shard_count: u16) -> Script {
    let shared = (1..=shard_count).map(GroupId::Shard).chain([GroupId::Global]);
    let local = GroupId::Local(NodeId(3));
    Script {
        seed,
        settings: Settings::new(shard_count),
        groups: shared.map(|id| (id, (1..=3).map(NodeId).collect())).chain([(local, vec![NodeId(3)])]).collect(),
        latency: (TimeDelta::from_millis(1), TimeDelta::from_millis(5)),
        loss_ppm: 0,
        sync_latency: (TimeDelta(0), TimeDelta(0)),
        keys: 12,
        clients: vec![
            (None, WRITE_ONLY),
            (None, HALF_READS),
            (Some(GroupId::Global), HALF_READS),
            (Some(local), HALF_READS),
        ],
        has_conditional_writes: false,
        steps: Vec::new(),
    }
}

/// A split followed by a multi-chunk move, during which `nodes` crash at `stage`. n1 drives the move, n2 leads the
/// source, and n3 leads the target.
pub(super) fn move_with_crash(seed: u64, nodes: NodeSet, stage: Stage) -> Script {
    let slot = Slot(SLOTS / 8);
    let steps = vec![
        (at_ms(3_500), Action::Split(slot)),
        (at_ms(4_000), Action::Move(slot, 2)),
        (during_stage(stage, 6_000), Action::Crash(nodes, TimeDelta::from_millis(1_500))),
    ];
    Script { steps, ..small_chunks(seed, 2) }
}

/// A fault-free script with a chunk size so small that moving a range takes several chunks.
pub(crate) fn small_chunks(seed: u64, shard_count: u16) -> Script {
    Script { settings: Settings { chunk_bytes: 200, ..Settings::new(shard_count) }, ..fault_free(seed, shard_count) }
}

/// Generates a random script: two to four shards on three to five nodes, tight limits, and 12 to 24 faults and commands
/// within ten seconds, plus up to three disk stalls.
#[must_use]
pub fn heavy(seed: u64) -> Script {
    let mut rng = ScriptRng(Rng::new(seed, 4));
    let node_count = rng.pick([3, 3, 4, 5]);
    let shard_count = rng.number_between(2, 4);
    let mut script = fault_free(seed, shard_count as u16);
    for (_, voters) in script.groups.iter_mut().filter(|(id, _)| matches!(id, GroupId::Shard(_))) {
        let first = rng.number_between(1, node_count - 2);
        *voters = (first..first + rng.pick([3, 3, 3, 1])).map(NodeId).collect();
    }

    script.settings.chunk_bytes = rng.pick([1, 200, 4_096]);
    script.settings.group_bytes = rng.pick([500, 1 << 20, 1 << 20]);
    script.settings.sessions = rng.pick([3, 64, 64]);
    script.has_conditional_writes = Rng::new(seed, 0xCA5).below(2) == 0;
    script.clients.extend([(None, WRITE_ONLY), (None, MOSTLY_WRITES), (None, READ_ONLY)]);
    script.latency = (TimeDelta(200), rng.millis_between(1, 30));
    script.loss_ppm = rng.pick([0, 10_000, 50_000]);

    for _ in 0..12 + seed % 13 {
        let node = NodeId(rng.number_between(1, node_count));
        let slot = Slot(rng.number_between(0, SLOTS - 1));
        let duration = if rng.one_in(6) { rng.millis_between(5_000, 8_000) } else { rng.millis_between(20, 2_500) };
        let action = match rng.number_between(1, 20) {
            1..=3 => Action::Crash(NodeSet::of(&[node.0]), duration),
            4 => {
                // Crash the node and a random set of others. Bit 0 is for the clients.
                let random_nodes = rng.0.below(1 << node_count) << 1;
                Action::Crash(NodeSet(random_nodes | (1 << node.0)), duration)
            }
            5..=9 => {
                Action::Disturb(Disturbance { traffic: Traffic::Any, duration, ..rng.disturbance(node_count, node) })
            }
            10..=11 => Action::Split(slot),
            _ => Action::Move(slot, rng.number_between(1, shard_count) as u16),
        };
        let is_fault = matches!(action, Action::Crash(..) | Action::Disturb(_));
        let stage = if is_fault && rng.one_in(3) { Some(rng.pick(Stage::ALL)) } else { None };
        script.steps.push((When::new(Time(0) + rng.millis_between(1_000, 11_000), stage), action));
    }

    let mut rng = ScriptRng(Rng::new(seed, 12));
    script.sync_latency = rng.sync_latency();
    for _ in 0..rng.number_between(0, 3) {
        let when = When::At(Time(0) + rng.millis_between(1_000, 11_000));
        script.steps.push((when, Action::Stall(NodeId(rng.number_between(1, node_count)), rng.stall())));
    }
    script
}

pub(super) fn at_ms(ms: u64) -> When<Stage> {
    When::At(Time(ms * 1_000))
}

fn during_stage(stage: Stage, latest_ms: u64) -> When<Stage> {
    When::new(Time(latest_ms * 1_000), Some(stage))
}
