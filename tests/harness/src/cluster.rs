//! A cluster of real `quorumscope node` processes on loopback.
//!
//! Nodes are numbers: 1 is `n1`. The harness uses only the command line and the REST API.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use serde_json::Value;

use crate::command::binary;
use crate::http::{Connection, Reply};
use crate::process::{Process, Sandbox, Signal, run};
use crate::{TIMEOUT, eventually, wait_until};

/// The names of the protocols.
pub const PROTOCOLS: [&str; 5] = ["raft", "paxos", "pbft", "hotstuff", "hybrid"];

/// How long a status request or one attempt of a retried request may take.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// The parameters of a test cluster.
#[derive(Clone, Debug)]
pub struct ClusterPlan {
    /// The `quorumscope` program.
    pub binary: PathBuf,
    /// The directory in which the cluster's directory is created.
    pub parent: PathBuf,
    /// One of [`PROTOCOLS`].
    pub protocol: String,
    /// The number of voters.
    pub nodes: u16,
    /// If set, the cluster is a federation, generated with these extra `config generate` options.
    pub federation: Option<String>,
    /// The regions of a federation, each with a gateway and `nodes` voters.
    pub regions: &'static [&'static str],
    /// If set, the cluster is sharded into this many groups.
    pub shards: Option<u16>,
    /// If set, each voter is in its own zone, with this emulated one-way delay between zones.
    pub latency: Option<Duration>,
    /// Configuration overrides, without the prefix `QUORUMSCOPE_`. A node reads them when it starts.
    pub overrides: BTreeMap<&'static str, String>,
}

impl ClusterPlan {
    /// Returns a plan for the smallest cluster that tolerates one fault, with fault injection enabled.
    pub fn new(binary: &Path, protocol: &str) -> Self {
        let nodes = if matches!(protocol, "raft" | "paxos") { 3 } else { 4 };
        let parent = std::env::temp_dir();
        let overrides = BTreeMap::from([("NODE_ALLOW_FAULTS", "true".into())]);
        Self {
            binary: binary.into(),
            parent,
            protocol: protocol.into(),
            nodes,
            federation: None,
            regions: &[],
            shards: None,
            latency: None,
            overrides,
        }
    }

    /// Adds an override.
    #[must_use]
    pub fn with_override(mut self, key: &'static str, value: impl ToString) -> Self {
        self.overrides.insert(key, value.to_string());
        self
    }

    /// Sets the number of entries between snapshots. Ignored for Byzantine protocols, whose checkpoints are fixed.
    #[must_use]
    pub fn with_snapshots_every(self, entries: u32) -> Self {
        match self.protocol.as_str() {
            "raft" | "paxos" => self.with_override("CONSENSUS_SNAPSHOT_THRESHOLD", entries),
            _ => self,
        }
    }
}

/// Plans three Raft nodes of the executable under test.
pub fn raft_plan() -> ClusterPlan {
    ClusterPlan::new(&binary(), "raft")
}

/// The processes of a cluster. Dropping it kills them.
#[derive(Debug)]
pub struct Cluster {
    /// The settings that nodes are started with.
    pub plan: ClusterPlan,
    /// The administrator's token.
    pub token: String,
    /// Extra environment variables for each node's process.
    pub environment: BTreeMap<u16, Vec<(&'static str, PathBuf)>>,
    processes: BTreeMap<u16, Process>,
    paused: Option<u16>,
    /// The cluster's directory and ports.
    pub sandbox: Sandbox,
}

impl Cluster {
    /// Generates keys and configuration, for restoring `backup` if given. Does not format or start any node.
    pub fn generate(plan: ClusterPlan, backup: Option<&Path>) -> Self {
        let sandbox = Sandbox::new(&plan.parent);
        let mut cluster = Self {
            plan,
            token: String::new(),
            environment: BTreeMap::new(),
            processes: BTreeMap::new(),
            paused: None,
            sandbox,
        };

        let ClusterPlan { nodes, protocol, .. } = &cluster.plan;
        let port = cluster.sandbox.port;
        let mut command = format!("config generate --dir cluster --nodes {nodes} --protocol {protocol} --port {port}");
        if let Some(options) = &cluster.plan.federation {
            command += &format!(" --federation {}", options.trim());
        }
        for region in cluster.plan.regions {
            command += &format!(" --regions {region}");
        }
        if let Some(shards) = cluster.plan.shards {
            command += &format!(" --shards {shards}");
        }
        if let Some(latency) = cluster.plan.latency {
            let zones = Vec::from_iter((1..=*nodes).map(|node| format!("z{node}")));
            command = format!("{command} --zones {} --latency {}ms", zones.join(","), latency.as_millis());
        }
        if let Some(backup) = backup {
            std::fs::copy(backup, cluster.sandbox.dir.join("backup")).expect("the backup is a file");
            command.push_str(" --backup backup");
            if !matches!(cluster.plan.protocol.as_str(), "raft" | "paxos") {
                let old_cluster_file = backup.with_file_name("cluster/cluster.toml");
                std::fs::copy(old_cluster_file, cluster.sandbox.dir.join("old.toml"))
                    .expect("a signed backup is in its cluster's directory");
                command.push_str(" --trust old.toml");
            }
        }
        cluster.run_cli(&command);

        let token = std::fs::read_to_string(cluster.sandbox.dir.join("cluster/admin.token"));
        cluster.token = token.expect("`config generate` writes a token").trim().into();
        cluster
    }

    /// Generates, formats and starts a cluster, and waits until every node is ready.
    pub fn launch(plan: ClusterPlan) -> Self {
        let mut cluster = Self::generate(plan, None);
        for node in cluster.nodes() {
            cluster.format_data_dir(node, "--init");
        }
        cluster.start_all();
        cluster
    }

    /// Like [`Self::launch`], but the new cluster starts from a backup.
    pub fn restore(plan: ClusterPlan, backup: &Path) -> Self {
        let mut cluster = Self::generate(plan, Some(backup));
        for node in cluster.nodes() {
            cluster.format_data_dir(node, "--restore backup");
        }
        cluster.start_all();
        cluster
    }

    /// Returns the initial voters and the gateways.
    pub fn nodes(&self) -> Vec<u16> {
        let gateways = self.plan.regions.len() as u16;
        let voters = gateways.max(1) * self.plan.nodes;
        (1..=gateways + voters).collect()
    }

    /// Returns the initial voters except `node`.
    pub fn other_voters(&self, node: u16) -> Vec<u16> {
        (1..=self.plan.nodes).filter(|other| *other != node).collect()
    }

    /// The nodes that run and are not paused.
    pub fn active_nodes(&self) -> Vec<u16> {
        self.processes.keys().copied().filter(|node| self.paused != Some(*node)).collect()
    }

    /// Builds a `quorumscope` command that runs in the cluster's directory. `arguments` is split at spaces.
    pub fn cli_command(&self, arguments: &str) -> Command {
        let mut command = Command::new(std::path::absolute(&self.plan.binary).expect("the binary has a path"));
        command.args(arguments.split(' ')).current_dir(&self.sandbox.dir);
        command.envs(self.plan.overrides.iter().map(|(key, value)| (format!("QUORUMSCOPE_{key}"), value)));
        command.env("QUORUMSCOPE_CLIENT", "cluster/client.toml");
        command
    }

    /// Runs a command. Returns its output if it succeeds, and its error message if not.
    pub fn try_run_cli(&self, arguments: &str) -> Result<String, String> {
        let output = run(&mut self.cli_command(arguments));
        let to_text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(to_text(&output.stdout)) } else { Err(to_text(&output.stderr)) }
    }

    /// Runs a command that must succeed, and returns its output.
    #[track_caller]
    pub fn run_cli(&self, arguments: &str) -> String {
        self.try_run_cli(arguments).unwrap_or_else(|error| panic!("`quorumscope {arguments}` failed: {error}"))
    }

    /// Runs a command that is safe to repeat until it succeeds, and returns its output.
    #[track_caller]
    pub fn retry_cli(&self, arguments: &str) -> String {
        eventually(&format!("`{arguments}` succeeds"), || self.try_run_cli(arguments).ok())
    }

    /// Formats a node's data directory with `--init` or `--restore FILE`.
    pub fn format_data_dir(&self, node: u16, options: &str) {
        self.run_cli(&format!("node --config cluster/n{node}/node.toml {options}"));
    }

    /// Starts a node without waiting for it.
    pub fn start(&mut self, node: u16) {
        let mut command = self.cli_command(&format!("node --config cluster/n{node}/node.toml"));
        command.envs(self.environment.get(&node).cloned().unwrap_or_default());
        let replaced = self.processes.insert(node, Process::start(&mut command, &self.sandbox.log_path(node)));
        assert!(replaced.is_none(), "n{node} was running already");
    }

    /// Starts the initial voters and waits until they are ready.
    pub fn start_all(&mut self) {
        for node in self.nodes() {
            self.start(node);
        }
        for node in self.nodes() {
            self.await_applied(node, 0);
        }
    }

    /// A running node's process.
    pub fn process(&mut self, node: u16) -> &mut Process {
        self.processes.get_mut(&node).unwrap_or_else(|| panic!("n{node} does not run"))
    }

    /// Sends SIGKILL to all of `nodes` and waits for them to exit.
    pub fn kill(&mut self, nodes: &[u16]) {
        self.assert_alive();
        for node in nodes {
            self.process(*node).signal(Signal::KILL);
        }
        self.processes.retain(|node, _| !nodes.contains(node));
        self.paused.take_if(|paused| nodes.contains(paused));
    }

    /// Sends SIGTERM. The node must exit with success.
    pub fn terminate(&mut self, node: u16) {
        self.process(node).signal(Signal::TERM);
        let status = self.await_exit(node);
        assert!(status.success(), "n{node} ended with {status} after SIGTERM");
    }

    /// Waits until a node exits.
    pub fn await_exit(&mut self, node: u16) -> ExitStatus {
        let status = eventually(&format!("n{node} exits"), || self.process(node).exit_status());
        self.processes.remove(&node);
        status
    }

    /// Pauses a node with SIGSTOP.
    pub fn pause(&mut self, node: u16) {
        assert!(self.paused.replace(node).is_none(), "the harness pauses one node at a time");
        self.process(node).pause();
    }

    /// Resumes the paused node.
    pub fn resume(&mut self) {
        if let Some(node) = self.paused.take() {
            self.process(node).signal(Signal::CONT);
        }
    }

    /// Panics if a node has exited unexpectedly.
    pub fn assert_alive(&mut self) {
        for (node, process) in &mut self.processes {
            if let Some(status) = process.exit_status() {
                panic!("n{node} exited by itself with {status}");
            }
        }
    }

    /// A connection to a node's API with the administrator's token.
    pub fn connect(&self, node: u16, timeout: Duration) -> Connection {
        Connection::new(self.sandbox.port + node, &self.token, timeout)
    }

    /// A node's `/raft/status`, if it answers.
    pub fn status(&self, node: u16) -> Option<Value> {
        let reply = self.connect(node, ATTEMPT_TIMEOUT).request("GET /raft/status", "").ok()?;
        if reply.status == 200 { Some(reply.json()) } else { None }
    }

    /// Returns a node's complete output, across restarts.
    pub fn read_log(&self, node: u16) -> String {
        std::fs::read_to_string(self.sandbox.log_path(node)).expect("the node has a log")
    }

    /// Whether a node is ready and has applied `index`.
    ///
    /// Under PBFT and the hybrid, only the index is checked: a replica that started a view change alone applies what
    /// the others commit, but has no primary and is not ready until they change view too. In a federation or a sharded
    /// cluster, only readiness is checked.
    pub fn has_applied(&self, node: u16, index: u64) -> bool {
        let is_ready =
            || self.connect(node, ATTEMPT_TIMEOUT).request("GET /ready", "").is_ok_and(|reply| reply.status == 200);
        if self.plan.federation.is_some() || self.plan.shards.is_some() {
            return is_ready();
        }
        let needs_readiness = !matches!(self.plan.protocol.as_str(), "pbft" | "hybrid");
        if needs_readiness && !is_ready() {
            return false;
        }
        self.status(node).is_some_and(|status| status["applied"].as_u64() >= Some(index))
    }

    /// Waits until a node is ready and has applied `index`.
    pub fn await_applied(&mut self, node: u16, index: u64) {
        wait_until(&format!("n{node} is ready and has applied {index}"), || {
            self.assert_alive();
            let has_applied = self.has_applied(node, index);
            if !has_applied && self.plan.protocol == "hotstuff" {
                // An idle HotStuff cluster sends nothing, so a replica catches up only with the next request.
                let _ = self.connect(node, ATTEMPT_TIMEOUT).request("GET /kv/traffic", "");
            }
            has_applied
        });
    }

    /// Waits until a majority of the running, unpaused nodes report one of them as leader, and returns it.
    ///
    /// HotStuff rotates its leader every view and its nodes are often a view apart, so one report is enough there. On
    /// shards, this is the global group's leader.
    pub fn await_leader(&self) -> u16 {
        eventually("a majority names a leader", || {
            let active_nodes = self.active_nodes();
            let reported_leaders: Vec<_> =
                active_nodes.iter().filter_map(|node| self.leader_reported_by(*node)).collect();
            let votes = |node: u16| reported_leaders.iter().filter(|leader| **leader == node).count();
            let quorum = if self.plan.protocol == "hotstuff" { 1 } else { active_nodes.len() / 2 + 1 };
            active_nodes.iter().copied().filter(|node| votes(*node) >= quorum).max_by_key(|node| votes(*node))
        })
    }

    fn leader_reported_by(&self, node: u16) -> Option<u16> {
        if self.plan.shards.is_none() {
            return node_number(&self.status(node)?["leader"]);
        }
        let shard_map = self.connect(node, ATTEMPT_TIMEOUT).request("GET /shards", "").ok()?.json();
        node_number(&shard_map["groups"][0]["leader"])
    }

    /// Replaces a node's injected faults.
    pub fn set_faults(&self, node: u16, faults: &Value) {
        let reply = self.connect(node, TIMEOUT).request("PUT /faults", &faults.to_string());
        assert!(reply.as_ref().is_ok_and(|reply| reply.status < 300), "n{node} did not take {faults}: {reply:?}");
    }

    /// Retries on each unpaused node in turn until one responds definitively. The request may be applied more than
    /// once.
    #[track_caller]
    pub fn retry_request(&self, request: &str, headers: &str, body: &str) -> Reply {
        let mut nodes = self.active_nodes().into_iter().cycle();
        eventually(&format!("`{request}` is answered"), || {
            let reply =
                self.connect(nodes.next()?, ATTEMPT_TIMEOUT).request_with_headers(request, headers, body).ok()?;
            let is_definitive = !reply.is_rejection() && reply.status != 504;
            is_definitive.then_some(reply)
        })
    }

    /// Opens a session and returns the headers of its first write.
    pub fn open_session(&self) -> String {
        let reply = self.retry_request("POST /sessions", "", "");
        let session = reply.string_field("session").expect("the cluster opens a session");
        format!("Session: {session}\r\nRequest-Number: 2\r\n")
    }

    /// Sets a key and returns the index of the write.
    #[track_caller]
    pub fn set(&self, key: &str, value: &str) -> u64 {
        let reply = self.retry_request(&format!("PUT /kv/{key}"), "", value);
        assert_eq!(reply.status, 200, "{reply:?}");
        reply.json()["index"].as_u64().or(reply.revision()).expect("a write has an index, or on shards a revision")
    }

    /// Reads a key linearizably.
    #[track_caller]
    pub fn get(&self, key: &str) -> Option<String> {
        let reply = self.retry_request(&format!("GET /kv/{key}"), "", "");
        assert!(matches!(reply.status, 200 | 404), "{reply:?}");
        reply.string_field("value")
    }

    /// Checks that a node's own state holds these keys and values once it has applied `index`.
    pub fn assert_has_keys(&mut self, node: u16, index: u64, pairs: &[(String, String)]) {
        self.await_applied(node, index);
        let mut connection = self.connect(node, TIMEOUT);
        // A sharded node answers a linearizable read from its own state.
        let query = if self.plan.shards.is_some() { "" } else { "?consistency=stale" };
        for (key, value) in pairs {
            let request = format!("GET /kv/{key}{query}");
            let reply = eventually(&format!("n{node} answers `{request}`"), || {
                connection.request(&request, "").ok().filter(|reply| !reply.is_rejection())
            });
            assert_eq!(
                reply.string_field("value").as_ref(),
                Some(value),
                "n{node} lost the acknowledged {key}: {reply:?}"
            );
        }
    }
}

/// The number in a node's name, such as 2 in `"n2"`.
pub fn node_number(name: &Value) -> Option<u16> {
    name.as_str()?.strip_prefix('n')?.parse().ok()
}
