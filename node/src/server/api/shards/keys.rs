//! Sharded, global and local keys, and the sessions that they share.
//!
//! Keys, values, tokens and session headers are those of an ordinary node. A session has one open request at a time.

use hyper::http::request::Parts;
use quorumscope_core::machine::kv::{Changes, Cursor, Item, List, Page, Update};
use quorumscope_core::protocol::ReadHow;
use quorumscope_core::types::{ClientId, RequestNumber, Span};
use quorumscope_federation::shard::{Answer, Command, GroupId, Session};
use serde_json::json;

use super::{Api, Shards};
use crate::groups::shards::{Failed, Scope};
use crate::node::propose::ProposeError;
use crate::server::api::body::{self, Response};
use crate::server::api::keys::{Backend, Found, Place, Updated};
use crate::server::api::kv::{self, MAX_NUMBER, Named};
use crate::server::api::problem::Problem;
use crate::server::api::route::header;
use crate::setup::token::Capability;

impl Backend for Shards {
    type Scope = Scope;

    async fn update(api: &Api, scope: Scope, _: &Capability, head: &Parts, update: Update) -> Result<Updated, Problem> {
        match api.node.update(scope, update, api.request_of(head).await?, api.deadline()).await? {
            (group, Answer::Written(written)) => Ok(Updated { place: Place::Group(group), written, previous: None }),
            (_, Answer::NoSession) => Err(ProposeError::NoSession.into()),
            (_, Answer::Outdated) => Err(ProposeError::Forgotten.into()),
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

    fn remaining(api: &Api, item: &Item) -> Option<Span> {
        api.node.remaining(item)
    }
}

fn is_linearizable(how: ReadHow) -> Result<(), Problem> {
    match how {
        ReadHow::Index => Ok(()),
        ReadHow::Lease | ReadHow::Stale => Err(Problem::malformed("all reads of a sharded cluster are linearizable")),
    }
}

impl Api {
    pub(super) async fn open_session(&self) -> Result<Response, Problem> {
        let nonce =
            crate::os::entropy::random_seed().map_err(|error| Problem::unavailable("stopped", error.to_string()))?;
        let Answer::Opened(opened) = self.decide(Command::Open).await? else { return Err(Failed::Unknown.into()) };
        let name = kv::session_name(crate::node::handle::Session { client: ClientId(nonce), opened });
        Ok(body::json(&json!({ "session": name })))
    }

    /// A group forgets its oldest sessions first. So invented sessions from the future would push out all true ones.
    async fn request_of(&self, head: &Parts) -> Result<Option<(Session, RequestNumber)>, Problem> {
        let (session, number) = match (header(head, "session")?, header(head, "request-number")?) {
            (None, None) => return Ok(None),
            (Some(Named(session)), Some(number @ 2..=MAX_NUMBER)) => (session, RequestNumber(number)),
            _ => return Err(Problem::malformed("send Session with a Request-Number from 2")),
        };
        let is_known = || session.opened <= self.node.map.borrow().0;
        if !is_known() {
            self.node.catch_up(self.deadline()).await?;
        }
        let session = is_known().then_some(Session { opened: session.opened, nonce: session.client.0 });
        Ok(Some((session.ok_or(ProposeError::NoSession)?, number)))
    }
}
