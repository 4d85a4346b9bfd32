//! A seat reservation service with a planted bug, for the tutorial "Debug your own cluster".
//!
//! `seats run DIR [PORT]` creates three nodes and sends requests until one fails. `seats replay DIR` replays the log
//! of n1.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;
use std::time::{Duration, SystemTime};

use quorumscope_node::{ClusterPlan, Config, Context, Node, ReplayReport, StateMachine};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
struct Hall {
    owners: BTreeMap<u64, String>,
    last_gift_us: u64,
}

#[derive(Debug, Serialize, Deserialize)]
enum Command {
    Hold { seat: u64, owner: String },
    Gift { seat: u64, owner: String },
}

impl StateMachine for Hall {
    type Command = Command;
    type Output = ();

    fn apply(&mut self, command: Command, _: &Context) {
        match command {
            Command::Hold { seat, owner } => _ = self.owners.entry(seat).or_insert(owner),
            Command::Gift { seat, owner } => {
                self.owners.insert(seat, owner);
                self.last_gift_us = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64;
            }
        }
    }
}

/// Returns the error of the first request that fails.
async fn run(dir: &Path, port: u16) -> Result<String, Box<dyn Error>> {
    let mut nodes = Vec::new();
    for config in Config::generate(dir, &ClusterPlan { port, ..ClusterPlan::default() })? {
        Node::<Hall>::init(&config)?;
        nodes.push(Node::start(config, Hall::default).await?);
    }
    let mut failure = "every request has succeeded".to_owned();
    for seat in 0..1_000 {
        let owner = format!("guest {seat}");
        let command = if seat == 20 { Command::Gift { seat, owner } } else { Command::Hold { seat, owner } };
        if let Err(error) = nodes[0].propose(command).await {
            failure = format!("seat {seat}: {error}");
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    for node in nodes {
        node.shutdown().await;
    }
    Ok(failure)
}

fn replay(dir: &Path) -> Result<ReplayReport, Box<dyn Error>> {
    let config = Config::load(dir.join("n1/node.toml"))?;
    Ok(Node::replay(&config, Hall::default)?)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["run", dir] => println!("{}", run(dir.as_ref(), ClusterPlan::default().port).await?),
        ["run", dir, port] => println!("{}", run(dir.as_ref(), port.parse()?).await?),
        ["replay", dir] => println!("{}", replay(dir.as_ref())?),
        _ => return Err("expected `run DIR [PORT]` or `replay DIR`".into()),
    }
    Ok(())
}
