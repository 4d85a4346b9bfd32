//! The checks of a conversion and of a migration, on one state.

use std::collections::BTreeMap;

use quorumscope_base::types::{TimeDelta, WallTime};
use serde::{Deserialize, Serialize};

use crate::machine::user::erased::DynStateMachine;
use crate::machine::{Context, Previous, StateMachine, encoding};

type Accounts = BTreeMap<u64, Vec<u64>>;

#[derive(Default, Serialize, Deserialize)]
struct Old {
    accounts: Accounts,
    #[serde(default)]
    refunds: Vec<u64>,
    #[serde(flatten)]
    labels: BTreeMap<String, u64>,
}

impl StateMachine for Old {
    type Command = ();
    type Output = ();

    fn apply(&mut self, (): (), _: &Context) {}
}

// The values of `CASE`.
const FORGETS_REFUNDS: u8 = 0;
const FORGETS_REFUNDS_BOTH_WAYS: u8 = 1;
const OMITS_INDEX: u8 = 2;
const DECLARES_INDEX: u8 = 3;
const DROPS_AND_INDEXES: u8 = 4;
const DROPS_AND_EXTENDS: u8 = 5;
const DROPS_LABEL: u8 = 6;
const DECLARES_DROP: u8 = 7;
const DECLARES_OTHER_DROP: u8 = 8;
const NEXT_EXPIRY_PANICS: u8 = 9;
const EXPIRE_PANICS: u8 = 10;

#[derive(Default, Serialize, Deserialize)]
struct New<const CASE: u8> {
    accounts: Accounts,
    refunds: Vec<u64>,
    #[serde(default)]
    index: Vec<u64>,
    #[serde(default)]
    deadline: Option<WallTime>,
    #[serde(flatten)]
    labels: BTreeMap<String, u64>,
}

impl<const CASE: u8> New<CASE> {
    fn example() -> Self {
        Self {
            accounts: (0..10).map(|account| (account, vec![account])).collect(),
            refunds: vec![5],
            labels: BTreeMap::from([("colour".into(), 0)]),
            ..Self::default()
        }
    }

    fn to_old(&self) -> Old {
        let forgets_refunds = matches!(CASE, FORGETS_REFUNDS | FORGETS_REFUNDS_BOTH_WAYS);
        let refunds = if forgets_refunds { Vec::new() } else { self.refunds.clone() };
        Old { accounts: self.accounts.clone(), refunds, labels: self.labels.clone() }
    }

    fn migrate(&mut self, context: &Context) {
        match CASE {
            DROPS_AND_INDEXES | DECLARES_DROP | DECLARES_OTHER_DROP => {
                self.accounts.retain(|account, _| *account < 5);
                self.index.extend(0..100);
            }
            DROPS_AND_EXTENDS => {
                self.accounts.pop_last();
                self.accounts.entry(0).or_default().extend(0..100);
            }
            DROPS_LABEL => self.labels.clear(),
            _ => self.deadline = Some(context.time + TimeDelta::from_secs(60)),
        }
    }
}

impl<const CASE: u8> StateMachine for New<CASE> {
    type Command = ();
    type Output = ();

    const VERSION: u32 = 2;

    fn previous() -> Option<Previous<Self>> {
        let previous = Previous::converting(Self::to_old).on_activation(Self::migrate);
        Some(match CASE {
            FORGETS_REFUNDS_BOTH_WAYS => previous.restore_with(|snapshot| {
                let Old { accounts, labels, .. } = encoding::decode(snapshot)?;
                Ok(Self { accounts, labels, ..Self::default() })
            }),
            DECLARES_INDEX => previous.with_new_fields(&[".index"]),
            DECLARES_DROP => previous.removing_records(&[".accounts"]),
            DECLARES_OTHER_DROP => previous.removing_records(&[".account", ".refunds"]),
            _ => previous,
        })
    }

    fn apply(&mut self, (): (), _: &Context) {}

    fn next_expiry(&self) -> Option<WallTime> {
        assert!(CASE != NEXT_EXPIRY_PANICS || self.deadline.is_none(), "a bug in next_expiry");
        self.deadline
    }

    fn expire(&mut self, _: WallTime) {
        assert!(CASE != EXPIRE_PANICS, "a bug in expire");
        self.deadline = None;
    }
}

fn rehearse(state: &dyn DynStateMachine) -> Result<u64, String> {
    let context = Context::default().with_version(2);
    crate::machine::user::run_isolated("rehearsing", || state.rehearse(1, &context, false))
}

#[track_caller]
fn assert_fails<T: core::fmt::Debug>(result: Result<T, String>, expected: &str) {
    let error = result.unwrap_err();
    assert!(error.contains(expected), "{error}");
}

#[track_caller]
fn assert_loses(state: &dyn DynStateMachine, path: &str) {
    let expected = format!("the data at `{path}` does not survive");
    assert_fails(state.save(1), &expected);
    assert_fails(state.save_deterministic(1), &expected);
    assert_fails(rehearse(state), &expected);
}

#[test]
fn forgotten_field_fails_save_and_rehearsal() {
    assert_loses(&New::<FORGETS_REFUNDS>::example(), ".refunds");
    assert_loses(&New::<FORGETS_REFUNDS_BOTH_WAYS>::example(), ".refunds");
}

#[test]
fn changed_new_field_must_be_declared() {
    assert_loses(&New::<OMITS_INDEX> { index: vec![1], ..New::example() }, ".index");
    rehearse(&New::<OMITS_INDEX>::example()).unwrap();
    rehearse(&New::<DECLARES_INDEX> { index: vec![1], ..New::example() }).unwrap();
}

/// The old field has a default, so the conversion by name succeeds without it.
#[test]
fn renamed_field_is_not_a_new_one() {
    #[derive(Serialize, Deserialize)]
    struct Sum {
        #[serde(default)]
        sum: u64,
    }

    impl StateMachine for Sum {
        type Command = ();
        type Output = ();

        fn apply(&mut self, (): (), _: &Context) {}
    }

    #[derive(Serialize, Deserialize)]
    struct Total {
        #[serde(alias = "sum")]
        total: u64,
    }

    impl StateMachine for Total {
        type Command = ();
        type Output = ();

        const VERSION: u32 = 2;

        fn previous() -> Option<Previous<Self>> {
            Some(Previous::of::<Sum>())
        }

        fn apply(&mut self, (): (), _: &Context) {}
    }

    assert_loses(&Total { total: 5 }, ".total");
}

#[test]
fn added_records_hide_no_dropped_ones() {
    assert_fails(rehearse(&New::<DROPS_AND_INDEXES>::example()), "leaves 5 of the 10 records at `.accounts`");
    assert_fails(rehearse(&New::<DROPS_AND_EXTENDS>::example()), "leaves 9 of the 10 records at `.accounts`");
    assert_fails(rehearse(&New::<DROPS_LABEL>::example()), "at `.colour`");
}

#[test]
fn removing_records_covers_only_its_paths() {
    rehearse(&New::<DECLARES_DROP>::example()).unwrap();
    assert_fails(rehearse(&New::<DECLARES_OTHER_DROP>::example()), "at `.accounts`");
}

#[test]
fn rehearsal_runs_expiries_of_migrated_state() {
    assert_fails(rehearse(&New::<NEXT_EXPIRY_PANICS>::example()), "a bug in next_expiry");
    assert_fails(rehearse(&New::<EXPIRE_PANICS>::example()), "a bug in expire");
}
