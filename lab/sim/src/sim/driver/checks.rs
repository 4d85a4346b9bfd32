//! Checks a driver's decisions after each sweep, also while faults last.
//!
//! `clients` checks that no rejected command is applied. `check::recovery` checks that requests complete and that
//! nodes become ready once the faults have ended.

use quorumscope_core::driver::{LogLoss, RequestName};
use quorumscope_core::rules::Rules as _;
use quorumscope_core::types::{LogIndex, MonoTime, TimeDelta};

use super::World;
use super::host::{self, DrivenNode};
use crate::check::property::{READINESS, RESUBMISSION};
use crate::sim::progress::Conditions;

/// A node that is behind may stay ready for 8 s: 2 s until its peers' reports expire, the stall timeout, and a margin.
const MAX_READY_SWEEPS_BEHIND: u32 = 80;

/// The longest backoff between two resubmissions, in intervals.
const MAX_BACKOFF_INTERVALS: u64 = 8;

/// The state of the checks of one driver.
#[derive(Clone, Default)]
pub(super) struct NodeChecks {
    pub(super) is_ready: bool,
    /// An index that a quorum has applied, and the number of sweeps for which the node has been ready without it.
    awaited_index: LogIndex,
    ready_sweeps: u32,
    resubmission_interval: TimeDelta,
    /// The latest time at which the backoff after the last resubmission ends.
    backoff_end: MonoTime,
    /// The clients' commands that a Byzantine replica has signed and still waits for.
    signed_commands: Vec<SignedCommand>,
}

#[derive(Clone)]
struct SignedCommand {
    name: RequestName,
    call: usize,
    first_sent_at: MonoTime,
    /// When the command must be sent again, if a later one has committed since it was last sent.
    deadline: Option<MonoTime>,
}

impl NodeChecks {
    pub(super) fn new(resubmission_interval: TimeDelta) -> Self {
        Self { resubmission_interval, ..Self::default() }
    }

    pub(super) fn on_signed(&mut self, now: MonoTime, name: RequestName, call: Option<usize>, is_repeated: bool) {
        if is_repeated {
            self.backoff_end = now + TimeDelta(self.resubmission_interval.0.saturating_mul(MAX_BACKOFF_INTERVALS));
        }
        if let Some(command) = self.signed_commands.iter_mut().find(|command| command.name == name) {
            command.deadline = None;
        } else if let Some(call) = call {
            self.signed_commands.push(SignedCommand { name, call, first_sent_at: now, deadline: None });
        }
    }

    pub(super) fn on_committed(&mut self, now: MonoTime, call: usize) {
        let Some(committed) = self.signed_commands.iter().rfind(|command| command.call == call) else { return };
        let first_sent_at = committed.first_sent_at;
        let deadline = self.backoff_end.max(now + self.resubmission_interval);
        for overtaken in self.signed_commands.iter_mut().filter(|command| command.first_sent_at < first_sent_at) {
            overtaken.deadline.get_or_insert(deadline);
        }
    }
}

impl DrivenNode {
    pub(super) fn check(&mut self, world: &mut World) {
        self.checks.is_ready = self.is_ready(world);
        self.checks.signed_commands.retain(|command| self.driver.request_of(command.name).is_some());
        if world.is_byzantine(self.index) {
            return;
        }
        self.check_readiness(world);
        self.check_resubmission(world);
        let mut usage = Vec::new();
        self.driver.buffers(&mut usage);
        world.check_usage(self.index, self.cause, &usage);
    }

    /// A node that has kept its disk must not be reported as having lost entries.
    pub(super) fn check_reported_loss(&self, world: &mut World, loss: LogLoss) {
        // Without one of its rules, a protocol may acknowledge entries that it does not keep.
        if !world.setup.rules.all_on() {
            return;
        }
        let Some(peer) = world.node_index(loss.node) else { return };
        if world.coverage.lost_disks == 0 && !world.is_byzantine(peer) {
            let detail = format!(
                "{} is reported to have lost entry {}, but has kept its disk",
                world.setup.names.node(loss.node),
                loss.acknowledged
            );
            world.report_violation(Some(self.index), None, READINESS, detail);
        }
    }

    /// Whether the node knows a leader, has caught up and has no stall.
    fn is_ready(&mut self, world: &World) -> bool {
        let is_ready = self.with_driver(world, |driver, cx, _| {
            let health = driver.health(cx);
            let has_leader = cx.status.leader.is_some() || health.peers_have_leader;
            has_leader && health.catching_up_to.is_none() && health.stall.is_none()
        });
        is_ready == Some(true)
    }

    /// A voter must not stay ready while it lacks an entry that a quorum has applied.
    fn check_readiness(&mut self, world: &mut World) {
        let node = &world.nodes[self.index];
        let checks = &mut self.checks;
        // Without CheckQuorum, neither a leader that is cut off nor its followers can notice that they are behind.
        let must_notice = world.members.is_voter(node.id) && !world.keeps_stale_leaders();
        if !checks.is_ready || node.applied() >= checks.awaited_index || !must_notice {
            checks.awaited_index = applied_by_quorum(world);
            checks.ready_sweeps = 0;
            return;
        }
        checks.ready_sweeps += 1;
        if checks.ready_sweeps == MAX_READY_SWEEPS_BEHIND {
            let detail = format!(
                "{} has been ready for 8 s without entry {}, which a quorum has applied",
                world.setup.names.node(node.id),
                checks.awaited_index
            );
            world.report_violation(Some(self.index), None, READINESS, detail);
        }
    }

    /// The protocol may have lost a command that a later one has overtaken, and only its gateway can tell.
    fn check_resubmission(&mut self, world: &mut World) {
        let now = host::monotonic_time(world, self.index);
        for command in &mut self.checks.signed_commands {
            if command.deadline.is_some_and(|deadline| deadline < now) {
                command.deadline = None;
                let (_, number) = command.name;
                let detail = format!("a later command has overtaken {number}, which was not sent again in time");
                world.report_violation(Some(self.index), None, RESUBMISSION, detail);
            }
        }
    }
}

/// The highest index that a quorum of honest voters has applied.
fn applied_by_quorum(world: &World) -> LogIndex {
    let voters = &world.members.voters;
    let quorum = Conditions::quorum_size(world.setup.protocol, voters.len() as u32) as usize;
    let honest = world.nodes.iter().filter(|node| node.adversary.is_none() && voters.contains(&node.id));
    let applied = honest.map(|node| node.applied());
    let has_quorum = |index: &LogIndex| applied.clone().filter(|other| other >= index).count() >= quorum;
    applied.clone().filter(has_quorum).max().unwrap_or_default()
}
