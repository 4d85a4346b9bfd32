//! The servers' configuration files `node.toml` and `client.toml`.
//!
//! The structs mirror the files. `config/read` parses a file and applies environment overrides. `config/check` rejects
//! contradictory settings, and `config/ignored` rejects settings that would have no effect.
//! `docs/reference/node-configuration.md` lists every key.
//!
//! `config/library` has the part that an application's node has too. The runtime takes a [`ReplicaConfig`], which
//! contains that part.

mod check;
mod ignored;
pub mod library;
#[cfg(test)]
mod library_tests;
mod read;
mod regions;
mod replica;
#[cfg(test)]
mod tests;
mod trust;
mod values;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorumscope_core::crypto::{Family, PublicKey};
use quorumscope_core::protocols::raft::Profile;
use quorumscope_core::types::NodeId;
use serde::Deserialize;
use strum::{Display, IntoStaticStr};

pub use crate::setup::error::ConfigError;
use crate::setup::tls::{Credentials, TlsAcceptor};
use crate::setup::token::{self, Operation};
pub use check::MAX_SHARDS;
pub(crate) use check::{MAX_LATENCY, MAX_ZONE_BYTES, check_shards};
use read::Source;
pub use regions::Regions;
pub use replica::ReplicaConfig;
pub use trust::{Trust, TrustedReplica};
#[doc(hidden)]
pub use values::parse_base_url as base_url;
pub(crate) use values::{is_loopback, listen_address};
pub use values::{parse_duration, split_address};

/// Caps the revision floor, so that a clock far in the future cannot exhaust the integers that JSON represents exactly.
const MAX_REVISION_FLOOR: u64 = 1 << 52;

/// The contents of a server's `node.toml`. Relative paths are resolved against the file's directory.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Settings shared by all nodes.
    pub cluster: Cluster,
    /// Settings specific to this node.
    pub node: Local,
    /// Timeouts and thresholds.
    pub consensus: Consensus,
    /// Certificates and keys.
    pub federation: Federation,
    /// Export of spans and metrics.
    pub telemetry: Telemetry,
    /// The relay through which the web app displays this node.
    pub relay: Relay,
    credentials: Credentials,
}

/// A server's `node.toml`, before the files that it names are read.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeFile {
    cluster: Cluster,
    node: Local,
    #[serde(default)]
    consensus: Consensus,
    federation: Federation,
    #[serde(default)]
    telemetry: Telemetry,
    #[serde(default)]
    relay: Relay,
}

/// The `[cluster]` section.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// The cluster ID, written as 16 hexadecimal digits.
    #[serde(deserialize_with = "values::cluster_id")]
    pub id: u64,
    /// A human-readable name.
    #[serde(default)]
    pub name: String,
    /// The consensus protocol.
    #[serde(default)]
    pub protocol: ProtocolKind,
    /// The key that certifies verifying clients. Without it, the cluster accepts no signed requests.
    pub client_authority: Option<PublicKey>,
    /// Whether replicas reject writes that no verifying client has signed.
    #[serde(default)]
    pub signed_writes_only: bool,
    /// The name of the backup that the cluster was restored from, if any.
    pub backup: Option<String>,
    /// When the cluster was generated from that backup, in microseconds since the Unix epoch.
    pub restored_us: Option<u64>,
    /// The resources that each founder offers to agents. If set, the cluster is a federation, not a key-value store.
    pub agents: Option<Capacity>,
    /// The number of Raft groups among which the keys are divided, if the cluster is sharded.
    pub shards: Option<u16>,
    /// The federation's regions, if any.
    #[serde(default)]
    pub regions: Regions,
    /// The nodes that this node dials, and the node itself.
    #[serde(rename = "member")]
    pub members: Vec<Member>,
    /// The members outside this node's own region or level. Filled in by [`NodeConfig::load`] if there are regions.
    #[serde(skip)]
    pub remote_members: Vec<Member>,
}

/// The `[cluster.agents]` section: the resources that a node offers to agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Capacity {
    /// CPU, in thousandths of a core.
    pub cpu_milli: u32,
    /// Memory, in MiB.
    pub memory_mib: u32,
}

/// The consensus protocols that a node can run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, IntoStaticStr, Display)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum ProtocolKind {
    /// Raft.
    #[default]
    Raft,
    /// Multi-Paxos.
    Paxos,
    /// Practical Byzantine Fault Tolerance.
    Pbft,
    /// Chained `HotStuff`.
    HotStuff,
    /// Raft that switches to a Byzantine protocol under attack.
    Hybrid,
}

/// One `[[cluster.member]]` entry.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// The node ID, written as `n1`, `n2` and so on.
    #[serde(deserialize_with = "values::node_id")]
    pub id: NodeId,
    /// The `host:port` that peers connect to.
    #[serde(deserialize_with = "values::host_and_port")]
    pub peer: String,
    /// The base URL of the member's REST API, without a trailing slash.
    #[serde(deserialize_with = "values::base_url")]
    pub api: String,
    /// The member's Ed25519 public key.
    pub key: PublicKey,
    /// The member's failure zone.
    pub zone: Option<String>,
    /// The member's role in the initial membership.
    #[serde(default)]
    pub role: InitialRole,
}

/// A member's role in the initial membership. Later changes are recorded in the log, not in the configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum InitialRole {
    /// A voting member.
    #[default]
    Voter,
    /// A member that receives the log but never votes.
    Observer,
    /// A node outside the initial membership, which waits for an operator to add it.
    Joining,
}

/// The `[node]` section.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Local {
    /// This node's ID, which must be one of the members.
    #[serde(deserialize_with = "values::node_id")]
    pub id: NodeId,
    /// The directory for the log and snapshots.
    pub data: PathBuf,
    /// The node's Ed25519 key, as PKCS #8 PEM.
    pub key_file: PathBuf,
    /// The address to listen on for peer connections.
    #[serde(deserialize_with = "values::socket_address")]
    pub listen_peer: SocketAddr,
    /// The address to serve the REST API on.
    #[serde(deserialize_with = "values::socket_address")]
    pub listen_api: SocketAddr,
    /// Whether an administrator may inject faults.
    #[serde(default)]
    pub allow_faults: bool,
    /// The newest disk format that the node may use.
    pub max_format: Option<u8>,
    /// The size of a log segment in bytes.
    pub segment_bytes: Option<u64>,
    /// An artificial delay added to each message to a member in another zone.
    #[serde(default, deserialize_with = "values::optional_duration")]
    pub emulated_latency: Option<Duration>,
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

/// The `[federation]` section.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Federation {
    /// TLS settings.
    pub tls: Tls,
    /// API authentication and authorization.
    pub security: Security,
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

/// The `[relay]` section.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Relay {
    /// The relay's WebSocket URL.
    pub url: Option<String>,
    /// The file that holds the relay's token.
    pub token_file: Option<PathBuf>,
    /// The public key of the host of a room of browser tabs. If unset, the node does not accept tabs.
    pub tabs_host: Option<PublicKey>,
    /// The URL of the relay for browser tabs. Defaults to `url`.
    pub tabs_url: Option<String>,
}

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
        Self::parse(&Source::read(path.as_ref(), environment)?)
    }

    fn parse(source: &Source<'_>) -> Result<Self, ConfigError> {
        if source.has_section("credentials") {
            let problem = "this node runs an application's own state machine; use `Node::init`, `Node::start`, \
                           `Node::restore` and `Node::retire` in that application";
            return Err(source.error_at_key("credentials", problem.to_owned()));
        }
        let locate = |error: ConfigError| {
            let key = match error.location.as_str() {
                "credentials.ca" => "federation.tls.ca",
                "credentials.certificate" => "federation.tls.certificate",
                "credentials.key" => "node.key_file",
                key => key,
            };
            source.error_at_key(key, error.problem)
        };

        let NodeFile { cluster, mut node, consensus, mut federation, telemetry, mut relay } = source.parse()?;
        let tls = &mut federation.tls;
        let paths = [&mut node.data, &mut node.key_file, &mut tls.ca, &mut tls.certificate];
        source.resolve_paths(paths.into_iter().chain(&mut relay.token_file));
        let credentials = Credentials::read(&tls.ca, &tls.certificate, &node.key_file).map_err(locate)?;

        let mut config = Self { cluster, node, consensus, federation, telemetry, relay, credentials };
        check::check_server(&config).map_err(locate)?;
        config.cluster = config.cluster.view_from(config.node.id);
        Ok(config)
    }

    /// The node's Ed25519 secret key, used for both TLS and signing.
    #[must_use]
    pub fn secret(&self) -> [u8; 32] {
        self.credentials.key.bytes()
    }

    /// The highest disk format that both this release and `node.max_format` allow.
    pub fn offered_format(&self) -> u8 {
        offered_format(self.node.max_format)
    }

    /// Builds the acceptor for the REST API, or returns `None` if the API uses plain HTTP.
    ///
    /// # Errors
    /// Fails if TLS cannot use the node's certificate.
    pub fn api_acceptor(&self) -> Result<Option<TlsAcceptor>, ConfigError> {
        if self.federation.tls.api { self.credentials.http_acceptor().map(Some) } else { Ok(None) }
    }
}

fn offered_format(max_format: Option<u8>) -> u8 {
    max_format.unwrap_or(u8::MAX).min(crate::storage::disk::NEWEST_FORMAT)
}

impl Cluster {
    /// A lower bound on a restored cluster's revisions, which keeps them above those of every earlier restore.
    #[must_use]
    pub fn revision_floor(&self) -> u64 {
        self.restored_us.unwrap_or(0).min(MAX_REVISION_FLOOR)
    }

    /// Returns the member with this ID.
    #[must_use]
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    /// Returns the IDs of the members with this role, in ascending order.
    #[must_use]
    pub fn with_role(&self, role: InitialRole) -> Vec<NodeId> {
        let mut ids: Vec<_> =
            self.members.iter().filter(|member| member.role == role).map(|member| member.id).collect();
        ids.sort_unstable();
        ids
    }

    /// Reads a file that holds only a `[cluster]` section.
    pub(crate) fn load(path: &Path) -> Result<Self, ConfigError> {
        read::cluster_file(path)
    }

    /// Reads the `[cluster]` section of a file, ignoring other sections.
    pub(crate) fn load_section(path: &Path) -> Result<Self, ConfigError> {
        #[derive(Deserialize)]
        struct File {
            cluster: Cluster,
        }
        Ok(Source::read(path, [])?.parse::<File>()?.cluster)
    }
}

impl ProtocolKind {
    /// All protocols.
    pub const ALL: [Self; 5] = [Self::Raft, Self::Paxos, Self::Pbft, Self::HotStuff, Self::Hybrid];

    /// The name used in configuration files.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether the protocol tolerates Byzantine faults.
    #[must_use]
    pub fn is_byzantine(self) -> bool {
        matches!(self, Self::Pbft | Self::HotStuff | Self::Hybrid)
    }

    /// The protocol's signature domain, or `None` if it signs nothing.
    pub(crate) fn family(self) -> Option<Family> {
        match self {
            Self::Pbft => Some(Family::Pbft),
            Self::HotStuff => Some(Family::HotStuff),
            Self::Hybrid => Some(Family::Hybrid),
            Self::Raft | Self::Paxos => None,
        }
    }
}

impl std::str::FromStr for ProtocolKind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|kind| kind.name() == text).ok_or("expected raft, paxos, pbft, hotstuff or hybrid")
    }
}

impl InitialRole {
    /// The name used in configuration files.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl Signer {
    /// Whether this client may perform `operation` on `key`. Same rule as [`crate::setup::token::Capability::allows`].
    #[must_use]
    pub fn allows(&self, operation: Operation, key: &str) -> bool {
        token::allows(&self.allow, &self.prefixes, operation, key)
    }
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
