//! A process group that does not outlive this process.
//!
//! The group's leader is a shell that waits for its standard input to close, and then sends SIGTERM to the group. This
//! process holds the other end of that pipe, so the group also ends after a SIGKILL or a panic.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

pub struct ProcessGroup {
    leader: Child,
}

impl ProcessGroup {
    pub fn new() -> io::Result<Self> {
        let mut shell = Command::new("sh");
        shell.args(["-c", "read -r line; kill 0"]).stdin(Stdio::piped()).process_group(0);
        Ok(Self { leader: shell.spawn()? })
    }

    /// Starts a member. Takes the command by value, so that this process keeps none of the child's file descriptors.
    pub fn spawn(&self, mut command: Command) -> io::Result<tokio::process::Child> {
        command.process_group(self.leader.id().cast_signed());
        tokio::process::Command::from(command).spawn()
    }

    /// Sends SIGTERM to all members and their descendants.
    pub fn terminate(mut self) -> io::Result<()> {
        // `wait` closes the leader's standard input first.
        self.leader.wait().map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead as _, BufReader};

    #[tokio::test]
    async fn dropping_group_kills_grandchildren() {
        let group = ProcessGroup::new().unwrap();
        let (reader, writer) = io::pipe().unwrap();
        let mut build = Command::new("sh");
        build.args(["-c", "(echo started; sleep 20; echo survived) & wait"]).stdout(writer);
        let _child = group.spawn(build).unwrap();
        let mut lines = BufReader::new(reader).lines().map(Result::unwrap);
        assert_eq!(lines.next().unwrap(), "started");
        drop(group);
        assert_eq!(lines.next(), None);
    }
}
