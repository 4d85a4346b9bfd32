//! Child processes of the browser tests.
//!
//! All open browsers share one chromedriver, and each test has its own `quorumscope serve`.
//! Dropping a handle kills the process, also during a panic. Each process picks a free port
//! and prints it.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError, Weak, mpsc};
use std::time::Duration;

use crate::native::binary;

/// The timeout for a process's expected output.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A child process that is killed on drop.
struct OwnedProcess(Child);

impl OwnedProcess {
    fn start(command: &mut Command) -> (Self, ChildStdout) {
        let started = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::inherit()).spawn();
        let mut child = started.unwrap_or_else(|error| panic!("cannot start {:?}: {error}", command.get_program()));
        let output = child.stdout.take().expect("its output is a pipe");
        (Self(child), output)
    }
}

impl Drop for OwnedProcess {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A process's output lines. They are read to the end, so that it never blocks on a full pipe.
struct Lines(mpsc::Receiver<String>);

impl Lines {
    fn of(output: ChildStdout) -> Self {
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                // Keep draining even if the receiver is gone.
                let _ = sender.send(line);
            }
        });
        Self(receiver)
    }

    /// Returns the rest of the first line that contains this text.
    fn after(&self, text: &str) -> String {
        loop {
            match self.0.recv_timeout(TIMEOUT) {
                Ok(line) => {
                    if let Some((_, rest)) = line.split_once(text) {
                        return rest.trim().to_owned();
                    }
                }
                Err(error) => panic!("no line with \"{text}\" was printed: {error}"),
            }
        }
    }
}

/// A chromedriver process.
pub struct Driver {
    /// The driver's listening address.
    pub url: String,
    _process: OwnedProcess,
}

/// The running driver, if any test holds one.
static DRIVER: Mutex<Weak<Driver>> = Mutex::new(Weak::new());

impl Driver {
    /// Returns the running driver, or starts one.
    pub fn shared() -> Arc<Self> {
        let mut running = DRIVER.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(driver) = running.upgrade() {
            return driver;
        }
        let (process, output) = OwnedProcess::start(Command::new("chromedriver").arg("--port=0"));
        let port = Lines::of(output).after("started successfully on port ");
        let driver =
            Arc::new(Self { url: format!("http://127.0.0.1:{}", port.trim_end_matches('.')), _process: process });
        *running = Arc::downgrade(&driver);
        driver
    }
}

/// `quorumscope serve`.
pub struct Server {
    /// The page's URL.
    pub page: String,
    /// The address that attaches to the native nodes.
    pub live: String,
    _process: OwnedProcess,
}

impl Server {
    /// Serves the built page with one native node, which sends no heartbeats.
    pub fn start() -> Self {
        Self::with_nodes("1")
    }

    /// The address of the laboratory.
    pub fn laboratory(&self) -> String {
        format!("{}#laboratory", self.page)
    }

    /// Serves the built page with three native nodes.
    pub fn cluster() -> Self {
        Self::with_nodes("3")
    }

    fn with_nodes(nodes: &str) -> Self {
        let page = built_page();
        let (process, output) = OwnedProcess::start(
            Command::new(binary()).args(["serve", "--listen", "127.0.0.1:0", "--nodes", nodes, "--web-dir"]).arg(page),
        );
        let lines = Lines::of(output);
        Self { page: lines.after("page  "), live: lines.after("live cluster  "), _process: process }
    }
}

fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate lies in the workspace")
}

/// The build's output directory.
pub fn target() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).parent().expect("it lies in the target folder").to_path_buf()
}

/// The directory to serve.
pub fn built_page() -> PathBuf {
    let dir = std::env::var_os("QUORUMSCOPE_PAGE").map_or_else(|| workspace().join("dist"), PathBuf::from);
    let index = dir.join("index.html");
    assert!(index.is_file(), "there is no page in {}: build it with `cargo xtask page`", dir.display());
    dir
}
