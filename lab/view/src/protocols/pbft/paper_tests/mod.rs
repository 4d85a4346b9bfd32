//! Compares the rules that PBFT reports with what the replicas send and store, over generated runs.

mod judge;

use std::sync::Arc;

use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Effect, Effects, Input, Protocol as _};
use quorumscope_core::protocols::pbft::{Config, Message, Pbft, Settings, StatusReport};
use quorumscope_core::record::Record;
use quorumscope_core::rng::Rng;
use quorumscope_core::rules::Switches;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{MonoTime, NodeId, Now, Sequence, WallTime};
use quorumscope_lab::scenario::Scenario;
use quorumscope_testing::{CLUSTER, TestKeys, bundle, sweep};

use crate::protocols::paper_tests::{Harness, assert_accepted, for_each_step};

const ATTACKS: [&[&str]; 10] = [
    &["mutate"],
    &["twins"],
    &["false-new-view", "hide-prepared"],
    &["mutate", "repeat"],
    &["forge", "inflate"],
    &["replay", "delay"],
    &["repeat", "mutate"],
    &["corrupt", "withhold"],
    &["censor", "twins"],
    &["forge", "mutate"],
];

const SWITCHES: [&str; 10] = [
    "quorum",
    "one-digest-per-slot",
    "votes-match-digest",
    "commit-after-prepared",
    "new-view-follows",
    "view-change-keeps-prepared",
    "null-requests",
    "timer-grows",
    "timer-of-one-request",
    "join-view-change",
];

/// A short run in which the first or second primary is Byzantine, and lost messages cause view changes.
fn generate_scenario(seed: u64) -> Scenario {
    let mut rng = Rng::new(seed, 0);
    let mut pick = |choices: &[&'static str]| choices[rng.below(choices.len() as u64) as usize];
    let attacks = ATTACKS[seed as usize % ATTACKS.len()];
    let attacker = pick(&["n1", "n2"]);
    let nodes = pick(&["4", "4", "4", "5"]);
    let switch = pick(&SWITCHES);
    let is_rule_on = pick(&["true", "false"]);
    let complain_on_timeout = pick(&["false", "false", "false", "true"]);
    let pipeline = pick(&["1", "4", "4"]);
    let loss = pick(&["0.0", "0.05", "0.2"]);
    let lost_kind = pick(&["pre-prepare", "prepare", "commit", "checkpoint"]);
    let lost_at = pick(&["20ms", "60ms", "120ms"]);
    let crashed = pick(&["n3", "n4"]);

    let text = format!(
        r#"
        protocol = "pbft"
        nodes = {nodes}
        seed = {seed}
        until = "600ms"
        signer = "cheap"
        open_sessions = true
        network = {{ latency = ["1ms", "15ms"], drop = {loss}, duplicate = 0.03 }}
        rules = {{ "pbft.{switch}" = {is_rule_on} }}
        client = [
            {{ operations = 4, think = ["1ms", "20ms"], timeout = "50ms" }},
            {{ operations = 4, think = ["1ms", "20ms"], timeout = "50ms" }},
            {{ operations = 4, think = ["1ms", "20ms"], timeout = "80ms" }},
        ]
        step = [
            {{ at = "0ms", byzantine = {{ node = "{attacker}", as = {attacks:?} }} }},
            {{ at = "{lost_at}", drop = {{ kind = "{lost_kind}", for = "130ms" }} }},
            {{ at = "350ms", crash = "{crashed}" }},
            {{ at = "450ms", restart = "{crashed}" }},
        ]

        [protocol-config]
        request_timeout = ["80ms", "320ms"]
        retransmit = "50ms"
        checkpoint_interval = 2
        window = 4
        pipeline = {pipeline}
        complain_on_timeout = {complain_on_timeout}
        "#
    );
    Scenario::from_toml(&text).expect("a valid scenario")
}

/// The first two primaries alter fields of their messages during a view change. A few seeds hit the view changes inside
/// a new-view message, or the evidence against the other attacker.
const COLLUDING_PRIMARIES: &str = r#"
protocol = "pbft"
nodes = 7
until = "250ms"
signer = "cheap"
open_sessions = true
protocol-config = { request_timeout = ["60ms", "240ms"], retransmit = "20ms", checkpoint_interval = 2, window = 4 }
client = [{ operations = 1, think = "1ms", timeout = "20ms" }]
step = [
    { at = "0ms", byzantine = { node = ["n1", "n2"], as = ["repeat", "mutate"] } },
    { at = "0ms", drop = { kind = "prepare", for = "100ms" } },
]
"#;

/// The harness also substitutes the opposite of each verdict once, and requires the judge to reject it.
#[test]
fn evaluations_agree_with_messages_and_writes() {
    let mut harness = Harness::new(include_str!("../paper.toml"));
    for seed in sweep::long::seeds(0..200) {
        harness.run(&generate_scenario(seed), judge::judge);
    }
    for seed in sweep::long::seeds(0..40) {
        let mut scenario = generate_scenario(seed);
        scenario.settings.pbft.use_paper_preset();
        harness.run(&scenario, judge::judge);
    }
    let colluding = Scenario::from_toml(COLLUDING_PRIMARIES).expect("a valid scenario");
    for seed in sweep::long::seeds(0..40) {
        harness.run(&Scenario { seed, ..colluding.clone() }, judge::judge);
    }
    if sweep::long::is_complete() {
        // `match.digest` is reported only for a vote that differs. The next test covers the other three.
        let unreached = ["filter.limits failed", "filter.sender failed", "match.digest passed", "request.pool failed"];
        assert_eq!(harness.unreached(), unreached);
    }
}

/// Judges the steps of a run that another sweep has simulated.
pub(crate) fn judge_records(scenario: &Scenario, records: &[Record]) {
    for_each_step(scenario, [records], |step| assert_accepted(step, judge::judge(step)));
}

/// No simulated attack sends these inputs.
#[test]
fn inputs_beyond_limits_report_their_rule() {
    let voters = [1, 2, 3, 4].map(NodeId).to_vec();
    let disk = DiskImage::formatted(CLUSTER, NodeId(2), Membership::from_voters(voters.clone()));
    let mut settings = Settings::new(CLUSTER, voters);
    settings.limits.request_bytes = 10;
    let config = Config::new(settings, Switches::all_on(), Arc::new(TestKeys)).expect("valid settings");
    let now = Now { mono: MonoTime(0), wall: WallTime(0) };

    let report = Message::StatusReport(Box::new(StatusReport { executed: Sequence::MAX, ..StatusReport::default() }));
    let cases = [
        (Input::Receive { from: NodeId(9), message: report.clone() }, "filter.sender failed n9"),
        (Input::Receive { from: NodeId(1), message: report }, "filter.limits failed n1"),
        (Input::Requests(vec![bundle(1, &[7], 11)]), "request.pool failed 7"),
    ];

    for (input, expected) in cases {
        let mut effects = Effects::listening();
        effects.set_explaining(true);
        Pbft::recover(&config, NodeId(2), &disk, 0, now).step(now, input, &mut effects);
        let mut last_evaluation = String::new();
        for effect in effects.drain() {
            assert!(!matches!(effect, Effect::Send { .. } | Effect::Write(_)), "{expected}: {effect:?}");
            if let Effect::Evaluated(evaluation) = effect {
                last_evaluation = evaluation.to_string();
            }
        }
        assert_eq!(last_evaluation, expected);
    }
}
