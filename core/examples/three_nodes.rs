//! Three Raft nodes in one process elect a leader and commit a write on all of them.
//! A node never acts by itself: it says what is to be done, and this program does it and reports back.
#![allow(clippy::disallowed_macros, reason = "the library prints nothing, its users may")]

use std::collections::VecDeque;

use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::kv::{KeyValue, Operation};
use quorumscope_core::machine::session::{SessionAnswer, Sessions};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Effect, Effects, Input, Outcome, Protocol};
use quorumscope_core::protocols::raft::{AllOn, Config, ConfigError, Raft};
use quorumscope_core::record::Role;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{ClientId, NodeId, Now, RequestNumber};

fn main() -> Result<(), ConfigError> {
    let ids = [1, 2, 3].map(NodeId);
    let config = Config::new(ids.to_vec(), AllOn);
    let mut now = Now::default();
    let mut nodes = Vec::new();
    for id in ids {
        let mut disk = DiskImage::formatted(1, id, Membership::of(ids.to_vec()));
        disk.incarnation.0 += 1; // It counts the starts.
        let raft = Raft::recover(&config, id, &disk, u64::from(id.0), now)?;
        nodes.push((raft, disk, Sessions::<KeyValue>::default()));
    }

    let client = ClientId(1);
    // This executor finishes each write before the next step, so it need not report writes.
    let (mut leader, mut inputs, mut out) = (None, VecDeque::new(), Effects::immediate());
    while nodes.iter().any(|(_, _, store)| store.machine().get("colour").is_none()) {
        // Where nothing is left to do, time passes until the next timer.
        let (to, input) = inputs.pop_front().unwrap_or_else(|| {
            let next = nodes.iter().min_by_key(|(raft, ..)| raft.next_deadline()).expect("three nodes");
            now.mono = next.0.next_deadline().expect("voters have a timer");
            (next.0.id(), Input::DeadlineReached)
        });
        let (raft, disk, store) = &mut nodes[to.0 as usize - 1];
        raft.step(now, input, &mut out);
        if leader.is_none() && raft.role() == Role::Leader {
            println!("{to} leads in term {}", raft.current_term().0);
            leader = Some(to);
            inputs.push_back((to, Input::Propose(vec![Proposal::open_session(client, RequestNumber(1))])));
        }
        for effect in out.drain() {
            match effect {
                // Messages wait for the writes that they rest on: here all are done before the next step.
                Effect::Send { to: peer, message, .. } => {
                    inputs.push_back((peer, Input::Receive { from: to, message }))
                }
                Effect::Write(write) => disk.apply(&write).expect("a write continues the log"),
                Effect::Apply { from, through } => {
                    let results = disk.entries(from, through).iter().filter_map(|entry| store.apply_entry(entry));
                    inputs.push_back((to, Input::Applied { through, results: results.collect() }));
                }
                Effect::Answer { outcome: Outcome::Applied { index, result }, .. } => {
                    println!("index {index}: {:?}", SessionAnswer::decode(&result));
                    if let Some(SessionAnswer::Opened(session)) = SessionAnswer::decode(&result) {
                        let set = Operation::Set { key: "colour".into(), value: "green".into() };
                        let write =
                            Proposal::operation(client, RequestNumber(2), session, RequestNumber(1), set.encode());
                        inputs.push_back((to, Input::Propose(vec![write])));
                    }
                }
                other => panic!("not in this story: {other:?}"),
            }
        }
    }
    for (raft, _, store) in &nodes {
        println!("{}: colour = {:?}", raft.id(), store.machine().get("colour"));
    }
    Ok(())
}
