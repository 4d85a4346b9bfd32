//! Progress reports between Byzantine replicas.
//!
//! No single message in these protocols proves a commit index or acknowledges a durable log, so replicas report both to
//! each other. A replica has caught up if a quorum of voters has reported and at most f are ahead of it. Byzantine
//! nodes cannot raise that target, and a report can incriminate only its sender.

use std::collections::BTreeMap;

use quorumscope_core::quorum;
use quorumscope_core::types::{Incarnation, LogIndex, MonoTime, NodeId, TimeDelta};
use serde::{Deserialize, Serialize};

use super::disk_pressure::DiskPressure;
use super::packet::Packet;
use super::protocols::NativeProtocol;
use super::replica::Replica;
use super::tracker::ResponseOrder;

/// The interval between two reports. A replica is behind if it lacks what f+1 voters had one interval ago.
const REPORT_INTERVAL: TimeDelta = TimeDelta::from_millis(300);

/// How long a peer's report shows that it is reachable, and whether it has a leader.
const REPORT_TTL: TimeDelta = TimeDelta::from_secs(2);

/// A replica's progress.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ProgressReport {
    incarnation: Incarnation,
    /// The last log index in the sender's data directory at startup.
    began: LogIndex,
    commit: LogIndex,
    durable: LogIndex,
    /// Whether the sender knows a leader.
    is_led: bool,
}

#[derive(Debug, Default)]
pub(super) struct ProgressReports {
    start: (Incarnation, LogIndex),
    /// The last commit index reported by each authenticated peer.
    commits: BTreeMap<NodeId, LogIndex>,
    /// When each peer last reported.
    heard: BTreeMap<NodeId, MonoTime>,
    /// When each peer last reported having a leader. Peers whose latest report has no leader are absent.
    leader_seen: BTreeMap<NodeId, MonoTime>,
    /// The catch-up target and this replica's commit index, as of the previous interval.
    earlier: (Option<LogIndex>, LogIndex),
    next_report: MonoTime,
}

impl ProgressReports {
    pub(super) fn new(incarnation: Incarnation, last_index: LogIndex) -> Self {
        Self { start: (incarnation, last_index), ..Self::default() }
    }

    /// Whether `own` and the voters that have reported recently form a quorum.
    pub(super) fn hears_quorum(&self, now: MonoTime, own: NodeId, voters: &[NodeId]) -> bool {
        let is_heard =
            |voter: &&NodeId| **voter == own || self.heard.get(voter).is_some_and(|at| now - *at < REPORT_TTL);
        voters.iter().filter(is_heard).count() as u32 >= quorum::byzantine_quorum(voters.len() as u32)
    }

    /// Whether a quorum of voters, not counting this replica, recently reported having a leader.
    pub(super) fn peers_have_leader(&self, now: MonoTime, voters: &[NodeId]) -> bool {
        let led = voters
            .iter()
            .filter(|voter| self.leader_seen.get(voter).is_some_and(|reported_at| now - *reported_at < REPORT_TTL));
        !self.leader_seen.is_empty() && led.count() as u32 >= quorum::byzantine_quorum(voters.len() as u32)
    }
}

impl<P: NativeProtocol> Replica<P> {
    pub(super) fn on_report(&mut self, from: NodeId, report: ProgressReport) {
        let (at, tracker) =
            (ResponseOrder { round: report.incarnation.0.into(), ..ResponseOrder::default() }, &mut self.work.tracker);
        if P::IS_BYZANTINE {
            tracker.on_holds_at_most(from, at, report.began).inspect(|loss| loss.log(None));
            tracker.on_holds(from, at, report.durable.min(report.commit));
            self.work.reports.commits.insert(from, report.commit);
            self.work.reports.heard.insert(from, self.clock.now().mono);
            self.work.reports.leader_seen.remove(&from);
            self.work.reports.leader_seen.extend(report.is_led.then(|| (from, self.clock.now().mono)));
        }
    }

    pub(super) fn report_if_due(&mut self, now: MonoTime, pressure: &DiskPressure) {
        let is_due = P::IS_BYZANTINE && now >= self.work.reports.next_report;
        let Some(peers) = self.peers.as_ref().filter(|_| is_due) else { return };
        let (status, reports) = (&self.monitor.status, &mut self.work.reports);
        let ((incarnation, began), commit) = (reports.start, status.commit);
        let report =
            ProgressReport { incarnation, began, commit, durable: status.durable, is_led: status.leader.is_some() };
        let packet = Packet::<P::Message>::Progress(report).encode();
        reports.next_report = now + REPORT_INTERVAL;
        reports.commits.insert(self.node, LogIndex::ZERO);
        for peer in peers.list().into_iter().filter(|peer| peer.connected) {
            peers.send(peer.node, packet.clone());
        }
        let reached = catch_up_target(self.executor.protocol().latest_voters(), &reports.commits);
        let (goal, own) = std::mem::replace(&mut reports.earlier, (reached, commit));
        let Some(goal) = goal.or(reached) else { return };
        self.work.tracker.on_commit(goal.max(commit), true, commit);
        // An idle HotStuff cluster is silent, so a lagging replica makes it produce a block.
        if P::LEADERS_ROTATE && goal > commit && commit == own {
            self.probe(now, pressure);
        }
    }
}

/// The (f+1)-th highest commit index, which an honest voter has reached. `None` until a quorum has reported.
fn catch_up_target(voters: &[NodeId], commits: &BTreeMap<NodeId, LogIndex>) -> Option<LogIndex> {
    let mut known: Vec<_> = voters.iter().filter_map(|voter| commits.get(voter).copied()).collect();
    known.sort_unstable();
    let has_quorum = known.len() as u32 >= quorum::byzantine_quorum(voters.len() as u32);
    known.into_iter().nth_back(quorum::max_faulty(voters.len() as u32) as usize).filter(|_| has_quorum)
}

#[cfg(test)]
#[test]
fn one_byzantine_report_cannot_move_catch_up_target() {
    let goal = |commits: &[u64]| {
        let commits = (1..).map(NodeId).zip(commits.iter().copied().map(LogIndex)).collect();
        catch_up_target(&[1, 2, 3, 4].map(NodeId), &commits).map(|index| index.0)
    };
    assert_eq!(
        [goal(&[0, 372]), goal(&[0, 0, 372, 372]), goal(&[0, u64::MAX, 372, 372])],
        [None, Some(372), Some(372)]
    );
    assert_eq!(goal(&[0, 372, u64::MAX]), Some(372), "one voter is down");
    assert_eq!(goal(&[0, 372, 372, 372, 0, 0]), Some(372), "only voters count");
}
