//! Tests the checker on known valid and invalid histories, and against a brute-force search.

use proptest::prelude::*;
use proptest::strategy::ValueTree as _;

use quorumscope_core::types::{ClientId, RequestNumber, Time};

use super::*;

const BUDGET: u64 = 1_000_000;

/// Builds a history of operations on key `x` from explicit invocations and responses.
#[derive(Default)]
struct Script {
    history: History,
    last: u64,
}

impl Script {
    fn begin(&mut self, client: u64, operation: &Operation) -> (ClientId, RequestNumber) {
        self.last += 1;
        let name = (ClientId(client), RequestNumber(self.last));
        self.history.invoke(Time(self.last), name.0, name.1, operation.clone().into());
        name
    }

    fn end(&mut self, (client, number): (ClientId, RequestNumber), before: Option<&str>) {
        self.history.respond(Time(self.last), client, number, before);
    }

    fn whole(&mut self, client: u64, operation: &Operation, before: Option<&str>) -> &mut Self {
        let name = self.begin(client, operation);
        self.end(name, before);
        self
    }

    #[track_caller]
    fn fails_with(&self, words: &str) {
        let verdict = check(&self.history, BUDGET);
        assert!(matches!(&verdict, Verdict::NotLinearizable(detail) if detail.contains(words)), "{verdict:?}");
    }

    #[track_caller]
    fn holds(&self) {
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
fn set_for(value: &str) -> Operation {
    Operation::SetFor { key: "x".into(), value: value.into(), ttl: TimeDelta(1) }
}

fn delete() -> Operation {
    Operation::Delete { key: "x".into() }
}

#[test]
fn sequential_history_is_linearizable() {
    let mut script = Script::default();
    script.whole(1, &set("1"), None).whole(2, &set("2"), Some("1")).whole(1, &get(), Some("2"));
    script.whole(1, &delete(), Some("2")).whole(2, &get(), None).holds();
}

#[test]
fn stale_read_is_detected_and_explained() {
    let mut script = Script::default();
    script.whole(1, &set("1"), None).whole(1, &set("2"), Some("1")).whole(2, &get(), Some("1"));
    script.fails_with("c2#3 get x returned \"1\", but in every linearization of the earlier operations, x held \"2\"");
}

#[test]
fn concurrent_read_may_see_old_or_new_value() {
    for seen in [None, Some("1")] {
        let mut script = Script::default();
        let write = script.begin(1, &set("1"));
        script.whole(2, &get(), seen);
        script.end(write, None);
        script.holds();
    }
}

#[test]
fn read_inversion_during_write_is_detected() {
    let mut script = Script::default();
    let write = script.begin(1, &set("1"));
    script.whole(2, &get(), Some("1")).whole(3, &get(), None);
    script.end(write, None);
    script.fails_with("c3#3 get x returned nothing");
}

#[test]
fn lost_update_is_detected() {
    let mut script = Script::default();
    let (a, b) = (script.begin(1, &set("1")), script.begin(2, &set("2")));
    script.end(a, None);
    script.end(b, None);
    script.fails_with("returned nothing");
}

#[test]
fn double_apply_is_detected() {
    let mut script = Script::default();
    script.whole(1, &set("1"), Some("1"));
    script.fails_with(
        "c1#1 set x = 1 returned \"1\", but in every linearization of the earlier operations, x held nothing",
    );
}

#[test]
fn pending_write_may_apply_late_but_only_once() {
    let mut script = Script::default();
    script.begin(1, &set("1"));
    script.whole(2, &get(), None).whole(2, &set("2"), None).whole(2, &get(), Some("1"));
    script.holds();
    script.whole(2, &set("3"), Some("1")).whole(2, &get(), Some("1"));
    script.fails_with("returned \"1\"");
}

#[test]
fn pending_write_may_never_apply() {
    let mut script = Script::default();
    script.begin(1, &set("1"));
    script.begin(1, &delete());
    script.whole(2, &set("2"), None).whole(2, &get(), Some("2")).holds();
}

#[test]
fn rejected_write_must_not_be_visible() {
    let mut script = Script::default();
    let (client, number) = script.begin(1, &set("1"));
    script.history.reject(client, number);
    script.whole(2, &get(), Some("1"));
    script
        .fails_with("c2#2 get x returned \"1\", but in every linearization of the earlier operations, x held nothing");
}

#[test]
fn keys_are_checked_independently() {
    let mut script = Script::default();
    let other = |value: &str| Operation::Set { key: "y".into(), value: value.into() };
    script.whole(1, &set("1"), None).whole(1, &other("2"), None).whole(2, &get(), Some("1")).holds();
    script.whole(1, &other("3"), None).fails_with("set y = 3 returned nothing");
}

#[test]
fn exhausted_budget_is_undecided() {
    let mut script = Script::default();
    script.whole(1, &set("1"), None).whole(2, &get(), Some("1"));
    assert_eq!(check(&script.history, 0), Verdict::Undecided);
}

#[test]
fn ttl_expires_once_and_only_its_own_value() {
    let verdict = |moves: &[(Operation, Option<&str>)]| {
        let mut script = Script::default();
        for (operation, before) in moves {
            script.whole(1, operation, *before);
        }
        check(&script.history, 10_000)
    };
    let good = |moves: &[(Operation, Option<&str>)]| verdict(moves) == Verdict::Linearizable;
    assert!(good(&[(set_for("1"), None), (get(), Some("1")), (get(), None)]));
    assert!(!good(&[(set("1"), None), (get(), None)]));
    assert!(!good(&[(set_for("1"), None), (get(), None), (get(), Some("1"))]));
    assert!(!good(&[(set_for("1"), None), (set("2"), Some("1")), (get(), None)]));
    assert!(good(&[(set_for("1"), None), (set("2"), None), (get(), Some("2"))]));
}

#[test]
fn pending_ttl_write_may_apply_and_expire() {
    let mut script = Script::default();
    script.whole(1, &set("1"), None);
    script.begin(2, &set_for("2"));
    script.whole(1, &get(), Some("1")).whole(1, &get(), None);
    assert_eq!(check(&script.history, 10_000), Verdict::Linearizable);
}

/// Adds a non-overlapping operation at log time `at` (microseconds). Any TTL is replaced with 5 µs.
fn dated(script: &mut Script, at: u64, operation: &Operation, before: Option<&str>) {
    let operation = match operation.clone() {
        Operation::SetFor { key, value, .. } => Operation::SetFor { key, value, ttl: TimeDelta(5) },
        other => other,
    };
    let name = script.begin(1, &operation);
    script.history.executed(name.0, name.1, WallTime(at));
    script.end(name, before);
}

fn dated_verdict(operations: &[(u64, Operation, Option<&str>)]) -> Verdict {
    let mut script = Script::default();
    operations.iter().for_each(|(at, operation, before)| dated(&mut script, *at, operation, *before));
    check(&script.history, BUDGET)
}

#[test]
fn value_expires_exactly_at_known_log_time() {
    let good = |at, found| dated_verdict(&[(10, set_for("1"), None), (at, get(), found)]) == Verdict::Linearizable;
    assert!(good(14, Some("1")) && !good(14, None), "the key lives for 5 µs");
    assert!(good(15, None) && !good(15, Some("1")), "the key then expires");
    let set_again = |at, before| {
        let operations = [(10, set_for("1"), None), (at, set("2"), before), (99, get(), Some("2"))];
        dated_verdict(&operations) == Verdict::Linearizable
    };
    assert!(set_again(14, Some("1")) && set_again(15, None) && !set_again(14, None) && !set_again(15, Some("1")));
}

#[test]
fn decreasing_log_time_is_not_linearizable() {
    let forth = [(1, set("1"), None), (2, get(), Some("1")), (30, set_for("2"), Some("1"))];
    assert_eq!(dated_verdict(&forth), Verdict::Linearizable);
    let back = [(1, set("1"), None), (30, get(), Some("1")), (29, set_for("2"), Some("1"))];
    assert!(matches!(dated_verdict(&back), Verdict::NotLinearizable(_)));
}

#[test]
fn pending_ttl_write_applies_only_if_executed() {
    for executed in [true, false] {
        let mut script = Script::default();
        dated(&mut script, 10, &set("1"), None);
        let open = script.begin(2, &set_for("2"));
        if executed {
            script.history.executed(open.0, open.1, WallTime(20));
        }
        dated(&mut script, 30, &get(), None);
        assert_eq!(check(&script.history, BUDGET) == Verdict::Linearizable, executed);
    }
}

#[test]
fn repeated_execution_keeps_first_log_time() {
    let mut script = Script::default();
    let name = script.begin(1, &set_for("1"));
    let executed = |script: &mut Script, at| script.history.executed(name.0, name.1, WallTime(at));
    assert_eq!([10, 90].map(|at| executed(&mut script, at)), [Some(false), Some(true)]);
    assert_eq!(script.history.executed(ClientId(9), RequestNumber(9), WallTime(1)), None);
    script.end(name, None);
    dated(&mut script, 90, &get(), Some("1"));
    script.fails_with("returned \"1\"");
}

/// Checks 10,000 continuously overlapping operations from three clients.
#[test]
fn long_history_needs_few_steps_per_operation() {
    let mut script = Script::default();
    let mut value = None;
    let mut open = Vec::new();
    for number in 0..10_000_u64 {
        let text = number.to_string();
        let name = script.begin(number % 3, &set(&text));
        open.push((name, value.replace(text)));
        if open.len() == 3 {
            open.rotate_left(usize::from(number % 2 == 0));
            let (name, before) = open.remove(0);
            script.end(name, before.as_deref());
        }
    }
    assert_eq!(check(&script.history, 200_000), Verdict::Linearizable);
}

/// Checks 100 sets and 300 gets that are all invoked before the first response.
#[test]
fn fully_concurrent_history_fits_small_budget() {
    for is_stale in [false, true] {
        let mut script = Script::default();
        let operation = |number: u64| if number.is_multiple_of(4) { set(&number.to_string()) } else { get() };
        let names: Vec<_> = (0..400).map(|number| script.begin(number, &operation(number))).collect();
        let mut value = None;
        // The operations take effect in a different order than they were invoked.
        for number in (0..400).map(|number| number * 7 % 400) {
            let is_set = number % 4 == 0;
            let before = if is_set { value.replace(number.to_string()) } else { value.clone() };
            script.end(names[usize::try_from(number).expect("the number is small")], before.as_deref());
        }
        script.whole(1, &get(), if is_stale { Some("0") } else { value.as_deref() });
        assert_eq!(matches!(check(&script.history, 2_000), Verdict::Linearizable), !is_stale);
    }
}

/// Many clients set, delete and get a few values. Some never learn their outcome.
#[test]
fn valid_history_with_repeated_values_is_linearizable() {
    for seed in crate::sweep::seeds(0..50) {
        let mut rng = quorumscope_core::rng::Rng::new(seed, 1);
        let (mut script, mut value, mut open) = (Script::default(), None, Vec::new());
        for client in 0..300 {
            let operation = match rng.below(4) {
                0 => delete(),
                1 => get(),
                _ => set(&rng.below(3).to_string()),
            };
            let name = script.begin(client, &operation);
            let before: Option<String> = value.clone();
            match operation {
                Operation::Set { value: new, .. } => value = Some(new),
                Operation::Delete { .. } => value = None,
                Operation::SetFor { .. } | Operation::Get { .. } | Operation::Read { .. } | Operation::Update(_) => {}
            }
            open.push((name, before));
            if open.len() > 10 {
                let at = usize::try_from(rng.below(10)).expect("the number is small");
                let (name, before) = open.swap_remove(at);
                if rng.below(20) > 0 {
                    script.end(name, before.as_deref());
                }
            }
        }
        assert_eq!(check(&script.history, BUDGET), Verdict::Linearizable, "seed {seed}");
    }
}

/// Tries every order of every subset of pending operations. Takes log time into account if `has_log_time` is set.
fn brute_force(operations: &[Invocation], has_log_time: bool) -> bool {
    type Held<'a> = (Option<&'a str>, WallTime);
    fn extend<'a>(operations: &'a [Invocation], done: &mut Vec<usize>, held: Held<'a>, clock: WallTime) -> bool {
        let is_open = |invoked: &Invocation| invoked.outcome == Outcome::Open;
        let left: Vec<usize> = (0..operations.len()).filter(|at| !done.contains(at)).collect();
        if left.iter().all(|at| is_open(&operations[*at])) {
            return true;
        }
        let must_come_first = |at: usize| {
            left.iter().any(|other| {
                matches!(operations[*other].outcome, Outcome::Completed { order, .. } if order < operations[at].order)
            })
        };
        left.iter().any(|at| {
            let invoked = &operations[*at];
            let now = invoked.log_time.unwrap_or(clock);
            let held = if now >= held.1 { (None, NEVER) } else { held };
            let fits = match &invoked.outcome {
                Outcome::Completed { before, .. } => before.as_deref() == held.0,
                Outcome::Open | Outcome::Rejected => true,
            };
            if !fits || now < clock || must_come_first(*at) {
                return false;
            }
            let until = expiring_write(invoked).map_or(NEVER, |(_, ttl)| now + ttl);
            let after = written(invoked).map_or(held, |text| (text, until));
            done.push(*at);
            let found = extend(operations, done, after, now);
            done.pop();
            found
        })
    }
    let mut executed = operations.to_vec();
    executed.retain(|invoked| !has_log_time || invoked.log_time.is_some());
    executed.iter_mut().for_each(|invoked| invoked.log_time = invoked.log_time.filter(|_| has_log_time));
    extend(&executed, &mut Vec::new(), (None, NEVER), WallTime(0))
}

/// Random moves. Each has a client, a kind, a value, an outcome and a delay.
fn moves(kinds: u8, values: u8) -> impl Strategy<Value = Vec<(u64, u8, u8, u8, u8)>> {
    proptest::collection::vec((1..4_u64, 0..kinds, 1..=values, 0..5_u8, 0..4_u8), 1..8)
}

/// Builds a history of overlapping operations. Each completes `delay` moves after its invocation, usually with the
/// correct response.
fn history_of(moves: &[(u64, u8, u8, u8, u8)], has_log_time: bool) -> History {
    let mut script = Script::default();
    let mut waiting: Vec<(usize, (ClientId, RequestNumber), Option<String>)> = Vec::new();
    let mut held: (Option<String>, WallTime) = (None, NEVER);
    for (at, (client, kind, text, fate, delay)) in moves.iter().enumerate() {
        let now = WallTime(at as u64 / 2);
        let (key, value) = ("x".to_owned(), text.to_string());
        let operation = match kind {
            0 => get(),
            1 => delete(),
            2 | 3 => set(&value),
            _ => Operation::SetFor { key, value, ttl: TimeDelta(2) },
        };
        let name = script.begin(*client, &operation);
        if has_log_time && *fate != 3 {
            script.history.executed(name.0, name.1, now);
        }
        if now >= held.1 {
            held = (None, NEVER);
        }
        let response = if *fate == 1 { Some(text.to_string()) } else { held.0.clone() };
        match &operation {
            _ if *fate == 3 => {}
            Operation::Set { value: new, .. } => held = (Some(new.clone()), NEVER),
            Operation::SetFor { value: new, ttl, .. } => held = (Some(new.clone()), now + *ttl),
            Operation::Delete { .. } => held = (None, NEVER),
            Operation::Get { .. } | Operation::Read { .. } | Operation::Update(_) => {}
        }
        if *fate != 0 && *fate != 3 {
            waiting.push((at + usize::from(*delay), name, response));
        }
        let due: Vec<_> = waiting.extract_if(.., |(when, ..)| *when <= at).collect();
        due.into_iter().for_each(|(_, name, response)| script.end(name, response.as_deref()));
    }
    waiting.into_iter().for_each(|(_, name, response)| script.end(name, response.as_deref()));
    script.history
}

fn agrees(history: &History, has_log_time: bool) -> Result<(), TestCaseError> {
    let expected = brute_force(&history.operations, has_log_time);
    let verdict = check(history, BUDGET);
    prop_assert_eq!(verdict == Verdict::Linearizable, expected, "{:?} of {:#?}", verdict, history);
    Ok(())
}

proptest! {
    #![proptest_config(quorumscope_testing::property_config!(crate::sweep::cases(4_000)))]

    #[test]
    fn search_matches_brute_force(moves in moves(4, 3)) {
        agrees(&history_of(&moves, false), false)?;
    }

    #[test]
    fn search_matches_brute_force_with_mostly_unique_values(moves in moves(4, 9)) {
        agrees(&history_of(&moves, false), false)?;
    }

    #[test]
    fn search_matches_brute_force_with_ttl(moves in moves(6, 3)) {
        let history = history_of(&moves, true);
        let operations: Vec<&Invocation> = history.operations.iter().collect();
        agrees(&history, knows_log_time(&operations))?;
    }
}

/// The property tests above would be weak if nearly all random histories were valid, or nearly all invalid.
#[test]
fn generator_yields_valid_and_invalid_histories() {
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let mut good = 0;
    for _ in 0..500 {
        let moves = moves(4, 3).new_tree(&mut runner).expect("a tree").current();
        good += u32::from(brute_force(&history_of(&moves, false).operations, false));
    }
    assert!((100..400).contains(&good), "{good} of 500 are linearizable");
}
