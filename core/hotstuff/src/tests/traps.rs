//! Tests for known bugs of other implementations. `paper` and `live` cover the remaining ones.

use super::super::Message;
use super::catch_up::certified_chain;
use super::cluster::{Cluster, ClusterExt as _};
use super::craft::{PEER, REPLICA, lone_replica, qc_for};

/// Block fetching must be bounded. A replica abandons a fetched chain that exceeds twice `max_blocks` without
/// connecting to the block tree.
#[test]
fn block_fetch_aborts_beyond_tree_limit() {
    const MAX_CHAIN_BLOCKS: usize = 24;
    const BLOCKS_PER_RESPONSE: usize = 4;
    let mut cluster = lone_replica(|config| {
        config.settings.max_blocks = MAX_CHAIN_BLOCKS as u32 / 2;
        config.settings.max_blocks_per_answer = BLOCKS_PER_RESPONSE as u32;
    });

    let blocks = certified_chain(&cluster, 200);
    cluster.deliver_to_replica(PEER, Message::Certificate(qc_for(&cluster, &blocks[199])));
    let mut longest_chain = 0;
    for response in blocks.rchunks(BLOCKS_PER_RESPONSE) {
        cluster.deliver_to_replica(PEER, Message::Blocks(response.iter().rev().cloned().collect()));
        longest_chain = longest_chain.max(cluster.instance(REPLICA).sync.fetched_blocks());
    }

    assert!(
        (MAX_CHAIN_BLOCKS..=MAX_CHAIN_BLOCKS + BLOCKS_PER_RESPONSE).contains(&longest_chain),
        "{longest_chain} blocks were kept"
    );
    assert_eq!(cluster.instance(REPLICA).sync.fetched_blocks(), 0, "nothing is fetched any more");
    cluster.assert_safe();
}

#[test]
fn invariants_reject_lock_in_current_view() {
    let mut replica = Cluster::new(4, 1).replica(1).instance().clone();
    replica.voting.lock.view = replica.view;
    assert_eq!(crate::Protocol::check_invariants(&replica), Err("the locked block is from an earlier view"));
}
