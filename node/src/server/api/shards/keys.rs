//! Key-value backend for sharded, global and local keys, and the sessions that they share.
//!
//! Keys, values, tokens and session headers work as on an unsharded node, except that a session may have only one
//! request in flight.

use hyper::http::request::Parts;
use quorumscope_core::machine::kv::{Changes, Cursor, List, Page, Update};
use quorumscope_core::machine::session::Owner;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::types::{ClientId, RequestNumber};
use quorumscope_federation::shard::{Answer, Command, GroupId, Session};

use super::{Api, Shards};
use crate::groups::shards::{Failed, Scope};
use crate::node::propose::ProposeError;
use crate::server::api::body::{self, Response};
use crate::server::api::keys::{Backend, Found, Place, Updated};
use crate::server::api::kv::{self, Named, SessionResponse};
use crate::server::api::problem::Problem;
use crate::setup::token::Capability;

impl Backend for Shards {
    type Scope = Scope;

    async fn update(
        api: &Api,
        scope: Scope,
        by: &Capability,
        head: &Parts,
        update: Update,
    ) -> Result<Updated, Problem> {
        match api.node.update(scope, update, api.request_of(by, head).await?, api.deadline()).await? {
            (group, Answer::Written(written)) => Ok(Updated { place: Place::Group(group), written, previous: None }),
            (_, Answer::NoSession) => Err(ProposeError::NoSession.into()),
            (_, Answer::Outdated) => Err(ProposeError::Forgotten.into()),
            (_, Answer::Reused) => Err(ProposeError::NumberReused.into()),
            _ => Err(Failed::Unknown.into()),
        }
    }

    async fn get(api: &Api, scope: Scope, key: String, how: ReadConsistency) -> Result<Found, Problem> {
        is_linearizable(how)?;
        let (group, item) = api.node.get(scope, key, api.deadline()).await?;
        Ok(Found { place: Place::Group(group), item })
    }

    /// Takes the cursor before reading the page, because the groups keep committing during the read.
    async fn list(api: &Api, scope: Scope, list: List, how: ReadConsistency) -> Result<(Page, Cursor), Problem> {
        is_linearizable(how)?;
        let deadline = api.deadline();
        let cursor = api.node.cursor(scope, deadline).await?;
        Ok((api.node.list(scope, list, deadline).await?, cursor))
    }

    async fn begin(api: &Api, scope: Scope, after: Option<Cursor>) -> Result<Cursor, Problem> {
        let Some(after) = after else { return Ok(api.node.cursor(scope, api.deadline()).await?) };
        api.node.check_cursor(scope, &after).await.ok_or_else(Problem::stopped)??;
        Ok(after)
    }

    async fn changes(api: &Api, scope: Scope, prefix: &str, after: &Cursor) -> Option<Changes> {
        api.node.changes(scope, prefix, after).await?.ok()
    }

    async fn is_led(api: &Api, scope: Scope) -> bool {
        let matters = |group| match group {
            GroupId::Shard(_) => matches!(scope, Scope::Sharded),
            GroupId::Global => matches!(scope, Scope::Global),
            GroupId::Local(_) => false,
        };
        let groups = api.node.status().await;
        groups.is_ok_and(|all| all.iter().all(|it| !matters(it.id) || it.reading.now.status.leader.is_some()))
    }
}

fn is_linearizable(how: ReadConsistency) -> Result<(), Problem> {
    match how {
        ReadConsistency::Index => Ok(()),
        ReadConsistency::Lease | ReadConsistency::Stale => {
            Err(Problem::malformed("all reads of a sharded cluster are linearizable"))
        }
    }
}

impl Api {
    pub(super) async fn open_session(&self, by: &Capability) -> Result<Response, Problem> {
        let random =
            crate::os::entropy::random_seed().map_err(|error| Problem::unavailable("stopped", error.to_string()))?;
        let Answer::Opened(opened) = self.decide(Command::Open).await? else { return Err(Failed::Unknown.into()) };
        let Session { nonce, .. } = Session::of(Owner::named(&by.subject), opened, random as u32);
        let name = kv::session_name(crate::node::handle::Session { client: ClientId(nonce), opened });
        Ok(body::json(&SessionResponse { session: name }))
    }

    pub(super) async fn close_session(&self, by: &Capability, name: &str) -> Result<Response, Problem> {
        self.node.close(self.session(by, kv::named(name)?).await?, self.deadline()).await?;
        Ok(body::json(&SessionResponse { session: name.into() }))
    }

    async fn request_of(&self, by: &Capability, head: &Parts) -> Result<Option<(Session, RequestNumber)>, Problem> {
        // A group caches only the last response, so each request implicitly acknowledges all earlier ones.
        let Some(request) = kv::request_of(head)? else { return Ok(None) };
        Ok(Some((self.session(by, Named(request.session)).await?, request.number)))
    }

    /// Validates a session ID. Groups evict their oldest sessions first, so forged IDs with a future log index could
    /// otherwise evict all real sessions.
    async fn session(&self, by: &Capability, Named(name): Named) -> Result<Session, Problem> {
        let session = Session { opened: name.opened, nonce: name.client.0 };
        let is_known = || session.opened <= self.node.map.borrow().0;
        if !is_known() {
            self.node.catch_up(self.deadline()).await?;
        }
        let is_own = session.belongs_to(Owner::named(&by.subject));
        if is_known() && is_own { Ok(session) } else { Err(ProposeError::NoSession.into()) }
    }
}
