//! The format of `client.toml`.

use std::path::{Path, PathBuf};

use quorumscope_core::crypto::{Ed25519Ring, Identity, PublicKey};
use quorumscope_core::replica::receipt::TrustedVoters;
use quorumscope_core::types::NodeId;
use serde::Deserialize;

use super::read::{self, Source};
use super::{ConfigError, ProtocolKind, values};

/// The contents of `client.toml`. Relative paths are resolved against the file's directory.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientConfig {
    /// The nodes' base URLs, without a trailing slash. At least one is required.
    #[serde(deserialize_with = "values::endpoints")]
    pub endpoints: Vec<String>,
    /// The file that holds the token.
    pub token_file: Option<PathBuf>,
    /// The cluster's CA certificate, for `https` endpoints and for the keys of new replicas.
    pub ca: Option<PathBuf>,
    /// The file that holds the credential, with which a verifying client signs its requests.
    pub credential_file: Option<PathBuf>,
    /// The replicas of a Byzantine cluster. If set, the client verifies responses.
    pub trust: Option<Trust>,
}

/// The `[trust]` section: the replicas whose signatures a verifying client accepts.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trust {
    /// The cluster ID, written as 16 hexadecimal digits.
    #[serde(deserialize_with = "values::cluster_id")]
    pub cluster: u64,
    /// The cluster's protocol, which must be Byzantine.
    pub protocol: ProtocolKind,
    /// The epoch from which the client follows membership changes.
    pub epoch: u64,
    /// The voters of `epoch`.
    #[serde(deserialize_with = "values::node_ids")]
    pub voters: Vec<NodeId>,
    /// The known replicas, including all of `voters`.
    #[serde(rename = "replica")]
    pub replicas: Vec<TrustedReplica>,
}

/// One `[[trust.replica]]` entry.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrustedReplica {
    /// The node ID.
    #[serde(deserialize_with = "values::node_id")]
    pub id: NodeId,
    /// The base URL of the replica's REST API. It serves only to name the replica behind an endpoint.
    #[serde(deserialize_with = "values::base_url")]
    pub api: String,
    /// The replica's Ed25519 public key.
    pub key: PublicKey,
}

impl ClientConfig {
    /// Loads a `client.toml`.
    ///
    /// # Errors
    /// Fails if the file is unreadable, a key is unknown or a value is invalid.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        let source = Source::read(path.as_ref(), [])?;
        let mut config: Self = source.parse()?;
        source.resolve_paths(config.token_file.iter_mut().chain(&mut config.ca).chain(&mut config.credential_file));
        if let Some(trust) = &config.trust {
            trust.anchor().map_err(|problem| source.error_at_key("trust", problem))?;
        }
        Ok(config)
    }

    /// Reads the token from `token_file`, if that is set.
    ///
    /// # Errors
    /// Fails if the file is unreadable.
    pub fn token(&self) -> Result<Option<String>, ConfigError> {
        let Some(path) = &self.token_file else { return Ok(None) };
        Ok(Some(read::read_text(path)?.trim().to_owned()))
    }
}

impl Trust {
    /// Returns the voters and the keys with which a client starts.
    ///
    /// # Errors
    /// Fails if the protocol is not Byzantine, a key is invalid, or the voters are empty, repeated or lack a key.
    pub fn anchor(&self) -> Result<(TrustedVoters, Ed25519Ring), String> {
        let protocol = self.protocol;
        let family = protocol.family().ok_or_else(|| format!("{protocol} signs no responses; remove [trust]"))?;
        if self.voters.is_empty() {
            return Err("trust.voters is empty; list the voters of trust.epoch".into());
        }
        for (position, voter) in self.voters.iter().enumerate() {
            if self.voters[..position].contains(voter) {
                return Err(format!("trust.voters lists {voter} twice; list each voter once"));
            }
            if self.replicas.iter().all(|replica| replica.id != *voter) {
                return Err(format!("{voter} has no [[trust.replica]]; copy its id, api and key from cluster.toml"));
            }
        }
        let mut keys = Ed25519Ring::default();
        for replica in &self.replicas {
            keys.register(Identity::Node(replica.id), replica.key).map_err(|error| error.to_string())?;
        }
        Ok((TrustedVoters::new(self.cluster, family, self.epoch, &self.voters), keys))
    }
}
