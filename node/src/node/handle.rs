//! The client interface of a running node.
//!
//! A [`Handle`] sends requests to the node's event loop and awaits the responses. Dropping a future stops waiting but
//! does not cancel the request. See `observed` for the node's status and metrics.

use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::entry::Proposal;
use quorumscope_core::executor::NodeReport;
use quorumscope_core::machine::kv::{CommandResult, KeyChange, Operation};
use quorumscope_core::machine::session::Owner;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::protocol::{OperatorResponse, ReadConsistency};
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RequestNumber, Term, TimeDelta};
use tokio::sync::{mpsc, oneshot, watch};

use crate::node::keys::{GetResponse, LocalRead};
use crate::node::observed::Observation;
use crate::node::propose::{ProposeError, ProposeResponse};

/// The key of reads that serve only as a barrier. Clients may not use keys that start with NUL.
pub(crate) const BARRIER_KEY: &str = "\0barrier";

/// A handle for sending requests to a node. Clones refer to the same node.
#[derive(Clone, Debug)]
pub struct Handle {
    pub(crate) control: mpsc::Sender<Control>,
    pub(crate) applied: watch::Receiver<LogIndex>,
}

/// A client session (Ongaro's thesis §6.3). The cluster applies each of its request numbers at most once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Session {
    /// The session's client ID.
    pub client: ClientId,
    /// The index of the log entry that opened the session.
    pub opened: LogIndex,
}

/// Identifies a request within a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionRequest {
    /// The session that the request belongs to.
    pub session: Session,
    /// The request number, starting at 2. A retry must use the same number.
    pub number: RequestNumber,
    /// The client has received all responses up to this number, so the cluster may discard them.
    pub acknowledged: RequestNumber,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecuteResponse {
    /// The index of the operation's log entry, or the applied index for a read that bypasses the log.
    pub index: LogIndex,
    /// The term or view at that index.
    pub term: Term,
    /// The value read by a get, or the previous value for a set or delete.
    pub value: Option<String>,
    /// The result of an [`Operation::Update`] or [`Operation::Read`]. Set instead of `value`.
    pub result: Option<CommandResult>,
}

/// A key change caused by an applied entry. Rejected writes and retries cause none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The entry's index.
    pub index: LogIndex,
    /// The entry's term or view.
    pub term: Term,
    /// The change to the key.
    pub change: KeyChange,
    /// The TTL requested by a set, if any.
    pub ttl: Option<TimeDelta>,
}

/// The effects of a contiguous range of applied entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commits {
    /// The effects in log order. One entry can have many, for example if several keys expire.
    pub effects: Vec<Commit>,
    /// The last index of the range. Pass it to the next call to continue.
    pub through: LogIndex,
}

/// The requested entries have been compacted out of the log or the change history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("these entries have been compacted; list the keys, and use /watch from the list's cursor")]
pub struct Compacted;

/// The channel for an operation's result.
pub(crate) type Caller<T> = oneshot::Sender<Result<T, ProposeError>>;

/// A request to the event loop.
#[derive(Debug)]
pub(crate) enum Control {
    Execute(Operation, Option<SessionRequest>, Caller<ExecuteResponse>),
    Read(String, ReadConsistency, Caller<ExecuteResponse>),
    OpenSession(Option<Owner>, Caller<Session>),
    CloseSession(Session, Caller<()>),
    Propose(Proposal, Caller<ProposeResponse>),
    RaiseFormat(u8, Caller<ProposeResponse>),
    Commits(LogIndex, oneshot::Sender<Result<Commits, Compacted>>),
    State(oneshot::Sender<Arc<Snapshot>>),
    Transfer(NodeId, oneshot::Sender<Option<OperatorResponse>>),
    Change(MembershipChange, oneshot::Sender<Option<OperatorResponse>>),
    Observe(oneshot::Sender<Observation>),
    Report(oneshot::Sender<NodeReport>),
    LocalRead(LocalRead),
    SetPaused(bool),
    Replica(super::replica::Request),
    Timeout,
    Snapshot,
    Stop,
}

impl Handle {
    /// Executes an operation through the log. If `session` is `None`, the node uses an internal session.
    ///
    /// # Errors
    /// Fails if the operation is rejected or its outcome is unknown. [`ProposeError::is_rejection`]
    /// distinguishes the two.
    pub async fn execute(
        &self,
        operation: Operation,
        session: Option<SessionRequest>,
    ) -> Result<ExecuteResponse, ProposeError> {
        self.request(|caller| Control::Execute(operation, session, caller)).await
    }

    /// Reads a key as lossy UTF-8. Use [`Self::get`] for the raw bytes and the revision.
    ///
    /// # Errors
    /// Fails if the node cannot currently serve a read at this consistency level.
    pub async fn read(&self, key: String, consistency: ReadConsistency) -> Result<ExecuteResponse, ProposeError> {
        let GetResponse { index, term, item } = self.get(key, consistency).await?;
        let value = item.map(|item| String::from_utf8_lossy(&item.value).into_owned());
        Ok(ExecuteResponse { index, term, value, result: None })
    }

    /// Opens a session, which can be used on any node of the cluster.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn open_session(&self) -> Result<Session, ProposeError> {
        self.request(|caller| Control::OpenSession(None, caller)).await
    }

    /// Opens a session owned by `owner`. Resolve the returned ID with [`Session::of`] for each request.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn open_session_for(&self, owner: Owner) -> Result<Session, ProposeError> {
        self.request(|caller| Control::OpenSession(Some(owner), caller)).await
    }

    /// Closes a session and frees its cached results.
    ///
    /// # Errors
    /// [`ProposeError::NoSession`] if the session is not open. Otherwise as for [`Self::execute`].
    pub async fn close_session(&self, session: Session) -> Result<(), ProposeError> {
        self.request(|caller| Control::CloseSession(session, caller)).await
    }

    /// Proposes raw bytes, for a program that manages its own sessions. Raft and Paxos only.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn propose(&self, proposal: Proposal, within: Duration) -> Result<ProposeResponse, ProposeError> {
        let pending = self.request(|caller| Control::Propose(proposal, caller));
        tokio::time::timeout(within, pending).await.map_err(|_| ProposeError::TimedOut)?
    }

    /// Waits for entries after `index` to be applied and returns up to about 1 MiB of their effects. Returns `None` if
    /// the node has stopped.
    pub async fn commits_after(&self, index: LogIndex) -> Option<Result<Commits, Compacted>> {
        self.applied.clone().wait_for(|applied| *applied > index).await.ok()?;
        self.call(|response| Control::Commits(index, response)).await
    }

    /// Returns a snapshot that contains every write acknowledged before the call. Raft and Paxos only.
    ///
    /// # Errors
    /// Fails if the node cannot currently serve a linearizable read, or if another backup is in progress.
    pub async fn backup(&self) -> Result<Arc<Snapshot>, ProposeError> {
        self.read(BARRIER_KEY.into(), ReadConsistency::Index).await?;
        self.call(Control::State).await.ok_or(ProposeError::Overloaded)
    }

    /// Upgrades the disk format of all nodes. The caller must check that every member supports `level`.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn upgrade_format(&self, level: u8) -> Result<ProposeResponse, ProposeError> {
        self.request(|caller| Control::RaiseFormat(level, caller)).await
    }

    /// Requests a leadership transfer. Returns `None` if the node is not running or its protocol
    /// does not support transfers.
    pub async fn transfer(&self, to: NodeId) -> Option<OperatorResponse> {
        self.call(|response| Control::Transfer(to, response)).await?
    }

    /// Requests a membership change. [`Observation::members`] reflects the change once it has committed. Returns `None`
    /// if the node is not running or its protocol does not support this request.
    pub async fn change_members(&self, change: MembershipChange) -> Option<OperatorResponse> {
        self.call(|response| Control::Change(change, response)).await?
    }

    /// Triggers a snapshot. Returns `false` if the node has stopped.
    pub async fn take_snapshot(&self) -> bool {
        self.control.send(Control::Snapshot).await.is_ok()
    }

    /// Pauses or resumes the node. Returns `false` if the node has stopped.
    pub async fn set_paused(&self, paused: bool) -> bool {
        self.control.send(Control::SetPaused(paused)).await.is_ok()
    }

    /// Fires the node's timer immediately. Returns `false` if the node has stopped.
    pub async fn fire_timer(&self) -> bool {
        self.control.send(Control::Timeout).await.is_ok()
    }

    /// Returns the node's status and counters, or `None` if the node has stopped.
    pub async fn observe(&self) -> Option<Observation> {
        self.call(Control::Observe).await
    }

    /// Returns a copy of the node's log and state, or `None` if the node has stopped.
    pub async fn report(&self) -> Option<NodeReport> {
        self.call(Control::Report).await
    }

    pub(super) async fn request<T>(&self, control: impl FnOnce(Caller<T>) -> Control) -> Result<T, ProposeError> {
        self.call(control).await.ok_or(ProposeError::Stopped)?
    }

    pub(super) async fn call<T>(&self, control: impl FnOnce(oneshot::Sender<T>) -> Control) -> Option<T> {
        let (ask, response) = oneshot::channel();
        self.control.send(control(ask)).await.ok()?;
        response.await.ok()
    }
}

impl Session {
    /// Whether [`Handle::open_session`] could have returned this session.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        crate::node::gateway::gateway_of(self.client).is_some()
    }
}
