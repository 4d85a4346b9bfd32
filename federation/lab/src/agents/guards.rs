//! Random faults and witness scripts that exercise the guards of a process.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_federation::types::AgentId;

use super::attacks::Forgery;
use super::check::Invariant;
use super::named::{AGENT, GLOBAL, SOURCE, TARGET, VOTERS, at, cut, lose, millis, three_regions, time, with_steps};
use super::programs::with_upload;
use super::regions::other_level_id;
use super::script::{Action, DetectorAssertion, Script, WRITE_ONLY, When};
use crate::sim::{FOREVER, ScriptRng, Stall, Traffic};

const BYZANTINE: NodeId = NodeId(6);
/// A non-member: it has a certificate but has never joined.
const NON_MEMBER: NodeId = NodeId(63);

type Witness = (Script, Invariant);

/// Adds disk latency, stalls and hangs, and a client that calls a voter. A quarter of the scripts also upload their
/// program, and a quarter have a non-member that forges packets.
pub(super) fn add_faults(mut script: Script) -> Script {
    let mut rng = ScriptRng(Rng::new(script.seed, 12));
    let nodes = script.founders.len() as u32;
    let (agent, _) = script.clients[0];
    let random_time = |rng: &mut ScriptRng| When::At(Time(0) + rng.millis(2_000, 14_000));
    script.sync = rng.sync();
    for _ in 0..rng.number(1, 4) {
        let highest = rng.pick([3, nodes]);
        script.steps.push((random_time(&mut rng), Action::Stall(NodeId(rng.number(1, highest)), rng.stall())));
    }
    script.callers.push((agent, 300_000));
    let forgery_count = rng.pick([0, 0, 0, 3]);
    for _ in 0..forgery_count {
        let node = NodeId(rng.number(1, nodes));
        let forgery = rng.pick([
            Forgery::Resign(node),
            Forgery::Lead(node),
            Forgery::Accept(node),
            Forgery::Call(agent),
            Forgery::Reply,
        ]);
        script.steps.push((random_time(&mut rng), Action::Lie(NON_MEMBER, forgery)));
    }
    if rng.one_in(4) { with_upload(script) } else { script }
}

/// A member forges the host's resignation, and the host does not learn of it.
pub(super) fn resignation(forgery: fn(NodeId) -> Forgery) -> Witness {
    (
        with_steps([cut(3_000, Traffic::Views, 1_000), at(3_100, Action::Lie(BYZANTINE, forgery(SOURCE)))]),
        Invariant::OneReader,
    )
}

/// A member forges the data group's response while the host is waiting for it.
pub(super) fn forged_response() -> Witness {
    (with_steps(while_writes_wait(BYZANTINE, Forgery::Accept(SOURCE))), Invariant::AnswerIsRecorded)
}

pub(super) fn forged_verdict() -> Witness {
    // A leader accepts this verdict only after two lease periods.
    let steps = [at(2_000, Action::Quarantine(BYZANTINE)), at(6_000, Action::Lie(BYZANTINE, Forgery::Rumour(SOURCE)))];
    (Script { assertion: Some(DetectorAssertion::Unsuspected(SOURCE)), ..with_steps(steps) }, Invariant::Steady)
}

pub(super) fn forged_call() -> Witness {
    (with_steps([at(3_000, Action::Lie(BYZANTINE, Forgery::Call(AGENT)))]), Invariant::Requested)
}

pub(super) fn forged_reply() -> Witness {
    let steps =
        while_writes_wait(BYZANTINE, Forgery::Reply).into_iter().chain([at(2_000, Action::Quarantine(BYZANTINE))]);
    (Script { callers: vec![(AGENT, WRITE_ONLY)], ..with_steps(steps) }, Invariant::AnswerIsRecorded)
}

pub(super) fn lost_call() -> Witness {
    (
        Script { callers: vec![(AGENT, WRITE_ONLY)], ..with_steps([lose(3_000, VOTERS, &[4], Traffic::Any, 400)]) },
        Invariant::Progress,
    )
}

pub(super) fn forged_announcement() -> Witness {
    let steps = [at(3_000, Action::Lie(BYZANTINE, Forgery::Announce(SOURCE))), at(12_000, Action::Heal)];
    (Script { assertion: Some(DetectorAssertion::Unsuspected(SOURCE)), ..with_steps(steps) }, Invariant::Steady)
}

/// n5 and n6 replace all founders, which then crash. The `restarting` nodes restart without having seen an
/// announcement.
pub(super) fn founders_gone(restarting: &[NodeId]) -> Witness {
    let promotions = [TARGET, NodeId(6)].map(|node| at(2_000, Action::Promote(node)));
    let demotions = (1..=3).map(|node| at(3_000 + 1_500 * u64::from(node), Action::Demote(NodeId(node))));
    let crashes = (1..=3).map(|node| at(10_000, Action::Crash(NodeId(node), FOREVER)));
    let restarts = restarting.iter().map(|node| at(10_100, Action::Crash(*node, millis(100))));
    (with_steps(promotions.into_iter().chain(demotions).chain(crashes).chain(restarts)), Invariant::Progress)
}

/// The disk of `node`, a voter of the data group, hangs.
pub(super) fn hung_disk(node: NodeId, down_at_ms: u64) -> Witness {
    let steps = [at(3_000, Action::Stall(node, Stall { delay: None, duration: TimeDelta::from_secs(8) }))];
    let data_voters = [2, 3, 4].map(NodeId).into();
    let assertion = Some(DetectorAssertion::Down(node, time(down_at_ms)));
    (Script { data_voters, assertion, ..with_steps(steps) }, Invariant::HungDisk)
}

/// Requests arrive while the host is still compiling the program.
pub(super) fn first_upload() -> Witness {
    (with_upload(Script { clients: vec![(AGENT, WRITE_ONLY)], ..with_steps([]) }), Invariant::OneChain)
}

pub(super) fn forged_fetch() -> Witness {
    let steps = [at(2_000, Action::Quarantine(BYZANTINE)), at(3_000, Action::Lie(BYZANTINE, Forgery::Fetch))];
    (with_upload(with_steps(steps)), Invariant::Programs)
}

pub(super) fn forged_program() -> Witness {
    (with_steps([at(3_000, Action::Lie(NodeId(1), Forgery::Program(SOURCE)))]), Invariant::Programs)
}

/// A node of the second region acquires the first region's agent.
pub(super) fn foreign_epoch() -> Witness {
    (three_regions([at(3_000, Action::Lie(other_level_id(2, SOURCE), Forgery::Acquire(GLOBAL)))]), Invariant::OneOwner)
}

/// A node of the second region replies on behalf of the first region's agent.
pub(super) fn foreign_reply() -> Witness {
    let data_loss = lose(3_000, &[1], VOTERS, Traffic::Data, 1_000);
    let script = three_regions([data_loss, at(3_600, Action::Lie(other_level_id(2, SOURCE), Forgery::Reply))]);
    (Script { callers: vec![(GLOBAL, WRITE_ONLY)], ..script }, Invariant::AnswerIsRecorded)
}

/// The second gateway also assigns the first region's agent to the third region.
pub(super) fn foreign_list() -> Witness {
    let mut script = three_regions([]);
    script.regions[2].steps.push(at(3_000, Action::Lie(second_gateway(), Forgery::Mirror(GLOBAL))));
    (script, Invariant::OneOwner)
}

pub(super) fn foreign_call() -> Witness {
    (in_first_region([at(3_000, Action::Lie(second_gateway(), Forgery::Call(AgentId(1))))]), Invariant::Requested)
}

pub(super) fn foreign_response() -> Witness {
    (in_first_region(while_writes_wait(second_gateway(), Forgery::Accept(SOURCE))), Invariant::AnswerIsRecorded)
}

/// Drops the host's records for a second, and injects the forged packet in the meantime.
fn while_writes_wait(byzantine: NodeId, forgery: Forgery) -> [(When, Action); 2] {
    [lose(3_000, &[4], VOTERS, Traffic::Data, 1_000), at(3_600, Action::Lie(byzantine, forgery))]
}

fn in_first_region(steps: impl IntoIterator<Item = (When, Action)>) -> Script {
    let mut script = three_regions([]);
    script.regions[0].steps.extend(steps);
    script
}

fn second_gateway() -> NodeId {
    other_level_id(1, NodeId(2))
}
