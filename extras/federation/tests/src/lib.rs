//! A federation of real processes, and a client of its agents.
//!
//! The tests in `all/` and the benchmark `bench-federation` use them.

use std::path::Path;
use std::time::Duration;

use quorumscope_harness::cluster::{Cluster, ClusterPlan};
use quorumscope_harness::eventually;
use quorumscope_harness::http::Connection;
use serde_json::{Value, json};

/// The timeout of one attempt, just above a node's own request timeout of 5 s.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(6);

/// A federation of voters in the zones a, b and c. `options` are further options of `config generate`.
pub fn plan(binary: &Path, nodes: u16, options: &str) -> ClusterPlan {
    ClusterPlan { nodes, federation: Some(format!("--zones a,b,c {options}")), ..ClusterPlan::new(binary, "raft") }
}

/// The regions of [`multi_region_plan`]. Their gateways are n1, n2 and n3.
pub const REGIONS: [&str; 3] = ["eu", "us", "ap"];

/// Three regions, each with a gateway and one voter.
pub fn multi_region_plan(binary: &Path, options: &str) -> ClusterPlan {
    ClusterPlan { regions: &REGIONS, ..plan(binary, 1, options) }
}

/// The gateway and the running nodes of a region.
pub fn nodes_in_region(cluster: &Cluster, region: &str) -> Vec<u16> {
    cluster.active_nodes().into_iter().filter(|node| region_of(*node) == region).collect()
}

/// Returns a node's region. Nodes are assigned to regions round-robin.
pub fn region_of(node: u16) -> &'static str {
    REGIONS[usize::from(node - 1) % REGIONS.len()]
}

/// Retries a request until a node accepts it, and returns the response body. Panics unless the status is 200.
#[track_caller]
pub fn send_request(cluster: &Cluster, request: &str, body: &Value) -> Value {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let reply = cluster.retry_request(request, "", &body);
    assert_eq!(reply.status, 200, "{request}: {reply:?}");
    reply.json()
}

/// Returns an agent's status, as reported by the leader.
#[track_caller]
pub fn agent_status(cluster: &Cluster, name: &str) -> Value {
    send_request(cluster, &format!("GET /federation/agents/{name}"), &Value::Null)
}

/// Returns the federation's status, as reported by a voter.
#[track_caller]
pub fn federation_status(cluster: &Cluster) -> Value {
    send_request(cluster, "GET /federation/status", &Value::Null)
}

/// A session-based client of one agent. It fails over to the next voter on errors.
#[derive(Debug)]
pub struct AgentClient {
    request_line: String,
    session: String,
    /// The number of the session's last request.
    request_number: u64,
    connections: Vec<Connection>,
}

impl AgentClient {
    /// Creates a client that starts at voter index `first_voter` (0-based, modulo the number of voters).
    pub fn new(cluster: &Cluster, agent: &str, session: &str, first_voter: usize) -> Self {
        let mut nodes = cluster.nodes();
        nodes.rotate_left(first_voter % usize::from(cluster.plan.nodes));
        Self::with_nodes(cluster, &nodes, agent, session)
    }

    /// A client that knows only these nodes.
    pub fn with_nodes(cluster: &Cluster, nodes: &[u16], agent: &str, session: &str) -> Self {
        let connections = nodes.iter().map(|node| cluster.connect(*node, ATTEMPT_TIMEOUT)).collect();
        Self {
            request_line: format!("POST /federation/agents/{agent}/call"),
            session: session.into(),
            request_number: 0,
            connections,
        }
    }

    /// Adds a node that joined later to the failover list.
    pub fn add_node(&mut self, cluster: &Cluster, node: u16) {
        self.connections.push(cluster.connect(node, ATTEMPT_TIMEOUT));
    }

    /// Sends the session's next request, retrying until it gets a response.
    #[track_caller]
    pub fn call(&mut self, body: Value) -> Value {
        self.request_number += 1;
        self.resend(body)
    }

    /// Sends a request with the previous request number, as a retry would.
    #[track_caller]
    pub fn resend(&mut self, mut body: Value) -> Value {
        body["session"] = json!({ "id": self.session, "number": self.request_number });
        self.send_with_failover(&body)
    }

    /// Reads the agent's state, retrying until it gets a response. A read has no session.
    #[track_caller]
    pub fn read(&mut self) -> Value {
        self.send_with_failover(&json!({ "read": true }))
    }

    #[track_caller]
    fn send_with_failover(&mut self, body: &Value) -> Value {
        let body = body.to_string();
        let reply = eventually(&format!("`{}` is answered", self.request_line), || {
            let reply = self.connections[0].request(&self.request_line, &body).ok();
            let reply = reply.filter(|reply| !reply.is_rejection() && reply.status != 504);
            if reply.is_none() {
                self.connections.rotate_left(1);
            }
            reply
        });
        assert_eq!(reply.status, 200, "{}: {reply:?}", self.request_line);
        reply.json()
    }

    /// Increments a counter that has no other client, and asserts that the count equals this client's request number.
    #[track_caller]
    pub fn increment(&mut self) -> Value {
        let response = self.call(json!({ "number": 1 }));
        assert_eq!(
            response["number"], self.request_number,
            "{}: an increment is lost or doubled: {response}",
            self.request_line
        );
        response
    }
}
