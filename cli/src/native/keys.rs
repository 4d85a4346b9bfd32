//! `quorumscope config`: certificates, configuration files and tokens for a cluster.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use quorumscope_core::types::NodeId;
use quorumscope_server::backup::groups::GroupsBackup;
use quorumscope_server::backup::{self, TrustAnchor, VerifiedBackup};
use quorumscope_server::config::{Capacity, Config, NodeConfig, ProtocolKind, Regions, parse_duration};
use quorumscope_server::keys::{self, ClusterPlan, KeysError};
use quorumscope_server::token::Operation;
use quorumscope_server::{ClusterKind, advice};
use serde_json::json;

use crate::extras;
use crate::failure::Failure;
use crate::report::{Format, Output};

const LACKS_FEDERATION: bool = !cfg!(feature = "federation");

// The capacity that a node offers to agents by default.
const DEFAULT_CPU_MILLI: u32 = 4_000;
const DEFAULT_MEMORY_MIB: u32 = 4_096;

/// Generate the keys, certificates, configuration files and tokens of a cluster
#[derive(Debug, clap::Args)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Generate a new cluster: one directory per node, and the operator's keys. Never overwrites a file
    #[command(after_help = "Examples:
  quorumscope config generate --dir demo
  quorumscope config generate --dir prod --hosts a.example,b.example,c.example --zones a,b,c")]
    Generate {
        /// Output directory
        #[arg(long)]
        dir: PathBuf,
        #[command(flatten)]
        cluster_options: ClusterOptions,
        /// The DNS name or IP address of all nodes
        #[arg(long, default_value = "127.0.0.1")]
        host: String,
        /// One host for each node or each region, separated by commas
        #[arg(long, value_delimiter = ',', conflicts_with = "host")]
        hosts: Vec<String>,
    },
    /// Generate the directory for an additional node, with the next id
    #[command(after_help = "Example:\n  quorumscope config add-node --dir prod --host d.example --zone a")]
    AddNode {
        /// The directory created by `config generate`
        #[arg(long)]
        dir: PathBuf,
        /// The node's DNS name or IP address [default: the host that all members share]
        #[arg(long)]
        host: Option<String>,
        /// The node's zone
        #[arg(long)]
        zone: Option<String>,
        /// The node's region, in a federation with regions
        #[arg(long)]
        region: Option<String>,
    },
    /// Print a token for the REST API
    #[command(after_help = "Example:
  quorumscope config token --dir demo --subject alice --allow get,set --prefix app/ > alice.token")]
    Token(Permissions),
    /// Print the credential of a verifying client of pbft, hotstuff or hybrid. It contains a secret key
    #[command(after_help = "Example:
  quorumscope config credential --dir demo --subject alice --allow get,set --prefix app/ > alice.credential")]
    Credential(Permissions),
}

/// The permissions of a token or a credential.
#[derive(Debug, clap::Args)]
struct Permissions {
    /// The directory created by `config generate`
    #[arg(long)]
    dir: PathBuf,
    /// The bearer's name
    #[arg(long)]
    subject: String,
    /// The allowed operations, separated by commas: get, set, delete and, for a token, admin
    #[arg(long, value_delimiter = ',', required = true)]
    allow: Vec<Operation>,
    /// Allow only keys with this prefix; may be repeated [default: all keys]
    #[arg(long)]
    prefix: Vec<String>,
    /// How long the permissions last, such as 30m, 24h or 90d
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = parse_duration)]
    expires: Duration,
}

/// The options that describe a new cluster.
#[derive(Debug, clap::Args)]
pub struct ClusterOptions {
    /// The number of voters [default: 3, or 4 for pbft, hotstuff and hybrid]
    #[arg(long, value_name = "N")]
    pub nodes: Option<u16>,
    /// The number of observers, in addition to the voters [default: 0]
    #[arg(long, value_name = "N")]
    pub observers: Option<u16>,
    /// Comma-separated zones, assigned to the nodes round-robin
    #[arg(long, value_delimiter = ',')]
    pub zones: Vec<String>,
    /// An emulated one-way delay between zones or regions, such as 40ms
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub latency: Option<Duration>,
    /// raft, paxos, pbft, hotstuff or hybrid [default: raft]
    #[arg(long)]
    pub protocol: Option<ProtocolKind>,
    /// With pbft, hotstuff or hybrid: reject writes with a token, so that no replica can invent a write
    #[arg(long)]
    pub signed_writes_only: bool,
    /// Node K serves REST on this port + K, and peers on this port + 100 + K [default: 7100]
    #[arg(long)]
    pub port: Option<u16>,
    /// Restore the initial state from this backup
    #[arg(long, value_name = "FILE")]
    pub backup: Option<PathBuf>,
    /// With a backup of pbft, hotstuff or hybrid: the old cluster's cluster.toml, whose keys verify the backup
    #[arg(long, value_name = "FILE", requires = "backup")]
    trust: Option<PathBuf>,
    /// With --trust: accept only a backup of exactly these voters, such as n1,n2,n3,n5
    #[arg(long, value_name = "NODES", value_delimiter = ',', requires = "trust")]
    voters: Vec<NodeId>,
    /// Divide the keys among this many Raft groups, up to 64
    #[arg(long, value_name = "N", hide = LACKS_FEDERATION)]
    pub shards: Option<u16>,
    /// Run agents instead of a key-value store
    #[arg(long, hide = LACKS_FEDERATION)]
    pub federation: bool,
    /// With --federation: 3 to 9 regions, separated by commas. Each gets a gateway, --nodes voters and --observers
    #[arg(long, value_delimiter = ',', requires = "federation", hide = LACKS_FEDERATION)]
    pub regions: Vec<String>,
    /// With --federation: thousandths of a core that each node offers to agents [default: 4000]
    #[arg(long, requires = "federation", hide = LACKS_FEDERATION)]
    pub cpu_milli: Option<u32>,
    /// With --federation: mebibytes that each node offers to agents [default: 4096]
    #[arg(long, requires = "federation", hide = LACKS_FEDERATION)]
    pub memory_mib: Option<u32>,
}

impl ClusterOptions {
    /// The plan for this cluster on the loopback address.
    pub fn plan(&self) -> Result<ClusterPlan, Failure> {
        if LACKS_FEDERATION && (self.federation || self.shards.is_some()) {
            return Err(extras::missing(if self.federation { "--federation" } else { "--shards" }, "federation"));
        }

        let observers = self.observers.unwrap_or(0);
        let latency = self.latency;
        let protocol = self.protocol.unwrap_or_default();
        let port = self.port.unwrap_or(keys::DEFAULT_SERVER_PORT);
        // Four nodes is the smallest cluster that tolerates one Byzantine node.
        let nodes = self.nodes.unwrap_or(if protocol.is_byzantine() { 4 } else { 3 });
        let cpu_milli = self.cpu_milli.unwrap_or(DEFAULT_CPU_MILLI);
        let memory_mib = self.memory_mib.unwrap_or(DEFAULT_MEMORY_MIB);
        let agents = self.federation.then_some(Capacity { cpu_milli, memory_mib });

        let plan = ClusterPlan {
            nodes,
            observers,
            zones: self.zones.clone(),
            protocol,
            port,
            latency,
            agents,
            shards: self.shards,
            signed_writes_only: self.signed_writes_only,
            regions: Regions(self.regions.clone()),
            ..ClusterPlan::default()
        };
        let backup = self.backup.as_deref().map(|file| self.check_backup(file, plan.kind())).transpose()?;
        Ok(ClusterPlan { backup, ..plan })
    }

    /// Checks that a cluster of this `kind` can be restored from the backup, and returns the backup's name.
    fn check_backup(&self, file: &Path, kind: ClusterKind) -> Result<String, Failure> {
        let bytes = std::fs::read(file).map_err(|error| Failure::reading(file, &error))?;
        let to_failure = |error| Failure::input(format!("{}: {error}", file.display()));
        backup::check_kind(&bytes, kind).map_err(to_failure)?;
        if let Some(groups_backup) = GroupsBackup::decode(&bytes).map_err(to_failure)? {
            groups_backup
                .check_shape(self.shards, &Regions(self.regions.clone()))
                .map_err(|problem| Failure::input(format!("{}: {problem}", file.display())))?;
            eprintln!("{} contains {groups_backup}", file.display());
        }

        let mut trust = None;
        if let Some(path) = self.trust.as_deref() {
            let anchor = TrustAnchor::load(path).map_err(|error| Failure::input(error.to_string()))?;
            let voters = if self.voters.is_empty() { None } else { Some(self.voters.clone()) };
            trust = Some(TrustAnchor { voters, ..anchor });
        }
        if let Some(VerifiedBackup { voters, signers }) = backup::verify(&bytes, trust.as_ref()).map_err(to_failure)? {
            let [voters, signers] =
                [voters, signers].map(|nodes| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", "));
            eprintln!("{} is signed by {signers}, a quorum of the voters {voters}", file.display());
        }
        backup::name(&bytes).map_err(to_failure)
    }
}

/// Runs a subcommand.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let output = match &arguments.command {
        Command::Generate { dir, cluster_options, host, hosts } => {
            let hosts = if hosts.is_empty() { vec![host.clone()] } else { hosts.clone() };
            let files = generate(dir, &ClusterPlan { hosts, ..cluster_options.plan()? })?;
            let commands: String =
                files.iter().map(|file| start_commands(file, cluster_options.backup.as_deref())).collect();
            let credential = if cluster_options.protocol.is_some_and(ProtocolKind::is_byzantine) {
                ", admin.credential"
            } else {
                ""
            };
            let text = format!(
                "Wrote {}. Keep ca.key, token.key{credential} and admin.token secret.\n\
                 Copy each node's directory to its machine. Format its data directory once, then start it:\n{commands}",
                dir.display()
            );
            let configs: Vec<_> = files.iter().map(|file| file.to_string_lossy()).collect();
            Output::new(json!({ "configs": configs }), text)
        }
        Command::AddNode { dir, host, zone, region } => {
            let file =
                keys::add_node(dir, host.as_deref(), zone.as_deref(), region.as_deref()).map_err(keys_failure)?;
            Output::new(json!({ "config": file.to_string_lossy() }), next_steps(dir, &file)?)
        }
        Command::Credential(Permissions { dir, subject, allow, prefix, expires }) => {
            let credential =
                keys::issue_credential(dir, subject, allow, prefix, *expires).map_err(keys_failure)?.to_text();
            Output::new(json!({ "credential": credential }), credential)
        }
        Command::Token(Permissions { dir, subject, allow, prefix, expires }) => {
            let token = keys::issue_token(dir, subject, allow, prefix, *expires).map_err(keys_failure)?;
            Output::new(json!({ "token": token }), token)
        }
    };
    arguments.format.print(output)?;
    Ok(ExitCode::SUCCESS)
}

/// Generates the files of a new cluster, and warns if it cannot tolerate any fault.
pub fn generate(dir: &Path, plan: &ClusterPlan) -> Result<Vec<PathBuf>, Failure> {
    let files = keys::generate(dir, plan).map_err(keys_failure)?;
    if let Some(warning) = plan.warning() {
        eprintln!("quorumscope: warning: {warning}");
    }
    Ok(files)
}

/// Returns instructions for adding the node configured in `file` to the cluster.
fn next_steps(dir: &Path, file: &Path) -> Result<String, Failure> {
    let config = NodeConfig::load_with(file, []).map_err(|error| Failure::input(error.to_string()))?;
    let Config { cluster, node, .. } = &*config;
    let node_dir = file.parent().unwrap_or(file).display();
    let client = keys::client_file(dir, &cluster.regions, node.id);
    let format_command = |command: &String| format!("  quorumscope {command} --client {}\n", client.display());
    let admission: String = advice::admission_commands(cluster.kind(), node.id).iter().map(format_command).collect();
    if cluster.kind() == ClusterKind::Federation {
        return Ok(format!(
            "Wrote {node_dir}. Invite the node, copy both to its machine, let it join, and start it:\n  \
             quorumscope federation invite --client {} > invitation\n  \
             quorumscope federation join --config {file} --invitation invitation && quorumscope node --config {file}\n\
             To make it a voter:\n{admission}",
            client.display(),
            file = file.display()
        ));
    }
    let start = start_commands(file, None);
    Ok(format!(
        "Wrote {node_dir}. Copy it to its machine, start the node, and add it to the cluster:\n{start}{admission}"
    ))
}

fn start_commands(file: &Path, backup: Option<&Path>) -> String {
    let init_option = backup.map_or("--init".into(), |backup| format!("--restore {}", backup.display()));
    format!("  quorumscope node --config {0} {init_option} && quorumscope node --config {0}\n", file.display())
}

/// Converts a `KeysError` into a `Failure` with the appropriate exit code.
pub fn keys_failure(error: KeysError) -> Failure {
    match error {
        KeysError::Input(_) | KeysError::Exists(_) | KeysError::Config(_) | KeysError::Key(_) => {
            Failure::input(error.to_string())
        }
        KeysError::File { path, error } => Failure::reading(&path, &error),
        _ => Failure::environment(error.to_string()),
    }
}
