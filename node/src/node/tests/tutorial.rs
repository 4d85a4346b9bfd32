//! Runs the bank of `docs/tutorials/state-machine.md`. Each block that rustdoc ignores there must appear in this file.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::testing::TestCluster;
use crate::{Context, Fingerprint, Node, ProtocolKind, RequestError, SnapshotError, Snapshotter, StateMachine, Update};

type Error = Box<dyn std::error::Error>;

#[derive(Clone, Default)]
struct Bank(Arc<Mutex<BTreeMap<String, u64>>>);

impl Snapshotter for Bank {
    fn save(&self) -> Result<Vec<u8>, SnapshotError> {
        self.0.lock().unwrap().save()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), SnapshotError> {
        self.0.lock().unwrap().restore(snapshot)
    }

    fn fingerprint(&self) -> Option<Fingerprint> {
        self.0.lock().unwrap().fingerprint()
    }

    fn new_empty() -> Option<Self> {
        Some(Self::default())
    }
}

impl StateMachine for Bank {
    type Command = (String, u64);
    type Output = u64;

    fn apply(&mut self, (account, amount): Self::Command, _: &Context) -> u64 {
        *self.0.lock().unwrap().entry(account).and_modify(|balance| *balance += amount).or_insert(amount)
    }
}

#[tokio::test]
async fn deposit_survives_leader_crash() -> Result<(), Box<dyn std::error::Error>> {
    let mut cluster = TestCluster::start(ProtocolKind::Pbft, 4, Bank::default).await?;
    cluster.node(0).propose(("ann".into(), 5)).await?;

    let leader = cluster.leader().await?;
    cluster.kill(leader).await;
    let survivor = cluster.running().next().unwrap();
    assert_eq!(survivor.propose(("ann".into(), 1)).await?.output, 6);
    Ok(())
}

async fn handle_errors(node: &Node<Bank>) {
    match node.with_timeout(Duration::from_secs(30)).propose(("ann".into(), 5)).await {
        Ok(applied) => println!("Ann has {}", applied.output),
        Err(RequestError::Rejected(reason)) => println!("nothing was deposited: {reason}"),
        Err(error) => println!("check the balance before you try again: {error}"),
    }
}

async fn follow(node: crate::Handle<Bank>) -> Result<(), Error> {
    let ((), mut updates) = node.subscribe(|_| ()).await?;
    while let Some(update) = updates.next().await {
        match update? {
            Update::Applied { command: (account, _), output, .. } => println!("{account} has {output}"),
            Update::Expired(_) | Update::Restored => println!("the state has changed; read it again"),
        }
    }
    Ok(())
}

#[tokio::test]
async fn subscription_follows_deposits_until_shutdown() -> Result<(), Error> {
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 1, Bank::default).await?;
    let node = cluster.take(0).unwrap();
    let (followed, ()) = tokio::join!(biased; follow(node.handle()), async {
        handle_errors(&node).await;
        assert_eq!(node.read(|bank| bank.0.lock().unwrap()["ann"]).await, Ok(5));
        node.shutdown().await;
    });
    followed
}
