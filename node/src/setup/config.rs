//! The configuration of a node, and that of a client.
//!
//! Every node has a [`Config`]. A server's [`NodeConfig`] adds the [`Server`] settings to it. The runtime takes a
//! [`ReplicaConfig`], which is made from either.
//!
//! `file` is the format of `node.toml`, and `read` parses a file and applies environment overrides. `check` rejects
//! contradictory settings, and `ignored` rejects settings that would have no effect.
//! `docs/reference/node-configuration.md` lists every key.

mod check;
mod client;
mod cluster;
mod file;
mod ignored;
#[cfg(test)]
mod library_tests;
mod read;
mod regions;
mod replica;
mod server;
#[cfg(test)]
mod tests;
mod values;

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorumscope_core::protocols::raft::Profile;
use quorumscope_core::types::NodeId;
use serde::Deserialize;

pub use crate::setup::error::ConfigError;
use crate::setup::tls::Credentials;
pub use check::MAX_SHARDS;
pub(crate) use check::{MAX_LATENCY, MAX_ZONE_BYTES, check_application_cluster, check_shards};
pub use client::{ClientConfig, Trust, TrustedReplica};
pub use cluster::{Capacity, Cluster, InitialRole, Member, ProtocolKind};
use file::NodeFile;
pub use file::RelaySection;
use read::Source;
pub use regions::Regions;
pub use replica::ReplicaConfig;
pub use server::{NodeConfig, Security, Server, Signer, Telemetry, Tls};
#[doc(hidden)]
pub use values::parse_base_url as base_url;
pub(crate) use values::{is_loopback, listen_address};
pub use values::{parse_duration, split_address};

/// The configuration of one [`Node`](crate::Node).
///
/// Build it in code with [`Config::new`], or keep it in files with [`Config::generate`] and [`Config::load`]. You may
/// change the fields afterwards; the node checks them again when it starts.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// Settings shared by all nodes.
    pub cluster: Cluster,
    /// Settings specific to this node.
    pub node: Local,
    /// Timeouts and thresholds.
    pub consensus: Consensus,
    /// This node's key and certificates.
    pub credentials: Credentials,
    /// The relay through which the live view shows this node. The default is `None`.
    pub relay: Option<Relay>,
}

/// A node's connection to `quorumscope serve --watch-token-file`, whose live view then shows the cluster.
///
/// The relay learns the protocol's steps, the sizes of snapshots, and the [labels](crate::StateMachine::label) of
/// commands. It receives no command, output or state, and no hash or signature of one. The node never waits for it,
/// and records nothing while it is absent or too slow.
///
/// # Examples
///
/// ```
/// # use quorumscope_node::*;
/// # fn example(mut config: Config, token: String) {
/// config.relay = Some(Relay::new("ws://127.0.0.1:8080/peer", token));
/// # }
/// ```
#[derive(Clone)]
pub struct Relay {
    /// The relay's `ws://` or `wss://` URL.
    pub url: String,
    /// Whether the live view may cut this node's links to its peers. They heal when the node loses the relay. The
    /// default is `false`.
    pub allow_faults: bool,
    pub(crate) token: String,
}

/// The settings that are specific to one node.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Local {
    /// This node's ID, which must be one of the members.
    pub id: NodeId,
    /// The directory for the log and snapshots.
    pub data: PathBuf,
    /// The address to listen on for peer connections.
    pub listen_peer: SocketAddr,
    /// The newest disk format that the node may use.
    pub max_format: Option<u8>,
    /// The size of a log segment in bytes. The default is 64 MiB.
    pub segment_bytes: Option<u64>,
    /// Whether a new version of the state machine waits for [`activate_version`](crate::Handle::activate_version). Set
    /// it on all voters. By default, the version is activated once they have all rehearsed it.
    pub manual_activation: bool,
}

/// Timeouts and thresholds: the `[consensus]` section. Unset values have defaults, which may depend on the profile.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Consensus {
    /// The tuning profile: `lan`, `wan` or `throughput`.
    #[serde(deserialize_with = "values::profile")]
    pub profile: Profile,
    /// The minimum election timeout.
    #[serde(deserialize_with = "values::optional_duration")]
    pub election_timeout: Option<Duration>,
    /// The interval between a leader's heartbeats.
    #[serde(deserialize_with = "values::optional_duration")]
    pub heartbeat: Option<Duration>,
    /// The number of applied entries between snapshots.
    pub snapshot_threshold: Option<u64>,
    /// The number of applied bytes between snapshots.
    pub snapshot_bytes: Option<u64>,
    /// How long a request may wait for its result.
    #[serde(deserialize_with = "values::optional_duration")]
    pub request_timeout: Option<Duration>,
}

impl Config {
    /// Configures the node `id`, which keeps its log in the directory `data`. Reads and writes no file.
    ///
    /// `members` has the cluster's *initial* members, which are the same on all nodes and at every start. Later changes
    /// are in the log. A node that joins later takes the next unused ID, and also lists itself and each node that joined
    /// before it, as [`Member::joining`]. The running nodes need no new configuration.
    ///
    /// The node listens on the port of its own address: on all interfaces, unless that address is a loopback address.
    ///
    /// # Errors
    /// Fails if `members` is invalid or lacks `id`, or if `credentials` were not issued to `id` by one authority.
    ///
    /// # Examples
    ///
    /// ```
    /// use quorumscope_node::{Authority, Config, Member, NodeId, ProtocolKind};
    ///
    /// let authority = Authority::generate()?;
    /// let mut members = vec![
    ///     Member::voter(NodeId(1), "db1.example:7201"),
    ///     Member::voter(NodeId(2), "db2.example:7201"),
    ///     Member::voter(NodeId(3), "db3.example:7201"),
    /// ];
    /// let credentials = authority.issue(NodeId(2))?;
    /// let config = Config::new(NodeId(2), "/var/lib/bank", ProtocolKind::Raft, members.clone(), credentials)?;
    /// assert_eq!(config.node.listen_peer.to_string(), "0.0.0.0:7201");
    ///
    /// // A node that is added later, as a voter or as an observer.
    /// members.push(Member::joining(NodeId(4), "db4.example:7201"));
    /// let credentials = authority.issue(NodeId(4))?;
    /// let config = Config::new(NodeId(4), "/var/lib/bank", ProtocolKind::Raft, members, credentials)?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn new(
        id: NodeId,
        data: impl Into<PathBuf>,
        protocol: ProtocolKind,
        members: impl IntoIterator<Item = Member>,
        credentials: Credentials,
    ) -> Result<Self, ConfigError> {
        let cluster = Cluster::new(credentials.cluster_id()?, protocol, members.into_iter().collect());
        let listen_peer = listen_address(&check::local_member(&cluster, id)?.peer);
        let data = data.into();
        let node = Local { id, data, listen_peer, max_format: None, segment_bytes: None, manual_activation: false };
        let config = Self { cluster, node, consensus: Consensus::default(), credentials, relay: None };
        check::check_application(&config)?;
        Ok(config)
    }

    /// Loads a `node.toml` from [`Config::generate`] or `quorumscope config generate`, and the credentials that it
    /// names. An environment variable `QUORUMSCOPE_<SECTION>_<KEY>` overrides a key.
    ///
    /// # Errors
    /// Fails if a file is unreadable, a key is unknown, a value is invalid, or a setting needs the `quorumscope` server.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        Self::load_with(path, read::environment())
    }

    /// Like [`Self::load`], but uses `environment` instead of the process's environment.
    ///
    /// # Errors
    /// As for [`Self::load`].
    pub fn load_with(
        path: impl AsRef<Path>,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        NodeFile::load(&Source::read(path.as_ref(), environment)?, NodeFile::into_application)
    }

    /// The highest disk format that both this release and `node.max_format` allow.
    #[doc(hidden)]
    #[must_use]
    pub fn offered_format(&self) -> u8 {
        self.node.max_format.unwrap_or(u8::MAX).min(crate::storage::disk::NEWEST_FORMAT)
    }
}

impl Relay {
    /// A read-only connection to the relay at `url`. `token` is the content of the relay's token file: 16 to 128 bytes.
    /// Surrounding whitespace is ignored.
    #[must_use]
    pub fn new(url: impl Into<String>, token: impl AsRef<str>) -> Self {
        Self { url: url.into(), allow_faults: false, token: token.as_ref().trim().into() }
    }
}

/// Omits the token.
impl fmt::Debug for Relay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Relay")
            .field("url", &self.url)
            .field("allow_faults", &self.allow_faults)
            .finish_non_exhaustive()
    }
}
