//! Derives a node's role among the regions from its ID, which its certificate authenticates.

use quorumscope_core::types::NodeId;
use quorumscope_federation::cluster::ClusterGroup;
use quorumscope_federation::node::GlobalConfig;
use quorumscope_federation::process::{Level, Origin};
use quorumscope_federation::topology::Timing;

use quorumscope_node::setup::config::{NodeConfig, Regions};

/// On a gateway, configures the cluster group as the global one.
pub(super) fn configure_level(group: ClusterGroup, config: &NodeConfig) -> ClusterGroup {
    if config.cluster.regions.is_gateway(config.node.id) { group.into_global() } else { group }
}

/// This node's role in the hierarchy of regions.
pub(super) fn level(config: &NodeConfig) -> Level {
    let regions = &config.cluster.regions;
    match regions.gateway_of(config.node.id) {
        None => Level::Standalone,
        Some(gateway) if gateway == config.node.id => Level::Gateway(config.cluster.region_voters(gateway)),
        Some(region) => {
            // Contact the region's own gateway first. It redirects to the leader.
            let mut voters: Vec<_> = regions.gateways().collect();
            voters.sort_by_key(|voter| *voter != region);
            let cluster_voters = voters.clone();
            let data_voters = voters.clone();
            Level::Region(GlobalConfig { region, cluster_voters, data_voters, timing: Timing::SMALL }, voters)
        }
    }
}

/// The federation that `node` belongs to, relative to the node `local_node`.
pub(super) fn origin(regions: &Regions, local_node: NodeId, node: NodeId) -> Origin {
    match regions.gateway_of(node) {
        None => Origin::Home,
        Some(_) if regions.are_in_same_federation(local_node, node) => Origin::Home,
        Some(region) if region == node => Origin::Gateway(region),
        Some(region) => Origin::Region(region),
    }
}

#[cfg(test)]
#[test]
fn origin_is_derived_from_node_id() {
    use Origin::{Gateway, Home, Region};
    let regions = Regions(["eu", "us", "ap"].map(String::from).into());
    let [eu, us] = [1, 2].map(NodeId);
    let seen_by = |local_node| [1, 2, 4, 5, 7].map(|node| origin(&regions, NodeId(local_node), NodeId(node)));
    assert_eq!(seen_by(1), [Home, Home, Region(eu), Region(us), Region(eu)]);
    assert_eq!(seen_by(4), [Gateway(eu), Gateway(us), Home, Region(us), Home]);
    assert_eq!(origin(&Regions::default(), eu, us), Home);
}
