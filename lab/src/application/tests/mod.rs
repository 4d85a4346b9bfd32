//! Correct state machines pass, and each kind of bug fails with the right explanation.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "these are the bugs to be found")]

mod banks;
mod guide;
mod time;
mod traces;
mod upgrade;

use core::fmt::Debug;
use std::collections::HashSet;

use bytes::Bytes;
use quorumscope_core::entry::{DurabilityClass, Entry, EntryKind, Tags};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber, Term, WallTime};

use self::banks::{
    Bank, ClockInOutput, ClockInState, CopiedOrder, Deposit, HashBank, HoldingBank, ListingBank, LockedBank,
    MergingRestore, OmittedField, Panicking, SECOND_NS, SkippedField, UnsortedSnapshot, deposit,
};
use super::trial::Trial;
use super::{FailureKind, StateMachineTest, TestFailure, TestReport, exactly_once};
use crate::{ProtocolName, StateMachine, sweep};

/// A bank that the tests can run.
trait TestBank: StateMachine<Command = Deposit, Output = u64> + Default {}

impl<S: StateMachine<Command = Deposit, Output = u64> + Default> TestBank for S {}

fn test<S: TestBank>() -> StateMachineTest<S> {
    StateMachineTest::new(S::default, deposit).seeds(0..1)
}

/// Runs the seeds without the final replay, which would wait for the clock.
#[track_caller]
fn passes<S: StateMachine<Command: Debug, Output: Debug>>(test: &StateMachineTest<S>) -> TestReport {
    let mut report = TestReport::default();
    for seed in test.seeds.clone() {
        Trial::run(test, seed).unwrap().add_to(&mut report);
    }
    report
}

#[track_caller]
fn fails<S>(test: &StateMachineTest<S>, kind: FailureKind, phrases: &[&str]) -> TestFailure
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
    let commands = if sweep::is_full_tier() { 200 } else { 50 };
    for protocol in ProtocolName::ALL {
        let report = passes(&test::<Bank>().protocol(protocol).commands(commands).seeds(sweep::seeds(0..10)));
        assert_applied(&report, commands);
        assert!(report.crashes > 0 && report.partitions > 0 && report.restores > 0, "{protocol:?}: {report:?}");
        assert!(report.duplicates > 0 || protocol.signs(), "{protocol:?}: {report:?}");
    }
}

#[test]
fn correct_bank_passes_with_other_cluster_sizes() {
    for protocol in ProtocolName::ALL.into_iter().step_by(sweep::stride()) {
        for nodes in [1, 2, 5] {
            assert_applied(&passes(&test::<Bank>().protocol(protocol).nodes(nodes).commands(30)), 30);
        }
    }
}

#[test]
fn bank_behind_mutex_passes() {
    for protocol in ProtocolName::ALL.into_iter().step_by(sweep::stride()) {
        assert!(passes(&test::<LockedBank<false>>().protocol(protocol)).restores > 0);
    }
}

#[test]
fn factory_that_shares_state_is_rejected() {
    let shared = LockedBank::<false>::default();
    fails(&StateMachineTest::new(move || shared.clone(), deposit), FailureKind::Setup, &["independent instances"]);
}

#[test]
fn frozen_copy_that_shares_state_fails() {
    fails(&test::<LockedBank<true>>(), FailureKind::Snapshot, &["`freeze`"]);
}

#[test]
fn hash_map_fails_only_under_byzantine_protocols() {
    for protocol in ProtocolName::ALL {
        let test = test::<HashBank>().protocol(protocol).commands(50);
        if protocol.signs() {
            fails(&test, FailureKind::Fatal, &["In the initial state", "`.balances`", "use a `BTreeMap`"]);
        } else {
            assert!(passes(&test).restores > 0);
        }
    }
}

#[test]
fn output_may_have_hash_order_only_in_unsigned_set() {
    let set = StateMachineTest::new(ListingBank::<HashSet<u64>>::default, deposit).seeds(0..1).commands(50);
    assert_applied(&passes(&set), 50);
    fails(&set.protocol(ProtocolName::Pbft), FailureKind::Fatal, &["the output of entry", "`BTreeSet`"]);
    let list = StateMachineTest::new(ListingBank::<Vec<u64>>::default, deposit);
    fails(&list, FailureKind::Determinism, &["but another replica returned"]);
}

#[test]
fn copied_hash_order_fails_under_every_protocol() {
    for protocol in ProtocolName::ALL {
        let test = test::<CopiedOrder>().protocol(protocol);
        if protocol.signs() {
            fails(&test, FailureKind::Fatal, &["`.accounts`", "`HashSet`"]);
        } else {
            fails(&test, FailureKind::Determinism, &["`.audits[", "`HashSet`"]);
        }
    }
}

#[test]
fn unsorted_snapshot_fails_only_under_byzantine_protocols() {
    for protocol in ProtocolName::ALL {
        let test = test::<UnsortedSnapshot>().protocol(protocol);
        if protocol.signs() {
            fails(&test, FailureKind::Determinism, &["in another order", "`BTreeMap` and `BTreeSet`"]);
        } else {
            assert!(passes(&test).restores > 0);
        }
    }
}

#[test]
fn system_clock_fails_under_every_protocol() {
    for protocol in ProtocolName::ALL {
        fails(&test::<ClockInState<1>>().protocol(protocol), FailureKind::Determinism, &["a different state"]);
        let phrases = ["Deposit { account: ", "but another replica returned", "system clock"];
        fails(&test::<ClockInOutput>().protocol(protocol), FailureKind::Determinism, &phrases);
    }
}

/// With one command on one node, all instances usually apply it within the same second.
#[test]
fn system_clock_in_whole_seconds_fails() {
    fails(&test::<ClockInState<SECOND_NS>>().nodes(1).commands(1), FailureKind::Determinism, &["system clock"]);
}

#[test]
fn incomplete_snapshot_fails_under_every_protocol() {
    for protocol in ProtocolName::ALL {
        let phrases = ["a different state", "#[serde(skip)]"];
        fails(&test::<SkippedField>().protocol(protocol), FailureKind::Snapshot, &phrases);
        let phrases = ["returned 1, but another replica returned 2"];
        fails(&test::<OmittedField>().protocol(protocol), FailureKind::Snapshot, &phrases);
    }
}

#[test]
fn restore_that_merges_fails() {
    fails(&test::<MergingRestore>(), FailureKind::Snapshot, &["replace the whole state"]);
}

#[test]
fn expiry_is_simulated_and_checked() {
    for protocol in ProtocolName::ALL.into_iter().step_by(sweep::stride()) {
        assert!(passes(&test::<HoldingBank<true>>().protocol(protocol)).restores > 0);
    }
    let never_releases = test::<HoldingBank<true>>()
        .invariant(|bank| if bank.released() == 0 { Ok(()) } else { Err("a deposit was released".into()) });
    fails(&never_releases, FailureKind::Invariant, &["At the expiry"]);
    fails(&test::<HoldingBank<false>>(), FailureKind::Snapshot, &["has no expiry"]);
}

#[test]
fn invariant_fails_by_error_or_panic() {
    let by_error = test::<Bank>().invariant(|_| Ok(())).invariant(|bank| match bank.0.len() {
        0..3 => Ok(()),
        accounts => Err(format!("{accounts} accounts")),
    });
    fails(&by_error, FailureKind::Invariant, &["}: 3 accounts"]);
    let by_panic = test::<Bank>().invariant(|bank| {
        assert!(!bank.0.is_empty(), "no accounts");
        Ok(())
    });
    fails(&by_panic, FailureKind::Invariant, &["In the initial state: no accounts"]);
}

#[test]
fn panic_fails_and_repeats_from_its_seed() {
    let repeat = "repeat: .protocol(ProtocolName::Pbft).nodes(4).commands(200).seeds(7..8)";
    let phrases = ["Panicking failed", "Deposit { account: ", "the vault is full", repeat];
    let first = fails(&test::<Panicking>().protocol(ProtocolName::Pbft).seeds(7..20), FailureKind::Fatal, &phrases);
    assert_eq!(first.seed(), Some(7));

    let again = test::<Panicking>().protocol(ProtocolName::Pbft).nodes(4).commands(200).seeds(7..8);
    assert!(fails(&again, FailureKind::Fatal, &[]).trace() == first.trace());
}

#[test]
fn test_without_commands_fails() {
    fails(&test::<Bank>().commands(0), FailureKind::Setup, &["No command was applied"]);
    fails(&test::<Bank>().seeds(3..3), FailureKind::Setup, &["3..3 is empty"]);
    fails(&test::<Bank>().nodes(0), FailureKind::Setup, &["from 1 to 99"]);
}

#[test]
fn disabled_deduplication_fails_exactly_once() {
    let mut test = test::<Bank>();
    test.options.rules_off.push(Rule::ExactlyOnce);
    fails(&test, FailureKind::ExactlyOnce, &["“Deposit { account: ", "was applied at entries"]);
}

#[test]
fn broken_protocol_is_not_blamed_on_application() {
    let mut test = test::<Bank>().seeds(0..20);
    test.options.rules_off.push(Rule::MajorityQuorum);
    fails(&test, FailureKind::Protocol, &[]);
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
    let guide = include_str!("../../../../docs/how-to/test-a-state-machine.md");
    assert!(guide.contains(example), "copy guide.rs into docs/how-to/test-a-state-machine.md");
}
