//! The options and the client of the commands that use a running cluster.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quorumscope_server::api::client::{Client, ClientError};
use quorumscope_server::config::{ClientConfig, parse_duration};

use crate::failure::Failure;
use crate::runtime::block_on;

const EXIT_CONDITION_FAILED: u8 = 4;
const EXIT_COMPACTED: u8 = 5;

/// The options that select a cluster and the credentials for it.
#[derive(Debug, Args)]
pub struct ConnectionOptions {
    /// The cluster's client.toml [default: $QUORUMSCOPE_CLIENT]
    #[arg(long, global = true, value_name = "FILE")]
    client: Option<PathBuf>,
    /// A node's URL, overriding the endpoints in client.toml; may be repeated
    #[arg(long, global = true, value_name = "URL")]
    endpoint: Vec<String>,
    /// Token file, overriding the one in client.toml
    #[arg(long, global = true, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// The cluster's ca.crt, for https endpoints
    #[arg(long, global = true, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// How long to keep trying
    #[arg(long, global = true, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    pub timeout: Duration,
}

impl ConnectionOptions {
    /// Runs `work` with a client of the cluster.
    pub fn with_client<T>(&self, work: impl AsyncFnOnce(Client) -> Result<T, Failure>) -> Result<T, Failure> {
        with_client(&self.config()?, self.timeout, work)
    }

    /// Loads the client configuration, and applies the options that override it.
    pub fn config(&self) -> Result<ClientConfig, Failure> {
        let path_from_environment = std::env::var_os("QUORUMSCOPE_CLIENT").filter(|path| !path.is_empty());
        let file = match self.client.clone().or(path_from_environment.map(PathBuf::from)) {
            Some(path) => ClientConfig::load(path).map_err(|error| Failure::input(error.to_string()))?,
            None => ClientConfig::default(),
        };
        let config = ClientConfig {
            endpoints: if self.endpoint.is_empty() { file.endpoints } else { self.endpoint.clone() },
            token_file: self.token_file.clone().or(file.token_file),
            ca: self.cacert.clone().or(file.ca),
            // The file's credential may have more permissions than the token that was asked for.
            credential_file: if self.token_file.is_some() { None } else { file.credential_file },
            trust: file.trust,
        };
        if config.endpoints.is_empty() {
            return Err(Failure::input(
                "specify a cluster with --client DIR/client.toml, QUORUMSCOPE_CLIENT or --endpoint",
            ));
        }
        Ok(config)
    }
}

/// Runs `work` with a client whose requests time out after `timeout`.
pub fn with_client<T>(
    config: &ClientConfig,
    timeout: Duration,
    work: impl AsyncFnOnce(Client) -> Result<T, Failure>,
) -> Result<T, Failure> {
    block_on(work(Client::new(config, timeout)?))
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Config(_) | ClientError::Rejected { .. } => Self::input(error.to_string()),
            ClientError::ConditionFailed(_) => Self::with_code(EXIT_CONDITION_FAILED, error.to_string()),
            ClientError::Compacted(_) => Self::with_code(EXIT_COMPACTED, error.to_string()),
            ClientError::Unavailable(_) | ClientError::Unknown(_) => Self::environment(error.to_string()),
        }
    }
}
