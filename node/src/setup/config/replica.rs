//! The runtime's configuration: the library's, and the additions of the program that runs the node.

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use quorumscope_core::crypto::{Hash256, Hasher256};
use quorumscope_core::protocols::raft;
use quorumscope_core::rules::AllOn;
use quorumscope_core::types::NodeId;

use super::{Cluster, Config, ConfigError, InitialRole, Member, NodeConfig, Server, check};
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
    /// A server's own settings, or `None` for an application.
    pub(crate) server: Option<Server>,
    /// The name under which the page shows the cluster.
    pub(crate) name: String,
    /// Whether the application keeps its state on disk.
    pub(crate) is_on_disk: bool,
}

impl ReplicaConfig {
    /// Checks `config` and binds it to the state machine `name`.
    pub(crate) fn for_application(config: Config, name: &str) -> Result<Self, ConfigError> {
        check::check_application(&config)?;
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
            server: None,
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

    /// The configured minimum election timeout, or else that of the profile.
    pub(crate) fn min_election_timeout(&self) -> Duration {
        self.consensus.election_timeout.unwrap_or_else(|| {
            let (min_timeout, _) = raft::Config::of(self.consensus.profile, Vec::new(), AllOn).election_timeout;
            Duration::from_micros(min_timeout.0)
        })
    }

    /// The advice for an operator if the store of `node` is lost.
    pub(crate) fn remedy(&self, node: NodeId) -> String {
        match self.server {
            Some(_) => advice::remedy(&self.cluster, node),
            None => format!(
                "replace {node} with a node under a new ID, through `change_voters`. If the other nodes do not form a \
                 quorum, call `Node::retire` on the survivors, or restore a backup"
            ),
        }
    }

    /// Whether the node replicates an application's state machine.
    pub(crate) fn is_application(&self) -> bool {
        self.server.is_none()
    }

    pub(crate) fn key(&self) -> &SecretKey {
        &self.credentials.key
    }

    pub(crate) fn emulated_latency(&self) -> Option<Duration> {
        self.server.as_ref()?.emulated_latency
    }

    /// The nodes that this node dials, and the node itself: its own federation, and the gateways.
    pub(crate) fn dialled_members(&self) -> impl Iterator<Item = &Member> {
        let Cluster { members, remote_members, regions, .. } = &self.cluster;
        members.iter().chain(remote_members.iter().filter(|member| regions.is_gateway(member.id)))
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
            library: self.library.clone(),
            service,
            layout: cluster.layout_hash(),
            server: Some(self.server.clone()),
            name: cluster.name.clone(),
            is_on_disk: false,
        }
    }
}

impl Cluster {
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
                digest.number(founder.id.0.into());
                if let Some(key) = &founder.key {
                    digest.update(&key.0);
                }
                digest.update(zone.as_bytes()).update(&[0]);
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
