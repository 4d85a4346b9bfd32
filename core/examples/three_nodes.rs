//! Three Raft nodes in one process elect a leader and commit a write on all of them.
#![allow(clippy::disallowed_macros, reason = "the library prints nothing, its users may")]

use quorumscope_core::entry::Proposal;
use quorumscope_core::executor::{MemoryCluster, Output};
use quorumscope_core::machine::kv::{KeyValue, Operation};
use quorumscope_core::machine::session::{SessionResponse, Sessions};
use quorumscope_core::protocol::{Input, Outcome};
use quorumscope_core::protocols::raft::{AllOn, Config, Raft};
use quorumscope_core::types::{ClientId, NodeId, RequestNumber};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let config = Config::new([1, 2, 3].map(NodeId).to_vec(), AllOn);
    config.validate()?;
    let mut cluster = MemoryCluster::<Raft, _>::new(&config, &config.voters, &Sessions::<KeyValue>::default());

    cluster.tick()?; // The first election timer fires.
    let leader = cluster.nodes()[0].protocol().leader().ok_or("no leader was elected")?;
    println!("{leader} is the leader");

    // A session makes it safe to retry a command.
    let (client, first) = (ClientId(1), RequestNumber(1));
    let outputs = cluster.step(leader, Input::Propose(vec![Proposal::open_session(client, first)]))?;
    let [Output::Response(_, _, Outcome::Applied { result, .. })] = &outputs[..] else { Err("no response")? };
    let Some(SessionResponse::Opened(session)) = SessionResponse::decode(result) else {
        Err("failed to open a session")?
    };

    let set = Operation::Set { key: "colour".into(), value: "green".into() };
    let write = Proposal::operation(client, RequestNumber(2), session, first, set.encode());
    cluster.step(leader, Input::Propose(vec![write]))?;

    cluster.tick()?; // The next heartbeat tells the followers about the commit.
    for node in cluster.nodes() {
        let colour = node.machine().machine().get("colour").ok_or("the key colour is not set")?;
        println!("{}: colour = {colour:?}", node.protocol().id());
    }
    Ok(())
}
