//! The REST interface of a federation's node.
//!
//! `openapi.json` in this folder describes it. A voter answers the status itself and passes a call to the agent's host.
//! It redirects other requests to the leader. A node without a vote redirects to a voter. Read `nodes`, then `agents`.

mod agents;
mod call;
mod mailboxes;
mod nodes;
mod regions;
mod voters;
mod watch;

use std::io;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Request, StatusCode};
use quorumscope_core::crypto::Hash256;
use quorumscope_core::protocol::Outcome;
use quorumscope_federation::cluster::{Cluster, Command, Refusal};
use quorumscope_federation::types::{decode, encode};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use super::body::{self, Budget, Response};
use super::connections::{self, Activity, Service};
use super::metrics::Metrics;
use super::problem::Problem;
use super::{Limits, REQUEST_TIMEOUT, admin, auth, route};
use crate::groups::GroupId;
use crate::groups::federation::{CLUSTER, EventLoop, Handle};
use crate::net::peers::Peers;
use crate::node::observed::Counters;
use crate::node::propose::ProposeError;
use crate::setup::config::NodeConfig;
use crate::setup::token::{Capability, Operation};

#[derive(Clone, Copy, Debug)]
enum Route {
    Call,
    Show,
    Mailbox,
    Acknowledge,
    Status,
    Join,
    Health,
    Ready,
    Metrics,
    Document,
    Admin(Admin),
}

/// Routes for a token that allows `admin`.
#[derive(Clone, Copy, Debug)]
enum Admin {
    List,
    Spawn,
    End,
    Migrate,
    Why,
    Mailboxes,
    Upload,
    Invite,
    Leave,
    Quarantine,
    Promote,
    Demote,
    Faults,
}

/// Method, path and route of each operation.
const OPERATIONS: [(&str, &str, Route); 23] = [
    ("POST", "/federation/agents/{id}/call", Route::Call),
    ("GET", "/federation/agents/{id}", Route::Show),
    ("GET", "/federation/mailboxes/{name}", Route::Mailbox),
    ("POST", "/federation/mailboxes/{name}/acknowledge", Route::Acknowledge),
    ("GET", "/federation/status", Route::Status),
    ("POST", "/federation/join", Route::Join),
    ("GET", "/health", Route::Health),
    ("GET", "/ready", Route::Ready),
    ("GET", "/metrics", Route::Metrics),
    ("GET", "/openapi.json", Route::Document),
    ("GET", "/federation/agents", Route::Admin(Admin::List)),
    ("POST", "/federation/agents", Route::Admin(Admin::Spawn)),
    ("DELETE", "/federation/agents/{id}", Route::Admin(Admin::End)),
    ("POST", "/federation/agents/{id}/migrate", Route::Admin(Admin::Migrate)),
    ("GET", "/federation/agents/{id}/why", Route::Admin(Admin::Why)),
    ("GET", "/federation/mailboxes", Route::Admin(Admin::Mailboxes)),
    ("POST", "/federation/programs", Route::Admin(Admin::Upload)),
    ("POST", "/federation/invitations", Route::Admin(Admin::Invite)),
    ("POST", "/federation/leave", Route::Admin(Admin::Leave)),
    ("POST", "/federation/quarantine", Route::Admin(Admin::Quarantine)),
    ("POST", "/federation/promote", Route::Admin(Admin::Promote)),
    ("POST", "/federation/demote", Route::Admin(Admin::Demote)),
    ("PUT", "/faults", Route::Admin(Admin::Faults)),
];

const DOCUMENT: &str = include_str!("openapi.json");

/// What all requests share.
pub(super) struct Api {
    config: NodeConfig,
    genesis: Hash256,
    peers: Peers,
    event_loop: Handle,
    limits: Limits,
    tokens: auth::Tokens,
    bodies: Budget,
    sessions: Mutex<call::Sessions>,
    /// One uploaded program compiles at a time.
    compiler: Semaphore,
    metrics: Metrics,
    /// Calls to agents. An answered one counts as committed.
    calls: Mutex<Counters>,
    census: Arc<Mutex<watch::Census>>,
}

/// Serves the API until the future is dropped. It ends only if the certificate for TLS cannot be used.
pub(crate) async fn serve(
    listener: TcpListener,
    config: NodeConfig,
    genesis: Hash256,
    peers: Peers,
    event_loop: Handle,
    seed: u64,
) -> io::Error {
    let tls = match crate::setup::tls::api_acceptor(&config) {
        Ok(tls) => tls,
        Err(error) => return io::Error::other(error),
    };
    let limits = Limits::default();
    let (tokens, bodies, compiler) = (auth::Tokens::default(), Budget::new(limits.body_bytes), Semaphore::new(1));
    let sessions = Mutex::new(call::Sessions::new(seed));
    let (metrics, calls, census) = (Metrics::new(), Mutex::default(), Arc::default());
    let api =
        Api { config, genesis, peers, event_loop, limits, tokens, bodies, sessions, compiler, metrics, calls, census };
    match connections::accept(listener, tls, Service::Federation(Arc::new(api)), limits).await {}
}

impl Api {
    pub(super) async fn answer(&self, activity: &Activity, request: Request<Incoming>) -> Response {
        let (head, body) = request.into_parts();
        let answer = self.dispatch(activity, &head, body).await;
        answer.unwrap_or_else(|problem| self.metrics.refuse(problem, &self.peers, &head.uri))
    }

    async fn dispatch(&self, activity: &Activity, head: &Parts, body: Incoming) -> Result<Response, Problem> {
        let (route, id) = route::find(&OPERATIONS, &head.method, head.uri.path())?;
        let capability = || self.tokens.authenticate(&self.config, &head.headers).inspect(|_| activity.trust());
        self.check_level(route, id, head)?;
        let answer = match route {
            Route::Call => self.counted(self.call(&*capability()?, id, body)).await,
            Route::Show => self.show(&*capability()?, id).await,
            Route::Mailbox => self.mailbox(&*capability()?, id).await,
            Route::Acknowledge => self.acknowledge(&*capability()?, id, body).await,
            Route::Status => self.status(&*capability()?).await,
            Route::Join => self.join(body).await,
            Route::Health => Ok(self.health().await),
            Route::Metrics => self.metrics().await,
            Route::Ready => {
                match self.with(|event_loop| event_loop.clock.now().mono < event_loop.node().lease_end()).await? {
                    true => Ok(body::json(&json!({ "ready": true }))),
                    false => Err(Problem::unavailable("not-ready", "the node has no lease from the cluster group")),
                }
            }
            Route::Document => Ok(body::full(body::JSON, Bytes::from_static(DOCUMENT.as_bytes()))),
            Route::Admin(route) => self.administer(&*capability()?, route, id, body).await,
        };
        answer.map_err(|problem| self.or_global(route, id, problem))
    }

    async fn administer(&self, by: &Capability, route: Admin, id: &str, body: Incoming) -> Result<Response, Problem> {
        auth::permit(by, Operation::Admin, "")?;
        let answer = match route {
            Admin::List => return self.list().await,
            Admin::Why => return self.why(id).await,
            Admin::Mailboxes => return self.mailboxes().await,
            Admin::Spawn => self.spawn(body).await,
            Admin::End => self.end(id).await,
            Admin::Migrate => self.migrate(id, body).await,
            Admin::Upload => self.upload(body).await,
            Admin::Invite => self.invite(body).await,
            Admin::Leave => self.remove(Command::Leave, body).await,
            Admin::Quarantine => self.remove(Command::Quarantine, body).await,
            Admin::Promote => self.change_vote(Command::Promote, body).await,
            Admin::Demote => self.change_vote(Command::Demote, body).await,
            Admin::Faults => {
                let faults = self.read_json(body, admin::FAULTS).await?;
                admin::inject(&self.config, &self.peers, &self.with(|event_loop| event_loop.disks()).await?, &faults)
            }
        };
        let outcome = answer.as_ref().map_or_else(Problem::code, |_| "done");
        tracing::info!(subject = by.subject, request = ?route, outcome, "answered an admin request");
        answer
    }

    async fn read_json<T: DeserializeOwned>(&self, body: Incoming, shape: &str) -> Result<T, Problem> {
        body::parse(&self.bodies.read(body, body::SMALL_BYTES, self.limits.stall).await?.0, shape)
    }

    /// An answer that counts against the memory for bodies until it is sent.
    fn large(&self, answer: &serde_json::Value) -> Response {
        let text = answer.to_string();
        let charge = self.bodies.overdraw(text.len());
        body::full(body::JSON, body::guarded(text, charge))
    }

    async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut EventLoop) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        self.event_loop.with(work).await.ok_or_else(Problem::stopped)
    }

    /// Looks at this node's replica, which may be behind. A node without a vote redirects to a voter.
    async fn look<T: Send + 'static>(
        &self,
        look: impl FnOnce(&EventLoop, &Cluster) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        self.with(|event_loop| {
            look(
                event_loop,
                event_loop.cluster().ok_or_else(|| Problem::not_leader(event_loop.connected_voters().next()))?,
            )
        })
        .await?
    }

    async fn require_vote(&self) -> Result<(), Problem> {
        self.look(|_, _| Ok(())).await
    }

    async fn in_time<T, E>(&self, answer: impl Future<Output = Result<T, E>>) -> Result<T, Problem> {
        let timeout = self.config.consensus.request_timeout.unwrap_or(REQUEST_TIMEOUT);
        Ok(tokio::time::timeout(timeout, answer).await.ok().and_then(Result::ok).ok_or(ProposeError::TimedOut)?)
    }

    /// Commits a command, or makes an empty read without one. Only the group's leader does so.
    async fn ask(&self, group: GroupId, command: Option<Bytes>) -> Result<Bytes, Problem> {
        self.require_vote().await?;
        match self.in_time(self.with(move |event_loop| event_loop.ask(group, command)).await?).await? {
            Outcome::Applied { result, .. } | Outcome::Read { result, .. } => Ok(result),
            Outcome::NotLeader { leader } => Err(Problem::not_leader(leader)),
            Outcome::Overloaded => Err(ProposeError::Overloaded.into()),
            Outcome::TooLarge { limit, .. } => Err(Problem::too_large("this command", limit as usize)),
            Outcome::Unknown | Outcome::Accepted { .. } | Outcome::Replied(_) => {
                Err(ProposeError::LeadershipLost.into())
            }
        }
    }

    /// Afterwards this node's replica has all that was decided before the request.
    async fn catch_up(&self) -> Result<(), Problem> {
        self.catch_up_with(CLUSTER).await
    }

    async fn catch_up_with(&self, group: GroupId) -> Result<(), Problem> {
        self.ask(group, None).await.map(drop).map_err(|problem| match problem.code() {
            "unknown-outcome" => Problem::not_leader(None),
            _ => problem,
        })
    }

    async fn decide(&self, command: &Command) -> Result<(), Problem> {
        let answer: Option<Result<(), Refusal>> = decode(&self.ask(CLUSTER, Some(encode(command))).await?);
        answer.unwrap_or(Err(Refusal::Malformed)).map_err(|refusal| match refusal {
            Refusal::BadTarget(..) => Problem::conflict("refused", self.with_regions(&refusal.to_string())),
            _ => refusal.into(),
        })
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let detail = refusal.to_string();
        match refusal {
            Refusal::Join(_) => Self::new(StatusCode::FORBIDDEN, "not-admitted", detail),
            Refusal::BadSpec => Self::malformed(detail),
            _ => Self::conflict("refused", detail),
        }
    }
}

#[cfg(test)]
#[test]
fn the_document_lists_the_routers_operations_and_which_need_a_token() {
    let document: serde_json::Value = serde_json::from_str(DOCUMENT).unwrap();
    let items = document["paths"].as_object().unwrap().values().flat_map(|item| item.as_object().unwrap().keys());
    assert_eq!(items.filter(|name| *name != "parameters").count(), OPERATIONS.len());
    for (method, path, route) in OPERATIONS {
        let operation = &document["paths"][path][method.to_lowercase()];
        assert!(operation["responses"]["200"].is_object(), "{method} {path}");
        let is_open = matches!(route, Route::Join | Route::Health | Route::Ready | Route::Metrics | Route::Document);
        assert_eq!(operation["security"] == json!([]), is_open, "{method} {path}");
    }
}
