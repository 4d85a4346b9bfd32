//! The byte-level client interface of a replica.
//!
//! A [`Handle`] sends requests to the node's event loop and awaits the responses. If its future is dropped, a
//! request may or may not take effect. See `observed` for the node's status and metrics.

use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

pub use quorumscope_core::driver::{Command, CommandResponse, DEFAULT_TIMEOUT, Session, SessionRequest};
use quorumscope_core::driver::{ProposeError, ProposeResponse, Request, Response};
use quorumscope_core::entry::Proposal;
use quorumscope_core::executor;
use quorumscope_core::log::Log;
use quorumscope_core::machine::session::{OneOff, Owner};
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::protocol::{ChangeRejection, OperatorResponse, ReadConsistency};
use quorumscope_core::record::{NodeStatus, Stage};
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{LogIndex, NodeId};
use tokio::sync::{mpsc, oneshot, watch};

use super::callers::Caller;
use super::error::Fatal;
use super::event_loop::LoopRequest;
use super::groups::Groups;
use super::machine::PendingBackup;
use super::observed::Observation;
use super::operator::{OperatorReport, OperatorRequest};
use super::{Machine, StateCopy, StopReason};

/// How often a membership change checks that the voters have caught up, and the interval between two checks. Together
/// they cover several heartbeats or progress reports.
const AVAILABILITY_CHECKS: u32 = 75;
const AVAILABILITY_INTERVAL: Duration = Duration::from_millis(20);

/// How long the error of a write waits for a busy event loop to name its stage.
const STAGE_TIMEOUT: Duration = Duration::from_millis(100);

/// A handle for sending requests to one replica. Clones refer to the same replica.
#[derive(Clone)]
pub struct Handle {
    pub(super) requests: mpsc::Sender<LoopRequest>,
    /// The replica's position in the event loop.
    pub(super) position: usize,
    /// The replica's applied index.
    pub applied: watch::Receiver<LogIndex>,
    pub(super) fatal: watch::Receiver<Option<Fatal>>,
}

/// A read-only view of a replica between two steps.
pub struct ReplicaView<'a> {
    /// The state machine.
    pub machine: &'a Machine,
    /// The log, including entries that are not yet durable.
    pub log: &'a Log,
    /// The index of the last applied entry.
    pub applied: LogIndex,
    /// Computes the replica's status.
    pub status: &'a dyn Fn() -> NodeStatus,
}

/// A request to a replica.
pub(super) enum Control {
    Request(Request, Caller),
    /// Requests that must reach the driver in one turn.
    Requests(Vec<(Request, Caller)>),
    CheckChange(MembershipChange, oneshot::Sender<Result<(), NodeId>>),
    Backup(oneshot::Sender<PendingBackup>),
    /// A request for this peer's replica, or else for the local one.
    Operate(Option<NodeId>, OperatorRequest, oneshot::Sender<OperatorReport>),
    ChangeMembers(MembershipChange, oneshot::Sender<Option<OperatorResponse>>),
    Observe(oneshot::Sender<Observation>),
    OldestStage(oneshot::Sender<Option<Stage>>),
    LocalRead(Box<dyn FnOnce(&ReplicaView<'_>) + Send>),
    SetPaused(bool),
    Halt(executor::StopReason),
    Byzantine(super::byzantine::Request),
    FireTimer,
    TakeSnapshot,
}

impl Handle {
    /// Executes a command through the log. If `session` is `None`, the node uses an internal session.
    ///
    /// # Errors
    /// Fails if the command is rejected or its outcome is unknown. [`ProposeError::is_rejection`] distinguishes the
    /// two.
    pub async fn execute(
        &self,
        command: Command,
        session: Option<SessionRequest>,
    ) -> Result<CommandResponse, ProposeError> {
        self.request(Request::Execute(command, session)).await.and_then(into_command_response)
    }

    /// Executes a command through the log, at most once among all calls with this `write` on any node.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn execute_one_off(&self, command: Command, write: OneOff) -> Result<CommandResponse, ProposeError> {
        self.request(Request::ExecuteOneOff(command, write)).await.and_then(into_command_response)
    }

    /// Evaluates a query. Byzantine protocols send all reads through the log, except stale reads.
    ///
    /// # Errors
    /// Fails if the node cannot currently serve a read at this consistency level.
    pub async fn read(&self, query: Command, consistency: ReadConsistency) -> Result<CommandResponse, ProposeError> {
        self.request(Request::Read(query, consistency)).await.and_then(into_command_response)
    }

    /// Opens a session, which can be used on any node of the cluster.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn open_session(&self) -> Result<Session, ProposeError> {
        self.request(Request::OpenSession(None)).await.and_then(into_session)
    }

    /// Opens a session owned by `owner`. Resolve the returned ID with [`Session::for_owner`] for each request.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn open_session_for(&self, owner: Owner) -> Result<Session, ProposeError> {
        self.request(Request::OpenSession(Some(owner))).await.and_then(into_session)
    }

    /// Closes a session and frees its cached results.
    ///
    /// # Errors
    /// [`ProposeError::NoSession`] if the session is not open. Otherwise as for [`Self::execute`].
    pub async fn close_session(&self, session: Session) -> Result<(), ProposeError> {
        self.request(Request::CloseSession(session)).await.map(drop)
    }

    /// Proposes an entry under the caller's own client ID and request number. Raft and Paxos only.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn propose(&self, proposal: Proposal, timeout: Duration) -> Result<ProposeResponse, ProposeError> {
        let pending = self.request(Request::Propose(proposal));
        let result = tokio::time::timeout(timeout, pending).await.map_err(|_| ProposeError::TimedOut(None))?;
        result.and_then(into_propose_response)
    }

    /// Proposes a command once, for a state machine that has no session layer.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn submit(&self, command: Command) -> Result<ProposeResponse, ProposeError> {
        self.request(Request::Submit(command)).await.and_then(into_propose_response)
    }

    /// Like [`Self::submit`] for each command. They reach the protocol in one turn, so they share a signature.
    pub async fn submit_all(&self, commands: Vec<Command>) -> Vec<Result<ProposeResponse, ProposeError>> {
        let (callers, responses): (Vec<_>, Vec<_>) = commands.iter().map(|_| oneshot::channel()).unzip();
        let requests = commands.into_iter().map(Request::Submit).zip(callers).collect();
        self.send(Control::Requests(requests)).await;

        let mut results = Vec::with_capacity(responses.len());
        for response in responses {
            let result = response.await.unwrap_or(Err(ProposeError::Stopped));
            results.push(result.and_then(into_propose_response));
        }
        results
    }

    /// Evaluates a linearizable query on the local replica of a state machine that has no session layer.
    ///
    /// # Errors
    /// As for [`Self::read`].
    pub async fn query(&self, query: Command) -> Result<ProposeResponse, ProposeError> {
        self.request(Request::Query(query)).await.and_then(into_propose_response)
    }

    /// Runs `read` on the event loop. Returns `None` if the node has stopped.
    pub async fn local_read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&ReplicaView<'_>) -> T + Send + 'static,
    ) -> Option<T> {
        let (response, result) = oneshot::channel();
        self.send(Control::LocalRead(Box::new(move |view| drop(response.send(read(view)))))).await;
        result.await.ok()
    }

    /// Runs `call` on the event loop of a node whose extension has type `X`. Returns `None` if the node has stopped or
    /// failed.
    pub async fn with_extension<X: Any, T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut X, &mut Groups) -> T + Send + 'static,
    ) -> Option<T> {
        let (response, result) = oneshot::channel();
        let call = move |extension: &mut dyn Any, groups: &mut dyn Any| {
            if let Some(extension) = extension.downcast_mut()
                && let Some(groups) = groups.downcast_mut()
            {
                drop(response.send(call(extension, groups)));
            }
        };
        self.requests.send(LoopRequest::Extension(Box::new(call))).await.ok()?;
        result.await.ok()
    }

    /// Returns a snapshot that contains every write acknowledged before the call. Raft and Paxos only.
    ///
    /// # Errors
    /// Fails if the node cannot currently serve a linearizable read, or if another backup is in progress.
    pub async fn backup(&self) -> Result<Arc<Snapshot>, ProposeError> {
        self.read(Command::barrier(), ReadConsistency::Index).await?;
        let backup = self.begin_backup().await.ok_or(ProposeError::Overloaded)?;
        let snapshot = backup.write(StateCopy::build_snapshot).await.ok().flatten();
        snapshot.map(Arc::new).ok_or(ProposeError::Stopped)
    }

    /// Captures the applied state. Returns `None` if the node has stopped, is writing another backup, or is installing
    /// a snapshot.
    pub(crate) async fn begin_backup(&self) -> Option<PendingBackup> {
        self.call(Control::Backup).await
    }

    /// Upgrades the disk format of all nodes. The caller must check that every member supports `level`.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn upgrade_format(&self, level: u8) -> Result<ProposeResponse, ProposeError> {
        self.request(Request::RaiseFormat(level)).await.and_then(into_propose_response)
    }

    /// Requests a leadership transfer. Returns `None` if the node is not running or its protocol does not support
    /// transfers.
    pub async fn transfer(&self, to: NodeId) -> Option<OperatorResponse> {
        self.send_operator_request(None, OperatorRequest::Transfer(to)).await?.response
    }

    /// Requests a membership change. [`Observation::members`] reflects the change once it has committed. Returns `None`
    /// if the node is not running or its protocol does not support this request.
    pub async fn change_members(&self, change: MembershipChange) -> Option<OperatorResponse> {
        if let Some(voter) = self.unavailable_voter(&change).await {
            return Some(OperatorResponse::ChangeRejected(ChangeRejection::NotCaughtUp(voter)));
        }
        self.call(|response| Control::ChangeMembers(change, response)).await?
    }

    /// Triggers a snapshot. Returns `false` if the node has stopped.
    pub async fn take_snapshot(&self) -> bool {
        self.send(Control::TakeSnapshot).await
    }

    /// Pauses or resumes the node. Returns `false` if the node has stopped.
    pub async fn set_paused(&self, paused: bool) -> bool {
        self.send(Control::SetPaused(paused)).await
    }

    /// Stops the node with a fatal error.
    pub async fn halt(&self, reason: executor::StopReason) {
        self.send(Control::Halt(reason)).await;
    }

    /// Fires the node's timer immediately. Returns `false` if the node has stopped.
    pub async fn fire_timer(&self) -> bool {
        self.send(Control::FireTimer).await
    }

    /// Returns the node's status and counters, or `None` if the node has stopped.
    pub async fn observe(&self) -> Option<Observation> {
        self.call(Control::Observe).await
    }

    /// Waits for a write for at most `timeout`, which must be the same for all writes to this replica.
    ///
    /// # Errors
    /// [`ProposeError::TimedOut`] with what the write was waiting for, or the write's own error.
    pub async fn limit_write<T>(
        &self,
        timeout: Duration,
        write: impl Future<Output = Result<T, ProposeError>>,
    ) -> Result<T, ProposeError> {
        let mut write = std::pin::pin!(write);
        if let Ok(result) = tokio::time::timeout(timeout, &mut write).await {
            return result;
        }
        // The write has not been dropped, so it is the oldest that still has a caller.
        let stage = tokio::time::timeout(STAGE_TIMEOUT, self.call(Control::OldestStage)).await;
        Err(ProposeError::TimedOut(stage.ok().flatten().flatten()))
    }

    /// Waits for a fatal error or the end of the event loop. The node rejects requests from then on.
    pub async fn failure(&self) -> StopReason {
        drop(self.fatal.clone().wait_for(Option::is_some).await);
        self.stop_reason().unwrap_or(StopReason::Shutdown)
    }

    /// Like [`Self::failure`], as a message that names the failed group of a node with several.
    pub async fn failure_message(&self) -> String {
        let reason = self.failure().await;
        match self.fatal.borrow().as_ref().and_then(|fatal| fatal.group) {
            Some(group) => format!("group {}: {reason}", group.0),
            None => reason.to_string(),
        }
    }

    /// Why the node no longer accepts requests, or `None` if it is running.
    #[must_use]
    pub fn stop_reason(&self) -> Option<StopReason> {
        if let Some(fatal) = &*self.fatal.borrow() {
            return Some(fatal.reason.clone());
        }
        if self.requests.is_closed() { Some(StopReason::Shutdown) } else { None }
    }

    async fn send(&self, control: Control) -> bool {
        self.requests.send(LoopRequest::Replica(self.position, control)).await.is_ok()
    }

    async fn request(&self, request: Request) -> Result<Response, ProposeError> {
        self.call(|caller| Control::Request(request, caller)).await.ok_or(ProposeError::Stopped)?
    }

    /// Waits briefly until enough voters have caught up for the cluster to work after `change`. Otherwise returns one
    /// that has not. A node that has stopped returns none.
    pub(super) async fn unavailable_voter(&self, change: &MembershipChange) -> Option<NodeId> {
        let mut voter = None;
        for _ in 0..AVAILABILITY_CHECKS {
            match self.call(|response| Control::CheckChange(change.clone(), response)).await? {
                Ok(()) => return None,
                Err(unavailable) => voter = Some(unavailable),
            }
            tokio::time::sleep(AVAILABILITY_INTERVAL).await;
        }
        voter
    }

    pub(super) async fn call<T>(&self, control: impl FnOnce(oneshot::Sender<T>) -> Control) -> Option<T> {
        let (caller, response) = oneshot::channel();
        // If the event loop has ended, the request is dropped, which closes the channel.
        self.send(control(caller)).await;
        response.await.ok()
    }
}

// The driver answers each kind of request with one kind of response. Any other would leave the outcome unknown.

fn into_command_response(response: Response) -> Result<CommandResponse, ProposeError> {
    if let Response::Command(response) = response { Ok(response) } else { Err(ProposeError::Stopped) }
}

fn into_propose_response(response: Response) -> Result<ProposeResponse, ProposeError> {
    if let Response::Proposal(response) = response { Ok(response) } else { Err(ProposeError::Stopped) }
}

fn into_session(response: Response) -> Result<Session, ProposeError> {
    if let Response::Opened(session) = response { Ok(session) } else { Err(ProposeError::Stopped) }
}

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").field("applied", &*self.applied.borrow()).finish_non_exhaustive()
    }
}
