//! How does a `[cluster]` section describe a federation?

use quorumscope_federation::join::{Applicant, Genesis, Permissions};
use quorumscope_federation::types::{Kind, Profile, Resources, Zone};

use super::{Capacity, Cluster, Member, Role};

impl Cluster {
    /// `None` if the cluster runs no agents. All members but the joining ones are its founders.
    pub(crate) fn genesis(&self) -> Option<Genesis> {
        let (capacity, founders) = (self.agents?, self.members.iter().filter(|member| member.role != Role::Joining));
        let mut founders: Vec<_> = founders.map(|member| applicant(member, capacity, Permissions::ALL)).collect();
        founders.sort_by_key(|founder| founder.node);
        Some(Genesis { nonce: self.id, founders, topology: None })
    }
}

/// A zone's number comes from its name, so nodes agree on it without a list of all zones.
pub(crate) fn zone(name: &str) -> Zone {
    Zone(crc32c::crc32c(name.as_bytes()))
}

pub(crate) fn applicant(
    member: &Member,
    Capacity { cpu_milli, memory_mib }: Capacity,
    permissions: Permissions,
) -> Applicant {
    let kind = if member.role == Role::Voter { Kind::Voter } else { Kind::Observer };
    let (zone, capacity) = (zone(member.zone.as_deref().unwrap_or_default()), Resources { cpu_milli, memory_mib });
    Applicant { node: member.id, key: member.key, profile: Profile { zone, kind, capacity }, permissions }
}
