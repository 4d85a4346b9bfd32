//! Banks for the tests: correct ones, and ones with a single bug.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use quorumscope_core::types::{TimeDelta, WallTime};
use serde::{Deserialize, Serialize};

use crate::{Context, Rng, SnapshotError, Snapshotter, StateMachine};

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Deposit {
    pub(super) account: u64,
    pub(super) amount: u64,
}

pub(super) fn random_deposit(rng: &mut Rng) -> Deposit {
    Deposit { account: rng.below(8), amount: 1 + rng.below(100) }
}

/// A correct bank.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Bank(pub(super) BTreeMap<u64, u64>);

impl Bank {
    fn add(&mut self, Deposit { account, amount }: Deposit) -> u64 {
        let balance = self.0.entry(account).or_default();
        *balance += amount;
        *balance
    }
}

/// Implements `StateMachine` with deposits as commands.
macro_rules! impl_state_machine {
    ($bank:ty, |$this:ident, $deposit:pat_param| $apply:expr) => {
        impl StateMachine for $bank {
            type Command = Deposit;
            type Output = u64;

            fn apply(&mut self, $deposit: Deposit, _: &Context) -> u64 {
                let $this = self;
                $apply
            }
        }
    };
}

impl_state_machine!(Bank, |bank, deposit| bank.add(deposit));

/// Correct, unless the protocol signs snapshots.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct HashBank {
    balances: HashMap<u64, u64>,
}

impl_state_machine!(HashBank, |bank, Deposit { account, amount }| {
    let balance = bank.balances.entry(account).or_default();
    *balance += amount;
    *balance
});

/// Returns all accounts, which it collects into `T` from a `HashSet`.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct ListingBank<T>(Bank, core::marker::PhantomData<T>);

impl<T: FromIterator<u64> + Serialize + serde::de::DeserializeOwned + Send + 'static> StateMachine for ListingBank<T> {
    type Command = Deposit;
    type Output = T;

    fn apply(&mut self, deposit: Deposit, _: &Context) -> T {
        self.0.add(deposit);
        let Bank(balances) = &self.0;
        let accounts: HashSet<u64> = balances.keys().copied().collect();
        accounts.into_iter().collect()
    }
}

/// Correct, but its hand-written snapshots are not canonical.
#[derive(Default)]
pub(super) struct UnsortedSnapshot(HashBank);

impl_state_machine!(UnsortedSnapshot, |bank, deposit| bank.0.apply(deposit, &Context::default()));

impl Snapshotter for UnsortedSnapshot {
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        Ok(postcard::to_allocvec(&self.0)?)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.0 = postcard::from_bytes(snapshot)?;
        Ok(())
    }
}

/// Copies the order of a `HashSet` into its state, and never returns it.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct CopiedOrder {
    accounts: HashSet<u64>,
    audits: Vec<u64>,
}

impl_state_machine!(CopiedOrder, |bank, deposit| {
    bank.accounts.insert(deposit.account);
    bank.audits = bank.accounts.iter().copied().collect();
    deposit.amount
});

/// Correct if each instance has its own `Arc`, and `FREEZES` is false: its frozen copy shares the `Arc`.
#[derive(Clone, Default)]
pub(super) struct LockedBank<const FREEZES: bool>(Arc<Mutex<Bank>>);

impl<const FREEZES: bool> StateMachine for LockedBank<FREEZES> {
    type Command = Deposit;
    type Output = u64;

    fn apply(&mut self, deposit: Deposit, _: &Context) -> u64 {
        self.0.lock().unwrap().add(deposit)
    }

    fn freeze(&self) -> Option<Self> {
        FREEZES.then(|| self.clone())
    }
}

impl<const FREEZES: bool> Snapshotter for LockedBank<FREEZES> {
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        self.0.lock().unwrap().save()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.0.lock().unwrap().restore(snapshot)
    }
}

/// Holds each deposit for a while. Correct if `IS_SAVED`; otherwise a restored instance forgets to release deposits.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct HoldingBank<const IS_SAVED: bool> {
    held: Vec<(WallTime, u64)>,
    released: u64,
    #[serde(skip)]
    has_timer: bool,
}

impl<const IS_SAVED: bool> StateMachine for HoldingBank<IS_SAVED> {
    type Command = Deposit;
    type Output = u64;

    fn apply(&mut self, deposit: Deposit, context: &Context) -> u64 {
        self.held.push((context.time + TimeDelta::from_millis(300), deposit.amount));
        self.has_timer = true;
        self.released
    }

    fn next_expiry(&self) -> Option<WallTime> {
        if IS_SAVED || self.has_timer { self.held.first().map(|(due, _)| *due) } else { None }
    }

    fn expire(&mut self, now: WallTime) {
        for (_, amount) in self.held.extract_if(.., |(due, _)| *due <= now) {
            self.released += amount;
        }
    }
}

impl<const IS_SAVED: bool> HoldingBank<IS_SAVED> {
    pub(super) fn released(&self) -> u64 {
        self.released
    }
}

/// The system clock in units of this many nanoseconds.
fn read_system_clock(unit_ns: u64) -> u64 {
    u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos()).unwrap() / unit_ns
}

/// Stores the system clock, and never returns it.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct ClockInState<const UNIT_NS: u64> {
    accounts: Bank,
    clock_readings: Vec<u64>,
}

pub(super) const SECOND_NS: u64 = 1_000_000_000;

impl_state_machine!(ClockInState<1>, |bank, deposit| {
    bank.clock_readings.push(read_system_clock(1));
    bank.accounts.add(deposit)
});

impl_state_machine!(ClockInState<SECOND_NS>, |bank, deposit| {
    bank.clock_readings.push(read_system_clock(SECOND_NS));
    bank.accounts.add(deposit)
});

/// Returns the system clock, and never stores it.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct ClockInOutput(Bank);

impl_state_machine!(ClockInOutput, |bank, deposit| bank.0.add(deposit) + read_system_clock(1));

/// Pays a bonus on every tenth deposit, but does not save the count. The output does not show the bonus.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct SkippedField {
    bonus: u64,
    #[serde(skip)]
    deposits: u64,
}

impl_state_machine!(SkippedField, |bank, deposit| {
    bank.deposits += 1;
    if bank.deposits.is_multiple_of(10) {
        bank.bonus += 1;
    }
    deposit.amount
});

/// Returns a receipt number that its snapshot omits.
#[derive(Default)]
pub(super) struct OmittedField {
    accounts: Bank,
    receipt_number: u64,
}

impl_state_machine!(OmittedField, |bank, deposit| {
    bank.accounts.add(deposit);
    bank.receipt_number += 1;
    bank.receipt_number
});

impl Snapshotter for OmittedField {
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        self.accounts.save()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.accounts.restore(snapshot)
    }
}

/// Appends a snapshot to its ledger instead of replacing the ledger.
#[derive(Default)]
pub(super) struct MergingRestore(Vec<u8>);

impl_state_machine!(MergingRestore, |bank, deposit| {
    bank.0.extend(deposit.amount.to_le_bytes());
    deposit.amount
});

impl Snapshotter for MergingRestore {
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        Ok(self.0.clone())
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.0.extend(snapshot);
        Ok(())
    }
}

/// Panics once a balance exceeds 300.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Panicking(Bank);

impl_state_machine!(Panicking, |bank, deposit| {
    let balance = bank.0.add(deposit);
    assert!(balance <= 300, "the vault is full");
    balance
});
