//! What do `node.toml` and `client.toml` hold?
//!
//! The structs mirror the files. `config/read` parses a file and applies the environment; `config/check` refuses
//! settings that contradict each other, and `config/ignored` those without effect.
//! `docs/node-configuration.md` lists every key.

mod check;
mod genesis;
mod ignored;
mod read;
mod regions;
#[cfg(test)]
mod tests;
mod values;

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorumscope_core::crypto::PublicKey;
use quorumscope_core::protocols::raft::Profile;
use quorumscope_core::types::NodeId;
use serde::Deserialize;

use crate::setup::secret::SecretKey;
use crate::setup::token::{self, Operation};
pub(crate) use check::{MAX_LATENCY, MAX_ZONE_BYTES, shards_fit};
pub(crate) use genesis::{applicant, zone};
use read::Source;
pub use regions::Regions;
pub(crate) use values::url as base_url;
pub use values::{parse_duration, split_address};

/// A configuration that cannot be used. The text names the file and line, or the variable, and the fix.
#[derive(Debug, thiserror::Error)]
#[error("{place}: {problem}")]
pub struct ConfigError {
    /// `file:line`, `file`, or the name of an environment variable.
    pub place: String,
    /// What is wrong and what to do.
    pub problem: String,
}

/// The contents of `node.toml`. All paths are resolved against the file's folder.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// What all nodes share.
    pub cluster: Cluster,
    /// This node.
    pub node: Local,
    /// Timeouts and thresholds.
    #[serde(default)]
    pub consensus: Consensus,
    /// Certificates and keys.
    pub federation: Federation,
    /// Where spans and metrics go.
    #[serde(default)]
    pub telemetry: Telemetry,
    /// The relay that shows this node on the page.
    #[serde(default)]
    pub relay: Relay,
    #[serde(skip, default = "SecretKey::unset")]
    secret: SecretKey,
}

/// `[cluster]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// Written as 16 hexadecimal digits.
    #[serde(deserialize_with = "values::cluster_id")]
    pub id: u64,
    /// A label for people.
    #[serde(default)]
    pub name: String,
    /// The consensus protocol.
    #[serde(default)]
    pub protocol: ProtocolKind,
    /// The name of the backup from which the cluster began, if it did.
    pub backup: Option<String>,
    /// When the cluster was generated for that backup, in microseconds of unix time.
    pub restored_us: Option<u64>,
    /// What each founder offers to agents. With it the cluster is a federation, and stores no keys.
    pub agents: Option<Capacity>,
    /// The number of Raft groups among which the keys are divided, if the cluster is sharded.
    pub shards: Option<u16>,
    /// The regions of a federation that has some.
    #[serde(default)]
    pub regions: Regions,
    /// The nodes that this node dials, and the node itself.
    #[serde(rename = "member")]
    pub members: Vec<Member>,
    /// With regions, [`NodeConfig::load`] moves the members here that are not of this node's own federation.
    #[serde(skip)]
    pub others: Vec<Member>,
}

/// `[cluster.agents]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Capacity {
    /// Thousandths of a core.
    pub cpu_milli: u32,
    /// Mebibytes of memory.
    pub memory_mib: u32,
}

/// The protocols that a node runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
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

/// `[[cluster.member]]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// Written `n1`, `n2`, …
    #[serde(deserialize_with = "values::node")]
    pub id: NodeId,
    /// Where peers dial it: `host:port`.
    #[serde(deserialize_with = "values::address")]
    pub peer: String,
    /// The base URL of its REST API, without a final slash.
    #[serde(deserialize_with = "values::base_url")]
    pub api: String,
    /// Its Ed25519 public key.
    pub key: PublicKey,
    /// Its failure zone.
    pub zone: Option<String>,
    /// Its part in the cluster's first membership.
    #[serde(default)]
    pub role: Role,
}

/// A member's part in the first membership. Later changes are in the log, not in the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// It votes.
    #[default]
    Voter,
    /// It receives the log and never votes.
    Observer,
    /// It is not in the first membership, and waits until an operator adds it.
    Joining,
}

/// `[node]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Local {
    /// One of the members.
    #[serde(deserialize_with = "values::node")]
    pub id: NodeId,
    /// The folder of the log and the snapshots.
    pub data: PathBuf,
    /// The node's Ed25519 key, as PKCS #8 PEM.
    pub key_file: PathBuf,
    /// Where the node accepts peers.
    #[serde(deserialize_with = "values::listen")]
    pub listen_peer: SocketAddr,
    /// Where the node serves REST.
    #[serde(deserialize_with = "values::listen")]
    pub listen_api: SocketAddr,
    /// Whether an administrator may inject faults.
    #[serde(default)]
    pub allow_faults: bool,
    /// The highest disk format that the node offers to use.
    pub max_format: Option<u8>,
    /// The size of a log segment.
    pub segment_bytes: Option<u64>,
    /// The delay of each message to a member in another zone.
    #[serde(default, deserialize_with = "values::duration")]
    pub emulated_latency: Option<Duration>,
}

/// `[consensus]`. An absent key takes its value from the profile.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Consensus {
    /// The kind of network.
    #[serde(deserialize_with = "values::profile")]
    pub profile: Profile,
    /// The shortest election timeout.
    #[serde(deserialize_with = "values::duration")]
    pub election_timeout: Option<Duration>,
    /// The interval between a leader's heartbeats.
    #[serde(deserialize_with = "values::duration")]
    pub heartbeat: Option<Duration>,
    /// Applied entries between two snapshots.
    pub snapshot_threshold: Option<u64>,
    /// Applied bytes between two snapshots.
    pub snapshot_bytes: Option<u64>,
    /// How long a request may wait for its result.
    #[serde(deserialize_with = "values::duration")]
    pub request_timeout: Option<Duration>,
}

/// `[federation]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Federation {
    /// Certificates.
    pub tls: Tls,
    /// Who may use the API.
    pub security: Security,
}

/// `[federation.tls]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// The certificates of the cluster's authority, as PEM.
    pub ca: PathBuf,
    /// The node's certificate, as PEM.
    pub certificate: PathBuf,
    /// Whether REST uses TLS. Peers always do.
    #[serde(default = "values::yes")]
    pub api: bool,
}

/// `[federation.security]`.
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
    /// Its name.
    pub subject: String,
    /// Its Ed25519 public key.
    pub key: PublicKey,
    /// What it may do.
    pub allow: Vec<Operation>,
    /// The keys that it may touch begin with one of these. `""` matches every key.
    pub prefixes: Vec<String>,
}

/// `[telemetry]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Telemetry {
    /// The base URL of an OTLP/HTTP collector.
    pub otlp_endpoint: Option<String>,
    /// One request in this many gets a trace.
    pub sample_one_in: Option<u64>,
}

/// `[relay]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Relay {
    /// The relay's WebSocket URL.
    pub url: Option<String>,
    /// The file that holds the relay's token.
    pub token_file: Option<PathBuf>,
    /// The public key of a host of browser tabs. Without it the node takes no tabs.
    pub tabs_host: Option<PublicKey>,
    /// The relay of those tabs, if it is not that of `url`.
    pub tabs_url: Option<String>,
}

/// The contents of `client.toml`. All paths are resolved against the file's folder.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientConfig {
    /// Base URLs of nodes, without a final slash. A file holds at least one.
    #[serde(deserialize_with = "values::endpoints")]
    pub endpoints: Vec<String>,
    /// The file that holds the token.
    pub token_file: Option<PathBuf>,
    /// The cluster's authority, for `https` endpoints.
    pub ca: Option<PathBuf>,
}

impl NodeConfig {
    /// Reads the file and the node's key, and applies the process's `QUORUMSCOPE_<SECTION>_<KEY>` variables.
    ///
    /// # Errors
    /// A file is unreadable, a key is unknown, or a value is wrong.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        Self::load_with(path, std::env::vars_os().map(|(name, value)| (text(name), text(value))))
    }

    /// Like [`Self::load`], with these variables in place of the process's.
    ///
    /// # Errors
    /// A file is unreadable, a key is unknown, or a value is wrong.
    pub fn load_with(
        path: impl AsRef<Path>,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        let source = Source::read(path.as_ref(), environment)?;
        let mut config: Self = source.parse()?;
        let (node, tls) = (&mut config.node, &mut config.federation.tls);
        let paths = [&mut node.data, &mut node.key_file, &mut tls.ca, &mut tls.certificate];
        source.resolve(paths.into_iter().chain(&mut config.relay.token_file));
        config.secret =
            SecretKey::read(&config.node.key_file).map_err(|error| source.at("node.key_file", error.to_string()))?;
        check::all(&config).map_err(|(key, problem)| source.at(&key, problem))?;
        config.cluster = config.cluster.seen_by(config.node.id);
        Ok(config)
    }

    /// The node's Ed25519 secret: its identity, its TLS key and its signing key.
    #[must_use]
    pub fn secret(&self) -> [u8; 32] {
        self.secret.bytes()
    }

    /// The highest disk format that both this release and `node.max_format` allow.
    pub(crate) fn offered_format(&self) -> u8 {
        self.node.max_format.unwrap_or(u8::MAX).min(crate::storage::disk::NEWEST_FORMAT)
    }

    pub(crate) fn key(&self) -> &SecretKey {
        &self.secret
    }
}

impl Cluster {
    /// The revisions of a restored cluster lie above this one, and so above those of each earlier restore.
    #[must_use]
    pub fn revision_floor(&self) -> u64 {
        // A clock that is far ahead must not use up the numbers that JSON can hold.
        self.restored_us.unwrap_or(0).min(1 << 52)
    }

    /// The member with this id.
    #[must_use]
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    /// The members with this role, in rising order.
    #[must_use]
    pub fn with_role(&self, role: Role) -> Vec<NodeId> {
        let mut ids: Vec<_> =
            self.members.iter().filter(|member| member.role == role).map(|member| member.id).collect();
        ids.sort_unstable();
        ids
    }

    /// Reads a file that holds only a `[cluster]` section.
    pub(crate) fn load(path: &Path) -> Result<Self, ConfigError> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct File {
            cluster: Cluster,
        }
        Ok(Source::read(path, [])?.parse::<File>()?.cluster)
    }

    /// Reads the `[cluster]` section of a file that may hold others.
    pub(crate) fn section_of(path: &Path) -> Result<Self, ConfigError> {
        #[derive(Deserialize)]
        struct File {
            cluster: Cluster,
        }
        Ok(Source::read(path, [])?.parse::<File>()?.cluster)
    }
}

impl ProtocolKind {
    /// All of them.
    pub const ALL: [Self; 5] = [Self::Raft, Self::Paxos, Self::Pbft, Self::HotStuff, Self::Hybrid];

    /// As it is written.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Raft => "raft",
            Self::Paxos => "paxos",
            Self::Pbft => "pbft",
            Self::HotStuff => "hotstuff",
            Self::Hybrid => "hybrid",
        }
    }

    /// Whether the protocol tolerates nodes that lie.
    #[must_use]
    pub fn is_byzantine(self) -> bool {
        matches!(self, Self::Pbft | Self::HotStuff | Self::Hybrid)
    }
}

impl fmt::Display for ProtocolKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl std::str::FromStr for ProtocolKind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|kind| kind.name() == text).ok_or("write raft, paxos, pbft, hotstuff or hybrid")
    }
}

impl Role {
    /// As it is written.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Voter => "voter",
            Self::Observer => "observer",
            Self::Joining => "joining",
        }
    }
}

impl Signer {
    /// The same rule as [`crate::setup::token::Capability::allows`].
    #[must_use]
    pub fn allows(&self, operation: Operation, key: &str) -> bool {
        token::allows(&self.allow, &self.prefixes, operation, key)
    }
}

impl ClientConfig {
    /// Reads the file.
    ///
    /// # Errors
    /// The file is unreadable, a key is unknown, or a value is wrong.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        let source = Source::read(path.as_ref(), [])?;
        let mut config: Self = source.parse()?;
        source.resolve(config.token_file.iter_mut().chain(&mut config.ca));
        Ok(config)
    }

    /// Reads the token, if the configuration names a file.
    ///
    /// # Errors
    /// The file is unreadable.
    pub fn token(&self) -> Result<Option<String>, ConfigError> {
        self.token_file.as_deref().map(|path| Ok(read::text(path)?.trim().to_owned())).transpose()
    }
}
