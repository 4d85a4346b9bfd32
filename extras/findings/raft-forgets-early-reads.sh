#!/bin/sh
# raft 0.7.0 (crate, the Raft of TiKV): a new leader forgets the reads that reach
# it too early.
#
# Expected: `read_index` is answered in `read_states` once the leader knows that
# it still leads. A leader that has not committed an entry in its term yet
# answers a little later, as etcd's Raft does; otherwise there is an error.
#
# Seen: the leader drops such a read. `read_index` returns nothing, `read_states`
# never holds it, and no message tells of it, so whoever waits for the answer
# waits for ever. It happens just after a change of leader, when all clients ask
# again. One must repeat a read that is not answered after some time.
#
# Runs three members in one process, without a network. Takes a minute or two to
# compile. Fails if this has changed.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
mkdir "$dir/src"
cat >"$dir/Cargo.toml" <<'TOML'
[package]
name = "early-reads"
version = "0.0.0"
edition = "2021"

[dependencies]
raft = { version = "=0.7.0", default-features = false, features = ["protobuf-codec"] }
slog = "2"
TOML
cat >"$dir/src/main.rs" <<'RUST'
use raft::{prelude::*, storage::MemStorage, StateRole};

/// Lets every member do what it has to, then delivers the messages. Says whether there were any.
fn round(members: &mut [RawNode<MemStorage>], answered: &mut Vec<String>) -> bool {
    let mut messages = Vec::new();
    for member in members.iter_mut().filter(|member| member.has_ready()) {
        let disk = member.raft.raft_log.store.clone();
        let mut ready = member.ready();
        for read in ready.read_states() {
            answered.push(String::from_utf8(read.request_ctx.clone()).unwrap());
        }
        messages.extend(ready.take_messages());
        disk.wl().append(ready.entries()).unwrap();
        if let Some(state) = ready.hs() {
            disk.wl().set_hardstate(state.clone());
        }
        messages.extend(ready.take_persisted_messages());
        messages.extend(member.advance(ready).take_messages());
        member.advance_apply();
    }
    let any = !messages.is_empty();
    for message in messages {
        members[message.to as usize - 1].step(message).unwrap();
    }
    any
}

fn main() {
    let quiet = slog::Logger::root(slog::Discard, slog::o!());
    let mut members: Vec<_> = (1..=3)
        .map(|id| {
            let config = Config { id, election_tick: 10, heartbeat_tick: 1, ..Default::default() };
            let disk = MemStorage::new_with_conf_state((vec![1, 2, 3], vec![]));
            RawNode::new(&config, disk, &quiet).unwrap()
        })
        .collect();
    let mut answered = Vec::new();

    members[0].campaign().unwrap();
    while members[0].raft.state != StateRole::Leader {
        round(&mut members, &mut answered);
    }
    members[0].read_index(b"early".to_vec());
    for _ in 0..100 {
        while round(&mut members, &mut answered) {}
        for member in &mut members {
            member.tick();
        }
    }
    let raft = &members[0].raft;
    println!("member 1 leads: {}, committed entries: {}", raft.state == StateRole::Leader, raft.raft_log.committed);
    println!("reads answered after 100 heartbeats: {answered:?}");
    members[0].read_index(b"late".to_vec());
    while round(&mut members, &mut answered) {}
    println!("reads answered after another one: {answered:?}");
    assert_eq!(answered, ["late"], "the behaviour has changed");
}
RUST
cargo run --quiet --manifest-path "$dir/Cargo.toml"
