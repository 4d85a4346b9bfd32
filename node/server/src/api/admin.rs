//! Admin endpoints: membership changes, leadership transfer, snapshots, backups, disk format upgrades and fault
//! injection.
//!
//! The event loop responds as soon as it starts an operation. These handlers then poll the node's status until the
//! operation completes, so a script can safely run its next step once the request returns.

use std::time::Duration;

use hyper::body::Incoming;
use quorumscope_core::driver::ProposeError;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::{ChangeRejection, OperatorResponse, Role, TransferRejection};
use quorumscope_core::types::NodeId;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;

use super::body::{self, Response};
use super::problem::Problem;
use super::route::Admin;
use super::status::MemberLists;
use super::{Api, auth, pipeline};
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::observed::Observation;
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_node::setup::token::{Capability, Operation};
use quorumscope_node::storage::disk::{Disk, DiskFaults};

/// Interval at which a handler polls for the completion of its operation.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Backups have their own timeout, because copying a large state can exceed the request timeout.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(300);

/// Maximum delay that fault injection may add to a disk sync.
const MAX_DISK_DELAY_MS: u64 = 60_000;

/// Example body for `PUT /faults`, shown in error messages.
pub(super) const FAULTS: &str = r#"{"cut":["n2"],"disk_delay_ms":0}"#;

/// A node ID, such as `n1`.
#[derive(ToSchema)]
#[schema(as = Node, value_type = String, pattern = "^n[1-9][0-9]{0,8}$")]
pub(super) struct NodeName(pub(super) NodeId);

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct MembersRequest {
    /// Nodes to add as learners.
    add: Vec<NodeName>,
    /// Learners to promote to voters.
    promote: Vec<NodeName>,
    remove: Vec<NodeName>,
    /// Nodes to add as observers.
    observe: Vec<NodeName>,
    /// Voters to demote to learners.
    demote: Vec<NodeName>,
    operator: Option<super::voters::OperatorSignature>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TransferRequest {
    to: NodeName,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct FormatRequest {
    #[schema(maximum = 255)]
    pub(super) level: u8,
}

#[derive(Default, Deserialize, Serialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct FaultsRequest {
    /// The node drops its messages to these peers.
    cut: Vec<NodeName>,
    #[schema(maximum = 60_000)]
    disk_delay_ms: u64,
    disk_hangs: bool,
    disk_full: bool,
}

#[derive(Serialize, ToSchema)]
pub(super) struct MembersResponse {
    #[serde(flatten)]
    pub(super) members: MemberLists,
    /// Raft and Paxos: the log index of the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) index: Option<u64>,
    /// Byzantine protocols: the new epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, minimum = 1)]
    pub(super) epoch: Option<u64>,
    /// Sharded clusters: the groups in which the change is still in progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) pending: Option<Vec<String>>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct TransferResponse {
    leader: NodeName,
    term: u64,
}

#[derive(Serialize, ToSchema)]
pub(super) struct SnapshotResponse {
    index: u64,
    bytes: u64,
}

#[derive(Serialize, ToSchema)]
pub(super) struct FormatResponse {
    pub(super) index: u64,
    pub(super) level: u8,
}

impl Serialize for NodeName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for NodeName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map(Self).map_err(serde::de::Error::custom)
    }
}

fn ids(named: &[NodeName]) -> Vec<NodeId> {
    named.iter().map(|named| named.0).collect()
}

impl Api {
    pub(super) async fn administer(&self, by: &Capability, route: Admin, body: Incoming) -> Result<Response, Problem> {
        auth::permit(by, Operation::Admin, "")?;
        let response = match route {
            Admin::Members => self.change(self.read_json(body, r#"{"add":["n4"],"remove":["n1"]}"#).await?).await,
            Admin::Transfer => self.transfer(self.read_json(body, r#"{"to":"n2"}"#).await?).await,
            Admin::Snapshot => self.snapshot().await,
            Admin::Backup => self.backup().await,
            Admin::Format => self.format(self.read_json(body, r#"{"level":11}"#).await?).await,
        };
        pipeline::audit(by, route, response)
    }

    async fn change(&self, requested: MembersRequest) -> Result<Response, Problem> {
        let change = MembershipChange {
            add: ids(&requested.add),
            promote: ids(&requested.promote),
            remove: ids(&requested.remove),
            observe: ids(&requested.observe),
            demote: ids(&requested.demote),
            edge: Vec::new(),
        };
        if self.context.config.cluster.protocol.is_byzantine() {
            return self.change_voters(change, requested.operator).await;
        }
        if requested.operator.is_some() {
            return Err(self.unsupported("signed membership changes; omit `operator`"));
        }
        let index = match self.with_timeout(self.context.node.change_members(change.clone())).await? {
            Some(OperatorResponse::ChangeAccepted { index, .. }) => index,
            Some(OperatorResponse::ChangeRejected(rejection)) => return Err(rejected(rejection)),
            _ => return Err(self.no_response("membership changes").await),
        };
        let now = self.until(|now| now.status.applied >= index && !now.members.is_joint()).await?;
        if !is_applied(&now.members, &change) {
            // Either another leader overwrote the entry, or a later membership change reverted it.
            return Err(ProposeError::LeadershipLost.into());
        }
        let members = MemberLists::of(&now.members);
        Ok(body::json(&MembersResponse { members, index: Some(index.0), epoch: None, pending: None }))
    }

    async fn transfer(&self, TransferRequest { to: NodeName(to) }: TransferRequest) -> Result<Response, Problem> {
        let rejection = match self.with_timeout(self.context.node.transfer(to)).await? {
            Some(OperatorResponse::TransferBegan { .. }) => None,
            Some(OperatorResponse::TransferRejected(rejection)) => Some(rejection),
            _ => return Err(self.no_response("leadership transfers").await),
        };
        match rejection {
            None | Some(TransferRejection::LeadsAlready) => {}
            Some(TransferRejection::NotLeader) => return Err(Problem::not_leader(self.observe().await?.status.leader)),
            Some(TransferRejection::NotAVoter) => {
                return Err(Problem::conflict("refused", format!("{to} is not a voter; choose a voter")));
            }
            Some(TransferRejection::UnderWay(other)) if other == to => {}
            Some(TransferRejection::UnderWay(other)) => {
                return Err(Problem::conflict(
                    "refused",
                    format!("a leadership transfer to {other} is in progress; try again later"),
                ));
            }
        }
        let now = self.until(|now| now.status.leader == Some(to)).await?;
        Ok(body::json(&TransferResponse { leader: NodeName(to), term: now.status.term.0 }))
    }

    async fn snapshot(&self) -> Result<Response, Problem> {
        self.require_crash_tolerant("on-demand snapshots; it takes snapshots at checkpoints")?;
        let mut now = self.observe().await?;
        let applied = now.status.applied;
        // Raft ignores the request while an older snapshot is in progress, so retry when that one completes.
        while now.snapshot_index < applied {
            if !self.with_timeout(self.context.node.take_snapshot()).await? {
                return Err(Problem::stopped());
            }
            let older = now.snapshot_index;
            now = self.until(|now| now.snapshot_index > older).await?;
        }
        Ok(body::json(&SnapshotResponse { index: now.snapshot_index.0, bytes: now.snapshot_bytes }))
    }

    /// Only one backup runs at a time, because each keeps a copy of the state in memory until it is downloaded.
    async fn backup(&self) -> Result<Response, Problem> {
        let busy = |_| Problem::busy("another backup is in progress; try again later");
        let permit = self.backups.clone().try_acquire_owned().map_err(busy)?;
        if self.context.config.cluster.protocol.is_byzantine() {
            let file = tokio::time::timeout(BACKUP_TIMEOUT, self.signed_backup()).await;
            let file = file.map_err(|_| ProposeError::TimedOut)??;
            return Ok(body::full(body::BYTES, body::guarded(file, permit)));
        }
        let snapshot = tokio::time::timeout(BACKUP_TIMEOUT, self.context.node.backup());
        let snapshot = snapshot.await.map_err(|_| ProposeError::TimedOut)??;
        let protocol = self.context.config.cluster.protocol;
        let encode = move || body::guarded(quorumscope_node::setup::backup::encode(protocol, &snapshot), permit);
        let bytes = tokio::task::spawn_blocking(encode).await.map_err(|_| Problem::stopped())?;
        Ok(body::full(body::BYTES, bytes))
    }

    async fn format(&self, FormatRequest { level }: FormatRequest) -> Result<Response, Problem> {
        let (now, config) = (self.observe().await?, &self.context.config);
        if !config.cluster.protocol.is_byzantine() && now.status.role != Role::Leader {
            return Err(Problem::not_leader(now.status.leader));
        }
        check_format(level, self.context.disk.usage().format, &now.members, config, &self.context.peers)?;
        let executed = self.with_timeout(self.context.node.upgrade_format(level)).await??;
        Ok(body::json(&FormatResponse { index: executed.index.0, level }))
    }

    async fn until(&self, done: impl Fn(&Observation) -> bool) -> Result<Observation, Problem> {
        self.with_timeout(async {
            loop {
                let now = self.context.node.observe().await.ok_or(ProposeError::Stopped)?;
                if done(&now) {
                    return Ok(now);
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
        .await?
    }

    fn require_crash_tolerant(&self, feature: &str) -> Result<(), Problem> {
        if self.context.config.cluster.protocol.is_byzantine() { Err(self.unsupported(feature)) } else { Ok(()) }
    }

    /// Builds the error for a request that got no response from the event loop: either the node has stopped, or the
    /// protocol does not support `feature`.
    async fn no_response(&self, feature: &str) -> Problem {
        match self.observe().await {
            Ok(now) if now.fatal.is_none() => self.unsupported(feature),
            _ => Problem::stopped(),
        }
    }

    fn unsupported(&self, feature: &str) -> Problem {
        Problem::conflict(
            "unsupported",
            format!("a {} node does not support {feature}", self.context.config.cluster.protocol),
        )
    }
}

pub(super) fn inject(
    config: &NodeConfig,
    peers: &Peers,
    disks: &[Disk],
    requested: &FaultsRequest,
) -> Result<Response, Problem> {
    if !config.node.allow_faults {
        return Err(Problem::forbidden(
            "fault injection is disabled on this node; set node.allow_faults on a test cluster",
        ));
    }
    let FaultsRequest { disk_delay_ms, disk_hangs, disk_full, .. } = *requested;
    if disk_delay_ms > MAX_DISK_DELAY_MS {
        return Err(Problem::malformed(format!("disk_delay_ms must be at most {MAX_DISK_DELAY_MS}")));
    }
    let (cut, delay) = (ids(&requested.cut), Duration::from_millis(disk_delay_ms));
    peers.set_cut(&cut);
    disks.iter().for_each(|disk| disk.set_faults(DiskFaults { delay, hangs: disk_hangs, full: disk_full }));
    Ok(body::json(requested))
}

fn rejected(rejection: ChangeRejection) -> Problem {
    match rejection {
        ChangeRejection::NotLeader { leader } => Problem::not_leader(leader),
        ChangeRejection::Pending { .. } => {
            Problem::unavailable("not-yet", "another membership change is in progress; try again")
        }
        ChangeRejection::NothingCommittedInTerm => {
            Problem::unavailable("not-yet", "the leader was just elected; try again")
        }
        ChangeRejection::NotCaughtUp(node) => Problem::unavailable(
            "not-yet",
            format!("{node} has not caught up; check that it is running, and try again"),
        ),
        ChangeRejection::Invalid(invalid) => Problem::conflict("refused", invalid.to_string()),
    }
}

fn is_applied(members: &Membership, change: &MembershipChange) -> bool {
    change.add.iter().all(|node| members.contains(*node))
        && change.promote.iter().all(|node| members.is_voter(*node))
        && change.remove.iter().all(|node| !members.contains(*node))
        && change.observe.iter().all(|node| members.is_observer(*node))
        && change.demote.iter().all(|node| !members.is_voter(*node))
}

/// Checks that the disk format can go from `current` to `level`: every member must be connected and support it.
pub(super) fn check_format(
    level: u8,
    current: u8,
    members: &Membership,
    config: &NodeConfig,
    peers: &Peers,
) -> Result<(), Problem> {
    let reject = |detail: String| Err(Problem::conflict("refused", detail));
    if level < current {
        return reject(format!("the cluster uses format {current}, and the format cannot be downgraded"));
    }
    let peers = peers.list();
    for member in members.members() {
        let offered = match peers.iter().find(|peer| peer.node == member && peer.connected) {
            _ if member == config.node.id => config.offered_format(),
            Some(peer) => peer.max_format.unwrap_or(current),
            None => return reject(format!("{member} is not connected; start it or remove it first")),
        };
        if offered < level {
            return reject(format!("{member} supports formats up to {offered}; upgrade it first"));
        }
    }
    Ok(())
}
