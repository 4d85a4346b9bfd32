//! The example of `docs/how-to/test-a-state-machine.md`.

use std::collections::BTreeMap;

use quorumscope_lab::{Context, Rng, StateMachine, StateMachineTest};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Bank(BTreeMap<u64, u64>);

#[derive(Debug, Serialize, Deserialize)]
struct Transfer {
    from: u64,
    to: u64,
    amount: u64,
}

impl StateMachine for Bank {
    type Command = Transfer;
    /// The sender's new balance, or `None` if it is too low.
    type Output = Option<u64>;

    fn apply(&mut self, Transfer { from, to, amount }: Transfer, _: &Context) -> Option<u64> {
        let rest = self.0.get(&from)?.checked_sub(amount)?;
        self.0.insert(from, rest);
        *self.0.entry(to).or_default() += amount;
        Some(self.0[&from])
    }
}

#[test]
fn transfers_keep_the_total() {
    let bank = || Bank(BTreeMap::from([(0, 1_000)]));
    let transfer = |rng: &mut Rng| Transfer { from: rng.below(4), to: rng.below(4), amount: rng.below(300) };
    StateMachineTest::new(bank, transfer)
        .invariant(|bank| match bank.0.values().sum::<u64>() {
            1_000 => Ok(()),
            total => Err(format!("the total is {total}")),
        })
        .seeds(0..3)
        .check();
}
