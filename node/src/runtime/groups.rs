//! Opens a node with several Raft groups, and gives its [`Extension`] access to them.
//!
//! Each group has its own store, writer thread and state machine. The groups append to one [`SharedLog`], so that one
//! sync covers all of them.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::executor::StopReason;
use quorumscope_core::protocol::{Input, Outcome};
use quorumscope_core::protocols::raft::{self, Raft};
use quorumscope_core::types::{Incarnation, NodeId};

use super::observed::{Observation, ReplicaReading};
use super::packet::Packet;
use super::replica::ReplicaSettings;
use super::shared_log::SharedWriter;
use super::{Event, Extension, GroupId, NodeError, NodeSettings, Options, Replica, Replicas, RunningNode};
use super::{StartError, own_loss, repair, settings};
use crate::net::peers::{Inbox, LocalStore, Peers};
use crate::os::clock::Clock;
use crate::os::entropy::random_seed;
use crate::setup::config::ReplicaConfig;
use crate::storage::disk::{DiskSettings, OpenError, OpenedStore, SharedLog};
use crate::storage::store::StoreError;

/// Smaller than for a single store, because each store keeps a spare segment and a reserve.
const SEGMENT_BYTES: u64 = 16 << 20;

/// The Raft groups of one node.
pub type Groups = Replicas<Raft>;

/// The description of one group.
pub struct GroupSpec {
    /// The group's ID, identical on all nodes.
    pub id: GroupId,
    /// The group's store. See [`disk_settings`].
    pub disk: DiskSettings,
    /// The group's Raft configuration.
    pub raft: raft::Config,
    /// Whether only this node has the group, so that no peer can repair it.
    pub is_local: bool,
    /// The group's state machine and other parts.
    pub options: Options,
}

/// A node whose stores are open and locked, and that has not started yet.
pub struct OpenedGroups {
    /// The number of times that the first group's store has been opened.
    pub incarnation: Incarnation,
    /// The ID of the first group's store, which changes each time that it is formatted.
    pub store_id: u32,
    /// The argument for [`Peers::start`].
    pub store: LocalStore,
    log: SharedLog,
    groups: Vec<(GroupSpec, OpenedStore)>,
}

/// Settings for the store in subdirectory `name` of a node's data directory. The store opens only under this name.
#[must_use]
pub fn disk_settings(config: &ReplicaConfig, name: &str) -> DiskSettings {
    let mut settings = settings::disk(config);
    settings.dir.push(name);
    settings.identity.protocol = name.into();
    settings.segment_bytes = config.node.segment_bytes.unwrap_or(SEGMENT_BYTES);
    settings
}

/// Opens the stores of all groups. If a group's log is corrupt or has lost entries, waits until it has been repaired from a voter.
pub async fn open(config: &ReplicaConfig, groups: Vec<GroupSpec>) -> Result<OpenedGroups, NodeError> {
    for group in &groups {
        group.raft.validate().map_err(StartError::from)?;
    }

    let disks: Vec<_> = groups.iter().map(|group| group.disk.clone()).collect();
    let mark = own_loss::pending_repair(config)?;
    let mut opened = loop {
        let (position, damage) = match SharedLog::open(&disks) {
            Err(OpenError { group: Some(position), error: StoreError::Damaged(damage) }) => (position, damage),
            result => break result.map_err(|failure| failure.error)?,
        };
        let source = image_source(config, &groups[position], &disks, &damage.detail)?;
        let install = |image| SharedLog::repair(&disks, position, image);
        repair::from_peer(config, None, &damage.detail, source, install).await?;
    };

    if let Some(mark) = &mark {
        drop(opened);
        let damage = mark.to_string();
        for (position, group) in groups.iter().enumerate() {
            let Some(acknowledged) = mark.acknowledged_in(Some(group.id.0)) else { continue };
            let source = image_source(config, group, &disks, &damage)?;
            let install = |image| SharedLog::refill(&disks, position, acknowledged, image);
            repair::from_peer(config, None, &damage, source, install).await?;
        }
        opened = SharedLog::open(&disks).map_err(|failure| failure.error)?;
    }

    let (log, stores) = opened;
    let (incarnation, store_id) = match stores.first() {
        Some((store, image)) => (image.incarnation, store.id()),
        None => (Incarnation::default(), 0),
    };
    let store = own_loss::finish_opening(config, store_id, incarnation, mark)?;
    Ok(OpenedGroups { incarnation, store_id, store, log, groups: groups.into_iter().zip(stores).collect() })
}

/// The peers that can repair `group`. Fails if there are none.
fn image_source(
    config: &ReplicaConfig,
    group: &GroupSpec,
    disks: &[DiskSettings],
    damage: &str,
) -> Result<repair::ImageSource, StoreError> {
    let voters = other_voters(config.node.id, disks.to_vec())?;
    if voters.is_empty() || group.is_local {
        return Err(StoreError::Unusable(format!("{damage}, and no known peer has this group")));
    }
    Ok(repair::ImageSource { group: Some(group.id), trusted_peers: Some(voters) })
}

/// The other voters according to the first intact store. A federation does not trust its other members.
fn other_voters(local_node: NodeId, mut disks: Vec<DiskSettings>) -> Result<Vec<NodeId>, StoreError> {
    while !disks.is_empty() {
        match SharedLog::open(&disks) {
            Err(OpenError { group: Some(position), error: StoreError::Damaged(_) }) => drop(disks.remove(position)),
            Err(failure) => return Err(failure.error),
            Ok((_, stores)) => {
                let Some((_, image)) = stores.first() else { return Ok(Vec::new()) };
                let Some(members) = quorumscope_core::recovery::last_members(image) else { return Ok(Vec::new()) };
                return Ok(members.voters.into_iter().filter(|node| *node != local_node).collect());
            }
        }
    }
    Ok(Vec::new())
}

impl OpenedGroups {
    /// Recovers the replicas. They do nothing until [`Groups::run`].
    pub fn recover(self, config: &ReplicaConfig, transport: (Peers, Inbox)) -> Result<Groups, NodeError> {
        let node = config.node.id;
        let cluster = config.cluster.id;
        let clock = Clock::since_epoch(0);
        let mut groups = Groups::new(node, clock, Some(transport));
        groups.shared_log = Some(SharedWriter::start(self.log, Arc::clone(&groups.wakeup))?);
        for (GroupSpec { id, raft, options, .. }, (store, image)) in self.groups {
            let settings = NodeSettings { node, cluster, config: raft, relay: None, seed: random_seed()?, clock };
            groups.add(ReplicaSettings::raft(settings, Some(id)), (store, &image), options)?;
        }
        Ok(groups)
    }
}

impl Groups {
    /// Starts the event loop.
    #[must_use]
    pub fn run(self, extension: Box<dyn Extension<Raft>>) -> RunningNode {
        self.spawn(Some(extension))
    }

    /// Returns the local replica of a group.
    #[must_use]
    pub fn get(&self, id: GroupId) -> Option<&Replica<Raft>> {
        self.replicas.get(self.position(id)?)
    }

    /// Iterates over all local replicas.
    pub fn iter(&self) -> impl Iterator<Item = &Replica<Raft>> {
        self.replicas.iter()
    }

    /// The peer transport.
    #[must_use]
    pub fn peers(&self) -> &Peers {
        self.peers.as_ref().expect("`OpenedGroups::recover` supplies a transport")
    }

    /// Accepts packets for the replicas only from `nodes` from now on. Their clocks also determine log time.
    pub fn admit_only(&mut self, nodes: Vec<NodeId>) {
        self.admitted_nodes = Some(nodes);
    }

    /// Whether this node and a quorum of a group have the disk space for a command that adds `bytes`.
    #[must_use]
    pub fn has_space_for(&self, id: GroupId, bytes: usize) -> bool {
        let Some(replica) = self.get(id) else { return true };
        replica.query_driver(|driver, cx| driver.has_space(cx, &self.disk_pressure, bytes))
    }

    /// How long the oldest unfinished write of any group has waited.
    #[must_use]
    pub fn disk_wait(&self) -> Duration {
        let now = self.clock.now().mono;
        self.replicas.iter().map(|replica| replica.writer.oldest_wait(now)).max().unwrap_or_default()
    }

    /// Returns a replica's state for metrics and health checks, labelled `name`.
    #[must_use]
    pub fn reading(&self, id: GroupId, name: String) -> Option<ReplicaReading> {
        let replica = self.get(id)?;
        let observation = replica.observe(self.clock.now().mono, &self.disk_pressure);
        let observation = Observation { members: replica.protocol().membership().clone(), ..observation };
        Some(ReplicaReading { group: Some(name), observation, disk: replica.disk.clone() })
    }

    /// Submits proposals, reads, a membership change or a leadership transfer to the local replica of a group.
    /// Proposals and reads are answered with an [`Event::Response`]. A membership change may be rejected without
    /// notice, so repeat it until it takes effect.
    pub fn submit(&mut self, id: GroupId, input: Input<raft::Message>) {
        let Some(position) = self.position(id) else { return };
        let replica = &mut self.replicas[position];
        let now = replica.clock.now().mono;
        replica.has_input = true;
        match input {
            Input::Propose(proposals) => {
                for proposal in proposals {
                    let rejection = Event::Response(proposal.client, proposal.number, Outcome::Overloaded);
                    if replica.with_driver(now, |driver, cx| driver.propose_for_extension(cx, proposal)).is_err() {
                        self.events.push(rejection);
                    }
                }
            }
            Input::Read(reads) => {
                for read in reads {
                    replica.with_driver(now, |driver, cx| driver.read_for_extension(cx, read));
                }
            }
            Input::Reconfigure(change) => {
                if replica.check_availability(now, &change).is_ok() {
                    replica.executor.on_change_request(*change);
                }
            }
            Input::TransferLeadership { to } => _ = replica.transfer_leadership(to),
            _ => replica.halt(StopReason::Invariant("an extension submits only requests")),
        }
    }

    /// Sends a best-effort message to the extension on another node.
    pub fn send(&mut self, to: NodeId, message: Bytes) {
        if let Some(peers) = &self.peers {
            self.outbound.push(peers, to, Some(GroupId::FIRST), &Packet::<()>::Extension(message));
        }
    }

    /// Like [`Self::send`], for a small message that must not wait behind bulk data.
    pub fn send_urgent(&mut self, to: NodeId, message: Bytes) {
        if let Some(peers) = &self.peers {
            let lane = peers.urgent_lane(to);
            self.outbound.push_on(lane, peers, to, Some(GroupId::FIRST), &Packet::<()>::Extension(message));
        }
    }
}
