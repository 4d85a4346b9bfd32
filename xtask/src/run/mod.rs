//! `./run`: serves each part of the site as soon as it is built.
//!
//! A cold run builds the unoptimised laboratory, the native server, and then all pages, optimised, beside the
//! documentation. A static file server answers until the native server is built. That server then inherits the
//! listening socket, so no connection is refused in between. Read next: `web_root.rs`, which keeps builds apart.

mod options;
mod process_group;
mod progress;
mod sources;
mod static_server;
mod status;
mod web_root;

use std::ffi::OsString;
use std::fs::{self, File, TryLockError};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::{env, future, io};

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::Child;
use tokio::signal::unix::{SignalKind, signal};

use crate::page::{self, Build, Pages};
use crate::paths;
use options::Options;
use process_group::ProcessGroup;
use sources::Fingerprints;
use static_server::StaticServer;
use status::{Stage, Status};
use web_root::{BuildId, WebRoot};

/// The exit codes of `quorumscope` for bad input, and for an error of the environment.
const BAD_INPUT: u8 = 2;
const ENVIRONMENT: u8 = 3;

/// Builds and serves until a signal arrives or the native server exits.
pub fn serve(pages: Pages, arguments: &[OsString]) -> Result<ExitCode> {
    let options = match Options::parse(arguments) {
        Ok(options) => options,
        Err(error) => return Ok(reject(BAD_INPUT, &error)),
    };
    if options.help {
        return options::print_help().map(|()| ExitCode::SUCCESS);
    }
    tokio::runtime::Runtime::new()?.block_on(supervise(options, pages))
}

fn reject(code: u8, message: &str) -> ExitCode {
    eprintln!("error: {message}");
    ExitCode::from(code)
}

async fn supervise(options: Options, pages: Pages) -> Result<ExitCode> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;

    let dir = paths::target().join("run");
    fs::create_dir_all(&dir)?;
    let lock = File::create(dir.join("lock"))?;
    if let Err(TryLockError::WouldBlock) = lock.try_lock() {
        return Ok(reject(ENVIRONMENT, "another ./run is serving this checkout; use its address, or stop it first"));
    }
    let listener = match static_server::listen(options.listen) {
        Ok(listener) => listener,
        Err(error) => {
            let advice = "choose a free port on an address of this machine, for example with --listen 127.0.0.1:0";
            return Ok(reject(ENVIRONMENT, &format!("cannot listen on {}: {error}; {advice}", options.listen)));
        }
    };
    let run = Run::new(options, pages, dir, listener.local_addr()?)?;
    let static_server = StaticServer::start(listener, run.web_root.path());

    let mut native_server = None;
    let outcome = tokio::select! {
        outcome = run.build_and_serve(static_server, &mut native_server) => outcome,
        _ = interrupt.recv() => Ok(ExitCode::SUCCESS),
        _ = terminate.recv() => Ok(ExitCode::SUCCESS),
    };
    run.status.clear_terminal();
    run.children.terminate()?;
    if let Some(mut server) = native_server {
        server.wait().await?;
    }
    outcome
}

/// The state of one `./run`.
struct Run {
    options: Options,
    pages: Pages,
    /// `target/run`.
    dir: PathBuf,
    /// The address under which this machine reaches the listener.
    address: SocketAddr,
    /// This program, which also runs the stages. Read once, because a later build may replace the file.
    xtask: PathBuf,
    has_node: bool,
    web_root: WebRoot,
    status: Status,
    children: ProcessGroup,
}

impl Run {
    /// Publishes what earlier runs have built from the same sources, and plans the remaining stages.
    fn new(options: Options, pages: Pages, dir: PathBuf, address: SocketAddr) -> Result<Self> {
        let has_node = page::has_node();
        let sources = Fingerprints::read(&paths::root(), has_node)?;
        let web_root = WebRoot::reset(&dir, &paths::root().join("web"))?;
        let optimised = BuildId::new(sources.page, Build::Release);
        let has_pages = web_root.is_complete(&optimised);
        let has_docs = web_root.restore_docs(sources.docs);
        if has_pages {
            web_root.publish(&optimised)?;
        }

        let is_needed = |stage: &Stage| match stage {
            Stage::Laboratory | Stage::Optimised => !has_pages,
            Stage::Server => true,
            Stage::Docs => !has_docs,
        };
        let stages = Stage::ALL.into_iter().filter(is_needed).collect();
        let status = Status::new(stages, web_root.clone(), dir.join("build.log"))?;
        Ok(Self {
            options,
            pages,
            dir,
            address: options::reachable(address),
            xtask: env::current_exe()?,
            has_node,
            web_root,
            status,
            children: ProcessGroup::new()?,
        })
    }

    /// Returns only if the laboratory does not build, or if the native server exits.
    async fn build_and_serve(&self, static_server: StaticServer, native: &mut Option<Child>) -> Result<ExitCode> {
        let laboratory = async {
            ensure!(self.perform(Stage::Laboratory).await, "the laboratory failed to build");
            self.announce();
            Ok(())
        };
        let has_server = if self.options.first_build() == Build::Release {
            // An optimised build uses one core, and cargo locks each profile separately.
            let ((), has_server) = tokio::try_join!(laboratory, async { Ok(self.perform(Stage::Server).await) })?;
            has_server
        } else {
            laboratory.await?;
            self.perform(Stage::Server).await
        };
        if !has_server {
            return self.build_in_background(false).await;
        }

        let server = native.insert(self.start_native_server(static_server).await?);
        let background = async {
            // The server prints its links before it responds. A progress bar would overwrite them.
            if self.request_index().await.is_err() {
                return future::pending().await;
            }
            self.status.native_server_started()?;
            self.build_in_background(true).await
        };
        tokio::select! {
            outcome = background => outcome,
            exit = server.wait() => Ok(exit?.code().map_or(ExitCode::FAILURE, |code| ExitCode::from(code as u8))),
        }
    }

    /// Runs the remaining stages, and then waits forever. A failure skips only the stages that depend on it.
    async fn build_in_background(&self, has_server: bool) -> Result<ExitCode> {
        let docs = async {
            if !self.has_node {
                self.status.skip(Stage::Docs, "the documentation and the figures need Node 26 or newer with npm");
            } else if !has_server {
                self.status.skip(Stage::Docs, "it needs the native server");
            } else {
                self.perform(Stage::Docs).await;
            }
        };
        tokio::join!(self.perform(Stage::Optimised), docs);
        future::pending().await
    }

    /// Runs a stage if it is planned, and reports its outcome. Returns whether its output is available.
    async fn perform(&self, stage: Stage) -> bool {
        if !self.status.start(stage) {
            return true;
        }
        let outcome = self.build(stage).await;
        self.status.finish(stage, &outcome);
        outcome.is_ok()
    }

    async fn build(&self, stage: Stage) -> Result<()> {
        // Read before the build: an edit during the build must invalidate its output.
        let sources = Fingerprints::read(&paths::root(), self.has_node)?;
        let staging = self.dir.join("staging");
        let xtask = |task: &str| {
            let mut command = Command::new("nice");
            command.args(["-n", if stage == Stage::Laboratory { "0" } else { "10" }]).arg(&self.xtask).arg(task);
            command
        };
        match stage {
            Stage::Server => {
                self.execute(stage, paths::cargo_build(&["--bin", "quorumscope-serve", "--no-default-features"])).await
            }
            Stage::Docs => {
                let mut command = xtask("docs-into");
                command.arg(&staging);
                self.execute(stage, command).await?;
                self.web_root.add_docs(&staging, sources.docs)
            }
            Stage::Laboratory => {
                let build = self.options.first_build();
                let mut command = xtask("page");
                command.args(["--laboratory", "--out"]).arg(&staging);
                if build == Build::Dev {
                    command.arg("--dev");
                }
                self.execute(stage, command).await?;
                let id = BuildId::new(sources.page, build);
                self.web_root.add_build(&id, &staging, false)?;
                self.web_root.publish(&id)
            }
            Stage::Optimised => {
                // This writes `dist/`, where `quorumscope` and the tests look for the optimised page.
                let mut command = xtask("page");
                command.arg(format!("--pages={}", self.pages));
                self.execute(stage, command).await?;
                let id = BuildId::new(sources.page, Build::Release);
                self.web_root.add_build(&id, &paths::dist(), true)?;
                self.web_root.fill_gaps(&BuildId::new(sources.page, Build::Dev), &paths::dist())?;
                self.web_root.publish(&id)
            }
        }
    }

    /// Runs the command of a stage. The error holds the relevant part of its output.
    async fn execute(&self, stage: Stage, mut command: Command) -> Result<()> {
        let (reader, writer) = io::pipe()?;
        command.envs(progress::CARGO_ENVIRONMENT).stdin(File::open("/dev/null")?);
        command.stdout(writer.try_clone()?).stderr(writer);
        let mut child = self.children.spawn(command)?;
        let log = self.status.open_log()?;
        let excerpt = progress::follow(reader, log, |progress| self.status.update(stage, progress)).await?;
        let exit = child.wait().await?;
        ensure!(exit.success(), "{}", if excerpt.is_empty() { exit.to_string() } else { excerpt });
        Ok(())
    }

    fn announce(&self) {
        let url = format!("http://{}/", self.address);
        self.status.print(&format!("\nThe laboratory is at {url}\n"));
        if self.options.open && options::has_display() && open::that_detached(&url).is_err() {
            self.status.print("Could not start a browser; open the address manually.");
        }
    }

    async fn start_native_server(&self, static_server: StaticServer) -> Result<Child> {
        let listener = static_server.into_listener().await?;
        let mut command = Command::new(paths::serve_binary());
        command.args(["--listener-on-stdin", "--web-dir"]).arg(self.web_root.path());
        command.args(&self.options.serve).stdin(OwnedFd::from(listener));
        self.children.spawn(command).context("cannot start the native server")
    }

    /// Waits for the first byte of a response. Fails if the native server exits first.
    async fn request_index(&self) -> io::Result<()> {
        let mut stream = TcpStream::connect(self.address).await?;
        stream.write_all(b"HEAD / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").await?;
        stream.read_u8().await.map(drop)
    }
}
