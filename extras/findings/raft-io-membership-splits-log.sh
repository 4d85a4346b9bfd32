#!/bin/sh
# raft-io 1.0.0 (crate): two membership changes in different terms let nodes
# apply different commands at one index.
#
# Expected: changes of one server at a time are safe. For that, a new leader
# must commit an entry of its own term before it starts a change (Ongaro, "bug
# in single-server membership changes", raft-dev, 2015).
#
# Seen: a new leader whose log is fully committed appends no such entry, and
# accepts a change at once. If the old leader holds an uncommitted change, the
# two configurations have disjoint majorities, and both commit writes. Commit a
# command after each election, before `AddServer` or `RemoveServer`.
#
# Runs five nodes in one process, and only drops messages. Takes some seconds.
# Fails if this has changed.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
mkdir "$dir/src"
cat >"$dir/Cargo.toml" <<'TOML'
[package]
name = "finding"
version = "0.0.0"
edition = "2021"

[dependencies]
raft-io = "=1.0.0"
TOML
cat >"$dir/src/main.rs" <<'RUST'
use raft_io::{Action, Event, RaftConfig, RaftNode};
use std::collections::{BTreeMap, VecDeque};

#[derive(Default)]
struct Cluster {
    nodes: BTreeMap<u64, RaftNode>,
    /// The commands that each node applied, with their indexes.
    applied: BTreeMap<u64, Vec<(u64, String)>>,
}

impl Cluster {
    /// Gives `event` to the first node of `side`, and delivers all messages within `side`.
    fn step(&mut self, side: &[u64], event: Event) {
        let mut queue = VecDeque::from([(side[0], event)]);
        while let Some((id, event)) = queue.pop_front() {
            for action in self.nodes.get_mut(&id).unwrap().step(event).unwrap() {
                match action {
                    Action::Send { to, message } if side.contains(&to) => queue.push_back((to, Event::Message(message))),
                    Action::Apply { index, command, .. } => {
                        self.applied.entry(id).or_default().push((index, String::from_utf8(command).unwrap()))
                    }
                    _ => {}
                }
            }
        }
    }

    /// Lets several timeouts pass. The other nodes' campaigns are lost, so the first node of `side` leads.
    fn lead(&mut self, side: &[u64]) {
        for _ in 0..100 {
            for id in &side[1..] {
                self.step(&[*id], Event::Tick);
            }
            self.step(side, Event::Tick);
        }
        assert!(self.nodes[&side[0]].is_leader());
    }
}

fn main() {
    let mut cluster = Cluster::default();
    for id in 1..=5 {
        cluster.nodes.insert(id, RaftNode::new(RaftConfig::new(id, 1..=4)));
    }
    cluster.lead(&[1, 2, 3, 4]);
    cluster.step(&[1, 5], Event::AddServer(5));

    cluster.lead(&[2, 3, 4]);
    cluster.step(&[2, 3], Event::RemoveServer(1));
    cluster.step(&[2, 3], Event::Propose(b"open".to_vec()));
    cluster.step(&[2, 3], Event::Propose(b"sell to Alice".to_vec()));

    cluster.lead(&[1, 4, 5]);
    cluster.step(&[1, 4, 5], Event::Propose(b"sell to Bob".to_vec()));

    println!("node 1 applied {:?}", cluster.applied[&1]);
    println!("node 2 applied {:?}", cluster.applied[&2]);
    assert!(cluster.applied[&1].contains(&(3, "sell to Bob".into())));
    assert!(cluster.applied[&2].contains(&(3, "sell to Alice".into())));
}
RUST
cargo run --quiet --manifest-path "$dir/Cargo.toml"
