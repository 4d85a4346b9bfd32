//! Tests of the client's key operations under each protocol.

use quorumscope_node::setup::config::ProtocolKind;

use super::Nodes;
use super::fixture::ordinary;
use crate::api::testing::values::assert_client_operations_work;

#[tokio::test]
async fn client_works_with_non_raft_protocols() {
    use ProtocolKind::{HotStuff, Hybrid, Paxos, Pbft};
    for (nodes, protocol) in [(1, Paxos), (4, Pbft), (4, HotStuff), (4, Hybrid)] {
        assert_client_operations_work(&Nodes::start(ordinary(nodes, protocol), |_| {}).await).await;
    }
}
