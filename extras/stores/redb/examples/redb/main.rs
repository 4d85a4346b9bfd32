//! Replicates leases in redb on three Raft nodes. `leases.rs` has the state machine.

mod leases;

use leases::{Grant, Leases};
use quorumscope_node::testing::TestCluster;
use quorumscope_node::{DiskResult, OnDisk, ProtocolKind, Update};

#[tokio::main]
async fn main() -> DiskResult {
    let cluster = TestCluster::start(ProtocolKind::Raft, 3, || OnDisk::new(Leases::open)).await?;
    let ((), mut updates) = cluster.node(2).subscribe(|_| ()).await?;
    cluster.node(0).propose(Grant { name: "printer".into(), millis: 1_000 }).await?;
    println!("leases: {:?}", cluster.node(1).read(|leases| leases.list()).await??);

    while let Some(update) = updates.next().await {
        if let Update::Expired(expiry) = update? {
            println!("{:?}", expiry.outputs);
            break;
        }
    }
    Ok(())
}
