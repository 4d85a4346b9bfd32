//! Tests for known bugs of other implementations. `paper` and `live` cover the remaining ones.

use super::super::Message;
use super::catch_up::chain;
use super::cluster::{Cluster, ClusterExt as _, n};
use super::craft::{ALONE, alone, certified};

/// Block fetching must be bounded. A replica abandons a fetched chain that exceeds twice `max_blocks` without
/// connecting to the block tree.
#[test]
fn block_fetch_aborts_beyond_tree_limit() {
    const KEPT: usize = 24;
    const ANSWER: usize = 4;
    let mut cluster = alone(|config| {
        config.settings.max_blocks = KEPT as u32 / 2;
        config.settings.max_blocks_per_answer = ANSWER as u32;
    });
    let blocks = chain(&cluster, 200);
    cluster.deliver(n(2), n(ALONE), Message::Certificate(certified(&cluster, &blocks[199])));
    let mut longest = 0;
    for response in blocks.rchunks(ANSWER) {
        cluster.deliver(n(2), n(ALONE), Message::Blocks(response.iter().rev().cloned().collect()));
        longest = longest.max(cluster.instance(ALONE).sync.len());
    }
    assert!((KEPT..=KEPT + ANSWER).contains(&longest), "{longest} blocks were kept");
    assert_eq!(cluster.instance(ALONE).sync.len(), 0, "nothing is fetched any more");
    cluster.check();
}

#[test]
fn invariants_reject_lock_in_current_view() {
    let mut replica = Cluster::new(4, 1).replica(1).instance().clone();
    replica.voting.lock.view = replica.view;
    assert_eq!(crate::Protocol::check_invariants(&replica), Err("the locked block is from an earlier view"));
}
