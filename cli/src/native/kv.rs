//! `quorumscope kv`: sets, reads and deletes keys of a running cluster.

use std::io::Read as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use quorumscope_core::protocol::ReadHow;
use quorumscope_node::api::MAX_VALUE_BYTES;
use quorumscope_node::api::client::{Client, ClientError};
use quorumscope_node::config::{ClientConfig, parse_duration};

use crate::failure::Failure;
use crate::report;

/// Set, read and delete keys of a running cluster
#[derive(Debug, Args)]
#[command(after_help = "Exit codes: 0 done, 1 the key has no value, 2 refused, 3 the cluster is unavailable.
After 3, the message says whether a write may still happen.")]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Store a value. Retries apply it once
    Set {
        /// The key
        key: String,
        /// The value; without it, standard input is the value
        #[arg(allow_negative_numbers = true)]
        value: Option<String>,
        /// Remove the key after this long, such as 30s
        #[arg(long, value_parser = parse_duration)]
        ttl: Option<Duration>,
    },
    /// Print a value
    Get {
        /// The key
        key: String,
        /// How current the value must be
        #[arg(long, default_value = "linearizable")]
        consistency: Consistency,
    },
    /// Remove a key
    Delete {
        /// The key
        key: String,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Consistency {
    Linearizable,
    Lease,
    Stale,
}

/// Which cluster to ask, and as whom.
#[derive(Debug, Args)]
pub struct Target {
    /// The cluster's client.toml [default: $QUORUMSCOPE_CLIENT]
    #[arg(long, global = true, value_name = "FILE")]
    config: Option<PathBuf>,
    /// A node's URL, in place of the file's; repeat it for several
    #[arg(long, global = true, value_name = "URL")]
    endpoint: Vec<String>,
    /// The file with the token, in place of the file's
    #[arg(long, global = true, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// The cluster's ca.crt, for https endpoints
    #[arg(long, global = true, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// How long to keep trying
    #[arg(long, global = true, default_value = "10s", value_parser = parse_duration)]
    pub timeout: Duration,
}

impl Target {
    /// Runs `work` with a client of the cluster.
    pub fn with_client<T>(&self, work: impl AsyncFnOnce(Client) -> Result<T, Failure>) -> Result<T, Failure> {
        let inherited = std::env::var_os("QUORUMSCOPE_CLIENT").filter(|path| !path.is_empty());
        let file = self.config.clone().or(inherited.map(PathBuf::from)).map(ClientConfig::load).transpose();
        let file = file.map_err(|error| Failure::input(error.to_string()))?.unwrap_or_default();
        let config = ClientConfig {
            endpoints: if self.endpoint.is_empty() { file.endpoints } else { self.endpoint.clone() },
            token_file: self.token_file.clone().or(file.token_file),
            ca: self.ca.clone().or(file.ca),
        };
        if config.endpoints.is_empty() {
            return Err(Failure::input(
                "name a cluster with --config DIR/client.toml, QUORUMSCOPE_CLIENT or --endpoint",
            ));
        }
        with_client(&config, self.timeout, work)
    }
}

/// Runs `work` with a client that gives each request up to `timeout`.
pub fn with_client<T>(
    config: &ClientConfig,
    timeout: Duration,
    work: impl AsyncFnOnce(Client) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let client = Client::new(config, timeout)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failure::environment(error.to_string()))?.block_on(work(client))
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Config(_) | ClientError::Refused { .. } => Self::input(error.to_string()),
            ClientError::Unavailable(_) | ClientError::Unknown(_) => Self::environment(error.to_string()),
        }
    }
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let line = arguments.target.with_client(async |mut client| match &arguments.command {
        Command::Set { key, value, ttl } => {
            let value = value.clone().map_or_else(standard_input, Ok)?;
            Ok(Some(format!("set at index {}", client.set(key, &value, *ttl).await?.index)))
        }
        Command::Get { key, consistency } => {
            let how = match consistency {
                Consistency::Linearizable => ReadHow::Index,
                Consistency::Lease => ReadHow::Lease,
                Consistency::Stale => ReadHow::Stale,
            };
            Ok(client.get(key, how).await?)
        }
        Command::Delete { key } => {
            let written = client.delete(key).await?;
            let what = if written.previous.is_some() { "deleted" } else { "already absent" };
            Ok(Some(format!("{what} at index {}", written.index)))
        }
    })?;
    let Some(line) = line else {
        eprintln!("quorumscope: this key has no value");
        return Ok(ExitCode::FAILURE);
    };
    report::print(&format!("{line}\n")).map(|()| ExitCode::SUCCESS)
}

fn standard_input() -> Result<String, Failure> {
    let mut bytes = Vec::new();
    let read = std::io::stdin().take(MAX_VALUE_BYTES as u64 + 1).read_to_end(&mut bytes);
    if read.map_err(|error| Failure::environment(format!("standard input: {error}")))? > MAX_VALUE_BYTES {
        return Err(Failure::input(format!("a value may have at most {MAX_VALUE_BYTES} bytes")));
    }
    String::from_utf8(bytes).map_err(|_| Failure::input("a value must be UTF-8 text"))
}
