//! The settings that a server adds to the [`Config`] of a node.

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorumscope_core::crypto::PublicKey;
use serde::Deserialize;

use super::file::{NodeFile, RelaySection};
use super::read::{self, Source};
use super::{Config, ConfigError, ProtocolKind, values};
use crate::setup::tls::TlsAcceptor;
use crate::setup::token::{self, Operation};

/// The configuration of a server. It dereferences to the [`Config`] that every node has.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    pub(super) library: Config,
    /// The settings that only a server has.
    pub server: Server,
}

/// A server's own settings. Those that all servers share are in [`Cluster`](super::Cluster).
#[derive(Clone, Debug)]
pub struct Server {
    /// The address to serve the REST API on.
    pub listen_api: SocketAddr,
    /// Whether an administrator may inject faults.
    pub allow_faults: bool,
    /// An artificial delay added to each message to a member in another zone.
    pub emulated_latency: Option<Duration>,
    /// TLS settings.
    pub tls: Tls,
    /// API authentication and authorization.
    pub security: Security,
    /// Export of spans and metrics.
    pub telemetry: Telemetry,
    /// The relay through which the web app displays this node. A server reads its token only when it starts, and so
    /// leaves [`Config::relay`] unset.
    pub relay: RelaySection,
}

/// The `[federation.tls]` section.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// The PEM file with the cluster's CA certificates.
    pub ca: PathBuf,
    /// The PEM file with the node's certificate.
    pub certificate: PathBuf,
    /// Whether the REST API uses TLS. Peer connections always do.
    #[serde(default = "values::default_true")]
    pub api: bool,
}

/// The `[federation.security]` section.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Security {
    /// The public key that verifies tokens.
    pub token_key: PublicKey,
    /// The clients that may sign proposals.
    #[serde(default)]
    pub signers: Vec<Signer>,
}

/// A client that signs its proposals and needs no token.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Signer {
    /// The client's name.
    pub subject: String,
    /// The client's Ed25519 public key.
    pub key: PublicKey,
    /// The operations that the client may perform.
    pub allow: Vec<Operation>,
    /// The key prefixes that the client may access. `""` matches every key.
    pub prefixes: Vec<String>,
}

/// The `[telemetry]` section.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Telemetry {
    /// The base URL of an OTLP/HTTP collector.
    pub otlp_endpoint: Option<String>,
    /// The sampling interval: one in this many requests is traced.
    pub sample_one_in: Option<u64>,
}

impl NodeConfig {
    /// Loads the file and the node's key, applying `QUORUMSCOPE_<SECTION>_<KEY>` environment variables as overrides.
    ///
    /// # Errors
    /// Fails if a file is unreadable, a key is unknown or a value is invalid.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        Self::load_with(path, read::environment())
    }

    /// Like [`Self::load`], but uses `environment` instead of the process's environment.
    ///
    /// # Errors
    /// Fails if a file is unreadable, a key is unknown or a value is invalid.
    pub fn load_with(
        path: impl AsRef<Path>,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        let source = Source::read(path.as_ref(), environment)?;
        if source.has_section("credentials") {
            let problem = "this node runs an application's own state machine; use `Node::init`, `Node::start`, \
                           `Node::restore` and `Node::retire` in that application";
            return Err(source.error_at_key("credentials", problem.to_owned()));
        }
        NodeFile::load(&source, NodeFile::into_server)
    }

    /// The node's Ed25519 secret key, used for both TLS and signing.
    #[must_use]
    pub fn secret(&self) -> [u8; 32] {
        self.credentials.key.bytes()
    }

    /// Whether the node runs a single Raft group. Only such nodes accept browser tabs.
    #[must_use]
    pub fn is_plain_raft(&self) -> bool {
        self.cluster.protocol == ProtocolKind::Raft && self.cluster.shards.is_none() && self.cluster.agents.is_none()
    }

    /// Builds the acceptor for the REST API, or returns `None` if the API uses plain HTTP.
    ///
    /// # Errors
    /// Fails if TLS cannot use the node's certificate.
    pub fn api_acceptor(&self) -> Result<Option<TlsAcceptor>, ConfigError> {
        if self.server.tls.api { self.credentials.http_acceptor().map(Some) } else { Ok(None) }
    }
}

impl Deref for NodeConfig {
    type Target = Config;

    fn deref(&self) -> &Config {
        &self.library
    }
}

impl DerefMut for NodeConfig {
    fn deref_mut(&mut self) -> &mut Config {
        &mut self.library
    }
}

impl Signer {
    /// Whether this client may perform `operation` on `key`. Same rule as [`crate::setup::token::Capability::allows`].
    #[must_use]
    pub fn allows(&self, operation: Operation, key: &str) -> bool {
        token::allows(&self.allow, &self.prefixes, operation, key)
    }
}
