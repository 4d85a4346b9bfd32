//! Key-value endpoints shared by unsharded and sharded nodes.
//!
//! The handlers parse the request, check the token and build the response. A [`Backend`] submits the request to the
//! state machine. This file handles single-key requests; `list` and `watch` handle prefix requests.
//!
//! Setting a key is the hot path, so its response is built in a single buffer.

mod conditions;
pub(super) mod fields;
mod list;
pub mod spec;
mod watch;

use std::sync::Arc;

use axum::RequestPartsExt as _;
use axum::body::Body;
use axum::extract::{FromRequest, RawPathParams, Request};
use axum::response::IntoResponse as _;
use bytes::Bytes;
use hyper::header::{ACCEPT, ETAG, HeaderValue, VARY};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use quorumscope_core::machine::kv::{
    Action, ChangeBatch, Condition, Cursor, HistoryHold, Item, ListRequest, Page, Update, WriteResult,
};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::types::{LogIndex, Term, TimeDelta};

use super::auth::check_permission;
use super::body::{self, BYTES, Response};
use super::endpoint::{Endpoint, parameter};
use super::openapi::Spec;
use super::problem::Problem;
use super::service::Service;
use fields::Fields;
use quorumscope_node::setup::token::{Capability, Operation};
use spec::KeyOperation;
pub(super) use watch::wait_until_stalled;

/// Maximum key length in bytes (UTF-8).
pub const MAX_KEY_BYTES: usize = 1 << 10;

/// Maximum value length in bytes. A value of this size fits in one log entry with its key, condition and session.
pub const MAX_VALUE_BYTES: usize = 512 << 10;

/// Maximum number of keys in one page of a listing.
pub const MAX_PAGE_KEYS: u32 = quorumscope_core::machine::kv::MAX_PAGE_KEYS;

/// Maximum TTL (ten years). The limit keeps expiry times far from overflowing.
pub(crate) const MAX_TTL_MS: u64 = 10 * 365 * 24 * 3_600_000;

pub(super) const NO_KEY: &str = "this key has no value";

/// The path templates of a key space.
#[derive(Clone, Copy)]
pub struct KeyPaths {
    /// Ends with the parameter `{key}`.
    pub key: &'static str,
    pub list: &'static str,
    pub watch: &'static str,
}

/// A service that stores keys and backs the key-value endpoints.
pub trait Backend: Service {
    /// Selects one of the service's key spaces.
    type Scope: Copy + Send + Sync + 'static;

    /// Commits a write, within the session given in the request headers, if any.
    fn update(
        &self,
        scope: Self::Scope,
        capability: &Capability,
        head: &Parts,
        update: Update,
    ) -> impl Future<Output = Result<UpdateOutcome, Problem>> + Send;

    fn get(
        &self,
        scope: Self::Scope,
        key: String,
        consistency: ReadConsistency,
    ) -> impl Future<Output = Result<GetOutcome, Problem>> + Send;

    /// Returns a page of keys and a cursor. A watch from that cursor sees every change that the page does not reflect.
    /// `consistency` is `None` if an earlier call for the same request has brought the local replicas up to date.
    fn list(
        &self,
        scope: Self::Scope,
        list: ListRequest,
        consistency: Option<ReadConsistency>,
    ) -> impl Future<Output = Result<(Page, Cursor), Problem>> + Send;

    /// Validates, holds and returns the cursor at which a watch starts. `None` starts at the current position.
    fn begin_watch(
        &self,
        scope: Self::Scope,
        after: Option<Cursor>,
    ) -> impl Future<Output = Result<(Cursor, HistoryHold), Problem>> + Send;

    /// Waits for changes after the cursor, and moves `hold` past them. Returns `None` if they have been compacted or
    /// the node has stopped.
    fn changes(
        &self,
        scope: Self::Scope,
        prefix: &str,
        after: &Cursor,
        hold: &mut HistoryHold,
    ) -> impl Future<Output = Option<ChangeBatch>> + Send;

    /// Returns whether the node keeps up with its cluster, and can therefore expect to receive changes.
    fn is_following(&self, scope: Self::Scope) -> impl Future<Output = bool> + Send;
}

/// Where a request was served: a log position, or the name of a group in a sharded cluster.
pub enum ServedAt {
    Log(LogIndex, Term),
    Group(String),
}

pub struct UpdateOutcome {
    pub served_at: ServedAt,
    pub written: WriteResult,
    /// The replaced value. Always `None` in a sharded cluster.
    pub previous: Option<Bytes>,
}

pub struct GetOutcome {
    pub served_at: ServedAt,
    pub item: Option<Item>,
}

/// Extracts a request for a single key, and checks that the token allows its method on that key.
struct KeyRequest<S> {
    api: Arc<S>,
    capability: Arc<Capability>,
    key: String,
    condition: Condition,
    head: Parts,
    body: Body,
}

impl<S: Service> FromRequest<Arc<S>> for KeyRequest<S> {
    type Rejection = Problem;

    async fn from_request(request: Request, api: &Arc<S>) -> Result<Self, Problem> {
        let (mut head, body) = request.into_parts();
        let capability = api.authenticate(&head)?;
        // The route of the empty key has no parameter.
        let parameters = head.extract::<RawPathParams>().await.map_err(|_| not_utf8())?;
        let key = parameters.iter().next().map_or("", |(_, key)| key);
        let operation = match head.method {
            Method::GET | Method::HEAD => Operation::Get,
            Method::DELETE => Operation::Delete,
            _ => Operation::Set,
        };
        let key = validate_key(&capability, operation, key.to_owned())?;
        let condition = conditions::from_headers(&head.headers)?;
        Ok(Self { api: api.clone(), capability, key, condition, head, body })
    }
}

/// Returns the operations of the key space `scope`.
pub fn endpoints<S: Backend>(paths: KeyPaths, scope: S::Scope, describe: fn(KeyOperation) -> Spec) -> Vec<Endpoint<S>> {
    const READ_HEADERS: &[&str] = &["if-match", "if-none-match"];
    const WRITE_HEADERS: &[&str] = &["if-match", "if-none-match", "session", "request-number", "acknowledged"];
    let spec = |operation| move || describe(operation);
    let set = move |request| set::<S>(scope, request);
    let get = move |request| get::<S>(scope, request);
    let delete = move |request| delete::<S>(scope, request);
    let renew = move |request| renew::<S>(scope, request);
    let list = move |api, token, head| list::list::<S>(scope, api, token, head);
    let watch = move |api, token, head| watch::watch::<S>(scope, api, token, head);
    vec![
        Endpoint::put(paths.key, set, spec(KeyOperation::Set)).query(&["ttl_ms"]).headers(WRITE_HEADERS).body(),
        Endpoint::get(paths.key, get, spec(KeyOperation::Get)).query(&["consistency"]).headers(READ_HEADERS),
        Endpoint::delete(paths.key, delete, spec(KeyOperation::Delete)).headers(WRITE_HEADERS),
        Endpoint::patch(paths.key, renew, spec(KeyOperation::Renew)).query(&["ttl_ms"]).headers(WRITE_HEADERS),
        Endpoint::get(paths.list, list, spec(KeyOperation::List)).query(&["prefix", "after", "limit", "consistency"]),
        Endpoint::get(paths.watch, watch, spec(KeyOperation::Watch))
            .query(&["prefix", "after"])
            .headers(&["last-event-id"]),
    ]
}

async fn set<S: Backend>(scope: S::Scope, request: KeyRequest<S>) -> Result<Response, Problem> {
    let KeyRequest { api, capability, key, condition, head, body } = request;
    let ttl = ttl_parameter(&head)?;
    let (value, _charge) = api.limit_body(body).read(MAX_VALUE_BYTES).await?;
    let action = Action::Set { value: value.into(), ttl };
    update(&*api, scope, &capability, &head, Update { key, action, condition }).await
}

async fn delete<S: Backend>(scope: S::Scope, request: KeyRequest<S>) -> Result<Response, Problem> {
    let KeyRequest { api, capability, key, condition, head, .. } = request;
    update(&*api, scope, &capability, &head, Update { key, action: Action::Delete, condition }).await
}

async fn renew<S: Backend>(scope: S::Scope, request: KeyRequest<S>) -> Result<Response, Problem> {
    let KeyRequest { api, capability, key, condition, head, .. } = request;
    let Some(ttl) = ttl_parameter(&head)? else {
        return Err(Problem::malformed("PATCH renews a time to live; add ?ttl_ms=N"));
    };
    update(&*api, scope, &capability, &head, Update { key, action: Action::Renew { ttl }, condition }).await
}

/// Commits a write and builds the response. A client without `get` permission on the key is told whether a previous
/// value existed, but not the value itself.
pub(super) async fn update<S: Backend>(
    api: &S,
    scope: S::Scope,
    capability: &Capability,
    head: &Parts,
    update: Update,
) -> Result<Response, Problem> {
    let may_get = capability.allows(Operation::Get, &update.key);
    let is_delete = update.action == Action::Delete;
    let is_renewal = matches!(update.action, Action::Renew { .. });
    let UpdateOutcome { served_at, written, previous } = api.update(scope, capability, head, update).await?;
    let (revision, existed) = match written {
        WriteResult::Done { revision, existed } => (revision, existed),
        // 404 takes precedence over a failed precondition (RFC 9110 §13.2.1).
        WriteResult::Unmet { current: None } if is_renewal => return Err(no_key()),
        WriteResult::Unmet { current } => return Err(precondition_failed(current, may_get)),
        WriteResult::NoKey => return Err(no_key()),
        WriteResult::Full => {
            let group = served_at.fields().group.unwrap_or_default();
            return Err(Problem::conflict("group-full", format!("{group} is full; delete keys, or move a range")));
        }
    };

    let previous = if may_get { previous.as_deref() } else { None };
    let mut response_fields = served_at.fields();
    // A response has either `index` or `revision`. The `ETag` header has the revision in both cases.
    if let ServedAt::Group(_) = served_at {
        response_fields.revision = Some(revision);
    }
    if !is_renewal {
        response_fields = response_fields.with_previous(existed, previous);
    }

    let bytes = fields::encode(&response_fields, previous.unwrap_or_default().len());
    let charge = api.bodies.force_reserve(bytes.capacity());
    let response = fields::respond(bytes, charge);
    Ok(if is_delete { response } else { with_etag(response, revision) })
}

/// Reads a key. A missing key returns 404 regardless of preconditions (RFC 9110 §13.2.1). `If-Match` is evaluated
/// before `If-None-Match` (§13.2.2).
async fn get<S: Backend>(scope: S::Scope, request: KeyRequest<S>) -> Result<Response, Problem> {
    let KeyRequest { api, key, condition, head, .. } = request;
    let GetOutcome { served_at, item } = api.get(scope, key, consistency_parameter(&head)?).await?;
    let item = item.ok_or_else(no_key)?;

    let current_revision = Some(item.revision);
    let Condition { one_of, none_of } = condition;
    let if_match = Condition { one_of, none_of: None };
    let if_none_match = Condition { one_of: None, none_of };
    if !if_match.holds(current_revision) {
        return Err(precondition_failed(current_revision, true));
    }

    let mut response = if !if_none_match.holds(current_revision) {
        StatusCode::NOT_MODIFIED.into_response()
    } else if prefers_raw_bytes(&head) {
        body::full(BYTES, body::guarded(item.value.clone(), api.bodies.reserve(item.value.len())?))
    } else {
        let revision = if item.revision == 0 { None } else { current_revision };
        let response_fields = Fields { term: None, revision, ..served_at.fields() };
        let ttl = item.remaining_ttl(api.peers.log_time());
        let bytes = fields::encode(&response_fields.with_value(&item.value, ttl), item.value.len());
        let charge = api.bodies.reserve(bytes.capacity())?;
        fields::respond(bytes, charge)
    };
    response.headers_mut().insert(VARY, HeaderValue::from_static("accept"));
    Ok(with_etag(response, item.revision))
}

impl ServedAt {
    pub(super) fn fields<'a>(&self) -> Fields<'a> {
        match self {
            Self::Log(index, term) => Fields { index: Some(index.0), term: Some(term.0), ..Fields::default() },
            Self::Group(group) => Fields { group: Some(group.clone()), ..Fields::default() },
        }
    }
}

fn with_etag(mut response: Response, revision: u64) -> Response {
    if let Some(tag) = conditions::entity_tag(revision) {
        response.headers_mut().insert(ETAG, tag);
    }
    response
}

fn no_key() -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "no-key", NO_KEY)
}

/// Describes a false condition. `current` is the key's revision.
pub(super) fn unmet_condition(current: Option<u64>, may_get: bool) -> String {
    match current {
        None => "the condition is false: the key has no value".into(),
        Some(revision) if may_get => format!("the condition is false: the key has revision {revision}"),
        Some(_) => "the condition is false".into(),
    }
}

fn precondition_failed(current: Option<u64>, may_get: bool) -> Problem {
    let detail = unmet_condition(current, may_get);
    let problem = Problem::new(StatusCode::PRECONDITION_FAILED, "condition-failed", detail);
    if may_get { problem.with_tag(current.and_then(conditions::entity_tag)) } else { problem }
}

/// Returns whether the `Accept` header prefers raw bytes to JSON (RFC 9110 §12.5.1). Wildcards select JSON.
fn prefers_raw_bytes(head: &Parts) -> bool {
    accept_quality(head, BYTES) > accept_quality(head, body::JSON)
}

/// Returns the quality value of `media_type` in the `Accept` header, or 0 if the header does not name it.
fn accept_quality(head: &Parts, media_type: &str) -> f32 {
    for line in head.headers.get_all(ACCEPT) {
        let Ok(line) = line.to_str() else { continue };
        for media_range in line.split(',') {
            let mut parts = media_range.split(';').map(str::trim);
            if parts.next().is_some_and(|name| name.eq_ignore_ascii_case(media_type)) {
                return parts.find_map(|part| part.strip_prefix("q=")?.parse().ok()).unwrap_or(1.0);
            }
        }
    }
    0.0
}

fn consistency_parameter(head: &Parts) -> Result<ReadConsistency, Problem> {
    match parameter(head, "consistency")? {
        None | Some("linearizable") => Ok(ReadConsistency::Index),
        Some("lease") => Ok(ReadConsistency::Lease),
        Some("stale") => Ok(ReadConsistency::Stale),
        Some(_) => Err(Problem::malformed("consistency must be linearizable, lease or stale")),
    }
}

fn ttl_parameter(head: &Parts) -> Result<Option<TimeDelta>, Problem> {
    let Some(text) = parameter(head, "ttl_ms")? else { return Ok(None) };
    // Zero is out of range, so text that is not a number gets the same error.
    let ttl_ms = text.parse().unwrap_or(0);
    Ok(Some(validate_ttl(ttl_ms)?))
}

pub(super) fn validate_ttl(ttl_ms: u64) -> Result<TimeDelta, Problem> {
    match ttl_ms {
        1..=MAX_TTL_MS => Ok(TimeDelta::from_millis(ttl_ms)),
        _ => Err(Problem::malformed(format!("ttl_ms must be a whole number from 1 to {MAX_TTL_MS}"))),
    }
}

fn not_utf8() -> Problem {
    Problem::malformed("a key must be UTF-8 text")
}

/// Returns the key if it is valid and the token allows the operation on it.
pub(super) fn validate_key(capability: &Capability, operation: Operation, key: String) -> Result<String, Problem> {
    if key.len() > MAX_KEY_BYTES {
        return Err(Problem::too_large("a key", MAX_KEY_BYTES));
    }
    if key.is_empty() || is_reserved(&key) {
        return Err(Problem::malformed("a key must not be empty or start with NUL"));
    }
    check_permission(capability, operation, &key)?;
    Ok(key)
}

/// Returns whether `key` is reserved for the cluster's internal settings.
pub(super) fn is_reserved(key: &str) -> bool {
    key.starts_with('\0')
}
