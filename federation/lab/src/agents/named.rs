//! Hand-written scripts: the examples, and a witness for each rule.
//!
//! All share the same setup. n1 to n3 are voters in both groups and host nothing. n4 to n6 are hosts, one per zone. The
//! counter a1 runs on n4, with one writing and one reading client.

use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_federation::cluster::{MigrationMode, Spec};
use quorumscope_federation::data::{MAILBOX_BYTES, MAX_SESSIONS};
use quorumscope_federation::node::MigrationStep;
use quorumscope_federation::rules::Rule;
use quorumscope_federation::types::{AgentId, Resources, Zone};

use super::check::{Invariant, PROGRAM};
use super::effects::RELAY;
use super::script::{Action, DetectorAssertion, Invitation, READ_ONLY, Script, WRITE_ONLY, When};
use super::{Forgery, guards, voters};
use crate::sim::{Disturbance, FOREVER, NodeSet, Traffic};

pub(super) const SOURCE: NodeId = NodeId(4);
pub(super) const TARGET: NodeId = NodeId(5);
pub(super) const AGENT: AgentId = AgentId(1);
pub(super) const GLOBAL: AgentId = AgentId::global(1);
pub(super) const VOTERS: &[u32] = &[1, 2, 3];
const OTHERS: &[u32] = &[1, 2, 3, 5, 6];

/// The names of the examples.
pub const EXAMPLES: [&str; 9] = [
    "host-lost",
    "zone-lost",
    "live-move",
    "target-lost",
    "node-leaves",
    "agent-ends",
    "host-returns",
    "voter-replaced",
    "split-region",
];

/// Returns the example with this name, or the witness of the rule with this name.
#[must_use]
pub fn script(name: &str) -> Option<Script> {
    let live_migration = at(2_000, Action::Migrate(AGENT, None, MigrationMode::Live));
    Some(match name {
        "host-lost" => with_steps([at(3_000, Action::Crash(SOURCE, FOREVER))]),
        "zone-lost" => Script {
            agents: vec![Spec { replicas: 2, ..agent(1) }, agent(2)],
            ..with_steps([NodeId(1), SOURCE].map(|node| at(3_000, Action::Crash(node, FOREVER))))
        },
        "live-move" => with_steps([live_migration]),
        "target-lost" => with_steps([
            live_migration,
            (When::During(MigrationStep::Transfer, TimeDelta(0), time(3_000)), Action::Crash(TARGET, FOREVER)),
        ]),
        "node-leaves" => with_steps([at(3_000, Action::Leave(SOURCE))]),
        "agent-ends" => with_steps([at(3_000, Action::End(AGENT))]),
        "host-returns" => host_returns(),
        "voter-replaced" => voters::voter_replaced(),
        "split-region" => three_regions([disturb(3_000, fault(&[1], &[2, 3], Traffic::Any, millis(6_000)))]),
        _ => witness(name.parse().ok()?).0,
    })
}

/// Returns a script that passes with all rules enabled, and the invariant that it violates if `rule` is disabled.
#[must_use]
pub fn witness(rule: Rule) -> (Script, Invariant) {
    // The source loses contact with the cluster group but still reaches the data group and its clients.
    let control_partition = [cut(3_000, Traffic::Control, 6_000)];
    // The data group accepts a record, the response is lost, and the host crashes.
    let lost_response = [lose(3_000, VOTERS, &[4], Traffic::Data, 1_000), at(4_000, Action::Crash(SOURCE, FOREVER))];
    match rule {
        Rule::LearnCapped => {
            let pauses = (0..16).map(|round| pause(2_000 + round * 1_250, SOURCE, 1_200));
            (
                Script { assertion: Some(DetectorAssertion::Undoubted(SOURCE, time(15_000))), ..with_steps(pauses) },
                Invariant::Steady,
            )
        }
        Rule::OwnPause => {
            let pause = at(3_000, Action::Pause { node: TARGET, duration: millis(2_000), timers_first: true });
            (
                Script { assertion: Some(DetectorAssertion::Undoubted(SOURCE, time(0))), ..with_steps([pause]) },
                Invariant::Steady,
            )
        }
        Rule::IndirectProbes => {
            let message_loss = lose(3_000, VOTERS, &[4], Traffic::Probes, 4_000);
            (
                Script { assertion: Some(DetectorAssertion::Unsuspected(SOURCE)), ..with_steps([message_loss]) },
                Invariant::Steady,
            )
        }
        Rule::NoLeaseIsSuspect => {
            (with_steps([disturb(3_000, fault(&[4], VOTERS, Traffic::Any, FOREVER))]), Invariant::Progress)
        }
        Rule::LeaseFromSend => {
            let delayed_messages = delay(3_000, VOTERS, &[4], Traffic::Views, 2_500, 6_000);
            // Use only a reader, because a write would show the host that it is fenced.
            let clients = vec![(AGENT, READ_ONLY)];
            (
                Script { clients, ..with_steps([cut(3_000, Traffic::Probes, 6_000), delayed_messages]) },
                Invariant::OneReader,
            )
        }
        Rule::ClockPerRead => (with_steps([pause(3_000, SOURCE, 5_000)]), Invariant::OneReader),
        Rule::ConfirmByIndex => {
            (with_steps([cut(3_000, Traffic::Probes, 6_000), cut(4_800, Traffic::Any, 4_000)]), Invariant::OneReader)
        }
        Rule::WaitByMono => {
            let jumps = VOTERS.iter().map(|voter| at(4_200, Action::Jump(NodeId(*voter), 10_000)));
            (with_steps(jumps.chain([cut(3_000, Traffic::Any, 5_000)])), Invariant::OneReader)
        }
        Rule::AcquireFirst => {
            let slow_link = delay(3_000, &[5], VOTERS, Traffic::Data, 280, 6_000);
            (with_steps(control_partition.into_iter().chain([slow_link])), Invariant::Linearizable)
        }
        Rule::FenceRecords => (with_steps(control_partition), Invariant::Linearizable),
        Rule::RefusalFreesNumber => (with_steps(control_partition), Invariant::Progress),
        Rule::AcceptFirst => (with_steps([]), Invariant::AnswerIsRecorded),
        Rule::ClientsSession => (with_steps(lost_response), Invariant::AtMostOnce),
        Rule::AnswerNamesRecord => (with_steps(lost_response), Invariant::Linearizable),
        Rule::AbortNewEpoch => (late_quiesce(), Invariant::OneReader),
        Rule::RestartNewEpoch => (with_steps([at(3_000, Action::Crash(SOURCE, millis(200)))]), Invariant::OneOwner),
        Rule::ZoneFirst => {
            let mut script = with_steps([]);
            script.founders[4] = (Zone(1), resources_for(2));
            script.agents = vec![Spec { replicas: 2, data: vec![SOURCE, TARGET], ..agent(1) }];
            (script, Invariant::Zones)
        }
        Rule::ReserveFirst => (Script { agents: (1..=3).map(agent).collect(), ..with_steps([]) }, Invariant::Capacity),
        Rule::FreeLast => {
            (with_steps([at(2_000, Action::Migrate(AGENT, None, MigrationMode::Live))]), Invariant::Capacity)
        }
        Rule::TokenProof => (with_steps([at(2_000, Action::Join(Invitation::Stolen))]), Invariant::Invited),
        Rule::DropLast => (end_during_start(), Invariant::Linearizable),
        Rule::EndForGood => {
            (with_steps(control_partition.into_iter().chain([at(3_100, Action::End(AGENT))])), Invariant::Dropped)
        }
        Rule::DrainFirst => {
            (with_steps([cut(3_000, Traffic::Views, 1_500), at(3_100, Action::Leave(SOURCE))]), Invariant::OneReader)
        }
        Rule::NoDataResigns => {
            (with_steps([disturb(3_000, fault(&[4], VOTERS, Traffic::Data, FOREVER))]), Invariant::Progress)
        }
        Rule::AskBeforeResign => {
            let outage = disturb(3_000, fault(VOTERS, &[1, 2, 3, 4, 5, 6], Traffic::Data, millis(8_000)));
            // A node can reach itself despite any partition, so the cluster group uses different voters.
            let cluster_voters = [4, 5, 6].map(NodeId).into();
            (
                Script {
                    cluster_voters,
                    assertion: Some(DetectorAssertion::Unsuspected(SOURCE)),
                    ..with_steps([outage])
                },
                Invariant::Steady,
            )
        }
        Rule::ExpireSafely => {
            let message_loss = lose(3_000, &[4], &[0], Traffic::Any, 2_000);
            (
                Script { sessions: 1, clients: vec![(AGENT, WRITE_ONLY); 2], ..with_steps([message_loss]) },
                Invariant::AtMostOnce,
            )
        }
        Rule::BanInData => {
            // The data group's voter does not know of the quarantine, so its process lets the records through.
            let script = with_steps([at(3_000, Action::Quarantine(SOURCE))]);
            (Script { data_voters: vec![NodeId(6)], ..script }, Invariant::Banned)
        }
        Rule::NoRushBack => (host_returns(), Invariant::Restraint),
        Rule::SchedulerVersion => {
            let upgrades = VOTERS.iter().map(|voter| at(2_000 * u64::from(*voter), Action::Upgrade(NodeId(*voter))));
            (Script { old: NodeSet::of(VOTERS), ..with_steps(upgrades) }, Invariant::Agreement)
        }
        Rule::KeepMajority => (voters::demotion_while_voter_is_down(), Invariant::Progress),
        Rule::ReadVotersFirst => (voters::restarts_after_a_promotion(), Invariant::Voters),
        Rule::AnnounceVoters => (voters::all_voters_replaced(), Invariant::Progress),
        Rule::SameDisk | Rule::EmptyStoreWaits => (voters::disk_lost(), Invariant::LostDisk),
        Rule::RegionLease => {
            let split = disturb(3_000, fault(&[1], &[2, 3], Traffic::Any, millis(6_000)));
            (three_regions([split]), Invariant::OneReader)
        }
        Rule::ReleaseFirst => (
            with_isolated_host(Action::Migrate(GLOBAL, Some(NodeId(2)), MigrationMode::StopStart)),
            Invariant::OneReader,
        ),
        Rule::RegionOutlivesGateway => (with_isolated_host(Action::Crash(NodeId(1), millis(10))), Invariant::OneReader),
        Rule::MirrorByIndex => {
            let delayed_messages = delay(1_400, &[1], &[1], Traffic::Commands, 4_000, 1_200);
            (
                three_regions([
                    delayed_messages,
                    at(3_500, Action::Migrate(GLOBAL, Some(NodeId(2)), MigrationMode::Live)),
                ]),
                Invariant::Progress,
            )
        }
        Rule::SilentRegionIsSuspect => {
            let mut script = three_regions([]);
            script.regions[0].steps =
                VOTERS.iter().map(|voter| at(3_000, Action::Crash(NodeId(*voter), FOREVER))).collect();
            (script, Invariant::Progress)
        }
        Rule::EffectsWithRecord => (relays(&["counter-2 "], control_partition), Invariant::EffectIsRecorded),
        Rule::TakeFirst => {
            let slow_link = delay(3_000, VOTERS, &[5], Traffic::Any, 600, 300);
            (relays(&["counter-2 "], [slow_link]), Invariant::EffectRunsOnce)
        }
        Rule::RepeatEffects => {
            (relays(&["counter-2 "], [lose(3_000, VOTERS, &[5], Traffic::Any, 400)]), Invariant::Progress)
        }
        Rule::BoundMailbox => (relays(&["nobody "], [at(4_000, Action::Heal)]), Invariant::MailboxFits),
        Rule::WaitForRoom => {
            let mut script = relays(&["relay-2 counter-3 ", ""], [at(3_000, Action::Crash(NodeId(6), FOREVER))]);
            script.clients.truncate(1);
            (script, Invariant::EffectRunsOnce)
        }
        Rule::NoCircularWait => {
            let doubling = "relay-2,relay-2 relay-1,relay-1 ".repeat(4);
            (relays(&[&doubling, ""], [at(3_000, Action::Heal)]), Invariant::Progress)
        }
        Rule::WaitHasTurn => {
            // a1 runs on the data group's only voter, so it would win every free mailbox slot.
            let flood = format!("relay-1 {} ", ["counter-3"; 16].join(","));
            let script = relays(&[&flood, "relay-2 counter-3 "], [at(4_000, Action::Heal)]);
            (Script { data_voters: vec![SOURCE], latency: (millis(30), millis(40)), ..script }, Invariant::Progress)
        }
        Rule::AcknowledgeByNumber => {
            (relays(&["device "], [delay(3_000, &[0], VOTERS, Traffic::Data, 300, 1_000)]), Invariant::EffectRunsOnce)
        }
        Rule::DecideByLog => {
            let isolation = disturb(3_000, fault(&[5], &[1, 2, 3, 4, 6], Traffic::Control, millis(2_000)));
            (Script { agents: vec![Spec { replicas: 2, ..agent(1) }], ..with_steps([isolation]) }, Invariant::OneOwner)
        }
        Rule::MayAsk => guards::resignation(Forgery::Resign),
        Rule::RaftFromVoters => guards::resignation(Forgery::Lead),
        Rule::AnswersFromVoters => guards::forged_response(),
        Rule::ProbesFromMembers => guards::forged_verdict(),
        Rule::CallsFromVoters => guards::forged_call(),
        Rule::RepliesFromMembers => guards::forged_reply(),
        Rule::RepeatCalls => guards::lost_call(),
        Rule::VotersNameVoters => guards::forged_announcement(),
        Rule::LostNodeListens => guards::founders_gone(&[SOURCE]),
        Rule::LogNamesVoters => guards::founders_gone(&[TARGET, NodeId(6)]),
        Rule::SlowDiskIsSilent | Rule::SlowDiskNoLease => guards::hung_disk(SOURCE, 8_000),
        // n3 leads the cluster group.
        Rule::SlowLeaderYields => guards::hung_disk(NodeId(3), 9_000),
        Rule::WaitForProgram => guards::first_upload(),
        Rule::ProgramsForMembers => guards::forged_fetch(),
        Rule::InstallOnDemand => guards::forged_program(),
        Rule::RegionMayAsk => guards::foreign_epoch(),
        Rule::GatewayMayAsk => guards::foreign_list(),
        Rule::GlobalCallsOnly => guards::foreign_call(),
        Rule::RepliesFromHolder => guards::foreign_reply(),
        Rule::AnswersByLevel => guards::foreign_response(),
    }
}

/// The source quiesces, the migration is aborted, and the source resumes serving. Its `Quiesced` arrives during a
/// second migration that it does not know about.
fn late_quiesce() -> Script {
    with_steps([
        delay(2_900, &[4], VOTERS, Traffic::Commands, 1_500, 1_100),
        at(3_000, Action::Migrate(AGENT, Some(TARGET), MigrationMode::StopStart)),
        at(3_200, Action::Abort(AGENT)),
        cut(4_000, Traffic::Any, 5_000),
        at(4_100, Action::Migrate(AGENT, Some(TARGET), MigrationMode::StopStart)),
    ])
}

/// The host restarts, and the next holder is slow to reach the data group. The agent ends between the holder's
/// `Acquire` and its load, without the holder noticing.
fn end_during_start() -> Script {
    let script = with_steps([
        delay(3_000, &[4, 5], VOTERS, Traffic::Data, 250, 3_000),
        at(3_000, Action::Crash(SOURCE, millis(100))),
        disturb(3_250, fault(&[4, 5], VOTERS, Traffic::Views, millis(1_500))),
        at(3_720, Action::End(AGENT)),
    ]);
    // Use enough readers that one of them arrives before the writer's record is fenced.
    Script { clients: [(AGENT, WRITE_ONLY)].into_iter().chain([(AGENT, READ_ONLY); 5]).collect(), ..script }
}

/// The agent's host is down for a while. It has the agent's data, so the agent moves back, but only after a delay.
fn host_returns() -> Script {
    let skip = |ms, minutes: u64| at(ms, Action::Skip(TimeDelta::from_secs(60 * minutes)));
    with_steps([at(2_000, Action::Crash(SOURCE, millis(4_000))), skip(7_000, 1), skip(8_000, 10)])
}

/// One relay with a writer per route, followed by a counter, on n4, n5 and n6. Two messages from clients fill a
/// mailbox.
fn relays(routes: &[&str], steps: impl IntoIterator<Item = (When, Action)>) -> Script {
    let count = routes.len() as u32;
    let spec = |number| {
        let base = if number <= count { relay(number) } else { agent(number) };
        Spec { data: vec![NodeId(3 + number)], ..base }
    };
    let routes: Vec<_> = (1..).map(AgentId).zip(routes.iter().map(|route| String::from(*route))).collect();
    let clients = routes.iter().map(|(relay, _)| (*relay, WRITE_ONLY)).collect();
    Script { agents: (1..=count + 1).map(spec).collect(), clients, routes, mailbox_bytes: 512, ..with_steps(steps) }
}

/// Three regions, each with the common setup. The global counter g1 runs in the first.
pub(super) fn three_regions(steps: impl IntoIterator<Item = (When, Action)>) -> Script {
    Script {
        founders: (1..=3).map(|region| (Zone(region), resources_for(1))).collect(),
        latency: (millis(10), millis(20)),
        agents: vec![Spec { data: Vec::new(), ..agent(1) }],
        clients: vec![(GLOBAL, WRITE_ONLY), (GLOBAL, READ_ONLY)],
        regions: (2..5).map(|seed| Script { seed, ..fault_free() }).collect(),
        ..with_steps(steps)
    }
}

/// The global agent's host is isolated from its region while `action` happens. The second region has a standby.
fn with_isolated_host(action: Action) -> Script {
    let mut script = three_regions([at(3_100, action)]);
    script.regions[0].steps = vec![disturb(3_000, fault(&[4, 5, 6], VOTERS, Traffic::Views, millis(1_800)))];
    script.agents[0].replicas = 2;
    Script { clients: vec![(GLOBAL, READ_ONLY); 4], ..script }
}

/// The common setup, without any steps.
#[must_use]
pub fn fault_free() -> Script {
    let voters: Vec<NodeId> = VOTERS.iter().copied().map(NodeId).collect();
    Script {
        seed: 1,
        founders: (0..6).map(|index| (Zone(index % 3 + 1), resources_for(if index < 3 { 0 } else { 2 }))).collect(),
        cluster_voters: voters.clone(),
        data_voters: voters,
        edges: Vec::new(),
        topology: None,
        latency: (millis(1), millis(5)),
        loss_ppm: 0,
        sync: (TimeDelta(0), TimeDelta(0)),
        drift: false,
        uploads: false,
        callers: Vec::new(),
        agents: vec![agent(1)],
        clients: vec![(AGENT, WRITE_ONLY), (AGENT, READ_ONLY)],
        old: NodeSet(0),
        directory: false,
        sessions: MAX_SESSIONS,
        routes: Vec::new(),
        mailbox_bytes: MAILBOX_BYTES,
        steps: Vec::new(),
        assertion: None,
        regions: Vec::new(),
    }
}

/// Returns the resources that this many agents need.
#[must_use]
pub fn resources_for(agents: u32) -> Resources {
    Resources { cpu_milli: 500 * agents, memory_mib: 64 * agents }
}

/// A counter whose data is on n4.
#[must_use]
pub fn agent(number: u32) -> Spec {
    Spec {
        name: format!("counter-{number}"),
        program: PROGRAM.into(),
        need: resources_for(1),
        replicas: 1,
        data: vec![SOURCE],
        ..Spec::default()
    }
}

/// Like `agent`, but runs the relay program.
pub(super) fn relay(number: u32) -> Spec {
    Spec { name: format!("relay-{number}"), program: RELAY.into(), ..agent(number) }
}

pub(super) fn with_steps(steps: impl IntoIterator<Item = (When, Action)>) -> Script {
    Script { steps: steps.into_iter().collect(), ..fault_free() }
}

pub(super) fn millis(count: u64) -> TimeDelta {
    TimeDelta::from_millis(count)
}

pub(super) fn time(ms: u64) -> Time {
    Time(0) + millis(ms)
}

pub(super) fn at(ms: u64, action: Action) -> (When, Action) {
    (When::At(time(ms)), action)
}

fn pause(ms: u64, node: NodeId, duration_ms: u64) -> (When, Action) {
    at(ms, Action::Pause { node, duration: millis(duration_ms), timers_first: false })
}

pub(super) fn fault(from: &[u32], to: &[u32], traffic: Traffic, duration: TimeDelta) -> Disturbance {
    Disturbance { from: NodeSet::of(from), to: NodeSet::of(to), both_ways: true, traffic, delay: None, duration }
}

pub(super) fn disturb(ms: u64, fault: Disturbance) -> (When, Action) {
    at(ms, Action::Disturb(fault))
}

/// Partitions the source from the other nodes, but not from the clients.
pub(super) fn cut(ms: u64, traffic: Traffic, duration_ms: u64) -> (When, Action) {
    disturb(ms, fault(&[4], OTHERS, traffic, millis(duration_ms)))
}

pub(super) fn lose(ms: u64, from: &[u32], to: &[u32], traffic: Traffic, duration_ms: u64) -> (When, Action) {
    disturb(ms, Disturbance { both_ways: false, ..fault(from, to, traffic, millis(duration_ms)) })
}

fn delay(ms: u64, from: &[u32], to: &[u32], traffic: Traffic, delay_ms: u64, duration_ms: u64) -> (When, Action) {
    disturb(
        ms,
        Disturbance {
            both_ways: false,
            delay: Some(millis(delay_ms)),
            ..fault(from, to, traffic, millis(duration_ms))
        },
    )
}
