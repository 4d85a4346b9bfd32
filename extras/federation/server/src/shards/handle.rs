//! Routes each request to the group that serves it.
//!
//! The handle retries a request that was rejected because the group had no leader or the range was moving. After an
//! unknown outcome, it retries only requests that are safe to repeat.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::driver::{ProposeError, ProposeResponse};
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_federation::shard::{
    Command, Group, GroupId, Mover, Query, RangeMove, Rules, ShardMap, ShardRequest, ShardResponse, Usage,
};
use quorumscope_federation::types::{decode, encode};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, timeout_at};

use super::extension::Coordinator;
use super::{group_ids, wire_id};
use quorumscope_node::os::clock::Clock;
use quorumscope_node::runtime::groups::Groups;
use quorumscope_node::runtime::observed::ReplicaReading;
use quorumscope_node::runtime::{self, handle as replica};

/// Delay before retrying a rejected request.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// A request is retried only if more than this time remains before its deadline.
const MIN_ATTEMPT_TIME: Duration = RETRY_DELAY.saturating_mul(10);

/// Timeout for each of a mover's requests.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// A handle for sending requests to the event loop. Clones refer to the same loop.
#[derive(Clone, Debug)]
pub(crate) struct Handle {
    pub(super) node: NodeId,
    pub(super) shards: u16,
    /// The local replica of each group. A follower forwards commands to its leader.
    replicas: Arc<BTreeMap<runtime::GroupId, replica::Handle>>,
    /// The global group's applied index on this node, and the shard map at that index.
    pub(crate) map: watch::Receiver<(LogIndex, ShardMap)>,
    /// Signals that a group has applied entries.
    pub(super) applied: watch::Receiver<()>,
    /// Allows one pending `Command::Open` that no caller waits for.
    pub(crate) background_opens: Arc<Semaphore>,
}

/// The status of a group's local replica.
#[derive(Debug)]
pub(crate) struct GroupStatus {
    pub id: GroupId,
    pub usage: Usage,
    pub reading: ReplicaReading,
}

/// The reason that a request failed. The request had no effect, unless the reason is `Unknown`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestError {
    NoLeader,
    Moving,
    Overloaded,
    DiskFull,
    Stopped,
    /// A read got no response before its deadline.
    ReadTimedOut,
    Unknown,
}

impl Handle {
    pub(super) fn new(
        groups: &Groups,
        shards: u16,
        map: watch::Receiver<(LogIndex, ShardMap)>,
        applied: watch::Receiver<()>,
    ) -> Self {
        let replicas = groups.iter().filter_map(|group| Some((group.id(), groups.handle(group.id())?))).collect();
        let background_opens = Arc::new(Semaphore::new(1));
        Self { node: groups.node, shards, replicas: Arc::new(replicas), map, applied, background_opens }
    }

    /// Runs `work` on the event loop.
    pub(super) async fn on_event_loop<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Coordinator, &mut Groups) -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        self.replica(GroupId::Global)?.with_extension(work).await.ok_or(RequestError::Stopped)
    }

    /// Returns the global group's applied index on this node.
    pub(crate) fn global_applied_index(&self) -> LogIndex {
        let (applied_index, _) = *self.map.borrow();
        applied_index
    }

    fn replica(&self, id: GroupId) -> Result<&replica::Handle, RequestError> {
        self.replicas.get(&wire_id(id)).filter(|replica| replica.stop_reason().is_none()).ok_or(RequestError::Stopped)
    }

    /// Sends a request to the group that `route` selects from the shard map, retrying until it responds or `deadline`.
    pub(crate) async fn request(
        &self,
        route: impl Fn(&ShardMap) -> GroupId,
        request: ShardRequest,
        deadline: Instant,
    ) -> Result<(GroupId, ShardResponse), RequestError> {
        let is_read = matches!(request, ShardRequest::Query(_));
        let (bytes, adds_data, is_retryable) = match request {
            ShardRequest::Query(query) => (encode(&query), false, true),
            ShardRequest::Command(command) => {
                // A move temporarily stores its range twice, so it counts as adding data.
                let is_move = matches!(command, Command::Move(..) | Command::Expect(..) | Command::Install(..));
                (encode(&command), command.adds_data() || is_move, command.is_retryable())
            }
        };

        let mut may_have_applied = false;
        loop {
            let group = route(&self.map.borrow().1);
            let command = replica::Command { bytes: bytes.clone(), adds_data, timeout: deadline - Instant::now() };
            let attempt = async {
                let replica = self.replica(group)?;
                decode_response(if is_read { replica.query(command).await } else { replica.submit(command).await })
            };
            let timeout_error = if is_read { RequestError::ReadTimedOut } else { RequestError::Unknown };
            let error = match timeout_at(deadline, attempt).await.unwrap_or(Err(timeout_error)) {
                // An earlier attempt may have been applied before the session or its result was discarded.
                Ok(ShardResponse::NoSession | ShardResponse::Outdated) if may_have_applied => {
                    return Err(RequestError::Unknown);
                }
                Ok(response) => return Ok((group, response)),
                Err(RequestError::Unknown) if is_read => RequestError::NoLeader,
                Err(error) => error,
            };

            if error == RequestError::Unknown {
                may_have_applied = true;
            }
            let may_retry = match error {
                RequestError::NoLeader | RequestError::Moving => true,
                RequestError::Unknown => is_retryable,
                _ => false,
            };
            // Leave time for the last attempt's response, or a definite rejection would become an unknown outcome.
            if !may_retry || Instant::now() + MIN_ATTEMPT_TIME >= deadline {
                return Err(if may_have_applied { RequestError::Unknown } else { error });
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Waits until [`Self::map`] reflects everything that the global group committed before the call.
    pub(crate) async fn catch_up(&self, deadline: Instant) -> Result<(), RequestError> {
        self.request(|_| GroupId::Global, ShardRequest::Query(Query::Map), deadline).await?;
        self.on_event_loop(|coordinator, groups| coordinator.publish_map(groups)).await
    }

    /// Returns the status of each group on this node.
    pub(crate) async fn status(&self) -> Result<Vec<GroupStatus>, RequestError> {
        let ids = group_ids(self.node, self.shards);
        let group_status = |groups: &Groups, id: GroupId| {
            let usage = groups.get(wire_id(id))?.machine::<Group>()?.usage();
            Some(GroupStatus { id, usage, reading: groups.reading(wire_id(id), id.to_string())? })
        };
        self.on_event_loop(move |_, groups| ids.filter_map(|id| group_status(groups, id)).collect()).await
    }

    pub(super) async fn run_mover(self, range_move: RangeMove) {
        tracing::info!(id = range_move.id.0, range = %range_move.range, from = range_move.from, to = range_move.to, "coordinating a range move");
        let clock = Clock::since_epoch(0);
        let mut mover = Mover::new(range_move, Rules::default(), clock.now().mono);
        while let Some((_, group, request)) = mover.next_request(clock.now().mono) {
            match self.request(|_| group, request, Instant::now() + ATTEMPT_TIMEOUT).await {
                Ok((_, response)) => mover.on_response(clock.now().mono, response),
                Err(RequestError::Stopped) => return,
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
    }
}

fn decode_response(response: Result<ProposeResponse, ProposeError>) -> Result<ShardResponse, RequestError> {
    match response.map(|response| response.result.as_deref().and_then(decode)) {
        Ok(Some(ShardResponse::NotHere)) => Err(RequestError::Moving),
        Ok(response) => response.ok_or(RequestError::Unknown),
        Err(ProposeError::NotLeader { .. }) => Err(RequestError::NoLeader),
        Err(ProposeError::DiskFull) => Err(RequestError::DiskFull),
        // The API's size limits keep every entry below Raft's limit.
        Err(error) if error.is_rejection() => Err(RequestError::Overloaded),
        Err(_) => Err(RequestError::Unknown),
    }
}
