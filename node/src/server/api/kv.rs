//! Keys and values: `/kv/{key}` and `/raft/propose`.
//!
//! This is the hot path. A put copies its key and its value once, and its answer is built in one buffer.

use std::str::FromStr;

use hyper::StatusCode;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use percent_encoding::percent_decode_str;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocol::ReadHow;
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber, Span};
use serde::{Deserialize, Serialize};

use super::Api;
use super::auth::{Signed, permit};
use super::body::{self, Charge, Response};
use super::connections::Activity;
use super::problem::Problem;
use super::route::{header, parameter};
use crate::node::handle::{InSession, Session};
use crate::setup::token::{Capability, Operation as Action};

/// The longest key, in bytes of UTF-8.
pub const MAX_KEY_BYTES: usize = 1 << 10;

/// The longest value, in bytes of UTF-8. With its key and its session, it fits into one log entry.
pub const MAX_VALUE_BYTES: usize = 512 << 10;

/// The longest body of `/raft/propose`. JSON escapes make it longer than its value.
const MAX_PROPOSAL_BYTES: usize = 2 * MAX_VALUE_BYTES;

/// Ten years. The bound keeps log time far from overflow.
const MAX_TTL_MS: u64 = 10 * 365 * 24 * 3_600_000;

/// JSON numbers above this lose precision in JavaScript.
pub(super) const MAX_NUMBER: u64 = (1 << 53) - 1;

pub(super) const PREFIX: &str = "/kv/";

#[derive(Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
enum Command {
    Set { key: String, value: String, ttl_ms: Option<u64> },
    Delete { key: String },
    Get { key: String },
}

#[derive(Serialize)]
#[serde(untagged)]
enum Answer<'a> {
    Written { index: u64, term: u64, previous: Option<&'a str> },
    Ordered { index: u64, term: u64, value: Option<&'a str> },
    Found { index: u64, value: &'a str },
}

impl Api {
    pub(super) async fn put(&self, capability: &Capability, head: &Parts, body: Incoming) -> Result<Response, Problem> {
        let key = key_after(PREFIX, head)?;
        permit(capability, Action::Set, &key)?;
        let ttl_ms = parameter(head, "ttl_ms")?.map(|text| text.parse().map_err(|_| invalid_ttl())).transpose()?;
        let session = session_of(head)?;
        let (value, _charge) = self.read(body, MAX_VALUE_BYTES, &self.bodies).await?;
        let value = String::from_utf8(value).map_err(|_| Problem::malformed("a value must be UTF-8 text"))?;
        self.execute(capability, set(key, value, ttl_ms)?, session).await
    }

    pub(super) async fn delete(&self, capability: &Capability, head: &Parts) -> Result<Response, Problem> {
        let key = key_after(PREFIX, head)?;
        permit(capability, Action::Delete, &key)?;
        self.execute(capability, Operation::Delete { key }, session_of(head)?).await
    }

    pub(super) async fn get(&self, capability: &Capability, head: &Parts) -> Result<Response, Problem> {
        let key = key_after(PREFIX, head)?;
        permit(capability, Action::Get, &key)?;
        let how = match parameter(head, "consistency")? {
            None | Some("linearizable") => ReadHow::Index,
            Some("lease") => ReadHow::Lease,
            Some("stale") => ReadHow::Stale,
            Some(_) => return Err(Problem::malformed("consistency must be linearizable, lease or stale")),
        };
        let read = self.in_time(self.context.node.read(key, how)).await??;
        let Some(value) = read.value else {
            return Err(Problem::new(StatusCode::NOT_FOUND, "no-key", "this key has no value"));
        };
        let bytes = encode(&Answer::Found { index: read.index.0, value: &value }, value.len());
        let charge = self.bodies.take(bytes.capacity())?;
        Ok(respond(bytes, charge))
    }

    pub(super) async fn open_session(&self, activity: &Activity, head: &Parts) -> Result<Response, Problem> {
        let signed_at = header(head, "signed-at")?;
        match Signed::of(head, &self.context.config)? {
            Some(signed) => signed.verify_opening(signed_at, &self.peers)?,
            None => drop(self.authenticate(&head.headers)?),
        }
        activity.trust();
        let session = self.in_time(self.context.node.open_session()).await??;
        Ok(body::json(&serde_json::json!({ "session": session_name(session) })))
    }

    pub(super) async fn propose(&self, activity: &Activity, head: &Parts, body: Incoming) -> Result<Response, Problem> {
        let (capability, session, (bytes, _charge)) = if let Some(signed) = Signed::of(head, &self.context.config)? {
            let (session, read) = (session_of(head)?, self.read(body, MAX_PROPOSAL_BYTES, &self.unverified).await?);
            (signed.verify_proposal(session, &read.0)?.into(), session, read)
        } else {
            let capability = self.authenticate(&head.headers).inspect(|_| activity.trust())?;
            (capability, session_of(head)?, self.read(body, MAX_PROPOSAL_BYTES, &self.bodies).await?)
        };
        activity.trust();
        let shape = r#"{"set":{"key":"k","value":"v"}}, {"delete":{"key":"k"}} or {"get":{"key":"k"}}"#;
        let allowed = |action, key: String| {
            check(&key)?;
            permit(&capability, action, &key).map(|()| key)
        };
        let operation = match body::parse(&bytes, shape)? {
            Command::Set { key, value, ttl_ms } => set(allowed(Action::Set, key)?, value, ttl_ms)?,
            Command::Delete { key } => Operation::Delete { key: allowed(Action::Delete, key)? },
            Command::Get { key } => Operation::Get { key: allowed(Action::Get, key)? },
        };
        drop(bytes);
        // A session would store the value in every node's state. Only a signed get needs that, against a replay.
        let session =
            session.filter(|_| !matches!(operation, Operation::Get { .. }) || head.headers.contains_key("signed-by"));
        self.execute(&capability, operation, session).await
    }

    /// A client that may not get the key learns only whether it had a value.
    async fn execute(
        &self,
        by: &Capability,
        operation: Operation,
        session: Option<InSession>,
    ) -> Result<Response, Problem> {
        let (is_get, may_get) = (matches!(operation, Operation::Get { .. }), by.allows(Action::Get, operation.key()));
        let executed = self.in_time(self.context.node.execute(operation, session)).await??;
        let (index, term, value) = (executed.index.0, executed.term.0, executed.value.as_deref());
        let value = value.map(|value| if may_get { value } else { "" });
        let answer = if is_get {
            Answer::Ordered { index, term, value }
        } else {
            Answer::Written { index, term, previous: value }
        };
        let bytes = encode(&answer, value.map_or(0, str::len));
        // A get changes nothing, so it can still be refused.
        let charge = if is_get { self.bodies.take(bytes.capacity())? } else { self.bodies.overdraw(bytes.capacity()) };
        Ok(respond(bytes, charge))
    }
}

fn encode(answer: &Answer<'_>, value_bytes: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(value_bytes + 80);
    serde_json::to_writer(&mut bytes, answer).expect("numbers and strings serialize, and a vector takes all bytes");
    bytes
}

fn respond(bytes: Vec<u8>, charge: Charge) -> Response {
    body::full(body::JSON, body::guarded(bytes, charge))
}

fn set(key: String, value: String, ttl_ms: Option<u64>) -> Result<Operation, Problem> {
    match ttl_ms {
        _ if value.len() > MAX_VALUE_BYTES => Err(Problem::too_large("a value", MAX_VALUE_BYTES)),
        None => Ok(Operation::Set { key, value }),
        Some(ttl_ms @ 1..=MAX_TTL_MS) => Ok(Operation::SetFor { key, value, ttl: Span::from_millis(ttl_ms) }),
        Some(_) => Err(invalid_ttl()),
    }
}

fn invalid_ttl() -> Problem {
    Problem::malformed(format!("ttl_ms must be a whole number from 1 to {MAX_TTL_MS}"))
}

pub(super) fn key_after(prefix: &str, head: &Parts) -> Result<String, Problem> {
    let encoded = head.uri.path().strip_prefix(prefix).unwrap_or_default();
    let key = percent_decode_str(encoded).decode_utf8().map_err(|_| Problem::malformed("a key must be UTF-8 text"))?;
    check(&key)?;
    Ok(key.into_owned())
}

fn check(key: &str) -> Result<(), Problem> {
    if key.len() > MAX_KEY_BYTES {
        return Err(Problem::too_large("a key", MAX_KEY_BYTES));
    }
    if key.is_empty() || is_reserved(key) {
        return Err(Problem::malformed("a key must not be empty or start with NUL"));
    }
    Ok(())
}

/// The cluster keeps its own settings under such keys.
pub(super) fn is_reserved(key: &str) -> bool {
    key.starts_with('\0')
}

/// A session as clients see it: 32 hex digits.
pub(super) fn session_name(session: Session) -> String {
    format!("{:016x}{:016x}", session.client.0, session.opened.0)
}

pub(super) struct Named(pub(super) Session);

impl FromStr for Named {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let is_hex = text.len() == 32 && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
        let number = u128::from_str_radix(text, 16).ok().filter(|_| is_hex).ok_or(())?;
        Ok(Self(Session { client: ClientId((number >> 64) as u64), opened: LogIndex(number as u64) }))
    }
}

fn session_of(head: &Parts) -> Result<Option<InSession>, Problem> {
    match (header(head, "session")?, header(head, "request-number")?, header::<u64>(head, "acknowledged")?) {
        (None, None, None) => Ok(None),
        (Some(Named(session)), Some(number @ 2..=MAX_NUMBER), acknowledged) if acknowledged < Some(number) => {
            if !session.is_valid() {
                return Err(crate::node::propose::ProposeError::NoSession.into());
            }
            let (number, acknowledged) = (RequestNumber(number), RequestNumber(acknowledged.unwrap_or(0)));
            Ok(Some(InSession { session, number, acknowledged }))
        }
        _ => {
            Err(Problem::malformed("send Session with a Request-Number from 2; Acknowledged must be below that number"))
        }
    }
}
