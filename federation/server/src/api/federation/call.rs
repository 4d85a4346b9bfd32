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

const SHAPE: &str = r#"{"text":"+job"}, {"number":1} or {"base64":"AQ=="}"#;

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
    created: u64,
    idle: Vec<u64>,
    requests: u64,
}

impl SessionPool {
    pub(super) fn new(seed: u64) -> Self {
        Self { seed, created: 0, idle: Vec::new(), requests: 0 }
    }

    /// Returns a session and the number of its next request.
    fn take(&mut self) -> (u64, RequestNumber) {
        self.requests += 1;
        self.created += u64::from(self.idle.is_empty());
        (self.idle.pop().unwrap_or(self.seed.wrapping_add(self.created)), RequestNumber(self.requests))
    }
}

impl FederationService {
    pub(super) async fn call(&self, capability: &Capability, id: &str, body: LimitedBody) -> Result<Response, Problem> {
        agents::check_name(capability, id)?;
        let (text, _charge) = body.read(MAX_BODY_BYTES).await?;
        let call: CallRequest = body::parse(&text, SHAPE)?;
        let bytes = call.bytes()?;
        let read = call.read;
        let stale = call.stale;
        if read && call.session.is_some() || stale && !read {
            return Err(Problem::malformed(
                "`session` is only valid for a write, and `stale` only for a read; omit it",
            ));
        }
        let (agent, name, last) = match self.running(capability, id).await {
            Err(problem) if problem.code() == "no-agent" => {
                self.catch_up().await?;
                self.running(capability, id).await
            }
            found => found,
        }?;
        auth::check_permission(capability, if read { Operation::Get } else { Operation::Set }, &name)?;

        // Sessions are scoped to one subject and one agent, so a client cannot obtain another client's response.
        let (client, number, seen, borrowed) = match call.session {
            Some(own) => {
                (client(&(agent, Some(&capability.subject), own.id)), RequestNumber(own.number), Seq(own.seen), None)
            }
            None => {
                let (session, number) = lock(&self.sessions).take();
                (client(&(agent, None::<&str>, session)), number, last, Some(session))
            }
        };
        let request = Request { agent, client, number, seen, read, bytes };
        let call = self
            .with(move |local| (read || local.admits(DATA, request.bytes.len())).then(|| local.call(request, stale)));
        let result = match call.await? {
            Some(response) => self.with_timeout(response).await,
            None => Err(agents::disk_full()),
        };
        lock(&self.sessions).idle.extend(borrowed);
        let CallResult { host, reply } = result?;
        match reply {
            Reply::Completed { answer: Ok(response), seq, epoch, stale } => Ok(body::json(&CallResponse {
                payload: Payload::of(&response),
                number: response[..].try_into().ok().map(u64::from_le_bytes),
                host: NodeName(host),
                epoch: epoch.0,
                record: seq.0,
                stale,
            })),
            Reply::Completed { answer: Err(fault), .. } => {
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

    /// Returns an agent's ID, name and last record number according to the local replicas.
    async fn running(&self, capability: &Capability, id: &str) -> Result<(AgentId, String, Seq), Problem> {
        let capability = capability.clone();
        let id = id.to_owned();
        let found = self.local_read(move |local, cluster| match agents::find_for(&capability, cluster, &id)? {
            (_, agent) if agent.ended => Err(agents::no_agent()),
            (_, agent) if agent.holder().is_none() => Err(Problem::unavailable(
                "no-host",
                "the agent is waiting for a node with free capacity; try again, or add a node",
            )),
            (id, agent) => Ok((id, agent.spec.name.clone(), local.last_record(id))),
        });
        found.await
    }
}

impl CallRequest {
    fn bytes(&self) -> Result<Bytes, Problem> {
        let bytes = match (&self.text, self.number, &self.base64) {
            (None, None, None) => Some(Vec::new()),
            (Some(text), None, None) => Some(text.clone().into()),
            (None, Some(number), None) => Some(number.to_le_bytes().into()),
            (None, None, Some(base64)) => BASE64.decode(base64).ok(),
            _ => None,
        };
        match bytes.ok_or_else(|| Problem::malformed(format!("the request is invalid; send one of {SHAPE}")))? {
            bytes if bytes.len() > MAX_MESSAGE_BYTES => Err(Problem::too_large("a request", MAX_MESSAGE_BYTES)),
            bytes => Ok(bytes.into()),
        }
    }
}

impl Payload {
    pub(super) fn of(bytes: &[u8]) -> Self {
        let text = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
        Self { base64: BASE64.encode(bytes), text: text.map(str::to_owned) }
    }
}

fn client(session: &impl Serialize) -> ClientId {
    ClientId(Hash256::of(&encode(session)).0.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes)))
}
