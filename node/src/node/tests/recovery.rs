//! Tests of backups, restores, and the recovery from a lost quorum.

use std::fmt::Debug;
use std::time::Duration;

use futures_util::future::try_join_all;
use quorumscope_core::entry::Entry;
use quorumscope_core::protocols::paxos;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::Term;
use quorumscope_testing::entries::entry;

use super::{Bank, Deposit, banks, deposit, size_of, total, under_each_protocol};
use crate::ProtocolKind::{Paxos, Pbft, Raft};
use crate::node::for_machine;
use crate::runtime::{offline, settings};
use crate::storage::disk::DiskStore;
use crate::testing::TestCluster;
use crate::{Backup, ClusterPlan, Config, Context, Node, NodeError, NodeId, ProtocolKind, StateMachine, StoreError};

#[track_caller]
fn assert_fails<T: Debug>(result: Result<T, impl ToString>, reason: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(reason), "{error}");
}

/// Recovers twice: from a running follower, and then from a killed node that joined the recovered cluster.
async fn one_survivor_recovers_cluster(protocol: ProtocolKind) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("first");
    let mut old = banks(protocol).await;
    let survivor = (old.leader().await.unwrap() + 1) % usize::from(size_of(protocol));
    try_join_all((0..120).map(|_| old.node(survivor).propose(deposit(1)))).await.unwrap();
    let last = old.node(survivor).propose(deposit(1)).await.unwrap();
    old.node(survivor).wait_for_index(last.index).await.unwrap();
    let mut lost = Vec::new();
    for node in (0..size_of(protocol).into()).filter(|node| *node != survivor) {
        old.kill(node).await;
        lost.push(old.config(node).node.id);
    }

    let config = old.config(survivor).clone();
    assert_fails(Node::retire(&config, Bank::default, &lost, &file), "shut it down first");
    old.take(survivor).unwrap().shutdown().await;
    assert_fails(Node::retire(&config, Bank::default, &lost[..1], &file), "a quorum survives");
    let retired = Node::retire(&config, Bank::default, &lost, &file).unwrap();
    assert_eq!(retired.survivors, []);
    assert!(matches!(old.restart(survivor).await, Err(NodeError::Store(StoreError::Retired))));
    assert_eq!(Node::retire(&config, Bank::default, &lost, dir.path().join("again")).unwrap(), retired);

    let mut new = TestCluster::restore(protocol, size_of(protocol), Bank::default, &file).await.unwrap();
    let next = new.node(0).propose(deposit(1)).await.unwrap();
    assert!(next.output == 122 && next.index > last.index, "{next:?}");
    let joined = new.start_new_node().await.unwrap();
    new.change_voters(&[joined], &[]).await.unwrap();
    new.node(joined).wait_until_ready().await.unwrap();
    new.node(joined).propose(deposit(1)).await.unwrap();
    assert_eq!(new.node(joined).read(total).await, Ok(123));

    for node in 0..=joined {
        new.kill(node).await;
    }
    let file = dir.path().join("second");
    let retired = Node::retire(new.config(joined), Bank::default, &[NodeId(1), NodeId(2)], &file).unwrap();
    assert!(retired.survivors.contains(&NodeId(3)));
    let single = TestCluster::restore(protocol, 1, Bank::default, &file).await.unwrap();
    assert_eq!(single.node(0).propose(deposit(1)).await.unwrap().output, 124);
}

/// The state is larger than one part of the file, and the new cluster has another protocol.
async fn backup_under_load_has_completed_commands(protocol: ProtocolKind) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup");
    let cluster = TestCluster::start(protocol, 2, Bank::default).await.unwrap();
    for name in ["x", "y"] {
        cluster.node(0).propose(Deposit(name.repeat(600_000), 5)).await.unwrap();
    }
    let load = async { while cluster.node(0).propose(deposit(0)).await.is_ok() {} };
    let backup = tokio::select! {
        () = load => panic!("a proposal failed"),
        backup = cluster.node(1).backup(&file) => backup.unwrap(),
    };
    assert_fails(cluster.node(1).backup(&file).await, "the file exists");
    assert_eq!(Backup::verify(&file).unwrap(), backup);
    let other = if protocol == Raft { Pbft } else { Raft };
    let restored = TestCluster::restore(other, 1, Bank::default, &file).await.unwrap();
    assert_eq!(restored.node(0).read(total).await, Ok(10));
}

/// The lagging survivor has missed a deposit.
async fn survivor_adds_votes_of_another(protocol: ProtocolKind) {
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str| dir.path().join(name);
    let mut old = TestCluster::start(protocol, 4, Bank::default).await.unwrap();
    let current = old.leader().await.unwrap();
    let lagging = (current + 3) % 4;
    let lost = [1, 2].map(|offset| old.config((current + offset) % 4).node.id);
    for (node, amount) in [(lagging, 1), (current, 10)] {
        let response = old.node(node).propose(deposit(amount)).await.unwrap();
        old.node(node).wait_for_index(response.index).await.unwrap();
        old.take(node).unwrap().shutdown().await;
    }
    let retire = |node, votes: &[u8], name| {
        Node::retire_with_votes(old.config(node), Bank::default, &lost, &[votes.to_vec()], file(name))
    };
    let behind = Node::retire(old.config(lagging), Bank::default, &lost, file("behind")).unwrap();
    assert_fails(retire(current, b"no votes", "best"), "`votes[0]` is corrupt");
    let best = retire(current, &behind.votes, "best").unwrap();
    let mut backup = file("best");
    if protocol.is_byzantine() {
        assert_fails(retire(lagging, &best.votes, "combined"), "has a higher rank");
        // Only a crash at the right moment leaves a later batch with a lower rank, so overwrite the rank.
        let ((cluster, node, _), rest): ((u64, NodeId, [u64; 2]), _) = postcard::take_from_bytes(&best.votes).unwrap();
        let mut votes = postcard::to_allocvec(&(cluster, node, [0_u64; 2])).unwrap();
        votes.extend(&rest[..rest.len() - 4]);
        votes.extend(crc32c::crc32c(&votes).to_le_bytes());
        retire(lagging, &votes, "combined").unwrap();
        backup = file("combined");
    }
    let restored = TestCluster::restore(protocol, 1, Bank::default, &backup).await.unwrap();
    assert_eq!(restored.node(0).read(total).await, Ok(11));
}

under_each_protocol!(
    one_survivor_recovers_cluster,
    survivor_adds_votes_of_another,
    backup_under_load_has_completed_commands
);

/// Three of six voters survive. Each has voted in the first instance, in a round that equals its ID.
#[test]
fn paxos_survivors_combine_stored_votes() {
    let dir = tempfile::tempdir().unwrap();
    let plan = ClusterPlan { protocol: Paxos, nodes: 6, ..ClusterPlan::default() };
    Config::generate(dir.path(), &plan).unwrap();
    let [mut first, second, third] = [1, 2, 3].map(|round| {
        let config = Config::load(dir.path().join(format!("n{round}/node.toml"))).unwrap();
        let config = for_machine::<Bank>(config).unwrap();
        let members = settings::initial_members(&config);
        let mut image = DiskImage::<paxos::HardState>::formatted(config.cluster.id, config.node.id, members);
        let ballot = paxos::Ballot { round: Term(round), node: config.node.id };
        image.hard.accepted.push(paxos::Vote { ballot, value: Entry { term: ballot.round, ..entry(1, 1) }.into() });
        DiskStore::init(&settings::disk(&config), &image).unwrap();
        config
    });
    let lost = [4, 5, 6].map(NodeId);
    let votes = [second, third].map(|config| offline::retire(&config, &lost, &[]).unwrap().votes);
    let mut salvaged_round = |is_on_disk, votes: &[Vec<u8>]| {
        first.is_on_disk = is_on_disk;
        let salvage = offline::retire(&first, &lost, votes)?.salvage;
        assert_eq!(salvage.rank, (0, 1));
        Ok::<_, NodeError>(salvage.entries.first().map(|entry| entry.term.0))
    };
    assert_eq!(salvaged_round(false, &[]).unwrap(), Some(1));
    assert_eq!(salvaged_round(false, &votes).unwrap(), Some(3));
    for length in 0..votes[0].len() {
        assert_fails(salvaged_round(false, &[votes[0][..length].to_vec()]), "is corrupt");
    }
    assert_eq!(salvaged_round(true, &[]).unwrap(), None);
    assert_fails(salvaged_round(true, &votes[..1]), "the votes of n3 are missing");
    assert_eq!(salvaged_round(true, &votes).unwrap(), Some(3));
}

/// An old member returns, and finds the recovered cluster at the addresses of its peers.
#[tokio::test]
async fn old_member_cannot_reach_restored_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup");
    let mut old = banks(Raft).await;
    old.node(0).backup(&file).await.unwrap();
    old.node(2).propose(deposit(100)).await.unwrap();
    for node in 0..3 {
        old.kill(node).await;
    }
    let mut new = TestCluster::restore(Raft, 3, Bank::default, &file).await.unwrap();
    new.kill(2).await;
    let mut config = old.config(2).clone();
    for (member, successor) in config.cluster.members.iter_mut().zip(&new.config(0).cluster.members) {
        member.peer.clone_from(&successor.peer);
    }
    let returned = Node::start(config, Bank::default).await.unwrap();
    assert!(returned.with_timeout(Duration::from_secs(2)).propose(deposit(100)).await.is_err());
    assert!(returned.status().await.unwrap().peers.iter().all(|peer| !peer.is_connected));
    assert_eq!(new.node(0).propose(deposit(1)).await.unwrap().output, 1);
}

#[tokio::test]
async fn restore_rejects_mistakes() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Other;

    impl StateMachine for Other {
        type Command = ();
        type Output = ();

        fn apply(&mut self, (): (), _: &Context) {}
    }

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup");
    let old = TestCluster::start(Raft, 1, Bank::default).await.unwrap();
    let backup = old.node(0).backup(&file).await.unwrap();
    let plan = ClusterPlan { backup: Some(backup.name), ..ClusterPlan::default() };
    let mut config = Config::generate(dir.path(), &plan).unwrap().remove(0);
    config.node.segment_bytes = Some(1 << 20);
    let mut forgetful = config.clone();
    forgetful.cluster.backup = None;

    assert_fails(Node::<Bank>::init(&config), "`Node::restore`");
    assert_fails(Node::restore(old.config(0), Bank::default, &file), "into a new cluster");
    assert_fails(Node::restore(&forgetful, Bank::default, &file), "set `cluster.backup`");
    assert_fails(Node::restore(&config, || Other, &file), "holds a `Bank`");
    assert_fails(Node::restore(&Config::add_node(dir.path(), None).unwrap(), Bank::default, &file), "`Node::init`");
    Node::restore(&config, Bank::default, &file).unwrap();
    assert_fails(Node::restore(&config, Bank::default, &file), "already contains a store");
    assert_fails(Node::start(forgetful, Bank::default).await, "cluster.backup");

    let bytes = std::fs::read(&file).unwrap();
    assert_fails(crate::setup::backup::kind(&bytes), "`Node::restore`");
    assert_fails(crate::setup::config::NodeConfig::load(dir.path().join("n1/node.toml")), "`Node::retire`");
    for position in 0..bytes.len() {
        let mut flipped = bytes.clone();
        flipped[position] ^= 1;
        for damaged in [&flipped[..], &bytes[..position]] {
            std::fs::write(&file, damaged).unwrap();
            assert!(Backup::verify(&file).is_err(), "at byte {position}");
        }
    }
}

#[tokio::test]
async fn guide_recovers_from_one_survivor() -> Result<(), Box<dyn std::error::Error>> {
    let guide = include_str!("../../../../docs/how-to/operate-an-application.md");
    for block in guide.split("```rust\n").skip(1) {
        for line in block.lines().take_while(|line| *line != "```") {
            assert!(include_str!("recovery.rs").contains(line), "this test lacks the guide's line: {line}");
        }
    }
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("backup");
    let new_dir = dir.path().join("new");
    let plan = ClusterPlan { nodes: 1, ..ClusterPlan::default() };
    let mut old = banks(Raft).await;
    old.node(1).propose(deposit(5)).await?;
    old.node(0).read(total).await?;
    old.kill(0).await;
    let old_config = old.config(0).clone();

    let retired = Node::retire(&old_config, Bank::default, &[NodeId(2), NodeId(3)], &file)?;
    println!("rank {:?}; also retire {:?}", retired.rank, retired.survivors);
    let backup = Backup::verify(&file)?;
    let plan = ClusterPlan { backup: Some(backup.name), ..plan };
    Config::generate(&new_dir, &plan)?;
    let config = Config::load(new_dir.join("n1/node.toml"))?;
    Node::restore(&config, Bank::default, &file)?;

    let mut config = config;
    config.node.listen_peer.set_port(0);
    config.consensus.request_timeout = old_config.consensus.request_timeout;
    assert_eq!(Node::start(config, Bank::default).await?.read(total).await, Ok(5));
    Ok(())
}
