//! REST API of a node in a sharded cluster.
//!
//! Any node can serve any request. `routes` lists the operations, and `spec` describes them for the OpenAPI document.
//! `keys` handles sharded, global and local keys; this file handles the shard map.

mod admin;
mod keys;
mod routes;
mod spec;

use std::io;
use std::ops::Deref;

use quorumscope_federation::shard::{
    Command, GroupId, MapRejection, Range, RangeMove, ShardRequest, ShardResponse, Slot,
};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};
use utoipa::ToSchema;

use crate::shards::{GroupStatus, Handle, RequestError};
use quorumscope_core::driver::ProposeError;
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::metrics::{Metric, gauge};
use quorumscope_node::runtime::observed::{ReplicaReading, TraceSpan};
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_server::api::Limits;
use quorumscope_server::api::admin::NodeName;
use quorumscope_server::api::body::{self, Response};
use quorumscope_server::api::endpoint::Endpoint;
use quorumscope_server::api::problem::Problem;
use quorumscope_server::api::service::{self, ApiState, Service};

/// The file descriptors that each shard keeps open.
const FILES_PER_SHARD: u64 = 5;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SplitRequest {
    /// The first slot of the new range.
    #[schema(maximum = 65_535)]
    slot: u32,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Move)]
struct MoveRequest {
    /// Any slot of the range.
    #[schema(maximum = 65_535)]
    slot: u32,
    /// The target group.
    #[schema(pattern = "^g[1-9][0-9]?$", examples("g2"))]
    to: String,
}

#[derive(Serialize, ToSchema)]
struct ShardMap {
    index: u64,
    /// The number of range moves in progress.
    moves: usize,
    ranges: Vec<RangeInfo>,
    groups: Vec<GroupInfo>,
}

#[derive(Serialize, ToSchema)]
struct RangeInfo {
    #[schema(maximum = 65_535)]
    first: u32,
    #[schema(maximum = 65_535)]
    last: u32,
    group: String,
    #[schema(required)]
    moving_to: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct GroupInfo {
    name: String,
    #[schema(required)]
    leader: Option<NodeName>,
    keys: u64,
    bytes: u64,
    syncs: u64,
}

/// Service state of a sharded node.
pub(super) struct ShardService {
    state: ApiState,
    handle: Handle,
}

impl Deref for ShardService {
    type Target = ApiState;

    fn deref(&self) -> &ApiState {
        &self.state
    }
}

/// Serves the API until the future is dropped. The future completes only if the TLS certificate is unusable.
pub(crate) async fn serve(
    (listener, spans): (TcpListener, mpsc::Receiver<TraceSpan>),
    config: NodeConfig,
    peers: Peers,
    handle: Handle,
) -> io::Error {
    let store_files = FILES_PER_SHARD * u64::from(config.cluster.shards.unwrap_or(0));
    let state = ApiState::new(config.into(), peers, Limits::reserving_files(store_files));
    service::serve(ShardService { state, handle }, listener, Some(spans)).await
}

impl Service for ShardService {
    const CLUSTER_KIND: &str = "a sharded cluster";

    fn endpoints() -> Vec<Endpoint<Self>> {
        routes::endpoints()
    }

    fn document() -> &'static str {
        &spec::DOCUMENT
    }

    async fn readings(&self) -> Result<Vec<ReplicaReading>, Problem> {
        Ok(self.handle.status().await?.into_iter().map(|group| group.reading).collect())
    }

    async fn status_readings(&self) -> Result<Vec<ReplicaReading>, Problem> {
        self.merged_readings().await
    }

    async fn collect_metrics(&self) -> Result<Vec<Metric>, Problem> {
        self.metrics().await
    }
}

impl ShardService {
    fn deadline(&self) -> Instant {
        Instant::now() + self.timeout()
    }

    /// Commits a command in the global group.
    async fn commit(&self, command: Command) -> Result<ShardResponse, Problem> {
        let (_, response) =
            self.handle.request(|_| GroupId::Global, ShardRequest::Command(command), self.deadline()).await?;
        match response {
            ShardResponse::Rejected(rejection) => Err(map_problem(rejection)),
            response => Ok(response),
        }
    }

    async fn split(&self, SplitRequest { slot }: SplitRequest) -> Result<(), Problem> {
        self.commit(Command::Split(Slot(slot))).await?;
        Ok(self.handle.catch_up(self.deadline()).await.map_err(|_| RequestError::Unknown)?)
    }

    /// Moves a range and waits for the move to finish. Succeeds if the range is already on the target group, so the
    /// request is safe to retry.
    async fn move_range(&self, MoveRequest { slot, to }: MoveRequest) -> Result<(), Problem> {
        let slot = Slot(slot);
        // The map rejects group 0, so an invalid name gets the same error as an unknown group.
        let to = to.strip_prefix('g').and_then(|number| number.parse().ok()).unwrap_or(0);
        let request = ShardRequest::Command(Command::Move(slot, to));
        let (_, response) = self.handle.request(|_| GroupId::Global, request, self.deadline()).await?;
        let move_id = match response {
            ShardResponse::Ordered(id) => id,
            ShardResponse::Rejected(MapRejection::AlreadyThere) => {
                return Ok(self.handle.catch_up(self.deadline()).await?);
            }
            ShardResponse::Rejected(rejection) => return Err(map_problem(rejection)),
            _ => return Err(RequestError::Unknown.into()),
        };

        // The move has finished once this node has applied the entry that started it, and the map no longer lists it.
        let mut map_receiver = self.handle.map.clone();
        let move_finished = map_receiver.wait_for(|(applied, map)| {
            let is_listed = map.moves().iter().any(|range_move| range_move.id == move_id);
            applied.0 >= move_id.0 && !is_listed
        });
        let Ok(Ok(state)) = timeout_at(self.deadline(), move_finished).await else {
            return Err(RequestError::Unknown.into());
        };

        let (_, final_map) = &*state;
        if final_map.group_of(slot) != GroupId::Shard(to) {
            let detail = "the target rejected the range: it is out of space, or a group did not respond for 5 s";
            return Err(Problem::conflict("move-refused", detail));
        }
        Ok(())
    }

    #[rustfmt::skip]
    async fn metrics(&self) -> Result<Vec<Metric>, Problem> {
        let groups = self.handle.status().await?;
        let (_, map) = self.handle.map.borrow().clone();
        let mut readings = Vec::new();
        let mut metrics = Metric::from_rows(None, [
            ("consensus.shard.ranges", "", "Ranges in this node's map.", gauge(map.ranges().count() as u64)),
            ("consensus.shard.moves", "", "Range moves in progress.", gauge(map.moves().len() as u64)),
        ]);
        for GroupStatus { usage, reading, .. } in groups {
            metrics.extend(Metric::from_rows(reading.group.as_deref(), [
                ("consensus.shard.keys", "", "Keys in the group.", gauge(usage.keys)),
                ("consensus.shard.size", "By", "Size of the group's keys and values, as counted against \
                    its limit.", gauge(usage.bytes)),
            ]));
            readings.push(reading);
        }
        metrics.extend(self.metrics.meter.common_metrics(&self.peers, &readings));
        Ok(metrics)
    }

    /// Returns the shard map according to the local replicas, which may be stale.
    async fn show_map(&self) -> Result<Response, Problem> {
        let groups = self.handle.status().await?.into_iter().map(|group| GroupInfo {
            name: group.id.to_string(),
            leader: group.reading.observation.status.leader.map(NodeName),
            keys: group.usage.keys,
            bytes: group.usage.bytes,
            syncs: group.reading.disk.usage().syncs,
        });
        let (applied, map) = self.handle.map.borrow().clone();
        let describe_range = |(range, group): (Range, GroupId)| {
            let undecided_move =
                map.moves().iter().find(|range_move| range_move.range == range && range_move.verdict.is_none());
            let moving_to = undecided_move.map(|RangeMove { to, .. }| GroupId::Shard(*to).to_string());
            RangeInfo { first: range.start.0, last: range.end.0 - 1, group: group.to_string(), moving_to }
        };
        let ranges = map.ranges().map(describe_range).collect();
        Ok(body::json(&ShardMap { index: applied.0, moves: map.moves().len(), ranges, groups: groups.collect() }))
    }
}

fn map_problem(rejection: MapRejection) -> Problem {
    match rejection {
        MapRejection::NoSlot | MapRejection::NoGroup(_) => Problem::malformed(rejection.to_string()),
        MapRejection::Busy(_) => Problem::conflict("busy", rejection.to_string()),
        MapRejection::AlreadyThere | MapRejection::TooManyRanges => Problem::conflict("refused", rejection.to_string()),
    }
}

impl From<RequestError> for Problem {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::NoLeader => {
                Self::unavailable("no-leader", "this node cannot reach the group's leader; try again")
            }
            RequestError::Moving => Self::unavailable("moving", "the key's range is moving; try again"),
            RequestError::Overloaded => ProposeError::Overloaded.into(),
            RequestError::DiskFull => {
                Self::unavailable("disk-full", "a disk is nearly full; free up disk space or delete keys")
            }
            RequestError::Stopped => Self::stopped(),
            RequestError::ReadTimedOut => Self::read_timed_out(),
            RequestError::Unknown => ProposeError::TimedOut(None).into(),
        }
    }
}
