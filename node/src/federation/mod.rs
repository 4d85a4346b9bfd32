//! A node of a federation as a server.
//!
//! Every node runs the crate `federation`'s host and failure detector. A voter also is a member of three Raft groups:
//! the cluster group, the data group, and the group that stores programs. `docs/agents.md` explains it to operators.
//!
//! - `life` is the event loop, and decides whose packets count.
//! - `voters` follows the changes of the voters.
//! - `calls` carries a client's request to the agent's host and back.
//! - `replica` has the state machines, and `programs` brings programs to the hosts.
//! - `invitation` is what a joining node needs, and `figures` what metrics and health checks read.
//! - `regions` decides what passes between a region and the global level.

mod calls;
mod figures;
mod invitation;
mod life;
mod programs;
mod regions;
mod replica;
#[cfg(test)]
mod tests;
mod voters;

use std::sync::Arc;

use quorumscope_core::crypto::Hash256;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::HardState;
use quorumscope_core::storage::DiskImage;
use quorumscope_federation::cluster::ClusterGroup;
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::join::{Applicant, Genesis, Permissions};
use quorumscope_federation::node::{Config, Node};
use quorumscope_federation::rules::Rules;
use quorumscope_federation::types::{Kind, Profile, Resources, Zone};
use tokio::task::JoinSet;

use crate::config::{Capacity, Cluster, Member, NodeConfig, Role};
use crate::daemon::{self, DaemonError};
use crate::disk::{DiskSettings, DiskStore};
use crate::groups::{self, GroupId, Groups};
use crate::peers::Peers;
use crate::store::{Store as _, StoreError};
use crate::{Clock, api, random_seed};
pub(crate) use calls::Answered;
pub(crate) use figures::{Decided, Figures};
pub(crate) use invitation::read_application;
pub use invitation::{Invitation, NotAnInvitation};
pub(crate) use life::{Handle, Life};
pub use programs::program_name;
use programs::{Installed, Programs};
pub(crate) use programs::{MAX_PROGRAM_BYTES, MAX_STORED_BYTES};
use replica::{Reasons, Replica};

pub(crate) const CLUSTER: GroupId = GroupId(0);
pub(crate) const DATA: GroupId = GroupId(1);
pub(crate) const PROGRAMS: GroupId = GroupId(2);

/// Each group with its name, which is also its folder.
pub(crate) const GROUPS: [(GroupId, &str); 3] = [(CLUSTER, "cluster"), (DATA, "data"), (PROGRAMS, "programs")];

/// A running node of a federation. Dropping it kills it, which the other nodes treat like a crash.
pub struct Server {
    /// The event loop and the API. Each returns why it ended.
    tasks: JoinSet<String>,
    #[cfg(test)]
    life: Handle,
}

impl Server {
    /// Formats the data folder of a node that has never run.
    ///
    /// # Errors
    /// The folder holds a store or cannot be written.
    pub fn init(config: &NodeConfig) -> Result<(), DaemonError> {
        let (genesis, voters) = (genesis(&config.cluster)?.id(), config.cluster.with_role(Role::Voter));
        let image = DiskImage::<HardState>::formatted(config.cluster.id, config.node.id, Membership::of(voters));
        let format = |(_, name): &(GroupId, &str)| DiskStore::init(&disk(config, name, genesis), &image);
        Ok(GROUPS.iter().try_for_each(format)?)
    }

    /// Starts a node from its formatted data folder.
    ///
    /// # Errors
    /// The configuration cannot work, the data folder cannot be used, or an address is not free.
    pub async fn start(config: NodeConfig) -> Result<Self, DaemonError> {
        let (id, genesis, voters) = (config.node.id, genesis(&config.cluster)?, config.cluster.with_role(Role::Voter));
        let open = |name: &str| -> Result<_, StoreError> {
            let mut store = DiskStore::<HardState>::new(disk(&config, name, genesis.id()));
            store.open().map(|image| (store, image))
        };
        let (store, image) = open(GROUPS[0].1)?;
        let (disk, address) = (store.id(), config.node.listen_api);
        let (listener, api) = daemon::listen(address).map_err(|error| DaemonError::Listen(address, error))?;
        let mut groups = Groups::new(id, Peers::start(&config, image.incarnation).await?);
        let (rules, settings) = (Rules::default(), groups::raft_settings(&config)?);
        let cluster = ClusterGroup::new(&genesis, rules).with_groups(GROUPS.len() as u8);
        let cluster = Box::new(regions::on_its_level(cluster, &config).explaining());
        groups.add(
            CLUSTER,
            &settings,
            (store, &image),
            Replica::Cluster(cluster, Reasons::default()),
            random_seed()?,
        )?;
        let others = [Replica::Data(DataGroup::new(rules)), Replica::Programs(Programs::default())];
        for ((group, name), blank) in GROUPS.into_iter().skip(1).zip(others) {
            let (store, image) = open(name)?;
            groups.add(group, &settings, (store, &image), blank, random_seed()?)?;
        }
        let (clock, installed) = (Clock::since_epoch(0), Arc::new(Installed::new()));
        let host = Config {
            id,
            cluster_voters: voters.clone(),
            data_voters: voters.clone(),
            application: None,
            timing: genesis.timing(),
            rules,
            runtime: installed.clone(),
        };
        let node = regions::connect(Node::start(host, image.incarnation, clock.now().mono).on_disk(disk), &config);
        let (cluster, incarnation) = (format!("{:016x}", config.cluster.id), image.incarnation.0);
        tracing::info!(node = %id, cluster, protocol = "federation", incarnation, %api, "started");

        let (peers, mut tasks) = (groups.peers().clone(), JoinSet::new());
        let (handle, life) = Life::start(id, voters, clock, node, groups, installed, regions::Border::new(&config));
        tasks.spawn(life);
        let served = api::federation::serve(listener, config, genesis.id(), peers, handle.clone(), random_seed()?);
        tasks.spawn(async move { served.await.to_string() });
        Ok(Self {
            tasks,
            #[cfg(test)]
            life: handle,
        })
    }

    /// Waits until the node fails, or until the cluster refuses it for good. Returns the reason.
    pub async fn failure(&mut self) -> String {
        match self.tasks.join_next().await {
            Some(ended) => ended.unwrap_or_else(|error| error.to_string()),
            None => "the event loop ended".into(),
        }
    }
}

/// The genesis that a `[cluster]` section describes. All members but the joining ones are its founders.
pub(crate) fn genesis(cluster: &Cluster) -> Result<Genesis, DaemonError> {
    let missing = || DaemonError::Input("this cluster runs no agents; generate one with --federation".into());
    let capacity = cluster.agents.ok_or_else(missing)?;
    let founders = cluster.members.iter().filter(|member| member.role != Role::Joining);
    let mut founders: Vec<_> = founders.map(|member| applicant(member, capacity, Permissions::ALL)).collect();
    founders.sort_by_key(|founder| founder.node);
    Ok(Genesis { nonce: cluster.id, founders, topology: None })
}

/// A zone's number comes from its name, so nodes agree on it without a list of all zones.
pub(crate) fn zone(name: &str) -> Zone {
    Zone(crc32c::crc32c(name.as_bytes()))
}

fn applicant(member: &Member, Capacity { cpu_milli, memory_mib }: Capacity, permissions: Permissions) -> Applicant {
    let kind = if member.role == Role::Voter { Kind::Voter } else { Kind::Observer };
    let (zone, capacity) = (zone(member.zone.as_deref().unwrap_or_default()), Resources { cpu_milli, memory_mib });
    Applicant { node: member.id, key: member.key, profile: Profile { zone, kind, capacity }, permissions }
}

/// The store names its genesis. With edited founders a replica would compute other placements than its peers.
fn disk(config: &NodeConfig, name: &str, genesis: Hash256) -> DiskSettings {
    let mut settings = groups::disk_settings(config, name);
    settings.identity.protocol = format!("federation {genesis} {name}");
    settings
}
