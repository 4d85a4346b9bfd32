//! Preflight checks that `quorumscope cluster` runs before it writes or starts anything.

use std::net::TcpListener;
use std::path::{Path, PathBuf};

use quorumscope_server::config::{InitialRole, NodeConfig};
use quorumscope_server::keys::ClusterPlan;

use super::keys::ClusterOptions;
use crate::failure::Failure;

/// Checks that the plan's ports are free. A cluster's ports are fixed once its directory is created.
pub fn check_ports(plan: &ClusterPlan) -> Result<(), Failure> {
    for port in plan.server_ports() {
        TcpListener::bind(("127.0.0.1", port)).map_err(|error| {
            let remedy = "stop the process that uses it, or choose another --port";
            Failure::environment(format!("the cluster cannot listen on port {port}: {error}; {remedy}"))
        })?;
    }
    Ok(())
}

/// Checks that every given option matches the existing cluster, whose settings cannot be changed.
pub fn check_options(requested: &ClusterOptions, dir: &Path, files: &[PathBuf]) -> Result<(), Failure> {
    let Some(file) = files.first() else { return Ok(()) };
    let config = NodeConfig::load_with(file, []).map_err(|error| Failure::input(error.to_string()))?;
    let cluster = &config.cluster;
    let regions = &config.cluster.regions;
    let mut founders = Vec::from_iter(cluster.members.iter().chain(&cluster.remote_members));
    founders.retain(|member| member.role != InitialRole::Joining && !regions.is_gateway(member.id));
    founders.sort_by_key(|member| member.id);
    // All regions have the same layout and ids are assigned round-robin, so check only the first region.
    let founders = Vec::from_iter(founders.into_iter().step_by(regions.0.len().max(1)));

    let count_with_role = |role| founders.iter().filter(|member| member.role == role).count();
    let base_port = u32::from(config.server.listen_api.port()).checked_sub(config.node.id.0);
    let mut zones = requested.zones.iter().cycle().zip(&founders);
    let option_matches = [
        ("--nodes", requested.nodes.is_none_or(|nodes| usize::from(nodes) == count_with_role(InitialRole::Voter))),
        (
            "--observers",
            requested.observers.is_none_or(|nodes| usize::from(nodes) == count_with_role(InitialRole::Observer)),
        ),
        ("--zones", zones.all(|(zone, member)| member.zone.as_ref() == Some(zone))),
        ("--latency", requested.latency.is_none() || requested.latency == config.server.emulated_latency),
        ("--protocol", requested.protocol.is_none_or(|protocol| protocol == cluster.protocol)),
        ("--port", requested.port.is_none_or(|base| Some(base.into()) == base_port)),
        ("--signed-writes-only", !requested.signed_writes_only || cluster.signed_writes_only),
        ("--shards", requested.shards.is_none() || requested.shards == cluster.shards),
        ("--federation", !requested.federation || cluster.agents.is_some()),
        ("--regions", requested.regions.is_empty() || requested.regions == regions.0),
        (
            "--cpu-milli",
            requested.cpu_milli.is_none() || requested.cpu_milli == cluster.agents.map(|capacity| capacity.cpu_milli),
        ),
        (
            "--memory-mib",
            requested.memory_mib.is_none()
                || requested.memory_mib == cluster.agents.map(|capacity| capacity.memory_mib),
        ),
    ];

    let Some((option, _)) = option_matches.into_iter().find(|(_, matches)| !matches) else { return Ok(()) };
    let remedy = "remove the option, or choose a new --dir";
    Err(Failure::input(format!("{} already contains a cluster, which {option} cannot change; {remedy}", dir.display())))
}
