//! The route table of a key-value node.

use super::endpoint::Endpoint;
use super::keys::{self, KeyPaths};
use super::problem::Problem;
use super::service::Service;
use super::{KvService, admin, commits, kv, receipts, spec, status};
use quorumscope_node::runtime::metrics::Metric;
use quorumscope_node::runtime::observed::ReplicaReading;

impl Service for KvService {
    const CLUSTER_KIND: &str = "an ordinary cluster";

    fn endpoints() -> Vec<Endpoint<Self>> {
        let paths = KeyPaths { key: "/kv/{key}", list: "/kv", watch: "/watch" };
        let mut endpoints = keys::endpoints(paths, (), spec::key_operation);
        endpoints.extend([
            Endpoint::post("/bft/requests", receipts::signed_requests, spec::signed_requests).body(),
            Endpoint::post("/raft/propose", kv::propose, spec::propose)
                .headers(&["session", "request-number", "acknowledged", "signed-by"])
                .body(),
            Endpoint::post("/sessions", kv::open_session, spec::open_session)
                .query(&["one_off_ms"])
                .headers(&["signed-by", "signed-at"]),
            Endpoint::delete("/sessions/{id}", kv::close_session, spec::close_session),
            Endpoint::get("/time", kv::time, spec::time),
            Endpoint::get("/raft/commits", commits::commits, spec::commits)
                .query(&["after"])
                .headers(&["last-event-id"]),
            Endpoint::get("/bft/status", status::bft_status, spec::bft_status),
            Endpoint::post("/raft/members", admin::change_members, spec::change_kv_members).body(),
            Endpoint::post("/raft/transfer", admin::transfer, spec::transfer).body(),
            Endpoint::post("/raft/snapshot", admin::snapshot, spec::snapshot),
            Endpoint::get("/raft/backup", admin::backup, spec::backup),
            Endpoint::post("/raft/format", admin::raise_format, spec::raise_format).body(),
        ]);
        endpoints
    }

    fn document() -> &'static str {
        &spec::DOCUMENT
    }

    async fn readings(&self) -> Result<Vec<ReplicaReading>, Problem> {
        Ok(vec![self.context.reading(self.observe().await?)])
    }

    async fn collect_metrics(&self) -> Result<Vec<Metric>, Problem> {
        let reading = self.context.reading(self.observe().await?);
        Ok(self.metrics.meter.single_group_metrics(&self.peers, reading))
    }
}
