//! Routes each request to the group that serves it.
//!
//! The handle retries a request that was rejected because the group had no leader or the range was moving. After an
//! unknown outcome, it retries only requests that are safe to repeat.

use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::LogIndex;
use quorumscope_federation::shard::{
    Command, GroupId, Mover, Query, RangeMove, Rules, ShardMap, ShardRequest, ShardResponse, Usage,
};
use quorumscope_federation::types::{decode, encode};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout_at};

use super::event_loop::{Control, GroupResponse, RequestKind};
use super::keys::Shared;
use crate::node::observed::ReplicaReading;
use crate::os::clock::Clock;

/// Delay before retrying a rejected request.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// Timeout for each of a mover's requests.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// A handle for sending requests to the event loop. Clones refer to the same loop.
#[derive(Clone, Debug)]
pub(crate) struct Handle {
    pub(super) control: mpsc::Sender<Control>,
    /// The global group's applied index on this node, and the shard map at that index.
    pub(crate) map: watch::Receiver<(LogIndex, ShardMap)>,
    pub(super) shared: Arc<Shared>,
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
    Unknown,
}

impl Handle {
    /// Sends a request to the group that `route` selects from the shard map, retrying until it responds or `deadline`.
    pub(crate) async fn request(
        &self,
        route: impl Fn(&ShardMap) -> GroupId,
        question: ShardRequest,
        deadline: Instant,
    ) -> Result<(GroupId, ShardResponse), RequestError> {
        let (kind, bytes, repeats) = match question {
            ShardRequest::Query(query) => (RequestKind::Read, encode(&query), true),
            ShardRequest::Command(command) => {
                // A move temporarily stores its range twice, so it counts as adding data.
                let moves = matches!(command, Command::Move(..) | Command::Expect(..) | Command::Install(..));
                let (is_set, repeats) = (command.adds_data() || moves, command.is_retryable());
                (if is_set { RequestKind::Set } else { RequestKind::Command }, encode(&command), repeats)
            }
        };
        let mut in_doubt = false;
        loop {
            let (group, (caller, response)) = (route(&self.map.borrow().1), oneshot::channel());
            let attempt = async {
                self.control
                    .send(Control::Request(group, kind, bytes.clone(), caller))
                    .await
                    .map_err(|_| RequestError::Stopped)?;
                decode_response(response.await.map_err(|_| RequestError::Unknown)?)
            };
            let failed = match timeout_at(deadline, attempt).await.unwrap_or(Err(RequestError::Unknown)) {
                // An earlier attempt may have been applied before the session or its result was discarded.
                Ok(ShardResponse::NoSession | ShardResponse::Outdated) if in_doubt => {
                    return Err(RequestError::Unknown);
                }
                Ok(response) => return Ok((group, response)),
                Err(RequestError::Unknown) if kind == RequestKind::Read => RequestError::NoLeader,
                Err(failed) => failed,
            };
            in_doubt |= failed == RequestError::Unknown;
            let may_pass = matches!(failed, RequestError::NoLeader | RequestError::Moving)
                || failed == RequestError::Unknown && repeats;
            // Leave time for the last attempt's response, or a definite rejection would become an unknown outcome.
            if !may_pass || Instant::now() + 10 * RETRY_DELAY >= deadline {
                return Err(if in_doubt { RequestError::Unknown } else { failed });
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Waits until [`Self::map`] reflects everything that the global group committed before the call.
    pub(crate) async fn catch_up(&self, deadline: Instant) -> Result<(), RequestError> {
        self.request(|_| GroupId::Global, ShardRequest::Query(Query::Map), deadline).await.map(drop)
    }

    /// Returns the status of each group on this node.
    pub(crate) async fn status(&self) -> Result<Vec<GroupStatus>, RequestError> {
        let (caller, response) = oneshot::channel();
        self.control.send(Control::Status(caller)).await.map_err(|_| RequestError::Stopped)?;
        response.await.map_err(|_| RequestError::Stopped)
    }

    pub(super) async fn drive(self, order: RangeMove) {
        tracing::info!(id = order.id.0, range = %order.range, from = order.from, to = order.to, "drives a move");
        let clock = Clock::since_epoch(0);
        let mut mover = Mover::new(order, Rules::default(), clock.now().mono);
        while let Some((_, group, question)) = mover.next_request(clock.now().mono) {
            match self.request(|_| group, question, Instant::now() + ATTEMPT_TIMEOUT).await {
                Ok((_, response)) => mover.on_response(clock.now().mono, response),
                Err(RequestError::Stopped) => return,
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
    }
}

fn decode_response(told: GroupResponse) -> Result<ShardResponse, RequestError> {
    let GroupResponse::Outcome(outcome) = told else { return Err(RequestError::DiskFull) };
    match outcome {
        Outcome::Applied { result, .. } | Outcome::Read { result, .. } => match decode(&result) {
            Some(ShardResponse::NotHere) => Err(RequestError::Moving),
            answer => answer.ok_or(RequestError::Unknown),
        },
        Outcome::NotLeader { .. } => Err(RequestError::NoLeader),
        // The API's size limits keep every entry below Raft's limit.
        Outcome::Overloaded | Outcome::TooLarge { .. } => Err(RequestError::Overloaded),
        Outcome::Unknown | Outcome::Accepted { .. } | Outcome::Replied(_) => Err(RequestError::Unknown),
    }
}
