//! Maps nodes to regions.
//!
//! Node IDs are assigned to regions round-robin, and the first node of each region is its gateway. With three regions,
//! n1 is the gateway of the first region, whose other nodes are n4, n7, n10 and so on. A certificate contains the node
//! ID, so it also authenticates the region.

use quorumscope_core::types::NodeId;
use serde::Deserialize;

use super::{Cluster, InitialRole, MAX_ZONE_BYTES, Member};

/// The allowed number of regions. The global groups need three to survive the loss of one, and each write of a global
/// agent goes to all of them.
const ALLOWED_COUNTS: std::ops::RangeInclusive<usize> = 3..=9;

/// The region names, in the order of their gateways. Empty for a cluster without regions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Regions(pub Vec<String>);

impl Regions {
    /// The gateways, which are the voters of the global groups.
    pub fn gateways(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.0.len() as u32).map(NodeId)
    }

    /// The gateway of a node's region. For a gateway, this is the node itself.
    #[must_use]
    pub fn gateway_of(&self, node: NodeId) -> Option<NodeId> {
        let region_index = node.0.checked_sub(1)?.checked_rem(self.0.len() as u32)?;
        Some(NodeId(region_index + 1))
    }

    /// Whether a node is a gateway.
    #[must_use]
    pub fn is_gateway(&self, node: NodeId) -> bool {
        self.gateway_of(node) == Some(node)
    }

    /// The name of a node's region.
    #[must_use]
    pub fn name_of(&self, node: NodeId) -> Option<&str> {
        let gateway = self.gateway_of(node)?;
        self.0.get(gateway.0 as usize - 1).map(String::as_str)
    }

    /// The gateway of the region with this name.
    #[must_use]
    pub fn gateway_by_name(&self, name: &str) -> Option<NodeId> {
        self.gateways().find(|gateway| self.name_of(*gateway) == Some(name))
    }

    /// Whether two nodes belong to the same federation: either one region's or the global one.
    #[must_use]
    pub fn are_in_same_federation(&self, node: NodeId, other: NodeId) -> bool {
        match (self.is_gateway(node), self.is_gateway(other)) {
            (true, true) => true,
            (false, false) => self.gateway_of(node) == self.gateway_of(other),
            (true, false) | (false, true) => false,
        }
    }

    /// Validates the region names. They are used in file names and must not be confusable with node IDs.
    pub(crate) fn check(&self, is_federation: bool) -> Result<(), String> {
        if self.0.is_empty() {
            return Ok(());
        }
        if is_federation && ALLOWED_COUNTS.contains(&self.0.len()) && self.0.iter().all(|name| self.is_valid_name(name))
        {
            return Ok(());
        }
        Err("a federation needs 3 to 9 regions with unique names that consist of a-z, 0-9 and - and are not node \
            ids, such as eu,us,ap"
            .into())
    }

    fn is_valid_name(&self, name: &str) -> bool {
        let has_valid_characters =
            name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
        let has_valid_length = (1..=MAX_ZONE_BYTES).contains(&name.len());
        let is_unique = self.0.iter().filter(|other| other.as_str() == name).count() == 1;
        let is_node_id = name.parse::<NodeId>().is_ok();
        has_valid_characters && has_valid_length && is_unique && !is_node_id
    }
}

impl Cluster {
    /// Returns a copy with the members of `node`'s federation in `members` and the rest in `remote_members`.
    pub(crate) fn view_from(&self, node: NodeId) -> Self {
        let (members, remote_members) =
            self.all_members().cloned().partition(|member| self.regions.are_in_same_federation(node, member.id));
        Self { members, remote_members, ..self.clone() }
    }

    pub(crate) fn all_members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().chain(&self.remote_members)
    }

    /// The initial voters of this gateway's region.
    #[doc(hidden)]
    pub fn region_voters(&self, gateway: NodeId) -> Vec<NodeId> {
        let first_member = NodeId(gateway.0 + self.regions.0.len() as u32);
        self.view_from(first_member).with_role(InitialRole::Voter)
    }
}
