//! `quorumscope cluster`: runs a local cluster with one `quorumscope node` process per node.
//!
//! Each node's standard input is a pipe from this process, and the node stops when the pipe closes. The kernel closes
//! it even if this process is killed, so no node is orphaned. A node that exits is not restarted, unless the
//! page of `--web` requests that.

mod web;

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use hyper::Request;
use quorumscope_core::types::NodeId;
use quorumscope_server::api::client::Connection;
use quorumscope_server::config::NodeConfig;
use quorumscope_server::{ProcessAction, ProcessRequest, keys};
use rustix::process::{Signal, getpid, kill_process};
use tokio::net::TcpStream;
use tokio::time::sleep;

use super::keys::{ClusterOptions, generate, keys_failure};
use super::{preflight, roles};
use crate::extras;
use crate::failure::Failure;
use crate::process::shutdown_signal;
use crate::runtime::block_on;
use web::LiveView;

/// The environment variable that marks a node as a child of this command.
const SUPERVISED_VARIABLE: &str = "QUORUMSCOPE_SUPERVISED";

/// How often this command polls its child processes.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A node that has not stopped after this time is killed.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The size limit for a response from `/ready`.
const MAX_READY_RESPONSE_BYTES: usize = 1 << 10;

const EXAMPLES: &str = "Examples:
  quorumscope cluster --dir one --nodes 1
  quorumscope cluster --dir three
  quorumscope cluster --dir four --protocol pbft --web
  quorumscope cluster --dir five --nodes 5 --zones a,b,c --latency 40ms
  quorumscope cluster --dir seven --nodes 5 --observers 2";

const FEDERATION_EXAMPLES: &str = "
  quorumscope cluster --dir sharded --shards 16
  quorumscope cluster --dir agents --federation --nodes 5 --zones a,b,c --latency 5ms
  quorumscope cluster --dir world --federation --regions eu,us,ap --latency 20ms";

/// Run a cluster of node processes on this machine, until Ctrl-C
#[derive(Debug, clap::Args)]
#[command(after_help = [EXAMPLES, if cfg!(feature = "federation") { FEDERATION_EXAMPLES } else { "" }].concat())]
pub struct Arguments {
    /// Cluster directory. If it already contains a cluster, that cluster is restarted and the other options must match
    #[arg(long)]
    dir: PathBuf,
    #[command(flatten)]
    cluster_options: ClusterOptions,
    #[command(flatten)]
    web: web::Options,
}

struct Process {
    config: NodeConfig,
    log: PathBuf,
    child: Child,
}

/// The running node processes. Dropping this value stops them.
#[derive(Default)]
struct Processes {
    running: Vec<Process>,
}

/// If this process was started by `quorumscope cluster`, raises SIGTERM when standard input reaches EOF.
pub fn follow_supervisor() {
    if std::env::var_os(SUPERVISED_VARIABLE).is_some() {
        std::thread::spawn(|| {
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            let _ = kill_process(getpid(), Signal::TERM);
        });
    }
}

/// Runs the cluster, creating it first if the directory does not contain one.
pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let mut processes = Processes::default();
    block_on(async {
        tokio::select! {
            // Install the signal handlers before the first node starts.
            biased;
            () = shutdown_signal() => Ok(ExitCode::SUCCESS),
            failure = processes.supervise(arguments) => failure,
        }
    })
}

/// Returns the nodes' configuration files, and whether the cluster already existed.
fn find_or_create(arguments: &Arguments) -> Result<(Vec<PathBuf>, bool), Failure> {
    let dir = &arguments.dir;
    let exists = arguments.dir.join("cluster.toml").exists();
    if exists {
        if arguments.cluster_options.backup.is_some() {
            return Err(Failure::input(format!(
                "{} already contains a cluster; restore into a new --dir",
                dir.display()
            )));
        }
        preflight::check_options(&arguments.cluster_options, dir, &keys::node_files(dir).map_err(keys_failure)?)?;
        print_line(&format!("Starting the existing cluster in {}, with its own settings.", dir.display()));
    } else {
        // Format only a new cluster. A node that lost its data directory must not vote again under its old id.
        let plan = arguments.cluster_options.plan()?;
        let is_new_dir = !dir.exists();
        preflight::check_ports(&plan)?;
        let files = generate(dir, &plan)?;
        let result =
            files.iter().try_for_each(|file| format_data_dir(file, arguments.cluster_options.backup.as_deref()));
        if result.is_err() && is_new_dir {
            // Clean up, or the next attempt would mistake the partial cluster for an existing one.
            drop(std::fs::remove_dir_all(dir));
        }
        result?;
    }
    let files = keys::node_files(dir).map_err(keys_failure)?;
    if files.is_empty() {
        return Err(Failure::input(format!("{} contains no node directories; choose a new --dir", dir.display())));
    }
    Ok((files, exists))
}

impl Processes {
    async fn supervise(&mut self, arguments: &Arguments) -> Result<ExitCode, Failure> {
        let dir = &arguments.dir;
        // A busy port or a missing page is reported before any file is written.
        let server = arguments.web.bind().await?;
        let (files, is_existing_cluster) = find_or_create(arguments)?;
        let configs = files.iter().map(|file| load_and_check_ports(file)).collect::<Result<Vec<_>, _>>()?;
        let view = server.map(|server| server.start(dir, &configs)).transpose()?;
        let files: Vec<_> = configs.iter().map(|config| config.node.id).zip(files).collect();
        for ((_, file), config) in files.iter().zip(configs) {
            self.running.push(Process::spawn(file, config, view.as_ref())?);
        }

        // Keep going if a node fails to start: the operator needs the others to replace a node that lost its disk.
        for mut process in std::mem::take(&mut self.running) {
            match process.wait_until_listening().await {
                Ok(()) => self.running.push(process),
                Err(failure) => print_line(&failure.to_string()),
            }
        }

        let federation_nodes = self.running.iter().filter(|process| process.config.cluster.agents.is_some());
        // Wait for readiness, because an agent started before all nodes are up would be placed poorly.
        drop(tokio::time::timeout(GRACE_PERIOD, await_ready(federation_nodes)).await);

        // Query the current roles: membership changes are recorded in the log, not in the configuration files.
        let current_roles = if is_existing_cluster { self.query_roles().await } else { Vec::new() };
        if !self.running.is_empty() {
            self.print_overview(dir, &current_roles);
        }
        if !self.running.is_empty()
            && let Some(view) = view
        {
            print_line(&format!("\nlive cluster  {}\nread-only     {}", view.link, view.read_only_link));
            self.serve_page(view, &files).await;
        }

        while !self.running.is_empty() {
            sleep(POLL_INTERVAL).await;
            self.remove_exited();
        }
        Err(Failure::environment("all nodes have stopped; see their logs"))
    }

    /// Returns each node's current role, or `None` if it is not known in time.
    async fn query_roles(&self) -> Vec<Option<&'static str>> {
        let deadline = tokio::time::Instant::now() + GRACE_PERIOD;
        let mut current_roles = Vec::new();
        for process in &self.running {
            let role = tokio::time::timeout_at(deadline, roles::query_current_role(&process.config)).await;
            current_roles.push(role.ok().flatten());
        }
        current_roles
    }

    /// Reports and forgets the processes that have exited.
    fn remove_exited(&mut self) {
        self.running.retain_mut(|process| {
            let Some(message) = process.exit_message() else { return true };
            print_line(&message);
            false
        });
    }

    /// Kills and starts nodes for the page. It continues while all nodes are down, because the page can restart them.
    async fn serve_page(&mut self, mut view: LiveView, files: &[(NodeId, PathBuf)]) {
        loop {
            let request = tokio::time::timeout(POLL_INTERVAL, view.requests.recv()).await;
            self.remove_exited();
            let Ok(request) = request else { continue };
            let Some(ProcessRequest { node, action, done }) = request else { return };
            let result = match action {
                ProcessAction::Kill => self.kill(node),
                ProcessAction::Start => self.restart(node, files, &view),
            };
            drop(done.send(result.map_err(|failure| failure.to_string())));
        }
    }

    fn kill(&mut self, node: NodeId) -> Result<(), Failure> {
        let process = self.running.iter_mut().find(|process| process.config.node.id == node);
        let Process { child, .. } = process.ok_or_else(|| Failure::input(format!("{node} is already down")))?;
        child.kill().and_then(|()| child.wait()).map(drop).map_err(process_failure)
    }

    fn restart(&mut self, node: NodeId, files: &[(NodeId, PathBuf)], view: &LiveView) -> Result<(), Failure> {
        if self.running.iter().any(|process| process.config.node.id == node) {
            return Err(Failure::input(format!("{node} is already running")));
        }
        let entry = files.iter().find(|(id, _)| *id == node);
        let (_, file) = entry.ok_or_else(|| Failure::input(format!("{node} has no directory in this cluster")))?;
        let process = Process::spawn(file, load_and_check_ports(file)?, Some(view))?;
        print_line(&format!("{node} restarted  pid {}", process.child.id()));
        self.running.push(process);
        Ok(())
    }

    /// Prints the nodes and example commands. `current_roles` is empty for a new cluster.
    fn print_overview(&self, dir: &Path, current_roles: &[Option<&str>]) {
        for (index, Process { config, log, child }) in self.running.iter().enumerate() {
            let Some(member) = config.cluster.member(config.node.id) else { continue };
            let zone = member.zone.as_ref().map(|zone| format!("  zone {zone}")).unwrap_or_default();
            let regions = &config.cluster.regions;
            let region = regions.name_of(member.id).map(|region| format!("  region {region}")).unwrap_or_default();
            let role = match current_roles.get(index) {
                Some(role) => role.unwrap_or("unknown"),
                None => member.role.name(),
            };
            let (role, zone) = if regions.is_gateway(member.id) { ("gateway", "") } else { (role, &*zone) };
            let node = member.id;
            let api = member.api.as_deref().unwrap_or_default();
            let pid = child.id();
            print_line(&format!("{node}  {api}  {role:8}{region}{zone}  pid {pid}  log {}", log.display()));
        }

        let regions = self.running.first().map(|process| process.config.cluster.regions.clone()).unwrap_or_default();
        for region in &regions.0 {
            let members = self.running.iter().filter(|process| regions.name_of(process.config.node.id) == Some(region));
            let pids: String = members.map(|process| format!(" {}", process.child.id())).collect();
            print_line(&format!("To fail the region {region}: kill -9{pids}"));
        }

        let client = dir.join("client.toml");
        let client = client.display();
        let has_agents = self.running.iter().any(|process| process.config.cluster.agents.is_some());
        let has_shards = self.running.iter().any(|process| process.config.cluster.shards.is_some());
        let [first_example, second_example] = if has_agents && !regions.0.is_empty() {
            ["agent run counter --global", "federation status"]
        } else if has_agents {
            ["agent run counter --replicas 3", "federation status"]
        } else if has_shards {
            ["kv set x 1", "shards show"]
        } else {
            ["kv set x 1", "admin status"]
        };
        print_line(&format!("\nTry, in another terminal:\n  quorumscope {first_example} --client {client}"));
        print_line(&format!(
            "  quorumscope {second_example} --client {client}\nCtrl-C stops the nodes and keeps their data."
        ));
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for process in &mut self.running {
            drop(process.child.stdin.take());
        }
        let deadline = Instant::now() + GRACE_PERIOD;
        for Process { child, .. } in &mut self.running {
            while matches!(child.try_wait(), Ok(None)) && Instant::now() < deadline {
                std::thread::sleep(POLL_INTERVAL);
            }
            // This is harmless if the process has already exited.
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}

impl Process {
    fn spawn(file: &Path, config: NodeConfig, view: Option<&LiveView>) -> Result<Self, Failure> {
        let log = file.with_file_name("node.log");
        let output = OpenOptions::new().create(true).append(true).open(&log);
        let output = output.map_err(|error| Failure::writing(&log, &error))?;
        let mut command = node_command(file)?;
        if let Some(view) = view {
            command.envs(view.environment.clone());
        }
        command.stdout(output.try_clone().map_err(process_failure)?).stderr(output);
        // Use a separate process group, so that the node is stopped once, through the pipe, and not also by Ctrl-C.
        let child = command
            .env(SUPERVISED_VARIABLE, "1")
            .stdin(Stdio::piped())
            .process_group(0)
            .spawn()
            .map_err(process_failure)?;
        Ok(Self { config, log, child })
    }

    async fn wait_until_listening(&mut self) -> Result<(), Failure> {
        while TcpStream::connect(self.config.server.listen_api).await.is_err() {
            if let Some(message) = self.exit_message() {
                return Err(Failure::environment(message));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns a description of the process's exit, or `None` if it is still running.
    fn exit_message(&mut self) -> Option<String> {
        let status = self.child.try_wait().ok()??;
        let has_failed = status.code().is_some_and(|code| code != 0);
        let mut reason = String::new();
        if has_failed && let Ok(log) = std::fs::read(&self.log) {
            reason = format!(": {}", last_line(&log));
        }
        Some(format!("{} stopped ({status}){reason}; see {}", self.config.node.id, self.log.display()))
    }
}

/// Waits until each node is ready or stops responding.
async fn await_ready(processes: impl Iterator<Item = &Process>) {
    for process in processes {
        let url = format!("http://{}", process.config.server.listen_api);
        let Ok(mut connection) = Connection::open(&url, None).await else { continue };
        while let Ok(response) =
            connection.send(Request::get("/ready"), Default::default(), MAX_READY_RESPONSE_BYTES).await
            && response.status() != 200
        {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Loads a node's configuration and checks that its ports are free.
fn load_and_check_ports(file: &Path) -> Result<NodeConfig, Failure> {
    let config = NodeConfig::load(file).map_err(|error| Failure::input(error.to_string()))?;
    extras::check_node(&config)?;
    for address in [config.server.listen_api, config.node.listen_peer] {
        std::net::TcpListener::bind(address).map_err(|error| {
            let remedy = "stop the process that uses it, or choose a new --dir and another --port";
            Failure::environment(format!("{} cannot listen on {address}: {error}; {remedy}", config.node.id))
        })?;
    }
    Ok(config)
}

fn format_data_dir(file: &Path, backup: Option<&Path>) -> Result<(), Failure> {
    let mut command = node_command(file)?;
    match backup {
        Some(backup) => command.arg("--restore").arg(backup),
        None => command.arg("--init"),
    };
    let output = command.output().map_err(process_failure)?;
    if output.status.success() {
        return Ok(());
    }
    Err(Failure::environment(format!("cannot format the data of {}: {}", file.display(), last_line(&output.stderr))))
}

fn node_command(file: &Path) -> Result<Command, Failure> {
    let mut command = Command::new(std::env::current_exe().map_err(process_failure)?);
    command.args(["node", "--config"]).arg(file);
    Ok(command)
}

fn last_line(output: &[u8]) -> String {
    String::from_utf8_lossy(output).lines().last().unwrap_or_default().trim_start_matches("quorumscope: ").to_owned()
}

/// Prints a line, ignoring errors so that the cluster keeps running if standard output is closed.
fn print_line(line: &str) {
    let _ = writeln!(io::stdout(), "{line}");
}

fn process_failure(error: io::Error) -> Failure {
    Failure::environment(format!("cannot run the nodes: {error}"))
}
