//! Starts, observes and kills the nodes' processes.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use quorumscope_node::{ClusterPlan, Config, DiskResult, Node, OnDisk, ProtocolKind};
use tempfile::TempDir;

use super::archive::Archive;
use super::child::{Event, KillPoint, ObservedArchive, Phase, Request, SETTINGS_VARIABLE, Settings, TAG_DIGITS};

/// A wait that takes this long has failed.
const TIMEOUT: Duration = Duration::from_secs(600);

pub struct Cluster {
    pub nodes: Vec<Member>,
    /// The ID of each acknowledged document, by its tag.
    pub acknowledged: BTreeMap<u64, i64>,
    /// The phase of each killed process.
    pub kill_phases: Vec<Phase>,
    pub installations: usize,
    snapshot_threshold: Option<u64>,
    /// Each cluster has a loopback address of its own, so nothing takes the port of a killed node.
    address: Ipv4Addr,
    start_count: u64,
    /// `None` reports the end of a node's output.
    sender: Sender<(usize, Option<Event>)>,
    events: Receiver<(usize, Option<Event>)>,
    dir: TempDir,
}

pub struct Member {
    pub data: PathBuf,
    pub process: Option<Child>,
    phase: Phase,
    is_done: bool,
}

impl Cluster {
    pub fn new(protocol: ProtocolKind, nodes: u16, snapshot_threshold: Option<u64>) -> DiskResult<Self> {
        let (sender, events) = channel();
        let mut cluster = Self {
            nodes: Vec::new(),
            acknowledged: BTreeMap::new(),
            kill_phases: Vec::new(),
            installations: 0,
            snapshot_threshold,
            address: Ipv4Addr::new(
                127,
                1 + random_below(250) as u8,
                random_below(256) as u8,
                1 + random_below(250) as u8,
            ),
            start_count: 0,
            sender,
            events,
            dir: TempDir::new()?,
        };
        for config in Config::generate(cluster.dir.path(), &ClusterPlan { protocol, nodes, ..Default::default() })? {
            cluster.init(&config)?;
        }
        Ok(cluster)
    }

    pub fn add_node(&mut self) -> DiskResult {
        self.init(&Config::add_node(self.dir.path(), None)?)
    }

    fn init(&mut self, config: &Config) -> DiskResult {
        Node::<OnDisk<ObservedArchive>>::init(config)?;
        self.nodes.push(Member { data: config.node.data.clone(), process: None, phase: Phase::Idle, is_done: false });
        Ok(())
    }

    pub fn start(&mut self, node: usize, kill_at: Option<KillPoint>) -> DiskResult {
        self.start_count += 1;
        let settings = Settings {
            config: self.dir.path().join(format!("n{}/node.toml", node + 1)),
            address: self.address,
            snapshot_threshold: self.snapshot_threshold,
            first_tag: self.start_count << 32,
            kill_at,
        };

        let mut command = Command::new(std::env::current_exe()?);
        // In a test executable, the arguments select the current test, which then runs the node.
        command.args(std::thread::current().name()).args(["--exact", "--include-ignored", "--nocapture"]);
        command.env(SETTINGS_VARIABLE, serde_json::to_string(&settings)?).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn()?;

        let output = BufReader::new(process.stdout.take().ok_or("the output is not piped")?);
        let sender = self.sender.clone();
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                if let Ok(event) = serde_json::from_str(&line) {
                    let _ = sender.send((node, Some(event)));
                }
            }
            let _ = sender.send((node, None));
        });
        self.nodes[node].process = Some(process);
        self.nodes[node].phase = Phase::Idle;
        Ok(())
    }

    pub fn send(&mut self, node: usize, request: &Request) -> DiskResult {
        let input = self.process(node)?.stdin.as_mut().ok_or("the input is not piped")?;
        // The process may have killed itself, which the end of its output reports.
        let _ = writeln!(input, "{}", serde_json::to_string(request)?);
        Ok(())
    }

    /// Waits until a request has completed, or its process was killed.
    pub fn send_and_wait(&mut self, node: usize, request: &Request) -> DiskResult {
        self.nodes[node].is_done = false;
        self.send(node, request)?;
        self.wait_until(|cluster| cluster.nodes[node].is_done || cluster.nodes[node].process.is_none())
    }

    /// Sends SIGKILL to those of `nodes` that are running.
    pub fn kill(&mut self, nodes: &[usize]) -> DiskResult {
        for node in nodes {
            if let Some(process) = &mut self.nodes[*node].process {
                process.kill()?;
            }
        }
        self.wait_until(|cluster| nodes.iter().all(|node| cluster.nodes[*node].process.is_none()))
    }

    pub fn wait_for_writes(&mut self, count: u64) -> DiskResult {
        let target = self.acknowledged.len() + count as usize;
        self.wait_until(|cluster| cluster.acknowledged.len() >= target)
    }

    /// Handles events until `condition` holds. Fails if a process exits for any reason but a signal.
    pub fn wait_until(&mut self, condition: impl Fn(&Self) -> bool) -> DiskResult {
        let start = Instant::now();
        while !condition(self) {
            let remaining = TIMEOUT.checked_sub(start.elapsed()).ok_or("timed out")?;
            let (node, event) = self.events.recv_timeout(remaining)?;
            match event {
                Some(Event::Entered(phase)) => {
                    if phase == Phase::Install {
                        self.installations += 1;
                    }
                    self.nodes[node].phase = phase;
                }
                Some(Event::Acknowledged { tag, id }) => {
                    self.acknowledged.insert(tag, id);
                }
                Some(Event::Done) => self.nodes[node].is_done = true,
                None => {
                    if let Some(code) = self.process(node)?.wait()?.code() {
                        return Err(format!("node {node} exited with status {code}").into());
                    }
                    self.nodes[node].process = None;
                    self.kill_phases.push(self.nodes[node].phase);
                }
            }
        }
        Ok(())
    }

    /// Reads the number after `label` in one of a process's files in `/proc`.
    pub fn read_proc_statistic(&mut self, node: usize, file: &str, label: &str) -> DiskResult<u64> {
        let text = std::fs::read_to_string(format!("/proc/{}/{file}", self.process(node)?.id()))?;
        Ok(text.split_whitespace().skip_while(|word| *word != label).nth(1).ok_or("no such statistic")?.parse()?)
    }

    /// Stops the cluster. Checks that every database has each acknowledged document under its ID, and none twice.
    pub fn verify(mut self) -> DiskResult {
        let all_nodes: Vec<_> = (0..self.nodes.len()).collect();
        for node in &all_nodes {
            self.send(*node, &Request::Write { writers: 0, bytes: 0 })?;
        }
        let acknowledged = std::mem::take(&mut self.acknowledged);
        for node in &all_nodes {
            self.send_and_wait(*node, &Request::Read)?;
        }
        self.kill(&all_nodes)?;

        for (node, member) in self.nodes.iter().enumerate() {
            let archive = Archive::open(&member.data.join("state"))?;
            let mut select = archive.db.prepare(&format!("SELECT substr(text, 1, {TAG_DIGITS}), id FROM documents"))?;
            let mut rows = select.query([])?;
            let mut stored = BTreeMap::<u64, i64>::new();
            while let Some(row) = rows.next()? {
                let tag = row.get::<_, String>(0)?.parse()?;
                assert_eq!(stored.insert(tag, row.get(1)?), None, "node {node} has document {tag} twice");
            }
            for (tag, id) in &acknowledged {
                assert_eq!(stored.get(tag), Some(id), "node {node} lacks document {tag}");
            }
        }
        println!("each of {} acknowledged rows is in every database exactly once", acknowledged.len());
        Ok(())
    }

    fn process(&mut self, node: usize) -> DiskResult<&mut Child> {
        Ok(self.nodes[node].process.as_mut().ok_or("the node is not running")?)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

pub fn random_below(limit: u64) -> u64 {
    getrandom::u64().expect("the system supplies random numbers") % limit
}
