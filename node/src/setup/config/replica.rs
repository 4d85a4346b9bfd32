//! The runtime's configuration: the library's, and the additions of the program that runs the node.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use quorumscope_core::crypto::{Hash256, Hasher256};
use quorumscope_core::types::NodeId;

use super::library::{self, Config};
use super::{Cluster, ConfigError, InitialRole, Member, NodeConfig, Regions, Relay};
use crate::setup::advice;
use crate::setup::secret::SecretKey;

/// The version of the library's own part of an application's commands, snapshots and positions. It is in the service
/// name, so a node rejects the stores and the peers of another.
const APPLICATION_FORMAT: u8 = 2;

/// A [`Config`] that is bound to an application or to a server. It dereferences to that `Config`.
#[derive(Clone, Debug)]
pub struct ReplicaConfig {
    library: Config,
    /// Describes the state machine, for [`Self::service_name`].
    service: Option<String>,
    /// A hash of the program's further settings on which all nodes must agree.
    pub(crate) layout: Hash256,
    /// A server's `[cluster]` section, for [`Self::remedy`].
    server_cluster: Option<Cluster>,
    /// The base URL of each member that has a REST API.
    pub(crate) api_urls: BTreeMap<NodeId, String>,
    pub(crate) regions: Regions,
    /// The members outside this node's own region or level.
    remote_members: Vec<library::Member>,
    pub(crate) emulated_latency: Option<Duration>,
    /// A server's `[relay]` section. An application's relay is in its `Config`.
    pub(crate) server_relay: Relay,
    /// The name under which the page shows the cluster.
    pub(crate) name: String,
    /// Whether the application keeps its state on disk.
    pub(crate) is_on_disk: bool,
}

impl ReplicaConfig {
    /// Checks `config` and binds it to the state machine `name`.
    pub(crate) fn for_application(config: Config, name: &str) -> Result<Self, ConfigError> {
        config.check()?;
        // The layout covers the initial observers. Peers thus reject a later node that lists itself as one, because no
        // leader would replicate to it.
        let mut layout = Hasher256::new();
        for observer in config.cluster.with_role(InitialRole::Observer) {
            layout.number(observer.0.into());
        }
        // The service name covers the backup. A restored store thus rejects a configuration without it, under which
        // empty nodes would be accepted as peers.
        let service = match &config.cluster.backup {
            Some(backup) => format!("`{name}` (library format {APPLICATION_FORMAT}, cluster.backup = \"{backup}\")"),
            None => format!("`{name}` (library format {APPLICATION_FORMAT})"),
        };
        Ok(Self {
            service: Some(service),
            layout: layout.finish(),
            server_cluster: None,
            api_urls: BTreeMap::new(),
            regions: Regions::default(),
            remote_members: Vec::new(),
            emulated_latency: None,
            server_relay: Relay::default(),
            name: name.into(),
            is_on_disk: false,
            library: config,
        })
    }

    /// Names the protocol and the settings that decide an entry's result. A store and all peers must have the same name.
    pub(crate) fn service_name(&self) -> String {
        let protocol = self.cluster.protocol;
        match &self.service {
            Some(service) => format!("{protocol} {service}"),
            None => protocol.to_string(),
        }
    }

    /// The advice for an operator if the store of `node` is lost.
    pub(crate) fn remedy(&self, node: NodeId) -> String {
        match &self.server_cluster {
            Some(cluster) => advice::remedy(cluster, node),
            None => format!(
                "replace {node} with a node under a new ID, through `change_voters`. If the other nodes do not form a \
                 quorum, call `Node::retire` on the survivors, or restore a backup"
            ),
        }
    }

    /// Whether the node replicates an application's state machine.
    pub(crate) fn is_application(&self) -> bool {
        self.server_cluster.is_none()
    }

    pub(crate) fn key(&self) -> &SecretKey {
        &self.credentials.key
    }

    pub(crate) fn offered_format(&self) -> u8 {
        super::offered_format(self.node.max_format)
    }

    pub(crate) fn all_members(&self) -> impl Iterator<Item = &library::Member> {
        self.cluster.members.iter().chain(&self.remote_members)
    }

    /// The nodes that this node dials, and the node itself: its own federation, and the gateways.
    pub(crate) fn dialled_members(&self) -> impl Iterator<Item = &library::Member> {
        self.cluster
            .members
            .iter()
            .chain(self.remote_members.iter().filter(|member| self.regions.is_gateway(member.id)))
    }
}

impl Deref for ReplicaConfig {
    type Target = Config;

    fn deref(&self) -> &Config {
        &self.library
    }
}

impl DerefMut for ReplicaConfig {
    fn deref_mut(&mut self) -> &mut Config {
        &mut self.library
    }
}

impl NodeConfig {
    /// Returns the settings that the runtime needs.
    #[must_use]
    pub fn replica(&self) -> ReplicaConfig {
        let cluster = &self.cluster;
        let mode = if cluster.signed_writes_only { ", signed_writes_only" } else { "" };
        let service =
            cluster.client_authority.map(|key| format!("(client_authority hash {}{mode})", Hash256::of(&key.0)));
        ReplicaConfig {
            library: self.to_library(),
            service,
            layout: cluster.layout_hash(),
            server_cluster: Some(cluster.clone()),
            api_urls: cluster.members.iter().map(|member| (member.id, member.api.clone())).collect(),
            regions: cluster.regions.clone(),
            remote_members: cluster.remote_members.iter().map(Member::to_library).collect(),
            emulated_latency: self.node.emulated_latency,
            server_relay: self.relay.clone(),
            name: cluster.name.clone(),
            is_on_disk: false,
        }
    }

    /// Returns the settings that an application's node has too.
    pub(super) fn to_library(&self) -> Config {
        let super::Local { id, listen_peer, max_format, segment_bytes, .. } = self.node;
        Config {
            cluster: self.cluster.to_library(),
            node: library::Local {
                id,
                data: self.node.data.clone(),
                listen_peer,
                max_format,
                segment_bytes,
                manual_activation: false,
            },
            consensus: self.consensus.clone(),
            credentials: self.credentials.clone(),
            relay: None,
        }
    }
}

impl Cluster {
    /// Returns the settings that an application's cluster has too.
    #[must_use]
    pub fn to_library(&self) -> library::Cluster {
        library::Cluster {
            id: self.id,
            protocol: self.protocol,
            backup: self.backup.clone(),
            restored_us: self.restored_us,
            members: self.members.iter().map(Member::to_library).collect(),
        }
    }

    fn layout_hash(&self) -> Hash256 {
        let mut digest = Hasher256::new();
        if let Some(capacity) = self.agents {
            // With different founders, the replicas of a federation would place agents differently.
            digest.update(b"founders").number(capacity.cpu_milli.into()).number(capacity.memory_mib.into());
            let mut founders: Vec<_> =
                self.all_members().filter(|member| member.role != InitialRole::Joining).collect();
            founders.sort_by_key(|founder| founder.id);
            for founder in founders {
                let zone = founder.zone.as_deref().unwrap_or_default();
                digest.number(founder.id.0.into()).update(&founder.key.0).update(zone.as_bytes()).update(&[0]);
            }
        }
        for region in &self.regions.0 {
            digest.update(region.as_bytes()).update(&[0]);
        }
        if let Some(shards) = self.shards {
            digest.update(b"shard groups").number(shards.into());
        }
        digest.finish()
    }
}

impl Member {
    fn to_library(&self) -> library::Member {
        let Self { id, peer, key, zone, role, .. } = self.clone();
        library::Member { id, peer, key: Some(key), zone, role, certificate: None }
    }
}
