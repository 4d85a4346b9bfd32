//! One node of the bank as a process of its own, which the live view can show.
//!
//! `bank_node init DIR PROTOCOL [PORT]` creates a cluster. `bank_node run FILE` runs the node of a `node.toml`, and
//! deposits each line of its input, such as `ann 5`.

use std::collections::BTreeMap;
use std::error::Error;

use quorumscope_node::{ClusterPlan, Config, Context, Node, ProtocolKind, StateMachine};

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Bank(BTreeMap<String, u64>);

impl StateMachine for Bank {
    type Command = (String, u64);
    type Output = u64;

    fn apply(&mut self, (account, amount): Self::Command, _: &Context) -> u64 {
        let balance = self.0.entry(account).or_default();
        *balance = balance.saturating_add(amount);
        *balance
    }

    fn label((account, amount): &Self::Command) -> Option<String> {
        Some(format!("{account} +{amount}"))
    }
}

fn init(dir: &str, protocol: ProtocolKind, port: u16) -> Result<(), Box<dyn Error>> {
    let nodes = if protocol.is_byzantine() { 4 } else { 3 };
    for config in Config::generate(dir, &ClusterPlan { protocol, nodes, port, ..ClusterPlan::default() })? {
        Node::<Bank>::init(&config)?;
    }
    Ok(())
}

async fn run(file: &str) -> Result<(), Box<dyn Error>> {
    let node = Node::start(Config::load(file)?, Bank::default).await?;
    // Blocking is harmless here, because the node runs on the runtime's other threads.
    for line in std::io::stdin().lines() {
        let line = line?;
        let Some((account, Ok(amount))) = line.split_once(' ').map(|(account, amount)| (account, amount.parse()))
        else {
            eprintln!("expected an account and an amount, such as: ann 5");
            continue;
        };
        match node.propose((account.into(), amount)).await {
            Ok(applied) => println!("{account} has {}", applied.output),
            Err(error) => println!("{error}"),
        }
    }
    Err(node.stopped().await.into())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["init", dir, protocol] => init(dir, protocol.parse()?, ClusterPlan::default().port),
        ["init", dir, protocol, port] => init(dir, protocol.parse()?, port.parse()?),
        ["run", file] => run(file).await,
        _ => Err("expected `init DIR PROTOCOL [PORT]` or `run FILE`".into()),
    }
}
