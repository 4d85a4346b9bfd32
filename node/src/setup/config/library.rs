//! The configuration of a node that replicates an application's state machine.
//!
//! Every node has these settings. The servers' `node.toml` adds its own, and `replica` extracts this part from it.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use quorumscope_core::crypto::PublicKey;
use quorumscope_core::types::{NodeId, TimeDelta, WallTime};
use serde::Deserialize;
use tokio_rustls::rustls::pki_types::CertificateDer;

use super::read::{self, Source};
use super::{ConfigError, Consensus, InitialRole, NodeConfig, ProtocolKind, check, ignored, values};
use crate::setup::tls::{self, Credentials};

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

/// The settings that all nodes share.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Cluster {
    /// The cluster ID, which is a hash of the [`Authority`](crate::Authority)'s public key.
    #[serde(deserialize_with = "values::cluster_id")]
    pub id: u64,
    /// The consensus protocol.
    #[serde(default)]
    pub protocol: ProtocolKind,
    /// The name of the backup that the cluster was restored from, if any.
    pub backup: Option<String>,
    /// When the cluster was created from that backup, in microseconds since the Unix epoch.
    pub restored_us: Option<u64>,
    /// The nodes that this node connects to, and the node itself.
    #[serde(rename = "member")]
    pub members: Vec<Member>,
}

/// A node of the cluster, as its peers know it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// The node ID, from 1 to 65535.
    #[serde(deserialize_with = "values::node_id")]
    pub id: NodeId,
    /// The `host:port` that peers connect to.
    #[serde(deserialize_with = "values::host_and_port")]
    pub peer: String,
    /// The member's public key. If it is `None`, peers accept any key that the authority has certified for `id`.
    pub key: Option<PublicKey>,
    /// The member's failure zone, at most 64 bytes long.
    pub zone: Option<String>,
    /// The member's role in the initial membership.
    #[serde(default)]
    pub role: InitialRole,
    /// The certificate that `key` was taken from, if any.
    #[serde(skip)]
    pub(super) certificate: Option<CertificateDer<'static>>,
}

/// The settings that are specific to one node.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Local {
    /// This node's ID, which must be one of the members.
    #[serde(deserialize_with = "values::node_id")]
    pub id: NodeId,
    /// The directory for the log and snapshots.
    pub data: PathBuf,
    /// The address to listen on for peer connections.
    #[serde(deserialize_with = "values::socket_address")]
    pub listen_peer: SocketAddr,
    /// The newest disk format that the node may use.
    pub max_format: Option<u8>,
    /// The size of a log segment in bytes. The default is 64 MiB.
    pub segment_bytes: Option<u64>,
    /// Whether a new version of the state machine waits for [`activate_version`](crate::Handle::activate_version). Set
    /// it on all voters. By default, the version is activated once they have all rehearsed it.
    #[serde(default)]
    pub manual_activation: bool,
}

/// The `node.toml` that [`Config::generate`] writes.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeFile {
    cluster: Cluster,
    node: Local,
    #[serde(default)]
    consensus: Consensus,
    credentials: CredentialFiles,
    relay: Option<RelaySection>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RelaySection {
    url: String,
    token_file: PathBuf,
    #[serde(default)]
    allow_faults: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CredentialFiles {
    ca: PathBuf,
    certificate: PathBuf,
    key: PathBuf,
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
        let members = members.into_iter().collect();
        let cluster = Cluster { id: credentials.cluster_id()?, protocol, backup: None, restored_us: None, members };
        Self::in_cluster(id, data.into(), cluster, credentials)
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
        let source = Source::read(path.as_ref(), environment)?;
        let locate = |error: ConfigError| source.error_at_key(&error.location, error.problem);
        let config = if source.has_section("federation") {
            let server = NodeConfig::parse(&source)?;
            ignored::check_for_library(&server).map_err(locate)?;
            let mut config = server.to_library();
            if let Some(url) = server.relay.url
                && let Some(token_file) = server.relay.token_file
            {
                config.relay = Some(RelaySection { url, token_file, allow_faults: false }.read().map_err(locate)?);
            }
            config
        } else {
            let NodeFile { cluster, mut node, consensus, credentials: mut files, mut relay } = source.parse()?;
            source.resolve_paths([&mut node.data, &mut files.ca, &mut files.certificate, &mut files.key].into_iter());
            let credentials = Credentials::read(&files.ca, &files.certificate, &files.key).map_err(locate)?;
            source.resolve_paths(relay.iter_mut().map(|relay| &mut relay.token_file));
            let relay = relay.map(RelaySection::read).transpose().map_err(locate)?;
            Self { cluster, node, consensus, credentials, relay }
        };
        config.check().map_err(locate)?;
        Ok(config)
    }

    /// Configures a member of `cluster` with the default settings.
    pub(crate) fn in_cluster(
        id: NodeId,
        data: PathBuf,
        cluster: Cluster,
        credentials: Credentials,
    ) -> Result<Self, ConfigError> {
        let listen_peer = values::listen_address(&check::local_member(&cluster, id)?.peer);
        let node = Local { id, data, listen_peer, max_format: None, segment_bytes: None, manual_activation: false };
        let config = Self { cluster, node, consensus: Consensus::default(), credentials, relay: None };
        config.check()?;
        Ok(config)
    }

    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        check::check_common(self)?;
        check::check_relay(self)?;
        check::check_earlier_joiners(self)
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

impl RelaySection {
    fn read(self) -> Result<Relay, ConfigError> {
        let token = std::fs::read_to_string(&self.token_file).map_err(|error| {
            let problem = format!("{}: {error}; copy the relay's token into it", self.token_file.display());
            ConfigError::new("relay.token_file", problem)
        })?;
        Ok(Relay { allow_faults: self.allow_faults, ..Relay::new(self.url, token) })
    }
}

impl Cluster {
    /// Returns the member with this ID.
    #[must_use]
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    /// Returns the IDs of the members with this role, in ascending order.
    #[must_use]
    pub fn with_role(&self, role: InitialRole) -> Vec<NodeId> {
        let members = self.members.iter().filter(|member| member.role == role);
        let mut ids: Vec<_> = members.map(|member| member.id).collect();
        ids.sort_unstable();
        ids
    }

    /// Whether `node` is in the initial membership.
    #[must_use]
    pub fn is_initial_member(&self, node: NodeId) -> bool {
        self.member(node).is_some_and(|member| member.role != InitialRole::Joining)
    }

    /// How far a restore moves log time back from `backup_log_time`, to start at the time of the restore.
    #[doc(hidden)]
    #[must_use]
    pub fn restore_rewind(&self, backup_log_time: WallTime) -> TimeDelta {
        self.restored_us.map_or(TimeDelta(0), |restored| backup_log_time - WallTime(restored))
    }

    /// Reads a file that holds only a `[cluster]` section.
    pub(crate) fn load(path: &Path) -> Result<Self, ConfigError> {
        read::cluster_file(path)
    }
}

impl Member {
    /// An initial voter that peers reach at `address`, a `host:port`.
    #[must_use]
    pub fn voter(id: NodeId, address: impl Into<String>) -> Self {
        Self { id, peer: address.into(), key: None, zone: None, role: InitialRole::Voter, certificate: None }
    }

    /// An initial observer, which receives the log and never votes. Only Raft and Paxos have observers.
    #[must_use]
    pub fn observer(id: NodeId, address: impl Into<String>) -> Self {
        Self { role: InitialRole::Observer, ..Self::voter(id, address) }
    }

    /// A node that is added to a running cluster, as a voter or as an observer. Keep listing it this way afterwards.
    #[must_use]
    pub fn joining(id: NodeId, address: impl Into<String>) -> Self {
        Self { role: InitialRole::Joining, ..Self::voter(id, address) }
    }

    /// Sets `key` from the member's [certificate](Credentials::certificate_pem).
    ///
    /// The Byzantine protocols need this for each initial voter, because a node verifies forwarded signatures of voters
    /// that it has never connected to.
    ///
    /// # Errors
    /// Fails if `pem` contains no certificate.
    pub fn with_certificate(self, pem: impl AsRef<[u8]>) -> Result<Self, ConfigError> {
        let location = format!("the certificate of {}", self.id);
        let certificate = tls::parse_certificates(pem.as_ref(), &location)?.remove(0);
        Ok(Self { key: tls::public_key(&certificate), certificate: Some(certificate), ..self })
    }
}
