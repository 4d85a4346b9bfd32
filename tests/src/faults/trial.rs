//! A cluster of any kind, with one client and one operator.
//!
//! The client stores keys. A federation has none, so there it calls agents of the program `cache`.
//! Some keys first get an outdated value with a one-off write, which is replayed after the fault.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use quorumscope_harness::cluster::{Cluster, ClusterPlan};
use quorumscope_harness::command::binary;
use quorumscope_harness::http::Reply;
use quorumscope_harness::{eventually, wait_until};
use serde_json::{Value, json};

/// A node times out a request after 5 s.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(6);

/// A cache has 256 slots. Keys of two characters from these alphabets never share one.
const CACHE_KEY_ALPHABETS: (&[u8], &[u8]) = (b"abcdefgh", b"abcdefghijklmnopqrstuvwxyz");

/// The caches of a federation hold more than the largest disk.
pub(super) const CACHE_AGENTS: usize = 8;

/// The number of one-off writes that a trial replays, and their value.
const REPLAYED_WRITES: usize = 2;
const OUTDATED_VALUE: &str = "outdated";

pub(super) struct Trial {
    pub(super) kind: &'static str,
    pub(super) cluster: Cluster,
    /// The acknowledged value of each key.
    pub(super) acknowledged_values: BTreeMap<usize, String>,
    /// The request line and the headers of each acknowledged one-off write.
    pub(super) one_off_writes: Vec<(String, String)>,
}

pub(super) fn plan_for_kind(kind: &str) -> ClusterPlan {
    match kind {
        "shards" => ClusterPlan { shards: Some(2), ..ClusterPlan::new(&binary(), "raft") },
        "federation" => ClusterPlan { federation: Some("--zones a,b,c".into()), ..ClusterPlan::new(&binary(), "raft") },
        protocol => ClusterPlan::new(&binary(), protocol),
    }
}

impl Trial {
    /// Starts a cluster with the default settings. `prepare` runs before the data directories are formatted.
    pub(super) fn start(kind: &'static str, prepare: impl FnOnce(&mut Cluster)) -> Self {
        Self::start_with_plan(kind, plan_for_kind(kind), prepare)
    }

    pub(super) fn start_with_plan(kind: &'static str, plan: ClusterPlan, prepare: impl FnOnce(&mut Cluster)) -> Self {
        let mut cluster = Cluster::generate(plan, None);
        prepare(&mut cluster);
        for node in cluster.nodes() {
            cluster.format_data_dir(node, "--init");
        }
        cluster.start_all();
        let trial = Self { kind, cluster, acknowledged_values: BTreeMap::new(), one_off_writes: Vec::new() };
        trial.start_caches();
        trial
    }

    pub(super) fn has_keys(&self) -> bool {
        self.kind != "federation"
    }

    pub(super) fn is_byzantine(&self) -> bool {
        matches!(self.kind, "pbft" | "hotstuff" | "hybrid")
    }

    /// Starts the agents of a federation, unless they are running already.
    pub(super) fn start_caches(&self) {
        if !self.has_keys() {
            let body = json!({ "name": "cache", "program": "cache", "count": CACHE_AGENTS }).to_string();
            wait_until("the caches run", || {
                self.cluster.retry_request("POST /federation/agents", "", &body);
                let agent = self.cluster.retry_request("GET /federation/agents/cache-1", "", "");
                agent.json()["state"] == "placed"
            });
        }
    }

    /// The request that writes a key, or reads it.
    pub(super) fn key_request(&self, key: usize, value: Option<&str>) -> (String, String) {
        if self.has_keys() {
            return match value {
                Some(value) => (format!("PUT /kv/k{key}"), value.to_owned()),
                None => (format!("GET /kv/k{key}"), String::new()),
            };
        }
        let cache = key % CACHE_AGENTS + 1;
        let slot = key / CACHE_AGENTS;
        let (first_letters, second_letters) = CACHE_KEY_ALPHABETS;
        let name = String::from_iter(
            [first_letters[slot / second_letters.len()], second_letters[slot % second_letters.len()]].map(char::from),
        );
        let text = value.map_or(name.clone(), |value| format!("{name}={value}"));
        (
            format!("POST /federation/agents/cache-{cache}/call"),
            json!({ "text": text, "read": value.is_none() }).to_string(),
        )
    }

    /// Writes this many further keys.
    pub(super) fn write_keys(&mut self, count: usize) {
        let first_key = self.acknowledged_values.last_key_value().map_or(0, |(key, _)| key + 1);
        for key in first_key..first_key + count {
            let value = format!("the value of key {key}.");
            let (request, body) = self.key_request(key, Some(&value));
            if self.has_keys() && self.one_off_writes.len() < REPLAYED_WRITES {
                self.write_one_off(&request);
            }
            let reply = self.cluster.retry_request(&request, "", &body);
            assert_eq!(reply.status, 200, "{reply:?}");
            self.acknowledged_values.insert(key, value);
        }
    }

    fn write_one_off(&mut self, request: &str) {
        // A node whose clock has just jumped may issue a session that is not valid.
        let headers = eventually("a one-off write is acknowledged", || {
            let session =
                self.cluster.retry_request("POST /sessions?one_off_ms=300000", "", "").string_field("session")?;
            let headers = format!("Session: {session}\r\nRequest-Number: 2\r\n");
            self.send_to_all_nodes(request, &headers).iter().any(|reply| reply.status == 200).then_some(headers)
        });
        self.one_off_writes.push((request.into(), headers));
    }

    /// Sends a one-off write to each node, and returns the responses.
    fn send_to_all_nodes(&self, request: &str, headers: &str) -> Vec<Reply> {
        let send = |node| {
            self.cluster.connect(node, ATTEMPT_TIMEOUT).request_with_headers(request, headers, OUTDATED_VALUE).ok()
        };
        self.cluster.active_nodes().into_iter().filter_map(send).collect()
    }

    /// Replays the one-off writes. Then reads each acknowledged key, and returns their number.
    pub(super) fn verify_all_keys(&mut self) -> usize {
        let is_handled =
            |reply: &Reply| !reply.is_rejection() || reply.string_field("code").as_deref() == Some("disk-full");
        for (request, headers) in &self.one_off_writes {
            eventually("a replayed write is handled", || {
                self.send_to_all_nodes(request, headers).into_iter().find(is_handled)
            });
        }
        for (key, value) in &self.acknowledged_values {
            let (request, body) = self.key_request(*key, None);
            let field = if self.has_keys() { "value" } else { "text" };
            let actual = self.cluster.retry_request(&request, "", &body).string_field(field);
            assert!(actual.as_ref() == Some(value), "{}: the acknowledged key {key} is lost", self.kind);
        }
        self.cluster.assert_alive();
        self.acknowledged_values.len()
    }

    pub(super) fn send_to_node(&self, node: u16, request: &str, body: &str) -> Option<Reply> {
        self.cluster.connect(node, ATTEMPT_TIMEOUT).request(request, body).ok()
    }

    pub(super) fn data_dir(&self, node: u16) -> PathBuf {
        self.cluster.sandbox.dir.join(format!("cluster/n{node}/data"))
    }

    /// The sum of a node's series whose line begins with `name` and contains `label`.
    pub(super) fn sum_series(&self, node: u16, name: &str, label: &str) -> u64 {
        let metrics_reply = eventually("the node has metrics", || {
            self.send_to_node(node, "GET /metrics", "").filter(|reply| reply.status == 200)
        });
        let series = metrics_reply.body.lines().filter(|line| line.starts_with(name) && line.contains(label));
        series.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
    }

    /// The nodes by the number of groups that they lead, the fewest first.
    pub(super) fn nodes_by_groups_led(&self) -> Vec<u16> {
        let mut nodes = self.cluster.active_nodes();
        nodes.reverse();
        nodes.sort_by_cached_key(|node| self.sum_series(*node, "consensus_role", r#"role="leader""#));
        nodes
    }

    /// The status of a health check, if the node answers.
    pub(super) fn health_status(&self, node: u16, name: &str) -> Option<String> {
        self.send_to_node(node, "GET /health", "")?.json()["checks"][name]["status"].as_str().map(str::to_owned)
    }

    /// Waits until a node's check is not healthy. Returns its status.
    pub(super) fn await_unhealthy(&self, nodes: &[u16], name: &str) -> String {
        eventually(&format!("the check `{name}` complains"), || {
            nodes.iter().filter_map(|node| self.health_status(*node, name)).find(|status| status != "healthy")
        })
    }

    /// Waits until a node logs a message with these words. Returns that node, and the message up to its advice.
    pub(super) fn await_log_message(&self, nodes: &[u16], words: &str) -> (u16, String) {
        let find_in_log = |node: &u16| {
            let log = self.cluster.read_log(*node);
            let message = |line: &str| Some(serde_json::from_str::<Value>(line).ok()?["message"].as_str()?.to_owned());
            let matching = log.lines().filter_map(message).find(|message| message.contains(words))?;
            Some((*node, matching.split(';').next()?.to_owned()))
        };
        eventually(&format!("a node logs \"{words}\""), || nodes.iter().find_map(find_in_log))
    }
}
