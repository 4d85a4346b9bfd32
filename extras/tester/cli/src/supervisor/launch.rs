//! Starts a program under the supervisor.
//!
//! The supervisor starts its own binary as a launcher, attaches to it, and sends it one byte. The launcher then
//! installs the seccomp filter and execs the program. No code runs between fork and exec, so nothing here is `unsafe`.
//! The kernel kills every tracee when the supervisor exits, even on SIGKILL. A launcher that receives no byte exits.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{self, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{ChildStderr, ChildStdin, ChildStdout, Command, Stdio};

use nix::libc;
use nix::sys::personality::{self, Persona};
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;
use quorumscope_maelstrom::CrashMode;
use rustix::process::{TimeStampCounterReadability, set_time_stamp_counter_readability};
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule, TargetArch,
};

use super::outside::{OPEN_SYSCALLS, PATH_SYSCALLS};
use super::sync::WRITE_SYSCALLS;
use super::syscalls::TRAPPED_SYSCALLS;
use super::{Disk, SupervisedNode};
use crate::runner::Environment;

/// A path to this binary that stays valid if its file is replaced.
const OWN_BINARY: &str = "/proc/self/exe";

/// A traced launcher process, which leads its own process group.
pub struct Launcher {
    pub root: Pid,
    pub stdin: ChildStdin,
    pub stdout: ChildStdout,
    pub stderr: ChildStderr,
}

/// Starts the launcher and attaches to it.
pub fn launch(command: &[String], disk: &Disk) -> io::Result<Launcher> {
    let mut launcher = Command::new(OWN_BINARY);
    launcher.arg("become-node");
    if disk.mode == CrashMode::Power {
        launcher.arg("--trap-writes");
    }
    launcher.arg("--").args(command).current_dir(&disk.dir).env("PWD", &disk.dir).process_group(0);

    let mut child = launcher.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let root = Pid::from_raw(child.id().cast_signed());
    // `spawn` returns during the launcher's exec. Wait for its first byte, so that the next exec is the program's.
    if let Some(stdout) = &mut child.stdout {
        stdout.read_exact(&mut [0])?;
    }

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
    Ok(Launcher { root, stdin, stdout, stderr })
}

/// Runs in the launcher: installs the filter and execs the program. Returns only on failure.
pub fn become_node(command: &[String], traps_writes: bool) -> io::Result<Infallible> {
    rustix::io::write(io::stdout(), b"\n")?;
    let received_bytes = rustix::io::read(io::stdin(), &mut [0])?;
    let (Some((program, arguments)), 1) = (command.split_first(), received_bytes) else {
        return Err(io::Error::other("only quorumscope test starts this command"));
    };

    // Some containers forbid these two calls. Most programs are deterministic without them, and a rerun checks that.
    let _ = personality::set(Persona::ADDR_NO_RANDOMIZE);
    let _ = set_time_stamp_counter_readability(TimeStampCounterReadability::RaiseSIGSEGV);
    let filter = build_seccomp_filter(traps_writes).map_err(io::Error::other)?;
    seccompiler::apply_filter(&filter).map_err(io::Error::other)?;
    Err(Command::new(program).args(arguments).exec())
}

fn build_seccomp_filter(traps_writes: bool) -> Result<BpfProgram, seccompiler::BackendError> {
    // Most writes go to stdout and stderr, and trapping those would only cost time.
    let is_other_descriptor =
        SeccompRule::new(vec![SeccompCondition::new(0, SeccompCmpArgLen::Dword, SeccompCmpOp::Gt, 2)?])?;
    let mut rules = BTreeMap::new();
    for call in TRAPPED_SYSCALLS {
        rules.insert(*call, Vec::new());
    }
    if traps_writes {
        for call in WRITE_SYSCALLS {
            rules.insert(call, vec![is_other_descriptor.clone()]);
        }
        for call in PATH_SYSCALLS {
            rules.insert(call, Vec::new());
        }
        // An interpreter opens hundreds of files for reading when it starts.
        for (call, flags_position) in OPEN_SYSCALLS {
            let has_flag = |flag: i32| {
                let is_set = SeccompCmpOp::MaskedEq(flag as u64);
                let condition = SeccompCondition::new(flags_position, SeccompCmpArgLen::Dword, is_set, flag as u64)?;
                SeccompRule::new(vec![condition])
            };
            rules.insert(call, vec![has_flag(libc::O_WRONLY)?, has_flag(libc::O_RDWR)?]);
        }
    }
    SeccompFilter::new(rules, SeccompAction::Allow, SeccompAction::Trace(0), TargetArch::x86_64)?.try_into()
}

/// Checks that the kernel allows everything the supervisor needs. The error names the forbidden feature.
pub fn probe(environment: Environment) -> io::Result<()> {
    SupervisedNode::start(&[OWN_BINARY.into()], environment)?.tree.probe()
}

/// Pins the calling thread and its nodes to one core, `offset` cores after that of the first caller.
///
/// This avoids a cross-core wake-up for each ptrace stop, and the program sees one core on every machine.
pub fn pin_to_core(offset: usize) {
    static FIRST_CORE: std::sync::OnceLock<usize> = std::sync::OnceLock::new();
    let Ok(allowed_cores) = sched_getaffinity(None) else { return };
    let first_core = *FIRST_CORE.get_or_init(sched_getcpu);
    let cores = (first_core..CpuSet::MAX_CPU).chain(0..first_core).filter(|core| allowed_cores.is_set(*core));
    let mut affinity = CpuSet::new();
    if let Some(core) = cores.cycle().nth(offset) {
        affinity.set(core);
    }
    // Ignore errors: an unpinned run is only slower.
    let _ = sched_setaffinity(None, &affinity);
}
