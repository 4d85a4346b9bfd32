//! A federation node.
//!
//! Every node runs the `federation` crate's [`Process`], which makes all decisions. A voter is also a member of three
//! Raft groups: the cluster group, the data group and the program group. See `docs/tutorials/agents.md` for the
//! operator's guide.
//!
//! - `event_loop` drives the process, and `platform` gives it access to the local node.
//! - `replica` holds the state machines, and `programs` compiles programs.
//! - `invitation` admits joining nodes, and `stats` supplies metrics and health checks.
//! - `regions` derives a node's region from its ID, and `voters` supports membership changes through the API.

pub(crate) mod backup;
mod event_loop;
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
use tokio::task::JoinSet;

use crate::groups::{self, GroupId, Groups, RunningLoop, format};
use crate::net::peers::Peers;
use crate::node::{DaemonError, settings};
use crate::os::clock::Clock;
use crate::os::entropy::random_seed;
use crate::setup::config::{NodeConfig, Role};
use crate::storage::disk::{DiskSettings, SharedLog};
pub(crate) use event_loop::{EventLoop, Handle};
pub(crate) use invitation::parse_join_request;
pub use invitation::{InvalidInvitation, Invitation};
use platform::{NativePlatform, NodeContext};
use programs::InstalledPrograms;
pub(crate) use quorumscope_federation::agent::MAX_PROGRAM_BYTES;
pub use quorumscope_federation::process::program_name;
pub(crate) use quorumscope_federation::process::{CallResult, MAX_STORED_BYTES};
use replica::{DecisionLog, Replica};
pub(crate) use stats::{DecisionCounts, NodeStats};

pub(crate) const CLUSTER: GroupId = GroupId(0);
pub(crate) const DATA: GroupId = GroupId(1);
pub(crate) const PROGRAMS: GroupId = GroupId(2);

/// Each group with its name, which is also the name of its directory.
pub(crate) const GROUPS: [(GroupId, &str); 3] = [(CLUSTER, "cluster"), (DATA, "data"), (PROGRAMS, "programs")];

/// Formats the data directory of a node that has never run.
pub(crate) fn init(config: &NodeConfig) -> Result<(), DaemonError> {
    let (genesis, voters) = (genesis(config)?.id(), config.cluster.with_role(Role::Voter));
    Ok(format::format_all(GROUPS.map(|(_, name)| (disk(config, name, genesis), voters.clone(), None)))?)
}

/// Starts a node from its formatted data directory.
pub(crate) async fn start(config: &NodeConfig) -> Result<RunningLoop<Handle>, DaemonError> {
    let (id, genesis, voters) = (config.node.id, genesis(config)?, config.cluster.with_role(Role::Voter));
    let (log, mut stores) = SharedLog::open(GROUPS.map(|(_, name)| disk(config, name, genesis.id())))?;
    let (store, image) = stores.remove(0);
    let (disk, (listener, api)) = (store.id(), settings::listen(config)?);
    let mut groups = Groups::new(id, Peers::start(config, image.incarnation).await?, log)?;
    let (rules, raft) = (Rules::default(), settings::raft(config)?);
    let cluster = ClusterGroup::new(&genesis, rules).with_groups(GROUPS.len() as u8);
    let cluster = Box::new(regions::configure_level(cluster, config).explaining());
    groups.add(CLUSTER, &raft, (store, &image), Replica::Cluster(cluster, DecisionLog::default()), random_seed()?)?;
    let others = [Replica::Data(DataGroup::new(rules)), Replica::Programs(Programs::default())];
    for ((group, blank), (store, image)) in [DATA, PROGRAMS].into_iter().zip(others).zip(stores) {
        groups.add(group, &raft, (store, &image), blank, random_seed()?)?;
    }
    let (clock, installed) = (Clock::since_epoch(0), Arc::new(InstalledPrograms::new()));
    let host = Config {
        id,
        cluster_voters: voters.clone(),
        data_voters: voters,
        application: None,
        timing: genesis.timing(),
        rules,
        runtime: installed.clone(),
    };
    let site = NodeContext { id, regions: config.cluster.regions.clone(), installed };
    let (level, now) = (regions::level(config), clock.now().mono);
    let process = Process::start(host, level, (image.incarnation, disk), now, &NativePlatform(&groups, &site));
    let (cluster, incarnation) = (format!("{:016x}", config.cluster.id), image.incarnation.0);
    tracing::info!(node = %id, cluster, protocol = "federation", incarnation, %api, "started");

    let (peers, mut tasks) = (groups.peers().clone(), JoinSet::new());
    let (handle, event_loop) = EventLoop::start(clock, process, groups, site);
    tasks.spawn(event_loop);
    Ok(RunningLoop { handle, tasks, listener, peers })
}

pub(crate) fn genesis(config: &NodeConfig) -> Result<Genesis, DaemonError> {
    let missing = || DaemonError::input("this cluster runs no agents; generate one with --federation");
    config.cluster.genesis().ok_or_else(missing)
}

/// The store's identity includes the genesis hash. With different founders, a replica's placements would diverge.
fn disk(config: &NodeConfig, name: &str, genesis: Hash256) -> DiskSettings {
    let mut settings = groups::disk_settings(config, name);
    settings.identity.protocol = format!("federation {genesis} {name}");
    settings
}
