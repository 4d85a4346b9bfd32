//! Tests the checker with simulated clients against a correct store and a faulty one.

use quorumscope_core::client::Routing;
use quorumscope_core::machine::RawStateMachine as _;
use quorumscope_core::machine::any::{AnyCommand, MachineKind};
use quorumscope_core::machine::kv::{CommandResult, Condition, Item, KeyValue, Operation, WriteResult};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RequestNumber, Time, TimeDelta, WallTime};

use crate::check::linearizable::{History, Verdict, check};
use crate::sim::client::SimClient;
use crate::sim::{ClientSetup, Workload};

const BUDGET: u64 = 200_000;

const CLIENTS: u64 = 8;

/// One request or response in this many is lost.
const LOSS_ODDS: u64 = 50;

/// Runs eight concurrent clients. One operation in 25 loses its request or response. `tamper` modifies the operation
/// that the store executes.
fn simulate_clients(seed: u64, steps: u64, ttl: Option<(TimeDelta, TimeDelta)>, tamper: fn(&mut Operation)) -> History {
    let mut rng = Rng::new(seed, 1);
    let mut store = KeyValue::default();
    let mut history = History::default();
    let workload = Workload { swaps: true, ttl, ..Workload::new(0, 1, (TimeDelta(0), TimeDelta(0))) };
    let new_client =
        |id| SimClient::new(ClientSetup::manual(ClientId(id)), seed, vec![NodeId(1)], Routing::PresumedLeader);
    let mut clients: Vec<(SimClient, Option<AnyCommand>, Option<CommandResult>)> =
        (1..=CLIENTS).map(|id| (new_client(id), None, None)).collect();

    for step in 1..=steps {
        let (client, request, response) = &mut clients[usize::try_from(rng.below(CLIENTS)).unwrap()];
        let id = client.setup.id;
        match (request.take(), response.take()) {
            (None, _) => {
                let command = client.generate_command(MachineKind::Kv, &workload);
                client.session.skip_through(RequestNumber(client.session.last_number().0 + 1));
                history.invoke(Time(step), id, client.session.last_number(), command.clone());
                *request = Some(command);
            }
            (Some(_), _) if rng.below(LOSS_ODDS) == 0 => {}
            (Some(command), None) => {
                let AnyCommand::Kv(mut operation) = command.clone() else { unreachable!("the machine is the store") };
                tamper(&mut operation);
                *response = CommandResult::decode(&store.apply(LogIndex(step), WallTime(step), &operation.encode()));
                *request = Some(command);
            }
            (Some(command), Some(response)) => {
                client.learn_version(&command, &response);
                history.respond_with(Time(step), id, client.session.last_number(), response);
            }
        }
    }
    history
}

/// Checks a sequence of non-overlapping operations. An operation without a response stays pending.
fn check_sequential(calls: &[(&str, Option<CommandResult>)]) -> Verdict {
    let mut history = History::default();
    for (number, (text, response)) in (1..).map(RequestNumber).zip(calls) {
        history.invoke(Time(0), ClientId(1), number, Operation::from_text(text).unwrap().into());
        if let Some(response) = response {
            history.respond_with(Time(0), ClientId(1), number, response.clone());
        }
    }
    check(&history, BUDGET)
}

#[test]
fn correct_store_histories_are_linearizable() {
    for seed in 0..20 {
        let ttl = (seed % 2 == 0).then_some((TimeDelta(1), TimeDelta(30)));
        assert_eq!(check(&simulate_clients(seed, 900, ttl, |_| {}), BUDGET), Verdict::Linearizable, "seed {seed}");
    }
    let long_history = simulate_clients(0, 20_000, None, |_| {});
    assert_eq!([check(&long_history, BUDGET), check(&long_history, 100)], [Verdict::Linearizable, Verdict::Undecided]);
}

#[test]
fn store_ignoring_conditions_is_detected() {
    let drop_condition = |operation: &mut Operation| {
        if let Operation::Update(update) = operation {
            update.condition = Condition::default();
        }
    };
    for seed in 0..20 {
        assert!(
            matches!(check(&simulate_clients(seed, 300, None, drop_condition), BUDGET), Verdict::NotLinearizable(_)),
            "seed {seed}"
        );
    }
}

/// Every invalid response is detected, and a pending write can account for only one revision.
#[test]
fn checker_rejects_inconsistent_revisions() {
    let written = |written| Some(CommandResult::Written { written, previous: None });
    let done = |revision, existed| written(WriteResult::Done { revision, existed });
    let unmet = |revision| written(WriteResult::Unmet { current: Some(revision) });
    let item = |value: &'static str, revision| {
        Some(CommandResult::Item(Some(Item { value: value.into(), revision, expires: None })))
    };
    let first_write = || ("set x = 1 if absent", done(4, false));
    let pending_write = || ("set x = 2 if revision 4", None);

    assert_eq!(
        check_sequential(&[
            first_write(),
            pending_write(),
            ("delete x if revision 4", unmet(6)),
            ("read x", item("2", 6))
        ]),
        Verdict::Linearizable
    );
    assert_eq!(
        check_sequential(&[
            first_write(),
            ("set x = 2 if revision 4", done(6, true)),
            ("set x = 3 if revision 4", done(8, true))
        ]),
        Verdict::NotLinearizable(format!(
            "c1{} set x = 3 if revision 4 returned \"revision 8\", which no linearization of the operations on x \
             allows",
            RequestNumber(3)
        ))
    );

    for calls in [
        vec![first_write(), ("set x = 2 if revision 4", unmet(4))],
        vec![first_write(), ("delete x", done(6, true)), ("set x = 1", done(4, false))],
        vec![first_write(), ("read x", item("1", 6))],
        vec![first_write(), ("read x", Some(CommandResult::Item(None)))],
        vec![first_write(), ("renew x for 5 ms", done(6, true))],
        vec![first_write(), pending_write(), ("read x", item("2", 6)), ("read x", item("1", 4))],
        vec![first_write(), pending_write(), ("read x", item("2", 6)), ("delete x if revision 6", unmet(8))],
        vec![first_write(), ("set x = 2 if absent", None), ("read x", item("2", 6))],
    ] {
        assert!(matches!(check_sequential(&calls), Verdict::NotLinearizable(_)), "{calls:?}");
    }
}
