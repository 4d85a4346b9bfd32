//! Workflow cases under the hybrid protocol, with a node failure in the middle.
//!
//! `cargo run -p quorumscope-node --example workflow`

use quorumscope_core::machine::workflow::Workflow;
use quorumscope_node::ProtocolKind;
use quorumscope_node::testing::TestCluster;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut cluster = TestCluster::start(ProtocolKind::Hybrid, 4, Workflow::default).await?;
    for text in ["create case c1 open", "apply policy c1 v2 strict"] {
        println!("{text}: {:?}", cluster.node(0).propose(text.parse()?).await?.output);
    }

    let leader = cluster.leader().await?;
    cluster.kill(leader).await;
    println!("killed the leader, {}", cluster.config(leader).node.id);

    // Two workers want to create version 3. The first one wins, and repeating its change is harmless.
    let changes = ["update case c1 v3 approved", "update case c1 v3 denied", "update case c1 v3 approved"];
    for (node, text) in cluster.running().zip(changes) {
        println!("{text}: {:?}", node.propose(text.parse()?).await?.output);
    }
    for node in cluster.running() {
        let case = node.read(|workflow| workflow.get("c1")).await?;
        assert_eq!(case.as_deref(), Some("approved v3"));
        println!("{} reads {case:?}", node.id());
    }
    Ok(())
}
