//! Tests the checker on known valid and invalid histories, and against a brute-force search.

use proptest::prelude::*;
use proptest::strategy::ValueTree as _;

use quorumscope_core::types::{ClientId, RequestNumber, Time};

use super::*;

const BUDGET: u64 = 1_000_000;

/// Builds a history of operations on key `x` from explicit invocations and responses.
#[derive(Default)]
struct HistoryBuilder {
    history: History,
    last_request_number: u64,
}

impl HistoryBuilder {
    fn invoke(&mut self, client: u64, operation: &Operation) -> (ClientId, RequestNumber) {
        self.last_request_number += 1;
        let client = ClientId(client);
        let number = RequestNumber(self.last_request_number);
        self.history.invoke(Time(self.last_request_number), client, number, operation.clone().into());
        (client, number)
    }

    fn respond(&mut self, (client, number): (ClientId, RequestNumber), returned: Option<&str>) {
        self.history.respond(Time(self.last_request_number), client, number, returned);
    }

    fn complete(&mut self, client: u64, operation: &Operation, returned: Option<&str>) -> &mut Self {
        let request = self.invoke(client, operation);
        self.respond(request, returned);
        self
    }

    #[track_caller]
    fn assert_fails_with(&self, phrase: &str) {
        let verdict = check(&self.history, BUDGET);
        assert!(matches!(&verdict, Verdict::NotLinearizable(detail) if detail.contains(phrase)), "{verdict:?}");
    }

    #[track_caller]
    fn assert_linearizable(&self) {
        assert_eq!(check(&self.history, BUDGET), Verdict::Linearizable);
    }
}

fn set(value: &str) -> Operation {
    Operation::Set { key: "x".into(), value: value.into() }
}

fn get() -> Operation {
    Operation::Get { key: "x".into() }
}

/// A set with a time to live. Its log time is unknown unless a test gives one.
fn set_with_ttl(value: &str) -> Operation {
    Operation::SetFor { key: "x".into(), value: value.into(), ttl: TimeDelta(1) }
}

fn delete() -> Operation {
    Operation::Delete { key: "x".into() }
}

#[test]
fn sequential_history_is_linearizable() {
    let mut builder = HistoryBuilder::default();
    builder.complete(1, &set("1"), None).complete(2, &set("2"), Some("1")).complete(1, &get(), Some("2"));
    builder.complete(1, &delete(), Some("2")).complete(2, &get(), None).assert_linearizable();
}

#[test]
fn stale_read_is_detected_and_explained() {
    let mut builder = HistoryBuilder::default();
    builder.complete(1, &set("1"), None).complete(1, &set("2"), Some("1")).complete(2, &get(), Some("1"));
    builder.assert_fails_with(
        "c2#3 get x returned \"1\", but in every linearization of the earlier operations, x held \"2\"",
    );
}

#[test]
fn concurrent_read_may_see_old_or_new_value() {
    for value in [None, Some("1")] {
        let mut builder = HistoryBuilder::default();
        let write = builder.invoke(1, &set("1"));
        builder.complete(2, &get(), value);
        builder.respond(write, None);
        builder.assert_linearizable();
    }
}

#[test]
fn read_inversion_during_write_is_detected() {
    let mut builder = HistoryBuilder::default();
    let write = builder.invoke(1, &set("1"));
    builder.complete(2, &get(), Some("1")).complete(3, &get(), None);
    builder.respond(write, None);
    builder.assert_fails_with("c3#3 get x returned nothing");
}

#[test]
fn lost_update_is_detected() {
    let mut builder = HistoryBuilder::default();
    let first = builder.invoke(1, &set("1"));
    let second = builder.invoke(2, &set("2"));
    builder.respond(first, None);
    builder.respond(second, None);
    builder.assert_fails_with("returned nothing");
}

#[test]
fn double_apply_is_detected() {
    let mut builder = HistoryBuilder::default();
    builder.complete(1, &set("1"), Some("1"));
    builder.assert_fails_with(
        "c1#1 set x = 1 returned \"1\", but in every linearization of the earlier operations, x held nothing",
    );
}

#[test]
fn pending_write_may_apply_late_but_only_once() {
    let mut builder = HistoryBuilder::default();
    builder.invoke(1, &set("1"));
    builder.complete(2, &get(), None).complete(2, &set("2"), None).complete(2, &get(), Some("1"));
    builder.assert_linearizable();
    builder.complete(2, &set("3"), Some("1")).complete(2, &get(), Some("1"));
    builder.assert_fails_with("returned \"1\"");
}

#[test]
fn pending_write_may_never_apply() {
    let mut builder = HistoryBuilder::default();
    builder.invoke(1, &set("1"));
    builder.invoke(1, &delete());
    builder.complete(2, &set("2"), None).complete(2, &get(), Some("2")).assert_linearizable();
}

#[test]
fn rejected_write_must_not_be_visible() {
    let mut builder = HistoryBuilder::default();
    let (client, number) = builder.invoke(1, &set("1"));
    builder.history.reject(client, number);
    builder.complete(2, &get(), Some("1"));
    builder.assert_fails_with(
        "c2#2 get x returned \"1\", but in every linearization of the earlier operations, x held nothing",
    );
}

#[test]
fn keys_are_checked_independently() {
    let mut builder = HistoryBuilder::default();
    let set_y = |value: &str| Operation::Set { key: "y".into(), value: value.into() };
    builder
        .complete(1, &set("1"), None)
        .complete(1, &set_y("2"), None)
        .complete(2, &get(), Some("1"))
        .assert_linearizable();
    builder.complete(1, &set_y("3"), None).assert_fails_with("set y = 3 returned nothing");
}

#[test]
fn exhausted_budget_is_undecided() {
    let mut builder = HistoryBuilder::default();
    builder.complete(1, &set("1"), None).complete(2, &get(), Some("1"));
    assert_eq!(check(&builder.history, 0), Verdict::Undecided);
}

#[test]
fn ttl_expires_once_and_only_its_own_value() {
    let verdict = |steps: &[(Operation, Option<&str>)]| {
        let mut builder = HistoryBuilder::default();
        for (operation, returned) in steps {
            builder.complete(1, operation, *returned);
        }
        check(&builder.history, 10_000)
    };
    let is_valid = |steps: &[(Operation, Option<&str>)]| verdict(steps) == Verdict::Linearizable;
    assert!(is_valid(&[(set_with_ttl("1"), None), (get(), Some("1")), (get(), None)]));
    assert!(!is_valid(&[(set("1"), None), (get(), None)]));
    assert!(!is_valid(&[(set_with_ttl("1"), None), (get(), None), (get(), Some("1"))]));
    assert!(!is_valid(&[(set_with_ttl("1"), None), (set("2"), Some("1")), (get(), None)]));
    assert!(is_valid(&[(set_with_ttl("1"), None), (set("2"), None), (get(), Some("2"))]));
}

#[test]
fn pending_ttl_write_may_apply_and_expire() {
    let mut builder = HistoryBuilder::default();
    builder.complete(1, &set("1"), None);
    builder.invoke(2, &set_with_ttl("2"));
    builder.complete(1, &get(), Some("1")).complete(1, &get(), None);
    assert_eq!(check(&builder.history, 10_000), Verdict::Linearizable);
}

/// Adds a non-overlapping operation at log time `at` (microseconds). Any TTL is replaced with 5 µs.
fn complete_at(builder: &mut HistoryBuilder, at: u64, operation: &Operation, returned: Option<&str>) {
    let operation = match operation.clone() {
        Operation::SetFor { key, value, .. } => Operation::SetFor { key, value, ttl: TimeDelta(5) },
        other => other,
    };
    let (client, number) = builder.invoke(1, &operation);
    builder.history.record_execution(client, number, WallTime(at));
    builder.respond((client, number), returned);
}

fn verdict_with_log_time(operations: &[(u64, Operation, Option<&str>)]) -> Verdict {
    let mut builder = HistoryBuilder::default();
    for (at, operation, returned) in operations {
        complete_at(&mut builder, *at, operation, *returned);
    }
    check(&builder.history, BUDGET)
}

#[test]
fn value_expires_exactly_at_known_log_time() {
    let is_valid = |at, value| {
        verdict_with_log_time(&[(10, set_with_ttl("1"), None), (at, get(), value)]) == Verdict::Linearizable
    };
    assert!(is_valid(14, Some("1")) && !is_valid(14, None), "the key lives for 5 µs");
    assert!(is_valid(15, None) && !is_valid(15, Some("1")), "the key then expires");

    let set_again = |at, returned| {
        let operations = [(10, set_with_ttl("1"), None), (at, set("2"), returned), (99, get(), Some("2"))];
        verdict_with_log_time(&operations) == Verdict::Linearizable
    };
    assert!(set_again(14, Some("1")) && set_again(15, None) && !set_again(14, None) && !set_again(15, Some("1")));
}

#[test]
fn decreasing_log_time_is_not_linearizable() {
    let increasing = [(1, set("1"), None), (2, get(), Some("1")), (30, set_with_ttl("2"), Some("1"))];
    assert_eq!(verdict_with_log_time(&increasing), Verdict::Linearizable);
    let decreasing = [(1, set("1"), None), (30, get(), Some("1")), (29, set_with_ttl("2"), Some("1"))];
    assert!(matches!(verdict_with_log_time(&decreasing), Verdict::NotLinearizable(_)));
}

#[test]
fn pending_ttl_write_applies_only_if_executed() {
    for executed in [true, false] {
        let mut builder = HistoryBuilder::default();
        complete_at(&mut builder, 10, &set("1"), None);
        let (client, number) = builder.invoke(2, &set_with_ttl("2"));
        if executed {
            builder.history.record_execution(client, number, WallTime(20));
        }
        complete_at(&mut builder, 30, &get(), None);
        assert_eq!(check(&builder.history, BUDGET) == Verdict::Linearizable, executed);
    }
}

#[test]
fn repeated_execution_keeps_first_log_time() {
    let mut builder = HistoryBuilder::default();
    let (client, number) = builder.invoke(1, &set_with_ttl("1"));
    assert_eq!(builder.history.record_execution(client, number, WallTime(10)), Some(false));
    assert_eq!(builder.history.record_execution(client, number, WallTime(90)), Some(true));
    assert_eq!(builder.history.record_execution(ClientId(9), RequestNumber(9), WallTime(1)), None);
    builder.respond((client, number), None);
    complete_at(&mut builder, 90, &get(), Some("1"));
    builder.assert_fails_with("returned \"1\"");
}

/// Checks 10,000 continuously overlapping operations from three clients.
#[test]
fn long_history_needs_few_steps_per_operation() {
    let mut builder = HistoryBuilder::default();
    let mut value = None;
    let mut pending = Vec::new();
    for number in 0..10_000_u64 {
        let text = number.to_string();
        let request = builder.invoke(number % 3, &set(&text));
        pending.push((request, value.replace(text)));
        if pending.len() == 3 {
            if number % 2 == 0 {
                pending.rotate_left(1);
            }
            let (request, returned) = pending.remove(0);
            builder.respond(request, returned.as_deref());
        }
    }
    assert_eq!(check(&builder.history, 200_000), Verdict::Linearizable);
}

/// Checks 100 sets and 300 gets that are all invoked before the first response.
#[test]
fn fully_concurrent_history_fits_small_budget() {
    for is_stale in [false, true] {
        let mut builder = HistoryBuilder::default();
        let operation = |number: u64| if number.is_multiple_of(4) { set(&number.to_string()) } else { get() };
        let requests: Vec<_> = (0..400).map(|number| builder.invoke(number, &operation(number))).collect();
        let mut value = None;
        // The operations take effect in a different order than they were invoked.
        for number in (0..400).map(|number| number * 7 % 400) {
            let is_set = number % 4 == 0;
            let returned = if is_set { value.replace(number.to_string()) } else { value.clone() };
            builder.respond(requests[usize::try_from(number).expect("the number is small")], returned.as_deref());
        }
        builder.complete(1, &get(), if is_stale { Some("0") } else { value.as_deref() });
        assert_eq!(matches!(check(&builder.history, 2_000), Verdict::Linearizable), !is_stale);
    }
}

/// Many clients set, delete and get a few values. Some never learn their outcome.
#[test]
fn valid_history_with_repeated_values_is_linearizable() {
    for seed in crate::sweep::seeds(0..50) {
        let mut rng = quorumscope_core::rng::Rng::new(seed, 1);
        let mut builder = HistoryBuilder::default();
        let mut value = None;
        let mut pending = Vec::new();
        for client in 0..300 {
            let operation = match rng.below(4) {
                0 => delete(),
                1 => get(),
                _ => set(&rng.below(3).to_string()),
            };
            let request = builder.invoke(client, &operation);
            let returned: Option<String> = value.clone();
            match operation {
                Operation::Set { value: new, .. } => value = Some(new),
                Operation::Delete { .. } => value = None,
                Operation::SetFor { .. } | Operation::Get { .. } | Operation::Read { .. } | Operation::Update(_) => {}
            }

            pending.push((request, returned));
            if pending.len() > 10 {
                let at = usize::try_from(rng.below(10)).expect("the number is small");
                let (request, returned) = pending.swap_remove(at);
                if rng.below(20) > 0 {
                    builder.respond(request, returned.as_deref());
                }
            }
        }
        assert_eq!(check(&builder.history, BUDGET), Verdict::Linearizable, "seed {seed}");
    }
}

/// Tries every order of every subset of pending operations. Takes log time into account if `has_log_time` is set.
fn is_linearizable_by_brute_force(operations: &[Invocation], has_log_time: bool) -> bool {
    let mut executed = operations.to_vec();
    if has_log_time {
        executed.retain(|invocation| invocation.log_time.is_some());
    } else {
        for invocation in &mut executed {
            invocation.log_time = None;
        }
    }
    can_extend(&executed, &mut Vec::new(), Register::EMPTY, WallTime(0))
}

/// The state of the key in the brute-force search.
#[derive(Clone, Copy)]
struct Register<'a> {
    value: Option<&'a str>,
    expires_at: WallTime,
}

impl Register<'_> {
    const EMPTY: Self = Self { value: None, expires_at: NEVER };
}

/// Whether the partial linearization `order`, which ends in `register` at log time `clock`, can be completed.
fn can_extend<'a>(
    operations: &'a [Invocation],
    order: &mut Vec<usize>,
    register: Register<'a>,
    clock: WallTime,
) -> bool {
    let remaining: Vec<usize> = (0..operations.len()).filter(|index| !order.contains(index)).collect();
    if remaining.iter().all(|index| operations[*index].outcome == Outcome::Pending) {
        return true;
    }
    for index in &remaining {
        let invocation = &operations[*index];
        let now = invocation.log_time.unwrap_or(clock);
        let current = if now >= register.expires_at { Register::EMPTY } else { register };
        let matches_response = match &invocation.outcome {
            Outcome::Completed { returned, .. } => returned.as_deref() == current.value,
            Outcome::Pending | Outcome::Rejected => true,
        };
        let has_predecessor = remaining.iter().any(|other| match operations[*other].outcome {
            Outcome::Completed { order: response, .. } => response < invocation.order,
            Outcome::Pending | Outcome::Rejected => false,
        });
        if !matches_response || now < clock || has_predecessor {
            continue;
        }

        let expires_at = expiring_write(invocation).map_or(NEVER, |(_, ttl)| now + ttl);
        let next = written_value(invocation).map_or(current, |value| Register { value, expires_at });
        order.push(*index);
        let is_complete = can_extend(operations, order, next, now);
        order.pop();
        if is_complete {
            return true;
        }
    }
    false
}

/// A randomly generated operation.
#[derive(Clone, Copy, Debug)]
struct RandomOperation {
    client: u64,
    /// 0 is a get, 1 a delete, 2 and 3 a set, and any higher number a set with a TTL.
    kind: u8,
    value: u8,
    /// One of the constants below. Any other number means a correct response.
    fate: u8,
    /// The number of operations between the invocation and the response.
    delay: u8,
}

const RESPONSE_LOST: u8 = 0;
const RESPONSE_ARBITRARY: u8 = 1;
const REQUEST_LOST: u8 = 3;

// Exclusive upper bounds for `kind`.
const KINDS_WITHOUT_TTL: u8 = 4;
const KINDS_WITH_TTL: u8 = 6;

// Numbers of distinct values. With few, most values are written more than once.
const FEW_VALUES: u8 = 3;
const MANY_VALUES: u8 = 9;

fn random_operations(kind_count: u8, value_count: u8) -> impl Strategy<Value = Vec<RandomOperation>> {
    let fields = (1..4_u64, 0..kind_count, 1..=value_count, 0..5_u8, 0..4_u8);
    let random_operation =
        fields.prop_map(|(client, kind, value, fate, delay)| RandomOperation { client, kind, value, fate, delay });
    proptest::collection::vec(random_operation, 1..8)
}

/// Builds a history of overlapping operations. Each completes `delay` operations after its invocation, usually with the
/// correct response.
fn history_of(steps: &[RandomOperation], has_log_time: bool) -> History {
    let mut builder = HistoryBuilder::default();
    let mut waiting: Vec<(usize, (ClientId, RequestNumber), Option<String>)> = Vec::new();
    let mut stored: Option<String> = None;
    let mut expires_at = NEVER;
    for (position, &RandomOperation { client, kind, value, fate, delay }) in steps.iter().enumerate() {
        let now = WallTime(position as u64 / 2);
        let value = value.to_string();
        let operation = match kind {
            0 => get(),
            1 => delete(),
            2 | 3 => set(&value),
            _ => Operation::SetFor { key: "x".into(), value: value.clone(), ttl: TimeDelta(2) },
        };
        let (client, number) = builder.invoke(client, &operation);
        if has_log_time && fate != REQUEST_LOST {
            builder.history.record_execution(client, number, now);
        }

        if now >= expires_at {
            stored = None;
        }
        let response = if fate == RESPONSE_ARBITRARY { Some(value) } else { stored.clone() };
        match operation {
            _ if fate == REQUEST_LOST => {}
            Operation::Set { value, .. } => {
                stored = Some(value);
                expires_at = NEVER;
            }
            Operation::SetFor { value, ttl, .. } => {
                stored = Some(value);
                expires_at = now + ttl;
            }
            Operation::Delete { .. } => stored = None,
            Operation::Get { .. } | Operation::Read { .. } | Operation::Update(_) => {}
        }

        if fate != RESPONSE_LOST && fate != REQUEST_LOST {
            waiting.push((position + usize::from(delay), (client, number), response));
        }
        for (_, request, response) in waiting.extract_if(.., |(due, ..)| *due <= position) {
            builder.respond(request, response.as_deref());
        }
    }
    for (_, request, response) in waiting {
        builder.respond(request, response.as_deref());
    }
    builder.history
}

fn assert_matches_brute_force(history: &History, has_log_time: bool) -> Result<(), TestCaseError> {
    let expected = is_linearizable_by_brute_force(&history.operations, has_log_time);
    let verdict = check(history, BUDGET);
    prop_assert_eq!(verdict == Verdict::Linearizable, expected, "{:?} of {:#?}", verdict, history);
    Ok(())
}

proptest! {
    #![proptest_config(quorumscope_testing::property_config!(crate::sweep::cases(4_000)))]

    #[test]
    fn search_matches_brute_force(steps in random_operations(KINDS_WITHOUT_TTL, FEW_VALUES)) {
        assert_matches_brute_force(&history_of(&steps, false), false)?;
    }

    #[test]
    fn search_matches_brute_force_with_mostly_unique_values(
        steps in random_operations(KINDS_WITHOUT_TTL, MANY_VALUES)
    ) {
        assert_matches_brute_force(&history_of(&steps, false), false)?;
    }

    #[test]
    fn search_matches_brute_force_with_ttl(steps in random_operations(KINDS_WITH_TTL, FEW_VALUES)) {
        let history = history_of(&steps, true);
        let operations: Vec<&Invocation> = history.operations.iter().collect();
        assert_matches_brute_force(&history, can_use_log_time(&operations))?;
    }
}

/// The property tests above would be weak if nearly all random histories were valid, or nearly all invalid.
#[test]
fn generator_yields_valid_and_invalid_histories() {
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let mut valid = 0;
    for _ in 0..500 {
        let steps = random_operations(KINDS_WITHOUT_TTL, FEW_VALUES).new_tree(&mut runner).expect("a tree").current();
        if is_linearizable_by_brute_force(&history_of(&steps, false).operations, false) {
            valid += 1;
        }
    }
    assert!((100..400).contains(&valid), "{valid} of 500 are linearizable");
}
