//! Client calls to agents.
//!
//! A write is executed at most once per session and request number, regardless of which nodes receive it. If the client
//! supplies no session, the node uses one from its own pool. The node's internal retries are then deduplicated, but the
//! client's retries are not.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use hyper::StatusCode;
use quorumscope_core::crypto::Hash256;
use quorumscope_core::types::{ClientId, RequestNumber};
use quorumscope_federation::agent::MAX_MESSAGE_BYTES;
use quorumscope_federation::node::{Reply, Request};
use quorumscope_federation::types::{AgentId, Seq, encode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{FederationService, agents};
use crate::federation::{CallResult, DATA};
use quorumscope_node::os::lock;
use quorumscope_node::setup::token::{Capability, Operation};
use quorumscope_server::api::admin::NodeName;
use quorumscope_server::api::auth;
use quorumscope_server::api::body::{self, LimitedBody, Response};
use quorumscope_server::api::problem::Problem;

/// Maximum body size: the largest message with every byte JSON-escaped, plus the other fields.
const MAX_BODY_BYTES: usize = 6 * MAX_MESSAGE_BYTES + 1_024;

const EXAMPLE_BODIES: &str = r#"{"text":"+job"}, {"number":1} or {"base64":"AQ=="}"#;

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct CallRequest {
    text: Option<String>,
    /// Sent to the agent as 8 little-endian bytes.
    number: Option<u64>,
    base64: Option<String>,
    /// Serves the request from memory and discards any state change.
    read: bool,
    /// Allows a read from a host that has no lease.
    stale: bool,
    session: Option<Session>,
}

#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Session {
    /// Any string that is unique among the clients of the token's subject.
    id: String,
    /// Increases with each request. A retry reuses it.
    number: u64,
    /// A `record` of this agent from before the request was first sent. A retry reuses it.
    #[serde(default)]
    seen: u64,
}

#[derive(Serialize, ToSchema)]
pub(super) struct CallResponse {
    #[serde(flatten)]
    payload: Payload,
    /// The response as a little-endian integer, if it has 8 bytes.
    #[schema(required)]
    number: Option<u64>,
    host: NodeName,
    epoch: u64,
    record: u64,
    stale: bool,
}

/// Bytes from an agent.
#[derive(Serialize, ToSchema)]
pub(super) struct Payload {
    base64: String,
    /// The same bytes, if they are UTF-8 without NUL characters.
    #[schema(required)]
    text: Option<String>,
}

/// Pool of node-owned sessions. Each serves one request at a time and is then reused, so agents track few sessions.
pub(super) struct SessionPool {
    /// Distinguishes this process's session IDs from those of other processes.
    seed: u64,
    created_sessions: u64,
    idle_sessions: Vec<u64>,
    /// The last request number. All sessions share one sequence.
    last_number: u64,
}

impl SessionPool {
    pub(super) fn new(seed: u64) -> Self {
        Self { seed, created_sessions: 0, idle_sessions: Vec::new(), last_number: 0 }
    }

    /// Returns an idle or new session, and the number of its next request.
    fn acquire(&mut self) -> (u64, RequestNumber) {
        let session = match self.idle_sessions.pop() {
            Some(session) => session,
            None => {
                self.created_sessions += 1;
                self.seed.wrapping_add(self.created_sessions)
            }
        };
        self.last_number += 1;
        (session, RequestNumber(self.last_number))
    }

    fn release(&mut self, session: u64) {
        self.idle_sessions.push(session);
    }
}

/// The running agent that a call is for, according to the local replicas.
struct CallTarget {
    agent: AgentId,
    name: String,
    last_record: Seq,
}

impl FederationService {
    pub(super) async fn call_agent(
        &self,
        capability: &Capability,
        id: &str,
        body: LimitedBody,
    ) -> Result<Response, Problem> {
        agents::check_name_visible(capability, id)?;
        let (text, _charge) = body.read(MAX_BODY_BYTES).await?;
        let call: CallRequest = body::parse(&text, EXAMPLE_BODIES)?;
        let bytes = call.payload()?;
        let is_read = call.read;
        let accepts_stale = call.stale;
        let is_read_with_session = is_read && call.session.is_some();
        let is_stale_write = accepts_stale && !is_read;
        if is_read_with_session || is_stale_write {
            return Err(Problem::malformed(
                "`session` is only valid for a write, and `stale` only for a read; omit it",
            ));
        }

        let CallTarget { agent, name, last_record } = self.find_call_target(capability, id).await?;
        let operation = if is_read { Operation::Get } else { Operation::Set };
        auth::check_permission(capability, operation, &name)?;

        // Sessions are scoped to one subject and one agent, so a client cannot obtain another client's response.
        let mut pooled_session = None;
        let request = match call.session {
            Some(session) => {
                let client = derive_client_id(&(agent, Some(&capability.subject), session.id));
                let number = RequestNumber(session.number);
                Request { agent, client, number, seen: Seq(session.seen), read: is_read, bytes }
            }
            None => {
                let (session, number) = lock(&self.sessions).acquire();
                pooled_session = Some(session);
                let client = derive_client_id(&(agent, None::<&str>, session));
                Request { agent, client, number, seen: last_record, read: is_read, bytes }
            }
        };

        let start_call = self.on_event_loop(move |local| {
            let may_run = is_read || local.has_space_for(DATA, request.bytes.len());
            if may_run { Some(local.call(request, accepts_stale)) } else { None }
        });
        let result = match start_call.await? {
            Some(result_receiver) => self.with_timeout(result_receiver).await,
            None => Err(agents::disk_full()),
        };
        if let Some(session) = pooled_session {
            lock(&self.sessions).release(session);
        }
        http_response(result?)
    }

    /// Tries the local replicas first, and repeats the lookup after a read barrier if they do not have the agent.
    async fn find_call_target(&self, capability: &Capability, id: &str) -> Result<CallTarget, Problem> {
        match self.find_call_target_locally(capability, id).await {
            Err(problem) if problem.code() == "no-agent" => {}
            result => return result,
        }
        self.catch_up().await?;
        self.find_call_target_locally(capability, id).await
    }

    async fn find_call_target_locally(&self, capability: &Capability, id: &str) -> Result<CallTarget, Problem> {
        let capability = capability.clone();
        let id = id.to_owned();
        self.local_read(move |local, cluster| {
            let (agent_id, agent) = agents::find_visible_agent(&capability, cluster, &id)?;
            if agent.ended {
                return Err(agents::no_agent());
            }
            if agent.holder().is_none() {
                let detail = "the agent is waiting for a node with free capacity; try again, or add a node";
                return Err(Problem::unavailable("no-host", detail));
            }
            Ok(CallTarget { agent: agent_id, name: agent.spec.name.clone(), last_record: local.last_record(agent_id) })
        })
        .await
    }
}

/// Converts a host's reply into an HTTP response or an error.
fn http_response(CallResult { host, reply }: CallResult) -> Result<Response, Problem> {
    match reply {
        Reply::Completed { response: Ok(response), seq, epoch, stale } => Ok(body::json(&CallResponse {
            payload: Payload::from_bytes(&response),
            number: response[..].try_into().ok().map(u64::from_le_bytes),
            host: NodeName(host),
            epoch: epoch.0,
            record: seq.0,
            stale,
        })),
        Reply::Completed { response: Err(fault), .. } => {
            Err(Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "fault", fault.to_string()))
        }
        Reply::Expired(_) => {
            let detail = "the session has expired, and the request may have run; start a new session from the \
                agent's record";
            Err(Problem::new(StatusCode::GONE, "session-expired", detail))
        }
        Reply::Outdated => Err(Problem::conflict(
            "forgotten",
            "the session has run another request with this or a higher number; use a higher one",
        )),
        Reply::TooLarge => Err(Problem::too_large("a request", MAX_MESSAGE_BYTES)),
        Reply::Overloaded | Reply::Elsewhere(_) => Err(Problem::busy("too many pending requests for this agent")),
    }
}

impl CallRequest {
    /// Returns the bytes to send to the agent. At most one of `text`, `number` and `base64` may be set.
    fn payload(&self) -> Result<Bytes, Problem> {
        let bytes = match (&self.text, self.number, &self.base64) {
            (None, None, None) => Some(Vec::new()),
            (Some(text), None, None) => Some(text.clone().into()),
            (None, Some(number), None) => Some(number.to_le_bytes().into()),
            (None, None, Some(base64)) => BASE64.decode(base64).ok(),
            _ => None,
        };
        let Some(bytes) = bytes else {
            return Err(Problem::malformed(format!("the request is invalid; send one of {EXAMPLE_BODIES}")));
        };
        if bytes.len() > MAX_MESSAGE_BYTES {
            return Err(Problem::too_large("a request", MAX_MESSAGE_BYTES));
        }
        Ok(bytes.into())
    }
}

impl Payload {
    pub(super) fn from_bytes(bytes: &[u8]) -> Self {
        let text = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
        Self { base64: BASE64.encode(bytes), text: text.map(str::to_owned) }
    }
}

/// Returns the first eight bytes of the hash of `session_key` as a client ID.
fn derive_client_id(session_key: &impl Serialize) -> ClientId {
    let Hash256(hash) = Hash256::of(&encode(session_key));
    ClientId(hash.first_chunk().map_or(0, |prefix| u64::from_le_bytes(*prefix)))
}
