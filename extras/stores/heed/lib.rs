//! A state machine in LMDB, through heed. Its transaction borrows the environment, and needs neither a leak nor `unsafe`.

#![cfg(test)]

use std::io::{BufRead, Write};
use std::path::Path;

use heed::byteorder::BigEndian;
use heed::types::{Bytes, U8, U64};
use heed::{CommitOrAbort, Database, Env, EnvFlags, EnvOpenOptions, RoTxn, RwTxn, WithoutTls};
use quorumscope_node::testing::{DiskStateMachineTest, Rng, TestCluster};
use quorumscope_node::{Batch, Context, DiskResult, DiskStateMachine, OnDisk, Position, ProtocolKind};

const MAP_BYTES: usize = 64 << 20;

type Balances = Database<'static, U64<BigEndian>, U64<BigEndian>>;

struct Bank {
    env: Env<WithoutTls>,
    balances: Balances,
    positions: Database<'static, U8, Bytes>,
}

struct Transaction<'db> {
    bank: &'db Bank,
    inner: RwTxn<'db>,
}

impl Bank {
    fn open(dir: &Path) -> DiskResult<Self> {
        let mut options = EnvOpenOptions::new().read_txn_without_tls();
        options.map_size(MAP_BYTES).max_dbs(2);
        // SAFETY: heed requires this of every user, because it maps the file. The node locks the directory, so nothing
        // else changes that file. `NO_META_SYNC` lets a power loss undo the last transaction, but not corrupt the file.
        let env = unsafe { options.flags(EnvFlags::NO_META_SYNC).open(dir)? };
        let balances = create_database(&env, "balances")?;
        let positions = create_database(&env, "positions")?;
        Ok(Self { env, balances, positions })
    }

    fn list(&self) -> DiskResult<Vec<(u64, u64)>> {
        let view = self.env.read_txn()?;
        Ok(self.balances.iter(&view)?.collect::<Result<_, _>>()?)
    }
}

fn create_database<K: 'static, V: 'static>(env: &Env<WithoutTls>, name: &str) -> heed::Result<Database<'static, K, V>> {
    let created = env.create_databases_and_commit(env.write_txn()?, |opener, setup| {
        opener.create_database::<K, V>(setup, Some(name)).map(CommitOrAbort::<_, ()>::Commit)
    });
    Ok(created?.unwrap_commit())
}

impl DiskStateMachine for Bank {
    /// The account and the deposit.
    type Command = (u64, u64);
    /// The new balance.
    type Output = u64;
    type Transaction<'db> = Transaction<'db>;
    type Snapshot = (RoTxn<'static, WithoutTls>, Balances);

    fn is_empty(&self) -> DiskResult<bool> {
        Ok(self.balances.is_empty(&*self.env.read_txn()?)?)
    }

    fn write_batch(&mut self, batch: Batch<'_, Self>) -> DiskResult {
        let mut transaction = Transaction { bank: self, inner: self.env.write_txn()? };
        batch.run(&mut transaction)?;
        Ok(transaction.inner.commit()?)
    }

    fn apply(Transaction { bank, inner }: &mut Transaction<'_>, deposit: (u64, u64), _: &Context) -> DiskResult<u64> {
        let (account, amount) = deposit;
        let balance = bank.balances.get(inner, &account)?.unwrap_or(0).saturating_add(amount);
        bank.balances.put(inner, &account, &balance)?;
        Ok(balance)
    }

    fn store_position(Transaction { bank, inner }: &mut Transaction<'_>, position: Position) -> DiskResult {
        Ok(bank.positions.put(inner, &position.key, &position.value)?)
    }

    fn positions(Transaction { bank, inner }: &mut Transaction<'_>) -> DiskResult<Vec<Vec<u8>>> {
        let mut values = Vec::new();
        for row in bank.positions.iter(inner)? {
            let (_key, value) = row?;
            values.push(value.to_vec());
        }
        Ok(values)
    }

    fn sync(&self) -> DiskResult {
        Ok(self.env.force_sync()?)
    }

    fn snapshot(&self) -> DiskResult<Self::Snapshot> {
        Ok((self.env.clone().static_read_txn()?, self.balances))
    }

    fn export((view, balances): Self::Snapshot, _version: u32, out: &mut dyn Write) -> DiskResult {
        for row in balances.iter(&view)? {
            let (account, balance) = row?;
            writeln!(out, "{account} {balance}")?;
        }
        Ok(())
    }

    fn install(&mut self, _version: u32, input: &mut dyn BufRead) -> DiskResult {
        let mut transaction = self.env.write_txn()?;
        self.balances.clear(&mut transaction)?;
        for line in input.lines() {
            let line = line?;
            let (account, balance) = line.split_once(' ').ok_or("a row has no balance")?;
            self.balances.put(&mut transaction, &account.parse()?, &balance.parse()?)?;
        }
        Ok(transaction.commit()?)
    }
}

#[test]
fn heed_passes_test_kit() {
    DiskStateMachineTest::new(Bank::open, |rng: &mut Rng| (rng.below(30), rng.below(1_000)), Bank::list).check();
}

#[tokio::test]
async fn heed_runs_in_cluster() -> DiskResult {
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 3, || OnDisk::new(Bank::open)).await?;
    cluster.node(0).propose((7, 900)).await?;
    cluster.restart(2).await?;
    assert_eq!(cluster.node(2).read(|bank| bank.list()).await??, [(7, 900)]);
    Ok(())
}
