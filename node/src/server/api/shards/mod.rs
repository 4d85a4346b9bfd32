//! The REST interface of a sharded cluster's node.
//!
//! Any node answers any request. `keys` serves the three kinds of keys, and this file the map. `openapi.json` in this
//! folder describes both, with the components of an ordinary node's document.

mod keys;

use std::io;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use hyper::Request;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use quorumscope_federation::shard::{Answer, Command, GroupId, Move, Question, Range, Refusal, Slot};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::time::{Instant, timeout_at};

use super::body::{self, Budget, Response};
use super::connections::{self, Activity, Service};
use super::health::{self, Checks};
use super::metrics::Metrics;
use super::problem::Problem;
use super::{Limits, REQUEST_TIMEOUT, auth, route};
use crate::groups::shards::{Failed, Handle, Status};
use crate::net::peers::Peers;
use crate::node::propose::ProposeError;
use crate::server::telemetry::metrics::{Metric, gauge};
use crate::setup::config::NodeConfig;
use crate::setup::token::Operation;

#[derive(Clone, Copy, Debug)]
enum Route {
    Key(Operation),
    OpenSession,
    Split,
    Move,
    Map,
    Health,
    Ready,
    Metrics,
    Document,
}

/// The paths of sharded, global and local keys.
const KEYS: [&str; 3] = ["/kv/{key}", "/global/{key}", "/local/{key}"];

/// Method, path and route of each operation. The first three stand for all of [`KEYS`].
const OPERATIONS: [(&str, &str, Route); 11] = [
    ("PUT", KEYS[0], Route::Key(Operation::Set)),
    ("GET", KEYS[0], Route::Key(Operation::Get)),
    ("DELETE", KEYS[0], Route::Key(Operation::Delete)),
    ("POST", "/sessions", Route::OpenSession),
    ("POST", "/shards/split", Route::Split),
    ("POST", "/shards/move", Route::Move),
    ("GET", "/shards", Route::Map),
    ("GET", "/health", Route::Health),
    ("GET", "/ready", Route::Ready),
    ("GET", "/metrics", Route::Metrics),
    ("GET", "/openapi.json", Route::Document),
];

static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
    let parse = |text| serde_json::from_str::<Value>(text).expect("a test parses both documents");
    let (mut document, mut shared) = (parse(include_str!("openapi.json")), parse(route::DOCUMENT));
    for path in &KEYS[1..] {
        document["paths"][path] = document["paths"][KEYS[0]].clone();
    }
    for path in ["/health", "/metrics"] {
        document["paths"][path] = shared["paths"][path].take();
    }
    for name in ["Changed", "Shards"] {
        shared["components"]["responses"][name] = document["components"]["responses"][name].take();
    }
    document["components"] = shared["components"].take();
    document.to_string()
});

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Split {
    slot: u32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Order {
    slot: u32,
    to: String,
}

/// What all requests share.
pub(super) struct Api {
    config: NodeConfig,
    peers: Peers,
    node: Handle,
    limits: Limits,
    tokens: auth::Tokens,
    bodies: Budget,
    metrics: Metrics,
}

/// Serves the API until the future is dropped. It ends only if the certificate for TLS cannot be used.
pub(crate) async fn serve(listener: TcpListener, config: NodeConfig, peers: Peers, node: Handle) -> io::Error {
    let tls = match crate::setup::tls::api_acceptor(&config) {
        Ok(tls) => tls,
        Err(error) => return io::Error::other(error),
    };
    let limits = Limits::default();
    let (tokens, bodies) = (auth::Tokens::default(), Budget::new(limits.body_bytes));
    let api = Api { config, peers, node, limits, tokens, bodies, metrics: Metrics::new() };
    match connections::accept(listener, tls, Service::Shards(Arc::new(api)), limits).await {}
}

impl Api {
    pub(super) async fn answer(&self, activity: &Activity, request: Request<Incoming>) -> Response {
        let (head, body) = request.into_parts();
        let answer = self.dispatch(activity, &head, body).await;
        answer.unwrap_or_else(|problem| self.metrics.refuse(problem, &self.peers, &head.uri))
    }

    async fn dispatch(&self, activity: &Activity, head: &Parts, body: Incoming) -> Result<Response, Problem> {
        let is_key = KEYS.iter().any(|path| head.uri.path().starts_with(path.trim_end_matches("{key}")));
        let (route, _) = route::find(&OPERATIONS, &head.method, if is_key { KEYS[0] } else { head.uri.path() })?;
        let capability = || self.tokens.authenticate(&self.config, &head.headers).inspect(|_| activity.trust());
        match route {
            Route::Key(operation) => self.key(&*capability()?, operation, head, body).await,
            Route::OpenSession => {
                capability()?;
                self.open_session().await
            }
            Route::Split | Route::Move => {
                let by = capability()?;
                auth::permit(&by, Operation::Admin, "")?;
                let bytes = self.bodies.read(body, body::SMALL_BYTES, self.limits.stall).await?.0;
                let done = match route {
                    Route::Split => self.split(body::parse(&bytes, r#"{"slot":4096}"#)?).await,
                    _ => self.shift(body::parse(&bytes, r#"{"slot":4096,"to":"g2"}"#)?).await,
                };
                let outcome = done.as_ref().map_or_else(Problem::code, |()| "done");
                tracing::info!(subject = by.subject, request = ?route, outcome, "answered an admin request");
                done?;
                self.map().await
            }
            Route::Map => self.map().await,
            Route::Health => Ok(self.health().await),
            Route::Metrics => self.metrics().await,
            Route::Ready => {
                match self.node.status().await?.iter().find(|group| group.reading.now.status.leader.is_none()) {
                    None => Ok(body::json(&json!({ "ready": true }))),
                    Some(group) => Err(Problem::unavailable("not-ready", format!("{} has no leader", group.id))),
                }
            }
            Route::Document => Ok(body::full(body::JSON, Bytes::from_static(DOCUMENT.as_bytes()))),
        }
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.config.consensus.request_timeout.unwrap_or(REQUEST_TIMEOUT)
    }

    /// Commits a command in the global group.
    async fn decide(&self, command: Command) -> Result<Answer, Problem> {
        match self.node.ask(|_| GroupId::Global, Question::Command(command), self.deadline()).await?.1 {
            Answer::Refused(refusal) => Err(refusal.into()),
            answer => Ok(answer),
        }
    }

    async fn split(&self, Split { slot }: Split) -> Result<(), Problem> {
        self.decide(Command::Split(Slot(slot))).await?;
        Ok(self.node.catch_up(self.deadline()).await.map_err(|_| Failed::Unknown)?)
    }

    /// Waits for the end of the move. A range that is at its target needs none, so a client may repeat the request.
    async fn shift(&self, Order { slot, to }: Order) -> Result<(), Problem> {
        let (slot, to) = (Slot(slot), to.strip_prefix('g').and_then(|number| number.parse().ok()).unwrap_or(0));
        let order = Question::Command(Command::Move(slot, to));
        let id = match self.node.ask(|_| GroupId::Global, order, self.deadline()).await?.1 {
            Answer::Ordered(id) => id,
            Answer::Refused(Refusal::AlreadyThere) => return Ok(self.node.catch_up(self.deadline()).await?),
            Answer::Refused(refusal) => return Err(refusal.into()),
            _ => return Err(Failed::Unknown.into()),
        };
        let mut map = self.node.map.clone();
        let ended = map.wait_for(|(applied, map)| applied.0 >= id.0 && map.moves().iter().all(|other| other.id != id));
        let group = timeout_at(self.deadline(), ended).await.ok().and_then(Result::ok).map(|it| it.1.group_of(slot));
        if group.ok_or(Failed::Unknown)? != GroupId::Shard(to) {
            let detail = "the target refused the range: it has no room, or a group did not answer for 5 s";
            return Err(Problem::conflict("move-refused", detail));
        }
        Ok(())
    }

    async fn health(&self) -> Response {
        let readings = self.node.status().await.ok().map(|all| Vec::from_iter(all.into_iter().map(|it| it.reading)));
        health::page(readings.map(|readings| Checks::of(&self.config, &self.peers, &readings)))
    }

    #[rustfmt::skip]
    async fn metrics(&self) -> Result<Response, Problem> {
        let (groups, (_, map)) = (self.node.status().await?, self.node.map.borrow().clone());
        let (mut readings, mut all) = (Vec::new(), Metric::all(None, [
            ("consensus.shard.ranges", "", "Ranges in this node's map.", gauge(map.ranges().count() as u64)),
            ("consensus.shard.moves", "", "Moves of ranges under way.", gauge(map.moves().len() as u64)),
        ]));
        for Status { usage, reading, .. } in groups {
            all.extend(Metric::all(reading.group.as_deref(), [
                ("consensus.shard.keys", "", "Keys of the group.", gauge(usage.keys)),
                ("consensus.shard.size", "By", "Its keys and values, as its limit counts them.", gauge(usage.bytes)),
            ]));
            readings.push(reading);
        }
        all.extend(self.metrics.meter.replicas(&self.peers, &readings));
        Ok(self.metrics.page(all))
    }

    /// This node's replicas may be behind.
    async fn map(&self) -> Result<Response, Problem> {
        let groups = self.node.status().await?.into_iter().map(|group| {
            let (name, leader) =
                (group.id.to_string(), group.reading.now.status.leader.map(|leader| leader.to_string()));
            let (keys, bytes, syncs) = (group.usage.keys, group.usage.bytes, group.reading.disk.usage().syncs);
            json!({ "name": name, "leader": leader, "keys": keys, "bytes": bytes, "syncs": syncs })
        });
        let (applied, map) = self.node.map.borrow().clone();
        let range = |(range, group): (Range, GroupId)| {
            let target = map.moves().iter().find(|order| order.range == range && order.verdict.is_none());
            let target = target.map(|Move { to, .. }| GroupId::Shard(*to).to_string());
            json!({ "first": range.start.0, "last": range.end.0 - 1, "group": group.to_string(), "moving_to": target })
        };
        let (ranges, groups): (Vec<_>, Vec<_>) = (map.ranges().map(range).collect(), groups.collect());
        Ok(body::json(&json!({ "index": applied.0, "ranges": ranges, "moves": map.moves().len(), "groups": groups })))
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NoSlot | Refusal::NoGroup(_) => Self::malformed(refusal.to_string()),
            Refusal::Busy(_) => Self::conflict("busy", refusal.to_string()),
            Refusal::AlreadyThere | Refusal::TooManyRanges => Self::conflict("refused", refusal.to_string()),
        }
    }
}

impl From<Failed> for Problem {
    fn from(failed: Failed) -> Self {
        match failed {
            Failed::NoLeader => Self::unavailable("no-leader", "this node reaches no leader of the group; try again"),
            Failed::Moving => Self::unavailable("moving", "the key's range is moving; try again"),
            Failed::Overloaded => ProposeError::Overloaded.into(),
            Failed::DiskFull => Self::unavailable("disk-full", "the leader's disk is nearly full; free space"),
            Failed::Stopped => Self::stopped(),
            Failed::Unknown => ProposeError::TimedOut.into(),
        }
    }
}

#[cfg(test)]
#[test]
fn the_document_lists_the_routers_operations_and_each_reference_has_a_target() {
    let document: Value = serde_json::from_str(&DOCUMENT).unwrap();
    let items = document["paths"].as_object().unwrap().values().flat_map(|item| item.as_object().unwrap().keys());
    assert_eq!(items.filter(|name| *name != "parameters").count(), OPERATIONS.len() + 2 * 3);
    for (method, path, route) in OPERATIONS {
        let operation = &document["paths"][path][method.to_lowercase()];
        assert!(operation["responses"]["200"].is_object(), "{method} {path}");
        let is_open = matches!(route, Route::Map | Route::Health | Route::Ready | Route::Metrics | Route::Document);
        assert_eq!(operation["security"] == json!([]), is_open, "{method} {path}");
    }
    for reference in DOCUMENT.split(r##""$ref":"#"##).skip(1).filter_map(|rest| rest.split('"').next()) {
        assert!(document.pointer(reference).is_some_and(Value::is_object), "{reference}");
    }
}
