//! Hand-written scripts: the examples, and a witness for each rule.
//!
//! All share the same setup. n1 to n3 are voters in both groups and host nothing. n4 to n6 are hosts, one per zone. The
//! counter a1 runs on n4, with one writing and one reading client.

use core::ops::Range;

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
use crate::sim::{Disturbance, FOREVER, NodeSet, OUTSIDE, Traffic};

pub(super) const SOURCE: NodeId = NodeId(4);
pub(super) const TARGET: NodeId = NodeId(5);
pub(super) const FIRST_AGENT: AgentId = AgentId(1);
pub(super) const GLOBAL_AGENT: AgentId = AgentId::global(1);
pub(super) const VOTERS: &[u32] = &[1, 2, 3];
pub(super) const ONLY_SOURCE: &[u32] = &[SOURCE.0];
const ONLY_TARGET: &[u32] = &[TARGET.0];
const ALL_BUT_SOURCE: &[u32] = &[1, 2, 3, 5, 6];
const CLIENTS: &[u32] = &[OUTSIDE.0];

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
    let live_migration = step_at(2_000, Action::Migrate(FIRST_AGENT, None, MigrationMode::Live));
    Some(match name {
        "host-lost" => with_steps([step_at(3_000, Action::Crash(SOURCE, FOREVER))]),
        "zone-lost" => Script {
            agents: vec![Spec { replicas: 2, ..counter_spec(1) }, counter_spec(2)],
            ..with_steps([NodeId(1), SOURCE].map(|node| step_at(3_000, Action::Crash(node, FOREVER))))
        },
        "live-move" => with_steps([live_migration]),
        "target-lost" => with_steps([
            live_migration,
            (When::During(MigrationStep::Transfer, TimeDelta(0), time_ms(3_000)), Action::Crash(TARGET, FOREVER)),
        ]),
        "node-leaves" => with_steps([step_at(3_000, Action::Leave(SOURCE))]),
        "agent-ends" => with_steps([step_at(3_000, Action::EndAgent(FIRST_AGENT))]),
        "host-returns" => host_returns(),
        "voter-replaced" => voters::voter_replaced(),
        "split-region" => three_regions([disturb_at(3_000, two_way_loss(&[1], &[2, 3], Traffic::Any, millis(6_000)))]),
        _ => witness(name.parse().ok()?).0,
    })
}

/// Returns a script that passes with all rules enabled, and the invariant that it violates if `rule` is disabled.
#[must_use]
pub fn witness(rule: Rule) -> (Script, Invariant) {
    // The source loses contact with the cluster group but still reaches the data group and its clients.
    let control_partition = [partition_source(3_000..9_000, Traffic::Control)];
    // The data group accepts a record, the response is lost, and the host crashes.
    let lost_response = [
        drop_messages(3_000..4_000, VOTERS, ONLY_SOURCE, Traffic::Data),
        step_at(4_000, Action::Crash(SOURCE, FOREVER)),
    ];
    match rule {
        Rule::LearnCapped => {
            let pauses = (0..16).map(|round| pause_at(2_000 + round * 1_250, SOURCE, 1_200));
            let assertion = Some(DetectorAssertion::NoIndirectProbe(SOURCE, time_ms(15_000)));
            (Script { assertion, ..with_steps(pauses) }, Invariant::NoFalseSuspicion)
        }
        Rule::OwnPause => {
            let pause = step_at(3_000, Action::Pause { node: TARGET, duration: millis(2_000), timers_first: true });
            let assertion = Some(DetectorAssertion::NoIndirectProbe(SOURCE, time_ms(0)));
            (Script { assertion, ..with_steps([pause]) }, Invariant::NoFalseSuspicion)
        }
        Rule::IndirectProbes => {
            let message_loss = drop_messages(3_000..7_000, VOTERS, ONLY_SOURCE, Traffic::Probes);
            let assertion = Some(DetectorAssertion::NeverSuspected(SOURCE));
            (Script { assertion, ..with_steps([message_loss]) }, Invariant::NoFalseSuspicion)
        }
        Rule::NoLeaseIsSuspect => (
            with_steps([disturb_at(3_000, two_way_loss(ONLY_SOURCE, VOTERS, Traffic::Any, FOREVER))]),
            Invariant::Progress,
        ),
        Rule::LeaseFromSend => {
            let delayed_messages = delay_messages(3_000..9_000, VOTERS, ONLY_SOURCE, Traffic::Views, millis(2_500));
            // Use only a reader, because a write would show the host that it is fenced.
            let clients = vec![(FIRST_AGENT, READ_ONLY)];
            (
                Script { clients, ..with_steps([partition_source(3_000..9_000, Traffic::Probes), delayed_messages]) },
                Invariant::OneReader,
            )
        }
        Rule::ClockPerRead => (with_steps([pause_at(3_000, SOURCE, 5_000)]), Invariant::OneReader),
        Rule::ConfirmByIndex => (
            with_steps([partition_source(3_000..9_000, Traffic::Probes), partition_source(4_800..8_800, Traffic::Any)]),
            Invariant::OneReader,
        ),
        Rule::WaitByMono => {
            let jumps = VOTERS.iter().map(|voter| step_at(4_200, Action::JumpClock(NodeId(*voter), 10_000)));
            (with_steps(jumps.chain([partition_source(3_000..8_000, Traffic::Any)])), Invariant::OneReader)
        }
        Rule::AcquireFirst => {
            let slow_link = delay_messages(3_000..9_000, ONLY_TARGET, VOTERS, Traffic::Data, millis(280));
            (with_steps(control_partition.into_iter().chain([slow_link])), Invariant::Linearizable)
        }
        Rule::FenceRecords => (with_steps(control_partition), Invariant::Linearizable),
        Rule::RefusalFreesNumber => (with_steps(control_partition), Invariant::Progress),
        Rule::AcceptFirst => (with_steps([]), Invariant::ResponseIsRecorded),
        Rule::ClientsSession => (with_steps(lost_response), Invariant::AtMostOnce),
        Rule::AnswerNamesRecord => (with_steps(lost_response), Invariant::Linearizable),
        Rule::AbortNewEpoch => (late_quiesce(), Invariant::OneReader),
        Rule::RestartNewEpoch => {
            (with_steps([step_at(3_000, Action::Crash(SOURCE, millis(200)))]), Invariant::OneOwner)
        }
        Rule::ZoneFirst => {
            let mut script = with_steps([]);
            script.founders[4] = (Zone(1), resources_for(2));
            script.agents = vec![Spec { replicas: 2, data: vec![SOURCE, TARGET], ..counter_spec(1) }];
            (script, Invariant::Zones)
        }
        Rule::ReserveFirst => {
            (Script { agents: (1..=3).map(counter_spec).collect(), ..with_steps([]) }, Invariant::Capacity)
        }
        Rule::FreeLast => {
            (with_steps([step_at(2_000, Action::Migrate(FIRST_AGENT, None, MigrationMode::Live))]), Invariant::Capacity)
        }
        Rule::TokenProof => (with_steps([step_at(2_000, Action::Join(Invitation::Stolen))]), Invariant::Invited),
        Rule::DropLast => (end_during_start(), Invariant::Linearizable),
        Rule::EndForGood => (
            with_steps(control_partition.into_iter().chain([step_at(3_100, Action::EndAgent(FIRST_AGENT))])),
            Invariant::Dropped,
        ),
        Rule::DrainFirst => (
            with_steps([partition_source(3_000..4_500, Traffic::Views), step_at(3_100, Action::Leave(SOURCE))]),
            Invariant::OneReader,
        ),
        Rule::NoDataResigns => (
            with_steps([disturb_at(3_000, two_way_loss(ONLY_SOURCE, VOTERS, Traffic::Data, FOREVER))]),
            Invariant::Progress,
        ),
        Rule::AskBeforeResign => {
            let outage = disturb_at(3_000, two_way_loss(VOTERS, &[1, 2, 3, 4, 5, 6], Traffic::Data, millis(8_000)));
            // A node can reach itself despite any partition, so the cluster group uses different voters.
            let cluster_voters = [4, 5, 6].map(NodeId).into();
            let assertion = Some(DetectorAssertion::NeverSuspected(SOURCE));
            (Script { cluster_voters, assertion, ..with_steps([outage]) }, Invariant::NoFalseSuspicion)
        }
        Rule::ExpireSafely => {
            let message_loss = drop_messages(3_000..5_000, ONLY_SOURCE, CLIENTS, Traffic::Any);
            (
                Script { sessions: 1, clients: vec![(FIRST_AGENT, WRITE_ONLY); 2], ..with_steps([message_loss]) },
                Invariant::AtMostOnce,
            )
        }
        Rule::BanInData => {
            // The data group's voter does not know of the quarantine, so its process lets the records through.
            let script = with_steps([step_at(3_000, Action::Quarantine(SOURCE))]);
            (Script { data_voters: vec![NodeId(6)], ..script }, Invariant::Banned)
        }
        Rule::NoRushBack => (host_returns(), Invariant::RateLimits),
        Rule::SchedulerVersion => {
            let upgrades =
                VOTERS.iter().map(|voter| step_at(2_000 * u64::from(*voter), Action::Upgrade(NodeId(*voter))));
            (Script { outdated_nodes: NodeSet::of(VOTERS), ..with_steps(upgrades) }, Invariant::Agreement)
        }
        Rule::KeepMajority => (voters::demotion_while_voter_is_down(), Invariant::Progress),
        Rule::ReadVotersFirst => (voters::restarts_after_a_promotion(), Invariant::Voters),
        Rule::AnnounceVoters => (voters::all_voters_replaced(), Invariant::Progress),
        Rule::SameDisk | Rule::EmptyStoreWaits => (voters::disk_lost(), Invariant::LostDisk),
        Rule::RegionLease => {
            let split = disturb_at(3_000, two_way_loss(&[1], &[2, 3], Traffic::Any, millis(6_000)));
            (three_regions([split]), Invariant::OneReader)
        }
        Rule::ReleaseFirst => (
            with_isolated_host(Action::Migrate(GLOBAL_AGENT, Some(NodeId(2)), MigrationMode::StopStart)),
            Invariant::OneReader,
        ),
        Rule::RegionOutlivesGateway => (with_isolated_host(Action::Crash(NodeId(1), millis(10))), Invariant::OneReader),
        Rule::MirrorByIndex => {
            let delayed_messages = delay_messages(1_400..2_600, &[1], &[1], Traffic::Commands, millis(4_000));
            (
                three_regions([
                    delayed_messages,
                    step_at(3_500, Action::Migrate(GLOBAL_AGENT, Some(NodeId(2)), MigrationMode::Live)),
                ]),
                Invariant::Progress,
            )
        }
        Rule::SilentRegionIsSuspect => {
            let mut script = three_regions([]);
            script.regions[0].steps =
                VOTERS.iter().map(|voter| step_at(3_000, Action::Crash(NodeId(*voter), FOREVER))).collect();
            (script, Invariant::Progress)
        }
        Rule::EffectsWithRecord => (relay_script(&["counter-2 "], control_partition), Invariant::MessageIsRecorded),
        Rule::TakeFirst => {
            let slow_link = delay_messages(3_000..3_300, VOTERS, ONLY_TARGET, Traffic::Any, millis(600));
            (relay_script(&["counter-2 "], [slow_link]), Invariant::MessageRunsOnce)
        }
        Rule::RepeatEffects => (
            relay_script(&["counter-2 "], [drop_messages(3_000..3_400, VOTERS, ONLY_TARGET, Traffic::Any)]),
            Invariant::Progress,
        ),
        Rule::BoundMailbox => (relay_script(&["nobody "], [step_at(4_000, Action::Heal)]), Invariant::MailboxFits),
        Rule::WaitForRoom => {
            let mut script =
                relay_script(&["relay-2 counter-3 ", ""], [step_at(3_000, Action::Crash(NodeId(6), FOREVER))]);
            script.clients.truncate(1);
            (script, Invariant::MessageRunsOnce)
        }
        Rule::NoCircularWait => {
            let doubling = "relay-2,relay-2 relay-1,relay-1 ".repeat(4);
            (relay_script(&[&doubling, ""], [step_at(3_000, Action::Heal)]), Invariant::Progress)
        }
        Rule::WaitHasTurn => {
            // a1 runs on the data group's only voter, so it would win every free mailbox slot.
            let flood = format!("relay-1 {} ", ["counter-3"; 16].join(","));
            let script = relay_script(&[&flood, "relay-2 counter-3 "], [step_at(4_000, Action::Heal)]);
            (Script { data_voters: vec![SOURCE], latency: (millis(30), millis(40)), ..script }, Invariant::Progress)
        }
        Rule::AcknowledgeByNumber => (
            relay_script(&["device "], [delay_messages(3_000..4_000, CLIENTS, VOTERS, Traffic::Data, millis(300))]),
            Invariant::MessageRunsOnce,
        ),
        Rule::DecideByLog => {
            let isolation =
                disturb_at(3_000, two_way_loss(ONLY_TARGET, &[1, 2, 3, 4, 6], Traffic::Control, millis(2_000)));
            (
                Script { agents: vec![Spec { replicas: 2, ..counter_spec(1) }], ..with_steps([isolation]) },
                Invariant::OneOwner,
            )
        }
        Rule::MayAsk => guards::forged_resignation(Forgery::Resign),
        Rule::RaftFromVoters => guards::forged_resignation(Forgery::Leadership),
        Rule::AnswersFromVoters => guards::forged_response(),
        Rule::ProbesFromMembers => guards::forged_verdict(),
        Rule::CallsFromVoters => guards::forged_call(),
        Rule::RepliesFromMembers => guards::forged_reply(),
        Rule::RepeatCalls => guards::lost_call(),
        Rule::VotersNameVoters => guards::forged_announcement(),
        Rule::LostNodeListens => guards::founders_replaced(&[SOURCE]),
        Rule::LogNamesVoters => guards::founders_replaced(&[TARGET, NodeId(6)]),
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
        delay_messages(2_900..4_000, ONLY_SOURCE, VOTERS, Traffic::Commands, millis(1_500)),
        step_at(3_000, Action::Migrate(FIRST_AGENT, Some(TARGET), MigrationMode::StopStart)),
        step_at(3_200, Action::AbortMigration(FIRST_AGENT)),
        partition_source(4_000..9_000, Traffic::Any),
        step_at(4_100, Action::Migrate(FIRST_AGENT, Some(TARGET), MigrationMode::StopStart)),
    ])
}

/// The host restarts, and the next holder is slow to reach the data group. The agent ends between the holder's
/// `Acquire` and its load, without the holder noticing.
fn end_during_start() -> Script {
    let script = with_steps([
        delay_messages(3_000..6_000, &[4, 5], VOTERS, Traffic::Data, millis(250)),
        step_at(3_000, Action::Crash(SOURCE, millis(100))),
        disturb_at(3_250, two_way_loss(&[4, 5], VOTERS, Traffic::Views, millis(1_500))),
        step_at(3_720, Action::EndAgent(FIRST_AGENT)),
    ]);
    // Use enough readers that one of them arrives before the writer's record is fenced.
    Script { clients: [(FIRST_AGENT, WRITE_ONLY)].into_iter().chain([(FIRST_AGENT, READ_ONLY); 5]).collect(), ..script }
}

/// The agent's host is down for a while. It has the agent's data, so the agent moves back, but only after a delay.
fn host_returns() -> Script {
    let advance_minutes =
        |at_ms, minutes: u64| step_at(at_ms, Action::AdvanceClocks(TimeDelta::from_secs(60 * minutes)));
    with_steps([
        step_at(2_000, Action::Crash(SOURCE, millis(4_000))),
        advance_minutes(7_000, 1),
        advance_minutes(8_000, 10),
    ])
}

/// One relay with a writer per route, followed by a counter, on n4, n5 and n6. Two messages from clients fill a
/// mailbox.
fn relay_script(routes: &[&str], steps: impl IntoIterator<Item = (When, Action)>) -> Script {
    let count = routes.len() as u32;
    let spec = |number| {
        let base = if number <= count { relay_spec(number) } else { counter_spec(number) };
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
        agents: vec![Spec { data: Vec::new(), ..counter_spec(1) }],
        clients: vec![(GLOBAL_AGENT, WRITE_ONLY), (GLOBAL_AGENT, READ_ONLY)],
        regions: (2..5).map(|seed| Script { seed, ..fault_free() }).collect(),
        ..with_steps(steps)
    }
}

/// The global agent's host is isolated from its region while `action` happens. The second region has a standby.
fn with_isolated_host(action: Action) -> Script {
    let mut script = three_regions([step_at(3_100, action)]);
    script.regions[0].steps = vec![disturb_at(3_000, two_way_loss(&[4, 5, 6], VOTERS, Traffic::Views, millis(1_800)))];
    script.agents[0].replicas = 2;
    Script { clients: vec![(GLOBAL_AGENT, READ_ONLY); 4], ..script }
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
        sync_latency: (TimeDelta(0), TimeDelta(0)),
        clocks_drift: false,
        uploads_program: false,
        callers: Vec::new(),
        agents: vec![counter_spec(1)],
        clients: vec![(FIRST_AGENT, WRITE_ONLY), (FIRST_AGENT, READ_ONLY)],
        outdated_nodes: NodeSet(0),
        has_directory: false,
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
pub fn counter_spec(number: u32) -> Spec {
    Spec {
        name: format!("counter-{number}"),
        program: PROGRAM.into(),
        need: resources_for(1),
        replicas: 1,
        data: vec![SOURCE],
        ..Spec::default()
    }
}

/// Like `counter_spec`, but runs the relay program.
pub(super) fn relay_spec(number: u32) -> Spec {
    Spec { name: format!("relay-{number}"), program: RELAY.into(), ..counter_spec(number) }
}

pub(super) fn with_steps(steps: impl IntoIterator<Item = (When, Action)>) -> Script {
    Script { steps: steps.into_iter().collect(), ..fault_free() }
}

pub(super) fn millis(count: u64) -> TimeDelta {
    TimeDelta::from_millis(count)
}

pub(super) fn time_ms(at_ms: u64) -> Time {
    Time(0) + millis(at_ms)
}

pub(super) fn step_at(at_ms: u64, action: Action) -> (When, Action) {
    (When::At(time_ms(at_ms)), action)
}

fn pause_at(at_ms: u64, node: NodeId, duration_ms: u64) -> (When, Action) {
    step_at(at_ms, Action::Pause { node, duration: millis(duration_ms), timers_first: false })
}

pub(super) fn two_way_loss(from: &[u32], to: &[u32], traffic: Traffic, duration: TimeDelta) -> Disturbance {
    Disturbance { from: NodeSet::of(from), to: NodeSet::of(to), both_ways: true, traffic, delay: None, duration }
}

pub(super) fn disturb_at(at_ms: u64, fault: Disturbance) -> (When, Action) {
    step_at(at_ms, Action::Disturb(fault))
}

/// Partitions the source from the other nodes, but not from the clients.
pub(super) fn partition_source(window_ms: Range<u64>, traffic: Traffic) -> (When, Action) {
    let duration = millis(window_ms.end - window_ms.start);
    disturb_at(window_ms.start, two_way_loss(ONLY_SOURCE, ALL_BUT_SOURCE, traffic, duration))
}

/// Drops messages in one direction.
pub(super) fn drop_messages(window_ms: Range<u64>, from: &[u32], to: &[u32], traffic: Traffic) -> (When, Action) {
    let duration = millis(window_ms.end - window_ms.start);
    disturb_at(window_ms.start, Disturbance { both_ways: false, ..two_way_loss(from, to, traffic, duration) })
}

/// Delays messages in one direction.
fn delay_messages(
    window_ms: Range<u64>,
    from: &[u32],
    to: &[u32],
    traffic: Traffic,
    extra_latency: TimeDelta,
) -> (When, Action) {
    let duration = millis(window_ms.end - window_ms.start);
    let disturbance =
        Disturbance { both_ways: false, delay: Some(extra_latency), ..two_way_loss(from, to, traffic, duration) };
    disturb_at(window_ms.start, disturbance)
}
