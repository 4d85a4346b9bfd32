//! The interface of a running node.
//!
//! A [`Handle`] sends requests to the node's event loop and waits for the answers. Dropping a future ends the wait. It
//! does not withdraw the request. Read `observed` next for what a node reports about itself.

use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::entry::Proposal;
use quorumscope_core::executor::Report;
pub use quorumscope_core::machine::kv::FORMAT_KEY;
use quorumscope_core::machine::kv::{Answer, Change, Operation};
use quorumscope_core::machine::session::Owner;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::protocol::{OperatorAnswer, ReadHow};
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RequestNumber, Span, Term};
use tokio::sync::{mpsc, oneshot, watch};

use crate::node::keys::{Found, Look, Numbering};
use crate::node::observed::Observed;
use crate::node::propose::{Placed, ProposeError};

/// Sends requests to a node. Clones share the node.
#[derive(Clone, Debug)]
pub struct Handle {
    pub(crate) control: mpsc::Sender<Control>,
    pub(crate) applied: watch::Receiver<LogIndex>,
    pub(crate) numbering: Arc<Numbering>,
}

/// A client session (Ongaro's thesis §6.3). The cluster applies each of its request numbers at most once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Session {
    /// The session's client.
    pub client: ClientId,
    /// The entry that opened the session.
    pub opened: LogIndex,
}

/// A request's place in a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InSession {
    /// The session.
    pub session: Session,
    /// The request's number, from 2. A retry repeats it.
    pub number: RequestNumber,
    /// The client has all answers up to this number. The cluster forgets them.
    pub acknowledged: RequestNumber,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Executed {
    /// The index of its entry. For a read beside the log: the applied index.
    pub index: LogIndex,
    /// The term or view at that index.
    pub term: Term,
    /// The value that a get found, or that a set or delete replaced.
    pub value: Option<String>,
    /// The answer to an [`Operation::Update`] or an [`Operation::Read`], in place of the value.
    pub answer: Option<Answer>,
}

/// An effect of an applied entry. A refused write and a retry have none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The entry's index.
    pub index: LogIndex,
    /// Its term or view.
    pub term: Term,
    /// The change of a key.
    pub change: Change,
    /// The time to live that a set asked for.
    pub ttl: Option<Span>,
}

/// A run of the applied log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commits {
    /// The run's effects, in order. One entry may let many keys expire.
    pub effects: Vec<Commit>,
    /// The run's last index. Continue after it.
    pub through: LogIndex,
}

/// The log or the history of changes no longer reaches back to the requested entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node no longer keeps these entries; list the keys, and use /watch from the list's cursor")]
pub struct Compacted;

/// The channel for an operation's result.
pub(crate) type Caller<T> = oneshot::Sender<Result<T, ProposeError>>;

/// A request to the event loop.
#[derive(Debug)]
pub(crate) enum Control {
    Execute(Operation, Option<InSession>, Caller<Executed>),
    Read(String, ReadHow, Caller<Executed>),
    OpenSession(Option<Owner>, Caller<Session>),
    CloseSession(Session, Caller<()>),
    Propose(Proposal, Caller<Placed>),
    Commits(LogIndex, oneshot::Sender<Result<Commits, Compacted>>),
    State(oneshot::Sender<Arc<Snapshot>>),
    Transfer(NodeId, oneshot::Sender<Option<OperatorAnswer>>),
    Change(MembershipChange, oneshot::Sender<Option<OperatorAnswer>>),
    Observe(oneshot::Sender<Observed>),
    Report(oneshot::Sender<Report>),
    Look(Look),
    SetPaused(bool),
    Replica(super::replica::Request),
    Timeout,
    Snapshot,
    Stop,
}

impl Handle {
    /// Executes an operation through the log. Without a session, the node uses one of its own.
    ///
    /// # Errors
    /// [`ProposeError::is_refusal`] tells whether the operation may still happen.
    pub async fn execute(&self, operation: Operation, session: Option<InSession>) -> Result<Executed, ProposeError> {
        self.request(|caller| Control::Execute(operation, session, caller)).await
    }

    /// Reads a key as text. [`Self::get`] returns its bytes and its revision.
    ///
    /// # Errors
    /// The node cannot read with this consistency now.
    pub async fn read(&self, key: String, how: ReadHow) -> Result<Executed, ProposeError> {
        let Found { index, term, item } = self.get(key, how).await?;
        let value = item.map(|item| String::from_utf8_lossy(&item.value).into_owned());
        Ok(Executed { index, term, value, answer: None })
    }

    /// Opens a session. Any node of the cluster accepts its requests.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn open_session(&self) -> Result<Session, ProposeError> {
        self.request(|caller| Control::OpenSession(None, caller)).await
    }

    /// Opens a session that belongs to `owner`, and returns its name. Each request must pass the name through
    /// [`Session::of`]. A cluster that still uses an older format opens a session without an owner.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn open_session_for(&self, owner: Owner) -> Result<Session, ProposeError> {
        let owner = Some(owner); // UPGRADE
        self.request(|caller| Control::OpenSession(owner, caller)).await
    }

    /// Ends a session, and frees its stored results.
    ///
    /// # Errors
    /// [`ProposeError::NoSession`] if it is not open. Else as for [`Self::execute`].
    pub async fn close_session(&self, session: Session) -> Result<(), ProposeError> {
        self.request(|caller| Control::CloseSession(session, caller)).await
    }

    /// Proposes raw bytes, for a program that manages its own sessions. Raft and Paxos only.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn propose(&self, proposal: Proposal, within: Duration) -> Result<Placed, ProposeError> {
        let asked = self.request(|asker| Control::Propose(proposal, asker));
        tokio::time::timeout(within, asked).await.map_err(|_| ProposeError::TimedOut)?
    }

    /// Waits for applied entries after `index` and returns up to about 1 MiB of them. `None`: the node has stopped.
    pub async fn commits_after(&self, index: LogIndex) -> Option<Result<Commits, Compacted>> {
        self.applied.clone().wait_for(|applied| *applied > index).await.ok()?;
        self.ask(|answer| Control::Commits(index, answer)).await
    }

    /// Returns a snapshot that holds every write acknowledged before the call. Raft and Paxos only.
    ///
    /// # Errors
    /// The node cannot make a linearizable read now.
    pub async fn backup(&self) -> Result<Arc<Snapshot>, ProposeError> {
        self.read(FORMAT_KEY.into(), ReadHow::Index).await?;
        self.ask(Control::State).await.ok_or(ProposeError::Overloaded)
    }

    /// Raises the disk format of all nodes. The caller has checked that every member can write it.
    ///
    /// # Errors
    /// As for [`Self::execute`].
    pub async fn raise_format(&self, level: u8) -> Result<Executed, ProposeError> {
        self.execute(Operation::Set { key: FORMAT_KEY.into(), value: level.to_string() }, None).await
    }

    /// Starts a leadership transfer, or says why not. `None`: the node does not run, or its protocol has no transfers.
    pub async fn transfer(&self, to: NodeId) -> Option<OperatorAnswer> {
        self.ask(|answer| Control::Transfer(to, answer)).await?
    }

    /// Starts a membership change, or says why not. [`Observed::members`] shows when it has committed. `None`: the node
    /// does not run, or its protocol takes no such request.
    pub async fn change_members(&self, change: MembershipChange) -> Option<OperatorAnswer> {
        self.ask(|answer| Control::Change(change, answer)).await?
    }

    /// Starts a snapshot. Returns false if the node does not run.
    pub async fn take_snapshot(&self) -> bool {
        self.control.send(Control::Snapshot).await.is_ok()
    }

    /// Pauses or resumes the node. Returns false if it does not run.
    pub async fn set_paused(&self, paused: bool) -> bool {
        self.control.send(Control::SetPaused(paused)).await.is_ok()
    }

    /// Fires the node's timer now. Returns false if it does not run.
    pub async fn fire_timer(&self) -> bool {
        self.control.send(Control::Timeout).await.is_ok()
    }

    /// The node's status and counters. `None`: it does not run.
    pub async fn observe(&self) -> Option<Observed> {
        self.ask(Control::Observe).await
    }

    /// A copy of the node's log and state. `None`: it does not run.
    pub async fn report(&self) -> Option<Report> {
        self.ask(Control::Report).await
    }

    pub(super) async fn request<T>(&self, control: impl FnOnce(Caller<T>) -> Control) -> Result<T, ProposeError> {
        self.ask(control).await.ok_or(ProposeError::Stopped)?
    }

    pub(super) async fn ask<T>(&self, control: impl FnOnce(oneshot::Sender<T>) -> Control) -> Option<T> {
        let (ask, answer) = oneshot::channel();
        self.control.send(control(ask)).await.ok()?;
        answer.await.ok()
    }
}

impl Session {
    /// Whether [`Handle::open_session`] can have returned this session.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        crate::node::gateway::home(self.client).is_some()
    }
}
