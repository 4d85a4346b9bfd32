//! Admin endpoints: membership changes, leadership transfer, snapshots, backups, disk format upgrades and fault
//! injection.
//!
//! Each handler returns once its operation has completed, so a script can safely run its next step.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use quorumscope_core::driver::ProposeError;
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::Role;
use quorumscope_core::types::NodeId;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;

use super::KvService;
use super::body::{self, LimitedBody, Response};
use super::extract::Admin;
use super::problem::Problem;
use super::service::Service;
use super::status::MemberLists;
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::admin::{AdminError, Administrator};
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_node::storage::disk::{Disk, DiskFaults};

/// Backups have their own timeout, because copying a large state can exceed the request timeout.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(300);

/// Maximum delay that fault injection may add to a disk sync.
const MAX_DISK_DELAY_MS: u64 = 60_000;

/// A node ID, such as `n1`.
#[derive(ToSchema)]
#[schema(as = Node, value_type = String, pattern = "^n[1-9][0-9]{0,8}$")]
pub struct NodeName(pub NodeId);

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
pub struct FormatRequest {
    #[schema(maximum = 255)]
    pub level: u8,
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
pub struct MembersResponse {
    #[serde(flatten)]
    pub members: MemberLists,
    /// Raft and Paxos: the log index of the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub index: Option<u64>,
    /// Byzantine protocols: the new epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, minimum = 1)]
    pub epoch: Option<u64>,
    /// Sharded clusters: the groups in which the change is still in progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub pending: Option<Vec<String>>,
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
pub struct FormatResponse {
    pub index: u64,
    pub level: u8,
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

fn node_ids(names: &[NodeName]) -> Vec<NodeId> {
    names.iter().map(|name| name.0).collect()
}

pub(super) async fn change_members(
    State(api): State<Arc<KvService>>,
    admin: Admin,
    body: LimitedBody,
) -> Result<Response, Problem> {
    let request = body.json(r#"{"add":["n4"],"remove":["n1"]}"#).await?;
    admin.audit("Members", api.change_members(request).await)
}

pub(super) async fn transfer(
    State(api): State<Arc<KvService>>,
    admin: Admin,
    body: LimitedBody,
) -> Result<Response, Problem> {
    let request = body.json(r#"{"to":"n2"}"#).await?;
    admin.audit("Transfer", api.transfer(request).await)
}

pub(super) async fn snapshot(State(api): State<Arc<KvService>>, admin: Admin) -> Result<Response, Problem> {
    admin.audit("Snapshot", api.take_snapshot().await)
}

pub(super) async fn backup(State(api): State<Arc<KvService>>, admin: Admin) -> Result<Response, Problem> {
    admin.audit("Backup", api.backup().await)
}

pub(super) async fn raise_format(
    State(api): State<Arc<KvService>>,
    admin: Admin,
    body: LimitedBody,
) -> Result<Response, Problem> {
    let request = body.json(r#"{"level":17}"#).await?;
    admin.audit("Format", api.raise_format(request).await)
}

pub(super) async fn set_faults<S: Service>(
    State(api): State<Arc<S>>,
    admin: Admin,
    body: LimitedBody,
) -> Result<Response, Problem> {
    let request = body.json(r#"{"cut":["n2"],"disk_delay_ms":0}"#).await?;
    let disks = api.disks().await?;
    admin.audit("Faults", inject_faults(&api.config, &api.peers, &disks, &request))
}

impl KvService {
    async fn change_members(&self, request: MembersRequest) -> Result<Response, Problem> {
        let change = MembershipChange {
            add: node_ids(&request.add),
            promote: node_ids(&request.promote),
            remove: node_ids(&request.remove),
            observe: node_ids(&request.observe),
            demote: node_ids(&request.demote),
            edge: Vec::new(),
        };
        if self.context.config.cluster.protocol.is_byzantine() {
            return self.change_voters(change, request.operator).await;
        }
        if request.operator.is_some() {
            let feature = "signed membership changes; omit `operator`";
            return Err(AdminError::Unsupported(self.context.config.cluster.protocol, feature).into());
        }

        let administrator = self.administrator();
        let index = self.with_timeout(administrator.begin_change(&change)).await??;
        let (index, members) = self.with_timeout(administrator.complete_change(&change, index)).await??;
        let members = MemberLists::from_membership(&members);
        Ok(body::json(&MembersResponse { members, index: Some(index.0), epoch: None, pending: None }))
    }

    async fn transfer(&self, TransferRequest { to: NodeName(to) }: TransferRequest) -> Result<Response, Problem> {
        let observation = self.with_timeout(self.administrator().transfer(to)).await??;
        Ok(body::json(&TransferResponse { leader: NodeName(to), term: observation.status.term.0 }))
    }

    async fn take_snapshot(&self) -> Result<Response, Problem> {
        // An older snapshot may have to complete first.
        let snapshot_timeout = self.timeout().saturating_mul(2);
        let result = tokio::time::timeout(snapshot_timeout, self.administrator().snapshot()).await;
        let observation = result.map_err(|_| ProposeError::TimedOut(None))??;
        Ok(body::json(&SnapshotResponse { index: observation.snapshot_index.0, bytes: observation.snapshot_bytes }))
    }

    /// Only one backup runs at a time, because each keeps a copy of the state in memory until it is downloaded.
    async fn backup(&self) -> Result<Response, Problem> {
        let busy = |_| Problem::busy("another backup is in progress; try again later");
        let permit = self.backups.clone().try_acquire_owned().map_err(busy)?;
        if self.context.config.cluster.protocol.is_byzantine() {
            let file = tokio::time::timeout(BACKUP_TIMEOUT, self.signed_backup()).await;
            let file = file.map_err(|_| ProposeError::TimedOut(None))??;
            return Ok(body::full(body::BYTES, body::guarded(file, permit)));
        }

        let snapshot = tokio::time::timeout(BACKUP_TIMEOUT, self.context.node.backup());
        let snapshot = snapshot.await.map_err(|_| ProposeError::TimedOut(None))??;
        let protocol = self.context.config.cluster.protocol;
        let encode = move || body::guarded(quorumscope_node::setup::backup::encode(protocol, &snapshot), permit);
        let bytes = tokio::task::spawn_blocking(encode).await.map_err(|_| Problem::stopped())?;
        Ok(body::full(body::BYTES, bytes))
    }

    async fn raise_format(&self, FormatRequest { level }: FormatRequest) -> Result<Response, Problem> {
        let observation = self.observe().await?;
        let config = &self.context.config;
        if !config.cluster.protocol.is_byzantine() && observation.status.role != Role::Leader {
            return Err(Problem::not_leader(observation.status.leader));
        }
        check_format(level, self.context.disk.usage().format, &observation.members, config, &self.context.peers)?;
        let executed = self.with_timeout(self.context.node.upgrade_format(level)).await??;
        Ok(body::json(&FormatResponse { index: executed.index.0, level }))
    }

    fn administrator(&self) -> Administrator<'_> {
        Administrator { replica: &self.context.node, protocol: self.context.config.cluster.protocol, leader: None }
    }
}

impl From<AdminError> for Problem {
    fn from(error: AdminError) -> Self {
        match error {
            AdminError::NotLeader(leader) => Self::not_leader(leader),
            AdminError::NotYet(detail) => Self::unavailable("not-yet", detail),
            AdminError::Rejected(detail) => Self::conflict("refused", detail),
            AdminError::Unsupported(..) => Self::conflict("unsupported", error.to_string()),
            AdminError::InvalidSignature => Self::forbidden(error.to_string()),
            AdminError::NotAVoter => ProposeError::NoVote.into(),
            AdminError::Unconfirmed => ProposeError::LeadershipLost.into(),
            AdminError::Stopped => Self::stopped(),
        }
    }
}

fn inject_faults(
    config: &NodeConfig,
    peers: &Peers,
    disks: &[Disk],
    request: &FaultsRequest,
) -> Result<Response, Problem> {
    if !config.server.allow_faults {
        return Err(Problem::forbidden(
            "fault injection is disabled on this node; set node.allow_faults on a test cluster",
        ));
    }
    let FaultsRequest { disk_delay_ms, disk_hangs, disk_full, .. } = *request;
    if disk_delay_ms > MAX_DISK_DELAY_MS {
        return Err(Problem::malformed(format!("disk_delay_ms must be at most {MAX_DISK_DELAY_MS}")));
    }

    let cut = node_ids(&request.cut);
    let delay = Duration::from_millis(disk_delay_ms);
    peers.set_cut(&cut);
    for disk in disks {
        disk.set_faults(DiskFaults { delay, hangs: disk_hangs, full: disk_full });
    }
    Ok(body::json(request))
}

/// Checks that the disk format can go from `current` to `level`: every member must be connected and support it.
pub fn check_format(
    level: u8,
    current_level: u8,
    members: &Membership,
    config: &NodeConfig,
    peers: &Peers,
) -> Result<(), Problem> {
    let reject = |detail: String| Err(Problem::conflict("refused", detail));
    if level < current_level {
        return reject(format!("the cluster uses format {current_level}, and the format cannot be downgraded"));
    }

    let peers = peers.list();
    for member in members.members() {
        let max_format = match peers.iter().find(|peer| peer.node == member && peer.connected) {
            _ if member == config.node.id => config.offered_format(),
            Some(peer) => peer.max_format.unwrap_or(current_level),
            None => return reject(format!("{member} is not connected; start it or remove it first")),
        };
        if max_format < level {
            return reject(format!("{member} supports formats up to {max_format}; upgrade it first"));
        }
    }
    Ok(())
}
