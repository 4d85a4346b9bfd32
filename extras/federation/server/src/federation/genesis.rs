//! Derives a federation's genesis from the `[cluster]` section.

use quorumscope_federation::join::{Applicant, Genesis, Permissions};
use quorumscope_federation::types::{NodeKind, NodeProfile, Resources, Zone};

use quorumscope_node::setup::config::{Capacity, Cluster, InitialRole, Member};

/// Returns `None` unless the cluster is a federation. All members except joining ones are founders.
pub(super) fn from_config(cluster: &Cluster) -> Option<Genesis> {
    let capacity = cluster.agents?;
    let founders = cluster.members.iter().filter(|member| member.role != InitialRole::Joining);
    let mut founders: Vec<_> = founders.map(|member| applicant(member, capacity, Permissions::ALL)).collect();
    founders.sort_by_key(|founder| founder.node);
    Some(Genesis { nonce: cluster.id, founders, topology: None })
}

/// Derives a zone's ID by hashing its name, so that nodes agree without a list of all zones.
pub(crate) fn zone_id(name: &str) -> Zone {
    Zone(crc32c::crc32c(name.as_bytes()))
}

pub(crate) fn applicant(
    member: &Member,
    Capacity { cpu_milli, memory_mib }: Capacity,
    permissions: Permissions,
) -> Applicant {
    let kind = if member.role == InitialRole::Voter { NodeKind::Voter } else { NodeKind::Observer };
    let zone = zone_id(member.zone.as_deref().unwrap_or_default());
    let capacity = Resources { cpu_milli, memory_mib };
    let key = member.key.expect("a server's configuration lists each member's key");
    Applicant { node: member.id, key, profile: NodeProfile { zone, kind, capacity }, permissions }
}
