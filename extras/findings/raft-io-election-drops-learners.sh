#!/bin/sh
# raft-io 1.0.0 (crate): an election removes all learners from the cluster.
#
# Expected: a learner stays a member until it is promoted or removed.
#
# Seen: a new leader with uncommitted entries writes its no-op as a
# configuration entry that lists only the voters. The followers drop the
# learners at once. The leader still lists them until its next snapshot, and
# then stops replicating to them. `PromoteLearner` then succeeds and does
# nothing. Add the learners again whenever the leader's `learners()` lacks them.
#
# Runs four nodes in one process. Takes some seconds. Fails if this has changed.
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
    for id in 1..=4 {
        cluster.nodes.insert(id, RaftNode::new(RaftConfig::new(id, 1..=3)));
    }
    cluster.lead(&[1, 2, 3]);
    cluster.step(&[1, 2, 3, 4], Event::AddLearner(4));
    cluster.lead(&[1, 2, 3, 4]);
    cluster.step(&[1, 2, 3, 4], Event::Propose(b"before".to_vec()));
    assert_eq!(cluster.nodes[&3].learners(), [4]);

    // Node 1 stops before its next heartbeat announces the commit.
    let survivors = [2, 3, 4];
    cluster.lead(&survivors);
    println!("learners at the new leader: {:?}", cluster.nodes[&2].learners());
    println!("learners at the follower: {:?}", cluster.nodes[&3].learners());

    let index = cluster.nodes[&2].last_applied();
    cluster.step(&survivors, Event::Snapshot { index, data: b"before".to_vec() });
    cluster.step(&survivors, Event::Propose(b"after".to_vec()));
    cluster.step(&survivors, Event::PromoteLearner(4));
    cluster.lead(&survivors);
    println!("the follower applied {:?}", cluster.applied[&3]);
    println!("the learner applied {:?}", cluster.applied[&4]);
    println!("voters after the promotion: {:?}", cluster.nodes[&2].members());
    assert_eq!(cluster.applied[&3].len(), 2);
    assert_eq!(cluster.applied[&4].len(), 1);
    assert_eq!(cluster.nodes[&2].members(), [1, 2, 3]);
}
RUST
cargo run --quiet --manifest-path "$dir/Cargo.toml"
