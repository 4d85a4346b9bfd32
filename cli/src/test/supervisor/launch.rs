//! How does a program come under the supervisor?
//!
//! The supervisor starts its own binary as a launcher, attaches to it, and sends it one byte. The launcher then installs
//! the filter and becomes the program. So no code runs between fork and exec, and nothing here is `unsafe`. The kernel
//! kills every tracee when the supervisor ends, even by SIGKILL. A launcher that gets no byte exits.

use std::convert::Infallible;
use std::io::{self, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{ChildStderr, ChildStdin, ChildStdout, Command, Stdio};

use nix::sys::personality::{self, Persona};
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;
use quorumscope_core::rng::Rng;
use rustix::process::{TimeStampCounterReadability, set_time_stamp_counter_readability};
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, TargetArch};

use super::Supervised;
use super::calls::TRAPPED;

/// This binary, even if its file has been replaced.
const OWN_BINARY: &str = "/proc/self/exe";

/// A traced launcher. It leads a process group of its own.
pub struct Launched {
    pub root: Pid,
    pub stdin: ChildStdin,
    pub stdout: ChildStdout,
    pub stderr: ChildStderr,
}

/// Starts the launcher and attaches to it.
pub fn launch(command: &[String]) -> io::Result<Launched> {
    let mut launcher = Command::new(OWN_BINARY);
    launcher.args(["become-node", "--"]).args(command).process_group(0);
    let mut child = launcher.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let root = Pid::from_raw(child.id().cast_signed());
    // `spawn` returns during the launcher's exec. Its first byte shows that the next exec is the program's.
    child.stdout.as_mut().map(|stdout| stdout.read_exact(&mut [0])).transpose()?;
    let options = Options::PTRACE_O_TRACESECCOMP
        | Options::PTRACE_O_TRACECLONE
        | Options::PTRACE_O_TRACEFORK
        | Options::PTRACE_O_TRACEVFORK
        | Options::PTRACE_O_TRACEEXEC
        | Options::PTRACE_O_EXITKILL;
    if let Err(error) = ptrace::seize(root, options) {
        // This closes the launcher's stdin, so it exits.
        child.wait()?;
        return Err(io::Error::other(format!("ptrace is forbidden ({error})")));
    }
    let (Some(mut stdin), Some(stdout), Some(stderr)) = (child.stdin, child.stdout, child.stderr) else {
        return Err(io::Error::other("the launcher has no pipes"));
    };
    stdin.write_all(b"\n")?;
    rustix::io::ioctl_fionbio(&stdin, true)?;
    Ok(Launched { root, stdin, stdout, stderr })
}

/// The launcher's part. It returns only if it fails.
pub fn become_node(command: &[String]) -> io::Result<Infallible> {
    rustix::io::write(io::stdout(), b"\n")?;
    let (Some((program, arguments)), 1) = (command.split_first(), rustix::io::read(io::stdin(), &mut [0])?) else {
        return Err(io::Error::other("only quorumscope test starts this command"));
    };
    // Some containers forbid these two. Most programs repeat without them, and the second run of a seed tells.
    let _ = personality::set(Persona::ADDR_NO_RANDOMIZE);
    let _ = set_time_stamp_counter_readability(TimeStampCounterReadability::RaiseSIGSEGV);
    let rules = TRAPPED.iter().map(|call| (*call, Vec::new())).collect();
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, SeccompAction::Trace(0), TargetArch::x86_64);
    let filter = filter.and_then(BpfProgram::try_from).map_err(io::Error::other)?;
    seccompiler::apply_filter(&filter).map_err(io::Error::other)?;
    Err(Command::new(program).args(arguments).exec())
}

/// Tries all that the supervisor needs from the kernel. The error says what this system forbids.
pub fn probe() -> io::Result<()> {
    Supervised::start(&[OWN_BINARY.into()], Rng::new(0, 0))?.tree.probe()
}

/// Keeps the calling thread and its nodes on one core, which is `offset` cores after that of the first caller.
///
/// A stop then needs no wake-up of another core, and the program sees one core on every machine.
pub fn pin(offset: usize) {
    static FIRST: std::sync::OnceLock<usize> = std::sync::OnceLock::new();
    let Ok(allowed) = sched_getaffinity(None) else { return };
    let first = *FIRST.get_or_init(sched_getcpu);
    let cores = (first..CpuSet::MAX_CPU).chain(0..first).filter(|core| allowed.is_set(*core));
    let mut one = CpuSet::new();
    cores.cycle().skip(offset).take(1).for_each(|core| one.set(core));
    // Without it the run is only slower.
    let _ = sched_setaffinity(None, &one);
}
