//! Which region does a node belong to?
//!
//! Its number says so: the nodes take the regions in turn, and the first node of each region is its gateway. With three
//! regions, n1 is the gateway of the first, and n4, n7, n10, … are its nodes. A certificate names the number, so it
//! also proves the region.

use quorumscope_core::types::NodeId;
use serde::Deserialize;

use super::{Cluster, MAX_ZONE_BYTES, Member, Role};

/// The global groups survive a region from three on. Each write of a global agent goes to all regions.
const COUNTS: std::ops::RangeInclusive<usize> = 3..=9;

/// The names of the regions, in the order of their gateways. It is empty in a cluster without regions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Regions(pub Vec<String>);

impl Regions {
    /// The gateways, which are the voters of the global groups.
    pub fn gateways(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.0.len() as u32).map(NodeId)
    }

    /// The gateway of a node's region. A gateway is its own.
    #[must_use]
    pub fn gateway_of(&self, node: NodeId) -> Option<NodeId> {
        Some(NodeId(node.0.checked_sub(1)?.checked_rem(self.0.len() as u32)? + 1))
    }

    /// Whether a node is a gateway.
    #[must_use]
    pub fn is_gateway(&self, node: NodeId) -> bool {
        self.gateway_of(node) == Some(node)
    }

    /// The name of a node's region.
    #[must_use]
    pub fn name_of(&self, node: NodeId) -> Option<&str> {
        self.0.get(self.gateway_of(node)?.0 as usize - 1).map(String::as_str)
    }

    /// The gateway of the region with this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<NodeId> {
        self.gateways().find(|gateway| self.name_of(*gateway) == Some(name))
    }

    /// Whether two nodes belong to one federation: to the same region's, or to the global one.
    #[must_use]
    pub fn same_federation(&self, one: NodeId, other: NodeId) -> bool {
        match (self.is_gateway(one), self.is_gateway(other)) {
            (false, false) => self.gateway_of(one) == self.gateway_of(other),
            (one, other) => one == other,
        }
    }

    /// The names become parts of file names, and stand where nodes do.
    pub(crate) fn check(&self, is_federation: bool) -> Result<(), String> {
        let plain = |name: &String| {
            let letters = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
            let is_unique = self.0.iter().filter(|other| *other == name).count() == 1;
            letters && is_unique && (1..=MAX_ZONE_BYTES).contains(&name.len()) && name.parse::<NodeId>().is_err()
        };
        if self.0.is_empty() || is_federation && COUNTS.contains(&self.0.len()) && self.0.iter().all(plain) {
            return Ok(());
        }
        Err("a federation has 3 to 9 regions, whose names differ, consist of a-z, 0-9 and -, and are no node's; \
             write them like eu,us,ap"
            .into())
    }
}

impl Cluster {
    /// The same cluster, with the members of this node's federation in `members` and all others in `others`.
    pub(crate) fn seen_by(&self, node: NodeId) -> Self {
        let (members, others) = self.everyone().cloned().partition(|it| self.regions.same_federation(node, it.id));
        Self { members, others, ..self.clone() }
    }

    /// The same cluster, with the nodes of all federations in `members`.
    pub(crate) fn whole(&self) -> Self {
        Self { members: self.everyone().cloned().collect(), others: Vec::new(), ..self.clone() }
    }

    pub(crate) fn everyone(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().chain(&self.others)
    }

    /// The nodes that this node dials, and the node itself: its own federation, and the gateways.
    pub(crate) fn dialled(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().chain(self.others.iter().filter(|other| self.regions.is_gateway(other.id)))
    }

    /// The first voters of the region of this gateway.
    pub(crate) fn voters_behind(&self, gateway: NodeId) -> Vec<NodeId> {
        self.seen_by(NodeId(gateway.0 + self.regions.0.len() as u32)).with_role(Role::Voter)
    }
}
