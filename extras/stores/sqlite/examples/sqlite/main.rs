//! Replicates a SQLite database on three Raft nodes. `archive.rs` has the state machine.

mod archive;

use archive::Archive;
use quorumscope_node::testing::TestCluster;
use quorumscope_node::{OnDisk, ProtocolKind};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut cluster = TestCluster::start(ProtocolKind::Raft, 3, || OnDisk::new(Archive::open)).await?;
    let id = cluster.node(0).propose("Paxos Made Simple".into()).await?.output;

    // The node continues from the position in its database.
    cluster.restart(2).await?;
    let select = "SELECT text FROM documents WHERE id = ?";
    let read = cluster.node(2).read(move |archive| archive.db.query_row(select, [id], |row| row.get(0)));
    let text: String = read.await??;
    println!("document {id} is {text:?}");
    Ok(())
}
