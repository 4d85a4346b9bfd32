//! Preflight checks that `quorumscope cluster` runs before it writes or starts anything.

use std::net::TcpListener;
use std::path::{Path, PathBuf};

use quorumscope_server::config::{NodeConfig, Role};
use quorumscope_server::keys::ClusterPlan;

use super::keys::ClusterOptions;
use crate::failure::Failure;

/// Checks that the plan's ports are free. A cluster's ports are fixed once its directory is created.
pub fn check_ports(plan: &ClusterPlan) -> Result<(), Failure> {
    for port in plan.ports() {
        TcpListener::bind(("127.0.0.1", port)).map_err(|error| {
            let fix = "stop the process that uses it, or choose another --port";
            Failure::environment(format!("the cluster cannot listen on port {port}: {error}; {fix}"))
        })?;
    }
    Ok(())
}

/// Checks that every given option matches the existing cluster, whose settings cannot be changed.
pub fn check_options(shape: &ClusterOptions, dir: &Path, files: &[PathBuf]) -> Result<(), Failure> {
    let Some(file) = files.first() else { return Ok(()) };
    let config = NodeConfig::load_with(file, []).map_err(|error| Failure::input(error.to_string()))?;
    let cluster = &config.cluster;
    let regions = &config.cluster.regions;
    let mut founders = Vec::from_iter(cluster.members.iter().chain(&cluster.remote_members));
    founders.retain(|member| member.role != Role::Joining && !regions.is_gateway(member.id));
    founders.sort_by_key(|member| member.id);
    // All regions have the same layout and ids are assigned round-robin, so check only the first region.
    let founders = Vec::from_iter(founders.into_iter().step_by(regions.0.len().max(1)));
    let count = |role| founders.iter().filter(|member| member.role == role).count();
    let port = u32::from(config.node.listen_api.port()).checked_sub(config.node.id.0);
    let mut zones = shape.zones.iter().cycle().zip(&founders);
    let options = [
        ("--nodes", shape.nodes.is_none_or(|nodes| usize::from(nodes) == count(Role::Voter))),
        ("--observers", shape.observers.is_none_or(|nodes| usize::from(nodes) == count(Role::Observer))),
        ("--zones", zones.all(|(zone, member)| member.zone.as_ref() == Some(zone))),
        ("--latency", shape.latency.is_none() || shape.latency == config.node.emulated_latency),
        ("--protocol", shape.protocol.is_none_or(|protocol| protocol == cluster.protocol)),
        ("--port", shape.port.is_none_or(|base| Some(base.into()) == port)),
        ("--signed-writes-only", !shape.signed_writes_only || cluster.signed_writes_only),
        ("--shards", shape.shards.is_none() || shape.shards == cluster.shards),
        ("--federation", !shape.federation || cluster.agents.is_some()),
        ("--regions", shape.regions.is_empty() || shape.regions == regions.0),
        (
            "--cpu-milli",
            shape.cpu_milli.is_none() || shape.cpu_milli == cluster.agents.map(|capacity| capacity.cpu_milli),
        ),
        (
            "--memory-mib",
            shape.memory_mib.is_none() || shape.memory_mib == cluster.agents.map(|capacity| capacity.memory_mib),
        ),
    ];
    let Some((option, _)) = options.into_iter().find(|(_, matches)| !matches) else { return Ok(()) };
    let fix = "remove the option, or choose a new --dir";
    Err(Failure::input(format!("{} already contains a cluster, which {option} cannot change; {fix}", dir.display())))
}
