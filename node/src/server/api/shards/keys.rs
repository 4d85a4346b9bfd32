//! Sharded, global and local keys, and the sessions that they share.
//!
//! Keys, values, tokens and session headers are those of an ordinary node. A session has one open request at a time.

use hyper::StatusCode;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use quorumscope_core::types::{ClientId, RequestNumber};
use quorumscope_federation::shard::{Answer, Command, GroupId, Map, Query, Question, Session, Slot, Write, Written};
use serde::Serialize;
use serde_json::json;

use super::Api;
use crate::groups::shards::Failed;
use crate::node::propose::ProposeError;
use crate::server::api::auth::permit;
use crate::server::api::body::{self, Charge, Response};
use crate::server::api::kv::{self, MAX_NUMBER, MAX_VALUE_BYTES, Named};
use crate::server::api::problem::Problem;
use crate::server::api::route::{header, parameter};
use crate::setup::token::{Capability, Operation};

#[derive(Serialize)]
#[serde(untagged)]
enum Reply<'a> {
    Written { group: String, revision: u64, previous: Option<&'a str> },
    Found { group: String, revision: u64, value: &'a str },
}

impl Api {
    pub(super) async fn key(
        &self,
        by: &Capability,
        operation: Operation,
        head: &Parts,
        body: Incoming,
    ) -> Result<Response, Problem> {
        let (prefix, fixed) = match head.uri.path() {
            path if path.starts_with("/global/") => ("/global/", Some(GroupId::Global)),
            path if path.starts_with("/local/") => ("/local/", Some(GroupId::Local(self.config.node.id))),
            _ => (kv::PREFIX, None),
        };
        let key = kv::key_after(prefix, head)?;
        permit(by, operation, &key)?;
        if !matches!(parameter(head, "consistency"), Ok(None | Some("linearizable"))) {
            return Err(Problem::malformed("a sharded cluster has no ttl_ms, and all its reads are linearizable"));
        }
        let slot = Slot::of(&key);
        let (question, _charge) = match operation {
            Operation::Set => {
                let request = self.request_of(head).await?;
                let (value, charge) = self.bodies.read(body, MAX_VALUE_BYTES, self.limits.stall).await?;
                str::from_utf8(&value).map_err(|_| Problem::malformed("a value must be UTF-8 text"))?;
                (Question::Command(Command::Write(Write { key, value: Some(value.into()), request })), charge)
            }
            Operation::Delete => {
                let write = Write { key, value: None, request: self.request_of(head).await? };
                (Question::Command(Command::Write(write)), Charge::default())
            }
            Operation::Get | Operation::Admin => (Question::Query(Query::Get(key)), Charge::default()),
        };
        let route = |map: &Map| fixed.unwrap_or_else(|| map.group_of(slot));
        let (group, answer) = self.node.ask(route, question, self.deadline()).await?;
        self.reply(group, &answer)
    }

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

    fn reply(&self, group: GroupId, answer: &Answer) -> Result<Response, Problem> {
        let reply = match answer {
            Answer::Written(Written::Done { revision, existed }) => {
                Reply::Written { group: group.to_string(), revision: *revision, previous: existed.then_some("") }
            }
            Answer::Value(Some(found)) => {
                let value = str::from_utf8(&found.bytes).unwrap_or_default();
                Reply::Found { group: group.to_string(), revision: found.revision, value }
            }
            Answer::Value(None) => return Err(Problem::new(StatusCode::NOT_FOUND, "no-key", "this key has no value")),
            Answer::Written(Written::Full) => {
                return Err(Problem::conflict("group-full", format!("{group} is full; delete keys, or move a range")));
            }
            Answer::NoSession => return Err(ProposeError::NoSession.into()),
            Answer::Outdated => return Err(ProposeError::Forgotten.into()),
            _ => return Err(Failed::Unknown.into()),
        };
        let bytes = serde_json::to_vec(&reply).expect("numbers and strings serialize");
        // The answer to a write is small, so the budget never refuses it.
        let charge = self.bodies.take(bytes.capacity())?;
        Ok(body::full(body::JSON, body::guarded(bytes, charge)))
    }
}
