//! Implements the `Platform` trait, through which the federation process inspects the local node.

use std::sync::Arc;

use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::types::{NodeId, TimeDelta};
use quorumscope_federation::cluster::ClusterState;
use quorumscope_federation::data::DataGroup;
use quorumscope_federation::node::Group;
use quorumscope_federation::process::{Origin, Platform, Programs};

use super::programs::InstalledPrograms;
use super::{CLUSTER, DATA, PROGRAMS, Replica, regions};
use quorumscope_node::runtime::{GroupId, groups::Groups};
use quorumscope_node::setup::config::Regions;

/// The node's state outside its Raft groups.
pub(super) struct NodeContext {
    pub(super) id: NodeId,
    pub(super) regions: Regions,
    pub(super) installed: Arc<InstalledPrograms>,
}

/// The platform of a native process.
pub(super) struct NativePlatform<'a> {
    pub(super) groups: &'a Groups,
    pub(super) context: &'a NodeContext,
}

pub(super) fn runtime_group_id(group: Group) -> GroupId {
    GroupId(group as u32)
}

/// The state machine of a group's local replica.
pub(super) fn state_machine(groups: &Groups, id: GroupId) -> Option<&Replica> {
    groups.get(id)?.machine()
}

impl Platform for NativePlatform<'_> {
    fn raft(&self, group: Group) -> Option<&Raft> {
        Some(self.groups.get(runtime_group_id(group))?.protocol())
    }

    fn cluster(&self) -> Option<&ClusterState> {
        let Replica::Cluster(group, _) = state_machine(self.groups, CLUSTER)? else { return None };
        Some(group.state())
    }

    fn data(&self) -> Option<&DataGroup> {
        let Replica::Data(group) = state_machine(self.groups, DATA)? else { return None };
        Some(group)
    }

    fn programs(&self) -> Option<&Programs> {
        let Replica::Programs(group) = state_machine(self.groups, PROGRAMS)? else { return None };
        Some(group)
    }

    fn disk_wait(&self) -> TimeDelta {
        TimeDelta(self.groups.disk_wait().as_micros().try_into().unwrap_or(u64::MAX))
    }

    fn has_free_space(&self) -> bool {
        self.groups.has_space_for(DATA, 0)
    }

    fn is_linked(&self, node: NodeId) -> bool {
        self.groups.peers().is_linked(node)
    }

    fn links(&self) -> Vec<NodeId> {
        self.groups.peers().list().into_iter().filter(|peer| peer.connected).map(|peer| peer.node).collect()
    }

    fn origin(&self, node: NodeId) -> Origin {
        regions::origin(&self.context.regions, self.context.id, node)
    }

    fn can_run(&self, program: &str) -> bool {
        self.context.installed.has_program(program)
    }
}
