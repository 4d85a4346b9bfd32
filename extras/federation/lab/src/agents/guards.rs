//! Random faults and witness scripts that exercise the guards of a process.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_federation::types::AgentId;

use super::attacks::Forgery;
use super::check::Invariant;
use super::named::{
    FIRST_AGENT, GLOBAL_AGENT, ONLY_SOURCE, SOURCE, TARGET, VOTERS, drop_messages, millis, partition_source, step_at,
    three_regions, time_ms, with_steps,
};
use super::programs::with_upload;
use super::regions::{GLOBAL_LEVEL, other_level_id};
use super::script::{Action, DetectorAssertion, Script, WRITE_ONLY, When};
use crate::sim::{FOREVER, ScriptRng, Stall, Traffic};

const BYZANTINE: NodeId = NodeId(6);
/// A non-member: it has a certificate but has never joined.
const NON_MEMBER: NodeId = NodeId(63);

/// The share of reads among the requests of the added caller, in parts per million.
const CALLER_READS_PPM: u32 = 300_000;

/// A script, and the invariant that it violates if its rule is disabled.
type Witness = (Script, Invariant);

/// Adds disk latency, stalls and hangs, and a client that calls a voter. A quarter of the scripts also upload their
/// program, and a quarter have a non-member that forges packets.
pub(super) fn add_faults(mut script: Script) -> Script {
    let mut rng = ScriptRng(Rng::new(script.seed, 12));
    let node_count = script.founders.len() as u32;
    let (agent, _) = script.clients[0];
    let random_time = |rng: &mut ScriptRng| When::At(Time(0) + rng.millis_between(2_000, 14_000));

    script.sync_latency = rng.sync_latency();
    for _ in 0..rng.number_between(1, 4) {
        let highest_node = rng.pick([3, node_count]);
        let when = random_time(&mut rng);
        let node = NodeId(rng.number_between(1, highest_node));
        script.steps.push((when, Action::Stall(node, rng.stall())));
    }

    script.callers.push((agent, CALLER_READS_PPM));

    let forgery_count = rng.pick([0, 0, 0, 3]);
    for _ in 0..forgery_count {
        let node = NodeId(rng.number_between(1, node_count));
        let forgery = rng.pick([
            Forgery::Resign(node),
            Forgery::Leadership(node),
            Forgery::Receipt(node),
            Forgery::Call(agent),
            Forgery::Reply,
        ]);
        script.steps.push((random_time(&mut rng), Action::Forge(NON_MEMBER, forgery)));
    }
    if rng.one_in(4) { with_upload(script) } else { script }
}

/// A member forges the host's resignation, and the host does not learn of it.
pub(super) fn forged_resignation(forgery: fn(NodeId) -> Forgery) -> Witness {
    let steps =
        [partition_source(3_000..4_000, Traffic::Views), step_at(3_100, Action::Forge(BYZANTINE, forgery(SOURCE)))];
    (with_steps(steps), Invariant::OneReader)
}

/// A member forges the data group's response while the host is waiting for it.
pub(super) fn forged_response() -> Witness {
    (with_steps(while_writes_wait(BYZANTINE, Forgery::Receipt(SOURCE))), Invariant::ResponseIsRecorded)
}

pub(super) fn forged_verdict() -> Witness {
    // A leader accepts this verdict only after two lease periods.
    let steps = [
        step_at(2_000, Action::Quarantine(BYZANTINE)),
        step_at(6_000, Action::Forge(BYZANTINE, Forgery::FailureVerdict(SOURCE))),
    ];
    (
        Script { assertion: Some(DetectorAssertion::NeverSuspected(SOURCE)), ..with_steps(steps) },
        Invariant::NoFalseSuspicion,
    )
}

pub(super) fn forged_call() -> Witness {
    (with_steps([step_at(3_000, Action::Forge(BYZANTINE, Forgery::Call(FIRST_AGENT)))]), Invariant::Requested)
}

pub(super) fn forged_reply() -> Witness {
    let steps =
        while_writes_wait(BYZANTINE, Forgery::Reply).into_iter().chain([step_at(2_000, Action::Quarantine(BYZANTINE))]);
    (Script { callers: vec![(FIRST_AGENT, WRITE_ONLY)], ..with_steps(steps) }, Invariant::ResponseIsRecorded)
}

pub(super) fn lost_call() -> Witness {
    (
        Script {
            callers: vec![(FIRST_AGENT, WRITE_ONLY)],
            ..with_steps([drop_messages(3_000..3_400, VOTERS, ONLY_SOURCE, Traffic::Any)])
        },
        Invariant::Progress,
    )
}

pub(super) fn forged_announcement() -> Witness {
    let steps = [step_at(3_000, Action::Forge(BYZANTINE, Forgery::Announce(SOURCE))), step_at(12_000, Action::Heal)];
    (
        Script { assertion: Some(DetectorAssertion::NeverSuspected(SOURCE)), ..with_steps(steps) },
        Invariant::NoFalseSuspicion,
    )
}

/// n5 and n6 replace all founders, which then crash. The `restarting_nodes` restart without having seen an
/// announcement.
pub(super) fn founders_replaced(restarting_nodes: &[NodeId]) -> Witness {
    let promotions = [TARGET, NodeId(6)].map(|node| step_at(2_000, Action::Promote(node)));
    let demotions = (1..=3).map(|node| step_at(3_000 + 1_500 * u64::from(node), Action::Demote(NodeId(node))));
    let crashes = (1..=3).map(|node| step_at(10_000, Action::Crash(NodeId(node), FOREVER)));
    let restarts = restarting_nodes.iter().map(|node| step_at(10_100, Action::Crash(*node, millis(100))));
    (with_steps(promotions.into_iter().chain(demotions).chain(crashes).chain(restarts)), Invariant::Progress)
}

/// The disk of `node`, a voter of the data group, hangs.
pub(super) fn hung_disk(node: NodeId, down_at_ms: u64) -> Witness {
    let steps = [step_at(3_000, Action::Stall(node, Stall { delay: None, duration: TimeDelta::from_secs(8) }))];
    let data_voters = [2, 3, 4].map(NodeId).into();
    let assertion = Some(DetectorAssertion::Down(node, time_ms(down_at_ms)));
    (Script { data_voters, assertion, ..with_steps(steps) }, Invariant::HungDisk)
}

/// Requests arrive while the host is still compiling the program.
pub(super) fn first_upload() -> Witness {
    (with_upload(Script { clients: vec![(FIRST_AGENT, WRITE_ONLY)], ..with_steps([]) }), Invariant::SingleHistory)
}

pub(super) fn forged_fetch() -> Witness {
    let steps =
        [step_at(2_000, Action::Quarantine(BYZANTINE)), step_at(3_000, Action::Forge(BYZANTINE, Forgery::Fetch))];
    (with_upload(with_steps(steps)), Invariant::Programs)
}

pub(super) fn forged_program() -> Witness {
    (with_steps([step_at(3_000, Action::Forge(NodeId(1), Forgery::Program(SOURCE)))]), Invariant::Programs)
}

/// A node of the second region acquires the first region's agent.
pub(super) fn foreign_epoch() -> Witness {
    (
        three_regions([step_at(3_000, Action::Forge(second_region_host(), Forgery::Acquire(GLOBAL_AGENT)))]),
        Invariant::OneOwner,
    )
}

/// A node of the second region replies on behalf of the first region's agent.
pub(super) fn foreign_reply() -> Witness {
    let data_loss = drop_messages(3_000..4_000, &[1], VOTERS, Traffic::Data);
    let script = three_regions([data_loss, step_at(3_600, Action::Forge(second_region_host(), Forgery::Reply))]);
    (Script { callers: vec![(GLOBAL_AGENT, WRITE_ONLY)], ..script }, Invariant::ResponseIsRecorded)
}

/// The second gateway also assigns the first region's agent to the third region.
pub(super) fn foreign_list() -> Witness {
    let mut script = three_regions([]);
    script.regions[2].steps.push(step_at(3_000, Action::Forge(second_gateway(), Forgery::Mirror(GLOBAL_AGENT))));
    (script, Invariant::OneOwner)
}

pub(super) fn foreign_call() -> Witness {
    (
        in_first_region([step_at(3_000, Action::Forge(second_gateway(), Forgery::Call(AgentId(1))))]),
        Invariant::Requested,
    )
}

pub(super) fn foreign_response() -> Witness {
    (in_first_region(while_writes_wait(second_gateway(), Forgery::Receipt(SOURCE))), Invariant::ResponseIsRecorded)
}

/// Drops the host's records for a second, and injects the forged packet in the meantime.
fn while_writes_wait(byzantine: NodeId, forgery: Forgery) -> [(When, Action); 2] {
    [drop_messages(3_000..4_000, ONLY_SOURCE, VOTERS, Traffic::Data), step_at(3_600, Action::Forge(byzantine, forgery))]
}

fn in_first_region(steps: impl IntoIterator<Item = (When, Action)>) -> Script {
    let mut script = three_regions([]);
    script.regions[0].steps.extend(steps);
    script
}

fn second_region_host() -> NodeId {
    other_level_id(2, SOURCE)
}

fn second_gateway() -> NodeId {
    other_level_id(GLOBAL_LEVEL, NodeId(2))
}
