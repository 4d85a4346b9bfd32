//! Key-value backend for sharded, global and local keys, and the sessions that they share.
//!
//! Keys, values, tokens and session headers work as on an unsharded node, except that a session may have only one
//! request in flight.

use std::sync::Arc;

use hyper::http::request::Parts;
use quorumscope_core::driver::ProposeError;
use quorumscope_core::machine::kv::{ChangeBatch, Cursor, HistoryHold, ListRequest, Page, Update};
use quorumscope_core::machine::session::Owner;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber};
use quorumscope_federation::shard::{Command, GroupId, Session, ShardRequest, ShardResponse};

use super::ShardService;
use crate::shards::{RequestError, Scope};
use quorumscope_node::setup::token::Capability;
use quorumscope_server::api::body::{self, Response};
use quorumscope_server::api::keys::{Backend, GetOutcome, ServedAt, UpdateOutcome};
use quorumscope_server::api::kv::{self, SessionName, SessionResponse};
use quorumscope_server::api::one_off;
use quorumscope_server::api::problem::Problem;

impl Backend for ShardService {
    type Scope = Scope;

    async fn update(
        &self,
        scope: Scope,
        capability: &Capability,
        head: &Parts,
        update: Update,
    ) -> Result<UpdateOutcome, Problem> {
        let request = self.session_and_number(capability, head).await?;
        match self.handle.update(scope, update, request, self.deadline()).await? {
            (group, ShardResponse::Written(written)) => {
                Ok(UpdateOutcome { served_at: ServedAt::Group(group.to_string()), written, previous: None })
            }
            (_, ShardResponse::NoSession) => Err(ProposeError::NoSession.into()),
            (_, ShardResponse::Outdated) => Err(ProposeError::Forgotten.into()),
            (_, ShardResponse::Reused) => Err(ProposeError::NumberReused.into()),
            _ => Err(RequestError::Unknown.into()),
        }
    }

    async fn get(&self, scope: Scope, key: String, consistency: ReadConsistency) -> Result<GetOutcome, Problem> {
        require_linearizable(consistency)?;
        let (group, item) = self.handle.get(scope, key, self.deadline()).await?;
        Ok(GetOutcome { served_at: ServedAt::Group(group.to_string()), item })
    }

    async fn list(
        &self,
        scope: Scope,
        list: ListRequest,
        consistency: Option<ReadConsistency>,
    ) -> Result<(Page, Cursor), Problem> {
        let deadline = self.deadline();
        if let Some(consistency) = consistency {
            require_linearizable(consistency)?;
            self.handle.barrier(scope, deadline).await?;
        }
        Ok(self.handle.list(scope, list, deadline).await?)
    }

    async fn begin_watch(&self, scope: Scope, after: Option<Cursor>) -> Result<(Cursor, HistoryHold), Problem> {
        let Some(after) = after else { return Ok(self.handle.current_cursor(scope, self.deadline()).await?) };
        let hold = self.handle.check_cursor(scope, &after).await.ok_or_else(Problem::stopped)??;
        Ok((after, hold))
    }

    async fn changes(&self, scope: Scope, prefix: &str, after: &Cursor, hold: &mut HistoryHold) -> Option<ChangeBatch> {
        self.handle.changes(scope, prefix, after, hold).await?.ok()
    }

    async fn is_following(&self, scope: Scope) -> bool {
        self.handle.is_following(scope).await
    }
}

fn require_linearizable(consistency: ReadConsistency) -> Result<(), Problem> {
    match consistency {
        ReadConsistency::Index => Ok(()),
        ReadConsistency::Lease | ReadConsistency::Stale => {
            Err(Problem::malformed("all reads of a sharded cluster are linearizable"))
        }
    }
}

impl ShardService {
    pub(super) async fn open_session(&self, capability: &Capability, head: &Parts) -> Result<Response, Problem> {
        let random = quorumscope_node::os::entropy::random_seed()
            .map_err(|error| Problem::unavailable("stopped", error.to_string()))?;
        let opened = if one_off::lifetime_parameter(head)?.is_some() {
            self.open_without_waiting()
        } else if let ShardResponse::Opened(opened) = self.commit(Command::Open).await? {
            opened
        } else {
            return Err(RequestError::Unknown.into());
        };
        let Session { nonce, .. } = Session::for_owner(Owner::named(&capability.subject), opened, random as u32);
        let name = kv::session_name(quorumscope_node::runtime::handle::Session { client: ClientId(nonce), opened });
        Ok(body::json(&SessionResponse { session: name, time_ms: None }))
    }

    /// Returns the global group's applied index to use as a new session's `opened`. Any applied index is safe, because
    /// a group rejects a session that is older than one that it has evicted. The `Open` command that runs in the
    /// background only advances the index for later sessions.
    fn open_without_waiting(&self) -> LogIndex {
        let handle = self.handle.clone();
        let deadline = self.deadline();
        let open = ShardRequest::Command(Command::Open);
        if let Ok(permit) = Arc::clone(&handle.background_opens).try_acquire_owned() {
            tokio::spawn(async move {
                drop(handle.request(|_| GroupId::Global, open, deadline).await);
                drop(permit);
            });
        }
        self.handle.global_applied_index()
    }

    pub(super) async fn close_session(&self, capability: &Capability, name: &str) -> Result<Response, Problem> {
        let session = self.validate_session(capability, kv::parse_session(name)?).await?;
        self.handle.close_session(session, self.deadline()).await?;
        Ok(body::json(&SessionResponse { session: name.into(), time_ms: None }))
    }

    async fn session_and_number(
        &self,
        capability: &Capability,
        head: &Parts,
    ) -> Result<Option<(Session, RequestNumber)>, Problem> {
        // A group caches only the last response, so each request implicitly acknowledges all earlier ones.
        let Some(request) = kv::parse_session_headers(head)? else { return Ok(None) };
        let session = self.validate_session(capability, SessionName(request.session)).await?;
        Ok(Some((session, request.number)))
    }

    /// Validates a session ID. Groups evict their oldest sessions first, so forged IDs with a future log index could
    /// otherwise evict all real sessions.
    async fn validate_session(
        &self,
        capability: &Capability,
        SessionName(name): SessionName,
    ) -> Result<Session, Problem> {
        let session = Session { opened: name.opened, nonce: name.client.0 };
        let is_opening_applied = || session.opened <= self.handle.global_applied_index();
        if !is_opening_applied() {
            self.handle.catch_up(self.deadline()).await?;
        }
        let is_owned_by_caller = session.belongs_to(Owner::named(&capability.subject));
        if is_opening_applied() && is_owned_by_caller { Ok(session) } else { Err(ProposeError::NoSession.into()) }
    }
}
