//! `quorumscope admin`: shows and changes a running cluster.

mod groups;

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use futures_util::future::join_all;
use quorumscope_core::quorum;
use quorumscope_core::types::NodeId;
use quorumscope_server::api::client::Client;
use quorumscope_server::backup::groups::GroupsBackup;
use quorumscope_server::{ClusterKind, NEWEST_FORMAT, backup};
use serde_json::{Value, json};

use super::roles;
use super::voters;
use crate::connection::ConnectionOptions;
use crate::failure::Failure;
use crate::report::{Format, Output};
use crate::table::{array_items, cell_text, format_table};

/// For how long, and at which interval, `status` checks a node before it reports it as not ready. A healthy node is not
/// ready for a moment during an election, or when it receives a burst of entries.
const READY_GRACE: Duration = Duration::from_secs(2);
const READY_INTERVAL: Duration = Duration::from_millis(250);

/// Inspect and administer a running cluster
#[derive(Debug, Args)]
#[command(after_help = "Exit codes: 0 success, 1 a leader is missing or a node is missing, is not ready or has lost \
     entries (status), 2 request rejected, 3 the cluster is unavailable.")]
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
    /// Print one row for each node, or with --json each node's /raft/status
    #[command(after_help = "Example:\n  quorumscope admin status --client demo/client.toml")]
    Status,
    /// Add a node: as a learner with raft and paxos, otherwise as a voter
    #[command(after_help = "Example:\n  quorumscope admin add n4 --client demo/client.toml")]
    Add {
        /// The node, such as n4
        node: NodeId,
        /// Add it as an observer, which never votes
        #[arg(long)]
        observer: bool,
        /// With pbft, hotstuff and hybrid: remove this voter in the same membership change
        #[arg(long, value_name = "NODE", conflicts_with = "observer")]
        replaces: Option<NodeId>,
        #[command(flatten)]
        key: KeyOptions,
    },
    /// Promote a learner to voter once it has caught up
    #[command(after_help = "Example:\n  quorumscope admin promote n4 --client demo/client.toml")]
    Promote {
        /// The learner
        node: NodeId,
    },
    /// Remove a member
    #[command(after_help = "Example:\n  quorumscope admin remove n2 --client demo/client.toml")]
    Remove {
        /// The member
        node: NodeId,
        #[command(flatten)]
        key: KeyOptions,
    },
    /// Transfer leadership to a voter
    #[command(after_help = "Example:\n  quorumscope admin transfer n3 --client demo/client.toml")]
    Transfer {
        /// The voter
        node: NodeId,
    },
    /// Take a snapshot on the first node that responds; choose one with --endpoint
    #[command(after_help = "Example:
  quorumscope admin snapshot --client demo/client.toml --endpoint http://127.0.0.1:7102")]
    Snapshot,
    /// Save a backup of the cluster's state
    #[command(after_help = "Example:\n  quorumscope admin backup demo.backup --client demo/client.toml")]
    Backup {
        /// The file to write; it must not exist
        file: PathBuf,
        /// In a federation with regions: skip this region's local agents; may be repeated
        #[arg(long, value_name = "REGION")]
        skip_region: Vec<String>,
    },
    /// Upgrade the disk format once all nodes run the new release. This cannot be undone
    #[command(after_help = "Example:\n  quorumscope admin upgrade --client demo/client.toml")]
    Upgrade {
        /// The new disk format version
        #[arg(long, default_value_t = NEWEST_FORMAT)]
        level: u8,
    },
}

#[derive(Debug, Args)]
struct KeyOptions {
    /// With pbft, hotstuff and hybrid: the ca.key that signs the change [default: next to the cluster's ca.crt]
    #[arg(long = "ca-key", id = "ca_key", value_name = "FILE")]
    file: Option<PathBuf>,
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    arguments.target.with_client(async |mut client| {
        let output = match &arguments.command {
            Command::Status => return print_status(&client, arguments.format).await,
            Command::Add { node, observer: true, key: KeyOptions { file: None }, .. } => {
                change_membership(&mut client, "observe", *node).await?
            }
            Command::Add { observer: true, .. } => return Err(Failure::input("an observer needs no --ca-key")),
            Command::Add { node, replaces, key, .. } => add_or_remove(&mut client, Some(*node), *replaces, key).await?,
            Command::Promote { node } => match voters::query_trusted_status(&mut client).await {
                Some(status) if voters::is_voter(&status, &node.to_string()) => format_members(&status),
                Some(_) => return Err(Failure::input(format!("this cluster has no learners; use `admin add {node}`"))),
                None => change_membership(&mut client, "promote", *node).await?,
            },
            Command::Remove { node, key } => add_or_remove(&mut client, None, Some(*node), key).await?,
            Command::Transfer { node } => {
                let response = client.post("/raft/transfer", &json!({ "to": node.to_string() })).await?;
                let text = format!("{node} is the leader in term {}", response["term"]);
                Output::new(response, text)
            }
            Command::Snapshot => {
                let response = client.post("/raft/snapshot", &json!({})).await?;
                let text = format!("snapshot at index {}, {} bytes", response["index"], response["bytes"]);
                Output::new(response, text)
            }
            Command::Backup { file, skip_region } => save_backup(&mut client, file, skip_region).await?,
            Command::Upgrade { level } => {
                let response = client.post("/raft/format", &json!({ "level": level })).await?;
                let text = format!("disk format {level} from index {}", response["index"]);
                Output::new(response, text)
            }
        };
        arguments.format.print(output).map(|()| ExitCode::SUCCESS)
    })
}

/// Adds a node, removes a node, or replaces one with the other.
async fn add_or_remove(
    client: &mut Client,
    added: Option<NodeId>,
    removed: Option<NodeId>,
    key: &KeyOptions,
) -> Result<Output, Failure> {
    let Some(status) = voters::query_trusted_status(client).await else {
        return match (added, removed, &key.file) {
            (Some(node), None, None) => change_membership(client, "add", node).await,
            (None, Some(node), None) => change_membership(client, "remove", node).await,
            _ => Err(Failure::input(
                "--replaces and --ca-key require pbft, hotstuff or hybrid, but no such voter responded; \
                 for other clusters, use `admin add` and `admin remove`",
            )),
        };
    };

    let default_key_file = client.ca().map(|ca| ca.with_file_name("ca.key"));
    let key_file = key.file.clone().or(default_key_file).unwrap_or_else(|| "ca.key".into());
    let response = voters::submit_signed_change(client, status, added, removed, &key_file).await?;
    if quorum::max_faulty(node_names(&response["voters"]).count() as u32) == 0 {
        eprintln!("warning: fewer than four voters cannot tolerate a Byzantine node");
    }
    Ok(format_members(&response))
}

async fn change_membership(client: &mut Client, action: &str, node: NodeId) -> Result<Output, Failure> {
    Ok(format_members(&groups::change_membership(client, &json!({ action: [node.to_string()] })).await?))
}

fn format_members(response: &Value) -> Output {
    let mut lists = Vec::new();
    for kind in MEMBER_LISTS {
        let nodes = node_names(&response[kind]).collect::<Vec<_>>().join(", ");
        if !nodes.is_empty() {
            lists.push(format!("{kind}: {nodes}"));
        }
    }
    let json = MEMBER_LISTS.into_iter().map(|kind| (kind, node_names(&response[kind]).collect::<Value>())).collect();
    Output::new(json, lists.join("; "))
}

const MEMBER_LISTS: [&str; 3] = ["voters", "learners", "observers"];

fn node_names(list: &Value) -> impl Iterator<Item = &str> {
    array_items(list).filter_map(Value::as_str)
}

async fn save_backup(client: &mut Client, file: &Path, skipped_regions: &[String]) -> Result<Output, Failure> {
    if file.exists() {
        return Err(Failure::input(format!("{} already exists; choose another name", file.display())));
    }

    let bytes = client.backup().await?;
    let invalid_backup = |error: backup::BackupError| Failure::environment(error.to_string());
    let mut groups_backup = GroupsBackup::decode(&bytes).map_err(invalid_backup)?;
    verify_backup(client, &bytes)?;
    groups::add_region_backups(client, &mut groups_backup, skipped_regions).await?;
    let (content, bytes) = match groups_backup {
        Some(groups_backup) => (groups_backup.to_string(), groups_backup.encode()),
        None => {
            let (_, snapshot) = backup::decode(&bytes).map_err(invalid_backup)?;
            (format!("the state at index {}", snapshot.meta.index), bytes)
        }
    };

    write_durably(file, &bytes).map_err(|error| Failure::writing(file, &error))?;
    let json = json!({ "file": file.to_string_lossy(), "content": content, "bytes": bytes.len() });
    Ok(Output::new(json, format!("{}: {content}, {} bytes", file.display(), bytes.len())))
}

/// Verifies a signed backup. The replica that produced it may be Byzantine, and a forgery should be detected now rather
/// than at restore time.
fn verify_backup(client: &Client, bytes: &[u8]) -> Result<(), Failure> {
    let is_signed = backup::kind(bytes).is_ok_and(ClusterKind::is_byzantine)
        || load_trust_anchor(client).is_some_and(|trust| trust.cluster.protocol.is_byzantine());
    if !is_signed {
        return Ok(());
    }
    let Some(trust) = load_trust_anchor(client) else {
        eprintln!("warning: signatures not verified: there is no cluster.toml next to the cluster's ca.crt");
        return Ok(());
    };
    let forged_backup = |error| Failure::environment(format!("{error}. Try another replica with --endpoint"));
    backup::verify(bytes, Some(&trust)).map(drop).map_err(forged_backup)
}

fn load_trust_anchor(client: &Client) -> Option<backup::TrustAnchor> {
    backup::TrustAnchor::load(&client.ca()?.with_file_name("cluster.toml")).ok()
}

/// Writes the file atomically and durably. Only the owner may read it, because a backup contains every value.
fn write_durably(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let partial = file.with_added_extension(format!("{}.tmp", std::process::id()));
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut out = options.write(true).create_new(true).open(&partial)?;
    if let Err(error) = out.write_all(bytes).and_then(|()| out.sync_all()).and_then(|()| fs::rename(&partial, file)) {
        drop(fs::remove_file(&partial));
        return Err(error);
    }
    let dir = file.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(dir)?.sync_all()
}

/// One endpoint's status response.
struct StatusRow {
    endpoint: String,
    status: Result<Value, String>,
}

/// Queries the configured endpoints, then any other members that they report, and prints the statuses.
async fn print_status(client: &Client, format: Format) -> Result<ExitCode, Failure> {
    let query =
        async |endpoint: &String| StatusRow { endpoint: endpoint.clone(), status: client.status_of(endpoint).await };
    let mut rows = join_all(client.endpoints().iter().map(query)).await;
    let responses = || rows.iter().filter_map(|row| row.status.as_ref().ok());
    let Some(newest_status) = responses().max_by_key(|status| status["applied"].as_u64()).cloned() else {
        let reasons = rows.iter().filter_map(|row| Some(format!("{}: {}", row.endpoint, row.status.as_ref().err()?)));
        return Err(Failure::environment(format!("no node responded ({})", reasons.collect::<Vec<_>>().join("; "))));
    };
    let has_leader = responses()
        .any(|status| status["leader"].is_string() && roles::member_role(&newest_status, &status["node"]).is_some());

    let all_responded = query_missing_members(client, &newest_status, &mut rows).await;
    let mut rows: Vec<_> = rows.into_iter().map(StatusRow::into_json).collect();
    mark_non_members(&newest_status, &mut rows);
    let has_losses = mark_losses(&newest_status, &mut rows, false);

    let unchecked = rows
        .iter_mut()
        .filter(|row| row["error"].is_null() && roles::member_role(&newest_status, &row["node"]).is_some());
    let readiness = join_all(unchecked.map(|row| check_ready(client, row))).await;
    let all_ready = !readiness.contains(&false);
    // A repaired member is healthy, but the operator should learn that it ran on an old copy.
    mark_losses(&newest_status, &mut rows, true);

    rows.sort_by_key(|row| row["node"].as_str().and_then(|node| node.parse().ok()).unwrap_or(NodeId(u32::MAX)));
    format.print(Output::new(json!(rows), status_table(&rows)))?;
    let is_healthy = has_leader && all_responded && !has_losses && all_ready;
    Ok(if is_healthy { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Adds a row for each member in `newest_status` that has not responded yet. Returns whether all of them respond.
async fn query_missing_members(client: &Client, newest_status: &Value, rows: &mut Vec<StatusRow>) -> bool {
    let mut queries = Vec::new();
    for member in MEMBER_LISTS.iter().flat_map(|kind| node_names(&newest_status[kind])) {
        let is_member = |row: &StatusRow| row.status.as_ref().is_ok_and(|status| status["node"] == member);
        if rows.iter().any(is_member) {
            continue;
        }
        let peer = array_items(&newest_status["peers"]).find(|peer| peer["node"] == member);
        let endpoint = peer.and_then(|peer| peer["api"].as_str());
        let failed_position = rows.iter().position(|row| Some(&*row.endpoint) == endpoint && row.status.is_err());
        let failed_row = failed_position.map(|position| rows.remove(position));
        queries.push(async move {
            let status = match (failed_row, endpoint) {
                (Some(row), _) => row.status,
                (None, Some(endpoint)) => client.status_of(endpoint).await,
                (None, None) => Err("its address is unknown".into()),
            };
            (member, endpoint, status)
        });
    }

    let mut all_responded = true;
    for (member, endpoint, status) in join_all(queries).await {
        all_responded &= status.is_ok();
        let status = status.unwrap_or_else(|error| json!({ "node": member, "role": "unreachable", "error": error }));
        rows.push(StatusRow { endpoint: endpoint.unwrap_or("-").into(), status: Ok(status) });
    }
    all_responded
}

fn mark_non_members(newest_status: &Value, rows: &mut [Value]) {
    for row in rows.iter_mut().filter(|row| row["node"].is_string()) {
        if roles::member_role(newest_status, &row["node"]).is_none() {
            row["role"] = roles::non_member_role(row).into();
        }
    }
}

/// Sets the error of each member that has lost data, and has been repaired or not. Returns whether there is one. A
/// repaired loss replaces no other error.
fn mark_losses(newest_status: &Value, rows: &mut [Value], is_repaired: bool) -> bool {
    let mut losses = Vec::new();
    for row in rows.iter() {
        for loss in array_items(&row["lost"]).filter(|loss| loss["repaired"] == is_repaired) {
            losses.push((cell_text(&row["node"]), loss.clone()));
        }
    }

    let mut has_losses = false;
    for row in rows.iter_mut().filter(|row| roles::member_role(newest_status, &row["node"]).is_some()) {
        let Some((reporter, loss)) = losses.iter().find(|(_, loss)| loss["node"] == row["node"]) else { continue };
        has_losses = true;
        if !is_repaired || row["error"].is_null() {
            row["error"] = format!("{reporter} reports: {}", cell_text(&loss["detail"])).into();
        }
    }
    has_losses
}

/// Returns whether the row's node is ready. If it is not, sets the row's `error` to the reason.
async fn check_ready(client: &Client, row: &mut Value) -> bool {
    let endpoint = cell_text(&row["endpoint"]);
    let mut readiness = client.readiness_of(&endpoint).await;
    let deadline = Instant::now() + READY_GRACE;
    while readiness.is_err() && Instant::now() < deadline {
        tokio::time::sleep(READY_INTERVAL).await;
        readiness = client.readiness_of(&endpoint).await;
    }
    if let Err(reason) = &readiness {
        row["error"] = format!("not ready: {reason}").into();
    }
    readiness.is_ok()
}

impl StatusRow {
    fn into_json(self) -> Value {
        let mut row = match self.status {
            Ok(status) if status.is_object() => status,
            Ok(_) => json!({ "role": "unreachable", "error": "not a node" }),
            Err(error) => json!({ "role": "unreachable", "error": error }),
        };
        row["endpoint"] = self.endpoint.into();
        row
    }
}

fn status_table(rows: &[Value]) -> String {
    const FIELDS: [&str; 10] =
        ["node", "role", "term", "leader", "commit", "applied", "snapshot_index", "format", "endpoint", "error"];
    let header = ["NODE", "ROLE", "TERM", "LEADER", "COMMIT", "APPLIED", "SNAPSHOT", "FORMAT", "ENDPOINT", ""];
    let cell = |row: &Value, field| {
        if field == "error" && row[field].is_null() { String::new() } else { cell_text(&row[field]) }
    };
    format_table(header, rows.iter().map(|row| FIELDS.map(|field| cell(row, field))))
}
