//! Correct state machines pass, and each kind of bug fails with the right explanation.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "these are the bugs to be found")]

mod banks;
mod guide;
mod time;
mod upgrade;

use core::fmt::Debug;
use std::collections::HashSet;

use bytes::Bytes;
use quorumscope_core::entry::{DurabilityClass, Entry, EntryKind, Tags};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber, Term, WallTime};

use self::banks::{
    Bank, ClockInOutput, ClockInState, CopiedOrder, Deposit, HashBank, HoldingBank, ListingBank, LockedBank,
    MergingRestore, OmittedField, Panicking, SECOND_NS, SkippedField, UnsortedSnapshot, random_deposit,
};
use super::trial::Trial;
use super::{FailureKind, StateMachineTest, TestFailure, TestReport, exactly_once};
use crate::{ProtocolName, StateMachine, sweep};

/// A bank that the tests can run.
trait TestBank: StateMachine<Command = Deposit, Output = u64> + Default {}

impl<S: StateMachine<Command = Deposit, Output = u64> + Default> TestBank for S {}

fn bank_test<S: TestBank>() -> StateMachineTest<S> {
    StateMachineTest::new(S::default, random_deposit).seeds(0..1)
}

/// Runs the seeds without the final replay, which would wait for the clock.
#[track_caller]
fn assert_passes<S: StateMachine<Command: Debug, Output: Debug>>(test: &StateMachineTest<S>) -> TestReport {
    let mut report = TestReport::default();
    for seed in test.seeds.clone() {
        Trial::run(test, seed).unwrap().add_to(&mut report);
    }
    report
}

#[track_caller]
fn assert_fails<S>(test: &StateMachineTest<S>, kind: FailureKind, phrases: &[&str]) -> TestFailure
where
    S: StateMachine<Command: Debug, Output: Debug>,
{
    let failure = test.run().expect_err("the test finds the bug");
    assert_eq!(failure.kind(), kind, "{failure}");
    for phrase in phrases {
        assert!(failure.to_string().contains(phrase), "no {phrase:?} in: {failure}");
    }
    failure
}

/// Only a command whose node was down may be missing, and none is applied twice.
fn assert_applied(report: &TestReport, commands: u32) {
    let sent = u64::from(commands) * report.runs;
    assert!((sent - report.interrupted..=sent).contains(&report.commands), "{report:?}");
    assert!(report.interrupted < sent / 2, "{report:?}");
}

/// Commands are applied although nodes crash and restore, and although retries reach the log.
#[test]
fn correct_bank_passes_under_every_protocol() {
    let commands = if sweep::long::is_complete() { 200 } else { 50 };
    for protocol in ProtocolName::ALL {
        let report =
            assert_passes(&bank_test::<Bank>().protocol(protocol).commands(commands).seeds(sweep::long::seeds(0..10)));
        assert_applied(&report, commands);
        assert!(report.crashes > 0 && report.partitions > 0 && report.restores > 0, "{protocol:?}: {report:?}");
        assert!(report.duplicates > 0 || protocol.is_bft(), "{protocol:?}: {report:?}");
    }
}

#[test]
fn correct_bank_passes_with_other_cluster_sizes() {
    for protocol in ProtocolName::ALL.into_iter().step_by(sweep::long::stride()) {
        for nodes in [1, 2, 5] {
            assert_applied(&assert_passes(&bank_test::<Bank>().protocol(protocol).nodes(nodes).commands(30)), 30);
        }
    }
}

#[test]
fn bank_behind_mutex_passes() {
    for protocol in ProtocolName::ALL.into_iter().step_by(sweep::stride()) {
        assert!(assert_passes(&bank_test::<LockedBank<false>>().protocol(protocol)).restores > 0);
    }
}

#[test]
fn factory_that_shares_state_is_rejected() {
    let shared = LockedBank::<false>::default();
    assert_fails(
        &StateMachineTest::new(move || shared.clone(), random_deposit),
        FailureKind::Setup,
        &["independent instances"],
    );
}

#[test]
fn frozen_copy_that_shares_state_fails() {
    assert_fails(&bank_test::<LockedBank<true>>(), FailureKind::Snapshot, &["`freeze`"]);
}

#[test]
fn hash_map_fails_only_under_byzantine_protocols() {
    for protocol in ProtocolName::ALL {
        let test = bank_test::<HashBank>().protocol(protocol).commands(50);
        if protocol.is_bft() {
            assert_fails(&test, FailureKind::Fatal, &["In the initial state", "`.balances`", "use a `BTreeMap`"]);
        } else {
            assert!(assert_passes(&test).restores > 0);
        }
    }
}

#[test]
fn output_may_have_hash_order_only_in_unsigned_set() {
    let set = StateMachineTest::new(ListingBank::<HashSet<u64>>::default, random_deposit).seeds(0..1).commands(50);
    assert_applied(&assert_passes(&set), 50);
    assert_fails(&set.protocol(ProtocolName::Pbft), FailureKind::Fatal, &["the output of entry", "`BTreeSet`"]);
    let list = StateMachineTest::new(ListingBank::<Vec<u64>>::default, random_deposit);
    assert_fails(&list, FailureKind::Determinism, &["but another replica returned"]);
}

#[test]
fn copied_hash_order_fails_under_every_protocol() {
    for protocol in ProtocolName::ALL {
        let test = bank_test::<CopiedOrder>().protocol(protocol);
        if protocol.is_bft() {
            assert_fails(&test, FailureKind::Fatal, &["`.accounts`", "`HashSet`"]);
        } else {
            assert_fails(&test, FailureKind::Determinism, &["`.audits[", "`HashSet`"]);
        }
    }
}

#[test]
fn unsorted_snapshot_fails_only_under_byzantine_protocols() {
    for protocol in ProtocolName::ALL {
        let test = bank_test::<UnsortedSnapshot>().protocol(protocol);
        if protocol.is_bft() {
            assert_fails(&test, FailureKind::Determinism, &["in another order", "`BTreeMap` and `BTreeSet`"]);
        } else {
            assert!(assert_passes(&test).restores > 0);
        }
    }
}

#[test]
fn system_clock_fails_under_every_protocol() {
    for protocol in ProtocolName::ALL {
        assert_fails(
            &bank_test::<ClockInState<1>>().protocol(protocol),
            FailureKind::Determinism,
            &["a different state"],
        );
        let phrases = ["Deposit { account: ", "but another replica returned", "system clock"];
        assert_fails(&bank_test::<ClockInOutput>().protocol(protocol), FailureKind::Determinism, &phrases);
    }
}

/// With one command on one node, all instances usually apply it within the same second.
#[test]
fn system_clock_in_whole_seconds_fails() {
    assert_fails(
        &bank_test::<ClockInState<SECOND_NS>>().nodes(1).commands(1),
        FailureKind::Determinism,
        &["system clock"],
    );
}

#[test]
fn incomplete_snapshot_fails_under_every_protocol() {
    for protocol in ProtocolName::ALL {
        let phrases = ["a different state", "#[serde(skip)]"];
        assert_fails(&bank_test::<SkippedField>().protocol(protocol), FailureKind::Snapshot, &phrases);
        let phrases = ["returned 1, but another replica returned 2"];
        assert_fails(&bank_test::<OmittedField>().protocol(protocol), FailureKind::Snapshot, &phrases);
    }
}

#[test]
fn restore_that_merges_fails() {
    assert_fails(&bank_test::<MergingRestore>(), FailureKind::Snapshot, &["replace the whole state"]);
}

#[test]
fn expiry_is_simulated_and_checked() {
    for protocol in ProtocolName::ALL.into_iter().step_by(sweep::long::stride()) {
        assert!(assert_passes(&bank_test::<HoldingBank<true>>().protocol(protocol)).restores > 0);
    }
    let never_releases = bank_test::<HoldingBank<true>>()
        .invariant(|bank| if bank.released() == 0 { Ok(()) } else { Err("a deposit was released".into()) });
    assert_fails(&never_releases, FailureKind::Invariant, &["At the expiry"]);
    assert_fails(&bank_test::<HoldingBank<false>>(), FailureKind::Snapshot, &["has no expiry"]);
}

#[test]
fn invariant_fails_by_error_or_panic() {
    let returns_error = bank_test::<Bank>().invariant(|_| Ok(())).invariant(|bank| match bank.0.len() {
        0..3 => Ok(()),
        accounts => Err(format!("{accounts} accounts")),
    });
    assert_fails(&returns_error, FailureKind::Invariant, &["}: 3 accounts"]);
    let panics = bank_test::<Bank>().invariant(|bank| {
        assert!(!bank.0.is_empty(), "no accounts");
        Ok(())
    });
    assert_fails(&panics, FailureKind::Invariant, &["In the initial state: no accounts"]);
}

#[test]
fn panic_fails_and_repeats_from_its_seed() {
    let repeat_hint = "repeat: .protocol(ProtocolName::Pbft).nodes(4).commands(200).seeds(7..8)";
    let phrases = ["Panicking failed", "Deposit { account: ", "the vault is full", repeat_hint];
    let first_failure =
        assert_fails(&bank_test::<Panicking>().protocol(ProtocolName::Pbft).seeds(7..20), FailureKind::Fatal, &phrases);
    assert_eq!(first_failure.seed(), Some(7));

    let repeated_test = bank_test::<Panicking>().protocol(ProtocolName::Pbft).nodes(4).commands(200).seeds(7..8);
    assert!(assert_fails(&repeated_test, FailureKind::Fatal, &[]).trace() == first_failure.trace());
}

#[test]
fn test_without_commands_fails() {
    assert_fails(&bank_test::<Bank>().commands(0), FailureKind::Setup, &["No command was applied"]);
    assert_fails(&bank_test::<Bank>().seeds(3..3), FailureKind::Setup, &["3..3 is empty"]);
    assert_fails(&bank_test::<Bank>().nodes(0), FailureKind::Setup, &["from 1 to 99"]);
}

#[test]
fn disabled_deduplication_fails_exactly_once() {
    let mut test = bank_test::<Bank>();
    test.options.rules_off.push(Rule::ExactlyOnce);
    assert_fails(&test, FailureKind::ExactlyOnce, &["“Deposit { account: ", "was applied at entries"]);
}

#[test]
fn broken_protocol_is_not_blamed_on_application() {
    let mut test = bank_test::<Bank>().seeds(0..20);
    test.options.rules_off.push(Rule::MajorityQuorum);
    assert_fails(&test, FailureKind::Protocol, &[]);
}

#[test]
fn exactly_once_rejects_wrong_or_unfounded_response() {
    let client = ClientId(1);
    let number = RequestNumber(2);
    let entry = Entry {
        index: LogIndex(3),
        term: Term(1),
        kind: EntryKind::Command,
        log_time: WallTime(0),
        client,
        number,
        class: DurabilityClass::Critical,
        tags: Tags::new(),
        payload: Bytes::new(),
    };
    let check = |number, response| {
        exactly_once::check([(&entry, "5")], [((client, number), Some(response))], |entry| (entry.client, entry.number))
    };
    assert_eq!(check(number, "5"), Ok(()));
    assert!(check(number, "6").unwrap_err().contains("returned 5, but the client received 6"));
    assert!(check(RequestNumber(3), "5").unwrap_err().contains("never applied"));
}

#[test]
fn guide_shows_the_tested_example() {
    let (_, example) = include_str!("guide.rs").split_once("\n\n").expect("the file has a header");
    let guide = include_str!("../../../../../docs/how-to/test-a-state-machine.md");
    assert!(guide.contains(example), "copy guide.rs into docs/how-to/test-a-state-machine.md");
}

const CRASHED_LEADER: &str = r#"
    protocol = "pbft"
    nodes = 7
    until = "5s"
    client = [{ id = "c4", operations = 5, attempts = 2 }]
    step = [
        { at = "1s", bind = { old = "leader" }, propose = { set = { key = "x", value = "1" } } },
        { at = "1500ms", crash = "old" },
        { at = "4s", restart = "old" },
    ]
    expect = [{ at = "5s", committed = { set = { key = "x", value = "1" } } }]
"#;

#[test]
fn scenario_supplies_the_faults() {
    let report = assert_passes(&bank_test::<Bank>().scenario(CRASHED_LEADER).commands(20).seeds(0..2));
    assert_eq!((report.runs, report.crashes, report.partitions), (2, 2, 0));
    assert!(report.commands > 10, "{report:?}");

    let test = bank_test::<SkippedField>().scenario(CRASHED_LEADER);
    assert_fails(&test, FailureKind::Snapshot, &[".protocol(ProtocolName::Pbft).nodes(7)"]);
    assert_fails(&test.protocol(ProtocolName::Pbft).nodes(7), FailureKind::Snapshot, &[]);
}

#[test]
fn unusable_scenario_is_rejected() {
    let byzantine = CRASHED_LEADER.replace(r#"crash = "old""#, r#"byzantine = { node = "n1", as = ["twins"] }"#);
    for (test, phrase) in [
        (bank_test::<Bank>().scenario("nodes = 3"), "the scenario is invalid: "),
        (bank_test::<Bank>().scenario(CRASHED_LEADER).nodes(4), "runs pbft on 7 nodes"),
        (bank_test::<Bank>().scenario(&byzantine), "has a Byzantine node"),
    ] {
        assert_fails(&test, FailureKind::Setup, &[phrase]);
    }
}
