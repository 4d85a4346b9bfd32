//! Fault-matrix tests for power loss, wrong clocks, corrupt data directories, backups and replacements.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use quorumscope_harness::cluster::Cluster;
use quorumscope_harness::{eventually, wait_until};
use serde_json::json;

use super::CellResult;
use super::trial::{Trial, plan_for_kind};

const HOUR_SECS: i64 = 3_600;

/// Adds the seconds in the file `$SHIFT_FILE` to the process's wall clock.
const CLOCK_SHIFT_SOURCE: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    static int (*real)(clockid_t, struct timespec *);
    static int file = -1;
    long long seconds;
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    if (file < 0) file = open(getenv("SHIFT_FILE"), O_RDONLY);
    int failed = real(clock, time);
    if (clock == CLOCK_REALTIME && pread(file, &seconds, 8, 0) == 8) time->tv_sec += seconds;
    return failed;
}
"#;

fn shift_file(cluster: &Cluster, node: u16) -> PathBuf {
    cluster.sandbox.dir.join(format!("shift-{node}"))
}

/// Lets [`shift_clock`] move each node's wall clock. It needs a C compiler.
fn install_clock_shim(cluster: &mut Cluster) {
    let source = cluster.sandbox.dir.join("shift.c");
    let library = cluster.sandbox.dir.join("shift.so");
    fs::write(&source, CLOCK_SHIFT_SOURCE).unwrap();
    let status = Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).arg("-ldl").status();
    assert!(status.expect("`cc` exists").success());
    for node in cluster.nodes() {
        shift_clock(cluster, node, 0);
        let variables = vec![("LD_PRELOAD", library.clone()), ("SHIFT_FILE", shift_file(cluster, node))];
        cluster.environment.insert(node, variables);
    }
}

fn shift_clock(cluster: &Cluster, node: u16, seconds: i64) {
    let file = fs::File::options().write(true).create(true).truncate(false).open(shift_file(cluster, node));
    std::os::unix::fs::FileExt::write_all_at(&file.unwrap(), &seconds.to_ne_bytes(), 0).unwrap();
}

/// Stores a key with a TTL of half an hour, if this kind of cluster has keys.
fn take_lock(trial: &Trial) {
    if trial.has_keys() {
        trial.cluster.retry_cli("kv set --ttl 30m lock mine");
    }
}

/// A delayed write reaches its file only just before its sync, so SIGKILL loses the unsynced writes.
pub fn power_loss(kind: &'static str) -> CellResult {
    let mut trial = Trial::start(kind, |_| {});
    let nodes = trial.cluster.nodes();
    for writes in 1..=3 {
        for node in &nodes {
            trial.cluster.set_faults(*node, &json!({ "disk_delay_ms": 50 }));
        }
        trial.write_keys(writes);
        trial.cluster.kill(&nodes);
        trial.cluster.start_all();
    }
    CellResult {
        client: format!("all {} values are there", trial.verify_all_keys()),
        operator: "all nodes become ready".into(),
    }
}

/// All nodes are down while the wall clock advances by three days.
pub fn three_days_off(kind: &'static str) -> CellResult {
    let mut trial = Trial::start(kind, install_clock_shim);
    let nodes = trial.cluster.nodes();
    trial.write_keys(5);
    take_lock(&trial);
    trial.cluster.kill(&nodes);
    for node in &nodes {
        shift_clock(&trial.cluster, *node, 3 * 24 * HOUR_SECS);
    }
    trial.cluster.start_all();
    let command = if trial.has_keys() { "kv set x 1" } else { "agent call cache-1 ~=1" };
    trial.cluster.run_cli(command);
    let expiry_note = if trial.has_keys() { ", and a key of 30 minutes has expired" } else { "" };
    assert!(!trial.has_keys() || trial.cluster.get("lock").is_none(), "three days have passed");
    let key_count = trial.verify_all_keys();
    wait_until("the clocks are healthy", || {
        nodes.iter().all(|node| trial.health_status(*node, "clock").as_deref() == Some("healthy"))
    });
    let command: Vec<_> = command.split(' ').take(2).collect();
    CellResult {
        client: format!(
            "the first `{}` after `/ready` works; all {key_count} values are there{expiry_note}",
            command.join(" ")
        ),
        operator: "all nodes become ready, and `clock` is healthy".into(),
    }
}

/// The clock of the node that leads the most groups jumps one hour ahead, and later back. Then all clocks jump ahead
/// while the cluster is idle.
pub fn clock_jump(kind: &'static str) -> CellResult {
    let mut trial = Trial::start(kind, install_clock_shim);
    take_lock(&trial);
    let nodes = trial.cluster.nodes();

    // One clock jumps ahead, and back again.
    let victim = *trial.nodes_by_groups_led().last().unwrap();
    shift_clock(&trial.cluster, victim, HOUR_SECS);
    trial.write_keys(5);
    let status = trial.await_unhealthy(&nodes, "clock");
    let (_, log_message) = trial.await_log_message(&[victim], "jumped");
    trial.write_keys(5);
    shift_clock(&trial.cluster, victim, 0);
    let mut client = "writes go on".to_owned();
    if trial.has_keys() {
        trial.cluster.retry_cli("kv set --ttl 1s short lived");
        wait_until("a key of one second expires", || trial.cluster.get("short").is_none());
        assert!(trial.cluster.get("lock").is_some(), "one wrong clock expired a lock");
        client.push_str("; a key of 30 minutes stays, and one of a second expires");
    }
    trial.verify_all_keys();
    eventually("the clock is healthy again", || {
        trial.health_status(victim, "clock").filter(|status| status == "healthy")
    });

    // All clocks jump ahead.
    if trial.has_keys() {
        for node in &nodes {
            shift_clock(&trial.cluster, *node, HOUR_SECS);
        }
        // A Byzantine cluster would order a linearizable read, and so advance log time. Shards have no stale reads.
        let read = if kind == "shards" { "GET /kv/lock" } else { "GET /kv/lock?consistency=stale" };
        eventually("the idle cluster expires the lock", || {
            trial.send_to_node(victim, read, "").filter(|reply| reply.status == 404)
        });
    }
    CellResult {
        client,
        operator: format!("`clock` says {status} until the clock is right, and the log says \"{log_message}\""),
    }
}

/// The clocks are an hour ahead while n3 is down. They are right after a restart, from which n2 does not return.
pub fn clocks_corrected_at_restart(kind: &'static str) {
    let mut trial = Trial::start(kind, install_clock_shim);
    take_lock(&trial);
    trial.cluster.kill(&[3]);
    let running = trial.cluster.other_voters(3);
    for node in &running {
        shift_clock(&trial.cluster, *node, HOUR_SECS);
    }
    wait_until("log time follows the clocks", || trial.cluster.get("lock").is_none());
    trial.cluster.kill(&running);
    for node in trial.cluster.other_voters(2) {
        shift_clock(&trial.cluster, node, 0);
        trial.cluster.start(node);
    }
    assert_eq!(trial.cluster.retry_request("PUT /kv/lock?ttl_ms=1000", "", "mine").status, 200);
    wait_until("a lock of one second expires", || trial.cluster.get("lock").is_none());
    eventually("n3 reports that log time is ahead", || {
        trial.health_status(3, "clock").filter(|status| status == "warning")
    });
    trial.cluster.run_cli("kv set x 1");
}

/// Writes ten keys, and waits until a node has applied as many entries.
fn write_and_await_apply(trial: &mut Trial, node: u16) {
    let applied_index = |trial: &Trial| trial.sum_series(node, "consensus_applied_index", "");
    let applied_before = applied_index(trial);
    trial.write_keys(10);
    wait_until(&format!("n{node} applies the writes"), || {
        trial.write_keys(1);
        applied_index(trial) >= applied_before + 20
    });
}

/// Waits until the leader, or each Byzantine replica, knows that `node` has stored its applied entries. Only Raft
/// acknowledges each of them at once.
fn await_progress_report(trial: &Trial, node: u16) {
    let applied = trial.sum_series(node, "consensus_applied_index", "");
    let acknowledged_to = |peer| {
        let status = trial.send_to_node(peer, "GET /raft/status", "")?.json();
        status["peers"].as_array()?.iter().find(|peer| peer["node"] == format!("n{node}"))?["acknowledged"].as_u64()
    };
    let peers = trial.cluster.other_voters(node);
    let needed_count = if trial.is_byzantine() { peers.len() } else { 1 };
    eventually("the peers know the node's progress", || {
        let informed_count = peers.iter().filter(|peer| acknowledged_to(**peer) >= Some(applied)).count();
        (informed_count >= needed_count).then_some(())
    });
}

/// Replaces `copy` with the data directory of `node`, which is paused meanwhile.
fn copy_data_dir(trial: &mut Trial, node: u16, copy: &Path) {
    if copy.exists() {
        fs::remove_dir_all(copy).unwrap();
    }
    trial.cluster.pause(node);
    assert!(Command::new("cp").arg("-a").arg(trial.data_dir(node)).arg(copy).status().unwrap().success());
    trial.cluster.resume();
}

/// A follower restarts from a slightly older copy of its directory, as after the rollback of a virtual machine.
pub fn old_copy(kind: &'static str) -> CellResult {
    roll_back_follower(Trial::start(kind, |_| {}))
}

/// Like [`old_copy`], for a busy machine. A new leader would not know what the follower has acknowledged.
pub fn old_copy_with_stable_leader(kind: &'static str) {
    let plan = plan_for_kind(kind).with_override("CONSENSUS_ELECTION_TIMEOUT", "2s");
    roll_back_follower(Trial::start_with_plan(kind, plan, |_| {}));
}

fn roll_back_follower(mut trial: Trial) -> CellResult {
    let kind = trial.kind;
    trial.write_keys(1);
    let copy = trial.cluster.sandbox.dir.join("copy");
    // Paxos has no Pre-Vote, so the node can become the leader after a long pause.
    let victim = eventually("the copied node is still a follower", || {
        let node = trial.nodes_by_groups_led()[0];
        copy_data_dir(&mut trial, node, &copy);
        write_and_await_apply(&mut trial, node);
        let is_paxos_leader = kind == "paxos" && trial.sum_series(node, "consensus_role", r#"role="leader""#) > 0;
        if is_paxos_leader { None } else { Some(node) }
    });
    let data = trial.data_dir(victim);
    let others = trial.cluster.other_voters(victim);
    if kind == "paxos" || trial.is_byzantine() {
        await_progress_report(&trial, victim);
    }

    // Roll the follower back to the copy.
    trial.cluster.kill(&[victim]);
    fs::remove_dir_all(&data).and_then(|()| fs::rename(&copy, &data)).unwrap();
    trial.cluster.start(victim);
    let (peer, log_message) = trial.await_log_message(&others, "has lost entries");
    trial.await_unhealthy(&[peer], "replication");
    let outcome = if kind == "paxos" || trial.is_byzantine() {
        let code = trial.cluster.await_exit(victim).code().unwrap();
        assert!(trial.cluster.read_log(victim).lines().last().unwrap().contains("`config add-node`"));
        assert!(trial.cluster.try_run_cli("admin status").is_err());
        format!("exits with {code} and names its remedy")
    } else {
        let (_, log_message) = trial.await_log_message(&[victim], "repaired");
        trial.cluster.retry_cli("admin status");
        format!("logs \"{log_message}\" and becomes ready")
    };
    trial.write_keys(5);
    CellResult {
        client: format!("writes go on, and all {} values are there", trial.verify_all_keys()),
        operator: format!("a peer logs \"{log_message}\", and its `replication` names the node, which {outcome}"),
    }
}

/// Flips one bit of the first copy of `value` in each store below `dir`. Returns whether it found one.
fn flip_bit(dir: &Path, value: &[u8]) -> bool {
    let mut paths: Vec<_> = dir.read_dir().unwrap().map(|file| file.unwrap().path()).collect();
    paths.sort();
    let mut has_flipped = false;
    for store in paths.iter().filter(|path| path.is_dir()) {
        has_flipped |= flip_bit(store, value);
    }
    if has_flipped {
        return true;
    }

    paths.retain(|path| path.file_name().unwrap().to_string_lossy().starts_with("log-"));
    for segment in &paths {
        let mut bytes = fs::read(segment).unwrap();
        if let Some(offset) = bytes.windows(value.len()).position(|window| window == value) {
            bytes[offset] ^= 1;
            fs::write(segment, &bytes).unwrap();
            return true;
        }
    }
    false
}

/// One bit flips in a stopped node's data directory.
pub fn flipped_bit(kind: &'static str) -> CellResult {
    let mut trial = Trial::start(kind, |_| {});
    let victim = trial.nodes_by_groups_led()[0];
    write_and_await_apply(&mut trial, victim);
    trial.cluster.kill(&[victim]);
    assert!(
        flip_bit(&trial.data_dir(victim), trial.acknowledged_values[&0].as_bytes()),
        "the log holds the first value"
    );
    trial.cluster.start(victim);
    // A peer can repair a Raft group's own store, but not the shared log of a node with several groups.
    let is_repairing = eventually("the node notices the damage", || {
        let log = trial.cluster.read_log(victim);
        if !log.contains("`config add-node`") {
            return None;
        }
        Some(log.contains("waiting for a peer that can repair it"))
    });
    assert!(is_repairing || kind != "raft");
    let operator = if is_repairing {
        let (_, log_message) = trial.await_log_message(&[victim], "repaired");
        trial.cluster.await_applied(victim, 0);
        format!("the node logs \"{log_message}\" and becomes ready")
    } else {
        let code = trial.cluster.await_exit(victim).code().unwrap();
        let log = trial.cluster.read_log(victim);
        let error = log.lines().last().unwrap();
        let advised_commands: Vec<_> =
            error.split('`').skip(1).step_by(2).map(|command| format!("`{command}`")).collect();
        // Under shards and agents, the later values may all be in the shared log.
        let names_damage = error.contains("damaged") || error.contains("the log ends at frame");
        assert!(code != 0 && names_damage && error.contains("`config add-node`"), "{error}");
        assert!(!error.contains("from a peer"), "no peer can repair this store: {error}");
        format!("the node names the damage, exits with {code}, and advises {}", advised_commands.join(", "))
    };
    trial.write_keys(5);
    CellResult { client: format!("writes go on, and all {} values are there", trial.verify_all_keys()), operator }
}

/// A backup of the cluster is restored into a new one.
pub fn backup_and_restore(kind: &'static str) -> CellResult {
    let mut old_trial = Trial::start(kind, |_| {});
    old_trial.write_keys(10);
    let output = old_trial.cluster.retry_cli("admin backup saved");
    old_trial.cluster.kill(&old_trial.cluster.nodes());
    let cluster = Cluster::restore(plan_for_kind(kind), &old_trial.cluster.sandbox.dir.join("saved"));
    let mut new_trial = Trial {
        kind,
        cluster,
        acknowledged_values: old_trial.acknowledged_values.clone(),
        one_off_writes: old_trial.one_off_writes.clone(),
    };
    let key_count = new_trial.verify_all_keys();
    new_trial.write_keys(5);
    new_trial.verify_all_keys();
    std::mem::swap(&mut new_trial.cluster.token, &mut old_trial.cluster.token);
    let (request, body) = new_trial.key_request(0, None);
    let rejection = new_trial.cluster.retry_request(&request, "", &body).status;
    assert_eq!(rejection, 401, "a restore creates a new cluster");
    CellResult {
        client: format!("the new cluster has all {key_count} values and takes writes; an old token gets {rejection}"),
        operator: format!(
            "`admin backup` says \"{}\"; `node --restore` formats each node",
            output.lines().next().unwrap()
        ),
    }
}

/// A node loses its disk. Its replacement is then needed for a quorum, because a second node dies.
pub fn replacement(kind: &'static str) -> CellResult {
    let mut trial = Trial::start(kind, |_| {});
    trial.write_keys(10);
    let old_node = trial.cluster.plan.nodes;
    let new_node = trial.cluster.plan.nodes + 1;
    trial.cluster.kill(&[old_node]);
    fs::remove_dir_all(trial.data_dir(old_node)).unwrap();
    let (commands_before_join, commands_after_join): (&[&str], &[&str]) = match kind {
        "federation" => (&["federation demote OLD", "federation leave OLD"], &["federation promote NEW"]),
        "shards" => (&["admin remove OLD"], &["admin add NEW"]),
        _ if trial.is_byzantine() => (&[], &["admin add NEW --replaces OLD"]),
        _ => (&[], &["admin add NEW", "admin promote NEW", "admin remove OLD"]),
    };
    let with_node_names =
        |command: &&str| command.replace("OLD", &format!("n{old_node}")).replace("NEW", &format!("n{new_node}"));
    for command in commands_before_join.iter().map(with_node_names) {
        trial.cluster.retry_cli(&command);
    }

    // Start the new node.
    trial.cluster.run_cli("config add-node --dir cluster");
    let format_command = if trial.has_keys() {
        trial.cluster.format_data_dir(new_node, "--init");
        "node --init"
    } else {
        let invitation = trial.cluster.retry_cli("federation invite");
        fs::write(trial.cluster.sandbox.dir.join("invitation"), invitation).unwrap();
        trial
            .cluster
            .retry_cli(&format!("federation join --config cluster/n{new_node}/node.toml --invitation invitation"));
        "federation join"
    };
    trial.cluster.start(new_node);
    trial.write_keys(5);
    for command in commands_after_join.iter().map(with_node_names) {
        trial.cluster.retry_cli(&command);
    }
    trial.cluster.await_applied(new_node, 0);
    write_and_await_apply(&mut trial, new_node);

    // The quorum now depends on the new node.
    trial.cluster.kill(&[1]);
    trial.write_keys(5);
    let commands = [commands_before_join, &["config add-node", format_command], commands_after_join].concat();
    let commands: Vec<_> = commands.iter().map(|command| format!("`{}`", with_node_names(command))).collect();
    CellResult {
        client: format!(
            "writes go on, also after a second node dies; all {} values are there",
            trial.verify_all_keys()
        ),
        operator: format!("runs {}", commands.join(", ")),
    }
}
