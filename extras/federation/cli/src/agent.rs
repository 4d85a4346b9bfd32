//! `quorumscope agent`: starts, calls, migrates and deletes the agents of a running federation.

use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, IsTerminal as _, Read as _};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use hyper::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorumscope_cli_common::connection::ConnectionOptions;
use quorumscope_cli_common::failure::Failure;
use quorumscope_cli_common::report::{Format, Output};
use quorumscope_cli_common::table::{array_items, cell_text, format_table};
use quorumscope_core::types::NodeId;
use quorumscope_federation::agent::MAX_PROGRAM_BYTES;
use quorumscope_federation::types::Epoch;
use quorumscope_server::api::client::{Client, ClientError};
use serde_json::{Value, json};

/// The number of digits that are enough to distinguish the digests of programs.
const DIGEST_DIGITS: usize = 12;
/// How often `migrate` polls for completion. The cluster aborts a migration after 30 s.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const ESCAPED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

const EXIT_CODES: &str = "Exit codes: 0 success, 1 the migration was aborted or the deletion was not confirmed,
2 request rejected, 3 the cluster is unavailable.";

/// Start, call, migrate and delete the agents of a running federation
#[derive(Debug, Args)]
#[command(after_help = EXIT_CODES)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    target: ConnectionOptions,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start an agent
    #[command(after_help = "Examples:
  quorumscope agent run counter --replicas 3 --client demo/client.toml
  quorumscope agent run my-agent.wasm --global --client demo/client.toml")]
    Run(RunOptions),
    /// Send a request and print the response. The request runs only once, even if retried
    #[command(after_help = "Example:\n  quorumscope agent call counter --number 1 --client demo/client.toml")]
    Call(CallOptions),
    /// Print one row for each agent
    #[command(after_help = "Example:\n  quorumscope agent list --client demo/client.toml")]
    List {
        /// List the global agents of a federation with regions
        #[arg(long)]
        global: bool,
    },
    /// Print one row for each mailbox that has pending or failed messages
    #[command(after_help = "Example:\n  quorumscope agent mailboxes --client demo/client.toml")]
    Mailboxes,
    /// Migrate an agent and wait for the migration to finish
    #[command(after_help = "Example:\n  quorumscope agent migrate counter --to n2 --client demo/client.toml")]
    Migrate {
        /// The agent's name or id
        agent: String,
        /// The target: a node, or a region for a global agent [default: the scheduler's choice]
        #[arg(long, value_name = "TARGET")]
        to: Option<String>,
        /// Stop the agent before its state is copied
        #[arg(long)]
        stop_start: bool,
    },
    /// Replace an agent's program, keeping its state
    #[command(after_help = "Example:\n  quorumscope agent upgrade counter counter-v2.wasm --client demo/client.toml")]
    Upgrade {
        /// The agent's name or id
        agent: String,
        /// A .wasm or .wat file, the digest of an uploaded one, or counter, queue, cache or relay
        program: String,
    },
    /// Explain the scheduler's placement of an agent
    #[command(after_help = "Example:\n  quorumscope agent why counter --client demo/client.toml")]
    Why {
        /// The agent's name or id
        agent: String,
    },
    /// Stop an agent and delete its state. Asks for confirmation if standard input is a terminal
    #[command(after_help = "Example:\n  quorumscope agent delete counter --client demo/client.toml")]
    Delete {
        /// The agent's name or id
        agent: String,
        /// Do not ask for confirmation
        #[arg(long, short)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
struct RunOptions {
    /// A .wasm or .wat file, the digest of an uploaded one, or counter, queue, cache or relay
    program: String,
    /// The agent's name [default: the program's]
    #[arg(long)]
    name: Option<String>,
    /// The number of copies: the host and its standbys
    #[arg(long, default_value_t = 1)]
    replicas: u8,
    /// Start this many agents, named NAME-1, NAME-2 and so on
    #[arg(long)]
    count: Option<u32>,
    /// CPU that each copy reserves, in thousandths of a core [default: 10]
    #[arg(long, value_name = "N")]
    reserve_cpu_milli: Option<u32>,
    /// Memory that each copy reserves, in MiB [default: 16]
    #[arg(long, value_name = "N")]
    reserve_memory_mib: Option<u32>,
    /// In a federation with regions: make the agent survive the loss of its region
    #[arg(long)]
    global: bool,
    /// Preferred zone, or preferred region with --global
    #[arg(long, value_name = "ZONE")]
    prefer_zone: Option<String>,
    /// A node that holds the agent's input data; may be repeated
    #[arg(long, value_name = "NODE")]
    data_node: Vec<NodeId>,
    /// Prefer the same node as this agent; may be repeated
    #[arg(long, value_name = "AGENT")]
    beside: Vec<String>,
}

#[derive(Debug, Args)]
struct CallOptions {
    /// The agent's name or id
    agent: String,
    /// The request, as text
    #[arg(allow_hyphen_values = true)]
    text: Option<String>,
    /// The request, as a number in 8 little-endian bytes
    #[arg(long, conflicts_with = "text")]
    number: Option<u64>,
    /// Serve the request from the host's memory, and discard any state change
    #[arg(long)]
    read: bool,
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    arguments.target.with_client(async |mut client| {
        let output = match &arguments.command {
            Command::Run(run) => start_agent(&mut client, run).await?,
            Command::Call(request) => call_agent(&mut client, request).await?,
            Command::List { global } => {
                let list = client.request(Method::GET, &with_level("/federation/agents", *global), "").await?;
                format_agents(list)
            }
            Command::Mailboxes => format_mailboxes(client.request(Method::GET, "/federation/mailboxes", "").await?),
            Command::Migrate { agent, to, stop_start } => {
                return migrate_agent(&mut client, agent, to.as_deref(), *stop_start, arguments.format).await;
            }
            Command::Upgrade { agent, program } => upgrade_agent(&mut client, agent, program).await?,
            Command::Why { agent } => {
                format_placement(client.request(Method::GET, &agent_path(agent, "/why"), "").await?)
            }
            Command::Delete { agent, yes } => {
                if !yes && io::stdin().is_terminal() {
                    confirm_deletion(agent)?;
                }
                let deleted = client.request(Method::DELETE, &agent_path(agent, ""), "").await?;
                let line = format!("deleted {}", cell_text(&deleted["id"]));
                Output::new(deleted, line)
            }
        };
        arguments.format.print(output).map(|()| ExitCode::SUCCESS)
    })
}

/// Prompts on standard error, and fails unless the user enters `y` or `yes`.
fn confirm_deletion(agent: &str) -> Result<(), Failure> {
    eprint!("Delete the agent {agent} and its state? This cannot be undone. [y/N] ");
    let mut reply = String::new();
    io::stdin().read_line(&mut reply).map_err(|error| Failure::environment(format!("standard input: {error}")))?;
    match reply.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::with_code(1, format!("cancelled; {agent} was not deleted"))),
    }
}

fn agent_path(agent: &str, action: &str) -> String {
    format!("/federation/agents/{}{action}", utf8_percent_encode(agent, ESCAPED_IN_PATH))
}

/// Appends `?global=true` if `global` is set. A regional node redirects such a request to a gateway.
fn with_level(path: &str, global: bool) -> String {
    format!("{path}{}", if global { "?global=true" } else { "" })
}

/// Uploads the program if it is a file. Returns its name in the cluster.
async fn upload_if_file(client: &mut Client, program: &str, global: bool) -> Result<String, Failure> {
    if !program.contains(['.', '/']) {
        return Ok(program.into());
    }
    let file = Path::new(program);
    let mut bytes = Vec::new();
    let length = File::open(file)
        .and_then(|file| file.take(MAX_PROGRAM_BYTES as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| Failure::reading(file, &error))?;
    if length > MAX_PROGRAM_BYTES {
        return Err(Failure::input(format!("{} exceeds the size limit of 1 MiB", file.display())));
    }
    let response = client.request(Method::POST, &with_level("/federation/programs", global), bytes).await?;
    Ok(cell_text(&response["program"]))
}

async fn upgrade_agent(client: &mut Client, agent: &str, program: &str) -> Result<Output, Failure> {
    let id = cell_text(&client.request(Method::GET, &agent_path(agent, ""), "").await?["id"]);
    let is_global = id.starts_with('g');
    let request = json!({ "program": upload_if_file(client, program, is_global).await? });
    let status = client.request(Method::POST, &agent_path(&id, "/upgrade"), request.to_string()).await?;
    let program: String = cell_text(&status["program"]).chars().take(DIGEST_DIGITS).collect();
    let line = format!("{id} runs {program}, epoch {}", status["epoch"]);
    Ok(Output::new(status, line))
}

async fn start_agent(client: &mut Client, run: &RunOptions) -> Result<Output, Failure> {
    let file = Path::new(&run.program);
    let program = upload_if_file(client, &run.program, run.global).await?;
    let spawn = json!({
        "name": run.name.clone().unwrap_or_else(|| file.file_stem().unwrap_or_default().to_string_lossy().into()),
        "program": program,
        "replicas": run.replicas,
        "count": run.count,
        "cpu_milli": run.reserve_cpu_milli,
        "memory_mib": run.reserve_memory_mib,
        "zone": run.prefer_zone,
        "data": run.data_node.iter().map(NodeId::to_string).collect::<Vec<_>>(),
        "beside": run.beside,
    });
    let response =
        client.request(Method::POST, &with_level("/federation/agents", run.global), spawn.to_string()).await?;
    Ok(format_agents(response))
}

async fn call_agent(client: &mut Client, call: &CallOptions) -> Result<Output, Failure> {
    let mut request = json!({ "text": call.text, "number": call.number, "read": call.read });
    if !call.read {
        let id = quorumscope_server::random_token().map_err(|error| Failure::environment(error.to_string()))?;
        let agent = client.request(Method::GET, &agent_path(&call.agent, ""), "").await?;
        request["session"] = json!({ "id": id, "number": 1, "seen": agent["record"] });
    }

    let digits = call.text.as_ref().filter(|text| text.parse::<u64>().is_ok());
    let response = match (client.post_in_session(&agent_path(&call.agent, "/call"), &request).await, digits) {
        (Err(ClientError::Rejected { status: 422, detail, .. }), Some(digits)) => {
            return Err(Failure::input(format!(
                "{detail}; the request was sent as text; use `--number {digits}` to send a number"
            )));
        }
        (response, _) => response?,
    };

    let result = ["text", "number", "base64"]
        .into_iter()
        .map(|representation| &response[representation])
        .find(|representation| !representation.is_null());
    let text = result.map_or_else(|| response.to_string(), cell_text) + "\n";
    Ok(Output { json: response, text })
}

async fn migrate_agent(
    client: &mut Client,
    agent: &str,
    to: Option<&str>,
    stop_start: bool,
    format: Format,
) -> Result<ExitCode, Failure> {
    let request = json!({ "to": to, "stop_start": stop_start });
    let initial_status = client.post(&agent_path(agent, "/migrate"), &request).await?;
    let mut status = initial_status.clone();
    while status["state"] == "moving" && status["epoch"] == initial_status["epoch"] {
        tokio::time::sleep(POLL_INTERVAL).await;
        status = client.request(Method::GET, &agent_path(agent, ""), "").await?;
    }

    let id = cell_text(&status["id"]);
    let source = cell_text(&initial_status["host"]);
    let target = cell_text(&initial_status["target"]);
    if status["host"] != initial_status["target"] {
        eprintln!("quorumscope: {id} did not reach {target}; run `quorumscope agent why {id}` to see why");
        return Ok(ExitCode::FAILURE);
    }
    let line = format!("{id} has moved from {source} to {target}, epoch {}", status["epoch"]);
    format.print(Output::new(status, line)).map(|()| ExitCode::SUCCESS)
}

fn format_agents(list: Value) -> Output {
    let header = ["ID", "NAME", "PROGRAM", "STATE", "EPOCH", "HOST", "STANDBYS", "MAILBOX"];
    let text = format_table(header, array_items(&list["agents"]).map(agent_row));
    Output::new(list, text)
}

fn agent_row(agent: &Value) -> [String; 8] {
    let cell = |key: &str| cell_text(&agent[key]);
    // The name may be empty, because only the global group stores a global agent's name.
    let mut name = cell("name");
    if name.is_empty() {
        name = "-".into();
    }
    let program = cell("program").chars().take(DIGEST_DIGITS).collect();
    let epoch = agent["epoch"].as_u64().map(|epoch| Epoch(epoch).number()).unwrap_or_default();
    let backlog = format_backlog(&agent["mailbox"]);
    [cell("id"), name, program, cell("state"), epoch, cell("host"), cell("standbys"), backlog]
}

fn format_mailboxes(list: Value) -> Output {
    let row = |mailbox: &Value| {
        [
            cell_text(&mailbox["name"]),
            cell_text(&mailbox["agent"]),
            cell_text(&mailbox["bytes"]),
            format_backlog(mailbox),
            cell_text(&mailbox["fault"]),
        ]
    };
    let text =
        format_table(["NAME", "AGENT", "BYTES", "MESSAGES", "LAST-FAULT"], array_items(&list["mailboxes"]).map(row));
    Output::new(list, text)
}

/// Formats a mailbox's number of pending messages and any problems.
fn format_backlog(mailbox: &Value) -> String {
    let mut parts = vec![cell_text(&mailbox["waiting"])];
    if mailbox["full"] == true {
        parts.push("full".into());
    }
    if let Some(name) = mailbox["waits_for"].as_str() {
        parts.push(format!("waits for {name}"));
    }
    if let Some(failed) = mailbox["failed"].as_u64()
        && failed > 0
    {
        parts.push(format!("{failed} failed"));
    }
    parts.join(", ")
}

fn format_placement(placement: Value) -> Output {
    let row = |copy: &Value| {
        let [data, zone, affinity, load] =
            ["data", "zone", "affinity", "load"].map(|key| cell_text(&copy["score"][key]));
        [cell_text(&copy["node"]), cell_text(&copy["role"]), cell_text(&copy["index"]), data, zone, affinity, load]
    };
    let mut output = format_table(
        ["NODE", "ROLE", "ENTRY", "DATA", "ZONE", "AFFINITY", "LOAD"],
        array_items(&placement["copies"]).map(row),
    );
    for decision in array_items(&placement["decisions"]) {
        let lines = cell_text(&decision["text"]).replace('\n', "\n    ");
        let _ = write!(output, "\nentry {}: {lines}", decision["index"]);
    }
    Output::new(placement, output.trim_end().to_owned())
}
