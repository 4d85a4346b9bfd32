//! Key-value backend of an unsharded node, plus the session endpoints and `/raft/propose`.
//!
//! The handlers shared with sharded nodes are in `keys`.

use std::str::FromStr;
use std::sync::Arc;

use axum::extract::{Request, State};
use hyper::http::request::Parts;
use quorumscope_core::driver::ProposeError;
use quorumscope_core::machine::kv::{Action, ChangeBatch, Condition, Cursor, HistoryHold, ListRequest, Page, Update};
use quorumscope_core::machine::session::Owner;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::ObjectBuilder;

use super::auth::RequestSignature;
use super::body::{self, Response};
use super::endpoint::header;
use super::extract::{Segment, Token};
use super::keys::{
    self, Backend, GetOutcome, MAX_VALUE_BYTES, ServedAt, UpdateOutcome, fields, spec, validate_key, validate_ttl,
};
use super::one_off::{self, TimeResponse};
use super::openapi::pattern;
use super::problem::Problem;
use super::{KvService, connections};
use quorumscope_node::runtime::handle::{Session, SessionRequest};
use quorumscope_node::runtime::observed::Observation;
use quorumscope_node::setup::token::{Capability, Operation};

/// Maximum body size for `/raft/propose`. It exceeds the value limit to allow for JSON escapes.
const MAX_PROPOSAL_BYTES: usize = 2 * MAX_VALUE_BYTES;

/// Largest integer that JavaScript can represent safely (`Number.MAX_SAFE_INTEGER`).
pub(super) const MAX_NUMBER: u64 = (1 << 53) - 1;

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub(super) enum Command {
    Set {
        #[schema(schema_with = spec::key_schema)]
        key: String,
        value: String,
        #[schema(minimum = 1, maximum = 315_360_000_000_u64)]
        ttl_ms: Option<u64>,
    },
    Delete {
        #[schema(schema_with = spec::key_schema)]
        key: String,
    },
    Get {
        #[schema(schema_with = spec::key_schema)]
        key: String,
    },
}

#[derive(Serialize, ToSchema)]
pub struct SessionResponse {
    #[schema(schema_with = session_schema)]
    pub session: String,
    /// The log time from which a one-off session's lifetime counts, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub time_ms: Option<u64>,
}

impl Backend for KvService {
    type Scope = ();

    async fn update(
        &self,
        (): (),
        capability: &Capability,
        head: &Parts,
        update: Update,
    ) -> Result<UpdateOutcome, Problem> {
        if self.config.cluster.signed_writes_only {
            return Err(Problem::forbidden("this cluster accepts only signed writes; use a client with a credential"));
        }

        let node = &self.context.node;
        let request = parse_session_headers(head)?;
        let one_off_write =
            request.and_then(|request| one_off::resolve(self.config.cluster.id, &capability.subject, request));
        let response = match one_off_write {
            Some(write) => node.limit_write(self.timeout(), node.update_one_off(update, write)).await?,
            None => node.limit_write(self.timeout(), node.update(update, scope_to_owner(capability, request)?)).await?,
        };
        Ok(UpdateOutcome {
            served_at: ServedAt::Log(response.index, response.term),
            written: response.written,
            previous: response.previous,
        })
    }

    async fn get(&self, (): (), key: String, consistency: ReadConsistency) -> Result<GetOutcome, Problem> {
        let get_response = self.with_timeout(self.context.node.get(key, consistency)).await??;
        Ok(GetOutcome { served_at: ServedAt::Log(get_response.index, get_response.term), item: get_response.item })
    }

    async fn list(
        &self,
        (): (),
        list: ListRequest,
        consistency: Option<ReadConsistency>,
    ) -> Result<(Page, Cursor), Problem> {
        let consistency = consistency.unwrap_or(ReadConsistency::Stale);
        let list_response = self.with_timeout(self.context.node.list(list, consistency)).await??;
        Ok((list_response.page, list_response.cursor))
    }

    async fn begin_watch(&self, (): (), after: Option<Cursor>) -> Result<(Cursor, HistoryHold), Problem> {
        if self.is_non_voter(&self.observe().await?) {
            return Err(ProposeError::NoVote.into());
        }
        let Some(after) = after else { return Ok(self.with_timeout(self.context.node.cursor()).await??) };
        let hold = self.with_timeout(self.context.node.check_cursor(&after)).await?.ok_or_else(Problem::stopped)??;
        Ok((after, hold))
    }

    async fn changes(&self, (): (), prefix: &str, after: &Cursor, hold: &mut HistoryHold) -> Option<ChangeBatch> {
        self.context.node.changes(prefix, after, hold).await?.ok()
    }

    async fn is_following(&self, (): ()) -> bool {
        let Some(observation) = self.context.node.observe().await else { return false };
        observation.stall.is_none() && observation.fatal.is_none() && !self.is_non_voter(&observation)
    }
}

impl KvService {
    /// Returns whether this node is a non-voter under a Byzantine protocol. Such a node receives no changes.
    fn is_non_voter(&self, observation: &Observation) -> bool {
        self.config.cluster.protocol.is_byzantine() && !observation.members.is_voter(self.config.node.id)
    }

    async fn get_through_log(&self, key: String, session: Option<SessionRequest>) -> Result<Response, Problem> {
        let get_response = self.with_timeout(self.context.node.get_in_log(key, session)).await??;
        let response = ServedAt::Log(get_response.index, get_response.term).fields();
        let value = get_response.item.map(|item| item.value);
        let response = match &value {
            Some(value) => response.with_value(value, None),
            None => response.without_value(),
        };
        let bytes = fields::encode(&response, value.as_ref().map_or(0, |value| value.len()));
        let charge = self.bodies.reserve(bytes.capacity())?;
        Ok(fields::respond(bytes, charge))
    }
}

pub(super) async fn time(State(api): State<Arc<KvService>>) -> Response {
    body::json(&TimeResponse { time_ms: api.peers.log_time().0 / 1_000 })
}

pub(super) async fn open_session(State(api): State<Arc<KvService>>, head: Parts) -> Result<Response, Problem> {
    let signed_at = header(&head, "signed-at")?;
    let owner = match RequestSignature::from_headers(&head, &api.context.config)? {
        Some(signature) => Owner::named(signature.verify_open_session(signed_at, &api.peers)?),
        None => Owner::named(&api.authenticate(&head)?.subject),
    };
    connections::mark_authenticated(&head);

    // Without a majority's clocks, log time may be far behind this node's estimate, and no deadline would be valid.
    if let Some(lifetime) = one_off::lifetime_parameter(&head)?
        && api.peers.clock_report().survey.is_some()
    {
        let now = api.peers.log_time();
        let session = session_name(one_off::issue(api.config.cluster.id, owner, now + lifetime)?);
        return Ok(body::json(&SessionResponse { session, time_ms: Some(now.0 / 1_000) }));
    }

    let session = api.with_timeout(api.context.node.open_session_for(owner)).await??;
    Ok(body::json(&SessionResponse { session: session_name(session), time_ms: None }))
}

pub(super) async fn close_session(
    State(api): State<Arc<KvService>>,
    Token(capability): Token,
    Segment(name): Segment<2>,
) -> Result<Response, Problem> {
    let SessionName(session) = parse_session(&name)?;
    if !session.is_valid() {
        return Err(ProposeError::NoSession.into());
    }
    api.with_timeout(api.context.node.close_session(session.for_owner(Owner::named(&capability.subject)))).await??;
    Ok(body::json(&SessionResponse { session: name, time_ms: None }))
}

pub(super) async fn propose(State(api): State<Arc<KvService>>, request: Request) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let capability;
    let session;
    let bytes;
    let _charge;
    if let Some(signature) = RequestSignature::from_headers(&head, &api.config)? {
        session = parse_session_headers(&head)?;
        (bytes, _charge) = api.limit_unverified(body).read(MAX_PROPOSAL_BYTES).await?;
        capability = Arc::new(signature.verify_proposal(session, &bytes)?);
        connections::mark_authenticated(&head);
    } else {
        capability = api.authenticate(&head)?;
        session = parse_session_headers(&head)?;
        (bytes, _charge) = api.limit_body(body).read(MAX_PROPOSAL_BYTES).await?;
    }

    let example = r#"{"set":{"key":"k","value":"v"}}, {"delete":{"key":"k"}} or {"get":{"key":"k"}}"#;
    let command = body::parse(&bytes, example)?;
    drop(bytes);

    let (operation, key, action) = match command {
        Command::Set { value, .. } if value.len() > MAX_VALUE_BYTES => {
            return Err(Problem::too_large("a value", MAX_VALUE_BYTES));
        }
        Command::Set { key, value, ttl_ms } => {
            (Operation::Set, key, Action::Set { value: value.into(), ttl: ttl_ms.map(validate_ttl).transpose()? })
        }
        Command::Delete { key } => (Operation::Delete, key, Action::Delete),
        Command::Get { key } => {
            // A session would cache the value on every node. Only signed gets need that, as replay protection.
            let session = scope_to_owner(&capability, session)?;
            let session = if head.headers.contains_key("signed-by") { session } else { None };
            return api.get_through_log(validate_key(&capability, Operation::Get, key)?, session).await;
        }
    };
    let update = Update { key: validate_key(&capability, operation, key)?, action, condition: Condition::default() };
    keys::update(&*api, (), &capability, &head, update).await
}

/// Formats a session ID for clients, as 32 hex digits.
pub fn session_name(session: Session) -> String {
    format!("{:016x}{:016x}", session.client.0, session.opened.0)
}

pub(super) fn session_schema() -> ObjectBuilder {
    pattern("^[0-9a-f]{32}$")
}

pub struct SessionName(pub Session);

impl FromStr for SessionName {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let is_hex = text.len() == 32 && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
        if !is_hex {
            return Err(());
        }
        let number = u128::from_str_radix(text, 16).map_err(|_| ())?;
        Ok(Self(Session { client: ClientId((number >> 64) as u64), opened: LogIndex(number as u64) }))
    }
}

/// Parses a session ID from a path parameter.
pub fn parse_session(name: &str) -> Result<SessionName, Problem> {
    name.parse().map_err(|()| Problem::malformed("a session id must be 32 hex digits, as returned by `POST /sessions`"))
}

/// Scopes the session to the token's subject, so that one subject cannot use another's session.
fn scope_to_owner(capability: &Capability, request: Option<SessionRequest>) -> Result<Option<SessionRequest>, Problem> {
    let Some(request) = request else { return Ok(None) };
    if !request.session.is_valid() {
        return Err(ProposeError::NoSession.into());
    }
    Ok(Some(SessionRequest { session: request.session.for_owner(Owner::named(&capability.subject)), ..request }))
}

/// Parses the `Session`, `Request-Number` and `Acknowledged` headers.
pub fn parse_session_headers(head: &Parts) -> Result<Option<SessionRequest>, Problem> {
    let session = header::<SessionName>(head, "session")?;
    let number = header::<u64>(head, "request-number")?;
    let acknowledged = header::<u64>(head, "acknowledged")?;
    match (session, number, acknowledged) {
        (None, None, None) => Ok(None),
        (Some(SessionName(session)), Some(number @ 2..=MAX_NUMBER), acknowledged) if acknowledged < Some(number) => {
            let number = RequestNumber(number);
            let acknowledged = RequestNumber(acknowledged.unwrap_or(0));
            Ok(Some(SessionRequest { session, number, acknowledged }))
        }
        _ => Err(Problem::malformed(
            "send Session with a Request-Number of at least 2; Acknowledged must be below that number",
        )),
    }
}
