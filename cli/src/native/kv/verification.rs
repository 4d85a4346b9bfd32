//! The options and warnings of `kv` as a verifying client.

use std::path::PathBuf;

use quorumscope_server::api::client::Client;
use quorumscope_server::config::ClientConfig;

use super::{Command, Consistency};
use crate::failure::Failure;

/// The options for Byzantine clusters.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Credential file for a Byzantine cluster, overriding the one in client.toml
    #[arg(long, global = true, value_name = "FILE")]
    credential_file: Option<PathBuf>,
    /// Send the token and trust the one replica that responds, instead of verifying signatures
    #[arg(long, global = true, conflicts_with = "credential_file")]
    no_verify: bool,
}

impl Options {
    pub(super) fn apply(&self, config: ClientConfig, command: &Command) -> Result<ClientConfig, Failure> {
        if self.no_verify {
            return Ok(ClientConfig { trust: None, credential_file: None, ..config });
        }
        // The file's token may have more permissions than the credential that was asked for.
        if self.credential_file.is_some()
            && let Some(request) = describe_if_unverifiable(command)
        {
            return Err(Failure::input(format!(
                "{request} needs a token; use --token-file instead of --credential-file"
            )));
        }
        Ok(ClientConfig { credential_file: self.credential_file.clone().or(config.credential_file), ..config })
    }
}

/// Describes `command` if its results cannot be verified.
fn describe_if_unverifiable(command: &Command) -> Option<&'static str> {
    match command {
        Command::Watch { .. } => Some("a watch"),
        Command::Get { consistency: Consistency::Stale, .. }
        | Command::List { consistency: Consistency::Stale, .. } => Some("a stale read"),
        _ => None,
    }
}

/// Warns if a verifying client cannot verify the results of `command`.
pub(super) fn warn_if_unverified(config: &ClientConfig, command: &Command) {
    if config.trust.is_some()
        && let Some(request) = describe_if_unverifiable(command)
    {
        eprintln!("quorumscope: warning: {request} is not verified: it sends the token to one replica and trusts it");
    }
}

/// Names the replicas whose responses failed, and reports a membership change that `client.toml` lacks.
pub(super) fn print_warnings(config: &ClientConfig, client: &Client) {
    for failure in client.take_failures() {
        eprintln!("quorumscope: warning: {failure}");
    }
    if let (Some(configured), Some(current)) = (&config.trust, client.trusted_voters())
        && current.epoch() > configured.epoch
    {
        let voters: Vec<_> = current.quorum().voters().iter().map(ToString::to_string).collect();
        eprintln!(
            "quorumscope: warning: the voters have changed; set `epoch = {}` and `voters = {voters:?}` in client.toml",
            current.epoch()
        );
    }
}
