//! Certificates of abandoned branches: one replica has such a certificate, and the others have built beside it.

use std::sync::Arc;

use super::super::{Block, Message};
use super::cluster::{Cluster, n};
use super::craft::{ALONE, alone, batch, block, certified, committed, genesis, given_up, propose};
use crate::replica::Batch;
use crate::replica::epoch::Instance as _;
use crate::replica::request::OPERATOR;
use crate::replica::testing::epochs::{change_by, swap};

/// A chain of the views 1, 2 and 3, and a block of view 5 that follows the second. The first block has a request.
fn fork(cluster: &Cluster) -> [Arc<Block>; 4] {
    fork_with(cluster, batch(cluster, 1))
}

fn fork_with(cluster: &Cluster, batch: Batch) -> [Arc<Block>; 4] {
    let first = block(1, &genesis(), batch);
    let second = block(2, &certified(cluster, &first), Batch::null());
    let third = block(3, &certified(cluster, &second), Batch::null());
    let other = block(5, &certified(cluster, &second), Batch::null());
    [first, second, third, other]
}

/// Proposes the block of view 5.
fn go_on(cluster: &mut Cluster, other: &Arc<Block>) {
    let entered_by = given_up(cluster, 4, 2);
    propose(cluster, other, Some(entered_by));
}

/// Proposes the block of view 5, and a child that certifies it.
fn go_on_beside(cluster: &mut Cluster, other: &Arc<Block>) {
    go_on(cluster, other);
    let next = block(6, &certified(cluster, other), Batch::null());
    propose(cluster, &next, None);
    assert_eq!(committed(cluster), 0);
}

/// §5: three certified blocks of consecutive views commit the first, whatever else is certified. Otherwise two of four
/// replicas could end their instance by a certificate that the others ignore.
#[test]
fn a_certificate_beside_the_highest_one_commits() {
    let mut cluster = alone(|_| {});
    let [first, second, third, other] = fork(&cluster);
    for block in [&first, &second, &third] {
        propose(&mut cluster, block, None);
    }
    go_on_beside(&mut cluster, &other);
    let beside = certified(&cluster, &third);
    cluster.deliver(n(2), n(ALONE), Message::Certificate(beside));
    assert_eq!(committed(&cluster), 1);
}

/// The replica fetches the block if it lacks it.
#[test]
fn the_block_of_a_certificate_beside_the_highest_one_is_fetched() {
    let mut cluster = alone(|_| {});
    let [first, second, third, other] = fork(&cluster);
    for block in [&first, &second] {
        propose(&mut cluster, block, None);
    }
    go_on_beside(&mut cluster, &other);
    let beside = certified(&cluster, &third);
    cluster.deliver(n(2), n(ALONE), Message::Certificate(beside));
    let wanted = |message: &Message| matches!(message, Message::Fetch(fetch) if fetch.block == third.hash());
    assert!(cluster.messages().any(wanted));
    cluster.deliver(n(2), n(ALONE), Message::Blocks(vec![third]));
    assert_eq!(committed(&cluster), 1);
}

/// A replica that has ended sends the certificate that committed the end, even if it has a higher one.
#[test]
fn an_end_that_was_committed_beside_the_highest_certificate_is_proven_by_what_committed_it() {
    let mut cluster = alone(|_| {});
    let request = change_by(OPERATOR, 0, 1, swap(&[5], &[4]));
    let [first, second, third, other] = fork_with(&cluster, Batch::new(Some(cluster.clock(0).wall), vec![request]));
    for block in [&first, &second, &third] {
        propose(&mut cluster, block, None);
    }
    go_on_beside(&mut cluster, &other);
    cluster.sent.clear();
    let beside = certified(&cluster, &third);
    cluster.deliver(n(2), n(ALONE), Message::Certificate(Arc::clone(&beside)));
    assert!(cluster.instance(ALONE).ended().is_some());
    let certificates = |cluster: &Cluster| {
        let of = |message: &Message| match message {
            Message::Certificate(certificate) => Some(Arc::clone(certificate)),
            _ => None,
        };
        cluster.messages().filter_map(of).collect::<Vec<_>>()
    };
    cluster.run(10);
    assert_eq!(certificates(&cluster), vec![Arc::clone(&beside); 3]);
    // It sends the same certificate after a restart.
    cluster.sent.clear();
    cluster.restart(ALONE);
    cluster.run(10);
    assert_eq!(certificates(&cluster), vec![beside; 3]);
}

/// A replica commits by a certificate that only it has. Blocks on another branch do not prove that commit to the
/// others. So the replica stays active until a chain holds the proof; otherwise its own views would stall them.
#[test]
fn a_commit_that_no_chain_proves_to_the_others_is_not_told_yet() {
    for told in [false, true] {
        let mut cluster = alone(|_| {});
        let [first, second, third, other] = fork(&cluster);
        for block in [&first, &second, &third] {
            propose(&mut cluster, block, None);
        }
        go_on(&mut cluster, &other);
        let by = certified(&cluster, &third);
        cluster.deliver(n(2), n(ALONE), Message::Certificate(Arc::clone(&by)));
        assert_eq!(committed(&cluster), 1);
        if told {
            let entered_by = given_up(&cluster, 5, 3);
            propose(&mut cluster, &block(6, &by, Batch::null()), Some(entered_by));
        }
        cluster.run(5_000);
        let gives_up = |message: &Message| matches!(message, Message::Timeout(_));
        assert_eq!(cluster.messages().any(gives_up), !told);
    }
}
