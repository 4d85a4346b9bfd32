//! Sharded, global and local keys, and the sessions that they share.
//!
//! Keys, values, tokens and session headers are those of an ordinary node. A session has one open request at a time.

use hyper::http::request::Parts;
use quorumscope_core::machine::kv::{Changes, Cursor, List, Page, Update};
use quorumscope_core::machine::session::Owner;
use quorumscope_core::protocol::ReadHow;
use quorumscope_core::types::{ClientId, RequestNumber};
use quorumscope_federation::shard::{Answer, Command, GroupId, Session};
use serde_json::json;

use super::{Api, Shards};
use crate::groups::shards::{Failed, Scope};
use crate::node::propose::ProposeError;
use crate::server::api::body::{self, Response};
use crate::server::api::keys::{Backend, Found, Place, Updated};
use crate::server::api::kv::{self, Named};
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

    async fn get(api: &Api, scope: Scope, key: String, how: ReadHow) -> Result<Found, Problem> {
        is_linearizable(how)?;
        let (group, item) = api.node.get(scope, key, api.deadline()).await?;
        Ok(Found { place: Place::Group(group), item })
    }

    /// The cursor comes first, because the groups go on while the page is read.
    async fn list(api: &Api, scope: Scope, list: List, how: ReadHow) -> Result<(Page, Cursor), Problem> {
        is_linearizable(how)?;
        let deadline = api.deadline();
        let cursor = api.node.cursor(scope, deadline).await?;
        Ok((api.node.list(scope, list, deadline).await?, cursor))
    }

    async fn begin(api: &Api, scope: Scope, after: Option<Cursor>) -> Result<Cursor, Problem> {
        if !api.node.is_upgraded() {
            return Err(Failed::OldFormat.into());
        }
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

fn is_linearizable(how: ReadHow) -> Result<(), Problem> {
    match how {
        ReadHow::Index => Ok(()),
        ReadHow::Lease | ReadHow::Stale => Err(Problem::malformed("all reads of a sharded cluster are linearizable")),
    }
}

impl Api {
    pub(super) async fn open_session(&self, by: &Capability) -> Result<Response, Problem> {
        let random =
            crate::os::entropy::random_seed().map_err(|error| Problem::unavailable("stopped", error.to_string()))?;
        let Answer::Opened(opened) = self.decide(Command::Open).await? else { return Err(Failed::Unknown.into()) };
        let Session { nonce, .. } = Session::of(Owner::named(&by.subject), opened, random as u32);
        let name = kv::session_name(crate::node::handle::Session { client: ClientId(nonce), opened });
        Ok(body::json(&json!({ "session": name })))
    }

    pub(super) async fn close_session(&self, by: &Capability, name: &str) -> Result<Response, Problem> {
        self.node.close(self.session(by, kv::named(name)?).await?, self.deadline()).await?;
        Ok(body::json(&json!({ "session": name })))
    }

    async fn request_of(&self, by: &Capability, head: &Parts) -> Result<Option<(Session, RequestNumber)>, Problem> {
        // A group keeps only the last result, so each request acknowledges all before it.
        let Some(request) = kv::request_of(head)? else { return Ok(None) };
        Ok(Some((self.session(by, Named(request.session)).await?, request.number)))
    }

    /// A group forgets its oldest sessions first. So invented sessions from the future would push out all true ones.
    ///
    /// An older release opens sessions without an owner. They count until the cluster has left its format.
    async fn session(&self, by: &Capability, Named(name): Named) -> Result<Session, Problem> {
        let session = Session { opened: name.opened, nonce: name.client.0 };
        let is_known = || session.opened <= self.node.map.borrow().0;
        if !is_known() {
            self.node.catch_up(self.deadline()).await?;
        }
        let is_own = session.belongs_to(Owner::named(&by.subject)) || !self.node.is_upgraded();
        if is_known() && is_own { Ok(session) } else { Err(ProposeError::NoSession.into()) }
    }
}
