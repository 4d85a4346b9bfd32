//! `quorumscope shards`: shows the map of a sharded cluster, and splits and moves its ranges.

use std::process::ExitCode;

use hyper::Method;
use quorumscope_cli_common::connection::ConnectionOptions;
use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_common::report::{Format, Output};
use quorumscope_cli_common::table::{array_items, cell_text};
use quorumscope_cli_system::number::integer;
use quorumscope_federation::shard::{SLOTS, Slot};
use serde_json::json;

/// Show, split and move the ranges of a sharded cluster
#[derive(Debug, clap::Args)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    target: ConnectionOptions,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Print the ranges, and the groups with their leaders
    #[command(after_help = "Example:\n  quorumscope shards show --client demo/client.toml")]
    Show,
    /// Print the slot of a key
    #[command(after_help = "Example:\n  quorumscope shards slot users/alice")]
    Slot {
        /// The key
        key: String,
    },
    /// Split a range at a slot. Both parts stay in the same group
    #[command(after_help = "Example:\n  quorumscope shards split 1000 --client demo/client.toml")]
    Split {
        /// The first slot of the new range
        #[arg(value_parser = integer::<u32>(0..=u64::from(SLOTS - 1)))]
        slot: u32,
    },
    /// Move a range to another group, and wait for the move to finish
    #[command(after_help = "Example:\n  quorumscope shards move 1000 g2 --client demo/client.toml")]
    Move {
        /// Any slot of the range
        #[arg(value_parser = integer::<u32>(0..=u64::from(SLOTS - 1)))]
        slot: u32,
        /// The group, such as g2
        to: String,
    },
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let (method, path, body) = match &arguments.command {
        Command::Slot { key } => {
            let slot = Slot::of_key(key).0;
            let output = Output::new(json!({ "key": key, "slot": slot }), slot.to_string());
            return arguments.format.print(output).map(|()| ExitCode::SUCCESS);
        }
        Command::Show => (Method::GET, "/shards", String::new()),
        Command::Split { slot } => (Method::POST, "/shards/split", json!({ "slot": slot }).to_string()),
        Command::Move { slot, to } => (Method::POST, "/shards/move", json!({ "slot": slot, "to": to }).to_string()),
    };
    let map = arguments.target.with_client(async |mut client| Ok(client.request(method, path, body).await?))?;
    let mut lines = String::from("first   last  group\n");
    for range in array_items(&map["ranges"]) {
        let [first, last, group] = ["first", "last", "group"].map(|name| cell_text(&range[name]));
        let moving = range["moving_to"].as_str().map(|to| format!(", moving to {to}")).unwrap_or_default();
        lines += &format!("{first:>5}  {last:>5}  {group}{moving}\n");
    }
    lines += "\ngroup      leader      keys       bytes\n";
    for group in array_items(&map["groups"]) {
        let [name, leader, keys, bytes] = ["name", "leader", "keys", "bytes"].map(|name| cell_text(&group[name]));
        lines += &format!("{name:<10} {leader:<6}{keys:>10}{bytes:>12}\n");
    }
    arguments.format.print(Output::new(map, lines)).map(|()| ExitCode::SUCCESS)
}
