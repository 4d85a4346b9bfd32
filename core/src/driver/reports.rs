//! Progress reports between Byzantine replicas.
//!
//! No single message in these protocols proves a commit index or acknowledges a durable log, so replicas report both to
//! each other. A replica has caught up if a quorum of voters has reported and at most f are ahead of it. Byzantine
//! nodes cannot raise that target, and a report can incriminate only its sender.

use litemap::LiteMap;
use serde::{Deserialize, Serialize};

use super::tracker::{LogLoss, ProgressTracker, ResponseOrder};
use crate::internal::small_sort;
use crate::quorum;
use crate::record::NodeStatus;
use crate::types::{Incarnation, LogIndex, MonoTime, NodeId, TimeDelta};

/// The interval between two reports. A replica is behind if it lacks what f+1 voters had one interval ago.
const REPORT_INTERVAL: TimeDelta = TimeDelta::from_millis(300);

/// How long a peer's report shows that it is reachable, and whether it has a leader.
const REPORT_TTL: TimeDelta = TimeDelta::from_secs(2);

/// A replica's progress.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ProgressReport {
    incarnation: Incarnation,
    /// The last log index in the sender's data directory at startup.
    last_index_at_start: LogIndex,
    commit: LogIndex,
    durable: LogIndex,
    /// Whether the sender knows a leader.
    has_leader: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct ProgressReports {
    incarnation: Incarnation,
    /// The last log index at startup.
    last_index_at_start: LogIndex,
    /// The last report of each authenticated peer, with the time of its arrival.
    latest_reports: LiteMap<NodeId, (MonoTime, ProgressReport)>,
    /// The catch-up target as of the previous interval.
    previous_target: Option<LogIndex>,
    /// This replica's commit index as of the previous interval.
    previous_commit: LogIndex,
    next_report: MonoTime,
}

impl ProgressReports {
    pub(super) fn new(incarnation: Incarnation, last_index_at_start: LogIndex) -> Self {
        Self { incarnation, last_index_at_start, ..Self::default() }
    }

    /// Records a peer's report. Returns any loss that the report shows.
    pub(super) fn on_report(
        &mut self,
        now: MonoTime,
        from: NodeId,
        report: ProgressReport,
        tracker: &mut ProgressTracker,
    ) -> Option<LogLoss> {
        self.latest_reports.insert(from, (now, report));
        let order = ResponseOrder { round: report.incarnation.0.into(), ..ResponseOrder::default() };
        let loss = tracker.on_log_ends_by(from, order, report.last_index_at_start);
        tracker.on_durable_through(from, order, report.durable.min(report.commit));
        loss
    }

    /// Returns this replica's report, once per interval.
    pub(super) fn take_due_report(&mut self, now: MonoTime, status: &NodeStatus) -> Option<ProgressReport> {
        if now < self.next_report {
            return None;
        }
        self.next_report = now + REPORT_INTERVAL;
        Some(ProgressReport {
            incarnation: self.incarnation,
            last_index_at_start: self.last_index_at_start,
            commit: status.commit,
            durable: status.durable,
            has_leader: status.leader.is_some(),
        })
    }

    /// Ends an interval and updates the catch-up target. Returns whether the replica is behind and has not advanced.
    pub(super) fn update_target(
        &mut self,
        node_id: NodeId,
        commit: LogIndex,
        voters: &[NodeId],
        tracker: &mut ProgressTracker,
    ) -> bool {
        let peers_commit = self.peers_commit(node_id, voters);
        let previous_target = std::mem::replace(&mut self.previous_target, peers_commit);
        let previous_commit = std::mem::replace(&mut self.previous_commit, commit);
        let Some(target) = previous_target.or(peers_commit) else { return false };
        tracker.on_commit(target.max(commit), true, commit);
        target > commit && commit == previous_commit
    }

    /// A commit index that an honest peer has reported. `None` until a quorum has reported.
    pub(super) fn peers_commit(&self, node_id: NodeId, voters: &[NodeId]) -> Option<LogIndex> {
        catch_up_target(voters, |voter| {
            if voter == node_id {
                Some(LogIndex::ZERO)
            } else {
                self.latest_reports.get(&voter).map(|(_, report)| report.commit)
            }
        })
    }

    /// Whether `node_id` and the voters that have reported recently form a quorum.
    pub(super) fn has_heard_from_quorum(&self, now: MonoTime, node_id: NodeId, voters: &[NodeId]) -> bool {
        let reachable_voters =
            voters.iter().filter(|voter| **voter == node_id || self.recent_report(now, **voter).is_some());
        is_quorum(reachable_voters.count(), voters)
    }

    /// Whether a quorum of voters, not counting this replica, recently reported having a leader.
    pub(super) fn peers_have_leader(&self, now: MonoTime, voters: &[NodeId]) -> bool {
        let voters_with_leader =
            voters.iter().filter(|voter| self.recent_report(now, **voter).is_some_and(|report| report.has_leader));
        is_quorum(voters_with_leader.count(), voters)
    }

    /// The last committed index that `peer` has stored, if it has reported recently.
    pub(super) fn index_stored_by(&self, now: MonoTime, peer: NodeId) -> Option<LogIndex> {
        self.recent_report(now, peer).map(|report| report.durable.min(report.commit))
    }

    fn recent_report(&self, now: MonoTime, peer: NodeId) -> Option<&ProgressReport> {
        let (arrived_at, report) = self.latest_reports.get(&peer)?;
        if now - *arrived_at < REPORT_TTL { Some(report) } else { None }
    }
}

fn is_quorum(count: usize, voters: &[NodeId]) -> bool {
    count > 0 && count as u32 >= quorum::byzantine_quorum(voters.len() as u32)
}

/// The (f+1)-th highest commit index, which an honest voter has reached. `None` until a quorum has reported.
fn catch_up_target(voters: &[NodeId], commit_of: impl Fn(NodeId) -> Option<LogIndex>) -> Option<LogIndex> {
    let mut commits: Vec<_> = voters.iter().copied().filter_map(commit_of).collect();
    if !is_quorum(commits.len(), voters) {
        return None;
    }
    small_sort::sort(&mut commits, |a, b| a > b);
    let max_faulty = quorum::max_faulty(voters.len() as u32);
    commits.get(max_faulty as usize).copied()
}

#[cfg(test)]
#[test]
fn one_byzantine_report_cannot_move_catch_up_target() {
    let target = |commits: &[u64]| {
        let commit_of = |voter: NodeId| commits.get(voter.0 as usize - 1).copied().map(LogIndex);
        catch_up_target(&[1, 2, 3, 4].map(NodeId), commit_of).map(|index| index.0)
    };
    assert_eq!(target(&[0, 372]), None, "two reports are not a quorum");
    assert_eq!(target(&[0, 0, 372, 372]), Some(372));
    assert_eq!(target(&[0, u64::MAX, 372, 372]), Some(372));
    assert_eq!(target(&[0, 372, u64::MAX]), Some(372), "one voter is down");
    assert_eq!(target(&[0, 372, 372, 372, 0, 0]), Some(372), "only voters count");
}
