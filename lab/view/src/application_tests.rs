//! Tests that the trace of a failed `StateMachineTest` is readable without the application's types.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "one bank reads the clock, and a trace is a file"
)]

use core::panic::AssertUnwindSafe;
use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use quorumscope_core::entry::Entry;
use quorumscope_core::record::{Body, Names, Record, Verdict};
use quorumscope_lab::state::{Content, Liveness};
use quorumscope_lab::{Context, FailureKind, ProtocolName, Rng, StateMachine, StateMachineTest, TestFailure, trace};
use serde::{Deserialize, Serialize};

use crate::machine_state::replay_node_state;
use crate::timeline::Timeline;
use crate::view_model::{self, Glyph};
use crate::{View, causes};

#[derive(Debug, Serialize, Deserialize)]
struct Deposit {
    account: u64,
    amount: u64,
}

/// A correct bank.
#[derive(Default, Serialize, Deserialize)]
struct Bank(BTreeMap<u64, u64>);

impl StateMachine for Bank {
    type Command = Deposit;
    type Output = u64;

    fn apply(&mut self, Deposit { account, amount }: Deposit, _: &Context) -> u64 {
        let balance = self.0.entry(account).or_default();
        *balance += amount;
        *balance
    }
}

/// Stores the system clock in seconds, and never returns it.
#[derive(Default, Serialize, Deserialize)]
struct ClockInState {
    accounts: Bank,
    clock_readings: Vec<u64>,
}

impl StateMachine for ClockInState {
    type Command = Deposit;
    type Output = u64;

    fn apply(&mut self, deposit: Deposit, context: &Context) -> u64 {
        self.clock_readings.push(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs());
        self.accounts.apply(deposit, context)
    }
}

/// Panics once a balance exceeds 300.
#[derive(Default, Serialize, Deserialize)]
struct Panicking(Bank);

impl StateMachine for Panicking {
    type Command = Deposit;
    type Output = u64;

    fn apply(&mut self, deposit: Deposit, context: &Context) -> u64 {
        let balance = self.0.apply(deposit, context);
        assert!(balance <= 300, "the vault is full");
        balance
    }
}

fn bank_test<S: StateMachine<Command = Deposit, Output = u64> + Default>() -> StateMachineTest<S> {
    let random_deposit = |rng: &mut Rng| Deposit { account: rng.below(8), amount: 1 + rng.below(100) };
    StateMachineTest::new(S::default, random_deposit).seeds(0..1)
}

#[track_caller]
fn assert_fails<S>(test: &StateMachineTest<S>, kind: FailureKind) -> TestFailure
where
    S: StateMachine<Command = Deposit, Output = u64>,
{
    let failure = test.run().expect_err("the test finds the bug");
    assert_eq!(failure.kind(), kind, "{failure}");
    failure
}

/// Loads a trace as the page does: the file's reader, then postcard between its two modules, then a timeline.
fn load_trace(trace: &str) -> (Vec<Record>, Timeline) {
    let (summary, records) = trace::read(trace).unwrap();
    assert!(summary.sealed);
    assert_eq!(summary.header.scenario, None, "a replay would run the key-value store");
    let records: Vec<Record> = postcard::from_bytes(&postcard::to_allocvec(&records).unwrap()).unwrap();
    let mut timeline = Timeline::new();
    timeline.push(records.clone());
    (records, timeline)
}

fn last_view(timeline: &mut Timeline) -> View {
    timeline.view_at(timeline.len()).clone()
}

#[test]
fn trace_shows_commands_outputs_and_violation() {
    for protocol in ProtocolName::ALL {
        let test = bank_test::<Bank>().protocol(protocol).invariant(|bank| match bank.0.values().sum::<u64>() {
            0..600 => Ok(()),
            _ => Err("too rich".into()),
        });
        let failure = assert_fails(&test, FailureKind::Invariant);
        let (records, mut timeline) = load_trace(&failure.trace().unwrap());
        let view = last_view(&mut timeline);
        assert_eq!((view.protocol_name(), view.name.as_str()), (protocol, "Bank, seed 0"));

        let [violation] = &view.violations[..] else { panic!("{:?}", view.violations) };
        assert_eq!(violation.property, "Application invariant");
        assert!(violation.node.is_some() && violation.detail.ends_with("too rich"), "{violation:?}");

        // Log entries show the commands' `Debug` text.
        let entries: Vec<&Entry> = view.nodes.values().flat_map(|node| &node.log).map(|entry| &**entry).collect();
        let texts: Vec<String> =
            entries.iter().map(|entry| view_model::entry_display(entry.borrowed(), Names::NONE).text).collect();
        assert!(texts.iter().any(|text| text.starts_with("Deposit { account: ")), "{texts:?}");
        assert!(!texts.iter().any(|text| text.contains("not a known operation")), "{texts:?}");

        // Clients and responses show the outputs.
        let operations = view.clients.values().flat_map(|client| &client.operations);
        let deposits = operations.filter(|operation| !operation.operation.opens_session());
        let mut completions: Vec<_> = deposits.filter_map(|operation| operation.completion.as_ref()).collect();
        // A command has no result if its node crashed.
        completions.retain(|(_, verdict, _)| *verdict != Verdict::Unknown);
        assert!(!completions.is_empty(), "{protocol:?}");
        for (_, verdict, output) in completions {
            assert!(*verdict == Verdict::Ok && output.to_string().parse::<u64>().is_ok(), "{verdict:?} {output}");
        }
        for message in view.messages.values() {
            if let Content::Response { outcome, .. } = &message.content {
                let display = view_model::outcome_display(outcome, Names::NONE);
                assert!(display.glyph != Glyph::Plus || display.text.parse::<u64>().is_ok(), "{display:?}");
            }
        }

        // The state is unknown, and must not appear as an empty key-value store.
        let entry_at = |index| entries.iter().find(|entry| entry.index == index).map(|entry| (*entry).clone().into());
        assert!(view.nodes.keys().all(|node| replay_node_state(&view, *node, entry_at).is_none()));

        // The violation is the last record, and has an explanation.
        let last = records.last().unwrap();
        assert!(matches!(last.body, Body::Violated { .. }));
        let chain =
            causes::causal_chain(last.id, protocol, |id| records.iter().find(|record| record.id == id), Names::NONE)
                .unwrap();
        assert!(chain.links[0].explanation.sentence.contains("too rich"), "{:?}", chain.links[0].explanation);
    }
}

/// The final replay finds this failure after the run, whose last step may have left no record.
#[test]
fn trace_of_failed_replay_is_readable() {
    for seed in crate::sweep::long::seeds(5..9) {
        let test = bank_test::<ClockInState>().commands(50).seeds(seed..seed + 1);
        let (records, _) = load_trace(&assert_fails(&test, FailureKind::Determinism).trace().unwrap());
        assert!(matches!(records.last(), Some(Record { body: Body::Violated { .. }, cause: None, .. })));
    }
}

#[test]
fn check_writes_trace_and_names_it() {
    let panic = std::panic::catch_unwind(AssertUnwindSafe(|| bank_test::<Panicking>().check())).unwrap_err();
    let message = panic.downcast_ref::<String>().unwrap();
    assert!(message.contains("with seed 0") && message.contains("the vault is full"), "{message}");

    let path = message.lines().find_map(|line| line.strip_prefix("trace:")).unwrap().trim();
    let trace = std::fs::read_to_string(path).unwrap();
    std::fs::remove_file(path).unwrap();

    let (_, mut timeline) = load_trace(&trace);
    let view = last_view(&mut timeline);
    assert!(view.nodes.values().any(|node| node.liveness == Liveness::Halted), "a panic stops the node");
}
