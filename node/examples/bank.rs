//! A bank on three Raft nodes. Each run deposits 5 more.

use quorumscope_node::{ClusterPlan, Config, Context, Node, StateMachine};
use std::collections::BTreeMap;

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
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    if !std::fs::exists("bank")? {
        for config in Config::generate("bank", &ClusterPlan::default())? {
            Node::<Bank>::init(&config)?;
        }
    }
    let mut nodes = Vec::new();
    for name in ["n1", "n2", "n3"] {
        let config = Config::load(format!("bank/{name}/node.toml"))?;
        nodes.push(Node::start(config, Bank::default).await?);
    }
    let applied = nodes[0].propose(("ann".into(), 5)).await?;
    let balance = nodes[2].read(|bank| bank.0["ann"]).await?;
    println!("applied at index {}; Ann has {balance}", applied.index);
    Ok(())
}
