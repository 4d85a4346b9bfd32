//! REST API of a federation node.
//!
//! A voter serves status requests locally, forwards agent calls to the agent's host and redirects other requests to the
//! leader. A non-voter redirects to a voter. `routes` lists the operations. Then read `nodes` and `agents`.

mod agents;
mod backup;
mod call;
mod mailboxes;
mod monitoring;
mod nodes;
mod regions;
mod routes;
mod spec;
mod upgrade;
mod voters;

use std::io;
use std::ops::Deref;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use hyper::StatusCode;
use quorumscope_core::crypto::Hash256;
use quorumscope_core::driver::ProposeError;
use quorumscope_federation::cluster::{ClusterRejection, ClusterState, Command};
use quorumscope_federation::types::{decode, encode};
use quorumscope_node::runtime::observed::TraceSpan;
use serde::Serialize;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::sync::mpsc;

use crate::federation::{CLUSTER, Handle, LocalNode};
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::GroupId;
use quorumscope_node::runtime::health::Checks;
use quorumscope_node::runtime::metrics::Metric;
use quorumscope_node::runtime::observed::{Counters, ReplicaReading};
use quorumscope_node::setup::config::NodeConfig;
use quorumscope_node::storage::disk::Disk;
use quorumscope_server::api::Limits;
use quorumscope_server::api::body::{self, Response};
use quorumscope_server::api::endpoint::Endpoint;
use quorumscope_server::api::problem::Problem;
use quorumscope_server::api::service::{self, ApiState, Service};

/// Service state of a federation node.
pub(super) struct FederationService {
    state: ApiState,
    genesis: Hash256,
    handle: Handle,
    sessions: Mutex<call::SessionPool>,
    /// Limits compilation of uploaded programs to one at a time.
    compiler: Semaphore,
    /// Counters for agent calls. A successful call counts as committed.
    calls: Mutex<Counters>,
    state_counts: Arc<Mutex<monitoring::StateCounts>>,
}

impl Deref for FederationService {
    type Target = ApiState;

    fn deref(&self) -> &ApiState {
        &self.state
    }
}

/// Serves the API until the future is dropped. The future completes only if the TLS certificate is unusable.
pub(crate) async fn serve(
    (listener, spans): (TcpListener, mpsc::Receiver<TraceSpan>),
    config: NodeConfig,
    genesis: Hash256,
    peers: Peers,
    handle: Handle,
    seed: u64,
) -> io::Error {
    let sessions = Mutex::new(call::SessionPool::new(seed));
    let compiler = Semaphore::new(1);
    let state = ApiState::new(config.into(), peers, Limits::default());
    let service = FederationService {
        state,
        genesis,
        handle,
        sessions,
        compiler,
        calls: Mutex::default(),
        state_counts: Arc::default(),
    };
    service::serve(service, listener, Some(spans)).await
}

impl Service for FederationService {
    const CLUSTER_KIND: &str = "a federation";

    fn endpoints() -> Vec<Endpoint<Self>> {
        routes::endpoints()
    }

    fn document() -> &'static str {
        &spec::DOCUMENT
    }

    async fn readings(&self) -> Result<Vec<ReplicaReading>, Problem> {
        self.on_event_loop(|local| local.stats().readings).await
    }

    async fn checks(&self) -> Result<Checks, Problem> {
        self.health().await
    }

    async fn collect_metrics(&self) -> Result<Vec<Metric>, Problem> {
        self.metrics().await
    }

    async fn disks(&self) -> Result<Vec<Disk>, Problem> {
        self.on_event_loop(|local| local.disks()).await
    }
}

impl FederationService {
    /// Builds a JSON response that is charged to the body memory budget until it has been sent.
    fn large_json_response(&self, response: &impl Serialize) -> Response {
        let text = body::sorted_json(response);
        let charge = self.bodies.force_reserve(text.len());
        body::full(body::JSON, body::guarded(text, charge))
    }

    /// Runs `work` on the node's event loop.
    async fn on_event_loop<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut LocalNode<'_>) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        self.handle.on_event_loop(work).await.ok_or_else(Problem::stopped)
    }

    /// Runs `read` on the local replica, which may be stale. A non-voter redirects to a voter instead.
    async fn local_read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&LocalNode<'_>, &ClusterState) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        self.on_event_loop(|local| {
            let Some(cluster) = local.cluster() else {
                return Err(Problem::not_leader(local.connected_voters().next()));
            };
            read(local, cluster)
        })
        .await?
    }

    async fn require_voter(&self) -> Result<(), Problem> {
        self.local_read(|_, _| Ok(())).await
    }

    async fn with_timeout<T, E>(&self, response: impl Future<Output = Result<T, E>>) -> Result<T, Problem> {
        match tokio::time::timeout(self.timeout(), response).await {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(_)) | Err(_) => Err(ProposeError::TimedOut(None).into()),
        }
    }

    /// Commits `command` to `group`, or performs an empty read if it is `None`. Succeeds only on the group's leader.
    async fn submit(&self, group: GroupId, command: Option<Bytes>) -> Result<Bytes, Problem> {
        self.require_voter().await?;
        let response = tokio::time::timeout(self.timeout(), self.handle.submit(group, command)).await;
        match response.unwrap_or(Err(ProposeError::TimedOut(None))) {
            Ok(result) => Ok(result),
            Err(ProposeError::TooLarge { limit, .. }) => Err(Problem::too_large("this command", limit as usize)),
            Err(error) => Err(error.into()),
        }
    }

    /// Read barrier: waits until the local replica of the cluster group has applied everything committed before this
    /// call.
    async fn catch_up(&self) -> Result<(), Problem> {
        self.catch_up_with(CLUSTER).await
    }

    async fn catch_up_with(&self, group: GroupId) -> Result<(), Problem> {
        match self.submit(group, None).await {
            Ok(_) => Ok(()),
            Err(problem) if problem.code() == "unknown-outcome" => Err(Problem::read_timed_out()),
            Err(problem) => Err(problem),
        }
    }

    /// Commits `command` to the cluster group. Fails if the state machine rejects it.
    async fn commit(&self, command: &Command) -> Result<(), Problem> {
        let response = self.submit(CLUSTER, Some(encode(command))).await?;
        let result: Option<Result<(), ClusterRejection>> = decode(&response);
        match result.unwrap_or(Err(ClusterRejection::Malformed)) {
            Ok(()) => Ok(()),
            Err(rejection @ ClusterRejection::BadTarget(..)) => {
                Err(Problem::conflict("refused", self.text_with_region_names(&rejection.to_string())))
            }
            Err(rejection) => Err(cluster_problem(rejection)),
        }
    }
}

fn cluster_problem(rejection: ClusterRejection) -> Problem {
    let detail = rejection.to_string();
    match rejection {
        ClusterRejection::Join(_) => Problem::new(StatusCode::FORBIDDEN, "not-admitted", detail),
        ClusterRejection::BadSpec => Problem::malformed(detail),
        _ => Problem::conflict("refused", detail),
    }
}
