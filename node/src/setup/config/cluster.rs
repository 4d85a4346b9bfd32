//! The `[cluster]` section: the settings that all nodes share.
//!
//! The fields that are hidden from the documentation are for servers. `ignored` rejects them in an application's node.

use quorumscope_core::crypto::{Family, PublicKey};
use quorumscope_core::types::{NodeId, TimeDelta, WallTime};
use serde::Deserialize;
use strum::{Display, IntoStaticStr};
use tokio_rustls::rustls::pki_types::CertificateDer;

use super::{ConfigError, Regions, values};
use crate::setup::tls;

/// Caps the revision floor, so that a clock far in the future cannot exhaust the integers that JSON represents exactly.
const MAX_REVISION_FLOOR: u64 = 1 << 52;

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

    /// A human-readable name.
    #[doc(hidden)]
    #[serde(default)]
    pub name: String,
    /// The key that certifies verifying clients. Without it, the cluster accepts no signed requests.
    #[doc(hidden)]
    pub client_authority: Option<PublicKey>,
    /// Whether replicas reject writes that no verifying client has signed.
    #[doc(hidden)]
    #[serde(default)]
    pub signed_writes_only: bool,
    /// The number of Raft groups among which the keys are divided, if the cluster is sharded.
    #[doc(hidden)]
    pub shards: Option<u16>,
    /// The resources that each founder offers to agents. If set, the cluster is a federation, not a key-value store.
    #[doc(hidden)]
    pub agents: Option<Capacity>,
    /// The federation's regions, if any.
    #[doc(hidden)]
    #[serde(default)]
    pub regions: Regions,
    /// The members outside this node's own region or level. Loading a `node.toml` moves them here from `members`.
    #[doc(hidden)]
    #[serde(skip)]
    pub remote_members: Vec<Member>,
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
    /// The base URL of the member's REST API, without a trailing slash. Every server has one.
    #[doc(hidden)]
    #[serde(default, deserialize_with = "values::optional_base_url")]
    pub api: Option<String>,
    /// The member's public key. If it is `None`, peers accept any key that the authority has certified for `id`.
    pub key: Option<PublicKey>,
    /// The member's failure zone, at most 64 bytes long.
    pub zone: Option<String>,
    /// The member's role in the initial membership.
    #[serde(default)]
    pub role: InitialRole,
    /// The certificate that `key` was taken from, if any.
    #[serde(skip)]
    pub(in crate::setup) certificate: Option<CertificateDer<'static>>,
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
    /// A Byzantine protocol of two rounds through the leader, which switches to PBFT under attack.
    Hybrid,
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

impl Cluster {
    /// A cluster that was not restored, and has none of the servers' settings.
    pub(crate) fn new(id: u64, protocol: ProtocolKind, members: Vec<Member>) -> Self {
        Self {
            id,
            protocol,
            backup: None,
            restored_us: None,
            members,
            name: String::new(),
            client_authority: None,
            signed_writes_only: false,
            shards: None,
            agents: None,
            regions: Regions::default(),
            remote_members: Vec::new(),
        }
    }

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

    /// A lower bound on a restored cluster's revisions, which keeps them above those of every earlier restore.
    #[doc(hidden)]
    #[must_use]
    pub fn revision_floor(&self) -> u64 {
        self.restored_us.unwrap_or(0).min(MAX_REVISION_FLOOR)
    }
}

impl Member {
    /// An initial voter that peers reach at `address`, a `host:port`.
    #[must_use]
    pub fn voter(id: NodeId, address: impl Into<String>) -> Self {
        Self { id, peer: address.into(), api: None, key: None, zone: None, role: InitialRole::Voter, certificate: None }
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

    /// Sets `key` from the member's [certificate](crate::Credentials::certificate_pem).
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

    /// The `host:port` of the member's REST API.
    pub(crate) fn api_address(&self) -> Option<&str> {
        self.api.as_deref()?.rsplit('/').next()
    }

    /// Whether the member has a REST API that uses TLS.
    pub(crate) fn api_uses_tls(&self) -> bool {
        self.api.as_deref().is_some_and(|url| url.starts_with("https:"))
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
