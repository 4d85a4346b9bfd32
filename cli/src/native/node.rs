//! `quorumscope node`: runs one native node.
//!
//! One thread runs the protocol, the peer connections and the API. Background threads write the log and the snapshots.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use quorumscope_core::types::NodeId;
#[cfg(feature = "federation")]
use quorumscope_federation_server::GroupDaemon;
use quorumscope_server::config::{NodeConfig, ProtocolKind};
use quorumscope_server::{Daemon, NodeError, RetiredState, StoreError, telemetry};

use crate::extras;
use crate::failure::Failure;
use crate::process::shutdown_signal;
use crate::runtime::block_on;

/// Run a native node, or prepare its data directory
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  quorumscope node --config demo/n1/node.toml --init
  quorumscope node --config demo/n1/node.toml")]
pub struct Arguments {
    /// The node's configuration; `quorumscope config generate` writes one
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Format the data directory and exit. Use once, for a node that has never run
    #[arg(long, group = "offline")]
    init: bool,
    /// Format the data directory from a backup and exit. Run this on each node of a new cluster
    #[arg(long, value_name = "BACKUP", group = "offline")]
    restore: Option<PathBuf>,
    /// After losing a majority: write this node's data to a backup and permanently retire the node
    #[arg(long, value_name = "BACKUP", group = "offline", requires = "lost")]
    retire: Option<PathBuf>,
    /// With --retire: the nodes whose disks are permanently lost, such as n1,n2
    #[arg(long, value_name = "NODES", value_delimiter = ',', requires = "retire")]
    lost: Vec<NodeId>,
    /// With --retire, under Paxos: the .votes files that retiring the other survivors wrote
    #[arg(long, value_name = "FILES", value_delimiter = ',', requires = "retire")]
    votes: Vec<PathBuf>,
}

pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let config = NodeConfig::load(&arguments.config).map_err(|error| Failure::input(error.to_string()))?;
    extras::check_node(&config)?;
    let node = config.node.id;
    let data_dir = config.node.data.clone();
    let to_failure = |error| node_failure(&config, &error);
    if arguments.init {
        init(&config).map_err(to_failure)?;
        println!("formatted {} for {node}", data_dir.display());
    } else if let Some(file) = &arguments.restore {
        let backup = std::fs::read(file).map_err(|error| Failure::reading(file, &error))?;
        restore(&config, &backup).map_err(|error| match error {
            NodeError::Input(problem) => Failure::input(format!("{}: {problem}", file.display())),
            other => to_failure(other),
        })?;
        println!("restored {} into {} for {node}", file.display(), data_dir.display());
    } else if let Some(file) = &arguments.retire {
        retire(&config, &arguments.lost, &arguments.votes, file)?;
    } else {
        telemetry::init_logs();
        block_on(serve(config))?;
    }
    Ok(ExitCode::SUCCESS)
}

fn init(config: &NodeConfig) -> Result<(), NodeError> {
    #[cfg(feature = "federation")]
    if extras::has_groups(config) {
        return GroupDaemon::init(config);
    }
    Daemon::init(config)
}

fn restore(config: &NodeConfig, backup: &[u8]) -> Result<(), NodeError> {
    #[cfg(feature = "federation")]
    if extras::has_groups(config) {
        return GroupDaemon::restore(config, backup);
    }
    Daemon::restore(config, backup)
}

/// Runs the node until it fails or receives a signal.
///
/// The first signal starts a graceful shutdown. A second one exits immediately, in case the disk hangs. A node that has
/// lost entries starts again in this process, which repairs its log.
async fn serve(config: NodeConfig) -> Result<(), Failure> {
    let stop_failure = |reason: String| Failure::environment(format!("the node stopped: {reason}"));
    let mut stop = std::pin::pin!(shutdown_signal());
    loop {
        let mut daemon = tokio::select! {
            biased;
            () = &mut stop => return Ok(()),
            started = AnyDaemon::start(config.clone()) => started.map_err(|error| node_failure(&config, &error))?,
        };
        let failure = tokio::select! {
            () = &mut stop => None,
            reason = daemon.failure() => Some(reason),
        };
        match failure {
            None => {
                tokio::select! { () = daemon.stop() => {}, () = shutdown_signal() => {} }
                return Ok(());
            }
            Some(_) if daemon.needs_repair() => {
                tokio::select! { () = daemon.stop() => {}, () = &mut stop => return Ok(()) }
            }
            Some(reason) => return Err(stop_failure(reason)),
        }
    }
}

/// The server for any kind of cluster.
enum AnyDaemon {
    KeyValue(Daemon),
    #[cfg(feature = "federation")]
    Groups(GroupDaemon),
}

impl AnyDaemon {
    async fn start(config: NodeConfig) -> Result<Self, NodeError> {
        #[cfg(feature = "federation")]
        if extras::has_groups(&config) {
            return GroupDaemon::start(config).await.map(Self::Groups);
        }
        Daemon::start(config).await.map(Self::KeyValue)
    }

    async fn failure(&mut self) -> String {
        match self {
            Self::KeyValue(daemon) => daemon.failure().await,
            #[cfg(feature = "federation")]
            Self::Groups(daemon) => daemon.failure().await,
        }
    }

    fn needs_repair(&self) -> bool {
        match self {
            Self::KeyValue(daemon) => daemon.needs_repair(),
            #[cfg(feature = "federation")]
            Self::Groups(daemon) => daemon.needs_repair(),
        }
    }

    async fn stop(self) {
        match self {
            Self::KeyValue(daemon) => daemon.stop().await,
            #[cfg(feature = "federation")]
            Self::Groups(daemon) => daemon.stop().await,
        }
    }
}

/// Retires the node and writes its backup. Opens `path` first, so that an invalid path leaves the node untouched.
fn retire(config: &NodeConfig, lost: &[NodeId], vote_files: &[PathBuf], path: &Path) -> Result<(), Failure> {
    if !vote_files.is_empty() && config.cluster.protocol != ProtocolKind::Paxos {
        return Err(Failure::input("only a paxos node combines votes; omit --votes"));
    }
    let mut other_votes = Vec::new();
    for file in vote_files {
        other_votes.push(std::fs::read(file).map_err(|error| Failure::reading(file, &error))?);
    }

    let file = create_private(path)?;
    let RetiredState { backup, rank, survivors, votes } =
        Daemon::retire(config, lost, &other_votes).map_err(|error| {
            // Remove the empty file created above.
            drop(std::fs::remove_file(path));
            node_failure(config, &error)
        })?;
    write_durably(file, path, &backup)?;
    println!("retired {}; {} has the rank {rank:?}", config.node.id, path.display());

    if survivors.is_empty() {
        return Ok(());
    }
    let names = survivors.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
    if votes.is_empty() {
        println!("Retire {names} too. Restore the backup with the highest rank.");
    } else if other_votes.is_empty() {
        let votes_path = path.with_added_extension("votes");
        // A repeated command finds the votes that it wrote before.
        let is_written = std::fs::read(&votes_path).is_ok_and(|existing| existing == votes);
        if !is_written {
            write_durably(create_private(&votes_path)?, &votes_path, &votes)?;
        }
        println!("Its votes are in {}. Retire {names} too.", votes_path.display());
        println!("Then retire the node with the highest rank again, with the others' files as --votes.");
    } else {
        println!("Restore this backup if --votes included the votes of {names}.");
    }
    Ok(())
}

/// Creates a new file that only its owner can read.
fn create_private(path: &Path) -> Result<File, Failure> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create_new(true).open(path).map_err(|error| Failure::writing(path, &error))
}

fn write_durably(mut file: File, path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    file.write_all(bytes).and_then(|()| file.sync_all()).map_err(|error| Failure::writing(path, &error))
}

fn node_failure(config: &NodeConfig, error: &NodeError) -> Failure {
    let data_dir = &config.node.data;
    match error {
        NodeError::Input(problem) => Failure::input(problem),
        NodeError::Store(StoreError::Formatted | StoreError::Foreign(_) | StoreError::Retired) => {
            Failure::input(format!("{}: {error}", data_dir.display()))
        }
        NodeError::Store(_) => Failure::environment(format!("{}: {}", data_dir.display(), error.with_remedy(config))),
        _ => Failure::environment(error.to_string()),
    }
}
