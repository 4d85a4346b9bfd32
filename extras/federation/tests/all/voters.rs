//! Membership changes of a federation, on real processes.

use std::fs;

use quorumscope_federation_tests::{AgentClient, federation_status};
use quorumscope_harness::cluster::{Cluster, node_number};
use quorumscope_harness::{eventually, wait_until};
use serde_json::json;

use super::federation::{create_invitation, launch_federation, migrate_agent};

/// The nodes that vote, as the command line prints them.
fn listed_voters(cluster: &Cluster) -> Vec<String> {
    let table = cluster.retry_cli("federation status");
    let rows = table.lines().map(|row| row.split_whitespace().collect::<Vec<_>>());
    rows.filter(|row| row.get(2) == Some(&"yes")).map(|row| row[0].into()).collect()
}

fn add_node(cluster: &mut Cluster, node: u16) {
    cluster.run_cli("config add-node --dir cluster --zone b");
    fs::write(cluster.sandbox.dir.join("invitation"), create_invitation(cluster, "")).unwrap();
    cluster.retry_cli(&format!("federation join --config cluster/n{node}/node.toml --invitation invitation"));
    cluster.start(node);
    cluster.await_applied(node, 0);
}

fn restart(cluster: &mut Cluster, nodes: &[u16]) {
    cluster.kill(nodes);
    for node in nodes {
        cluster.start(*node);
    }
}

/// A voter that returns with an empty disk does not get its vote back.
#[test]
#[ignore = "starts the executable"]
fn agents_survive_replacing_all_initial_voters() {
    let mut cluster = launch_federation(3);
    cluster.retry_cli("agent run own.wat --replicas 2");
    let mut counter = AgentClient::new(&cluster, "own", "s", 0);
    // A new voter needs a snapshot.
    for _ in 0..20 {
        counter.increment();
    }

    // n2 loses its disk, and cannot rejoin.
    cluster.kill(&[2]);
    fs::remove_dir_all(cluster.sandbox.dir.join("cluster/n2/data")).unwrap();
    cluster.format_data_dir(2, "--init");
    // Without the peers' records of its store, only the cluster log identifies its disk.
    cluster.kill(&[1, 3]);
    for node in [1, 3] {
        fs::remove_file(cluster.sandbox.dir.join(format!("cluster/n{node}/data/peers"))).unwrap();
        cluster.start(node);
    }
    cluster.start(2);
    assert!(!cluster.await_exit(2).success());
    assert!(cluster.read_log(2).contains("n2 has lost its data directory"));
    wait_until("n2 is down", || federation_status(&cluster)["nodes"][1]["health"] == "down");
    let rejection_of = |command| {
        eventually("the rejection is known", || {
            let error = cluster.try_run_cli(command).unwrap_err();
            let is_definitive = error.contains(": n2 ") || error.contains("without");
            if is_definitive { Some(error) } else { None }
        })
    };
    assert!(rejection_of("federation demote n1").contains("lose their majority"));
    assert!(rejection_of("federation leave n2").contains("demote it and wait"));

    // n4 replaces n2.
    add_node(&mut cluster, 4);
    counter.add_node(&cluster, 4);
    for command in ["promote n4", "demote n2", "leave n2"] {
        cluster.retry_cli(&format!("federation {command}"));
        counter.increment();
    }
    // n3 and n4 are a majority only if n4 votes and n2 does not.
    cluster.kill(&[1]);
    assert_eq!(counter.resend(json!({ "number": 1 }))["number"], 23, "a retry gets the first response");
    counter.increment();

    // A live voter goes into quarantine, and the dead one loses its vote.
    cluster.retry_cli("federation demote n1");
    add_node(&mut cluster, 5);
    cluster.retry_cli("federation promote n5");
    cluster.retry_cli("federation quarantine n3");
    assert!(!cluster.await_exit(3).success());
    wait_until("no founder votes", || listed_voters(&cluster) == ["n4", "n5"]);

    // Each process starts with the founders as its voters, and none of them runs.
    restart(&mut cluster, &[4, 5]);
    assert_eq!(counter.resend(json!({ "number": 1 }))["number"], 24, "a retry gets the first response");
    add_node(&mut cluster, 6);
    migrate_agent(&cluster, "own", 6);
    counter.increment();

    // A live voter loses its vote, and continues as a host.
    cluster.retry_cli("federation promote n6");
    cluster.retry_cli("federation demote n4");
    counter.add_node(&cluster, 5);
    migrate_agent(&cluster, "own", 4);
    assert_eq!(counter.increment()["number"], 26);
    cluster.retry_cli("federation leave n4");
    assert!(!cluster.await_exit(4).success());
    assert_eq!(counter.increment()["number"], 27);
    cluster.retry_cli("agent run own.wat --name second");
}

/// Two voters miss the replacement of all the others.
#[test]
#[ignore = "starts the executable"]
fn lagging_voters_discover_replacement_voters() {
    let mut cluster = launch_federation(5);
    eventually("all founders are up", || {
        federation_status(&cluster)["nodes"].as_array()?.iter().all(|node| node["health"] == "up").then_some(())
    });
    cluster.kill(&[1, 2]);
    for (new, old) in [(6, 3), (7, 4), (8, 5)] {
        add_node(&mut cluster, new);
        cluster.retry_cli(&format!("federation promote n{new}"));
        cluster.retry_cli(&format!("federation demote n{old}"));
        cluster.kill(&[old]);
    }
    for node in [1, 2] {
        cluster.start(node);
    }
    for node in [1, 2] {
        cluster.await_applied(node, 0);
    }
}

/// The log still lists a dead voter as up.
#[test]
#[ignore = "starts the executable"]
fn voter_is_kept_despite_undetected_peer_failure() {
    let mut cluster = launch_federation(3);
    for command in ["demote", "quarantine"] {
        let leader = eventually("all founders are up", || {
            let status = federation_status(&cluster);
            let are_up = status["nodes"].as_array()?.iter().all(|node| node["health"] == "up");
            if are_up { node_number(&status["leaders"]["cluster"]) } else { None }
        });
        let dead_voter = leader % 3 + 1;
        let live_follower = (leader + 1) % 3 + 1;
        cluster.kill(&[dead_voter]);
        wait_until("the leader rejects", || {
            cluster.try_run_cli(&format!("federation {command} n{live_follower}")).unwrap_err().contains("majority")
        });
        cluster.start(dead_voter);
        cluster.await_applied(dead_voter, 0);
    }
}

#[test]
#[ignore = "starts the executable"]
fn five_voters_store_maximum_size_program() {
    let cluster = launch_federation(5);
    let mut program = fs::read(cluster.sandbox.dir.join("own.wat")).unwrap();
    program.resize(1 << 20, b' ');
    fs::write(cluster.sandbox.dir.join("large.wat"), &program).unwrap();
    cluster.retry_cli("agent run large.wat");
    AgentClient::new(&cluster, "large", "s", 0).increment();
    program.push(b' ');
    fs::write(cluster.sandbox.dir.join("large.wat"), &program).unwrap();
    assert!(cluster.try_run_cli("agent run large.wat").is_err_and(|error| error.contains("size limit of 1 MiB")));
}
