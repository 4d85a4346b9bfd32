//! A federation node.
//!
//! Every node runs the `federation` crate's [`Process`], which makes all decisions. A voter is also a member of three
//! Raft groups: the cluster group, the data group and the program group. See `docs/tutorials/agents.md` for the
//! operator's guide.
//!
//! - `extension` drives the process, and `platform` gives it access to the local node.
//! - `replica` holds the state machines, and `programs` compiles programs.
//! - `invitation` admits joining nodes, and `stats` supplies metrics and health checks.
//! - `regions` derives a node's region from its ID, and `voters` supports membership changes through the API.

pub(crate) mod backup;
mod extension;
mod genesis;
mod invitation;
mod platform;
mod programs;
mod regions;
mod replica;
mod stats;
#[cfg(test)]
mod tests;
mod voters;

use std::sync::Arc;

use quorumscope_core::crypto::Hash256;
use quorumscope_federation::cluster::ClusterGroup;
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::join::Genesis;
use quorumscope_federation::node::Config;
use quorumscope_federation::process::{Process, Programs};
use quorumscope_federation::rules::Rules;

use crate::group_daemon::RunningGroups;
use crate::group_stores::{self, NewStore};
use extension::ProcessDriver;
pub(crate) use extension::{Handle, LocalNode};
pub(crate) use genesis::zone_id;
pub(crate) use invitation::parse_join_request;
pub use invitation::{InvalidInvitation, Invitation};
use platform::{NativePlatform, NodeContext};
use programs::InstalledPrograms;
pub(crate) use quorumscope_federation::agent::MAX_PROGRAM_BYTES;
pub use quorumscope_federation::process::program_name;
pub(crate) use quorumscope_federation::process::{CallResult, MAX_STORED_BYTES};
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::groups::{self, GroupSpec};
use quorumscope_node::runtime::{GroupId, Machine, NodeError, Options, Tracing, settings};
use quorumscope_node::setup::config::{InitialRole, NodeConfig};
use quorumscope_node::storage::disk::DiskSettings;
use quorumscope_server::daemon::listen;
use replica::{DecisionLog, Replica};
pub(crate) use stats::{DecisionCounts, NodeStats};

pub(crate) const CLUSTER: GroupId = GroupId(0);
pub(crate) const DATA: GroupId = GroupId(1);
pub(crate) const PROGRAMS: GroupId = GroupId(2);

/// Each group with its name, which is also the name of its directory.
pub(crate) const GROUPS: [(GroupId, &str); 3] = [(CLUSTER, "cluster"), (DATA, "data"), (PROGRAMS, "programs")];

/// Formats the data directory of a node that has never run.
pub(crate) fn init(config: &NodeConfig) -> Result<(), NodeError> {
    let genesis = genesis(config)?.id();
    let voters = config.cluster.with_role(InitialRole::Voter);
    let stores = GROUPS.map(|(_, name)| NewStore {
        settings: store_settings(config, name, genesis),
        voters: voters.clone(),
        snapshot: None,
    });
    Ok(group_stores::format_all(stores)?)
}

/// Starts a node from its formatted data directory.
pub(crate) async fn start(config: &NodeConfig, tracing: Option<Tracing>) -> Result<RunningGroups<Handle>, NodeError> {
    let id = config.node.id;
    let genesis = genesis(config)?;
    let voters = config.cluster.with_role(InitialRole::Voter);
    let rules = Rules::default();
    let raft = settings::raft(&config.replica())?;

    let cluster = ClusterGroup::new(&genesis, rules).with_group_count(GROUPS.len() as u8);
    let cluster = Box::new(regions::configure_level(cluster, config).with_explanations());
    let machines = [
        Replica::Cluster(cluster, DecisionLog::default()),
        Replica::Data(DataGroup::new(rules)),
        Replica::Programs(Programs::default()),
    ];
    let group_spec = |((id, name), machine)| {
        let options = Options { tracing: tracing.clone(), ..Options::new(Machine::from_cloneable(machine)) };
        GroupSpec { id, disk: store_settings(config, name, genesis.id()), raft: raft.clone(), is_local: false, options }
    };
    let specs = GROUPS.into_iter().zip(machines).map(group_spec).collect();

    let opened_stores = groups::open(&config.replica(), specs).await?;
    let (listener, api_address) = listen(config)?;
    let incarnation = opened_stores.incarnation;
    let store_id = opened_stores.store_id;
    let network = Peers::start(&config.replica(), opened_stores.store.clone()).await?;
    let mut groups = opened_stores.recover(&config.replica(), network)?;

    let installed = Arc::new(InstalledPrograms::new());
    let host_config = Config {
        id,
        cluster_voters: voters.clone(),
        data_voters: voters,
        application: None,
        timing: genesis.timing(),
        rules,
        runtime: installed.clone(),
    };
    let context = NodeContext { id, regions: config.cluster.regions.clone(), installed };
    let level = regions::level(config);
    let now = groups.clock.now().mono;
    let platform = NativePlatform { groups: &groups, context: &context };
    let process = Process::start(host_config, level, (incarnation, store_id), now, &platform);
    groups.admit_only(process.voters().to_vec());
    let cluster = format!("{:016x}", config.cluster.id);
    tracing::info!(node = %id, cluster, protocol = "federation", incarnation = incarnation.0, api = %api_address, "started");

    let peers = groups.peers().clone();
    let handle = Handle::new(&groups);
    Ok(RunningGroups { handle, node: groups.run(Box::new(ProcessDriver::new(process, context))), listener, peers })
}

pub(crate) fn genesis(config: &NodeConfig) -> Result<Genesis, NodeError> {
    let not_a_federation = || NodeError::input("this cluster runs no agents; generate one with --federation");
    genesis::from_config(&config.cluster).ok_or_else(not_a_federation)
}

/// The store's identity includes the genesis hash. With different founders, a replica's placements would diverge.
fn store_settings(config: &NodeConfig, name: &str, genesis: Hash256) -> DiskSettings {
    let mut settings = groups::disk_settings(&config.replica(), name);
    settings.identity.protocol = format!("federation {genesis} {name}");
    settings
}
