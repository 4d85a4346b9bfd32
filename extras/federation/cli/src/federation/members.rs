//! The subcommands of `quorumscope federation` that show and change the nodes of a running federation.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Subcommand;
use hyper::Method;
use quorumscope_cli_common::connection::{self, ConnectionOptions};
use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_common::report::{self, Format, Output};
use quorumscope_cli_common::table::{array_items, cell_text, format_table};
use quorumscope_core::types::NodeId;
use quorumscope_federation::join::Permissions;
use quorumscope_federation_server::GroupDaemon;
use quorumscope_federation_server::federation::Invitation;
use quorumscope_server::config::{Capacity, ClientConfig, InitialRole, NodeConfig, parse_duration};
use quorumscope_server::{NodeError, StoreError};
use serde_json::{Value, json};

/// How often `promote` and `demote` poll for completion.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Print one row for each node of a running federation
    #[command(after_help = "Example:\n  quorumscope federation status --client demo/client.toml")]
    Status {
        #[command(flatten)]
        target: ConnectionOptions,
    },
    /// Print an invitation for one node. Keep it secret
    #[command(after_help = "Example:\n  quorumscope federation invite --client demo/client.toml > invitation")]
    Invite {
        /// How long the invitation is valid, up to 24h
        #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse_duration)]
        expires: Duration,
        /// Do not permit the node to run agents
        #[arg(long)]
        no_host: bool,
        #[command(flatten)]
        target: ConnectionOptions,
    },
    /// Join the federation with an invitation, and format the node's data directory
    #[command(after_help = "Example:
  quorumscope federation join --config demo/n6/node.toml --invitation invitation")]
    Join(JoinOptions),
    /// Promote a node to voter, and wait until it has caught up
    #[command(after_help = "Example:\n  quorumscope federation promote n6 --client demo/client.toml")]
    Promote {
        /// A node that has joined and is up, such as n6
        node: NodeId,
        #[command(flatten)]
        target: ConnectionOptions,
    },
    /// Demote a voter, and wait until it is no longer a voter in any group
    #[command(after_help = "Example:\n  quorumscope federation demote n2 --client demo/client.toml")]
    Demote {
        /// A voter, running or not, such as n2
        node: NodeId,
        #[command(flatten)]
        target: ConnectionOptions,
    },
    /// Move a node's agents away, then remove the node
    #[command(after_help = "Example:\n  quorumscope federation leave n6 --client demo/client.toml")]
    Leave {
        /// A non-voting node, such as n6
        node: NodeId,
        #[command(flatten)]
        target: ConnectionOptions,
    },
    /// Permanently exclude a compromised node. Its agents restart on other nodes
    #[command(after_help = "Example:\n  quorumscope federation quarantine n6 --client demo/client.toml")]
    Quarantine {
        /// The node, such as n6
        node: NodeId,
        #[command(flatten)]
        target: ConnectionOptions,
    },
}

#[derive(Debug, clap::Args)]
pub struct JoinOptions {
    /// The new node's node.toml; `quorumscope config add-node` writes one
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// The file with the invitation
    #[arg(long, value_name = "FILE")]
    invitation: PathBuf,
    /// A member's URL; may be repeated [default: the other members in the configuration]
    #[arg(long, value_name = "URL")]
    bootstrap: Vec<String>,
    /// CPU that the node offers, in thousandths of a core [default: same as the founding nodes]
    #[arg(long)]
    cpu_milli: Option<u32>,
    /// Memory that the node offers, in MiB [default: same as the founding nodes]
    #[arg(long)]
    memory_mib: Option<u32>,
    /// Do not offer to run agents
    #[arg(long, conflicts_with_all = ["cpu_milli", "memory_mib"])]
    no_host: bool,
    /// How long to keep trying
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    timeout: Duration,
}

/// Runs the command.
pub fn run(command: &Command, format: Format) -> Result<ExitCode, Failure> {
    let send = |target: &ConnectionOptions, method, path, body: String| {
        target.with_client(async |mut client| Ok(client.request(method, path, body).await?))
    };
    let node_body = |node: &NodeId| json!({ "node": node.to_string() }).to_string();
    let output = match command {
        Command::Status { target } => {
            let response = send(target, Method::GET, "/federation/status", String::new())?;
            let region = if is_global(&response) { None } else { response["region"].as_str() };
            let text = match region {
                None => format_status(&response),
                // The JSON output is the regional status alone, so there is no need to query a gateway.
                Some(_) if format.json => String::new(),
                Some(region) if response["gateway"].is_null() => {
                    format!("region {region}\n{}\n\nNo gateway responded.", format_status(&response))
                }
                Some(region) => {
                    report::print(&format!("region {region}\n{}\n\n", format_status(&response)))?;
                    format_status(&send(target, Method::GET, "/federation/status?global=true", String::new())?)
                }
            };
            Output::new(response, text)
        }
        Command::Invite { expires, no_host, target } => {
            let request = json!({ "expires_ms": expires.as_millis() as u64, "host": !no_host });
            let response = send(target, Method::POST, "/federation/invitations", request.to_string())?;
            let invitation = cell_text(&response["invitation"]);
            Output::new(response, invitation)
        }
        Command::Join(request) => join_federation(request)?,
        Command::Promote { node, target } => {
            change_vote(target, "/federation/promote", *node, "held")?;
            node_state_output(*node, "voter", format!("{node} votes."))
        }
        Command::Demote { node, target } => {
            change_vote(target, "/federation/demote", *node, "none")?;
            node_state_output(*node, "non-voter", format!("{node} is now a non-voter."))
        }
        Command::Leave { node, target } => {
            send(target, Method::POST, "/federation/leave", node_body(node))?;
            node_state_output(
                *node,
                "leaving",
                format!("{node} is leaving. Its process exits once its agents have moved."),
            )
        }
        Command::Quarantine { node, target } => {
            send(target, Method::POST, "/federation/quarantine", node_body(node))?;
            let text = format!("{node} is quarantined. Its agents restart on other nodes when its lease expires.");
            node_state_output(*node, "quarantined", text)
        }
    };
    format.print(output).map(|()| ExitCode::SUCCESS)
}

/// Builds the output of a command that has put `node` into `state`.
fn node_state_output(node: NodeId, state: &str, text: String) -> Output {
    Output::new(json!({ "node": node.to_string(), "state": state }), text)
}

/// Requests a promotion or demotion, and polls the status until the node's `vote` field equals `wanted_vote`.
fn change_vote(target: &ConnectionOptions, path: &str, node: NodeId, wanted_vote: &str) -> Result<(), Failure> {
    let name = node.to_string();
    let deadline = Instant::now() + target.timeout;
    target.with_client(async |mut client| {
        client.request(Method::POST, path, json!({ "node": name }).to_string()).await?;
        loop {
            let status = client.request(Method::GET, "/federation/status", String::new()).await?;
            if array_items(&status["nodes"]).any(|member| member["node"] == name && member["vote"] == wanted_vote) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let advice = "repeat the command to wait longer, and demote each promoted node that is down";
                return Err(Failure::environment(format!("the change is committed but still in progress; {advice}")));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    })
}

fn join_federation(options: &JoinOptions) -> Result<Output, Failure> {
    let remedy = "create one with `quorumscope config add-node`";
    if let Ok(false) = options.config.try_exists() {
        return Err(Failure::input(format!("{}: no such file; {remedy}", options.config.display())));
    }
    let config = NodeConfig::load(&options.config).map_err(|error| Failure::input(error.to_string()))?;
    let node = config.node.id;
    let cluster = &config.cluster;
    let joining_member = cluster.member(node).filter(|member| member.role == InitialRole::Joining);
    let (Some(member), Some(default_capacity)) = (joining_member, cluster.agents) else {
        return Err(Failure::input(format!(
            "{} is not a new node of a federation; {remedy}",
            options.config.display()
        )));
    };

    let capacity = Capacity {
        cpu_milli: options.cpu_milli.unwrap_or(default_capacity.cpu_milli),
        memory_mib: options.memory_mib.unwrap_or(default_capacity.memory_mib),
    };
    let permissions = Permissions { host: !options.no_host, invite: false };
    let request =
        json!({ "application": read_invitation(&options.invitation)?.join_request(member, capacity, permissions) });

    let other_endpoints =
        cluster.members.iter().filter(|member| member.id != node).filter_map(|member| member.api.clone());
    let endpoints = if options.bootstrap.is_empty() { other_endpoints.collect() } else { options.bootstrap.clone() };
    let bootstrap = ClientConfig { endpoints, ca: Some(config.server.tls.ca.clone()), ..ClientConfig::default() };
    connection::with_client(&bootstrap, options.timeout, async |mut client| {
        Ok(client.request(Method::POST, "/federation/join", request.to_string()).await?)
    })?;

    match GroupDaemon::init(&config) {
        Ok(()) | Err(NodeError::Store(StoreError::Formatted)) => {
            let text =
                format!("{node} has joined. Start it:\n  quorumscope node --config {}", options.config.display());
            Ok(node_state_output(node, "joined", text))
        }
        Err(error) => Err(Failure::environment(format!("{}: {error}", config.node.data.display()))),
    }
}

fn read_invitation(file: &Path) -> Result<Invitation, Failure> {
    let text = std::fs::read_to_string(file).map_err(|error| Failure::reading(file, &error))?;
    text.parse().map_err(|error| Failure::input(format!("{}: {error}", file.display())))
}

/// Whether this status came from a gateway.
fn is_global(status: &Value) -> bool {
    status["gateway"] == status["node"]
}

fn format_status(status: &Value) -> String {
    let row = |node: &Value| {
        let groups = ["cluster", "data", "programs"].into_iter();
        let led_groups: Value = groups.filter(|group| status["leaders"][group] == node["node"]).collect();
        let free = |resource: &str| format!("{}/{}", node["free"][resource], node["capacity"][resource]);
        let [name, zone, health, agents, copies] =
            ["node", "zone", "health", "agents", "copies"].map(|key| cell_text(&node[key]));
        let votes = match node["vote"].as_str() {
            Some("held") => "yes",
            Some("none") | None => "no",
            Some(changing) => changing,
        };
        [
            name,
            zone,
            votes.into(),
            health,
            agents,
            copies,
            free("cpu_milli"),
            free("memory_mib"),
            cell_text(&led_groups),
        ]
    };

    let (node, zone) = if is_global(status) { ("GATEWAY", "REGION") } else { ("NODE", "ZONE") };
    let header = [node, zone, "VOTES", "HEALTH", "AGENTS", "COPIES", "FREE-CPU", "FREE-MIB", "LEADS"];

    let mut warning = String::new();
    if status["leaders"]["cluster"].is_null() {
        let node = cell_text(&status["node"]);
        warning = format!("\n{node} has no known leader, so this status may be stale. Start a majority of the voters.");
    }
    format!(
        "{}agents: {}, pending: {}{warning}",
        format_table(header, array_items(&status["nodes"]).map(row)),
        status["agents"],
        status["pending"]
    )
}
